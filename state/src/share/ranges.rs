//! The status of every offset of a share partition, stored as ranges of equal status.
//!
//! Invariants: ranges do not overlap or start before the start offset, adjacent ranges differ, and an offset that no
//! range covers is available and has never been delivered. After `advance_start`, the first offset is not finished.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Why a record goes to its group's dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterCause {
    /// A member rejected the record.
    Rejected,
    /// The record's last allowed delivery failed.
    DeliveryLimit,
}

/// What may happen next to a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Status {
    #[default]
    Available,
    Acquired {
        member_id: Arc<str>,
        deadline_ms: u64,
    },
    /// Never delivered again, but not finished until its dead-letter record is durable. The cause is not saved.
    Archiving(Option<DeadLetterCause>),
    Acknowledged,
    /// Never delivered again, although no member accepted it.
    Archived,
}

/// The state of one offset. The default is that of a record that has never been delivered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) status: Status,
    pub(super) count: i16,
}

impl Delivery {
    pub(super) fn is_finished(&self) -> bool {
        matches!(self.status, Status::Acknowledged | Status::Archived)
    }

    pub(super) fn is_archiving(&self) -> bool {
        matches!(self.status, Status::Archiving(_))
    }

    pub(super) fn is_held_by(&self, member: &str) -> bool {
        matches!(&self.status, Status::Acquired { member_id, .. } if **member_id == *member)
    }
}

/// Counts of the records that have been delivered but are not finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeliverySummary {
    /// The records that members hold.
    pub in_flight: i64,
    /// The records with a failed delivery that are waiting for another, or are in flight again.
    pub retrying: i64,
    /// The records that are waiting to be written to the dead-letter queue.
    pub dead_lettering: i64,
    /// The highest delivery count among these records.
    pub max_delivery_count: i16,
}

/// The deliveries of all offsets from a start offset on. All earlier offsets are finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ranges {
    start_offset: i64,
    /// The exclusive end and the delivery of each range, by its first offset.
    ranges: BTreeMap<i64, (i64, Delivery)>,
}

impl Ranges {
    pub(super) fn new(start_offset: i64) -> Ranges {
        Ranges { start_offset, ranges: BTreeMap::new() }
    }

    pub(super) fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// The offset from which no record has been delivered.
    pub(super) fn end_offset(&self) -> i64 {
        self.ranges.last_key_value().map_or(self.start_offset, |(_, (end, _))| *end)
    }

    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Iterates over the stored ranges in offset order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<i64>, &Delivery)> {
        self.ranges.iter().map(|(first, (end, delivery))| (*first..*end, delivery))
    }

    pub(super) fn summary(&self) -> DeliverySummary {
        let mut summary = DeliverySummary::default();
        for (offsets, delivery) in self.iter().filter(|(_, delivery)| !delivery.is_finished()) {
            let (records, is_acquired) =
                (offsets.end - offsets.start, matches!(delivery.status, Status::Acquired { .. }));
            if delivery.is_archiving() {
                summary.dead_lettering += records;
            } else if delivery.count > i16::from(is_acquired) {
                summary.retrying += records;
            }
            summary.in_flight += if is_acquired { records } else { 0 };
            summary.max_delivery_count = summary.max_delivery_count.max(delivery.count);
        }
        summary
    }

    /// Iterates over all of `offsets` from the start offset on, including those that were never delivered.
    pub(super) fn within(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, Delivery)> {
        let mut next = offsets.start.max(self.start_offset);
        std::iter::from_fn(move || {
            let first = Some(next).filter(|next| *next < offsets.end)?;
            let (end, delivery) = match self.ranges.range(..=first).next_back() {
                Some((_, (end, delivery))) if *end > first => (*end, delivery.clone()),
                _ => (self.ranges.range(first..).next().map_or(i64::MAX, |(next, _)| *next), Delivery::default()),
            };
            next = end.min(offsets.end);
            Some((first..next, delivery))
        })
    }

    /// Replaces each delivery in `offsets` for which `change` returns a new one. Returns whether any was replaced.
    pub(super) fn update(&mut self, offsets: Range<i64>, change: impl Fn(&Delivery) -> Option<Delivery>) -> bool {
        let changes: Vec<_> =
            self.within(offsets).filter_map(|(offsets, delivery)| Some((offsets, change(&delivery)?))).collect();
        let has_changed = !changes.is_empty();
        for (offsets, delivery) in changes {
            self.set(offsets, delivery);
        }
        has_changed
    }

    /// Moves the start offset to at least `offset`, and then past all finished offsets.
    pub(super) fn advance_start(&mut self, offset: i64) {
        if offset > self.start_offset {
            self.split_at(offset);
            self.ranges = self.ranges.split_off(&offset);
            self.start_offset = offset;
        }
        while let Some(first) = self.ranges.first_entry()
            && *first.key() == self.start_offset
            && first.get().1.is_finished()
        {
            self.start_offset = first.remove().0;
        }
    }

    /// Forgets all offsets from `end_offset` on.
    pub(super) fn truncate(&mut self, end_offset: i64) {
        self.split_at(end_offset);
        self.ranges.split_off(&end_offset);
        self.start_offset = self.start_offset.min(end_offset);
    }

    /// Sets the delivery of `offsets`, which must lie within one range or between two.
    fn set(&mut self, offsets: Range<i64>, delivery: Delivery) {
        self.split_at(offsets.start);
        self.split_at(offsets.end);
        self.ranges.remove(&offsets.start);
        if delivery == Delivery::default() {
            return;
        }
        let Range { mut start, mut end } = offsets;
        if self.ranges.get(&end).is_some_and(|(_, next)| *next == delivery) {
            end = self.ranges.remove(&end).map_or(end, |(end, _)| end);
        }
        if let Some((first, (previous_end, previous))) = self.ranges.range(..start).next_back()
            && *previous_end == start
            && *previous == delivery
        {
            start = *first;
        }
        self.ranges.insert(start, (end, delivery));
    }

    fn split_at(&mut self, offset: i64) {
        if let Some((_, (end, delivery))) = self.ranges.range_mut(..offset).next_back()
            && *end > offset
        {
            let rest = (std::mem::replace(end, offset), delivery.clone());
            self.ranges.insert(offset, rest);
        }
    }
}

/// The estimated heap size of one range, including its share of a half-empty map node.
pub(super) const RANGE_BYTES: usize = 112;
