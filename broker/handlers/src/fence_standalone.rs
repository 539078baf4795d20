//! FenceStandalone: stops this node if it is standalone only because its data directory was lost or rolled back.

use context::Context;
use protocol::messages::fence_standalone::*;
use state::acl::Operation;

pub(crate) async fn handle(context: Context, request: FenceStandaloneRequest) -> FenceStandaloneResponse {
    if let Err(denied) = context.check_cluster(Operation::ClusterAction) {
        return FenceStandaloneResponse { error_code: denied.error, ..Default::default() };
    }
    context
        .broker
        .cluster()
        .fence_standalone(request, context.connection.peer.ip(), context.connection.local.ip())
        .await
}
