//! Reads the brokers, the replica assignment and the replicas' sizes from a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{ClientError, Cluster, TopicPartition};
use ordered::{CollectOrdered, OrderBy};
use protocol::messages::DescribeClusterRequest;
use replica_planner::{Broker, Layout, Partition};
use toolkit::admin::{nodes, reassignments};

use super::topic_partition;

/// The state of a cluster, as far as moving replicas depends on it.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    pub(super) layout: Layout,
    /// The size of each partition's replicas by broker ID. Brokers that are down are missing.
    pub(super) replica_bytes: BTreeMap<TopicPartition, BTreeMap<i32, u64>>,
    /// The free disk space of each broker that reports it.
    pub(super) free_bytes: BTreeMap<i32, u64>,
    /// The brokers that are not fenced, but did not respond to this client.
    pub(super) unreachable: BTreeSet<i32>,
}

impl Snapshot {
    pub(super) async fn load(cluster: &Cluster) -> Result<Snapshot, ClientError> {
        let connection = cluster.any().await?;
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let described = connection.send(&request).await?;
        ClientError::check("the cluster", described.error_code, described.error_message)?;
        // List the reassignments before the replicas. In the other order, the old replicas of a reassignment that
        // completes in between would appear to be part of its result.
        let ongoing = reassignments::list(&connection, None).await?;
        let topics = cluster.topics(None).await?;

        let mut snapshot = Snapshot::default();
        for broker in described.brokers {
            let is_up = !broker.is_fenced;
            let is_cordoned = is_up && snapshot.load_log_dirs(cluster, broker.broker_id).await?;
            snapshot.layout.brokers.insert(broker.broker_id, Broker { rack: broker.rack, is_up, is_cordoned });
        }
        for topic in topics {
            let topic = topic?;
            for partition in &topic.partitions {
                let key = TopicPartition::new(Arc::clone(&topic.name), partition.index);
                let removing = ongoing.get(&key).map(|reassignment| &reassignment.removing_replicas);
                let is_kept = |id: &i32| removing.is_none_or(|removing| !removing.contains(id));
                let sizes = snapshot.replica_bytes.get(&key).into_iter().flat_map(BTreeMap::values);
                snapshot.layout.partitions.push(Partition {
                    topic: Arc::clone(&topic.name),
                    index: partition.index,
                    replicas: partition.replicas.iter().copied().filter(is_kept).collect(),
                    leader: partition.leader,
                    isr: partition.isr.clone(),
                    is_reassigning: removing.is_some(),
                    size_bytes: sizes.copied().max().unwrap_or(0),
                });
            }
        }
        snapshot.layout.partitions.order_by_key(topic_partition);
        Ok(snapshot)
    }

    /// Adds one broker's replica sizes and free space. Returns whether all its directories are cordoned.
    async fn load_log_dirs(&mut self, cluster: &Cluster, broker_id: i32) -> Result<bool, ClientError> {
        let Some(dirs) = nodes::log_dirs_if_reachable(cluster, broker_id, None).await? else {
            self.unreachable.insert(broker_id);
            return Ok(false);
        };
        let is_cordoned = !dirs.is_empty() && dirs.iter().all(|dir| dir.is_cordoned);
        for dir in dirs {
            if let Ok(free_bytes) = u64::try_from(dir.usable_bytes) {
                *self.free_bytes.entry(broker_id).or_default() += free_bytes;
            }
            for topic in dir.topics {
                let name: Arc<str> = topic.name.into();
                for partition in topic.partitions.iter().filter(|partition| !partition.is_future_key) {
                    let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                    let size_bytes = u64::try_from(partition.partition_size).unwrap_or(0);
                    self.replica_bytes.entry(key).or_default().insert(broker_id, size_bytes);
                }
            }
        }
        Ok(is_cordoned)
    }

    /// Returns the topics that brokers store but that the metadata did not list: the user may not describe them, or they
    /// were just deleted.
    pub(super) fn unlisted_topics(&self) -> BTreeSet<&str> {
        let listed: BTreeSet<&str> = self.layout.partitions.iter().map(|partition| &*partition.topic).collect_set();
        self.replica_bytes.keys().map(|key| &*key.topic).filter(|topic| !listed.contains(topic)).collect_set()
    }
}
