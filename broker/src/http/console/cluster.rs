//! `GET /api/cluster`: the cluster's health, with causes and remedies for any problems.

use std::collections::BTreeMap;
use std::time::Duration;

use client::health::{Finding, WARNING_KEY, decode_warning};
use protocol::api::Request;
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use state::cluster::{BrokerRegistration, Listener};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::ApiError;
use super::cluster_health::{QuorumView, findings};
use super::kafka_client::ConsoleSession;
use crate::backup::status_without_bucket;
use crate::broker::Broker;
use crate::metrics;

/// The timeout for each broker. It is short because the page should show an unresponsive broker promptly.
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);
const BROKER_RESOURCE_TYPE: i8 = 4;

pub(super) async fn describe(session: &ConsoleSession) -> Result<Value, ApiError> {
    let (broker, image) = (session.broker(), session.image());
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let (quorum_view, disks, warnings) = tokio::join!(QuorumView::fetch(session), disks(session), warnings(session));
    let node = |node: &BrokerRegistration| {
        json!({
            "id": node.broker_id,
            "rack": node.rack,
            "in_service": !node.fenced && disks.contains_key(&node.broker_id),
            "fenced": node.fenced,
            "reachable": disks.contains_key(&node.broker_id),
            "silent_ms": quorum_view.ms_since_heartbeat.get(&node.broker_id).filter(|_| node.fenced),
            "listeners": node.listeners.iter().map(listener).collect::<Vec<_>>(),
            "disk": disks.get(&node.broker_id).and_then(volume),
        })
    };
    let unreachable = image.brokers().filter(|node| !node.fenced && !disks.contains_key(&node.broker_id));
    let unreachable: Vec<i32> = unreachable.map(|node| node.broker_id).collect();
    let mut findings = findings(session, &quorum_view, &disks);
    findings.extend(client::health::backup(&match broker.backup() {
        Some(backup) => backup.describe(0).await,
        None => status_without_bucket(broker.cluster()),
    }));
    findings.extend(warnings);
    let ready = session.health().check_ready();
    let partitions = broker.partitions();
    let logs_bytes: u64 = partitions.all().iter().map(|partition| partition.log().size_bytes()).sum();
    Ok(json!({
        "cluster_id": broker.cluster().quorum().cluster_id(),
        "version": env!("CARGO_PKG_VERSION"),
        "node_id": broker.node_id(),
        "controller_id": quorum_view.controller,
        "ready": ready.is_ok(),
        "reason": ready.err(),
        "stale": quorum_view.is_stale,
        "unreachable_brokers": unreachable,
        "findings": findings,
        "nodes": image.brokers().map(|registration| node(registration)).collect::<Vec<_>>(),
        "topics": image.topic_count(),
        "partitions": image.partition_count(),
        "memory_bytes": metrics::resident_bytes(),
        "logs": { "bytes": logs_bytes, "limit_bytes": partitions.logs_limit_bytes() },
        "certificates": certificates(broker),
    }))
}

fn listener(listener: &Listener) -> Value {
    json!({
        "name": listener.name,
        "host": listener.host,
        "port": listener.port,
        "protocol": listener.security_protocol.name(),
    })
}

/// Describes the log directories of all unfenced brokers. Brokers that do not respond in time are omitted.
async fn disks(session: &ConsoleSession) -> BTreeMap<i32, DescribeLogDirsResponse> {
    ask_each_broker(session, |_| DescribeLogDirsRequest { topics: Some(Vec::new()) }).await
}

/// The warnings that the brokers report to `ottla doctor` too.
async fn warnings(session: &ConsoleSession) -> Vec<Finding> {
    let request = |broker_id: i32| {
        let resource = DescribeConfigsResource {
            resource_type: BROKER_RESOURCE_TYPE,
            resource_name: broker_id.to_string(),
            configuration_keys: Some(vec![WARNING_KEY.to_owned()]),
        };
        DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
    };
    let results = ask_each_broker(session, request).await.into_values().flat_map(|response| response.results);
    results.flat_map(|result| result.configs).filter_map(|entry| Some(decode_warning(&entry.value?))).collect()
}

async fn ask_each_broker<R>(session: &ConsoleSession, request: impl Fn(i32) -> R) -> BTreeMap<i32, R::Response>
where
    R: Request<Response: Send> + Send + Sync + 'static,
{
    let mut requests = JoinSet::new();
    for broker_id in session.brokers() {
        let (session, request) = (session.clone(), request(broker_id));
        requests.spawn(crate::panics::contained(async move {
            let response = timeout(BROKER_TIMEOUT, session.send_to(broker_id, &request)).await;
            response.ok().and_then(Result::ok).map(|response| (broker_id, response))
        }));
    }
    requests.join_all().await.into_iter().flatten().flatten().collect()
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
