//! Produce: appends record batches.
//!
//! v0 to v2 carry message sets, which are up-converted (`broker/partition/src/conversion/`). v7 adds zstd, v8 record errors (KIP-467), v10
//! the current leader (KIP-951), and v11 TRANSACTION_ABORTABLE. From v12, writing adds the partition to the
//! transaction (KIP-890). v13 adds topic ids (KIP-516).

mod current_leader;
mod producer_limit;
mod schema_validation;

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use context::{Context, HandlerOutcome, HandlerStart};
use coordinator_runtime::{TxnProducer, TxnSupport};
use current_leader::add_current_leaders;
use foundation::disk_pool::WriterClass;
use foundation::error::{AppendFailure, AppendRejection, append_failure};
use partition::conversion::may_produce_message_sets;
use partition::{
    AppendJob, DurabilityResult, Partition, Partitions, ResponseIndex, Sender, append_batches, try_append_inline,
};
use producer_limit::admit_producer;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::*;
use protocol::records::{Batch, BatchError, Codec, batches};
use protocol::{ErrorCode, Uuid};
use schema_validation::check_schemas;
use state::acl::{Operation, Resource};
use state::cluster::Image;
use storage::{AppendError, TransactionCheck};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

/// The first version that supports zstd.
const FIRST_ZSTD_VERSION: i16 = 7;

/// The first Produce version whose clients understand TRANSACTION_ABORTABLE.
const FIRST_ABORTABLE_VERSION: i16 = 11;
/// From this Produce version on, writing to a partition adds it to the transaction, without AddPartitionsToTxn.
const FIRST_IMPLICIT_ADD_VERSION: i16 = 12;

const ACKS_ALL: i16 = -1;
const ACKS_NONE: i16 = 0;
const ACKS_LEADER: i16 = 1;

/// An append that must be committed before the response is sent.
struct PendingCommit {
    response_index: ResponseIndex,
    committed: oneshot::Receiver<DurabilityResult>,
    /// Whether the commit waits for followers, in which case it may never complete.
    is_replicated: bool,
}

/// Appends each partition's batch in order and responds according to `acks`.
pub(crate) fn handle(
    context: Context,
    mut request: ProduceRequest,
) -> HandlerStart<ProduceResponse, impl Future<Output = HandlerOutcome<ProduceResponse>> + Send> {
    let (acks, timeout_ms) = (request.acks, request.timeout_ms);
    let transactional_id = request.transactional_id.take();
    let (response, mut jobs) = resolve(&context, request, transactional_id.as_deref());
    let needs_schemas = jobs.iter().any(|job| job.partition.needs_schema_check());
    let is_ready = transactional_id.is_none() && !may_produce_message_sets(context.version) && !needs_schemas;
    let is_pipelining = context.connection.is_pipelining.load(Ordering::Relaxed);
    let sender = Sender { id: Arc::as_ptr(&context.connection).addr(), is_pipelining };
    if is_ready && (jobs.is_empty() || try_append_inline(&mut jobs, acks == ACKS_ALL, sender)) {
        return HandlerStart::Ready(respond(&context, response, jobs, acks, timeout_ms));
    }
    HandlerStart::Pending(async move {
        let mut response = response;
        if may_produce_message_sets(context.version) {
            up_convert_all(&context, &mut response, &mut jobs).await;
        }
        if needs_schemas {
            check_schemas(&context, &mut response, &mut jobs).await;
        }
        if let Some(transactional_id) = transactional_id {
            verify_transactions(&context, transactional_id, &mut response, &mut jobs).await;
        }
        if !jobs.is_empty() && (is_ready || !try_append_inline(&mut jobs, acks == ACKS_ALL, sender)) {
            jobs = append_batches(jobs, acks == ACKS_ALL).await;
        }
        respond(&context, response, jobs, acks, timeout_ms)
    })
}

/// Builds the response, waiting for commits if `acks` requires it. Waits at most `timeout_ms` for followers.
fn respond(
    context: &Context,
    mut response: ProduceResponse,
    jobs: Vec<AppendJob>,
    acks: i16,
    timeout_ms: i32,
) -> HandlerOutcome<ProduceResponse> {
    let mut pending_commits = Vec::new();
    for mut job in jobs {
        // Leadership may have been lost while the write was blocked on the disk.
        if matches!(job.result, Some(Ok(_))) && !context.broker.partitions().may_acknowledge(&job.partition) {
            job.result = Some(Err(AppendRejection::Log(AppendError::NotLeader)));
        }
        pending_commits.extend(record_append_result(
            partition_response_mut(&mut response, job.response_index),
            job,
            context.version,
        ));
    }
    if acks == ACKS_NONE {
        return finish_acks_none(context, &response);
    }
    add_current_leaders(context, &mut response);
    if pending_commits.is_empty() {
        return HandlerOutcome::Respond(response);
    }
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let replication_wait = pending_commits
        .iter()
        .any(|pending| pending.is_replicated)
        .then(|| (context.clone(), Instant::now() + timeout));
    HandlerOutcome::defer(async move {
        for pending in pending_commits {
            let replication_wait = replication_wait.as_ref().filter(|_| pending.is_replicated);
            let outcome = match replication_wait {
                Some((context, deadline)) => {
                    await_replication(pending.committed, context.broker.partitions(), *deadline).await
                }
                None => Some(pending.committed.await),
            };
            if let Some(code) = commit_error(outcome) {
                set_error(partition_response_mut(&mut response, pending.response_index), AppendFailure::code(code), -1);
            }
        }
        if let Some((context, _)) = replication_wait {
            add_current_leaders(&context, &mut response);
        }
        response
    })
}

fn partition_response_mut(response: &mut ProduceResponse, index: ResponseIndex) -> &mut PartitionProduceResponse {
    &mut response.responses[index.topic].partition_responses[index.partition]
}

fn record_append_result(entry: &mut PartitionProduceResponse, job: AppendJob, version: i16) -> Option<PendingCommit> {
    // An append has no result only if the runtime shut down before it ran.
    match job.result.unwrap_or(Err(AppendRejection::Log(AppendError::Closed))) {
        Ok((appended, durable)) => {
            entry.base_offset = appended.base_offset;
            entry.log_append_time_ms = appended.log_append_time_ms.unwrap_or(-1);
            entry.log_start_offset = job.partition.log_start_offset();
            durable.map(|committed| PendingCommit {
                response_index: job.response_index,
                committed,
                is_replicated: job.partition.is_replicated(),
            })
        }
        Err(rejection) => {
            let failure = match version >= FIRST_IMPLICIT_ADD_VERSION && is_guard_invalidated(job.check, &rejection) {
                true => AppendFailure::code(ErrorCode::CONCURRENT_TRANSACTIONS),
                false => append_failure(&job.partition, &rejection),
            };
            reject_append(entry, &job.partition, failure);
            None
        }
    }
}

/// Whether the append failed because a transaction marker was written after the batch was verified. If each transaction
/// has its own epoch (KIP-890), that marker ended the previous transaction, so the batch can be retried. If the batch
/// belonged to the ended transaction, the retry gets an epoch error.
fn is_guard_invalidated(check: TransactionCheck, rejection: &AppendRejection) -> bool {
    matches!(check, TransactionCheck::Verified(_)) && rejection.is_invalid_txn_state()
}

/// Replaces a partition's response with an error. `log_start_offset` is -1 if no log was involved.
fn set_error(entry: &mut PartitionProduceResponse, failure: AppendFailure, log_start_offset: i64) {
    let indexes = failure.records.into_iter();
    *entry = PartitionProduceResponse {
        index: entry.index,
        base_offset: -1,
        log_start_offset,
        error_code: failure.code,
        error_message: failure.message,
        record_errors: indexes
            .map(|(batch_index, batch_index_error_message)| BatchIndexAndErrorMessage {
                batch_index,
                batch_index_error_message,
            })
            .collect(),
        ..Default::default()
    };
}

/// Returns a response entry for every partition, and an append job for each that is not rejected, in request order.
fn resolve(
    context: &Context,
    request: ProduceRequest,
    transactional_id: Option<&str>,
) -> (ProduceResponse, Vec<AppendJob>) {
    let rejection = validate_request(context, &request, transactional_id);
    let mut jobs = Vec::new();
    let topic = |(topic, data): (usize, TopicProduceData)| {
        let name = (context.version < 13).then_some(data.name.as_str());
        let permitted = match &rejection {
            Some(failure) => Err(failure.clone()),
            None => context.check_topic(Operation::Write, &data.name, data.topic_id).map_err(AppendFailure::code),
        };
        let resolve_entry = |(position, partition): (usize, PartitionProduceData)| {
            let (index, records) = (partition.index, partition.records);
            let mut entry = PartitionProduceResponse { index, base_offset: -1, ..Default::default() };
            let resolved = match &permitted {
                Err(failure) => Err(failure.clone()),
                Ok(()) => resolve_partition(context, name, data.topic_id, index, records, transactional_id.is_some()),
            };
            match resolved {
                Ok((partition, batch)) => {
                    let is_in_place = batch.len() > context.buffer_bytes / 2;
                    let response_index = ResponseIndex { topic, partition: position };
                    jobs.push(AppendJob { is_in_place, ..AppendJob::new(partition, batch, response_index) });
                }
                Err(failure) => set_error(&mut entry, failure, -1),
            }
            entry
        };
        let partition_responses = data.partition_data.into_iter().enumerate().map(resolve_entry).collect();
        TopicProduceResponse { name: data.name, topic_id: data.topic_id, partition_responses }
    };
    let responses = request.topic_data.into_iter().enumerate().map(topic).collect();
    (ProduceResponse { responses, ..Default::default() }, jobs)
}

/// Checks for errors that apply to every partition.
fn validate_request(
    context: &Context,
    request: &ProduceRequest,
    transactional_id: Option<&str>,
) -> Option<AppendFailure> {
    if ![ACKS_ALL, ACKS_NONE, ACKS_LEADER].contains(&request.acks) {
        return Some(AppendFailure::code(ErrorCode::INVALID_REQUIRED_ACKS));
    }
    // Transactional batches without a transactional id are rejected individually in `resolve_partition`.
    let id = Resource::transactional_id(transactional_id?);
    context.check(Operation::Write, id).err().map(AppendFailure::code)
}

fn resolve_partition(
    context: &Context,
    name: Option<&str>,
    id: Uuid,
    index: i32,
    records: Option<protocol::wire::Records>,
    has_transactional_id: bool,
) -> Result<(Arc<Partition>, Bytes), AppendFailure> {
    let batch = records.map(protocol::wire::Records::into_bytes).unwrap_or_default();
    let is_message_set = may_produce_message_sets(context.version);
    let malformed = if is_message_set { None } else { validate_single_batch(&batch) };
    // Kafka detects corrupt batches while it parses the request, so CORRUPT_MESSAGE takes precedence over other errors.
    if let Some(failure) = malformed.as_ref().filter(|failure| failure.code == ErrorCode::CORRUPT_MESSAGE) {
        return Err(failure.clone());
    }
    let partition = match name {
        Some(name) => context.broker.partitions().leader_by_name(name, index),
        None => context.broker.partitions().leader_by_id(id, index),
    }
    .map_err(AppendFailure::code)?;
    if partition.is_internal() {
        return Err(AppendFailure::code(ErrorCode::INVALID_TOPIC_EXCEPTION));
    }
    if partition.is_mirrored() {
        return Err(mirrored_failure(&context.broker.image(), partition.key().0));
    }
    if batch.is_empty() && !is_message_set {
        return Err(AppendFailure::new(ErrorCode::INVALID_RECORD, "a produce request must contain a record batch"));
    }
    if let Some(failure) = malformed {
        return Err(failure);
    }
    if let Ok(header) = Batch::parse(&batch) {
        if header.codec() == Codec::Zstd && context.version < FIRST_ZSTD_VERSION {
            return Err(AppendFailure::new(
                ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
                "zstd requires Produce version 7 or newer",
            ));
        }
        if header.is_transactional() && !has_transactional_id {
            return Err(AppendFailure::code(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED));
        }
        if header.has_producer_id() {
            admit_producer(&context.broker, &partition, header.producer_id())?;
        }
    }
    Ok((partition, batch))
}

/// Refuses a write to a mirrored partition. The producer retries while that is being promoted.
#[cold]
fn mirrored_failure(image: &Image, topic_id: Uuid) -> AppendFailure {
    let is_promoted = image.mirrored_topic(topic_id).is_none_or(|mirrored| mirrored.is_promoted);
    match image.topic_by_id(topic_id).map(|topic| image.check_not_mirrored(topic)) {
        Some(Err(refusal)) if !is_promoted => AppendFailure::new(refusal.error, refusal.message),
        _ => AppendFailure::new(ErrorCode::NOT_LEADER_OR_FOLLOWER, "The topic is being promoted."),
    }
}

/// Validates that `bytes` is exactly one v2 batch. The error codes follow Kafka, which locates a batch before
/// inspecting it: a truncated batch counts as missing, and an unknown magic byte as corrupt.
fn validate_single_batch(bytes: &[u8]) -> Option<AppendFailure> {
    let mut found = batches(bytes);
    let code = match (found.next()?, found.next()) {
        (Err(BatchError::UnsupportedMagic(magic)), _) if !(0..=2).contains(&magic) => ErrorCode::CORRUPT_MESSAGE,
        (Err(BatchError::InvalidSize(_)), _) => ErrorCode::CORRUPT_MESSAGE,
        (Err(BatchError::UnsupportedMagic(_) | BatchError::Truncated { .. }), _) => ErrorCode::INVALID_RECORD,
        (Ok(_), Some(Ok(_))) => ErrorCode::INVALID_RECORD,
        _ => return None,
    };
    Some(AppendFailure::new(
        code,
        "a produce request must contain exactly one record batch of format version 2 per partition",
    ))
}

/// For each transactional batch, verifies that its partition is in the transaction, or adds it. Removes the append jobs
/// of rejected batches.
async fn verify_transactions(
    context: &Context,
    transactional_id: String,
    response: &mut ProduceResponse,
    jobs: &mut Vec<AppendJob>,
) {
    let (mut targets, mut producers) = (Vec::new(), BTreeSet::new());
    for job in &*jobs {
        let Some(header) = transactional_header(&job.batch) else { continue };
        targets.push((Arc::clone(&job.partition), header.base_sequence()));
        producers.insert((header.producer_id(), header.producer_epoch()));
    }
    let Some((producer_id, producer_epoch)) = producers.pop_first() else { return };
    if !producers.is_empty() {
        let message = "the transactional records in a request must have the same producer id";
        let failure = AppendFailure::new(ErrorCode::INVALID_PRODUCER_ID_MAPPING, message);
        let entries = response.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses);
        entries.for_each(|entry| set_error(entry, failure.clone(), -1));
        jobs.clear();
        return;
    }
    let txn_support = match context.version {
        FIRST_IMPLICIT_ADD_VERSION.. => TxnSupport::ImplicitAdd,
        FIRST_ABORTABLE_VERSION.. => TxnSupport::Abortable,
        _ => TxnSupport::Legacy,
    };
    let writer_class = WriterClass::Producers;
    let producer = TxnProducer { transactional_id, producer_id, producer_epoch, txn_support, writer_class };
    let mut results = context.broker.transactions().verify_partitions(&producer, &targets).await.into_iter();
    jobs.retain_mut(|job| {
        if transactional_header(&job.batch).is_none() {
            return true;
        }
        match results.next().unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)) {
            Ok(check) => job.check = check,
            Err(code) => {
                set_error(
                    partition_response_mut(response, job.response_index),
                    verification_failure(code, txn_support),
                    -1,
                );
                return false;
            }
        }
        true
    });
}

/// Returns the batch's header if it is transactional.
fn transactional_header(batch: &[u8]) -> Option<Batch<'_>> {
    Batch::parse(batch).ok().filter(|header| header.is_transactional() && header.has_producer_id())
}

/// Converts the legacy message set of each job to a record batch. A job whose set is empty or cannot be converted is
/// removed from `jobs` and answered here: an empty set succeeds without an offset.
async fn up_convert_all(context: &Context, response: &mut ProduceResponse, jobs: &mut Vec<AppendJob>) {
    if jobs.is_empty() {
        return;
    }
    let sets = jobs.iter_mut().map(|job| (Arc::clone(&job.partition), std::mem::take(&mut job.batch))).collect();
    let mut converted = context.broker.conversions().to_batches(sets).await.into_iter();
    jobs.retain_mut(|job| {
        let entry = partition_response_mut(response, job.response_index);
        match converted.next() {
            Some(Ok(Some(batch))) => {
                job.batch = batch;
                return true;
            }
            Some(Ok(None)) => entry.log_start_offset = job.partition.log_start_offset(),
            Some(Err(failure)) => reject_append(entry, &job.partition, failure),
            None => set_error(entry, AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR), -1),
        }
        false
    });
}

/// Maps a transaction verification error to the error for the producer. Older clients do not retry every coordinator
/// error, so such errors become NOT_ENOUGH_REPLICAS, which they retry without refreshing metadata.
fn verification_failure(code: ErrorCode, txn_support: TxnSupport) -> AppendFailure {
    match code {
        ErrorCode::INVALID_TXN_STATE => AppendFailure::new(code, "Partition was not added to the transaction"),
        ErrorCode::CONCURRENT_TRANSACTIONS if txn_support == TxnSupport::ImplicitAdd => AppendFailure::code(code),
        ErrorCode::CONCURRENT_TRANSACTIONS
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::NOT_COORDINATOR => AppendFailure::new(
            ErrorCode::NOT_ENOUGH_REPLICAS,
            format!("Unable to verify the partition has been added to the transaction. Underlying error: {code}"),
        ),
        code => AppendFailure::code(code),
    }
}

/// Reports a rejected append. The response includes the log start offset, so that an idempotent producer can tell
/// whether its earlier records were deleted. The offset is omitted if the batch was rejected before it was checked
/// against the log.
fn reject_append(entry: &mut PartitionProduceResponse, partition: &Partition, failure: AppendFailure) {
    let log_start_offset = match failure.code {
        ErrorCode::CORRUPT_MESSAGE
        | ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::RECORD_LIST_TOO_LARGE
        | ErrorCode::KAFKA_STORAGE_ERROR
        | ErrorCode::NOT_LEADER_OR_FOLLOWER => -1,
        _ => partition.log_start_offset(),
    };
    set_error(entry, failure, log_start_offset);
}

/// The result of waiting for a commit.
type CommitOutcome = Result<DurabilityResult, oneshot::error::RecvError>;

/// Waits for replication, or returns `None` at the deadline. Fails early if this broker's leadership lease expires, so
/// that the producer looks for the new leader.
async fn await_replication(
    mut committed: oneshot::Receiver<DurabilityResult>,
    partitions: &Partitions,
    deadline: Instant,
) -> Option<CommitOutcome> {
    loop {
        let lease_end = partitions.lease_end().filter(|end| *end < deadline);
        match timeout_at(lease_end.unwrap_or(deadline), &mut committed).await {
            _ if !partitions.has_lease() => return Some(Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))),
            Ok(outcome) => return Some(outcome),
            Err(_) if lease_end.is_none() => return None,
            // The wait ended when the leadership lease was due to expire, but the lease has been renewed, so keep
            // waiting.
            Err(_) => {}
        }
    }
}

fn commit_error(outcome: Option<CommitOutcome>) -> Option<ErrorCode> {
    match outcome {
        Some(Ok(durable)) => durable.err(),
        // The partition was dropped: it was deleted, or the broker is stopping.
        Some(Err(_)) => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        // The wait for the commit timed out. The records may still be committed later.
        None => Some(ErrorCode::REQUEST_TIMED_OUT),
    }
}

/// With acks=0 there is no response, so a failure closes the connection, which makes the client refresh its metadata.
/// The failure is logged because the client never learns which records were lost.
fn finish_acks_none(context: &Context, response: &ProduceResponse) -> HandlerOutcome<ProduceResponse> {
    let topics = response.responses.iter();
    let all = topics.flat_map(|topic| topic.partition_responses.iter().map(move |entry| (&topic.name, entry)));
    let mut failed = all.filter(|(_, entry)| entry.error_code.is_error());
    match failed.next() {
        None => HandlerOutcome::NoResponse,
        Some((topic, entry)) => {
            let (client, client_id) = (context.connection.peer, &*context.client_id);
            let (partition, error, more) = (entry.index, entry.error_code, failed.count());
            warn!(
                %client, client_id, topic, partition, more, %error,
                "connection closed: a produce request with acks=0 failed and its records are lost; use acks=1 or \
                 acks=all so that the client sees the error"
            );
            HandlerOutcome::Close
        }
    }
}

#[cfg(test)]
mod tests {
    use partition::fixture::Fixture;
    use protocol::records::BatchBuilder;
    use storage::{TxnMarker, Verification, VerificationRequest};

    use super::*;

    const PRODUCER: i64 = 7;

    async fn begin_verification(fixture: &Fixture, epoch: i16) -> TransactionCheck {
        let verification_request =
            VerificationRequest { producer_id: PRODUCER, epoch, sequence: 0, supports_epoch_bump: true };
        match fixture.partition.begin_verification(verification_request).await.unwrap() {
            Verification::Needed(guard) => TransactionCheck::Verified(guard),
            Verification::Ongoing => TransactionCheck::Ongoing,
        }
    }

    async fn write(fixture: &Fixture, epoch: i16, check: TransactionCheck, version: i16) -> ErrorCode {
        let mut builder = BatchBuilder::new(0).producer(PRODUCER, epoch, 0).transactional();
        builder.append(foundation::clock::wall_ms(), None, Some(b"value"), &[]);
        let job = AppendJob {
            check,
            ..AppendJob::new(Arc::clone(&fixture.partition), builder.build().into(), ResponseIndex::default())
        };
        let job = append_batches(vec![job], false).await.remove(0);
        let mut entry = PartitionProduceResponse::default();
        record_append_result(&mut entry, job, version);
        entry.error_code
    }

    #[tokio::test]
    async fn write_racing_the_previous_marker_gets_concurrent_transactions() {
        let fixture = Fixture::new(0);
        let early = begin_verification(&fixture, 1).await;
        let end = TxnMarker {
            producer_id: PRODUCER,
            producer_epoch: 1,
            coordinator_epoch: 0,
            committed: true,
            transaction_version: 2,
        };
        fixture.partition.append_marker(end, 0).await.unwrap().await.unwrap().unwrap();
        let version = FIRST_IMPLICIT_ADD_VERSION;
        assert_eq!(write(&fixture, 1, early, version).await, ErrorCode::CONCURRENT_TRANSACTIONS);
        // Older clients add the partition beforehand, so for them the marker ended the batch's own transaction and the
        // error is not retriable.
        assert_eq!(write(&fixture, 1, early, version - 1).await, ErrorCode::INVALID_TXN_STATE);
        let again = begin_verification(&fixture, 1).await;
        assert_eq!(write(&fixture, 1, again, version).await, ErrorCode::NONE);
    }
}
