//! Replication to one member: one batch at a time, with heartbeats while a batch is slow.
//!
//! openraft times out a batch after one heartbeat interval and resends it. A large command would never complete that
//! way, and the member would start an election in the meantime. A batch therefore stays in flight after the timeout.
//! When openraft resends it, the lane returns the original batch's result, or sends an empty heartbeat and reports no
//! progress.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::RPCTypes;
use openraft::error::{RPCError, RaftError, Timeout};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::time::Instant;

use super::{Exchange, PeerError, PeerReply, PeerRequest, Way, as_deposing, deposing_vote, mixed_up, unreachable};
use crate::members::Majority;
use crate::types::{LogId, RaftId, TypeConfig, Vote};

/// After this long without a reply, the pending requests are dropped, because the connection may be dead.
const SILENCE_MAX: Duration = Duration::from_secs(1);

type Request = AppendEntriesRequest<TypeConfig>;
type Response = Result<AppendEntriesResponse<RaftId>, PeerError<RaftError<RaftId>>>;

pub(super) struct Lane {
    way: Way,
    majority: Arc<Majority>,
    /// The batch in flight.
    batch: Option<Sent>,
    /// The empty heartbeat in flight alongside the batch.
    sign: Option<Sent>,
    answered_at: Instant,
}

struct Sent {
    vote: Vote,
    previous: Option<LogId>,
    last: Option<LogId>,
    at: Instant,
    /// Never locked. The mutex only provides the `Sync` bound that openraft requires.
    reply: Mutex<Exchange>,
}

impl Lane {
    pub(super) fn new(way: Way, majority: Arc<Majority>) -> Lane {
        Lane { way, majority, batch: None, sign: None, answered_at: Instant::now() }
    }

    /// Sends a batch, or waits for the one in flight. Returns before `patience` elapses.
    pub(super) async fn append(&mut self, request: Request, patience: Duration) -> Response {
        let (vote, previous) = (request.vote, request.prev_log_id);
        let response = self.exchange(request, patience).await?;
        if response == AppendEntriesResponse::Conflict
            && previous <= self.majority.matched(vote.leader_id, self.way.target)
        {
            // openraft cannot lower a follower's progress within a term. A higher vote makes this leader step down, and the
            // next one finds out how much every follower has.
            tracing::warn!(
                node = self.way.member.node_id,
                "a follower has lost metadata that it acknowledged; starting a new term"
            );
            return Ok(AppendEntriesResponse::HigherVote(deposing_vote(vote.leader_id.term)));
        }
        Ok(match response {
            AppendEntriesResponse::HigherVote(higher) => AppendEntriesResponse::HigherVote(as_deposing(vote, higher)),
            response => response,
        })
    }

    /// Records that the member has acknowledged the log up to `log_id`.
    pub(super) fn note_match(&self, vote: Vote, log_id: Option<LogId>) {
        self.majority.note_match(vote.leader_id, self.way.target, log_id);
    }

    async fn exchange(&mut self, request: Request, patience: Duration) -> Response {
        let (vote, previous) = (request.vote, request.prev_log_id);
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);
        let mut patience = patience * 4 / 5;
        if self.batch.is_some() {
            patience /= 2;
            let Some((sent, reply)) = wait(&mut self.batch, patience).await else {
                return self.reassure(&request, patience).await;
            };
            // Ignore a failure or the result of a different batch; sending this request reveals the member's state.
            if let Ok(PeerReply::AppendEntries(Ok(response))) = reply
                && (sent.vote, sent.previous) == (vote, previous)
            {
                self.note(&sent, &response);
                match response {
                    AppendEntriesResponse::Success if sent.last < last && sent.last > previous => {
                        return Ok(AppendEntriesResponse::PartialSuccess(sent.last));
                    }
                    AppendEntriesResponse::Success if sent.last < last => {}
                    response => return Ok(response),
                }
            }
        }
        let at = Instant::now();
        let reply = Mutex::new(self.way.send(PeerRequest::AppendEntries(request)));
        self.batch = Some(Sent { vote, previous, last, at, reply });
        match wait(&mut self.batch, patience).await {
            Some((sent, reply)) => self.told(&sent, reply),
            None => Err(self.timeout(patience)),
        }
    }

    /// Sends a heartbeat to the member while a batch is in flight.
    async fn reassure(&mut self, request: &Request, patience: Duration) -> Response {
        let (vote, previous) = (request.vote, request.prev_log_id);
        if self.answered_at.elapsed() > SILENCE_MAX {
            (self.batch, self.sign) = (None, None);
            self.answered_at = Instant::now();
            return Err(self.timeout(patience));
        }
        if self.sign.is_none() {
            let at = Instant::now();
            let (entries, leader_commit) = (Vec::new(), request.leader_commit);
            let empty = Request { vote, prev_log_id: previous, entries, leader_commit };
            let reply = Mutex::new(self.way.send(PeerRequest::AppendEntries(empty)));
            self.sign = Some(Sent { vote, previous, last: previous, at, reply });
        }
        let Some((sent, reply)) = wait(&mut self.sign, patience).await else { return Err(self.timeout(patience)) };
        match self.told(&sent, reply)? {
            // The reply is to an earlier heartbeat, which does not match the current request.
            _ if (sent.vote, sent.previous) != (vote, previous) => Err(self.timeout(patience)),
            AppendEntriesResponse::Success if request.entries.is_empty() => Ok(AppendEntriesResponse::Success),
            AppendEntriesResponse::Success if previous.is_some() => Ok(AppendEntriesResponse::PartialSuccess(previous)),
            AppendEntriesResponse::Success => Err(self.timeout(patience)),
            response => Ok(response),
        }
    }

    #[expect(clippy::result_large_err, reason = "openraft wants it so")]
    fn told(&mut self, sent: &Sent, reply: std::io::Result<PeerReply>) -> Response {
        match reply {
            Ok(PeerReply::AppendEntries(Ok(response))) => {
                self.note(sent, &response);
                Ok(response)
            }
            Ok(PeerReply::AppendEntries(Err(error))) => Err(self.way.remote(error)),
            Ok(PeerReply::Refused(reason)) => Err(unreachable(std::io::Error::other(reason))),
            Ok(_) => Err(mixed_up().into()),
            Err(error) => Err(unreachable(error)),
        }
    }

    fn note(&mut self, sent: &Sent, response: &AppendEntriesResponse<RaftId>) {
        self.answered_at = Instant::now();
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.majority.accepted(sent.vote.leader_id, self.way.target, sent.at);
        }
        if *response == AppendEntriesResponse::Success {
            self.note_match(sent.vote, sent.last);
        }
    }

    fn timeout(&self, timeout: Duration) -> PeerError<RaftError<RaftId>> {
        let id = self.way.target;
        RPCError::Timeout(Timeout { action: RPCTypes::AppendEntries, id, target: id, timeout })
    }
}

/// Waits for the reply and takes the request out of `sent`. On timeout or cancellation, the request stays in flight.
async fn wait(sent: &mut Option<Sent>, patience: Duration) -> Option<(Sent, std::io::Result<PeerReply>)> {
    let reply = sent.as_mut()?.reply.get_mut().unwrap_or_else(PoisonError::into_inner);
    let reply = tokio::time::timeout(patience, reply).await.ok()?;
    sent.take().map(|sent| (sent, reply))
}
