//! Support for `process.roles`: what a node needs before it knows whether it is standalone, and the description of a quorum
//! whose leader may not be a broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::StorageHelper;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::connection_pool::Target;
use super::message::{Reply, Request};
use super::node::Node;
use super::secret_rollout::NodeIds;
use crate::config::{METADATA_DIR, MultiNodeConfig, QuorumConfig};
use crate::directory::{self, Directory, MetadataLog, run_blocking};
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::status::{QuorumMember, QuorumStatus};
use crate::types::node_id;

const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The members that the metadata log of a data directory names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMembers {
    /// Node ids of the voters.
    pub voters: Vec<i32>,
    /// Node ids of the other members.
    pub observers: Vec<i32>,
    /// Whether the log was written by a standalone node: its only member has never had a quorum address.
    pub is_standalone: bool,
}

/// Reads the members from a data directory that is not in use. `None` if it has no metadata log.
///
/// # Errors
/// If the directory belongs to another node, is in use, or cannot be read.
pub async fn stored_members(config: QuorumConfig) -> Result<Option<StoredMembers>, RaftError> {
    let open = |config: &QuorumConfig| match config.disk.list(&config.dir.join(METADATA_DIR)) {
        Ok(_) => Directory::open(config).and_then(|directory| MetadataLog::open(config, &directory.dir)).map(Some),
        Err(_) => Ok(None),
    };
    let Some(mut opened) = run_blocking(&Arc::new(config), open).await?.filter(MetadataLog::has_entries) else {
        return Ok(None);
    };
    let state = StorageHelper::new(&mut opened.wal, &mut opened.machine)
        .get_membership()
        .await
        .map_err(RaftError::not_started)?;
    let membership = state.effective().membership();
    Ok(Some(StoredMembers {
        voters: membership.voter_ids().map(node_id).collect(),
        observers: membership.learner_ids().map(node_id).collect(),
        is_standalone: membership.nodes().map(|(_, member)| member.address.is_none()).eq([true]),
    }))
}

/// Listens on behalf of a standalone node until a node of the same cluster has passed the handshake. That node is told
/// to retry. The sockets are closed when this returns.
///
/// # Errors
/// If the data directory cannot be read, or the sockets cannot be used.
pub async fn wait_for_joiner(config: QuorumConfig, multi_node: MultiNodeConfig) -> Result<(), RaftError> {
    let config = Arc::new(config);
    let identity = run_blocking(&config, directory::read_identity).await?;
    let (_stop, stopped) = watch::channel(false);
    let node = Node::listen(&config, multi_node, identity.as_ref(), &stopped).await?;
    // A standalone node has no other members.
    node.me.rollout.load(NodeIds::new());
    node.node_arrived.notified().await;
    Ok(())
}

/// The quorum as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumDescription {
    /// The leader's node id.
    pub leader_id: i32,
    /// The leader's term.
    pub term: u64,
    /// The last entry that the leader has applied.
    pub last_applied_index: Option<u64>,
    /// Ascending by node id.
    pub voters: Vec<MemberDescription>,
    /// Ascending by node id.
    pub observers: Vec<MemberDescription>,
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
    /// Describes the quorum that `core` leads.
    pub(crate) fn from_leader(core: &RaftHandles, idle_times: &BTreeMap<i32, Duration>) -> QuorumDescription {
        let metrics = core.raft.metrics().borrow().clone();
        let status = QuorumStatus::from_metrics(&metrics);
        let describe = |member: &QuorumMember| {
            let mut stored = metrics.membership_config.nodes().filter(|(_, stored)| stored.node_id == member.node_id);
            let address = stored.find_map(|(_, stored)| stored.address.clone());
            let own = (member.node_id == status.node_id).then_some(Duration::ZERO);
            MemberDescription {
                node_id: member.node_id,
                directory_id: member.directory_id.0,
                last_log_index: member.last_log_index,
                idle_time: own.or_else(|| idle_times.get(&member.node_id).copied()),
                address: address.map(|address| (address.host, address.port)),
            }
        };
        QuorumDescription {
            leader_id: status.node_id,
            term: status.term,
            last_applied_index: status.last_applied_index,
            voters: status.voters.iter().map(describe).collect(),
            observers: status.observers.iter().map(describe).collect(),
        }
    }
}

impl Node {
    /// Requests the quorum description from the leader. `None` if there is no active controller, or it does not
    /// respond.
    pub(crate) async fn describe(&self, core: &RaftHandles) -> Option<QuorumDescription> {
        let (id, leader) = self.leader()?;
        let reply = if id == core.id {
            self.handle_describe(core)
        } else {
            self.connections.call(Target::Member(leader), Request::Describe, DESCRIBE_TIMEOUT).await.ok()?.reply
        };
        match reply {
            Reply::Described(description) => Some(description),
            _ => None,
        }
    }

    pub(super) fn handle_describe(&self, core: &RaftHandles) -> Reply {
        if !self.is_active_controller(core) {
            return self.not_leader(core);
        }
        // A controller-only node sends no broker heartbeats, so its last response to replication counts.
        let mut idle_times: BTreeMap<i32, Duration> =
            self.leader_lease.idle_times().into_iter().map(|(id, idle_time)| (node_id(id), idle_time)).collect();
        idle_times.extend(self.controller.idle_times());
        Reply::Described(QuorumDescription::from_leader(core, &idle_times))
    }
}
