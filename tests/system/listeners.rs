//! Listener binding: `localhost` and the wildcard address cover both IPv4 and IPv6.

use std::net::{TcpListener, TcpStream};

use client::Connection;
use protocol::messages::MetadataRequest;
use test_support::broker_process::BrokerProcess;

/// This machine's loopback addresses, in the form that clients use.
fn loopbacks() -> Vec<&'static str> {
    let all = ["127.0.0.1", "[::1]"];
    all.into_iter().filter(|address| TcpListener::bind(format!("{address}:0")).is_ok()).collect()
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').expect("an address has a port").1
}

#[tokio::test]
async fn localhost_and_wildcard_listen_on_ipv4_and_ipv6() {
    for host in ["localhost", "", "0.0.0.0", "[::]"] {
        let listener = format!("listeners=PLAINTEXT://{host}:0");
        let broker = BrokerProcess::start(&[&listener, &format!("ottla.http.listener={host}:0")]);
        for loopback in loopbacks() {
            let address = format!("{loopback}:{}", port(&broker.address));
            let connection = Connection::connect(&address, "test").await.unwrap();
            let response = connection.send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
            let advertised = &response.brokers[0];
            let host = loopback.trim_matches(['[', ']']);
            assert_eq!(
                (advertised.host.as_str(), advertised.port.to_string().as_str()),
                (host, port(&address)),
                "{listener}"
            );
            TcpStream::connect(format!("{loopback}:{}", port(&broker.http_address()))).unwrap();
        }
    }
}

#[tokio::test]
async fn ipv6_listener_address_is_accepted_without_brackets() {
    if !loopbacks().contains(&"[::1]") {
        return;
    }
    let broker = BrokerProcess::start(&["listeners=PLAINTEXT://::1:0", "ottla.http.listener=::1:0"]);
    // `BrokerProcess` cannot parse an IPv6 address, because it stops at the first `]`. Read the port from the log here.
    let line = broker.await_line(&["ready", "listeners=["]);
    let port = line.split_once("[::1]:").expect("the address").1.split(']').next().expect("its port");
    Connection::connect(&format!("[::1]:{port}"), "test").await.unwrap();
}

/// Shells and systemd set a soft limit of 1,024 descriptors. The broker raises it, as the JVM does.
#[test]
fn broker_raises_open_file_limit_to_hard_limit() {
    let mut command = std::process::Command::new("sh");
    command.args(["-c", r#"ulimit -Sn 200 && exec "$0" "$@""#, env!("CARGO_BIN_EXE_ottla")]);
    let broker = BrokerProcess::start_with_command(command, &[]);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", broker.pid())).unwrap();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    let limits_fields: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(limits_fields[0], limits_fields[1], "{line}");
}

#[tokio::test]
async fn clients_of_a_port_forwarder_are_sent_to_localhost() {
    // Connections to any loopback address come from 127.0.0.1.
    for (settings, expected) in [
        (&["ottla.port.forwarders=192.0.2.1,127.0.0.1"][..], "localhost"),
        (&["ottla.port.forwarders=192.0.2.1"], "127.0.0.2"),
        (&["ottla.port.forwarders=127.0.0.1", "advertised.listeners=PLAINTEXT_HOST://kafka:9092"], "kafka"),
        (&["ottla.port.forwarders=127.0.0.1", "listeners=PLAINTEXT_HOST://127.0.0.2:0"], "127.0.0.2"),
    ] {
        let broker = BrokerProcess::start(&[&["listeners=PLAINTEXT_HOST://:0"], settings].concat());
        let connection = Connection::connect(&format!("127.0.0.2:{}", port(&broker.address)), "test").await.unwrap();
        assert_eq!(
            connection.send(&MetadataRequest::default()).await.unwrap().brokers[0].host,
            expected,
            "{settings:?}"
        );
    }
}
