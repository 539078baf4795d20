//! System tests of a single broker process: invalid input, durability across restarts and resource usage.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alerts;
mod authorization;
mod bad_input;
mod classic_groups;
mod client_metrics;
mod compaction;
mod configuration;
mod console;
mod consumer_groups;
mod durability;
mod full_disk;
mod group_convergence;
mod group_migration;
mod guard_rails;
mod http_guards;
mod http_health;
mod journal;
mod kafka_metric_names;
mod large_fetches;
mod listeners;
mod log_dirs;
mod logging;
mod metric_coverage;
mod metrics;
mod quotas;
mod resource_usage;
mod restart;
mod retention;
mod schema_limits;
mod schema_registry;
mod security;
mod share_dead_letters;
mod share_delivery;
mod share_groups;
mod share_limits;
mod share_member;
mod share_monitoring;
mod slips;
mod streams_groups;
mod total_retention;
mod transactions;
mod unopened_log;
