//! Kafka clients on the controller listener (`--bootstrap-controller`, KIP-919), and who is refused there.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use client::Connection;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::frame::encode_request;
use protocol::messages::alter_partition_reassignments::{ReassignablePartition, ReassignableTopic};
use protocol::messages::*;
use security::CertificateAuthority;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::DEADLINE;

use crate::test_cluster::{TestCluster, create_topic};

const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SECRET: &str = "ottla.cluster.secret=between-us";
const QUORUM_STATUS: &str = "kafka-metadata-quorum describe --status";

/// Runs a tool with `--bootstrap-controller`, and returns its output, which is the error if it fails.
fn run(address: &str, properties: &str, command_line: &str) -> Result<String, String> {
    let mut config = tempfile::NamedTempFile::new().unwrap();
    write!(config, "default.api.timeout.ms=0\n{properties}").unwrap();
    let (tool, args) = command_line.split_once(' ').unwrap();
    let mut command = Command::new(ottla_path());
    command.arg(tool);
    // kafka-cluster takes its options after the subcommand, and the other tools before it.
    let (before, after) = if tool == "kafka-cluster" { (args, "") } else { ("", args) };
    command.args(before.split_whitespace()).args(["--bootstrap-controller", address, "--command-config"]);
    let output = command.arg(config.path()).args(after.split_whitespace()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[track_caller]
fn assert_contains(text: String, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in:\n{text}");
}

/// Sends one request on a new connection, and returns whether the node responds to it.
fn is_answered<R: Request>(address: &str, request: &R) -> bool {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket.write_all(&encode_request(request, 0, 1, Some("test")).concat()).unwrap();
    socket.read_exact(&mut [0]).is_ok()
}

/// Starts a node whose controller list names only itself, and waits until its controller listener is open.
fn start_standalone(settings: &[&str]) -> (TestCluster, String) {
    let nodes = TestCluster::start(1, settings);
    let (address, started) = (format!("{}:9093", nodes.host(1)), std::time::Instant::now());
    while TcpStream::connect(&address).is_err() {
        assert!(started.elapsed() < DEADLINE, "[timeout] {}", nodes.up[&1].log());
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    (nodes, address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_work_through_controller_only_and_combined_nodes() {
    let nodes = TestCluster::prepared(3);
    let [combined, controller] = [1, 2].map(|id| format!("{}:9093", nodes.host(id)));
    let voters = format!("controller.quorum.voters=1@{combined},2@{controller}");
    let listeners =
        [format!("listeners=CONTROLLER://{controller}"), format!("listeners=PLAINTEXT://{}:9092", nodes.host(3))];
    let mut nodes = nodes.add_nodes(vec![
        (1, vec![&voters]),
        (2, vec![&voters, "process.roles=controller", &listeners[0]]),
        (3, vec![&voters, "process.roles=broker", &listeners[1]]),
    ]);
    let client = nodes.client().await;
    create_topic(&client, "orders", 1, 2).await;
    for address in [&combined, &controller] {
        let run = |command_line: &str| run(address, "", command_line).unwrap();
        assert_contains(run(QUORUM_STATUS), &format!("CONTROLLER://{controller}"));
        assert_contains(run("kafka-features describe"), "metadata.version");
        let endpoints = run("kafka-cluster list-endpoints");
        assert_eq!(endpoints.matches("controller").count(), 2, "{endpoints}");
        assert_contains(run("kafka-configs --describe --all --broker 2"), "process.roles=controller ");
        run("kafka-configs --alter --broker 3 --add-config log.cleaner.threads=1");
        run("kafka-configs --alter --topic orders --add-config retention.ms=1234567");
        assert_contains(run("kafka-configs --describe --topic orders"), "retention.ms=1234567");
    }
    let alter_controller = "kafka-configs --alter --broker 2 --add-config log.cleaner.threads=1";
    assert_contains(run(&controller, "", alter_controller).unwrap_err(), "controller-only");

    // A move to a stopped broker cannot finish, so it is still there to list and cancel.
    nodes.stop(3);
    let topic = create_topics::CreatableTopic {
        name: "stuck".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let connection = Connection::connect(&controller, "test").await.unwrap();
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    assert_eq!(connection.send(&create).await.unwrap().topics[0].error_code, ErrorCode::NONE);
    nodes.until_partitions(1, "stuck", |partitions| partitions.iter().any(|partition| partition.leader == 1)).await;
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![1, 3]) }];
    let topics = vec![ReassignableTopic { name: "stuck".into(), partitions }];
    let response = connection.send(&AlterPartitionReassignmentsRequest { topics, ..Default::default() }).await.unwrap();
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NONE, "{response:?}");
    let plan = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(plan.path(), r#"{"version":1,"partitions":[{"topic":"stuck","partition":0,"replicas":[1,3]}]}"#)
        .unwrap();
    assert_contains(run(&controller, "", "kafka-reassign-partitions --list").unwrap(), "adding: 3");
    let cancel = format!("kafka-reassign-partitions --cancel --reassignment-json-file {}", plan.path().display());
    assert_contains(run(&controller, "", &cancel).unwrap(), "Successfully cancelled");
}

#[tokio::test]
async fn a_standalone_node_offers_only_the_controller_apis() {
    let (nodes, address) = start_standalone(&[]);
    assert_contains(run(&address, "", QUORUM_STATUS).unwrap(), "LeaderId:");
    let connection = Connection::connect(&address, "test").await.unwrap();
    let response = connection.send(&DescribeClusterRequest::default()).await.unwrap();
    assert_eq!(response.error_code, ErrorCode::MISMATCHED_ENDPOINT_TYPE);
    let unsupported = connection.send(&MetadataRequest::default()).await.unwrap_err();
    assert_contains(unsupported.to_string(), "does not support Metadata");
    assert!(is_answered(&address, &ApiVersionsRequest::default()));
    assert!(!is_answered(&address, &MetadataRequest::default()));
    assert!(!is_answered(&address, &FetchRequest::default()));
    assert!(!is_answered(&address, &EnvelopeRequest::default()));
    nodes.up[&1].await_line(&["the controller listener does not offer this API", "Envelope"]);
    assert!(!nodes.up[&1].log().contains("another node is joining"));
}

#[test]
fn a_secured_node_refuses_clients_that_its_controller_listener_cannot_authenticate() {
    let (nodes, address) = start_standalone(&[SECRET]);
    assert!(!is_answered(&address, &ApiVersionsRequest::default()));
    nodes.up[&1].await_line(&["cannot serve a Kafka client", "does not authenticate", "--bootstrap-server"]);
}

#[test]
fn sasl_and_acls_apply_on_the_controller_listener() {
    let nodes = TestCluster::start(
        2,
        &[
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
             required user_admin=\"a\" user_bob=\"b\";",
            "super.users=User:admin;User:ANONYMOUS",
            ACLS,
            SECRET,
        ],
    );
    let address = format!("{}:9093", nodes.host(1));
    let run_as = |user: &str, password: &str, command_line: &str| {
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username={user}\nsasl.password={password}"
        );
        run(&address, &properties, command_line)
    };
    assert!(is_answered(&address, &ApiVersionsRequest::default()));
    assert!(!is_answered(&address, &DescribeQuorumRequest::default()));
    assert_contains(run_as("admin", "wrong", QUORUM_STATUS).unwrap_err(), "uthentication");
    assert_contains(run_as("bob", "b", QUORUM_STATUS).unwrap_err(), "ClusterAuthorizationException");
    run_as("admin", "a", "kafka-acls --add --allow-principal User:carol --operation Read --topic orders").unwrap();
    assert_contains(run_as("admin", "a", "kafka-acls --list").unwrap(), "User:carol");

    // Clients that do not authenticate share the limit on pending handshakes, so the newest evict the oldest.
    let connect = |_| {
        let mut socket = TcpStream::connect(&address).unwrap();
        socket.write_all(&encode_request(&ApiVersionsRequest::default(), 0, 1, None).concat()).unwrap();
        socket.read_exact(&mut [0]).unwrap();
        socket
    };
    let mut idle: Vec<TcpStream> = (0..17).map(connect).collect();
    let oldest = idle[0].local_addr().unwrap();
    let _ = idle[0].read_to_end(&mut Vec::new());
    drop(idle.remove(0));
    assert!(!nodes.up[&1].log().contains(&format!("client={oldest} ")), "closed by the timeout, not evicted");
}

#[test]
fn a_client_certificate_names_the_principal() {
    let (ca, dir) = (CertificateAuthority::create("ours", 2).unwrap(), tempfile::tempdir().unwrap());
    let write = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name).display().to_string()
    };
    let keystore = |name: &str| {
        let issued = ca.issue(name, &["localhost".to_owned()], 1).unwrap();
        let pem = format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem);
        format!("ssl.keystore.location={}", write(&format!("{name}.pem"), &pem))
    };
    let truststore = format!("ssl.truststore.location={}", write("ca.crt", ca.certificate_pem()));
    let (_nodes, address) = start_standalone(&[
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
        "ssl.client.auth=required",
        "super.users=User:CN=admin;User:ANONYMOUS",
        &keystore("node"),
        &truststore,
        ACLS,
        SECRET,
    ]);
    let tls = format!("security.protocol=SSL\nssl.endpoint.identification.algorithm=\n{truststore}\n");
    assert_contains(run(&address, &format!("{tls}{}", keystore("admin")), QUORUM_STATUS).unwrap(), "LeaderId:");
    let denied = run(&address, &format!("{tls}{}", keystore("bob")), QUORUM_STATUS).unwrap_err();
    assert_contains(denied, "ClusterAuthorizationException");
    assert_contains(run(&address, &tls, QUORUM_STATUS).unwrap_err(), "certificate");
    assert!(run(&address, "", QUORUM_STATUS).is_err());
}
