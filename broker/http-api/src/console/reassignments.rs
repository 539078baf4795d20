//! The console's routes that move replicas: changing a topic's replication factor, and the progress of reassignments.

use std::num::NonZeroUsize;

use cluster::replica_layout;
use protocol::ErrorCode;
use protocol::messages::AlterPartitionReassignmentsRequest;
use protocol::messages::alter_partition_reassignments::{ReassignablePartition, ReassignableTopic};
use protocol::messages::describe_log_dirs::DescribableLogDirTopic;
use replica_planner::{Move, PlanError, change_replication_factor, check_disk_space};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use state::cluster::Topic;

use super::disk_usage::DiskUsage;
use super::kafka_client::ConsoleSession;
use super::topics::TIMEOUT_MS;
use super::{ApiError, check_code};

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
    let topic = session.topic(name)?;
    session.require(Operation::Alter, Resource::CLUSTER)?;
    let usage = DiskUsage::for_topic(session, &topic).await;
    // A broker that has just failed may still be in the ISR, and the plan could keep its replicas instead of live ones.
    if let Some(id) = usage.unreachable.first() {
        return Err(ApiError::new(
            503,
            "BROKER_NOT_AVAILABLE",
            format!("broker {id} is unreachable; try again shortly"),
        ));
    }
    let partitions = plan(session, name, count, &usage).map_err(|error| {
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

fn plan(
    session: &ConsoleSession,
    name: &str,
    count: NonZeroUsize,
    usage: &DiskUsage,
) -> Result<Vec<ReassignablePartition>, PlanError> {
    let mut layout = replica_layout(&session.image());
    for partition in layout.partitions.iter_mut().filter(|partition| &*partition.topic == name) {
        let size_bytes = partition.leader.and_then(|leader| usage.replica_bytes(name, partition.index, leader));
        partition.size_bytes = size_bytes.unwrap_or(0);
    }
    let moves = change_replication_factor(&layout, name, count)?;
    check_disk_space(&moves, &usage.free_bytes)?;
    let to_request = |planned: Move<'_>| ReassignablePartition {
        partition_index: planned.partition.index,
        replicas: Some(planned.replicas),
    };
    Ok(moves.into_iter().map(to_request).collect())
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
    let usage =
        if moving.is_empty() { DiskUsage::default() } else { DiskUsage::query(session, Some(moving.clone())).await };
    for DescribableLogDirTopic { topic, partitions: indexes } in &moving {
        let states = indexes.iter().filter_map(|index| Some((*index, image.topic(topic)?.partition(*index)?)));
        for (index, state) in states {
            partitions += 1;
            let size_on = |broker: i32| usage.replica_bytes(topic, index, broker);
            for lagging in state.replicas.iter().filter(|id| !state.isr.contains(id) && !state.removing.contains(id)) {
                let lag_bytes = size_on(state.leader).map(|size| size.saturating_sub(size_on(*lagging).unwrap_or(0)));
                remaining_bytes = remaining_bytes.zip(lag_bytes).map(|(sum, lag_bytes)| sum + lag_bytes);
            }
        }
    }
    Ok(json!({ "partitions": partitions, "remaining_bytes": remaining_bytes, "stale": session.is_stale() }))
}
