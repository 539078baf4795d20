//! Metric primitives: plain atomics that cost one relaxed addition on the hot path. `broker/metrics/` exports them.

mod api;
mod client_latency;
mod ewma;
mod histogram;
mod listeners;
mod rate_window;
mod replication;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

pub use api::ApiStats;
pub use client_latency::{ClientLatency, client_mean_latencies_ms, rotate_client_windows};
pub use ewma::EwmaRate;
pub use histogram::{Histogram, HistogramSnapshot};
pub use listeners::{AuthnCounts, ListenerTraffic, OpenConnectionGuard};
pub use rate_window::{CounterDeltas, RateWindow};
pub use replication::{FAILED_ISR_UPDATES, FetcherTraffic, REPAIRED_REPLICAS, REPLICATED_OUT_BYTES};

fn load(atomic: &AtomicU64) -> u64 {
    atomic.load(Ordering::Relaxed)
}

/// A monotonically increasing counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub const fn new() -> Counter {
        Counter(AtomicU64::new(0))
    }

    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A value that can increase and decrease.
#[derive(Debug, Default)]
pub struct Gauge(AtomicI64);

impl Gauge {
    pub const fn new() -> Gauge {
        Gauge(AtomicI64::new(0))
    }

    pub fn add(&self, count: i64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub fn set(&self, value: i64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}
