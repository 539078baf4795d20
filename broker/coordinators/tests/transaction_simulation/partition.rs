//! A simulated partition that tracks each producer's epoch, coordinator epoch and open transaction.

use std::collections::{BTreeMap, BTreeSet};

use coordinators::transaction::Markers;
use protocol::ErrorCode;

/// A produced record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// A unique ID, used to detect duplicates.
    pub(crate) id: u64,
    /// The number by which the simulation identifies the record's transaction.
    pub(crate) transaction: u64,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
}

#[derive(Default)]
struct Producer {
    epoch: i16,
    coordinator_epoch: i32,
    /// The records of the open transaction.
    open: Vec<Record>,
}

#[derive(Default)]
pub(crate) struct Partition {
    producers: BTreeMap<i64, Producer>,
    appended_ids: BTreeSet<u64>,
}

impl Partition {
    pub(crate) fn append(&mut self, record: Record) -> ErrorCode {
        if self.appended_ids.contains(&record.id) {
            return ErrorCode::NONE;
        }
        let producer = self.producers.entry(record.producer_id).or_default();
        if record.producer_epoch < producer.epoch {
            return ErrorCode::INVALID_PRODUCER_EPOCH;
        }
        let is_left_open = record.producer_epoch > producer.epoch && !producer.open.is_empty();
        assert!(!is_left_open, "{record:?} found {:?} open from the previous epoch", producer.open);
        producer.epoch = record.producer_epoch;
        producer.open.push(record);
        self.appended_ids.insert(record.id);
        ErrorCode::NONE
    }

    /// Applies a marker and returns the records that it commits or aborts. In transaction version 2 the marker's epoch
    /// must be higher than the producer's current epoch, so that a duplicate marker cannot end the next transaction.
    pub(crate) fn apply_marker(&mut self, marker: &Markers) -> Result<Vec<Record>, ErrorCode> {
        let is_known = self.producers.contains_key(&marker.producer_id);
        let producer = self.producers.entry(marker.producer_id).or_default();
        let is_strict = marker.transaction_version.bumps_epoch() && is_known;
        if marker.producer_epoch < producer.epoch || (is_strict && marker.producer_epoch == producer.epoch) {
            return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
        }
        if marker.coordinator_epoch < producer.coordinator_epoch {
            return Err(ErrorCode::TRANSACTION_COORDINATOR_FENCED);
        }
        producer.epoch = marker.producer_epoch;
        producer.coordinator_epoch = marker.coordinator_epoch;
        Ok(std::mem::take(&mut producer.open))
    }

    /// The records of a producer's open transaction.
    pub(crate) fn open(&self, producer_id: i64) -> &[Record] {
        self.producers.get(&producer_id).map_or(&[], |producer| &producer.open)
    }

    pub(crate) fn has_no_open_transaction(&self) -> bool {
        self.producers.values().all(|producer| producer.open.is_empty())
    }
}
