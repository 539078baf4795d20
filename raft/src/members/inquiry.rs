//! Polls the other nodes for their state, and reports what a starting node is waiting for.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::connections::{Answer, Target};
use super::greeting::Hello;
use super::message::{CallError, Known, Reply, Request, Unwelcome};
use super::node::Node;
use crate::MemberAddress;
use crate::error::RaftError;
use crate::meta_properties::Recovery;
use crate::types::Address;

/// A waiting node first logs its reason after this time, and then at the longer interval.
const FIRST_LOG_DELAY: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The responses to one poll.
pub(super) struct Round {
    pub(super) answered: Vec<(Hello, Known)>,
    /// The nodes that did not respond, with the errors.
    pub(super) missing: Vec<(Address, CallError)>,
    /// Whether this node is in the configured list.
    pub(super) has_me: bool,
    /// Whether every other node of the configured list responded.
    pub(super) is_list_complete: bool,
}

impl Round {
    /// The latest recovery among the nodes that responded.
    pub(super) fn recovery(&self) -> Recovery {
        self.answered.iter().filter_map(|(peer, _)| peer.recovery()).max().unwrap_or_default()
    }

    /// Fails if a peer says that this node must not run.
    pub(super) fn check_not_rejected(&self) -> Result<(), RaftError> {
        let rejection = self.missing.iter().find_map(|(_, error)| match error {
            CallError::Unwelcome(reason @ (Unwelcome::Duplicate(_) | Unwelcome::Fenced(_))) => Some(reason.clone()),
            _ => None,
        });
        rejection.map_or(Ok(()), |reason| Err(reason.into()))
    }
}

impl Node {
    /// Polls all other nodes of the configured list concurrently.
    pub(super) async fn inquire(&self) -> Round {
        self.inquire_within(self.connections.request_timeout / 2).await
    }

    pub(super) async fn inquire_within(&self, limit: Duration) -> Round {
        self.ask(BTreeSet::new(), limit).await
    }

    /// Like `inquire`, but also polls the observers in this node's log whose addresses are known.
    pub(super) async fn inquire_members(&self) -> Round {
        let membership = self.stored_membership();
        let voters: Vec<_> = membership.voter_ids().collect();
        let observers =
            membership.nodes().filter(|(id, member)| !voters.contains(id) && member.node_id != self.me.node_id);
        let addresses = observers.filter_map(|(_, member)| self.connections.heard(&member.directory_id));
        self.ask(addresses.collect(), self.connections.request_timeout / 2).await
    }

    async fn ask(&self, mut addresses: BTreeSet<Address>, limit: Duration) -> Round {
        let is_me = |listed: &MemberAddress| {
            listed.node_id == Some(self.me.node_id) || Address::from(listed) == self.me.address
        };
        let list = self.connections.list();
        addresses.extend(list.iter().filter(|listed| !is_me(listed)).map(Address::from));
        let call = |address: Address| {
            let call = self.connections.call(Target::Address(address.clone()), Request::Inquire, limit);
            (address, timeout(limit, call))
        };
        let calls: Vec<_> = addresses.into_iter().map(call).collect();
        let mut round =
            Round { answered: Vec::new(), missing: Vec::new(), has_me: list.iter().any(is_me), is_list_complete: true };
        for (address, call) in calls {
            let error = match call.await.unwrap_or_else(|_| Err(CallError::Unanswered(io::ErrorKind::TimedOut.into())))
            {
                // The configured list uses a different host name for this node.
                Ok(Answer { peer, .. }) if self.me.is_myself(&peer) => {
                    round.has_me = true;
                    continue;
                }
                Ok(Answer { peer, reply: Reply::Known(known) }) => {
                    round.answered.push((peer, *known));
                    continue;
                }
                Ok(Answer { reply: Reply::Refused(reason), .. }) => CallError::Unanswered(io::Error::other(reason)),
                Ok(_) => CallError::Unanswered(io::ErrorKind::InvalidData.into()),
                Err(error) => error,
            };
            round.is_list_complete &= !self.connections.is_listed(&address);
            round.missing.push((address, error));
        }
        // A node without a log can reach fenced nodes too, and must not join them.
        let recovery = round.recovery();
        round.answered.retain(|(peer, _)| peer.recovery().is_none_or(|theirs| theirs == recovery));
        round.answered.iter().for_each(|(_, known)| self.connections.note_addresses(known));
        round
    }
}

/// Logs and publishes why a starting node is waiting.
pub(super) struct Waiting {
    log_at: Instant,
    published: watch::Sender<Option<String>>,
    pub(super) reason: Option<String>,
}

impl Waiting {
    pub(super) fn new(node: &Node) -> Waiting {
        Waiting { log_at: Instant::now() + FIRST_LOG_DELAY, published: node.wait_reason.clone(), reason: None }
    }

    pub(super) fn report(&mut self, round: &Round) {
        self.published.send_replace(self.reason.clone());
        let reason = self.reason.take();
        if Instant::now() < self.log_at {
            return;
        }
        self.log_at = Instant::now() + LOG_INTERVAL;
        let missing = round.missing.iter().map(|(address, error)| format!("{address}: {error}"));
        let reasons: Vec<String> = reason.into_iter().chain(missing).collect();
        tracing::warn!("waiting for other nodes of the metadata quorum: {}", reasons.join("; "));
    }
}
