//! The metadata quorum, built on openraft.
//!
//! A [`Quorum`] replicates one [`state::cluster::Image`]. Commands are proposed, logged, flushed and applied; when a
//! proposal returns, its change is visible in the image. A single-node quorum uses the same log, snapshots and
//! elections as a multi-node one, but no networking.
//!
//! A multi-node quorum adds these layers, each of which uses only those after it: `server/`, `membership/`,
//! `controller/`, `failure_detector.rs`, `consensus/`, `node/` and `transport/`.
//!
//! In the data directory, `meta.properties` holds the identity and `ottla-format` the format version.
//! `ottla-metadata/` holds the write-ahead log (`wal/`) and the snapshots (`snapshot.rs`); its name has no partition
//! number, so it is never mistaken for a partition.
//!
//! No openraft type is exposed, and the crate does not depend on the broker. Start at `quorum.rs`.

#![expect(clippy::result_large_err, reason = "openraft's traits prescribe the error types")]

mod address_claims;
mod blocking;
mod broker_epoch_marker;
mod clock;
mod config;
mod consensus;
mod controller;
mod data_dir;
mod data_dir_state;
mod dir_listing;
mod disk_frame;
mod error;
mod failure_detector;
mod format_1;
mod format_repair;
mod format_version;
mod handles;
mod initial_quorum;
mod initial_users;
mod kafka_clients;
mod leader_lease;
mod membership;
mod meta_properties;
mod metrics;
mod mutex;
mod network;
mod node;
mod proposals;
mod quarantine;
mod quorum;
mod quorum_change;
mod quorum_description;
mod recover;
mod replayed_metadata;
mod scrubber;
mod server;
mod snapshot;
mod state_machine;
mod status;
mod transport;
mod types;
mod wal;

#[cfg(test)]
mod power_loss;

pub use address_claims::{AddressClaims, ClusterView, OpenClaim};
pub use broker_epoch_marker::BrokerEpochMarker;
pub use config::{
    JOINED_FILE, METADATA_DIR, MemberAddress, MemberTls, MultiNodeConfig, NodeRole, PeerAuthn, QuorumConfig,
};
pub use data_dir::{format, format_as, format_with_image};
pub use error::{ProposeError, RaftError};
pub use initial_quorum::InitialQuorum;
pub use initial_users::{InitialUser, write_initial_users};
pub use kafka_clients::{KafkaConnection, KafkaHandler, KafkaSession, KafkaStream};
pub use membership::first_contact::{ClusterContact, ContactError, confirm_claim, contact_cluster};
pub use membership::stored_members::{StoredMembers, stored_members};
pub use metrics::QuorumMetrics;
pub use quorum::Quorum;
pub use quorum_change::{QuorumChange, VoterKey};
pub use quorum_description::{MemberDescription, QuorumDescription};
pub use recover::{RecoveredPartition, RecoveryPlan, plan_recovery, recover};
pub use server::wait_for_joiner;
pub use state::cluster::RecoveryOutcome;
pub use status::{QuorumMember, QuorumStatus};
pub use storage::OsDisk;
pub use types::MAX_COMMAND_BYTES;
