//! Connection counters.

use crate::instruments::Counter;

/// Counts incoming connections by outcome.
pub(crate) struct ConnectionStats {
    pub(crate) accepted: Counter,
    pub(crate) rejected: Counter,
    /// Connections that exceeded their IP address's creation rate quota.
    pub(crate) throttled: Counter,
    /// TLS connections to a plaintext listener.
    pub(crate) tls: Counter,
    /// HTTP connections to a Kafka listener.
    pub(crate) http: Counter,
    /// Plaintext connections to a TLS listener.
    pub(crate) plaintext: Counter,
}

pub(crate) static CONNECTION_STATS: ConnectionStats = ConnectionStats {
    accepted: Counter::new(),
    rejected: Counter::new(),
    throttled: Counter::new(),
    tls: Counter::new(),
    http: Counter::new(),
    plaintext: Counter::new(),
};
