//! UnregisterController: an admin client removes the registration of a decommissioned controller.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Unregisters a controller.
    UnregisterController = 94, versions 0..=0, flexible 0..;

    request UnregisterControllerRequest {
        controller_id: i32,
    }

    response UnregisterControllerResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
    }
}
