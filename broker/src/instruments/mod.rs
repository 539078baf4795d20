//! Metric primitives: plain atomics that cost one relaxed addition on the hot path. `metrics/` exports them.

mod api;
mod clients;
mod fading;
mod growth;
mod histogram;
mod listeners;
mod replication;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

pub(crate) use api::ApiStats;
pub(crate) use clients::{ClientLatency, client_means_ms, turn_clients};
pub(crate) use fading::FadingRate;
pub(crate) use growth::{Grown, Growth};
pub(crate) use histogram::{Counts, Histogram};
pub(crate) use listeners::{Connected, ListenerTraffic, LoginCounts};
pub(crate) use replication::{FAILED_ISR_UPDATES, FetcherTraffic, REPAIRED_REPLICAS, REPLICATED_OUT_BYTES};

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
