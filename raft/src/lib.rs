//! THE QUORUM: cluster metadata on openraft.
//!
//! A [`Quorum`] keeps one [`state::cluster::Image`] that all its members agree on. Commands are proposed, logged,
//! flushed, and applied; who was answered finds the change in the image. A node may be alone in its quorum; it has
//! the same log, snapshots and elections as several, and none of what speaks with others (`members/`).
//!
//! On disk: `meta.properties` in the data directory says whose it is, `ottla-format` in which format everything in it
//! is, and `ottla-metadata/` in it holds the write-ahead log (`wal/`) and snapshots (`snapshot.rs`). That directory's name
//! has no partition number, so nobody takes it for a partition.
//!
//! Nothing of openraft is visible outside, and nothing here knows what a broker is. Start at `quorum.rs`.

mod clock;
mod config;
mod directory;
mod error;
mod first_users;
mod format_version;
mod frame;
mod listing;
mod measures;
mod member;
mod members;
mod meta_properties;
mod network;
mod node_state;
mod proposals;
mod quorum;
mod recover;
mod runtime;
mod set_aside;
mod snapshot;
mod state_machine;
mod status;
mod turns;
mod types;
mod wal;

#[cfg(test)]
mod power_loss;

pub use config::{METADATA_DIR, MemberAddress, Members, PeerCheck, QuorumConfig};
pub use directory::{format, format_as};
pub use error::{ProposeError, RaftError};
pub use first_users::{FirstUser, leave_users};
pub use format_version::FILE_NAME as FORMAT_FILE;
pub use measures::QuorumTotals;
pub use members::{MemberDescription, MemberTls, QuorumDescription, StoredMembers, stored_members, wait_for_joiner};
pub use proposals::MAX_COMMAND_BYTES;
pub use quorum::Quorum;
pub use recover::{RecoveredPartition, RecoveryPlan, plan_recovery, recover};
#[cfg(simulation)]
pub use runtime::simulated;
pub use state::cluster::Takeover;
pub use status::{QuorumMember, QuorumStatus};
pub use storage::OsDisk;
pub use turns::in_turns;
