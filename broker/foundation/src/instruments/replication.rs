//! Replication counters.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use super::{Counter, RateWindow};

/// Replica fetch counters, keyed by the ID of the broker that is fetched from.
static FETCHERS: Mutex<BTreeMap<i32, Arc<FetcherTraffic>>> = Mutex::new(BTreeMap::new());

/// Record batch bytes sent to followers.
pub static REPLICATED_OUT_BYTES: Counter = Counter::new();

/// ISR changes that a leader proposed and the controller rejected.
pub static FAILED_ISR_UPDATES: Counter = Counter::new();
/// Damaged or lost replicas that were fetched again and have rejoined the ISR.
pub static REPAIRED_REPLICAS: Counter = Counter::new();

/// Replica fetch traffic from one source broker since startup.
#[derive(Debug, Default)]
pub struct FetcherTraffic {
    /// Fetch requests that received a response.
    pub requests: Counter,
    /// Record batch bytes received.
    pub bytes: Counter,
    /// The counter snapshots from which the metrics exporter computes the request rate.
    pub rate_window: RateWindow<1>,
}

impl FetcherTraffic {
    /// Returns the counters for broker `source`. Each fetcher looks them up once.
    pub fn for_source(source: i32) -> Arc<FetcherTraffic> {
        Arc::clone(FETCHERS.lock().unwrap_or_else(PoisonError::into_inner).entry(source).or_default())
    }

    /// Returns the counters of every source broker, by ascending ID.
    pub fn all() -> BTreeMap<i32, Arc<FetcherTraffic>> {
        FETCHERS.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
