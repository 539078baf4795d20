//! BackupStep: the broker that takes a restore point has another broker do its part.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use bytes::Bytes;

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Runs one step. The step and its result are JSON, because they contain the types that are stored in the bucket.
    BackupStep = 10008, versions 0..=0;

    request BackupStepRequest {
        step: Bytes,
    }

    response BackupStepResponse {
        error_code: ErrorCode,
        result: Bytes,
    }
}
