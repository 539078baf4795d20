//! Charges a request to its client's quotas, and mutes the connection while the client is throttled.

use std::sync::Arc;

use foundation::clock::Clock;

use super::limits::{QuotaClient, QuotaType};
use super::{FetchQuotaDecision, Mute, Quotas};

/// The client to charge for a request, and the connection to mute when it exceeds its quota.
#[derive(Clone)]
pub struct QuotaAccount {
    pub(super) quotas: Arc<Quotas>,
    pub(super) client: QuotaClient,
    clock: Clock,
    mute: Arc<Mute>,
}

impl QuotaAccount {
    /// Creates an account if any quota is configured. Otherwise returns `None`, which costs only one atomic load.
    /// `mute` is used to stop reading from the client's connection while it is throttled.
    pub fn if_active(
        quotas: &Arc<Quotas>,
        client: impl FnOnce() -> QuotaClient,
        clock: &Clock,
        mute: &Arc<Mute>,
    ) -> Option<QuotaAccount> {
        quotas.is_active().then(|| QuotaAccount {
            quotas: Arc::clone(quotas),
            client: client(),
            clock: *clock,
            mute: Arc::clone(mute),
        })
    }

    /// The largest fetch response that fits within the quota.
    pub fn fetch_max_bytes(&self) -> usize {
        self.quotas.fetch_max_bytes(&self.client)
    }

    /// Records the size of a fetch response that is about to be sent.
    pub fn record_fetch(&self, bytes: usize) -> FetchQuotaDecision {
        self.quotas.record_fetch(&self.client, bytes, self.now_ms())
    }

    /// Records the size of a ShareFetch response and returns the throttle time. Unlike a Fetch response, it is sent even
    /// over the quota, because its records are already locked.
    pub fn record_delivery(&self, bytes: usize) -> i32 {
        self.quotas.record(QuotaType::Fetch, &self.client, bytes as f64, self.now_ms())
    }

    /// Mutes the client's connection for `delay_ms`.
    pub(super) fn mute_for(&self, quota_type: QuotaType, delay_ms: i32) {
        let Some(delay) = u64::try_from(delay_ms).ok().filter(|delay| *delay > 0) else { return };
        let now_ms = self.now_ms();
        self.mute.mute_until(now_ms + delay);
        self.quotas.record_throttle(quota_type, &self.client, delay_ms, now_ms);
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.clock.now().monotonic_ms
    }
}
