//! Multi-process cluster tests. They check what clients observe when a broker is killed, paused or stopped, and that
//! every acknowledged record ends up exactly once on every replica.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../system/broker_process.rs"]
mod broker_process;
mod cli_partial;
mod console;
mod console_partial;
mod coordinators;
mod cut_off;
mod disk_faults;
mod faults;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../crash/faulty.rs"]
mod faulty;
mod formation;
mod full;
mod grown;
mod history;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../system/http_client.rs"]
mod http_client;
mod hung_disk;
mod idle;
mod load;
mod log_events;
mod nearby;
mod no_quorum;
mod node_authentication;
mod nodes;
mod one_request;
#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../crash/reader.rs"]
mod reader;
mod repair;
mod restored;
mod roles;
mod runbook;
mod schemas;
mod scrubbed;
mod sick;
mod storm;
mod supervisor;
mod throttled;
mod upgrade;
mod watched;
mod workload;
