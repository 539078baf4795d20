//! The durable part of a share partition: its start offset and each record's state and delivery count, but no locks.
//!
//! Merging two states keeps the further progress of each offset. The order of writes therefore does not matter, and a
//! delayed or repeated write cannot undo an acknowledgement.

use std::ops::Range;

use protocol::internal::StateBatch;

use super::ranges::{Delivery, DeliverySummary, Ranges, Status};

/// Kafka's numbers for the states that are stored.
const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

/// The start offset of a share partition that its group has not read yet.
const NOT_STARTED: i64 = -1;

/// A share partition's progress, as stored in `__share_group_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryState {
    start_offset: i64,
    /// In offset order, without offsets that were never delivered. Adjacent ranges differ.
    ranges: Box<[StoredRange]>,
}

/// Offsets with equal state. It has no room for a lock, and so takes half the memory of a leader's range.
#[derive(Clone, Debug, PartialEq, Eq)]
struct StoredRange {
    offsets: Range<i64>,
    state: i8,
    count: i16,
}

impl StoredRange {
    fn to_batch(&self) -> StateBatch {
        StateBatch {
            first_offset: self.offsets.start,
            last_offset: self.offsets.end - 1,
            delivery_state: self.state,
            delivery_count: self.count,
        }
    }
}

impl Default for DeliveryState {
    fn default() -> DeliveryState {
        DeliveryState::starting_at(NOT_STARTED)
    }
}

impl DeliveryState {
    /// A state in which no record from `start_offset` on has been delivered. A negative offset means not started.
    pub fn starting_at(start_offset: i64) -> DeliveryState {
        DeliveryState { start_offset: start_offset.max(NOT_STARTED), ranges: Box::default() }
    }

    /// Builds a state from Kafka's representation, whose batches may overlap.
    pub fn from_batches(start_offset: i64, batches: &[StateBatch]) -> DeliveryState {
        let mut state = DeliveryState::starting_at(start_offset);
        state.merge_batches(start_offset, batches);
        state
    }

    /// The first offset that is not finished, or −1 if the group has not read the partition yet.
    pub fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// The offset after the last one that the state describes.
    pub fn end_offset(&self) -> i64 {
        self.ranges.last().map_or(self.start_offset, |range| range.offsets.end)
    }

    /// Whether the group has a start offset in the partition.
    pub fn is_started(&self) -> bool {
        self.start_offset() != NOT_STARTED
    }

    /// The number of acknowledged and archived offsets after the start offset.
    pub fn finished_count(&self) -> i64 {
        let finished = self.ranges.iter().filter(|range| matches!(range.state, ACKNOWLEDGED | ARCHIVED));
        finished.fold(0, |count, range| count.saturating_add(range.offsets.end - range.offsets.start))
    }

    /// Counts the records that have been delivered but are not finished.
    pub fn summary(&self) -> DeliverySummary {
        self.to_ranges().summary()
    }

    /// The state in Kafka's representation.
    pub fn batches(&self) -> Vec<StateBatch> {
        self.ranges.iter().map(StoredRange::to_batch).collect()
    }

    /// The batches that `old`, an earlier state, does not have.
    pub(super) fn batches_not_in(&self, old: &DeliveryState) -> Vec<StateBatch> {
        let is_new = |range: &&StoredRange| {
            let index = old.ranges.partition_point(|old| old.offsets.start < range.offsets.start);
            old.ranges.get(index) != Some(range)
        };
        self.ranges.iter().filter(is_new).map(StoredRange::to_batch).collect()
    }

    pub(super) fn range_count(&self) -> usize {
        self.ranges.len()
    }

    /// Drops the locks, together with the deliveries that they stand for, and the dead-letter causes.
    pub(super) fn from_ranges(ranges: &Ranges) -> DeliveryState {
        let mut stored: Vec<StoredRange> = Vec::new();
        for (offsets, delivery) in ranges.iter() {
            let (state, count) = match delivery.status {
                Status::Available => (AVAILABLE, delivery.count),
                Status::Acquired { .. } => (AVAILABLE, delivery.count - 1),
                Status::Archiving(_) => (ARCHIVING, delivery.count),
                Status::Acknowledged => (ACKNOWLEDGED, delivery.count),
                Status::Archived => (ARCHIVED, delivery.count),
            };
            match stored.last_mut() {
                _ if (state, count) == (AVAILABLE, 0) => {}
                Some(last) if (last.offsets.end, last.state, last.count) == (offsets.start, state, count) => {
                    last.offsets.end = offsets.end;
                }
                _ => stored.push(StoredRange { offsets, state, count }),
            }
        }
        DeliveryState { start_offset: ranges.start_offset(), ranges: stored.into() }
    }

    pub(super) fn to_ranges(&self) -> Ranges {
        let mut ranges = Ranges::new(self.start_offset);
        for range in &self.ranges {
            ranges.set(range.offsets.clone(), to_delivery(range.state, range.count));
        }
        ranges
    }

    /// Forgets all offsets from `end_offset` on.
    pub(super) fn truncate(&mut self, end_offset: i64) {
        let mut ranges = self.to_ranges();
        ranges.truncate(end_offset);
        *self = DeliveryState::from_ranges(&ranges);
    }

    pub(super) fn merge(&mut self, other: &DeliveryState) {
        self.merge_batches(other.start_offset(), &other.batches());
    }

    pub(super) fn merge_batches(&mut self, start_offset: i64, batches: &[StateBatch]) {
        let mut ranges = self.to_ranges();
        ranges.advance_start(start_offset);
        for batch in batches {
            let new = to_delivery(batch.delivery_state, batch.delivery_count);
            let progress = |delivery: &Delivery| {
                (delivery.is_finished(), delivery.is_archiving(), delivery.count, delivery.status == Status::Archived)
            };
            let offsets = batch.first_offset.max(0)..batch.last_offset.saturating_add(1);
            ranges.update(offsets, |old| (progress(&new) > progress(old)).then(|| new.clone()));
        }
        ranges.advance_start(start_offset);
        assert!(ranges.start_offset() >= self.start_offset(), "a share partition's start offset would fall");
        *self = DeliveryState::from_ranges(&ranges);
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.ranges)
    }
}

fn to_delivery(state: i8, count: i16) -> Delivery {
    let status = match state {
        ACKNOWLEDGED => Status::Acknowledged,
        ARCHIVING => Status::Archiving(None),
        ARCHIVED => Status::Archived,
        _ => Status::Available,
    };
    Delivery { status, count: count.max(0) }
}
