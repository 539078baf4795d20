//! Checks that all bootstrap addresses lead to the same cluster. Otherwise, clients split their records among several.
//!
//! The cluster ID does not show that: nodes with the same `CLUSTER_ID`, and copies of a cluster, share it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client::Connection;
use ordered::CollectOrdered;
use protocol::Uuid;
use protocol::messages::describe_quorum::{RequestedPartitionData, RequestedTopicData};
use protocol::messages::{DescribeClusterRequest, DescribeQuorumRequest, MetadataRequest};
use security::ClientSecurity;
use tokio::time::{sleep, timeout};
use toolkit::CLIENT_ID;

use super::report::Finding;

/// A difference must last for this many comparisons, because the cluster may be changing.
const ATTEMPTS: usize = 3;
const RETRY_BACKOFF: Duration = Duration::from_millis(300);
/// The first DescribeCluster version that lists fenced brokers.
const FIRST_FENCED_BROKERS_VERSION: i16 = 2;

/// What a broker says about its cluster. A part is `None` if the broker does not tell.
struct Description {
    cluster_id: Option<String>,
    broker_ids: Option<BTreeSet<i32>>,
    quorum: Option<Quorum>,
}

struct Quorum {
    voters: BTreeSet<(i32, Uuid)>,
    addresses: BTreeSet<(String, u16)>,
    /// The leader's epoch and high watermark, which only grow.
    progress: (i32, i64),
}

/// Compares every address with the first. Other checks report addresses that do not respond.
pub(super) async fn check(
    addresses: &[String],
    security: &Arc<ClientSecurity>,
    check_timeout: Duration,
) -> Vec<Finding> {
    if addresses.len() < 2 {
        return Vec::new();
    }
    let mut connections = Vec::new();
    for address in addresses {
        let connected = timeout(check_timeout, Connection::connect_as(address, CLIENT_ID, security)).await;
        connections.extend(connected.ok().and_then(Result::ok));
    }
    let Some((first, others)) = connections.split_first() else { return Vec::new() };
    let (mut findings, mut agreeing) = (Vec::new(), 1);
    for other in others {
        match timeout(check_timeout, lasting_difference(first, other)).await {
            Ok(Some(Err(reason))) => findings.push(Finding::fail(
                "cluster",
                format!("{} and {} are not one cluster: {reason}", first.address(), other.address()),
                "clients that use both addresses split their records; give clients the addresses of one cluster, or set the \
                 same controller.quorum.voters on all nodes and start all but one of them with an empty data directory, after \
                 copying out their topics",
            )),
            Ok(Some(Ok(()))) => agreeing += 1,
            Ok(None) | Err(_) => {}
        }
    }
    if findings.is_empty() && agreeing > 1 {
        findings.push(Finding::ok("cluster", format!("{agreeing} bootstrap addresses lead to the same cluster")));
    }
    findings
}

/// Returns `None` if a broker does not respond.
async fn lasting_difference(first: &Connection, other: &Connection) -> Option<Result<(), String>> {
    let mut outcome = Ok(());
    for _ in 0..ATTEMPTS {
        outcome = compare(&describe(first).await?, &describe(other).await?, &describe(first).await?);
        if outcome.is_ok() {
            break;
        }
        sleep(RETRY_BACKOFF).await;
    }
    Some(outcome)
}

/// Compares `other` with what the first broker said `before` and `after` it.
fn compare(before: &Description, other: &Description, after: &Description) -> Result<(), String> {
    if let (Some(own), Some(theirs)) = (&before.cluster_id, &other.cluster_id)
        && own != theirs
    {
        return Err(format!("their cluster IDs are {own} and {theirs}"));
    }
    // The lists need not be equal, because each omits the brokers that lack its connection's listener.
    if let (Some(own), Some(theirs)) = (&before.broker_ids, &other.broker_ids)
        && own.is_disjoint(theirs)
        && (before.quorum.is_none() || other.quorum.is_none())
    {
        return Err("they have no broker in common".to_owned());
    }
    let (Some(before), Some(other), Some(after)) = (&before.quorum, &other.quorum, &after.quorum) else {
        return Ok(());
    };
    if before.voters != other.voters || before.addresses != other.addresses {
        return Err("they have different controllers".to_owned());
    }
    match (before.progress..=after.progress).contains(&other.progress) {
        true => Ok(()),
        false => Err("they have different metadata logs, so one is probably a copy".to_owned()),
    }
}

async fn describe(connection: &Connection) -> Option<Description> {
    let request = MetadataRequest { topics: Some(Vec::new()), allow_auto_topic_creation: false, ..Default::default() };
    let cluster_id = connection.send(&request).await.ok()?.cluster_id;
    let mut broker_ids = None;
    if connection.version_of::<DescribeClusterRequest>() >= Some(FIRST_FENCED_BROKERS_VERSION) {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let brokers = connection.send(&request).await.ok()?.brokers;
        broker_ids = Some(brokers.iter().map(|broker| broker.broker_id).collect_set());
    }
    Some(Description { cluster_id, broker_ids, quorum: describe_quorum(connection).await })
}

async fn describe_quorum(connection: &Connection) -> Option<Quorum> {
    let partitions = vec![RequestedPartitionData { partition_index: 0 }];
    let topics = vec![RequestedTopicData { topic_name: "__cluster_metadata".to_owned(), partitions }];
    let response = connection.send(&DescribeQuorumRequest { topics }).await.ok()?;
    let log = response.topics.first()?.partitions.first().filter(|log| !log.error_code.is_error())?;
    let listeners = response.nodes.iter().flat_map(|node| &node.listeners);
    Some(Quorum {
        voters: log.current_voters.iter().map(|voter| (voter.replica_id, voter.replica_directory_id)).collect_set(),
        addresses: listeners.map(|listener| (listener.host.clone(), listener.port)).collect_set(),
        progress: (log.leader_epoch, log.high_watermark),
    })
}
