//! The leader's side of a join: the new node becomes a learner, which `voters.rs` may promote later.

use openraft::{ChangeMembers, ServerState};
use state::cluster::{Command, MetadataVersion, NodeChange};

use super::change_requests::Leader;
use super::raft_membership::{self, current_metrics};
use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::message::Reply;
use crate::types::{Member, generation, is_dynamic, raft_id};

/// Adds a node as a learner. Idempotent: the same directory gets the same id.
pub(crate) async fn handle_join(node: &Node, handles: &RaftHandles, mut member: Member) -> Reply {
    let _guard = node.membership_lock.lock().await;
    let Some(metrics) = current_metrics(handles).await.ok().filter(|metrics| metrics.state == ServerState::Leader)
    else {
        return node.not_leader(handles);
    };
    let (membership, image) = (metrics.membership_config.clone(), handles.published.image());
    let newest = membership.nodes().filter(|(_, existing)| existing.node_id == member.node_id).last();
    let is_departing = image.node_state(member.node_id).removal.is_some() && !image.is_draining(member.node_id);
    if is_departing && newest.is_some() {
        return Reply::Rejected(format!("the removal of the previous node {} is not complete yet", member.node_id));
    }
    if let Some((id, _)) = membership.nodes().find(|(_, existing)| existing.directory_id == member.directory_id) {
        return Reply::Joined(*id);
    }
    if node.connections.metadata_version(&member) < image.metadata_version() {
        return Reply::Rejected(format!("node {} runs an older release than the cluster: upgrade it", member.node_id));
    }
    (member.is_dynamic, member.is_demoted) = (is_dynamic(&membership), newest.is_some_and(|(_, old)| old.is_demoted));
    let (leader, role) = (Leader { node, handles, metrics }, node.role_of(&member).unwrap_or_default());
    let (node_id, state) = (member.node_id, image.node_state(member.node_id));
    let was_removed = newest.is_none() && (state.removal.is_some() || state.is_readmitted);
    let next_generation = match newest {
        Some((id, previous)) if *id == handles.id || node.connections.probe(previous).await.is_ok() => {
            return Reply::Rejected(format!(
                "node.id={node_id} is in use by a running node: give each node a unique node.id"
            ));
        }
        Some((id, _)) => generation(*id) + 1,
        // A removed node's generation is forgotten. The log index is higher, because each generation took a log entry.
        None if was_removed => u32::try_from(leader.metrics.last_log_index.unwrap_or(0)).unwrap_or(u32::MAX / 2),
        None => 0,
    };
    let is_automatic = newest.is_none() && role.auto_join;
    member.is_dynamic |= is_automatic;
    let wants_replicas = is_automatic && role.is_broker && role.wants_replicas;
    let id = raft_id(node_id, next_generation);
    let joined = async {
        if is_automatic {
            leader.require_version(MetadataVersion::V3).await.map_err(|error| error.message)?;
        }
        if is_automatic || was_removed {
            let join = Command::ChangeNodes(NodeChange::Join { node_id, wants_replicas });
            leader.propose(join).await.map_err(|error| error.message)?;
        }
        raft_membership::change(handles, || ChangeMembers::AddNodes(ordered::map([(id, member.clone())]))).await
    };
    match joined.await {
        Ok(()) => {
            tracing::info!(node = node_id, generation = next_generation, "node joined the metadata quorum");
            node.membership_due.notify_one();
            Reply::Joined(id)
        }
        Err(reason) => Reply::Rejected(reason),
    }
}
