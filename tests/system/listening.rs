//! Listener binding: `localhost` and the wildcard address cover both IPv4 and IPv6.

use std::net::{TcpListener, TcpStream};

use client::Connection;
use protocol::messages::MetadataRequest;

use crate::broker_process::BrokerProcess;

/// This machine's loopback addresses, in the form that clients use.
fn loopbacks() -> Vec<&'static str> {
    let all = ["127.0.0.1", "[::1]"];
    all.into_iter().filter(|address| TcpListener::bind(format!("{address}:0")).is_ok()).collect()
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').expect("an address has a port").1
}

#[tokio::test]
async fn localhost_and_everywhere_answer_in_both_families() {
    for host in ["localhost", "", "0.0.0.0", "[::]"] {
        let listener = format!("listeners=PLAINTEXT://{host}:0");
        let broker = BrokerProcess::start(&[&listener, &format!("ottla.http.listener={host}:0")]);
        for loopback in loopbacks() {
            let address = format!("{loopback}:{}", port(&broker.address));
            let connection = Connection::connect(&address, "test").await.unwrap();
            let answer = connection.send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
            let told = &answer.brokers[0];
            let host = loopback.trim_matches(['[', ']']);
            assert_eq!((told.host.as_str(), told.port.to_string().as_str()), (host, port(&address)), "{listener}");
            TcpStream::connect(format!("{loopback}:{}", port(&broker.http_address()))).unwrap();
        }
    }
}

#[tokio::test]
async fn an_ipv6_address_needs_no_brackets_where_a_port_follows() {
    if !loopbacks().contains(&"[::1]") {
        return;
    }
    let broker = BrokerProcess::start(&["listeners=PLAINTEXT://::1:0", "ottla.http.listener=::1:0"]);
    // `BrokerProcess` cuts the address at the first bracket, so parse the log line here.
    let line = broker.await_line(&["ready", "listeners=["]);
    let port = line.split_once("[::1]:").expect("the address").1.split(']').next().expect("its port");
    Connection::connect(&format!("[::1]:{port}"), "test").await.unwrap();
}

/// Shells and systemd set a soft limit of 1,024 descriptors. The broker raises it, as the JVM does.
#[test]
fn a_broker_takes_all_the_descriptors_that_it_may_have() {
    let mut command = std::process::Command::new("sh");
    command.args(["-c", r#"ulimit -Sn 200 && exec "$0" "$@""#, env!("CARGO_BIN_EXE_ottla")]);
    let broker = BrokerProcess::start_as(command, &[]);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", broker.id())).unwrap();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    let words: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(words[0], words[1], "{line}");
}
