//! THE SERVER: sockets, dispatch, one handler file per API, partitions, coordinators, configuration.
//!
//! Everything asynchronous is here; no rule of the protocol's state is. Start at `dispatch.rs`, the table of what is
//! served; `server/connection.rs` leads to it, `handlers/` from it.

mod access;
mod broker;
mod clock;
mod cluster;
pub mod config;
mod context;
mod conversion;
mod coordinator;
mod disk_work;
mod dispatch;
mod error;
mod features;
mod fetch_session;
mod handlers;
mod health;
mod healthcheck;
mod http;
mod instruments;
mod logging;
mod login;
mod memory;
mod metrics;
mod mutex;
mod panics;
mod partition;
mod principal;
mod quota;
mod ready_lines;
pub mod reference;
mod replication;
mod run;
mod schema_registry;
mod server;
mod start;
mod telemetry;

pub use healthcheck::healthcheck;
pub use memory::set_allocator_purge;
pub use panics::abort_on_panic;
pub use run::run;
pub use start::{BrokerError, RunningBroker, start};
