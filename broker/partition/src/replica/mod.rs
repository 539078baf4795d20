//! A partition's role in replication: leader, follower or only replica, and the changes between them.

mod apply_metadata;
pub(super) mod change_feed;
mod expired_lease;
mod fetch_from_follower;
pub(super) mod follower;
mod high_watermark;
mod implausible_tail;
pub(super) mod leader_state;
pub(super) mod leadership_transfer;
pub(super) mod log_start;
pub(super) mod replication_queues;
pub(super) mod role;
#[cfg(test)]
mod tests;
pub(super) mod tombstones;
