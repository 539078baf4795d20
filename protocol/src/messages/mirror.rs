//! Mirror: `ottla mirror`, `ottla doctor` and the console describe and change mirrors, and brokers do their part for each other.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use bytes::Bytes;

use crate::ErrorCode;
use crate::api::*;

api! {
    /// The body and the result are JSON, because the tools and the console show them as that.
    Mirror = 10010, versions 0..=0;

    request MirrorRequest {
        /// Whether the body is a broker's step rather than an operator's action.
        is_step: bool,
        body: Bytes,
    }

    response MirrorResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        result: Bytes,
    }
}
