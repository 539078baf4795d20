//! When partitions are flushed that nobody waits for: each at its own turn of the interval.
//!
//! All at the same moment, they hand the disk a whole interval's writing at once. Whoever needs the disk then waits behind that,
//! and a virtual machine whose host counts the disk's work as its own stands still for it.

use std::time::{Duration, Instant};

/// More would make a file system's journal commit more often, for little.
const TURNS: u32 = 10;

/// What waits for its turn.
pub(super) struct Turns<T> {
    interval: Duration,
    /// From when turns are counted.
    origin: Instant,
    /// For each turn that somebody waits for: when it comes next, and who waits.
    waiting: [Option<(Instant, Vec<T>)>; TURNS as usize],
}

impl<T> Turns<T> {
    /// Each turn comes once in an `interval`.
    pub(super) fn new(interval: Duration, origin: Instant) -> Turns<T> {
        Turns { interval, origin, waiting: Default::default() }
    }

    /// Lets `task` wait for the turn of its `number`; neighbouring numbers have different ones. Answers whether nobody waited for
    /// that turn.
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

    /// When the next turn comes that somebody waits for.
    pub(super) fn next(&self) -> Option<Instant> {
        self.waiting.iter().flatten().map(|(due, _)| *due).min()
    }

    /// Those whose turn has come.
    pub(super) fn take_due(&mut self, now: Instant) -> impl Iterator<Item = T> {
        let due = self.waiting.iter_mut().filter_map(move |turn| turn.take_if(|(due, _)| *due <= now));
        due.flat_map(|(_, tasks)| tasks)
    }

    /// Everybody.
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
