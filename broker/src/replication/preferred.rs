//! Gives leaderships back to the brokers that are to lead first. Each leader does so itself, since only it can see to it that
//! nothing is lost on the way.

use std::sync::Arc;

use state::cluster::{Command, ElectionKind, PartitionId};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::info;

use crate::cluster::Cluster;
use crate::partition::HandingOver;

/// Partitions that move at a time: each takes records only from those who wait for all replicas, until it has moved.
pub(super) const TOGETHER_MAX: usize = 100;

/// Runs until `stop` changes, or not at all if leaders are to stay where they are.
pub(super) async fn give_back(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let Some(rebalance) = cluster.config().leader_rebalance() else { return };
    loop {
        tokio::select! {
            () = sleep(rebalance.interval) => {}
            _ = stop.changed() => return,
        }
        let misplaced = cluster.image().misplaced(cluster.node_id(), rebalance.tolerated_percent);
        let mut moved = 0;
        for partitions in misplaced.chunks(TOGETHER_MAX) {
            moved += elect(&cluster, partitions).await;
        }
        if moved > 0 {
            info!(partitions = moved, "leadership moved back to preferred replicas");
        }
    }
}

/// Answers how many have moved. What has not is looked at again the next time.
async fn elect(cluster: &Arc<Cluster>, partitions: &[PartitionId]) -> usize {
    let open = partitions.iter().filter_map(|id| cluster.partitions().open_by_id(id.topic_id, id.partition)).collect();
    let Some(_handing_over) = HandingOver::begin(open).await else { return 0 };
    let command = Command::ElectLeaders { kind: ElectionKind::Preferred, partitions: partitions.to_vec() };
    let elected = cluster.propose(command).await;
    elected.map_or(0, |applied| applied.into_items().iter().filter(|outcome| outcome.is_ok()).count())
}
