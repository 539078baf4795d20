//! `read_committed` fetches: batches together with the aborted transactions that overlap them.
//!
//! The batches and the aborted transactions are looked up separately, and compaction may replace segments in between. A
//! reader could then get aborted records from the old segments, but no matching transaction index entry from the new
//! segments. A result is therefore valid only if no segment was replaced during the read.

use std::sync::atomic::{self, AtomicU64, Ordering};
use std::thread;

use super::transactions::AbortedTransaction;
use super::{PartitionLog, ReadBatches};
use crate::error::ReadError;

/// A seqlock counter, incremented before and after each segment replacement or truncation. It is odd while a
/// replacement is in progress.
#[derive(Debug, Default)]
pub(crate) struct SegmentSeqlock(AtomicU64);

impl SegmentSeqlock {
    /// Returns the counter. A changed value means that a replacement or truncation has happened or is in progress.
    pub(crate) fn sequence(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    /// Runs `replace`, which replaces segments in memory. The counter is odd while `replace` runs.
    pub(crate) fn write(&self, replace: impl FnOnce()) {
        /// Increments the counter a second time on drop. Readers wait for that increment, so it must happen even if
        /// `replace` panics.
        struct WriteGuard<'a>(&'a AtomicU64);

        impl Drop for WriteGuard<'_> {
            fn drop(&mut self) {
                self.0.fetch_add(1, Ordering::AcqRel);
            }
        }

        self.0.fetch_add(1, Ordering::AcqRel);
        let _guard = WriteGuard(&self.0);
        replace();
    }

    /// Retries `attempt` until it runs without a concurrent segment replacement. Retries are rare, because each retry
    /// needs a new replacement to occur.
    fn read<T>(&self, attempt: impl Fn() -> T) -> T {
        loop {
            let before = self.0.load(Ordering::Acquire);
            if before.is_multiple_of(2) {
                let found = attempt();
                // The reads in `attempt` must not be reordered after the counter check.
                atomic::fence(Ordering::Acquire);
                if self.0.load(Ordering::Acquire) == before {
                    return found;
                }
            }
            thread::yield_now();
        }
    }
}

impl PartitionLog {
    /// Returns the result of `read` and the aborted transactions that overlap it. `read` must start at `offset` and
    /// must not go beyond the last stable offset.
    ///
    /// # Errors
    /// See [`PartitionLog::read`].
    pub fn read_committed(
        &self,
        offset: i64,
        upper_bound: i64,
        read: impl Fn() -> Result<ReadBatches, ReadError>,
    ) -> Result<(ReadBatches, Vec<AbortedTransaction>), ReadError> {
        self.segment_seqlock.read(|| {
            let read = read()?;
            let aborted = match read.next_offset {
                Some(next_offset) => self.aborted_transactions(offset, next_offset.min(upper_bound))?,
                None => Vec::new(),
            };
            Ok((read, aborted))
        })
    }

    /// The `read_committed` variant of [`PartitionLog::try_read`]. `upper_bound` must not exceed the last stable
    /// offset. Succeeds only if it can tell without blocking that no aborted transaction overlaps the read, which is
    /// true of most logs; otherwise returns `None`.
    pub fn try_read_committed(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Option<Result<ReadBatches, ReadError>> {
        if offset >= upper_bound {
            // The read returns no batches, so skip the check for aborted transactions. This case is common, because
            // most partitions in a fetch have no new records.
            return self.try_read(offset, max_bytes, upper_bound, at_least_one);
        }
        let sequence = self.segment_seqlock.sequence();
        let segments = self.segments();
        let first = segments.partition_point(|segment| segment.base_offset() <= offset).saturating_sub(1);
        // Checking the known aborts is enough: a transaction that aborts after this check starts at or after the last
        // stable offset, beyond this read.
        if !sequence.is_multiple_of(2) || !segments[first..].iter().all(|segment| segment.has_no_aborts_from(offset)) {
            return None;
        }
        let read = self.try_read(offset, max_bytes, upper_bound, at_least_one)?;
        atomic::fence(Ordering::Acquire);
        (self.segment_seqlock.sequence() == sequence).then_some(read)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::sync::Arc;

    use protocol::Uuid;
    use protocol::records::{BatchBuilder, batches};

    use super::*;
    use crate::{
        AppendOrigin, LogConfig, LogDir, OsDisk, SharedLimits, Throttler, TopicPartition, TransactionCheck, TxnMarker,
    };

    const NOW_MS: i64 = 1_000;

    #[test]
    fn readers_continue_after_a_replacement_panics() {
        let seqlock = SegmentSeqlock::default();
        let panicked =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| seqlock.write(|| panic!("injected panic"))));
        assert!(panicked.is_err());
        assert_eq!(seqlock.read(|| 7), 7);
    }

    struct Unthrottled;

    impl Throttler for Unthrottled {
        fn throttle(&self, _bytes: u64, _is_cancelled: &dyn Fn() -> bool) -> bool {
            true
        }
    }

    fn append(log: &PartitionLog, transactional: bool) {
        let mut builder = BatchBuilder::new(0);
        if transactional {
            builder = builder.producer(7, 0, -1).transactional();
        }
        builder.append(NOW_MS, Some(b"key"), Some(b"value"), &[]);
        let bytes = builder.build().freeze();
        log.append(bytes, 0, AppendOrigin::Coordinator, TransactionCheck::Off, NOW_MS.into()).unwrap();
    }

    /// Writes a closed segment with a record at offset 0 and its abort marker at 1, followed by non-transactional
    /// records.
    fn append_aborted_transaction(log: &PartitionLog) {
        append(log, true);
        let marker = TxnMarker {
            producer_id: 7,
            producer_epoch: 1,
            coordinator_epoch: 0,
            committed: false,
            transaction_version: 2,
        };
        log.append_marker(marker, 0, NOW_MS).unwrap();
        for _ in 0..4 {
            append(log, false);
        }
    }

    /// Runs a `read_committed` read, and calls `interfere` once between reading the batches and looking up the aborted
    /// transactions.
    fn read_during(
        tail_cache_bytes: usize,
        interfere: impl Fn(&PartitionLog),
    ) -> Result<(ReadBatches, Vec<AbortedTransaction>), ReadError> {
        let path = tempfile::tempdir().unwrap();
        let limits = SharedLimits { tail_cache_bytes, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(OsDisk), path.path(), limits).unwrap();
        let config = LogConfig { segment_bytes: 200, compact: true, delete: true, ..LogConfig::default() };
        let partition = TopicPartition { topic: "topic".into(), index: 0 };
        let log = dir.open_log(&partition, Uuid([1; 16]), config).unwrap();
        append_aborted_transaction(&log);
        let attempts = Cell::new(0);
        log.read_committed(0, 2, || {
            let read = log.read(0, 1 << 20, 2, true);
            if attempts.replace(attempts.get() + 1) == 0 {
                interfere(&log);
            }
            read
        })
    }

    #[test]
    fn aborted_records_are_always_listed_despite_concurrent_compaction() {
        for tail_cache_bytes in [0, 1 << 20] {
            let aborted_after = |interfere: &dyn Fn(&PartitionLog)| {
                let (read, aborted) = read_during(tail_cache_bytes, interfere).unwrap();
                let read_batches = read.records.chunks().iter().flat_map(|chunk| batches(chunk));
                let has_aborted =
                    read_batches.map(Result::unwrap).any(|batch| batch.is_transactional() && !batch.is_control());
                (has_aborted, aborted.len())
            };
            assert_eq!(aborted_after(&|_| ()), (true, 1));
            // Compact twice: the first pass drops the aborted records, and the second drops their transaction index
            // entry.
            let compact = |log: &PartitionLog| {
                log.compact(NOW_MS, 1 << 20, &Unthrottled).unwrap().unwrap();
                (0..4).for_each(|_| append(log, false));
                log.compact(NOW_MS, 1 << 20, &Unthrottled).unwrap().unwrap();
            };
            assert_eq!(aborted_after(&compact), (false, 0), "cached: {}", tail_cache_bytes > 0);
        }
    }

    #[test]
    fn concurrent_deletion_of_aborted_records_gives_out_of_range() {
        let delete = |log: &PartitionLog| {
            log.advance_log_start_offset(4, NOW_MS).unwrap();
        };
        let read = read_during(0, delete);
        assert!(matches!(read, Err(ReadError::OutOfRange { offset: 0, start: 4, .. })), "{read:?}");
    }
}
