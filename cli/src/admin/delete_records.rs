//! Deletes records from the start of partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{ClientError, Cluster, Retries, TopicPartition};
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::{ErrorCode, Uuid};
use tokio::task::JoinSet;

use super::{TIMEOUT_MS, topics};

/// The special DeleteRecords offset that stands for the high watermark, and so deletes all records.
pub(crate) const ALL: i64 = -1;

type LowWatermarks = BTreeMap<TopicPartition, Result<i64, ClientError>>;
type TopicIds = BTreeMap<Arc<str>, Uuid>;

/// Deletes the records before each offset, or [`ALL`] records. Returns the new low watermark or the error of each
/// partition.
///
/// # Errors
/// Fails if a request to a leader fails.
pub(crate) async fn delete(
    cluster: &Cluster,
    before: &BTreeMap<TopicPartition, i64>,
) -> Result<LowWatermarks, ClientError> {
    let (mut pending, mut topic_ids) = (with_fixed_offsets(cluster, before).await, BTreeMap::new());
    let mut results = delete_once(cluster, &pending, &mut topic_ids).await?;
    // A full disk cannot save the deletion while a reader still holds the deleted files.
    let (code, mut retries) = (ErrorCode::KAFKA_STORAGE_ERROR, Retries::default());
    loop {
        pending.retain(|partition, offset| {
            *offset != ALL && matches!(results.get(partition), Some(Err(error)) if error.code() == Some(code))
        });
        let Some(Err(failure)) =
            pending.keys().next().map(|partition| ClientError::check(partition.to_string(), code, None))
        else {
            return Ok(results);
        };
        if retries.after(failure).await.is_err() {
            return Ok(results);
        }
        // The other partitions' records are gone, which the caller must report even if this fails.
        let Ok(retried) = delete_once(cluster, &pending, &mut topic_ids).await else { return Ok(results) };
        results.extend(retried);
    }
}

/// Replaces [`ALL`] with the end offset, so that a retry spares the records that are written meanwhile. Where that is unknown,
/// the deletion reports why.
async fn with_fixed_offsets(
    cluster: &Cluster,
    before: &BTreeMap<TopicPartition, i64>,
) -> BTreeMap<TopicPartition, i64> {
    let (mut fixed, mut whole): (_, Vec<_>) = (before.clone(), before.keys().cloned().collect());
    whole.retain(|partition| before[partition] == ALL);
    if !whole.is_empty() {
        fixed.extend(topics::end_offsets(cluster, &whole).await.unwrap_or_default());
    }
    fixed
}

/// Returns a partition's leader. Fails if its topic has been deleted and created again since it was entered in `topic_ids`.
async fn find_leader(
    cluster: &Cluster,
    TopicPartition { topic: name, partition }: &TopicPartition,
    topic_ids: &mut TopicIds,
) -> Result<i32, ClientError> {
    let topic = cluster.topic(name).await?;
    if *topic_ids.entry(Arc::clone(name)).or_insert(topic.id) != topic.id {
        let message = Some("it was deleted and created again; the new topic keeps its records".to_owned());
        ClientError::check(format!("topic {name}"), ErrorCode::UNKNOWN_TOPIC_ID, message)?;
    }
    topic.leader(*partition)
}

async fn delete_once(
    cluster: &Cluster,
    before: &BTreeMap<TopicPartition, i64>,
    topic_ids: &mut TopicIds,
) -> Result<LowWatermarks, ClientError> {
    let mut results = BTreeMap::new();
    let mut by_leader: BTreeMap<i32, BTreeMap<&str, Vec<DeleteRecordsPartition>>> = BTreeMap::new();
    for (topic_partition, offset) in before {
        let leader = match find_leader(cluster, topic_partition, topic_ids).await {
            Ok(leader) => leader,
            Err(error) => {
                results.insert(topic_partition.clone(), Err(error));
                continue;
            }
        };
        let partition = DeleteRecordsPartition { partition_index: topic_partition.partition, offset: *offset };
        by_leader.entry(leader).or_default().entry(&topic_partition.topic).or_default().push(partition);
    }
    // A leader may wait long for its followers, and a later request could then reach a new topic with the same name.
    let mut responses = JoinSet::new();
    for (leader, topics) in by_leader {
        let topic = |(name, partitions): (&str, _)| DeleteRecordsTopic { name: name.into(), partitions };
        let request = DeleteRecordsRequest { topics: topics.into_iter().map(topic).collect(), timeout_ms: TIMEOUT_MS };
        let broker = cluster.broker(leader).await?;
        responses.spawn(async move { broker.send(&request).await });
    }
    for response in responses.join_all().await {
        for topic in response?.topics {
            for partition in topic.partitions {
                let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                let result = ClientError::check(topic_partition.to_string(), partition.error_code, None);
                results.insert(topic_partition, result.map(|()| partition.low_watermark));
            }
        }
    }
    Ok(results)
}
