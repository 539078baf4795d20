//! Reads of the offsets that only tiered storage has.

use std::ops::Range;
use std::sync::Arc;
use std::task::{Poll, ready};

use foundation::error::read_error_code;
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use protocol::records::{BatchBuilder, batches};
use storage::AbortedTransaction;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tracing::{error, warn};

use crate::Partition;
use crate::read::LogSlice;
use crate::remote::{Activity, BlockRequest, RemoteStorage, find_max_timestamp, find_timestamp};
use crate::waiters::FetchWaiter;

/// Limits concurrent searches by time, each of which holds a block.
static SEARCHES: Semaphore = Semaphore::const_new(3);

/// What to read from tiered storage.
#[derive(Clone, Copy)]
pub(crate) struct TieredRead {
    pub offset: i64,
    pub(crate) upper_bound: i64,
    pub max_bytes: usize,
    pub(crate) at_least_one: bool,
    pub read_committed: bool,
}

impl Partition {
    /// Whether the partition is tiered, and its local log cannot answer a read at `offset`.
    pub(crate) fn needs_tiered_read(&self, offset: i64) -> bool {
        self.backup.tiered_start_offset().is_some_and(|start| offset < start.max(self.log().log_start_offset()))
    }

    /// Reads without waiting. If the result is pending, the partition's fetch waiters are woken when it is ready.
    pub(crate) fn poll_tiered(self: &Arc<Self>, read: TieredRead) -> Poll<Result<LogSlice, ErrorCode>> {
        // In this order, the end of tiered storage covers all that a leader has evicted.
        let (local_start_offset, is_leader) = (self.log().log_start_offset(), self.is_leader());
        let backup =
            self.tier().filter(|tier| read.offset >= tier.start_offset).ok_or(ErrorCode::OFFSET_OUT_OF_RANGE)?;
        if is_leader && (backup.end_offset..local_start_offset).contains(&read.offset) {
            return Poll::Ready(Ok(self.skip_gap(read.offset..local_start_offset)));
        }
        if read.offset >= backup.end_offset {
            // This replica started at an end of tiered storage that its metadata does not show yet.
            return Poll::Ready(Err(ErrorCode::KAFKA_STORAGE_ERROR));
        }
        let partition = Arc::clone(self);
        let on_downloaded = Box::new(move || partition.fetch_waiters.wake_all());
        let request =
            BlockRequest { key: self.key(), name: self.to_string(), backup, local_start_offset, on_downloaded };
        let block = ready!(self.remote()?.blocks.poll(request, read.offset))?;
        let selected = block.select(&(read.offset..read.upper_bound), read.max_bytes, read.at_least_one);
        if selected.batches.is_empty() {
            return Poll::Ready(Ok(LogSlice::default()));
        }
        let aborted = selected.aborted.iter().filter(|_| read.read_committed);
        let aborted =
            aborted.map(|txn| AbortedTransaction { producer_id: txn.producer_id, first_offset: txn.first_offset });
        Poll::Ready(Ok(LogSlice {
            held_bytes: block.batches.len(),
            readable_bytes: selected.batches.len().max(read.max_bytes),
            aborted: aborted.collect(),
            records: selected.batches.into(),
            ..LogSlice::default()
        }))
    }

    /// An empty batch that takes a consumer past `offsets`. This replica deleted them before the partition was tiered, and
    /// the leader that began the uploads had not. Only the next slice closes that gap, and an idle partition gets none.
    fn skip_gap(&self, offsets: Range<i64>) -> LogSlice {
        warn!(partition = %self, from = offsets.start, to = offsets.end, "offsets were deleted before they reached tiered storage");
        let batch = BatchBuilder::new(offsets.end - 1).last_offset(offsets.end - 1).build().freeze();
        LogSlice { readable_bytes: batch.len(), records: batch.into(), ..LogSlice::default() }
    }

    /// Like [`Partition::poll_tiered`], but waits for up to `remote.fetch.max.wait.ms`.
    pub(crate) async fn read_tiered(self: &Arc<Self>, read: TieredRead) -> Result<LogSlice, ErrorCode> {
        let started = Instant::now();
        loop {
            let waiter = FetchWaiter::new(usize::MAX);
            self.fetch_waiters.register(&waiter);
            if let Poll::Ready(result) = self.poll_tiered(read) {
                return result;
            }
            let deadline = started + self.remote()?.blocks.max_wait();
            timeout_at(deadline, waiter.wait()).await.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
        }
    }

    /// The first offset that a later leader epoch than `epoch` has written. The local log forgets the epochs of the records that
    /// it evicts, so tiered storage is searched too, but only below `limit`.
    pub async fn find_epoch_end(self: &Arc<Self>, epoch: i32, limit: i64) -> Result<i64, ErrorCode> {
        let local_end = self.end_of_epoch(epoch).end;
        let is_evicted = local_end <= self.log().log_start_offset();
        let tier = self.tier().filter(|tier| is_evicted && tier.last_epoch.is_none_or(|last| last > epoch));
        let Some(tier) = tier else { return Ok(local_end) };
        let (mut offsets, mut found) = (tier.start_offset..local_end.min(limit), local_end);
        // Usually the first read shows that the epoch reaches the end.
        let mut offset = offsets.end - 1;
        while !offsets.is_empty() {
            let upper_bound = offsets.end;
            let read = TieredRead { offset, upper_bound, max_bytes: 1, at_least_one: true, read_committed: false };
            let slice = self.read_tiered(read).await?;
            match slice.records.chunks().first().and_then(|chunk| batches(chunk).next()?.ok()) {
                Some(batch) if batch.partition_leader_epoch() <= epoch => offsets.start = batch.next_offset(),
                _ => (offsets.end, found) = (offset, offset),
            }
            offset = offsets.start.midpoint(offsets.end);
        }
        Ok(found)
    }

    /// Returns the offset and timestamp of the first record at or after `timestamp`, in either tier. Without `timestamp`,
    /// finds the record with the largest timestamp.
    pub fn find_by_timestamp(
        self: Arc<Self>,
        timestamp: Option<i64>,
    ) -> BoxFuture<'static, Result<Option<(i64, i64)>, ErrorCode>> {
        Box::pin(async move {
            // Search the local log first, so that a segment that is evicted meanwhile is not missed in both tiers.
            let local = Arc::clone(&self).find_local_by_timestamp(timestamp).await;
            let local = local.map_err(|error| read_error_code(&self, &error))?;
            let Some(tier) = self.tier() else { return Ok(local) };
            let offsets = tier.start_offset..tier.end_offset.min(self.log().log_start_offset());
            if offsets.is_empty() {
                return Ok(local);
            }
            let (remote, _permit) = (self.remote()?, SEARCHES.acquire().await);
            let search = async {
                let timestamp = match timestamp {
                    Some(timestamp) => timestamp,
                    None => {
                        find_max_timestamp(&remote.archive, &tier, &offsets, local.map_or(-1, |(_, max)| max)).await?
                    }
                };
                find_timestamp(&remote.archive, &tier, &offsets, timestamp).await
            };
            search.await.map(|found| found.or(local)).map_err(|error| {
                remote.problems.report(Activity::TieredReads, "", format!("{self}: {error}"));
                ErrorCode::KAFKA_STORAGE_ERROR
            })
        })
    }

    fn remote(&self) -> Result<&Arc<RemoteStorage>, ErrorCode> {
        self.shared.remote.get().ok_or_else(|| {
            error!(partition = %self, "cannot read from tiered storage: ottla.bucket is not set; set it and restart the broker");
            ErrorCode::KAFKA_STORAGE_ERROR
        })
    }
}
