//! Moves partition leaders and coordinators, with the requests that an operator would use.

use client::{ClientError, Connection, partition_for_id};
use protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use protocol::messages::find_coordinator::FindCoordinatorRequest;
use protocol::messages::metadata::MetadataResponsePartition;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::cluster::{Cluster, POLL_INTERVAL, existing_partitions, partitions};
use crate::error::DevError;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LeaderMove {
    topic: String,
    #[serde(default)]
    partition: i32,
    /// By default, another running node.
    node: Option<i32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CoordinatorMove {
    group: Option<String>,
    transactional_id: Option<String>,
    node: Option<i32>,
}

impl Cluster {
    /// A coordinator is the leader of its key's partition of an internal topic.
    pub(crate) async fn move_coordinator(&self, request: CoordinatorMove) -> Result<Value, DevError> {
        let (key, key_type, topic) = match (request.group, request.transactional_id) {
            (Some(group), None) => (group, 0, "__consumer_offsets"),
            (None, Some(id)) => (id, 1, "__transaction_state"),
            _ => return Err(DevError::invalid("name either a group or a transactional_id")),
        };
        let brokers = self.connect_to_majority().await?;
        // This creates the internal topic.
        brokers[0]
            .send(&FindCoordinatorRequest { key: key.clone(), key_type, coordinator_keys: vec![key.clone()] })
            .await?;
        let partition = partition_for_id(&key, existing_partitions(&brokers, topic).await?.len() as i32);
        self.move_leader(LeaderMove { topic: topic.to_owned(), partition, node: request.node }).await
    }

    /// Makes a node the preferred replica, so that the move lasts, and returns once all running nodes know it as the leader.
    pub(crate) async fn move_leader(&self, request: LeaderMove) -> Result<Value, DevError> {
        let LeaderMove { topic, partition, node } = request;
        let brokers = self.connect_to_majority().await?;
        let current =
            existing_partitions(&brokers, &topic).await?.into_iter().find(|found| found.partition_index == partition);
        let current =
            current.ok_or_else(|| DevError::not_found(format!("topic {topic} has no partition {partition}")))?;
        let target = self.choose_leader(&current, node)?;
        let others = current.replica_nodes.iter().copied().filter(|id| *id != target);
        let replicas = std::iter::once(target).chain(others).take(current.replica_nodes.len()).collect();
        reassign(&brokers[0], &topic, partition, replicas).await?;
        let election = ElectLeadersRequest {
            topic_partitions: Some(vec![TopicPartitions { topic: topic.clone(), partitions: vec![partition] }]),
            ..Default::default()
        };
        let is_moved =
            |found: &MetadataResponsePartition| found.partition_index == partition && found.leader_id == target;
        for broker in &brokers {
            while !partitions(broker, &topic).await?.unwrap_or_default().iter().any(is_moved) {
                // The election fails until the target is in the ISR.
                broker.send(&election).await?;
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(json!({ "topic": topic, "partition": partition, "from": current.leader_id, "node": target }))
    }

    async fn connect_to_majority(&self) -> Result<Vec<Connection>, DevError> {
        if self.running_nodes().count() <= self.nodes.len() / 2 {
            return Err(DevError::conflict("leaders move only while a majority of the nodes is running"));
        }
        self.connect().await
    }

    fn choose_leader(&self, partition: &MetadataResponsePartition, wanted: Option<i32>) -> Result<i32, DevError> {
        let mut running = self.running_nodes().map(|node| node.id);
        if let Some(wanted) = wanted {
            self.node(wanted)?;
            return running
                .find(|id| *id == wanted)
                .ok_or_else(|| DevError::conflict(format!("node {wanted} is not running")));
        }
        // Take the nodes in turn, but prefer one that has the records.
        let order = |id: &i32| (!partition.isr_nodes.contains(id), *id < partition.leader_id, *id);
        let next = running.filter(|id| *id != partition.leader_id).min_by_key(order);
        next.ok_or_else(|| DevError::conflict("no other node is running; start the cluster with --nodes 3"))
    }
}

async fn reassign(broker: &Connection, topic: &str, partition: i32, replicas: Vec<i32>) -> Result<(), ClientError> {
    let partitions = vec![ReassignablePartition { partition_index: partition, replicas: Some(replicas) }];
    let topics = vec![ReassignableTopic { name: topic.to_owned(), partitions }];
    let response = broker.send(&AlterPartitionReassignmentsRequest { topics, ..Default::default() }).await?;
    let subject = format!("cannot reassign {topic}-{partition}");
    ClientError::check(&subject, response.error_code, response.error_message)?;
    let mut results = response.responses.into_iter().flat_map(|topic| topic.partitions);
    results.try_for_each(|result| ClientError::check(&subject, result.error_code, result.error_message))
}
