//! Which nodes a secured cluster admits, with and without `ottla.cluster.secret`, and how it logs rejections.

use std::path::Path;
use std::process::Command;

use client::{Acks, Connection, Producer};
use fastrand::Rng;
use protocol::ErrorCode;
use protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use protocol::records::Codec;
use security::CertificateAuthority;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::http_client::get;
use test_support::supervisor::{Node, Supervisor};
use test_support::topics::record;

use crate::direct_requests::{ACKS_ALL, ReplicaClient};
use crate::test_cluster::{TestCluster, create_topic};
use crate::workload::{SETTINGS, Workload};

pub(crate) const SECRET: &str = "ottla.cluster.secret=between-us";
const REJECTED: &str = "refused a connection to the controller listener";
const ADDRESS_CHECK_FAILED: &str = "does not respond at any of their addresses";
const SECRET_MISMATCH: &str = "do not have the same secret";
const ROLLED_OUT: &str = "all nodes now authenticate with the cluster secret";

/// Waits for a line with all of `fragments` in the log of the node's current process.
async fn until_logged(nodes: &mut Supervisor, id: i32, fragments: &[&str]) {
    let has_line = async |nodes: &Supervisor| {
        let log = nodes.nodes[&id].log();
        let current = log.rsplit("---- test: starting").next().unwrap();
        let is_logged = current.lines().any(|line| fragments.iter().all(|fragment| line.contains(fragment)));
        is_logged.then_some(()).ok_or_else(|| format!("node {id} has not logged {fragments:?}"))
    };
    nodes.wait_until("a line is logged", has_line).await;
}

async fn until_ready(nodes: &mut Supervisor, id: i32) {
    nodes.wait_until("a node is ready", async |nodes| nodes.nodes[&id].http_get("/readyz")).await;
}

/// Runs `ottla doctor` against the node. Returns whether it failed, and its report.
fn doctor(node: &Node) -> (bool, String) {
    let output =
        Command::new(ottla_path()).args(["doctor", "--read-only", "-b", &node.client_address()]).output().unwrap();
    (!output.status.success(), String::from_utf8(output.stdout).unwrap())
}

/// Starts a node that is not in the cluster. It has its own addresses but the settings of `member`, including the voter
/// list.
fn start_unknown_node(member: &Node, settings: &[&str]) -> Supervisor {
    let mut unknown_node = Supervisor::new(1, Path::new(ottla_path()), &[]);
    let all_settings = member.settings.iter().map(String::as_str).chain(settings.iter().copied());
    unknown_node.node(1).settings = all_settings.map(str::to_owned).collect();
    unknown_node.start_all();
    unknown_node
}

/// Restarts each node with this build and with `ottla.cluster.secret` set. Writes must continue during and after each
/// restart. The nodes are stopped at the end.
pub(crate) async fn add_secret_under_load(mut nodes: Supervisor) -> Supervisor {
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, Rng::with_seed(1)).await;
    for id in [3, 2, 1] {
        nodes.node(id).stop();
        workload.await_progress(&mut nodes).await;
        nodes.node(id).program = ottla_path().into();
        nodes.node(id).settings.push(SECRET.to_owned());
        nodes.node(id).start();
        nodes.wait_until_healthy().await;
        workload.await_progress(&mut nodes).await;
        if id == 2 {
            // Restart node 3, which has no secret yet, to check that a restart does not break a partial rollout.
            nodes.node(3).kill();
            nodes.node(3).start();
            nodes.wait_until_healthy().await;
        }
    }
    for id in 1..=3 {
        until_logged(&mut nodes, id, &[ROLLED_OUT]).await;
    }
    workload.finish(&mut nodes).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_secret_only_the_configured_nodes_are_admitted() {
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &SETTINGS);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    until_logged(&mut nodes, 1, &["WARN", "only by address", "ottla.cluster.secret"]).await;
    assert!(!nodes.node(1).log().contains(REJECTED), "{}", nodes.node(1).log());
    let (fails, report) = doctor(nodes.node(1));
    assert!(fails && report.contains("FAIL  nodes       no cluster secret is set on broker 1, 2, 3"), "{report}");

    // Stop node 3, so that the last of the unknown nodes started below can claim its id and its address.
    nodes.node(3).stop();
    for (id, roles) in [(4, "broker,controller"), (5, "broker"), (3, "broker,controller")] {
        let mut unknown_node =
            start_unknown_node(nodes.node(1), &[&format!("node.id={id}"), &format!("process.roles={roles}")]);
        let rejected = format!("refused node {id} at");
        until_logged(&mut nodes, 1, &[REJECTED, &rejected, ADDRESS_CHECK_FAILED, "ottla.cluster.secret", "peer=127."])
            .await;
        until_logged(&mut unknown_node, 1, &[&rejected, ADDRESS_CHECK_FAILED]).await;
        unknown_node.node(1).http_get("/readyz").unwrap_err();
    }

    // A configured node is admitted with an empty disk too.
    std::fs::remove_dir_all(&nodes.node(3).data_dir).unwrap();
    nodes.node(3).start();
    nodes.wait_until_healthy().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn existing_broker_stays_admitted_when_security_is_enabled() {
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &[]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let mut broker = start_unknown_node(nodes.node(1), &["node.id=4", "process.roles=broker"]);
    until_ready(&mut broker, 1).await;
    for settings in [&SETTINGS[..], &[SECRET]] {
        for id in 1..=4 {
            let (cluster, id) = if id == 4 { (&mut broker, 1) } else { (&mut nodes, id) };
            cluster.node(id).stop();
            cluster.node(id).settings.extend(settings.iter().map(ToString::to_string));
            cluster.node(id).start();
            until_ready(cluster, id).await;
            until_ready(&mut broker, 1).await;
        }
    }
    until_logged(&mut nodes, 1, &[ROLLED_OUT]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_is_added_by_a_rolling_restart_and_then_required() {
    let mut nodes = add_secret_under_load(Supervisor::new(3, Path::new(ottla_path()), &SETTINGS)).await;
    // Restart all nodes, node 3 without the secret. Nodes 1 and 2 must remember that node 3 had the secret, and reject
    // it.
    nodes.node(3).settings.pop();
    nodes.start_all();
    for id in [1, 2] {
        until_logged(&mut nodes, id, &[REJECTED, SECRET_MISMATCH, "peer=127."]).await;
    }
    nodes.node(3).http_get("/readyz").unwrap_err();

    nodes.node(3).kill();
    nodes.node(3).settings.push(SECRET.to_owned());
    nodes.node(3).start();
    nodes.wait_until_healthy().await;
    let (_, report) = doctor(nodes.node(1));
    assert!(report.contains("quorum") && !report.contains("cluster secret"), "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_replaces_the_controller_listeners_credentials_by_a_rolling_restart() {
    let sasl = [
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        "sasl.mechanism.controller.protocol=PLAIN",
        "listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"node\" password=\"p\" user_node=\"p\";",
    ];
    add_secret_under_load(Supervisor::new(3, Path::new(ottla_path()), &[&SETTINGS[..], &sasl].concat())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn during_rollout_node_without_secret_is_admitted_only_from_a_member_address() {
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &[]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    nodes.node(1).stop();
    nodes.node(1).settings.push(SECRET.to_owned());
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    nodes.node(2).stop();
    nodes.node(3).stop();
    for (id, reason) in [(3, ADDRESS_CHECK_FAILED), (4, SECRET_MISMATCH)] {
        let _unknown_node = start_unknown_node(nodes.node(2), &[&format!("node.id={id}")]);
        until_logged(&mut nodes, 1, &[REJECTED, &format!("node {id} at"), reason]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_requires_its_secret_from_the_start() {
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &[SECRET]);
    nodes.node(3).settings.pop();
    nodes.start_all();
    until_logged(&mut nodes, 1, &[REJECTED, SECRET_MISMATCH]).await;
    nodes.node(3).http_get("/readyz").unwrap_err();
}

/// Gives the node's controller listener TLS, with a certificate from `issuer`.
fn use_tls(node: &mut Node, issuer: &CertificateAuthority, trusted: &CertificateAuthority, name: &str) {
    let issued = issuer.issue("node", &[name.to_owned()], 1).unwrap();
    node.settings.extend([
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL".to_owned(),
        format!("ssl.keystore.key={}", issued.key_pem.reveal()),
        format!("ssl.keystore.certificate.chain={}", issued.certificate_pem),
        format!("ssl.truststore.certificates={}", trusted.certificate_pem()),
    ]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_node_certificate_is_logged_with_reason() {
    let (trusted_ca, other_ca) =
        (CertificateAuthority::create("ours", 2).unwrap(), CertificateAuthority::create("other", 2).unwrap());
    let mut nodes = Supervisor::new(2, Path::new(ottla_path()), &[]);
    for (id, issuer) in [(1, &trusted_ca), (2, &other_ca)] {
        let host = nodes.node(id).host.clone();
        use_tls(nodes.node(id), issuer, &trusted_ca, &host);
    }
    nodes.start_all();
    until_logged(&mut nodes, 1, &[REJECTED, "the client's certificate CN=node is signed by CN=other", "peer=127."])
        .await;
    let handshake_failure = format!("TLS handshake with the node at {} failed", nodes.node(2).controller_address());
    until_logged(&mut nodes, 1, &[&handshake_failure, "is signed by CN=other"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_auth_none_is_honoured_and_nodes_are_then_checked_by_address() {
    let (trusted_ca, other_ca) =
        (CertificateAuthority::create("ours", 2).unwrap(), CertificateAuthority::create("other", 2).unwrap());
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &["listener.name.controller.ssl.client.auth=none"]);
    let mut unknown_node = Supervisor::new(1, Path::new(ottla_path()), &[]);
    unknown_node.node(1).settings = [&nodes.node(1).settings[..], &["node.id=4".to_owned()]].concat();
    use_tls(unknown_node.node(1), &other_ca, &trusted_ca, "outsider");
    for node in nodes.nodes.values_mut() {
        let host = node.host.clone();
        use_tls(node, &trusted_ca, &trusted_ca, &host);
    }
    nodes.start_all();
    nodes.wait_until_healthy().await;
    // The controller listener requests no client certificate, so the unknown node gets as far as the address check.
    unknown_node.start_all();
    until_logged(&mut nodes, 1, &[REJECTED, "refused node 4 at", ADDRESS_CHECK_FAILED]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_mismatch_between_nodes_is_logged_on_both() {
    let (ca, mut nodes) =
        (CertificateAuthority::create("ours", 2).unwrap(), Supervisor::new(2, Path::new(ottla_path()), &[]));
    use_tls(nodes.node(2), &ca, &ca, "node");
    nodes.start_all();
    until_logged(&mut nodes, 1, &[REJECTED, "the same security protocol", "peer=127."]).await;
    until_logged(&mut nodes, 2, &[REJECTED, "is not using TLS", "peer=127."]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_token_is_logged_when_client_only_disconnects() {
    let listeners = "listeners=SASL_PLAINTEXT://127.0.0.1:0";
    let node =
        BrokerProcess::start(&[listeners, "sasl.enabled.mechanisms=OAUTHBEARER", "ottla.oauthbearer.unsecured=true"]);
    let connection = Connection::connect(&node.address, "test").await.unwrap();
    connection.send(&SaslHandshakeRequest { mechanism: "OAUTHBEARER".to_owned() }).await.unwrap();
    connection.send(&SaslAuthenticateRequest { auth_bytes: "n,,\x01auth=Bearer a.b.c\x01\x01".into() }).await.unwrap();
    drop(connection);
    node.await_line(&["failed authentication: token rejected", "client=127.0.0.1:"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_is_changed_by_two_rolling_restarts() {
    const NEW: &str = "ottla.cluster.secret=new";
    let mut nodes = TestCluster::start_secured(3, &[]);
    create_topic(&nodes.client().await, "t", 3, 3).await;
    for previous in ["ottla.cluster.previous.secret=between-us", "ottla.cluster.previous.secret="] {
        for id in 1..=3 {
            let mut node = nodes.up.remove(&id).unwrap();
            assert!(node.stop().success());
            nodes.up.insert(id, node.restart_with(&[NEW, previous]));
            nodes.until_in_sync(id, "t").await;
            // The record is acknowledged only after every follower has logged in to its leader.
            let mut producer = Producer::new(&nodes.client().await, Acks::All, Codec::None);
            for partition in 0..3 {
                producer.send("t", partition, &[record("value")]).await.unwrap();
            }
        }
    }
    assert!(nodes.up.values().all(|node| !node.log().contains(SECRET_MISMATCH)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_brokers_client_id_escapes_no_quota_and_followers_are_no_consumers() {
    let nodes = TestCluster::start(3, &[]);
    let quota = [
        "quota",
        "set",
        "--client-id",
        "*",
        "producer-byte-rate=1000",
        "consumer-byte-rate=1000",
        "-b",
        &nodes.bootstrap,
    ];
    assert!(Command::new(ottla_path()).args(quota).status().unwrap().success());
    let cluster = nodes.client().await;
    create_topic(&cluster, "t", 1, 3).await;
    nodes.until_in_sync(1, "t").await;
    let leader_id = cluster.topic("t").await.unwrap().leader(0).unwrap();
    let (leader, client_id) = (&nodes.up[&leader_id], format!("broker-{}", leader_id % 3 + 1));
    let mut impostor = ReplicaClient::connect(leader, "t", 0).await;
    impostor.connection = Connection::connect(&leader.address, &client_id).await.unwrap();
    assert_eq!(impostor.produce(ACKS_ALL, &[0; 50_000]).await, ErrorCode::NONE);
    let has_series = |parts: [&str; 2]| {
        get(&leader.http_address(), "/metrics").body.lines().any(|line| parts.iter().all(|part| line.contains(part)))
    };
    assert!(has_series(["kafka_server_produce_", &client_id]) && !has_series(["kafka_server_fetch_", &client_id]));
    assert!(has_series(["requests_total", "\"Fetch\""]) && !has_series(["requests_total", "FetchConsumer"]));

    impostor.connection = Connection::connect(&leader.address, &client_id).await.unwrap();
    impostor.fetch(0).await;
    assert!(has_series(["kafka_server_fetch_", &client_id]) && has_series(["requests_total", "FetchConsumer"]));
}
