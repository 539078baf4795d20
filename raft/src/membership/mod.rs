//! How a node becomes and remains a member of the quorum.
//!
//! - `startup.rs` opens the directory. A node without a log bootstraps or joins a cluster (`bootstrap.rs`). Any other
//!   node is checked against what its peers have seen of it (`admission.rs`). `catch_up.rs` completes the startup.
//! - `consistency_monitor.rs` stops a running node that is fenced, or whose image differs from the cluster's.
//! - The leader keeps the voters equal to the configured list (`voters.rs`).

mod admission;
pub(crate) mod bootstrap;
mod catch_up;
pub(crate) mod consistency_monitor;
mod peer_poll;
pub(crate) mod startup;
pub(crate) mod stored_members;
pub(crate) mod voters;
