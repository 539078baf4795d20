//! Sends the requests for the checks of [`Survey`], which `ottla doctor` runs too.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::status_without_bucket;
use client::health::{self, BrokerReport, Finding, GroupLags, LAG_THRESHOLD, Level, Members, Survey};
use client::join_address;
use futures_util::future::join_all;
use ordered::OrderBy;
use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::describe_quorum::{RequestedPartitionData, RequestedTopicData};
use protocol::messages::metadata::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::messages::remove_nodes::RemoveNodesRequest;
use protocol::messages::{ApiVersionsRequest, DescribeLogDirsRequest, DescribeQuorumRequest};
use state::acl::{Operation, Resource};
use state::cluster::{BrokerRegistration, Image, NO_LEADER, PartitionState, SCHEMAS_TOPIC, Topic, is_internal};
use tokio::time::timeout;

use super::groups;
use super::kafka_client::ConsoleSession;

const GROUPS_TIMEOUT: Duration = Duration::from_secs(10);
/// Kafka's name for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
const WAIT_REMEDY: &str = "wait a moment; if this persists, check the broker's log";
const NETWORK_REMEDY: &str = "check that the broker is running, and check the network between the two";

/// What this node can find out about the cluster.
pub(super) struct ClusterView {
    pub(super) members: Members,
    /// Those of the unfenced brokers that responded.
    pub(super) reports: Vec<BrokerReport>,
    pub(super) unreachable: Vec<i32>,
    /// Whether this node's metadata may be out of date, because no controller is available to confirm it.
    pub(super) is_stale: bool,
}

impl ClusterView {
    pub(super) async fn fetch(session: &ConsoleSession) -> ClusterView {
        let mut ids = session.brokers();
        let (members, reports) =
            tokio::join!(members(session), join_all(ids.clone().into_iter().map(|id| report(session, id))));
        let reports: Vec<BrokerReport> = reports.into_iter().flatten().collect();
        ids.retain(|id| reports.iter().all(|report| report.broker_id != *id));
        ClusterView { is_stale: members.controller.is_none() || session.is_stale(), members, reports, unreachable: ids }
    }

    pub(super) async fn findings(self, session: &ConsoleSession) -> Vec<Finding> {
        let (image, broker, access) = (session.image(), session.broker(), self.access(session));
        let is_current = !self.is_stale && self.unreachable.is_empty();
        let may_describe = |name: &str| session.authorize_quietly(Operation::Describe, Resource::topic(name));
        let is_cluster = self.members.brokers.len() > 1 || self.members.voters.iter().any(|voter| !voter.is_broker);
        let (metadata, min_isrs) = topics_at_risk(&image, is_cluster, may_describe);
        let backup = match broker.backup() {
            Some(backup) => backup.describe(0).await,
            None => status_without_bucket(broker.cluster()),
        };
        let mirrors = match image.mirrors().next() {
            Some(_) => super::mirrors::statuses(session).await.map_err(|error| error.message),
            None => Ok(Vec::new()),
        };
        let has_groups = is_current && session.health().running_broker().is_some();
        let survey = Survey {
            bootstrap: metadata.brokers.first().map(|first| join_address(&first.host, first.port)).unwrap_or_default(),
            metadata,
            topic_count: image.topic_count(),
            partition_count: image.partition_count(),
            min_isrs,
            members: Ok(Some(self.members)),
            reports: self.reports,
            backup: Ok(Some(backup)),
            mirrors,
            groups: if has_groups { Some(group_lags(session).await) } else { None },
        };
        let mut findings = survey.check(access);
        // The other checks have passed on metadata that does not reflect the failure yet.
        findings.retain(|finding| {
            is_current || finding.level != Level::Ok || ["disk", "tls", "backup"].contains(&finding.check)
        });
        findings
    }

    /// The findings about this node and its connections, which take the place of doctor's about a client's.
    fn access(&self, session: &ConsoleSession) -> Vec<Finding> {
        let node_id = session.broker().node_id();
        let unreachable = |id: &i32| {
            Finding::warn("cluster", format!("broker {id} is unreachable from broker {node_id}"), NETWORK_REMEDY)
                .cause()
        };
        let mut findings: Vec<Finding> = self.unreachable.iter().map(unreachable).collect();
        if let Err(reason) = session.health().check_ready() {
            let message = format!("broker {node_id} is not ready for clients: {reason}");
            findings.push(Finding::fail("ready", message, WAIT_REMEDY).consequence());
        }
        if self.is_stale {
            let message = format!(
                "the metadata on broker {node_id} is stale because it has no contact with an active controller; brokers, \
                 leaders and ISRs are shown as last known"
            );
            let remedy = "start a majority of the controller nodes, and check the network between the nodes";
            findings.push(Finding::fail("metadata", message, remedy).consequence());
        }
        // A controller-only node has no report, which would have the other findings about its certificates.
        let has_report = self.reports.iter().any(|report| report.broker_id == node_id);
        let certificates = session.broker().check_certificates().into_iter();
        findings.extend(certificates.filter(|finding| finding.level == Level::Ok || !has_report));
        findings
    }
}

async fn members(session: &ConsoleSession) -> Members {
    let partitions = vec![RequestedPartitionData { partition_index: 0 }];
    let topics = vec![RequestedTopicData { topic_name: METADATA_TOPIC.into(), partitions }];
    let node_id = session.broker().node_id();
    let response = session.ask(node_id, &DescribeQuorumRequest { topics }).await;
    let quorum = response.and_then(|response| response.topics.into_iter().flat_map(|topic| topic.partitions).next());
    // A node that has lost contact with the quorum returns an error, or names no leader.
    let quorum = quorum.filter(|quorum| !quorum.error_code.is_error() && quorum.leader_id >= 0);
    let broker = |broker: &BrokerRegistration| DescribeClusterBroker {
        broker_id: broker.broker_id,
        is_fenced: broker.fenced,
        ..Default::default()
    };
    let brokers: Vec<_> = session.image().brokers().map(|registration| broker(registration)).collect();
    Members {
        controller: quorum.as_ref().map(|quorum| quorum.leader_id),
        ms_since_contact: quorum.as_ref().map(health::time_since_contact).unwrap_or_default(),
        voters: quorum.as_ref().map(|quorum| health::voters(quorum, &brokers)).unwrap_or_default(),
        nodes: session.ask(node_id, &RemoveNodesRequest::default()).await.unwrap_or_default(),
        brokers,
    }
}

/// Returns `None` if the broker does not respond.
async fn report(session: &ConsoleSession, broker_id: i32) -> Option<BrokerReport> {
    let log_dirs = session.ask(broker_id, &DescribeLogDirsRequest { topics: Some(Vec::new()) }).await?;
    let versions = ApiVersionsRequest {
        client_software_name: "ottla".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    Some(BrokerReport {
        broker_id,
        log_dirs: Ok(log_dirs),
        settings: Some(session.ask(broker_id, &BrokerReport::settings_request(broker_id)).await?),
        versions: session.ask(broker_id, &versions).await,
    })
}

async fn group_lags(session: &ConsoleSession) -> GroupLags {
    let mut lags = GroupLags::new(LAG_THRESHOLD);
    match timeout(GROUPS_TIMEOUT, groups::add_lags(session, &mut lags)).await {
        Err(_) => {
            lags.add_error(Finding::warn, format!("consumer lag took over {} s to measure", GROUPS_TIMEOUT.as_secs()))
        }
        Ok(Err(error)) => lags.add_error(Finding::warn, format!("consumer lag is unknown: {}", error.message)),
        Ok(Ok(())) => {}
    }
    lags
}

/// Returns the metadata and `min.insync.replicas` of the topics that have a problem or, if `is_cluster`, would have one after a
/// node's failure. Those that the user may not describe get numbers for names.
fn topics_at_risk(
    image: &Image,
    is_cluster: bool,
    may_describe: impl Fn(&str) -> bool,
) -> (MetadataResponse, BTreeMap<String, usize>) {
    let is_at_risk = |topic: &&Topic| {
        let min_isr = if is_cluster { image.min_insync_replicas(&topic.name).max(1) } else { 0 };
        topic.partitions.iter().any(|state| {
            !image.is_active(state.leader) || state.isr.len() < state.replicas.len() || state.isr.len() <= min_isr
        })
    };
    let mut topics: Vec<&Topic> = image.topics().map(|topic| &**topic).filter(is_at_risk).collect();
    // Sort internal topics last: a finding names only the first few partitions, and the user's topics matter most.
    topics.order_by_key(|topic| is_internal(&topic.name) || &*topic.name == SCHEMAS_TOPIC);
    let partition = |(partition_index, state): (i32, &PartitionState)| MetadataResponsePartition {
        partition_index,
        leader_id: if image.is_active(state.leader) { state.leader } else { NO_LEADER },
        replica_nodes: state.replicas.clone(),
        isr_nodes: state.isr.clone(),
        offline_replicas: state.replicas.iter().copied().filter(|id| !image.is_active(*id)).collect(),
        ..Default::default()
    };
    let (mut metadata, mut min_isrs) = (MetadataResponse::default(), BTreeMap::new());
    for (number, topic) in (1..).zip(topics) {
        let name = if may_describe(&topic.name) { topic.name.to_string() } else { format!("(hidden {number})") };
        // The metadata does not show which replicas a reassignment is adding, and those do not raise the minimum.
        let configured = image.min_insync_replicas(&topic.name);
        let is_moving = topic.partitions.iter().any(|state| !state.adding.is_empty());
        let required = topic.partitions.iter().map(|state| state.min_isr(configured)).max().filter(|_| is_moving);
        min_isrs.insert(name.clone(), required.unwrap_or(configured));
        let partitions = (0..).zip(&topic.partitions).map(partition).collect();
        metadata.topics.push(MetadataResponseTopic { name: Some(name), partitions, ..Default::default() });
    }
    for broker in image.brokers().filter(|broker| !broker.fenced) {
        let (host, port) =
            broker.listeners.first().map(|first| (first.host.clone(), first.port.into())).unwrap_or_default();
        metadata.brokers.push(MetadataResponseBroker { node_id: broker.broker_id, host, port, ..Default::default() });
    }
    (metadata, min_isrs)
}

#[cfg(test)]
mod tests {
    use client::health::{PartitionProblem, problem_groups};
    use protocol::Uuid;
    use state::cluster::{BrokerIncarnation, Command, NewTopic, RegisterBroker};

    use super::*;

    #[test]
    fn partition_problems_hide_unauthorized_topic_names() {
        let mut image = Image::default();
        let incarnations = [1, 2].map(|broker_id| {
            let registration = RegisterBroker {
                broker_id,
                incarnation_id: Uuid([broker_id as u8; 16]),
                directory_id: Uuid([100 + broker_id as u8; 16]),
                listeners: Vec::new(),
                rack: None,
                fenced: false,
                replaces_epoch: -1,
                lost_records: false,
            };
            let broker_epoch = image.apply(&Command::RegisterBroker(registration)).into_broker_epoch().unwrap();
            BrokerIncarnation { broker_id, broker_epoch }
        });
        let topic = |(name, min_isr): (&str, &str)| NewTopic {
            name: name.to_owned(),
            id: Uuid([name.as_bytes()[0]; 16]),
            assignments: vec![vec![1, 2]],
            configs: BTreeMap::from([("min.insync.replicas".to_owned(), min_isr.to_owned())]),
            ..Default::default()
        };
        image.apply(&Command::CreateTopics([("a", "2"), ("b", "1")].map(topic).into()));
        image.apply(&Command::FenceBroker(incarnations[1]));
        for (may_describe, names) in [(true, ["a-0", "b-0"]), (false, ["(hidden 1)-0", "(hidden 2)-0"])] {
            let (metadata, min_isrs) = topics_at_risk(&image, true, |_| may_describe);
            let found = problem_groups(&metadata, &min_isrs, &BTreeMap::new());
            let reported: Vec<_> = found.iter().map(|group| (group.trouble, group.partitions[0].as_str())).collect();
            assert_eq!(
                reported,
                [(PartitionProblem::BelowMinIsr, names[0]), (PartitionProblem::UnderReplicated, names[1])]
            );
        }
    }
}
