//! The durable part of a share partition: its start offset and each record's state and delivery count, but no locks.
//!
//! Merging two states keeps the further progress of each offset. The order of writes therefore does not matter, and a
//! delayed or repeated write cannot undo an acknowledgement.

use protocol::internal::StateBatch;

use super::ranges::{Delivery, DeliverySummary, RANGE_BYTES, Ranges, Status};

/// Kafka's numbers for the states that are stored.
const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

/// The start offset of a share partition that its group has not read yet.
const NOT_STARTED: i64 = -1;

/// A share partition's progress, as stored in `__share_group_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryState(pub(super) Ranges);

impl Default for DeliveryState {
    fn default() -> DeliveryState {
        DeliveryState::starting_at(NOT_STARTED)
    }
}

impl DeliveryState {
    /// A state in which no record from `start_offset` on has been delivered. A negative offset means not started.
    pub fn starting_at(start_offset: i64) -> DeliveryState {
        DeliveryState(Ranges::new(start_offset.max(NOT_STARTED)))
    }

    /// Builds a state from Kafka's representation, whose batches may overlap.
    pub fn from_batches(start_offset: i64, batches: &[StateBatch]) -> DeliveryState {
        let mut state = DeliveryState::starting_at(start_offset);
        state.merge_batches(start_offset, batches);
        state
    }

    /// The first offset that is not finished, or −1 if the group has not read the partition yet.
    pub fn start_offset(&self) -> i64 {
        self.0.start_offset()
    }

    /// Whether the group has a start offset in the partition.
    pub fn is_started(&self) -> bool {
        self.start_offset() != NOT_STARTED
    }

    /// The number of acknowledged and archived offsets after the start offset.
    pub fn finished_count(&self) -> i64 {
        let finished = self.0.iter().filter(|(_, delivery)| delivery.is_finished());
        finished.fold(0, |count, (offsets, _)| count.saturating_add(offsets.end - offsets.start))
    }

    /// Counts the records that have been delivered but are not finished.
    pub fn summary(&self) -> DeliverySummary {
        self.0.summary()
    }

    /// The state in Kafka's representation.
    pub fn batches(&self) -> Vec<StateBatch> {
        let batches = self.0.iter().map(|(offsets, delivery)| StateBatch {
            first_offset: offsets.start,
            last_offset: offsets.end - 1,
            delivery_state: match delivery.status {
                Status::Available | Status::Acquired { .. } => AVAILABLE,
                Status::Archiving(_) => ARCHIVING,
                Status::Acknowledged => ACKNOWLEDGED,
                Status::Archived => ARCHIVED,
            },
            delivery_count: delivery.count,
        });
        batches.collect()
    }

    pub(super) fn merge(&mut self, other: &DeliveryState) {
        self.merge_batches(other.start_offset(), &other.batches());
    }

    pub(super) fn merge_batches(&mut self, start_offset: i64, batches: &[StateBatch]) {
        self.0.advance_start(start_offset);
        for batch in batches {
            let status = match batch.delivery_state {
                ACKNOWLEDGED => Status::Acknowledged,
                ARCHIVING => Status::Archiving(None),
                ARCHIVED => Status::Archived,
                _ => Status::Available,
            };
            let new = Delivery { status, count: batch.delivery_count.max(0) };
            let progress = |delivery: &Delivery| {
                (delivery.is_finished(), delivery.is_archiving(), delivery.count, delivery.status == Status::Archived)
            };
            let offsets = batch.first_offset.max(0)..batch.last_offset.saturating_add(1);
            self.0.update(offsets, |old| (progress(&new) > progress(old)).then(|| new.clone()));
        }
        self.0.advance_start(start_offset);
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.0.len() * RANGE_BYTES
    }
}
