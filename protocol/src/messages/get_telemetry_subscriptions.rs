//! GetTelemetrySubscriptions: a client asks which of its metrics to push to the broker, and how often (KIP-714).

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Asks which metrics to push.
    GetTelemetrySubscriptions = 71, versions 0..=0, flexible 0..;

    request GetTelemetrySubscriptionsRequest {
        /// Zero in the first request.
        client_instance_id: Uuid,
    }

    response GetTelemetrySubscriptionsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        client_instance_id: Uuid,
        subscription_id: i32,
        /// Codec IDs as in record batch attributes, in order of preference.
        accepted_compression_types: Vec<i8>,
        push_interval_ms: i32,
        telemetry_max_bytes: i32,
        /// Whether counters are sent as deltas.
        delta_temporality: bool,
        requested_metrics: Vec<String>,
    }
}
