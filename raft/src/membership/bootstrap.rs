//! Bootstrap: decides whether a node without a log joins a cluster or creates one.
//!
//! The node polls the configured nodes and joins the cluster of any node that has a log. A new cluster is bootstrapped
//! only if all of them report no log and the same voter list. The node with the lowest id then creates the cluster,
//! with all listed nodes as voters. A node that lost its disk therefore finds the others or waits for them, and never
//! creates a second cluster. If the list is one DNS name, its addresses are the listed nodes. `kafka-storage format` can
//! instead tell a node to create the cluster alone, or never.
//!
//! Every node persists the cluster id and its directory id before the cluster is created, so a node that restarts
//! during bootstrap keeps its identity.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::peer_poll::{PollRound, WaitReporter};
use crate::blocking::blocking;
use crate::data_dir;
use crate::error::RaftError;
use crate::initial_quorum::InitialQuorum;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::node::Node;
use crate::transport::connection_pool::CallTarget;
use crate::transport::message::{CallError, HandshakeRejected, Reply, Request};
use crate::types::{Member, RaftId, generation, raft_id};
use crate::wal::WalPosition;

/// How often a node without a log polls the other nodes while it decides whether to join or create a cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a node that may create a cluster alone waits for a listed address that is in use, but does not respond. It may
/// belong to a proxy, whose node starts only after this one.
const SILENT_PEER_WAIT: Duration = Duration::from_secs(5);
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The fewest nodes behind a shared name that create a cluster. DNS may show each node only some of the others, and of up
/// to five controllers, any two groups of this size have a node in common.
const SHARED_NAME_NODES_MIN: usize = 3;

/// The bootstrap decision for a node without a log.
pub(super) enum BootstrapDecision {
    /// Bootstrap a cluster with these voters.
    Bootstrap(BTreeMap<RaftId, Member>),
    Join,
    /// A peer remembers that this node's data directory had a metadata log. The log was therefore lost, and the node
    /// must not rejoin under the same Raft id.
    HadLog,
}

impl Node {
    /// Polls the other nodes until the bootstrap decision can be made.
    pub(super) async fn decide_bootstrap(&self) -> Result<BootstrapDecision, RaftError> {
        let (mut wait_reporter, started) = (WaitReporter::new(self), Instant::now());
        loop {
            let round = self.poll_peers().await;
            for (_, error) in &round.failures {
                if let CallError::HandshakeRejected(reason @ HandshakeRejected::ClusterMismatch(_)) = error {
                    return Err(reason.clone().into());
                }
            }
            round.check_not_rejected()?;
            let member_id = self.me.member_id().to_string();
            let mut statuses = round.responses.iter().map(|(_, info)| &info.status);
            if statuses.any(|status| {
                status.peer_positions.get(&member_id).is_some_and(|position| *position > WalPosition::default())
            }) {
                return Ok(BootstrapDecision::HadLog);
            }
            if let Some(decision) = self.join(&round, &mut wait_reporter).await? {
                return Ok(decision);
            }
            if !round.responses.iter().any(|(_, info)| info.has_log) {
                let decision = match self.initial_quorum {
                    // A node that creates a cluster closes its connections, because its identity changes.
                    Some(InitialQuorum::Standalone)
                        if round.has_silent_peer() && started.elapsed() < SILENT_PEER_WAIT =>
                    {
                        None
                    }
                    Some(InitialQuorum::Standalone) => self.bootstrap_alone(&round, &mut wait_reporter).await?,
                    Some(InitialQuorum::NoControllers) => {
                        let reason = "this node was formatted with --no-initial-controllers, so it only joins a cluster: \
                                      start the node that was formatted with --standalone, or the --initial-controllers";
                        wait_reporter.reason = Some(reason.to_owned());
                        None
                    }
                    _ => self.bootstrap_cluster(&round, &mut wait_reporter).await?,
                };
                if let Some(decision) = decision {
                    return Ok(decision);
                }
            }
            wait_reporter.report(&round);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Joins the cluster of a peer that has a log.
    async fn join(
        &self,
        round: &PollRound,
        wait_reporter: &mut WaitReporter,
    ) -> Result<Option<BootstrapDecision>, RaftError> {
        for (peer, info) in round.responses.iter().filter(|(_, info)| info.has_log) {
            let Some(cluster_id) = &info.cluster_id else { continue };
            self.persist_cluster_id(cluster_id, 0).await?;
            let directory_id = self.me.member_id().to_string();
            let existing = info.members.iter().find(|(_, member)| member.directory_id == directory_id);
            let id = match existing {
                Some((id, _)) => *id,
                None => match self.request_join(&peer.member()).await {
                    Ok(id) => id,
                    Err(reason) => {
                        wait_reporter.reason = Some(reason);
                        continue;
                    }
                },
            };
            self.me.set_recovery(Some(round.recovery()));
            self.persist_cluster_id(cluster_id, generation(id)).await?;
            tracing::info!(cluster_id, "joining the cluster through node {}", peer.node_id);
            return Ok(Some(BootstrapDecision::Join));
        }
        Ok(None)
    }

    /// Sends a join request and returns the Raft id that the leader assigned to this node.
    pub(super) async fn request_join(&self, peer: &Member) -> Result<RaftId, String> {
        let mut target = CallTarget::Member(peer.clone());
        // Make up to two attempts, because the first peer may redirect to the leader.
        for _ in 0..2 {
            let call = self.connections.call(target, Request::Join(self.me.member()), JOIN_TIMEOUT);
            match call.await.map(|response| response.reply) {
                Ok(Reply::Joined(id)) => return Ok(id),
                Ok(Reply::NotLeader(Some(leader))) => target = CallTarget::Member(leader),
                Ok(Reply::NotLeader(None)) => return Err("the cluster has no active controller".to_owned()),
                Ok(Reply::Rejected(reason)) => return Err(reason),
                Ok(_) => return Err("unexpected response type".to_owned()),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("the active controller is changing".to_owned())
    }

    /// Bootstraps a cluster with this node as the only voter, unless a peer is about to do the same.
    ///
    /// A node proceeds only if it announced its intent before a poll in which no peer announced one, so two nodes that reach
    /// each other never both proceed. The node with the higher ID withdraws.
    async fn bootstrap_alone(
        &self,
        round: &PollRound,
        wait_reporter: &mut WaitReporter,
    ) -> Result<Option<BootstrapDecision>, RaftError> {
        let rivals = round.responses.iter().filter(|(_, info)| info.bootstraps_alone);
        let rival = rivals.map(|(peer, _)| peer.node_id).min();
        let was_announced = self.bootstraps_alone.swap(rival.is_none_or(|id| id > self.me.node_id), Ordering::SeqCst);
        if rival.is_some() || !was_announced {
            wait_reporter.reason = rival.map(|id| format!("node {id} was also formatted with --standalone"));
            return Ok(None);
        }
        let cluster_id = self.cluster_id().cloned().map_or_else(|| random_uuid().map(|id| id.to_string()), Ok)?;
        self.persist_cluster_id(&cluster_id, 0).await?;
        Ok(Some(self.bootstrap_with(
            &cluster_id,
            round,
            ordered::map([(raft_id(self.me.node_id, 0), self.me.member())]),
        )))
    }

    fn bootstrap_with(
        &self,
        cluster_id: &str,
        round: &PollRound,
        mut voters: BTreeMap<RaftId, Member>,
    ) -> BootstrapDecision {
        tracing::info!(cluster_id, voters = voters.len(), "bootstrapping a new cluster");
        self.me.set_recovery(Some(round.recovery()));
        let is_dynamic = self.initial_quorum.is_some() || self.connections.voter_list.shared_name().is_some();
        voters.values_mut().for_each(|voter| voter.is_dynamic = is_dynamic);
        BootstrapDecision::Bootstrap(voters)
    }

    /// Bootstraps a cluster if this node has the lowest id and all other nodes agree.
    async fn bootstrap_cluster(
        &self,
        round: &PollRound,
        wait_reporter: &mut WaitReporter,
    ) -> Result<Option<BootstrapDecision>, RaftError> {
        let count = self.connections.configured_voters().len();
        if let Some(name) = self.connections.voter_list.shared_name().filter(|_| count < SHARED_NAME_NODES_MIN) {
            wait_reporter.reason = Some(format!(
                "no cluster was found at {name}, and a new one is created only once that name has {SHARED_NAME_NODES_MIN} \
                 addresses; it has {count}. For fewer controllers, list each of them in controller.quorum.voters, or run \
                 `kafka-storage format --standalone` on the first"
            ));
            return Ok(None);
        }
        if !round.failures.is_empty() {
            return Ok(None);
        }
        if !round.is_self_listed {
            wait_reporter.reason = Some(
                "this node is not in the list of nodes, and the listed nodes have not bootstrapped a cluster yet"
                    .to_owned(),
            );
            return Ok(None);
        }
        let own_list = self.node_info().unwrap_or_default().nodes;
        if let Some((peer, _)) = round.responses.iter().find(|(_, peer_cluster_id)| peer_cluster_id.nodes != own_list) {
            wait_reporter.reason = Some(format!(
                "node {} has a different list of nodes: set the same controller.quorum.bootstrap.servers on all nodes",
                peer.node_id
            ));
            return Ok(None);
        }
        let me = self.me.member();
        let others = round.responses.iter().map(|(peer, _)| peer.member());
        let members: BTreeMap<RaftId, Member> =
            others.chain([me.clone()]).map(|member| (raft_id(member.node_id, 0), member)).collect_map();
        if members.len() < count {
            let reason = "two entries in the list of nodes have the same node.id: give each node a unique node.id, and list \
                 each node once";
            wait_reporter.reason = Some(reason.to_owned());
            return Ok(None);
        }
        if let Some(first) = members.values().next().filter(|first| **first != me) {
            wait_reporter.reason =
                Some(format!("waiting for node {} to bootstrap the cluster; see its log for the cause", first.node_id));
            return Ok(None);
        }
        let peer_cluster_id =
            || round.responses.iter().find_map(|(_, peer_cluster_id)| peer_cluster_id.cluster_id.clone());
        let cluster_id = match self.me.cluster_id.get().cloned().or_else(peer_cluster_id) {
            Some(cluster_id) => cluster_id,
            None => random_uuid()?.to_string(),
        };
        self.persist_cluster_id(&cluster_id, 0).await?;
        for (peer, _) in &round.responses {
            let request = Request::PrepareBootstrap { cluster_id: cluster_id.clone() };
            let call = self.connections.call(CallTarget::Member(peer.member()), request, JOIN_TIMEOUT);
            match call.await.map(|response| response.reply) {
                Ok(Reply::Ack) => {}
                Ok(Reply::Rejected(reason)) => {
                    wait_reporter.reason = Some(reason);
                    return Ok(None);
                }
                _ => {
                    wait_reporter.reason = Some(format!("node {} has not confirmed the bootstrap yet", peer.node_id));
                    return Ok(None);
                }
            }
        }
        Ok(Some(self.bootstrap_with(&cluster_id, round, members)))
    }

    /// Persists the cluster id and this node's identity in the data directory.
    async fn persist_cluster_id(&self, cluster_id: &str, generation: u32) -> Result<(), RaftError> {
        let own_cluster_id = self.me.cluster_id.get_or_init(|| cluster_id.to_owned());
        if own_cluster_id != cluster_id {
            let reason = format!(
                "this node belongs to cluster {own_cluster_id}, but the other nodes belong to cluster {cluster_id}"
            );
            return Err(RaftError::Config(reason));
        }
        let (disk, dir) = (Arc::clone(&self.disk), self.dir.clone());
        let (node_id, directory_id) = (self.me.node_id, self.me.directory_id);
        let properties = MetaProperties {
            generation,
            member_id: Some(self.me.member_id()).filter(|member_id| *member_id != directory_id),
            recovery: self.me.recovery().unwrap_or_default(),
            ..MetaProperties::new(own_cluster_id.clone(), node_id, directory_id)
        };
        let written = blocking(move || data_dir::write_identity(&*disk, &dir, &properties)).await;
        written.map_err(|error| RaftError::NotStarted(error.to_string()))?
    }
}

/// Handles a bootstrap request by persisting the id of the new cluster.
pub(crate) async fn handle_prepare_bootstrap(node: &Node, cluster_id: String) -> Reply {
    if node.node_info().is_none_or(|info| info.has_log) {
        return Reply::Rejected(format!("node {} may already have a metadata log", node.me.node_id));
    }
    if node.initial_quorum == Some(InitialQuorum::Standalone) {
        return Reply::Rejected(format!(
            "node {} was formatted with --standalone, and creates the cluster",
            node.me.node_id
        ));
    }
    match node.persist_cluster_id(&cluster_id, 0).await {
        Ok(()) => Reply::Ack,
        Err(error) => Reply::Rejected(error.to_string()),
    }
}
