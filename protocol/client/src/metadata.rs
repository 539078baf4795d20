//! Topic and partition metadata.

use ordered::OrderBy;
use std::sync::Arc;

use protocol::messages::metadata::MetadataResponseTopic;
use protocol::{ErrorCode, Uuid};

use crate::{ClientError, TopicPartition};

/// A topic and its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The topic name.
    pub name: Arc<str>,
    /// The topic id; zero if the broker is too old to report it.
    pub id: Uuid,
    /// Whether this is an internal topic.
    pub is_internal: bool,
    /// Sorted by index.
    pub partitions: Vec<PartitionMetadata>,
}

/// A partition's leader and replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The partition index.
    pub index: i32,
    /// The leader's broker id, if there is a leader.
    pub leader: Option<i32>,
    /// The leader epoch; −1 if the broker is too old to report it.
    pub leader_epoch: i32,
    /// The broker ids of the replicas.
    pub replicas: Vec<i32>,
    /// The broker ids of the in-sync replicas.
    pub isr: Vec<i32>,
}

impl TopicMetadata {
    /// Converts a Metadata response entry. Fails if the entry has an error code.
    pub(crate) fn from_wire(topic: MetadataResponseTopic) -> Result<TopicMetadata, ClientError> {
        let name: Arc<str> = topic.name.unwrap_or_default().into();
        ClientError::check(format!("topic {name}"), topic.error_code, None)?;
        let partitions = topic.partitions.into_iter().map(|partition| PartitionMetadata {
            index: partition.partition_index,
            leader: (partition.leader_id >= 0).then_some(partition.leader_id),
            leader_epoch: partition.leader_epoch,
            replicas: partition.replica_nodes,
            isr: partition.isr_nodes,
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.order_by_key(|partition| partition.index);
        Ok(TopicMetadata { name, id: topic.topic_id, is_internal: topic.is_internal, partitions })
    }

    /// The number of partitions.
    pub fn partition_count(&self) -> i32 {
        self.partitions.len() as i32
    }

    /// Returns the broker id of a partition's leader.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION if the partition does not exist, LEADER_NOT_AVAILABLE if it has no leader.
    pub fn leader(&self, partition: i32) -> Result<i32, ClientError> {
        let found = self.partitions.binary_search_by_key(&partition, |partition| partition.index);
        let code = match found.map(|position| self.partitions[position].leader) {
            Ok(Some(leader)) => return Ok(leader),
            Ok(None) => ErrorCode::LEADER_NOT_AVAILABLE,
            Err(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        };
        Err(ClientError::Kafka { what: format!("{}-{partition}", self.name), code, message: None })
    }

    /// Iterates over all partitions of the topic.
    pub fn all_partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        self.partitions.iter().map(|partition| TopicPartition::new(Arc::clone(&self.name), partition.index))
    }
}
