//! UnregisterBroker: an admin client removes the registration of a decommissioned broker.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Unregisters a broker.
    UnregisterBroker = 64, versions 0..=0, flexible 0..;

    request UnregisterBrokerRequest {
        broker_id: i32,
    }

    response UnregisterBrokerResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
    }
}
