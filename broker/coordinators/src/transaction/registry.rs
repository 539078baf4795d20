//! All transactional IDs of one coordinator, with an index of their deadlines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::TransactionCounts;
use super::metadata::{Partitions, TransactionMetadata, TransactionState};
use super::record::TransactionRecord;
use super::request::MarkerAttempt;
use crate::coordinator_trait::Footprint;

/// The estimated heap size of a transactional id without partitions.
pub(crate) fn id_bytes(transactional_id: &str) -> usize {
    320 + 2 * transactional_id.len()
}

/// The estimated heap size of a transaction's partitions, including the copies that exist while its markers are written.
pub(crate) fn partitions_bytes(partitions: &Partitions) -> usize {
    let topics = partitions.iter().map(|(topic, indexes)| 200 + topic.len() + 12 * indexes.len());
    if partitions.is_empty() { 0 } else { 3 * (600 + topics.sum::<usize>()) }
}

/// The state of one transactional ID. There may be very many idle IDs, so the state of an open transaction is boxed
/// separately.
pub(crate) struct TransactionEntry {
    /// The state as recorded in the transaction log.
    pub(crate) metadata: TransactionMetadata,
    /// Present while a transaction is open. [`TransactionRegistry::open_transaction_mut`] creates it on demand,
    /// including for transactions loaded from the log.
    pub(crate) open: Option<Box<OpenTransaction>>,
}

/// The in-memory state of an open transaction.
#[derive(Default)]
pub(crate) struct OpenTransaction {
    /// The monotonic time of the next timeout check or marker retry.
    wake_ms: Option<u64>,
    /// The current attempt to write the transaction's commit or abort markers, if one is in flight.
    pub(crate) attempt: Option<MarkerAttempt>,
    /// The partitions whose markers are not written yet.
    pub(crate) unwritten: Partitions,
    /// The number of consecutive attempts to write the markers that failed for at least one partition.
    pub(crate) failures: u32,
}

/// The state of all transactional IDs of one coordinator.
#[derive(Default)]
pub(crate) struct TransactionRegistry {
    /// The state of each transactional ID. Entries are boxed so that unused slots in the map's B-tree nodes, which may
    /// be half empty, waste only a pointer each.
    entries: BTreeMap<Arc<str>, Box<TransactionEntry>>,
    /// The `wake_ms` and transactional ID of each transaction that has a timeout check or marker retry scheduled,
    /// earliest first.
    wake_index: BTreeSet<(u64, Arc<str>)>,
    counts: TransactionCounts,
    footprint: Footprint,
}

impl TransactionRegistry {
    pub(crate) fn counts(&self) -> TransactionCounts {
        TransactionCounts { transactional_ids: self.entries.len(), ..self.counts }
    }

    pub(crate) fn footprint(&self) -> Footprint {
        self.footprint
    }

    pub(crate) fn get(&self, transactional_id: &str) -> Option<&TransactionEntry> {
        self.entries.get(transactional_id).map(|entry| &**entry)
    }

    pub(crate) fn metadata(&self, transactional_id: &str) -> Option<&TransactionMetadata> {
        self.entries.get(transactional_id).map(|entry| &entry.metadata)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &TransactionEntry)> {
        self.entries.iter().map(|(id, entry)| (id, &**entry))
    }

    /// Iterates over the IDs from `start` (inclusive), in order.
    pub(crate) fn iter_from(&self, start: Option<&Arc<str>>) -> impl Iterator<Item = (&Arc<str>, &TransactionEntry)> {
        let start = start.map_or(Bound::Unbounded, |id| Bound::Included(Arc::clone(id)));
        self.entries.range((start, Bound::Unbounded)).map(|(id, entry)| (id, &**entry))
    }

    /// Returns the open transaction's state, creating it if needed. `None` for an unknown ID.
    pub(crate) fn open_transaction_mut(&mut self, transactional_id: &str) -> Option<&mut OpenTransaction> {
        self.entries.get_mut(transactional_id).map(|entry| &mut **entry.open.get_or_insert_default())
    }

    /// Sets or clears the time of the next timeout check or marker retry for the ID's open transaction.
    pub(crate) fn wake_at(&mut self, transactional_id: &str, wake_ms: Option<u64>) {
        let Some((id, _)) = self.entries.get_key_value(transactional_id) else { return };
        let id = Arc::clone(id);
        let Some(open) = self.open_transaction_mut(transactional_id) else { return };
        let old_wake_ms = std::mem::replace(&mut open.wake_ms, wake_ms);
        if let Some(old_wake_ms) = old_wake_ms {
            self.wake_index.remove(&(old_wake_ms, Arc::clone(&id)));
        }
        if let Some(wake_ms) = wake_ms {
            self.wake_index.insert((wake_ms, id));
        }
    }

    /// The earliest time at which any transaction has a timeout check or marker retry.
    pub(crate) fn next_wake_ms(&self) -> Option<u64> {
        self.wake_index.first().map(|(wake_ms, _)| *wake_ms)
    }

    /// Returns up to `limit` transactional IDs whose timeout check or marker retry is due.
    pub(crate) fn due(&self, monotonic_ms: u64, limit: usize) -> Vec<Arc<str>> {
        let due = self.wake_index.iter().take_while(|(wake_ms, _)| *wake_ms <= monotonic_ms).take(limit);
        due.map(|(_, id)| Arc::clone(id)).collect()
    }

    /// Applies a log record.
    pub(crate) fn apply(&mut self, record: &TransactionRecord) {
        let id = record.transactional_id.as_str();
        self.remove_from_counts(id);
        let bytes = |metadata: &TransactionMetadata| id_bytes(id) + partitions_bytes(&metadata.partitions);
        let (old_bytes, new_bytes) = (self.metadata(id).map_or(0, bytes), record.value.as_ref().map_or(0, bytes));
        self.footprint.total_bytes = self.footprint.total_bytes - old_bytes + new_bytes;
        self.footprint.largest_bytes = self.footprint.largest_bytes.max(new_bytes);
        let Some(value) = &record.value else {
            self.wake_at(id, None);
            self.entries.remove(id);
            return;
        };
        self.add_to_counts(value.state);
        match self.entries.get_mut(id) {
            Some(entry) => entry.metadata = value.clone(),
            None => {
                self.entries.insert(Arc::from(id), Box::new(TransactionEntry { metadata: value.clone(), open: None }));
            }
        }
        if !value.state.is_open() && self.get(id).is_some_and(|entry| entry.open.is_some()) {
            self.wake_at(id, None);
            if let Some(entry) = self.entries.get_mut(id) {
                entry.open = None;
            }
        }
    }

    fn add_to_counts(&mut self, state: TransactionState) {
        self.counts.ongoing += usize::from(state == TransactionState::Ongoing);
        self.counts.prepared += usize::from(state.is_prepared());
    }

    fn remove_from_counts(&mut self, transactional_id: &str) {
        if let Some(state) = self.metadata(transactional_id).map(|metadata| metadata.state) {
            self.counts.ongoing -= usize::from(state == TransactionState::Ongoing);
            self.counts.prepared -= usize::from(state.is_prepared());
        }
    }
}
