//! The log cleaner: one thread that repeatedly compacts the log with the highest dirty ratio.

use std::collections::BTreeSet;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use foundation::instruments::Counter;
use foundation::mutex::lock;
use storage::{StorageError, Throttler};
use tracing::{error, info};

use crate::{Partition, PartitionKey, Partitions};

/// The longest single sleep of the I/O throttle, and so the longest that it delays a log deletion or a shutdown.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Pauses shorter than this are not worth a wake-up.
const PAUSE_MIN: Duration = Duration::from_millis(2);

/// The lower bound on `log.cleaner.backoff.ms`.
const BACKOFF_MIN: Duration = Duration::from_millis(10);

/// Compaction metrics.
pub struct CleanerStats {
    pub passes: Counter,
    pub failures: Counter,
    pub before_bytes: Counter,
    pub after_bytes: Counter,
    pub busy_ms: Counter,
}

pub static CLEANER_STATS: CleanerStats = CleanerStats {
    passes: Counter::new(),
    failures: Counter::new(),
    before_bytes: Counter::new(),
    after_bytes: Counter::new(),
    busy_ms: Counter::new(),
};

/// A handle to the cleaner thread.
pub struct Cleaner {
    shared: Arc<CleanerState>,
    thread: JoinHandle<()>,
}

#[derive(Default)]
struct CleanerState {
    stopping: Mutex<bool>,
    changed: Condvar,
}

impl Cleaner {
    /// Starts the thread.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn start(partitions: Arc<Partitions>) -> std::io::Result<Cleaner> {
        let shared = Arc::<CleanerState>::default();
        let worker = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("cleaner".into()).spawn(move || worker.run(&partitions))?;
        Ok(Cleaner { shared, thread })
    }

    /// Stops the cleaner thread. A running compaction is aborted, and its completed work is kept.
    pub fn stop(self) {
        *lock(&self.shared.stopping) = true;
        self.shared.changed.notify_all();
        // The panic hook has already reported any panic.
        let _ = self.thread.join();
    }
}

impl CleanerState {
    fn run(&self, partitions: &Partitions) {
        let throttle = IoThrottle { shared: self, partitions, debt: Mutex::new(IoDebt::new(Instant::now())) };
        loop {
            let config = partitions.config().cleaner;
            // Logs to skip for the rest of this round.
            let mut skipped = BTreeSet::new();
            while config.enable && !self.is_stopping() {
                // With a wrong time, compaction could remove tombstones before consumers have read them.
                let Some(now_ms) = partitions.expiry_clock().now_ms() else { break };
                let Some(partition) = dirtiest_partition(partitions, &skipped, now_ms) else { break };
                match self.compact(&partition, now_ms, config.map_bytes, &throttle) {
                    Ok(true) => {}
                    Ok(false) => drop(skipped.insert(partition.key())),
                    Err(error) => {
                        // A damaged log is not due again until it is repaired.
                        partition.follow_up_findings();
                        skipped.insert(partition.key());
                        CLEANER_STATS.failures.add(1);
                        error!(%partition, %error, "log compaction failed; no records are lost; check the disk");
                    }
                }
            }
            if self.pause(config.backoff.max(BACKOFF_MIN)) {
                return;
            }
        }
    }

    /// Returns whether the log was compacted.
    fn compact(
        &self,
        partition: &Partition,
        now_ms: i64,
        map_bytes: usize,
        throttle: &IoThrottle<'_>,
    ) -> Result<bool, StorageError> {
        let started = Instant::now();
        let Some(stats) = partition.compact(now_ms, map_bytes, throttle)? else { return Ok(false) };
        let (keys, before_bytes, after_bytes) = (stats.keys, stats.before_bytes, stats.after_bytes);
        let ms = started.elapsed().as_millis() as u64;
        CLEANER_STATS.passes.add(1);
        CLEANER_STATS.before_bytes.add(before_bytes);
        CLEANER_STATS.after_bytes.add(after_bytes);
        CLEANER_STATS.busy_ms.add(ms);
        info!(%partition, keys, before_bytes, after_bytes, ms, "log compacted");
        Ok(true)
    }

    /// Sleeps, and returns true if the broker is stopping.
    fn pause(&self, duration: Duration) -> bool {
        let waited = self.changed.wait_timeout_while(lock(&self.stopping), duration, |stopping| !*stopping);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }

    fn is_stopping(&self) -> bool {
        *lock(&self.stopping)
    }
}

/// The partition with the highest dirty ratio.
fn dirtiest_partition(
    partitions: &Partitions,
    excluded: &BTreeSet<PartitionKey>,
    now_ms: i64,
) -> Option<Arc<Partition>> {
    let open = partitions.all().into_iter().filter(|partition| !excluded.contains(&partition.key()));
    let dirty = open.filter_map(|partition| Some((partition.log().compaction_backlog(now_ms)?, partition)));
    let image = partitions.image();
    dirty
        .filter(|(_, partition)| partition.may_compact(&image))
        .max_by_key(|(cleanable, _)| *cleanable)
        .map(|(_, partition)| partition)
}

/// Enforces the current value of `log.cleaner.io.max.bytes.per.second`.
struct IoThrottle<'a> {
    shared: &'a CleanerState,
    partitions: &'a Partitions,
    debt: Mutex<IoDebt>,
}

impl Throttler for IoThrottle<'_> {
    fn throttle(&self, bytes: u64, is_cancelled: &dyn Fn() -> bool) -> bool {
        let mut debt = lock(&self.debt);
        debt.bytes += bytes as f64;
        loop {
            // Reread the rate each time, so that raising it ends a long wait.
            let left = debt.remaining_wait(self.partitions.config().cleaner.bytes_per_second, Instant::now());
            // Skip a short pause. Its time stays owed and adds to the next pause.
            if left < PAUSE_MIN {
                return !self.shared.is_stopping();
            }
            if self.shared.pause(left.min(PAUSE_MAX)) || is_cancelled() {
                return false;
            }
        }
    }
}

/// Bytes of compaction I/O that are ahead of the rate limit. The cleaner sleeps until this debt is paid off.
struct IoDebt {
    bytes: f64,
    /// When the debt was last reduced.
    updated_at: Instant,
}

impl IoDebt {
    fn new(now: Instant) -> IoDebt {
        IoDebt { bytes: 0.0, updated_at: now }
    }

    /// Reduces the debt by the elapsed time and returns the remaining wait. Idle time earns no credit.
    fn remaining_wait(&mut self, bytes_per_second: f64, now: Instant) -> Duration {
        let paid = now.saturating_duration_since(self.updated_at).as_secs_f64() * bytes_per_second;
        self.updated_at = now;
        self.bytes = (self.bytes - paid).max(0.0);
        Duration::try_from_secs_f64(self.bytes / bytes_per_second).unwrap_or(Duration::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates `times` rounds of `work` and `bytes` of I/O on a virtual clock, and returns the total time.
    fn simulate_throttling(times: u64, bytes: u64, work: Duration, bytes_per_second: f64) -> Duration {
        let start = Instant::now();
        let mut now = start;
        let mut debt = IoDebt::new(now);
        for _ in 0..times {
            now += work;
            debt.bytes += bytes as f64;
            loop {
                let left = debt.remaining_wait(bytes_per_second, now);
                if left < PAUSE_MIN {
                    break;
                }
                now += left.min(PAUSE_MAX);
            }
        }
        now - start
    }

    #[test]
    fn throttled_io_matches_the_configured_rate() {
        let idle = Duration::ZERO;
        for (times, bytes, rate) in [(1_000, 1_000, 1e6), (10, 300_000, 1e6), (50_000, 100, 1e7), (3, 10, 1.0)] {
            let took = simulate_throttling(times, bytes, idle, rate).as_secs_f64();
            let least = (times * bytes) as f64 / rate;
            assert!(took >= least - 0.002 && took <= least + 0.001, "{times} times {bytes} at {rate} took {took} s");
        }
        assert_eq!(simulate_throttling(1_000, 1 << 20, idle, f64::MAX), idle, "no limit, no wait");
    }

    #[test]
    fn work_time_reduces_debt_but_idle_time_earns_no_credit() {
        let work = Duration::from_millis(10);
        // The rate limit requires 5 ms per batch and the work takes 10 ms, so there is no pause.
        assert_eq!(simulate_throttling(100, 5_000, work, 1e6), 100 * work);
        // The rate limit requires 20 ms per batch and the work takes 10 ms, so each batch pauses for 10 ms.
        let took = simulate_throttling(100, 20_000, work, 1e6).as_millis();
        assert!((1_998..=2_010).contains(&took), "{took}");

        let start = Instant::now();
        let mut debt = IoDebt::new(start);
        let later = start + Duration::from_secs(100);
        debt.remaining_wait(1e6, later);
        debt.bytes += 5e6;
        assert_eq!(debt.remaining_wait(1e6, later), Duration::from_secs(5));
    }

    #[test]
    fn raising_the_rate_ends_the_wait() {
        let start = Instant::now();
        let mut debt = IoDebt::new(start);
        debt.bytes += 1e6;
        assert_eq!(debt.remaining_wait(1.0, start), Duration::from_secs(1_000_000));
        assert_eq!(debt.remaining_wait(1e6, start), Duration::from_secs(1));
        assert_eq!(debt.remaining_wait(f64::MAX, start + Duration::from_millis(1)), Duration::ZERO);
    }
}
