//! `ottla dev`: a temporary cluster for development and tests, which fails on demand.
//!
//! This process supervises one broker process for each node (`node.rs`), and clients reach each through a proxy (`proxy.rs`)
//! that applies the fault rules. The broker therefore has no code for faults, and a stopped node keeps its ports.
//! Start at `supervisor.rs`; `routes.rs` lists what a test can ask for.

mod apis;
mod cluster;
mod error;
mod faults;
mod http;
mod leadership;
mod node;
mod ports;
mod proxy;
mod request_log;
mod routes;
mod scratch_dir;
mod settings;
mod supervisor;

use std::ffi::OsString;

pub use node::NODE_COMMAND;
pub use scratch_dir::{CLEANUP_COMMAND, clean_up_after_exit};
pub use supervisor::{URL_VARIABLE, run};

/// What `ottla dev` was asked to run.
#[derive(Clone, Debug)]
pub struct DevConfig {
    /// The number of nodes.
    pub nodes: u16,
    /// The Kafka port of node 1, which those of the others follow. Free ports if `None`.
    pub first_port: Option<u16>,
    /// The topics that exist when the cluster is reported ready.
    pub topics: Vec<InitialTopic>,
    /// Broker settings, as `key=value`.
    pub settings: Vec<String>,
    /// Whether to keep running when the parent process exits.
    pub outlives_parent: bool,
    /// The program to run against the cluster, and its arguments. May be empty.
    pub command: Vec<OsString>,
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialTopic {
    /// The topic's name.
    pub name: String,
    /// −1 for the broker's default.
    pub partitions: i32,
    /// The topic's settings.
    pub configs: Vec<(String, String)>,
}

/// Every lock here guards plain data, and a panic ends the process.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Prints a message for the user. Unlike `eprintln!`, it does not panic if standard error is closed.
fn report(message: &str) {
    let _ = std::io::Write::write_all(&mut std::io::stderr(), format!("ottla: {message}\n").as_bytes());
}
