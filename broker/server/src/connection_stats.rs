//! Connection counters.

use foundation::instruments::Counter;

/// Counts incoming connections by outcome.
pub struct ConnectionStats {
    pub accepted: Counter,
    pub rejected: Counter,
    /// Connections that exceeded their IP address's creation rate quota.
    pub throttled: Counter,
    /// TLS connections to a plaintext listener.
    pub tls: Counter,
    /// HTTP connections to a Kafka listener.
    pub http: Counter,
    /// Plaintext connections to a TLS listener.
    pub plaintext: Counter,
}

pub static CONNECTION_STATS: ConnectionStats = ConnectionStats {
    accepted: Counter::new(),
    rejected: Counter::new(),
    throttled: Counter::new(),
    tls: Counter::new(),
    http: Counter::new(),
    plaintext: Counter::new(),
};
