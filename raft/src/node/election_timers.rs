//! The election timers: when this node may next campaign, and when it rejects votes. `consensus/election.rs` runs the
//! campaigns.

use std::sync::Mutex;
use std::time::Duration;

use openraft::raft::VoteRequest;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::config::QuorumConfig;
use crate::handles::RaftHandles;
use crate::mutex::lock;
use crate::types::{LogId, RaftId};

pub(crate) struct ElectionTimers {
    /// A follower rejects vote requests for this long after a message from its leader.
    lease_duration: Duration,
    /// A follower campaigns after this long without a message from its leader.
    fetch_timeout: Duration,
    /// A candidate waits this long for votes.
    pub(crate) election_timeout: Duration,
    pub(crate) backoff_max: Duration,
    state: Mutex<ElectionState>,
    /// Signalled when `ElectionState::campaign_at` moves to an earlier time.
    pub(crate) rescheduled: Notify,
}

struct ElectionState {
    campaign_at: Instant,
    lease_until: Instant,
    /// This node's own vote request, while it is a candidate that collects votes.
    candidacy: Option<VoteRequest<RaftId>>,
    /// No node whose log ends before this id may be elected. The id comes from the peers' reports at startup, because
    /// this node's own log may be stale.
    min_log_id: Option<LogId>,
}

impl ElectionTimers {
    pub(super) fn new(config: &QuorumConfig) -> ElectionTimers {
        let now = Instant::now();
        ElectionTimers {
            lease_duration: Duration::from_millis(config.election_timeout_max_ms),
            fetch_timeout: Duration::from_millis(config.election_timeout_max_ms + config.election_timeout_min_ms),
            election_timeout: Duration::from_millis(config.vote_timeout_ms),
            backoff_max: Duration::from_millis(config.election_backoff_max_ms),
            state: Mutex::new(ElectionState { campaign_at: now, lease_until: now, candidacy: None, min_log_id: None }),
            rescheduled: Notify::new(),
        }
    }

    pub(crate) fn set_min_log_id(&self, log_id: Option<LogId>) {
        lock(&self.state).min_log_id = log_id;
    }

    /// Called when this node accepts a message from the leader. Extends the lease, during which this node rejects vote
    /// requests, and postpones its own campaign.
    pub(crate) fn renew_leader_lease(&self) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        (state.lease_until, state.campaign_at) = (now + self.lease_duration, now + self.fetch_timeout);
    }

    /// Postpones this node's campaign after granting a vote, to give that candidate time to win.
    pub(crate) fn on_vote_granted(&self, flush_allowance: Duration) {
        lock(&self.state).campaign_at = Instant::now() + self.election_timeout + flush_allowance * 2;
    }

    /// Returns the reason, if any, to reject a vote request before it reaches openraft.
    pub(crate) fn vote_rejection_reason(&self, request: &VoteRequest<RaftId>) -> Option<&'static str> {
        let state = lock(&self.state);
        // Of two simultaneous candidates with equal logs, the one with the higher id wins.
        let is_outranked =
            |own: &VoteRequest<RaftId>| own.vote > request.vote && own.last_log_id >= request.last_log_id;
        if Instant::now() < state.lease_until {
            Some("the voter has a leader")
        } else if request.last_log_id < state.min_log_id {
            Some("another voter has a longer log")
        } else {
            state.candidacy.as_ref().is_some_and(is_outranked).then_some("the voter is a candidate")
        }
    }

    pub(crate) fn may_lead(&self, handles: &RaftHandles) -> bool {
        handles.wal.last_log_id() >= lock(&self.state).min_log_id
    }

    pub(crate) fn campaign_at(&self) -> Instant {
        lock(&self.state).campaign_at
    }

    /// Sets this node's own vote request when it starts to collect votes, and clears it with `None` when it is done. In
    /// between, the node rejects rival candidates that it outranks.
    pub(crate) fn set_candidacy(&self, candidacy: Option<VoteRequest<RaftId>>) {
        lock(&self.state).candidacy = candidacy;
    }

    /// Records that this node triggered an openraft election directly because the leader exited, skipping the campaign
    /// that normally collects the votes first. Ends the old leader's lease and makes a campaign due at once, in case
    /// that election fails.
    pub(crate) fn on_direct_election(&self) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        (state.lease_until, state.campaign_at) = (now, now);
        self.rescheduled.notify_one();
    }
}
