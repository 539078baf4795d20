//! Checks that an address leads to a broker: name resolution, TCP connection and protocol detection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use client::Socket;
use security::ClientSecurity;
use tokio::net::lookup_host;
use tokio::time::timeout;
use toolkit::CLIENT_ID;

use super::detect_protocol::{self, DetectedProtocol, connect};

/// The maximum number of resolved addresses to try per host name.
const ADDRESSES_MAX: usize = 8;

/// The result of successfully reaching a broker.
pub(super) struct ReachedBroker {
    pub(super) host: String,
    pub(super) addresses: Vec<SocketAddr>,
    /// The address that accepted the connection.
    pub(super) peer: SocketAddr,
    /// The addresses that were tried before `peer` and failed.
    pub(super) failed_addresses: Vec<SocketAddr>,
    /// The number of APIs that the broker supports; `None` on a TLS listener.
    pub(super) api_count: Option<usize>,
}

/// The step at which reaching a broker failed.
pub(super) enum ConnectivityError {
    /// The address is malformed.
    Address { reason: String, remedy: String },
    /// The host name does not resolve.
    Dns { host: String, reason: String },
    /// No address accepts a TCP connection.
    Tcp { addresses: Vec<SocketAddr>, reason: String, kind: io::ErrorKind },
    /// The server is not a Kafka listener, or does not match the client's security protocol.
    Protocol { peer: SocketAddr, protocol: DetectedProtocol },
}

/// Resolves `address`, connects and detects the protocol. `step_timeout` is the timeout of each step.
pub(super) async fn reach(
    address: &str,
    security: &ClientSecurity,
    step_timeout: Duration,
) -> Result<ReachedBroker, ConnectivityError> {
    let expects_tls = security.tls.is_some();
    let (host, port) = parse_address(address)?;
    let dns_error = |reason: String| ConnectivityError::Dns { host: host.clone(), reason };
    let resolved = match timeout(step_timeout, lookup_host((host.as_str(), port))).await {
        Ok(Ok(resolved)) => resolved.take(ADDRESSES_MAX).collect::<Vec<_>>(),
        Ok(Err(error)) => return Err(dns_error(error.to_string())),
        Err(_) => return Err(dns_error(format!("timed out after {} ms", step_timeout.as_millis()))),
    };
    if resolved.is_empty() {
        return Err(dns_error("the DNS lookup returned no addresses".into()));
    }
    let mut failed_addresses = Vec::new();
    let mut last_error = (String::new(), io::ErrorKind::Other);
    for peer in &resolved {
        let stream = match connect(*peer, step_timeout).await {
            Ok(stream) if expects_tls => {
                // Brokers log the protocol probe's minimal ClientHello as a failed handshake, so first try a real
                // handshake with the configured TLS settings.
                drop(stream);
                if tls_works(address, security, step_timeout).await {
                    return Ok(ReachedBroker {
                        host,
                        peer: *peer,
                        addresses: resolved,
                        failed_addresses,
                        api_count: None,
                    });
                }
                connect(*peer, step_timeout).await
            }
            other => other,
        };
        match stream {
            Ok(stream) => {
                let api_count = match detect_protocol::detect(stream, *peer, expects_tls, step_timeout).await {
                    DetectedProtocol::Kafka { api_count } if !expects_tls => Some(api_count),
                    DetectedProtocol::Tls if expects_tls => None,
                    protocol => return Err(ConnectivityError::Protocol { peer: *peer, protocol }),
                };
                return Ok(ReachedBroker { host, peer: *peer, addresses: resolved, failed_addresses, api_count });
            }
            Err(error) => {
                failed_addresses.push(*peer);
                last_error = (error.to_string(), error.kind());
            }
        }
    }
    let (reason, kind) = last_error;
    Err(ConnectivityError::Tcp { addresses: resolved, reason, kind })
}

/// Whether a connection with the configured TLS settings succeeds. Skips SASL, which a later check covers, so that a
/// wrong password does not cause an extra failed authentication.
async fn tls_works(address: &str, security: &ClientSecurity, step_timeout: Duration) -> bool {
    let tls_only = Arc::new(ClientSecurity { tls: security.tls.clone(), sasl: None });
    matches!(timeout(step_timeout, Socket::open(address, CLIENT_ID, &tls_only)).await, Ok(Ok(_)))
}

/// Parses `host:port` or `[host]:port`.
fn parse_address(address: &str) -> Result<(String, u16), ConnectivityError> {
    let error = |reason: String, remedy: String| Err(ConnectivityError::Address { reason, remedy });
    if let Some((scheme, rest)) = address.split_once("://") {
        let rest = rest.trim_end_matches('/');
        return error(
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
        let example = client::join_address(host, 9092);
        return error(format!("{address} has no port"), format!("add the port, for example {example}"));
    };
    match port.parse::<u16>() {
        Ok(number) if number > 0 && !host.is_empty() => Ok((host.into(), number)),
        _ => error(format!("{address} is not a valid host:port address"), "use the form localhost:9092".into()),
    }
}

impl ConnectivityError {
    /// Returns the name of the check that failed.
    pub(super) fn check_name(&self) -> &'static str {
        match self {
            ConnectivityError::Address { .. } | ConnectivityError::Dns { .. } => "name",
            ConnectivityError::Tcp { .. } => "tcp",
            ConnectivityError::Protocol { .. } => "protocol",
        }
    }

    pub(super) fn message(&self) -> String {
        match self {
            ConnectivityError::Address { reason, .. } => reason.clone(),
            ConnectivityError::Dns { host, reason } => format!("cannot resolve {host}: {reason}"),
            ConnectivityError::Tcp { addresses, reason, .. } => format!("{}: {reason}", format_addresses(addresses)),
            ConnectivityError::Protocol { peer, protocol } => format!("{peer} {protocol}"),
        }
    }

    /// Returns advice on fixing this error, for the case that the failed address is the user's bootstrap address.
    pub(super) fn remedy(&self) -> String {
        match self {
            ConnectivityError::Address { remedy, .. } => remedy.clone(),
            ConnectivityError::Dns { host, .. } if is_internal_host(host) => {
                "this kind of name resolves only inside a Kubernetes cluster or a Compose network; run the \
                 command there (kubectl exec, docker compose exec), or use an address that is reachable from this \
                 host"
                    .into()
            }
            ConnectivityError::Dns { .. } => "correct the name, or add it to DNS or /etc/hosts".into(),
            ConnectivityError::Tcp { kind: io::ErrorKind::ConnectionRefused, .. } => {
                "nothing is listening on this port; start the broker, check its listeners setting, and publish \
                 the port if it runs in a container (-p 9092:9092, kubectl port-forward)"
                    .into()
            }
            ConnectivityError::Tcp { .. } => {
                "packets are being dropped; check that the host is up, and check firewalls, NetworkPolicies and \
                 security groups"
                    .into()
            }
            ConnectivityError::Protocol { protocol, .. } => protocol.remedy().into(),
        }
    }
}

/// Returns whether a host name looks internal to a Kubernetes cluster or a container network.
pub(super) fn is_internal_host(host: &str) -> bool {
    let is_short = !host.contains('.') && host != "localhost";
    let is_service_name = host.ends_with(".svc") || host.contains(".svc.") || host.ends_with(".local");
    (is_short || is_service_name || host.ends_with(".internal")) && host.parse::<IpAddr>().is_err()
}

pub(super) fn format_addresses(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_and_errors_include_a_remedy() {
        for (address, host, port) in
            [("k:1", "k", 1), ("[::1]:9092", "::1", 9092), ("10.0.0.1:65535", "10.0.0.1", 65535)]
        {
            assert!(parse_address(address).is_ok_and(|found| found == (host.into(), port)), "{address}");
        }
        for (address, expected) in [
            ("k", "k:9092"),
            ("::1", "[::1]:9092"),
            ("PLAINTEXT://k:9092", "host and port: k:9092"),
            ("k:0", "localhost:9092"),
            ("k:x", "localhost:9092"),
            (":9092", "localhost:9092"),
        ] {
            let Err(error) = parse_address(address) else { panic!("{address}") };
            assert!(error.remedy().contains(expected), "{address}: {}", error.remedy());
        }
    }

    #[test]
    fn kubernetes_and_container_host_names_are_recognized() {
        for host in ["kafka", "kafka-0.kafka-headless.ns.svc", "k.ns.svc.cluster.local", "host.docker.internal"] {
            assert!(is_internal_host(host), "{host}");
        }
        for host in ["localhost", "broker.example.com", "10.0.0.1", "::1"] {
            assert!(!is_internal_host(host), "{host}");
        }
    }
}
