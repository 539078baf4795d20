//! Black-box tests of a partition log, including crashes, disk failures and randomized schedules.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

mod batch_headers;
mod committed_epoch;
mod compaction;
mod concurrent;
mod crash_states;
mod damage_in_use;
mod data_loss;
mod dir_moves;
mod dir_set;
mod disk_errors;
mod diverged_copy;
mod failed_fsync;
mod follower_append;
mod follower_power_loss;
mod idle_files;
mod ignored_case;
mod journal;
mod journal_power_loss;
mod kafka_tools;
mod lifecycle;
mod log_model;
mod missing_segments;
mod power_loss;
mod random_schedules;
mod recovery;
mod restart_points;
mod salvage;
mod scrub;
mod tiered_producers;
mod torn_tail;
mod transaction_rules;
mod transactions;
mod truncation;
mod txn_model;
mod unchecked_fields;
mod validation;
mod zero_copy;
