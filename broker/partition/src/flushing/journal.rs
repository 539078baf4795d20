//! Decides when the log directory has a write-ahead journal, which makes appends to many partitions durable with one
//! flush, and runs the journal's checkpoints.
//!
//! An idle or lightly used broker has no journal. The broker adds up the time of the small flushes that requests
//! wait for, and creates the journal once they have cost about as much as writing the journal file. The journal is kept until
//! shutdown, until disk space runs low, or until its old entries must be erased. It needs metadata version 3, because earlier
//! releases would not replay it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use state::cluster::MetadataVersion;
use storage::{CheckpointScope, Journal, StorageError};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::flusher::BACKGROUND_INTERVAL;
use super::pacer::PIECE_MIN_BYTES;
use crate::{LocalDir, Partitions};

/// The rate at which a journal file is assumed to be written: 64 MiB take half a second.
const CREATE_BYTES_PER_US: u64 = 128;
/// The bounds on what one flush counts for. A fast one still costs CPU time and disk requests, and a stall is no demand.
const FLUSH_COST_MIN: Duration = Duration::from_micros(256);
const FLUSH_COST_MAX: Duration = Duration::from_millis(2);
/// A journal is created only if the flushes within this time have cost `JournalSignals::demand_us`.
const DEMAND_WINDOW: Duration = Duration::from_secs(10);
/// How long to wait before trying again to create a journal.
const CREATE_BACKOFF: Duration = Duration::from_secs(60);
/// The journal may use at most 1/16 of the free disk space.
const FREE_SPACE_DIVISOR: u64 = 16;
/// The minimum journal size. A smaller journal would be full most of the time.
const SIZE_MIN_BYTES: u64 = 1 << 20;
/// A journal that is not overwritten within this time is removed, so that no record stays in it for twice as long.
const OVERWRITE_TIME_MAX: Duration = Duration::from_mins(30);
/// After a deletion, a journal is removed once it has been idle for this long.
const IDLE_TIME_MAX: Duration = Duration::from_secs(10);

/// How the flusher wakes the journal task.
pub(crate) struct JournalSignals {
    /// The cost of the flushes that a journal could have replaced, since the journal task last reset it.
    flushing_us: AtomicU64,
    /// The value of `flushing_us` at which creating a journal pays off.
    demand_us: u64,
    /// Whether records were deleted, of which the journal may have copies.
    has_deletion: AtomicBool,
    wake: Notify,
}

impl JournalSignals {
    /// `size_bytes` is `ottla.log.journal.bytes`.
    pub(crate) fn new(size_bytes: u64) -> JournalSignals {
        let demand_us = if size_bytes == 0 { 0 } else { size_bytes.max(SIZE_MIN_BYTES) / CREATE_BYTES_PER_US };
        JournalSignals {
            flushing_us: AtomicU64::new(0),
            demand_us,
            has_deletion: AtomicBool::new(false),
            wake: Notify::new(),
        }
    }

    pub(crate) fn record_deletion(&self) {
        self.has_deletion.store(true, Ordering::Relaxed);
    }

    /// Counts a flush that a request waited for and that a journal could have replaced. Wakes the journal task once
    /// such flushes justify a journal.
    pub(super) fn record_small_flush(&self, latency: Duration) {
        let cost_us = latency.clamp(FLUSH_COST_MIN, FLUSH_COST_MAX).as_micros() as u64;
        let before_us = self.flushing_us.fetch_add(cost_us, Ordering::Relaxed);
        if (before_us + 1..=before_us + cost_us).contains(&self.demand_us) {
            self.wake.notify_one();
        }
    }

    /// Requests a checkpoint if the journal's ring file is half full.
    pub(super) fn record_commit(&self, journal: &Journal) {
        if is_half_full(journal) {
            self.wake.notify_one();
        }
    }
}

/// Decides when a journal is removed to erase its old entries. A checkpoint frees their space, but leaves them readable.
struct Erasure {
    /// The time and the journal's position when the current lap of the ring began, and at the last commit.
    lap_start: (Instant, u64),
    last_commit: (Instant, u64),
}

impl Erasure {
    fn new(now: Instant, written_bytes: u64) -> Erasure {
        Erasure { lap_start: (now, written_bytes), last_commit: (now, written_bytes) }
    }

    fn is_due(&mut self, now: Instant, written_bytes: u64, capacity_bytes: u64, has_deletion: bool) -> bool {
        if written_bytes != self.last_commit.1 {
            self.last_commit = (now, written_bytes);
        }
        if written_bytes - self.lap_start.1 >= capacity_bytes {
            self.lap_start = (now, written_bytes);
        }
        now - self.lap_start.0 >= OVERWRITE_TIME_MAX || has_deletion && now - self.last_commit.0 >= IDLE_TIME_MAX
    }
}

fn is_half_full(journal: &Journal) -> bool {
    journal.used_bytes() > journal.capacity_bytes() / 2
}

/// Creates the journal on demand and runs its checkpoints, until `stop` changes.
pub fn run_journal(
    partitions: Arc<Partitions>,
    dir: Arc<LocalDir>,
    mut stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (journal, signals) = (dir.log_dir.journal(), &dir.journal_signals);
        let mut window_start = Instant::now();
        let mut erasure = Erasure::new(window_start, 0);
        while dir.is_online() {
            let is_woken = tokio::select! {
                () = signals.wake.notified() => true,
                // Also checkpoint on a timer. Within this interval the background flush syncs the logs, so the journal
                // entries from before the previous checkpoint can be discarded cheaply.
                () = sleep(BACKGROUND_INTERVAL), if journal.is_active() => false,
                _ = stop.changed() => return,
            };
            let (worker, own_dir) = (Arc::clone(&partitions), Arc::clone(&dir));
            if journal.is_active() {
                // Checkpoint when the timer fires. After a wake-up, do so only if the journal is still half full, because
                // the wake-up may date from before the last checkpoint.
                if !is_woken || is_half_full(journal) {
                    let has_deletion = signals.has_deletion.load(Ordering::Relaxed);
                    let erases =
                        erasure.is_due(Instant::now(), journal.written_bytes(), journal.capacity_bytes(), has_deletion);
                    // Ignore the result: a failure has already been logged and has taken the log directory offline.
                    drop(tokio::task::spawn_blocking(move || worker.maintain_journal(&own_dir, erases)).await);
                }
            } else if window_start.elapsed() <= DEMAND_WINDOW
                && partitions.image().metadata_version() >= MetadataVersion::V3
            {
                signals.has_deletion.store(false, Ordering::Relaxed);
                erasure = Erasure::new(Instant::now(), journal.written_bytes());
                let is_created =
                    tokio::task::spawn_blocking(move || worker.create_journal(&own_dir)).await.unwrap_or(false);
                tokio::select! {
                    () = sleep(CREATE_BACKOFF), if !is_created => {}
                    () = std::future::ready(()), if is_created => {}
                    _ = stop.changed() => return,
                }
            }
            window_start = Instant::now();
            signals.flushing_us.store(0, Ordering::Relaxed);
        }
    })
}

impl Partitions {
    /// Creates the journal if the volume supports it and has enough free space. Returns whether it was created. Blocks
    /// on the disk.
    fn create_journal(&self, dir: &LocalDir) -> bool {
        let journal = dir.log_dir.journal();
        let limit_bytes = dir.volume_space().map_or(0, |(free_bytes, _)| free_bytes / FREE_SPACE_DIVISOR);
        let size_bytes = self.config().disk.journal_bytes.max(SIZE_MIN_BYTES).min(limit_bytes);
        if size_bytes < SIZE_MIN_BYTES || dir.space.is_scarce() || !journal.is_supported() {
            return false;
        }
        let created = journal.create_in_pieces(size_bytes, dir.pacer.pieces(|| false));
        match &created {
            Ok(()) => {
                let path = journal.path();
                info!(journal = %path.display(), size_bytes, "journal created; partitions now share their flushes");
            }
            Err(StorageError::Closed | StorageError::Offline { .. }) => {}
            Err(error) => warn!(%error, "failed to create the journal; partitions are flushed separately"),
        }
        created.is_ok()
    }

    /// Discards a damaged journal if the other replicas have its records, or the operator has accepted their loss.
    ///
    /// # Errors
    /// The damage, if the directory holds the only replica of any partition.
    pub(crate) fn resolve_journal_damage(&self, dir: &LocalDir) -> Result<(), StorageError> {
        let Err(damage) = dir.log_dir.check_journal() else { return Ok(()) };
        let StorageError::JournalDamaged { path, reason } = &damage else { return Err(damage) };
        let image = self.image();
        let is_here = |key| self.dir_set.dir_of(key).is_none_or(|position| position == dir.position);
        let has_sole_replica = image.topics().any(|topic| {
            let mut partitions = (0..).zip(&topic.partitions);
            partitions.any(|(index, state)| state.replicas[..] == [self.node_id] && is_here((topic.id, index)))
        });
        if !has_sole_replica {
            error!(
                journal = %path.display(), reason,
                "the journal is damaged; fetching any missing records from the other replicas; check the disk"
            );
        } else if dir.log_dir.is_journal_loss_accepted() {
            warn!(journal = %path.display(), reason, "discarding a damaged journal: the operator accepted the loss");
        } else {
            return Err(damage);
        }
        dir.log_dir.discard_damaged_journal()
    }

    /// Runs a checkpoint, or removes a journal that should no longer be used. Blocks on the disk.
    fn maintain_journal(&self, dir: &LocalDir, erases: bool) -> Result<(), StorageError> {
        let journal = dir.log_dir.journal();
        if erases {
            info!("removing the journal to erase its old entries; it is created again on demand");
            return journal.remove();
        }
        if dir.space.is_near_reserve(journal.capacity_bytes()) {
            info!("removing the journal to free disk space; partitions are flushed separately");
            return journal.remove();
        }
        if !journal.is_file_present() {
            let path = journal.path();
            warn!(journal = %path.display(), "the journal was deleted while in use, or replaced; flushing its records");
            return journal.remove();
        }
        if !is_half_full(journal) {
            return journal.checkpoint(CheckpointScope::Older);
        }
        // The checkpoint would write up to half of the journal's size at once.
        let mut next_piece = dir.pacer.pieces(|| journal.used_bytes() > journal.capacity_bytes() / 8 * 5);
        for partition in self.all_in(dir) {
            let log = partition.log();
            if log.durable_offset() > log.flushed_offset() && log.unflushed_bytes() > PIECE_MIN_BYTES {
                // Ignore a disk error here, because the checkpoint reports it.
                let _ = log.write_back(&mut next_piece);
            }
        }
        journal.checkpoint(CheckpointScope::All)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_is_erased_if_it_is_overwritten_too_slowly_or_idle_after_a_deletion() {
        let start = Instant::now();
        let first_due_minute = |bytes_per_minute: u64, has_deletion: bool| {
            let mut erasure = Erasure::new(start, 0);
            (1..300).find(|n| erasure.is_due(start + Duration::from_mins(*n), n * bytes_per_minute, 1000, has_deletion))
        };
        assert_eq!(first_due_minute(40, true), None, "new entries replace the old ones in time");
        assert_eq!(first_due_minute(30, true), Some(30));
        assert_eq!(first_due_minute(0, false), Some(30));
        assert_eq!(first_due_minute(0, true), Some(1));
    }
}
