//! Fails replicated partitions over to other brokers when the local disk rejects writes. The broker keeps leading
//! partitions that have no other replica, so that they stay readable.

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use protocol::ErrorCode;
use state::cluster::{Command, PartitionId};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

pub(super) const PARTITIONS_PER_COMMAND: usize = 1000;

/// Once per heartbeat interval, hands the partitions that cannot be written here to other replicas. Runs until `stop`
/// changes.
pub(super) async fn run_disk_failover(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let interval = Duration::from_millis(cluster.config().heartbeat_interval_ms);
    loop {
        tokio::select! {
            () = sleep(interval) => {}
            _ = stop.changed() => return,
        }
        let mut failed_over = 0;
        for partitions in unwritable_partitions(&cluster).chunks(PARTITIONS_PER_COMMAND) {
            // If no controller is available, the next check retries.
            let Ok(count) = resign_partitions(&cluster, partitions).await else { break };
            failed_over += count;
        }
        if failed_over > 0 {
            warn!(
                partitions = failed_over,
                "disk writes failed; these partitions failed over to other brokers; check the disk (dmesg), then \
                 restart"
            );
        }
    }
}

/// Removes this broker from the leadership and ISR of partitions that have other in-sync replicas. Returns the number
/// of partitions that this broker left.
///
/// # Errors
/// Fails if no controller is available.
pub(super) async fn resign_partitions(cluster: &Arc<Cluster>, partitions: &[PartitionId]) -> Result<usize, ErrorCode> {
    propose_resignation(cluster, partitions, false).await
}

/// Like [`resign_partitions`]. If it `keeps_min_isr`, this broker stays in an ISR that has its minimum size.
pub(super) async fn propose_resignation(
    cluster: &Arc<Cluster>,
    partitions: &[PartitionId],
    keeps_min_isr: bool,
) -> Result<usize, ErrorCode> {
    let command =
        Command::GiveUpPartitions { replica: cluster.incarnation(), partitions: partitions.to_vec(), keeps_min_isr };
    let applied = cluster.propose(command).await?;
    Ok(applied.into_items().iter().filter(|outcome| outcome.is_ok()).count())
}

/// The partitions that are unwritable here and that another replica can take over.
fn unwritable_partitions(cluster: &Cluster) -> Vec<PartitionId> {
    let partitions = cluster.partitions();
    if !partitions.may_have_unwritable() {
        return Vec::new();
    }
    let mut candidates = cluster.image().partitions_with_fallback(cluster.node_id());
    candidates.retain(|id| partitions.is_unwritable((id.topic_id, id.partition)));
    candidates
}
