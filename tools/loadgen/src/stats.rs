//! Collects statistics from many connections concurrently.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hdrhistogram::Histogram;

use crate::clock::Clock;
use crate::schedule::DueBatch;

/// The number of counter shards: enough to avoid lock contention, without a histogram for each of up to 10,000
/// connections.
const SHARDS: usize = 16;
/// Latencies are recorded in microseconds, with three significant digits.
const SIGNIFICANT_DIGITS: u8 = 3;
const NANOS_PER_MICRO: u64 = 1000;

/// The statistics of the producers or of the consumers.
pub(crate) struct StatsCollector {
    clock: Arc<Clock>,
    shards: Vec<Mutex<Shard>>,
    /// The running totals of records and bytes, including the warm-up.
    records: AtomicU64,
    bytes: AtomicU64,
}

#[derive(Default)]
struct Shard {
    warmup: Counts,
    measured: Counts,
}

/// The statistics of one period of a run, such as the warm-up or the measured part.
pub(crate) struct Counts {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    pub(crate) requests: u64,
    /// The number of failed records or fetches, by reason.
    pub(crate) errors: BTreeMap<String, u64>,
    /// The number of records resent to a new leader. Each is also counted in `records` or `errors` once it succeeds or
    /// fails.
    pub(crate) retried: u64,
    /// For producers, the time from a record's scheduled send time to its acknowledgement. For consumers, the fetch
    /// round-trip time.
    pub(crate) latency: Histogram<u64>,
    /// The time from a record's scheduled send time until it was consumed.
    pub(crate) end_to_end: Histogram<u64>,
    /// When the last counted produce or fetch completed. It marks the end of the period for computing rates.
    pub(crate) last_ns: u64,
}

impl Default for Counts {
    fn default() -> Counts {
        let empty = || Histogram::new(SIGNIFICANT_DIGITS).expect("three significant digits are supported");
        Counts {
            records: 0,
            bytes: 0,
            requests: 0,
            errors: BTreeMap::new(),
            retried: 0,
            latency: empty(),
            end_to_end: empty(),
            last_ns: 0,
        }
    }
}

impl Counts {
    pub(crate) fn error_count(&self) -> u64 {
        self.errors.values().sum()
    }

    pub(crate) fn add(&mut self, other: &Counts) {
        self.records += other.records;
        self.bytes += other.bytes;
        self.requests += other.requests;
        self.retried += other.retried;
        self.last_ns = self.last_ns.max(other.last_ns);
        for (reason, count) in &other.errors {
            *self.errors.entry(reason.clone()).or_default() += count;
        }
        // Merging cannot fail, because the histograms resize themselves to fit any value.
        let _ = self.latency.add(&other.latency);
        let _ = self.end_to_end.add(&other.end_to_end);
    }
}

impl StatsCollector {
    pub(crate) fn new(clock: &Arc<Clock>) -> Arc<StatsCollector> {
        let shards = (0..SHARDS).map(|_| Mutex::default()).collect();
        Arc::new(StatsCollector {
            clock: Arc::clone(clock),
            shards,
            records: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        })
    }

    /// Returns the handle with which connection `number` records its statistics.
    pub(crate) fn meter(self: &Arc<StatsCollector>, number: usize) -> Meter {
        Meter { stats: Arc::clone(self), shard: number % SHARDS }
    }

    /// Returns the total number of records so far.
    pub(crate) fn records(&self) -> u64 {
        self.records.load(Ordering::Relaxed)
    }

    /// Returns the total number of bytes so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Takes the warm-up and measured counts accumulated since the last call.
    pub(crate) fn drain(&self) -> (Counts, Counts) {
        let (mut warmup, mut measured) = (Counts::default(), Counts::default());
        for shard in &self.shards {
            let taken = std::mem::take(&mut *lock(shard));
            warmup.add(&taken.warmup);
            measured.add(&taken.measured);
        }
        (warmup, measured)
    }
}

fn lock(shard: &Mutex<Shard>) -> MutexGuard<'_, Shard> {
    shard.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The result of a fetch.
#[derive(Clone, Copy)]
pub(crate) struct FetchSample<'a> {
    /// When the request was sent, if known.
    pub(crate) sent_at: Option<u64>,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    /// The scheduled send times of those records whose value carries one.
    pub(crate) due_times: &'a [u64],
}

/// A connection's handle for recording statistics.
#[derive(Clone)]
pub(crate) struct Meter {
    stats: Arc<StatsCollector>,
    shard: usize,
}

impl Meter {
    /// Counts a batch that was produced successfully.
    pub(crate) fn record_produced(&self, due: &DueBatch, bytes: u64, now: u64) {
        self.add_total(u64::from(due.count), bytes);
        self.with_counts(due.is_measured, |counts| {
            counts.records += u64::from(due.count);
            counts.bytes += bytes;
            counts.requests += 1;
            counts.last_ns = counts.last_ns.max(now);
            if due.step_ns == 0.0 {
                let _ = counts.latency.record_n(micros_between(due.first_ns, now), u64::from(due.count));
            } else {
                for time in due.times() {
                    let _ = counts.latency.record(micros_between(time, now));
                }
            }
        });
    }

    /// Counts a batch that failed.
    pub(crate) fn record_failed(&self, due: &DueBatch, reason: &str, now: u64) {
        self.with_counts(due.is_measured, |counts| {
            counts.requests += 1;
            counts.last_ns = counts.last_ns.max(now);
            *counts.errors.entry(reason.to_owned()).or_default() += u64::from(due.count);
        });
    }

    /// Counts a batch that is resent because of a leader change.
    pub(crate) fn record_retried(&self, due: &DueBatch) {
        self.with_counts(due.is_measured, |counts| counts.retried += u64::from(due.count));
    }

    /// Counts a fetch. A record that carries its scheduled send time counts toward the results if that time is after
    /// the warm-up. Any other record counts if it arrives after the warm-up.
    pub(crate) fn record_fetch(&self, fetch: &FetchSample<'_>, now: u64) {
        let FetchSample { sent_at, records, bytes, due_times } = *fetch;
        self.add_total(records, bytes);
        let clock = &self.stats.clock;
        let is_past_warmup = clock.is_measured(now);
        let counted = match due_times {
            [] if is_past_warmup => records,
            [] => 0,
            due_times => due_times.iter().filter(|time| clock.is_measured(**time)).count() as u64,
        };
        let counted_bytes =
            (u128::from(bytes) * u128::from(counted)).checked_div(u128::from(records)).unwrap_or(0) as u64;
        let mut shard = lock(&self.stats.shards[self.shard]);
        let Shard { warmup, measured } = &mut *shard;
        warmup.records += records - counted;
        warmup.bytes += bytes - counted_bytes;
        measured.records += counted;
        measured.bytes += counted_bytes;
        if counted > 0 {
            measured.last_ns = measured.last_ns.max(now);
        }
        for time in due_times.iter().filter(|time| clock.is_measured(**time)) {
            let _ = measured.end_to_end.record(micros_between(*time, now));
        }
        let request_counts = if is_past_warmup { measured } else { warmup };
        request_counts.requests += 1;
        if let Some(sent_at) = sent_at {
            let _ = request_counts.latency.record(micros_between(sent_at, now));
        }
    }

    /// Counts a failed fetch or a partition error in a fetch.
    pub(crate) fn record_fetch_error(&self, reason: &str, now: u64) {
        self.with_counts(self.stats.clock.is_measured(now), |counts| {
            *counts.errors.entry(reason.to_owned()).or_default() += 1
        });
    }

    fn add_total(&self, records: u64, bytes: u64) {
        self.stats.records.fetch_add(records, Ordering::Relaxed);
        self.stats.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn with_counts(&self, is_measured: bool, work: impl FnOnce(&mut Counts)) {
        let mut shard = lock(&self.stats.shards[self.shard]);
        work(if is_measured { &mut shard.measured } else { &mut shard.warmup });
    }
}

fn micros_between(from: u64, to: u64) -> u64 {
    to.saturating_sub(from) / NANOS_PER_MICRO
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_and_warm_up_records_are_not_measured() {
        let clock = Arc::new(Clock::new());
        let stats = StatsCollector::new(&clock);
        let meter = stats.meter(17);
        let due = |is_measured| DueBatch { first_ns: 0, step_ns: 1e6, count: 3, is_measured };
        meter.record_produced(&due(false), 30, 5_000_000);
        meter.record_produced(&due(true), 30, 5_000_000);
        meter.record_failed(&due(true), "MESSAGE_TOO_LARGE", 6_000_000);
        let (warmup, measured) = stats.drain();
        assert_eq!((warmup.records, measured.records, measured.requests), (3, 3, 2));
        assert_eq!((measured.error_count(), measured.errors["MESSAGE_TOO_LARGE"]), (3, 3));
        // The records were due at 0, 1 and 2 ms, and written at 5 ms.
        assert_eq!((measured.latency.min(), measured.latency.max(), measured.latency.len()), (3000, 5003, 3));
        assert_eq!((stats.records(), stats.bytes(), stats.drain().1.records), (6, 60, 0));
    }
}
