//! Sets up several log directories for a broker, and inspects and moves their replicas.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::messages::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use protocol::messages::describe_log_dirs::{DescribeLogDirsPartition, DescribeLogDirsResult};
use protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};

use crate::broker_process::DEADLINE;

/// The `log.dirs` setting for these directories.
pub fn log_dirs_setting(dirs: &[&PathBuf]) -> String {
    format!("log.dirs={}", dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(","))
}

/// Connects to a broker. One that has just started may be ready before the other brokers list it in their metadata.
async fn connect(cluster: &Cluster, broker_id: i32) -> Arc<Connection> {
    let started = Instant::now();
    while cluster.address(broker_id).is_none() {
        assert!(started.elapsed() < DEADLINE, "[timeout] the metadata does not list broker {broker_id}");
        tokio::time::sleep(Duration::from_millis(10)).await;
        cluster.topics(Some(&[])).await.expect("a broker responds");
    }
    cluster.broker(broker_id).await.expect("the broker is reachable")
}

/// Describes a broker's directories, in the order of `log.dirs`.
pub async fn describe(cluster: &Cluster, broker_id: i32) -> Vec<DescribeLogDirsResult> {
    let connection = connect(cluster, broker_id).await;
    connection.send(&DescribeLogDirsRequest { topics: None }).await.expect("the broker responds").results
}

/// The replicas of `topic` that a directory lists.
pub fn replicas_of<'a>(dir: &'a DescribeLogDirsResult, topic: &str) -> &'a [DescribeLogDirsPartition] {
    dir.topics.iter().find(|listed| listed.name == topic).map_or(&[], |listed| &listed.partitions)
}

/// The partitions of `topic` in each directory, without future replicas.
pub fn placement(dirs: &[DescribeLogDirsResult], topic: &str) -> Vec<Vec<i32>> {
    let current = |dir| replicas_of(dir, topic).iter().filter(|one| !one.is_future_key).map(|one| one.partition_index);
    dirs.iter().map(|dir| current(dir).collect()).collect()
}

/// Waits until `condition` holds for a broker's directories.
pub async fn until_dirs(cluster: &Cluster, broker_id: i32, condition: impl Fn(&[DescribeLogDirsResult]) -> bool) {
    let started = Instant::now();
    loop {
        let dirs = describe(cluster, broker_id).await;
        if condition(&dirs) {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] broker {broker_id} still reports {dirs:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Asks a broker to move one replica to `dir`.
pub async fn request_move(cluster: &Cluster, broker_id: i32, topic: &str, partition: i32, dir: &Path) -> ErrorCode {
    let topics = vec![AlterReplicaLogDirTopic { name: topic.to_owned(), partitions: vec![partition] }];
    let request =
        AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path: dir.display().to_string(), topics }] };
    let connection = connect(cluster, broker_id).await;
    connection.send(&request).await.expect("the broker responds").results[0].partitions[0].error_code
}
