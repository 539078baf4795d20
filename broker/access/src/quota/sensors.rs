//! Recent usage per quota entity. The table is bounded and evicts the least recently used entry.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::hash::Hash;

use config::SampleWindows;

use super::window::{Rate, TokenBucket};

/// The maximum number of sensors (usage records of one quota entity each) per quota type.
const SENSORS_MAX: usize = 10_000;
/// A sensor expires after this idle time, as in Kafka.
const EXPIRY_MS: u64 = 3_600_000;
/// The windows over which throttle times are averaged: two samples of 30 s, as in Kafka.
const DELAY_WINDOWS: SampleWindows = SampleWindows { samples: 2, window_ms: 30_000 };

/// The usage of one quota entity.
pub(super) struct Sensor {
    pub(super) rate: Rate,
    pub(super) bucket: Option<TokenBucket>,
    /// The quota limit that this entity's usage was last checked against.
    pub(super) limit: f64,
    delays: Rate,
    last_used_ms: u64,
}

impl Sensor {
    /// Records a throttle time.
    pub(super) fn record_throttle(&mut self, delay_ms: i32, now_ms: u64) {
        self.delays.record(DELAY_WINDOWS, f64::from(delay_ms), now_ms);
    }

    /// The mean throttle time.
    pub(super) fn mean_delay_ms(&mut self, now_ms: u64) -> f64 {
        self.delays.mean(DELAY_WINDOWS, now_ms)
    }
}

/// The sensors of one quota type.
pub(super) struct Sensors<K> {
    by_key: HashMap<K, Sensor>,
    /// A min-heap with one entry per key, ordered by a possibly stale last-use time. Entries are refreshed lazily
    /// during eviction, so using an existing sensor needs no heap update.
    by_use: BinaryHeap<Reverse<(u64, K)>>,
    max: usize,
}

impl<K: Ord> Default for Sensors<K> {
    fn default() -> Sensors<K> {
        Sensors { by_key: HashMap::new(), by_use: BinaryHeap::new(), max: SENSORS_MAX }
    }
}

impl<K: Hash + Ord + Clone> Sensors<K> {
    /// Lowers the maximum number of sensors.
    pub(super) fn set_max(&mut self, max: usize) {
        self.max = self.max.min(max.max(1));
    }

    /// Returns the sensor of `key`, creating it if needed, and marks it as used.
    pub(super) fn get_or_create(&mut self, key: K, now_ms: u64) -> &mut Sensor {
        if !self.by_key.contains_key(&key) {
            self.evict_if_full();
            self.by_use.push(Reverse((now_ms, key.clone())));
        }
        let new = || Sensor {
            rate: Rate::default(),
            bucket: None,
            limit: f64::MAX,
            delays: Rate::default(),
            last_used_ms: now_ms,
        };
        let sensor = self.by_key.entry(key).or_insert_with(new);
        sensor.last_used_ms = now_ms;
        sensor
    }

    /// Evicts the least recently used sensor if the table is full, and returns the number of heap entries examined. An
    /// entry is examined only if it is evicted or its sensor was used since its last examination, so the cost is
    /// amortized over the uses.
    fn evict_if_full(&mut self) -> usize {
        let mut examined = 0;
        while self.by_key.len() >= self.max
            && let Some(Reverse((heap_ms, key))) = self.by_use.pop()
        {
            examined += 1;
            match self.by_key.get(&key).map(|sensor| sensor.last_used_ms) {
                Some(last_used_ms) if last_used_ms > heap_ms => self.by_use.push(Reverse((last_used_ms, key))),
                _ => drop(self.by_key.remove(&key)),
            }
        }
        examined
    }

    /// Returns the sensor of `key` without marking it as used.
    pub(super) fn peek(&mut self, key: &K) -> Option<&mut Sensor> {
        self.by_key.get_mut(key)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut Sensor)> {
        self.by_key.iter_mut()
    }

    pub(super) fn expire(&mut self, now_ms: u64) {
        self.by_key.retain(|_, sensor| now_ms.saturating_sub(sensor.last_used_ms) < EXPIRY_MS);
        self.by_use.retain(|Reverse((_, key))| self.by_key.contains_key(key));
        if self.by_key.is_empty() {
            self.by_key.shrink_to_fit();
            self.by_use.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_sensor_is_evicted_and_idle_sensors_expire() {
        let mut sensors = Sensors { max: 3, ..Sensors::default() };
        for (now_ms, key) in [(0, "a"), (1, "b"), (2, "c"), (3, "a"), (4, "d")] {
            sensors.get_or_create(key, now_ms);
        }
        let keys = |sensors: &mut Sensors<&'static str>| {
            let mut keys: Vec<_> = sensors.iter_mut().map(|(key, _)| *key).collect();
            keys.sort_unstable();
            keys
        };
        assert_eq!(keys(&mut sensors), ["a", "c", "d"]);
        sensors.expire(2 + EXPIRY_MS);
        assert_eq!(keys(&mut sensors), ["a", "d"]);
        sensors.expire(4 + EXPIRY_MS);
        assert!(keys(&mut sensors).is_empty());
        assert!(sensors.by_use.is_empty());
    }

    #[test]
    fn eviction_cost_is_amortized_over_uses() {
        let mut sensors = Sensors::default();
        let max = sensors.max;
        for key in 0..max {
            sensors.get_or_create(key, key as u64);
        }
        // Three of every four keys are used again, oldest first; the rest stay idle.
        let (mut now_ms, mut uses) = (max as u64, 0);
        for key in (0..max).filter(|key| key % 4 != 3) {
            sensors.get_or_create(key, now_ms);
            (now_ms, uses) = (now_ms + 1, uses + 1);
        }
        let (mut examined, mut evicted) = (0, 0);
        for new in max..max + max / 4 {
            examined += sensors.evict_if_full();
            sensors.get_or_create(new, now_ms);
            (now_ms, evicted) = (now_ms + 1, evicted + 1);
            assert_eq!((sensors.by_key.len(), sensors.by_use.len()), (max, max));
        }
        assert!(examined <= uses + evicted, "{examined} entries examined for {uses} uses and {evicted} evictions");
        assert!((0..max).all(|key| sensors.by_key.contains_key(&key) == (key % 4 != 3)), "idle sensors were evicted");
    }
}
