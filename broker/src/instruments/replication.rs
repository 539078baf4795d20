//! What brokers copy from each other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use super::{Counter, Growth};

/// By the broker that is fetched from.
static FETCHERS: Mutex<BTreeMap<i32, Arc<FetcherTraffic>>> = Mutex::new(BTreeMap::new());

/// Bytes of batches that followers were answered with.
pub(crate) static REPLICATED_OUT_BYTES: Counter = Counter::new();

/// In-sync replicas that a leader wanted, and the controller did not grant.
pub(crate) static FAILED_ISR_UPDATES: Counter = Counter::new();
/// Damaged or lost replicas that were fetched again and have rejoined the ISR.
pub(crate) static REPAIRED_REPLICAS: Counter = Counter::new();

/// What was fetched from one broker, since the start.
#[derive(Debug, Default)]
pub(crate) struct FetcherTraffic {
    /// Fetches that were answered.
    pub(crate) requests: Counter,
    /// Bytes of batches.
    pub(crate) bytes: Counter,
    /// Of the requests, for whoever tells of it.
    pub(crate) growth: Growth<1>,
}

impl FetcherTraffic {
    /// From the broker `source`; found once by whoever fetches there.
    pub(crate) fn of(source: i32) -> Arc<FetcherTraffic> {
        Arc::clone(FETCHERS.lock().unwrap_or_else(PoisonError::into_inner).entry(source).or_default())
    }

    /// Of all brokers that anything was fetched from, ids ascending.
    pub(crate) fn all() -> BTreeMap<i32, Arc<FetcherTraffic>> {
        FETCHERS.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
