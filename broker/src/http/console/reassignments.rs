//! The console's routes that move replicas: changing a topic's replication factor, and the progress of reassignments.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use protocol::ErrorCode;
use protocol::messages::alter_partition_reassignments::{ReassignablePartition, ReassignableTopic};
use protocol::messages::describe_log_dirs::DescribableLogDirTopic;
use protocol::messages::{AlterPartitionReassignmentsRequest, DescribeLogDirsRequest};
use replica_planner::{Move, PlanError, change_replication_factor};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use state::cluster::Topic;

use super::kafka_client::ConsoleSession;
use super::topics::TIMEOUT_MS;
use super::{ApiError, check_code};
use crate::cluster::replica_layout;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplicaCount {
    count: NonZeroUsize,
}

/// `POST /api/topics/NAME/replicas`: starts the reassignments that give each partition `count` replicas.
pub(super) async fn set_replication_factor(
    session: &ConsoleSession,
    name: &str,
    body: &[u8],
) -> Result<Value, ApiError> {
    let ReplicaCount { count } = serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    session.topic(name)?;
    session.require(Operation::Alter, Resource::CLUSTER)?;
    let partitions = plan(session, name, count).map_err(|error| {
        let code = match error {
            PlanError::Reassigning(_) => ErrorCode::REASSIGNMENT_IN_PROGRESS,
            PlanError::Offline(_) => ErrorCode::LEADER_NOT_AVAILABLE,
            _ => ErrorCode::INVALID_REPLICATION_FACTOR,
        };
        ApiError::from_code(code, Some(error.to_string()))
    })?;
    let changed = partitions.len();
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: TIMEOUT_MS,
        allow_replication_factor_change: true,
        topics: vec![ReassignableTopic { name: name.to_owned(), partitions }],
    };
    let response = session.send(&request).await?;
    check_code(response.error_code, response.error_message)?;
    for result in response.responses.into_iter().flat_map(|topic| topic.partitions) {
        let message = result.error_message.map(|text| format!("partition {}: {text}", result.partition_index));
        check_code(result.error_code, message)?;
    }
    Ok(json!({ "name": name, "replicas": count, "partitions": changed }))
}

fn plan(session: &ConsoleSession, name: &str, count: NonZeroUsize) -> Result<Vec<ReassignablePartition>, PlanError> {
    let layout = replica_layout(&session.image());
    let to_request = |planned: Move<'_>| ReassignablePartition {
        partition_index: planned.partition.index,
        replicas: Some(planned.replicas),
    };
    Ok(change_replication_factor(&layout, name, count)?.into_iter().map(to_request).collect())
}

/// `GET /api/reassignments`: counts the partitions that are being reassigned, and the bytes that remain to be copied.
pub(super) async fn progress(session: &ConsoleSession) -> Result<Value, ApiError> {
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let image = session.image();
    let moving_partitions = |topic: &Topic| {
        let moving = (0..).zip(&topic.partitions).filter(|(_, state)| state.is_reassigning());
        DescribableLogDirTopic { topic: topic.name.to_string(), partitions: moving.map(|(index, _)| index).collect() }
    };
    let moving: Vec<_> =
        image.topics().map(|topic| moving_partitions(topic)).filter(|topic| !topic.partitions.is_empty()).collect();
    let (mut partitions, mut remaining_bytes) = (0, Some(0));
    let sizes = if moving.is_empty() { BTreeMap::new() } else { replica_sizes(session, &moving).await };
    for DescribableLogDirTopic { topic, partitions: indexes } in &moving {
        let states = indexes.iter().filter_map(|index| Some((*index, image.topic(topic)?.partition(*index)?)));
        for (index, state) in states {
            partitions += 1;
            let size_on = |broker: i32| sizes.get(topic)?.get(&(index, broker)).copied();
            for lagging in state.replicas.iter().filter(|id| !state.isr.contains(id) && !state.removing.contains(id)) {
                let lag_bytes = size_on(state.leader).map(|size| (size - size_on(*lagging).unwrap_or(0)).max(0));
                remaining_bytes = remaining_bytes.zip(lag_bytes).map(|(sum, lag_bytes)| sum + lag_bytes);
            }
        }
    }
    Ok(json!({ "partitions": partitions, "remaining_bytes": remaining_bytes, "stale": session.is_stale() }))
}

/// Returns the sizes of these partitions' replicas by topic, and then by partition index and broker ID. Brokers that do
/// not respond are missing.
async fn replica_sizes(
    session: &ConsoleSession,
    topics: &[DescribableLogDirTopic],
) -> BTreeMap<String, BTreeMap<(i32, i32), i64>> {
    let request = DescribeLogDirsRequest { topics: Some(topics.to_vec()) };
    let mut sizes: BTreeMap<String, BTreeMap<(i32, i32), i64>> = BTreeMap::new();
    for broker_id in session.brokers() {
        let Ok(response) = session.send_to(broker_id, &request).await else { continue };
        for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
            let replicas = topic.partitions.iter().map(|one| ((one.partition_index, broker_id), one.partition_size));
            sizes.entry(topic.name).or_default().extend(replicas);
        }
    }
    sizes
}
