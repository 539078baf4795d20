//! Deletes records from the start of partitions.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, Retries, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};

use super::TIMEOUT_MS;

/// The special DeleteRecords offset that stands for the high watermark, and so deletes all records.
pub(crate) const ALL: i64 = -1;

type LowWatermarks = BTreeMap<TopicPartition, Result<i64, ClientError>>;

/// Deletes the records before each offset, or [`ALL`] records. Returns the new low watermark or the error of each
/// partition.
///
/// # Errors
/// Fails if a request to a leader fails.
pub(crate) async fn delete(
    cluster: &Cluster,
    before: &BTreeMap<TopicPartition, i64>,
) -> Result<LowWatermarks, ClientError> {
    let (mut results, mut retries) = (delete_once(cluster, before).await?, Retries::default());
    // A full disk cannot save the deletion while a reader still holds the deleted files.
    let code = ErrorCode::KAFKA_STORAGE_ERROR;
    loop {
        let mut failed = before.clone();
        failed.retain(|partition, _| matches!(results.get(partition), Some(Err(error)) if error.code() == Some(code)));
        let Some(Err(failure)) =
            failed.keys().next().map(|partition| ClientError::check(partition.to_string(), code, None))
        else {
            return Ok(results);
        };
        if retries.after(failure).await.is_err() {
            return Ok(results);
        }
        results.extend(delete_once(cluster, &failed).await?);
    }
}

async fn delete_once(cluster: &Cluster, before: &BTreeMap<TopicPartition, i64>) -> Result<LowWatermarks, ClientError> {
    let mut results = BTreeMap::new();
    let mut by_leader: BTreeMap<i32, BTreeMap<&str, Vec<DeleteRecordsPartition>>> = BTreeMap::new();
    for (topic_partition, offset) in before {
        let leader =
            match cluster.topic(&topic_partition.topic).await.and_then(|topic| topic.leader(topic_partition.partition))
            {
                Ok(leader) => leader,
                Err(error) => {
                    results.insert(topic_partition.clone(), Err(error));
                    continue;
                }
            };
        let partition = DeleteRecordsPartition { partition_index: topic_partition.partition, offset: *offset };
        by_leader.entry(leader).or_default().entry(&topic_partition.topic).or_default().push(partition);
    }
    for (leader, topics) in by_leader {
        let topic = |(name, partitions): (&str, _)| DeleteRecordsTopic { name: name.into(), partitions };
        let request = DeleteRecordsRequest { topics: topics.into_iter().map(topic).collect(), timeout_ms: TIMEOUT_MS };
        for topic in cluster.broker(leader).await?.send(&request).await?.topics {
            for partition in topic.partitions {
                let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                let result = ClientError::check(topic_partition.to_string(), partition.error_code, None);
                results.insert(topic_partition, result.map(|()| partition.low_watermark));
            }
        }
    }
    Ok(results)
}
