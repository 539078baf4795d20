//! Moves leadership away from a broker that rejects producers for lack of disk space, since other brokers may have
//! room. The broker keeps following while data fits, and rejoins the ISR.

use std::sync::Arc;
use std::time::Duration;

use state::cluster::{PartitionId, is_internal};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

use super::failed::leave_to_others;
use super::preferred::TOGETHER_MAX;
use crate::cluster::Cluster;
use crate::partition::HandingOver;

/// The initial backoff between step-downs, doubled each time. If all disks are full, leadership would otherwise
/// circulate endlessly.
const PAUSE: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// Checks once per heartbeat interval until `stop` changes.
pub(super) async fn step_down(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let interval = Duration::from_millis(cluster.config().heartbeat_interval_ms);
    let (mut pause, mut next_pause) = (interval, PAUSE);
    loop {
        tokio::select! {
            () = sleep(pause) => pause = interval,
            _ = stop.changed() => return,
        }
        if !cluster.partitions().lacks_space() {
            next_pause = PAUSE;
            continue;
        }
        let led = led(&cluster);
        if led.is_empty() {
            // Leadership has not come back, so it is not circulating.
            next_pause = PAUSE;
        }
        let mut left = 0;
        for partitions in led.chunks(TOGETHER_MAX) {
            left += leave(&cluster, partitions).await;
        }
        if left > 0 {
            warn!(partitions = left, "the disk is nearly full; moved partition leadership to other brokers");
            (pause, next_pause) = (next_pause, PAUSE_MAX.min(next_pause * 2));
        }
    }
}

/// The led partitions that another replica can take over. Internal topics are excluded because they may use the disk
/// reserve.
fn led(cluster: &Cluster) -> Vec<PartitionId> {
    let image = cluster.image();
    let mut led = image.partitions_with_fallback(cluster.node_id());
    led.retain(|id| {
        let topic = image.topic_by_id(id.topic_id).filter(|topic| !is_internal(&topic.name));
        let leader = topic.and_then(|topic| Some(topic.partition(id.partition)?.leader));
        leader == Some(cluster.node_id())
    });
    led
}

/// Returns how many partitions moved. The next check retries the rest.
async fn leave(cluster: &Arc<Cluster>, partitions: &[PartitionId]) -> usize {
    let open = partitions.iter().filter_map(|id| cluster.partitions().open_by_id(id.topic_id, id.partition)).collect();
    let Some(_handing_over) = HandingOver::begin(open).await else { return 0 };
    leave_to_others(cluster, partitions).await.unwrap_or(0)
}
