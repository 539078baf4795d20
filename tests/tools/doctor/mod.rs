//! `ottla doctor` against a healthy broker and against common misconfigurations.

mod cluster;
pub(crate) mod mock;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, SocketType, bind, getsockname, listen, socket};
use serde_json::Value;
use test_support::binary_under_test::ottla;
use test_support::broker_process::BrokerProcess;
use test_support::ports::{free_address, free_port};
use test_support::tool_broker::{DEADLINE, ToolBroker};
use test_support::topics::create_topic;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol};

use self::mock::{MockBroker, broker_advertising, mock_server, tls_alert_server};

/// The doctor's timeout: long enough for a busy machine, and short enough for tests that wait for it to expire.
const TIMEOUT_MS: &str = "2000";

/// Runs the doctor and returns its exit code, stdout and stderr.
fn doctor(address: &str, args: &[&str]) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = ottla()
        .args(["doctor", "--bootstrap-server", address])
        .args(args)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .output()
        .unwrap();
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

/// Returns the line of a failed check. Asserts that the doctor exits with code 1 in time and that the line suggests a
/// remedy.
fn failed_check(address: &str, check: &str) -> String {
    let started = Instant::now();
    let (code, printed, stderr) = doctor(address, &["--timeout-ms", TIMEOUT_MS]);
    assert!(started.elapsed() < DEADLINE, "{:?}", started.elapsed());
    assert_eq!(code, Some(1), "{printed}");
    assert!(stderr.contains("checks failed"), "{stderr}");
    let is_match = |line: &&str| line.starts_with(&format!("FAIL  {check}"));
    let line = printed.lines().find(is_match).unwrap_or_else(|| panic!("no {check}: {printed}"));
    assert!(line.contains("; fix: "), "{line}");
    line.into()
}

#[test]
fn healthy_broker_passes_and_no_test_topic_remains() {
    let broker = ToolBroker::start(&["broker"]);
    let (code, printed, stderr) = doctor(&broker.address, &[]);
    assert_eq!((code, stderr.as_str()), (Some(0), ""), "{printed}");
    for check in
        ["name", "tcp", "protocol", "memory", "advertised", "disk", "partitions", "groups", "roundtrip", "clock"]
    {
        let is_match = |line: &&str| line.split_whitespace().nth(1) == Some(check);
        assert_eq!(printed.lines().filter(is_match).count(), 1, "{check}: {printed}");
    }
    let (_, json, _) = doctor(&broker.address, &["-o", "json"]);
    let findings: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(findings.as_array().unwrap().len(), printed.lines().count());
    assert!(findings.as_array().unwrap().iter().all(|finding| finding["level"] != "fail"), "{json}");

    let (code, printed, _) = doctor(&broker.address, &["--read-only"]);
    assert!(code == Some(0) && !printed.contains("roundtrip"), "{printed}");
    let listed = ottla().args(["topic", "list", "--internal", "-b", &broker.address]).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    assert!(listed.starts_with("NAME") && !listed.contains("doctor"), "{listed}");
}

#[tokio::test]
async fn hanging_transaction_gives_a_warning_until_it_is_aborted() {
    let broker =
        BrokerProcess::start(&["transaction.max.timeout.ms=500", "transaction.partition.verification.enable=false"]);
    let cluster = client::Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    let mut producer = RawTransactionalProducer::init(&cluster, "id", TransactionProtocol::V1, 500).await;
    assert!(!producer.produce("t", 0, &["unknown to the coordinator"]).await.is_error());
    let is_reported = || doctor(&broker.address, &["--read-only"]).1.contains("consumers stop, in 1 partition: t-0");
    let started = Instant::now();
    while !is_reported() {
        assert!(started.elapsed() < DEADLINE);
    }
    let abort = ["abort", "--topic", "t", "--partition", "0", "--start-offset", "0"];
    let status = ottla().args(["kafka-transactions", "--bootstrap-server", &broker.address]).args(abort).status();
    assert!(status.unwrap().success() && !is_reported());
}

#[test]
fn lagging_group_without_members_gives_a_warning() {
    let broker = ToolBroker::start(&["broker"]);
    let tool = |args: &[&str], input: &str| {
        let mut process = ottla()
            .args(args)
            .args(["-b", &broker.address])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        process.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        assert!(process.wait().unwrap().success(), "{args:?}");
    };
    tool(&["produce", "t"], "a\nb\nc\n");
    tool(&["consume", "t", "--group", "slow", "--from-beginning", "-n", "1"], "");
    let (code, printed, _) = doctor(&broker.address, &["--lag", "2"]);
    assert_eq!(code, Some(0), "a warning is not a failure: {printed}");
    let warning = printed.lines().find(|line| line.starts_with("warn  groups")).unwrap_or_else(|| panic!("{printed}"));
    assert!(
        warning.contains("slow (Empty) has a lag of 2 records") && warning.contains("start its consumers"),
        "{warning}"
    );
    let (_, printed, _) = doctor(&broker.address, &["--lag", "3"]);
    assert!(printed.contains("ok    groups      1 checked, maximum lag 2 records"), "{printed}");
}

#[test]
fn non_kafka_server_is_identified_with_remedy() {
    let closing = mock_server(drop);
    assert!(failed_check(&closing, "protocol").contains("closed it without a response"));
    let unresponsive = mock_server(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    assert!(failed_check(&unresponsive, "protocol").contains("did not respond"));
    // Two mock TLS servers. On receiving plaintext, one sends a TLS alert, like OpenSSL, and the other closes the
    // connection, like Java.
    let alerting = tls_alert_server();
    let java = mock_server(|mut stream| {
        let mut first = [0; 2];
        if stream.read_exact(&mut first).is_ok() && first == [0x16, 0x03] {
            let _ = stream.write_all(&[0x16, 0x03, 0x03, 0, 4, 14, 0, 0, 0]);
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    for tls in [alerting, java] {
        let line = failed_check(&tls, "protocol");
        assert!(line.contains("requires TLS") && line.contains("authType: none"), "{line}");
    }
    let web = mock_server(|mut stream| {
        let _ = stream.read(&mut [0; 512]);
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    });
    // One HTTP server rejects the request immediately, and the other first waits for the end of the headers.
    let waits_for_headers = mock_server(|mut stream| {
        let mut received = Vec::new();
        let mut byte = [0];
        while stream.read_exact(&mut byte).is_ok() {
            received.push(byte[0]);
            if received.ends_with(b"\r\n\r\n") {
                let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n");
                return;
            }
        }
    });
    for web in [web, waits_for_headers] {
        assert!(failed_check(&web, "protocol").contains("is an HTTP server"));
    }
    let ssh_server = mock_server(|mut stream| {
        let _ = stream.write_all(b"SSH-2.0-OpenSSH_9.2\r\nFAIL  fake\r\n");
        let _ = stream.read_to_end(&mut Vec::new());
    });
    assert!(failed_check(&ssh_server, "protocol").contains("\"SSH-2.0-"));
}

#[test]
fn unreachable_bootstrap_address_is_reported_with_remedy() {
    assert!(failed_check(&free_address(), "tcp").contains("nothing is listening"));
    assert!(failed_check("no-such-host.invalid:9092", "name").contains("DNS"));
    assert!(failed_check("kafka-0.kafka-headless.default.svc:9092", "name").contains("Kubernetes"));
    assert!(failed_check("localhost", "name").contains("localhost:9092"));
    assert!(failed_check("SSL://localhost:9093", "name").contains("host and port: localhost:9093"));
    let broker = ToolBroker::start(&["broker"]);
    let both = format!("{},{}", free_address(), broker.address);
    let (code, printed, _) = doctor(&both, &["--timeout-ms", TIMEOUT_MS]);
    assert!(code == Some(1) && printed.contains("ok    advertised"), "the remaining checks still run: {printed}");
}

#[test]
fn unusable_advertised_address_is_reported_with_remedy() {
    for (host, port, fragment) in [
        ("127.0.0.1", free_port(), "KAFKA_ADVERTISED_LISTENERS"),
        ("kafka-0.kafka-headless.ns.svc", 9092, "only inside a Kubernetes cluster"),
        ("0.0.0.0", 9092, "wildcard address"),
    ] {
        let line = failed_check(&broker_advertising(host, port), "advertised");
        assert!(line.contains(&format!("broker 7 advertises {host}:{port}")) && line.contains(fragment), "{line}");
    }
    let (port, _full) = hanging_port();
    let started = Instant::now();
    failed_check(&broker_advertising("127.0.0.1", port), "advertised");
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());

    let broker = ToolBroker::start(&["broker"]);
    let port = broker.address.rsplit_once(':').unwrap().1.parse().unwrap();
    let line = failed_check(&broker_advertising("127.0.0.1", port), "advertised");
    assert!(line.contains("belongs to another cluster"), "{line}");
    let line = failed_check(&MockBroker { requires_sasl: true, ..MockBroker::default() }.serve(), "metadata");
    assert!(line.contains("SASL"), "{line}");
}

/// A port where connection attempts hang, because its accept backlog is full.
fn hanging_port() -> (u16, (OwnedFd, TcpStream)) {
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).unwrap();
    listen(&socket, 0).unwrap();
    let address = SocketAddrV4::try_from(getsockname(&socket).unwrap()).unwrap();
    let waiting = TcpStream::connect(address).unwrap();
    (address.port(), (socket, waiting))
}

#[test]
fn failed_round_trip_reports_its_reason() {
    let broker = ToolBroker::start(&["broker", "--set", "message.max.bytes=50"]);
    let line = failed_check(&broker.address, "roundtrip");
    assert!(line.contains("MESSAGE_TOO_LARGE"), "{line}");
    let listed = ottla().args(["topic", "list", "--internal", "-b", &broker.address]).output().unwrap();
    assert!(!String::from_utf8(listed.stdout).unwrap().contains("doctor"), "the test topic is still deleted");
}
