//! The results of a run.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::stats::Counts;

const MICROS_PER_MS: f64 = 1000.0;

/// The results of a run. The warm-up is excluded unless stated otherwise.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    /// The producers' results. Latency is from a record's scheduled send time to its acknowledgement.
    pub produced: Option<ClientSummary>,
    /// The consumers' results. Latency is per fetch, including the time that the broker waits for data.
    pub consumed: Option<ClientSummary>,
    /// The latency from a record's scheduled send time until a consumer received it.
    pub end_to_end: Option<Latency>,
    /// The number of records whose scheduled send time passed but that were not sent before the run ended. If this is
    /// not 0, the target rate was missed and the reported latencies are too low.
    pub unsent: u64,
    /// The highest rate that the producers and consumers sustained, in records per second, if the run searched for it.
    pub sustainable_rate: Option<f64>,
    /// The acknowledged records that were never consumed, counted once per group and including the warm-up.
    pub missing: u64,
    /// Whether the run was stopped early.
    pub interrupted: bool,
    /// The CPU time that this process used, including the warm-up. That time was not available to a broker on the same
    /// machine.
    pub client_cpu_seconds: f64,
}

/// The results of the producers or of the consumers.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ClientSummary {
    /// The time from the end of the warm-up to the last response.
    pub seconds: f64,
    /// The number of records acknowledged or consumed.
    pub records: u64,
    /// Like `records`, but including the warm-up.
    pub records_with_warmup: u64,
    /// Key and value bytes for producers and group members; whole batch bytes for manually assigned consumers.
    pub bytes: u64,
    /// The number of requests, including those that failed.
    pub requests: u64,
    /// The record throughput.
    pub records_per_second: f64,
    /// The byte throughput, in units of 1,000,000 bytes.
    pub megabytes_per_second: f64,
    /// The request rate.
    pub requests_per_second: f64,
    /// The number of failed records or fetches by error name, including the warm-up.
    pub errors: BTreeMap<String, u64>,
    /// The records resent after a leader change, including the warm-up. They are not errors, but their latency
    /// includes the retry.
    #[serde(rename = "moved")]
    pub retried: u64,
    /// The produce or fetch latency.
    pub latency: Latency,
}

/// A latency distribution, in milliseconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Latency {
    /// The number of samples.
    pub count: u64,
    /// The arithmetic mean.
    pub mean: f64,
    /// The median.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p99_9: f64,
    /// The maximum.
    pub max: f64,
}

/// The producers' or consumers' performance in the last reporting interval.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct IntervalStats {
    /// Records per second.
    pub records: f64,
    /// Megabytes (1,000,000 bytes) per second.
    pub megabytes: f64,
    /// The 99th percentile latency in milliseconds: end-to-end if that was measured, or else of the produce or fetch
    /// requests.
    pub p99: f64,
    /// The number of errors since the start of the run.
    pub errors: u64,
}

impl ClientSummary {
    pub(crate) fn from_counts(counts: &Counts, warmup: &Counts, measure_from: u64) -> ClientSummary {
        let seconds = (counts.last_ns.saturating_sub(measure_from)) as f64 / 1e9;
        let per_second = |amount: f64| if seconds > 0.0 { amount / seconds } else { 0.0 };
        let mut errors = counts.errors.clone();
        for (reason, count) in &warmup.errors {
            *errors.entry(reason.clone()).or_default() += count;
        }
        ClientSummary {
            seconds,
            records: counts.records,
            records_with_warmup: counts.records + warmup.records,
            bytes: counts.bytes,
            requests: counts.requests,
            records_per_second: per_second(counts.records as f64),
            megabytes_per_second: per_second(counts.bytes as f64 / 1e6),
            requests_per_second: per_second(counts.requests as f64),
            errors,
            retried: counts.retried + warmup.retried,
            latency: Latency::from_histogram(&counts.latency),
        }
    }

    /// Returns the total number of errors.
    pub fn error_count(&self) -> u64 {
        self.errors.values().sum()
    }
}

impl Latency {
    pub(crate) fn from_histogram(histogram: &Histogram<u64>) -> Latency {
        let at = |quantile| histogram.value_at_quantile(quantile) as f64 / MICROS_PER_MS;
        Latency {
            count: histogram.len(),
            mean: histogram.mean() / MICROS_PER_MS,
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p99_9: at(0.999),
            max: histogram.max() as f64 / MICROS_PER_MS,
        }
    }
}

impl IntervalStats {
    pub(crate) fn from_counts(counts: &Counts, seconds: f64, errors: u64) -> IntervalStats {
        let histogram = if counts.end_to_end.is_empty() { &counts.latency } else { &counts.end_to_end };
        IntervalStats {
            records: counts.records as f64 / seconds,
            megabytes: counts.bytes as f64 / 1e6 / seconds,
            p99: histogram.value_at_quantile(0.99) as f64 / MICROS_PER_MS,
            errors,
        }
    }
}
