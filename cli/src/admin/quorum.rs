//! Describes the metadata quorum.

use std::collections::BTreeMap;

use client::{ClientError, Connection, health};
use protocol::messages::DescribeQuorumRequest;
use protocol::messages::describe_quorum::{DescribeQuorumResponse, RequestedPartitionData, RequestedTopicData};
pub(crate) use protocol::messages::describe_quorum::{Node, PartitionData, ReplicaState};

use super::endpoint::Endpoint;

/// Kafka's topic name for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The state of the quorum.
#[derive(Debug)]
pub(crate) struct QuorumInfo {
    pub(crate) state: PartitionData,
    /// The voters' endpoints, if the cluster reports them.
    pub(crate) nodes: Vec<Node>,
}

impl QuorumInfo {
    /// Returns the milliseconds since the leader last heard from each other member, where reported.
    pub(crate) fn ms_since_last_fetch(&self) -> BTreeMap<i32, i64> {
        health::time_since_contact(&self.state)
    }

    /// Returns the leader's entry in the voter list.
    pub(crate) fn leader(&self) -> Option<&ReplicaState> {
        self.state.current_voters.iter().find(|voter| voter.replica_id == self.state.leader_id)
    }
}

pub(crate) async fn describe(endpoint: &Endpoint) -> Result<QuorumInfo, ClientError> {
    describe_at(&endpoint.connection).await
}

/// Describes the quorum over an existing connection.
pub(crate) async fn describe_at(connection: &Connection) -> Result<QuorumInfo, ClientError> {
    let partitions = vec![RequestedPartitionData { partition_index: 0 }];
    let topic = RequestedTopicData { topic_name: METADATA_TOPIC.into(), partitions };
    let response = connection.send(&DescribeQuorumRequest { topics: vec![topic] }).await?;
    let DescribeQuorumResponse { error_code, error_message, topics, nodes } = response;
    ClientError::check("the metadata quorum", error_code, error_message)?;
    let mut state = topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
    ClientError::check("the metadata quorum", state.error_code, state.error_message.take())?;
    Ok(QuorumInfo { state, nodes })
}
