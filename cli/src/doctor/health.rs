//! What the cluster says of its members and its groups.

use std::collections::BTreeMap;
use std::time::Duration;

use client::condition::Topology;
use client::{ClientError, Cluster, Connection, TopicPartition, condition, fetch_committed};
use protocol::messages::list_groups::ListedGroup;
use protocol::messages::metadata::MetadataResponse;
use security::escape::ShellOperand;
use tokio::time::timeout;

use super::brokers::Visited;
use super::report::Finding;
use crate::admin::{groups, topics};
use crate::condition::{Members, listed_controllers, min_isrs};

/// Groups whose lag is asked for; each takes a few requests.
const GROUPS_MAX: usize = 200;

const CLUSTER: &str = "cluster";

/// Who leads the cluster and who is missing, and the members that the findings are about.
pub(super) async fn members(connection: &Connection, limit: Duration) -> (Vec<Finding>, Option<Members>) {
    let ill = |what: String| vec![Finding::warn(CLUSTER, what, "look into the broker's log")];
    match timeout(limit, Members::ask(connection)).await {
        Ok(Ok(members)) => {
            (condition::members(&members.cluster.brokers, members.controller, &members.silences), Some(members))
        }
        // One that is too old to say it.
        Ok(Err(ClientError::Unsupported { .. })) => Default::default(),
        Ok(Err(error)) => (ill(error.to_string()), None),
        Err(_) => (ill(format!("no answer within {} ms", limit.as_millis())), None),
    }
}

/// The state of the quorum, and what the failure of each node would lose or stop. Nothing for a single node.
pub(super) async fn resilience(broker: &Visited, members: &Members, metadata: &MetadataResponse) -> Vec<Finding> {
    let (connection, voters) = (&broker.connection, &members.voters[..]);
    let listed = listed_controllers(connection, broker.node_id).await;
    let min_isrs = min_isrs(connection, metadata, |partition| partition.isr_nodes.len() > 1).await;
    let topology = Topology { metadata, min_isrs: &min_isrs, brokers: &members.cluster.brokers, voters };
    if topology.nodes().len() < 2 && listed.len() < 2 {
        return Vec::new();
    }
    let mut findings = if voters.is_empty() {
        let remedy = "this needs an active controller, and a user who may describe the cluster";
        vec![Finding::warn("quorum", "the metadata quorum could not be described", remedy)]
    } else {
        condition::quorum(voters, &listed)
    };
    findings.extend(topology.failures());
    findings
}

/// How far groups are behind; `worrying` records and more are warned of.
pub(super) async fn groups(cluster: &Cluster, worrying: i64, limit: Duration) -> Vec<Finding> {
    const CHECK: &str = "groups";
    let cure = "the coordinator may be starting: look into its log";
    match timeout(limit, lags(cluster)).await {
        Err(_) => vec![Finding::warn(CHECK, format!("no answer within {} ms", limit.as_millis()), cure)],
        Ok(Err(error)) => vec![Finding::fail(CHECK, error.to_string(), cure)],
        Ok(Ok(groups)) => {
            let behind = |(name, group): (&String, &Lag)| (group.records >= worrying).then(|| warning(name, group));
            let mut findings: Vec<Finding> = groups.iter().filter_map(behind).collect();
            if findings.is_empty() {
                let most = groups.values().map(|group| group.records).max().unwrap_or(0);
                let what = match groups.len() {
                    0 => "there are none".into(),
                    count => format!("{count}, at most {most} records behind"),
                };
                findings.push(Finding::ok(CHECK, what));
            }
            if groups.len() == GROUPS_MAX {
                let what = format!("only {GROUPS_MAX} were looked at");
                findings.push(Finding::warn(CHECK, what, "`ottla group list` shows all"));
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
    let what = format!("{name} ({}) is {} records behind", group.state, group.records);
    let name = ShellOperand(name);
    let cure = if group.state == "Empty" {
        format!(
            "no member reads: start its consumers, or delete the group if nobody needs it (`ottla group describe {name}`)"
        )
    } else {
        format!(
            "its consumers are too slow or stuck: `ottla group describe {name}` shows which partitions; add members"
        )
    };
    Finding::warn("groups", what, cure)
}

async fn lags(cluster: &Cluster) -> Result<BTreeMap<String, Lag>, ClientError> {
    let listed = groups::list(cluster).await?.into_iter().take(GROUPS_MAX);
    let unread = |group: ListedGroup| (group.group_id, Lag { state: group.group_state, records: 0 });
    let mut groups: BTreeMap<String, Lag> = listed.map(unread).collect();
    for (name, lag) in &mut groups {
        let committed = fetch_committed(cluster, name, None).await?;
        let places: Vec<TopicPartition> = committed.keys().cloned().collect();
        let ends = topics::ends(cluster, &places).await?;
        let behind = committed.iter().filter_map(|(place, done)| ends.get(place).map(|end| (end - done.offset).max(0)));
        lag.records = behind.sum();
    }
    Ok(groups)
}
