//! Invalid input on the Kafka port produces one log line with a remedy and does not affect other clients.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use test_support::broker_process::{BrokerProcess, DEADLINE};

/// ApiVersions v0 without a client id, correlation id 7.
const API_VERSIONS: &[u8] = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x07\xff\xff";

fn connect(broker: &BrokerProcess) -> TcpStream {
    let stream = TcpStream::connect(&broker.address).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

/// Sends bytes and reads until the broker closes the connection. Returns the client's address and the bytes received.
fn send(broker: &BrokerProcess, bytes: &[u8]) -> (String, Vec<u8>) {
    let mut stream = connect(broker);
    let client = stream.local_addr().unwrap().to_string();
    stream.write_all(bytes).unwrap();
    let mut response = Vec::new();
    // A connection reset also counts as a close.
    let _ = stream.read_to_end(&mut response);
    (client, response)
}

fn assert_serves(broker: &BrokerProcess) {
    let mut stream = connect(broker);
    stream.write_all(API_VERSIONS).unwrap();
    let mut head = [0; 8];
    stream.read_exact(&mut head).unwrap();
    assert_eq!(head[4..], [0, 0, 0, 7]);
}

fn frame(body: &[u8]) -> Vec<u8> {
    [&u32::try_from(body.len()).unwrap().to_be_bytes(), body].concat()
}

#[test]
fn http_and_tls_on_plaintext_kafka_port_are_diagnosed() {
    let broker = BrokerProcess::start(&[]);
    let (client, response) = send(&broker, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    assert!(response.starts_with(b"HTTP/1.1 400 "), "{}", String::from_utf8_lossy(&response));
    broker.await_line(&["WARN", &client, "HTTP"]);

    let (client, response) = send(&broker, b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03");
    assert_eq!(response, b"");
    broker.await_line(&["WARN", &client, "TLS", "security.protocol=PLAINTEXT"]);
    assert_serves(&broker);
}

#[test]
fn unauthenticated_client_cannot_inject_log_lines() {
    let broker = BrokerProcess::start(&["listeners=SASL_PLAINTEXT://127.0.0.1:0", "ottla.users=alice:her-secret"]);
    // SaslHandshake v1, for a mechanism with a line break in its name.
    send(&broker, &frame(b"\0\x11\0\x01\0\0\0\x07\xff\xff\0\x03A\nB"));
    broker.await_line(&["failed authentication", r"mechanism A\nB, but the enabled mechanisms are SCRAM-SHA-512"]);
    let (client, _) = send(&broker, &(1_u32 << 20).to_be_bytes());
    broker.await_line(&["WARN", &client, "larger than sasl.server.max.receive.size"]);
}

#[test]
fn malformed_frame_closes_only_its_connection() {
    let broker = BrokerProcess::start(&["socket.request.max.bytes=1000000"]);
    let mut bystander = connect(&broker);
    for (bytes, fragments) in [
        (b"\xff\xff\xff\xff\0\0\0\0".to_vec(), &["negative request size"][..]),
        (b"\x01\0\0\0\0\0\0\0".to_vec(), &["larger than socket.request.max.bytes", "limit=1000000"]),
        (frame(b""), &["request header"]),
        (frame(b"\0\x12\0"), &["request header"]),
        (frame(b"\x7f\xff\0\0\0\0\0\x01\xff\xff"), &["key=32767", "unsupported API"]),
        (frame(b"\0\0\0\x63\0\0\0\x01\xff\xff"), &["api=\"Produce\"", "version=99"]),
        (frame(b"\0\x03\0\x01\0\0\0\x01\xff\xff\x7f\xff\xff\xff"), &["api=\"Metadata\"", "malformed request"]),
    ] {
        let (client, response) = send(&broker, &bytes);
        assert_eq!(response, b"", "{bytes:?}");
        let line = broker.await_line(&[&client, "connection closed"]);
        assert!(fragments.iter().all(|fragment| line.contains(fragment)), "{bytes:?}: {line}");
    }
    let (client, _) = {
        let mut stream = connect(&broker);
        stream.write_all(b"\0\0\x01\0half").unwrap();
        (stream.local_addr().unwrap().to_string(), drop(stream))
    };
    broker.await_line(&[&client, "in the middle of a request", "announced=256", "got=4"]);

    bystander.write_all(API_VERSIONS).unwrap();
    bystander.read_exact(&mut [0; 8]).unwrap();
}

#[test]
fn unsupported_api_versions_request_gets_v0_response() {
    let broker = BrokerProcess::start(&[]);
    let mut stream = connect(&broker);
    stream.write_all(&frame(b"\0\x12\x7f\0\0\0\0\x07\xff\xff\0\0\0\0")).unwrap();
    let mut head = [0; 10];
    stream.read_exact(&mut head).unwrap();
    assert_eq!(head[4..], [0, 0, 0, 7, 0, 35], "UNSUPPORTED_VERSION follows the correlation id");
}

#[test]
fn announced_frame_size_is_not_preallocated() {
    let broker = BrokerProcess::start(&[]);
    assert_serves(&broker);
    let before = broker.resident_bytes();
    let connections: Vec<TcpStream> = (0..200)
        .map(|_| {
            let mut stream = connect(&broker);
            stream.write_all(&[&99_000_000_u32.to_be_bytes()[..], b"ten bytes!"].concat()).unwrap();
            stream
        })
        .collect();
    assert_serves(&broker);
    let grown = broker.resident_bytes().saturating_sub(before);
    assert!(grown < 8 << 20, "grew by {grown} bytes for 200 size prefixes");
    drop(connections);
    assert_serves(&broker);
}

#[test]
fn pipelined_requests_get_responses_in_order() {
    let broker = BrokerProcess::start(&[]);
    let mut stream = connect(&broker);
    let mut requests = Vec::new();
    for id in 0..100_u8 {
        let mut request = API_VERSIONS.to_vec();
        request[11] = id;
        requests.extend(request);
    }
    stream.write_all(&requests).unwrap();
    for id in 0..100_u8 {
        let mut head = [0; 8];
        stream.read_exact(&mut head).unwrap();
        assert_eq!(head[7], id);
        let size = u32::from_be_bytes([head[0], head[1], head[2], head[3]]) as usize;
        stream.read_exact(&mut vec![0; size - 4]).unwrap();
    }
}

#[test]
fn idle_connection_is_closed_after_connections_max_idle_ms() {
    let broker = BrokerProcess::start(&["connections.max.idle.ms=200"]);
    let mut stream = connect(&broker);
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert_eq!(stream.read(&mut [0; 1]).unwrap(), 0, "closed by the broker");
    assert_serves(&broker);
}

#[test]
fn connections_above_max_connections_are_refused() {
    let broker = BrokerProcess::start(&["max.connections=2"]);
    let (mut first, mut second) = (connect(&broker), connect(&broker));
    for stream in [&mut first, &mut second] {
        stream.write_all(API_VERSIONS).unwrap();
        stream.read_exact(&mut [0; 8]).unwrap();
    }
    let mut third = connect(&broker);
    assert_eq!(third.read(&mut [0; 1]).unwrap_or(0), 0);
    broker.await_line(&["connection refused", "max.connections"]);
}
