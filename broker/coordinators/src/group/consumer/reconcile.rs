//! Reconciles a member's current assignment with its target, so that two members never own the same partition.
//!
//! ```text
//!            target changed, nothing to revoke or wait for
//!   Stable ◄───────────────────────────────────────────────────────┐
//!     │                                                            │
//!     │ partitions to revoke          revoked OK                   │
//!     ├──────────────────► UnrevokedPartitions ──► (re-evaluated) ─┤
//!     │                                                            │
//!     │ still owned by other members   released                    │
//!     └──────────────────► UnreleasedPartitions ─► (re-evaluated) ─┘
//! ```
//! A member stays at its epoch until it has revoked the partitions that are not in its target. It then moves to the
//! target epoch and receives each new partition as soon as the previous owner has released it.

use protocol::Uuid;

use crate::group::record::{Assignment, CurrentAssignment, MemberState, OwnedPartitions};

/// The partitions that a member reports owning, by topic ID.
pub(crate) type ReportedPartitions = [(Uuid, Vec<i32>)];

/// The inputs of one member's reconciliation step.
pub(crate) struct Reconciliation<'a> {
    /// The group epoch of the target assignment.
    pub(crate) target_epoch: i32,
    /// The member's target assignment.
    pub(crate) target: &'a Assignment,
    /// Whether the member subscribes to a topic.
    pub(crate) is_subscribed: &'a dyn Fn(&Uuid) -> bool,
    /// Whether another member owns a partition.
    pub(crate) is_owned_by_other: &'a dyn Fn(Uuid, i32) -> bool,
    /// The partitions that the member reports owning; `None` if it reported nothing.
    pub(crate) reported: Option<&'a ReportedPartitions>,
    /// Whether this request changed the member's subscription.
    pub(crate) subscription_changed: bool,
}

impl Reconciliation<'_> {
    /// Returns the member's next assignment, or `None` if it is unchanged.
    pub(crate) fn next(&self, current: &CurrentAssignment) -> Option<CurrentAssignment> {
        match current.state {
            MemberState::Stable if current.member_epoch != self.target_epoch => Some(self.compute_next(current)),
            MemberState::Stable if self.subscription_changed => self.without_unsubscribed(current),
            MemberState::Stable => None,
            MemberState::UnrevokedPartitions if self.still_owns_any(&current.pending_revocation) => {
                if self.subscription_changed { self.without_unsubscribed(current) } else { None }
            }
            MemberState::UnrevokedPartitions => Some(self.compute_next(current)),
            MemberState::UnreleasedPartitions => Some(self.compute_next(current)).filter(|next| {
                // Return a new assignment only if something changed. Otherwise it would needlessly overwrite
                // `previous_member_epoch`, which a member that missed a heartbeat response may still send.
                next.state != current.state
                    || next.member_epoch != current.member_epoch
                    || next.assigned != current.assigned
                    || next.pending_revocation != current.pending_revocation
            }),
        }
    }

    /// Whether the member still owns any of `partitions`. Assumed true if it reported nothing.
    fn still_owns_any(&self, partitions: &OwnedPartitions) -> bool {
        let Some(reported) = self.reported else { return !partitions.is_empty() };
        reported.iter().any(|(topic, reported)| {
            partitions
                .get(topic)
                .is_some_and(|pending| reported.iter().any(|partition| pending.contains_key(partition)))
        })
    }

    fn compute_next(&self, current: &CurrentAssignment) -> CurrentAssignment {
        let mut retained = OwnedPartitions::new();
        let mut revoked = OwnedPartitions::new();
        for (topic, partitions) in &current.assigned {
            let target = self.target.get(topic).filter(|_| (self.is_subscribed)(topic));
            for (&partition, &epoch) in partitions {
                let stays = target.is_some_and(|target| target.binary_search(&partition).is_ok());
                let destination = if stays { &mut retained } else { &mut revoked };
                destination.entry(*topic).or_default().insert(partition, epoch);
            }
        }
        if self.still_owns_any(&revoked) {
            return CurrentAssignment {
                member_epoch: current.member_epoch,
                previous_member_epoch: current.member_epoch,
                state: MemberState::UnrevokedPartitions,
                assigned: retained,
                pending_revocation: revoked,
            };
        }
        let mut all_released = true;
        for (topic, target) in self.target.iter().filter(|(topic, _)| (self.is_subscribed)(topic)) {
            for &partition in target {
                let is_assigned = retained.get(topic).is_some_and(|retained| retained.contains_key(&partition));
                if !is_assigned && (self.is_owned_by_other)(*topic, partition) {
                    all_released = false;
                } else if !is_assigned {
                    retained.entry(*topic).or_default().insert(partition, self.target_epoch);
                }
            }
        }
        CurrentAssignment {
            member_epoch: self.target_epoch,
            previous_member_epoch: current.member_epoch,
            state: if all_released { MemberState::Stable } else { MemberState::UnreleasedPartitions },
            assigned: retained,
            pending_revocation: OwnedPartitions::new(),
        }
    }

    /// Revokes the partitions of unsubscribed topics immediately, without waiting for a new target assignment.
    fn without_unsubscribed(&self, current: &CurrentAssignment) -> Option<CurrentAssignment> {
        let is_unsubscribed = |topic: &Uuid| !(self.is_subscribed)(topic);
        if !current.assigned.keys().any(is_unsubscribed) {
            return None;
        }
        let mut next = CurrentAssignment { previous_member_epoch: current.member_epoch, ..current.clone() };
        next.assigned.retain(|topic, _| !is_unsubscribed(topic));
        let mut pending = current.pending_revocation.clone();
        for (topic, partitions) in current.assigned.iter().filter(|(topic, _)| is_unsubscribed(topic)) {
            pending.entry(*topic).or_default().extend(partitions);
        }
        if self.still_owns_any(&pending) {
            next.state = MemberState::UnrevokedPartitions;
            next.pending_revocation = pending;
        }
        Some(next)
    }
}
