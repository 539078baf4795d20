//! Checks the brokers' advertised addresses. If a client cannot reach them, bootstrapping succeeds but all later
//! requests fail.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Connection};
use protocol::ErrorCode;
use protocol::messages::metadata::{MetadataRequest, MetadataResponse, MetadataResponseBroker};
use security::ClientSecurity;
use tokio::time::timeout;
use toolkit::CLIENT_ID;

use super::connectivity::{self, ConnectivityError, ReachedBroker};
use super::report::Finding;
use super::tls_sasl;
use crate::health::Membership;
use crate::quorum_loss::RESIGN_TIME;

/// The maximum number of brokers to check. They are checked sequentially.
const BROKERS_MAX: usize = 64;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The remedy for an advertised address that this client cannot reach.
const ADVERTISE_REMEDY: &str = "set advertised.listeners (KAFKA_ADVERTISED_LISTENERS) on that broker to an address that clients can reach; \
     if it is unset, Ottla advertises the address that each client connected to";

/// The remedy when several brokers advertise the same address.
const DUPLICATE_ADDRESS_REMEDY: &str = "replication also uses this address, so it cannot work; set advertised.listeners (KAFKA_ADVERTISED_LISTENERS) \
     on each broker to its own host name, and add a second listener for local clients, as in docker/compose.yaml";

/// Fetches the cluster's metadata from `address`.
pub(super) async fn fetch_metadata(
    address: &str,
    security: &Arc<ClientSecurity>,
    check_timeout: Duration,
) -> Result<MetadataResponse, Finding> {
    let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..Default::default() };
    let send = async { Connection::connect_as(address, CLIENT_ID, security).await?.send(&request).await };
    let message = match timeout(check_timeout, send).await {
        Ok(Ok(response)) if response.error_code == ErrorCode::NONE => return Ok(response),
        Ok(Ok(response)) => response.error_code.to_string(),
        Ok(Err(ClientError::NoAnswer { reason, .. })) => {
            let message = format!("{address} responded to ApiVersions but not to Metadata: {reason}");
            let remedy = "the listener probably requires SASL; set security.protocol=SASL_…, sasl.mechanism and \
                 sasl.jaas.config, or use another listener, and check the broker log";
            return Err(Finding::fail("metadata", message, remedy));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("timed out after {} ms", check_timeout.as_millis()),
    };
    let remedy = "the broker may be starting or may have lost the controller; check its log";
    Err(Finding::fail("metadata", format!("{address}: {message}"), remedy))
}

/// A broker that this client has connected to successfully.
pub(super) struct ConnectedBroker {
    pub(super) node_id: i32,
    pub(super) connection: Connection,
}

/// Connects to each broker at its advertised address.
pub(super) async fn connect_all(
    metadata: &MetadataResponse,
    bootstrap_ip: IpAddr,
    security: &Arc<ClientSecurity>,
    check_timeout: Duration,
) -> (Vec<ConnectedBroker>, Vec<Finding>) {
    let (mut connected, mut findings) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    // Brokers that accept no connection, each with the index of its finding.
    let mut unreachable = Vec::new();
    for broker in metadata.brokers.iter().take(BROKERS_MAX) {
        match connect_one(metadata, broker, bootstrap_ip, security, check_timeout).await {
            Ok(found) => {
                let address = found.connection.address();
                let mut message = format!("broker {} is reachable at {address}", broker.node_id);
                if !seen.insert(address.to_string()) {
                    message.push_str(", but another broker advertises the same address");
                    findings.push(Finding::fail("advertised", message, DUPLICATE_ADDRESS_REMEDY));
                    continue;
                }
                findings.push(Finding::ok("advertised", message));
                connected.push(found);
            }
            Err(BrokerError::Misconfigured(finding)) => findings.push(finding),
            Err(BrokerError::Unreachable(error)) => {
                let finding = unreachable_finding(&describe_advertised(broker), &error);
                unreachable.push((broker.node_id, findings.len(), error));
                findings.push(finding);
            }
        }
    }
    if let Some(first) = connected.first() {
        let ids: Vec<i32> = unreachable.iter().map(|(id, ..)| *id).collect();
        let down = brokers_down(&first.connection, &ids, check_timeout).await;
        for (id, index, error) in unreachable.iter().filter(|(id, ..)| down.contains(id)) {
            let message = format!("broker {id} is unreachable: {}", error.message());
            findings[*index] =
                Finding::fail("brokers", message, format!("start broker {id}, or check its log and network"));
        }
    }
    if metadata.brokers.is_empty() {
        let remedy = "the broker is fenced or has not registered yet; check its log";
        findings.push(Finding::fail("advertised", "the cluster metadata lists no brokers", remedy));
    }
    let skipped = metadata.brokers.len().saturating_sub(BROKERS_MAX);
    if skipped > 0 {
        let message = format!("{skipped} brokers were skipped; only the first {BROKERS_MAX} are checked");
        findings.push(Finding::warn("advertised", message, "run `ottla doctor` against each skipped broker"));
    }
    (connected, findings)
}

/// Returns the `unreachable` brokers that are down rather than misconfigured: either the controller has fenced them or
/// the quorum is lost. Polls for a while, because failure detection takes time.
async fn brokers_down(connection: &Connection, unreachable: &[i32], check_timeout: Duration) -> Vec<i32> {
    let mut down_ids = Vec::new();
    if unreachable.is_empty() {
        return down_ids;
    }
    let poll = async {
        while let Ok(members) = Membership::query(connection).await {
            let is_fenced =
                |id: i32| members.cluster.brokers.iter().any(|broker| broker.broker_id == id && broker.is_fenced);
            down_ids =
                unreachable.iter().copied().filter(|id| members.controller.is_none() || is_fenced(*id)).collect();
            if down_ids.len() == unreachable.len() {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(check_timeout.min(RESIGN_TIME), poll).await;
    down_ids
}

enum BrokerError {
    /// No connection could be opened: the broker is down, or its advertised address is wrong.
    Unreachable(ConnectivityError),
    Misconfigured(Finding),
}

fn advertised_address(broker: &MetadataResponseBroker) -> String {
    client::join_address(&broker.host, broker.port)
}

fn describe_advertised(broker: &MetadataResponseBroker) -> String {
    format!("broker {} advertises {}", broker.node_id, advertised_address(broker))
}

async fn connect_one(
    metadata: &MetadataResponse,
    broker: &MetadataResponseBroker,
    bootstrap_ip: IpAddr,
    security: &Arc<ClientSecurity>,
    check_timeout: Duration,
) -> Result<ConnectedBroker, BrokerError> {
    let (address, advertised) = (advertised_address(broker), describe_advertised(broker));
    let fail = |reason: &str| {
        BrokerError::Misconfigured(Finding::fail("advertised", format!("{advertised}, {reason}"), ADVERTISE_REMEDY))
    };
    if broker.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
        return Err(fail("which is a wildcard address that clients cannot connect to"));
    }
    let reached = connectivity::reach(&address, security, check_timeout).await.map_err(BrokerError::Unreachable)?;
    if is_remote_loopback(&reached, bootstrap_ip) {
        return Err(fail("which is a loopback address that remote clients cannot use"));
    }
    let request = MetadataRequest { topics: Some(Vec::new()), allow_auto_topic_creation: false, ..Default::default() };
    let send = async {
        let connection = Connection::connect_as(&address, CLIENT_ID, security).await?;
        let cluster_id = connection.send(&request).await?.cluster_id;
        Ok::<_, ClientError>((connection, cluster_id))
    };
    match timeout(check_timeout, send).await {
        Ok(Ok((connection, cluster_id))) if cluster_id == metadata.cluster_id => {
            Ok(ConnectedBroker { node_id: broker.node_id, connection })
        }
        Ok(Ok(_)) => Err(fail("but the broker at that address belongs to another cluster")),
        Ok(Err(error)) if error.is_authentication_error() => {
            let message = format!("{advertised}, but TLS or SASL authentication fails at that address");
            Err(BrokerError::Misconfigured(Finding::fail("advertised", message, tls_sasl::remedy(&error))))
        }
        Ok(Err(error)) => Err(fail(&format!("but a request to it failed: {error}"))),
        Err(_) => Err(fail(&format!("but a request to it timed out after {} ms", check_timeout.as_millis()))),
    }
}

/// Returns whether a remote broker advertised a loopback address.
fn is_remote_loopback(reached: &ReachedBroker, bootstrap_ip: IpAddr) -> bool {
    !bootstrap_ip.is_loopback() && reached.addresses.iter().all(|address| address.ip().is_loopback())
}

fn unreachable_finding(advertised: &str, error: &ConnectivityError) -> Finding {
    let remedy = match error {
        ConnectivityError::Dns { host, .. } if connectivity::is_internal_host(host) => format!(
            "this name resolves only inside a Kubernetes cluster or a Compose network; run the client there, or \
             {ADVERTISE_REMEDY}"
        ),
        ConnectivityError::Protocol { protocol, .. } => {
            format!("{}; or {ADVERTISE_REMEDY}", protocol.remedy())
        }
        _ => format!("clients can bootstrap but cannot reach this broker; if it is running, {ADVERTISE_REMEDY}"),
    };
    Finding::fail("advertised", format!("{advertised}; {}", error.message()), remedy)
}
