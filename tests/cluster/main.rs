//! Multi-process cluster tests. They check what clients observe when a broker is killed, paused or stopped, and that
//! every acknowledged record ends up exactly once on every replica.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bootstrap;
mod broker_failover;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../system/broker_process.rs"]
mod broker_process;
mod chaos;
mod cli_partial_results;
mod cluster_growth;
mod console;
mod console_partial_results;
mod coordinator_failover;
mod disk_faults;
mod failed_disk;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../crash/fault_injection.rs"]
mod fault_injection;
mod fetch_from_follower;
mod full_disk;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../system/http_client.rs"]
mod http_client;
mod hung_disk;
mod idle_partition;
mod load;
mod log_checks;
mod log_events;
mod network_partition;
mod no_quorum;
mod node_authentication;
mod outage_monitoring;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../crash/partition_reader.rs"]
mod partition_reader;
mod probes;
mod process_roles;
mod reassignment_throttle;
mod replica_repair;
mod restore_from_backup;
mod runbook;
mod schema_registry;
mod scrubber;
mod supervisor;
mod test_cluster;
mod upgrade;
mod workload;
