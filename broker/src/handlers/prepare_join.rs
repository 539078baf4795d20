//! PrepareJoin: tells a node that was started with `--join` where this node's controller listener is.
//!
//! The joining node still has to authenticate on that listener like any other node.

use protocol::ErrorCode;
use protocol::messages::prepare_join::*;
use state::acl::Operation;
use state::cluster::ApiError;
use tracing::warn;

use crate::context::Context;

pub(crate) async fn handle(context: Context, request: PrepareJoinRequest) -> PrepareJoinResponse {
    match controller_address(&context, request).await {
        Ok((host, port)) => PrepareJoinResponse { host, port, ..Default::default() },
        Err(ApiError { error: error_code, message }) => {
            warn!(client = %context.connection.peer, reason = message, "refused a node's request to join");
            PrepareJoinResponse { error_code, error_message: Some(message), ..Default::default() }
        }
    }
}

async fn controller_address(context: &Context, request: PrepareJoinRequest) -> Result<(String, u16), ApiError> {
    context.check_cluster(Operation::ClusterAction)?;
    let cluster = context.broker.cluster();
    context.check_cluster_id(request.cluster_id.as_deref())?;
    if let Some(address) = cluster.quorum().controller_address() {
        return Ok(address);
    }
    let opened = cluster.join_requests().send(request.host, context.connection.local.ip()).await;
    opened.map_err(|reason| ApiError::new(ErrorCode::INVALID_CONFIG, reason))
}
