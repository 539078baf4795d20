//! The command-line tools never present a partial or stale result as complete.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::cli_commands::{run, run_failing, run_ok, run_with_stdin};
use crate::direct_requests::until_readyz;
use crate::test_cluster::{TestCluster, create_assigned_topic, create_topic};

/// Kills a broker, and waits until the others no longer see it as a leader or in an ISR of `replicated`.
async fn kill_and_settle(nodes: &mut TestCluster, id: i32) {
    nodes.kill(id);
    for node_id in nodes.up.keys() {
        nodes
            .until_partitions(*node_id, "replicated", |partitions| {
                partitions.iter().all(|partition| !partition.isr.contains(&id))
            })
            .await;
        nodes
            .until_partitions(*node_id, "single", |partitions| partitions.iter().any(|partition| partition.leader < 0))
            .await;
    }
}

/// Starts a cluster with two topics. `single` has one unreplicated partition with two records on each broker;
/// `replicated` is on all brokers.
async fn start(settings: &[&str]) -> TestCluster {
    let nodes = TestCluster::start(3, settings);
    let cluster = nodes.client().await;
    create_assigned_topic(&cluster, "single", &[&[1], &[2], &[3]]).await;
    create_topic(&cluster, "replicated", 1, 3).await;
    nodes.until_in_sync(1, "replicated").await;
    for partition in 0..3 {
        let produced = run_with_stdin(&nodes, &format!("produce single -p {partition}"), "a\nb\n");
        assert_eq!(produced.code, Some(0), "{produced:?}");
    }
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offline_partition_is_reported() {
    let mut nodes = start(&["offsets.topic.num.partitions=3"]).await;
    run_ok(&nodes, "group reset g --topic single --to earliest");
    nodes.until_in_sync(1, "__consumer_offsets").await;
    assert_eq!(run_ok(&nodes, "consume single -e").lines().count(), 6);
    let healthy_list = run_ok(&nodes, "topic list");
    let leader = nodes.client().await.topic("single").await.unwrap().leader(1).unwrap();
    kill_and_settle(&mut nodes, leader).await;

    let reason = "partition single-1 is unavailable";
    for command_line in ["consume single -e", "consume single -e -n 50", "consume single --newest 50"] {
        assert_eq!(run_failing(&nodes, command_line, reason).lines().count(), 4, "{command_line}");
    }
    run_failing(&nodes, "consume single -e -g other", reason);
    assert_eq!(run_ok(&nodes, "consume single -e -p 0"), "a\nb\n");

    let group: Value = serde_json::from_str(&run_failing(&nodes, "group describe g -o json", reason)).unwrap();
    let lags = [0, 1, 2].map(|index| json!([group["positions"][index]["lag"], group["positions"][index]["available"]]));
    assert_eq!(json!([group["complete"], lags]), json!([false, [[2, true], [null, false], [2, true]]]));
    assert!(run_failing(&nodes, "group describe g", reason).contains("unknown"));
    assert!(run_ok(&nodes, "group list").contains("\ng "), "the coordinator failed over");

    let listed = run(&nodes, "topic list");
    assert_eq!((listed.code, &listed.stdout), (Some(0), &healthy_list), "scripts read the same columns");
    assert!(
        listed.stderr.contains("single: 1 offline") && listed.stderr.contains("replicated: 1 under-"),
        "{listed:?}"
    );
    assert!(run_ok(&nodes, "topic list --status").contains("1 offline"));
    let topics: Value = serde_json::from_str(&run_ok(&nodes, "topic list -o json")).unwrap();
    assert_eq!(json!([topics[0]["under_replicated_partitions"], topics[1]["offline_partitions"]]), json!([1, 1]));

    let report = run(&nodes, "doctor --read-only").stdout;
    assert!(report.contains("consumer lag is partly unknown") && !report.contains("ok    groups"), "{report}");
    assert!(report.contains("under-replicated: replicated-0, __consumer_offsets-"), "user topics first: {report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_coordinator_makes_the_group_list_incomplete() {
    let mut nodes = start(&["offsets.topic.num.partitions=3", "offsets.topic.replication.factor=1"]).await;
    // These names hash to three different partitions of the offsets topic.
    for group in ["a", "b", "c"] {
        run_ok(&nodes, &format!("group reset {group} --topic single --to earliest"));
    }
    assert_eq!(run_ok(&nodes, "group list").lines().count(), 4);
    kill_and_settle(&mut nodes, 3).await;
    let listed = run_failing(&nodes, "group list", "groups may be missing: 1 of 3 partitions of __consumer_offsets");
    assert_eq!(listed.lines().count(), 3, "{listed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_quorum_is_reported_as_the_cause() {
    let mut nodes = start(&[]).await;
    let survivor = nodes.controller().await;
    // Pause both other nodes before killing them, so that the controller loses its majority before it can fence either.
    let others: Vec<i32> = (1..=3).filter(|id| *id != survivor).collect();
    others.iter().for_each(|id| nodes.up[id].pause());
    others.iter().for_each(|id| nodes.kill(*id));
    until_readyz(&nodes.up[&survivor], "fenced").await;
    nodes.bootstrap = format!("{}:9092", nodes.host(survivor));

    let report = run_failing(&nodes, "doctor", "checks failed");
    assert!(report.contains("the controller quorum has no leader"), "{report}");
    assert!(!report.contains("advertised.listeners") && !report.contains("ok    partitions"), "{report}");

    let started = Instant::now();
    let rejected = run(&nodes, "topic create late");
    assert!(started.elapsed() < Duration::from_secs(19), "the command fails before the request times out");
    assert!(rejected.code == Some(1) && rejected.stderr.contains("controller quorum is unavailable"), "{rejected:?}");
    assert!(!rejected.stderr.contains("TLS"), "{rejected:?}");

    run_failing(&nodes, "group list", "no active controller");
    let listed = run(&nodes, "topic list --status");
    assert!(listed.stderr.contains("out of date") && !listed.stdout.contains(" ok"), "{listed:?}");
}
