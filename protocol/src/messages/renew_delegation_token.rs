//! RenewDelegationToken: a renewer extends the expiry time of a delegation token (KIP-48).

use bytes::Bytes;

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Renews a delegation token.
    RenewDelegationToken = 39, versions 0..=2, flexible 2..;

    request RenewDelegationTokenRequest {
        hmac: Bytes,
        /// −1 uses the broker's configured value.
        renew_period_ms: i64,
    }

    response RenewDelegationTokenResponse {
        error_code: ErrorCode,
        expiry_timestamp_ms: i64,
        throttle_time_ms: i32,
    }
}
