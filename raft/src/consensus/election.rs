//! Decides when and how this node stands for election (campaigns).
//!
//! openraft's election timer is disabled, because its timeouts are fixed and a vote must be flushed to disk within
//! them. A campaign here has two phases. The candidate first collects the votes of a majority for the next term,
//! waiting as long as the voters' disks need. Only then does it start openraft's election, in which the voters repeat a
//! vote that is already durable. A node that cannot win therefore never raises its term, and never disturbs a working
//! leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::handles::RaftHandles;
use crate::node::Node;
use crate::transport::connection_pool::CallTarget;
use crate::transport::message::{Reply, Request};
use crate::types::{Member, Membership, RaftId, Vote, is_quorum};

/// The upper bound of the random delay before the first campaign. It doubles with every failed campaign.
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
/// The vote timeout doubles after each failed campaign, at most this many times.
const TIMEOUT_DOUBLINGS_MAX: u32 = 3;

/// Starts an election after the leader's process has exited. Every voter starts its own election immediately, because
/// nothing else ends openraft's leader lease early, and voters reject vote requests during that lease. The voter with
/// the highest id wins if its log is as long as the others'.
pub(crate) async fn on_leader_exit(node: &Node, handles: &RaftHandles) {
    if node.elections.may_lead(handles) && handles.raft.trigger().elect().await.is_ok() {
        node.elections.on_direct_election();
    }
}

/// Hands over the leadership, for which openraft has no operation: the `successors` act as if this node had exited.
pub(crate) async fn resign(node: &Node, handles: &RaftHandles, successors: &BTreeSet<RaftId>) {
    let (vote, membership) = (handles.wal.vote(), handles.membership());
    if vote.leader_id.node_id != handles.id {
        return;
    }
    node.leader_lease.resign(vote.leader_id);
    // Give the successor time to win before this node campaigns again.
    node.elections.on_vote_granted(node.election_flush_allowance());
    let voters = successors.iter().filter_map(|id| membership.membership().get_node(id));
    let limit = node.lease_duration;
    let call =
        |voter: &Member| node.connections.call(CallTarget::Member(voter.clone()), Request::Resigned(vote), limit);
    let deadline = Instant::now() + limit;
    for call in voters.map(call).collect::<Vec<_>>() {
        // The caller repeats the request for as long as this node leads.
        let _ = timeout_at(deadline, call).await;
    }
}

/// Starts an election if the leader that has resigned is this node's current leader.
pub(crate) async fn handle_resigned(node: &Node, handles: &RaftHandles, leader: Vote) -> Reply {
    if handles.wal.vote().leader_id == leader.leader_id {
        on_leader_exit(node, handles).await;
    }
    Reply::Ack
}

/// Campaigns whenever this node is a voter without a leader. Returns when openraft has stopped.
pub(crate) async fn run(node: &Arc<Node>, handles: &RaftHandles) {
    let (elections, mut metrics, mut failures) = (&node.elections, handles.raft.metrics(), 0);
    loop {
        let eligible = metrics.wait_for(|metrics| {
            metrics.state != ServerState::Leader && metrics.membership_config.voter_ids().any(|id| id == handles.id)
        });
        let Ok(membership) = eligible.await.map(|metrics| Arc::clone(&metrics.membership_config)) else { return };
        if Instant::now() < elections.campaign_at() {
            tokio::select! {
                () = sleep_until(elections.campaign_at()) => {}
                () = elections.rescheduled.notified() => {}
            }
            if handles.wal.vote().committed {
                failures = 0;
            }
            continue;
        }
        // Use an empty `with_raft_state` call to wait until openraft is responsive, so that a node with a hung disk
        // does not collect votes.
        if handles.raft.with_raft_state(|_| ()).await.is_err() {
            return;
        }
        if failures > 0 || membership.voter_ids().count() > 1 {
            let backoff = (FIRST_BACKOFF * (1 << failures.min(10))).min(elections.backoff_max);
            sleep(FIRST_BACKOFF / 10 + jitter(backoff + node.election_flush_allowance())).await;
        }
        // Wait for outstanding vote requests, because a new campaign would undo an election that is about to succeed.
        drop(node.connections.votes_in_flight.write().await);
        let Ok(state) = handles.raft.with_raft_state(|state| state.server_state).await else { return };
        if state == ServerState::Leader || Instant::now() < elections.campaign_at() {
            continue;
        }
        let vote_timeout =
            elections.election_timeout * (1 << failures.min(TIMEOUT_DOUBLINGS_MAX)) + node.election_flush_allowance();
        let has_won = elections.may_lead(handles) && campaign(node, handles, &membership, vote_timeout).await;
        failures = if has_won { 0 } else { failures + 1 };
    }
}

/// Collects a majority of votes for the next term, then starts openraft's election. Returns whether this node was
/// elected.
async fn campaign(node: &Node, handles: &RaftHandles, membership: &Membership, vote_timeout: Duration) -> bool {
    let vote = Vote::new(handles.wal.vote().leader_id.term + 1, handles.id);
    let request = VoteRequest::new(vote, handles.wal.last_log_id());
    node.elections.set_candidacy(Some(request.clone()));
    let has_majority = collect_votes(node, handles, membership, &request, vote_timeout).await;
    let is_started = has_majority && handles.wal.vote() < vote && handles.raft.trigger().elect().await.is_ok();
    node.elections.set_candidacy(None);
    // The empty `with_raft_state` call is a barrier: it returns only once this node's own vote is durable.
    if !is_started || handles.raft.with_raft_state(|_| ()).await.is_err() {
        return false;
    }
    let mut metrics = handles.raft.metrics();
    let decided = metrics.wait_for(|metrics| metrics.vote > vote && metrics.current_leader.is_some());
    matches!(timeout(vote_timeout, decided).await, Ok(Ok(metrics)) if metrics.current_leader == Some(handles.id))
}

/// Returns whether a majority has durably voted for `request`.
async fn collect_votes(
    node: &Node,
    handles: &RaftHandles,
    membership: &Membership,
    request: &VoteRequest<RaftId>,
    vote_timeout: Duration,
) -> bool {
    let mut calls = JoinSet::new();
    for (id, member) in membership.nodes().filter(|(id, _)| **id != handles.id) {
        if membership.voter_ids().any(|voter| voter == *id) {
            let (id, call) = (
                *id,
                node.connections.call(CallTarget::Member(member.clone()), Request::Vote(request.clone()), vote_timeout),
            );
            calls.spawn(async move { (id, call.await) });
        }
    }
    let (mut granted, mut deadline) = (ordered::set([handles.id]), Instant::now() + vote_timeout);
    while !is_quorum(membership.membership().get_joint_config(), |id| granted.contains(&id)) {
        let Ok(Some(Ok((id, response)))) = timeout_at(deadline, calls.join_next()).await else { return false };
        match response.map(|response| response.reply) {
            Ok(Reply::Vote(vote)) if vote.vote_granted => granted.extend([id]),
            Ok(Reply::Vote(vote)) if is_term_outdated(request, &vote) => {
                // Adopt the voter's later term by voting in that term for Raft id 0. openraft orders a term's votes by
                // id, so this is the lowest possible vote and cannot depose a leader of that term.
                let adopted = VoteRequest::new(Vote::new(vote.vote.leader_id.term, 0), request.last_log_id);
                let _ = handles.raft.vote(adopted).await;
                return false;
            }
            // This voter rejected the request. Shorten the wait for the others, because one of them may be the
            // unresponsive leader and never reply. Another campaign is cheap, and by then this voter may agree, if the
            // leader's lease has expired on it.
            Ok(_) => deadline = deadline.min(Instant::now() + FIRST_BACKOFF + node.election_flush_allowance()),
            Err(_) => {}
        }
    }
    true
}

/// Whether a voter rejected the request only because it has seen a later term.
fn is_term_outdated(request: &VoteRequest<RaftId>, response: &VoteResponse<RaftId>) -> bool {
    response.vote > request.vote && response.last_log_id <= request.last_log_id
}

/// A random duration of at most `max`.
fn jitter(max: Duration) -> Duration {
    let mut bytes = [0; 2];
    // Ignore an error: the node could not have started without random numbers, and a zero delay is still correct.
    let _ = getrandom::fill(&mut bytes);
    max.mul_f64(f64::from(u16::from_le_bytes(bytes)) / f64::from(u16::MAX))
}
