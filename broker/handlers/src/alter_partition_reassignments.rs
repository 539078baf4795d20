//! AlterPartitionReassignments: moves partitions to other brokers (KIP-455).
//!
//! v1 can forbid changing the replication factor (KIP-860).

use context::Context;
use foundation::error::not_committed;
use protocol::ErrorCode;
use protocol::messages::AlterPartitionReassignmentsRequest;
use protocol::messages::alter_partition_reassignments::*;
use state::acl::Operation;
use state::cluster::{ApiError, Command, Image, PartitionId, Reassignment, check_replicas};
use tracing::info;

/// Starts or cancels each valid reassignment. As in Kafka, reassigning a partition to its current replicas succeeds
/// and does nothing.
pub(crate) async fn handle(
    context: Context,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    if let Err(error) = context.check_cluster(Operation::Alter) {
        return reject_all(request, &error);
    }
    let image = context.broker.image();
    let allow_rf_change = request.allow_replication_factor_change;
    let mut reassignments = Vec::new();
    let mut responses = Vec::with_capacity(request.topics.len());
    for ReassignableTopic { name, partitions: requested } in request.topics {
        let mut partitions = Vec::with_capacity(requested.len());
        for requested in requested {
            let partition_index = requested.partition_index;
            let rejection = match validate_reassignment(&context, &image, &name, requested, allow_rf_change) {
                Ok(None) => None,
                Ok(Some(reassignment)) => {
                    reassignments.push(((responses.len(), partitions.len()), reassignment));
                    None
                }
                Err(error) => Some(error),
            };
            partitions.push(partition_response(partition_index, rejection));
        }
        responses.push(ReassignableTopicResponse { name, partitions });
    }
    for ((topic, partition), error) in reassign(&context, reassignments).await {
        let response = &mut responses[topic].partitions[partition];
        *response = partition_response(response.partition_index, Some(error));
    }
    log_outcomes(&context, &responses);
    AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: allow_rf_change,
        responses,
        ..Default::default()
    }
}

fn reject_all(request: AlterPartitionReassignmentsRequest, error: &ApiError) -> AlterPartitionReassignmentsResponse {
    let partition =
        |requested: ReassignablePartition| partition_response(requested.partition_index, Some(error.clone()));
    let topic = |requested: ReassignableTopic| ReassignableTopicResponse {
        name: requested.name,
        partitions: requested.partitions.into_iter().map(partition).collect(),
    };
    AlterPartitionReassignmentsResponse {
        error_code: error.error,
        error_message: Some(error.message.clone()),
        responses: request.topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

fn partition_response(partition_index: i32, rejection: Option<ApiError>) -> ReassignablePartitionResponse {
    let (error_code, error_message) = match rejection {
        None => (ErrorCode::NONE, None),
        Some(error) => (error.error, Some(error.message)),
    };
    ReassignablePartitionResponse { partition_index, error_code, error_message }
}

/// Validates one reassignment. Returns `None` if the partition already has the requested replicas.
fn validate_reassignment(
    context: &Context,
    image: &Image,
    name: &str,
    requested: ReassignablePartition,
    allow_rf_change: bool,
) -> Result<Option<Reassignment>, ApiError> {
    let index = requested.partition_index;
    let unknown = |message| ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message);
    let topic = image.topic(name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
    let partition =
        topic.partition(index).ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
    match &requested.replicas {
        None if !partition.is_reassigning() => {
            let code = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;
            return Err(ApiError::new(code, code.default_message()));
        }
        None => {}
        Some(replicas) => {
            check_replicas(image, replicas)?;
            image.check_accept_replicas(replicas.iter().copied().filter(|id| !partition.replicas.contains(id)))?;
            let (before, after) = (partition.replication_factor(), replicas.len());
            if !allow_rf_change && before != after {
                let message = format!("The reassignment would change the replication factor from {before} to {after}.");
                return Err(ApiError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
            }
            if after < before {
                context.broker.config().topic_rules.check_replication_factor(name, after)?;
            }
            if !partition.is_reassigning() && *replicas == partition.replicas {
                return Ok(None);
            }
        }
    }
    let partition = PartitionId { topic_id: topic.id, partition: index };
    Ok(Some(Reassignment { partition, replicas: requested.replicas }))
}

/// The index of a topic, and of a partition within it, in the lists of both the request and the response.
type ResponseIndex = (usize, usize);

/// Proposes the reassignments and returns the rejected ones.
async fn reassign(
    context: &Context,
    reassignments: Vec<(ResponseIndex, Reassignment)>,
) -> Vec<(ResponseIndex, ApiError)> {
    if reassignments.is_empty() {
        return Vec::new();
    }
    let (indexes, reassignments): (Vec<ResponseIndex>, Vec<Reassignment>) = reassignments.into_iter().unzip();
    match context.broker.cluster().propose(Command::ReassignPartitions(reassignments)).await {
        Ok(applied) => {
            let outcomes = indexes.into_iter().zip(applied.into_items());
            outcomes.filter_map(|(index, outcome)| Some((index, outcome.err()?))).collect()
        }
        Err(code) => indexes.into_iter().map(|index| (index, not_committed(code))).collect(),
    }
}

fn log_outcomes(context: &Context, responses: &[ReassignableTopicResponse]) {
    let client_id = &*context.client_id;
    for topic in responses {
        let name = &topic.name;
        for response in &topic.partitions {
            let partition = response.partition_index;
            match &response.error_message {
                Some(reason) => info!(topic = name, partition, client_id, reason, "partition reassignment rejected"),
                None => info!(topic = name, partition, client_id, "partition reassignment accepted"),
            }
        }
    }
}
