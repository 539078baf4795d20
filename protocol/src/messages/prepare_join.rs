//! PrepareJoin: a node started with `--join` asks a broker for the address of its controller listener.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Returns the broker's controller listener, which a standalone broker first opens.
    PrepareJoin = 10000, versions 0..=0;

    request PrepareJoinRequest {
        cluster_id: Option<String> [nullable 0],
        host: String,
    }

    response PrepareJoinResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        host: String,
        port: u16,
    }
}
