//! `GET /api/cluster`: the cluster's health, with causes and remedies for any problems.

use context::Broker;
use protocol::messages::DescribeLogDirsResponse;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use state::cluster::{BrokerRegistration, Listener};

use super::ApiError;
use super::cluster_health::ClusterView;
use super::kafka_client::ConsoleSession;

pub(super) async fn describe(session: &ConsoleSession) -> Result<Value, ApiError> {
    let (broker, image) = (session.broker(), session.image());
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let view = ClusterView::fetch(session).await;
    let node = |node: &BrokerRegistration| {
        let report = view.reports.iter().find(|report| report.broker_id == node.broker_id);
        json!({
            "id": node.broker_id,
            "rack": node.rack,
            "in_service": !node.fenced && report.is_some(),
            "fenced": node.fenced,
            "reachable": report.is_some(),
            "silent_ms": view.members.ms_since_contact.get(&node.broker_id).filter(|_| node.fenced),
            "listeners": node.listeners.iter().map(listener).collect::<Vec<_>>(),
            "disk": report.and_then(|report| volume(report.log_dirs.as_ref().ok()?)),
        })
    };
    let ready = session.health().check_ready();
    let partitions = broker.partitions();
    let logs_bytes: u64 = partitions.all().iter().map(|partition| partition.log().size_bytes()).sum();
    let mut body = json!({
        "cluster_id": broker.cluster().quorum().cluster_id(),
        "version": env!("CARGO_PKG_VERSION"),
        "node_id": broker.node_id(),
        "controller_id": view.members.controller,
        "ready": ready.is_ok(),
        "reason": ready.err(),
        "stale": view.is_stale,
        "unreachable_brokers": view.unreachable,
        "nodes": image.brokers().map(|registration| node(registration)).collect::<Vec<_>>(),
        "topics": image.topic_count(),
        "partitions": image.partition_count(),
        "memory_bytes": metrics::resident_bytes(),
        "logs": { "bytes": logs_bytes, "limit_bytes": partitions.logs_limit_bytes() },
        "certificates": certificates(broker),
    });
    body["findings"] = json!(view.findings(session).await);
    Ok(body)
}

fn listener(listener: &Listener) -> Value {
    json!({
        "name": listener.name,
        "host": listener.host,
        "port": listener.port,
        "protocol": listener.security_protocol.name(),
    })
}

/// Returns the total and free space of the broker's fullest volume, which is the first to reject writes.
fn volume(response: &DescribeLogDirsResponse) -> Option<Value> {
    let volumes = response.results.iter().filter(|dir| dir.total_bytes > 0);
    let dir = volumes.min_by_key(|dir| i128::from(dir.usable_bytes) * 1000 / i128::from(dir.total_bytes))?;
    Some(json!({ "total_bytes": dir.total_bytes, "free_bytes": dir.usable_bytes }))
}

/// Returns this broker's certificates and their expiry times.
fn certificates(broker: &Broker) -> Vec<Value> {
    let mut rows = Vec::new();
    for certificates in broker.authn().certificates() {
        for certificate in certificates.tls().certificates() {
            rows.push(json!({
                "listener": certificates.listener(),
                "subject": certificate.subject,
                "expires_ms": certificate.not_after.saturating_mul(1000),
            }));
        }
    }
    rows
}
