//! TxnOffsetCommit: stores offsets that take effect when the transaction commits.
//!
//! v2 adds leader epochs, v3 member information (KIP-447), and v4 TRANSACTION_ABORTABLE. From v5, committing adds the
//! group to the transaction (KIP-890). v6 replaces topic names with IDs, and adds GROUP_ID_NOT_FOUND and
//! STALE_MEMBER_EPOCH (KIP-1319).

use std::sync::Arc;

use context::{Context, HandlerOutcome};
use coordinator_runtime::{TransactionalRequest, TxnProducer, TxnSupport, expect_response};
use coordinators::group::{CommitPartition, CommitTopic, CommitTopicResult, Committer, GroupRequest, GroupResponse};
use foundation::disk_pool::WriterClass;
use protocol::messages::TxnOffsetCommitRequest;
use protocol::messages::txn_offset_commit::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use storage::{TransactionCheck, VerificationRequest};

use super::offset_commit::{topic_result, with_code};

const FIRST_ABORTABLE_VERSION: i16 = 4;
const FIRST_IMPLICIT_ADD_VERSION: i16 = 5;
const FIRST_ID_VERSION: i16 = 6;
/// Below this version a client does not know COORDINATOR_LOAD_IN_PROGRESS.
const FIRST_LOAD_IN_PROGRESS_VERSION: i16 = 2;
/// The placeholder for the producer sequence number, because offset commit records have none.
const NO_SEQUENCE: i32 = -1;

/// Commits the offsets of existing partitions and responds once they are durable.
pub(crate) async fn handle(
    context: Context,
    request: TxnOffsetCommitRequest,
) -> HandlerOutcome<TxnOffsetCommitResponse> {
    let permitted = context
        .check(Operation::Write, Resource::transactional_id(&request.transactional_id))
        .and_then(|()| context.check(Operation::Read, Resource::group(&request.group_id)));
    if let Err(code) = permitted {
        let rejected = request.topics.iter().map(|topic| error_result(topic, code)).collect();
        return HandlerOutcome::Respond(response(rejected, Vec::new()));
    }
    HandlerOutcome::defer(async move {
        let (topics, rejected) = resolve(&context, &request.topics);
        if topics.is_empty() {
            return response(Vec::new(), rejected);
        }
        let result_templates: Vec<CommitTopicResult> =
            topics.iter().map(|topic| topic_result(topic, ErrorCode::NONE)).collect();
        let committed = match commit(&context, request, topics, result_templates.clone()).await {
            Ok(committed) => committed,
            Err(code) => with_code(result_templates, group_error_code(code, context.version)),
        };
        response(committed, rejected)
    })
}

async fn commit(
    context: &Context,
    request: TxnOffsetCommitRequest,
    topics: Vec<CommitTopic>,
    result_templates: Vec<CommitTopicResult>,
) -> Result<Vec<CommitTopicResult>, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }
    let (broker, version) = (&context.broker, context.version);
    let groups = broker.groups();
    let partition = groups.partition_for(&request.group_id).await?;
    let txn_support = match version {
        FIRST_IMPLICIT_ADD_VERSION.. => TxnSupport::ImplicitAdd,
        FIRST_ABORTABLE_VERSION.. => TxnSupport::Abortable,
        _ => TxnSupport::Legacy,
    };
    let (producer_id, producer_epoch) = (request.producer_id, request.producer_epoch);
    let writer_class = WriterClass::Coordinators;
    let transactional_id = request.transactional_id;
    let producer = TxnProducer { transactional_id, producer_id, producer_epoch, txn_support, writer_class };
    let verified = broker.transactions().verify_partitions(&producer, &[(Arc::clone(&partition), NO_SEQUENCE)]).await;
    let check: TransactionCheck = verified.into_iter().next().unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR))?;
    let commit = coordinators::group::TxnOffsetCommitRequest {
        group_id: request.group_id.clone(),
        producer_id,
        producer_epoch,
        committer: Committer {
            generation_id: request.generation_id_or_member_epoch,
            member_id: request.member_id,
            group_instance_id: request.group_instance_id,
        },
        supports_member_epoch_errors: version >= FIRST_ID_VERSION,
        topics,
    };
    let transactional_request = TransactionalRequest {
        request: GroupRequest::TxnOffsetCommit(commit),
        verification_request: VerificationRequest {
            producer_id,
            epoch: producer_epoch,
            sequence: NO_SEQUENCE,
            supports_epoch_bump: txn_support == TxnSupport::ImplicitAdd,
        },
        check,
        on_rejected: Box::new(move |code| {
            GroupResponse::TxnOffsetCommit(with_code(result_templates, group_error_code(code, version)))
        }),
    };
    let receiver = groups.submit_in_transaction(&request.group_id, transactional_request).await?;
    expect_response!(receiver.await, GroupResponse::TxnOffsetCommit)
}

/// Maps a log or transaction coordinator error to a group coordinator error.
fn group_error_code(code: ErrorCode, version: i16) -> ErrorCode {
    let code = match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::NOT_ENOUGH_REPLICAS => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR => ErrorCode::NOT_COORDINATOR,
        code => code,
    };
    match code {
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS if version < FIRST_LOAD_IN_PROGRESS_VERSION => {
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        }
        code => code,
    }
}

/// Separates committable partitions from unknown and unauthorized ones.
fn resolve(context: &Context, topics: &[TxnOffsetCommitRequestTopic]) -> (Vec<CommitTopic>, Vec<CommitTopicResult>) {
    let image = context.broker.image();
    let (mut committable, mut rejected) = (Vec::new(), Vec::new());
    for topic in topics {
        let found = match context.version >= FIRST_ID_VERSION {
            true => image.topic_by_id(topic.topic_id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
            false => image.topic(&topic.name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        };
        let permitted = match &found {
            Ok(found) => context.check(Operation::Read, Resource::topic(&found.name)),
            Err(ErrorCode::UNKNOWN_TOPIC_ID) => Ok(()),
            Err(_) => context.check(Operation::Read, Resource::topic(&topic.name)),
        };
        let found = match permitted.and(found) {
            Ok(found) => found,
            Err(code) => {
                rejected.push(error_result(topic, code));
                continue;
            }
        };
        let (name, id, count) = (&*found.name, found.id, found.partition_count());
        let (existing, missing): (Vec<_>, Vec<_>) =
            topic.partitions.iter().partition(|partition| (0..count).contains(&partition.partition_index));
        if !missing.is_empty() {
            rejected.push(topic_result(&commit_topic(name, id, &missing), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        }
        if !existing.is_empty() {
            committable.push(commit_topic(name, id, &existing));
        }
    }
    (committable, rejected)
}

/// Returns `code` for every requested partition of a topic.
fn error_result(topic: &TxnOffsetCommitRequestTopic, code: ErrorCode) -> CommitTopicResult {
    let partitions = topic.partitions.iter().map(|partition| (partition.partition_index, code)).collect();
    CommitTopicResult { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
}

fn commit_topic(name: &str, topic_id: Uuid, partitions: &[&TxnOffsetCommitRequestPartition]) -> CommitTopic {
    let partitions = partitions.iter().map(|partition| CommitPartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        commit_timestamp_ms: None,
        committed_metadata: partition.committed_metadata.clone(),
    });
    CommitTopic { name: name.to_owned(), topic_id, partitions: partitions.collect() }
}

/// Merges committed and rejected partitions into one entry per topic.
fn response(committed: Vec<CommitTopicResult>, rejected: Vec<CommitTopicResult>) -> TxnOffsetCommitResponse {
    let mut topics: Vec<TxnOffsetCommitResponseTopic> = Vec::new();
    for topic in committed.into_iter().chain(rejected) {
        let partitions = topic
            .partitions
            .into_iter()
            .map(|(partition_index, error_code)| TxnOffsetCommitResponsePartition { partition_index, error_code });
        match topics.iter_mut().find(|existing| existing.name == topic.name && existing.topic_id == topic.topic_id) {
            Some(existing) => existing.partitions.extend(partitions),
            None => topics.push(TxnOffsetCommitResponseTopic {
                name: topic.name,
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
            }),
        }
    }
    TxnOffsetCommitResponse { topics, ..Default::default() }
}
