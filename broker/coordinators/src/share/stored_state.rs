//! What the share coordinator stores for each share partition, and under which key.

use protocol::Uuid;

use super::delivery_state::DeliveryState;

/// Identifies one group's view of one partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SharePartitionKey {
    /// The share group.
    pub group_id: String,
    /// The topic.
    pub topic_id: Uuid,
    /// The partition index.
    pub partition: i32,
}

impl SharePartitionKey {
    /// The text whose hash selects the partition of `__share_group_state`, as in Kafka.
    pub fn coordinator_key(&self) -> String {
        format!("{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }
}

/// A share partition's state with the epochs that fence its writers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Raised by each reset.
    pub state_epoch: i32,
    /// The epoch of the last leader that loaded the state.
    pub leader_epoch: i32,
    /// The group's progress.
    pub delivery: DeliveryState,
}

impl StoredState {
    /// Whether the coordinator has the share partition. It describes one that it does not have with the default state.
    pub fn exists(&self) -> bool {
        *self != StoredState::default()
    }
}
