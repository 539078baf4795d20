//! Polls the other nodes for their state, and reports what a starting node is waiting for.

use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::admission::RECOVERY_HINT;
use crate::config::MemberAddress;
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::meta_properties::RecoveryId;
use crate::node::Node;
use crate::transport::connection_pool::{CallResponse, CallTarget};
use crate::transport::handshake::Hello;
use crate::transport::message::{CallError, HandshakeRejected, NodeInfo, Reply, Request};
use crate::types::{Address, is_dynamic};

/// A starting node first logs why it is waiting after this delay, and then every `LOG_INTERVAL`.
const FIRST_LOG_DELAY: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The responses to one poll.
pub(super) struct PollRound {
    pub(super) responses: Vec<(Hello, NodeInfo)>,
    /// The nodes that did not respond, with the errors.
    pub(super) failures: Vec<(Address, CallError)>,
    /// Whether this node is in the configured list of voters.
    pub(super) is_self_listed: bool,
    /// Whether every other node in the configured list of voters responded.
    pub(super) is_list_complete: bool,
}

impl PollRound {
    /// The highest recovery id among the responding nodes. It identifies the latest `ottla cluster recover` run on any
    /// of them.
    pub(super) fn recovery(&self) -> RecoveryId {
        self.responses.iter().filter_map(|(peer, _)| peer.recovery()).max().unwrap_or_default()
    }

    pub(super) fn has_active_controller(&self) -> bool {
        self.active_controllers().next().is_some()
    }

    /// The reports of the nodes that claim to be the active controller.
    pub(super) fn active_controllers(&self) -> impl Iterator<Item = &NodeInfo> {
        let reports = self.responses.iter().map(|(_, info)| info);
        reports.filter(|info| info.status.is_active_controller)
    }

    /// Whether a node that did not respond may be running nonetheless.
    pub(super) fn has_silent_peer(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof};
        self.failures.iter().any(|(_, error)| match error {
            CallError::Unreachable(error) => {
                matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | TimedOut | UnexpectedEof)
            }
            CallError::NoResponse(_) | CallError::HandshakeRejected(_) => true,
        })
    }

    /// Describes the nodes that did not respond.
    pub(super) fn missing(&self) -> impl Iterator<Item = String> {
        self.failures.iter().map(|(address, error)| format!("{address}: {error}"))
    }

    /// Fails if a peer rejected this node's handshake because this node is a duplicate or is fenced, and so must not
    /// run.
    pub(super) fn check_not_rejected(&self) -> Result<(), RaftError> {
        let rejection = self.failures.iter().find_map(|(_, error)| match error {
            CallError::HandshakeRejected(reason @ (HandshakeRejected::Duplicate(_) | HandshakeRejected::Fenced(_))) => {
                Some(reason.clone())
            }
            _ => None,
        });
        rejection.map_or(Ok(()), |reason| Err(reason.into()))
    }
}

impl Node {
    /// Polls the other configured nodes and, with dynamic membership, the voters concurrently.
    pub(super) async fn poll_peers(&self) -> PollRound {
        self.poll_peers_within(self.connections.request_timeout / 2).await
    }

    pub(super) async fn poll_peers_within(&self, limit: Duration) -> PollRound {
        self.poll_addresses(BTreeSet::new(), limit).await
    }

    /// Like `poll_peers`, but also polls the observers in this node's log whose addresses are known.
    pub(super) async fn poll_peers_and_observers(&self) -> PollRound {
        let membership = self.stored_membership();
        let voters: Vec<_> = membership.voter_ids().collect();
        let observers =
            membership.nodes().filter(|(id, member)| !voters.contains(id) && member.node_id != self.me.node_id);
        let addresses = observers.filter_map(|(_, member)| self.connections.advertised(&member.directory_id));
        self.poll_addresses(addresses.collect_set(), self.connections.request_timeout / 2).await
    }

    /// Returns the addresses to poll besides the configured ones, which may be out of date with dynamic membership.
    fn dynamic_peers(&self) -> Vec<Address> {
        let membership = self.handles().map(RaftHandles::membership).filter(|membership| membership.log_id().is_some());
        match membership {
            Some(membership) if is_dynamic(&membership) => {
                let voters = membership.voter_ids().filter_map(|id| membership.membership().get_node(&id));
                voters.filter_map(|voter| self.connections.last_known_address(voter)).collect()
            }
            // A starting node's log may be outdated or lost, so it asks every node that it has heard of.
            None if self.expects_dynamic_membership.load(Ordering::Relaxed) => self.connections.known_addresses(),
            _ => Vec::new(),
        }
    }

    async fn poll_addresses(&self, mut addresses: BTreeSet<Address>, limit: Duration) -> PollRound {
        let is_self = |listed: &MemberAddress| {
            listed.node_id == Some(self.me.node_id) || Address::from(listed) == self.me.address
        };
        // Between the decision to bootstrap and the first log entry, peers must still see the list that was agreed on.
        if self.handles().is_none_or(|handles| handles.membership().log_id().is_some()) {
            let _ = timeout(limit, self.connections.voter_list.refresh()).await;
        }
        let list = self.connections.configured_voters();
        addresses.extend(list.iter().filter(|listed| !is_self(listed)).map(Address::from));
        addresses.extend(self.dynamic_peers().into_iter().filter(|address| *address != self.me.address));
        let call = |address: Address| {
            let call = self.connections.call(CallTarget::Address(address.clone()), Request::NodeInfo, limit);
            (address, timeout(limit, call))
        };
        let calls: Vec<_> = addresses.into_iter().map(call).collect();
        let mut round = PollRound {
            responses: Vec::new(),
            failures: Vec::new(),
            is_self_listed: list.iter().any(is_self),
            is_list_complete: true,
        };
        for (address, call) in calls {
            let error = match call.await.unwrap_or_else(|_| Err(CallError::NoResponse(io::ErrorKind::TimedOut.into())))
            {
                // This node has polled itself: the configured voter list names it by a different host name.
                Ok(CallResponse { peer, .. }) if self.me.is_own_process(&peer) => {
                    round.is_self_listed = true;
                    continue;
                }
                Ok(CallResponse { peer, reply: Reply::NodeInfo(info) }) => {
                    round.responses.push((peer, *info));
                    continue;
                }
                Ok(CallResponse { reply: Reply::Rejected(reason), .. }) => {
                    CallError::NoResponse(io::Error::other(reason))
                }
                Ok(_) => CallError::NoResponse(io::ErrorKind::InvalidData.into()),
                Err(error) => error,
            };
            round.is_list_complete &= !self.connections.is_listed(&address);
            round.failures.push((address, error));
        }
        // Drop the responses of nodes that missed the latest `ottla cluster recover` and are therefore fenced. A node
        // without a log can still connect to them, but must not join them.
        let recovery = round.recovery();
        round.responses.retain(|(peer, _)| peer.recovery().is_none_or(|peer_recovery| peer_recovery == recovery));
        round.responses.iter().for_each(|(_, info)| self.connections.record_addresses(info));
        if round.responses.iter().any(|(_, info)| info.is_dynamic()) {
            self.expects_dynamic_membership.store(true, Ordering::Relaxed);
        }
        round
    }
}

/// Logs and publishes why a starting node is waiting.
pub(super) struct WaitReporter {
    log_at: Instant,
    published: watch::Sender<Option<String>>,
    pub(super) reason: Option<String>,
}

impl WaitReporter {
    pub(super) fn new(node: &Node) -> WaitReporter {
        WaitReporter { log_at: Instant::now() + FIRST_LOG_DELAY, published: node.wait_reason.clone(), reason: None }
    }

    pub(super) fn report(&mut self, round: &PollRound) {
        self.published.send_replace(self.reason.clone());
        let reason = self.reason.take();
        if Instant::now() < self.log_at {
            return;
        }
        self.log_at = Instant::now() + LOG_INTERVAL;
        let has_stalled_cluster =
            round.responses.iter().any(|(_, info)| info.has_log) && !round.has_active_controller();
        let has_hint = reason.as_ref().is_some_and(|reason| reason.contains(RECOVERY_HINT));
        let hint = (has_stalled_cluster && !has_hint).then(|| RECOVERY_HINT.to_owned());
        let reasons: Vec<String> = reason.into_iter().chain(round.missing()).chain(hint).collect();
        tracing::warn!("waiting for other nodes of the metadata quorum: {}", reasons.join("; "));
    }
}
