//! ElectLeaders: operator-triggered leader elections (KIP-183).
//!
//! v1 adds unclean elections and a top-level error (KIP-460). v2 is flexible.

use std::collections::{BTreeMap, BTreeSet};

use context::Context;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::ElectLeadersRequest;
use protocol::messages::elect_leaders::*;
use state::acl::Operation;
use state::cluster::{ApiError, Command, ElectionKind, Image, NO_LEADER, PartitionId, PartitionState};
use tracing::info;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;
/// The maximum number of partitions per metadata command, matching the batch size of Kafka's controller.
const PARTITIONS_PER_COMMAND: usize = 1000;

/// The result of one partition's election.
type ElectionResult = Result<(), (ErrorCode, String)>;

/// Elects leaders where needed. If all partitions are requested, the response omits those that needed no election.
pub(crate) async fn handle(context: Context, request: ElectLeadersRequest) -> ElectLeadersResponse {
    if let Err(error) = context.check_cluster(Operation::Alter) {
        return reject_all(request.topic_partitions, &error);
    }
    // v0 has only preferred elections.
    let kind = match if context.version == 0 { PREFERRED } else { request.election_type } {
        PREFERRED => ElectionKind::Preferred,
        UNCLEAN => ElectionKind::Unclean,
        // An empty request succeeds regardless of its election type.
        _ if request.topic_partitions.as_ref().is_some_and(Vec::is_empty) => return ElectLeadersResponse::default(),
        unknown => {
            let error = ApiError::new(ErrorCode::INVALID_REQUEST, format!("Unknown election type {unknown}"));
            return reject_all(request.topic_partitions, &error);
        }
    };
    let image = context.broker.image();
    let all_requested = request.topic_partitions.is_none();
    let requested = request.topic_partitions.unwrap_or_else(|| all_partitions(&image));
    let needed = |topic: &TopicPartitions| -> Vec<PartitionId> {
        topic
            .partitions
            .iter()
            .filter_map(|index| check_election_needed(&image, &topic.topic, *index, kind).ok())
            .collect()
    };
    let elected = elect(&context, kind, requested.iter().flat_map(needed).collect_set()).await;
    let results = requested.into_iter().map(|topic| {
        let outcome = |index: &i32| {
            let outcome = check_election_needed(&image, &topic.topic, *index, kind)
                .and_then(|partition| elected.get(&partition).cloned().unwrap_or(Ok(())));
            result(*index, outcome)
        };
        let is_included =
            |result: &PartitionResult| !all_requested || result.error_code != ErrorCode::ELECTION_NOT_NEEDED;
        let partition_result = topic.partitions.iter().map(outcome).filter(is_included).collect();
        ReplicaElectionResult { topic: topic.topic, partition_result }
    });
    ElectLeadersResponse { replica_election_results: results.collect(), ..Default::default() }
}

fn reject_all(requested: Option<Vec<TopicPartitions>>, error: &ApiError) -> ElectLeadersResponse {
    let rejection = || Err((error.error, error.message.clone()));
    let topic = |requested: TopicPartitions| ReplicaElectionResult {
        topic: requested.topic,
        partition_result: requested.partitions.into_iter().map(|id| result(id, rejection())).collect(),
    };
    ElectLeadersResponse {
        error_code: error.error,
        replica_election_results: requested.unwrap_or_default().into_iter().map(topic).collect(),
        ..Default::default()
    }
}

fn all_partitions(image: &Image) -> Vec<TopicPartitions> {
    let topics = image.topics().map(|topic| TopicPartitions {
        topic: topic.name.to_string(),
        partitions: (0..topic.partition_count()).collect(),
    });
    topics.collect()
}

/// Returns the partition's id if it needs an election, or else the error for the response (unknown partition or
/// `ELECTION_NOT_NEEDED`).
fn check_election_needed(
    image: &Image,
    name: &str,
    index: i32,
    kind: ElectionKind,
) -> Result<PartitionId, (ErrorCode, String)> {
    let unknown = |message| (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message);
    let topic = image.topic(name).ok_or_else(|| unknown(format!("No such topic as {name}")))?;
    let partition = topic.partition(index).ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
    if has_desired_leader(partition, kind) {
        let code = ErrorCode::ELECTION_NOT_NEEDED;
        return Err((code, code.default_message().to_string()));
    }
    Ok(PartitionId { topic_id: topic.id, partition: index })
}

fn has_desired_leader(partition: &PartitionState, kind: ElectionKind) -> bool {
    match kind {
        ElectionKind::Preferred => partition.replicas.first() == Some(&partition.leader),
        ElectionKind::Unclean => partition.leader != NO_LEADER,
    }
}

async fn elect(
    context: &Context,
    kind: ElectionKind,
    partitions: BTreeSet<PartitionId>,
) -> BTreeMap<PartitionId, ElectionResult> {
    let partitions: Vec<PartitionId> = partitions.into_iter().collect();
    let mut elected = BTreeMap::new();
    for partitions in partitions.chunks(PARTITIONS_PER_COMMAND) {
        let command = Command::ElectLeaders { kind, partitions: partitions.to_vec() };
        match context.broker.cluster().propose(command).await {
            Ok(applied) => {
                let outcomes = applied.into_items().into_iter();
                let outcomes = outcomes.map(|item| item.map_err(|error| (error.error, error.message)));
                elected.extend(partitions.iter().copied().zip(outcomes));
            }
            Err(code) => {
                elected.extend(partitions.iter().map(|id| (*id, Err((code, code.default_message().to_string())))));
            }
        }
    }
    let count = elected.values().filter(|outcome| outcome.is_ok()).count();
    if count > 0 {
        let kind = if kind == ElectionKind::Preferred { "preferred" } else { "unclean" };
        info!(kind, partitions = count, client_id = &*context.client_id, "leaders elected");
    }
    elected
}

fn result(partition_id: i32, outcome: ElectionResult) -> PartitionResult {
    let (error_code, error_message) = match outcome {
        Ok(()) => (ErrorCode::NONE, None),
        Err((code, message)) => (code, Some(message)),
    };
    PartitionResult { partition_id, error_code, error_message }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_election_is_needed_if_the_desired_leader_leads() {
        let led_by = |leader| PartitionState::new(vec![1, 2], vec![1, 2], leader);
        for (leader, kind, expected) in [
            (1, ElectionKind::Preferred, true),
            (2, ElectionKind::Preferred, false),
            (NO_LEADER, ElectionKind::Preferred, false),
            (2, ElectionKind::Unclean, true),
            (NO_LEADER, ElectionKind::Unclean, false),
        ] {
            assert_eq!(has_desired_leader(&led_by(leader), kind), expected, "{leader} {kind:?}");
        }
    }
}
