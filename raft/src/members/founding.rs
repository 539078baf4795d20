//! Bootstrap: decides whether a node without a log joins a cluster or creates one.
//!
//! The node polls the configured nodes and joins the cluster of any node that has a log. A new cluster is bootstrapped
//! only if all of them report no log and the same list. The node with the lowest id then creates it, with all listed
//! nodes as voters. A node that lost its disk therefore finds the others or waits for them, and never creates a second
//! cluster.
//!
//! Every node persists the cluster id and its directory id before the cluster is created, so a node that restarts
//! during bootstrap keeps its identity.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::connections::Target;
use super::inquiry::{Round, Waiting};
use super::message::{CallError, Reply, Request, Unwelcome};
use super::node::Node;
use crate::directory;
use crate::error::RaftError;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::types::{Member, RaftId, generation, raft_id};
use crate::wal::WalPosition;

/// The interval between polls.
const PAUSE: Duration = Duration::from_millis(50);
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The bootstrap decision for a node without a log.
pub(super) enum Settled {
    /// Bootstrap a cluster with these voters.
    Founds(BTreeMap<RaftId, Member>),
    Joins,
    /// A peer has seen this directory with a log, so the node must not return under the same id.
    HadLog,
}

impl Node {
    /// Polls the other nodes until the bootstrap decision can be made.
    pub(super) async fn settle(&self) -> Result<Settled, RaftError> {
        let mut waiting = Waiting::new(self);
        loop {
            let round = self.inquire().await;
            for (_, error) in &round.missing {
                if let CallError::Unwelcome(reason @ Unwelcome::AnotherCluster(_)) = error {
                    return Err(reason.clone().into());
                }
            }
            round.check_not_rejected()?;
            let member_id = self.me.member_id().to_string();
            let mut statuses = round.answered.iter().filter_map(|(_, known)| known.status.as_ref());
            if statuses.any(|status| status.witnessed.get(&member_id).is_some_and(|at| *at > WalPosition::default())) {
                return Ok(Settled::HadLog);
            }
            if let Some(settled) = self.join(&round, &mut waiting).await? {
                return Ok(settled);
            }
            if !round.answered.iter().any(|(_, known)| known.has_log)
                && let Some(settled) = self.found_cluster(&round, &mut waiting).await?
            {
                return Ok(settled);
            }
            waiting.report(&round);
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Joins the cluster of a peer that has a log.
    async fn join(&self, round: &Round, waiting: &mut Waiting) -> Result<Option<Settled>, RaftError> {
        for (peer, known) in round.answered.iter().filter(|(_, known)| known.has_log) {
            let Some(cluster_id) = &known.cluster_id else { continue };
            self.belong_to(cluster_id, 0).await?;
            let directory_id = self.me.member_id().to_string();
            let taken_in = known.members.iter().find(|(_, member)| member.directory_id == directory_id);
            let id = match taken_in {
                Some((id, _)) => *id,
                None => match self.ask_to_join(&peer.member()).await {
                    Ok(id) => id,
                    Err(reason) => {
                        waiting.reason = Some(reason);
                        continue;
                    }
                },
            };
            self.me.set_recovery(Some(round.recovery()));
            self.belong_to(cluster_id, generation(id)).await?;
            tracing::info!(cluster_id, "joining the cluster through node {}", peer.node_id);
            return Ok(Some(Settled::Joins));
        }
        Ok(None)
    }

    /// Sends a join request and returns the Raft id that the leader assigned to this node.
    pub(super) async fn ask_to_join(&self, peer: &Member) -> Result<RaftId, String> {
        let mut target = Target::Member(peer.clone());
        // The first peer may redirect to the leader.
        for _ in 0..2 {
            let call = self.connections.call(target, Request::Join(self.me.member()), JOIN_TIMEOUT);
            match call.await.map(|answer| answer.reply) {
                Ok(Reply::Joined(id)) => return Ok(id),
                Ok(Reply::NotLeader(Some(leader))) => target = Target::Member(leader),
                Ok(Reply::NotLeader(None)) => return Err("the cluster has no active controller".to_owned()),
                Ok(Reply::Refused(reason)) => return Err(reason),
                Ok(_) => return Err("unexpected response type".to_owned()),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("the active controller is changing".to_owned())
    }

    /// Bootstraps a cluster if this node has the lowest id and all other nodes agree.
    async fn found_cluster(&self, round: &Round, waiting: &mut Waiting) -> Result<Option<Settled>, RaftError> {
        if !round.missing.is_empty() {
            return Ok(None);
        }
        if !round.has_me {
            waiting.reason = Some(
                "this node is not in the list of nodes, and the listed nodes have not bootstrapped a cluster yet"
                    .to_owned(),
            );
            return Ok(None);
        }
        let mine = self.known().unwrap_or_default().nodes;
        if let Some((peer, _)) = round.answered.iter().find(|(_, known)| known.nodes != mine) {
            waiting.reason = Some(format!(
                "node {} has a different list of nodes: set the same controller.quorum.bootstrap.servers on all nodes",
                peer.node_id
            ));
            return Ok(None);
        }
        let me = self.me.member();
        let others = round.answered.iter().map(|(peer, _)| peer.member());
        let members: BTreeMap<RaftId, Member> =
            others.chain([me.clone()]).map(|member| (raft_id(member.node_id, 0), member)).collect();
        if members.len() < self.connections.list().len() {
            let twice = "two entries in the list of nodes have the same node.id: give each node a unique node.id, and list \
                 each node once";
            waiting.reason = Some(twice.to_owned());
            return Ok(None);
        }
        if let Some(first) = members.values().next().filter(|first| **first != me) {
            waiting.reason =
                Some(format!("waiting for node {} to bootstrap the cluster; see its log for the cause", first.node_id));
            return Ok(None);
        }
        let known = || round.answered.iter().find_map(|(_, known)| known.cluster_id.clone());
        let cluster_id = match self.me.cluster_id.get().cloned().or_else(known) {
            Some(cluster_id) => cluster_id,
            None => random_uuid()?.to_string(),
        };
        self.belong_to(&cluster_id, 0).await?;
        for (peer, _) in &round.answered {
            let request = Request::Agree { cluster_id: cluster_id.clone() };
            let call = self.connections.call(Target::Member(peer.member()), request, JOIN_TIMEOUT);
            match call.await.map(|answer| answer.reply) {
                Ok(Reply::Agreed) => {}
                Ok(Reply::Refused(reason)) => {
                    waiting.reason = Some(reason);
                    return Ok(None);
                }
                _ => {
                    waiting.reason = Some(format!("node {} has not confirmed the bootstrap yet", peer.node_id));
                    return Ok(None);
                }
            }
        }
        tracing::info!(cluster_id, voters = members.len(), "bootstrapping a new cluster");
        self.me.set_recovery(Some(round.recovery()));
        Ok(Some(Settled::Founds(members)))
    }

    /// Persists the cluster id and this node's identity in the data directory.
    async fn belong_to(&self, cluster_id: &str, generation: u32) -> Result<(), RaftError> {
        let own = self.me.cluster_id.get_or_init(|| cluster_id.to_owned());
        if own != cluster_id {
            let reason =
                format!("this node belongs to cluster {own}, but the other nodes belong to cluster {cluster_id}");
            return Err(RaftError::Config(reason));
        }
        let (disk, dir) = (Arc::clone(&self.disk), self.dir.clone());
        let (node_id, directory_id) = (self.me.node_id, self.me.directory_id);
        let properties = MetaProperties {
            generation,
            member_id: Some(self.me.member_id()).filter(|member_id| *member_id != directory_id),
            recovery: self.me.recovery().unwrap_or_default(),
            ..MetaProperties::new(own.clone(), node_id, directory_id)
        };
        let written = crate::runtime::blocking(move || directory::claim(&*disk, &dir, &properties)).await;
        written.map_err(|error| RaftError::NotStarted(error.to_string()))?
    }
}

/// Handles a bootstrap request by persisting the id of the new cluster.
pub(super) async fn agree(node: &Node, cluster_id: String) -> Reply {
    if node.known().is_none_or(|known| known.has_log) {
        return Reply::Refused(format!("node {} may already have a metadata log", node.me.node_id));
    }
    match node.belong_to(&cluster_id, 0).await {
        Ok(()) => Reply::Agreed,
        Err(error) => Reply::Refused(error.to_string()),
    }
}
