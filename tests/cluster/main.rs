//! Multi-process cluster tests. They check what clients observe when a broker is killed, paused or stopped, and that
//! every acknowledged record ends up exactly once on every replica.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bootstrap;
mod broker_failover;
mod chaos;
mod cli_partial_results;
mod cluster_growth;
mod console;
mod console_partial_results;
mod coordinator_failover;
mod disk_faults;
mod failed_disk;
mod fetch_from_follower;
mod full_disk;
mod hung_disk;
mod idle_partition;
mod load;
mod log_checks;
mod log_events;
mod network_partition;
mod no_quorum;
mod node_authentication;
mod outage_monitoring;
mod probes;
mod process_roles;
mod reassignment_throttle;
mod replica_repair;
mod restore_from_backup;
mod runbook;
mod schema_registry;
mod scrubber;
mod test_cluster;
mod upgrade;
mod workload;
