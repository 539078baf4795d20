//! THE OTHER NODES: a metadata quorum of several.
//!
//! Every node listens for the others, and calls them (`connections.rs`, `listener.rs`); what they say is in `message.rs`,
//! and who may say anything in `greeting.rs`. Who has not greeted yet is in nobody's way (`callers.rs`). A node without a log
//! finds out whether it founds a cluster or joins one (`founding.rs`). Whoever leads keeps the members what the list of nodes
//! says (`voters.rs`) and is the active controller (`office.rs`); commands and heartbeats find it from any node (`leader.rs`).
//! A process that ends is noticed by its connections (`farewell.rs`). What an operator can cure is logged (`warnings.rs`).
//!
//! A node that is alone has nothing of this. Start at `node.rs`.

mod callers;
mod connections;
mod farewell;
mod founding;
mod greeting;
mod leader;
mod listener;
mod majority;
mod message;
mod node;
mod office;
mod roles;
mod stream;
mod transport;
mod voters;
mod warnings;
mod wire;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) use founding::Settled;
pub(crate) use majority::Majority;
pub(crate) use node::Node;
pub use roles::{MemberDescription, QuorumDescription, StoredMembers, stored_members, wait_for_joiner};
pub use stream::MemberTls;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing panics while holding one; if something did, the process is gone: panics abort.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
