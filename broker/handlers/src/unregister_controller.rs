//! UnregisterController: removes a controller that no longer votes from the cluster (KIP-1312).

use context::Context;
use protocol::messages::UnregisterControllerRequest;
use protocol::messages::unregister_controller::*;
use raft::QuorumChange;
use state::acl::Operation;
use state::cluster::ApiError;
use tracing::{info, warn};

/// Unlike Kafka, rejects a voter, because a controller has no registration apart from its membership in the quorum.
pub(crate) async fn handle(context: Context, request: UnregisterControllerRequest) -> UnregisterControllerResponse {
    let (controller_id, client_id) = (request.controller_id, &*context.client_id);
    match unregister(&context, controller_id).await {
        Ok(()) => {
            info!(controller_id, client_id, "controller unregistered");
            UnregisterControllerResponse::default()
        }
        Err(ApiError { error: error_code, message }) => {
            warn!(controller_id, client_id, reason = message, "failed to unregister controller");
            UnregisterControllerResponse { error_code, error_message: Some(message), ..Default::default() }
        }
    }
}

async fn unregister(context: &Context, controller_id: i32) -> Result<(), ApiError> {
    context.check_cluster(Operation::Alter)?;
    context.broker.cluster().change_quorum(QuorumChange::UnregisterController(controller_id)).await
}
