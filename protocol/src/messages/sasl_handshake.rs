//! SaslHandshake: a client selects its SASL mechanism. After a version 0 handshake, the mechanism's messages follow
//! without Kafka request headers.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Chooses a SASL mechanism.
    SaslHandshake = 17, versions 0..=1;

    request SaslHandshakeRequest {
        mechanism: String,
    }

    response SaslHandshakeResponse {
        error_code: ErrorCode,
        mechanisms: Vec<String>,
    }
}
