//! Looks for a replica that may be intact, but cannot take over from a damaged leader: its broker is down, or its disk is offline
//! or full.

use std::sync::Arc;
use std::time::Duration;

use client::ClientError;
use protocol::messages::DescribeLogDirsRequest;
use protocol::messages::describe_log_dirs::DescribableLogDirTopic;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tracing::warn;

use crate::cluster::Cluster;
use crate::partition::Partition;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A follower's check of the other followers. It runs in the background, so that other partitions do not wait.
#[derive(Default)]
pub(super) struct ReplicaCheck {
    running: Option<JoinHandle<Option<i32>>>,
    has_warned: bool,
}

impl ReplicaCheck {
    /// Whether a check has just found such a replica. Starts another check unless one is running.
    pub(super) async fn has_found_one(
        &mut self,
        cluster: &Arc<Cluster>,
        partition: &Arc<Partition>,
        leader: i32,
    ) -> bool {
        let found = match self.running.take_if(|task| task.is_finished()) {
            Some(task) => task.await.ok().flatten(),
            None => None,
        };
        if let Some(broker) = found.filter(|_| !std::mem::replace(&mut self.has_warned, true)) {
            warn!(
                %partition, broker,
                "the leader cannot read its log; waiting for a replica that may be intact; start that broker, repair or \
                 free its disk, or remove it from the cluster"
            );
        }
        if self.running.is_none() {
            let (cluster, partition) = (Arc::clone(cluster), Arc::clone(partition));
            self.running = Some(tokio::spawn(async move { find(&cluster, &partition, leader).await }));
        }
        found.is_some()
    }
}

async fn find(cluster: &Cluster, partition: &Partition, leader: i32) -> Option<i32> {
    let (image, (topic_id, index)) = (cluster.image(), partition.key());
    let replicas = image.topic_by_id(topic_id)?.partition(index)?.replicas.iter().copied();
    for id in replicas.filter(|id| ![leader, cluster.node_id()].contains(id) && image.broker(*id).is_some()) {
        let has_usable_disk = timeout(REQUEST_TIMEOUT, has_usable_disk(cluster, partition, id));
        if !image.is_active(id) || !matches!(has_usable_disk.await, Ok(Ok(true))) {
            return Some(id);
        }
    }
    None
}

async fn has_usable_disk(cluster: &Cluster, partition: &Partition, broker: i32) -> Result<bool, ClientError> {
    let topic = DescribableLogDirTopic { topic: partition.topic().into(), partitions: vec![partition.key().1] };
    let connection = cluster.peers().connect(&cluster.image(), broker).await?;
    let dirs = connection.send(&DescribeLogDirsRequest { topics: Some(vec![topic]) }).await?.results;
    // The response does not have that broker's reserve, so assume this one's.
    let needed_bytes =
        partition.dir().space.reserve().0.saturating_add(cluster.config().replica_fetch_max_bytes as u64);
    Ok(dirs.iter().any(|dir| {
        let is_full = u64::try_from(dir.usable_bytes).is_ok_and(|bytes| bytes < needed_bytes);
        !dir.topics.is_empty() && dir.error_code.is_none() && !is_full
    }))
}
