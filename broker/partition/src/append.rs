//! The append path for writes to a partition's leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use foundation::clock::{append_times, stamp_ms};
use foundation::disk_pool::{self, InlineWritePermit, WriterClass};
use foundation::error::AppendRejection;
use protocol::ErrorCode;
use protocol::records::{Batch, Codec};
use state::cluster::SHARE_STATE_TOPIC;
use storage::{AppendError, AppendOrigin, LogAppendInfo, PartitionLog, TransactionCheck};
use tokio::sync::oneshot;

use super::flushing::flusher::{FlushReason, ReservedRound};
use super::flushing::lone_producer::Sender;
use super::replica::leader_state::CommitWaiter;
use super::{DurabilityResult, Partition, TrafficMetric};

/// The appended offsets, and a receiver to await if the records must be durable.
pub(super) type PendingAppend = (LogAppendInfo, Option<oneshot::Receiver<DurabilityResult>>);

type AppendResult = Result<PendingAppend, AppendRejection>;

/// The most bytes that are appended directly on an async worker thread. For larger appends, the cost of handing off to
/// a blocking thread is negligible.
const INLINE_MAX_BYTES: usize = 1 << 20;

/// A compressed batch counts as this many times its size toward `INLINE_MAX_BYTES`, because validating its records
/// costs about as much as writing that many bytes.
const COMPRESSED_WEIGHT: usize = 8;

/// What must happen to appended records before they are acknowledged.
#[derive(Clone, Copy)]
pub(super) struct AckCondition {
    /// The records must be committed and meet the topic's durability setting.
    acks_all: bool,
    /// The records must be flushed locally, regardless of the topic's durability setting.
    needs_flush: bool,
}

impl AckCondition {
    pub(super) const COMMITTED: AckCondition = AckCondition { acks_all: true, needs_flush: false };
    /// The acknowledgement condition for coordinator records and transaction markers.
    pub(super) const COMMITTED_AND_FLUSHED: AckCondition = AckCondition { acks_all: true, needs_flush: true };
}

/// The position of a partition's entry in a Produce request and its response.
#[derive(Clone, Copy, Default)]
pub struct ResponseIndex {
    pub topic: usize,
    pub partition: usize,
}

/// A client's batch for one partition, and the result of appending it.
pub struct AppendJob {
    pub partition: Arc<Partition>,
    /// Empty after the append has been attempted.
    pub batch: Bytes,
    /// Whether to append the batch without copying it, which keeps the whole request buffer alive for a while. True if
    /// the batch fills more than half of that buffer.
    pub is_in_place: bool,
    /// The verification that allows the batch to start a transaction in the partition.
    pub check: TransactionCheck,
    /// Whether the batch is flushed before it is acknowledged, regardless of the topic's durability setting.
    pub needs_flush: bool,
    pub response_index: ResponseIndex,
    /// `None` until the append has been attempted.
    pub result: Option<AppendResult>,
}

impl AppendJob {
    pub fn new(partition: Arc<Partition>, batch: Bytes, response_index: ResponseIndex) -> AppendJob {
        AppendJob {
            partition,
            batch,
            is_in_place: false,
            check: TransactionCheck::Ongoing,
            needs_flush: false,
            response_index,
            result: None,
        }
    }
}

/// Appends the batches in order on the current async worker, if that is quick and not expected to block on a flush.
/// Returns whether all were attempted; pass the rest to [`append_batches`]. A lone producer's batch is flushed too.
pub fn try_append_inline(jobs: &mut [AppendJob], acks_all: bool, sender: Sender) -> bool {
    // Acquire the permit before calling `can_append_inline`, which takes locks that a stalled flush may hold. The
    // permit limits how many async workers can block on the disk.
    let permit = InlineWritePermit::try_acquire();
    if permit.is_none() || !can_append_inline(jobs) {
        return false;
    }
    let round = match jobs {
        // The followers' fetches would wait on this worker, and their flushes would then follow the leader's.
        [AppendJob { partition, .. }]
            if !partition.is_replicated()
                && partition.waits_for_disk(AckCondition { acks_all, needs_flush: false }) =>
        {
            partition.dir().flusher.reserve_round(sender, partition.dir().pacer.typical_latency())
        }
        _ => None,
    };
    let is_complete = append_all(jobs, AppendOrigin::ClientNonBlocking, acks_all);
    round.into_iter().for_each(ReservedRound::run);
    is_complete
}

/// Appends the remaining batches on a blocking thread.
pub async fn append_batches(mut jobs: Vec<AppendJob>, acks_all: bool) -> Vec<AppendJob> {
    let untried = |job: &AppendJob| AppendJob::new(Arc::clone(&job.partition), Bytes::new(), job.response_index);
    let untried: Vec<_> = jobs.iter().map(untried).collect();
    let appended = disk_pool::run(WriterClass::Producers, move || {
        append_all(&mut jobs, AppendOrigin::Client, acks_all);
        jobs
    });
    // The task is cancelled only when the runtime shuts down. In that case, return the jobs without results.
    appended.await.unwrap_or(untried)
}

fn can_append_inline(jobs: &[AppendJob]) -> bool {
    let bytes: usize = jobs.iter().map(|job| append_cost(&job.batch)).sum();
    let is_nonblocking = |job: &AppendJob| job.partition.log().can_append_without_blocking(job.batch.len());
    bytes <= INLINE_MAX_BYTES && jobs.iter().all(is_nonblocking)
}

/// The cost of appending a batch, in equivalent uncompressed bytes.
fn append_cost(batch: &[u8]) -> usize {
    let is_compressed = Batch::parse(batch).is_ok_and(|batch| batch.codec() != Codec::None);
    if is_compressed { batch.len() * COMPRESSED_WEIGHT } else { batch.len() }
}

/// Appends the jobs that have no result yet, and returns whether all were attempted. To preserve order, stops at the
/// first job that needs a blocking thread when `origin` forbids blocking.
fn append_all(jobs: &mut [AppendJob], origin: AppendOrigin, acks_all: bool) -> bool {
    for job in jobs.iter_mut().filter(|job| job.result.is_none()) {
        let original = std::mem::take(&mut job.batch);
        let batch = if job.is_in_place { original } else { Bytes::copy_from_slice(&original) };
        let condition = AckCondition { acks_all, needs_flush: job.needs_flush };
        match append_from_client(&job.partition, batch, origin, job.check, condition) {
            Err(AppendRejection::Log(AppendError::NeedsBlockingThread(batch))) => {
                // Keep the batch for a retry on a blocking thread. Any copy that it needed was made above, so set
                // `is_in_place` to avoid a second one.
                (job.batch, job.is_in_place) = (batch, true);
                return false;
            }
            result => job.result = Some(result),
        }
    }
    true
}

fn append_from_client(
    partition: &Arc<Partition>,
    batch: Bytes,
    origin: AppendOrigin,
    check: TransactionCheck,
    condition: AckCondition,
) -> AppendResult {
    let size_bytes = batch.len();
    let appended = if partition.dir().space.admit(size_bytes) {
        let leader_epoch = partition.leader_epoch();
        append(partition, size_bytes, leader_epoch, condition, |log| {
            log.append(batch, leader_epoch, origin, check, append_times())
        })
    } else {
        // Wake the housekeeping task, which frees disk space by removing files that are pending deletion.
        partition.dir().total_retention.request_check();
        Err(AppendRejection::DiskNearlyFull)
    };
    if matches!(appended, Err(AppendRejection::Log(AppendError::NeedsBlockingThread(_)))) {
        return appended;
    }
    partition.traffic.count(TrafficMetric::ProduceRequests, 1);
    if appended.is_err() {
        partition.traffic.count(TrafficMetric::FailedProduceRequests, 1);
        partition.traffic.count(TrafficMetric::BytesRejected, size_bytes as u64);
    }
    appended
}

/// Appends as leader. `write` puts `size_bytes` of records into the log.
pub(super) fn append(
    partition: &Arc<Partition>,
    size_bytes: usize,
    leader_epoch: i32,
    condition: AckCondition,
    write: impl FnOnce(&PartitionLog) -> Result<LogAppendInfo, AppendError>,
) -> Result<PendingAppend, AppendRejection> {
    if partition.is_replicated() {
        if condition.acks_all {
            partition.check_acks_all().map_err(|_| AppendRejection::NotEnoughReplicas)?;
        } else if partition.is_in_leadership_transfer() || partition.shared.is_image_stale.load(Ordering::Acquire) {
            // Reject the write, because leadership is moving or may have moved. The next leader might lack these
            // records, and without acks=all the producer would already have its acknowledgement and not resend them.
            return Err(AppendRejection::Log(AppendError::NotLeader));
        }
    }
    let waits_for_disk = partition.waits_for_disk(condition);
    let appended = if waits_for_disk { partition.write_awaited(size_bytes, write) } else { partition.write_log(write) };
    let appended = appended.map_err(AppendRejection::Log)?;
    if !appended.duplicate {
        partition.dir().total_retention.record_append(size_bytes);
        partition.traffic.count(TrafficMetric::BytesIn, size_bytes as u64);
        partition
            .traffic
            .count(TrafficMetric::MessagesIn, (appended.last_offset - appended.base_offset + 1).max(0) as u64);
    }
    let leader_append = LeaderAppend {
        leader_epoch,
        end_offset: appended.last_offset + 1,
        new_bytes: if appended.duplicate { 0 } else { size_bytes },
        ends_transaction: false,
    };
    // Hidden records need their flush even if the topic's durability has just changed.
    let is_hidden = waits_for_disk && !partition.is_replicated();
    let needs_flush = condition.needs_flush || is_hidden || partition.is_flush_due();
    // A duplicate batch may still have to wait, because the original may not be committed yet.
    let receiver = partition.publish_append(&leader_append, AckCondition { needs_flush, ..condition });
    Ok((appended, receiver))
}

/// Describes records just appended to the leader's log.
pub(super) struct LeaderAppend {
    /// The epoch in which the records were appended.
    pub(super) leader_epoch: i32,
    /// The offset after the last record.
    pub(super) end_offset: i64,
    /// The bytes added to the log; zero for a duplicate batch.
    pub(super) new_bytes: usize,
    /// Whether this is a transaction marker, which may make many earlier records readable.
    pub(super) ends_transaction: bool,
}

impl Partition {
    fn waits_for_disk(&self, condition: AckCondition) -> bool {
        condition.needs_flush || condition.acks_all && self.fsync.load(Ordering::Acquire)
    }

    /// Notifies consumers and followers of an append and schedules its flush.
    ///
    /// Returns a receiver if the caller must wait. It resolves once the records meet `condition`.
    pub(super) fn publish_append(
        self: &Arc<Self>,
        leader_append: &LeaderAppend,
        condition: AckCondition,
    ) -> Option<oneshot::Receiver<DurabilityResult>> {
        let AckCondition { acks_all, needs_flush } = condition;
        let mut committed = None;
        if self.is_replicated() {
            let waiter = acks_all.then(|| {
                let (sender, receiver) = oneshot::channel();
                committed = Some(receiver);
                let LeaderAppend { leader_epoch, end_offset, .. } = *leader_append;
                CommitWaiter { leader_epoch, end_offset, needs_flush, sender }
            });
            self.on_append(leader_append, waiter);
        } else if self.high_watermark() < leader_append.end_offset {
            // The flush that makes the records readable wakes the fetches.
        } else if leader_append.ends_transaction {
            self.fetch_waiters.wake_all();
        } else if leader_append.new_bytes > 0 {
            self.fetch_waiters.add_bytes(leader_append.new_bytes);
        }
        if !self.waits_for_disk(condition) {
            self.request_background_flush();
            return committed;
        }
        if committed.is_none() {
            return Some(self.wait_durable(leader_append.end_offset));
        }
        self.request_flush(FlushReason::Awaited);
        committed
    }

    /// Returns a receiver that resolves when the whole current log is committed, or `None` if it already is. The
    /// previous leader's last records may still be uncommitted, and a single replica's flush may have failed.
    pub fn until_committed(self: &Arc<Self>, leader_epoch: i32) -> Option<oneshot::Receiver<DurabilityResult>> {
        let end_offset = self.log_end_offset();
        let (committed_offset, condition) = match self.is_replicated() {
            true => (self.high_watermark(), AckCondition::COMMITTED),
            false => (self.log().durable_offset(), AckCondition::COMMITTED_AND_FLUSHED),
        };
        if committed_offset >= end_offset {
            return None;
        }
        let leader_append = LeaderAppend { leader_epoch, end_offset, new_bytes: 0, ends_transaction: false };
        self.publish_append(&leader_append, condition)
    }

    /// Appends a coordinator's records, provided that this broker still leads in `leader_epoch`. If the epoch has
    /// changed, another leader may have written records that the coordinator has not loaded. The returned receiver
    /// resolves when the commit succeeds or fails.
    ///
    /// # Errors
    /// The log's error; nothing was appended.
    pub async fn append_internal(
        self: &Arc<Self>,
        batch: Bytes,
        check: TransactionCheck,
        leader_epoch: i32,
    ) -> Result<oneshot::Receiver<DurabilityResult>, AppendError> {
        let size_bytes = batch.len();
        let write = move |log: &PartitionLog| {
            log.append(batch, leader_epoch, AppendOrigin::Coordinator, check, stamp_ms().into())
        };
        self.append_as_coordinator(size_bytes, leader_epoch, write).await
    }

    /// Like `append_internal`, but only if the log still ends at `offset`.
    ///
    /// # Errors
    /// [`AppendError::ConcurrentWrite`] if the log has grown, or another log error. Nothing was appended.
    pub async fn append_internal_at(
        self: &Arc<Self>,
        offset: i64,
        batch: Bytes,
        leader_epoch: i32,
    ) -> Result<oneshot::Receiver<DurabilityResult>, AppendError> {
        let size_bytes = batch.len();
        let write = move |log: &PartitionLog| log.append_at(offset, batch, leader_epoch, stamp_ms());
        self.append_as_coordinator(size_bytes, leader_epoch, write).await
    }

    async fn append_as_coordinator(
        self: &Arc<Self>,
        size_bytes: usize,
        leader_epoch: i32,
        write: impl FnOnce(&PartitionLog) -> Result<LogAppendInfo, AppendError> + Send + 'static,
    ) -> Result<oneshot::Receiver<DurabilityResult>, AppendError> {
        let partition = Arc::clone(self);
        let append = move || append(&partition, size_bytes, leader_epoch, AckCondition::COMMITTED_AND_FLUSHED, write);
        // Every fetch of a share consumer waits for such an append, so it avoids the thread handoff if it can. Other
        // coordinators must not: a write that stalls their thread could hold up a heartbeat response.
        let permit = (self.topic() == SHARE_STATE_TOPIC).then(InlineWritePermit::try_acquire).flatten();
        let appended = match permit.filter(|_| self.log().can_append_without_blocking(size_bytes)) {
            Some(_permit) => Ok(append()),
            None => disk_pool::run(WriterClass::Coordinators, append).await,
        };
        match appended {
            Ok(Ok((_, Some(receiver)))) => Ok(receiver),
            Ok(Err(AppendRejection::Log(error))) => Err(error),
            Ok(Err(AppendRejection::NotEnoughReplicas)) => {
                let (sender, receiver) = oneshot::channel();
                // Cannot fail: the receiver is still in scope.
                let _ = sender.send(Err(ErrorCode::NOT_ENOUGH_REPLICAS));
                Ok(receiver)
            }
            Ok(Ok((_, None)) | Err(AppendRejection::DiskNearlyFull)) | Err(_) => Err(AppendError::Closed),
        }
    }
}
