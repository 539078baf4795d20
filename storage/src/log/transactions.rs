//! A partition's view of transactions (KIP-98): open transactions, aborted transactions and the last stable offset.
//!
//! All of this state is a function of the log. The transaction coordinator decides the outcomes, and this module
//! writes and applies its markers.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use protocol::records::{EndTxnMarker, MarkerPosition, control_batch};

use super::{LogAppendInfo, PartitionLog};
use crate::error::{AppendError, ReadError, StorageError};
use crate::mutex::lock;
use crate::producers::{ProducerState, TxnMarker, Verification, VerificationRequest, check_marker};
use crate::segment::txn_index::AbortedTxn;

/// The maximum number of entries for completed transactions whose markers are not below the high watermark yet. Beyond
/// this limit, adjacent entries are merged.
const UNREPLICATED_TXNS_MAX: usize = 1_000;

/// An aborted transaction as reported to consumers, which skip the producer's records from `first_offset` to the abort
/// marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The producer ID.
    pub producer_id: i64,
    /// The offset of the transaction's first record in the partition.
    pub first_offset: i64,
}

impl PartitionLog {
    /// Appends a marker, which ends the producer's open transaction if there is one. The marker is durable after the
    /// next [`PartitionLog::flush`].
    ///
    /// # Errors
    /// [`AppendError::InvalidProducerEpoch`] for a stale producer epoch, [`AppendError::TransactionCoordinatorFenced`]
    /// for a stale coordinator epoch, or an I/O error. Nothing is written on error.
    pub fn append_marker(
        &self,
        marker: TxnMarker,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<LogAppendInfo, AppendError> {
        let TxnMarker { producer_id, producer_epoch, coordinator_epoch, committed, .. } = marker;
        let mut writer = self.leader_writer(leader_epoch)?;
        check_marker(&writer.producers, &marker)?;
        let position = MarkerPosition { offset: self.log_end_offset(), leader_epoch, timestamp: now_ms };
        let end = EndTxnMarker { committed, coordinator_epoch };
        let batch = control_batch(end, producer_id, producer_epoch, position);
        self.write(&mut writer, batch, leader_epoch, now_ms)
    }

    /// Determines whether a transactional batch must be verified with the coordinator, or its transaction is already
    /// open on this partition.
    ///
    /// # Errors
    /// [`AppendError::InvalidProducerEpoch`] if a later epoch was seen, [`AppendError::NotLeader`] on a follower, or
    /// [`AppendError::Closed`].
    pub fn begin_verification(&self, request: VerificationRequest, now_ms: i64) -> Result<Verification, AppendError> {
        let mut writer = self.writer()?;
        writer.role.check_not_follower()?;
        writer.producers.start_verification(request, now_ms)
    }

    /// Returns the last stable offset for `high_watermark`: the first offset of the earliest transaction that is open
    /// or whose marker is not below the high watermark. It bounds `read_committed` fetches, and is the latest offset
    /// for `read_committed` ListOffsets requests.
    pub fn last_stable_offset(&self, high_watermark: i64) -> i64 {
        let first_unstable = lock(&self.unstable_txns).first_unstable_offset(high_watermark);
        first_unstable.map_or(high_watermark, |offset| offset.max(self.log_start_offset()).min(high_watermark))
    }

    /// Returns the first offset of the oldest open transaction.
    pub fn first_open_txn_offset(&self) -> Option<i64> {
        lock(&self.unstable_txns).first_open
    }

    /// Returns when the oldest open transaction was last written to, by the broker's clock. Waits for a writer.
    pub fn first_open_txn_written_ms(&self) -> Option<i64> {
        lock(&self.writer).producers.first_open_txn_written_ms()
    }

    /// Makes all transaction markers written so far durable. Otherwise compaction could drop records based on a marker
    /// that a power failure then loses, and a later marker could give that transaction a different outcome.
    pub(crate) fn flush_markers(&self) -> Result<(), StorageError> {
        let last_marker = lock(&self.unstable_txns).last_marker;
        if last_marker.is_some_and(|offset| offset >= self.flushed_offset()) {
            self.flush()?;
        }
        Ok(())
    }

    /// Returns the aborted transactions that overlap `from..upper_bound`. `upper_bound` must not exceed the last
    /// stable offset, and should be the end of the fetched data to keep the list short.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if the log start offset has moved past `from`, or an I/O error.
    pub fn aborted_transactions(&self, from: i64, upper_bound: i64) -> Result<Vec<AbortedTransaction>, ReadError> {
        let found = self.aborted_between(from, upper_bound);
        if self.is_closed() {
            return Err(ReadError::Closed);
        }
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        // Fail if the log start offset has passed `from`: the caller may already have read those records, but their
        // transaction index entries were deleted with the segments.
        if from < start {
            return Err(ReadError::OutOfRange { offset: from, start, end });
        }
        let to_public =
            |txn: &AbortedTxn| AbortedTransaction { producer_id: txn.producer_id, first_offset: txn.first_offset };
        Ok(found?.iter().map(to_public).collect())
    }

    pub(crate) fn aborted_between(&self, from: i64, upper_bound: i64) -> Result<Vec<AbortedTxn>, StorageError> {
        let segments = self.segments();
        let first = segments.partition_point(|segment| segment.base_offset() <= from).saturating_sub(1);
        let mut found = Vec::new();
        for segment in &segments[first..] {
            let flow = segment.for_each_aborted(&*self.shared.disk, from, |txn| {
                if txn.first_offset < upper_bound {
                    found.push(txn);
                }
                // Stop once an entry's last stable offset reaches `upper_bound`, because all later aborted transactions
                // start at or after that offset.
                if txn.last_stable_offset >= upper_bound { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(found)
    }

    /// Returns the producer states ordered by ID, for DescribeProducers.
    pub fn producers(&self) -> Vec<ProducerState> {
        lock(&self.writer).producers.states()
    }

    /// Whether the log has state for this producer. `None` while a writer holds the lock.
    pub fn try_has_producer(&self, producer_id: i64) -> Option<bool> {
        self.writer.try_lock().ok().map(|writer| writer.producers.contains(producer_id))
    }

    /// Whether the log has state for this producer.
    pub fn has_producer(&self, producer_id: i64) -> bool {
        lock(&self.writer).producers.contains(producer_id)
    }

    /// Expires the producers that have been idle for `idle_ms` and have no open transaction. Returns how many are left.
    pub fn expire_producers(&self, now_ms: i64, idle_ms: u64) -> usize {
        let mut writer = lock(&self.writer);
        writer.producers.expire(now_ms, idle_ms);
        writer.producers.len()
    }
}

/// The transactions that hold back the last stable offset.
#[derive(Clone, Debug)]
pub(crate) struct UnstableTxns {
    /// The first offset of the oldest open transaction.
    first_open: Option<i64>,
    /// The first and last offsets, both ascending, of completed transactions whose markers may not be below the high
    /// watermark yet.
    unreplicated: VecDeque<(i64, i64)>,
    /// The offset of the last marker that completed a transaction.
    last_marker: Option<i64>,
}

impl UnstableTxns {
    pub(crate) fn new(first_open: Option<i64>) -> UnstableTxns {
        UnstableTxns { first_open, unreplicated: VecDeque::new(), last_marker: None }
    }

    /// Updates the state after an append, given the oldest open transaction and the transaction that the batch
    /// completed.
    pub(crate) fn on_append(&mut self, first_open: Option<i64>, completed: Option<AbortedTxn>) {
        self.first_open = first_open;
        let Some(txn) = completed else { return };
        self.last_marker = Some(txn.last_offset);
        let mut first_offset = txn.first_offset;
        // Drop the transactions that started and ended within the one just completed, because they no longer affect the
        // last stable offset.
        while self.unreplicated.back().is_some_and(|(earlier_first_offset, _)| *earlier_first_offset >= first_offset) {
            self.unreplicated.pop_back();
        }
        if self.unreplicated.len() >= UNREPLICATED_TXNS_MAX
            && let Some((earlier_first_offset, _)) = self.unreplicated.pop_back()
        {
            first_offset = earlier_first_offset;
        }
        self.unreplicated.push_back((first_offset, txn.last_offset));
    }

    /// Updates the state after the log was truncated to `end`. A transaction whose marker was truncated no longer
    /// counts as completed: it is open again, or its records were truncated too.
    pub(crate) fn truncate(&mut self, first_open: Option<i64>, end: i64) {
        self.first_open = first_open;
        self.unreplicated.retain(|(_, last_offset)| *last_offset < end);
        self.last_marker = self.last_marker.filter(|offset| *offset < end);
    }

    /// Returns the first offset of the earliest transaction that is open or whose marker is not below `high_watermark`.
    /// Also forgets the transactions whose markers are now below it.
    fn first_unstable_offset(&mut self, high_watermark: i64) -> Option<i64> {
        while self.unreplicated.front().is_some_and(|(_, last_offset)| *last_offset < high_watermark) {
            self.unreplicated.pop_front();
        }
        let unreplicated = self.unreplicated.front().map(|(first_offset, _)| *first_offset);
        unreplicated.into_iter().chain(self.first_open).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completed_transaction_is_unstable_until_the_high_watermark_passes_its_marker() {
        for seed in 0..200 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let (mut unstable, mut all, mut high_watermark) = (UnstableTxns::new(None), Vec::new(), 0);
            for last_offset in (10..400).step_by(3) {
                let first_offset = rng.i64((last_offset - 30).max(0)..last_offset);
                let txn = AbortedTxn { producer_id: 1, first_offset, last_offset, last_stable_offset: 0 };
                let first_open = rng.bool().then(|| rng.i64(0..last_offset));
                unstable.on_append(first_open, Some(txn));
                all.push((first_offset, last_offset));
                high_watermark = rng.i64(high_watermark..=last_offset + 1);
                let waiting = all.iter().filter(|(_, last)| *last >= high_watermark).map(|(first, _)| *first);
                assert_eq!(
                    unstable.first_unstable_offset(high_watermark),
                    waiting.chain(first_open).min(),
                    "seed {seed}"
                );
            }
        }
    }

    #[test]
    fn unreplicated_transactions_are_bounded_and_never_become_stable_early() {
        let mut unstable = UnstableTxns::new(None);
        let count = 3 * UNREPLICATED_TXNS_MAX as i64;
        for index in 0..count {
            let (first_offset, last_offset) = (index * 2, index * 2 + 1);
            let txn = AbortedTxn { producer_id: 1, first_offset, last_offset, last_stable_offset: 0 };
            unstable.on_append(None, Some(txn));
        }
        assert_eq!(unstable.unreplicated.len(), UNREPLICATED_TXNS_MAX);
        for high_watermark in 0..2 * count {
            let exact = high_watermark / 2 * 2;
            assert!(unstable.first_unstable_offset(high_watermark).unwrap() <= exact, "{high_watermark}");
        }
        assert_eq!(unstable.first_unstable_offset(2 * count), None);
    }
}
