//! A topic's replication factor changes through the command line, topic files and the console, while clients produce.

use std::fs;

use test_support::http_client::send;

use crate::acked_record_checks::check_acknowledged;
use crate::broker_failover::{PARTITIONS, TOPIC};
use crate::cli_commands::{run_failing, run_ok, run_with_stdin};
use crate::load::Load;
use crate::test_cluster::{TestCluster, create_topic};

async fn until_isr_size(nodes: &TestCluster, size: usize) {
    for id in nodes.up.keys() {
        nodes
            .until_partitions(*id, TOPIC, |partitions| partitions.iter().all(|partition| partition.isr.len() == size))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_factor_is_raised_and_lowered_without_losing_records() {
    let mut nodes = TestCluster::start(3, &[]);
    nodes.until_all_brokers_are_listed().await;
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 1).await;
    let mut load = Load::start(&cluster, TOPIC, PARTITIONS).await;

    run_failing(&nodes, "topic alter missing -r 2", "missing");
    run_failing(&nodes, "topic alter load --partitions 9 -r 4", "needs 4 brokers, but only 3");
    assert_eq!(cluster.topic(TOPIC).await.unwrap().partition_count(), PARTITIONS, "a refused command changes nothing");
    assert_eq!(run_ok(&nodes, "topic alter load -r 3"), "topic load now has replication factor 3\n");
    until_isr_size(&nodes, 3).await;

    // Lowering the factor while a broker is dead must remove that broker's replicas, or the writes would stop.
    nodes.kill(3);
    until_isr_size(&nodes, 2).await;
    let apply = |args: &str| run_with_stdin(&nodes, args, "topics: [{name: load, replicas: 2}]").stdout;
    assert_eq!(apply("topic apply -f - --dry-run"), "load: would be changed\n  - replicas: 3\n  + replicas: 2\n");
    assert_eq!(apply("topic apply -f -"), "load: changed: replicas 3 -> 2\n");
    assert_eq!(apply("topic apply -f -"), "load: unchanged\n");
    assert!(cluster.topic(TOPIC).await.unwrap().partitions.iter().all(|partition| !partition.replicas.contains(&3)));
    load.await_progress().await;

    let console = nodes.up[&1].http_address();
    let set_factor = |body: &str| send(&console, "POST", "/api/topics/load/replicas", body);
    let refused = set_factor(r#"{"count": 3}"#);
    assert!(refused.status == 400 && refused.body.contains("needs 3 brokers, but only 2"), "{}", refused.body);
    assert_eq!(set_factor(r#"{"count": 0}"#).status, 400);
    nodes.restart_all();
    nodes.until_all_brokers_are_listed().await;
    assert_eq!(set_factor(r#"{"count": 3}"#).status, 200);
    until_isr_size(&nodes, 3).await;
    nodes.kill(1);
    load.await_progress().await;
    check_acknowledged(&cluster, TOPIC, &load.stop().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_file_adds_replicas_at_startup_but_never_removes_them() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("topics.yaml");
    fs::write(&path, "topics: [{name: load, partitions: 2, replicas: 1}]").unwrap();
    let mut nodes = TestCluster::start(3, &[&format!("ottla.topics.file={}", path.display())]);
    until_isr_size(&nodes, 1).await;
    // Restart a broker without replicas. A partition whose only replica is starting has no leader to copy from.
    let topic = nodes.client().await.topic(TOPIC).await.unwrap();
    let idle = (1..=3).find(|id| topic.partitions.iter().all(|partition| partition.replicas != [*id])).unwrap();
    for (replicas, line) in [(3, "changed: replicas 1 -> 3"), (1, "never removes replicas at startup")] {
        fs::write(&path, format!("topics: [{{name: load, replicas: {replicas}}}]")).unwrap();
        nodes.stop(idle);
        nodes.restart_all();
        nodes.up[&idle].await_line(&[line]);
        until_isr_size(&nodes, 3).await;
    }
}
