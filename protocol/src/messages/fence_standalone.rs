//! FenceStandalone: a cluster tells a standalone node that it runs in place of one of the cluster's brokers.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use bytes::Bytes;

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Stops a standalone node that has lost its membership together with its data directory.
    FenceStandalone = 10002, versions 0..=1;

    request FenceStandaloneRequest {
        /// The broker that is registered at this address, and its data directory.
        node_id: i32,
        directory_id: Uuid,
        /// Identifies the sender's last `ottla cluster recover`; empty if there was none.
        recovery_id: String,
        /// The HMAC of an earlier response's challenge under the cluster secret; empty at first.
        proof: Bytes,
        /// The sender's controller listener, which confirms the request to a node that has no cluster secret.
        controller_host: String [since 1],
        controller_port: u16 [since 1],
    }

    response FenceStandaloneResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        /// Set if the node requires a proof of the cluster secret, or a confirmation.
        challenge: Uuid,
    }
}
