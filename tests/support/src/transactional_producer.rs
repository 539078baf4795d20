//! A transactional producer built from raw requests, so that tests control each step in either protocol version.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Cluster, Connection, Consumer, Isolation, StartOffset, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::messages::end_txn::EndTxnRequest;
use protocol::messages::find_coordinator::FindCoordinatorRequest;
use protocol::messages::init_producer_id::InitProducerIdRequest;
use protocol::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::records::BatchBuilder;
use protocol::wire::Records;

use crate::broker_process::DEADLINE;

/// The transaction protocol version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionProtocol {
    /// Before KIP-890: partitions are added explicitly, and the epoch does not change between transactions.
    V1,
    /// KIP-890: Produce adds partitions implicitly, and each EndTxn bumps the epoch.
    V2,
}

pub const BOTH_PROTOCOLS: [TransactionProtocol; 2] = [TransactionProtocol::V1, TransactionProtocol::V2];

pub struct RawTransactionalProducer {
    cluster: Cluster,
    protocol: TransactionProtocol,
    pub id: String,
    pub producer_id: i64,
    pub epoch: i16,
    sequences: BTreeMap<(String, i32), i32>,
}

impl RawTransactionalProducer {
    /// Like `KafkaProducer.initTransactions`.
    pub async fn init(
        cluster: &Cluster,
        id: &str,
        protocol: TransactionProtocol,
        timeout_ms: i32,
    ) -> RawTransactionalProducer {
        let find = FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.into()], ..Default::default() };
        let found = cluster.any().await.unwrap().send(&find).await.unwrap();
        assert_eq!(found.coordinators[0].error_code, ErrorCode::NONE, "{found:?}");
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: timeout_ms,
            ..Default::default()
        };
        let started = Instant::now();
        loop {
            let response = cluster.any().await.unwrap().send(&request).await.unwrap();
            match response.error_code {
                ErrorCode::NONE => {
                    return RawTransactionalProducer {
                        cluster: cluster.clone(),
                        protocol,
                        id: id.into(),
                        producer_id: response.producer_id,
                        epoch: response.producer_epoch,
                        sequences: BTreeMap::new(),
                    };
                }
                // Retry while the coordinator aborts the previous producer instance's transaction.
                ErrorCode::CONCURRENT_TRANSACTIONS if started.elapsed() < DEADLINE => tokio::task::yield_now().await,
                code => panic!("{code}"),
            }
        }
    }

    /// Moves this producer to a new connection, for use after a broker restart.
    pub fn reconnected(self, cluster: &Cluster) -> RawTransactionalProducer {
        RawTransactionalProducer { cluster: cluster.clone(), ..self }
    }

    async fn connection(&self) -> Arc<Connection> {
        self.cluster.any().await.unwrap()
    }

    fn is_v2(&self) -> bool {
        self.protocol == TransactionProtocol::V2
    }

    /// Writes `values` as one batch. With transaction protocol V1, first sends AddPartitionsToTxn.
    pub async fn send(&mut self, topic: &str, partition: i32, values: &[&str]) -> ErrorCode {
        if !self.is_v2() {
            let added = self.add_partition(topic, partition).await;
            if added.is_error() {
                return added;
            }
        }
        self.produce(topic, partition, values).await
    }

    /// Sends AddPartitionsToTxn.
    pub async fn add_partition(&self, topic: &str, partition: i32) -> ErrorCode {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.clone(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: topic.into(), partitions: vec![partition] }],
            ..Default::default()
        };
        let connection = self.connection().await;
        retry_while_concurrent(async || {
            let response = connection.send_version(&request, 3).await.unwrap();
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await
    }

    /// Sends Produce without adding the partition first.
    pub async fn produce(&mut self, topic: &str, partition: i32, values: &[&str]) -> ErrorCode {
        let sequence = self.sequences.entry((topic.to_string(), partition)).or_insert(0);
        let mut builder = BatchBuilder::new(0).producer(self.producer_id, self.epoch, *sequence).transactional();
        for value in values {
            builder.append(1, None, Some(value.as_bytes()), &[]);
        }
        let records = Some(Records::from(bytes::Bytes::from(builder.build())));
        let next = *sequence + values.len() as i32;
        let request = ProduceRequest {
            transactional_id: Some(self.id.clone()),
            acks: -1,
            timeout_ms: 10_000,
            topic_data: vec![TopicProduceData {
                name: topic.into(),
                partition_data: vec![PartitionProduceData { index: partition, records }],
                ..Default::default()
            }],
        };
        let version = if self.is_v2() { 12 } else { 11 };
        let connection = self.connection().await;
        let code = retry_while_concurrent(async || {
            connection.send_version(&request, version).await.unwrap().responses[0].partition_responses[0].error_code
        })
        .await;
        if !code.is_error() {
            self.sequences.insert((topic.to_string(), partition), next);
        }
        code
    }

    /// Sends EndTxn.
    pub async fn end(&mut self, committed: bool) -> ErrorCode {
        let request = self.end_request(committed);
        let version = self.end_version();
        let connection = self.connection().await;
        let mut response = connection.send_version(&request, version).await.unwrap();
        let started = Instant::now();
        while response.error_code == ErrorCode::CONCURRENT_TRANSACTIONS && started.elapsed() < DEADLINE {
            response = connection.send_version(&request, version).await.unwrap();
        }
        if !response.error_code.is_error() && self.is_v2() {
            (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
            self.sequences.clear();
        }
        response.error_code
    }

    /// Builds the EndTxn request.
    pub fn end_request(&self, committed: bool) -> EndTxnRequest {
        EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            committed,
        }
    }

    pub fn end_version(&self) -> i16 {
        if self.is_v2() { 5 } else { 4 }
    }

    /// Like `KafkaProducer.sendOffsetsToTransaction`, for a group without members.
    pub async fn send_offset(&self, group: &str, topic: &str, partition: i32, offset: i64) -> ErrorCode {
        let connection = self.connection().await;
        if !self.is_v2() {
            let add = AddOffsetsToTxnRequest {
                transactional_id: self.id.clone(),
                producer_id: self.producer_id,
                producer_epoch: self.epoch,
                group_id: group.into(),
            };
            let added =
                retry_while_concurrent(async || connection.send_version(&add, 3).await.unwrap().error_code).await;
            if added.is_error() {
                return added;
            }
        }
        let commit = TxnOffsetCommitRequest {
            transactional_id: self.id.clone(),
            group_id: group.into(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: topic.into(),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    partition_index: partition,
                    committed_offset: offset,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let version = if self.is_v2() { 5 } else { 4 };
        retry_while_concurrent(async || {
            connection.send_version(&commit, version).await.unwrap().topics[0].partitions[0].error_code
        })
        .await
    }
}

/// Retries a request while the previous transaction is completing.
async fn retry_while_concurrent(mut send: impl AsyncFnMut() -> ErrorCode) -> ErrorCode {
    let started = Instant::now();
    loop {
        match send().await {
            // Before Produce v12, NOT_ENOUGH_REPLICAS is returned instead of CONCURRENT_TRANSACTIONS.
            ErrorCode::CONCURRENT_TRANSACTIONS | ErrorCode::NOT_ENOUGH_REPLICAS if started.elapsed() < DEADLINE => {}
            code => return code,
        }
    }
}

/// Reads all values of a partition that are visible at the isolation level.
pub async fn read_visible_values(cluster: &Cluster, topic: &str, partition: i32, isolation: Isolation) -> Vec<String> {
    let mut consumer = Consumer::new(cluster).isolation(isolation);
    let topic_partition = TopicPartition { topic: topic.into(), partition };
    consumer.assign(&[topic_partition], StartOffset::Earliest).await.unwrap();
    let mut values = Vec::new();
    while !consumer.is_caught_up() {
        if let Some(record) = consumer.next(Duration::from_millis(50)).await.unwrap() {
            values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        }
    }
    values
}

/// Waits until a `read_committed` consumer sees exactly `expected`.
pub async fn await_committed_values(cluster: &Cluster, topic: &str, partition: i32, expected: &[&str]) {
    let started = Instant::now();
    loop {
        let found = read_visible_values(cluster, topic, partition, Isolation::ReadCommitted).await;
        if found == expected {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "{found:?} instead of {expected:?}");
    }
}

/// Fetches a group's committed offset with `require_stable`.
pub async fn stable_offset(cluster: &Cluster, group: &str, topic: &str) -> Result<i64, ErrorCode> {
    let topics =
        vec![OffsetFetchRequestTopics { name: topic.into(), partition_indexes: vec![0], ..Default::default() }];
    let groups = vec![OffsetFetchRequestGroup { group_id: group.into(), topics: Some(topics), ..Default::default() }];
    let request = OffsetFetchRequest { groups, require_stable: true, ..Default::default() };
    let response = cluster.any().await.unwrap().send_version(&request, 8).await.unwrap();
    assert_eq!(response.groups[0].error_code, ErrorCode::NONE);
    let found = &response.groups[0].topics[0].partitions[0];
    if found.error_code.is_error() { Err(found.error_code) } else { Ok(found.committed_offset) }
}
