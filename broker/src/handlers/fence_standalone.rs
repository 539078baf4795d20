//! FenceStandalone: stops this node if it is standalone only because its data directory was lost or rolled back.

use protocol::ErrorCode;
use protocol::messages::fence_standalone::*;
use state::acl::Operation;

use crate::context::Context;

pub(crate) async fn handle(context: Context, request: FenceStandaloneRequest) -> FenceStandaloneResponse {
    if let Err(denied) = context.check_cluster(Operation::ClusterAction) {
        return FenceStandaloneResponse { error_code: denied.error };
    }
    let cluster = context.broker.cluster();
    // A node with its own history that has merely inherited the address keeps running. Epoch 0 is a directory's first run.
    let is_new_or_restored =
        cluster.incarnation().broker_epoch == 0 || request.cluster_id == cluster.quorum().cluster_id();
    if !(cluster.quorum().is_single_node() && request.node_id == cluster.node_id() && is_new_or_restored) {
        return FenceStandaloneResponse { error_code: ErrorCode::INVALID_REQUEST };
    }
    cluster.fence_standalone(context.connection.peer.ip());
    FenceStandaloneResponse::default()
}
