//! Produce: appends record batches.
//!
//! v0 to v2 carry message sets, which are up-converted (`conversion/`). v7 adds zstd, v8 record errors (KIP-467), v10
//! the current leader (KIP-951), and v11 TRANSACTION_ABORTABLE. From v12, writing adds the partition to the
//! transaction (KIP-890). v13 adds topic ids (KIP-516).

mod new_leaders;
mod producers;
mod schemas;

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::*;
use protocol::records::{Batch, BatchError, Codec, batches};
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use storage::{AppendError, TransactionCheck};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::context::{Context, Handled, Later};
use crate::conversion::may_produce_sets;
use crate::coordinator::{Understanding, Writer};
use crate::disk_work::Writers;
use crate::error::{AppendFailure, AppendRefusal, append_failure};
use crate::partition::{AppendJob, Durable, Partition, Partitions, append_batches, append_here};
use new_leaders::name_leaders;
use producers::admit_producer;
use schemas::check_schemas;

/// The first version that supports zstd.
const FIRST_ZSTD_VERSION: i16 = 7;

/// From this version on a client knows TRANSACTION_ABORTABLE.
const FIRST_ABORTABLE_VERSION: i16 = 11;
/// From this version on writing to a partition makes it part of the transaction.
const FIRST_ADDING_VERSION: i16 = 12;

const ACKS_ALL: i16 = -1;
const ACKS_NONE: i16 = 0;
const ACKS_LEADER: i16 = 1;

/// An append that must be committed before the response is sent.
struct Wait {
    /// The topic and partition positions in the response.
    place: (usize, usize),
    safe: oneshot::Receiver<Durable>,
    /// Whether the commit depends on followers, which may take indefinitely.
    is_replicated: bool,
}

/// Appends each partition's batch in order and responds according to `acks`.
pub(crate) fn handle(
    context: Context,
    mut request: ProduceRequest,
) -> Handled<ProduceResponse, impl Future<Output = Later<ProduceResponse>> + Send> {
    let (acks, timeout_ms) = (request.acks, request.timeout_ms);
    let transactional_id = request.transactional_id.take();
    let (response, mut jobs) = resolve(&context, request, transactional_id.as_deref());
    let needs_schemas = jobs.iter().any(|job| job.partition.needs_schemas());
    let is_ready = transactional_id.is_none() && !may_produce_sets(context.version) && !needs_schemas;
    if is_ready && (jobs.is_empty() || append_here(&mut jobs, acks == ACKS_ALL)) {
        return Handled::Known(answer(&context, response, jobs, (acks, timeout_ms)));
    }
    Handled::Going(async move {
        let mut response = response;
        if may_produce_sets(context.version) {
            convert_all(&context, &mut response, &mut jobs).await;
        }
        if needs_schemas {
            check_schemas(&context, &mut response, &mut jobs).await;
        }
        if let Some(transactional_id) = transactional_id {
            admit_transactions(&context, transactional_id, &mut response, &mut jobs).await;
        }
        if !jobs.is_empty() && (is_ready || !append_here(&mut jobs, acks == ACKS_ALL)) {
            jobs = append_batches(jobs, acks == ACKS_ALL).await;
        }
        answer(&context, response, jobs, (acks, timeout_ms))
    })
}

/// Builds the response, waiting for commits if `acks` requires it. Waits at most `timeout_ms` for followers.
fn answer(
    context: &Context,
    mut response: ProduceResponse,
    jobs: Vec<AppendJob>,
    (acks, timeout_ms): (i16, i32),
) -> Later<ProduceResponse> {
    let mut waits = Vec::new();
    for mut job in jobs {
        // A write can block on the disk for longer than this broker leads.
        if matches!(job.result, Some(Ok(_))) && !context.broker.partitions().may_acknowledge(&job.partition) {
            job.result = Some(Err(AppendRefusal::Log(AppendError::NotLeader)));
        }
        waits.extend(settle(at(&mut response, job.place), job, context.version));
    }
    if acks == ACKS_NONE {
        return answer_none(context, &response);
    }
    name_leaders(context, &mut response);
    if waits.is_empty() {
        return Later::Now(response);
    }
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let others = waits.iter().any(|wait| wait.is_replicated).then(|| (context.clone(), Instant::now() + timeout));
    Later::wait(async move {
        for wait in waits {
            let others = others.as_ref().filter(|_| wait.is_replicated);
            let told = match others {
                Some((context, deadline)) => others_have(wait.safe, context.broker.partitions(), *deadline).await,
                None => Some(wait.safe.await),
            };
            if let Some(code) = why_unsafe(told) {
                fail(at(&mut response, wait.place), AppendFailure::code(code), -1);
            }
        }
        if let Some((context, _)) = others {
            name_leaders(&context, &mut response);
        }
        response
    })
}

fn at(response: &mut ProduceResponse, (topic, partition): (usize, usize)) -> &mut PartitionProduceResponse {
    &mut response.responses[topic].partition_responses[partition]
}

fn settle(answer: &mut PartitionProduceResponse, job: AppendJob, version: i16) -> Option<Wait> {
    // A job is left untried only when the runtime shuts down.
    match job.result.unwrap_or(Err(AppendRefusal::Log(AppendError::Closed))) {
        Ok((appended, durable)) => {
            answer.base_offset = appended.base_offset;
            answer.log_append_time_ms = appended.log_append_time_ms.unwrap_or(-1);
            answer.log_start_offset = job.partition.log_start_offset();
            durable.map(|safe| Wait { place: job.place, safe, is_replicated: job.partition.is_replicated() })
        }
        Err(refusal) => {
            let failure = match version >= FIRST_ADDING_VERSION && has_lost_its_guard(job.check, &refusal) {
                true => AppendFailure::code(ErrorCode::CONCURRENT_TRANSACTIONS),
                false => append_failure(&job.partition, &refusal),
            };
            refuse(answer, &job.partition, failure);
            None
        }
    }
}

/// Whether a marker was written after verification. With an epoch per transaction, the marker ended the previous
/// transaction, so the batch can be retried. A stale batch then gets an epoch error.
fn has_lost_its_guard(check: TransactionCheck, refusal: &AppendRefusal) -> bool {
    matches!(check, TransactionCheck::Verified(_)) && refusal.is_invalid_txn_state()
}

/// Replaces a partition's response with an error. `log_start_offset` is -1 if no log was involved.
fn fail(answer: &mut PartitionProduceResponse, failure: AppendFailure, log_start_offset: i64) {
    let indexes = failure.records.into_iter();
    *answer = PartitionProduceResponse {
        index: answer.index,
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
    let refusal = refuse_whole(context, &request, transactional_id);
    let mut jobs = Vec::new();
    let topic = |(topic, data): (usize, TopicProduceData)| {
        let name = (context.version < 13).then_some(data.name.as_str());
        let permitted = match &refusal {
            Some(failure) => Err(failure.clone()),
            None => context.check_topic(Operation::Write, &data.name, data.topic_id).map_err(AppendFailure::code),
        };
        let one = |(place, partition): (usize, PartitionProduceData)| {
            let (index, records) = (partition.index, partition.records);
            let mut answer = PartitionProduceResponse { index, base_offset: -1, ..Default::default() };
            let resolved = match &permitted {
                Err(failure) => Err(failure.clone()),
                Ok(()) => resolve_one(context, name, data.topic_id, index, records, transactional_id.is_some()),
            };
            match resolved {
                Ok((partition, batch)) => {
                    let is_most = batch.len() > context.buffer_bytes / 2;
                    jobs.push(AppendJob { is_most, ..AppendJob::new(partition, batch, (topic, place)) });
                }
                Err(failure) => fail(&mut answer, failure, -1),
            }
            answer
        };
        let partition_responses = data.partition_data.into_iter().enumerate().map(one).collect();
        TopicProduceResponse { name: data.name, topic_id: data.topic_id, partition_responses }
    };
    let responses = request.topic_data.into_iter().enumerate().map(topic).collect();
    (ProduceResponse { responses, ..Default::default() }, jobs)
}

/// Checks for errors that apply to every partition.
fn refuse_whole(context: &Context, request: &ProduceRequest, transactional_id: Option<&str>) -> Option<AppendFailure> {
    if ![ACKS_ALL, ACKS_NONE, ACKS_LEADER].contains(&request.acks) {
        return Some(AppendFailure::code(ErrorCode::INVALID_REQUIRED_ACKS));
    }
    // Transactional batches without a transactional id are rejected individually in `resolve_one`.
    let id = Resource::transactional_id(transactional_id?);
    context.check(Operation::Write, id).err().map(AppendFailure::code)
}

fn resolve_one(
    context: &Context,
    name: Option<&str>,
    id: Uuid,
    index: i32,
    records: Option<protocol::wire::Records>,
    has_transactional_id: bool,
) -> Result<(Arc<Partition>, Bytes), AppendFailure> {
    let batch = records.map(protocol::wire::Records::into_bytes).unwrap_or_default();
    let is_set = may_produce_sets(context.version);
    let malformed = if is_set { None } else { not_one_batch(&batch) };
    // Kafka detects these while parsing the request, so they take precedence.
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
    if batch.is_empty() && !is_set {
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

/// Validates that `bytes` is exactly one v2 batch. The codes follow Kafka, which locates a batch before inspecting it:
/// a truncated batch counts as missing, and an unknown magic as corrupt.
fn not_one_batch(bytes: &[u8]) -> Option<AppendFailure> {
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

/// Verifies or adds the partitions of transactional batches, and removes the jobs that are rejected.
async fn admit_transactions(
    context: &Context,
    transactional_id: String,
    response: &mut ProduceResponse,
    jobs: &mut Vec<AppendJob>,
) {
    let (mut asked, mut producers) = (Vec::new(), BTreeSet::new());
    for job in &*jobs {
        let Some(header) = transactional(&job.batch) else { continue };
        asked.push((Arc::clone(&job.partition), header.base_sequence()));
        producers.insert((header.producer_id(), header.producer_epoch()));
    }
    let Some((producer_id, producer_epoch)) = producers.pop_first() else { return };
    if !producers.is_empty() {
        let message = "the transactional records in a request must have the same producer id";
        let failure = AppendFailure::new(ErrorCode::INVALID_PRODUCER_ID_MAPPING, message);
        let answers = response.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses);
        answers.for_each(|answer| fail(answer, failure.clone(), -1));
        jobs.clear();
        return;
    }
    let understanding = match context.version {
        FIRST_ADDING_VERSION.. => Understanding::AddsByWriting,
        FIRST_ABORTABLE_VERSION.. => Understanding::Abortable,
        _ => Understanding::Oldest,
    };
    let writers = Writers::Producers;
    let writer = Writer { transactional_id, producer_id, producer_epoch, understanding, writers };
    let mut admissions = context.broker.transactions().admit(&writer, &asked).await.into_iter();
    jobs.retain_mut(|job| {
        if transactional(&job.batch).is_none() {
            return true;
        }
        match admissions.next().unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)) {
            Ok(admitted) => job.check = admitted,
            Err(code) => {
                fail(at(response, job.place), not_admitted(code, understanding), -1);
                return false;
            }
        }
        true
    });
}

/// Returns the batch's header if it is transactional.
fn transactional(batch: &[u8]) -> Option<Batch<'_>> {
    Batch::parse(batch).ok().filter(|header| header.is_transactional() && header.has_producer_id())
}

/// Up-converts old producers' message sets. An empty set succeeds without an offset.
async fn convert_all(context: &Context, response: &mut ProduceResponse, jobs: &mut Vec<AppendJob>) {
    if jobs.is_empty() {
        return;
    }
    let sets = jobs.iter_mut().map(|job| (Arc::clone(&job.partition), std::mem::take(&mut job.batch))).collect();
    let mut converted = context.broker.conversions().to_batches(sets).await.into_iter();
    jobs.retain_mut(|job| {
        let answer = at(response, job.place);
        match converted.next() {
            Some(Ok(Some(made))) => {
                job.batch = made;
                return true;
            }
            Some(Ok(None)) => answer.log_start_offset = job.partition.log_start_offset(),
            Some(Err(failure)) => refuse(answer, &job.partition, failure),
            None => fail(answer, AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR), -1),
        }
        false
    });
}

/// Maps a verification error to the producer's error. Older clients do not retry all coordinator errors, but they
/// retry NOT_ENOUGH_REPLICAS without refreshing metadata.
fn not_admitted(code: ErrorCode, understanding: Understanding) -> AppendFailure {
    match code {
        ErrorCode::INVALID_TXN_STATE => AppendFailure::new(code, "Partition was not added to the transaction"),
        ErrorCode::CONCURRENT_TRANSACTIONS if understanding == Understanding::AddsByWriting => {
            AppendFailure::code(code)
        }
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

/// Reports a rejected append. Includes the log start offset, so that an idempotent producer can tell whether its
/// records were deleted, unless the batch was never checked against the log.
fn refuse(answer: &mut PartitionProduceResponse, partition: &Partition, failure: AppendFailure) {
    let log_start_offset = match failure.code {
        ErrorCode::CORRUPT_MESSAGE
        | ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::RECORD_LIST_TOO_LARGE
        | ErrorCode::KAFKA_STORAGE_ERROR
        | ErrorCode::NOT_LEADER_OR_FOLLOWER => -1,
        _ => partition.log_start_offset(),
    };
    fail(answer, failure, log_start_offset);
}

/// The result of waiting for a commit.
type Told = Result<Durable, oneshot::error::RecvError>;

/// Waits for replication, or returns `None` at the deadline. Fails early if this broker loses its lease, so that the
/// producer looks for the new leader.
async fn others_have(mut safe: oneshot::Receiver<Durable>, partitions: &Partitions, deadline: Instant) -> Option<Told> {
    loop {
        let lease_end = partitions.lease_end().filter(|end| *end < deadline);
        match timeout_at(lease_end.unwrap_or(deadline), &mut safe).await {
            _ if !partitions.is_in_service() => return Some(Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))),
            Ok(told) => return Some(told),
            Err(_) if lease_end.is_none() => return None,
            // The wait ended at the old lease end, but the lease has been renewed.
            Err(_) => {}
        }
    }
}

fn why_unsafe(told: Option<Told>) -> Option<ErrorCode> {
    match told {
        Some(Ok(durable)) => durable.err(),
        // The partition was dropped: it was deleted, or the broker is stopping.
        Some(Err(_)) => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        // The records may still be replicated, now or later.
        None => Some(ErrorCode::REQUEST_TIMED_OUT),
    }
}

/// With acks=0 there is no response, so a failure closes the connection, which makes the client refresh its metadata.
/// The failure is logged because the client never learns which records were lost.
fn answer_none(context: &Context, response: &ProduceResponse) -> Later<ProduceResponse> {
    let topics = response.responses.iter();
    let all = topics.flat_map(|topic| topic.partition_responses.iter().map(move |answer| (&topic.name, answer)));
    let mut failed = all.filter(|(_, answer)| answer.error_code.is_error());
    match failed.next() {
        None => Later::Silent,
        Some((topic, answer)) => {
            let (client, client_id) = (context.connection.peer, &*context.client_id);
            let (partition, error, more) = (answer.index, answer.error_code, failed.count());
            warn!(
                %client, client_id, topic, partition, more, %error,
                "connection closed: a produce request with acks=0 failed and its records are lost; use acks=1 or \
                 acks=all so that the client sees the error"
            );
            Later::Close
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::BatchBuilder;
    use storage::{TxnMarker, Verification, VerificationRequest};

    use super::*;
    use crate::partition::rig::Rig;

    const PRODUCER: i64 = 7;

    async fn begin(rig: &Rig, epoch: i16) -> TransactionCheck {
        let applicant = VerificationRequest { producer_id: PRODUCER, epoch, sequence: 0, supports_epoch_bump: true };
        match rig.partition.begin_verification(applicant).await.unwrap() {
            Verification::Needed(guard) => TransactionCheck::Verified(guard),
            Verification::Ongoing => TransactionCheck::Ongoing,
        }
    }

    async fn write(rig: &Rig, epoch: i16, check: TransactionCheck, version: i16) -> ErrorCode {
        let mut builder = BatchBuilder::new(0).producer(PRODUCER, epoch, 0).transactional();
        builder.append(crate::clock::wall_ms(), None, Some(b"value"), &[]);
        let job = AppendJob { check, ..AppendJob::new(Arc::clone(&rig.partition), builder.build().into(), (0, 0)) };
        let job = append_batches(vec![job], false).await.remove(0);
        let mut answer = PartitionProduceResponse::default();
        settle(&mut answer, job, version);
        answer.error_code
    }

    #[tokio::test]
    async fn who_begins_while_the_last_transaction_ends_is_asked_to_wait() {
        let rig = Rig::new(0);
        let early = begin(&rig, 1).await;
        let end = TxnMarker {
            producer_id: PRODUCER,
            producer_epoch: 1,
            coordinator_epoch: 0,
            committed: true,
            transaction_version: 2,
        };
        rig.partition.append_marker(end, 0).await.unwrap().await.unwrap().unwrap();
        let later = FIRST_ADDING_VERSION;
        assert_eq!(write(&rig, 1, early, later).await, ErrorCode::CONCURRENT_TRANSACTIONS);
        // Older clients add the partition beforehand, so the marker belongs to this transaction.
        assert_eq!(write(&rig, 1, early, later - 1).await, ErrorCode::INVALID_TXN_STATE);
        let again = begin(&rig, 1).await;
        assert_eq!(write(&rig, 1, again, later).await, ErrorCode::NONE);
    }
}
