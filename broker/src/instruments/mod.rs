//! Metric primitives: plain atomics that cost one relaxed addition on the hot path. `metrics/` exports them.

mod api;
mod client_latency;
mod ewma;
mod histogram;
mod listeners;
mod rate_window;
mod replication;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

pub(crate) use api::ApiStats;
pub(crate) use client_latency::{ClientLatency, client_mean_latencies_ms, rotate_client_windows};
pub(crate) use ewma::EwmaRate;
pub(crate) use histogram::{Histogram, HistogramSnapshot};
pub(crate) use listeners::{AuthnCounts, ListenerTraffic, OpenConnectionGuard};
pub(crate) use rate_window::{CounterDeltas, RateWindow};
pub(crate) use replication::{FAILED_ISR_UPDATES, FetcherTraffic, REPAIRED_REPLICAS, REPLICATED_OUT_BYTES};

fn load(atomic: &AtomicU64) -> u64 {
    atomic.load(Ordering::Relaxed)
}

/// A monotonically increasing counter.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) const fn new() -> Counter {
        Counter(AtomicU64::new(0))
    }

    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A value that can increase and decrease.
#[derive(Debug, Default)]
pub(crate) struct Gauge(AtomicI64);

impl Gauge {
    pub(crate) const fn new() -> Gauge {
        Gauge(AtomicI64::new(0))
    }

    pub(crate) fn add(&self, count: i64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn set(&self, value: i64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}
