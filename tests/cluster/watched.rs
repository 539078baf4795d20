//! What metrics, `/readyz` and the tools report when some of three brokers are down.

use std::process::Command;

use tokio::time::{Duration, Instant, sleep};

use crate::broker_process::{DEADLINE, OTTLA};
use crate::http_client::get;
use crate::nodes::{Nodes, create_topic};

const TOPIC: &str = "watched";
const LOOK_INTERVAL: Duration = Duration::from_millis(50);
const REPLICAS: &str = "kafka_server_replicamanager";
const CONTROLLER: &str = "kafka_controller_kafkacontroller";
const FETCHERS: &str = "kafka_server_replicafetchermanager";

/// Sums a metric over all running brokers, as dashboards do.
fn sum(nodes: &Nodes, name: &str) -> f64 {
    let of_one = |text: String| -> f64 {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let samples = lines.filter_map(|line| line.rsplit_once(' '));
        let ours = samples.filter(|(sample, _)| sample.split('{').next() == Some(name));
        ours.map(|(_, value)| value.parse::<f64>().unwrap()).sum()
    };
    nodes.up.values().map(|node| of_one(get(&node.http_address(), "/metrics").body)).sum()
}

/// Waits until the summed metrics have the expected values.
async fn until(nodes: &Nodes, wanted: &[(String, f64)]) {
    let begun = Instant::now();
    for (name, value) in wanted {
        loop {
            let found = sum(nodes, name);
            if found == *value {
                break;
            }
            assert!(begun.elapsed() < DEADLINE, "[timeout] {name} is {found}, not {value}");
            sleep(LOOK_INTERVAL).await;
        }
    }
}

/// Waits until a counter reaches `least`. Counters lag slightly behind what clients observe.
async fn until_counted(nodes: &Nodes, name: &str, least: f64) {
    let begun = Instant::now();
    while sum(nodes, name) < least {
        assert!(begun.elapsed() < DEADLINE, "[timeout] {name} is {}, below {least}", sum(nodes, name));
        sleep(LOOK_INTERVAL).await;
    }
}

/// Runs a tool against broker 1 and returns its output.
fn tool(nodes: &Nodes, words: &[&str]) -> String {
    let output = Command::new(OTTLA).args(words).args(["-b", &format!("{}:9092", nodes.host(1))]).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the doctor's line for `check`, which must have the given level.
fn finding(nodes: &Nodes, level: &str, check: &str) -> String {
    let report = tool(nodes, &["doctor", "--read-only"]);
    let is_it = |line: &&str| line.split_whitespace().take(2).eq([level, check]);
    report.lines().find(is_it).unwrap_or_else(|| panic!("no {level} {check}:\n{report}")).to_owned()
}

/// Waits until `serving` of the three brokers are active and lead all partitions.
async fn until_served_by(nodes: &Nodes, serving: f64, all: f64) {
    let lacking = if serving < 3.0 { all } else { 0.0 };
    let wanted = [
        (format!("{CONTROLLER}_activecontrollercount"), 1.0),
        (format!("{CONTROLLER}_activebrokercount"), serving),
        (format!("{CONTROLLER}_fencedbrokercount"), 3.0 - serving),
        (format!("{CONTROLLER}_offlinepartitionscount"), 0.0),
        (format!("{REPLICAS}_leadercount"), all),
        (format!("{REPLICAS}_partitioncount"), serving * all),
        (format!("{REPLICAS}_underreplicatedpartitions"), lacking),
        (format!("{REPLICAS}_atminisrpartitioncount"), lacking),
        (format!("{REPLICAS}_underminisrpartitioncount"), 0.0),
        (format!("{FETCHERS}_maxlag"), 0.0),
    ];
    until(nodes, &wanted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_brokers_are_told_of_until_they_are_back() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 3, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let all = sum(&nodes, &format!("{CONTROLLER}_globalpartitioncount"));
    assert!(all >= 3.0);
    until_served_by(&nodes, 3.0, all).await;
    assert!(finding(&nodes, "ok", "cluster").contains("3 brokers are active"));
    assert!(sum(&nodes, &format!("{FETCHERS}_minfetchrate")) > 0.0);

    nodes.kill(3);
    until_served_by(&nodes, 2.0, all).await;
    until_counted(&nodes, &format!("{REPLICAS}_isrshrinks_total"), 3.0).await;
    until_counted(&nodes, "kafka_controller_controllerstats_leaderelectionrateandtimems_count", 1.0).await;
    assert_eq!(sum(&nodes, "kafka_controller_controllerstats_uncleanleaderelections_total"), 0.0);
    let missing = finding(&nodes, "warn", "cluster");
    assert!(missing.contains("broker 3 is fenced"), "{missing}");
    let danger = finding(&nodes, "warn", "partitions");
    assert!(danger.contains("broker 3 is down") && danger.contains("; fix: restart broker 3"), "{danger}");
    let shown = tool(&nodes, &["cluster"]);
    assert!(shown.contains("fenced") && shown.contains("broker 3 is down"), "{shown}");

    // One node of three is not a majority.
    nodes.kill(2);
    until(&nodes, &[(format!("{CONTROLLER}_activecontrollercount"), 0.0), (format!("{REPLICAS}_leadercount"), 0.0)])
        .await;
    until(&nodes, &[("kafka_server_raftmetrics_current_leader".to_owned(), -1.0)]).await;
    let ready = get(&nodes.up[&1].http_address(), "/readyz");
    assert!(
        ready.status == 503 && ready.body.contains("cannot reach a majority of the nodes 1, 2, 3"),
        "{}",
        ready.body
    );
    assert!(finding(&nodes, "FAIL", "cluster").contains("the controller quorum has no leader"));

    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    until_served_by(&nodes, 3.0, all).await;
    until_counted(&nodes, &format!("{REPLICAS}_isrexpands_total"), 1.0).await;
    assert!(finding(&nodes, "ok", "partitions").contains("have a leader and a full ISR"));
}
