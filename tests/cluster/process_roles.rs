//! Brokers and controllers as separate nodes.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use client::{Acks, OutgoingRecord, Producer};
use protocol::messages::DescribeClusterRequest;
use protocol::records::Codec;
use serde_json::Value;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::get;
use test_support::partition_reader::read_partition;
use tokio::time::{Instant, sleep};

use crate::load::Load;
use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "orders";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn voters(nodes: &TestCluster, ids: &[i32]) -> String {
    let entries: Vec<String> = ids.iter().map(|id| format!("{id}@{}:9093", nodes.host(*id))).collect();
    format!("controller.quorum.voters={}", entries.join(","))
}

fn bootstrap_servers(nodes: &TestCluster, ids: &[i32]) -> String {
    let entries: Vec<String> = ids.iter().map(|id| format!("{}:9093", nodes.host(*id))).collect();
    format!("controller.quorum.bootstrap.servers={}", entries.join(","))
}

/// Which nodes have which roles.
#[derive(Clone, Copy, Default)]
struct Layout<'a> {
    brokers: &'a [i32],
    controllers: &'a [i32],
    combined: &'a [i32],
}

impl Layout<'_> {
    /// Starts all nodes at once, with listeners as Kafka's Compose files have them: a broker has no controller listener.
    fn start(self, nodes: TestCluster, common: &[&str]) -> TestCluster {
        let node_settings = |id: i32| {
            let host = nodes.host(id);
            match (self.brokers.contains(&id), self.controllers.contains(&id)) {
                (true, _) => vec!["process.roles=broker".to_owned(), format!("listeners=PLAINTEXT://{host}:9092")],
                (_, true) => vec!["process.roles=controller".to_owned(), format!("listeners=CONTROLLER://{host}:9093")],
                _ => Vec::new(),
            }
        };
        let ids = [self.brokers, self.controllers, self.combined].concat();
        let all: Vec<(i32, Vec<String>)> = ids.into_iter().map(|id| (id, node_settings(id))).collect();
        let all = all.iter().map(|(id, node_settings)| {
            (*id, node_settings.iter().map(String::as_str).chain(common.iter().copied()).collect())
        });
        nodes.add_nodes(all.collect())
    }
}

/// Runs a tool against one broker and returns its JSON output.
pub(crate) fn run_tool(nodes: &TestCluster, broker: i32, args: &[&str]) -> Value {
    let address = format!("{}:9092", nodes.host(broker));
    let output = Command::new(ottla_path()).args(args).args(["-o", "json", "-b", &address]).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Waits until the doctor has a finding of this level that contains `text`.
pub(crate) async fn until_doctor_reports(nodes: &TestCluster, broker: i32, level: &str, text: &str) {
    let started = Instant::now();
    loop {
        let report = run_tool(nodes, broker, &["doctor", "--read-only"]);
        let is_match = |finding: &Value| finding["level"] == level && finding["what"].as_str().unwrap().contains(text);
        if report.as_array().is_some_and(|findings| findings.iter().any(is_match)) {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "no {level} with {text:?}: {report:#}");
        sleep(POLL_INTERVAL).await;
    }
}

/// Checks that exactly these nodes are brokers, and that they share one replicated topic.
async fn assert_one_cluster(nodes: &TestCluster, brokers: &[i32]) {
    until_doctor_reports(nodes, brokers[0], "ok", &format!("; {} broker", brokers.len())).await;
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 3, -1).await;
    for id in brokers {
        nodes
            .until_partitions(*id, TOPIC, |partitions| {
                partitions.iter().all(|partition| partition.isr.len() == brokers.len())
            })
            .await;
    }
    for connection in cluster.brokers().await.unwrap() {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let described = connection.send(&request).await.unwrap();
        let ids: BTreeSet<i32> = described.brokers.iter().map(|broker| broker.broker_id).collect();
        assert_eq!(ids, brokers.iter().copied().collect());
        assert!(ids.contains(&described.controller_id), "clients send admin requests to {}", described.controller_id);
    }
    let record = OutgoingRecord { value: Some("first".into()), ..Default::default() };
    Producer::new(&cluster, Acks::All, Codec::None).send(TOPIC, 0, &[record]).await.unwrap();
    assert_eq!(read_partition(&cluster, TOPIC, 0).await.unwrap().records.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_controller_and_one_broker_form_a_cluster() {
    let nodes = TestCluster::prepared(1);
    let quorum = bootstrap_servers(&nodes, &[9]);
    let layout = Layout { brokers: &[1], controllers: &[9], ..Layout::default() };
    let nodes = layout.start(nodes, &[&quorum, "min.insync.replicas=1"]);
    assert_one_cluster(&nodes, &[1]).await;
    let http = nodes.up[&9].http_address();
    assert_eq!(["/healthz", "/livez", "/readyz"].map(|path| get(&http, path).status), [200; 3]);
    let metrics = get(&http, "/metrics").body;
    for line in ["kafkacontroller_activecontrollercount 1\n", "kafkacontroller_activebrokercount 1\n"] {
        assert!(metrics.contains(line), "{line}");
    }
    until_doctor_reports(&nodes, 1, "warn", "if node 9 fails: the metadata quorum would lose its majority").await;
    until_doctor_reports(&nodes, 1, "warn", "if node 1 fails: it has the only replica").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_survive_restart_of_their_only_controller() {
    let nodes = TestCluster::prepared(3);
    let quorum = voters(&nodes, &[9]);
    let mut nodes = Layout { brokers: &[1, 2, 3], controllers: &[9], ..Layout::default() }.start(nodes, &[&quorum]);
    assert_one_cluster(&nodes, &[1, 2, 3]).await;
    let cluster = nodes.client().await;
    for (round, shut_down) in [TestCluster::stop, TestCluster::kill].into_iter().enumerate() {
        shut_down(&mut nodes, 9);
        nodes.restart_all();
        create_topic(&cluster, &format!("after-{round}"), 1, 3).await;
    }
    nodes.kill(2);
    nodes.until_leader_replaced(2, TOPIC).await;
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    assert_eq!(read_partition(&cluster, TOPIC, 0).await.unwrap().records.len(), 1);
    let names = std::fs::read_dir(&nodes.data_dirs()[&9]).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().starts_with(TOPIC)).count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_controllers_tolerate_the_loss_of_the_active_one() {
    let nodes = TestCluster::prepared(3);
    let (all, only_one) = (bootstrap_servers(&nodes, &[7, 8, 9]), bootstrap_servers(&nodes, &[7]));
    let nodes = Layout { brokers: &[1, 2], controllers: &[7, 8, 9], ..Layout::default() }.start(nodes, &[&all]);
    // A broker may list only some of the controllers.
    let mut nodes = Layout { brokers: &[3], ..Layout::default() }.start(nodes, &[&only_one]);
    assert_one_cluster(&nodes, &[1, 2, 3]).await;
    until_doctor_reports(&nodes, 1, "ok", "voters 7, 8, 9 are caught up").await;
    let cluster = nodes.client().await;
    create_topic(&cluster, "loaded", 3, 3).await;
    let load = Load::start(&cluster, "loaded", 3).await;
    let active = nodes.controller().await;
    nodes.kill(active);
    let other = if active == 8 { 9 } else { 8 };
    until_doctor_reports(&nodes, 3, "warn", &format!("voter {active} is down")).await;
    until_doctor_reports(&nodes, 3, "warn", &format!("if node {other} fails: the metadata quorum would lose")).await;
    create_topic(&cluster, "after", 1, 3).await;
    let described = run_tool(&nodes, 2, &["cluster"]);
    assert_eq!(described["voters"].as_array().unwrap().len(), 3, "{described}");
    assert!(described["controller"].as_i64().is_some_and(|id| id >= 7 && id != i64::from(active)), "{described}");
    load.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_a_combined_node_that_is_the_only_voter() {
    let nodes = TestCluster::prepared(3);
    let quorum = bootstrap_servers(&nodes, &[1]);
    let nodes = Layout { combined: &[1], ..Layout::default() }.start(nodes, &[&quorum]);
    create_topic(&nodes.client().await, "before", 1, 1).await;
    // Node 3 has both roles, but its list of controllers names only node 1.
    let mut nodes = Layout { brokers: &[2], combined: &[3], ..Layout::default() }.start(nodes, &[&quorum]);
    assert_one_cluster(&nodes, &[1, 2, 3]).await;
    nodes.until_partitions(3, "before", |partitions| partitions[0].leader == 1).await;
    nodes.kill(1);
    nodes.restart_all();
    nodes.until_in_sync(2, TOPIC).await;
    assert!(!nodes.up[&1].log().contains("restarting"), "{}", nodes.up[&1].log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn min_isr_that_is_set_only_on_the_brokers_applies() {
    let nodes = TestCluster::prepared(2);
    let quorum = voters(&nodes, &[9]);
    let nodes = Layout { controllers: &[9], ..Layout::default() }.start(nodes, &[&quorum]);
    let mut nodes = Layout { brokers: &[1, 2], ..Layout::default() }.start(nodes, &[&quorum, "min.insync.replicas=1"]);
    assert_one_cluster(&nodes, &[1, 2]).await;
    nodes.stop(2);
    let record = OutgoingRecord { value: Some("second".into()), ..Default::default() };
    Producer::new(&nodes.client().await, Acks::All, Codec::None).send(TOPIC, 0, &[record]).await.unwrap();
}

#[test]
fn sole_voter_serves_clients_when_brokers_cannot_join() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let quorum = format!("controller.quorum.voters=1@{address}");
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{address}");
    let with_acls = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    for (setting, reason) in [("node.id=1", "cannot listen"), (with_acls, "ottla.cluster.secret")] {
        let mut node = BrokerProcess::start(&["process.roles=broker,controller", &quorum, &listeners, setting]);
        node.await_line(&["broker-only nodes cannot join", reason]);
        assert_eq!(get(&node.http_address(), "/readyz").status, 200);
        assert!(node.stop().success());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standalone_data_directory_stays_standalone_under_quorum_settings() {
    let mut node = BrokerProcess::start(&["listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "node.id=1"]);
    create_topic(&client::Cluster::connect(&node.address, "test").await.unwrap(), TOPIC, 1, 1).await;
    assert!(node.stop().success());
    let quorum = voters(&TestCluster::prepared(1), &[9]);
    for roles in ["process.roles=broker", "process.roles=controller", "process.roles=broker,controller"] {
        node = node.restart_with(&[roles, &quorum]);
        node.await_line(&["WARN", "keeps serving standalone", "To join"]);
        let cluster = client::Cluster::connect(&node.address, "test").await.unwrap();
        assert_eq!(cluster.topic(TOPIC).await.unwrap().leader(0).unwrap(), 1);
        assert!(node.stop().success());
    }
}
