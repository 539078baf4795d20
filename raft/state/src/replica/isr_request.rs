//! Tracks a leader's proposed ISR change until its outcome is known.

use protocol::ErrorCode;

use crate::cluster::IsrChange;

/// The backoff before resending an ISR proposal after a response that does not settle its outcome.
const RETRY_BACKOFF_MS: u64 = 50;
/// How long to wait for the metadata update that resolves an ISR proposal before resending the proposal. The update
/// normally arrives much sooner, and a resend is harmless.
const METADATA_WAIT_MS: u64 = 2_000;

/// A leader's proposed ISR change. At most one proposal is in flight. It is resent unchanged until it is resolved,
/// either by metadata with a newer partition epoch or by a rejection that proves it can never be accepted.
#[derive(Clone, Debug, Default)]
pub(super) struct IsrRequest {
    change: Option<IsrChange>,
    /// The brokers in the proposed ISR. The controller may already have accepted the proposal, or may still accept it,
    /// so any of them may be in the ISR.
    maximal_isr: Vec<i32>,
    is_in_flight: bool,
    /// Whether an earlier attempt to send the proposal has an unknown outcome. That attempt may still reach the
    /// controller after later attempts.
    has_unknown_outcome: bool,
    next_try_ms: u64,
}

impl IsrRequest {
    /// Whether a proposal is unresolved.
    pub(super) fn is_pending(&self) -> bool {
        self.change.is_some()
    }

    /// Whether the controller may already have added the broker to the ISR without the leader knowing.
    pub(super) fn may_include(&self, broker_id: i32) -> bool {
        self.maximal_isr.contains(&broker_id)
    }

    /// Returns the proposal to send now, if any.
    pub(super) fn next(&mut self, now_ms: u64, desired: impl FnOnce() -> Option<IsrChange>) -> Option<IsrChange> {
        if self.is_in_flight || now_ms < self.next_try_ms {
            return None;
        }
        if self.change.is_none() {
            let change = desired()?;
            self.maximal_isr = change.isr.iter().map(|incarnation| incarnation.broker_id).collect();
            self.change = Some(change);
        }
        self.is_in_flight = true;
        self.change.clone()
    }

    /// Updates the proposal's state from the controller's response to the last attempt. `unchanged` builds a proposal
    /// for the current ISR.
    pub(super) fn on_response(
        &mut self,
        now_ms: u64,
        partition_epoch: i32,
        outcome: Result<(), ErrorCode>,
        unchanged: impl FnOnce() -> IsrChange,
    ) {
        let is_current = self.change.as_ref().is_some_and(|change| change.partition_epoch == partition_epoch);
        if !self.is_in_flight || !is_current {
            return;
        }
        self.is_in_flight = false;
        self.next_try_ms = now_ms + RETRY_BACKOFF_MS;
        match outcome {
            Ok(())
            | Err(
                ErrorCode::NEW_LEADER_ELECTED
                | ErrorCode::FENCED_LEADER_EPOCH
                | ErrorCode::INVALID_UPDATE_VERSION
                | ErrorCode::INVALID_REQUEST
                | ErrorCode::UNKNOWN_TOPIC_ID
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ) => self.next_try_ms = now_ms + METADATA_WAIT_MS,
            // This attempt was rejected, but an earlier one may be delayed, and the controller could accept it once the
            // replica is eligible again. Prevent that by proposing the unchanged ISR: this bumps the partition epoch,
            // which makes the earlier attempt stale.
            Err(ErrorCode::INELIGIBLE_REPLICA) if self.has_unknown_outcome => self.change = Some(unchanged()),
            Err(ErrorCode::INELIGIBLE_REPLICA) => {
                self.change = None;
                self.maximal_isr.clear();
            }
            Err(_) => self.has_unknown_outcome = true,
        }
    }
}
