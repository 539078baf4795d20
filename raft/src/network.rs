//! openraft's network layer, on top of a pluggable [`Transport`].
//!
//! A single node's transport rejects every request; the TCP transport is in `transport/`.
//!
//! Both sender and receiver reject a batch whose first entry does not follow `prev_log_id`. openraft 0.9 may send such
//! a batch when the log is purged ahead of a slow follower. Accepting it would leave a gap in the follower's log that
//! is detected only at the next start.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{
    Fatal, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed, StreamingError,
    Timeout, Unreachable,
};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, SnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RPCTypes, RaftNetwork, RaftNetworkFactory, Snapshot};

use self::replicator::Replicator;
use crate::leader_lease::LeaderLease;
use crate::types::{Entry, LogId, Member, Raft, RaftId, SnapshotFile, SnapshotMeta, TypeConfig, Vote};
use crate::wal::UnreadableEntries;

/// The backoff between attempts to reach a member.
const UNREACHABLE_BACKOFF: Duration = Duration::from_millis(100);

/// A Raft request between members.
#[derive(Debug)]
pub(crate) enum PeerRequest {
    AppendEntries(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<RaftId>),
    Snapshot { vote: Vote, meta: SnapshotMeta, file: SnapshotFile },
}

/// The reply to a `PeerRequest`.
#[derive(Debug)]
pub(crate) enum PeerReply {
    AppendEntries(Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>>),
    Vote(Result<VoteResponse<RaftId>, RaftError<RaftId>>),
    Snapshot(Result<SnapshotResponse<RaftId>, Fatal<RaftId>>),
    /// The request was rejected without being processed.
    Rejected(String),
}

/// A pending reply.
pub(crate) type PendingReply = Pin<Box<dyn Future<Output = io::Result<PeerReply>> + Send>>;

/// Carries requests to other members. A reply whose kind does not match the request is a transport error.
pub(crate) trait Transport: Send + Sync + 'static {
    fn exchange(&self, target: RaftId, member: Member, request: PeerRequest) -> PendingReply;
}

/// The transport of a single-node quorum.
pub(crate) struct NoPeers;

impl Transport for NoPeers {
    fn exchange(&self, target: RaftId, _: Member, _: PeerRequest) -> PendingReply {
        let message = format!("cannot reach member {target}: this node runs a single-node metadata quorum");
        Box::pin(std::future::ready(Err(io::Error::new(io::ErrorKind::Unsupported, message))))
    }
}

/// Returns an error message if `entries` do not directly follow `previous`.
fn gap_error(previous: Option<&LogId>, entries: &[Entry]) -> Option<String> {
    let first = entries.first()?.log_id.index;
    let expected = previous.map_or(0, |previous| previous.index + 1);
    (first != expected).then(|| format!("a batch starts at entry {first}, expected entry {expected}"))
}

/// Passes a peer's request to openraft.
pub(crate) async fn serve(raft: &Raft, request: PeerRequest) -> PeerReply {
    match request {
        PeerRequest::AppendEntries(request) => match gap_error(request.prev_log_id.as_ref(), &request.entries) {
            Some(reason) => PeerReply::Rejected(reason),
            None => PeerReply::AppendEntries(raft.append_entries(request).await),
        },
        PeerRequest::Vote(request) => PeerReply::Vote(raft.vote(request).await),
        PeerRequest::Snapshot { vote, meta, file } => {
            let snapshot = Snapshot { meta, snapshot: Box::new(file) };
            PeerReply::Snapshot(raft.install_full_snapshot(vote, snapshot).await)
        }
    }
}

/// Creates a [`Peer`] for each member that openraft contacts.
pub(crate) struct Network {
    transport: Arc<dyn Transport>,
    leader_lease: Arc<LeaderLease>,
    unreadable: Arc<UnreadableEntries>,
}

impl Network {
    /// Creates the network layer. It records in `leader_lease` which members accept this node as the leader.
    pub(crate) fn new(transport: Arc<dyn Transport>, leader_lease: Arc<LeaderLease>) -> Network {
        Network { transport, leader_lease, unreadable: Arc::default() }
    }

    /// Fails the requests whose entries the log could not read.
    pub(crate) fn with_unreadable(self, unreadable: Arc<UnreadableEntries>) -> Network {
        Network { unreadable, ..self }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: RaftId, member: &Member) -> Peer {
        let link = PeerLink { transport: Arc::clone(&self.transport), target, member: member.clone() };
        let replicator = Replicator::new(link.clone(), Arc::clone(&self.leader_lease));
        Peer { replicator, link, unreadable: Arc::clone(&self.unreadable) }
    }
}

/// The transport, bound to one member.
#[derive(Clone)]
struct PeerLink {
    transport: Arc<dyn Transport>,
    target: RaftId,
    member: Member,
}

/// openraft's client for one member.
pub(crate) struct Peer {
    link: PeerLink,
    replicator: Replicator,
    unreadable: Arc<UnreadableEntries>,
}

type PeerError<E> = RPCError<RaftId, Member, E>;

impl PeerLink {
    fn send(&self, request: PeerRequest) -> PendingReply {
        self.transport.exchange(self.target, self.member.clone(), request)
    }

    async fn exchange<E: std::error::Error>(
        &self,
        request: PeerRequest,
        rpc: RPCTypes,
        option: &RPCOption,
    ) -> Result<PeerReply, PeerError<E>> {
        let timeout = option.hard_ttl();
        match tokio::time::timeout(timeout, self.send(request)).await {
            Ok(Ok(PeerReply::Rejected(reason))) => Err(unreachable(io::Error::other(reason))),
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(error)) => Err(unreachable(error)),
            Err(_) => Err(RPCError::Timeout(Timeout { action: rpc, id: self.target, target: self.target, timeout })),
        }
    }

    fn remote_error<E: std::error::Error>(&self, error: E) -> PeerError<E> {
        RPCError::RemoteError(RemoteError::new(self.target, error))
    }
}

fn unreachable<E: std::error::Error>(error: io::Error) -> PeerError<E> {
    RPCError::Unreachable(Unreachable::new(&error))
}

/// Builds a vote that is higher than every real vote of `term`. A leader of that term steps down when it sees this
/// vote.
fn step_down_vote(term: u64) -> Vote {
    Vote::new(term, RaftId::MAX)
}

/// Returns the vote to pass to openraft on the leader, given the vote in a follower's reply. Normally that is the
/// follower's vote unchanged.
///
/// The exception is a vote for the leader's own node in a later term, cast during a campaign that overlapped the
/// election. openraft would adopt such a vote without stepping down and never campaign again, so it is replaced by a
/// vote that forces the leader to step down.
fn to_step_down_vote(leader: Vote, follower: Vote) -> Vote {
    let is_own_later_vote = follower > leader && follower.leader_id.node_id == leader.leader_id.node_id;
    if is_own_later_vote { step_down_vote(follower.leader_id.term) } else { follower }
}

fn unexpected_response() -> NetworkError {
    NetworkError::new(&io::Error::other("unexpected response type"))
}

impl RaftNetwork<TypeConfig> for Peer {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<RaftId>, PeerError<RaftError<RaftId>>> {
        if let Some(reason) = gap_error(rpc.prev_log_id.as_ref(), &rpc.entries) {
            tracing::warn!(
                target = self.link.target,
                gap = reason,
                "skipped sending a non-contiguous batch of metadata entries"
            );
            return Err(unreachable(io::Error::other(reason)));
        }
        if rpc.entries.is_empty() && self.unreadable.take() {
            return Err(unreachable(io::Error::other("this node cannot read the entries from its metadata log")));
        }
        self.replicator.append(rpc, option.hard_ttl()).await
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<RaftId>, PeerError<RaftError<RaftId, InstallSnapshotError>>> {
        // Chunked snapshot transfer is openraft's legacy API. openraft calls `full_snapshot` instead of this method.
        Err(unreachable(io::Error::new(io::ErrorKind::Unsupported, "chunked snapshot transfer is not supported")))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<RaftId>,
        option: RPCOption,
    ) -> Result<VoteResponse<RaftId>, PeerError<RaftError<RaftId>>> {
        match self.link.exchange(PeerRequest::Vote(rpc), RPCTypes::Vote, &option).await? {
            PeerReply::Vote(result) => result.map_err(|error| self.link.remote_error(error)),
            _ => Err(unexpected_response().into()),
        }
    }

    fn backoff(&self) -> Backoff {
        // A short, constant backoff, so that a restarted member hears from the leader before it starts an election.
        Backoff::new(std::iter::repeat(UNREACHABLE_BACKOFF))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<TypeConfig>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<RaftId>, StreamingError<TypeConfig, Fatal<RaftId>>> {
        let last_log_id = snapshot.meta.last_log_id;
        let request = PeerRequest::Snapshot { vote, meta: snapshot.meta, file: *snapshot.snapshot };
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            reply = self.link.exchange::<Fatal<RaftId>>(request, RPCTypes::InstallSnapshot, &option) => reply,
        };
        match reply {
            Ok(PeerReply::Snapshot(Ok(response))) => {
                if response.vote == vote {
                    self.replicator.record_match(vote, last_log_id);
                }
                Ok(SnapshotResponse::new(to_step_down_vote(vote, response.vote)))
            }
            Ok(PeerReply::Snapshot(Err(fatal))) => Err(RemoteError::new(self.link.target, fatal).into()),
            Ok(_) => Err(unexpected_response().into()),
            Err(RPCError::Timeout(timeout)) => Err(timeout.into()),
            Err(RPCError::Unreachable(unreachable)) => Err(unreachable.into()),
            Err(RPCError::Network(network)) => Err(network.into()),
            Err(RPCError::RemoteError(remote_error)) => Err(remote_error.into()),
            Err(RPCError::PayloadTooLarge(_)) => Err(unexpected_response().into()),
        }
    }
}

mod replicator;

#[cfg(test)]
mod tests;
