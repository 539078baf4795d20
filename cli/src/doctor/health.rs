//! Checks cluster membership, fault tolerance and consumer lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::health::Topology;
use client::{ClientError, Cluster, Connection, StartOffset, TopicPartition, fetch_committed, health};
use protocol::messages::list_groups::ListedGroup;
use protocol::messages::metadata::MetadataResponse;
use security::escape::ShellOperand;
use tokio::time::timeout;

use super::brokers::Visited;
use super::report::Finding;
use crate::admin::available;
use crate::condition::{Members, listed_controllers, min_isrs};
use crate::quorum_watch::RESIGN_TIME;

/// The maximum number of groups to check for lag. Each takes several requests.
const GROUPS_MAX: usize = 200;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CLUSTER: &str = "cluster";

/// Reports the active controller and any missing nodes, and returns the membership too.
pub(super) async fn members(connection: &Connection, limit: Duration) -> (Vec<Finding>, Option<Members>) {
    let ill = |what: String| vec![Finding::warn(CLUSTER, what, "check the broker log")];
    match timeout(limit, Members::ask(connection)).await {
        Ok(Ok(members)) => {
            (health::members(&members.cluster.brokers, members.controller, &members.silences), Some(members))
        }
        // The broker is too old to support DescribeCluster.
        Ok(Err(ClientError::Unsupported { .. })) => Default::default(),
        Ok(Err(error)) => (ill(error.to_string()), None),
        Err(_) => (ill(format!("timed out after {} ms", limit.as_millis())), None),
    }
}

/// Returns the `unreachable` brokers that are down rather than misconfigured: either the controller has fenced them or
/// the quorum is lost. Polls for a while, because failure detection takes time.
pub(super) async fn down(connection: &Connection, unreachable: &[i32], limit: Duration) -> Vec<i32> {
    let mut down = Vec::new();
    if unreachable.is_empty() {
        return down;
    }
    let poll = async {
        while let Ok(members) = Members::ask(connection).await {
            let is_fenced = |id: i32| members.cluster.brokers.iter().any(|one| one.broker_id == id && one.is_fenced);
            down = unreachable.iter().copied().filter(|id| members.controller.is_none() || is_fenced(*id)).collect();
            if down.len() == unreachable.len() {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(limit.min(RESIGN_TIME), poll).await;
    down
}

/// Reports the state of the quorum and the impact of each node's failure. Returns no findings for a single node.
pub(super) async fn resilience(broker: &Visited, members: &Members, metadata: &MetadataResponse) -> Vec<Finding> {
    let (connection, voters) = (&broker.connection, &members.voters[..]);
    let listed = listed_controllers(connection, broker.node_id).await;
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
    findings.extend(topology.failures());
    findings
}

/// Checks consumer lag, and warns about groups with a lag of at least `worrying` records.
pub(super) async fn groups(cluster: &Cluster, worrying: i64, limit: Duration) -> Vec<Finding> {
    const CHECK: &str = "groups";
    let cure = "the group coordinator may still be loading; check its broker's log";
    match timeout(limit, lags(cluster)).await {
        Err(_) => vec![Finding::warn(CHECK, format!("timed out after {} ms", limit.as_millis()), cure)],
        Ok(Err(error)) => vec![Finding::fail(CHECK, error.to_string(), cure)],
        Ok(Ok((groups, gaps))) => {
            let behind = |(name, group): (&String, &Lag)| (group.records >= worrying).then(|| warning(name, group));
            let mut findings: Vec<Finding> = groups.iter().filter_map(behind).collect();
            let remedy = "restore the unavailable brokers, then run `ottla doctor` again";
            findings.extend(gaps.into_iter().map(|gap| Finding::warn(CHECK, gap, remedy)));
            if findings.is_empty() {
                let most = groups.values().map(|group| group.records).max().unwrap_or(0);
                let what = match groups.len() {
                    0 => "no consumer groups".into(),
                    count => format!("{count} checked, maximum lag {most} records"),
                };
                findings.push(Finding::ok(CHECK, what));
            }
            if groups.len() == GROUPS_MAX {
                let what = format!("only the first {GROUPS_MAX} groups were checked");
                findings.push(Finding::warn(CHECK, what, "run `ottla group list` to see all groups"));
            }
            findings
        }
    }
}

struct Lag {
    state: String,
    records: i64,
}

fn warning(name: &str, group: &Lag) -> Finding {
    let what = format!("group {name} ({}) has a lag of {} records", group.state, group.records);
    let name = ShellOperand(name);
    let cure = if group.state == "Empty" {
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
    Finding::warn("groups", what, cure)
}

/// The lag of each group, and descriptions of what could not be measured.
async fn lags(cluster: &Cluster) -> Result<(BTreeMap<String, Lag>, Vec<String>), ClientError> {
    let available::Groups { found, gaps, caveat } = available::groups(cluster).await?;
    let mut gaps: Vec<String> = gaps.iter().chain(&caveat).map(|gap| format!("groups may be missing: {gap}")).collect();
    let mut unavailable = BTreeSet::new();
    let listed = found.into_iter().take(GROUPS_MAX);
    let unread = |group: ListedGroup| (group.group_id, Lag { state: group.group_state, records: 0 });
    let mut groups: BTreeMap<String, Lag> = listed.map(unread).collect();
    for (name, lag) in &mut groups {
        let committed = fetch_committed(cluster, name, None).await?;
        let places: Vec<TopicPartition> =
            committed.keys().filter(|place| !unavailable.contains(*place)).cloned().collect();
        let offsets = available::offsets(cluster, &places, StartOffset::Latest).await?;
        unavailable.extend(offsets.unavailable);
        let ends = offsets.found;
        let behind = committed.iter().filter_map(|(place, done)| ends.get(place).map(|end| (end - done.offset).max(0)));
        lag.records = behind.sum();
    }
    if !unavailable.is_empty() {
        gaps.push(format!("consumer lag is partly unknown: {}", available::unavailable(&unavailable)));
    }
    Ok((groups, gaps))
}
