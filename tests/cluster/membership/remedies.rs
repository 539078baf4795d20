//! `ottla doctor` and the console report the same problems, and the commands in their remedies solve them.

use std::process::Command;

use serde_json::Value;
use test_support::binary_under_test::{ottla_path, run_to_completion};
use test_support::supervisor::Supervisor;

use super::{prepare, run_ok, run_through};

/// The checks that concern the cluster, as opposed to the way to it.
const SHARED_CHECKS: [&str; 5] = ["cluster", "partitions", "quorum", "failure", "groups"];

async fn start() -> Supervisor {
    let (mut nodes, _) = prepare(3, 3, &["ottla.auto.balance.enable=false"]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    nodes
}

/// Waits until both report the same findings, and `select` finds something in them.
async fn until_reported<T>(nodes: &mut Supervisor, select: impl Fn(&[Value]) -> Option<T>) -> T {
    let shared = |findings: &Value| -> Vec<Value> {
        let is_shared = |finding: &&Value| SHARED_CHECKS.iter().any(|check| finding["check"] == *check);
        findings.as_array().into_iter().flatten().filter(is_shared).cloned().collect()
    };
    // The rest of a message may have a time, or list partitions in another order.
    let summary = |findings: &[Value]| -> Vec<String> {
        let start = |finding: &Value| finding["what"].as_str().unwrap().split([',', ':']).next().unwrap().to_owned();
        findings
            .iter()
            .map(|finding| format!("{} {} {}", finding["level"], finding["outage"], start(finding)))
            .collect()
    };
    let check = async |nodes: &Supervisor| {
        let doctor = run_through(["-b", &nodes.nodes[&1].client_address()], "doctor --read-only -o json");
        let doctor = shared(&serde_json::from_str(&doctor.stdout).unwrap());
        let console: Value = serde_json::from_str(&nodes.nodes[&1].http_get("/api/cluster")?).unwrap();
        let console = shared(&console["findings"]);
        let is_same = summary(&doctor) == summary(&console) && select(&console).is_some();
        select(&doctor).filter(|_| is_same).ok_or(format!("{doctor:?}\n{console:?}"))
    };
    nodes.wait_until("doctor and the console agree", check).await
}

/// Waits for a finding, and runs the commands of its remedy that contain `wanted`, as a user would paste them.
async fn apply_remedy(nodes: &mut Supervisor, message: &str, wanted: &str) {
    let remedy = until_reported(nodes, |findings| {
        let finding = findings.iter().find(|finding| finding["what"].as_str().unwrap().contains(message))?;
        Some(finding["cure"].as_str()?.to_owned())
    });
    let remedy = remedy.await;
    let commands: Vec<&str> = remedy.split('`').skip(1).step_by(2).filter(|command| command.contains(wanted)).collect();
    assert!(!commands.is_empty(), "{remedy}");
    for command in commands {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ottla() {{ \"$0\" \"$@\"; }}; {command}"), ottla_path()]);
        shell.env("OTTLA_BOOTSTRAP_SERVER", nodes.nodes[&1].client_address());
        let output = run_to_completion(shell, "");
        assert!(output.status.success(), "{command}: {output:?}");
    }
}

fn is_all_ok(findings: &[Value]) -> Option<()> {
    let has = |check: &&str| findings.iter().any(|finding| finding["check"] == *check);
    (SHARED_CHECKS.iter().all(has) && findings.iter().all(|finding| finding["level"] == "ok")).then_some(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_replica_and_an_abandoned_group_are_remedied() {
    let mut nodes = start().await;
    run_ok(&nodes, "kafka-topics --create --topic sole --replica-assignment 2");
    let mut produce = Command::new(ottla_path());
    produce.args(["produce", "sole", "-b", &nodes.nodes[&1].client_address()]);
    assert!(run_to_completion(produce, "record\n".repeat(10_000)).status.success());
    run_ok(&nodes, "group reset unused --topic sole --to earliest");
    apply_remedy(&mut nodes, "if node 2 fails: it has the only replica", "").await;
    apply_remedy(&mut nodes, "group unused (Empty) has a lag of 10000", "").await;
    until_reported(&mut nodes, is_all_ok).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_disk_is_one_cause_and_its_remedies_bring_the_partition_back() {
    let mut nodes = start().await;
    run_ok(&nodes, "kafka-topics --create --topic sole --replica-assignment 3");
    nodes.node(3).kill();
    let roles = until_reported(&mut nodes, |findings| {
        let problems = findings.iter().filter(|finding| finding["level"] != "ok");
        let roles: Vec<_> = problems.map(|finding| format!("{} {}", finding["check"], finding["outage"])).collect();
        roles.iter().any(|role| role.contains("partitions")).then_some(roles)
    });
    let roles = roles.await;
    assert!(
        roles[0] == r#""cluster" "cause""# && roles[1..].iter().all(|role| role.contains("consequence")),
        "{roles:?}"
    );

    std::fs::remove_dir_all(&nodes.node(3).data_dir).unwrap();
    nodes.node(3).start();
    until_reported(&mut nodes, |findings| findings[0]["what"].as_str()?.contains("3 brokers").then_some(())).await;
    apply_remedy(&mut nodes, "offline (no leader), so reads and writes fail: sole-0", "").await;
    apply_remedy(&mut nodes, "if node 3 fails: it has the only replica", "").await;
    until_reported(&mut nodes, is_all_ok).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_removal_is_cancelled() {
    let (mut nodes, joiners) = prepare(4, 3, &["ottla.auto.balance.enable=false"]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    joiners.into_iter().for_each(|node| super::start(&mut nodes, node));
    nodes.wait_until("node 4 is ready", async |nodes| nodes.nodes[&4].http_get("/restartz")).await;
    run_ok(&nodes, "kafka-topics --create --topic moving --replica-assignment 4");
    let mut produce = Command::new(ottla_path());
    produce.args(["produce", "moving", "-b", &nodes.nodes[&1].client_address()]);
    assert!(run_to_completion(produce, format!("{}\n", "x".repeat(1000)).repeat(20_000)).status.success());
    run_ok(&nodes, "config set --topic moving leader.replication.throttled.replicas=*");
    run_ok(&nodes, "config set --broker 4 leader.replication.throttled.rate=1");
    run_ok(&nodes, "cluster remove 4 --no-wait");
    apply_remedy(&mut nodes, "node 4 is being removed", "--cancel").await;
    until_reported(&mut nodes, |findings| (!format!("{findings:?}").contains("being removed")).then_some(())).await;
}
