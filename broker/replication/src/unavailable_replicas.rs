//! Looks for a replica that may be intact, but cannot take over from a damaged leader yet: its broker is down, its disk is offline
//! or full, or it is still catching up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::ClientError;
use client::health::{WARNING_KEY, is_disk_warning};
use cluster::Cluster;
use partition::Partition;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::describe_log_dirs::DescribableLogDirTopic;
use protocol::messages::{DescribeConfigsRequest, DescribeLogDirsRequest};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tracing::warn;

use super::peer_defaults::BROKER_RESOURCE;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The size of each other follower's log, or `None` if that replica is unavailable.
type LogSizes = BTreeMap<i32, Option<i64>>;

/// A follower's check of the other followers. It runs in the background, so that other partitions do not wait.
#[derive(Default)]
pub(super) struct ReplicaCheck {
    running: Option<JoinHandle<LogSizes>>,
    sizes: LogSizes,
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
        let mut found = None;
        if let Some(task) = self.running.take_if(|task| task.is_finished()) {
            let before = std::mem::replace(&mut self.sizes, task.await.unwrap_or_default());
            let has_changed = |id: &i32, size: &Option<i64>| before.get(id).is_some_and(|earlier| earlier != size);
            found = self.sizes.iter().find(|(id, size)| size.is_none() || has_changed(id, size)).map(|(id, _)| *id);
        }
        if let Some(broker) = found.filter(|_| !std::mem::replace(&mut self.has_warned, true)) {
            warn!(
                %partition, broker,
                "the leader cannot read its log; waiting for a replica that may be intact; unless that broker is catching \
                 up, start it, repair or free its disk, or remove it from the cluster"
            );
        }
        if self.running.is_none() {
            let (cluster, partition) = (Arc::clone(cluster), Arc::clone(partition));
            self.running = Some(tokio::spawn(async move { log_sizes(&cluster, &partition, leader).await }));
        }
        found.is_some()
    }
}

async fn log_sizes(cluster: &Cluster, partition: &Partition, leader: i32) -> LogSizes {
    let (image, (topic_id, index), mut sizes) = (cluster.image(), partition.key(), LogSizes::new());
    let state = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
    let replicas = state.map(|state| state.replicas.clone()).unwrap_or_default();
    for id in replicas {
        if id != leader && id != cluster.node_id() && image.broker(id).is_some() {
            let size = timeout(REQUEST_TIMEOUT, log_size(cluster, partition, id)).await;
            sizes.insert(id, size.ok().and_then(Result::ok).flatten().filter(|_| image.is_active(id)));
        }
    }
    sizes
}

/// Returns `None` if the replica's disk is offline or full.
async fn log_size(cluster: &Cluster, partition: &Partition, broker: i32) -> Result<Option<i64>, ClientError> {
    let connection = cluster.peers().connect(&cluster.image(), broker).await?;
    let resources = vec![DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: broker.to_string(),
        configuration_keys: Some(vec![WARNING_KEY.into()]),
    }];
    let warnings = connection.send(&DescribeConfigsRequest { resources, ..Default::default() }).await?.results;
    let mut warnings = warnings.iter().flat_map(|result| &result.configs);
    if warnings.any(|warning| warning.value.as_deref().is_some_and(is_disk_warning)) {
        return Ok(None);
    }
    let topic = DescribableLogDirTopic { topic: partition.topic().into(), partitions: vec![partition.key().1] };
    let dirs = connection.send(&DescribeLogDirsRequest { topics: Some(vec![topic]) }).await?.results;
    let usable = dirs.into_iter().filter(|dir| dir.error_code.is_none() && dir.usable_bytes != 0);
    let mut logs = usable.flat_map(|dir| dir.topics).flat_map(|topic| topic.partitions);
    Ok(logs.find(|log| !log.is_future_key).map(|log| log.partition_size))
}
