//! Authenticated connections between nodes, and the messages that they carry. Nothing here depends on the state of the
//! quorum; `server/` accepts the inbound connections.
//!
//! `connection_pool.rs` sends the requests of `message.rs` after the handshake of `handshake.rs`, which proves the
//! cluster secret. `secret_rollout.rs` covers the rolling restart that adds a secret. Every message also carries the
//! sender's log position (`peer_positions.rs`) and time (`peer_clocks.rs`).

pub(crate) mod connection_pool;
mod dial;
pub(crate) mod framed_stream;
pub(crate) mod handshake;
pub(crate) mod member_map;
pub(crate) mod message;
pub(crate) mod peer_clocks;
pub(crate) mod peer_positions;
pub(crate) mod peer_warnings;
pub(crate) mod pending_handshakes;
pub(crate) mod raft_transport;
pub(crate) mod recovery_guard;
pub(crate) mod secret_rollout;
pub(crate) mod stream;
pub(crate) mod voter_list;
