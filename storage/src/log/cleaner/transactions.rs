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

/// Tracks transactions while the log cleaner scans batches in offset order. Transactional batches before the start of
/// the scan are unknown, so only a scan from the start of the log can tell whether a marker is still needed.
#[derive(Debug, Default)]
pub(super) struct CleanerTransactions {
    /// Aborted transactions that start after the current position, by first offset.
    upcoming_aborted: BTreeMap<i64, AbortedTxn>,
    /// The aborted transactions that span the scan's current position, by producer ID. The flag is true once the scan
    /// has seen a batch of that transaction.
    aborted: BTreeMap<i64, (AbortedTxn, bool)>,
    /// The producers whose current transaction is not aborted and has a batch that the scan has seen. Their next commit
    /// marker must be kept.
    seen_producers: BTreeSet<i64>,
}

/// Whether a transaction marker must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkerRetention {
    /// Batches of the transaction remain, so the marker must be kept. For an aborted transaction, this holds the
    /// transaction index entry, which must be kept too.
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
            // A transaction that spans several segments is loaded again for each. Do not overwrite its entry, which
            // would reset the flag that says one of its batches was seen.
            self.aborted.entry(txn.producer_id).or_insert((txn, false));
        }
    }
}
