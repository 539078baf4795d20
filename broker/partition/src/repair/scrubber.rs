//! The scrubber verifies all segments in the background, and immediately verifies batches that a consumer or follower
//! failed to read. A corrupt replica is handed to repair, and a damaged index is rebuilt.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use foundation::clock::wall_ms;
use foundation::error::read_error_code;
use foundation::instruments::Counter;
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use storage::{Damage, OffsetGap, ReadError, StorageError, Throttler, TopicPartition};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{error, warn};

use super::log_repair::is_damage;
use crate::{Partition, PartitionKey, Partitions};

/// The delay between broker startup and the first pass.
const FIRST_PASS_DELAY: Duration = Duration::from_millis(500);
/// After a pass over all logs, the scrubber pauses for this multiple of the pass's duration. Small logs are thus
/// rechecked soon, at little cost.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// A smaller read counts as this many bytes against the scrubber's rate limit, because it costs the disk a seek.
const READ_MIN_BYTES: u64 = 32 << 10;
/// The scrubber sleeps for its rate limit in steps of at most this long, so that it notices a shutdown quickly.
const SLEEP_MAX: Duration = Duration::from_millis(50);
/// A suspect offset is verified at most once in this interval. When a follower fetches the same offset again, the batch
/// there may be corrupt, so it is verified. But a follower that cannot write also repeats its fetch, and must not cause
/// constant verification.
const SUSPECT_INTERVAL: Duration = Duration::from_secs(30);
/// The pause after a failed rebuild of a log's indexes. Each attempt may read the whole log.
const REBUILD_BACKOFF: Duration = Duration::from_secs(10);

/// Scrubber metrics.
pub struct ScrubStats {
    pub bytes: Counter,
    pub passes: Counter,
    pub corruptions: Counter,
    /// When the last pass was completed, in ms since 1970; 0 before the first.
    pub completed_ms: AtomicI64,
}

pub static SCRUB_STATS: ScrubStats = ScrubStats {
    bytes: Counter::new(),
    passes: Counter::new(),
    corruptions: Counter::new(),
    completed_ms: AtomicI64::new(0),
};

/// The logs to check ahead of the scrubber's next full pass, each with at most one offset at which a read failed.
#[derive(Default)]
pub(crate) struct SuspectOffsets {
    offsets: Mutex<HashMap<PartitionKey, Option<i64>>>,
    added: Notify,
    /// Notified when a replicated log has an offset gap that only other replicas can explain.
    gap_found: Notify,
    corruption_found: Notify,
}

/// The first offset of a log that is known to be corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorruptOffset {
    pub key: PartitionKey,
    pub offset: i64,
}

impl Partition {
    /// Requests that the scrubber verify the batch at `offset` soon.
    pub(crate) fn request_verification(&self, offset: i64) {
        lock(&self.shared.suspects.offsets).insert(self.key(), Some(offset));
        self.shared.suspects.added.notify_one();
    }

    /// Requests that the scrubber soon check the segments that looked damaged, and that other replicas are asked about an
    /// unexplained offset gap.
    pub(crate) fn follow_up_findings(&self) {
        if self.log().has_suspects() {
            lock(&self.shared.suspects.offsets).entry(self.key()).or_default();
            self.shared.suspects.added.notify_one();
        }
        self.request_gap_comparison();
    }

    fn request_gap_comparison(&self) {
        if self.is_replicated() && self.log().unexplained_gap().is_some() {
            self.shared.suspects.gap_found.notify_one();
        }
    }

    /// Returns the error code for a failed read at `offset`. Known corruption is not logged again; other failures are
    /// queued for verification.
    pub fn on_read_error(&self, offset: i64, error: &ReadError) -> ErrorCode {
        if matches!(error, ReadError::OutOfRange { .. }) && self.needs_tiered_read(offset) {
            // The segment was evicted during the read. The client must retry instead of resetting its position.
            return ErrorCode::KAFKA_STORAGE_ERROR;
        }
        if matches!(error, ReadError::Storage(StorageError::Corrupt { .. } | StorageError::Io { .. })) {
            if self.log().damage().iter().any(|damage| damage.offsets.contains(&offset)) {
                self.follow_up_findings();
                return ErrorCode::KAFKA_STORAGE_ERROR;
            }
            self.request_verification(offset);
        }
        read_error_code(self, error)
    }
}

impl Partitions {
    /// The open partitions with corrupt records that are not repaired yet.
    pub fn corrupt_logs(&self) -> Vec<TopicPartition> {
        let corrupt = self.all().into_iter().filter(|partition| !partition.log().damage().is_empty());
        corrupt.map(|partition| partition.log().partition().clone()).collect()
    }

    /// Where the next run finds the logs of [`Partitions::corrupt_logs`] corrupt, without waiting for its scrubber.
    pub fn corrupt_offsets(&self) -> Vec<CorruptOffset> {
        let first = |partition: Arc<Partition>| {
            Some(CorruptOffset { key: partition.key(), offset: partition.log().damage().first()?.offsets.start })
        };
        self.all().into_iter().filter_map(first).collect()
    }

    /// Verifies the batches that an earlier run found corrupt. Blocks on the disk.
    pub fn verify_offsets(&self, offsets: &[CorruptOffset]) {
        for CorruptOffset { key, offset } in offsets {
            self.get_open(key.0, key.1).inspect(|partition| self.verify_offset(partition, *offset));
        }
    }

    /// Waits until [`Partitions::corrupt_offsets`] may have a new entry.
    pub async fn corruption_found(&self) {
        self.shared.suspects.corruption_found.notified().await;
    }

    /// Waits until the scrubber has found offset gaps that it cannot explain, and returns them. Those that are not settled
    /// are returned again within seconds.
    pub async fn unexplained_gaps(&self) -> Vec<(Arc<Partition>, OffsetGap)> {
        self.shared.suspects.gap_found.notified().await;
        let replicated = self.all().into_iter().filter(|partition| partition.is_replicated());
        replicated.filter_map(|partition| partition.log().unexplained_gap().map(|gap| (partition, gap))).collect()
    }

    /// Records whether other replicas have shown a gap to be damage. Blocks on the disk.
    pub fn settle_gap(&self, partition: &Partition, gap: &OffsetGap, is_damage: bool) {
        let log = partition.log();
        match if is_damage { log.reject_gap(gap) } else { log.accept_gaps().map(|()| None) } {
            Ok(Some(damage)) => self.report_damage(partition, &damage),
            Ok(None) | Err(StorageError::Closed) => {}
            Err(error) => {
                warn!(%partition, %error, "the scrubber cannot check an offset gap; it retries in the next pass")
            }
        }
    }

    /// Verifies the batch at `offset`. Blocks on the disk.
    fn verify_offset(&self, partition: &Partition, offset: i64) {
        if let Err(error) = partition.log().verify_around(offset, &mut |damage| self.report_damage(partition, &damage))
        {
            warn!(%partition, offset, %error, "the scrubber cannot read a log; it retries in the next pass");
        }
    }

    /// Checks the segments that looked damaged. Returns false if their indexes could not be rebuilt. Blocks on the disk.
    fn check_suspect_segments(&self, partition: &Partition) -> bool {
        let checked = partition.log().check_suspects(&mut |damage| self.report_damage(partition, &damage));
        let Err(error) = checked else { return true };
        error!(%partition, %error, "failed to rebuild a damaged index; retrying; check the disk and its free space");
        if is_damage(&error) {
            let (topic_id, index) = partition.key();
            self.report_corruption(topic_id, index, &error.to_string());
        }
        false
    }

    /// Has a log repaired whose deleted records are damaged, because it may not open after a crash. Its other records are
    /// intact, so this waits until the ISR is full and can spare it, and the disk has room to keep them meanwhile.
    fn report_damage_below_start(&self, partition: &Partition) {
        let Some(damage) = partition.log().damage_below_start() else { return };
        let (image, (topic_id, index)) = (self.image(), partition.key());
        let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return };
        let min_isr = state.min_isr(image.min_insync_replicas(partition.topic()));
        let has_room = !partition.dir().space.is_near_reserve(2 * partition.log().size_bytes());
        if has_room && state.isr.len() == state.replicas.len() && state.isr.len() > min_isr {
            self.report_corruption(topic_id, index, &damage.to_error().to_string());
        }
    }

    fn report_damage(&self, partition: &Partition, damage: &Damage) {
        SCRUB_STATS.corruptions.add(1);
        self.shared.suspects.corruption_found.notify_one();
        let (first_offset, last_offset, error) = (damage.offsets.start, damage.offsets.end - 1, damage.to_error());
        error!(%partition, first_offset, last_offset, %error, "corrupt records found; they are not served from this replica; check the disk");
        let (topic_id, index) = partition.key();
        self.report_corruption(topic_id, index, &error.to_string());
    }
}

/// Verifies the logs in the background until `stop` changes.
pub fn run_scrubber(partitions: Arc<Partitions>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let passes = run_passes(&partitions, stop.clone());
        tokio::select! {
            _ = async { tokio::join!(passes, verify_suspects(&partitions)) } => {}
            _ = stop.changed() => {}
        }
    })
}

async fn run_passes(partitions: &Arc<Partitions>, stop: watch::Receiver<bool>) {
    let (bytes_per_second, pause_max) =
        (partitions.config().disk.scrub_bytes_per_second, partitions.config().disk.scrub_interval);
    if bytes_per_second == 0 {
        return;
    }
    sleep(FIRST_PASS_DELAY).await;
    loop {
        let (started, worker, stop) = (Instant::now(), Arc::clone(partitions), stop.clone());
        let pass = move || run_pass(&worker, &ScrubThrottle { bytes_per_second, stop, due: Cell::new(started) });
        // A panic counts as an incomplete pass. The panic hook has already reported it.
        if spawn_blocking(pass).await.unwrap_or(false) {
            SCRUB_STATS.completed_ms.store(wall_ms(), Ordering::Relaxed);
            SCRUB_STATS.passes.add(1);
        }
        sleep(pause_after(started.elapsed(), pause_max)).await;
    }
}

fn pause_after(pass: Duration, pause_max: Duration) -> Duration {
    pass.saturating_mul(PAUSE_FACTOR).max(PAUSE_MIN).min(pause_max)
}

/// Returns whether every log was verified. Blocks on the disk.
fn run_pass(partitions: &Partitions, throttle: &ScrubThrottle) -> bool {
    let mut is_complete = true;
    // The iteration order differs in each process, so frequent restarts do not leave the same partitions unverified.
    for partition in partitions.all() {
        let mut on_damage = |damage| partitions.report_damage(&partition, &damage);
        if let Err(error) = partition.log().scrub(throttle, &mut on_damage) {
            warn!(%partition, %error, "the scrubber cannot read a log; it retries in the next pass");
            is_complete = false;
        }
        partitions.report_damage_below_start(&partition);
        partition.follow_up_findings();
        if throttle.is_stopping() {
            return false;
        }
    }
    is_complete
}

async fn verify_suspects(partitions: &Arc<Partitions>) {
    let mut verified: HashMap<PartitionKey, (i64, Instant)> = HashMap::new();
    let mut failed_rebuilds: HashMap<PartitionKey, Instant> = HashMap::new();
    // Opening a log may have found damage.
    partitions.all().iter().for_each(|partition| partition.follow_up_findings());
    loop {
        partitions.shared.suspects.added.notified().await;
        verified.retain(|_, (_, at)| at.elapsed() < SUSPECT_INTERVAL);
        failed_rebuilds.retain(|_, at| at.elapsed() < REBUILD_BACKOFF);
        let suspects = std::mem::take(&mut *lock(&partitions.shared.suspects.offsets));
        for (key, offset) in suspects {
            let Some(partition) = partitions.get_open(key.0, key.1) else { continue };
            let offset = offset.filter(|offset| verified.get(&key).is_none_or(|(last, _)| last != offset));
            verified.extend(offset.map(|offset| (key, (offset, Instant::now()))));
            let (worker, may_rebuild) = (Arc::clone(partitions), !failed_rebuilds.contains_key(&key));
            let verify = move || {
                if let Some(offset) = offset {
                    worker.verify_offset(&partition, offset);
                }
                let has_failed = may_rebuild && !worker.check_suspect_segments(&partition);
                partition.request_gap_comparison();
                has_failed
            };
            // Ignore a panic in `verify`; the panic hook has already reported it.
            if spawn_blocking(verify).await.unwrap_or(false) {
                failed_rebuilds.insert(key, Instant::now());
            }
        }
    }
}

/// Enforces `ottla.log.scrub.bytes.per.second`.
struct ScrubThrottle {
    bytes_per_second: u64,
    stop: watch::Receiver<bool>,
    /// The earliest time at which the rate limit allowed the latest read to start. The next read's time is computed
    /// from it.
    due: Cell<Instant>,
}

impl ScrubThrottle {
    fn is_stopping(&self) -> bool {
        *self.stop.borrow() || self.stop.has_changed().is_err()
    }

    /// When the next read may start, given that a read of `bytes` ended at `now`. A slow read earns no credit for
    /// faster reads later.
    fn next_due(&self, bytes: u64, now: Instant) -> Instant {
        let cost = Duration::from_secs_f64(bytes.max(READ_MIN_BYTES) as f64 / self.bytes_per_second as f64);
        self.due.set((self.due.get() + cost).max(now));
        self.due.get()
    }
}

impl Throttler for ScrubThrottle {
    fn throttle(&self, bytes: u64, is_cancelled: &dyn Fn() -> bool) -> bool {
        SCRUB_STATS.bytes.add(bytes);
        let due = self.next_due(bytes, Instant::now());
        while !self.is_stopping() && !is_cancelled() {
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return true;
            }
            std::thread::sleep(left.min(SLEEP_MAX));
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_respect_the_rate_and_do_not_catch_up() {
        let (start, (_stop, stop)) = (Instant::now(), watch::channel(false));
        let throttle = ScrubThrottle { bytes_per_second: 1 << 20, stop, due: Cell::new(start) };
        let at = |ms| start + Duration::from_millis(ms);
        assert_eq!(throttle.next_due(1 << 19, at(1)), at(500));
        assert_eq!(throttle.next_due(1 << 19, at(501)), at(1_000));
        assert_eq!(throttle.next_due(1 << 19, at(9_000)), at(9_000));
        assert!(throttle.next_due(1, at(9_000)) > at(9_030), "a small read is charged for a seek");
    }

    #[test]
    fn small_logs_are_rechecked_soon_and_large_ones_at_the_interval() {
        let pause = |pass_s| pause_after(Duration::from_secs(pass_s), Duration::from_secs(86_400)).as_secs();
        assert_eq!([0, 2, 10_000].map(pause), [10, 100, 86_400]);
    }
}
