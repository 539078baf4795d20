//! A member's share session with one broker, and the encoding of its requests.
//!
//! Each session has its own connection. After an error the connection is closed, which makes the broker release the
//! member's records at once.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use protocol::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic, PartitionData, ShareFetchRequest,
};
use protocol::records::{BatchError, batches};
use protocol::{ErrorCode, Uuid};

use super::membership::Member;
use crate::fetch::{BATCH_MAX_BYTES, to_fetched};
use crate::{ClientError, Connection, FetchedRecord, TopicPartition};

/// The acknowledgement type of an offset that has no record.
pub(super) const GAP: i8 = 0;
const OPEN_EPOCH: i32 = 0;
const CLOSE_EPOCH: i32 = -1;
/// The acquire mode in which the broker keeps to `max_records`.
const RECORD_LIMIT: i8 = 1;
/// The size limit of a response. It is small because a tool may share a broker's memory limit.
const FETCH_MAX_BYTES: i32 = 1 << 20;
/// The most offsets that one partition's response may acquire, which bounds the work that a bad response can cause.
const ACQUIRED_OFFSETS_MAX: i64 = 10_000_000;

/// A topic ID and a partition index.
pub(super) type PartitionKey = (Uuid, i32);

/// The acknowledgement type of each offset, by partition.
#[derive(Default)]
pub(super) struct Acknowledgements(BTreeMap<PartitionKey, BTreeMap<i64, i8>>);

impl Acknowledgements {
    pub(super) fn add(&mut self, key: PartitionKey, offset: i64, kind: i8) {
        self.0.entry(key).or_default().insert(offset, kind);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Joins a partition's consecutive offsets of the same type.
    fn batches(&self, key: &PartitionKey) -> Vec<AcknowledgementBatch> {
        let mut joined: Vec<AcknowledgementBatch> = Vec::new();
        for (&offset, &kind) in self.0.get(key).into_iter().flatten() {
            match joined.last_mut() {
                Some(last) if last.last_offset + 1 == offset && last.acknowledge_types == [kind] => {
                    last.last_offset = offset;
                }
                _ => joined.push(AcknowledgementBatch {
                    first_offset: offset,
                    last_offset: offset,
                    acknowledge_types: vec![kind],
                }),
            }
        }
        joined
    }
}

/// What a request does besides acknowledging.
pub(super) enum Exchange {
    Fetch(FetchPlan),
    Acknowledge,
    Close,
}

pub(super) struct FetchPlan {
    pub(super) partitions: BTreeSet<PartitionKey>,
    pub(super) max_records: i32,
    pub(super) wait: Duration,
}

/// The result of one request.
pub(super) struct SessionOutcome {
    pub(super) broker_id: i32,
    /// The session, unless it has ended.
    pub(super) session: Option<Session>,
    /// The partitions whose acknowledgements failed, or have an unknown outcome.
    pub(super) failed: Vec<(PartitionKey, ErrorCode)>,
    pub(super) fetched: Result<BTreeMap<PartitionKey, PartitionData>, ClientError>,
}

pub(super) struct Session {
    member: Arc<Member>,
    broker_id: i32,
    /// `None` until the session is open.
    connection: Option<Connection>,
    next_epoch: i32,
    partitions: BTreeSet<PartitionKey>,
}

impl Session {
    pub(super) fn new(member: &Arc<Member>, broker_id: i32) -> Session {
        let member = Arc::clone(member);
        Session { member, broker_id, connection: None, next_epoch: OPEN_EPOCH, partitions: BTreeSet::new() }
    }

    pub(super) async fn run(mut self, exchange: Exchange, acknowledgements: Acknowledgements) -> SessionOutcome {
        // A new session cannot acknowledge, because the records were released when the old one ended.
        let (was_open, none) = (self.connection.is_some(), Acknowledgements::default());
        let fetched = match was_open || matches!(exchange, Exchange::Fetch(_)) {
            true => self.send(&exchange, if was_open { &acknowledgements } else { &none }).await,
            false => Ok(BTreeMap::new()),
        };
        let outcome = |key: &PartitionKey| match &fetched {
            _ if !was_open => ErrorCode::SHARE_SESSION_NOT_FOUND,
            Ok(found) => found.get(key).map_or(ErrorCode::INVALID_RECORD_STATE, |data| data.acknowledge_error_code),
            Err(error) => error.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION),
        };
        let outcomes = acknowledgements.0.keys().map(|key| (*key, outcome(key)));
        let failed = outcomes.filter(|(_, code)| code.is_error()).collect();
        let is_open = self.connection.is_some() && !matches!(exchange, Exchange::Close);
        SessionOutcome { broker_id: self.broker_id, session: is_open.then_some(self), failed, fetched }
    }

    async fn send(
        &mut self,
        exchange: &Exchange,
        acknowledgements: &Acknowledgements,
    ) -> Result<BTreeMap<PartitionKey, PartitionData>, ClientError> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.member.cluster.dedicated_connection(self.broker_id).await?,
        };
        let request = self.request(exchange, acknowledgements);
        let (version, wait) = (connection.version_up_to::<ShareFetchRequest>(i16::MAX)?, request.max_wait_ms);
        let wait = Duration::from_millis(wait.unsigned_abs().into());
        let response = connection.send_long_poll(&request, version, wait).await?;
        ClientError::check(format!("group {}", self.member.group_id), response.error_code, response.error_message)?;
        (self.connection, self.next_epoch) = (Some(connection), self.next_epoch.checked_add(1).unwrap_or(1));
        let partitions = response.responses.into_iter().flat_map(|topic| {
            topic.partitions.into_iter().map(move |data| ((topic.topic_id, data.partition_index), data))
        });
        Ok(partitions.collect_map())
    }

    /// Builds a ShareFetch request. With `max_records` 0 it only acknowledges, so ShareAcknowledge is not needed.
    fn request(&mut self, exchange: &Exchange, acknowledgements: &Acknowledgements) -> ShareFetchRequest {
        let mut request = ShareFetchRequest {
            group_id: Some(self.member.group_id.clone()),
            member_id: Some(self.member.member_id.clone()),
            share_session_epoch: if matches!(exchange, Exchange::Close) { CLOSE_EPOCH } else { self.next_epoch },
            ..Default::default()
        };
        let previous = self.partitions.clone();
        if let Exchange::Fetch(FetchPlan { partitions, max_records, wait }) = exchange {
            self.partitions.clone_from(partitions);
            (request.max_records, request.batch_size) = (*max_records, *max_records);
            (request.min_bytes, request.max_bytes) = (1, FETCH_MAX_BYTES);
            request.max_wait_ms = i32::try_from(wait.as_millis()).unwrap_or(i32::MAX);
            request.share_acquire_mode = RECORD_LIMIT;
        }
        let listed = self.partitions.difference(&previous).chain(acknowledgements.0.keys()).collect_set();
        // Listing a partition adds it to the session, also if it is listed only for its acknowledgements.
        let forgotten = previous.iter().chain(acknowledgements.0.keys()).filter(|key| !self.partitions.contains(key));
        for (topic_id, partitions) in by_topic(forgotten.collect_set(), |key| key.1) {
            request.forgotten_topics_data.push(ForgottenTopic { topic_id, partitions });
        }
        let partition = |key: &PartitionKey| FetchPartition {
            partition_index: key.1,
            acknowledgement_batches: acknowledgements.batches(key),
            ..Default::default()
        };
        let topics = by_topic(listed, partition).into_iter();
        request.topics = topics.map(|(topic_id, partitions)| FetchTopic { topic_id, partitions }).collect();
        request
    }
}

fn by_topic<T>(keys: BTreeSet<&PartitionKey>, convert: impl Fn(&PartitionKey) -> T) -> BTreeMap<Uuid, Vec<T>> {
    let mut topics: BTreeMap<Uuid, Vec<T>> = BTreeMap::new();
    keys.into_iter().for_each(|key| topics.entry(key.0).or_default().push(convert(key)));
    topics
}

/// Returns the acquired records of a partition's response with their delivery counts. Adds the acquired offsets that have
/// no record to `gaps`.
pub(super) fn decode(
    topic_partition: &TopicPartition,
    data: PartitionData,
    gaps: &mut Vec<i64>,
) -> Result<Vec<(FetchedRecord, i16)>, ClientError> {
    ClientError::check(topic_partition.to_string(), data.error_code, data.error_message)?;
    let corrupt = |reason: String| ClientError::Corrupt { what: format!("the records of {topic_partition}"), reason };
    let malformed = |error: BatchError| corrupt(error.to_string());
    let sizes = data.acquired_records.iter().map(|range| range.last_offset.saturating_sub(range.first_offset).max(0));
    if sizes.fold(0, i64::saturating_add) > ACQUIRED_OFFSETS_MAX {
        return Err(corrupt("the response acquires too many offsets".into()));
    }
    let ranges = data.acquired_records.iter();
    let acquired =
        ranges.flat_map(|range| (range.first_offset..=range.last_offset).map(|offset| (offset, range.delivery_count)));
    let (mut acquired, mut records, mut missing) = (acquired.peekable(), Vec::new(), Vec::new());
    for batch in batches(&data.records.into_bytes()) {
        let batch = batch.map_err(malformed)?;
        if !batch.is_crc_valid() {
            return Err(corrupt("a batch has the wrong checksum".into()));
        } else if batch.is_control() {
            continue;
        }
        for piece in batch.record_pieces(BATCH_MAX_BYTES) {
            for record in &piece.map_err(malformed)? {
                let record = record.map_err(malformed)?;
                missing.extend(std::iter::from_fn(|| acquired.next_if(|(offset, _)| *offset < record.offset)));
                if let Some((_, delivery_count)) = acquired.next_if(|(offset, _)| *offset == record.offset) {
                    records.push((to_fetched(topic_partition, &batch, &record), delivery_count));
                }
            }
        }
    }
    gaps.extend(missing.into_iter().chain(acquired).map(|(offset, _)| offset));
    Ok(records)
}
