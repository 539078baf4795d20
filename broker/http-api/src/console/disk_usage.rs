//! Collects the replicas' sizes and the free disk space from the brokers, with DescribeLogDirs.

use std::collections::BTreeMap;

use protocol::messages::DescribeLogDirsRequest;
use protocol::messages::describe_log_dirs::DescribableLogDirTopic;
use state::cluster::Topic;

use super::kafka_client::ConsoleSession;

/// What the unfenced brokers report about their disks.
#[derive(Default)]
pub(super) struct DiskUsage {
    /// The replicas' sizes by topic, and then by partition index and broker ID.
    sizes: BTreeMap<String, BTreeMap<(i32, i32), i64>>,
    pub(super) free_bytes: BTreeMap<i32, u64>,
    pub(super) unreachable: Vec<i32>,
}

impl DiskUsage {
    pub(super) async fn for_topic(session: &ConsoleSession, topic: &Topic) -> DiskUsage {
        let partitions = (0..topic.partition_count()).collect();
        DiskUsage::query(session, Some(vec![DescribableLogDirTopic { topic: topic.name.to_string(), partitions }]))
            .await
    }

    /// Asks each unfenced broker about these partitions, or with `None` about all of them.
    pub(super) async fn query(session: &ConsoleSession, topics: Option<Vec<DescribableLogDirTopic>>) -> DiskUsage {
        let (request, mut usage) = (DescribeLogDirsRequest { topics }, DiskUsage::default());
        for broker_id in session.brokers() {
            let Ok(response) = session.send_to(broker_id, &request).await else {
                usage.unreachable.push(broker_id);
                continue;
            };
            for dir in response.results {
                if let Ok(free_bytes) = u64::try_from(dir.usable_bytes) {
                    *usage.free_bytes.entry(broker_id).or_default() += free_bytes;
                }
                for topic in dir.topics {
                    let replicas = topic
                        .partitions
                        .iter()
                        .filter(|one| !one.is_future_key)
                        .map(|one| ((one.partition_index, broker_id), one.partition_size));
                    usage.sizes.entry(topic.name).or_default().extend(replicas);
                }
            }
        }
        usage
    }

    pub(super) fn replica_bytes(&self, topic: &str, partition: i32, broker_id: i32) -> Option<u64> {
        u64::try_from(*self.sizes.get(topic)?.get(&(partition, broker_id))?).ok()
    }

    /// Returns the size in bytes of each partition's largest replica, by partition index.
    pub(super) fn partition_bytes(&self, topic: &str) -> BTreeMap<i32, i64> {
        let mut largest = BTreeMap::new();
        for ((partition, _), size_bytes) in self.sizes.get(topic).into_iter().flatten() {
            let largest_bytes: &mut i64 = largest.entry(*partition).or_default();
            *largest_bytes = (*largest_bytes).max(*size_bytes);
        }
        largest
    }
}
