//! Staggers background flushes across the slots of an interval.
//!
//! Flushing all partitions at once would hand the disk a whole interval's writes in one burst. That delays other I/O,
//! and stalls a virtual machine whose host charges disk work to it.

use std::time::{Duration, Instant};

/// Slots per interval. More would cause extra file system journal commits for little benefit.
const TURNS: u32 = 10;

/// Tasks waiting for their slot.
pub(super) struct Turns<T> {
    interval: Duration,
    /// The instant to which slots are aligned.
    origin: Instant,
    /// For each occupied slot, its next due time and its tasks.
    waiting: [Option<(Instant, Vec<T>)>; TURNS as usize],
}

impl<T> Turns<T> {
    /// Each slot is due once per `interval`.
    pub(super) fn new(interval: Duration, origin: Instant) -> Turns<T> {
        Turns { interval, origin, waiting: Default::default() }
    }

    /// Queues `task` in the slot for `number`; consecutive numbers get different slots. Returns whether the slot was
    /// empty.
    pub(super) fn push(&mut self, number: u32, task: T, now: Instant) -> bool {
        let turn = number % TURNS;
        if let Some((_, tasks)) = &mut self.waiting[turn as usize] {
            tasks.push(task);
            return false;
        }
        let since_first = now.duration_since(self.origin) + self.interval - self.interval * turn / TURNS;
        let since_last = Duration::from_nanos((since_first.as_nanos() % self.interval.as_nanos()) as u64);
        self.waiting[turn as usize] = Some((now + (self.interval - since_last), vec![task]));
        true
    }

    /// The due time of the next occupied slot.
    pub(super) fn next(&self) -> Option<Instant> {
        self.waiting.iter().flatten().map(|(due, _)| *due).min()
    }

    /// Removes the tasks that are due.
    pub(super) fn take_due(&mut self, now: Instant) -> impl Iterator<Item = T> {
        let due = self.waiting.iter_mut().filter_map(move |turn| turn.take_if(|(due, _)| *due <= now));
        due.flat_map(|(_, tasks)| tasks)
    }

    /// Removes all tasks.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = T> {
        self.waiting.iter_mut().filter_map(Option::take).flat_map(|(_, tasks)| tasks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(1);

    #[test]
    fn nobody_waits_longer_than_the_interval() {
        let (origin, mut rng) = (Instant::now(), fastrand::Rng::with_seed(1));
        let (mut turns, mut now) = (Turns::new(INTERVAL, origin), origin);
        for _ in 0..10_000 {
            now += Duration::from_micros(rng.u64(..300_000));
            while let Some(next) = turns.next().filter(|next| *next <= now) {
                let due: Vec<Instant> = turns.take_due(next).collect();
                assert!(!due.is_empty() && due.iter().all(|since| *since < next && next - *since <= INTERVAL));
            }
            turns.push(rng.u32(..), now, now);
        }
        assert!(turns.take_all().count() > 0 && turns.next().is_none());
    }

    #[test]
    fn those_that_are_always_written_to_come_once_in_an_interval_and_few_at_a_time() {
        let origin = Instant::now();
        let mut turns = Turns::new(INTERVAL, origin);
        let firsts = (0..30).filter(|number| turns.push(*number, *number, origin)).count();
        assert_eq!(firsts, TURNS as usize);
        let mut counts = [0; 30];
        for _ in 0..3 * TURNS {
            let now = turns.next().unwrap();
            let due: Vec<u32> = turns.take_due(now).collect();
            assert_eq!(due.len(), 3);
            for number in due {
                counts[number as usize] += 1;
                turns.push(number, number, now);
            }
        }
        assert_eq!((counts, turns.next()), ([3; 30], Some(origin + 3 * INTERVAL + INTERVAL / TURNS)));
    }
}
