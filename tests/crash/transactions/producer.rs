//! A transactional producer built from raw requests. It supports the transaction protocol before and after KIP-890, and
//! records what it does in a history that the test checks.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use protocol::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use protocol::messages::end_txn::EndTxnRequest;
use protocol::messages::find_coordinator::FindCoordinatorRequest;
use protocol::messages::init_producer_id::InitProducerIdRequest;
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::records::BatchBuilder;
use protocol::wire::Records;
use test_support::broker_process::DEADLINE;
use test_support::topics::now_ms;
use test_support::transactional_producer::TransactionProtocol;

use super::context::{ClientContext, Phase, backoff};
use super::history::{PartitionKey, RecordId};
use crate::clients::is_connection_error;

/// A producer's configuration.
#[derive(Clone, Debug)]
pub(crate) struct ProducerConfig {
    pub(crate) transactional_id: String,
    pub(crate) protocol: TransactionProtocol,
    pub(crate) timeout_ms: i32,
}

/// A transaction timeout longer than any test run.
pub(crate) const LONG_TIMEOUT_MS: i32 = 600_000;

/// The reason that a producer stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// A request got no response, and retries are disabled.
    GaveUp,
    /// The named API returned an error.
    Rejected(&'static str, ErrorCode),
}

pub(crate) struct Producer {
    context: ClientContext,
    config: ProducerConfig,
    /// The index of this producer instance in the history that the test records.
    instance: usize,
    producer_id: i64,
    epoch: i16,
    sequences: BTreeMap<PartitionKey, i32>,
    /// Index of the open transaction in the history, set by the first attempted write.
    transaction: Option<usize>,
    /// Whether to retry after a lost response, as clients do. Otherwise the producer stops, as if its process died
    /// with the broker.
    pub(crate) retries: bool,
}

/// The records and encoded batch for one partition.
struct Batch {
    key: PartitionKey,
    values: Vec<RecordId>,
    bytes: Bytes,
}

impl Producer {
    /// Like `KafkaProducer.initTransactions`. Resolves any transaction that a previous instance left open.
    pub(crate) async fn init(context: ClientContext, config: &ProducerConfig) -> Producer {
        let id = &config.transactional_id;
        let find = FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.clone()], ..Default::default() };
        context.send_until_response(&find, 4).await;
        let instance = context.with_history(|history| history.record_init_request(id));
        let request = InitProducerIdRequest {
            transactional_id: Some(id.clone()),
            transaction_timeout_ms: config.timeout_ms,
            ..Default::default()
        };
        let mut producer = Producer {
            context,
            config: config.clone(),
            instance,
            producer_id: -1,
            epoch: -1,
            sequences: BTreeMap::new(),
            transaction: None,
            retries: true,
        };
        let phase = Phase::Initialising;
        let response = producer.send_with_retries(&request, 4, phase, |response| response.error_code).await;
        let response = response.unwrap_or_else(|stop_reason| panic!("{id} is not initialised: {stop_reason:?}"));
        (producer.producer_id, producer.epoch) = (response.producer_id, response.producer_epoch);
        producer.context.with_history(|history| history.record_init_response(instance));
        producer.context.signal_phase(Phase::Initialised);
        producer
    }

    fn is_v2(&self) -> bool {
        self.config.protocol == TransactionProtocol::V2
    }

    /// Returns the open transaction's index in the history, beginning one if necessary.
    fn transaction(&mut self) -> usize {
        let may_time_out = self.config.timeout_ms < LONG_TIMEOUT_MS;
        let begin = || self.context.with_history(|history| history.begin_transaction(self.instance, may_time_out));
        *self.transaction.get_or_insert_with(begin)
    }

    /// Writes one batch per partition in a single request. Without transaction version 2 (KIP-890), first sends
    /// AddPartitionsToTxn.
    pub(crate) async fn write(&mut self, payloads: &BTreeMap<PartitionKey, Vec<String>>) -> Result<(), StopReason> {
        let transaction = self.transaction();
        if !self.is_v2() {
            self.add_partitions(payloads.keys().copied().collect()).await?;
        }
        let batches = payloads.iter().map(|(key, payloads)| self.batch(transaction, *key, payloads));
        let mut pending: Vec<Batch> = batches.collect();
        let started = Instant::now();
        while !pending.is_empty() {
            let request = produce_request(&self.config.transactional_id, &pending);
            let version = if self.is_v2() { 12 } else { 11 };
            let response = self.send_with_retries(&request, version, Phase::Appending, |_| ErrorCode::NONE).await?;
            for (name, partition_response) in response.responses.iter().flat_map(|topic| {
                topic
                    .partition_responses
                    .iter()
                    .map(move |partition_response| (topic.name.as_str(), partition_response))
            }) {
                match partition_response.error_code {
                    ErrorCode::NONE => {
                        self.record_ack(&mut pending, name, partition_response.index, partition_response.base_offset)
                    }
                    code if is_retriable(code) => {}
                    code => return Err(StopReason::Rejected(ProduceRequest::NAME, code)),
                }
            }
            assert!(started.elapsed() < DEADLINE, "{}: retries timed out", self.config.transactional_id);
        }
        Ok(())
    }

    fn batch(&self, transaction: usize, key: PartitionKey, payloads: &[String]) -> Batch {
        let sequence = self.sequences.get(&key).copied().unwrap_or(0);
        let mut builder = BatchBuilder::new(0).producer(self.producer_id, self.epoch, sequence).transactional();
        let values: Vec<RecordId> = self
            .context
            .with_history(|history| payloads.iter().map(|_| history.record_write_request(transaction, key)).collect());
        for (value, payload) in values.iter().zip(payloads) {
            builder.append(now_ms(), None, Some(value.encode(payload).as_bytes()), &[]);
        }
        Batch { key, values, bytes: Bytes::from(builder.build()) }
    }

    fn record_ack(&mut self, pending: &mut Vec<Batch>, topic: &str, partition: i32, base_offset: i64) {
        let Some(at) = pending.iter().position(|batch| batch.key == (topic, partition)) else {
            panic!("a response for {topic}-{partition}, which was not requested");
        };
        let batch = pending.swap_remove(at);
        *self.sequences.entry(batch.key).or_insert(0) += batch.values.len() as i32;
        self.context.with_history(|history| {
            for (value, index) in batch.values.iter().zip(0..) {
                history.record_write_response(*value, if base_offset < 0 { -1 } else { base_offset + index });
            }
        });
    }

    async fn add_partitions(&mut self, keys: Vec<PartitionKey>) -> Result<(), StopReason> {
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        keys.iter().for_each(|(topic, partition)| topics.entry(topic).or_default().push(*partition));
        let topic =
            |(name, partitions): (&str, Vec<i32>)| AddPartitionsToTxnTopic { name: name.to_owned(), partitions };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.config.transactional_id.clone(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: topics.into_iter().map(topic).collect(),
            ..Default::default()
        };
        self.send_with_retries(&request, 3, Phase::AddingPartitions, add_partitions_error).await.map(drop)
    }

    /// Like `KafkaProducer.sendOffsetsToTransaction`, for a group without members.
    pub(crate) async fn send_offset(&mut self, group: &str, key: PartitionKey, offset: i64) -> Result<(), StopReason> {
        self.transaction();
        if !self.is_v2() {
            let request = AddOffsetsToTxnRequest {
                transactional_id: self.config.transactional_id.clone(),
                producer_id: self.producer_id,
                producer_epoch: self.epoch,
                group_id: group.into(),
            };
            self.send_with_retries(&request, 3, Phase::AddingPartitions, |response| response.error_code).await?;
        }
        let partition =
            TxnOffsetCommitRequestPartition { partition_index: key.1, committed_offset: offset, ..Default::default() };
        let request = TxnOffsetCommitRequest {
            transactional_id: self.config.transactional_id.clone(),
            group_id: group.into(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: key.0.into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let version = if self.is_v2() { 5 } else { 4 };
        let code = |response: &protocol::messages::txn_offset_commit::TxnOffsetCommitResponse| {
            response.topics[0].partitions[0].error_code
        };
        self.send_with_retries(&request, version, Phase::CommittingOffsets, code).await.map(drop)
    }

    /// Sends EndTxn.
    pub(crate) async fn end(&mut self, committed: bool) -> Result<(), StopReason> {
        let transaction = self.transaction();
        let request = EndTxnRequest {
            transactional_id: self.config.transactional_id.clone(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            committed,
        };
        let version = if self.is_v2() { 5 } else { 4 };
        self.context.with_history(|history| history.record_end_request(transaction, committed));
        let response = self.send_with_retries(&request, version, Phase::Ending, |response| response.error_code).await?;
        self.context.with_history(|history| history.record_end_response(transaction));
        self.context.signal_phase(Phase::WritingMarkers);
        self.transaction = None;
        if self.is_v2() {
            (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
            self.sequences.clear();
        }
        Ok(())
    }

    /// Retries a request while it returns a retriable error.
    async fn send_with_retries<R: Request>(
        &self,
        request: &R,
        version: i16,
        phase: Phase,
        code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, StopReason> {
        let started = Instant::now();
        while started.elapsed() < DEADLINE {
            self.context.signal_phase(phase);
            match self.context.send_once(request, version).await {
                Ok(response) => match code(&response) {
                    ErrorCode::NONE => return Ok(response),
                    code if is_retriable(code) => {}
                    code => return Err(StopReason::Rejected(R::NAME, code)),
                },
                Err(error) if is_connection_error(&error) && self.retries => {}
                Err(error) if is_connection_error(&error) => return Err(StopReason::GaveUp),
                Err(error) => panic!("{}: {error}", self.config.transactional_id),
            }
            backoff().await;
        }
        panic!("{} got no response to {}", self.config.transactional_id, R::NAME)
    }
}

fn produce_request(transactional_id: &str, batches: &[Batch]) -> ProduceRequest {
    let mut topics: BTreeMap<&str, Vec<PartitionProduceData>> = BTreeMap::new();
    for batch in batches {
        let records = Some(Records::from(batch.bytes.clone()));
        topics.entry(batch.key.0).or_default().push(PartitionProduceData { index: batch.key.1, records });
    }
    let topic = |(name, partition_data): (&str, Vec<PartitionProduceData>)| TopicProduceData {
        name: name.to_owned(),
        partition_data,
        ..Default::default()
    };
    ProduceRequest {
        transactional_id: Some(transactional_id.to_owned()),
        acks: -1,
        timeout_ms: 10_000,
        topic_data: topics.into_iter().map(topic).collect(),
    }
}

/// Returns the first non-retriable error, or else the first error.
fn add_partitions_error(response: &AddPartitionsToTxnResponse) -> ErrorCode {
    let partitions = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    let errors = partitions.map(|found| found.partition_error_code).filter(|code| code.is_error());
    errors.min_by_key(|code| is_retriable(*code)).unwrap_or(ErrorCode::NONE)
}

fn is_retriable(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CONCURRENT_TRANSACTIONS
            // Before Produce v12, the broker returns NOT_ENOUGH_REPLICAS instead of CONCURRENT_TRANSACTIONS.
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
    )
}
