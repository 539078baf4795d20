//! A broker that refuses producers for want of space lets others lead, whose disks may have room. It follows them for as long
//! as anything fits, and joins those in sync again.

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

/// Between the first two times that this broker does so, and then twice as long each time: where all disks are full, leadership
/// would go round in circles.
const PAUSE: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// Looks as often as the broker says that it lives, until `stop` changes.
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
            // Others have kept what they were given: this is no circle.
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

/// What this broker leads, and others could. Coordinators' logs have room in reserve.
fn led(cluster: &Cluster) -> Vec<PartitionId> {
    let image = cluster.image();
    let mut led = image.spared(cluster.node_id());
    led.retain(|id| {
        let topic = image.topic_by_id(id.topic_id).filter(|topic| !is_internal(&topic.name));
        let leader = topic.and_then(|topic| Some(topic.partition(id.partition)?.leader));
        leader == Some(cluster.node_id())
    });
    led
}

/// Answers how many have another leader. What has not is looked at again the next time.
async fn leave(cluster: &Arc<Cluster>, partitions: &[PartitionId]) -> usize {
    let open = partitions.iter().filter_map(|id| cluster.partitions().open_by_id(id.topic_id, id.partition)).collect();
    let Some(_handing_over) = HandingOver::begin(open).await else { return 0 };
    leave_to_others(cluster, partitions).await.unwrap_or(0)
}
