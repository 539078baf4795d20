//! Sends the requests for the checks of [`Survey`], which the console runs too.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client::health::{BrokerReport, Finding, GroupLags, Members, Survey};
use client::{ClientError, Cluster, Connection, StartOffset, Target, TopicPartition, fetch_committed};
use protocol::ErrorCode;
use protocol::messages::describe_log_dirs::DescribeLogDirsRequest;
use protocol::messages::metadata::{MetadataResponse, MetadataResponsePartition};
use protocol::messages::remove_nodes::{RemoveNodesRequest, RemoveNodesResponse};
use tokio::time::timeout;
use toolkit::CLIENT_ID;
use toolkit::admin::groups::SHARE;
use toolkit::admin::{api_versions, is_ottla, partial_queries, share_groups};

use super::advertised::ConnectedBroker;
use crate::health::{Membership, min_isrs};

/// The maximum number of groups to check for lag. Each takes several requests.
const GROUPS_MAX: usize = 200;

/// Asks the `connected` brokers for everything but the groups.
pub(super) async fn survey(
    bootstrap: &str,
    metadata: MetadataResponse,
    connected: &[ConnectedBroker],
    check_timeout: Duration,
) -> Survey {
    let mut survey = Survey {
        bootstrap: bootstrap.to_owned(),
        topic_count: metadata.topics.len(),
        partition_count: metadata.topics.iter().map(|topic| topic.partitions.len()).sum(),
        metadata,
        min_isrs: Default::default(),
        members: Ok(None),
        reports: Vec::new(),
        backup: Ok(None),
        mirrors: Ok(Vec::new()),
        groups: None,
    };
    for broker in connected {
        survey.reports.push(report(broker, check_timeout).await);
    }
    if let Some(ConnectedBroker { connection, .. }) = connected.first() {
        survey.members = within(check_timeout, members(connection)).await;
        let is_replicated = |partition: &MetadataResponsePartition| partition.replica_nodes.len() > 1;
        survey.min_isrs = min_isrs(connection, &survey.metadata, is_replicated).await;
        survey.backup = within(check_timeout, async { if_permitted(crate::backup::status(connection).await) }).await;
        survey.mirrors = within(check_timeout, async { if_permitted(crate::mirror::all(connection).await) }).await;
    }
    survey
}

async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, ClientError>>) -> Result<T, String> {
    let result = timeout(limit, request).await.map_err(|_| format!("timed out after {} ms", limit.as_millis()))?;
    result.map_err(|error| error.to_string())
}

async fn report(
    ConnectedBroker { node_id, connection, .. }: &ConnectedBroker,
    check_timeout: Duration,
) -> BrokerReport {
    let (log_dirs, settings) =
        (DescribeLogDirsRequest { topics: Some(Vec::new()) }, BrokerReport::settings_request(*node_id));
    BrokerReport {
        broker_id: *node_id,
        log_dirs: within(check_timeout, connection.send(&log_dirs)).await,
        settings: within(check_timeout, connection.send(&settings)).await.ok(),
        versions: within(check_timeout, api_versions(connection)).await.ok(),
    }
}

async fn members(connection: &Connection) -> Result<Option<Members>, ClientError> {
    let Membership { cluster, controller, ms_since_contact, voters, .. } = match Membership::query(connection).await {
        // The broker is too old to support DescribeCluster.
        Err(ClientError::Unsupported { .. }) => return Ok(None),
        membership => membership?,
    };
    let nodes = describe_nodes(connection).await.unwrap_or_default();
    Ok(Some(Members { brokers: cluster.brokers, controller, ms_since_contact, voters, nodes }))
}

/// Lists the nodes with Ottla's own API. Returns `None` for a broker without it, which would close the connection.
async fn describe_nodes(connection: &Connection) -> Option<RemoveNodesResponse> {
    is_ottla(connection).await.ok().filter(|is_ottla| *is_ottla)?;
    connection.send_version(&RemoveNodesRequest::default(), 0).await.ok()
}

fn if_permitted<T: Default>(status: Result<T, ClientError>) -> Result<T, ClientError> {
    match status {
        Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => Ok(T::default()),
        status => status,
    }
}

pub(super) async fn connect(address: &str, target: &Target, check_timeout: Duration) -> Result<Cluster, Finding> {
    let connected = within(check_timeout, Cluster::connect_as(address, CLIENT_ID, Arc::clone(&target.security))).await;
    connected.map_err(|reason| Finding::fail("metadata", reason, "check the broker log"))
}

/// Measures consumer lag, for warnings about groups with a lag of at least `lag_threshold` records.
pub(super) async fn groups(cluster: &Cluster, lag_threshold: i64, check_timeout: Duration) -> GroupLags {
    let mut lags = GroupLags::new(lag_threshold);
    match timeout(check_timeout, add_lags(cluster, &mut lags)).await {
        Err(_) => lags.add_error(Finding::warn, format!("timed out after {} ms", check_timeout.as_millis())),
        Ok(Err(error)) => lags.add_error(Finding::fail, error.to_string()),
        Ok(Ok(())) => {}
    }
    lags
}

async fn add_lags(cluster: &Cluster, lags: &mut GroupLags) -> Result<(), ClientError> {
    let partial_queries::PartialGroups { found, gaps, caveat } = partial_queries::groups(cluster).await?;
    let mut unavailable = BTreeSet::new();
    for group in found.iter().take(GROUPS_MAX) {
        let mut lag = 0;
        if group.group_type.eq_ignore_ascii_case(SHARE) {
            let started = share_groups::offsets(cluster, &group.group_id).await?.into_iter();
            for (partition, offset) in started.filter(|(_, offset)| offset.start_offset.is_some()) {
                lag += offset.lag.unwrap_or(0);
                unavailable.extend(offset.lag.is_none().then_some(partition));
            }
        } else {
            let committed = fetch_committed(cluster, &group.group_id, None).await?;
            let partitions: Vec<TopicPartition> =
                committed.keys().filter(|partition| !unavailable.contains(*partition)).cloned().collect();
            let ends = partial_queries::offsets(cluster, &partitions, StartOffset::Latest).await?;
            let partition_lags = committed.iter().filter_map(|(partition, committed_offset)| {
                ends.found.get(partition).map(|end| (end - committed_offset.offset).max(0))
            });
            lag = partition_lags.sum();
            unavailable.extend(ends.unavailable);
        }
        lags.add(&group.group_id, &group.group_state, lag);
    }
    gaps.iter().chain(&caveat).for_each(|gap| lags.add_gap(format!("groups may be missing: {gap}")));
    if !unavailable.is_empty() {
        lags.add_gap(format!("consumer lag is partly unknown: {}", partial_queries::unavailable_message(&unavailable)));
    }
    if found.len() > GROUPS_MAX {
        lags.add_omission(format!("only the first {GROUPS_MAX} groups were checked"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_backup_check_is_an_error_unless_it_was_not_permitted() {
        let closed = ClientError::NoAnswer { address: "broker:9092".into(), reason: "it closed the connection" };
        assert!(if_permitted::<()>(Err(closed)).is_err());
        let denied = ClientError::check("the backup", ErrorCode::CLUSTER_AUTHORIZATION_FAILED, None);
        assert!(if_permitted(denied).is_ok());
    }
}
