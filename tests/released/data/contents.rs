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

use super::coordinated;

/// The last Fetch version that uses topic names.
const FETCH_VERSION: i16 = 12;
const FETCH_BYTES: i32 = 8 << 20;
/// The ListOffsets timestamp for the log start offset.
const EARLIEST: i64 = -2;
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Longer values are listed by length and checksum.
const TEXT_BYTES_MAX: usize = 80;

/// Returns all lines, sorted so that the order is deterministic.
pub(super) async fn everything(cluster: &Cluster) -> Vec<String> {
    let mut lines = coordinated::lines(cluster).await;
    for topic in cluster.topics(None).await.unwrap() {
        let topic = topic.unwrap();
        lines.push(format!("topic {} id={} partitions={}", topic.name, topic.id, topic.partition_count()));
        // Internal topics are listed through their coordinators.
        for partition in topic.partitions.iter().filter(|_| !topic.is_internal) {
            partition_lines(cluster, &topic, partition.index, &mut lines).await;
        }
    }
    lines.sort();
    lines.dedup();
    lines
}

async fn partition_lines(cluster: &Cluster, topic: &TopicMetadata, index: i32, lines: &mut Vec<String>) {
    let place = TopicPartition::new(Arc::clone(&topic.name), index);
    let connection = leader(cluster, &place).await;
    let start = offset_at(&connection, &place, EARLIEST).await;
    let PartitionData { high_watermark: end, last_stable_offset: stable, .. } = fetch(&connection, &place, start).await;
    lines.push(format!("partition {place} start={start} end={end} stable={stable}"));
    for batch in read(&connection, &place, start).await {
        let batch = Batch::parse(&batch).unwrap();
        lines.push(batch_line(&place, &batch));
        for record in batch.records(BATCH_BYTES_MAX).unwrap().iter().filter(|_| !batch.is_control()) {
            lines.push(record_line(&place, batch.timestamp_type(), &record.unwrap()));
        }
        let (epoch, time) = (batch.partition_leader_epoch(), batch.max_timestamp());
        lines.push(format!("epoch {place} {epoch} ends={}", end_of_epoch(&connection, &place, epoch).await));
        lines.push(format!("time {place} {time} is={}", offset_at(&connection, &place, time).await));
    }
    lines.push(format!("committed {place}{}", committed(cluster, &place).await));
}

/// A connection to the leader of a partition.
pub(super) async fn leader(cluster: &Cluster, place: &TopicPartition) -> Arc<Connection> {
    let leader = cluster.topic(&place.topic).await.unwrap().leader(place.partition).unwrap();
    cluster.broker(leader).await.unwrap()
}

/// The batches of a partition as they are stored.
pub(super) async fn read(connection: &Connection, place: &TopicPartition, start: i64) -> Vec<Bytes> {
    let (mut found, mut next) = (Vec::new(), start);
    loop {
        let data = fetch(connection, place, next).await;
        let bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
        for batch in batches(&bytes) {
            let batch = batch.unwrap();
            assert!(batch.is_crc_valid(), "{place} at {}", batch.base_offset());
            next = batch.next_offset();
            found.push(bytes.slice_ref(batch.as_bytes()));
        }
        if next >= data.high_watermark {
            return found;
        }
    }
}

async fn fetch(connection: &Connection, place: &TopicPartition, fetch_offset: i64) -> PartitionData {
    let partition = FetchPartition {
        partition: place.partition,
        fetch_offset,
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let topic = FetchTopic { topic: Arc::clone(&place.topic), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest { max_bytes: FETCH_BYTES, topics: vec![topic], ..Default::default() };
    let mut answer = connection.send_version(&request, FETCH_VERSION).await.unwrap();
    answer.responses.remove(0).partitions.remove(0)
}

fn batch_line(place: &TopicPartition, batch: &Batch<'_>) -> String {
    let (first, last, epoch) = (batch.base_offset(), batch.last_offset(), batch.partition_leader_epoch());
    let (producer, producer_epoch, sequence) = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
    let (attributes, crc, size) = (batch.attributes(), batch.crc(), batch.size_bytes());
    format!(
        "batch {place}@{first:04} last={last} epoch={epoch} attributes={attributes:#x} \
         producer={producer}/{producer_epoch}/{sequence} bytes={size} crc={crc:08x}"
    )
}

/// Formats a record as a consumer sees it.
pub(super) fn record_line(place: &TopicPartition, clock: TimestampType, record: &Record<'_>) -> String {
    let clock = if clock == TimestampType::LogAppendTime { " of the broker" } else { "" };
    let (offset, time) = (record.offset, record.timestamp);
    let mut line = format!("record {place}@{offset:04} time={time}{clock} {}={}", text(record.key), text(record.value));
    for header in record.headers.iter() {
        // Writing to a string cannot fail.
        let _ = write!(line, " {}:{}", text(Some(header.key)), text(header.value));
    }
    line
}

pub(super) fn text(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "null".to_owned(),
        Some(bytes) if bytes.len() > TEXT_BYTES_MAX => {
            format!("({} bytes, crc32c {:08x})", bytes.len(), crc32c::crc32c(bytes))
        }
        Some(bytes) => format!("\"{}\"", bytes.escape_ascii()),
    }
}

async fn end_of_epoch(connection: &Connection, place: &TopicPartition, leader_epoch: i32) -> i64 {
    let partition = OffsetForLeaderPartition { partition: place.partition, leader_epoch, ..Default::default() };
    let topic = OffsetForLeaderTopic { topic: place.topic.to_string(), partitions: vec![partition] };
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![topic] };
    connection.send(&request).await.unwrap().topics[0].partitions[0].end_offset
}

async fn offset_at(connection: &Connection, place: &TopicPartition, timestamp: i64) -> i64 {
    let partition = ListOffsetsPartition { partition_index: place.partition, timestamp, ..Default::default() };
    let topic = ListOffsetsTopic { name: place.topic.to_string(), partitions: vec![partition] };
    let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
    connection.send(&request).await.unwrap().topics[0].partitions[0].offset
}

/// The offsets that a `read_committed` consumer sees.
async fn committed(cluster: &Cluster, place: &TopicPartition) -> String {
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    consumer.assign(std::slice::from_ref(place), StartOffset::Earliest).await.unwrap();
    let mut offsets = String::new();
    while !consumer.is_caught_up() {
        if let Some(record) = consumer.next(Duration::from_millis(1)).await.unwrap() {
            let _ = write!(offsets, " {}", record.offset);
        }
    }
    offsets
}
