//! The producer. Each request carries one batch per partition.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::InitProducerIdRequest;
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{BatchBuilder, Codec, Header};
use protocol::wire::Records;

use crate::retry::Retries;
use crate::{ClientError, Cluster, TopicMetadata, TopicPartition};

/// The Produce timeout in milliseconds. Must be below the connection's response timeout.
const TIMEOUT_MS: i32 = 20_000;
/// The last Produce version that identifies topics by name rather than by id.
const LAST_NAME_VERSION: i16 = 12;
/// The last version before Produce implicitly adds partitions to the transaction (KIP-890).
const LAST_EXPLICIT_ADD_VERSION: i16 = 11;

/// The acknowledgment that the producer waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// No acknowledgment; errors go unnoticed.
    None,
    /// The leader has written the batch.
    Leader,
    /// All in-sync replicas have the batch; on a single node, it is flushed to disk.
    All,
}

impl Acks {
    /// The `acks` value in a Produce request.
    pub fn on_wire(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

/// A record to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutgoingRecord {
    /// The record key, if any.
    pub key: Option<Bytes>,
    /// The record value; `None` is a tombstone on a compacted topic.
    pub value: Option<Bytes>,
    /// The record headers.
    pub headers: Vec<(String, Option<Bytes>)>,
    /// Milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: i64,
}

/// The broker's acknowledgment of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProduceAck {
    /// The offset of the first record; −1 with [`Acks::None`], or if a retry was rejected as a duplicate.
    pub base_offset: i64,
    /// The log append time if the topic uses it, otherwise −1.
    pub log_append_time_ms: i64,
}

/// Sends batches to one cluster.
pub struct Producer {
    cluster: Cluster,
    acks: Acks,
    codec: Codec,
    identity: Option<IdempotenceState>,
    transactions: Option<TransactionSettings>,
    /// Errors for the oversized records skipped by the last `send_all`.
    rejected: Vec<ClientError>,
}

/// The transaction settings of a transactional producer.
pub(crate) struct TransactionSettings {
    pub(crate) id: String,
    /// Whether Produce adds partitions to the transaction implicitly. If not, the caller must add them first.
    pub(crate) adds_partitions_implicitly: bool,
}

/// The idempotent producer state (KIP-98): producer id, epoch and next sequence numbers.
pub(crate) struct IdempotenceState {
    producer_id: i64,
    epoch: i16,
    next_sequence: BTreeMap<TopicPartition, i32>,
}

impl IdempotenceState {
    pub(crate) fn new(producer_id: i64, epoch: i16) -> IdempotenceState {
        IdempotenceState { producer_id, epoch, next_sequence: BTreeMap::new() }
    }
}

/// Unsent records by partition. A partition has several slices after an oversized batch was split.
type UnsentRecords<'r> = BTreeMap<i32, VecDeque<&'r [OutgoingRecord]>>;

impl Producer {
    /// Creates a non-idempotent producer. It resends after a connection error, so a batch may be written twice.
    pub fn new(cluster: &Cluster, acks: Acks, codec: Codec) -> Producer {
        Producer { cluster: cluster.clone(), acks, codec, identity: None, transactions: None, rejected: Vec::new() }
    }

    /// Creates an idempotent producer with acks=all, whose retries do not write duplicates.
    pub async fn idempotent(cluster: &Cluster, codec: Codec) -> Result<Producer, ClientError> {
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let mut retries = Retries::default();
        loop {
            let result = match cluster.any().await {
                Ok(connection) => connection.send(&request).await,
                Err(failure) => Err(failure),
            };
            let result = result.and_then(|response| {
                ClientError::check("a producer id", response.error_code, None)?;
                Ok(response)
            });
            match result {
                Ok(response) => {
                    let identity = IdempotenceState::new(response.producer_id, response.producer_epoch);
                    return Ok(Producer { identity: Some(identity), ..Producer::new(cluster, Acks::All, codec) });
                }
                Err(failure) => retries.after(failure).await?,
            }
        }
    }

    pub(crate) fn transactional(
        cluster: &Cluster,
        codec: Codec,
        identity: IdempotenceState,
        transactions: TransactionSettings,
    ) -> Producer {
        let plain = Producer::new(cluster, Acks::All, codec);
        Producer { identity: Some(identity), transactions: Some(transactions), ..plain }
    }

    pub(crate) fn adds_partitions_implicitly(&self) -> bool {
        self.transactions.as_ref().is_some_and(|transactions| transactions.adds_partitions_implicitly)
    }

    /// The producer id and epoch; both −1 if the producer is not idempotent.
    pub(crate) fn identity(&self) -> (i64, i16) {
        self.identity.as_ref().map_or((-1, -1), |identity| (identity.producer_id, identity.epoch))
    }

    /// Switches to a new producer id or epoch, whose sequence numbers start at 0.
    pub(crate) fn set_identity(&mut self, identity: IdempotenceState) {
        self.identity = Some(identity);
    }

    /// Sends `records` to one partition as a single batch, splitting it if it exceeds the topic's size limit.
    ///
    /// # Errors
    /// See [`Producer::send_all`].
    pub async fn send(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[OutgoingRecord],
    ) -> Result<ProduceAck, ClientError> {
        let empty_ack = ProduceAck { base_offset: -1, log_append_time_ms: -1 };
        let written = self.send_all(topic, &[(partition, records)]).await?;
        Ok(written.get(&partition).copied().unwrap_or(empty_ack))
    }

    /// Sends records to several distinct partitions. Returns the acknowledgment of each partition's first batch.
    ///
    /// # Errors
    /// [`ClientError`], after retries with fresh metadata. Some of the records may have been written.
    pub async fn send_all(
        &mut self,
        topic: &str,
        records: &[(i32, &[OutgoingRecord])],
    ) -> Result<BTreeMap<i32, ProduceAck>, ClientError> {
        let mut pending: UnsentRecords<'_> = records
            .iter()
            .filter(|(_, records)| !records.is_empty())
            .map(|(partition, records)| (*partition, VecDeque::from([*records])))
            .collect_map();
        let mut written = BTreeMap::new();
        let mut retries = Retries::default();
        self.rejected.clear();
        while !pending.is_empty() {
            match self.send_round(topic, &mut pending, &mut written).await {
                Ok(()) => retries.reset(),
                Err(failure) => {
                    retries.after(failure).await?;
                    self.cluster.invalidate_topic(topic);
                }
            }
        }
        if self.rejected.is_empty() { Ok(written) } else { Err(self.rejected.remove(0)) }
    }

    /// Drains the errors for records that [`Producer::send_all`] skipped, other than the error that it returned.
    pub fn drain_rejections(&mut self) -> impl Iterator<Item = ClientError> {
        self.rejected.drain(..)
    }

    /// Sends an already encoded batch without retrying.
    ///
    /// # Errors
    /// After a connection error, the batch may or may not have been written.
    pub async fn send_batch(&self, topic: &str, partition: i32, batch: Bytes) -> Result<ProduceAck, ClientError> {
        let topic = self.cluster.cached_topic(topic).await?;
        let mut responses = self.send_request(&topic, topic.leader(partition)?, vec![(partition, batch)]).await?;
        let missing = || Err(ClientError::missing_partition(&TopicPartition::new(Arc::clone(&topic.name), partition)));
        responses.remove(&partition).unwrap_or_else(missing)
    }

    /// Sends the next batch of each partition to its leader and removes acknowledged batches from `pending`.
    async fn send_round(
        &mut self,
        topic: &str,
        pending: &mut UnsentRecords<'_>,
        written: &mut BTreeMap<i32, ProduceAck>,
    ) -> Result<(), ClientError> {
        let topic = self.cluster.cached_topic(topic).await?;
        let mut by_leader: BTreeMap<i32, Vec<(i32, Bytes)>> = BTreeMap::new();
        for (partition, slices) in pending.iter() {
            let topic_partition = TopicPartition::new(Arc::clone(&topic.name), *partition);
            let batch = self.build(&topic_partition, slices.front().copied().unwrap_or_default());
            by_leader.entry(topic.leader(*partition)?).or_default().push((*partition, batch));
        }
        let mut failure = None;
        for (leader, batches) in by_leader {
            for (partition, result) in self.send_request(&topic, leader, batches).await? {
                let topic_partition = TopicPartition::new(Arc::clone(&topic.name), partition);
                if let Err(error) = self.handle_result(&topic_partition, result, pending, written) {
                    // A fatal error takes precedence over a retriable one.
                    if failure.as_ref().is_none_or(ClientError::is_retriable) {
                        failure = Some(error);
                    }
                }
            }
        }
        failure.map_or(Ok(()), Err)
    }

    fn handle_result(
        &mut self,
        topic_partition: &TopicPartition,
        result: Result<ProduceAck, ClientError>,
        pending: &mut UnsentRecords<'_>,
        written: &mut BTreeMap<i32, ProduceAck>,
    ) -> Result<(), ClientError> {
        let Some(slices) = pending.get_mut(&topic_partition.partition) else { return Ok(()) };
        let Some(records) = slices.pop_front() else { return Ok(()) };
        let code = result.as_ref().err().and_then(ClientError::code);
        let ack = match result {
            Ok(ack) => ack,
            Err(_) if code == Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) && self.identity.is_some() => {
                ProduceAck { base_offset: -1, log_append_time_ms: -1 }
            }
            Err(_) if code == Some(ErrorCode::MESSAGE_TOO_LARGE) && records.len() > 1 => {
                let (first, second) = records.split_at(records.len() / 2);
                slices.push_front(second);
                slices.push_front(first);
                return Ok(());
            }
            // Skip a single oversized record, so that the remaining records are still written.
            Err(error) if code == Some(ErrorCode::MESSAGE_TOO_LARGE) && self.transactions.is_none() => {
                self.rejected.push(error);
                if slices.is_empty() {
                    pending.remove(&topic_partition.partition);
                }
                return Ok(());
            }
            Err(error) => {
                slices.push_front(records);
                return Err(error);
            }
        };
        written.entry(topic_partition.partition).or_insert(ack);
        if slices.is_empty() {
            pending.remove(&topic_partition.partition);
        }
        if let Some(identity) = &mut self.identity {
            let next = identity.next_sequence.entry(topic_partition.clone()).or_default();
            *next = sequence_after(*next, records.len());
        }
        Ok(())
    }

    fn build(&self, topic_partition: &TopicPartition, records: &[OutgoingRecord]) -> Bytes {
        let mut builder = BatchBuilder::new(0).codec(self.codec, None);
        if let Some(identity) = &self.identity {
            let sequence = identity.next_sequence.get(topic_partition).copied().unwrap_or(0);
            builder = builder.producer(identity.producer_id, identity.epoch, sequence);
        }
        if self.transactions.is_some() {
            builder = builder.transactional();
        }
        for record in records {
            let header = |(key, value): &'_ (String, Option<Bytes>)| (key.clone(), value.clone());
            let headers: Vec<(String, Option<Bytes>)> = record.headers.iter().map(header).collect();
            let headers: Vec<Header<'_>> =
                headers.iter().map(|(key, value)| Header { key: key.as_bytes(), value: value.as_deref() }).collect();
            builder.append(record.timestamp_ms, record.key.as_deref(), record.value.as_deref(), &headers);
        }
        builder.build().freeze()
    }

    /// Sends one Produce request to a broker and returns the result for each partition.
    async fn send_request(
        &self,
        topic: &TopicMetadata,
        leader: i32,
        batches: Vec<(i32, Bytes)>,
    ) -> Result<BTreeMap<i32, Result<ProduceAck, ClientError>>, ClientError> {
        let connection = self.cluster.broker(leader).await?;
        let max_version = if topic.id.is_zero() { LAST_NAME_VERSION } else { i16::MAX };
        let max_version = match &self.transactions {
            Some(transactions) if !transactions.adds_partitions_implicitly => LAST_EXPLICIT_ADD_VERSION,
            _ => max_version,
        };
        let version = connection.version_up_to::<ProduceRequest>(max_version)?;
        let partitions: Vec<i32> = batches.iter().map(|(partition, _)| *partition).collect();
        let data = batches
            .into_iter()
            .map(|(index, batch)| PartitionProduceData { index, records: Some(Records::from(batch)) });
        let request = ProduceRequest {
            transactional_id: self.transactions.as_ref().map(|transactions| transactions.id.clone()),
            acks: self.acks.on_wire(),
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: topic.name.to_string(),
                topic_id: topic.id,
                partition_data: data.collect(),
            }],
        };
        if self.acks == Acks::None {
            connection.send_without_response(&request, version).await?;
            let sent = ProduceAck { base_offset: -1, log_append_time_ms: -1 };
            return Ok(partitions.into_iter().map(|partition| (partition, Ok(sent))).collect_map());
        }
        let response = connection.send_version(&request, version).await?;
        let responses = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
        let mut results: BTreeMap<i32, Result<ProduceAck, ClientError>> = responses
            .map(|response| {
                let written =
                    ProduceAck { base_offset: response.base_offset, log_append_time_ms: response.log_append_time_ms };
                let context = format!("{}-{}", topic.name, response.index);
                (
                    response.index,
                    ClientError::check(context, response.error_code, response.error_message).map(|()| written),
                )
            })
            .collect_map();
        for partition in partitions {
            let missing =
                || Err(ClientError::missing_partition(&TopicPartition::new(Arc::clone(&topic.name), partition)));
            results.entry(partition).or_insert_with(missing);
        }
        Ok(results)
    }
}

/// Sequence numbers wrap from the largest int32 to 0.
fn sequence_after(sequence: i32, count: usize) -> i32 {
    ((i64::from(sequence) + count as i64) % (i64::from(i32::MAX) + 1)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_wrap_to_zero() {
        assert_eq!(sequence_after(0, 3), 3);
        assert_eq!(sequence_after(i32::MAX, 1), 0);
        assert_eq!(sequence_after(i32::MAX - 1, 3), 1);
    }
}
