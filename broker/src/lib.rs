//! The broker: starts and stops the parts that the crates beside this one provide.
//!
//! To follow a request, start at `server/src/connection.rs`, which feeds `server/src/dispatch.rs`.

mod dev_node;
mod healthcheck;
mod import;
pub mod reference_docs;
mod run;
mod start;
mod startup_log_lines;

pub use config;
pub use dev_node::run_dev_node;
pub use foundation::memory::set_allocator_purge;
pub use foundation::panics::abort_on_panic;
pub use healthcheck::{healthcheck, healthcheck_without_quorum};
pub use import::import_kafka;
pub use run::run;
pub use start::{BrokerError, RunningBroker, start};
