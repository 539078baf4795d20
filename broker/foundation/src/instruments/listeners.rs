//! Connection, traffic and authentication counters per listener.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};

use dashmap::DashMap;

use super::{Counter, RateWindow};

/// The maximum number of distinct client software name and version pairs per listener, as in Kafka. The rest are
/// counted as [`OTHERS`].
const SOFTWARE_MAX: usize = 100;
/// Longer client software names and versions are truncated.
const NAME_MAX_BYTES: usize = 64;
const OTHERS: &str = "others";

static LISTENERS: LazyLock<DashMap<String, Arc<ListenerTraffic>>> = LazyLock::new(|| DashMap::with_shard_amount(4));

/// The software name and version that a client reports.
pub(crate) type Software = (String, String);

/// Authentication outcomes since startup. As in Kafka, TLS handshakes count as authentications.
#[derive(Debug, Default)]
pub struct AuthnCounts {
    pub succeeded: Counter,
    pub failed: Counter,
    /// Successful authentications by clients too old to support re-authentication.
    pub succeeded_without_reauth: Counter,
    /// Successful re-authentications.
    pub reauth_succeeded: Counter,
    pub reauth_failed: Counter,
    /// Connections closed because their session expired.
    pub expired: Counter,
}

/// The counters of one listener since startup.
#[derive(Debug, Default)]
pub struct ListenerTraffic {
    pub opened: Counter,
    pub closed: Counter,
    /// Requests that receive a response.
    pub requests: Counter,
    pub incoming_bytes: Counter,
    pub outgoing_bytes: Counter,
    pub authn: AuthnCounts,
    /// The counter snapshots from which the metrics exporter computes rates.
    pub rate_window: RateWindow<9>,
    /// Open connections by client software.
    software: Mutex<BTreeMap<Software, u64>>,
}

impl ListenerTraffic {
    /// Returns the counters of the listener `name`. Each connection looks them up once and caches them.
    pub fn for_listener(name: &str) -> Arc<ListenerTraffic> {
        if let Some(existing) = LISTENERS.get(name) {
            return Arc::clone(&existing);
        }
        Arc::clone(&LISTENERS.entry(name.to_owned()).or_default())
    }

    /// Returns the number of open connections by client software.
    pub fn software(&self) -> BTreeMap<Software, u64> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Software, u64>> {
        self.software.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Guard that counts a connection as open until dropped.
#[derive(Debug)]
pub struct OpenConnectionGuard {
    listener: Arc<ListenerTraffic>,
    /// The client's software name and version, as counted in the listener's statistics. Kept to decrement that count on
    /// drop.
    software: OnceLock<Software>,
}

impl OpenConnectionGuard {
    /// Counts a new connection on `listener`.
    pub fn new(listener: &str) -> OpenConnectionGuard {
        let listener = ListenerTraffic::for_listener(listener);
        listener.opened.add(1);
        OpenConnectionGuard { listener, software: OnceLock::new() }
    }

    pub fn listener(&self) -> &Arc<ListenerTraffic> {
        &self.listener
    }

    /// Records the client's software name and version. Only the first call has an effect.
    pub fn set_software(&self, name: &str, version: &str) {
        let truncate = |text: &str| text[..text.floor_char_boundary(NAME_MAX_BYTES)].to_owned();
        self.software.get_or_init(|| {
            let mut counts = self.listener.lock();
            let mut software = (truncate(name), truncate(version));
            if counts.len() >= SOFTWARE_MAX && !counts.contains_key(&software) {
                software = (OTHERS.to_owned(), OTHERS.to_owned());
            }
            *counts.entry(software.clone()).or_default() += 1;
            software
        });
    }
}

impl Drop for OpenConnectionGuard {
    fn drop(&mut self) {
        self.listener.closed.add(1);
        let Some(software) = self.software.get() else { return };
        let mut counts = self.listener.lock();
        if let Some(count) = counts.get_mut(software) {
            *count -= 1;
            if *count == 0 {
                counts.remove(software);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_software_counts_track_open_connections_and_are_bounded() {
        let connect = |version: usize| {
            let connection = OpenConnectionGuard::new("BOUNDED");
            connection.set_software("client", &version.to_string());
            connection.set_software("another", "ignored");
            connection
        };
        let counts = || ListenerTraffic::for_listener("BOUNDED").software();
        let count = |name: &str, version: &str| counts().get(&(name.to_owned(), version.to_owned())).copied();
        let twice = (connect(0), connect(0));
        assert_eq!((count("client", "0"), counts().len()), (Some(2), 1));
        let many: Vec<_> = (0..1000).map(connect).collect();
        assert_eq!(counts().len(), SOFTWARE_MAX + 1);
        assert_eq!((count("client", "0"), count(OTHERS, OTHERS)), (Some(3), Some(900)));
        drop((twice, many));
        let traffic = ListenerTraffic::for_listener("BOUNDED");
        assert!(traffic.software().is_empty());
        assert_eq!((traffic.opened.get(), traffic.closed.get()), (1002, 1002));
    }
}
