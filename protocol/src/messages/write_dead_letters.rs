//! WriteDeadLetters: a broker appends a share group's dead-letter records at the leader of their topic.
//!
//! This API is Ottla's own. Unlike Produce, it needs no permission on the topic, is not throttled, and always flushes.

use bytes::Bytes;

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Appends one record batch to a dead-letter topic.
    WriteDeadLetters = 10004, versions 0..=0;

    request WriteDeadLettersRequest {
        topic_id: Uuid,
        partition: i32,
        batch: Bytes,
    }

    response WriteDeadLettersResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
    }
}
