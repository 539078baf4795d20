//! The leader's description of the quorum. Nodes request it from each other, because the leader may not be a broker.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::handles::RaftHandles;
use crate::status::{QuorumMember, QuorumStatus};

/// The quorum as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumDescription {
    /// The leader's node id.
    pub leader_id: i32,
    /// The leader's term.
    pub term: u64,
    /// The last entry that the leader has applied.
    pub last_applied_index: Option<u64>,
    /// The voters, sorted by node id.
    pub voters: Vec<MemberDescription>,
    /// The non-voting members, sorted by node id.
    pub observers: Vec<MemberDescription>,
    /// The node id and wall clock of each member that counts toward the majority of clocks.
    pub clocks_ms: Vec<(i32, Option<i64>)>,
}

/// One member, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberDescription {
    /// The member's node id.
    pub node_id: i32,
    /// The id of the member's data directory.
    pub directory_id: [u8; 16],
    /// The last entry that the member has acknowledged.
    pub last_log_index: Option<u64>,
    /// Time since the leader last heard from the member; `None` if this leader never has.
    #[serde(rename = "silence")]
    pub idle_time: Option<Duration>,
    /// Host and port of the member's quorum listener; `None` on a standalone node.
    pub address: Option<(String, u16)>,
}

impl QuorumDescription {
    /// Describes the quorum from this node's Raft metrics. This node must be the leader.
    pub(crate) fn from_leader(handles: &RaftHandles, idle_times: &BTreeMap<i32, Duration>) -> QuorumDescription {
        let metrics = handles.raft.metrics().borrow().clone();
        let status = QuorumStatus::from_metrics(&metrics);
        let describe = |member: &QuorumMember| {
            let mut stored = metrics.membership_config.nodes().filter(|(_, stored)| stored.node_id == member.node_id);
            let address = stored.find_map(|(_, stored)| stored.address.clone());
            let own_idle_time = (member.node_id == status.node_id).then_some(Duration::ZERO);
            MemberDescription {
                node_id: member.node_id,
                directory_id: member.directory_id.0,
                last_log_index: member.last_log_index,
                idle_time: own_idle_time.or_else(|| idle_times.get(&member.node_id).copied()),
                address: address.map(|address| (address.host, address.port)),
            }
        };
        QuorumDescription {
            leader_id: status.node_id,
            term: status.term,
            last_applied_index: status.last_applied_index,
            voters: status.voters.iter().map(describe).collect(),
            observers: status.observers.iter().map(describe).collect(),
            clocks_ms: Vec::new(),
        }
    }
}
