//! PrepareJoin: tells a node that was started with `--join` where this node's controller listener is.
//!
//! The joining node still has to authenticate on that listener like any other node.

use client::health::is_loopback_host;
use cluster::JoinRequest;
use context::Context;
use protocol::ErrorCode;
use protocol::messages::prepare_join::*;
use state::acl::Operation;
use state::cluster::ApiError;
use tracing::warn;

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
    let local_ip = context.connection.local.ip().to_canonical();
    let (host, port) = match cluster.quorum().controller_address() {
        Some(address) => address,
        None => {
            cluster.join_requests().send(JoinRequest { host: request.host, local_ip }).await.map_err(invalid_config)?
        }
    };
    if is_loopback_host(&host) && !local_ip.is_loopback() {
        return Err(invalid_config(format!(
            "its controller listener has the address {host}:{port}, which other machines cannot reach; give node {} \
             listeners and a controller list with a routable host, or remove that list",
            cluster.node_id()
        )));
    }
    Ok((host, port))
}

fn invalid_config(reason: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_CONFIG, reason)
}
