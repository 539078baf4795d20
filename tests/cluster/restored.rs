//! A broker restored from an older backup lacks acknowledged records and must not become leader.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::faults::{PARTITIONS, TOPIC, loaded};
use crate::history::{check, check_replicas};
use crate::nodes::Nodes;

/// The metadata log's directory within a data directory.
const METADATA: &str = "ottla-metadata";

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status().unwrap();
    assert!(copied.success(), "{} is not copied: {copied}", from.display());
}

/// After a full shutdown, broker 2 starts with older partition data. It keeps its current metadata log: if it lost
/// entries that a majority had accepted, the other brokers would have to start first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_copy_takes_nothing_from_the_others() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, mut load) = loaded(&nodes).await;
    let (data, copies) = (nodes.data_dirs().remove(&2).unwrap(), tempfile::tempdir().unwrap());
    let older = copies.path().join("data");
    nodes.stop(2);
    copy(&data, &older);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    load.goes_on().await;
    let written = load.stop().await;
    // Stop broker 2 last, so that its log would be considered authoritative.
    [1, 3, 2].into_iter().for_each(|id| nodes.stop(id));
    fs::remove_dir_all(older.join(METADATA)).unwrap();
    copy(&data.join(METADATA), &older.join(METADATA));
    fs::remove_dir_all(&data).unwrap();
    copy(&older, &data);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up[&2].await_line(&["WARN", "the data directory is an older copy"]);
    check(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}

/// The copy is like a volume snapshot: it comes from the same incarnation that is stopped later. The other brokers
/// keep running.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_does_not_count_as_what_the_broker_had() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, mut load) = loaded(&nodes).await;
    let (data, copies) = (nodes.data_dirs().remove(&2).unwrap(), tempfile::tempdir().unwrap());
    let snapshot = copies.path().join("data");
    nodes.up[&2].pause();
    copy(&data, &snapshot);
    nodes.up[&2].resume();
    nodes.until_in_sync(1, TOPIC).await;
    load.goes_on().await;
    nodes.stop(2);
    fs::remove_dir_all(&data).unwrap();
    copy(&snapshot, &data);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up[&2].await_line(&["WARN", "the data directory is an older copy"]);
    let written = load.stop().await;
    check(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}
