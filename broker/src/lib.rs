//! The broker: networking, dispatch, request handlers, partitions, coordinators and configuration.
//!
//! This crate holds the server's asynchronous code; the protocol's state machines live elsewhere. Start reading at
//! `dispatch.rs`, the table of supported APIs. `server/connection.rs` feeds it requests, and it calls into
//! `handlers/`.

// Proving that the mirror handler's future is `Send` takes about the default limit, and more in some incremental builds.
#![recursion_limit = "256"]

mod authn;
mod authz;
mod backup;
mod broker;
mod clock;
mod cluster;
pub mod config;
mod context;
mod conversion;
mod coordinator;
mod dev_node;
mod disk_pool;
mod dispatch;
mod error;
mod features;
mod fetch_session;
mod handlers;
mod health;
mod healthcheck;
mod http;
mod import;
mod instruments;
mod logging;
mod memory;
mod metrics;
mod mirror;
mod mutex;
mod panics;
mod partition;
mod principal;
mod quota;
pub mod reference_docs;
mod remote;
mod replication;
mod run;
mod schema_registry;
mod server;
mod share;
mod start;
mod startup_log_lines;
mod telemetry;

pub use dev_node::run_dev_node;
pub use healthcheck::{healthcheck, healthcheck_without_quorum};
pub use import::import_kafka;
pub use memory::set_allocator_purge;
pub use panics::abort_on_panic;
pub use run::run;
pub use start::{BrokerError, RunningBroker, start};
