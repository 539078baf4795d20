//! Produce latency by client ID: the broker-side counterpart of the producer's own latency metric.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use dashmap::DashMap;
use ordered::OrderBy;

use super::load;

/// Maximum number of distinct client IDs; the rest are counted as [`OTHERS`].
const CLIENTS_MAX: usize = 256;
/// Longer client IDs are truncated to keep labels short.
const ID_MAX_BYTES: usize = 128;
const OTHERS: &str = "(others)";

static CLIENTS: LazyLock<DashMap<String, Arc<ClientLatency>>> = LazyLock::new(|| DashMap::with_shard_amount(4));

/// Produce latency of one client ID.
#[derive(Debug, Default)]
pub struct ClientLatency {
    count: AtomicU64,
    sum_us: AtomicU64,
    /// The request count and latency sum at the last two calls of `rotate_client_windows`, oldest first. The recent
    /// mean is computed from the growth since then.
    count_before: [AtomicU64; 2],
    sum_us_before: [AtomicU64; 2],
}

impl ClientLatency {
    /// Returns the entry for `client_id`. Each connection looks it up once and caches it.
    pub fn for_client(client_id: &str) -> Arc<ClientLatency> {
        let end = client_id.floor_char_boundary(ID_MAX_BYTES);
        let id = &client_id[..end];
        if let Some(existing) = CLIENTS.get(id) {
            return Arc::clone(&existing);
        }
        let id = if CLIENTS.len() < CLIENTS_MAX { id } else { OTHERS };
        Arc::clone(&CLIENTS.entry(id.to_owned()).or_default())
    }

    /// Records the latency of a completed request.
    pub fn record(&self, total: Duration) {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(total.as_micros() as u64, Ordering::Relaxed);
    }

    /// The mean latency in milliseconds over the sliding metrics window, or NaN if there were no requests.
    fn mean_ms(&self) -> f64 {
        let since = |now: &AtomicU64, then: &AtomicU64| load(now).saturating_sub(load(then)) as f64;
        let (count, sum_us) = (since(&self.count, &self.count_before[0]), since(&self.sum_us, &self.sum_us_before[0]));
        if count == 0.0 { f64::NAN } else { sum_us / count / 1e3 }
    }

    fn rotate_window(&self) {
        for (now, before) in [(&self.count, &self.count_before), (&self.sum_us, &self.sum_us_before)] {
            before[0].store(load(&before[1]), Ordering::Relaxed);
            before[1].store(load(now), Ordering::Relaxed);
        }
    }

    fn is_idle(&self) -> bool {
        load(&self.count) == load(&self.count_before[0])
    }
}

/// Advances every client's sliding metrics window and removes idle clients that have no connection.
pub fn rotate_client_windows() {
    CLIENTS.iter().for_each(|client| client.rotate_window());
    // Remove idle clients that no connection refers to. A reference count of 1 means that only this map holds the
    // entry.
    CLIENTS.retain(|_, client| Arc::strong_count(client) > 1 || !client.is_idle());
}

/// Returns the mean produce latency in milliseconds of each client ID, sorted by ID.
pub fn client_mean_latencies_ms() -> Vec<(String, f64)> {
    let mut means: Vec<_> = CLIENTS.iter().map(|client| (client.key().clone(), client.mean_ms())).collect();
    means.order_by(|a, b| a.0.cmp(&b.0));
    means
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mean_covers_only_the_window() {
        let client = ClientLatency::default();
        assert!(client.mean_ms().is_nan());
        client.record(Duration::from_millis(10));
        client.rotate_window();
        client.record(Duration::from_millis(30));
        assert_eq!(client.mean_ms(), 20.0);
        client.rotate_window();
        assert_eq!(client.mean_ms(), 30.0);
        client.rotate_window();
        assert!(client.mean_ms().is_nan() && client.is_idle());
    }
}
