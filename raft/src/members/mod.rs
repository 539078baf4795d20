//! The multi-node metadata quorum. A standalone node uses none of this. Start at `node.rs`.
//!
//! - Transport: `connections.rs` and `listener.rs` carry the messages of `message.rs` after the handshake of
//!   `greeting.rs`.
//! - Authentication: the handshake proves the cluster secret. `address_check.rs` covers nodes without one, and
//!   `secret_rollout.rs` the rolling restart that adds one.
//! - Startup: `startup.rs` opens the directory. A node without a log bootstraps or joins a cluster (`founding.rs`).
//!   Any other node is checked against what its peers have seen of it (`witness.rs`, `admission.rs`). `catch_up.rs`
//!   completes the startup.
//! - Consensus: `election.rs` decides when to campaign, `keepalive.rs` bridges slow flushes, `raft_requests.rs` guards
//!   openraft against peers that have lost data, `farewell.rs` detects process exits, and `monitor.rs` compares
//!   images.
//! - The leader keeps the voters equal to the configured list (`voters.rs`) and is the active controller
//!   (`office.rs`). Any node forwards commands and heartbeats to it (`leader.rs`).

mod address_check;
mod admission;
mod callers;
mod catch_up;
mod connections;
mod election;
mod farewell;
mod founding;
mod greeting;
mod inquiry;
mod keepalive;
mod leader;
mod listener;
mod majority;
mod message;
mod monitor;
mod node;
mod office;
mod raft_requests;
mod roles;
mod secret_rollout;
mod startup;
mod stream;
mod transport;
mod voters;
mod warnings;
mod wire;
mod witness;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) use majority::Majority;
pub(crate) use node::Node;
pub use roles::{MemberDescription, QuorumDescription, StoredMembers, stored_members, wait_for_joiner};
pub(crate) use startup::Admitted;
pub use stream::MemberTls;
pub(crate) use witness::FILE_NAME as PEER_POSITIONS_FILE;

/// The size limit of per-member maps, since a peer can claim a new identity in every handshake. An evicted member is
/// added again at its next handshake.
const MEMBERS_MAX: usize = 1024;

/// Stores the latest value for a member, evicting another member if the map is full.
fn remember<T>(known: &mut BTreeMap<String, T>, member_id: &str, latest: T) {
    if let Some(value) = known.get_mut(member_id) {
        *value = latest;
        return;
    }
    if known.len() >= MEMBERS_MAX {
        known.pop_first();
    }
    known.insert(member_id.to_owned(), latest);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning cannot occur, because panics abort the process.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
