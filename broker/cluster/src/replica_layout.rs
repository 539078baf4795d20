//! Describes the metadata image to the replica planner.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ordered::CollectOrdered;
use protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use replica_planner::{Broker, Layout, Partition};
use state::cluster::{Image, NO_LEADER};
use tokio::time::timeout;

use super::{Cluster, LatencyClass};

const SIZES_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the brokers and partitions of `image`. The partitions' sizes are not in the image, and are given as 0.
pub fn replica_layout(image: &Image) -> Layout {
    let brokers = image.brokers().map(|broker| {
        let id = broker.broker_id;
        (id, Broker { rack: broker.rack.clone(), is_up: image.is_active(id), is_cordoned: !image.accepts_replicas(id) })
    });
    let partitions = image.topics().flat_map(|topic| {
        (0..).zip(&topic.partitions).map(|(index, state)| Partition {
            topic: Arc::clone(&topic.name),
            index,
            replicas: state.replicas.iter().copied().filter(|id| !state.removing.contains(id)).collect(),
            leader: (state.leader != NO_LEADER).then_some(state.leader),
            isr: state.isr.clone(),
            is_reassigning: state.is_reassigning(),
            size_bytes: 0,
        })
    });
    Layout { brokers: brokers.collect_map(), partitions: partitions.collect() }
}

impl Cluster {
    /// Returns the layout with the partitions' sizes, and each broker's free disk space. A broker that does not report them
    /// is planned for without.
    pub(super) async fn layout_with_sizes(&self, image: &Image) -> (Layout, BTreeMap<i32, u64>) {
        let (mut layout, mut free_bytes) = (replica_layout(image), BTreeMap::new());
        let positions: BTreeMap<(Arc<str>, i32), usize> = layout
            .partitions
            .iter()
            .enumerate()
            .map(|(at, partition)| ((Arc::clone(&partition.topic), partition.index), at))
            .collect_map();
        for id in image.brokers().map(|broker| broker.broker_id).filter(|id| image.is_active(*id)) {
            for dir in self.describe_log_dirs(image, id).await.unwrap_or_default().results {
                if let Ok(usable_bytes) = u64::try_from(dir.usable_bytes) {
                    *free_bytes.entry(id).or_default() += usable_bytes;
                }
                for topic in dir.topics {
                    let name: Arc<str> = topic.name.into();
                    for replica in topic.partitions {
                        let Some(at) = positions.get(&(Arc::clone(&name), replica.partition_index)) else { continue };
                        let size_bytes = &mut layout.partitions[*at].size_bytes;
                        *size_bytes = u64::try_from(replica.partition_size).unwrap_or(0).max(*size_bytes);
                    }
                }
            }
        }
        (layout, free_bytes)
    }

    async fn describe_log_dirs(&self, image: &Image, broker_id: i32) -> Option<DescribeLogDirsResponse> {
        let exchange = async {
            let connection = self.peers.shared(image, broker_id, LatencyClass::Forwarded).await?;
            connection.send(&DescribeLogDirsRequest { topics: None }).await
        };
        timeout(SIZES_TIMEOUT, exchange).await.ok()?.ok()
    }
}
