//! Clients that run while the broker is killed: producers, a group member and a DeleteRecords caller.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use client::{Acks, ClientError, Cluster, GroupConfig, GroupConsumer, OutgoingRecord, Producer, StartOffset};
use protocol::messages::DeleteRecordsRequest;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::records::{BatchBuilder, Codec};
use test_support::topics::now_ms;

use crate::ledger::{Ledger, RetryMode};
use crate::record_value::value;

/// The topic under load, and its partitions.
pub(crate) const LOAD_TOPIC: &str = "load";
pub(crate) const PARTITIONS: i32 = 3;
pub(crate) const GROUP: &str = "readers";
const RECORDS_MAX: u32 = 6;
const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// State shared by the clients.
#[derive(Clone)]
pub(crate) struct ClientContext {
    pub(crate) cluster: Cluster,
    pub(crate) ledger: Arc<Mutex<Ledger>>,
    /// Once set, the clients start no new requests.
    pub(crate) stop: Arc<AtomicBool>,
}

impl ClientContext {
    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    fn with_ledger<T>(&self, action: impl FnOnce(&mut Ledger) -> T) -> T {
        action(&mut self.ledger.lock().unwrap())
    }
}

/// Produces batches continuously.
pub(crate) struct Writer {
    id: u32,
    retry_mode: RetryMode,
    codec: Codec,
    producer: Producer,
    random: fastrand::Rng,
}

impl Writer {
    pub(crate) async fn new(id: u32, retry_mode: RetryMode, cluster: &Cluster, mut random: fastrand::Rng) -> Writer {
        let codec = random_codec(&mut random);
        let producer = match retry_mode {
            RetryMode::Idempotent => Producer::idempotent(cluster, codec).await.unwrap(),
            // The page cache survives a process crash, so acks=1 writes must survive here too.
            RetryMode::Retrying if random.bool() => Producer::new(cluster, Acks::Leader, codec),
            RetryMode::Retrying | RetryMode::NoRetry => Producer::new(cluster, Acks::All, codec),
        };
        Writer { id, retry_mode, codec, producer, random }
    }

    /// Produces until stopped. A retrying producer retries until it gets a response.
    pub(crate) async fn run(mut self, context: ClientContext) -> Writer {
        while !context.is_stopped() {
            let partition = self.random.i32(0..PARTITIONS);
            let count = self.random.u32(1..=RECORDS_MAX);
            let id = context.with_ledger(|ledger| ledger.record_send(partition, self.id, count, self.retry_mode));
            let values = (0..count).map(|index| value(id, count, index));
            let written = match self.retry_mode {
                RetryMode::NoRetry => self.producer.send_batch(LOAD_TOPIC, partition, batch(self.codec, values)).await,
                _ => {
                    let record = |value: Vec<u8>| OutgoingRecord {
                        value: Some(value.into()),
                        timestamp_ms: now_ms(),
                        ..Default::default()
                    };
                    let records: Vec<OutgoingRecord> = values.map(record).collect();
                    self.producer.send(LOAD_TOPIC, partition, &records).await
                }
            };
            match written {
                Ok(written) => context.with_ledger(|ledger| ledger.acknowledged(partition, id, written.base_offset)),
                Err(error) if self.retry_mode == RetryMode::NoRetry && is_connection_error(&error) => backoff().await,
                Err(error) => panic!("writer {} ({:?}): {id:?} was rejected: {error}", self.id, self.retry_mode),
            }
        }
        self
    }
}

pub(crate) fn random_codec(random: &mut fastrand::Rng) -> Codec {
    CODECS[random.usize(..CODECS.len())]
}

fn batch(codec: Codec, values: impl Iterator<Item = Vec<u8>>) -> Bytes {
    let mut builder = BatchBuilder::new(0).codec(codec, None);
    for value in values {
        builder.append(now_ms(), None, Some(&value), &[]);
    }
    builder.build().freeze()
}

/// Whether the error only means that no response arrived.
pub(crate) fn is_connection_error(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Io { .. }
            | ClientError::Advertised { .. }
            | ClientError::NoAnswer { .. }
            | ClientError::NoBroker { .. }
    )
}

/// Backoff before retrying while the broker is down.
pub(crate) async fn backoff() {
    tokio::time::sleep(Duration::from_millis(5)).await;
}

/// A group member that commits what it consumes and keeps running across broker crashes.
pub(crate) struct Member {
    consumer: GroupConsumer,
    /// The offsets to commit: the positions after the records received in this generation.
    positions: BTreeMap<i32, i64>,
    generation: i32,
}

impl Member {
    pub(crate) fn new(cluster: &Cluster) -> Member {
        let config = GroupConfig {
            start: StartOffset::Earliest,
            commit_interval: None,
            session_timeout: Duration::from_secs(2),
            rebalance_timeout: Duration::from_secs(2),
            heartbeat_interval: Duration::from_millis(100),
            ..GroupConfig::new(GROUP, &[LOAD_TOPIC])
        };
        Member { consumer: GroupConsumer::new(cluster, config), positions: BTreeMap::new(), generation: -1 }
    }

    pub(crate) async fn run(mut self, context: ClientContext, mut random: fastrand::Rng) -> Member {
        while !context.is_stopped() {
            for _ in 0..random.u32(1..40) {
                let found = self.consumer.next(Duration::from_millis(20)).await;
                self.track_generation();
                match found {
                    Ok(Some(record)) => drop(self.positions.insert(record.partition, record.offset + 1)),
                    Ok(None) => break,
                    Err(error) => panic!("the member cannot read: {error}"),
                }
                if context.is_stopped() {
                    return self;
                }
            }
            context.with_ledger(|ledger| ledger.record_commit_attempt(&self.positions));
            match self.consumer.commit().await {
                Ok(()) => context.with_ledger(|ledger| ledger.record_commit(&self.positions)),
                // The member's session may have expired while the broker was down.
                Err(error) if error.code().is_some() => {}
                Err(error) => panic!("the member cannot commit: {error}"),
            }
        }
        self
    }
}

impl Member {
    /// Discards the tracked positions when the group generation changes. The member then resumes from the committed
    /// offsets and must not commit positions from the earlier generation.
    fn track_generation(&mut self) {
        let generation = self.consumer.generation_id();
        if generation != self.generation {
            self.positions.clear();
            self.generation = generation;
        }
    }
}

/// Sends DeleteRecords requests at random intervals.
pub(crate) async fn delete_records(context: ClientContext, mut random: fastrand::Rng) {
    while !context.is_stopped() {
        tokio::time::sleep(Duration::from_millis(random.u64(10..60))).await;
        let partition_index = random.i32(0..PARTITIONS);
        let offset = context.with_ledger(|ledger| ledger.pick_delete_offset(partition_index, &mut random));
        let partition = DeleteRecordsPartition { partition_index, offset };
        let topic = DeleteRecordsTopic { name: LOAD_TOPIC.into(), partitions: vec![partition] };
        let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000 };
        let response = match context.cluster.any().await {
            Ok(connection) => connection.send(&request).await,
            Err(error) => Err(error),
        };
        match response {
            Ok(response) => {
                let code = response.topics[0].partitions[0].error_code;
                assert!(!code.is_error(), "records up to {offset} of {partition_index} cannot be deleted: {code}");
                context.with_ledger(|ledger| ledger.record_deletion(partition_index, offset));
            }
            Err(error) => assert!(is_connection_error(&error), "{error}"),
        }
    }
}
