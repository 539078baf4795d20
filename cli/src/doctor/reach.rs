//! Checks that an address leads to a broker: name resolution, TCP connection and protocol detection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use client::Socket;
use security::ClientSecurity;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::first_bytes::{self, Language};
use crate::CLIENT_ID;

/// The maximum number of resolved addresses to try per host name.
const ADDRESSES_MAX: usize = 8;

/// The result of successfully reaching a broker.
pub(super) struct Reached {
    pub(super) host: String,
    pub(super) addresses: Vec<SocketAddr>,
    /// The address that accepted the connection.
    pub(super) peer: SocketAddr,
    /// The addresses that were tried before `peer` and failed.
    pub(super) deaf: Vec<SocketAddr>,
    /// The number of APIs that the broker supports; `None` on a TLS listener.
    pub(super) apis: Option<usize>,
}

/// The step at which reaching a broker failed.
pub(super) enum Trouble {
    /// The address is malformed.
    Address { reason: String, cure: String },
    /// The host name does not resolve.
    Name { host: String, reason: String },
    /// No address accepts a TCP connection.
    Tcp { addresses: Vec<SocketAddr>, reason: String, kind: io::ErrorKind },
    /// The server is not a Kafka listener, or does not match the client's security protocol.
    Language { peer: SocketAddr, language: Language },
}

/// Resolves `address`, connects and detects the protocol. `limit` is the timeout of each step.
pub(super) async fn reach(address: &str, security: &ClientSecurity, limit: Duration) -> Result<Reached, Trouble> {
    let expects_tls = security.tls.is_some();
    let (host, port) = split(address)?;
    let unknown = |reason: String| Trouble::Name { host: host.clone(), reason };
    let found = match timeout(limit, lookup_host((host.as_str(), port))).await {
        Ok(Ok(found)) => found.take(ADDRESSES_MAX).collect::<Vec<_>>(),
        Ok(Err(error)) => return Err(unknown(error.to_string())),
        Err(_) => return Err(unknown(format!("timed out after {} ms", limit.as_millis()))),
    };
    if found.is_empty() {
        return Err(unknown("the DNS lookup returned no addresses".into()));
    }
    let mut deaf = Vec::new();
    let mut last = (String::new(), io::ErrorKind::Other);
    for peer in &found {
        let stream = match connect(*peer, limit).await {
            Ok(stream) if expects_tls => {
                // Brokers log the probe's minimal ClientHello as a failed handshake, so try the real settings first.
                drop(stream);
                if tls_works(address, security, limit).await {
                    return Ok(Reached { host, peer: *peer, addresses: found, deaf, apis: None });
                }
                connect(*peer, limit).await
            }
            other => other,
        };
        match stream {
            Ok(stream) => {
                let apis = match first_bytes::language(stream, *peer, expects_tls, limit).await {
                    Language::Kafka { apis } if !expects_tls => Some(apis),
                    Language::Tls if expects_tls => None,
                    language => return Err(Trouble::Language { peer: *peer, language }),
                };
                return Ok(Reached { host, peer: *peer, addresses: found, deaf, apis });
            }
            Err(error) => {
                deaf.push(*peer);
                last = (error.to_string(), error.kind());
            }
        }
    }
    let (reason, kind) = last;
    Err(Trouble::Tcp { addresses: found, reason, kind })
}

/// Whether a connection with the configured TLS settings succeeds. Skips SASL, which a later check covers, so that a
/// wrong password does not cause an extra failed authentication.
async fn tls_works(address: &str, security: &ClientSecurity, limit: Duration) -> bool {
    let tls_only = Arc::new(ClientSecurity { tls: security.tls.clone(), sasl: None });
    matches!(timeout(limit, Socket::open(address, CLIENT_ID, &tls_only)).await, Ok(Ok(_)))
}

pub(super) async fn connect(peer: SocketAddr, limit: Duration) -> io::Result<TcpStream> {
    match timeout(limit, TcpStream::connect(peer)).await {
        Ok(result) => result,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, format!("timed out after {} ms", limit.as_millis()))),
    }
}

/// Parses `host:port` or `[host]:port`.
fn split(address: &str) -> Result<(String, u16), Trouble> {
    let trouble = |reason: String, cure: String| Err(Trouble::Address { reason, cure });
    if let Some((scheme, rest)) = address.split_once("://") {
        let rest = rest.trim_end_matches('/');
        return trouble(
            format!("{address} must not include the scheme {scheme}://"),
            format!("specify only the host and port: {rest}"),
        );
    }
    let (host, port) = match address.rsplit_once(':') {
        // A bare IPv6 address without a port also contains colons.
        Some((host, _)) if host.contains(':') && !host.starts_with('[') => (address, None),
        Some((host, port)) => (host, Some(port)),
        None => (address, None),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let Some(port) = port else {
        let bracketed = if host.contains(':') { format!("[{host}]") } else { host.to_string() };
        return trouble(format!("{address} has no port"), format!("add the port, for example {bracketed}:9092"));
    };
    match port.parse::<u16>() {
        Ok(number) if number > 0 && !host.is_empty() => Ok((host.into(), number)),
        _ => trouble(format!("{address} is not a valid host:port address"), "use the form localhost:9092".into()),
    }
}

impl Trouble {
    /// Returns the name of the check that failed.
    pub(super) fn check(&self) -> &'static str {
        match self {
            Trouble::Address { .. } | Trouble::Name { .. } => "name",
            Trouble::Tcp { .. } => "tcp",
            Trouble::Language { .. } => "protocol",
        }
    }

    pub(super) fn what(&self) -> String {
        match self {
            Trouble::Address { reason, .. } => reason.clone(),
            Trouble::Name { host, reason } => format!("cannot resolve {host}: {reason}"),
            Trouble::Tcp { addresses, reason, .. } => format!("{}: {reason}", list(addresses)),
            Trouble::Language { peer, language } => format!("{peer} {language}"),
        }
    }

    /// Returns the remedy for a bootstrap address given by the user.
    pub(super) fn cure(&self) -> String {
        match self {
            Trouble::Address { cure, .. } => cure.clone(),
            Trouble::Name { host, .. } if is_inner(host) => {
                "this kind of name resolves only inside a Kubernetes cluster or a Compose network; run the \
                 command there (kubectl exec, docker compose exec), or use an address that is reachable from this \
                 host"
                    .into()
            }
            Trouble::Name { .. } => "correct the name, or add it to DNS or /etc/hosts".into(),
            Trouble::Tcp { kind: io::ErrorKind::ConnectionRefused, .. } => {
                "nothing is listening on this port; start the broker, check its listeners setting, and publish \
                 the port if it runs in a container (-p 9092:9092, kubectl port-forward)"
                    .into()
            }
            Trouble::Tcp { .. } => {
                "packets are being dropped; check that the host is up, and check firewalls, NetworkPolicies and \
                 security groups"
                    .into()
            }
            Trouble::Language { language, .. } => language.cure().into(),
        }
    }
}

/// Returns whether a host name looks internal to a Kubernetes cluster or a container network.
pub(super) fn is_inner(host: &str) -> bool {
    let is_short = !host.contains('.') && host != "localhost";
    let is_a_services = host.ends_with(".svc") || host.contains(".svc.") || host.ends_with(".local");
    (is_short || is_a_services || host.ends_with(".internal")) && host.parse::<IpAddr>().is_err()
}

pub(super) fn list(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_split_and_mistakes_told_with_their_cure() {
        for (address, host, port) in
            [("k:1", "k", 1), ("[::1]:9092", "::1", 9092), ("10.0.0.1:65535", "10.0.0.1", 65535)]
        {
            assert!(split(address).is_ok_and(|found| found == (host.into(), port)), "{address}");
        }
        for (address, words) in [
            ("k", "k:9092"),
            ("::1", "[::1]:9092"),
            ("PLAINTEXT://k:9092", "host and port: k:9092"),
            ("k:0", "localhost:9092"),
            ("k:x", "localhost:9092"),
            (":9092", "localhost:9092"),
        ] {
            let Err(trouble) = split(address) else { panic!("{address}") };
            assert!(trouble.cure().contains(words), "{address}: {}", trouble.cure());
        }
    }

    #[test]
    fn names_of_clusters_are_known_by_their_look() {
        for host in ["kafka", "kafka-0.kafka-headless.ns.svc", "k.ns.svc.cluster.local", "host.docker.internal"] {
            assert!(is_inner(host), "{host}");
        }
        for host in ["localhost", "broker.example.com", "10.0.0.1", "::1"] {
            assert!(!is_inner(host), "{host}");
        }
    }
}
