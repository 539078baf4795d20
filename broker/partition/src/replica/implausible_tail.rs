//! A leader whose log ends with a wrong offset or leader epoch, which no follower can ever reach.
//!
//! It is elected only so that damaged replicas can fetch the rest from it. It appends nothing, because later records would
//! hide the damage, and gives way as soon as a follower has salvaged the tail from its own old log (`broker/replication/src/repair.rs`).

use foundation::mutex::lock;
use protocol::ErrorCode;
use state::replica::{FetchDecision, FollowerFetch};
use storage::ImplausibleTail;
use tracing::error;

use super::leader_state::LeaderState;
use super::role::Role;
use crate::Partition;

pub(super) struct TailRepair {
    tail: ImplausibleTail,
    is_salvaged: bool,
}

impl LeaderState {
    /// Replaces the decision on a fetch that has reached the tail. The error makes the follower turn to its old log.
    pub(super) fn stop_at_implausible_tail(&mut self, fetch: &FollowerFetch, decision: FetchDecision) -> FetchDecision {
        let Some(TailRepair { tail, is_salvaged }) = &mut self.tail_repair else { return decision };
        let was_at_tail = self.leader.follower_ends().any(|end| end == (fetch.replica.broker_id, tail.start_offset));
        let has_reached_tail = match decision {
            FetchDecision::Read => true,
            // The leader's epochs say nothing about the tail, so it is enough that the logs agree up to it.
            FetchDecision::Diverging(own) => {
                was_at_tail || own.epoch == fetch.last_epoch && own.end == tail.start_offset
            }
            FetchDecision::Rejected(_) => false,
        };
        if !has_reached_tail || fetch.offset < tail.start_offset {
            return decision;
        }
        *is_salvaged |= fetch.offset >= tail.min_end_offset;
        FetchDecision::Rejected(ErrorCode::KAFKA_STORAGE_ERROR)
    }
}

impl Partition {
    /// Makes the log reject appends if a new leader finds that its tail is implausible.
    pub(super) fn begin_tail_repair(&self, leader_epoch: i32) -> Option<TailRepair> {
        let tail = self.log().implausible_tail(leader_epoch)?;
        self.log().become_follower();
        error!(
            partition = %self, offset = tail.start_offset,
            "rejecting writes: the last batch has a wrong offset or leader epoch, so no follower can copy it; a follower \
             that has it takes over; if all followers stay at this offset, accept the loss: stop this broker, move the \
             partition's directory away, start it, and run kafka-leader-election --election-type unclean"
        );
        Some(TailRepair { tail, is_salvaged: false })
    }

    /// Whether this leader's log has an implausible tail, and a follower has records in its place.
    pub fn is_tail_salvaged(&self) -> bool {
        let Role::Leader(leader_state) = &*lock(&self.role) else { return false };
        leader_state.tail_repair.as_ref().is_some_and(|repair| repair.is_salvaged)
    }
}
