//! What metrics, `/readyz` and the tools report when some of three brokers are down.

use std::process::Command;

use test_support::binary_under_test::ottla_path;
use test_support::broker_process::DEADLINE;
use test_support::http_client::get;
use tokio::time::{Duration, Instant, sleep};

use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "watched";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const REPLICA_MANAGER_PREFIX: &str = "kafka_server_replicamanager";
const CONTROLLER_PREFIX: &str = "kafka_controller_kafkacontroller";
const FETCHER_MANAGER_PREFIX: &str = "kafka_server_replicafetchermanager";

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
async fn until_served_by(nodes: &TestCluster, serving: f64, partition_count: f64) {
    let under_replicated = if serving < 3.0 { partition_count } else { 0.0 };
    let wanted = [
        (format!("{CONTROLLER_PREFIX}_activecontrollercount"), 1.0),
        (format!("{CONTROLLER_PREFIX}_activebrokercount"), serving),
        (format!("{CONTROLLER_PREFIX}_fencedbrokercount"), 3.0 - serving),
        (format!("{CONTROLLER_PREFIX}_offlinepartitionscount"), 0.0),
        (format!("{REPLICA_MANAGER_PREFIX}_leadercount"), partition_count),
        (format!("{REPLICA_MANAGER_PREFIX}_partitioncount"), serving * partition_count),
        (format!("{REPLICA_MANAGER_PREFIX}_underreplicatedpartitions"), under_replicated),
        (format!("{REPLICA_MANAGER_PREFIX}_atminisrpartitioncount"), under_replicated),
        (format!("{REPLICA_MANAGER_PREFIX}_underminisrpartitioncount"), 0.0),
        (format!("{FETCHER_MANAGER_PREFIX}_maxlag"), 0.0),
    ];
    until_metrics(nodes, &wanted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_and_doctor_report_down_brokers_until_they_return() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 3, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let partition_count = metric_sum(&nodes, &format!("{CONTROLLER_PREFIX}_globalpartitioncount"));
    assert!(partition_count >= 3.0);
    until_served_by(&nodes, 3.0, partition_count).await;
    assert!(doctor_finding(&nodes, "ok", "cluster").contains("3 brokers are active"));
    assert!(metric_sum(&nodes, &format!("{FETCHER_MANAGER_PREFIX}_minfetchrate")) > 0.0);

    nodes.kill(3);
    until_served_by(&nodes, 2.0, partition_count).await;
    until_counter_reaches(&nodes, &format!("{REPLICA_MANAGER_PREFIX}_isrshrinks_total"), 3.0).await;
    until_counter_reaches(&nodes, "kafka_controller_controllerstats_leaderelectionrateandtimems_count", 1.0).await;
    assert_eq!(metric_sum(&nodes, "kafka_controller_controllerstats_uncleanleaderelections_total"), 0.0);
    let cluster_finding = doctor_finding(&nodes, "warn", "cluster");
    assert!(cluster_finding.contains("broker 3 is fenced"), "{cluster_finding}");
    let partitions_finding = doctor_finding(&nodes, "warn", "partitions");
    assert!(
        partitions_finding.contains("broker 3 is down") && partitions_finding.contains("; fix: restart broker 3"),
        "{partitions_finding}"
    );
    let cluster_output = run_tool(&nodes, &["cluster"]);
    assert!(cluster_output.contains("fenced") && cluster_output.contains("broker 3 is down"), "{cluster_output}");

    // One node of three is not a majority.
    nodes.kill(2);
    until_metrics(
        &nodes,
        &[
            (format!("{CONTROLLER_PREFIX}_activecontrollercount"), 0.0),
            (format!("{REPLICA_MANAGER_PREFIX}_leadercount"), 0.0),
        ],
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
    until_served_by(&nodes, 3.0, partition_count).await;
    until_counter_reaches(&nodes, &format!("{REPLICA_MANAGER_PREFIX}_isrexpands_total"), 1.0).await;
    assert!(doctor_finding(&nodes, "ok", "partitions").contains("have a leader and a full ISR"));
}
