//! Brokers with two log directories each: one directory fails or is replaced, and replicas move while clients produce.

use std::fs;
use std::path::PathBuf;

use client::{Acks, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use test_support::backup::run;
use test_support::fault_injection::InjectedFault;
use test_support::log_dirs::{describe, log_dirs_setting, placement, request_move, until_dirs};

use crate::acked_record_checks::check_acknowledged;
use crate::broker_failover::{PARTITIONS, TOPIC, start_load};
use crate::runbook;
use crate::test_cluster::{PartitionView, TestCluster};

/// Starts three brokers, and returns the directories of each, starting with broker 1.
fn start(root: &tempfile::TempDir) -> (TestCluster, [[PathBuf; 2]; 3]) {
    let nodes = TestCluster::prepared(3);
    let dirs = [1, 2, 3].map(|id| ["a", "b"].map(|name| root.path().join(format!("{id}{name}"))));
    let settings = dirs.each_ref().map(|[a, b]| log_dirs_setting(&[a, b]));
    let voters: Vec<_> = (1..=3).map(|id| format!("{id}@{}:9093", nodes.host(id))).collect();
    let voters = format!("controller.quorum.voters={}", voters.join(","));
    let all = (1..).zip(&settings).map(|(id, dirs)| (id, vec![&*voters, "min.insync.replicas=2", &**dirs]));
    (nodes.add_nodes(all.collect()), dirs)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_directory_takes_only_its_replicas_offline_and_is_repaired_once_replaced() {
    let root = tempfile::tempdir().unwrap();
    let (mut nodes, dirs) = start(&root);
    let (cluster, load) = start_load(&nodes).await;
    let placed = placement(&describe(&cluster, 2).await, TOPIC);
    let (failing_dir, failing) = (&dirs[1][1], &placed[1]);
    let only_failing_left = |partitions: &[PartitionView]| {
        let is_as_expected = |(index, view): (i32, &PartitionView)| match failing.contains(&index) {
            true => !view.isr.contains(&2) && [1, 3].contains(&view.leader),
            false => view.isr.len() == 3,
        };
        (0..).zip(partitions).all(is_as_expected)
    };
    let file = failing_dir.join(format!("{TOPIC}-{}/00000000000000000000.log", failing[0]));
    if let Some(_fault) = InjectedFault::inject(&nodes.up[&2], "fdatasync,fsync:error=EIO", Some(&file)) {
        nodes.until_partitions(1, TOPIC, only_failing_left).await;
    }

    nodes.kill(2);
    nodes.until_partitions(1, TOPIC, |partitions| partitions.iter().all(|view| !view.isr.contains(&2))).await;
    fs::remove_dir_all(failing_dir).unwrap();
    nodes.restart_all();
    nodes.until_partitions(1, TOPIC, only_failing_left).await;
    assert_eq!(placement(&describe(&nodes.client().await, 2).await, TOPIC), placed);

    nodes.stop(2);
    fs::create_dir(failing_dir).unwrap();
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up[&2].await_line(&["replica repaired"]);
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    assert!(file.exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_and_followers_move_between_directories_under_load() {
    let root = tempfile::tempdir().unwrap();
    let (mut nodes, dirs) = start(&root);
    let (cluster, load) = start_load(&nodes).await;
    for position in [1, 0] {
        for (id, dirs) in (1..).zip(&dirs) {
            for partition in 0..PARTITIONS {
                assert_eq!(request_move(&cluster, id, TOPIC, partition, &dirs[position]).await, ErrorCode::NONE);
            }
        }
        if position == 0 {
            nodes.kill(3);
            nodes.restart_all();
        }
        let client = nodes.client().await;
        for id in 1..=3 {
            until_dirs(&client, id, |dirs| placement(dirs, TOPIC)[position].len() == PARTITIONS as usize).await;
        }
    }
    nodes.until_in_sync(1, TOPIC).await;
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    for partition in 0..PARTITIONS {
        let name = format!("{TOPIC}-{partition}/00000000000000000000.log");
        let logs = dirs.each_ref().map(|[a, _]| fs::read(a.join(&name)).unwrap());
        assert!(logs[0] == logs[1] && logs[0] == logs[2], "the replicas of partition {partition} differ");
        assert!(dirs.iter().all(|[_, b]| !b.join(&name).exists()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_that_missed_a_run_is_reported_for_its_own_replicas_only() {
    let root = tempfile::tempdir().unwrap();
    let (mut nodes, dirs) = start(&root);
    let (cluster, mut load) = start_load(&nodes).await;
    load.await_progress().await;
    nodes.stop(2);
    // The broker cannot record its incarnation while a directory has the temporary file's name.
    let obstacle = dirs[1][1].join(".runs.tmp");
    fs::create_dir(&obstacle).unwrap();
    nodes.restart_all();
    nodes.up[&2].await_line(&["log directory offline", ".runs"]);
    load.await_progress().await;
    let written = load.stop().await;
    let described = describe(&nodes.client().await, 2).await;
    let count = |position: usize| described[position].topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
    assert!(count(0) > 0 && count(1) > 0, "{described:?}");

    [1, 3, 2].into_iter().for_each(|id| nodes.stop(id));
    fs::remove_dir(&obstacle).unwrap();
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up[&2].await_line(&["log directory out of date", &format!("replicas={}", count(1))]);
    assert!(!nodes.up[&2].log().contains("the data directory is an older copy"));
    check_acknowledged(&cluster, TOPIC, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_a_directory_from_before_its_first_records_is_out_of_date() {
    let root = tempfile::tempdir().unwrap();
    let ((mut nodes, dirs), copy) = (start(&root), root.path().join("copy"));
    nodes.up[&2].pause();
    runbook::copy(&dirs[1][1], &copy);
    nodes.up[&2].resume();
    let (cluster, mut load) = start_load(&nodes).await;
    load.await_progress().await;
    let written = load.stop().await;
    nodes.kill(2);
    runbook::copy(&copy, &dirs[1][1]);
    nodes.restart_all();
    nodes.up[&2].await_line(&["log directory out of date"]);
    nodes.until_in_sync(1, TOPIC).await;
    check_acknowledged(&cluster, TOPIC, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_copy_of_a_directory_is_reported_for_partitions_without_another_replica() {
    let root = tempfile::tempdir().unwrap();
    let ((mut nodes, dirs), copy) = (start(&root), root.path().join("copy"));
    run(&nodes.up[&1].address, "kafka-topics --create --topic alone --replica-assignment 2,2");
    let cluster = nodes.client().await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for partition in 0..2 {
        producer.send("alone", partition, &[OutgoingRecord::default()]).await.unwrap();
    }
    until_dirs(&cluster, 2, |dirs| placement(dirs, "alone").iter().all(|placed| placed.len() == 1)).await;
    nodes.stop(2);
    runbook::copy(&dirs[1][1], &copy);
    nodes.restart_all();
    assert!(!nodes.up[&2].log().contains("may be out of date"));
    nodes.stop(2);
    runbook::copy(&copy, &dirs[1][1]);
    nodes.restart_all();
    nodes.up[&2].await_line(&["partitions without another replica may be out of date", "first=alone-", "count=1"]);
}
