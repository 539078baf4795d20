//! How a node becomes and remains a member of the quorum.
//!
//! - `startup.rs` opens the directory. A node without a log bootstraps or joins a cluster (`bootstrap.rs`). Any other
//!   node is checked against what its peers have seen of it (`admission.rs`). `catch_up.rs` completes the startup.
//! - `consistency_monitor.rs` stops a running node that is fenced, or whose image differs from the cluster's.
//! - The leader admits learners (`join.rs`) and maintains the voters (`voters.rs`): by the configured list, or by its own
//!   plan (`dynamic.rs`). `change_requests.rs` carries out an operator's changes.

mod admission;
pub(crate) mod bootstrap;
mod catch_up;
pub(crate) mod change_requests;
pub(crate) mod consistency_monitor;
mod dynamic;
pub(crate) mod first_contact;
pub(crate) mod join;
mod peer_poll;
mod raft_membership;
pub(crate) mod startup;
pub(crate) mod stored_members;
mod voter_plan;
pub(crate) mod voters;
