//! Broker liveness: the controller's heartbeat sessions and each broker's leadership lease.
//!
//! This state is not stored in the metadata log. [`Sessions`] lives on the active controller and starts afresh after a
//! failover. It proposes commands and observes their outcome in the metadata image. Times are milliseconds on a
//! monotonic clock.

mod lease;
mod sessions;

pub use lease::Lease;
pub use sessions::{BrokerHeartbeatResponse, Heartbeat, Sessions, TargetState};

/// The timeouts for detecting a failed broker.
#[derive(Clone, Copy, Debug)]
pub struct LivenessConfig {
    /// `broker.heartbeat.interval.ms`: how often brokers send heartbeats and the controller checks sessions.
    pub heartbeat_interval_ms: u64,
    /// `broker.session.timeout.ms`: a broker that sends no heartbeat for this long is fenced.
    pub session_timeout_ms: u64,
    /// When a broker's connection to the controller breaks, the broker is fenced after this long, unless a heartbeat
    /// arrives first.
    pub suspicion_timeout_ms: u64,
}
