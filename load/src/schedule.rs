//! The send schedule of one connection. The caller supplies the current time.
//!
//! With a rate, record *i* is due at `start + i × interval`, regardless of the broker's speed. Overdue records need no
//! queue, because the due time follows from the record number. They go into the next batch, and their latency is still
//! measured from their due time.

use std::sync::Arc;

use crate::clock::NANOS;
use crate::search::Tempo;

/// How long after the end of a timed run overdue records may still be sent. A broker that keeps up needs no grace
/// period. Records that remain after it are counted as unsent.
const GRACE_NS: u64 = 1_000_000_000;

/// The parameters of a schedule. Times are in nanoseconds on the run's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// The interval between records; `None` for an unlimited rate.
    pub(crate) interval_ns: Option<f64>,
    /// When the first record is due.
    pub(crate) start: u64,
    /// The end of the warm-up.
    pub(crate) measure_from: u64,
    /// No record is due at or after this time.
    pub(crate) end: Option<u64>,
    /// The number of records to send after the warm-up.
    pub(crate) quota: Option<u64>,
    /// How long the first record of a batch may wait for more records.
    pub(crate) linger_ns: u64,
    /// The number of records in a full batch.
    pub(crate) batch: u32,
}

/// The records of one batch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Due {
    /// The due time of the first record, and the interval between records.
    pub(crate) first_ns: u64,
    pub(crate) step_ns: f64,
    pub(crate) count: u32,
    /// Whether the records are past the warm-up. A batch never spans the end of the warm-up.
    pub(crate) counts: bool,
}

impl Due {
    /// Returns the due time of each record.
    pub(crate) fn times(&self) -> impl Iterator<Item = u64> + use<> {
        let Due { first_ns, step_ns, count, .. } = *self;
        (0..count).map(move |place| first_ns + (f64::from(place) * step_ns) as u64)
    }
}

/// The next action of a connection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Next {
    /// Send this batch.
    Send(Due),
    /// Wait until this time.
    At(u64),
    /// The schedule is complete.
    Done,
}

/// A plan and its progress.
#[derive(Debug)]
pub(crate) struct Schedule {
    plan: Plan,
    /// The number of the next record, used with a rate.
    next: u64,
    /// The number of records sent after the warm-up.
    counted: u64,
    /// The variable rate to follow, and this connection's share of it.
    tempo: Option<(Arc<Tempo>, f64)>,
}

impl Schedule {
    pub(crate) fn new(plan: Plan) -> Schedule {
        Schedule { plan: Plan { batch: plan.batch.max(1), ..plan }, next: 0, counted: 0, tempo: None }
    }

    /// Makes the schedule follow its share of a variable rate.
    pub(crate) fn following(self, tempo: Arc<Tempo>, share: f64) -> Schedule {
        Schedule { tempo: Some((tempo, share)), ..self }
    }

    /// Returns the action at `now`. The returned records are considered sent.
    pub(crate) fn next(&mut self, now: u64) -> Next {
        if now < self.plan.start {
            return Next::At(self.plan.start);
        }
        self.keep_up(now);
        let next = match self.plan.interval_ns {
            None => self.flat_out(now),
            Some(interval_ns) => self.paced(now, interval_ns),
        };
        if let Next::Send(due) = next {
            self.next += u64::from(due.count);
            self.counted += if due.counts { u64::from(due.count) } else { 0 };
        }
        next
    }

    /// Applies a rate change. Records that were overdue at the old rate are dropped from the schedule.
    fn keep_up(&mut self, now: u64) {
        let Some((tempo, share)) = &self.tempo else { return };
        let interval_ns = Some(NANOS as f64 / (tempo.rate() * share));
        if self.plan.interval_ns != interval_ns {
            self.plan = Plan { interval_ns, start: now, ..self.plan };
            self.next = 0;
        }
    }

    /// Returns the number of records to be measured that were due by `now` but not sent.
    pub(crate) fn unsent(&self, now: u64) -> u64 {
        let Some(interval_ns) = self.plan.interval_ns else { return 0 };
        let until = self.plan.end.unwrap_or(u64::MAX).min(now);
        let due = self.number_at(until, interval_ns).saturating_sub(self.next);
        due.min(self.plan.quota.map_or(u64::MAX, |quota| quota.saturating_sub(self.counted)))
    }

    fn flat_out(&self, now: u64) -> Next {
        let counts = now >= self.plan.measure_from;
        let room = self.room(counts);
        if room == 0 || self.plan.end.is_some_and(|end| now >= end) {
            return Next::Done;
        }
        Next::Send(Due { first_ns: now, step_ns: 0.0, count: room, counts })
    }

    fn paced(&self, now: u64, interval_ns: f64) -> Next {
        let first_ns = self.due_at(self.next, interval_ns);
        let counts = first_ns >= self.plan.measure_from;
        let mut room = u64::from(self.room(counts));
        // A batch must not span the end of the warm-up or the end of the run.
        let borders = [(!counts).then_some(self.plan.measure_from), self.plan.end];
        for border in borders.into_iter().flatten() {
            room = room.min(self.number_at(border, interval_ns).saturating_sub(self.next));
        }
        let too_late = self.plan.end.is_some_and(|end| now >= end.saturating_add(GRACE_NS));
        if room == 0 || too_late {
            return Next::Done;
        }
        let due = self.number_at(now.saturating_add(1), interval_ns).saturating_sub(self.next).min(room);
        let lingered = first_ns.saturating_add(self.plan.linger_ns);
        if due == room || (due > 0 && now >= lingered) {
            return Next::Send(Due { first_ns, step_ns: interval_ns, count: due as u32, counts });
        }
        Next::At(lingered.min(self.due_at(self.next + room - 1, interval_ns)))
    }

    /// Returns the maximum number of records in the next batch.
    fn room(&self, counts: bool) -> u32 {
        match self.plan.quota {
            Some(quota) if counts => quota.saturating_sub(self.counted).min(u64::from(self.plan.batch)) as u32,
            _ => self.plan.batch,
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

    const PLAN: Plan = Plan {
        interval_ns: Some(100.0),
        start: 1000,
        measure_from: 1000,
        end: None,
        quota: None,
        linger_ns: 0,
        batch: 10,
    };

    fn due(first_ns: u64, count: u32, counts: bool) -> Next {
        Next::Send(Due { first_ns, step_ns: 100.0, count, counts })
    }

    #[test]
    fn a_record_is_due_by_its_number_and_not_before() {
        let mut schedule = Schedule::new(PLAN);
        assert_eq!(schedule.next(0), Next::At(1000));
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        assert_eq!(schedule.next(1000), Next::At(1100));
        assert_eq!(schedule.next(1099), Next::At(1100));
        assert_eq!(schedule.next(1100), due(1100, 1, true));
    }

    #[test]
    fn after_a_stall_all_that_was_due_goes_and_knows_since_when() {
        let mut schedule = Schedule::new(PLAN);
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        // After a 2 µs gap, twenty records are due, in batches of ten.
        assert_eq!(schedule.next(3000), due(1100, 10, true));
        assert_eq!(schedule.unsent(3000), 9);
        assert_eq!(schedule.next(3000), due(2100, 10, true));
        let Next::Send(last) = due(2100, 10, true) else { unreachable!() };
        assert_eq!(last.times().last(), Some(3000));
        assert_eq!(schedule.next(3000), Next::At(3100));
    }

    #[test]
    fn a_batch_waits_until_it_is_full_or_has_lingered() {
        let mut schedule = Schedule::new(Plan { linger_ns: 250, batch: 4, ..PLAN });
        assert_eq!(schedule.next(1000), Next::At(1250));
        assert_eq!(schedule.next(1250), due(1000, 3, true));
        assert_eq!(schedule.next(1300), Next::At(1550));
        // The batch fills before the linger time expires.
        let mut schedule = Schedule::new(Plan { linger_ns: 10_000, batch: 4, ..PLAN });
        assert_eq!(schedule.next(1000), Next::At(1300));
        assert_eq!(schedule.next(1300), due(1000, 4, true));
    }

    #[test]
    fn batches_end_with_the_warm_up_with_the_end_and_with_the_quota() {
        let mut schedule = Schedule::new(Plan { measure_from: 1450, end: Some(1900), ..PLAN });
        assert_eq!(schedule.next(5000), due(1000, 5, false));
        assert_eq!(schedule.next(5000), due(1500, 4, true));
        assert_eq!(schedule.next(5000), Next::Done);
        let mut schedule = Schedule::new(Plan { measure_from: 1200, quota: Some(3), ..PLAN });
        assert_eq!(schedule.next(5000), due(1000, 2, false));
        assert_eq!(schedule.next(5000), due(1200, 3, true));
        assert_eq!((schedule.next(5000), schedule.unsent(5000)), (Next::Done, 0));
    }

    #[test]
    fn a_new_rate_begins_anew() {
        let tempo = Arc::new(Tempo::new(1e8));
        let mut schedule = Schedule::new(PLAN).following(Arc::clone(&tempo), 0.1);
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        assert_eq!(schedule.next(1001), Next::At(1100));
        tempo.set(2e8);
        let Next::Send(first) = schedule.next(5000) else { panic!("the first of the new rate") };
        assert_eq!((first.first_ns, first.count), (5000, 1), "what was due before is not");
        assert_eq!(schedule.next(5001), Next::At(5050));
    }

    #[test]
    fn what_comes_too_long_after_the_end_is_unsent() {
        let mut schedule = Schedule::new(Plan { end: Some(2000), ..PLAN });
        assert_eq!(schedule.next(1000), due(1000, 1, true));
        assert_eq!(schedule.next(2000 + GRACE_NS), Next::Done);
        assert_eq!(schedule.unsent(2000 + GRACE_NS), 9);
    }

    #[test]
    fn flat_out_is_full_batches_from_now_on() {
        let mut schedule =
            Schedule::new(Plan { interval_ns: None, measure_from: 2000, quota: Some(15), batch: 10, ..PLAN });
        let flat = |first_ns, count, counts| Next::Send(Due { first_ns, step_ns: 0.0, count, counts });
        assert_eq!(schedule.next(1500), flat(1500, 10, false));
        assert_eq!(schedule.next(2500), flat(2500, 10, true));
        assert_eq!(schedule.next(2600), flat(2600, 5, true));
        assert_eq!(schedule.next(2700), Next::Done);
        let mut schedule = Schedule::new(Plan { interval_ns: None, end: Some(2000), ..PLAN });
        assert_eq!(schedule.next(2000), Next::Done);
    }

    #[test]
    fn no_record_is_left_out_or_sent_twice_whatever_the_rate() {
        for interval_ns in [0.37, 1.0, 33.3, 1e6 / 3.0] {
            let plan = Plan { interval_ns: Some(interval_ns), batch: 7, end: Some(2_001_000), ..PLAN };
            let (mut schedule, mut now, mut sent) = (Schedule::new(plan), 0, 0);
            loop {
                match schedule.next(now) {
                    Next::Send(due) => {
                        assert!(due.times().all(|time| time <= now && time < 2_001_000), "{interval_ns}: {due:?}");
                        sent += u64::from(due.count);
                    }
                    Next::At(time) => {
                        assert!(time > now, "{interval_ns}: it makes no headway at {now}");
                        now = time;
                    }
                    Next::Done => break,
                }
                now += 90;
            }
            assert_eq!(sent, (2_000_000.0 / interval_ns).ceil() as u64, "{interval_ns}");
        }
    }
}
