//! Moves leadership back to preferred replicas. The current leader initiates the move, because only it can ensure that
//! no records are lost.

use std::sync::Arc;

use cluster::Cluster;
use partition::LeadershipTransfer;
use state::cluster::{Command, ElectionKind, PartitionId};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::info;

/// The most partitions whose leadership is moved at a time. Until its move completes, a partition accepts only writes
/// with acks=all.
pub(super) const TRANSFER_BATCH_MAX: usize = 100;

/// Periodically moves leadership back to preferred replicas, until `stop` changes. Returns at once if automatic leader
/// rebalancing is disabled.
pub(super) async fn run_leader_rebalance(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let Some(rebalance) = cluster.config().leader_rebalance() else { return };
    loop {
        tokio::select! {
            () = sleep(rebalance.interval) => {}
            _ = stop.changed() => return,
        }
        let mut misplaced = cluster.image().non_preferred_leaderships(cluster.node_id(), rebalance.tolerated_percent);
        // The preferred replica may lack the records that another is fetching again.
        let open = |id: &PartitionId| cluster.partitions().get_open(id.topic_id, id.partition);
        misplaced.retain(|id| open(id).is_none_or(|partition| !partition.is_leaving_tier()));
        let mut moved = 0;
        for partitions in misplaced.chunks(TRANSFER_BATCH_MAX) {
            moved += elect_preferred(&cluster, partitions).await;
        }
        if moved > 0 {
            info!(partitions = moved, "leadership moved back to preferred replicas");
        }
    }
}

/// Moves the leadership of `partitions` to their preferred replicas, and returns how many moved. The next periodic
/// rebalance retries the rest.
async fn elect_preferred(cluster: &Arc<Cluster>, partitions: &[PartitionId]) -> usize {
    let open = partitions.iter().filter_map(|id| cluster.partitions().get_open(id.topic_id, id.partition)).collect();
    let Some(_transfer) = LeadershipTransfer::start(open).await else { return 0 };
    let command = Command::ElectLeaders { kind: ElectionKind::Preferred, partitions: partitions.to_vec() };
    let elected = cluster.propose(command).await;
    elected.map_or(0, |applied| applied.into_items().iter().filter(|outcome| outcome.is_ok()).count())
}
