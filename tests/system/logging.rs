//! Logging: dynamic log levels, JSON output and protection against log flooding by clients.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use client::Cluster;
use protocol::ErrorCode;
use protocol::messages::MetadataRequest;
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};

use crate::metrics::scrape;

const BROKER_LOGGER: i8 = 8;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;

async fn alter(cluster: &Cluster, broker: &str, logger: &str, operation: i8, level: &str) -> (ErrorCode, String) {
    let config = AlterableConfig { name: logger.into(), config_operation: operation, value: Some(level.into()) };
    let resource =
        AlterConfigsResource { resource_type: BROKER_LOGGER, resource_name: broker.into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let mut response = cluster.any().await.unwrap().send(&request).await.unwrap();
    let response = response.responses.remove(0);
    (response.error_code, response.error_message.unwrap_or_default())
}

async fn level(cluster: &Cluster, logger: &str) -> String {
    let resource = DescribeConfigsResource {
        resource_type: BROKER_LOGGER,
        resource_name: "1".into(),
        configuration_keys: Some(vec![logger.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.results[0].configs.len(), 1, "{:?}", response.results[0]);
    assert_eq!(response.results[0].configs[0].config_source, 6);
    response.results[0].configs[0].value.clone().unwrap()
}

#[tokio::test]
async fn log_levels_change_at_runtime() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(level(&cluster, "root").await, "INFO");
    assert_eq!(level(&cluster, "openraft").await, "FATAL");
    assert!(!broker.log().contains("DEBUG"), "{}", broker.log());

    assert_eq!(alter(&cluster, "1", "broker.dispatch", SET, "DEBUG").await.0, ErrorCode::NONE);
    assert_eq!(level(&cluster, "broker.dispatch").await, "DEBUG");
    assert_eq!(level(&cluster, "broker").await, "INFO");
    cluster.any().await.unwrap().send(&MetadataRequest::default()).await.unwrap();
    broker.await_line(&["DEBUG", "request", "Metadata"]);
    assert_eq!(alter(&cluster, "1", "broker.dispatch", DELETE, "").await.0, ErrorCode::NONE);
    assert_eq!(level(&cluster, "broker.dispatch").await, "INFO");

    for (broker, logger, operation, value, code, fragment) in [
        ("1", "kafka.server.KafkaApis", SET, "DEBUG", ErrorCode::INVALID_CONFIG, "does not exist"),
        ("1", "root", SET, "LOUD", ErrorCode::INVALID_CONFIG, "Valid log levels are FATAL, ERROR"),
        ("1", "root", DELETE, "", ErrorCode::INVALID_REQUEST, "not allowed"),
        ("1", "root", APPEND, "INFO", ErrorCode::INVALID_REQUEST, "APPEND operation is not allowed"),
        ("2", "root", SET, "INFO", ErrorCode::INVALID_REQUEST, "Expected 1, but received 2"),
        ("x", "root", SET, "INFO", ErrorCode::INVALID_REQUEST, "must be an integer"),
    ] {
        let (error, message) = alter(&cluster, broker, logger, operation, value).await;
        assert!(error == code && message.contains(fragment), "{broker} {logger} {value}: {error} {message}");
    }
}

#[test]
fn json_log_format_writes_valid_json_lines() {
    let directory = tempfile::tempdir().unwrap();
    let mut broker = Command::new(ottla_path())
        .args(["--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", "no.such.key=\"quoted\""])
        .args(["--set", &format!("log.dirs={}", directory.path().display())])
        .env("OTTLA_LOG_FORMAT", "json")
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut levels = Vec::new();
    for line in BufReader::new(broker.stderr.take().unwrap()).lines().map_while(Result::ok) {
        let line: serde_json::Value = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"));
        assert!(line["time"].as_str().is_some_and(|time| time.ends_with('Z')), "{line}");
        levels.push(line["level"].as_str().unwrap().to_owned());
        if line["message"] == "ready" {
            assert_eq!((&line["node_id"], &line["target"]), (&1.into(), &"broker::broker".into()));
            break;
        }
    }
    broker.kill().unwrap();
    broker.wait().unwrap();
    assert!(levels.contains(&"WARN".to_owned()) && levels.contains(&"INFO".to_owned()), "{levels:?}");
}

#[test]
fn client_triggered_log_lines_are_rate_limited() {
    const CLIENTS: usize = 400;
    let broker = BrokerProcess::start(&[]);
    for _ in 0..CLIENTS {
        let mut stream = TcpStream::connect(&broker.address).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let mut response = Vec::new();
        let _ = stream.read_to_end(&mut response);
    }
    let samples = scrape(&broker).0;
    let written = broker.log().matches("speaks HTTP").count();
    assert!((1..20).contains(&written), "{written} lines for {CLIENTS} clients from one address");
    assert_eq!(
        samples["ottla_connections_foreign_total{protocol=\"http\"}"], CLIENTS as f64,
        "all connections are counted"
    );
}

/// A client ID can carry 32 KiB of arbitrary text into the log, including newlines.
#[test]
fn client_supplied_text_is_truncated_and_escaped_in_log() {
    const CLIENTS: usize = 150;
    let broker = BrokerProcess::start(&[]);
    let client_id = format!("first\n2026 ERROR forged {}", "x".repeat(30_000));
    let mut request = Vec::new();
    // An unknown API key, version 0, correlation ID 1.
    request.extend(999_i16.to_be_bytes());
    request.extend(0_i16.to_be_bytes());
    request.extend(1_i32.to_be_bytes());
    request.extend((client_id.len() as i16).to_be_bytes());
    request.extend(client_id.as_bytes());
    for _ in 0..CLIENTS {
        let mut stream = TcpStream::connect(&broker.address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream.write_all(&(request.len() as u32).to_be_bytes()).unwrap();
        stream.write_all(&request).unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    }
    let log = broker.log();
    assert!(scrape(&broker).0["ottla_log_lines_left_out_total"] > 0.0);
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("unsupported API;")).collect();
    assert!(lines.len() >= 50 && lines.len() < CLIENTS, "{} lines", lines.len());
    assert!(lines.iter().all(|line| line.contains("forged") && line.len() < 5000), "{}", lines[0].len());
    assert!(!log.lines().any(|line| line.starts_with("2026 ERROR")), "a client injected a log line");
    assert!(log.len() < 700_000, "{} bytes", log.len());
}
