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

use super::reach::{self, Reached, Trouble};
use super::report::Finding;
use super::{entry, health};
use crate::CLIENT_ID;

/// The maximum number of brokers to check. They are checked sequentially.
const BROKERS_MAX: usize = 64;
/// The remedy for an advertised address that this client cannot reach.
const ADVERTISE: &str = "set advertised.listeners (KAFKA_ADVERTISED_LISTENERS) on that broker to an address that clients can reach; \
     if it is unset, Ottla advertises the address that each client connected to";

/// The remedy when several brokers advertise the same address.
const ADVERTISE_EACH: &str = "replication also uses this address, so it cannot work; set advertised.listeners (KAFKA_ADVERTISED_LISTENERS) \
     on each broker to its own host name, and add a second listener for local clients, as in docker/compose.yaml";

/// Fetches the cluster's metadata from `address`.
pub(super) async fn metadata(
    address: &str,
    security: &Arc<ClientSecurity>,
    limit: Duration,
) -> Result<MetadataResponse, Finding> {
    let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..Default::default() };
    let ask = async { Connection::connect_as(address, CLIENT_ID, security).await?.send(&request).await };
    let what = match timeout(limit, ask).await {
        Ok(Ok(answer)) if answer.error_code == ErrorCode::NONE => return Ok(answer),
        Ok(Ok(answer)) => answer.error_code.to_string(),
        Ok(Err(ClientError::NoAnswer { reason, .. })) => {
            let what = format!("{address} responded to ApiVersions but not to Metadata: {reason}");
            let cure = "the listener probably requires SASL; set security.protocol=SASL_…, sasl.mechanism and \
                 sasl.jaas.config, or use another listener, and check the broker log";
            return Err(Finding::fail("metadata", what, cure));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("timed out after {} ms", limit.as_millis()),
    };
    let cure = "the broker may be starting or may have lost the controller; check its log";
    Err(Finding::fail("metadata", format!("{address}: {what}"), cure))
}

/// A broker that this client has connected to successfully.
pub(super) struct Visited {
    pub(super) node_id: i32,
    pub(super) connection: Connection,
}

/// The bootstrap broker's IP address, and the security settings used to connect to it.
type Door<'a> = (IpAddr, &'a Arc<ClientSecurity>);

/// Connects to each broker at its advertised address.
pub(super) async fn visit(
    metadata: &MetadataResponse,
    door: Door<'_>,
    limit: Duration,
) -> (Vec<Visited>, Vec<Finding>) {
    let (mut visited, mut findings) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    // Brokers that accept no connection, each with the index of its finding.
    let mut unreachable = Vec::new();
    for broker in metadata.brokers.iter().take(BROKERS_MAX) {
        match visit_one(metadata, broker, door, limit).await {
            Ok(found) => {
                let address = found.connection.address();
                let mut what = format!("broker {} is reachable at {address}", broker.node_id);
                if !seen.insert(address.to_string()) {
                    what.push_str(", but another broker advertises the same address");
                    findings.push(Finding::fail("advertised", what, ADVERTISE_EACH));
                    continue;
                }
                findings.push(Finding::ok("advertised", what));
                visited.push(found);
            }
            Err(Unusable::Misconfigured(finding)) => findings.push(finding),
            Err(Unusable::Unreachable(trouble)) => {
                let finding = unreached(&advertises(broker), &trouble);
                unreachable.push((broker.node_id, findings.len(), trouble));
                findings.push(finding);
            }
        }
    }
    if let Some(first) = visited.first() {
        let ids: Vec<i32> = unreachable.iter().map(|(id, ..)| *id).collect();
        let down = health::down(&first.connection, &ids, limit).await;
        for (id, index, trouble) in unreachable.iter().filter(|(id, ..)| down.contains(id)) {
            let what = format!("broker {id} is unreachable: {}", trouble.what());
            findings[*index] =
                Finding::fail("brokers", what, format!("start broker {id}, or check its log and network"));
        }
    }
    if metadata.brokers.is_empty() {
        let cure = "the broker is fenced or has not registered yet; check its log";
        findings.push(Finding::fail("advertised", "the cluster metadata lists no brokers", cure));
    }
    let left_out = metadata.brokers.len().saturating_sub(BROKERS_MAX);
    if left_out > 0 {
        let what = format!("{left_out} brokers were skipped; only the first {BROKERS_MAX} are checked");
        findings.push(Finding::warn("advertised", what, "run `ottla doctor` against each skipped broker"));
    }
    (visited, findings)
}

enum Unusable {
    /// No connection could be opened: the broker is down, or its advertised address is wrong.
    Unreachable(Trouble),
    Misconfigured(Finding),
}

fn address_of(broker: &MetadataResponseBroker) -> String {
    match broker.host.contains(':') {
        true => format!("[{}]:{}", broker.host, broker.port),
        false => format!("{}:{}", broker.host, broker.port),
    }
}

fn advertises(broker: &MetadataResponseBroker) -> String {
    format!("broker {} advertises {}", broker.node_id, address_of(broker))
}

async fn visit_one(
    metadata: &MetadataResponse,
    broker: &MetadataResponseBroker,
    (door, security): Door<'_>,
    limit: Duration,
) -> Result<Visited, Unusable> {
    let (address, sends) = (address_of(broker), advertises(broker));
    let fail = |why: &str| Unusable::Misconfigured(Finding::fail("advertised", format!("{sends}, {why}"), ADVERTISE));
    if broker.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
        return Err(fail("which is a wildcard address that clients cannot connect to"));
    }
    let reached = reach::reach(&address, security, limit).await.map_err(Unusable::Unreachable)?;
    if is_elsewhere(&reached, door) {
        return Err(fail("which is a loopback address that remote clients cannot use"));
    }
    let request = MetadataRequest { topics: Some(Vec::new()), allow_auto_topic_creation: false, ..Default::default() };
    let ask = async {
        let connection = Connection::connect_as(&address, CLIENT_ID, security).await?;
        let cluster_id = connection.send(&request).await?.cluster_id;
        Ok::<_, ClientError>((connection, cluster_id))
    };
    match timeout(limit, ask).await {
        Ok(Ok((connection, cluster_id))) if cluster_id == metadata.cluster_id => {
            Ok(Visited { node_id: broker.node_id, connection })
        }
        Ok(Ok(_)) => Err(fail("but the broker at that address belongs to another cluster")),
        Ok(Err(error)) if error.is_authentication_error() => {
            let what = format!("{sends}, but TLS or SASL authentication fails at that address");
            Err(Unusable::Misconfigured(Finding::fail("advertised", what, entry::cure(&error))))
        }
        Ok(Err(error)) => Err(fail(&format!("but a request to it failed: {error}"))),
        Err(_) => Err(fail(&format!("but a request to it timed out after {} ms", limit.as_millis()))),
    }
}

/// Returns whether a remote broker advertised a loopback address.
fn is_elsewhere(reached: &Reached, door: IpAddr) -> bool {
    !door.is_loopback() && reached.addresses.iter().all(|address| address.ip().is_loopback())
}

fn unreached(sends: &str, trouble: &Trouble) -> Finding {
    let cure = match trouble {
        Trouble::Name { host, .. } if reach::is_inner(host) => format!(
            "this name resolves only inside a Kubernetes cluster or a Compose network; run the client there, or \
             {ADVERTISE}"
        ),
        Trouble::Language { language, .. } => format!("{}; or {ADVERTISE}", language.cure()),
        _ => format!("clients can bootstrap but cannot reach this broker; if it is running, {ADVERTISE}"),
    };
    Finding::fail("advertised", format!("{sends}; {}", trouble.what()), cure)
}
