//! Spreads background flushes over the flush interval, by dividing it into time slots.
//!
//! Flushing all partitions at once would hand the disk a whole interval's writes in one burst. That delays other I/O,
//! and can stall a virtual machine if its host counts the disk work against the machine's resources.

use std::time::{Duration, Instant};

/// The number of time slots per flush interval. More would cause extra file system journal commits for little benefit.
const SLOTS: u32 = 10;

/// Flush tasks that wait for their time slot within the flush interval.
pub(super) struct FlushSchedule<T> {
    interval: Duration,
    /// The instant to which slots are aligned.
    origin: Instant,
    /// For each occupied slot, its next due time and its tasks.
    slots: [Option<(Instant, Vec<T>)>; SLOTS as usize],
}

impl<T> FlushSchedule<T> {
    /// Each slot is due once per `interval`.
    pub(crate) fn new(interval: Duration, origin: Instant) -> FlushSchedule<T> {
        FlushSchedule { interval, origin, slots: Default::default() }
    }

    /// Queues `task` in the slot for `number`; consecutive numbers get different slots. Returns whether the slot was
    /// empty.
    pub(crate) fn push(&mut self, number: u32, task: T, now: Instant) -> bool {
        let slot = number % SLOTS;
        if let Some((_, tasks)) = &mut self.slots[slot as usize] {
            tasks.push(task);
            return false;
        }
        let since_first = now.duration_since(self.origin) + self.interval - self.interval * slot / SLOTS;
        let since_last = Duration::from_nanos((since_first.as_nanos() % self.interval.as_nanos()) as u64);
        self.slots[slot as usize] = Some((now + (self.interval - since_last), vec![task]));
        true
    }

    /// The due time of the next occupied slot.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.slots.iter().flatten().map(|(due, _)| *due).min()
    }

    /// Removes the tasks that are due.
    pub(super) fn take_due(&mut self, now: Instant) -> impl Iterator<Item = T> {
        let due = self.slots.iter_mut().filter_map(move |slot| slot.take_if(|(due, _)| *due <= now));
        due.flat_map(|(_, tasks)| tasks)
    }

    /// Removes all tasks.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = T> {
        self.slots.iter_mut().filter_map(Option::take).flat_map(|(_, tasks)| tasks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(1);

    #[test]
    fn no_task_waits_longer_than_the_interval() {
        let (origin, mut rng) = (Instant::now(), fastrand::Rng::with_seed(1));
        let (mut schedule, mut now) = (FlushSchedule::new(INTERVAL, origin), origin);
        for _ in 0..10_000 {
            now += Duration::from_micros(rng.u64(..300_000));
            while let Some(next) = schedule.next_due().filter(|next| *next <= now) {
                let due: Vec<Instant> = schedule.take_due(next).collect();
                assert!(!due.is_empty() && due.iter().all(|since| *since < next && next - *since <= INTERVAL));
            }
            schedule.push(rng.u32(..), now, now);
        }
        assert!(schedule.take_all().count() > 0 && schedule.next_due().is_none());
    }

    #[test]
    fn busy_partitions_are_staggered_and_flushed_once_per_interval() {
        let origin = Instant::now();
        let mut schedule = FlushSchedule::new(INTERVAL, origin);
        let new_slots = (0..30).filter(|number| schedule.push(*number, *number, origin)).count();
        assert_eq!(new_slots, SLOTS as usize);
        let mut counts = [0; 30];
        for _ in 0..3 * SLOTS {
            let now = schedule.next_due().unwrap();
            let due: Vec<u32> = schedule.take_due(now).collect();
            assert_eq!(due.len(), 3);
            for number in due {
                counts[number as usize] += 1;
                schedule.push(number, number, now);
            }
        }
        assert_eq!((counts, schedule.next_due()), ([3; 30], Some(origin + 3 * INTERVAL + INTERVAL / SLOTS)));
    }
}
