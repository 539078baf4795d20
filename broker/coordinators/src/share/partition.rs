//! One share partition at its leader: hands out records under time-limited locks and applies acknowledgements.
//!
//! Invariants: at most one member holds a record, a finished record stays finished, and a record is archived only if a
//! member rejects it, it reaches the delivery limit, or the log has nothing to deliver at its offset. In a group with a
//! dead-letter queue, the first two make it *archiving*, and only [`SharePartition::archive`] finishes it.
//!
//! A change takes effect at once and raises [`SharePartition::version`]. The caller confirms an acknowledgement only
//! after it has saved that version. Locks are not saved: after a failover, acquired records are available again.

use std::ops::Range;
use std::sync::Arc;

use protocol::ErrorCode;

use super::delivery_state::DeliveryState;
use super::ranges::{DeadLetterCause, Delivery, DeliverySummary, Ranges, Status};
use state::cluster::ApiError;

/// How far past the window records are acquired to finish a batch. A share partition therefore has at most one range for
/// each offset of the window and of this overshoot, and one for the skipped offsets that follow them.
const BATCH_OVERSHOOT_MAX: i64 = 10_000;

/// A group's limits on deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryLimits {
    /// `share.record.lock.duration.ms`.
    pub lock_duration_ms: u64,
    /// `share.delivery.count.limit`.
    pub delivery_count: i16,
    /// `share.partition.max.record.locks`: how far past the start offset records are delivered.
    pub window_records: i64,
    /// Whether `errors.deadletterqueue.topic.name` is set.
    pub has_dead_letter_queue: bool,
}

/// Consecutive records that are waiting to be written to the dead-letter queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    /// The offsets.
    pub offsets: Range<i64>,
    /// The number of deliveries of each record.
    pub delivery_count: i16,
    /// Why the records are not delivered again.
    pub cause: DeadLetterCause,
}

/// The offsets of a batch that was read from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogBatch {
    /// From the base offset to the next batch's earliest possible offset.
    pub offsets: Range<i64>,
    /// False for control batches, empty batches, and aborted batches that the group must not see.
    pub is_deliverable: bool,
}

/// A member's request for records.
#[derive(Clone, Copy, Debug)]
pub struct AcquireRequest<'a> {
    /// The member.
    pub member_id: &'a Arc<str>,
    /// The number of records wanted.
    pub max_records: i64,
    /// Whether `max_records` is exact. Otherwise the batch in which it is reached is acquired whole.
    pub is_record_limit: bool,
    /// A returned range ends at the first batch boundary after this many records.
    pub range_records: i64,
}

/// Records that a member has acquired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    /// The offsets.
    pub offsets: Range<i64>,
    /// The number of deliveries, including this one.
    pub delivery_count: i16,
}

/// A member's verdict on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// There is no record at the offset.
    Gap,
    /// The record was processed.
    Accept,
    /// The record should be delivered again.
    Release,
    /// The record cannot be processed, and is not delivered again.
    Reject,
    /// The member needs more time.
    Renew,
}

impl AcknowledgeType {
    /// All types, in the order of their wire values.
    pub const ALL: [AcknowledgeType; 5] = [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew];
}

/// One verdict on a range of offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The offsets.
    pub offsets: Range<i64>,
    /// The verdict.
    pub kind: AcknowledgeType,
}

/// The delivery state and the locks of one group in one partition.
#[derive(Clone, Debug)]
pub struct SharePartition {
    ranges: Ranges,
    limits: DeliveryLimits,
    version: u64,
}

impl SharePartition {
    /// Resumes from a saved state, which must have a start offset.
    pub fn new(state: DeliveryState, limits: DeliveryLimits) -> SharePartition {
        SharePartition { ranges: state.to_ranges(), limits, version: 0 }
    }

    /// Applies changed group settings. Existing locks keep their deadlines.
    pub fn set_limits(&mut self, limits: DeliveryLimits) {
        self.limits = limits;
    }

    /// A counter of the changes that must be saved.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The state to save. A delivery in progress is not counted, so that failovers cannot exhaust a record's attempts.
    pub fn state(&self) -> DeliveryState {
        DeliveryState::from_ranges(&self.ranges)
    }

    /// The first offset that is not finished.
    pub fn start_offset(&self) -> i64 {
        self.ranges.start_offset()
    }

    /// The offset at which to read the log for the next acquisition, or `None` if the window has no available record.
    pub fn next_offset(&self) -> Option<i64> {
        let mut window = self.ranges.within(self.ranges.start_offset()..self.window_end());
        window.find(|(_, delivery)| delivery.status == Status::Available).map(|(offsets, _)| offsets.start)
    }

    /// The offset up to which the log must be read to find `records` available records, if it has no gaps.
    pub fn read_end(&self, records: i64) -> i64 {
        let mut missing = records;
        for (offsets, delivery) in self.ranges.within(self.ranges.start_offset()..i64::MAX) {
            if delivery.status == Status::Available {
                if offsets.end - offsets.start >= missing {
                    return offsets.start + missing;
                }
                missing -= offsets.end - offsets.start;
            }
        }
        i64::MAX
    }

    /// The time at which the first lock expires.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.locks().map(|(_, deadline_ms)| deadline_ms).min()
    }

    /// The number of offsets that members hold.
    pub fn acquired_count(&self) -> i64 {
        self.locks().map(|(offsets, _)| offsets.end - offsets.start).sum()
    }

    /// Counts the records that have been delivered but are not finished.
    pub fn summary(&self) -> DeliverySummary {
        self.ranges.summary()
    }

    /// The archiving records, in offset order. Write them only once the current version is saved, because a failover
    /// could otherwise deliver a record that is already in the dead-letter queue.
    pub fn dead_letters(&self) -> impl Iterator<Item = DeadLetters> {
        self.ranges.iter().filter_map(|(offsets, delivery)| {
            let Status::Archiving(cause) = delivery.status else { return None };
            // Kafka's state format has no cause, so after a failover it follows from the delivery count, as in Kafka.
            let is_exhausted = delivery.count >= self.limits.delivery_count;
            let inferred = if is_exhausted { DeadLetterCause::DeliveryLimit } else { DeadLetterCause::Rejected };
            Some(DeadLetters { offsets, delivery_count: delivery.count, cause: cause.unwrap_or(inferred) })
        })
    }

    /// Finishes the archiving records in `offsets`, whose dead-letter records must be durable.
    pub fn archive(&mut self, offsets: Range<i64>) {
        self.archive_if(offsets, Delivery::is_archiving);
    }

    /// The memory that the ranges take.
    pub fn heap_bytes(&self) -> usize {
        self.ranges.heap_bytes()
    }

    /// Archives the available records that retention or DeleteRecords has removed.
    pub fn skip_to(&mut self, log_start_offset: i64) {
        self.archive_available(self.ranges.start_offset()..log_start_offset);
    }

    /// Locks available records for a member. `batches` are the consecutive batches of a log read at `read_offset`.
    pub fn acquire(
        &mut self,
        now_ms: u64,
        request: &AcquireRequest<'_>,
        read_offset: i64,
        batches: impl IntoIterator<Item = LogBatch>,
    ) -> Vec<AcquiredRange> {
        let (mut acquired, mut next_offset, mut remaining) = (Vec::new(), read_offset, request.max_records);
        let mut retry = None;
        for batch in batches {
            // Compaction has removed the offsets that the read jumped over.
            self.archive_available(next_offset..batch.offsets.start);
            next_offset = next_offset.max(batch.offsets.end);
            if !batch.is_deliverable {
                self.archive_available(batch.offsets);
                continue;
            }
            if remaining <= 0 || batch.offsets.start >= self.window_end() {
                break;
            }
            let is_available = |(_, delivery): &(Range<i64>, Delivery)| delivery.status == Status::Available;
            let available: Vec<_> = self.ranges.within(batch.offsets).filter(is_available).collect();
            for (offsets, Delivery { count, .. }) in available {
                if acquired.is_empty() {
                    retry = self.retry_limit(offsets.start, count).map(|records| (count, records));
                    remaining = retry.map_or(remaining, |(_, records)| records.min(remaining));
                }
                // Records that keep failing are delivered apart from all others, which then cannot fail with them.
                let is_same_kind =
                    retry.map_or(count < self.retry_threshold(), |(first_count, _)| count == first_count);
                let is_exact = request.is_record_limit || retry.is_some();
                let overshoot = if is_exact { 0 } else { BATCH_OVERSHOOT_MAX };
                let end = offsets.end.min(offsets.start.saturating_add(remaining + overshoot));
                let offsets = offsets.start..end.min(if is_exact { self.window_end() } else { self.overshoot_end() });
                if remaining <= 0 || offsets.is_empty() || !is_same_kind {
                    return acquired;
                }
                remaining -= offsets.end - offsets.start;
                let range = AcquiredRange { offsets, delivery_count: count.saturating_add(1) };
                self.lock(&range, request.member_id, now_ms);
                push_range(&mut acquired, range, request.range_records);
            }
        }
        acquired
    }

    /// Applies all of a member's acknowledgements, or none. Offsets before the start offset are ignored.
    ///
    /// # Errors
    /// `INVALID_REQUEST` for an offset that was never delivered, and `INVALID_RECORD_STATE` for one that the member does
    /// not hold.
    pub fn acknowledge(&mut self, now_ms: u64, member_id: &str, all: &[Acknowledgement]) -> Result<(), ApiError> {
        all.iter().try_for_each(|acknowledgement| self.check_held(member_id, acknowledgement.offsets.clone()))?;
        let (limits, deadline_ms) = (self.limits, now_ms + self.limits.lock_duration_ms);
        for Acknowledgement { offsets, kind } in all {
            let has_changed = self.change(offsets.clone(), |delivery| {
                let Status::Acquired { member_id, .. } = &delivery.status else { return None };
                let status = match kind {
                    AcknowledgeType::Accept => Status::Acknowledged,
                    AcknowledgeType::Gap => Status::Archived,
                    AcknowledgeType::Reject => undeliverable(DeadLetterCause::Rejected, limits),
                    AcknowledgeType::Release => return Some(released(delivery, limits)),
                    AcknowledgeType::Renew => Status::Acquired { member_id: Arc::clone(member_id), deadline_ms },
                };
                Some(Delivery { status, count: delivery.count })
            });
            self.record_change(has_changed && *kind != AcknowledgeType::Renew);
        }
        Ok(())
    }

    /// Undoes the acquisition of records that were never sent, so that it uses none of their attempts. Nothing has to be
    /// saved, because the saved state does not count a delivery in progress.
    pub fn withdraw(&mut self, member_id: &str, unsent: &[AcquiredRange]) {
        for AcquiredRange { offsets, delivery_count } in unsent {
            self.change(offsets.clone(), |delivery| {
                let is_same_delivery = delivery.is_held_by(member_id) && delivery.count == *delivery_count;
                is_same_delivery.then(|| Delivery { status: Status::Available, count: delivery_count - 1 })
            });
        }
    }

    /// Releases all records that a member holds.
    pub fn release_member(&mut self, member_id: &str) {
        self.release_if(|delivery| delivery.is_held_by(member_id));
    }

    /// Releases the records whose locks have expired, and returns their number.
    pub fn expire(&mut self, now_ms: u64) -> i64 {
        let acquired_before = self.acquired_count();
        self.release_if(
            |delivery| matches!(delivery.status, Status::Acquired { deadline_ms, .. } if deadline_ms <= now_ms),
        );
        acquired_before - self.acquired_count()
    }

    fn tracked_offsets(&self) -> Range<i64> {
        self.ranges.start_offset()..self.ranges.end_offset()
    }

    /// The end of the offsets that may be acquired. It includes the rest of a batch that was acquired whole.
    fn window_end(&self) -> i64 {
        let end_offset = self.ranges.start_offset().saturating_add(self.limits.window_records);
        end_offset.max(self.ranges.end_offset()).min(self.overshoot_end())
    }

    fn overshoot_end(&self) -> i64 {
        self.ranges.start_offset().saturating_add(self.limits.window_records + BATCH_OVERSHOOT_MAX)
    }

    fn locks(&self) -> impl Iterator<Item = (Range<i64>, u64)> {
        self.ranges.iter().filter_map(|(offsets, delivery)| match delivery.status {
            Status::Acquired { deadline_ms, .. } => Some((offsets, deadline_ms)),
            _ => None,
        })
    }

    /// The number of failed deliveries after which a record is suspected of crashing its consumers.
    fn retry_threshold(&self) -> i16 {
        ((self.limits.delivery_count + 1) / 2).max(2)
    }

    /// How many suspect records to deliver together: half as many with each attempt, and one at the last. One bad
    /// record thus does not take its neighbours to the archive. `None` if the record at `offset` is not suspect.
    fn retry_limit(&self, offset: i64, count: i16) -> Option<i64> {
        let halvings = u32::try_from(count - self.retry_threshold()).ok()? + 1;
        if count >= self.limits.delivery_count - 1 {
            return Some(1);
        }
        let (offsets, _) = self.ranges.within(offset..self.ranges.end_offset()).next()?;
        Some((offsets.end - offsets.start).checked_shr(halvings).unwrap_or(0).max(1))
    }

    fn lock(&mut self, range: &AcquiredRange, member_id: &Arc<str>, now_ms: u64) {
        let deadline_ms = now_ms + self.limits.lock_duration_ms;
        let status = Status::Acquired { member_id: Arc::clone(member_id), deadline_ms };
        self.change(range.offsets.clone(), |_| Some(Delivery { status: status.clone(), count: range.delivery_count }));
    }

    fn check_held(&self, member_id: &str, offsets: Range<i64>) -> Result<(), ApiError> {
        if offsets.end > self.ranges.end_offset() {
            let message = format!("Offset {} has not been delivered to the group.", offsets.end - 1);
            // Without any record in flight, the member's locks were most likely lost in a failover.
            let code = match self.ranges.is_empty() {
                true => ErrorCode::INVALID_RECORD_STATE,
                false => ErrorCode::INVALID_REQUEST,
            };
            return Err(ApiError::new(code, message));
        }
        match self.ranges.within(offsets).find(|(_, delivery)| !delivery.is_held_by(member_id)) {
            None => Ok(()),
            Some((offsets, _)) => {
                let message = format!(
                    "The member does not hold the record at offset {}. Its lock may have expired; acknowledge sooner, \
                     or raise share.record.lock.duration.ms.",
                    offsets.start
                );
                Err(ApiError::new(ErrorCode::INVALID_RECORD_STATE, message))
            }
        }
    }

    fn release_if(&mut self, is_released: impl Fn(&Delivery) -> bool) {
        let limits = self.limits;
        let release = |delivery: &Delivery| is_released(delivery).then(|| released(delivery, limits));
        let has_changed = self.change(self.tracked_offsets(), release);
        self.record_change(has_changed);
    }

    fn archive_available(&mut self, offsets: Range<i64>) {
        self.archive_if(offsets, |delivery| delivery.status == Status::Available);
    }

    fn archive_if(&mut self, offsets: Range<i64>, is_archived: impl Fn(&Delivery) -> bool) {
        let has_changed = self.change(offsets, |delivery| {
            is_archived(delivery).then_some(Delivery { status: Status::Archived, count: delivery.count })
        });
        self.record_change(has_changed);
    }

    /// Replaces deliveries. Every change goes through here, and a forbidden one stops the node before it can be saved.
    fn change(&mut self, offsets: Range<i64>, replace: impl Fn(&Delivery) -> Option<Delivery>) -> bool {
        self.ranges.update(offsets, |old| {
            let new = replace(old)?;
            let is_allowed = match (&old.status, &new.status) {
                (Status::Available, Status::Acquired { .. }) => new.count == old.count.saturating_add(1),
                (Status::Available | Status::Archiving(_), Status::Archived) | (Status::Acquired { .. }, _) => true,
                _ => false,
            };
            assert!(is_allowed, "a share record would change from {old:?} to {new:?}");
            Some(new)
        })
    }

    fn record_change(&mut self, has_changed: bool) {
        if has_changed {
            self.version += 1;
            self.ranges.advance_start(self.ranges.start_offset());
        }
    }
}

fn released(delivery: &Delivery, limits: DeliveryLimits) -> Delivery {
    let is_exhausted = delivery.count >= limits.delivery_count;
    let status = if is_exhausted { undeliverable(DeadLetterCause::DeliveryLimit, limits) } else { Status::Available };
    Delivery { status, count: delivery.count }
}

fn undeliverable(cause: DeadLetterCause, limits: DeliveryLimits) -> Status {
    if limits.has_dead_letter_queue { Status::Archiving(Some(cause)) } else { Status::Archived }
}

fn push_range(ranges: &mut Vec<AcquiredRange>, range: AcquiredRange, range_records: i64) {
    match ranges.last_mut() {
        Some(AcquiredRange { offsets, delivery_count })
            if offsets.end == range.offsets.start
                && *delivery_count == range.delivery_count
                && offsets.end - offsets.start < range_records =>
        {
            offsets.end = range.offsets.end;
        }
        _ => ranges.push(range),
    }
}
