//! Queries that tolerate a partly unavailable cluster and report which parts are unavailable.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{ClientError, Cluster, Retries, StartOffset, TopicPartition, list_offsets};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::messages::list_groups::{ListGroupsRequest, ListedGroup};

use super::quorum;

/// Attempts per query. A failover briefly leaves partitions without a reachable leader.
const ATTEMPTS: u32 = 3;
const BACKOFF: Duration = Duration::from_millis(300);
const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The maximum number of partition names in one message.
const MAX_NAMES: usize = 10;

/// The offsets that could be read. Partitions that do not exist are in neither field.
#[derive(Debug, Default)]
pub struct PartialOffsets {
    pub found: BTreeMap<TopicPartition, i64>,
    /// Partitions without a leader, or whose leader does not respond.
    pub unavailable: BTreeSet<TopicPartition>,
}

/// Resolves `start` to an offset in each available partition.
///
/// # Errors
/// Fails if metadata cannot be read or a leader returns a non-retriable error.
pub async fn offsets(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    start: StartOffset,
) -> Result<PartialOffsets, ClientError> {
    let mut offsets = PartialOffsets::default();
    let mut pending: BTreeSet<TopicPartition> = partitions.iter().cloned().collect_set();
    for attempt in 0..ATTEMPTS {
        if pending.is_empty() {
            break;
        }
        if attempt > 0 {
            tokio::time::sleep(BACKOFF).await;
        }
        for (leader, leader_partitions) in group_by_leader(cluster, &std::mem::take(&mut pending)).await? {
            let Some(leader) = leader else {
                pending.extend(leader_partitions);
                continue;
            };
            if cluster.broker(leader).await.is_err_and(|error| error.is_retriable()) {
                pending.extend(leader_partitions);
                continue;
            }
            match list_offsets(cluster, &leader_partitions, start).await {
                Ok(found) => offsets.found.extend(found),
                // Report these partitions as unavailable, because `list_offsets` has already retried.
                Err(error) if error.is_retriable() => offsets.unavailable.extend(leader_partitions),
                Err(error) => return Err(error),
            }
        }
    }
    offsets.unavailable.extend(pending);
    Ok(offsets)
}

async fn group_by_leader(
    cluster: &Cluster,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<Option<i32>, Vec<TopicPartition>>, ClientError> {
    let names: BTreeSet<&str> = partitions.iter().map(|partition| &*partition.topic).collect_set();
    let names: Vec<&str> = names.into_iter().collect();
    let mut grouped: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for topic in cluster.topics(Some(&names)).await? {
        match topic {
            Ok(topic) => {
                for partition in topic.all_partitions().filter(|partition| partitions.contains(partition)) {
                    grouped.entry(topic.leader(partition.partition).ok()).or_default().push(partition);
                }
            }
            Err(error) if error.code() == Some(ErrorCode::LEADER_NOT_AVAILABLE) => return Err(error),
            // Skip a topic that was deleted or that this user may not describe.
            Err(_) => {}
        }
    }
    Ok(grouped)
}

/// Formats a message such as "partition t-1 is unavailable".
pub fn unavailable_message(partitions: &BTreeSet<TopicPartition>) -> String {
    let mut names: Vec<String> = partitions.iter().take(MAX_NAMES).map(ToString::to_string).collect();
    if partitions.len() > MAX_NAMES {
        names.push(format!("and {} more", partitions.len() - MAX_NAMES));
    }
    match partitions.len() {
        1 => format!("partition {} is unavailable", names.concat()),
        _ => format!("partitions {} are unavailable", names.join(", ")),
    }
}

/// The groups that could be listed, sorted by name.
#[derive(Debug, Default)]
pub struct PartialGroups {
    pub found: Vec<ListedGroup>,
    /// Why groups may be missing. Empty if the list is complete.
    pub gaps: Vec<String>,
    /// A warning for the user, set if the list may be incomplete but they lack the permission to check.
    pub caveat: Option<String>,
}

/// Lists the groups of every available coordinator.
///
/// # Errors
/// When metadata cannot be read, or a broker returns an error that is not retriable.
pub async fn groups(cluster: &Cluster) -> Result<PartialGroups, ClientError> {
    let mut groups = groups_once(cluster).await?;
    for _ in 1..ATTEMPTS {
        if groups.gaps.is_empty() {
            break;
        }
        tokio::time::sleep(BACKOFF).await;
        groups = groups_once(cluster).await?;
    }
    Ok(groups)
}

async fn groups_once(cluster: &Cluster) -> Result<PartialGroups, ClientError> {
    let mut groups = PartialGroups::default();
    // Check for offline partitions of `__consumer_offsets`: no broker lists their groups, and no broker reports an
    // error for them.
    let topic = cluster.topics(Some(&[OFFSETS_TOPIC])).await?.into_iter().next();
    match &topic {
        Some(Ok(topic)) if &*topic.name == OFFSETS_TOPIC => {
            let offline = topic.partitions.iter().filter(|partition| partition.leader.is_none()).count();
            if offline > 0 {
                let all = topic.partitions.len();
                let gap =
                    format!("{offline} of {all} partitions of {OFFSETS_TOPIC} are offline and have no coordinator");
                groups.gaps.push(gap);
            }
        }
        Some(Err(error)) if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
            groups.caveat = fenced_broker_caveat(cluster).await;
        }
        _ => {}
    }
    for id in cluster.broker_ids() {
        match list_broker_groups(cluster, id).await {
            Ok(found) => groups.found.extend(found),
            Err(error) if error.is_retriable() => groups.gaps.push(format!("broker {id} is unavailable ({error})")),
            Err(error) => return Err(error),
        }
    }
    if quorum::is_metadata_stale(cluster).await {
        groups.gaps.push("the cluster has no active controller".to_owned());
    }
    groups.found.order_by(|a, b| a.group_id.cmp(&b.group_id));
    groups.found.dedup_by(|a, b| a.group_id == b.group_id);
    Ok(groups)
}

/// Returns a warning if a broker is fenced. For a user who may not describe `__consumer_offsets`, that is the only sign
/// that a group coordinator may be missing.
async fn fenced_broker_caveat(cluster: &Cluster) -> Option<String> {
    let request = protocol::messages::DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let response = cluster.any().await.ok()?.send(&request).await.ok()?;
    let id = response.brokers.iter().find(|broker| broker.is_fenced)?.broker_id;
    Some(format!(
        "broker {id} is down; checking whether its groups moved to another coordinator requires the Describe \
         permission on topic {OFFSETS_TOPIC}"
    ))
}

async fn list_broker_groups(cluster: &Cluster, broker_id: i32) -> Result<Vec<ListedGroup>, ClientError> {
    let connection = cluster.broker(broker_id).await?;
    let mut retries = Retries::default();
    loop {
        let response = connection.send(&ListGroupsRequest::default()).await?;
        match ClientError::check("ListGroups", response.error_code, None) {
            Ok(()) => return Ok(response.groups),
            Err(error) => retries.after(error).await?,
        }
    }
}
