//! AlterPartitionReassignments: moves partitions to other brokers (KIP-455).
//!
//! v1 can forbid changing the replication factor (KIP-860).

use protocol::ErrorCode;
use protocol::messages::AlterPartitionReassignmentsRequest;
use protocol::messages::alter_partition_reassignments::*;
use state::acl::Operation;
use state::cluster::{ApiError, Command, Image, PartitionId, Reassignment, check_replicas};
use tracing::info;

use crate::context::Context;

/// Starts or cancels each valid reassignment. As in Kafka, reassigning a partition to its current replicas succeeds
/// and does nothing.
pub(crate) async fn handle(
    context: Context,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    if let Err(refusal) = context.check_cluster(Operation::Alter) {
        return refuse_all(request, &refusal);
    }
    let image = context.broker.image();
    let may_resize = request.allow_replication_factor_change;
    let mut moves = Vec::new();
    let mut responses = Vec::with_capacity(request.topics.len());
    for ReassignableTopic { name, partitions: asked } in request.topics {
        let mut partitions = Vec::with_capacity(asked.len());
        for asked in asked {
            let partition_index = asked.partition_index;
            let refused = match check(&image, &name, asked, may_resize) {
                Ok(None) => None,
                Ok(Some(reassignment)) => {
                    moves.push(((responses.len(), partitions.len()), reassignment));
                    None
                }
                Err(refusal) => Some(refusal),
            };
            partitions.push(answer(partition_index, refused));
        }
        responses.push(ReassignableTopicResponse { name, partitions });
    }
    for ((topic, partition), refusal) in reassign(&context, moves).await {
        let answered = &mut responses[topic].partitions[partition];
        *answered = answer(answered.partition_index, Some(refusal));
    }
    log(&context, &responses);
    AlterPartitionReassignmentsResponse { allow_replication_factor_change: may_resize, responses, ..Default::default() }
}

fn refuse_all(request: AlterPartitionReassignmentsRequest, refusal: &ApiError) -> AlterPartitionReassignmentsResponse {
    let partition = |asked: ReassignablePartition| answer(asked.partition_index, Some(refusal.clone()));
    let topic = |asked: ReassignableTopic| ReassignableTopicResponse {
        name: asked.name,
        partitions: asked.partitions.into_iter().map(partition).collect(),
    };
    AlterPartitionReassignmentsResponse {
        error_code: refusal.error,
        error_message: Some(refusal.message.clone()),
        responses: request.topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

fn answer(partition_index: i32, refused: Option<ApiError>) -> ReassignablePartitionResponse {
    let (error_code, error_message) = match refused {
        None => (ErrorCode::NONE, None),
        Some(refusal) => (refusal.error, Some(refusal.message)),
    };
    ReassignablePartitionResponse { partition_index, error_code, error_message }
}

/// Validates one reassignment. Returns `None` if the partition already has the requested replicas.
fn check(
    image: &Image,
    name: &str,
    asked: ReassignablePartition,
    may_resize: bool,
) -> Result<Option<Reassignment>, ApiError> {
    let index = asked.partition_index;
    let unknown = |message| ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message);
    let topic = image.topic(name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
    let partition =
        topic.partition(index).ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
    match &asked.replicas {
        None if !partition.is_reassigning() => {
            let code = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;
            return Err(ApiError::new(code, code.default_message()));
        }
        None => {}
        Some(replicas) => {
            check_replicas(image, replicas)?;
            let (before, after) = (partition.replication_factor(), replicas.len());
            if !may_resize && before != after {
                let message = format!("The reassignment would change the replication factor from {before} to {after}.");
                return Err(ApiError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
            }
            if !partition.is_reassigning() && *replicas == partition.replicas {
                return Ok(None);
            }
        }
    }
    let partition = PartitionId { topic_id: topic.id, partition: index };
    Ok(Some(Reassignment { partition, replicas: asked.replicas }))
}

/// The topic and partition positions in the request and response.
type Place = (usize, usize);

/// Proposes the reassignments and returns the rejected ones.
async fn reassign(context: &Context, moves: Vec<(Place, Reassignment)>) -> Vec<(Place, ApiError)> {
    if moves.is_empty() {
        return Vec::new();
    }
    let (places, moves): (Vec<Place>, Vec<Reassignment>) = moves.into_iter().unzip();
    match context.broker.cluster().propose(Command::ReassignPartitions(moves)).await {
        Ok(applied) => {
            let outcomes = places.into_iter().zip(applied.into_items());
            outcomes.filter_map(|(place, outcome)| Some((place, outcome.err()?))).collect()
        }
        Err(code) => {
            let refusal = ApiError::new(code, "the change could not be committed to the metadata log");
            places.into_iter().map(|place| (place, refusal.clone())).collect()
        }
    }
}

fn log(context: &Context, responses: &[ReassignableTopicResponse]) {
    let client_id = &*context.client_id;
    for topic in responses {
        let name = &topic.name;
        for answered in &topic.partitions {
            let partition = answered.partition_index;
            match &answered.error_message {
                Some(reason) => info!(topic = name, partition, client_id, reason, "partition reassignment rejected"),
                None => info!(topic = name, partition, client_id, "partition reassignment accepted"),
            }
        }
    }
}
