//! The replication logic of one partition, for its leader and its followers.
//!
//! A [`PartitionLeader`] takes the local log's offsets, follower fetches and cluster metadata. It computes the high
//! watermark, the results of acks=all writes and ISR proposals. A [`PartitionFollower`] takes the leader's responses
//! and decides whether to append, truncate or reset its log.
//!
//! Neither handles records: a log is described by a [`LogRange`] and its epochs by [`EpochEnd`]s. Times are
//! milliseconds on a monotonic clock.

mod follower;
mod isr_request;
mod leader;
mod log_range;
mod partition_metadata;
mod tier_exit;

pub use follower::{FollowerStep, LeaderResponse, PartitionFollower, TruncationGuard};
pub use leader::{FetchDecision, FollowerFetch, LeaderConfig, PartitionLeader};
pub use log_range::{EpochEnd, LogRange, check_leader_epoch};
pub use partition_metadata::{Assignment, Replica};
pub use tier_exit::TierExitStep;
