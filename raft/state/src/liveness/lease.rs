//! The broker's side of its session with the controller.

use super::LivenessConfig;

/// The period for which a broker may act as leader of the partitions that its latest metadata image assigns to it.
///
/// A paused or partitioned broker does not know that it has been replaced as leader. Without a valid lease it neither
/// accepts nor serves records as a leader. acks=all would be safe without the lease, but acks=1 writes would be lost.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lease {
    expires_ms: u64,
}

impl Lease {
    /// Extends the lease after the controller responded to a heartbeat sent at `sent_ms` and did not report the broker
    /// as fenced.
    pub fn renew(&mut self, sent_ms: u64, config: &LivenessConfig) {
        self.expires_ms = self.expires_ms.max(sent_ms + config.session_timeout_ms);
    }

    /// Whether the lease is valid.
    pub fn is_valid(&self, now_ms: u64) -> bool {
        now_ms < self.expires_ms
    }
}
