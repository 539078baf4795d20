//! Detects which protocol a port uses.
//!
//! Kafka frames start with a length, so a client on the wrong port waits for, or rejects, a huge frame: the bytes
//! `HTTP` decode as 1.2 GB, and a TLS record header as 369 MB. This module classifies the first bytes instead. A
//! server that does not respond is probed again with TLS and HTTP, because some servers wait for the end of a line.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use protocol::api::{Message, Request};
use protocol::frame;
use protocol::messages::ApiVersionsRequest;
use protocol::messages::api_versions::ApiVersionsResponse;
use protocol::wire::Decoder;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use toolkit::CLIENT_ID;

/// The largest plausible ApiVersions response. Kafka's is about a kilobyte.
const RESPONSE_MAX_BYTES: usize = 1 << 20;
/// The number of bytes shown from an unrecognized response.
const SHOWN_BYTES: usize = 24;
/// The ApiVersions version that every Kafka release since 0.10 supports.
const API_VERSIONS_VERSION: i16 = 0;
/// The probe's correlation ID. A Kafka broker echoes it, and another server is unlikely to send it by chance.
const CORRELATION_ID: i32 = 0x0771_a001;

/// A request that any HTTP server responds to.
const HTTP_PROBE: &[u8] = b"GET / HTTP/1.0\r\n\r\n";

/// The protocol detected on a port.
pub(super) enum DetectedProtocol {
    Kafka {
        api_count: usize,
    },
    Tls,
    Http,
    /// The server closed the connection without responding.
    Closed,
    /// The server did not respond within this time.
    Unresponsive(Duration),
    /// The first bytes of an unrecognized response.
    Other(Vec<u8>),
}

/// Detects the protocol using a few probes, each bounded by `probe_timeout`. If TLS is expected, the TLS probe goes
/// first, because a broker would log any other traffic on a TLS listener.
pub(super) async fn detect(
    mut stream: TcpStream,
    peer: SocketAddr,
    expects_tls: bool,
    probe_timeout: Duration,
) -> DetectedProtocol {
    if expects_tls {
        if let Ok(Ok(response)) = timeout(probe_timeout, exchange(stream, &tls_hello())).await
            && let DetectedProtocol::Tls = classify(&response)
        {
            return DetectedProtocol::Tls;
        }
        match connect(peer, probe_timeout).await {
            Ok(new_stream) => stream = new_stream,
            Err(_) => return DetectedProtocol::Closed,
        }
    }
    let api_versions_request: Vec<u8> =
        frame::encode_request(&ApiVersionsRequest::default(), API_VERSIONS_VERSION, CORRELATION_ID, Some(CLIENT_ID))
            .iter()
            .flat_map(|chunk| chunk.iter().copied())
            .collect();
    let detected = match timeout(probe_timeout, exchange(stream, &api_versions_request)).await {
        Ok(detected) => classify(&detected.unwrap_or_default()),
        Err(_) => DetectedProtocol::Unresponsive(probe_timeout),
    };
    if !matches!(detected, DetectedProtocol::Closed | DetectedProtocol::Unresponsive(_)) {
        return detected;
    }
    for probe in [tls_hello(), HTTP_PROBE.to_vec()] {
        let Ok(stream) = connect(peer, probe_timeout).await else { return detected };
        let response = timeout(probe_timeout, exchange(stream, &probe)).await;
        if let Ok(Ok(response)) = response
            && let protocol @ (DetectedProtocol::Tls | DetectedProtocol::Http) = classify(&response)
        {
            return protocol;
        }
    }
    detected
}

/// Opens a TCP connection to probe, within `probe_timeout`.
pub(super) async fn connect(peer: SocketAddr, probe_timeout: Duration) -> io::Result<TcpStream> {
    match timeout(probe_timeout, TcpStream::connect(peer)).await {
        Ok(result) => result,
        Err(_) => {
            Err(io::Error::new(io::ErrorKind::TimedOut, format!("timed out after {} ms", probe_timeout.as_millis())))
        }
    }
}

/// Sends `probe` and reads the response: the whole frame if it looks like a Kafka frame, otherwise the first bytes.
async fn exchange(mut stream: TcpStream, probe: &[u8]) -> io::Result<Vec<u8>> {
    stream.write_all(probe).await?;
    let mut received = Vec::new();
    loop {
        let is_enough = match frame_size(&received) {
            Some(size) => received.len() >= size_of::<i32>() + size,
            None => received.len() >= size_of::<i32>(),
        };
        if is_enough {
            return Ok(received);
        }
        match stream.read_buf(&mut received).await {
            Ok(0) => return Ok(received),
            Ok(_) => {}
            Err(_) if !received.is_empty() => return Ok(received),
            Err(error) => return Err(error),
        }
    }
}

/// Returns the frame's length prefix if it is plausible for an ApiVersions response.
fn frame_size(received: &[u8]) -> Option<usize> {
    let size = usize::try_from(i32::from_be_bytes(*received.first_chunk()?)).ok()?;
    (size_of::<i32>()..=RESPONSE_MAX_BYTES).contains(&size).then_some(size)
}

fn classify(received: &[u8]) -> DetectedProtocol {
    if received.is_empty() {
        return DetectedProtocol::Closed;
    }
    if is_tls(received) {
        return DetectedProtocol::Tls;
    }
    if received.starts_with(b"HTTP") {
        return DetectedProtocol::Http;
    }
    match decode_api_versions(received) {
        Some(response) => DetectedProtocol::Kafka { api_count: response.api_keys.len() },
        None => DetectedProtocol::Other(received.iter().take(SHOWN_BYTES).copied().collect()),
    }
}

fn decode_api_versions(received: &[u8]) -> Option<ApiVersionsResponse> {
    let size = frame_size(received)?;
    let body = received.get(size_of::<i32>()..size_of::<i32>() + size)?;
    if !body.starts_with(&CORRELATION_ID.to_be_bytes()) {
        return None;
    }
    let mut decoder = Decoder::new(Bytes::copy_from_slice(body));
    frame::skip_response_header(ApiVersionsRequest::KEY, API_VERSIONS_VERSION, &mut decoder).ok()?;
    ApiVersionsResponse::decode(&mut decoder, API_VERSIONS_VERSION).ok()
}

/// Matches the header of a TLS handshake or alert record.
fn is_tls(received: &[u8]) -> bool {
    matches!(received, [0x15 | 0x16, 0x03, ..])
}

/// Builds a minimal ClientHello. The server need not accept it, because an alert also identifies TLS.
fn tls_hello() -> Vec<u8> {
    const SUITES: [u8; 10] = [0x13, 0x01, 0xc0, 0x2f, 0xc0, 0x30, 0xc0, 0x2b, 0x00, 0x9c];
    let mut hello = vec![0x03, 0x03];
    // The client random. It can be constant because no secrets are exchanged.
    hello.extend([0x55; 32]);
    // An empty session ID.
    hello.push(0);
    hello.extend([0, SUITES.len() as u8]);
    hello.extend(SUITES);
    // Only the null compression method.
    hello.extend([1, 0]);
    let mut record = vec![0x16, 0x03, 0x01, 0, hello.len() as u8 + 4];
    record.extend([0x01, 0, 0, hello.len() as u8]);
    record.extend(hello);
    record
}

impl DetectedProtocol {
    pub(super) fn remedy(&self) -> &'static str {
        match self {
            DetectedProtocol::Kafka { .. } => {
                "set security.protocol to PLAINTEXT or SASL_PLAINTEXT, or connect to a TLS listener"
            }
            DetectedProtocol::Tls => {
                "set security.protocol to SSL or SASL_SSL in the --command-config file; other clients without TLS \
                 (such as Dapr with authType: none) fail here too, often with EOF"
            }
            DetectedProtocol::Http => {
                "this is the HTTP port of the broker or of another service; use the Kafka port, usually 9092"
            }
            DetectedProtocol::Closed => {
                "a proxy or port-forward may have no broker behind it, or the broker may be starting or at its \
                 connection limit; check the broker log"
            }
            DetectedProtocol::Unresponsive(_) => {
                "the broker may be hung, or another service may be using this port; check the broker log, and \
                 compare the port with its listeners setting"
            }
            DetectedProtocol::Other(_) => {
                "another service is using this port; compare it with the broker's listeners setting"
            }
        }
    }
}

impl fmt::Display for DetectedProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DetectedProtocol::Kafka { api_count: apis } => {
                write!(f, "is a plaintext Kafka listener ({apis} APIs), but the client is configured for TLS")
            }
            DetectedProtocol::Tls => f.write_str("requires TLS, but the client is not configured for it"),
            DetectedProtocol::Http => f.write_str("is an HTTP server, not a Kafka listener"),
            DetectedProtocol::Closed => f.write_str("accepted the connection and closed it without a response"),
            DetectedProtocol::Unresponsive(probe_timeout) => {
                write!(f, "accepted the connection but did not respond within {} ms", probe_timeout.as_millis())
            }
            DetectedProtocol::Other(bytes) => {
                write!(f, "uses an unknown protocol; its response starts with \"{}\"", bytes.escape_ascii())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocol_is_classified_by_its_first_bytes() {
        assert!(matches!(classify(b""), DetectedProtocol::Closed));
        assert!(matches!(classify(&[0x15, 0x03, 0x03, 0, 2, 2, 80]), DetectedProtocol::Tls));
        assert!(matches!(classify(b"HTTP/1.1 400 Bad Request"), DetectedProtocol::Http));
        assert!(
            matches!(classify(b"SSH-2.0-OpenSSH_9.2\r\n"), DetectedProtocol::Other(bytes) if bytes.starts_with(b"SSH"))
        );
        let other_id = [0, 0, 0, 10, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        assert!(matches!(classify(&other_id), DetectedProtocol::Other(_)), "a response with another correlation id");
        let mut matching_id = vec![0, 0, 0, 16];
        matching_id.extend(CORRELATION_ID.to_be_bytes());
        matching_id.extend([0, 0, 0, 0, 0, 1, 0, 18, 0, 0, 0, 4]);
        assert!(matches!(classify(&matching_id), DetectedProtocol::Kafka { api_count: 1 }));
    }
}
