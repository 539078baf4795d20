//! System tests of a single broker process: invalid input, durability across restarts and resource usage.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod alerts;
mod bad_input;
mod broker_process;
mod client_metrics;
mod compaction;
mod configuration;
mod console;
mod consumer_groups;
mod costs;
mod durability;
mod full_disk;
mod groups;
mod http;
mod http_client;
mod http_guards;
mod listening;
mod logs;
mod many_consumers;
mod mbeans;
mod metrics;
mod migration;
mod quotas;
mod readers;
mod restart;
mod retention;
mod schema_limits;
mod schemas;
mod security;
mod series;

mod total_retention;
mod transactional;
mod transactions;
