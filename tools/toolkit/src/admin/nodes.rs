//! Broker queries and operations: cluster membership, API versions and log directories.

use std::sync::Arc;

use client::{ClientError, Cluster, Connection};
use ordered::OrderBy;
use protocol::messages::api_versions::ApiVersionsResponse;
use protocol::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use protocol::messages::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResult};
use protocol::messages::{ApiVersionsRequest, UnregisterBrokerRequest, UnregisterControllerRequest};

use super::endpoint::{BROKER_ENDPOINT_TYPE, CONTROLLER_ENDPOINT_TYPE, Endpoint};

/// Describes the cluster, with its brokers, or its controllers for a handle to those, sorted by ID.
pub async fn describe(cluster: &Cluster) -> Result<DescribeClusterResponse, ClientError> {
    let endpoint_type = if cluster.is_controllers() { CONTROLLER_ENDPOINT_TYPE } else { BROKER_ENDPOINT_TYPE };
    let request = DescribeClusterRequest { endpoint_type, ..Default::default() };
    let mut response = cluster.any().await?.send(&request).await?;
    ClientError::check("the cluster", response.error_code, response.error_message.take())?;
    response.brokers.order_by_key(|broker| broker.broker_id);
    Ok(response)
}

/// Returns the ID of a reachable broker and a connection to it. The broker at the address `preferred` is tried first.
pub async fn connect_to_reachable_broker(cluster: &Cluster, preferred: &str) -> Option<(i32, Arc<Connection>)> {
    let mut ids = cluster.broker_ids();
    ids.order_by_key(|id| cluster.address(*id).as_deref() != Some(preferred));
    for id in ids {
        if let Ok(connection) = cluster.broker(id).await {
            return Some((id, connection));
        }
    }
    None
}

/// Returns the API versions that a node supports.
pub async fn api_versions(connection: &Connection) -> Result<ApiVersionsResponse, ClientError> {
    let request = ApiVersionsRequest {
        client_software_name: "ottla".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    let response = connection.send(&request).await?;
    ClientError::check("ApiVersions", response.error_code, None)?;
    Ok(response)
}

/// Unregisters a broker that has been removed permanently.
///
/// # Errors
/// [`ClientError::Unsupported`] if the cluster does not support UnregisterBroker.
pub async fn unregister(endpoint: &Endpoint, broker_id: i32) -> Result<(), ClientError> {
    let response = endpoint.send(&UnregisterBrokerRequest { broker_id }).await?;
    ClientError::check(format!("broker {broker_id}"), response.error_code, response.error_message)
}

/// Unregisters a controller that no longer votes.
///
/// # Errors
/// [`ClientError::Unsupported`] if the cluster does not support UnregisterController.
pub async fn unregister_controller(endpoint: &Endpoint, controller_id: i32) -> Result<(), ClientError> {
    let response = endpoint.send(&UnregisterControllerRequest { controller_id }).await?;
    ClientError::check(format!("controller {controller_id}"), response.error_code, response.error_message)
}

/// Describes a broker's log directories for the given topics, or for all topics if `None`.
pub async fn log_dirs(
    cluster: &Cluster,
    broker: i32,
    topics: Option<&[String]>,
) -> Result<Vec<DescribeLogDirsResult>, ClientError> {
    let wanted = match topics {
        None => None,
        Some(names) => {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let topic = |topic: &client::TopicMetadata| DescribableLogDirTopic {
                topic: topic.name.to_string(),
                partitions: topic.partitions.iter().map(|partition| partition.index).collect(),
            };
            Some(cluster.topics(Some(&names)).await?.iter().flatten().map(|found| topic(found)).collect())
        }
    };
    let response = cluster.broker(broker).await?.send(&DescribeLogDirsRequest { topics: wanted }).await?;
    ClientError::check("the log directories", response.error_code, None)?;
    Ok(response.results)
}

/// Like [`log_dirs`], but returns `None` if the broker is down or unreachable.
pub async fn log_dirs_if_reachable(
    cluster: &Cluster,
    broker: i32,
    topics: Option<&[String]>,
) -> Result<Option<Vec<DescribeLogDirsResult>>, ClientError> {
    match log_dirs(cluster, broker, topics).await {
        Err(error) if error.is_retriable() => Ok(None),
        dirs => dirs.map(Some),
    }
}
