//! The append path for writes to a partition's leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::records::{Batch, Codec};
use storage::{AppendError, AppendOrigin, LogAppendInfo, PartitionLog, TransactionCheck};
use tokio::sync::oneshot;

use super::flusher::Reason;
use super::office::Waiting;
use super::{Durable, Flow, Partition};
use crate::clock::wall_ms;
use crate::disk_work::{self, Writers, WritingWorker};
use crate::error::AppendRefusal;

/// The appended offsets, and a receiver to await if the records must be durable.
type Appending = (LogAppendInfo, Option<oneshot::Receiver<Durable>>);

type AppendResult = Result<Appending, AppendRefusal>;

/// The most that an async worker writes inline. Above this, the cost of a thread handoff is negligible.
const HERE_MAX_BYTES: usize = 1 << 20;

/// Validating compressed records costs about as much as writing this many times their size.
const COMPRESSED_WEIGHT: usize = 8;

/// A client's batch for one partition, and the result of appending it.
pub(crate) struct AppendJob {
    pub(crate) partition: Arc<Partition>,
    /// Empty after the append has been attempted.
    pub(crate) batch: Bytes,
    /// Whether the batch fills more than half of its request buffer. If so it is appended in place, which keeps the
    /// whole buffer alive for a while; otherwise it is copied.
    pub(crate) is_most: bool,
    /// The verification that allows the batch to start a transaction in the partition.
    pub(crate) check: TransactionCheck,
    /// The topic and partition positions in the request and response.
    pub(crate) place: (usize, usize),
    /// `None` until the append has been attempted.
    pub(crate) result: Option<AppendResult>,
}

impl AppendJob {
    pub(crate) fn new(partition: Arc<Partition>, batch: Bytes, place: (usize, usize)) -> AppendJob {
        AppendJob { partition, batch, is_most: false, check: TransactionCheck::Ongoing, place, result: None }
    }
}

/// Appends the batches in order on the current worker, if that is quick and should not wait for a flush. Returns
/// whether all were attempted; pass the rest to [`append_batches`].
pub(crate) fn append_here(jobs: &mut [AppendJob], acks_all: bool) -> bool {
    // Claim the worker first, because `is_quick` takes locks that a stalled flush may hold.
    let worker = WritingWorker::claim();
    let is_here = worker.is_some() && is_quick(jobs);
    is_here && append_all(jobs, AppendOrigin::ClientNonBlocking, acks_all)
}

/// Appends the remaining batches on a blocking thread.
pub(crate) async fn append_batches(mut jobs: Vec<AppendJob>, acks_all: bool) -> Vec<AppendJob> {
    let untried = |job: &AppendJob| AppendJob::new(Arc::clone(&job.partition), Bytes::new(), job.place);
    let untried: Vec<_> = jobs.iter().map(untried).collect();
    let appended = disk_work::run(Writers::Producers, move || {
        append_all(&mut jobs, AppendOrigin::Client, acks_all);
        jobs
    });
    // A blocking task is cancelled only when the runtime shuts down.
    appended.await.unwrap_or(untried)
}

fn is_quick(jobs: &[AppendJob]) -> bool {
    let bytes: usize = jobs.iter().map(|job| weight(&job.batch)).sum();
    let is_quick = |job: &AppendJob| job.partition.log.can_append_without_blocking(job.batch.len());
    bytes <= HERE_MAX_BYTES && jobs.iter().all(is_quick)
}

/// The cost of appending a batch, in equivalent uncompressed bytes.
fn weight(batch: &[u8]) -> usize {
    let is_compressed = Batch::parse(batch).is_ok_and(|batch| batch.codec() != Codec::None);
    if is_compressed { batch.len() * COMPRESSED_WEIGHT } else { batch.len() }
}

/// Returns whether all jobs were attempted. To preserve order, stops at the first that takes longer than `origin`
/// allows.
fn append_all(jobs: &mut [AppendJob], origin: AppendOrigin, acks_all: bool) -> bool {
    for job in jobs.iter_mut().filter(|job| job.result.is_none()) {
        let came = std::mem::take(&mut job.batch);
        let batch = if job.is_most { came } else { Bytes::copy_from_slice(&came) };
        match append_of_client(&job.partition, batch, (origin, job.check), acks_all) {
            Err(AppendRefusal::Log(AppendError::NeedsBlockingThread(batch))) => {
                // The returned batch needs no further copy.
                (job.batch, job.is_most) = (batch, true);
                return false;
            }
            result => job.result = Some(result),
        }
    }
    true
}

fn append_of_client(
    partition: &Arc<Partition>,
    batch: Bytes,
    origin: (AppendOrigin, TransactionCheck),
    acks_all: bool,
) -> AppendResult {
    let size_bytes = batch.len();
    let appended = if partition.disk.space.admit(size_bytes) {
        let leader_epoch = partition.leader_epoch();
        append(partition, (size_bytes, leader_epoch), (false, acks_all), |log| {
            log.append(batch, leader_epoch, origin.0, origin.1, wall_ms())
        })
    } else {
        // Wake housekeeping, which removes files that are pending deletion.
        partition.disk.total.ask();
        Err(AppendRefusal::NearlyFull)
    };
    if matches!(appended, Err(AppendRefusal::Log(AppendError::NeedsBlockingThread(_)))) {
        return appended;
    }
    partition.traffic.count(Flow::ProduceRequests, 1);
    if appended.is_err() {
        partition.traffic.count(Flow::FailedProduceRequests, 1);
        partition.traffic.count(Flow::BytesRejected, size_bytes as u64);
    }
    appended
}

/// Appends as leader. With `is_decided_here` (coordinator records), the append is flushed before it is acknowledged,
/// regardless of the topic's durability setting.
fn append(
    partition: &Arc<Partition>,
    (size_bytes, leader_epoch): (usize, i32),
    (is_decided_here, acks_all): (bool, bool),
    write: impl FnOnce(&PartitionLog) -> Result<LogAppendInfo, AppendError>,
) -> Result<Appending, AppendRefusal> {
    if partition.is_replicated() {
        if acks_all {
            partition.check_acks_all().map_err(|_| AppendRefusal::NotEnoughReplicas)?;
        } else if partition.is_handed_over() || partition.disk.is_image_stale.load(Ordering::Acquire) {
            // The next leader might lack these records, and without acks=all the producer would not resend them.
            return Err(AppendRefusal::Log(AppendError::NotLeader));
        }
    }
    let appended = write(&partition.log).map_err(AppendRefusal::Log)?;
    if !appended.duplicate {
        partition.disk.total.spend(size_bytes);
        partition.traffic.count(Flow::BytesIn, size_bytes as u64);
        partition.traffic.count(Flow::MessagesIn, (appended.last_offset - appended.base_offset + 1).max(0) as u64);
    }
    let written = Written {
        leader_epoch,
        end_offset: appended.last_offset + 1,
        new_bytes: if appended.duplicate { 0 } else { size_bytes },
        ends_transaction: false,
    };
    let on_disk = is_decided_here || partition.is_flush_due();
    // A duplicate may still have to wait, because the original may not be committed yet.
    let receiver = partition.announce(&written, acks_all, on_disk);
    Ok((appended, receiver))
}

/// Describes records just appended to the leader's log.
pub(super) struct Written {
    /// The epoch in which the records were appended.
    pub(super) leader_epoch: i32,
    /// The offset after the last record.
    pub(super) end_offset: i64,
    /// Zero for a duplicate.
    pub(super) new_bytes: usize,
    /// Whether this is a transaction marker, which may make many earlier records readable.
    pub(super) ends_transaction: bool,
}

impl Partition {
    /// Notifies consumers and followers of an append and schedules its flush.
    ///
    /// Returns a receiver if the caller must wait. It resolves once the records meet the topic's durability setting
    /// (with `acks_all`) and are flushed locally (with `on_disk`).
    pub(super) fn announce(
        self: &Arc<Self>,
        written: &Written,
        acks_all: bool,
        on_disk: bool,
    ) -> Option<oneshot::Receiver<Durable>> {
        let mut committed = None;
        if self.is_replicated() {
            let waiting = acks_all.then(|| {
                let (sender, receiver) = oneshot::channel();
                committed = Some(receiver);
                let Written { leader_epoch, end_offset, .. } = *written;
                Waiting { leader_epoch, end_offset, on_disk, sender }
            });
            self.written(written, waiting);
        } else if written.ends_transaction {
            self.fetch_waiters.wake_all();
        } else if written.new_bytes > 0 {
            self.fetch_waiters.progress(written.new_bytes);
        }
        let waits_for_disk = on_disk || acks_all && self.fsync.load(Ordering::Acquire);
        if !waits_for_disk {
            self.flush_soon();
            return committed;
        }
        if committed.is_none() {
            return Some(self.wait_durable(written.end_offset));
        }
        self.ask_for_flush(Reason::Awaited);
        committed
    }

    /// Returns a receiver that resolves when the whole current log is committed, or `None` if it already is. The
    /// previous leader's last records may still be uncommitted.
    pub(crate) fn until_committed(self: &Arc<Self>, leader_epoch: i32) -> Option<oneshot::Receiver<Durable>> {
        let end_offset = self.log_end_offset();
        if self.high_watermark() >= end_offset {
            return None;
        }
        let written = Written { leader_epoch, end_offset, new_bytes: 0, ends_transaction: false };
        self.announce(&written, true, false)
    }

    /// Appends a coordinator's records, provided that this broker still leads in `leader_epoch`. In a later epoch the
    /// coordinator may have missed another leader's writes. The receiver resolves when the commit succeeds or fails.
    ///
    /// # Errors
    /// The log's error; nothing was appended.
    pub(crate) async fn append_internal(
        self: &Arc<Self>,
        batch: Bytes,
        check: TransactionCheck,
        leader_epoch: i32,
    ) -> Result<oneshot::Receiver<Durable>, AppendError> {
        let size_bytes = batch.len();
        let write =
            move |log: &PartitionLog| log.append(batch, leader_epoch, AppendOrigin::Coordinator, check, wall_ms());
        self.append_decided(size_bytes, leader_epoch, write).await
    }

    /// Like `append_internal`, but only if the log still ends at `offset`.
    ///
    /// # Errors
    /// [`AppendError::ConcurrentWrite`] if the log has grown, or another log error. Nothing was appended.
    pub(crate) async fn append_internal_at(
        self: &Arc<Self>,
        offset: i64,
        batch: Bytes,
        leader_epoch: i32,
    ) -> Result<oneshot::Receiver<Durable>, AppendError> {
        let size_bytes = batch.len();
        let write = move |log: &PartitionLog| log.append_at(offset, batch, leader_epoch, wall_ms());
        self.append_decided(size_bytes, leader_epoch, write).await
    }

    async fn append_decided(
        self: &Arc<Self>,
        size_bytes: usize,
        leader_epoch: i32,
        write: impl FnOnce(&PartitionLog) -> Result<LogAppendInfo, AppendError> + Send + 'static,
    ) -> Result<oneshot::Receiver<Durable>, AppendError> {
        let partition = Arc::clone(self);
        let appended = disk_work::run(Writers::Coordinators, move || {
            append(&partition, (size_bytes, leader_epoch), (true, true), write)
        })
        .await;
        match appended {
            Ok(Ok((_, Some(receiver)))) => Ok(receiver),
            Ok(Err(AppendRefusal::Log(error))) => Err(error),
            Ok(Err(AppendRefusal::NotEnoughReplicas)) => {
                let (sender, receiver) = oneshot::channel();
                // Cannot fail: the receiver is still in scope.
                let _ = sender.send(Err(ErrorCode::NOT_ENOUGH_REPLICAS));
                Ok(receiver)
            }
            Ok(Ok((_, None)) | Err(AppendRefusal::NearlyFull)) | Err(_) => Err(AppendError::Closed),
        }
    }
}
