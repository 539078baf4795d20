//! Describes the metadata quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{ClientError, Cluster, Connection, health};
use protocol::ErrorCode;
use protocol::messages::DescribeQuorumRequest;
use protocol::messages::describe_quorum::{DescribeQuorumResponse, RequestedPartitionData, RequestedTopicData};
pub use protocol::messages::describe_quorum::{Node, PartitionData, ReplicaState};
use tokio::time::timeout;

use super::endpoint::Endpoint;

/// Kafka's topic name for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// The timeout for checking whether there is an active controller.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of the quorum.
#[derive(Debug)]
pub struct QuorumInfo {
    pub state: PartitionData,
    /// The voters' endpoints, if the cluster reports them.
    pub nodes: Vec<Node>,
}

impl QuorumInfo {
    /// Returns the milliseconds since the leader last heard from each other member, where reported.
    pub fn ms_since_last_fetch(&self) -> BTreeMap<i32, i64> {
        health::time_since_contact(&self.state)
    }

    /// Returns the leader's entry in the voter list.
    pub fn leader(&self) -> Option<&ReplicaState> {
        self.state.current_voters.iter().find(|voter| voter.replica_id == self.state.leader_id)
    }
}

pub async fn describe(endpoint: &Endpoint) -> Result<QuorumInfo, ClientError> {
    describe_with_connection(&endpoint.connection).await
}

/// Describes the quorum over an existing connection.
pub async fn describe_with_connection(connection: &Connection) -> Result<QuorumInfo, ClientError> {
    let partitions = vec![RequestedPartitionData { partition_index: 0 }];
    let topic = RequestedTopicData { topic_name: METADATA_TOPIC.into(), partitions };
    let response = connection.send(&DescribeQuorumRequest { topics: vec![topic] }).await?;
    let DescribeQuorumResponse { error_code, error_message, topics, nodes } = response;
    ClientError::check("the metadata quorum", error_code, error_message)?;
    let mut state = topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
    ClientError::check("the metadata quorum", state.error_code, state.error_message.take())?;
    Ok(QuorumInfo { state, nodes })
}

/// Returns whether the broker reports that there is no active controller. Returns false if the broker does not report
/// the quorum state.
pub async fn lacks_controller(cluster: &Cluster) -> bool {
    let request = async { describe_with_connection(&*cluster.any().await?).await };
    match timeout(PROBE_TIMEOUT, request).await {
        Ok(Ok(described)) => described.state.leader_id < 0,
        Ok(Err(error)) => error.code() == Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Err(_) => false,
    }
}

/// Whether the cluster has no active controller, so that the leaders and ISRs in its metadata may be out of date.
pub async fn is_metadata_stale(cluster: &Cluster) -> bool {
    !cluster.is_one_broker() && lacks_controller(cluster).await
}
