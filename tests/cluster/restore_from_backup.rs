//! A broker restored from an older backup lacks acknowledged records and must not become leader.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::acked_record_checks::{check_acknowledged, check_replicas};
use crate::broker_failover::{PARTITIONS, TOPIC, start_load};
use crate::test_cluster::TestCluster;

/// The metadata log's directory within a data directory.
const METADATA_DIR: &str = "ottla-metadata";

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status().unwrap();
    assert!(copied.success(), "failed to copy {}: {copied}", from.display());
}

/// After a full shutdown, broker 2 starts with partition data from an old backup. The test keeps its current metadata
/// log: if broker 2 had also lost committed metadata entries, the other brokers would have to start before it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_restored_from_old_backup_does_not_truncate_peers() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, mut load) = start_load(&nodes).await;
    let (data, backups) = (nodes.data_dirs().remove(&2).unwrap(), tempfile::tempdir().unwrap());
    let older = backups.path().join("data");
    nodes.stop(2);
    copy(&data, &older);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    load.await_progress().await;
    let written = load.stop().await;
    // Stop broker 2 last, so that the cluster would trust its log as the most complete unless it detects the restore.
    [1, 3, 2].into_iter().for_each(|id| nodes.stop(id));
    fs::remove_dir_all(older.join(METADATA_DIR)).unwrap();
    copy(&data.join(METADATA_DIR), &older.join(METADATA_DIR));
    fs::remove_dir_all(&data).unwrap();
    copy(&older, &data);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up[&2].await_line(&["WARN", "the data directory is an older copy"]);
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

/// The backup is taken from a running broker, like a volume snapshot. It therefore has the ID of the broker's latest
/// incarnation, and must be detected as stale although that ID matches. The other brokers keep running.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_restored_from_volume_snapshot_is_detected_as_stale() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, mut load) = start_load(&nodes).await;
    let (data, backups) = (nodes.data_dirs().remove(&2).unwrap(), tempfile::tempdir().unwrap());
    let snapshot = backups.path().join("data");
    nodes.up[&2].pause();
    copy(&data, &snapshot);
    nodes.up[&2].resume();
    nodes.until_in_sync(1, TOPIC).await;
    load.await_progress().await;
    nodes.stop(2);
    fs::remove_dir_all(&data).unwrap();
    copy(&snapshot, &data);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up[&2].await_line(&["WARN", "the data directory is an older copy"]);
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}
