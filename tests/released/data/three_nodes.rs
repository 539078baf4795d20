//! Tests samples (saved data directories) of a three-node cluster that earlier releases wrote: replicated topics,
//! groups, transactions, users, ACLs and schemas.
//!
//! The nodes start on other addresses than they had when the sample was written, like a cluster that is restored on new
//! machines.

use std::fs;
use std::path::Path;
use std::process::Command;

use client::{Cluster, Connection, StartOffset, TopicPartition, list_offsets};
use protocol::messages::{DescribeAclsRequest, DescribeUserScramCredentialsRequest};
use security::ClientSecurity;
use test_support::binary_under_test::ottla_path;
use test_support::http_client::{get, send};
use test_support::supervisor::{Node, Supervisor};

use super::state_listing::{self, leader_connection, list_state};
use super::{
    IDEMPOTENT_TOPIC, LENIENT_SETTINGS, assert_clients_continue, assert_same_state, populate, releases, sample,
    settings,
};

pub(super) const STOPPED: &str = "three-nodes-stopped";
const KILLED: &str = "three-nodes-killed";
/// The subnet in which sample clusters are written. A sample stores its nodes' addresses. No other test uses this
/// subnet, so a node started from a sample cannot reach another test's cluster.
pub(super) const SAMPLE_SUBNET: &str = "127.1.0";
const SASL_PORT: u16 = 25394;
const USER: &str = "alice";
const PASSWORD: &str = "her-secret";
const SETTINGS: [&str; 7] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "sasl.enabled.mechanisms=SCRAM-SHA-512",
    "ottla.http.login=none",
    "inter.broker.listener.name=PLAINTEXT",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
];
/// In ACL filters, matches every value.
const ANY: i8 = 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cleanly_stopped_cluster_samples_load_completely() {
    assert_all_samples_load(STOPPED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashed_cluster_samples_load_completely() {
    assert_all_samples_load(KILLED).await;
}

/// Checks the cluster sample `name` of every release that has one. The oldest releases have no cluster samples.
async fn assert_all_samples_load(name: &str) {
    let mut samples: Vec<_> = releases().iter().map(|release| release.join(name)).collect();
    samples.retain(|sample| sample.with_extension("txt").exists());
    assert!(!samples.is_empty());
    for sample in samples {
        assert_sample_loads(&sample).await;
    }
}

/// Starts a cluster on a sample's data directories, without waiting for it.
pub(super) fn start_from(sample: &Path) -> Supervisor {
    start_program_from(Path::new(ottla_path()), sample)
}

/// Like [`start_from`], with another binary than the one under test.
pub(super) fn start_program_from(program: &Path, sample: &Path) -> Supervisor {
    let mut nodes = Supervisor::new(3, program, &SETTINGS);
    sample::unpack(sample, nodes.root());
    configure(&mut nodes);
    nodes.start_all();
    nodes
}

async fn assert_sample_loads(sample: &Path) {
    let mut nodes = start_from(sample);
    let expected = fs::read_to_string(sample.with_extension("txt")).unwrap();
    let expected: Vec<String> = expected.lines().map(str::to_owned).collect();
    assert_same_state(&expected, &read_all(&mut nodes).await, sample);
    for node in nodes.nodes.values() {
        assert_user_can_authenticate(node).await;
    }

    assert_clients_continue(&nodes.client().await).await;
    let schemas = expected.iter().filter(|line| line.starts_with("schema ")).count();
    assert_eq!(register_schema(&nodes.nodes[&2], "added-value", "Added"), schemas + 1, "schema ids are not reused");
    let changed = read_all(&mut nodes).await;
    if sample.ends_with(STOPPED) {
        nodes.stop_all();
    } else {
        nodes.kill_all();
    }
    nodes.start_all();
    assert_same_state(&changed, &read_all(&mut nodes).await, sample);
}

fn configure(nodes: &mut Supervisor) {
    for node in nodes.nodes.values_mut() {
        let (clients, controller) = (node.client_address(), node.controller_address());
        let sasl = format!("{}:{SASL_PORT}", node.host);
        node.settings
            .push(format!("listeners=PLAINTEXT://{clients},SASL_PLAINTEXT://{sasl},CONTROLLER://{controller}"));
        node.settings.extend(LENIENT_SETTINGS.map(str::to_owned));
    }
}

/// Runs the broker binary `program` to create two samples of cluster data in the directory `release`: one from a
/// cluster that was stopped cleanly, and one from a cluster that was killed.
pub(super) async fn create_samples(program: &Path, release: &Path) {
    for name in [STOPPED, KILLED] {
        let sample = release.join(name);
        let mut nodes = Supervisor::in_subnet(SAMPLE_SUBNET, 3, program, &SETTINGS);
        let clock = sample::build_clock_shim(nodes.root());
        nodes.nodes.values_mut().for_each(|node| node.preload = Some(clock.clone()));
        configure(&mut nodes);
        nodes.start_all();
        let acknowledged = fill(&mut nodes).await;
        let cluster = nodes.client().await;
        if name == STOPPED {
            settings::force_metadata_snapshot(&cluster, IDEMPOTENT_TOPIC).await;
        }
        let stored = read_all(&mut nodes).await;
        let lost: Vec<_> = acknowledged.iter().filter(|line| !stored.contains(line)).collect();
        assert!(lost.is_empty(), "acknowledged, but missing: {lost:#?}");
        if name == STOPPED {
            nodes.stop_all();
        } else {
            let topic_partition = TopicPartition::new(IDEMPOTENT_TOPIC, 0);
            let batches =
                state_listing::read_batches(&*leader_connection(&cluster, &topic_partition).await, &topic_partition, 0)
                    .await;
            nodes.kill_all();
            sample::append_torn_batch(&nodes.node(2).data_dir.join(topic_partition.to_string()), &batches[0]);
        }
        sample::pack(&nodes.root().join("data"), &sample);
        fs::write(sample.with_extension("txt"), stored.join("\n") + "\n").unwrap();

        // Check that the binary that wrote the sample can restart on this data and returns the same contents.
        nodes.start_all();
        assert_same_state(&stored, &read_all(&mut nodes).await, &sample);
    }
}

/// Fills the cluster with data. Returns the acknowledged records as text lines, in the format of `read_all`.
async fn fill(nodes: &mut Supervisor) -> Vec<String> {
    nodes.wait_until_healthy().await;
    let acknowledged = populate::fill_cluster(nodes).await.0;
    let node = &nodes.nodes[&1];
    for arguments in [
        &["user", "create", USER, "--password", PASSWORD][..],
        &["user", "create", "deleted", "--password", PASSWORD],
        &["user", "delete", "deleted"],
        &["acl", "allow", USER, "consume", "topic:numbered", "group:classic"],
        &["acl", "deny", USER, "write", "topic:trans*", "--host", "192.0.2.7"],
        &["acl", "allow", "revoked", "all", "cluster"],
        &["acl", "remove", "revoked"],
    ] {
        let output = Command::new(&node.program).args(arguments).args(["-b", &node.client_address()]).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
    }
    assert_eq!(register_schema(node, "numbered-value", "Number"), 1);
    assert_eq!(register_schema(&nodes.nodes[&3], "transactions-value", "Transfer"), 2);
    acknowledged
}

/// Returns the schema's id.
fn register_schema(node: &Node, subject: &str, name: &str) -> usize {
    let body = format!(r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"{name}\",\"size\":1}}"}}"#);
    let response = send(&node.registry_address(), "POST", &format!("/subjects/{subject}/versions"), &body);
    assert_eq!(response.status, 200, "{}", response.body);
    let response: serde_json::Value = serde_json::from_str(&response.body).unwrap();
    response["id"].as_u64().unwrap() as usize
}

/// Everything that clients can read, once the cluster is healthy. Every node must report the same users, ACLs and schemas.
pub(super) async fn read_all(nodes: &mut Supervisor) -> Vec<String> {
    nodes.wait_until_healthy().await;
    nodes.wait_until("every leader serves its whole log", check_leaders).await;
    let cluster = nodes.client().await;
    let mut lines = list_state(&cluster).await;
    lines.extend(assignments(&cluster).await);
    let first = node_lines(&nodes.nodes[&1]).await;
    for node in nodes.nodes.values() {
        assert_eq!(node_lines(node).await, first, "nodes 1 and {} differ", node.id);
    }
    lines.extend(first);
    lines.sort();
    lines
}

/// Checks that every leader returns its latest offset. A new leader does so only after its followers have fetched from
/// it.
async fn check_leaders(nodes: &Supervisor) -> Result<(), String> {
    let cluster = nodes.client().await;
    let topics = cluster.topics(None).await.map_err(|error| error.to_string())?;
    let partitions: Vec<TopicPartition> = topics.iter().flatten().flat_map(|topic| topic.all_partitions()).collect();
    list_offsets(&cluster, &partitions, StartOffset::Latest).await.map(drop).map_err(|error| error.to_string())
}

async fn assignments(cluster: &Cluster) -> Vec<String> {
    let mut lines = Vec::new();
    for topic in cluster.topics(None).await.unwrap().into_iter().map(Result::unwrap) {
        lines.extend(topic.partitions.iter().map(|p| format!("replicas {}-{} {:?}", topic.name, p.index, p.replicas)));
    }
    lines
}

async fn node_lines(node: &Node) -> Vec<String> {
    let connection = Connection::connect(&node.client_address(), "released").await.unwrap();
    let mut lines = Vec::new();
    for user in connection.send(&DescribeUserScramCredentialsRequest { users: None }).await.unwrap().results {
        let credentials = user.credential_infos.iter();
        lines.extend(
            credentials.map(|c| format!("user {} mechanism={} iterations={}", user.user, c.mechanism, c.iterations)),
        );
    }
    let all = DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    for resource in connection.send(&all).await.unwrap().resources {
        let (kind, name, pattern) = (resource.resource_type, &resource.resource_name, resource.pattern_type);
        for acl in &resource.acls {
            lines.push(format!(
                "acl {kind} {name} pattern={pattern} {} host={} operation={} permission={}",
                acl.principal, acl.host, acl.operation, acl.permission_type
            ));
        }
    }
    let subjects: Vec<String> = serde_json::from_str(&get(&node.registry_address(), "/subjects").body).unwrap();
    for subject in subjects {
        let latest = get(&node.registry_address(), &format!("/subjects/{subject}/versions/latest")).body;
        let latest: serde_json::Value = serde_json::from_str(&latest).unwrap();
        lines.push(format!("schema {subject} version={} id={} {}", latest["version"], latest["id"], latest["schema"]));
    }
    lines
}

/// The stored SCRAM credential accepts its password, and the stored ACLs limit what the user sees.
async fn assert_user_can_authenticate(node: &Node) {
    let security = ClientSecurity::read(&|key| match key {
        "security.protocol" => Some("SASL_PLAINTEXT".to_owned()),
        "sasl.mechanism" => Some("SCRAM-SHA-512".to_owned()),
        "sasl.jaas.config" => Some(format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username={USER} password=\"{PASSWORD}\";"
        )),
        _ => None,
    });
    let cluster = Cluster::connect_as(&format!("{}:{SASL_PORT}", node.host), USER, security.unwrap()).await.unwrap();
    let topics = cluster.topics(None).await.unwrap();
    let names: Vec<String> = topics.into_iter().map(|topic| topic.unwrap().name.to_string()).collect();
    assert_eq!(names, [IDEMPOTENT_TOPIC]);
}
