//! Fills a broker with every kind of state that it stores, to create a sample data directory for compatibility tests.

use std::time::Duration;

use bytes::Bytes;
use client::{Acks, Cluster, OutgoingRecord, ProduceAck, Producer, TopicPartition, TransactionalProducer};
use protocol::messages::CreateTopicsRequest;
use protocol::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::legacy::{DownConversion, MessageFormat, down_convert};
use protocol::records::{Batch, BatchBuilder, Codec, Header, TimestampType};
use protocol::wire::Records;
use test_support::broker_process::BrokerProcess;
use test_support::supervisor::Supervisor;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol};

use super::coordinator_state::await_transaction_markers;
use super::state_listing::{leader_connection, record_line};
use super::{IDEMPOTENT_TOPIC, OPEN_TRANSACTION_ID, TRANSACTIONAL_TOPIC, settings};

/// Base timestamp of the records: 2100-01-01. The broker's clock is set 75 years ahead while the sample data directory
/// is written (see `sample.rs`).
const BASE_TIMESTAMP_MS: i64 = 4_102_444_800_000;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;
/// The number of idempotent batches to write. It exceeds the five batches that the broker remembers per producer.
const IDEMPOTENT_BATCHES: i64 = 7;
const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// The acknowledged records, one line of text each, for comparison with what a consumer reads back.
#[derive(Default)]
pub(super) struct AcknowledgedRecords(pub(super) Vec<String>);

impl AcknowledgedRecords {
    fn add_acknowledged(&mut self, topic: &str, partition: i32, written: ProduceAck, records: &[OutgoingRecord]) {
        let timestamp_type = match written.log_append_time_ms {
            -1 => TimestampType::CreateTime,
            _ => TimestampType::LogAppendTime,
        };
        let mut builder = BatchBuilder::new(written.base_offset);
        if timestamp_type == TimestampType::LogAppendTime {
            builder = builder.log_append_time(written.log_append_time_ms);
        }
        let batch = batch(builder, records);
        let topic_partition = TopicPartition::new(topic, partition);
        let set = Batch::parse(&batch).unwrap().records(usize::MAX).unwrap();
        self.0.extend(set.iter().map(|record| record_line(&topic_partition, timestamp_type, &record.unwrap())));
    }
}

fn batch(mut builder: BatchBuilder, records: &[OutgoingRecord]) -> Bytes {
    for OutgoingRecord { key, value, headers, timestamp_ms } in records {
        let header = |(key, value): &'_ (String, Option<Bytes>)| (key.clone().into_bytes(), value.clone());
        let headers: Vec<_> = headers.iter().map(header).collect();
        let headers: Vec<_> =
            headers.iter().map(|(key, value)| Header { key: key.as_slice(), value: value.as_deref() }).collect();
        builder.append(*timestamp_ms, key.as_deref(), value.as_deref(), &headers);
    }
    builder.build().freeze()
}

fn record(key: Option<&str>, value: Option<String>, after_ms: i64) -> OutgoingRecord {
    OutgoingRecord {
        key: key.map(|key| Bytes::from(key.to_owned())),
        value: value.map(Bytes::from),
        headers: Vec::new(),
        timestamp_ms: BASE_TIMESTAMP_MS + after_ms,
    }
}

/// Fills an empty broker and returns the records that consumers must find.
pub(super) async fn fill(broker: &BrokerProcess, cluster: &Cluster) -> AcknowledgedRecords {
    let mut acknowledged = AcknowledgedRecords::default();
    write_all_formats(cluster, &mut acknowledged).await;
    write_segments(cluster, &mut acknowledged).await;
    write_compacted(broker, cluster, &mut acknowledged).await;
    write_idempotent(cluster, &mut acknowledged).await;
    grow_and_delete_topics(cluster).await;
    settings::fill(cluster).await;
    super::groups::fill(cluster).await;
    write_transactions(cluster, &mut acknowledged).await;
    acknowledged
}

/// Like `fill` for a cluster, omitting cases that concern only a single replica's files.
pub(super) async fn fill_cluster(nodes: &mut Supervisor) -> AcknowledgedRecords {
    let mut acknowledged = AcknowledgedRecords::default();
    write_segments(&nodes.client().await, &mut acknowledged).await;
    // Restart each node, so that every follower checkpoints its log start offset; a running follower does so only after
    // a delay. Otherwise the log start offset in the sample taken after a kill would depend on which replica leads.
    for id in 1..=3 {
        nodes.node(id).stop();
        nodes.node(id).start();
        nodes.wait_until_healthy().await;
    }
    let cluster = &nodes.client().await;
    write_idempotent(cluster, &mut acknowledged).await;
    grow_and_delete_topics(cluster).await;
    settings::fill(cluster).await;
    super::groups::fill(cluster).await;
    write_ended_transactions(cluster, &mut acknowledged).await;
    let mut open =
        TransactionalProducer::new(cluster, Codec::None, OPEN_TRANSACTION_ID, Duration::from_secs(900)).await.unwrap();
    let records = [OPEN_TRANSACTION_ID, "more"].map(|value| record(None, Some(value.into()), 0));
    acknowledged.add_acknowledged(
        TRANSACTIONAL_TOPIC,
        0,
        open.send(TRANSACTIONAL_TOPIC, 0, &records).await.unwrap(),
        &records,
    );
    write_after_open_transaction(cluster, &mut acknowledged).await;
    acknowledged
}

async fn create_topic(cluster: &Cluster, name: &str, partitions: i32, configs: &[(&str, &str)]) {
    let configs = configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig { name: (*name).to_owned(), value: Some((*value).to_owned()) });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: -1,
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(!response.topics[0].error_code.is_error(), "{response:?}");
}

/// Writes every codec, in record batches and legacy message sets, and records with and without optional fields.
async fn write_all_formats(cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    create_topic(cluster, "formats", 1, &[]).await;
    create_topic(cluster, "stamped", 1, &[("message.timestamp.type", "LogAppendTime")]).await;
    for (i, codec) in (0..).zip(CODECS) {
        let full = OutgoingRecord {
            headers: vec![("trace".into(), Some(Bytes::from_static(b"\x00\xff"))), ("empty".into(), None)],
            ..record(Some("key"), Some(format!("{codec:?}")), i)
        };
        let records = [full, record(None, Some("x".repeat(500)), i + 1), record(Some(""), None, i)];
        for topic in ["formats", "stamped"] {
            let written = Producer::new(cluster, Acks::All, codec).send(topic, 0, &records).await.unwrap();
            acknowledged.add_acknowledged(topic, 0, written, &records);
        }
    }
    for (format, version) in [(MessageFormat::V0, 1), (MessageFormat::V1, 2)] {
        for codec in &CODECS[..4] {
            write_legacy_format(cluster, acknowledged, format, version, *codec).await;
        }
    }
}

async fn write_legacy_format(
    cluster: &Cluster,
    acknowledged: &mut AcknowledgedRecords,
    format: MessageFormat,
    version: i16,
    codec: Codec,
) {
    let mut records = [record(Some("old"), Some(format!("{format:?} {codec:?}")), 7), record(None, None, 8)];
    let modern = batch(BatchBuilder::new(0).codec(codec, None), &records);
    let conversion = DownConversion {
        format,
        first_offset: 0,
        max_bytes: usize::MAX,
        at_least_one: true,
        max_uncompressed_bytes: usize::MAX,
    };
    let mut set = Vec::new();
    down_convert(&modern, &conversion, &mut set).unwrap();
    let data = PartitionProduceData { index: 0, records: Some(Records::from(Bytes::from(set))) };
    let topic = TopicProduceData { name: "formats".into(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() };
    let response = cluster.any().await.unwrap().send_version(&request, version).await.unwrap();
    let response = &response.responses[0].partition_responses[0];
    assert!(!response.error_code.is_error(), "{response:?}");
    if format == MessageFormat::V0 {
        records.iter_mut().for_each(|record| record.timestamp_ms = -1);
    }
    acknowledged.add_acknowledged(
        "formats",
        0,
        ProduceAck { base_offset: response.base_offset, log_append_time_ms: -1 },
        &records,
    );
}

/// Writes many densely indexed segments and deletes the first records.
async fn write_segments(cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    let (day, first) = (DAY_MS.to_string(), 7);
    create_topic(cluster, "segments", 1, &[("segment.ms", &day), ("index.interval.bytes", "0")]).await;
    let mut producer = Producer::new(cluster, Acks::All, Codec::None);
    for i in 0..15 {
        // Timestamps advance by half a day per batch and `segment.ms` is one day, which gives three batches per
        // segment.
        let records = [record(None, Some(format!("{i}")), i * DAY_MS / 2), record(None, None, i * DAY_MS / 2)];
        let written = producer.send("segments", 0, &records).await.unwrap();
        if written.base_offset >= first - 1 {
            acknowledged.add_acknowledged("segments", 0, written, &records);
        }
    }
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: first }];
    let topics = vec![DeleteRecordsTopic { name: "segments".into(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 10_000 };
    let response = leader_connection(cluster, &TopicPartition::new("segments", 0)).await.send(&request).await.unwrap();
    assert!(!response.topics[0].partitions[0].error_code.is_error(), "{response:?}");
}

/// Overwrites keys repeatedly and deletes some. All but the tail of the log gets compacted.
async fn write_compacted(broker: &BrokerProcess, cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    let day = DAY_MS.to_string();
    let ratio = "min.cleanable.dirty.ratio";
    create_topic(cluster, "compacted", 1, &[("cleanup.policy", "compact"), ("segment.ms", &day), (ratio, "1.0")]).await;
    let mut producer = Producer::new(cluster, Acks::All, Codec::Lz4);
    for i in 0..12 {
        let value = |key: &str| (key != "gone" || i < 6).then(|| format!("{key} {i}"));
        let key = ["a", "b", "gone"][i as usize % 3];
        let records = [record(Some("always"), value("always"), i * DAY_MS), record(Some(key), value(key), i * DAY_MS)];
        let written = producer.send("compacted", 0, &records).await.unwrap();
        // Expect only the latest value of each key.
        match i {
            11 => acknowledged.add_acknowledged("compacted", 0, written, &records),
            9 | 10 => {
                let written = ProduceAck { base_offset: written.base_offset + 1, ..written };
                acknowledged.add_acknowledged("compacted", 0, written, &records[1..]);
            }
            _ => {}
        }
    }
    settings::set(cluster, settings::TOPIC_RESOURCE, "compacted", &[(ratio, "0.01")]).await;
    broker.await_line(&["INFO", "compacted", "partition=compacted-0"]);
}

/// Writes batches with an idempotent producer.
async fn write_idempotent(cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    create_topic(cluster, IDEMPOTENT_TOPIC, 1, &[]).await;
    let mut producer = Producer::idempotent(cluster, Codec::None).await.unwrap();
    for i in 0..IDEMPOTENT_BATCHES {
        let records = [record(None, Some(format!("{i}")), i), record(None, Some(format!("{i} too")), i)];
        let written = producer.send(IDEMPOTENT_TOPIC, 0, &records).await.unwrap();
        acknowledged.add_acknowledged(IDEMPOTENT_TOPIC, 0, written, &records);
    }
}

async fn grow_and_delete_topics(cluster: &Cluster) {
    let connection = cluster.any().await.unwrap();
    for name in ["grown", "deleted"] {
        create_topic(cluster, name, 2, &[]).await;
        let mut producer = Producer::new(cluster, Acks::All, Codec::None);
        producer.send(name, 1, &[record(None, Some(name.into()), 0)]).await.unwrap();
    }
    let topics = vec![CreatePartitionsTopic { name: "grown".into(), count: 3, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms: 10_000, validate_only: false };
    assert!(!connection.send(&request).await.unwrap().results[0].error_code.is_error());
    let topics = vec![DeleteTopicState { name: Some("deleted".into()), ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() };
    let response = connection.send_version(&request, 6).await.unwrap();
    assert!(!response.responses[0].error_code.is_error(), "{response:?}");
}

/// Writes committed and aborted transactions.
async fn write_ended_transactions(cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    create_topic(cluster, TRANSACTIONAL_TOPIC, 2, &[]).await;
    for id in ["first", "second"] {
        let minute = Duration::from_secs(60);
        let mut producer = TransactionalProducer::new(cluster, Codec::Snappy, id, minute).await.unwrap();
        for committed in [true, false] {
            for partition in [0, 1] {
                let records = [record(None, Some(format!("{id} {committed}")), 0)];
                let written = producer.send(TRANSACTIONAL_TOPIC, partition, &records).await.unwrap();
                acknowledged.add_acknowledged(TRANSACTIONAL_TOPIC, partition, written, &records);
            }
            producer.end(committed).await.unwrap();
        }
    }
}

/// Writes completed transactions in both protocol versions, and leaves one open.
async fn write_transactions(cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    write_ended_transactions(cluster, acknowledged).await;
    for (id, txn_protocol) in [("old", TransactionProtocol::V1), (OPEN_TRANSACTION_ID, TransactionProtocol::V2)] {
        // Use the maximum transaction timeout (15 minutes), so that the open transaction does not time out while the
        // sample data directory is being written.
        let mut producer = RawTransactionalProducer::init(cluster, id, txn_protocol, 900_000).await;
        for partition in [0, 1] {
            assert!(!producer.send(TRANSACTIONAL_TOPIC, partition, &[id, "more"]).await.is_error());
        }
        assert!(!producer.send_offset("in transactions", TRANSACTIONAL_TOPIC, 0, 3).await.is_error());
        if id != OPEN_TRANSACTION_ID {
            assert!(!producer.end(true).await.is_error());
        }
    }
    write_after_open_transaction(cluster, acknowledged).await;
}

async fn write_after_open_transaction(cluster: &Cluster, acknowledged: &mut AcknowledgedRecords) {
    let records = [record(None, Some("behind what is open".into()), 0)];
    let written = Producer::new(cluster, Acks::All, Codec::None).send(TRANSACTIONAL_TOPIC, 0, &records).await.unwrap();
    acknowledged.add_acknowledged(TRANSACTIONAL_TOPIC, 0, written, &records);
    await_transaction_markers(cluster).await;
}
