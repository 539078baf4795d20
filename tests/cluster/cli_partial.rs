//! The command-line tools never present a partial or stale result as complete.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::broker_process::OTTLA;
use crate::nodes::{Nodes, create_topic};
use crate::one_request::until_readyz;

#[derive(Debug)]
struct Run {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn run_with(nodes: &Nodes, line: &str, input: &str) -> Run {
    let mut command = Command::new(OTTLA);
    command.args(line.split(' ')).args(["-b", &nodes.bootstrap]).env("OTTLA_REGISTRY_URL", "none");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Run { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

fn run(nodes: &Nodes, line: &str) -> Run {
    run_with(nodes, line, "")
}

fn ok(nodes: &Nodes, line: &str) -> String {
    let done = run(nodes, line);
    assert_eq!(done.code, Some(0), "{line}: {done:?}");
    done.stdout
}

/// Runs a command that must fail and explain itself with `reason`.
fn incomplete(nodes: &Nodes, line: &str, reason: &str) -> String {
    let done = run(nodes, line);
    assert!(done.code == Some(1) && done.stderr.contains(reason), "{line}: {done:?}");
    done.stdout
}

/// Kills a broker, and waits until the others no longer see it as a leader or in an ISR of `replicated`.
async fn kill_and_settle(nodes: &mut Nodes, id: i32) {
    nodes.kill(id);
    for asked in nodes.up.keys() {
        nodes.until(*asked, "replicated", |seen| seen.iter().all(|one| !one.isr.contains(&id))).await;
        nodes.until(*asked, "single", |seen| seen.iter().any(|one| one.leader < 0)).await;
    }
}

/// Topic `single` has one partition with two records on each broker; `replicated` is on all brokers.
async fn start(settings: &[&str]) -> Nodes {
    let nodes = Nodes::start(3, settings);
    let cluster = nodes.client().await;
    create_topic(&cluster, "single", 3, 1).await;
    create_topic(&cluster, "replicated", 1, 3).await;
    nodes.until_in_sync(1, "replicated").await;
    for partition in 0..3 {
        let produced = run_with(&nodes, &format!("produce single -p {partition}"), "a\nb\n");
        assert_eq!(produced.code, Some(0), "{produced:?}");
    }
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offline_partition_is_reported() {
    let mut nodes = start(&["offsets.topic.num.partitions=3"]).await;
    ok(&nodes, "group reset g --topic single --to earliest");
    nodes.until_in_sync(1, "__consumer_offsets").await;
    assert_eq!(ok(&nodes, "consume single -e").lines().count(), 6);
    let healthy_list = ok(&nodes, "topic list");
    let leader = nodes.client().await.topic("single").await.unwrap().leader(1).unwrap();
    kill_and_settle(&mut nodes, leader).await;

    let reason = "partition single-1 is unavailable";
    for line in ["consume single -e", "consume single -e -n 50", "consume single --newest 50"] {
        assert_eq!(incomplete(&nodes, line, reason).lines().count(), 4, "{line}");
    }
    incomplete(&nodes, "consume single -e -g other", reason);
    assert_eq!(ok(&nodes, "consume single -e -p 0"), "a\nb\n");

    let group: Value = serde_json::from_str(&incomplete(&nodes, "group describe g -o json", reason)).unwrap();
    let lags = [0, 1, 2].map(|index| json!([group["positions"][index]["lag"], group["positions"][index]["available"]]));
    assert_eq!(json!([group["complete"], lags]), json!([false, [[2, true], [null, false], [2, true]]]));
    assert!(incomplete(&nodes, "group describe g", reason).contains("unknown"));
    assert!(ok(&nodes, "group list").contains("\ng "), "the coordinator failed over");

    let listed = run(&nodes, "topic list");
    assert_eq!((listed.code, &listed.stdout), (Some(0), &healthy_list), "scripts read the same columns");
    assert!(
        listed.stderr.contains("single: 1 offline") && listed.stderr.contains("replicated: 1 under-"),
        "{listed:?}"
    );
    assert!(ok(&nodes, "topic list --status").contains("1 offline"));
    let topics: Value = serde_json::from_str(&ok(&nodes, "topic list -o json")).unwrap();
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
        ok(&nodes, &format!("group reset {group} --topic single --to earliest"));
    }
    assert_eq!(ok(&nodes, "group list").lines().count(), 4);
    kill_and_settle(&mut nodes, 3).await;
    let listed = incomplete(&nodes, "group list", "groups may be missing: 1 of 3 partitions of __consumer_offsets");
    assert_eq!(listed.lines().count(), 3, "{listed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_quorum_is_named_as_the_cause() {
    let mut nodes = start(&[]).await;
    let survivor = nodes.controller().await;
    // Stopped together, so that the controller cannot fence the first before it loses its majority.
    let others: Vec<i32> = (1..=3).filter(|id| *id != survivor).collect();
    others.iter().for_each(|id| nodes.up[id].pause());
    others.iter().for_each(|id| nodes.kill(*id));
    until_readyz(&nodes.up[&survivor], "fenced").await;
    nodes.bootstrap = format!("{}:9092", nodes.host(survivor));

    let report = incomplete(&nodes, "doctor", "checks failed");
    assert!(report.contains("the controller quorum has no leader"), "{report}");
    assert!(!report.contains("advertised.listeners") && !report.contains("ok    partitions"), "{report}");

    let begun = Instant::now();
    let refused = run(&nodes, "topic create late");
    assert!(begun.elapsed() < Duration::from_secs(19), "it did not wait for the request to time out");
    assert!(refused.code == Some(1) && refused.stderr.contains("controller quorum is unavailable"), "{refused:?}");
    assert!(!refused.stderr.contains("TLS"), "{refused:?}");

    incomplete(&nodes, "group list", "no active controller");
    let listed = run(&nodes, "topic list --status");
    assert!(listed.stderr.contains("out of date") && !listed.stdout.contains(" ok"), "{listed:?}");
}
