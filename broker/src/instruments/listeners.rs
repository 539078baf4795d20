//! Connection, traffic and authentication counters per listener.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};

use dashmap::DashMap;

use super::{Counter, Growth};

/// Maximum number of distinct client software entries per listener, as in Kafka; the rest are counted as [`OTHERS`].
const SOFTWARE_MAX: usize = 100;
/// Longer names and versions are truncated.
const NAME_MAX_BYTES: usize = 64;
const OTHERS: &str = "others";

static LISTENERS: LazyLock<DashMap<String, Arc<ListenerTraffic>>> = LazyLock::new(|| DashMap::with_shard_amount(4));

/// The software name and version that a client reports.
pub(crate) type Software = (String, String);

/// Authentication outcomes since startup. As in Kafka, TLS handshakes count as authentications.
#[derive(Debug, Default)]
pub(crate) struct LoginCounts {
    pub(crate) succeeded: Counter,
    pub(crate) failed: Counter,
    /// Successful authentications by clients too old to support re-authentication.
    pub(crate) without_renewal: Counter,
    /// Successful re-authentications.
    pub(crate) renewed: Counter,
    pub(crate) not_renewed: Counter,
    /// Connections closed because their session expired.
    pub(crate) expired: Counter,
}

/// The counters of one listener since startup.
#[derive(Debug, Default)]
pub(crate) struct ListenerTraffic {
    pub(crate) opened: Counter,
    pub(crate) closed: Counter,
    /// Requests that receive a response.
    pub(crate) requests: Counter,
    pub(crate) incoming_bytes: Counter,
    pub(crate) outgoing_bytes: Counter,
    pub(crate) logins: LoginCounts,
    /// Rate state for the metrics exporter.
    pub(crate) growth: Growth<9>,
    /// Open connections by client software.
    software: Mutex<BTreeMap<Software, u64>>,
}

impl ListenerTraffic {
    /// Returns the counters of the listener `name`. Each connection looks them up once and caches them.
    pub(crate) fn of(name: &str) -> Arc<ListenerTraffic> {
        if let Some(known) = LISTENERS.get(name) {
            return Arc::clone(&known);
        }
        Arc::clone(&LISTENERS.entry(name.to_owned()).or_default())
    }

    /// Returns the number of open connections by client software.
    pub(crate) fn software(&self) -> BTreeMap<Software, u64> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Software, u64>> {
        self.software.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Guard that counts a connection as open until dropped.
#[derive(Debug)]
pub(crate) struct Connected {
    listener: Arc<ListenerTraffic>,
    /// The software entry under which this connection is counted.
    software: OnceLock<Software>,
}

impl Connected {
    /// Counts a new connection on `listener`.
    pub(crate) fn to(listener: &str) -> Connected {
        let listener = ListenerTraffic::of(listener);
        listener.opened.add(1);
        Connected { listener, software: OnceLock::new() }
    }

    pub(crate) fn listener(&self) -> &Arc<ListenerTraffic> {
        &self.listener
    }

    /// Records the client's software name and version. Only the first call has an effect.
    pub(crate) fn comes_from(&self, name: &str, version: &str) {
        let cut = |text: &str| text[..text.floor_char_boundary(NAME_MAX_BYTES)].to_owned();
        self.software.get_or_init(|| {
            let mut counts = self.listener.lock();
            let mut software = (cut(name), cut(version));
            if counts.len() >= SOFTWARE_MAX && !counts.contains_key(&software) {
                software = (OTHERS.to_owned(), OTHERS.to_owned());
            }
            *counts.entry(software.clone()).or_default() += 1;
            software
        });
    }
}

impl Drop for Connected {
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
    fn software_is_counted_while_it_is_connected_and_within_bounds() {
        let connect = |version: usize| {
            let connection = Connected::to("BOUNDED");
            connection.comes_from("client", &version.to_string());
            connection.comes_from("another", "says nothing new");
            connection
        };
        let counts = || ListenerTraffic::of("BOUNDED").software();
        let of = |name: &str, version: &str| counts().get(&(name.to_owned(), version.to_owned())).copied();
        let twice = (connect(0), connect(0));
        assert_eq!((of("client", "0"), counts().len()), (Some(2), 1));
        let many: Vec<_> = (0..1000).map(connect).collect();
        assert_eq!(counts().len(), SOFTWARE_MAX + 1);
        assert_eq!((of("client", "0"), of(OTHERS, OTHERS)), (Some(3), Some(900)));
        drop((twice, many));
        let traffic = ListenerTraffic::of("BOUNDED");
        assert!(traffic.software().is_empty());
        assert_eq!((traffic.opened.get(), traffic.closed.get()), (1002, 1002));
    }
}
