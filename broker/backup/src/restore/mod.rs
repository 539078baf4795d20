//! Restores a whole cluster or one topic.
//!
//! Both create topics whose replicas take no role until their broker has downloaded them (`download.rs`). All progress
//! is in the metadata and the logs, so a restore resumes after a restart.

mod cluster;
mod download;
mod plan;
mod retention;
mod topic;

pub use cluster::restored_cluster_id;
pub(super) use download::run_downloads;
pub(super) use retention::{HOLD_KEY, saved_defaults};
pub use topic::TopicRestoreRequest;
