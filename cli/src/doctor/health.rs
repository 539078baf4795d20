//! Checks cluster membership, fault tolerance and consumer lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::health::Topology;
use client::{ClientError, Cluster, Connection, StartOffset, TopicPartition, fetch_committed, health};
use protocol::ErrorCode;
use protocol::messages::backup::BackupResponse;
use protocol::messages::list_groups::ListedGroup;
use protocol::messages::metadata::MetadataResponse;
use protocol::messages::remove_nodes::{RemoveNodesRequest, RemoveNodesResponse};
use security::escape::ShellOperand;
use tokio::time::timeout;

use super::advertised::ConnectedBroker;
use super::report::Finding;
use crate::admin::groups::SHARE;
use crate::admin::{partial_queries, share_groups};
use crate::health::{Membership, listed_controllers, min_isrs};

/// The maximum number of groups to check for lag. Each takes several requests.
const GROUPS_MAX: usize = 200;

const CLUSTER_CHECK: &str = "cluster";

/// Reports the active controller and any missing nodes, and returns the membership too.
pub(super) async fn members(connection: &Connection, check_timeout: Duration) -> (Vec<Finding>, Option<Membership>) {
    let warn = |message: String| vec![Finding::warn(CLUSTER_CHECK, message, "check the broker log")];
    match timeout(check_timeout, Membership::query(connection)).await {
        Ok(Ok(members)) => {
            (health::members(&members.cluster.brokers, members.controller, &members.ms_since_contact), Some(members))
        }
        // The broker is too old to support DescribeCluster.
        Ok(Err(ClientError::Unsupported { .. })) => Default::default(),
        Ok(Err(error)) => (warn(error.to_string()), None),
        Err(_) => (warn(format!("timed out after {} ms", check_timeout.as_millis())), None),
    }
}

/// Reports the state of the quorum and the impact of each node's failure. Returns no findings for a single node.
pub(super) async fn fault_tolerance(
    broker: &ConnectedBroker,
    members: &Membership,
    metadata: &MetadataResponse,
) -> Vec<Finding> {
    let (connection, voters) = (&broker.connection, &members.voters[..]);
    let nodes = describe_nodes(connection).await.unwrap_or_default();
    // With dynamic membership, the list does not say which nodes should vote.
    let listed =
        if nodes.has_dynamic_membership { Vec::new() } else { listed_controllers(connection, broker.node_id).await };
    let min_isrs = min_isrs(connection, metadata, |partition| partition.isr_nodes.len() > 1).await;
    let topology = Topology { metadata, min_isrs: &min_isrs, brokers: &members.cluster.brokers, voters };
    if topology.nodes().len() < 2 && listed.len() < 2 {
        return Vec::new();
    }
    let mut findings = if voters.is_empty() {
        let remedy = "this check requires an active controller and the Describe permission on the cluster";
        vec![Finding::warn("quorum", "the metadata quorum could not be described", remedy)]
    } else {
        health::quorum(voters, &listed)
    };
    for id in nodes.nodes.iter().filter(|node| node.is_being_removed).map(|node| node.node_id) {
        let remedy =
            format!("wait for that with `ottla cluster remove {id}`, which reports any obstacle, or add --cancel");
        findings.push(Finding::warn("quorum", format!("node {id} is being removed"), remedy));
    }
    findings.extend(topology.failures());
    findings
}

/// Lists the nodes with Ottla's own API. Returns `None` for a broker without it, which would close the connection.
async fn describe_nodes(connection: &Connection) -> Option<RemoveNodesResponse> {
    crate::admin::is_ottla(connection).await.ok().filter(|is_ottla| *is_ottla)?;
    connection.send_version(&RemoveNodesRequest::default(), 0).await.ok()
}

/// Reports the state of the backup, if the cluster has one and the user may describe it.
pub(super) async fn backup(broker: Option<&ConnectedBroker>, check_timeout: Duration) -> Vec<Finding> {
    let Some(broker) = broker else { return Vec::new() };
    match timeout(check_timeout, crate::backup::status(&broker.connection)).await {
        Ok(status) => backup_findings(status),
        Err(_) => vec![Finding::warn("backup", "the request timed out", "check the broker log")],
    }
}

fn backup_findings(status: Result<Option<BackupResponse>, ClientError>) -> Vec<Finding> {
    match status {
        Ok(status) => status.as_ref().map(health::backup).unwrap_or_default(),
        Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => Vec::new(),
        Err(error) => vec![Finding::warn("backup", format!("the check failed: {error}"), "check the broker log")],
    }
}

/// Checks consumer lag, and warns about groups with a lag of at least `lag_threshold` records.
pub(super) async fn groups(cluster: &Cluster, lag_threshold: i64, check_timeout: Duration) -> Vec<Finding> {
    const CHECK: &str = "groups";
    let coordinator_remedy = "the group coordinator may still be loading; check its broker's log";
    match timeout(check_timeout, lags(cluster)).await {
        Err(_) => {
            vec![Finding::warn(CHECK, format!("timed out after {} ms", check_timeout.as_millis()), coordinator_remedy)]
        }
        Ok(Err(error)) => vec![Finding::fail(CHECK, error.to_string(), coordinator_remedy)],
        Ok(Ok((groups, gaps))) => {
            let warn_if_lagging = |(name, group): (&String, &GroupLag)| {
                (group.records >= lag_threshold).then(|| lag_warning(name, group))
            };
            let mut findings: Vec<Finding> = groups.iter().filter_map(warn_if_lagging).collect();
            let remedy = "restore the unavailable brokers, then run `ottla doctor` again";
            findings.extend(gaps.into_iter().map(|gap| Finding::warn(CHECK, gap, remedy)));
            if findings.is_empty() {
                let max_lag = groups.values().map(|group| group.records).max().unwrap_or(0);
                let message = match groups.len() {
                    0 => "no consumer groups".into(),
                    count => format!("{count} checked, maximum lag {max_lag} records"),
                };
                findings.push(Finding::ok(CHECK, message));
            }
            if groups.len() == GROUPS_MAX {
                let message = format!("only the first {GROUPS_MAX} groups were checked");
                findings.push(Finding::warn(CHECK, message, "run `ottla group list` to see all groups"));
            }
            findings
        }
    }
}

struct GroupLag {
    state: String,
    is_share_group: bool,
    records: i64,
}

fn lag_warning(name: &str, group: &GroupLag) -> Finding {
    let message = format!("group {name} ({}) has a lag of {} records", group.state, group.records);
    let name = ShellOperand(name);
    let remedy = if group.state == "Empty" {
        format!(
            "the group has no active members; start its consumers, or delete the group if it is unused (`ottla \
             group describe {name}`)"
        )
    } else {
        format!(
            "its consumers are slow or stuck; run `ottla group describe {name}` to see the lag per partition, and \
             consider adding consumers"
        )
    };
    Finding::warn("groups", message, remedy)
}

/// The lag of each group, and descriptions of what could not be measured.
async fn lags(cluster: &Cluster) -> Result<(BTreeMap<String, GroupLag>, Vec<String>), ClientError> {
    let partial_queries::PartialGroups { found, gaps, caveat } = partial_queries::groups(cluster).await?;
    let mut gaps: Vec<String> = gaps.iter().chain(&caveat).map(|gap| format!("groups may be missing: {gap}")).collect();
    let mut unavailable = BTreeSet::new();
    let listed = found.into_iter().take(GROUPS_MAX);
    let zero_lag = |group: ListedGroup| {
        let is_share_group = group.group_type.eq_ignore_ascii_case(SHARE);
        (group.group_id, GroupLag { state: group.group_state, is_share_group, records: 0 })
    };
    let mut groups: BTreeMap<String, GroupLag> = listed.map(zero_lag).collect();
    for (name, lag) in &mut groups {
        if lag.is_share_group {
            let started = share_groups::offsets(cluster, name).await?.into_iter();
            for (partition, offset) in started.filter(|(_, offset)| offset.start_offset.is_some()) {
                lag.records += offset.lag.unwrap_or(0);
                unavailable.extend(offset.lag.is_none().then_some(partition));
            }
            continue;
        }
        let committed = fetch_committed(cluster, name, None).await?;
        let partitions: Vec<TopicPartition> =
            committed.keys().filter(|partition| !unavailable.contains(*partition)).cloned().collect();
        let offsets = partial_queries::offsets(cluster, &partitions, StartOffset::Latest).await?;
        unavailable.extend(offsets.unavailable);
        let ends = offsets.found;
        let partition_lags = committed.iter().filter_map(|(partition, committed_offset)| {
            ends.get(partition).map(|end| (end - committed_offset.offset).max(0))
        });
        lag.records = partition_lags.sum();
    }
    if !unavailable.is_empty() {
        gaps.push(format!("consumer lag is partly unknown: {}", partial_queries::unavailable_message(&unavailable)));
    }
    Ok((groups, gaps))
}

/// Reports the problems that brokers find themselves, such as an untrusted clock or a stalled share group.
pub(super) async fn reported(brokers: &[ConnectedBroker]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for broker in brokers {
        let key = [client::health::CLOCK_PROBLEM_KEY];
        let problems = crate::health::broker_settings(&broker.connection, broker.node_id, &key).await;
        findings.extend(problems.iter().map(|problem| client::health::clock(broker.node_id, problem)));
        let warnings = crate::health::broker_settings(&broker.connection, broker.node_id, &[health::WARNING_KEY]).await;
        findings.extend(warnings.iter().map(|warning| health::decode_warning(warning)));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_backup_check_is_a_finding_unless_it_was_not_permitted() {
        let closed = ClientError::NoAnswer { address: "broker:9092".into(), reason: "it closed the connection" };
        assert_eq!(backup_findings(Err(closed)).len(), 1);
        let denied = ClientError::check("the backup", ErrorCode::CLUSTER_AUTHORIZATION_FAILED, None);
        assert!(backup_findings(denied.map(|()| None)).is_empty());
    }
}
