//! Upper bounds on the broker's resource usage. `cargo bench --profile dist --bench node` measures the actual values.

use std::net::TcpStream;

use client::Cluster;
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

const MIB: u64 = 1 << 20;

#[tokio::test]
async fn thousand_empty_partitions_use_little_memory() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "one", 1, &[]).await;
    let before = broker.resident_bytes();
    let anonymous = broker.anonymous_bytes();
    assert!(anonymous < 8 * MIB, "{anonymous} bytes with one topic");
    for topic in 0..10 {
        create_topic(&cluster, &format!("t{topic}"), 100, &[]).await;
    }
    let grown = broker.resident_bytes().saturating_sub(before);
    assert!(grown < 8 * MIB, "{grown} bytes for 1,000 partitions");
    broker.stop();
    let broker = broker.restart();
    assert!(broker.ready_after.as_millis() < 1_000, "{:?}", broker.ready_after);
}

#[test]
fn idle_connections_use_little_memory() {
    let broker = BrokerProcess::start(&[]);
    let before = broker.resident_bytes();
    let connections: Vec<TcpStream> = (0..900).map(|_| TcpStream::connect(&broker.address).unwrap()).collect();
    // A response on the last connection shows that all earlier ones were accepted.
    let mut last = connections.last().unwrap();
    std::io::Write::write_all(&mut last, b"\0\0\0\x0a\0\x12\0\0\0\0\0\x07\xff\xff").unwrap();
    std::io::Read::read_exact(&mut last, &mut [0; 8]).unwrap();
    let bytes_per_connection = broker.resident_bytes().saturating_sub(before) / 900;
    assert!(bytes_per_connection < 16 * 1024, "{bytes_per_connection} bytes per connection");
}

#[test]
fn transparent_huge_pages_are_disabled() {
    let broker = BrokerProcess::start(&[]);
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.pid())).unwrap();
    assert!(!status.contains("THP_enabled:\t1"), "{status}");
}
