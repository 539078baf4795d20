//! Looks up offsets of partitions anywhere in the cluster, from which a share group's start offsets and lag follow.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use cluster::{Cluster, LatencyClass};
use config::OffsetReset;
use foundation::clock::wall_ms;
use partition::{Partition, PartitionKey};
use protocol::ErrorCode;
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use tokio::time::timeout;

/// The special timestamps of ListOffsets.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The offset that `reset` selects in a partition that this broker leads.
///
/// # Errors
/// The error code of a failed lookup by time.
pub(super) async fn local_offset(partition: &Arc<Partition>, reset: OffsetReset) -> Result<i64, ErrorCode> {
    let high_watermark = partition.high_watermark();
    Ok(match timestamp(reset) {
        EARLIEST => partition.log_start_offset(),
        LATEST => high_watermark,
        timestamp => {
            let found = Arc::clone(partition).find_by_timestamp(Some(timestamp)).await?;
            found.map_or(high_watermark, |(offset, _)| offset.min(high_watermark))
        }
    })
}

/// The offset that `reset` selects in each partition whose leader responds in time.
pub(super) async fn offsets(
    cluster: &Cluster,
    keys: &[PartitionKey],
    reset: OffsetReset,
) -> HashMap<PartitionKey, i64> {
    // A lookup by time finds nothing in a partition without recent records. Its end is read first, so that a record
    // that arrives in between is not skipped.
    let is_by_time = matches!(reset, OffsetReset::ByDuration { .. });
    let ends = if is_by_time { list(cluster, keys, OffsetReset::Latest).await } else { HashMap::new() };
    let found = list(cluster, keys, reset).await.into_iter();
    found.filter_map(|(key, offset)| Some((key, if offset < 0 { *ends.get(&key)? } else { offset }))).collect()
}

fn timestamp(reset: OffsetReset) -> i64 {
    match reset {
        OffsetReset::Earliest => EARLIEST,
        OffsetReset::Latest => LATEST,
        OffsetReset::ByDuration { age_ms } => wall_ms().saturating_sub(age_ms).max(0),
    }
}

async fn list(cluster: &Cluster, keys: &[PartitionKey], reset: OffsetReset) -> HashMap<PartitionKey, i64> {
    let (image, mut found) = (cluster.image(), HashMap::new());
    let mut remote: BTreeMap<i32, BTreeMap<&str, Vec<ListOffsetsPartition>>> = BTreeMap::new();
    for &(topic_id, partition_index) in keys {
        if let Ok(partition) = cluster.partitions().leader_for_read_by_id(topic_id, partition_index) {
            found.extend(local_offset(&partition, reset).await.map(|offset| ((topic_id, partition_index), offset)));
        } else if let Some(topic) = image.topic_by_id(topic_id)
            && let Some(state) = topic.partition(partition_index).filter(|state| image.is_active(state.leader))
        {
            let wanted = ListOffsetsPartition { partition_index, timestamp: timestamp(reset), ..Default::default() };
            remote.entry(state.leader).or_default().entry(&topic.name).or_default().push(wanted);
        }
    }
    for (broker_id, topics) in remote {
        let topics =
            topics.into_iter().map(|(name, partitions)| ListOffsetsTopic { name: name.to_owned(), partitions });
        // Ask as a consumer. A replica would get the log end, and the records before it may yet be replaced.
        let request = ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() };
        let response =
            cluster.send_to_peer(broker_id, LatencyClass::Immediate, &request, |image| image.is_active(broker_id));
        let limit = cluster.config().share.write_timeout;
        let Ok(Ok(response)) = timeout(limit, response).await else { continue };
        for listed in response.topics {
            let Some(topic) = image.topic(&listed.name) else { continue };
            let partitions = listed.partitions.iter().filter(|partition| partition.error_code == ErrorCode::NONE);
            found.extend(partitions.map(|partition| ((topic.id, partition.partition_index), partition.offset)));
        }
    }
    found
}
