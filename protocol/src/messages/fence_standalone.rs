//! FenceStandalone: a cluster tells a standalone node that it runs in place of one of the cluster's brokers.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Stops a standalone node that has lost its membership together with its data directory.
    FenceStandalone = 10002, versions 0..=0;

    request FenceStandaloneRequest {
        cluster_id: String,
        node_id: i32,
    }

    response FenceStandaloneResponse {
        error_code: ErrorCode,
    }
}
