//! Black-box tests of a partition log, including crashes, disk failures and randomized schedules.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

mod claims;
mod compacted;
mod compaction;
mod concurrent;
mod disk_errors;
mod failed_fsync;
mod following;
mod kafka_tools;
mod lives;
mod log_life;
mod loss;
mod model;
mod model_log;
mod power_loss;
mod recovery;
mod replica_lives;
mod restart;
mod rig;
mod salvage;
mod scrub;
mod sending;
mod transaction_rules;
mod transactions;
mod truncation;
mod txn_model;
mod validation;
