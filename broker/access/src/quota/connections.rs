//! Enforces `max.connections` and `max.connections.per.ip`.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use config::BrokerConfig;
use dashmap::DashMap;

/// Open connection counts, in total and per IP address.
#[derive(Default)]
pub struct ConnectionLimiter {
    by_ip: Arc<DashMap<IpAddr, usize>>,
    total: Arc<AtomicUsize>,
}

/// A slot for one admitted connection, released on drop.
pub struct ConnectionSlot {
    by_ip: Arc<DashMap<IpAddr, usize>>,
    total: Arc<AtomicUsize>,
    ip: IpAddr,
}

impl ConnectionLimiter {
    /// The number of open connections.
    pub fn count(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Returns `None` if a connection limit has been reached.
    pub fn admit(&self, ip: IpAddr, config: &BrokerConfig) -> Option<ConnectionSlot> {
        if self.count() >= config.max_connections {
            return None;
        }
        let limit = config.max_connections_per_ip.limit_for(ip);
        if limit == 0 {
            // Reject before creating this IP's entry in `by_ip`, which would leak: entries are removed only when a
            // `ConnectionSlot` is dropped, and a rejected connection gets none.
            return None;
        }
        let mut count = self.by_ip.entry(ip).or_insert(0);
        if *count >= limit {
            return None;
        }
        *count += 1;
        self.total.fetch_add(1, Ordering::Relaxed);
        Some(ConnectionSlot { by_ip: Arc::clone(&self.by_ip), total: Arc::clone(&self.total), ip })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.total.fetch_sub(1, Ordering::Relaxed);
        if let Some(mut count) = self.by_ip.get_mut(&self.ip) {
            *count -= 1;
        }
        self.by_ip.remove_if(&self.ip, |_, count| *count == 0);
    }
}
