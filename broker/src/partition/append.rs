//! The one door for writes to a partition.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::records::{Batch, Codec};
use storage::{AppendError, AppendOrigin, Appended, PartitionLog, TransactionCheck};
use tokio::sync::oneshot;

use super::flusher::Reason;
use super::office::Waiting;
use super::{Durable, Flow, Partition};
use crate::clock::wall_ms;
use crate::disk_work::{self, Writers, WritingWorker};
use crate::error::AppendRefusal;

/// What an append gave: where the records are, and what to wait for if they must be durable.
type Appending = (Appended, Option<oneshot::Receiver<Durable>>);

/// The same, or why nothing was appended.
type AppendResult = Result<Appending, AppendRefusal>;

/// What a worker of the runtime writes with its own hands, bytes; for more, handing it over costs little.
const HERE_MAX_BYTES: usize = 1 << 20;

/// Looking at compressed records takes about as long as writing this many times their bytes.
const COMPRESSED_WEIGHT: usize = 8;

/// A client's batch, on its way to a partition, and what came of it.
pub(crate) struct AppendJob {
    pub(crate) partition: Arc<Partition>,
    /// Gone once it was tried.
    pub(crate) batch: Bytes,
    /// Whether it is more than half of the buffer that it came in. Then it is appended as it lies there, and stays in
    /// memory for a while with all of that; else a copy does.
    pub(crate) is_most: bool,
    /// What lets it begin a transaction there.
    pub(crate) check: TransactionCheck,
    /// Where its answer stands: topic and partition, as counted in the request.
    pub(crate) place: (usize, usize),
    /// None until it was tried.
    pub(crate) result: Option<AppendResult>,
}

impl AppendJob {
    /// Nothing was tried yet.
    pub(crate) fn new(partition: Arc<Partition>, batch: Bytes, place: (usize, usize)) -> AppendJob {
        AppendJob { partition, batch, is_most: false, check: TransactionCheck::Ongoing, place, result: None }
    }
}

/// Appends client batches right here, each to its partition, in order, if that waits for no flush as a rule and is soon
/// done. Answers whether all were tried; [`append_batches`] is the way for the others.
pub(crate) fn append_here(jobs: &mut [AppendJob], acks_all: bool) -> bool {
    // Asking takes locks that a stalled flush may hold, so the worker is claimed before.
    let worker = WritingWorker::claim();
    let is_here = worker.is_some() && is_quick(jobs);
    is_here && append_all(jobs, AppendOrigin::ClientInPassing, acks_all)
}

/// Appends those that were not tried yet, on a thread that may wait for a flush.
pub(crate) async fn append_batches(mut jobs: Vec<AppendJob>, acks_all: bool) -> Vec<AppendJob> {
    let untried = |job: &AppendJob| AppendJob::new(Arc::clone(&job.partition), Bytes::new(), job.place);
    let untried: Vec<_> = jobs.iter().map(untried).collect();
    let appended = disk_work::run(Writers::Producers, move || {
        append_all(&mut jobs, AppendOrigin::Client, acks_all);
        jobs
    });
    // Only a stopping runtime cancels a blocking task.
    appended.await.unwrap_or(untried)
}

fn is_quick(jobs: &[AppendJob]) -> bool {
    let bytes: usize = jobs.iter().map(|job| weight(&job.batch)).sum();
    let is_quick = |job: &AppendJob| job.partition.log.appends_at_once(job.batch.len());
    bytes <= HERE_MAX_BYTES && jobs.iter().all(is_quick)
}

/// How much work a batch is, in bytes that are only written.
fn weight(batch: &[u8]) -> usize {
    let is_compressed = Batch::parse(batch).is_ok_and(|batch| batch.codec() != Codec::None);
    if is_compressed { batch.len() * COMPRESSED_WEIGHT } else { batch.len() }
}

/// Whether all were tried: the first that takes longer than `origin` allows ends it, as order is kept.
fn append_all(jobs: &mut [AppendJob], origin: AppendOrigin, acks_all: bool) -> bool {
    for job in jobs.iter_mut().filter(|job| job.result.is_none()) {
        let came = std::mem::take(&mut job.batch);
        let batch = if job.is_most { came } else { Bytes::copy_from_slice(&came) };
        match append_of_client(&job.partition, batch, (origin, job.check), acks_all) {
            Err(AppendRefusal::Log(AppendError::TakesLong(batch))) => {
                // By now it has a buffer of its own.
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
            log.append_in_transaction(batch, leader_epoch, origin.0, origin.1, wall_ms())
        })
    } else {
        // What is deleted and still waits on the disk goes then.
        partition.disk.total.ask();
        Err(AppendRefusal::NearlyFull)
    };
    if matches!(appended, Err(AppendRefusal::Log(AppendError::TakesLong(_)))) {
        return appended;
    }
    partition.traffic.count(Flow::ProduceRequests, 1);
    if appended.is_err() {
        partition.traffic.count(Flow::FailedProduceRequests, 1);
        partition.traffic.count(Flow::BytesRejected, size_bytes as u64);
    }
    appended
}

/// What a coordinator decides is on the disk before it is told, whatever the topic says.
fn append(
    partition: &Arc<Partition>,
    (size_bytes, leader_epoch): (usize, i32),
    (is_decided_here, acks_all): (bool, bool),
    write: impl FnOnce(&PartitionLog) -> Result<Appended, AppendError>,
) -> Result<Appending, AppendRefusal> {
    if partition.is_replicated() {
        if acks_all {
            partition.check_acks_all().map_err(|_| AppendRefusal::NotEnoughReplicas)?;
        } else if partition.is_handed_over() || partition.disk.is_image_stale.load(Ordering::Acquire) {
            // Whoever leads next might lack them, and nobody would write them again.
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
    // A duplicate may still have to wait: its first copy was perhaps never acknowledged.
    let receiver = partition.announce(&written, acks_all, on_disk);
    Ok((appended, receiver))
}

/// Records that are in a leader's log now.
pub(super) struct Written {
    /// In which they were appended.
    pub(super) leader_epoch: i32,
    /// The offset behind them.
    pub(super) end_offset: i64,
    /// 0 if they were there before.
    pub(super) new_bytes: usize,
    /// Whether they are a marker: much more may become readable with it.
    pub(super) ends_transaction: bool,
}

impl Partition {
    /// Tells everybody who waits for such records. The receiver, if there is something to wait for, resolves when they are
    /// safe: with `acks_all` where the topic wants them, and with `on_disk` on this disk too.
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

    /// What the leader before wrote last may not be committed yet. The receiver resolves when all is that the log has now;
    /// there is none when it is already.
    pub(crate) fn until_committed(self: &Arc<Self>, leader_epoch: i32) -> Option<oneshot::Receiver<Durable>> {
        let end_offset = self.log_end_offset();
        if self.high_watermark() >= end_offset {
            return None;
        }
        let written = Written { leader_epoch, end_offset, new_bytes: 0, ends_transaction: false };
        self.announce(&written, true, false)
    }

    /// Appends a coordinator's records, if this broker still leads in the epoch for which the coordinator was started:
    /// who leads again may have missed what another wrote meanwhile. The receiver resolves when they are committed, or
    /// when it is known that they are not.
    ///
    /// # Errors
    /// The log's; nothing was appended.
    pub(crate) async fn append_internal(
        self: &Arc<Self>,
        batch: Bytes,
        check: TransactionCheck,
        leader_epoch: i32,
    ) -> Result<oneshot::Receiver<Durable>, AppendError> {
        let size_bytes = batch.len();
        let write = move |log: &PartitionLog| {
            log.append_in_transaction(batch, leader_epoch, AppendOrigin::Coordinator, check, wall_ms())
        };
        self.append_decided(size_bytes, leader_epoch, write).await
    }

    /// The same for what was decided by all records before `offset`, if nobody has written more since.
    ///
    /// # Errors
    /// [`AppendError::WrittenSince`] when somebody has; the log's others. Nothing was appended.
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
        write: impl FnOnce(&PartitionLog) -> Result<Appended, AppendError> + Send + 'static,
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
                // The receiver is here.
                let _ = sender.send(Err(ErrorCode::NOT_ENOUGH_REPLICAS));
                Ok(receiver)
            }
            Ok(Ok((_, None)) | Err(AppendRefusal::NearlyFull)) | Err(_) => Err(AppendError::Closed),
        }
    }
}
