//! Replication to one member: one batch at a time, with heartbeats while a batch is slow.
//!
//! openraft times out a batch after one heartbeat interval and resends it. A large command would never complete that
//! way, and the member would start an election in the meantime. A batch therefore stays in flight after the timeout.
//! When openraft resends the batch, the replicator returns the original's result if it has arrived. Otherwise the
//! replicator sends an empty heartbeat and reports no progress.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::RPCTypes;
use openraft::error::{RPCError, RaftError, Timeout};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::time::Instant;

use super::{
    PeerError, PeerLink, PeerReply, PeerRequest, PendingReply, step_down_vote, to_step_down_vote, unexpected_response,
    unreachable,
};
use crate::leader_lease::LeaderLease;
use crate::types::{LogId, RaftId, TypeConfig, Vote};

/// After this long without a reply, the pending requests are dropped, because the connection may be dead.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

type Request = AppendEntriesRequest<TypeConfig>;
type Response = Result<AppendEntriesResponse<RaftId>, PeerError<RaftError<RaftId>>>;

pub(super) struct Replicator {
    link: PeerLink,
    leader_lease: Arc<LeaderLease>,
    /// The batch in flight.
    batch: Option<InFlightAppend>,
    /// The empty heartbeat in flight alongside the batch.
    heartbeat: Option<InFlightAppend>,
    last_reply_at: Instant,
}

struct InFlightAppend {
    vote: Vote,
    prev_log_id: Option<LogId>,
    last_log_id: Option<LogId>,
    sent_at: Instant,
    /// Never locked. The mutex only provides the `Sync` bound that openraft requires.
    reply: Mutex<PendingReply>,
}

impl Replicator {
    pub(super) fn new(link: PeerLink, leader_lease: Arc<LeaderLease>) -> Replicator {
        Replicator { link, leader_lease, batch: None, heartbeat: None, last_reply_at: Instant::now() }
    }

    /// Sends a batch of entries to the member, or waits for the reply to the batch already in flight. Returns before
    /// `timeout` elapses.
    pub(super) async fn append(&mut self, request: Request, timeout: Duration) -> Response {
        let (vote, prev_log_id) = (request.vote, request.prev_log_id);
        let response = self.exchange(request, timeout).await?;
        if response == AppendEntriesResponse::Conflict
            && prev_log_id <= self.leader_lease.matched(vote.leader_id, self.link.target)
        {
            // The follower has lost entries that it acknowledged, but openraft cannot lower a follower's progress
            // within a term. Reporting a higher vote makes this leader step down, and the next leader finds out where
            // each follower's log ends.
            tracing::warn!(
                node = self.link.member.node_id,
                "a follower has lost metadata that it acknowledged; starting a new term"
            );
            return Ok(AppendEntriesResponse::HigherVote(step_down_vote(vote.leader_id.term)));
        }
        Ok(match response {
            AppendEntriesResponse::HigherVote(higher) => {
                AppendEntriesResponse::HigherVote(to_step_down_vote(vote, higher))
            }
            response => response,
        })
    }

    /// Records that the member has acknowledged the log up to `log_id`.
    pub(super) fn record_match(&self, vote: Vote, log_id: Option<LogId>) {
        self.leader_lease.record_match(vote.leader_id, self.link.target, log_id);
    }

    async fn exchange(&mut self, request: Request, timeout: Duration) -> Response {
        let (vote, prev_log_id) = (request.vote, request.prev_log_id);
        let last_log_id = request.entries.last().map(|entry| entry.log_id).or(prev_log_id);
        let mut timeout = timeout * 4 / 5;
        if self.batch.is_some() {
            timeout /= 2;
            let Some((sent, reply)) = wait_for_reply(&mut self.batch, timeout).await else {
                return self.send_heartbeat(&request, timeout).await;
            };
            // Use the earlier batch's reply only if that batch started at the same entry with the same vote, and did
            // not fail. Otherwise send the current request below; its reply shows the member's state.
            if let Ok(PeerReply::AppendEntries(Ok(response))) = reply
                && (sent.vote, sent.prev_log_id) == (vote, prev_log_id)
            {
                self.record_response(&sent, &response);
                match response {
                    AppendEntriesResponse::Success
                        if sent.last_log_id < last_log_id && sent.last_log_id > prev_log_id =>
                    {
                        return Ok(AppendEntriesResponse::PartialSuccess(sent.last_log_id));
                    }
                    AppendEntriesResponse::Success if sent.last_log_id < last_log_id => {}
                    response => return Ok(response),
                }
            }
        }
        let sent_at = Instant::now();
        let reply = Mutex::new(self.link.send(PeerRequest::AppendEntries(request)));
        self.batch = Some(InFlightAppend { vote, prev_log_id, last_log_id, sent_at, reply });
        match wait_for_reply(&mut self.batch, timeout).await {
            Some((sent, reply)) => self.handle_reply(&sent, reply),
            None => Err(self.timeout_error(timeout)),
        }
    }

    /// Sends the member a heartbeat (an empty AppendEntries request) while a batch of entries still awaits its reply.
    async fn send_heartbeat(&mut self, request: &Request, timeout: Duration) -> Response {
        let (vote, prev_log_id) = (request.vote, request.prev_log_id);
        if self.last_reply_at.elapsed() > REPLY_TIMEOUT {
            (self.batch, self.heartbeat) = (None, None);
            self.last_reply_at = Instant::now();
            return Err(self.timeout_error(timeout));
        }
        if self.heartbeat.is_none() {
            let sent_at = Instant::now();
            let (entries, leader_commit) = (Vec::new(), request.leader_commit);
            let empty = Request { vote, prev_log_id, entries, leader_commit };
            let reply = Mutex::new(self.link.send(PeerRequest::AppendEntries(empty)));
            self.heartbeat = Some(InFlightAppend { vote, prev_log_id, last_log_id: prev_log_id, sent_at, reply });
        }
        let Some((sent, reply)) = wait_for_reply(&mut self.heartbeat, timeout).await else {
            return Err(self.timeout_error(timeout));
        };
        match self.handle_reply(&sent, reply)? {
            // The reply belongs to an earlier heartbeat with another vote or `prev_log_id`, so report a timeout.
            _ if (sent.vote, sent.prev_log_id) != (vote, prev_log_id) => Err(self.timeout_error(timeout)),
            AppendEntriesResponse::Success if request.entries.is_empty() => Ok(AppendEntriesResponse::Success),
            AppendEntriesResponse::Success if prev_log_id.is_some() => {
                Ok(AppendEntriesResponse::PartialSuccess(prev_log_id))
            }
            AppendEntriesResponse::Success => Err(self.timeout_error(timeout)),
            response => Ok(response),
        }
    }

    fn handle_reply(&mut self, sent: &InFlightAppend, reply: std::io::Result<PeerReply>) -> Response {
        match reply {
            Ok(PeerReply::AppendEntries(Ok(response))) => {
                self.record_response(sent, &response);
                Ok(response)
            }
            Ok(PeerReply::AppendEntries(Err(error))) => Err(self.link.remote_error(error)),
            Ok(PeerReply::Rejected(reason)) => Err(unreachable(std::io::Error::other(reason))),
            Ok(_) => Err(unexpected_response().into()),
            Err(error) => Err(unreachable(error)),
        }
    }

    fn record_response(&mut self, sent: &InFlightAppend, response: &AppendEntriesResponse<RaftId>) {
        self.last_reply_at = Instant::now();
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.leader_lease.record_ack(sent.vote.leader_id, self.link.target, sent.sent_at);
        }
        if *response == AppendEntriesResponse::Success {
            self.record_match(sent.vote, sent.last_log_id);
        }
    }

    fn timeout_error(&self, timeout: Duration) -> PeerError<RaftError<RaftId>> {
        let id = self.link.target;
        RPCError::Timeout(Timeout { action: RPCTypes::AppendEntries, id, target: id, timeout })
    }
}

/// Waits for the reply and takes the request out of `sent`. On timeout or cancellation, the request stays in flight.
async fn wait_for_reply(
    sent: &mut Option<InFlightAppend>,
    timeout: Duration,
) -> Option<(InFlightAppend, std::io::Result<PeerReply>)> {
    let reply = sent.as_mut()?.reply.get_mut().unwrap_or_else(PoisonError::into_inner);
    let reply = tokio::time::timeout(timeout, reply).await.ok()?;
    sent.take().map(|sent| (sent, reply))
}
