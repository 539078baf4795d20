//! What metrics, `/readyz` and the tools report when some of three brokers are down.

use std::process::Command;

use test_support::broker_process::DEADLINE;
use test_support::command::ottla_path;
use test_support::http_client::get;
use tokio::time::{Duration, Instant, sleep};

use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "watched";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const REPLICAS: &str = "kafka_server_replicamanager";
const CONTROLLER: &str = "kafka_controller_kafkacontroller";
const FETCHERS: &str = "kafka_server_replicafetchermanager";

/// Sums a metric over all running brokers, as dashboards do.
fn metric_sum(nodes: &TestCluster, name: &str) -> f64 {
    let node_sum = |text: String| -> f64 {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let samples = lines.filter_map(|line| line.rsplit_once(' '));
        let matching = samples.filter(|(sample, _)| sample.split('{').next() == Some(name));
        matching.map(|(_, value)| value.parse::<f64>().unwrap()).sum()
    };
    nodes.up.values().map(|node| node_sum(get(&node.http_address(), "/metrics").body)).sum()
}

/// Waits until the summed metrics have the expected values.
async fn until_metrics(nodes: &TestCluster, wanted: &[(String, f64)]) {
    let started = Instant::now();
    for (name, value) in wanted {
        loop {
            let found = metric_sum(nodes, name);
            if found == *value {
                break;
            }
            assert!(started.elapsed() < DEADLINE, "[timeout] {name} is {found}, not {value}");
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Waits until a counter reaches `minimum`. Counters lag slightly behind what clients observe.
async fn until_counter_reaches(nodes: &TestCluster, name: &str, minimum: f64) {
    let started = Instant::now();
    while metric_sum(nodes, name) < minimum {
        assert!(started.elapsed() < DEADLINE, "[timeout] {name} is {}, below {minimum}", metric_sum(nodes, name));
        sleep(POLL_INTERVAL).await;
    }
}

/// Runs a tool against broker 1 and returns its output.
fn run_tool(nodes: &TestCluster, args: &[&str]) -> String {
    let output =
        Command::new(ottla_path()).args(args).args(["-b", &format!("{}:9092", nodes.host(1))]).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the doctor's line for `check`, which must have the given level.
fn doctor_finding(nodes: &TestCluster, level: &str, check: &str) -> String {
    let report = run_tool(nodes, &["doctor", "--read-only"]);
    let is_match = |line: &&str| line.split_whitespace().take(2).eq([level, check]);
    report.lines().find(is_match).unwrap_or_else(|| panic!("no {level} {check}:\n{report}")).to_owned()
}

/// Waits until `serving` of the three brokers are active and lead all partitions.
async fn until_served_by(nodes: &TestCluster, serving: f64, all: f64) {
    let under_replicated = if serving < 3.0 { all } else { 0.0 };
    let wanted = [
        (format!("{CONTROLLER}_activecontrollercount"), 1.0),
        (format!("{CONTROLLER}_activebrokercount"), serving),
        (format!("{CONTROLLER}_fencedbrokercount"), 3.0 - serving),
        (format!("{CONTROLLER}_offlinepartitionscount"), 0.0),
        (format!("{REPLICAS}_leadercount"), all),
        (format!("{REPLICAS}_partitioncount"), serving * all),
        (format!("{REPLICAS}_underreplicatedpartitions"), under_replicated),
        (format!("{REPLICAS}_atminisrpartitioncount"), under_replicated),
        (format!("{REPLICAS}_underminisrpartitioncount"), 0.0),
        (format!("{FETCHERS}_maxlag"), 0.0),
    ];
    until_metrics(nodes, &wanted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_and_doctor_report_down_brokers_until_they_return() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 3, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let all = metric_sum(&nodes, &format!("{CONTROLLER}_globalpartitioncount"));
    assert!(all >= 3.0);
    until_served_by(&nodes, 3.0, all).await;
    assert!(doctor_finding(&nodes, "ok", "cluster").contains("3 brokers are active"));
    assert!(metric_sum(&nodes, &format!("{FETCHERS}_minfetchrate")) > 0.0);

    nodes.kill(3);
    until_served_by(&nodes, 2.0, all).await;
    until_counter_reaches(&nodes, &format!("{REPLICAS}_isrshrinks_total"), 3.0).await;
    until_counter_reaches(&nodes, "kafka_controller_controllerstats_leaderelectionrateandtimems_count", 1.0).await;
    assert_eq!(metric_sum(&nodes, "kafka_controller_controllerstats_uncleanleaderelections_total"), 0.0);
    let missing = doctor_finding(&nodes, "warn", "cluster");
    assert!(missing.contains("broker 3 is fenced"), "{missing}");
    let danger = doctor_finding(&nodes, "warn", "partitions");
    assert!(danger.contains("broker 3 is down") && danger.contains("; fix: restart broker 3"), "{danger}");
    let shown = run_tool(&nodes, &["cluster"]);
    assert!(shown.contains("fenced") && shown.contains("broker 3 is down"), "{shown}");

    // One node of three is not a majority.
    nodes.kill(2);
    until_metrics(
        &nodes,
        &[(format!("{CONTROLLER}_activecontrollercount"), 0.0), (format!("{REPLICAS}_leadercount"), 0.0)],
    )
    .await;
    until_metrics(&nodes, &[("kafka_server_raftmetrics_current_leader".to_owned(), -1.0)]).await;
    let ready = get(&nodes.up[&1].http_address(), "/readyz");
    assert!(
        ready.status == 503 && ready.body.contains("cannot reach a majority of the nodes 1, 2, 3"),
        "{}",
        ready.body
    );
    assert!(doctor_finding(&nodes, "FAIL", "cluster").contains("the controller quorum has no leader"));

    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    until_served_by(&nodes, 3.0, all).await;
    until_counter_reaches(&nodes, &format!("{REPLICAS}_isrexpands_total"), 1.0).await;
    assert!(doctor_finding(&nodes, "ok", "partitions").contains("have a leader and a full ISR"));
}
