//! Tests that unauthenticated peers use few resources and do not block other clients.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use protocol::messages::MetadataRequest;

use crate::fixture::{Fixture, Protocol, RawClient};

const UNAUTHENTICATED_PEERS: usize = 200;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_and_oversized_unauthenticated_peers_do_not_block_clients() {
    let fixture = Fixture::start(&[]).await;
    // Open connections that stall in different ways: by sending nothing, part of a TLS record, part of a Kafka frame,
    // or the start of a 100 MB frame.
    let prefixes: [&[u8]; 4] = [b"", &[0x16, 3, 1], &[0, 7, 0, 0, 0, 17], &[6, 0x40, 0, 0, 0, 17]];
    let protocols = [Protocol::SaslSsl, Protocol::SaslPlaintext];
    let peers: Vec<TcpStream> = (0..UNAUTHENTICATED_PEERS)
        .map(|number| {
            let mut stream = TcpStream::connect(fixture.address(protocols[number % 2])).unwrap();
            stream.write_all(prefixes[number / 2 % prefixes.len()]).unwrap();
            stream
        })
        .collect();
    let started = Instant::now();
    for protocol in protocols {
        let connection = fixture.connect(protocol, &[("sasl.mechanism", "SCRAM-SHA-512")]).await.unwrap();
        connection.send(&MetadataRequest::default()).await.unwrap();
    }
    assert!(started.elapsed() < Duration::from_secs(5), "{:?} for two authentications", started.elapsed());
    drop(peers);
    // An unauthenticated client may send at most 512 KiB.
    let mut raw = RawClient::connect(fixture.address(Protocol::SaslPlaintext));
    raw.write(&(512_u32 * 1024 + 1).to_be_bytes());
    assert!(raw.read().is_none());
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_protocol_is_disconnected_immediately() {
    let fixture = Fixture::start(&[]).await;
    let request = crate::fixture::encode(&MetadataRequest::default(), 1);
    // Send plaintext Kafka to a TLS listener, and TLS to a plaintext listener.
    for (protocol, bytes) in [(Protocol::Ssl, &request[..]), (Protocol::Plaintext, &[0x16, 3, 1, 2, 0][..])] {
        let mut raw = RawClient::connect(fixture.address(protocol));
        raw.write(bytes);
        assert!(raw.read().is_none());
    }
    fixture.stop().await;
}
