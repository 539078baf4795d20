//! The follower side of a partition: builds fetch requests and applies the leader's responses to the log.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use foundation::clock::stamp_ms;
use foundation::disk_pool::{self, InlineWritePermit, WriterClass};
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use state::cluster::{BrokerIncarnation, LogSummary, is_internal};
use state::replica::{FollowerFetch, FollowerStep, LeaderResponse, PartitionFollower};
use storage::{AppendError, StorageError};
use tracing::{error, info, warn};

use super::log_start::{UNSAVED_LOG_START, save_log_starts};
use super::role::Role;
use crate::flushing::flusher::FlushReason;
use crate::{DurabilityResult, Partition};

/// A follower trims its damaged copies at each roll, and whenever it has appended this much.
const TRIM_INTERVAL_BYTES: u64 = 1 << 20;

/// A follower's fetch position for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    pub fetch: FollowerFetch,
    /// The follower's log start offset, or [`UNSAVED_LOG_START`].
    pub log_start: i64,
}

/// The leader's response for one partition, and the result of applying it.
pub struct FetchedPartition {
    pub partition: Arc<Partition>,
    pub position: FetchPosition,
    pub response: LeaderResponse,
    /// Whole batches, in order. If the log is to start at the end of tiered storage, the producer snapshot there.
    pub batches: Bytes,
    /// The leader epochs of `batches` and their start offsets, in order, if an offset gap hides any.
    pub epoch_starts: Vec<(i32, i64)>,
    /// `None` until the response has been applied.
    pub result: Option<Result<(), AppendError>>,
}

/// Applies the responses in order, inline if that is quick and otherwise on a blocking thread.
pub async fn apply_responses(mut responses: Vec<FetchedPartition>) -> Vec<FetchedPartition> {
    let can_apply_inline = |fetched: &FetchedPartition| {
        let local_start = fetched.partition.log().log_start_offset();
        let is_append =
            matches!(fetched.response, LeaderResponse::Records { log_start, .. } if log_start <= local_start);
        is_append
            && fetched.epoch_starts.is_empty()
            && !fetched.partition.has_unsaved_log_start()
            && (fetched.batches.is_empty()
                || fetched.partition.log().can_append_without_blocking(fetched.batches.len()))
    };
    {
        let permit = InlineWritePermit::try_acquire();
        if permit.is_some() && responses.iter().all(can_apply_inline) {
            responses.iter_mut().for_each(FetchedPartition::apply);
            return responses;
        }
    }
    let applied = disk_pool::run(WriterClass::Followers, move || {
        responses.iter_mut().for_each(FetchedPartition::apply);
        save_log_starts(&mut responses);
        responses
    });
    // This fails if the blocking task was cancelled, which happens only when the runtime shuts down.
    applied.await.unwrap_or_default()
}

/// Flushes the logs in one group commit for each directory, and returns each result.
pub fn flush_all(partitions: &[Arc<Partition>]) -> BoxFuture<'_, Vec<DurabilityResult>> {
    Box::pin(async move {
        let mut waits = Vec::with_capacity(partitions.len());
        for partition in partitions {
            waits.push(partition.durability_waiters.register(partition.log_end_offset()));
        }
        let mut unqueued: Vec<_> =
            partitions.iter().filter(|partition| partition.queued_flushes.mark(FlushReason::Awaited)).collect();
        while let Some(dir) = unqueued.first().map(|first| first.dir()) {
            let in_dir: Vec<_> = unqueued.extract_if(.., |partition| Arc::ptr_eq(partition.dir(), dir)).collect();
            dir.flusher.enqueue(FlushReason::Awaited, in_dir);
        }
        let mut flushed = Vec::with_capacity(waits.len());
        for wait in waits {
            flushed.push(wait.await.unwrap_or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
        }
        flushed
    })
}

impl FetchedPartition {
    pub fn new(
        partition: Arc<Partition>,
        position: FetchPosition,
        response: LeaderResponse,
        batches: Bytes,
    ) -> FetchedPartition {
        FetchedPartition { partition, position, response, batches, epoch_starts: Vec::new(), result: None }
    }

    fn apply(&mut self) {
        let batches = std::mem::take(&mut self.batches);
        self.result = Some(self.partition.apply_response(&self.position, self.response, batches, &self.epoch_starts));
    }
}

impl Partition {
    /// The next fetch to send to `leader`, or `None` if this replica does not follow it.
    pub fn next_fetch(&self, leader: i32, replica: BrokerIncarnation) -> Option<FetchPosition> {
        let role = lock(&self.role);
        let Role::Follower { leader: followed, follower } = &*role else { return None };
        // Do not fetch while the log rejects writes, because the contents of a failed disk are unknown.
        if *followed != leader || self.is_offline() {
            return None;
        }
        let log = self.log_range(self.log().last_epoch());
        let is_in_doubt = self.has_unsaved_log_start() || self.may_have_evicted_too_much();
        let log_start = if is_in_doubt { UNSAVED_LOG_START } else { log.start };
        Some(FetchPosition { fetch: follower.fetch(replica, log), log_start })
    }

    /// Whether the leader may count all local records as replicated: either the topic does not require fsync, or they
    /// have been flushed.
    pub fn meets_durability(&self) -> bool {
        !self.fsync.load(Ordering::Acquire) || self.log().durable_offset() >= self.log_end_offset()
    }

    /// The number of offsets between the log end and the leader's last reported high watermark.
    pub fn lag(&self) -> i64 {
        (self.leader_high_watermark.load(Ordering::Relaxed) - self.log_end_offset()).max(0)
    }

    /// Applies the leader's response for this partition to the log. Blocks on the disk.
    fn apply_response(
        self: &Arc<Self>,
        position: &FetchPosition,
        response: LeaderResponse,
        batches: Bytes,
        epoch_starts: &[(i32, i64)],
    ) -> Result<(), AppendError> {
        let _pinned = self.locations.pin();
        // Hold the lock throughout, so that becoming leader waits until this response is fully applied.
        let mut role = lock(&self.role);
        let Role::Follower { follower, .. } = &mut *role else { return Ok(()) };
        if let LeaderResponse::Records { high_watermark, .. } = response {
            self.leader_high_watermark.store(high_watermark, Ordering::Relaxed);
        }
        let log = self.log_range(self.log().last_epoch());
        // The other replicas may need these records, which are about to leave the bucket.
        let starts_at_end = matches!(response, LeaderResponse::OutOfRange { log_start, .. } if log_start == log.end);
        if starts_at_end && self.is_leaving_tier() && follower.vouch_for(log) {
            return Ok(());
        }
        let step = follower.on_response(&position.fetch, response, log, |epoch| self.end_of_epoch(epoch));
        if matches!(step, FollowerStep::Append { .. }) {
            self.disputed_epoch.store(-1, Ordering::Relaxed);
        }
        match step {
            FollowerStep::Nothing => return Ok(()),
            FollowerStep::Append { .. } if batches.is_empty() => {}
            FollowerStep::Append { max_epoch } => {
                let end_position = || {
                    let (active_base, size_bytes) = self.log().active_segment();
                    (active_base, size_bytes / TRIM_INTERVAL_BYTES)
                };
                let before = end_position();
                let appended = self.append_fetched(batches, max_epoch, epoch_starts);
                if matches!(&appended, Err(AppendError::Storage(error)) if error.is_disk_full()) {
                    // Only the leader's deletions and the progress of a repair free space here.
                    self.advance_offsets(follower)?;
                    self.trim_damaged_copies();
                }
                appended?;
                if self.dir().may_have_damaged_copies() && end_position() > before {
                    // A repair that waited for the periodic check would fill the disk each time.
                    self.advance_offsets(follower)?;
                    self.trim_damaged_copies();
                }
            }
            FollowerStep::Dispute(offset) => {
                let (leader_epoch, high_watermark) = (follower.leader_epoch(), self.high_watermark());
                if self.disputed_epoch.swap(leader_epoch, Ordering::Relaxed) != leader_epoch {
                    warn!(partition = %self, offset, high_watermark, end = log.end, "not truncating: the leader lacks records that may be committed; asking the controller to compare the logs");
                }
                self.shared.replication_queues.report_dispute(self.key(), leader_epoch);
                return Ok(());
            }
            FollowerStep::ResetTo(offset) if offset >= log.start => {
                match batches.is_empty() {
                    _ if self.logged_reset_offset.swap(offset, Ordering::Relaxed) == offset => {}
                    true => {
                        info!(partition = %self, offset, end = log.end, "log truncated fully: it ends at or before the leader's log start offset")
                    }
                    false => {
                        info!(partition = %self, offset, end = log.end, "replica starts at the end of tiered storage")
                    }
                }
                // These offsets were evicted, not deleted, and tiered storage may have other records in their place.
                if self.is_tiering_enabled()
                    && log.last_epoch >= 0
                    && follower.has_missed_unclean_election(log.last_epoch)
                {
                    self.save_committed_tail(log.start);
                } else {
                    self.save_records_lost_from_tier();
                }
                self.make_room_for_reset(offset, follower)?;
                self.skip_to(offset, &batches)?;
            }
            FollowerStep::TruncateTo(offset) | FollowerStep::ResetTo(offset) => {
                self.truncate_diverged(offset, follower)?;
            }
        }
        self.advance_offsets(follower)
    }

    fn append_fetched(
        self: &Arc<Self>,
        batches: Bytes,
        max_epoch: i32,
        epoch_starts: &[(i32, i64)],
    ) -> Result<(), AppendError> {
        let size_bytes = batches.len();
        // Reject replicated records when the disk is nearly full, as for producers. The remaining space is reserved for
        // internal topics and metadata.
        if !is_internal(self.topic()) && !self.dir().space.admit(size_bytes) {
            self.dir().total_retention.request_check();
            let (path, source) = (PathBuf::from(self.to_string()), ErrorKind::StorageFull.into());
            return Err(StorageError::Io { operation: "write", path, source }.into());
        }
        self.log().expect_epochs(epoch_starts, stamp_ms())?;
        self.log().append_as_follower(batches, max_epoch, stamp_ms())?;
        self.dir().total_retention.record_append(size_bytes);
        if !self.fsync.load(Ordering::Acquire) {
            self.request_background_flush();
        }
        Ok(())
    }

    /// Saves the records from `offset` onward to a separate file, before committed records are truncated after an
    /// unclean election. A failure is only logged, because a full disk must not keep the replica out of the ISR.
    pub(crate) fn save_committed_tail(&self, offset: i64) {
        let high_watermark = self.high_watermark();
        let records = if offset < high_watermark { "committed records" } else { "records that may be committed" };
        match self.copy_tail(offset) {
            Ok(copy) => {
                error!(partition = %self, offset, high_watermark, copy = %copy.display(), "truncating {records} after an unclean leader election; a copy of them is kept")
            }
            Err(error) => {
                error!(partition = %self, offset, high_watermark, %error, "truncating {records} after an unclean leader election; no copy of them could be written")
            }
        }
    }

    /// Likewise for records that have lost a comparison of logs. They were uncommitted, unless the leader had lost them
    /// unnoticed and has used their offsets again, which looks the same.
    pub(crate) fn save_disputed_tail(&self, offset: i64) {
        match self.copy_tail(offset) {
            Ok(copy) => {
                warn!(partition = %self, offset, copy = %copy.display(), "log truncated: the leader was elected without this replica and has other records; a copy is kept, in case the leader's disk was rolled back")
            }
            Err(error) => {
                warn!(partition = %self, offset, %error, "log truncated: the leader was elected without this replica and has other records; no copy could be written")
            }
        }
    }

    /// Summarizes the log for a leader election. Returns `None` until this replica is a follower in `leader_epoch`, and
    /// so has stopped writing. If the log's tail has an impossible offset or leader epoch, `implausible_from` is where
    /// that tail starts, and the summary excludes it.
    pub fn log_summary(&self, leader_epoch: i32, implausible_from: Option<i64>) -> Option<LogSummary> {
        let role = lock(&self.role);
        let has_stopped_writing =
            matches!(&*role, Role::Follower { follower, .. } if follower.leader_epoch() == leader_epoch);
        let mut log = self.log_range(self.log().last_epoch());
        if let Some(offset) = implausible_from {
            log.end = offset.clamp(log.start, log.end);
            log.last_epoch = self.log().epoch_for_offset(log.end - 1).filter(|_| log.end > log.start).unwrap_or(-1);
        }
        let mut summary = log.summary(self.high_watermark(), self.unclean_epoch(), |epoch| self.end_of_epoch(epoch));
        summary.is_tiered = self.tier().is_some() && !self.may_have_evicted_too_much();
        // Leave out the epochs of the compacted part, because a wrong one would make a complete log look diverged.
        let known_from = self.log().gaps_end_offset().min(log.end - 1);
        summary.epochs.drain(..summary.epochs.partition_point(|entry| entry.start <= known_from).saturating_sub(1));
        if let Some(first) = summary.epochs.first_mut() {
            first.start = first.start.max(known_from);
        }
        has_stopped_writing.then_some(summary)
    }

    /// Recovers records that the leader cannot provide: appends up to `batch_count` batches from this replica's old,
    /// damaged log, which was moved aside during repair. The leader checks their epoch and offset with the next fetch.
    /// Returns whether there were any batches. Blocks on the disk.
    pub fn salvage(&self, position: &FetchPosition, batch_count: usize) -> Result<bool, AppendError> {
        let _pinned = self.locations.pin();
        let mut batches = self.log().salvage_next_batches()?;
        let wanted = protocol::records::batches(&batches).map_while(Result::ok).take(batch_count);
        batches.truncate(wanted.map(|batch| batch.size_bytes()).sum());
        let mut role = lock(&self.role);
        let Role::Follower { leader, follower } = &mut *role else { return Ok(false) };
        let log = self.log_range(self.log().last_epoch());
        if batches.is_empty() || follower.fetch(position.fetch.replica, log) != position.fetch {
            return Ok(false);
        }
        follower.limit_high_watermark(log.end);
        self.mix_logs(*leader);
        let appended = self.log().append_as_follower(batches, follower.leader_epoch(), stamp_ms())?;
        info!(partition = %self, offset = log.end, records = appended.records, "the leader cannot provide this offset; copied it from the damaged log that was set aside");
        if self.log().expects_gaps() {
            warn!(partition = %self, "no intact replica of a compacted partition has taken over; keys that were deleted may return");
        }
        Ok(appended.bytes > 0)
    }

    /// Advances the high watermark and log start offset to follow the leader.
    fn advance_offsets(&self, follower: &PartitionFollower) -> Result<(), AppendError> {
        let log = self.log_range(self.log().last_epoch());
        let (before, high_watermark) = (self.high_watermark(), follower.high_watermark(log));
        self.set_high_watermark_within(log, high_watermark)?;
        if high_watermark > before {
            // Wake the waiting fetches, because consumers can fetch from followers too.
            self.fetch_waiters.wake_all();
        }
        let log_start = follower.log_start(log);
        if log_start > log.start {
            self.follow_log_start(log_start, follower.leader_log_start())?;
        }
        Ok(())
    }
}
