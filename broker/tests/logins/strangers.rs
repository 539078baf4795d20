//! Tests that unauthenticated peers use few resources and do not block other clients.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use protocol::messages::MetadataRequest;

use crate::rig::{Protocol, Raw, Rig};

const STRANGERS: usize = 200;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_ones_and_boasters_keep_nobody_out() {
    let rig = Rig::start(&[]).await;
    // Peers that send nothing, that never finish a message, and that announce a 100 MB frame.
    let beginnings: [&[u8]; 4] = [b"", &[0x16, 3, 1], &[0, 7, 0, 0, 0, 17], &[6, 0x40, 0, 0, 0, 17]];
    let protocols = [Protocol::SaslSsl, Protocol::SaslPlaintext];
    let strangers: Vec<TcpStream> = (0..STRANGERS)
        .map(|number| {
            let mut stream = TcpStream::connect(rig.address(protocols[number % 2])).unwrap();
            stream.write_all(beginnings[number / 2 % beginnings.len()]).unwrap();
            stream
        })
        .collect();
    let begun = Instant::now();
    for protocol in protocols {
        let connection = rig.connect(protocol, &[("sasl.mechanism", "SCRAM-SHA-512")]).await.unwrap();
        connection.send(&MetadataRequest::default()).await.unwrap();
    }
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?} for two logins", begun.elapsed());
    drop(strangers);
    // An unauthenticated client may send at most 512 KiB.
    let mut raw = Raw::connect(rig.address(Protocol::SaslPlaintext));
    raw.write(&(512_u32 * 1024 + 1).to_be_bytes());
    assert!(raw.read().is_none());
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_speaks_something_else_is_sent_away_at_once() {
    let rig = Rig::start(&[]).await;
    let request = crate::rig::encode(&MetadataRequest::default(), 1);
    // Plaintext Kafka to a TLS listener, and TLS to a plaintext listener.
    for (protocol, bytes) in [(Protocol::Ssl, &request[..]), (Protocol::Plaintext, &[0x16, 3, 1, 2, 0][..])] {
        let mut raw = Raw::connect(rig.address(protocol));
        raw.write(bytes);
        assert!(raw.read().is_none());
    }
    rig.stop().await;
}
