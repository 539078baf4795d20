//! The changes of the quorum that an operator can request. Any node forwards them to the active controller.

use serde::{Deserialize, Serialize};
use state::cluster::MetadataVersion;

/// A requested change. Those that concern nodes raise the metadata version to 3 if necessary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumChange {
    /// Raises the metadata version, if every member is running and supports that version.
    RaiseMetadataVersion(MetadataVersion),
    /// Raises the metadata version because records are at risk without it. A member that is down is judged by the release
    /// that it last ran, and can then no longer be rolled back.
    RaiseMetadataVersionUrgently(MetadataVersion),
    /// Checks whether the metadata version could be raised, and changes nothing.
    CheckMetadataVersion(MetadataVersion),
    /// Makes an observer a voter (KIP-853).
    AddVoter(VoterKey),
    /// Makes a voter an observer (KIP-853). It is not promoted again automatically.
    RemoveVoter(VoterKey),
    /// Starts to remove nodes from the cluster.
    RemoveNodes {
        /// The nodes' IDs.
        node_ids: Vec<i32>,
        /// Whether partitions lose replicas if too few brokers remain for their replication factor.
        may_lower_factor: bool,
    },
    /// Unregisters a fenced broker. Its node also leaves the quorum, unless it now runs as a controller only.
    UnregisterBroker(i32),
    /// Removes a controller that is not a voter (KIP-1312). A node that is also a broker stays in the cluster.
    UnregisterController(i32),
    /// Allocates an ID for a node that is about to join.
    AllocateNodeId,
}

/// Identifies a voter as Kafka's tools do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterKey {
    /// The node's ID.
    pub node_id: i32,
    /// The ID of its data directory.
    pub directory_id: [u8; 16],
}

/// The result of a successful change.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct QuorumChanged {
    /// The leader's last applied log entry after the change.
    pub(crate) applied_index: u64,
    /// The result of [`QuorumChange::AllocateNodeId`].
    pub(crate) allocated_node_id: Option<i32>,
}
