//! Reconciles a member's current assignment with its target, so that two members never own the same partition.
//!
//! ```text
//!            target changed, nothing to give back and all is free
//!   Stable ◄───────────────────────────────────────────────────────┐
//!     │                                                            │
//!     │ something to give back        given back                   │
//!     ├──────────────────► UnrevokedPartitions ──► (decides anew) ─┤
//!     │                                                            │
//!     │ others have not given back    they have                    │
//!     └──────────────────► UnreleasedPartitions ─► (decides anew) ─┘
//! ```
//! A member stays at its epoch until it has revoked the partitions that are not in its target. It then moves to the
//! target epoch and receives each new partition as soon as the previous owner has released it.

use protocol::Uuid;

use super::record::{Assignment, CurrentAssignment, MemberState, OwnedPartitions};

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
    pub(crate) is_taken: &'a dyn Fn(Uuid, i32) -> bool,
    /// The partitions that the member reports owning; `None` if it reported nothing.
    pub(crate) reported: Option<&'a ReportedPartitions>,
    /// Whether this request changed the member's subscription.
    pub(crate) subscription_changed: bool,
}

impl Reconciliation<'_> {
    /// Returns the member's next assignment, or `None` if it is unchanged.
    pub(crate) fn next(&self, current: &CurrentAssignment) -> Option<CurrentAssignment> {
        match current.state {
            MemberState::Stable if current.member_epoch != self.target_epoch => Some(self.decide(current)),
            MemberState::Stable if self.subscription_changed => self.without_unsubscribed(current),
            MemberState::Stable => None,
            MemberState::UnrevokedPartitions if self.has_any(&current.pending_revocation) => {
                if self.subscription_changed { self.without_unsubscribed(current) } else { None }
            }
            MemberState::UnrevokedPartitions => Some(self.decide(current)),
            MemberState::UnreleasedPartitions => Some(self.decide(current)).filter(|next| {
                // Overwrite the previous epoch only if the member makes progress.
                next.state != current.state
                    || next.member_epoch != current.member_epoch
                    || next.assigned != current.assigned
                    || next.pending_revocation != current.pending_revocation
            }),
        }
    }

    /// Whether the member still owns any of `partitions`. Assumed true if it reported nothing.
    fn has_any(&self, partitions: &OwnedPartitions) -> bool {
        let Some(reported) = self.reported else { return !partitions.is_empty() };
        reported.iter().any(|(topic, reported)| {
            partitions
                .get(topic)
                .is_some_and(|pending| reported.iter().any(|partition| pending.contains_key(partition)))
        })
    }

    fn decide(&self, current: &CurrentAssignment) -> CurrentAssignment {
        let mut kept = OwnedPartitions::new();
        let mut revoked = OwnedPartitions::new();
        for (topic, partitions) in &current.assigned {
            let target = self.target.get(topic).filter(|_| (self.is_subscribed)(topic));
            for (&partition, &epoch) in partitions {
                let stays = target.is_some_and(|target| target.binary_search(&partition).is_ok());
                let into = if stays { &mut kept } else { &mut revoked };
                into.entry(*topic).or_default().insert(partition, epoch);
            }
        }
        if self.has_any(&revoked) {
            return CurrentAssignment {
                member_epoch: current.member_epoch,
                previous_member_epoch: current.member_epoch,
                state: MemberState::UnrevokedPartitions,
                assigned: kept,
                pending_revocation: revoked,
            };
        }
        let mut all_free = true;
        for (topic, target) in self.target.iter().filter(|(topic, _)| (self.is_subscribed)(topic)) {
            for &partition in target {
                let has_it = kept.get(topic).is_some_and(|kept| kept.contains_key(&partition));
                if !has_it && (self.is_taken)(*topic, partition) {
                    all_free = false;
                } else if !has_it {
                    kept.entry(*topic).or_default().insert(partition, self.target_epoch);
                }
            }
        }
        CurrentAssignment {
            member_epoch: self.target_epoch,
            previous_member_epoch: current.member_epoch,
            state: if all_free { MemberState::Stable } else { MemberState::UnreleasedPartitions },
            assigned: kept,
            pending_revocation: OwnedPartitions::new(),
        }
    }

    /// Revokes the partitions of unsubscribed topics immediately, without waiting for a new target assignment.
    fn without_unsubscribed(&self, current: &CurrentAssignment) -> Option<CurrentAssignment> {
        let is_gone = |topic: &Uuid| !(self.is_subscribed)(topic);
        if !current.assigned.keys().any(is_gone) {
            return None;
        }
        let mut next = CurrentAssignment { previous_member_epoch: current.member_epoch, ..current.clone() };
        next.assigned.retain(|topic, _| !is_gone(topic));
        let mut pending = current.pending_revocation.clone();
        for (topic, partitions) in current.assigned.iter().filter(|(topic, _)| is_gone(topic)) {
            pending.entry(*topic).or_default().extend(partitions);
        }
        if self.has_any(&pending) {
            next.state = MemberState::UnrevokedPartitions;
            next.pending_revocation = pending;
        }
        Some(next)
    }
}
