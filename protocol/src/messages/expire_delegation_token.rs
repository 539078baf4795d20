//! ExpireDelegationToken: an admin client changes a delegation token's expiry time, or expires it immediately
//! (KIP-48).

use bytes::Bytes;

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Expires a delegation token.
    ExpireDelegationToken = 40, versions 0..=2, flexible 2..;

    request ExpireDelegationTokenRequest {
        hmac: Bytes,
        /// A negative value expires the token immediately.
        expiry_time_period_ms: i64,
    }

    response ExpireDelegationTokenResponse {
        error_code: ErrorCode,
        expiry_timestamp_ms: i64,
        throttle_time_ms: i32,
    }
}
