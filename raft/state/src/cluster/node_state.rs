//! The lifecycle of nodes: joining, receiving replicas, and removal. Requires metadata version 3.
//!
//! Unlike a broker's registration, this state survives the node's restarts, and controller-only nodes have it too.

use serde::{Deserialize, Serialize};

/// What the cluster knows about a node besides its registration. Most nodes have the default state, which is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeState {
    /// Whether `cordoned.log.dirs` covers all of the broker's log directories, so that it takes no new replicas.
    pub is_cordoned: bool,
    /// Set from the time a broker joins until it has its share of the replicas.
    pub balancing: Option<Balancing>,
    /// Set from the start of a removal until a node joins with this ID again.
    pub removal: Option<Removal>,
    /// Whether a node was admitted after an earlier one with its ID had left. If that join is interrupted before the node
    /// is a member of the quorum, this shows that it may try again.
    pub is_readmitted: bool,
}

/// The progress of giving a new broker its share of the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Balancing {
    /// No moves have been planned yet.
    Pending,
    /// The moves have started.
    Moving,
}

/// The progress of a node's removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// The node's replicas are moving to other brokers, and then its vote is removed.
    Draining {
        /// Whether partitions lose replicas if too few brokers remain for their replication factor.
        may_lower_factor: bool,
    },
    /// The node was drained and has left the cluster.
    Removed,
    /// The broker was unregistered while it was down, and leaves the metadata quorum. It may join again by restarting.
    Unregistered,
}

/// A change of the nodes' states. Each succeeds or fails as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeChange {
    /// Allocates a node ID that no node has had.
    AllocateId {
        /// The lowest acceptable ID. The image does not know the IDs of controller-only nodes.
        min_id: i32,
    },
    /// A node joins the cluster. Any state of an earlier node with its ID is discarded.
    Join {
        /// The node's ID.
        node_id: i32,
        /// Whether the node is a broker that gets its share of the replicas automatically.
        wants_replicas: bool,
    },
    /// Records whether a broker is cordoned.
    SetCordoned {
        /// The broker's ID.
        broker_id: i32,
        /// The new value of [`NodeState::is_cordoned`].
        is_cordoned: bool,
    },
    /// Records the progress of balancing.
    SetBalancing {
        /// The new brokers.
        broker_ids: Vec<i32>,
        /// The new value of [`NodeState::balancing`].
        balancing: Option<Balancing>,
    },
    /// Starts to drain nodes. Rejected if too few brokers would remain, counting the removals already in progress.
    StartRemoval {
        /// The nodes, which the proposer has checked to exist.
        node_ids: Vec<i32>,
        /// See [`Removal::Draining`].
        may_lower_factor: bool,
    },
    /// Stops draining nodes. Replicas that have moved stay where they are.
    CancelRemoval(Vec<i32>),
    /// Unregisters a draining node. Rejected while it has replicas.
    CompleteRemoval(i32),
    /// Unregisters a fenced broker, and marks it as [`Removal::Unregistered`].
    Unregister(i32),
}
