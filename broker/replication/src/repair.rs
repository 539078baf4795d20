//! Reports this broker's damaged replicas to the controller and repairs them. Also reports leaders that lack committed
//! records, and takes part in elections in which the controller compares the replicas' logs.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, raise_metadata_version};
use partition::{LeadershipTransfer, PartitionKey, Partitions, RepairStage};
use protocol::ErrorCode;
use state::cluster::{Image, Loss, MetadataVersion, NO_LEADER, PartitionState, ReplicaFinding, ReplicaReport};
use tokio::sync::watch;
use tokio::time::sleep;

use super::disk_failover::resign_partitions;
use super::election_log_reports::LogReporter;
use super::replica_reports::{partition_id, send_reports};

/// The interval between attempts while work is pending.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Reports and repairs damaged replicas until `stop` changes. Sleeps while every partition of this broker is intact and
/// has a leader.
pub(super) async fn run_repairs(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let (mut images, partitions) = (cluster.applied_images(), cluster.partitions());
    let mut reporter = LogReporter::default();
    loop {
        images.mark_unchanged();
        partitions.finish_repairs();
        enable_loss_reports(&cluster).await;
        take_corrupt_replicas_offline(&cluster).await;
        repair_offline_replicas(&cluster).await;
        dispute_leaders(&cluster).await;
        let is_electing = reporter.report(&cluster).await;
        let is_pending = is_electing
            || partitions.offline_replicas().values().any(|stage| *stage != RepairStage::DirOffline)
            || !partitions.corrupt_replicas().is_empty();
        tokio::select! {
            changed = images.changed() => if changed.is_err() { return },
            () = partitions.replication_queues().repair_requested() => {}
            () = sleep(RETRY_INTERVAL), if is_pending => {}
            _ = stop.changed() => return,
        }
    }
}

fn partition_state(image: &Image, key: PartitionKey) -> Option<&PartitionState> {
    image.topic_by_id(key.0)?.partition(key.1)
}

/// Raises the metadata version to 2 if a replica needs repair, because version 1 has no command to report that.
async fn enable_loss_reports(cluster: &Arc<Cluster>) {
    let (image, partitions) = (cluster.image(), cluster.partitions());
    if image.metadata_version() >= MetadataVersion::V2 {
        return;
    }
    let offline = partitions.offline_replicas().into_keys();
    let mut damaged = offline.chain(partitions.corrupt_replicas());
    if damaged.any(|key| partition_state(&image, key).is_some_and(|state| state.replicas.len() > 1)) {
        // A failure is retried for as long as the replica needs repair.
        if raise_metadata_version(cluster.quorum(), MetadataVersion::V2, "a replica is lost or damaged").await.is_ok() {
            cluster.apply_latest_image().await;
        }
    }
}

/// Takes this broker's corrupt replicas offline, if another replica can serve the partition. The last in-sync replica
/// keeps serving.
async fn take_corrupt_replicas_offline(cluster: &Arc<Cluster>) {
    let node_id = cluster.node_id();
    for key in cluster.partitions().corrupt_replicas() {
        if cluster.partitions().is_dir_offline(key) {
            continue;
        }
        let image = cluster.image();
        let Some(state) = partition_state(&image, key).filter(|_| image.metadata_version() >= MetadataVersion::V2)
        else {
            continue;
        };
        let can_go_offline = match state.isr.contains(&node_id) {
            true if may_leave_isr(&image, state, node_id) => leave_isr(cluster, key).await == Ok(1),
            true => blocks_trusted_replica(cluster, key, state) || has_successor_with_tail(cluster, key, state),
            false => state.leader != NO_LEADER && cluster.partitions().are_leaders_current(),
        };
        if can_go_offline {
            cluster.partitions().run_disk_work(move |partitions| partitions.take_offline(key)).await;
        }
    }
}

/// Whether a corrupt replica may leave the ISR now. A corrupt follower waits for any replica that is catching up, so
/// that the ISR stays large enough for writes. A corrupt leader does not wait, because its damage may be what keeps
/// that replica from catching up.
fn may_leave_isr(image: &Image, state: &PartitionState, node_id: i32) -> bool {
    let is_catching_up = |id: &i32| image.is_active(*id) && !state.isr.contains(id);
    image.has_fallback_replica(state, node_id)
        && (state.leader == node_id || !state.replicas.iter().any(is_catching_up))
}

/// Whether this leader's uncommitted, damaged records keep a restarted replica out of the ISR. Nothing would ever be committed
/// again, unless the leader goes offline so that an election compares the logs.
fn blocks_trusted_replica(cluster: &Cluster, key: PartitionKey, state: &PartitionState) -> bool {
    let stuck = cluster.partitions().get_open(key.0, key.1).map(|partition| partition.followers_stuck_at_damage());
    stuck.into_iter().flatten().any(|id| state.is_trusted(id) && cluster.image().is_active(id))
}

/// Whether a follower has records in place of this leader's implausible tail. That follower cannot join the ISR, but it wins an
/// election, for which all replicas must be running.
fn has_successor_with_tail(cluster: &Cluster, key: PartitionKey, state: &PartitionState) -> bool {
    cluster.partitions().get_open(key.0, key.1).is_some_and(|partition| partition.is_tail_salvaged())
        && state.replicas.iter().all(|id| cluster.image().is_active(*id))
}

/// Removes this replica from the ISR. The controller rejects the request if no other replica is in sync, so one replica
/// stays even if all are corrupt.
async fn leave_isr(cluster: &Arc<Cluster>, key: PartitionKey) -> Result<usize, ErrorCode> {
    let led = cluster.partitions().get_open(key.0, key.1).filter(|partition| partition.is_leader());
    // If this replica leads, first let the followers fetch the records written with acks=1. Continue even if the damage
    // keeps them from catching up.
    let _transfer = LeadershipTransfer::start(led.into_iter().collect()).await;
    resign_partitions(cluster, &[partition_id(key)]).await
}

/// Reports newly found data loss to the controller, and repairs the replicas whose loss the controller has recorded.
async fn repair_offline_replicas(cluster: &Arc<Cluster>) {
    let image = cluster.image();
    let (mut unreported, mut reported) = (Vec::new(), Vec::new());
    for (key, stage) in cluster.partitions().offline_replicas() {
        if partition_state(&image, key).is_none_or(|state| state.replicas.len() <= 1) {
            continue;
        }
        match stage {
            RepairStage::DirOffline => {}
            // After a failed flush, neither a rename nor a truncation is durable.
            _ if cluster.partitions().is_dir_offline(key) => {}
            RepairStage::Unreported if image.metadata_version() >= MetadataVersion::V2 => unreported.push(key),
            // `enable_loss_reports` has yet to raise the version.
            RepairStage::Unreported => {}
            RepairStage::Unreadable { .. } => reported.push(key),
        }
    }
    if !unreported.is_empty() {
        let assess = move |partitions: &Partitions| {
            let report = |key: PartitionKey| {
                let loss: Loss = partitions.assess_loss(image.topic_by_id(key.0)?, key.1);
                Some(ReplicaReport { partition: partition_id(key), finding: ReplicaFinding::Loss(loss) })
            };
            unreported.into_iter().filter_map(report).collect::<Vec<_>>()
        };
        let reports = cluster.partitions().run_disk_work(assess).await.unwrap_or_default();
        reported.extend(send_reports(cluster, &reports).await);
    }
    for key in reported {
        cluster.partitions().run_disk_work(move |partitions| partitions.repair(key)).await;
    }
}

/// Reports to the controller each leader that lacks records of a local replica. The follower detects the problem again
/// with every fetch, so a lost report needs no retry here.
async fn dispute_leaders(cluster: &Arc<Cluster>) {
    // The controller would log each report, only to reject it.
    if !cluster.image().is_active(cluster.node_id()) {
        return;
    }
    let report = |(key, leader_epoch)| ReplicaReport {
        partition: partition_id(key),
        finding: ReplicaFinding::LeaderLacksRecords { leader_epoch },
    };
    let reports: Vec<_> = cluster.partitions().replication_queues().take_disputes().into_iter().map(report).collect();
    send_reports(cluster, &reports).await;
}
