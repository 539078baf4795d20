//! Reads whole partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{ClientError, Cluster, Consumer, FetchedRecord, StartOffset, TopicPartition, list_offsets};
use protocol::ErrorCode;

const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// A partition as a consumer sees it.
pub struct PartitionContents {
    pub start: i64,
    pub end: i64,
    pub records: Vec<FetchedRecord>,
}

/// Reads a partition from its start to its current end. Retries if retention advances the start offset during the
/// read.
pub async fn read_partition(cluster: &Cluster, topic: &str, partition: i32) -> Result<PartitionContents, ClientError> {
    loop {
        match read_once(cluster, topic, partition).await {
            Err(error) if error.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {}
            result => return result,
        }
    }
}

async fn read_once(cluster: &Cluster, topic: &str, partition: i32) -> Result<PartitionContents, ClientError> {
    let topic_partitions = [TopicPartition::new(topic, partition)];
    let start = list_offsets(cluster, &topic_partitions, StartOffset::Earliest).await?[&topic_partitions[0]];
    let end = list_offsets(cluster, &topic_partitions, StartOffset::Latest).await?[&topic_partitions[0]];
    let mut records = Vec::new();
    let mut consumer = Consumer::new(cluster);
    consumer.assign_at(BTreeMap::from([(topic_partitions[0].clone(), start)]), None);
    while records.last().map_or(start, |record: &FetchedRecord| record.offset + 1) < end {
        match consumer.next(READ_TIMEOUT).await? {
            Some(record) => records.push(record),
            None => panic!("{topic}-{partition} has offsets {start}..{end}, but no record after {:?}", records.last()),
        }
    }
    Ok(PartitionContents { start, end, records })
}
