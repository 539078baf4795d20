//! RemoveNodes: starts or cancels the removal of nodes, and lists the nodes with their progress.

use std::collections::BTreeSet;

use context::Context;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::remove_nodes::*;
use raft::QuorumChange;
use state::acl::Operation;
use state::cluster::{ApiError, Command, NodeChange};
use tracing::{info, warn};

/// The maximum number of nodes in one request, which keeps its command small.
const NODES_MAX: usize = 1000;

pub(crate) async fn handle(context: Context, request: RemoveNodesRequest) -> RemoveNodesResponse {
    // `ottla doctor` sends a request without nodes, which only lists them.
    let is_listing = request.node_ids.is_empty();
    if let Err(ApiError { error: error_code, message }) = change(&context, request).await {
        if !is_listing {
            warn!(client_id = &*context.client_id, reason = message, "refused a request to remove nodes");
        }
        return RemoveNodesResponse { error_code, error_message: Some(message), ..Default::default() };
    }
    let quorum = context.broker.cluster().quorum();
    let (image, status) = (quorum.image(), quorum.status());
    let members = status.voters.iter().chain(&status.observers).map(|member| member.node_id);
    let replicas =
        image.topics().flat_map(|topic| &topic.partitions).flat_map(|partition| partition.replicas.iter().copied());
    let draining = image.node_states().map(|(id, _)| id).filter(|id| image.is_draining(*id));
    let ids: BTreeSet<i32> =
        members.chain(image.brokers().map(|broker| broker.broker_id)).chain(replicas).chain(draining).collect_set();
    let node = |node_id| ClusterNode { node_id, is_being_removed: image.node_state(node_id).removal.is_some() };
    let has_dynamic_membership = quorum.has_dynamic_membership();
    RemoveNodesResponse { has_dynamic_membership, nodes: ids.into_iter().map(node).collect(), ..Default::default() }
}

async fn change(context: &Context, request: RemoveNodesRequest) -> Result<(), ApiError> {
    let RemoveNodesRequest { node_ids, cancel, lower_replication_factor } = request;
    context.check_cluster(if node_ids.is_empty() { Operation::Describe } else { Operation::Alter })?;
    if node_ids.len() > NODES_MAX {
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, format!("Name at most {NODES_MAX} nodes at a time.")));
    }
    let (cluster, client_id) = (context.broker.cluster(), &*context.client_id);
    if node_ids.is_empty() {
        return Ok(());
    }
    if cancel {
        if let Some(id) = node_ids.iter().find(|id| !cluster.quorum().image().is_draining(**id)) {
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, format!("Node {id} is not being removed.")));
        }
        cluster.propose_single(Command::ChangeNodes(NodeChange::CancelRemoval(node_ids.clone()))).await?;
        info!(nodes = ?node_ids, client_id, "node removal cancelled");
    } else {
        let may_lower_factor = lower_replication_factor;
        cluster.change_quorum(QuorumChange::RemoveNodes { node_ids: node_ids.clone(), may_lower_factor }).await?;
        info!(nodes = ?node_ids, client_id, lower_replication_factor, "node removal started");
    }
    Ok(())
}
