//! Quorum status reporting.

use openraft::RaftMetrics;
use ordered::OrderBy;
use protocol::Uuid;

use crate::types::{Member, RaftId, node_id};

/// This node's view of the quorum, for metrics and DescribeQuorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumStatus {
    /// This node's id.
    pub node_id: i32,
    /// The leader, if there is one.
    pub leader_id: Option<i32>,
    /// The Raft term of this node's latest vote.
    pub term: u64,
    /// The last entry in the log.
    pub last_log_index: Option<u64>,
    /// The index of the last entry that was applied to the metadata image.
    pub last_applied_index: Option<u64>,
    /// The last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// The index of the last entry that was purged from the start of the log.
    pub purged_index: Option<u64>,
    /// The voters, sorted by node id.
    pub voters: Vec<QuorumMember>,
    /// The non-voting members, sorted by node id.
    pub observers: Vec<QuorumMember>,
}

/// The replication progress of a quorum member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumMember {
    /// The member's node.id.
    pub node_id: i32,
    /// The id of the member's data directory.
    pub directory_id: Uuid,
    /// The member's last durable entry. `None` if its log is empty, or for other members when this node is not the
    /// leader.
    pub last_log_index: Option<u64>,
}

impl QuorumStatus {
    pub(crate) fn from_metrics(metrics: &RaftMetrics<RaftId, Member>) -> QuorumStatus {
        let membership = metrics.membership_config.membership();
        let member = |(id, member): (&RaftId, &Member)| {
            let replicated_index = || metrics.replication.as_ref()?.get(id)?.map(|log_id| log_id.index);
            QuorumMember {
                node_id: member.node_id,
                // The string was formatted from a UUID; if it does not parse, report the zero id.
                directory_id: member.directory_id.parse().unwrap_or(Uuid::ZERO),
                last_log_index: if *id == metrics.id { metrics.last_log_index } else { replicated_index() },
            }
        };
        // While the voter set is changing, only nodes in both the old and the new set count as voters.
        let configs = membership.get_joint_config();
        let is_voter = |id: &RaftId| !configs.is_empty() && configs.iter().all(|voters| voters.contains(id));
        let (voters, observers): (Vec<_>, Vec<_>) = membership.nodes().partition(|(id, _)| is_voter(id));
        // Sort by node id. The members arrive in Raft id order, which differs for a node that has rejoined with an
        // empty disk (see `RaftId`).
        let sorted = |members: Vec<_>| {
            let mut members: Vec<QuorumMember> = members.into_iter().map(member).collect();
            members.order_by_key(|member| member.node_id);
            members
        };
        QuorumStatus {
            node_id: node_id(metrics.id),
            leader_id: metrics.current_leader.map(node_id),
            term: metrics.current_term,
            last_log_index: metrics.last_log_index,
            last_applied_index: metrics.last_applied.map(|id| id.index),
            snapshot_index: metrics.snapshot.map(|id| id.index),
            purged_index: metrics.purged.map(|id| id.index),
            voters: sorted(voters),
            observers: sorted(observers),
        }
    }
}
