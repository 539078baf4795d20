//! The status of every offset of a share partition, stored as ranges of equal status.
//!
//! Invariants: the ranges are consecutive from the start offset, none is empty, and adjacent ranges differ. They end
//! with the last offset that was delivered or skipped. After `advance_start`, the first offset is not finished.
//!
//! The ranges are in a ring buffer, which takes half the memory of a tree. Most changes are near one of its ends, and
//! the delivery window bounds the cost of the others.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// The minimum number of ranges by which the buffer grows.
const SPARE_RANGES_MIN: usize = 4;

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
    /// The exclusive end and the delivery of each range. A range starts where the previous one ends.
    ranges: VecDeque<(i64, Delivery)>,
}

impl Ranges {
    pub(super) fn new(start_offset: i64) -> Ranges {
        Ranges { start_offset, ranges: VecDeque::new() }
    }

    pub(super) fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// The offset from which no record has been delivered.
    pub(super) fn end_offset(&self) -> i64 {
        self.start_of(self.ranges.len())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.ranges.capacity() * size_of::<(i64, Delivery)>()
    }

    /// Iterates over the ranges in offset order, except those that were never delivered.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<i64>, &Delivery)> {
        let mut start = self.start_offset;
        let all = self.ranges.iter().map(move |(end, delivery)| (std::mem::replace(&mut start, *end)..*end, delivery));
        all.filter(|(_, delivery)| **delivery != Delivery::default())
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
        let mut ranges = self.ranges.range(self.index_of(next)..);
        std::iter::from_fn(move || {
            let first = Some(next).filter(|next| *next < offsets.end)?;
            let (end, delivery) = ranges.next().cloned().unwrap_or((i64::MAX, Delivery::default()));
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
        self.trim();
        has_changed
    }

    /// Moves the start offset to at least `offset`, and then past all finished offsets.
    pub(super) fn advance_start(&mut self, offset: i64) {
        self.start_offset = self.start_offset.max(offset);
        while let Some((end, delivery)) = self.ranges.front()
            && (*end <= self.start_offset || delivery.is_finished())
        {
            self.start_offset = self.start_offset.max(*end);
            self.ranges.pop_front();
        }
        self.trim();
    }

    /// Forgets all offsets from `end_offset` on.
    pub(super) fn truncate(&mut self, end_offset: i64) {
        let kept = self.split_at(end_offset);
        self.ranges.truncate(kept);
        self.start_offset = self.start_offset.min(end_offset);
        self.trim();
    }

    /// Sets the delivery of `offsets`, which must lie within one range or after the last.
    pub(super) fn set(&mut self, offsets: Range<i64>, delivery: Delivery) {
        let index = self.split_at(offsets.start);
        self.split_at(offsets.end);
        self.ranges[index].1 = delivery;
        self.merge_with_next(index);
        if index > 0 {
            self.merge_with_next(index - 1);
        }
    }

    /// The index of the first range that ends after `offset`.
    fn index_of(&self, offset: i64) -> usize {
        self.ranges.partition_point(|(end, _)| *end <= offset)
    }

    fn start_of(&self, index: usize) -> i64 {
        index.checked_sub(1).map_or(self.start_offset, |previous| self.ranges[previous].0)
    }

    /// Makes `offset` a boundary between ranges, and returns the number of ranges before it.
    fn split_at(&mut self, offset: i64) -> usize {
        let index = self.index_of(offset);
        if offset <= self.start_of(index) {
            return index;
        }
        if self.ranges.len() == self.ranges.capacity() {
            self.ranges.reserve_exact(self.spare_ranges());
        }
        let delivery = self.ranges.get(index).map(|(_, delivery)| delivery.clone()).unwrap_or_default();
        self.ranges.insert(index, (offset, delivery));
        index + 1
    }

    fn merge_with_next(&mut self, index: usize) {
        if self.ranges.get(index + 1).is_some_and(|(_, next)| *next == self.ranges[index].1) {
            self.ranges.remove(index);
        }
    }

    /// Drops undelivered ranges at the end, and frees excess capacity.
    fn trim(&mut self) {
        while self.ranges.back().is_some_and(|(_, delivery)| *delivery == Delivery::default()) {
            self.ranges.pop_back();
        }
        if self.ranges.capacity() > self.ranges.len() + 2 * self.spare_ranges() {
            self.ranges.shrink_to(self.ranges.len() + self.spare_ranges());
        }
    }

    /// The unused capacity after a reallocation. Doubling would leave up to half of the buffer unused.
    fn spare_ranges(&self) -> usize {
        (self.ranges.len() / 8).max(SPARE_RANGES_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_match_a_model_with_one_delivery_per_offset() {
        const END: i64 = 60;
        for seed in 0..300 {
            let mut random = fastrand::Rng::with_seed(seed);
            let (mut ranges, mut start) = (Ranges::new(0), 0);
            let mut model = vec![Delivery::default(); END as usize];
            for _ in 0..100 {
                let offset = random.i64(0..END);
                match random.u8(..12) {
                    0 => {
                        ranges.truncate(offset);
                        model[offset as usize..].fill(Delivery::default());
                        start = offset.min(start);
                    }
                    1 => {
                        ranges.advance_start(offset / 2);
                        start =
                            (start.max(offset / 2)..END).find(|at| !model[*at as usize].is_finished()).unwrap_or(END);
                    }
                    _ => {
                        let status = if random.bool() { Status::Available } else { Status::Acknowledged };
                        let (end, step) = (END.min(offset + random.i64(0..12)), random.i16(0..3));
                        let change =
                            |old: &Delivery| Delivery { status: status.clone(), count: (old.count + step) % 3 };
                        ranges.update(offset..end, |old| Some(change(old)));
                        (offset.max(start)..end).for_each(|at| model[at as usize] = change(&model[at as usize]));
                    }
                }
                let live = &model[start as usize..];
                let expected = live.chunk_by(Delivery::eq).map(|run| (run.len(), run[0].clone()));
                let actual = ranges.within(0..END).map(|(offsets, delivery)| (offsets.count(), delivery));
                assert_eq!(Vec::from_iter(actual), Vec::from_iter(expected), "seed {seed}");
                let used = live.iter().rposition(|delivery| *delivery != Delivery::default()).map_or(0, |at| at + 1);
                assert_eq!(ranges.end_offset(), start + used as i64, "seed {seed}");
            }
        }
    }
}
