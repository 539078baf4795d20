//! The controller mutation quota (KIP-599): charges the partitions that a request creates or deletes.

use protocol::ErrorCode;
use state::cluster::ApiError;

use super::QuotaAccount;

/// Charges the partitions that one request creates or deletes to the client's controller mutation quota, and tracks the
/// resulting throttle time.
pub struct MutationQuota {
    account: Option<QuotaAccount>,
    /// Whether a request over the quota is rejected, which requires a client that knows to retry. Older clients are
    /// served and throttled afterwards.
    is_strict: bool,
    throttle_ms: i32,
}

impl MutationQuota {
    /// `is_strict` means that the request's version supports `THROTTLING_QUOTA_EXCEEDED`.
    pub fn new(account: Option<QuotaAccount>, is_strict: bool) -> MutationQuota {
        MutationQuota { account, is_strict, throttle_ms: 0 }
    }

    /// Charges `partitions` mutations, which may overdraw the token bucket.
    ///
    /// # Errors
    /// `THROTTLING_QUOTA_EXCEEDED` in strict mode if the bucket is already overdrawn. Nothing is charged.
    pub fn record(&mut self, partitions: usize) -> Result<(), ApiError> {
        let Some(account) = &self.account else { return Ok(()) };
        let (now_ms, is_strict) = (account.now_ms(), self.is_strict);
        let count = partitions as f64;
        let counted = account.quotas.with_bucket(&account.client, now_ms, |sensor, bucket, windows, limit| {
            let throttle_ms = bucket.throttle_ms(windows, limit, now_ms);
            if is_strict && throttle_ms > 0 {
                return (throttle_ms, false);
            }
            bucket.take(count);
            sensor.rate.record(windows, count, now_ms);
            (if is_strict { 0 } else { bucket.throttle_ms(windows, limit, now_ms) }, true)
        });
        let Some((throttle_ms, is_counted)) = counted else { return Ok(()) };
        self.throttle_ms = self.throttle_ms.max(throttle_ms);
        if is_counted {
            return Ok(());
        }
        Err(ApiError::new(ErrorCode::THROTTLING_QUOTA_EXCEEDED, "The throttling quota has been exceeded."))
    }

    /// The throttle time for the response.
    pub fn throttle_ms(&self) -> i32 {
        self.throttle_ms
    }
}
