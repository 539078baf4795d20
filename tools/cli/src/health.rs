//! Queries cluster health: which nodes are down and for how long, and which partitions are at risk. `ottla cluster`,
//! `ottla doctor` and the console share the diagnostics in [`client::health`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::health::{self, ProblemGroup, Voter};
use client::{ClientError, Connection, TopicPartition};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::metadata::{MetadataResponse, MetadataResponsePartition};
use tokio::time::timeout;
use toolkit::admin::configs::BROKER_RESOURCE_TYPE;
use toolkit::admin::{quorum, reassignments};

/// Topics per DescribeConfigs request.
const TOPICS_MAX: usize = 200;
/// The timeout for optional requests, without which a report is still possible.
const TIMEOUT: Duration = Duration::from_secs(5);
const MIN_ISR: &str = "min.insync.replicas";
/// The resource type codes of DescribeConfigs.
const TOPIC_RESOURCE_TYPE: i8 = 2;

/// The cluster's membership.
pub(crate) struct Membership {
    /// The DescribeCluster response, including fenced brokers.
    pub(crate) cluster: DescribeClusterResponse,
    /// The ID of the active controller, if there is one.
    pub(crate) controller: Option<i32>,
    /// Milliseconds since the controller last heard from each node, where known.
    pub(crate) ms_since_contact: BTreeMap<i32, i64>,
    /// The quorum's voters; empty if the quorum could not be described.
    pub(crate) voters: Vec<Voter>,
    /// The quorum listeners of the voters.
    pub(crate) endpoints: Vec<quorum::Node>,
}

impl Membership {
    /// Queries the membership as seen by the connected broker.
    pub(crate) async fn query(connection: &Connection) -> Result<Membership, ClientError> {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let mut cluster = connection.send(&request).await?;
        ClientError::check("the cluster", cluster.error_code, cluster.error_message.take())?;
        cluster.brokers.order_by_key(|broker| broker.broker_id);
        let (controller, quorum) = match quorum::describe_with_connection(connection).await {
            Ok(quorum) => (Some(quorum.state.leader_id), Some(quorum)),
            Err(error) if is_unsupported_or_unauthorized(&error) => (Some(cluster.controller_id), None),
            Err(ClientError::Kafka { .. }) => (None, None),
            Err(error) => return Err(error),
        };
        Ok(Membership {
            controller: controller.filter(|id| *id >= 0),
            ms_since_contact: quorum.as_ref().map(quorum::QuorumInfo::ms_since_last_fetch).unwrap_or_default(),
            voters: quorum.as_ref().map(|quorum| health::voters(&quorum.state, &cluster.brokers)).unwrap_or_default(),
            endpoints: quorum.map(|quorum| quorum.nodes).unwrap_or_default(),
            cluster,
        })
    }
}

/// Returns whether the error means that DescribeQuorum is unsupported or not authorized.
fn is_unsupported_or_unauthorized(error: &ClientError) -> bool {
    let code = error.code();
    matches!(error, ClientError::Unsupported { .. })
        || code.is_some_and(|code| {
            [ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ErrorCode::UNSUPPORTED_VERSION].contains(&code)
        })
}

/// Returns the partitions at risk, grouped by problem. If `connection` is `None`, `min.insync.replicas` cannot be
/// fetched and is treated as unknown.
pub(crate) async fn partition_risks(
    connection: Option<&Connection>,
    metadata: &MetadataResponse,
    ms_since_contact: &BTreeMap<i32, i64>,
) -> Vec<ProblemGroup> {
    let is_under_replicated =
        |partition: &MetadataResponsePartition| partition.isr_nodes.len() < partition.replica_nodes.len();
    let min_isrs = match connection {
        Some(connection) => min_isrs(connection, metadata, is_under_replicated).await,
        None => BTreeMap::new(),
    };
    health::problem_groups(metadata, &min_isrs, ms_since_contact)
}

/// Returns `min.insync.replicas` of each topic that has a partition for which `matches` is true. Topics whose value
/// cannot be read are left out.
pub(crate) async fn min_isrs(
    connection: &Connection,
    metadata: &MetadataResponse,
    matches: impl Fn(&MetadataResponsePartition) -> bool,
) -> BTreeMap<String, usize> {
    let topics = metadata.topics.iter().filter(|topic| topic.partitions.iter().any(&matches));
    let names: Vec<String> = topics.filter_map(|topic| topic.name.clone()).collect();
    let mut found = BTreeMap::new();
    for names in names.chunks(TOPICS_MAX) {
        let Some(values) = describe_configs(connection, TOPIC_RESOURCE_TYPE, names, &[MIN_ISR]).await else { break };
        found.extend(values.into_iter().filter_map(|(topic, value)| Some((topic, value.parse().ok()?))));
    }
    limit_to_settled_replicas(connection, metadata, &mut found).await;
    found
}

/// A partition never needs more in-sync replicas than it had before its reassignment, but the metadata lists the added ones too.
async fn limit_to_settled_replicas(
    connection: &Connection,
    metadata: &MetadataResponse,
    min_isrs: &mut BTreeMap<String, usize>,
) {
    let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    if partitions.all(|partition| partition.isr_nodes.len() == partition.replica_nodes.len()) {
        return;
    }
    let Ok(Ok(moves)) = timeout(TIMEOUT, reassignments::list(connection, None)).await else { return };
    let moving: BTreeSet<&str> = moves.keys().map(|partition| &*partition.topic).collect_set();
    for topic in &metadata.topics {
        let Some(name) = topic.name.as_deref().filter(|name| moving.contains(name)) else { continue };
        let settled_count = |partition: &MetadataResponsePartition| {
            let ongoing = moves.get(&TopicPartition::new(name, partition.partition_index));
            partition.replica_nodes.len().saturating_sub(ongoing.map_or(0, |ongoing| ongoing.adding_replicas.len()))
        };
        if let (Some(min_isr), Some(count)) = (min_isrs.get_mut(name), topic.partitions.iter().map(settled_count).max())
        {
            *min_isr = count.min(*min_isr);
        }
    }
}

/// Returns a broker's values for `keys`, or an empty list if they cannot be read.
pub(crate) async fn broker_settings(connection: &Connection, broker_id: i32, keys: &[&str]) -> Vec<String> {
    let values =
        describe_configs(connection, BROKER_RESOURCE_TYPE, &[broker_id.to_string()], keys).await.unwrap_or_default();
    values.into_iter().map(|(_, value)| value).collect()
}

/// The values of `keys`, each with the name of its resource. `None` if the broker does not respond.
async fn describe_configs(
    connection: &Connection,
    resource_type: i8,
    names: &[String],
    keys: &[&str],
) -> Option<Vec<(String, String)>> {
    let resource = |name: &String| DescribeConfigsResource {
        resource_type,
        resource_name: name.clone(),
        configuration_keys: Some(keys.iter().map(|key| (*key).to_owned()).collect()),
    };
    let request = DescribeConfigsRequest { resources: names.iter().map(resource).collect(), ..Default::default() };
    let response = timeout(TIMEOUT, connection.send(&request)).await.ok()?.ok()?;
    let mut values = Vec::new();
    for result in response.results {
        let wanted = result.configs.into_iter().filter(|config| keys.contains(&&*config.name));
        values.extend(wanted.filter_map(|config| Some((result.resource_name.clone(), config.value?))));
    }
    Some(values)
}
