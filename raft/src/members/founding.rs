//! Where a node without a log belongs.
//!
//! It asks the nodes of the list. If one has a log, that is the cluster to join. Only when all of them answer that they have
//! none, and were told the same list, is there no cluster yet: then the node with the lowest id founds one, with all of
//! them as voters. So a node that lost its disk finds the others, or waits for them; it never founds a second cluster.
//!
//! Before a cluster is founded, each of its nodes has written down which one it will be: whoever is started again meanwhile
//! is still the same directory.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::connections::{Answer, Target};
use super::greeting::Hello;
use super::lock;
use super::message::{CallError, Known, Reply, Request, Unwelcome};
use super::node::Node;
use crate::MemberAddress;
use crate::directory;
use crate::error::RaftError;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::types::{Address, Member, RaftId, generation, raft_id};

/// Between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(50);
const INQUIRY_TIMEOUT: Duration = Duration::from_secs(1);
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How often somebody who waits hears for whom.
const TELL_INTERVAL: Duration = Duration::from_secs(10);

/// What a node without a log is to be.
pub(crate) struct Settled {
    /// How many directories it had before.
    pub(crate) generation: u32,
    /// The voters of the cluster that it is to found.
    pub(crate) founds: Option<BTreeMap<RaftId, Member>>,
}

/// What the nodes of the list answered.
pub(super) struct Round {
    pub(super) answered: Vec<(Hello, Known)>,
    /// Who did not answer, and why.
    pub(super) missing: Vec<(Address, CallError)>,
    /// Whether this node is in the list.
    pub(super) has_me: bool,
}

impl Node {
    /// Asks all others of the list at once.
    pub(super) async fn inquire(&self) -> Round {
        let is_me = |listed: &&MemberAddress| {
            listed.node_id == Some(self.me.node_id) || Address::from(*listed) == self.me.address
        };
        let list = self.connections.list();
        let mut round = Round { answered: Vec::new(), missing: Vec::new(), has_me: list.iter().any(|one| is_me(&one)) };
        let calls: Vec<_> = list
            .iter()
            .filter(|listed| !is_me(listed))
            .map(|listed| {
                let address = Address::from(listed);
                let call = self.connections.call(Target::Address(address.clone()), Request::Inquire, INQUIRY_TIMEOUT);
                (address, tokio::time::timeout(INQUIRY_TIMEOUT, call))
            })
            .collect();
        for (address, call) in calls {
            let answer = call.await.unwrap_or_else(|_| Err(CallError::Unanswered(io::ErrorKind::TimedOut.into())));
            match answer {
                // It is called otherwise in the list.
                Ok(Answer { peer, .. }) if peer.directory_id == self.me.directory_id.to_string() => round.has_me = true,
                Ok(Answer { peer, reply: Reply::Known(known) }) => round.answered.push((peer, known)),
                Ok(Answer { reply: Reply::Refused(reason), .. }) => {
                    round.missing.push((address, CallError::Unanswered(io::Error::other(reason))));
                }
                Ok(_) => round.missing.push((address, CallError::Unanswered(io::ErrorKind::InvalidData.into()))),
                Err(error) => round.missing.push((address, error)),
            }
        }
        round
    }

    /// Finds out where a node without a log belongs. Waits for as long as that cannot be known.
    pub(crate) async fn settle(&self) -> Result<Settled, RaftError> {
        let mut waiting = Waiting::new();
        loop {
            let round = self.inquire().await;
            for (_, error) in &round.missing {
                if let CallError::Unwelcome(reason @ Unwelcome::AnotherCluster(_)) = error {
                    return Err(reason.clone().into());
                }
            }
            if let Some(settled) = self.join(&round, &mut waiting).await? {
                return Ok(settled);
            }
            if !round.answered.iter().any(|(_, known)| known.has_log)
                && let Some(settled) = self.found_cluster(&round, &mut waiting).await?
            {
                return Ok(settled);
            }
            waiting.tell(&round);
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Joins the cluster that others know.
    async fn join(&self, round: &Round, waiting: &mut Waiting) -> Result<Option<Settled>, RaftError> {
        for (peer, known) in round.answered.iter().filter(|(_, known)| known.has_log) {
            let Some(cluster_id) = &known.cluster_id else { continue };
            self.belong_to(cluster_id, 0).await?;
            let directory_id = self.me.directory_id.to_string();
            let taken_in = known.members.iter().find(|(_, member)| member.directory_id == directory_id);
            let id = match taken_in {
                Some((id, _)) => *id,
                None => match self.ask_to_join(peer).await {
                    Ok(id) => id,
                    Err(reason) => {
                        waiting.reason = Some(reason);
                        continue;
                    }
                },
            };
            let generation = generation(id);
            self.belong_to(cluster_id, generation).await?;
            tracing::info!(cluster_id, "joins the cluster that node {} knows", peer.node_id);
            return Ok(Some(Settled { generation, founds: None }));
        }
        Ok(None)
    }

    async fn ask_to_join(&self, peer: &Hello) -> Result<RaftId, String> {
        let mut target = Target::Address(peer.address.clone());
        // The first knows who leads, if anybody does.
        for _ in 0..2 {
            let call = self.connections.call(target, Request::Join(self.me.member()), JOIN_TIMEOUT);
            match call.await.map(|answer| answer.reply) {
                Ok(Reply::Joined(id)) => return Ok(id),
                Ok(Reply::NotLeader(Some(leader))) => target = Target::Member(leader),
                Ok(Reply::NotLeader(None)) => return Err("the cluster has no leader".to_owned()),
                Ok(Reply::Refused(reason)) => return Err(reason),
                Ok(_) => return Err("the reply is not one to this request".to_owned()),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("the leader changes".to_owned())
    }

    /// Founds a cluster, if that is for this node to do, and all others agree.
    async fn found_cluster(&self, round: &Round, waiting: &mut Waiting) -> Result<Option<Settled>, RaftError> {
        if !round.missing.is_empty() {
            return Ok(None);
        }
        if !round.has_me {
            waiting.reason =
                Some("this node is not in the list, and those that are have not founded a cluster".to_owned());
            return Ok(None);
        }
        let mine = self.known().unwrap_or_default().nodes;
        if let Some((peer, _)) = round.answered.iter().find(|(_, known)| known.nodes != mine) {
            waiting.reason = Some(format!(
                "node {} was told another list of nodes: set the same controller.quorum.bootstrap.servers on all",
                peer.node_id
            ));
            return Ok(None);
        }
        let me = self.me.member();
        let others = round.answered.iter().map(|(peer, _)| peer.member());
        let members: BTreeMap<RaftId, Member> =
            others.chain([me.clone()]).map(|member| (raft_id(member.node_id, 0), member)).collect();
        if members.len() < self.connections.list().len() {
            let twice = "two entries of the list lead to the same node.id: give each node its own, and name each once";
            waiting.reason = Some(twice.to_owned());
            return Ok(None);
        }
        if let Some(first) = members.values().next().filter(|first| **first != me) {
            waiting.reason = Some(format!("node {} is to found the cluster: its log says why it waits", first.node_id));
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
                    waiting.reason = Some(format!("node {} has not said whether it agrees", peer.node_id));
                    return Ok(None);
                }
            }
        }
        tracing::info!(cluster_id, voters = members.len(), "founds a cluster");
        Ok(Some(Settled { generation: 0, founds: Some(members) }))
    }

    /// Writes down which cluster this directory belongs to.
    async fn belong_to(&self, cluster_id: &str, generation: u32) -> Result<(), RaftError> {
        let own = self.me.cluster_id.get_or_init(|| cluster_id.to_owned());
        if own != cluster_id {
            let reason = format!("this node belongs to cluster {own}, and the others to cluster {cluster_id}");
            return Err(RaftError::Config(reason));
        }
        let (disk, dir) = (Arc::clone(&self.disk), self.dir.clone());
        let (node_id, directory_id) = (self.me.node_id, self.me.directory_id);
        let properties = MetaProperties { cluster_id: own.clone(), node_id, directory_id, generation };
        let written = tokio::task::spawn_blocking(move || directory::claim(&*disk, &dir, &properties)).await;
        written.map_err(|error| RaftError::NotStarted(error.to_string()))?
    }

    /// Waits until the image has everything that was committed when this was called.
    pub(crate) async fn catch_up(&self) -> Result<(), RaftError> {
        let reason = Mutex::new(None);
        tokio::select! {
            caught_up = self.await_committed(&reason) => caught_up,
            // Others hear at once where this node is, if it has moved.
            error = self.look_around(&reason) => Err(error),
        }
    }

    async fn await_committed(&self, reason: &Mutex<Option<String>>) -> Result<(), RaftError> {
        let core = self.core().ok_or_else(|| RaftError::NotStarted("it does not take part yet".to_owned()))?;
        loop {
            match self.committed().await {
                Ok(index) => {
                    *lock(reason) = Some(format!("this node does not have entry {index} of the log yet"));
                    let mut images = core.published.subscribe();
                    let caught_up = images.wait_for(|image| image.applied_index() >= index).await;
                    return caught_up.map(drop).map_err(|error| RaftError::NotStarted(error.to_string()));
                }
                Err(why) => *lock(reason) = Some(why),
            }
            if let Err(fatal) = &core.raft.metrics().borrow().running_state {
                return Err(RaftError::NotStarted(fatal.to_string()));
            }
            tokio::time::sleep(PAUSE / 2).await;
        }
    }

    /// Ends only with an error.
    async fn look_around(&self, reason: &Mutex<Option<String>>) -> RaftError {
        let mut waiting = Waiting::new();
        loop {
            let round = self.inquire().await;
            if let Err(error) = self.check_not_replaced(&round) {
                return error;
            }
            waiting.reason.clone_from(&*lock(reason));
            waiting.tell(&round);
            tokio::time::sleep(INQUIRY_TIMEOUT).await;
        }
    }

    /// A directory that was lost, replaced, and found again would wait forever: nobody tells it anything.
    fn check_not_replaced(&self, round: &Round) -> Result<(), RaftError> {
        let (node_id, directory_id) = (self.me.node_id, self.me.directory_id.to_string());
        let is_replaced = |(_, known): &(Hello, Known)| {
            let mut same = known.members.values().filter(|member| member.node_id == node_id).peekable();
            known.leader.is_some() && same.peek().is_some() && same.all(|member| member.directory_id != directory_id)
        };
        match round.answered.iter().find(|answer| is_replaced(answer)) {
            None => Ok(()),
            Some((peer, _)) => Err(RaftError::Mismatch {
                path: self.dir.clone(),
                reason: format!(
                    "node {} knows another data directory of node.id={node_id}, which has taken the place of this one: \
                     use that, or an empty one",
                    peer.node_id
                ),
            }),
        }
    }
}

/// Agrees to belong to a cluster that is about to be founded.
pub(super) async fn agree(node: &Node, cluster_id: String) -> Reply {
    if node.known().is_none_or(|known| known.has_log) {
        return Reply::Refused(format!("node {} may have a log already", node.me.node_id));
    }
    match node.belong_to(&cluster_id, 0).await {
        Ok(()) => Reply::Agreed,
        Err(error) => Reply::Refused(error.to_string()),
    }
}

/// Somebody waits for other nodes, and says so now and then.
struct Waiting {
    told: Instant,
    reason: Option<String>,
}

impl Waiting {
    fn new() -> Waiting {
        Waiting { told: Instant::now(), reason: None }
    }

    fn tell(&mut self, round: &Round) {
        if self.told.elapsed() < TELL_INTERVAL {
            return;
        }
        self.told = Instant::now();
        let missing = round.missing.iter().map(|(address, error)| format!("{address}: {error}"));
        let reasons: Vec<String> = self.reason.take().into_iter().chain(missing).collect();
        tracing::warn!("waits for other nodes of the metadata quorum: {}", reasons.join("; "));
    }
}
