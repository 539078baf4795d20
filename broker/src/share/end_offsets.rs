//! Looks up the end offsets of partitions anywhere in the cluster, from which a share group's lag follows.

use std::collections::{BTreeMap, HashMap};

use protocol::ErrorCode;
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use tokio::time::timeout;

use crate::cluster::{Cluster, LatencyClass};
use crate::partition::PartitionKey;

const LATEST: i64 = -1;

/// Returns the end offset of each partition whose leader responds in time.
pub(crate) async fn end_offsets(cluster: &Cluster, keys: &[PartitionKey]) -> HashMap<PartitionKey, i64> {
    let (image, mut found) = (cluster.image(), HashMap::new());
    let mut remote: BTreeMap<i32, BTreeMap<&str, Vec<ListOffsetsPartition>>> = BTreeMap::new();
    for &(topic_id, partition_index) in keys {
        if let Ok(partition) = cluster.partitions().leader_for_read_by_id(topic_id, partition_index) {
            found.insert((topic_id, partition_index), partition.high_watermark());
        } else if let Some(topic) = image.topic_by_id(topic_id)
            && let Some(state) = topic.partition(partition_index).filter(|state| image.is_active(state.leader))
        {
            let wanted = ListOffsetsPartition { partition_index, timestamp: LATEST, ..Default::default() };
            remote.entry(state.leader).or_default().entry(&topic.name).or_default().push(wanted);
        }
    }
    for (broker_id, topics) in remote {
        let topics =
            topics.into_iter().map(|(name, partitions)| ListOffsetsTopic { name: name.to_owned(), partitions });
        // Ask as a replica, which needs no permission on the topics.
        let request =
            ListOffsetsRequest { replica_id: cluster.node_id(), topics: topics.collect(), ..Default::default() };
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
