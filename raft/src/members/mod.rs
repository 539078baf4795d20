//! The multi-node metadata quorum. A standalone node uses none of this. Start at `node.rs`.
//!
//! - Transport: `connection_pool.rs` and `listener.rs` carry the messages of `message.rs` after the handshake of
//!   `handshake.rs`.
//! - Authentication: the handshake proves the cluster secret. `address_check.rs` covers nodes without one, and
//!   `secret_rollout.rs` the rolling restart that adds one.
//! - Startup: `startup.rs` opens the directory. A node without a log bootstraps or joins a cluster (`bootstrap.rs`).
//!   Any other node is checked against what its peers have seen of it (`peer_positions.rs`, `admission.rs`). `catch_up.rs`
//!   completes the startup.
//! - Consensus: `election.rs` decides when to campaign, `keepalive.rs` bridges slow flushes, `raft_requests.rs` guards
//!   openraft against peers that have lost data, `failure_detector.rs` detects process exits, and `consistency_monitor.rs` compares
//!   images.
//! - The leader keeps the voters equal to the configured list (`voters.rs`) and is the active controller
//!   (`active_controller.rs`). Any node forwards commands and heartbeats to it (`forwarding.rs`).

mod active_controller;
mod address_check;
mod admission;
mod bootstrap;
mod catch_up;
mod connection_pool;
mod consistency_monitor;
mod election;
mod failure_detector;
mod forwarding;
mod framed_stream;
mod handshake;
mod keepalive;
mod listener;
mod message;
mod node;
mod peer_poll;
mod peer_positions;
mod peer_warnings;
mod pending_handshakes;
mod process_roles;
mod raft_requests;
mod raft_transport;
mod secret_rollout;
mod startup;
mod stream;
mod voters;

use std::collections::BTreeMap;

pub(crate) use node::Node;
pub(crate) use peer_positions::FILE_NAME as PEER_POSITIONS_FILE;
pub use process_roles::{MemberDescription, QuorumDescription, StoredMembers, stored_members, wait_for_joiner};
pub(crate) use startup::Admitted;

/// The size limit of per-member maps, since a peer can claim a new identity in every handshake. An evicted member is
/// added again at its next handshake.
const MEMBERS_MAX: usize = 1024;

/// Stores the latest value for a member, evicting another member if the map is full.
fn insert_bounded<T>(map: &mut BTreeMap<String, T>, member_id: &str, latest: T) {
    if let Some(value) = map.get_mut(member_id) {
        *value = latest;
        return;
    }
    if map.len() >= MEMBERS_MAX {
        map.pop_first();
    }
    map.insert(member_id.to_owned(), latest);
}
