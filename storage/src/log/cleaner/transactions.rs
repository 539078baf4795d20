//! Decides which transactional batches and markers compaction may drop.
//!
//! Records of an aborted transaction are dropped immediately. A marker determines the outcome of its transaction's
//! records, so it is kept until they are all gone. After that the marker is kept for `delete.retention.ms`, like a
//! tombstone, because a consumer that has read those records must still see the marker.

use std::collections::{BTreeMap, BTreeSet};

use protocol::records::Batch;

use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::segment::txn_index::AbortedTxn;

/// Transaction state at the current position of a sequential scan. The scan starts at the beginning of the log, or at
/// a point where only complete transactions matter.
#[derive(Debug, Default)]
pub(super) struct CleanerTransactions {
    /// Aborted transactions that start after the current position, by first offset.
    upcoming_aborted: BTreeMap<i64, AbortedTxn>,
    /// Aborted transactions that span the current position, by producer ID, and whether the scan has seen one of their
    /// batches.
    aborted: BTreeMap<i64, (AbortedTxn, bool)>,
    /// Producers for which the scan has seen a batch that is not aborted.
    seen_producers: BTreeSet<i64>,
}

/// Whether a transaction marker must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkerRetention {
    /// Batches of the transaction remain. An aborted transaction also needs its transaction index entry.
    Needed(Option<AbortedTxn>),
    /// No batch of the transaction remains, so the marker can be dropped after its delete horizon.
    Unneeded,
}

impl CleanerTransactions {
    /// Loads the aborted transactions that overlap `from..end`, the range to be scanned next. A transaction that ended
    /// earlier must not be loaded: the scan would never see its marker, and would treat the producer's later batches
    /// as aborted.
    pub(super) fn load_aborted(&mut self, log: &PartitionLog, from: i64, end: i64) -> Result<(), StorageError> {
        let found = log.aborted_between(from, end)?;
        self.upcoming_aborted.extend(found.into_iter().map(|txn| (txn.first_offset, txn)));
        Ok(())
    }

    /// Processes the next data batch. Returns whether its records are aborted.
    pub(super) fn on_data_batch(&mut self, batch: &Batch<'_>) -> bool {
        self.activate_up_to(batch.last_offset());
        if !batch.is_transactional() {
            return false;
        }
        match self.aborted.get_mut(&batch.producer_id()) {
            Some((txn, was_seen)) if txn.first_offset <= batch.base_offset() => {
                *was_seen = true;
                true
            }
            _ => {
                self.seen_producers.insert(batch.producer_id());
                false
            }
        }
    }

    /// Processes the next control batch.
    pub(super) fn on_control_batch(&mut self, batch: &Batch<'_>) -> MarkerRetention {
        self.activate_up_to(batch.last_offset());
        match batch.end_txn_marker() {
            Some(marker) if marker.committed => {
                if self.seen_producers.remove(&batch.producer_id()) {
                    MarkerRetention::Needed(None)
                } else {
                    MarkerRetention::Unneeded
                }
            }
            Some(_) => match self.aborted.remove(&batch.producer_id()) {
                Some((txn, true)) => MarkerRetention::Needed(Some(txn)),
                _ => MarkerRetention::Unneeded,
            },
            // Apache Kafka's log cleaner removed this marker's record and kept the empty batch only to preserve the
            // producer epoch.
            None if batch.record_count() == 0 => MarkerRetention::Unneeded,
            None => MarkerRetention::Needed(None),
        }
    }

    fn activate_up_to(&mut self, offset: i64) {
        while let Some(entry) = self.upcoming_aborted.first_entry().filter(|entry| *entry.key() <= offset) {
            let txn = entry.remove();
            // Keep an existing entry: a transaction that spans several segments is loaded once per segment.
            self.aborted.entry(txn.producer_id).or_insert((txn, false));
        }
    }
}
