//! Lists all of a broker's stored state as clients see it, one line per item.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Cluster, Connection, Consumer, Isolation, StartOffset, TopicMetadata, TopicPartition};
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::messages::offset_for_leader_epoch::*;
use protocol::records::{Batch, Record, TimestampType, batches};

use super::coordinator_state;

/// The last Fetch version that uses topic names.
const FETCH_VERSION: i16 = 12;
const FETCH_BYTES: i32 = 8 << 20;
/// The ListOffsets timestamp for the log start offset.
const EARLIEST: i64 = -2;
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Longer values are listed by length and checksum.
const TEXT_BYTES_MAX: usize = 80;

/// Returns all lines, sorted so that the order is deterministic.
pub(super) async fn list_state(cluster: &Cluster) -> Vec<String> {
    let mut lines = coordinator_state::lines(cluster).await;
    for topic in cluster.topics(None).await.unwrap() {
        lines.extend(topic_lines(cluster, &topic.unwrap()).await);
    }
    lines.sort();
    lines.dedup();
    lines
}

pub(super) async fn topic_lines(cluster: &Cluster, topic: &TopicMetadata) -> Vec<String> {
    let mut lines = vec![format!("topic {} id={} partitions={}", topic.name, topic.id, topic.partition_count())];
    // Skip the records of internal topics: their content is already listed through the coordinators' APIs.
    for partition in topic.partitions.iter().filter(|_| !topic.is_internal) {
        partition_lines(cluster, topic, partition.index, &mut lines).await;
    }
    lines
}

async fn partition_lines(cluster: &Cluster, topic: &TopicMetadata, index: i32, lines: &mut Vec<String>) {
    let topic_partition = TopicPartition::new(Arc::clone(&topic.name), index);
    let connection = leader_connection(cluster, &topic_partition).await;
    let start = offset_for_timestamp(&connection, &topic_partition, EARLIEST).await;
    let PartitionData { high_watermark: end, last_stable_offset: stable, .. } =
        fetch(&connection, &topic_partition, start).await;
    lines.push(format!("partition {topic_partition} start={start} end={end} stable={stable}"));
    for batch in read_batches(&connection, &topic_partition, start).await {
        let batch = Batch::parse(&batch).unwrap();
        lines.push(batch_line(&topic_partition, &batch));
        for record in batch.records(BATCH_BYTES_MAX).unwrap().iter().filter(|_| !batch.is_control()) {
            lines.push(record_line(&topic_partition, batch.timestamp_type(), &record.unwrap()));
        }
        let (epoch, time) = (batch.partition_leader_epoch(), batch.max_timestamp());
        lines.push(format!(
            "epoch {topic_partition} {epoch} ends={}",
            epoch_end_offset(&connection, &topic_partition, epoch).await
        ));
        lines.push(format!(
            "time {topic_partition} {time} is={}",
            offset_for_timestamp(&connection, &topic_partition, time).await
        ));
    }
    lines.push(format!("committed {topic_partition}{}", read_committed_offsets(cluster, &topic_partition).await));
}

/// A connection to the leader of a partition.
pub(super) async fn leader_connection(cluster: &Cluster, topic_partition: &TopicPartition) -> Arc<Connection> {
    let leader_id = cluster.topic(&topic_partition.topic).await.unwrap().leader(topic_partition.partition).unwrap();
    cluster.broker(leader_id).await.unwrap()
}

/// The batches of a partition as they are stored.
pub(super) async fn read_batches(connection: &Connection, topic_partition: &TopicPartition, start: i64) -> Vec<Bytes> {
    let (mut found, mut next) = (Vec::new(), start);
    loop {
        let data = fetch(connection, topic_partition, next).await;
        let bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
        for batch in batches(&bytes) {
            let batch = batch.unwrap();
            assert!(batch.is_crc_valid(), "{topic_partition} at {}", batch.base_offset());
            next = batch.next_offset();
            found.push(bytes.slice_ref(batch.as_bytes()));
        }
        if next >= data.high_watermark {
            return found;
        }
    }
}

async fn fetch(connection: &Connection, topic_partition: &TopicPartition, fetch_offset: i64) -> PartitionData {
    let partition = FetchPartition {
        partition: topic_partition.partition,
        fetch_offset,
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let topic =
        FetchTopic { topic: Arc::clone(&topic_partition.topic), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest { max_bytes: FETCH_BYTES, topics: vec![topic], ..Default::default() };
    let mut response = connection.send_version(&request, FETCH_VERSION).await.unwrap();
    response.responses.remove(0).partitions.remove(0)
}

fn batch_line(topic_partition: &TopicPartition, batch: &Batch<'_>) -> String {
    let (first, last, epoch) = (batch.base_offset(), batch.last_offset(), batch.partition_leader_epoch());
    let (producer, producer_epoch, sequence) = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
    let (attributes, crc, size) = (batch.attributes(), batch.crc(), batch.size_bytes());
    format!(
        "batch {topic_partition}@{first:04} last={last} epoch={epoch} attributes={attributes:#x} \
         producer={producer}/{producer_epoch}/{sequence} bytes={size} crc={crc:08x}"
    )
}

/// Formats a record as a consumer sees it.
pub(super) fn record_line(
    topic_partition: &TopicPartition,
    timestamp_type: TimestampType,
    record: &Record<'_>,
) -> String {
    let timestamp_type = if timestamp_type == TimestampType::LogAppendTime { " of the broker" } else { "" };
    let (offset, time) = (record.offset, record.timestamp);
    let mut line = format!(
        "record {topic_partition}@{offset:04} time={time}{timestamp_type} {}={}",
        format_bytes(record.key),
        format_bytes(record.value)
    );
    for header in record.headers.iter() {
        // Writing to a string cannot fail.
        let _ = write!(line, " {}:{}", format_bytes(Some(header.key)), format_bytes(header.value));
    }
    line
}

pub(super) fn format_bytes(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "null".to_owned(),
        Some(bytes) if bytes.len() > TEXT_BYTES_MAX => {
            format!("({} bytes, crc32c {:08x})", bytes.len(), crc32c::crc32c(bytes))
        }
        Some(bytes) => format!("\"{}\"", bytes.escape_ascii()),
    }
}

async fn epoch_end_offset(connection: &Connection, topic_partition: &TopicPartition, leader_epoch: i32) -> i64 {
    let partition =
        OffsetForLeaderPartition { partition: topic_partition.partition, leader_epoch, ..Default::default() };
    let topic = OffsetForLeaderTopic { topic: topic_partition.topic.to_string(), partitions: vec![partition] };
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![topic] };
    connection.send(&request).await.unwrap().topics[0].partitions[0].end_offset
}

async fn offset_for_timestamp(connection: &Connection, topic_partition: &TopicPartition, timestamp: i64) -> i64 {
    let partition =
        ListOffsetsPartition { partition_index: topic_partition.partition, timestamp, ..Default::default() };
    let topic = ListOffsetsTopic { name: topic_partition.topic.to_string(), partitions: vec![partition] };
    let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
    connection.send(&request).await.unwrap().topics[0].partitions[0].offset
}

/// The offsets that a `read_committed` consumer sees.
async fn read_committed_offsets(cluster: &Cluster, topic_partition: &TopicPartition) -> String {
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    consumer.assign(std::slice::from_ref(topic_partition), StartOffset::Earliest).await.unwrap();
    let mut offsets = String::new();
    while !consumer.is_caught_up() {
        if let Some(record) = consumer.next(Duration::from_millis(1)).await.unwrap() {
            let _ = write!(offsets, " {}", record.offset);
        }
    }
    offsets
}
