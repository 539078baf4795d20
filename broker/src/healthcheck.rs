//! `ottla healthcheck`: reports through the exit code whether a broker responds. Containers run it every few seconds,
//! so it uses one blocking connection and no async runtime.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use config::{ConfigInput, ConfigSource};
use security::{ClientTls, TlsSettings};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, StreamOwned};

/// The connect and read timeout. It is below the 30 s default after which container health checks give up, and above
/// any delay that a stalled disk causes for a request that needs no disk.
const TIMEOUT: Duration = Duration::from_secs(3);
/// ApiVersions v0, correlation id 1, no client id: the one request that every broker responds to.
const API_VERSIONS_REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
/// The response prefix: size, correlation id and error code.
const RESPONSE_PREFIX_BYTES: usize = 10;

/// The addresses to probe, and the TLS configuration if required.
type ProbeTarget = (Vec<SocketAddr>, Option<Arc<ClientConfig>>);

/// Probes the broker at `address`, or the one described by this process's configuration. Returns exit code 0 if it
/// responds; otherwise prints the reason to standard error and returns 1. No authentication is needed.
pub fn healthcheck(address: Option<&str>, input: &ConfigInput) -> ExitCode {
    let controller = || ConfigSource::load(input).ok()?.0.controller_only_addresses();
    if let Some(addresses) = address.is_none().then(controller).flatten() {
        return report(connect_any(addresses));
    }
    let target = match address {
        Some(address) => resolve(address).map(|addresses| {
            // If the local configuration has a TLS listener on this port, probe with TLS.
            let port = addresses.first().map(SocketAddr::port);
            (addresses, configured_target(input, port).ok().and_then(|(_, tls)| tls))
        }),
        None => configured_target(input, None),
    };
    report(target.and_then(|(addresses, tls)| probe_any(&addresses, tls.as_ref())))
}

/// Like [`healthcheck`], but a member of a cluster passes once it listens. Docker Swarm resolves only the names of healthy
/// containers, so members that waited for each other to become healthy would never start.
pub fn healthcheck_without_quorum(input: &ConfigInput) -> ExitCode {
    match ConfigSource::load(input).ok().and_then(|(source, _)| source.member_addresses()) {
        Some(addresses) => report(connect_any(addresses)),
        None => healthcheck(None, input),
    }
}

fn report(outcome: Result<(), String>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            // There is nowhere to report a failed write to standard error.
            let _ = writeln!(io::stderr(), "unhealthy: {reason}");
            ExitCode::FAILURE
        }
    }
}

/// Checks a controller-only node, which does not speak Kafka's protocol, by connecting to it. The node is healthy once
/// it listens, even without a quorum, because Docker Compose may wait for it to be healthy before starting the other
/// nodes.
fn connect_any(mut addresses: Vec<SocketAddr>) -> Result<(), String> {
    use_loopback(&mut addresses);
    match addresses.iter().any(|address| TcpStream::connect_timeout(address, TIMEOUT).is_ok()) {
        true => Ok(()),
        false => Err(format!("the node is not listening on {addresses:?}")),
    }
}

fn use_loopback(addresses: &mut [SocketAddr]) {
    for address in addresses.iter_mut().filter(|address| address.ip().is_unspecified()) {
        let loopback = match address {
            SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
            SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
        };
        address.set_ip(loopback);
    }
}

/// Finds the listener to probe in the configuration.
fn configured_target(input: &ConfigInput, port: Option<u16>) -> Result<ProbeTarget, String> {
    let (source, _) = ConfigSource::load(input).map_err(|error| error.to_string())?;
    let (mut addresses, security) = source.health_check_listener(port)?;
    use_loopback(&mut addresses);
    let tls = security.get("enable.ssl.certificate.verification").is_some();
    let load = || ClientTls::load(&TlsSettings::for_client(&|key| security.get(key))?);
    Ok((addresses, if tls { Some(load()?.config()) } else { None }))
}

fn resolve(address: &str) -> Result<Vec<SocketAddr>, String> {
    let found = address.to_socket_addrs().map_err(|error| format!("{address}: {error}; use the form HOST:PORT"))?;
    Ok(found.collect())
}

/// Tries each address in turn, because `localhost` may resolve to two and the broker may listen on only one.
fn probe_any(addresses: &[SocketAddr], tls: Option<&Arc<ClientConfig>>) -> Result<(), String> {
    let mut outcome = Err("the host name did not resolve to an address".into());
    for address in addresses {
        outcome = probe(*address, tls);
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

fn probe(address: SocketAddr, tls: Option<&Arc<ClientConfig>>) -> Result<(), String> {
    let failed = |error: io::Error| format!("{address}: {error}");
    let stream = TcpStream::connect_timeout(&address, TIMEOUT).map_err(failed)?;
    stream.set_read_timeout(Some(TIMEOUT)).map_err(failed)?;
    let Some(config) = tls else { return probe_stream(address, stream) };
    let connection = ClientConnection::new(Arc::clone(config), ServerName::from(address.ip()));
    let connection = connection.map_err(|error| failed(io::Error::other(error)))?;
    probe_stream(address, StreamOwned::new(connection, stream))
}

fn probe_stream(address: SocketAddr, mut stream: impl Read + Write) -> Result<(), String> {
    let failed = |error: io::Error| format!("{address}: {error}");
    stream.write_all(&API_VERSIONS_REQUEST).map_err(failed)?;
    let mut response = [0; RESPONSE_PREFIX_BYTES];
    stream.read_exact(&mut response).map_err(failed)?;
    let (correlation_id, error_code) = (&response[4..8], &response[8..10]);
    if correlation_id == [0, 0, 0, 1] && error_code == [0, 0] {
        Ok(())
    } else {
        Err(format!("{address} does not speak the Kafka protocol"))
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Probes a mock server that responds with `response`.
    fn probe_mock(response: &'static [u8]) -> Result<(), String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let peer = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; API_VERSIONS_REQUEST.len()];
            stream.read_exact(&mut request).unwrap();
            stream.write_all(response).unwrap();
            request
        });
        let outcome = probe(address, None);
        assert_eq!(peer.join().unwrap(), API_VERSIONS_REQUEST);
        outcome
    }

    #[test]
    fn only_a_kafka_response_is_healthy() {
        assert_eq!(probe_mock(&[0, 0, 0, 10, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]), Ok(()));
        assert!(probe_mock(b"HTTP/1.1 400 Bad Request\r\n").unwrap_err().contains("does not speak"));
        assert!(probe_mock(&[0, 0, 0, 6, 0, 0, 0, 1, 0, 35]).unwrap_err().contains("does not speak"));
        assert!(probe_mock(&[0, 0]).is_err());
    }

    #[test]
    fn probe_target_comes_from_config() {
        let input = |listeners: &str| ConfigInput { set: vec![format!("listeners={listeners}")], ..Default::default() };
        let addresses = |listeners: &str| {
            configured_target(&input(listeners), None)
                .map(|(all, _)| all.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        assert_eq!(addresses("PLAINTEXT://:29092").unwrap(), ["127.0.0.1:29092", "[::1]:29092"]);
        assert_eq!(addresses("PLAINTEXT://127.0.0.1:19092").unwrap(), ["127.0.0.1:19092"]);
        assert!(addresses("nonsense").is_err());
        let with_users = ConfigInput { set: vec!["ottla.users=a:b".to_owned()], ..Default::default() };
        for (port, has_tls) in [(None, Some(true)), (Some(9092), Some(true)), (Some(7), None)] {
            assert_eq!(configured_target(&with_users, port).ok().map(|(_, tls)| tls.is_some()), has_tls, "{port:?}");
        }
        assert!(resolve("localhost").is_err());
    }
}
