//! Moves leadership away from a broker that rejects producers for lack of disk space, since other brokers may have free
//! space. The broker then rejoins the ISR as a follower, and keeps replicating as long as the data fits on its disk.

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use partition::LeadershipTransfer;
use state::cluster::{PartitionId, is_internal};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

use super::disk_failover::resign_partitions;
use super::preferred_leader::TRANSFER_BATCH_MAX;

/// The initial backoff between attempts to give up leadership, doubled each time. If all brokers' disks are full,
/// leadership would otherwise circulate endlessly.
const INITIAL_BACKOFF: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_secs(600);

/// Once per heartbeat interval, moves leadership to other brokers if the disk is full. Runs until `stop` changes.
pub(super) async fn step_down_when_full(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let interval = Duration::from_millis(cluster.config().heartbeat_interval_ms);
    let (mut pause, mut next_backoff) = (interval, INITIAL_BACKOFF);
    loop {
        tokio::select! {
            () = sleep(pause) => pause = interval,
            _ = stop.changed() => return,
        }
        cluster.partitions().dirs().iter().for_each(|dir| dir.space.expire_credit());
        let full_dirs = cluster.partitions().dirs().iter().filter(|dir| dir.space.is_rejecting_writes());
        let full_dirs: Vec<usize> = full_dirs.map(|dir| dir.position).collect();
        if full_dirs.is_empty() {
            next_backoff = INITIAL_BACKOFF;
            continue;
        }
        let partitions_to_move = movable_leaderships(&cluster, &full_dirs);
        if partitions_to_move.is_empty() {
            // Reset the backoff. It only keeps leadership from circulating among full brokers, and no leadership has
            // returned to this broker.
            next_backoff = INITIAL_BACKOFF;
        }
        let mut moved = 0;
        for partitions in partitions_to_move.chunks(TRANSFER_BATCH_MAX) {
            moved += transfer_leadership(&cluster, partitions).await;
        }
        if moved > 0 {
            warn!(partitions = moved, "the disk is nearly full; moved partition leadership to other brokers");
            (pause, next_backoff) = (next_backoff, BACKOFF_MAX.min(next_backoff * 2));
        }
    }
}

/// The partitions in `full_dirs` that this broker leads and another replica can take over. Internal topics are excluded,
/// because they may still write to the reserved disk space.
fn movable_leaderships(cluster: &Cluster, full_dirs: &[usize]) -> Vec<PartitionId> {
    let image = cluster.image();
    let mut led = image.partitions_with_fallback(cluster.node_id());
    led.retain(|id| {
        let topic = image.topic_by_id(id.topic_id).filter(|topic| !is_internal(&topic.name));
        let leader = topic.and_then(|topic| Some(topic.partition(id.partition)?.leader));
        let dir = cluster.partitions().dir_set().dir_of((id.topic_id, id.partition));
        leader == Some(cluster.node_id()) && dir.is_some_and(|dir| full_dirs.contains(&dir))
    });
    led
}

/// Transfers the leadership of `partitions` to other brokers, and returns how many moved. The next check for a full
/// disk retries the rest.
async fn transfer_leadership(cluster: &Arc<Cluster>, partitions: &[PartitionId]) -> usize {
    let open = partitions.iter().filter_map(|id| cluster.partitions().get_open(id.topic_id, id.partition)).collect();
    let Some(_transfer) = LeadershipTransfer::start(open).await else { return 0 };
    resign_partitions(cluster, partitions).await.unwrap_or(0)
}
