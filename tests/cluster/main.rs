//! Multi-process cluster tests. They check what clients observe when a broker is killed, paused or stopped, and that
//! every acknowledged record ends up exactly once on every replica.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access_settings;
mod backup;
mod balance;
mod bootstrap;
mod bootstrap_controller;
mod broker_failover;
mod chaos;
mod cli_commands;
mod cli_partial_results;
mod clocks;
mod cluster_growth;
mod console;
mod console_partial_results;
mod coordinator_failover;
mod deleted_records;
mod event_logging;
mod failed_disk;
mod fetch_from_follower;
mod full_disk;
mod hung_disk;
mod idle_partition;
mod log_dirs;
mod log_dirs_faults;
mod membership;
mod metadata_damage;
mod network_partition;
mod no_quorum;
mod node_authentication;
mod one_partition;
mod outage_monitoring;
mod pauses;
mod process_roles;
mod purge;
mod reassignment_throttle;
mod replica_repair;
mod replication_factor;
mod restore_from_backup;
mod runbook;
mod schema_registry;
mod scrubber;
mod share_groups;
mod spreading_damage;
mod test_cluster;
mod tier_exit;
mod tier_repair;
mod topic_rules;
mod torn_writes;
mod unclean_elections;
mod unfinished_restore;
mod upgrade;
mod workload;

use test_support::{acked_record_checks, direct_requests, load};
