//! SaslAuthenticate: carries the SASL mechanism's messages until authentication completes. A client also uses it to
//! reauthenticate before its session expires (KIP-152, KIP-368).

use bytes::Bytes;

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Carries a step of SASL authentication.
    SaslAuthenticate = 36, versions 0..=2, flexible 2..;

    request SaslAuthenticateRequest {
        auth_bytes: Bytes,
    }

    response SaslAuthenticateResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        auth_bytes: Bytes,
        /// 0 if the session does not expire.
        session_lifetime_ms: i64 [since 1],
    }
}
