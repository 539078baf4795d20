//! The gate for logs: the only code that removes a partition's records. The crate `deletion` has the rules.
//!
//! A caller names its reason, and the facts are looked up here. They may have changed since the caller's decision, so a refusal
//! only leaves the records in place. Everything here blocks on the disk.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use foundation::clock::wall_ms;
use foundation::mutex::lock;
use state::cluster::{Image, PartitionBackup, PartitionState};
use state::replica::PartitionFollower;
use storage::removal::permit;
use storage::{Deletion, LogConfig, PartitionLog, ReadError, StorageError};
use tracing::{info, warn};

use crate::Partition;

/// Why a log's oldest records are removed.
#[derive(Clone, Copy, Debug)]
pub enum Trim {
    /// DeleteRecords.
    Request,
    /// The topic's retention, which keeps the records from this offset on.
    Retention { kept_from: i64 },
    /// The log of a mirror's source starts at this offset.
    SourceStart(i64),
    /// `ottla.log.retention.total.bytes`.
    TotalSize,
    /// The records stay in tiered storage.
    Eviction,
    /// The metadata has a later log start offset for this tiered partition.
    TieredStart,
    /// Another replica's log starts at this offset.
    PeerStart(i64),
}

impl Partition {
    /// Also precedes a change of the log start offset in the metadata, which every replica then repeats.
    pub(super) fn permit_trim(&self, log: &PartitionLog, below: i64, trim: Trim) -> Result<(), StorageError> {
        if below <= log.log_start_offset() {
            return Ok(());
        }
        // A single replica counts all its records as committed. So does a log before its first role, as during a restore.
        let high_watermark =
            if self.leader_epoch() < 0 || !self.is_replicated() { log.log_end_offset() } else { self.high_watermark() };
        let (is_leader, is_internal, has_delete_policy) = (self.is_leader(), self.is_internal(), log.config().delete);
        let deletion = match trim {
            Trim::Request => Deletion::Requested { below, high_watermark, is_internal },
            Trim::Retention { kept_from } => {
                Deletion::Expired { below, high_watermark, is_leader, has_delete_policy, kept_from }
            }
            Trim::SourceStart(source_start) => {
                let (is_mirrored, is_protected) = (self.is_mirrored(), self.is_protected.load(Ordering::Acquire));
                Deletion::Mirrored { below, high_watermark, source_start, is_mirrored, is_protected }
            }
            Trim::TotalSize => Deletion::OverTotalSize { below, high_watermark, has_delete_policy, is_internal },
            Trim::Eviction => Deletion::Evicted { below, high_watermark, uploaded_below: self.evictable_end_offset() },
            Trim::TieredStart => Deletion::Repeated { below, deleted_below: self.log_start_offset() },
            Trim::PeerStart(deleted_below) => Deletion::Repeated { below, deleted_below },
        };
        permit(self, deletion)
    }

    fn prepare_trim(&self, below: i64, trim: Trim) -> Result<(), StorageError> {
        self.permit_trim(self.log(), below, trim)?;
        if below > self.log().log_start_offset() {
            self.mark_tiered(self.may_evict());
            self.dir().journal_signals.record_deletion();
        }
        Ok(())
    }

    /// Advances the log start offset, and returns the new one.
    pub(super) fn trim_to(&self, offset: i64, trim: Trim) -> Result<i64, StorageError> {
        let log = self.log();
        self.prepare_trim(offset, trim)?;
        log.advance_log_start_offset(offset, wall_ms())
    }

    /// Removes the closed segments that end at or before `end_offset`, and returns their size.
    pub(super) fn trim_segments(&self, end_offset: i64, trim: Trim) -> Result<u64, StorageError> {
        let log = self.log();
        let _eviction = lock(&self.backup.eviction);
        self.prepare_trim(end_offset, trim)?;
        log.delete_segments_below(end_offset)
    }

    /// Removes the segments below `end_offset` that exceed the limits of `config`, and returns their number. Finding them
    /// waits for the log's writer, so `end_offset` is asked only afterwards.
    pub(super) fn trim_expired(
        &self,
        config: &LogConfig,
        end_offset: impl FnOnce() -> i64,
        now_ms: i64,
        trim: Trim,
    ) -> Result<usize, StorageError> {
        let log = self.log();
        let below = log.expired_end_offset(config, now_ms).min(end_offset());
        let _eviction = lock(&self.backup.eviction);
        self.prepare_trim(below, trim)?;
        log.apply_retention_below(config, below, now_ms)
    }

    /// Copies the records from `offset` on out of the log. An eviction meanwhile would make that fail.
    pub(super) fn copy_tail(&self, offset: i64) -> Result<PathBuf, ReadError> {
        let _eviction = lock(&self.backup.eviction);
        self.log().copy_tail(offset)
    }

    /// Drops a follower's records from `offset` on, which its leader lacks.
    pub(super) fn truncate_diverged(&self, offset: i64, follower: &PartitionFollower) -> Result<(), StorageError> {
        let (log, high_watermark) = (self.log(), self.high_watermark());
        let (is_follower, may_be_unclean) = (!self.is_leader(), follower.may_follow_unclean_leader());
        let end = log.log_end_offset();
        let is_empty = log.log_start_offset() == end;
        permit(self, Deletion::Diverged { from: offset, high_watermark, is_follower, may_be_unclean, is_empty })?;
        if is_empty {
            info!(partition = %self, offset, end, "empty log starts again at an earlier offset, to match the leader's");
        } else if offset < high_watermark || follower.has_missed_unclean_election(log.last_epoch()) {
            // A follower's high watermark lags, most of all after a crash, so it does not show what was committed.
            self.save_committed_tail(offset);
        } else if self.disputed_epoch.load(Ordering::Relaxed) >= 0 {
            self.save_disputed_tail(offset);
        } else {
            info!(partition = %self, offset, end, "log truncated: uncommitted records diverged from the leader's log");
        }
        if offset < high_watermark {
            self.lower_high_watermark(offset);
        }
        if offset < log.log_start_offset() { log.reset_to(offset) } else { log.truncate_to(offset) }
    }

    /// Empties the log and continues at `source_start`, with the state of the producers there unless that is empty.
    pub(super) fn skip_to(&self, source_start: i64, producers: &Bytes) -> Result<(), StorageError> {
        let log = self.log();
        permit(self, Deletion::Overtaken { source_start, log_end: log.log_end_offset() })?;
        log.reset_with_producers(source_start, (!producers.is_empty()).then_some(producers))?;
        self.on_reset_by_leader(source_start);
        Ok(())
    }

    /// Empties the log and continues at the end of tiered storage.
    pub(super) fn skip_to_tier(&self, tier: &PartitionBackup) -> Result<(), StorageError> {
        let (log, tiered_end, tiered_epoch) = (self.log(), tier.end_offset, tier.last_epoch);
        let (log_end, epoch) = (log.log_end_offset(), log.epoch_for_offset(tiered_end - 1));
        permit(self, Deletion::BehindTier { log_end, tiered_end, epoch, tiered_epoch })?;
        // Nothing shows where such a log has diverged.
        if log_end >= tiered_end {
            self.save_committed_tail(log.log_start_offset());
        }
        self.lower_high_watermark(tiered_end);
        log.reset_to(tiered_end)?;
        self.mark_tiered(true);
        Ok(())
    }

    /// Deletes the log of a replica that `image` no longer assigns to this broker, unless it may have records that no other
    /// replica has.
    pub(super) fn delete_unassigned(&self, image: &Image) -> Result<(), StorageError> {
        let state = image.topic_by_id(self.topic_id).and_then(|topic| topic.partition(self.index));
        let is_assigned_here =
            state.is_some_and(|state| state.replicas.contains(&self.shared.replication_queues.node_id));
        permit(self, Deletion::Unassigned { is_assigned_here })?;
        self.dir().journal_signals.record_deletion();
        let (log_dir, log) = (&self.dir().log_dir, self.log());
        let reconciled_epoch = log.last_epoch().max(self.in_sync_epoch.load(Ordering::Acquire));
        let is_redundant = |state: &PartitionState| {
            // A higher epoch is from an abandoned recovery.
            (state.lossless_since_epoch()..=state.leader_epoch).contains(&reconciled_epoch)
                && !state.complete_replicas().is_empty()
        };
        if state.is_none_or(is_redundant) {
            return log_dir.delete_log(log);
        }
        if let Some(dir) = log_dir.set_aside_log(log)? {
            warn!(
                partition = %self, dir = %dir.display(),
                "stray partition directory set aside: it may have records that the other replicas lack or gave up; \
                 remove it if you do not need them"
            );
        }
        Ok(())
    }
}
