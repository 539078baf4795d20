//! The replication of one partition: what its leader decides, and what a follower does with the leader's answers.
//!
//! A [`PartitionLeader`] is told how far its log is, what followers fetch, and what the cluster's image says. It says
//! up to where records are committed (the high watermark), what becomes of acks=all, and which ISR it wants. A
//! [`PartitionFollower`] is told the leader's answers, and says whether to append, to truncate, or to begin elsewhere.
//!
//! Neither sees a record. A log is told as a [`LogRange`], and what was written when as [`EpochEnd`]s. Times are
//! milliseconds of a clock that never goes back.

mod assignment;
mod follower;
mod isr_request;
mod leader;
mod log_range;

pub use assignment::{Assignment, Replica};
pub use follower::{FollowerStep, LeaderAnswer, PartitionFollower, TruncationGuard};
pub use leader::{FetchVerdict, FollowerFetch, LeaderConfig, PartitionLeader};
pub use log_range::{EpochEnd, LogRange, check_leader_epoch};
