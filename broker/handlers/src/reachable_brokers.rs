//! Determines which brokers a client can reach, and the resulting leaders and offline replicas.

use std::collections::BTreeSet;

use context::Context;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use state::cluster::{Image, NO_LEADER, PartitionState};

/// The unfenced brokers that have the listener on which the client connected.
pub(super) struct ReachableBrokers(BTreeSet<i32>);

impl ReachableBrokers {
    pub(super) fn for_client(context: &Context, image: &Image) -> ReachableBrokers {
        let unfenced = image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.broker_id);
        ReachableBrokers(unfenced.filter(|id| context.advertised_endpoint(*id).is_some()).collect_set())
    }

    pub(super) fn contains(&self, broker_id: i32) -> bool {
        self.0.contains(&broker_id)
    }

    /// Returns the leader if it is reachable, and otherwise `NO_LEADER` with an error code.
    pub(super) fn leader(&self, partition: &PartitionState) -> (i32, ErrorCode) {
        match partition.leader {
            NO_LEADER => (NO_LEADER, ErrorCode::LEADER_NOT_AVAILABLE),
            leader if self.contains(leader) => (leader, ErrorCode::NONE),
            _ => (NO_LEADER, ErrorCode::LISTENER_NOT_FOUND),
        }
    }

    /// The replicas that are fenced or unreachable for the client.
    pub(super) fn offline_replicas(&self, partition: &PartitionState) -> Vec<i32> {
        partition.replicas.iter().copied().filter(|id| !self.contains(*id)).collect()
    }

    /// Returns the controller id to report: the controller if the client can reach it, and otherwise this broker,
    /// because any broker forwards metadata changes.
    pub(super) fn controller(&self, context: &Context, image: &Image) -> i32 {
        image.controller_id().filter(|id| self.contains(*id)).unwrap_or_else(|| context.broker.node_id())
    }
}
