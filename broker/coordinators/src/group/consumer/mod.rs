//! The consumer group protocol (KIP-848): members send only ConsumerGroupHeartbeat, and the coordinator computes the
//! assignment.
//!
//! There are three epochs. The group epoch is bumped when the membership or a subscription changes. The assignment
//! epoch is the group epoch for which the target assignment was computed. The member epoch is the assignment epoch that
//! a member has reached. A member's epoch advances only after the member has revoked the partitions it must give up, so
//! two members never own the same partition.
//!
//! [`state`] holds the logged group state and applies records. [`heartbeat`] and [`leave`] produce the records, using
//! [`subscription`] to resolve subscriptions, `group::assignor` to compute targets and [`reconcile`] to advance one
//! member. The record that bumps the group epoch always comes first, so if a crash loses later records, the next
//! heartbeat restores a consistent group.
//!
//! A group may also contain classic members. [`migration`] converts groups between the protocols, [`classic_member`]
//! handles classic requests, and [`embedded_protocol`] decodes subscriptions and encodes assignments for classic
//! members.

mod classic_member;
mod commit;
mod embedded_protocol;
mod heartbeat;
mod leave;
mod migration;
mod reconcile;
mod state;
mod subscription;

pub(crate) use commit::CommitScope;
pub(crate) use heartbeat::{WAITING_INTERVAL_MIN_MS, waiting_interval_ms};
pub(crate) use migration::upgrade;
pub(crate) use state::{ConsumerGroup, Member};

/// The epoch with which a member joins.
pub(crate) const JOIN_EPOCH: i32 = 0;
/// The epoch with which a member leaves.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The epoch with which a static member leaves temporarily.
pub(crate) const LEAVE_STATIC_EPOCH: i32 = -2;
