//! `ottla doctor` against mock clusters whose brokers have different faults.

use std::net::TcpListener;

use protocol::ErrorCode;
use test_support::ports::free_address;

use super::mock::{MockBroker, log_dir, tls_alert_server, topic};
use super::{TIMEOUT_MS, doctor};

/// Starts one mock broker per entry of `mocks`, with IDs from 1, and returns the first one's address. Their metadata
/// lists the topics of `cluster`, and also the brokers in `other_brokers`.
fn serve(cluster: &MockBroker, mocks: Vec<MockBroker>, other_brokers: &[(i32, String)]) -> String {
    let listeners: Vec<TcpListener> = mocks.iter().map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let own_brokers = (1..).zip(&listeners).map(|(id, listener)| (id, listener.local_addr().unwrap().to_string()));
    let brokers: Vec<(i32, String)> = own_brokers.chain(other_brokers.iter().cloned()).collect();
    let mut addresses = Vec::new();
    for (mock, listener) in mocks.into_iter().zip(listeners) {
        let broker = MockBroker { brokers: brokers.clone(), topics: cluster.topics.clone(), ..mock };
        addresses.push(broker.serve_on(listener));
    }
    addresses.remove(0)
}

fn broker_with_disk(free_gib: i64, error_code: ErrorCode) -> MockBroker {
    MockBroker { log_dirs: vec![log_dir("/data", free_gib, error_code)], ..MockBroker::default() }
}

/// The report lines that begin with `prefix`.
fn lines_starting_with<'a>(printed: &'a str, prefix: &str) -> Vec<&'a str> {
    printed.lines().filter(|line| line.starts_with(prefix)).collect()
}

#[test]
fn every_broker_in_metadata_is_checked() {
    let two_brokers = || vec![broker_with_disk(50, ErrorCode::NONE), broker_with_disk(60, ErrorCode::NONE)];
    let address = serve(&MockBroker::default(), two_brokers(), &[]);
    let (code, printed, stderr) = doctor(&address, &["--read-only"]);
    assert_eq!((code, stderr.as_str()), (Some(0), ""), "{printed}");
    for broker in 1..=2 {
        assert_eq!(
            lines_starting_with(&printed, &format!("ok    advertised  broker {broker} is reachable at")).len(),
            1,
            "{printed}"
        );
        assert_eq!(
            lines_starting_with(&printed, &format!("ok    disk        broker {broker}: /data has")).len(),
            1,
            "{printed}"
        );
    }

    let other_brokers =
        [(3, free_address()), (4, tls_alert_server()), (5, unresolvable_address()), (6, "0.0.0.0:9092".into())];
    let address = serve(&MockBroker::default(), two_brokers(), &other_brokers);
    let (code, printed, _) = doctor(&address, &["--timeout-ms", TIMEOUT_MS]);
    assert_eq!(code, Some(1), "{printed}");
    assert_eq!(
        lines_starting_with(&printed, "ok    advertised").len(),
        2,
        "healthy brokers are reported too: {printed}"
    );
    for (broker, fragment) in [
        (3, "Connection refused"),
        (4, "requires TLS, but the client is not configured for it"),
        (5, "only inside a Kubernetes cluster"),
        (6, "which is a wildcard address"),
    ] {
        let start = format!("FAIL  advertised  broker {broker} advertises");
        let found = lines_starting_with(&printed, &start);
        assert!(found.len() == 1 && found[0].contains(fragment) && found[0].contains("; fix: "), "{broker}: {printed}");
    }
    let tls = lines_starting_with(&printed, "FAIL  advertised  broker 4");
    assert!(tls[0].contains("authType: none") && tls[0].contains("KAFKA_ADVERTISED_LISTENERS"), "{}", tls[0]);
    // The round-trip and group checks need all brokers and are skipped.
    assert!(!printed.contains("roundtrip") && !printed.contains("groups"), "{printed}");
}

fn unresolvable_address() -> String {
    "kafka-2.kafka-headless.ns.svc:9092".into()
}

#[test]
fn two_brokers_advertising_one_address_fail_the_check() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let brokers = vec![(1, address.clone()), (2, address.clone())];
    MockBroker { brokers, ..broker_with_disk(50, ErrorCode::NONE) }.serve_on(listener);
    let (code, printed, _) = doctor(&address, &["--timeout-ms", TIMEOUT_MS]);
    let found = lines_starting_with(&printed, "FAIL  advertised  broker 2");
    assert!(code == Some(1) && found[0].contains("another broker advertises the same address"), "{printed}");
}

#[test]
fn metadata_without_brokers_fails_the_check() {
    let address = MockBroker::default().serve();
    let (code, printed, _) = doctor(&address, &["--timeout-ms", TIMEOUT_MS]);
    let found = lines_starting_with(&printed, "FAIL  advertised");
    assert!(code == Some(1) && found[0].contains("lists no brokers"), "{printed}");
}

#[test]
fn disk_status_is_reported_per_broker() {
    let unauthorized = MockBroker { log_dirs_error: ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ..MockBroker::default() };
    let disks = vec![
        broker_with_disk(50, ErrorCode::NONE),
        broker_with_disk(10, ErrorCode::NONE),
        broker_with_disk(1, ErrorCode::NONE),
        broker_with_disk(50, ErrorCode::KAFKA_STORAGE_ERROR),
        unauthorized,
    ];
    let address = serve(&MockBroker::default(), disks, &[]);
    let (code, printed, _) = doctor(&address, &["--read-only"]);
    assert_eq!(code, Some(1), "{printed}");
    for (line, fragment) in [
        ("ok    disk        broker 1: ", "50.0 GiB free of 100.0 GiB (50% free)"),
        ("warn  disk        broker 2: ", "retention.bytes"),
        ("FAIL  disk        broker 3: ", "1.0 GiB free of 100.0 GiB (1% free)"),
        ("FAIL  disk        broker 4: ", "offline (KAFKA_STORAGE_ERROR)"),
        ("warn  disk        broker 5: ", "CLUSTER_AUTHORIZATION_FAILED"),
    ] {
        let found = lines_starting_with(&printed, line);
        assert!(found.len() == 1 && found[0].contains(fragment), "{line}: {printed}");
        assert!(line.starts_with("ok") || found[0].contains("; fix: "), "{}", found[0]);
    }
}

#[test]
fn partitions_out_of_sync_warn_and_those_without_a_leader_fail() {
    let one_broker = || vec![broker_with_disk(50, ErrorCode::NONE)];
    let under_replicated = MockBroker { topics: vec![topic("orders", &[(1, 3), (1, 2)])], ..MockBroker::default() };
    let (code, printed, _) = doctor(&serve(&under_replicated, one_broker(), &[]), &["--read-only"]);
    let found = lines_starting_with(&printed, "warn  partitions");
    assert!(code == Some(0) && found.len() == 1 && found[0].contains("under-replicated: orders-1"), "{printed}");

    let leaderless = MockBroker { topics: vec![topic("orders", &[(1, 3), (-1, 1)])], ..MockBroker::default() };
    let (code, printed, _) = doctor(&serve(&leaderless, one_broker(), &[]), &["--read-only"]);
    let found = lines_starting_with(&printed, "FAIL  partitions");
    assert!(code == Some(1) && found.len() == 1 && found[0].contains("orders-1"), "{printed}");
}
