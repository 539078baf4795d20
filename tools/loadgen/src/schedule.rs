//! The send schedule of one connection. The caller supplies the current time.
//!
//! With a rate, record *i* is due at `start + i × interval`, regardless of the broker's speed. Overdue records need no
//! queue, because the due time follows from the record number. They go into the next batch, and their latency is still
//! measured from their due time.

use std::sync::Arc;

use crate::clock::NANOS_PER_SECOND;
use crate::rate_search::TargetRate;

/// How long overdue records may still be sent after a timed run has ended. Records that are still waiting after this
/// grace period are counted as unsent. If the broker keeps up, no records are overdue.
const GRACE_NS: u64 = 1_000_000_000;

/// The parameters of a schedule. Times are in nanoseconds on the run's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SchedulePlan {
    /// The interval between records; `None` for an unlimited rate.
    pub(crate) interval_ns: Option<f64>,
    /// When the first record is due.
    pub(crate) start: u64,
    /// The end of the warm-up.
    pub(crate) measure_from: u64,
    /// No record is due at or after this time.
    pub(crate) end: Option<u64>,
    /// The number of records to send after the warm-up.
    pub(crate) record_limit: Option<u64>,
    /// How long the first record of a batch may wait for more records.
    pub(crate) linger_ns: u64,
    /// The number of records in a full batch.
    pub(crate) batch_records: u32,
}

/// A batch of records that are due to be sent, described by their count and due times.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct DueBatch {
    /// The time at which the first record is due. Each further record is due `step_ns` later.
    pub(crate) first_ns: u64,
    pub(crate) step_ns: f64,
    pub(crate) count: u32,
    /// Whether the records are past the warm-up. A batch never spans the end of the warm-up.
    pub(crate) is_measured: bool,
}

impl DueBatch {
    /// Returns the due time of each record.
    pub(crate) fn times(&self) -> impl Iterator<Item = u64> + use<> {
        let DueBatch { first_ns, step_ns, count, .. } = *self;
        (0..count).map(move |index| first_ns + (f64::from(index) * step_ns) as u64)
    }
}

/// The next action of a connection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum NextAction {
    /// Send this batch.
    Send(DueBatch),
    /// Wait until this time.
    WaitUntil(u64),
    /// The schedule is complete.
    Done,
}

/// The send schedule of one connection: its parameters, and how many records have been sent.
#[derive(Debug)]
pub(crate) struct Schedule {
    plan: SchedulePlan,
    /// The number of the next record. Used only if the plan has a fixed interval between records.
    next: u64,
    /// The number of records sent after the warm-up.
    measured_records: u64,
    /// The variable rate to follow, and this connection's share of it.
    target_rate: Option<(Arc<TargetRate>, f64)>,
}

impl Schedule {
    pub(crate) fn new(plan: SchedulePlan) -> Schedule {
        Schedule {
            plan: SchedulePlan { batch_records: plan.batch_records.max(1), ..plan },
            next: 0,
            measured_records: 0,
            target_rate: None,
        }
    }

    /// Makes the schedule send at the fraction `share` of `target_rate`, which may change during the run.
    pub(crate) fn with_target_rate(self, target_rate: Arc<TargetRate>, share: f64) -> Schedule {
        Schedule { target_rate: Some((target_rate, share)), ..self }
    }

    /// Returns what the connection should do at `now`. If that is to send a batch, the schedule counts its records as
    /// sent.
    pub(crate) fn next(&mut self, now: u64) -> NextAction {
        if now < self.plan.start {
            return NextAction::WaitUntil(self.plan.start);
        }
        self.apply_rate_change(now);
        let next = match self.plan.interval_ns {
            None => self.next_unthrottled(now),
            Some(interval_ns) => self.next_paced(now, interval_ns),
        };
        if let NextAction::Send(due) = next {
            self.next += u64::from(due.count);
            self.measured_records += if due.is_measured { u64::from(due.count) } else { 0 };
        }
        next
    }

    /// Applies a rate change. Records that were overdue at the old rate are dropped from the schedule.
    fn apply_rate_change(&mut self, now: u64) {
        let Some((target_rate, share)) = &self.target_rate else { return };
        let interval_ns = Some(NANOS_PER_SECOND as f64 / (target_rate.rate() * share));
        if self.plan.interval_ns != interval_ns {
            self.plan = SchedulePlan { interval_ns, start: now, ..self.plan };
            self.next = 0;
        }
    }

    /// Returns how many of the records that count toward the results were due by `now` but not sent.
    pub(crate) fn unsent(&self, now: u64) -> u64 {
        let Some(interval_ns) = self.plan.interval_ns else { return 0 };
        let until = self.plan.end.unwrap_or(u64::MAX).min(now);
        let due = self.number_at(until, interval_ns).saturating_sub(self.next);
        due.min(
            self.plan.record_limit.map_or(u64::MAX, |record_limit| record_limit.saturating_sub(self.measured_records)),
        )
    }

    fn next_unthrottled(&self, now: u64) -> NextAction {
        let is_measured = now >= self.plan.measure_from;
        let batch_capacity = self.batch_capacity(is_measured);
        if batch_capacity == 0 || self.plan.end.is_some_and(|end| now >= end) {
            return NextAction::Done;
        }
        NextAction::Send(DueBatch { first_ns: now, step_ns: 0.0, count: batch_capacity, is_measured })
    }

    fn next_paced(&self, now: u64, interval_ns: f64) -> NextAction {
        let first_ns = self.due_at(self.next, interval_ns);
        let is_measured = first_ns >= self.plan.measure_from;
        let mut batch_capacity = u64::from(self.batch_capacity(is_measured));
        // A batch must not span the end of the warm-up or the end of the run.
        let boundaries = [(!is_measured).then_some(self.plan.measure_from), self.plan.end];
        for boundary in boundaries.into_iter().flatten() {
            batch_capacity = batch_capacity.min(self.number_at(boundary, interval_ns).saturating_sub(self.next));
        }
        let too_late = self.plan.end.is_some_and(|end| now >= end.saturating_add(GRACE_NS));
        if batch_capacity == 0 || too_late {
            return NextAction::Done;
        }
        let due = self.number_at(now.saturating_add(1), interval_ns).saturating_sub(self.next).min(batch_capacity);
        let linger_deadline = first_ns.saturating_add(self.plan.linger_ns);
        if due == batch_capacity || (due > 0 && now >= linger_deadline) {
            return NextAction::Send(DueBatch { first_ns, step_ns: interval_ns, count: due as u32, is_measured });
        }
        NextAction::WaitUntil(linger_deadline.min(self.due_at(self.next + batch_capacity - 1, interval_ns)))
    }

    /// Returns the maximum number of records in the next batch.
    fn batch_capacity(&self, is_measured: bool) -> u32 {
        match self.plan.record_limit {
            Some(record_limit) if is_measured => {
                record_limit.saturating_sub(self.measured_records).min(u64::from(self.plan.batch_records)) as u32
            }
            _ => self.plan.batch_records,
        }
    }

    fn due_at(&self, number: u64, interval_ns: f64) -> u64 {
        self.plan.start.saturating_add((number as f64 * interval_ns) as u64)
    }

    /// Returns the number of the first record that is due at or after `time`.
    fn number_at(&self, time: u64, interval_ns: f64) -> u64 {
        let mut number = (time.saturating_sub(self.plan.start) as f64 / interval_ns) as u64;
        while number > 0 && self.due_at(number - 1, interval_ns) >= time {
            number -= 1;
        }
        while self.due_at(number, interval_ns) < time {
            number += 1;
        }
        number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: SchedulePlan = SchedulePlan {
        interval_ns: Some(100.0),
        start: 1000,
        measure_from: 1000,
        end: None,
        record_limit: None,
        linger_ns: 0,
        batch_records: 10,
    };

    fn due(first_ns: u64, count: u32, is_measured: bool) -> NextAction {
        NextAction::Send(DueBatch { first_ns, step_ns: 100.0, count, is_measured })
    }

    #[test]
    fn record_is_not_sent_before_its_due_time() {
        let mut schedule = Schedule::new(PLAN);
        assert_eq!(schedule.next(0), NextAction::WaitUntil(1000));
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        assert_eq!(schedule.next(1000), NextAction::WaitUntil(1100));
        assert_eq!(schedule.next(1099), NextAction::WaitUntil(1100));
        assert_eq!(schedule.next(1100), due(1100, 1, true));
    }

    #[test]
    fn overdue_records_keep_their_due_times_after_a_stall() {
        let mut schedule = Schedule::new(PLAN);
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        // After a 2 µs gap, twenty records are due, in batches of ten.
        assert_eq!(schedule.next(3000), due(1100, 10, true));
        assert_eq!(schedule.unsent(3000), 9);
        assert_eq!(schedule.next(3000), due(2100, 10, true));
        let NextAction::Send(last) = due(2100, 10, true) else { unreachable!() };
        assert_eq!(last.times().last(), Some(3000));
        assert_eq!(schedule.next(3000), NextAction::WaitUntil(3100));
    }

    #[test]
    fn a_batch_waits_until_it_is_full_or_has_lingered() {
        let mut schedule = Schedule::new(SchedulePlan { linger_ns: 250, batch_records: 4, ..PLAN });
        assert_eq!(schedule.next(1000), NextAction::WaitUntil(1250));
        assert_eq!(schedule.next(1250), due(1000, 3, true));
        assert_eq!(schedule.next(1300), NextAction::WaitUntil(1550));
        // The batch fills before the linger time expires.
        let mut schedule = Schedule::new(SchedulePlan { linger_ns: 10_000, batch_records: 4, ..PLAN });
        assert_eq!(schedule.next(1000), NextAction::WaitUntil(1300));
        assert_eq!(schedule.next(1300), due(1000, 4, true));
    }

    #[test]
    fn batch_stops_at_warmup_end_run_end_and_record_limit() {
        let mut schedule = Schedule::new(SchedulePlan { measure_from: 1450, end: Some(1900), ..PLAN });
        assert_eq!(schedule.next(5000), due(1000, 5, false));
        assert_eq!(schedule.next(5000), due(1500, 4, true));
        assert_eq!(schedule.next(5000), NextAction::Done);
        let mut schedule = Schedule::new(SchedulePlan { measure_from: 1200, record_limit: Some(3), ..PLAN });
        assert_eq!(schedule.next(5000), due(1000, 2, false));
        assert_eq!(schedule.next(5000), due(1200, 3, true));
        assert_eq!((schedule.next(5000), schedule.unsent(5000)), (NextAction::Done, 0));
    }

    #[test]
    fn rate_change_restarts_the_schedule() {
        let target_rate = Arc::new(TargetRate::new(1e8));
        let mut schedule = Schedule::new(PLAN).with_target_rate(Arc::clone(&target_rate), 0.1);
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        assert_eq!(schedule.next(1001), NextAction::WaitUntil(1100));
        target_rate.set(2e8);
        let NextAction::Send(first) = schedule.next(5000) else { panic!("expected the first send at the new rate") };
        assert_eq!((first.first_ns, first.count), (5000, 1), "the old backlog is dropped");
        assert_eq!(schedule.next(5001), NextAction::WaitUntil(5050));
    }

    #[test]
    fn records_overdue_past_the_grace_period_count_as_unsent() {
        let mut schedule = Schedule::new(SchedulePlan { end: Some(2000), ..PLAN });
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        assert_eq!(schedule.next(2000 + GRACE_NS), NextAction::Done);
        assert_eq!(schedule.unsent(2000 + GRACE_NS), 9);
    }

    #[test]
    fn unthrottled_schedule_sends_full_batches_immediately() {
        let mut schedule = Schedule::new(SchedulePlan {
            interval_ns: None,
            measure_from: 2000,
            record_limit: Some(15),
            batch_records: 10,
            ..PLAN
        });
        let unpaced =
            |first_ns, count, is_measured| NextAction::Send(DueBatch { first_ns, step_ns: 0.0, count, is_measured });
        assert_eq!(schedule.next(1500), unpaced(1500, 10, false));
        assert_eq!(schedule.next(2500), unpaced(2500, 10, true));
        assert_eq!(schedule.next(2600), unpaced(2600, 5, true));
        assert_eq!(schedule.next(2700), NextAction::Done);
        let mut schedule = Schedule::new(SchedulePlan { interval_ns: None, end: Some(2000), ..PLAN });
        assert_eq!(schedule.next(2000), NextAction::Done);
    }

    #[test]
    fn every_record_is_sent_once_at_any_rate() {
        for interval_ns in [0.37, 1.0, 33.3, 1e6 / 3.0] {
            let plan = SchedulePlan { interval_ns: Some(interval_ns), batch_records: 7, end: Some(2_001_000), ..PLAN };
            let (mut schedule, mut now, mut sent) = (Schedule::new(plan), 0, 0);
            loop {
                match schedule.next(now) {
                    NextAction::Send(due) => {
                        assert!(due.times().all(|time| time <= now && time < 2_001_000), "{interval_ns}: {due:?}");
                        sent += u64::from(due.count);
                    }
                    NextAction::WaitUntil(time) => {
                        assert!(time > now, "{interval_ns}: the schedule makes no progress at {now}");
                        now = time;
                    }
                    NextAction::Done => break,
                }
                now += 90;
            }
            assert_eq!(sent, (2_000_000.0 / interval_ns).ceil() as u64, "{interval_ns}");
        }
    }
}
