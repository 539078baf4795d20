//! The classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//!
//! Once all members have joined or the rebalance timeout expires, the group leader receives the members and their
//! metadata and returns an assignment. The coordinator treats the metadata and the assignment as opaque bytes.
//!
//! [`state`] defines the group. Each other file adds the methods for one request or phase to [`state::ClassicGroup`].

mod commit;
mod heap_size;
mod heartbeat;
mod join;
mod leave;
mod member;
mod migration;
mod rebalance;
mod state;
mod subscription;
mod sync;

pub(crate) use heap_size::{classic_bytes, classic_protocols_bytes, sync_growth};
pub(crate) use state::ClassicGroup;
