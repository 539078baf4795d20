//! Cluster health findings, with the same wording as `ottla doctor`.

use std::collections::BTreeMap;
use std::time::Duration;

use client::health::{self, Finding, Level, ProblemGroup};
use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::describe_quorum::{PartitionData, RequestedPartitionData, RequestedTopicData};
use protocol::messages::metadata::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::messages::{DescribeLogDirsResponse, DescribeQuorumRequest};
use state::acl::{Operation, Resource};
use state::cluster::{BrokerRegistration, Image, NO_LEADER, PartitionState, SCHEMAS_TOPIC, Topic, is_internal};
use tokio::time::timeout;

use super::kafka_client::ConsoleSession;
use crate::clock;

/// The timeout for DescribeQuorum.
const DESCRIBE_QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// Kafka's name for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
const WAIT_REMEDY: &str = "wait a moment; if this persists, check the broker's log";
const NETWORK_REMEDY: &str = "check that the broker is running, and check the network between the two";
const DISK_SPACE_REMEDY: &str = "delete topics or records, lower retention.ms, retention.bytes or ottla.log.retention.total.bytes, or \
                         enlarge the volume";

/// The controller's view of the cluster members.
pub(super) struct QuorumView {
    pub(super) controller: Option<i32>,
    /// The time since the controller last heard from each node, in milliseconds.
    pub(super) ms_since_heartbeat: BTreeMap<i32, i64>,
    /// Whether this node's metadata may be out of date, because no controller is available to confirm it.
    pub(super) is_stale: bool,
    quorum: Option<PartitionData>,
}

impl QuorumView {
    pub(super) async fn fetch(session: &ConsoleSession) -> QuorumView {
        let partitions = vec![RequestedPartitionData { partition_index: 0 }];
        let topics = vec![RequestedTopicData { topic_name: METADATA_TOPIC.into(), partitions }];
        let request = DescribeQuorumRequest { topics };
        let response = timeout(DESCRIBE_QUORUM_TIMEOUT, session.send(&request)).await.ok().and_then(Result::ok);
        let quorum =
            response.and_then(|response| response.topics.into_iter().flat_map(|topic| topic.partitions).next());
        // Discard a response that has an error or names no leader, as happens when the node has lost contact with the
        // quorum.
        let quorum = quorum.filter(|quorum: &PartitionData| !quorum.error_code.is_error() && quorum.leader_id >= 0);
        let ms_since_heartbeat = quorum.as_ref().map(health::time_since_contact).unwrap_or_default();
        let is_stale = quorum.is_none() || session.is_stale();
        QuorumView { controller: quorum.as_ref().map(|quorum| quorum.leader_id), ms_since_heartbeat, is_stale, quorum }
    }
}

/// Returns all findings. `disks` holds the log directories of the brokers that responded.
pub(super) fn findings(
    session: &ConsoleSession,
    quorum_view: &QuorumView,
    disks: &BTreeMap<i32, DescribeLogDirsResponse>,
) -> Vec<Finding> {
    let (image, node_id) = (session.image(), session.broker().node_id());
    let mut findings = Vec::new();
    if let Err(reason) = session.health().check_ready() {
        findings.push(Finding::fail(
            "ready",
            format!("broker {node_id} is not ready for clients: {reason}"),
            WAIT_REMEDY,
        ));
    }
    let broker = |broker: &BrokerRegistration| DescribeClusterBroker {
        broker_id: broker.broker_id,
        is_fenced: broker.fenced,
        ..Default::default()
    };
    let brokers: Vec<DescribeClusterBroker> = image.brokers().map(|registration| broker(registration)).collect();
    findings.extend(health::members(&brokers, quorum_view.controller, &quorum_view.ms_since_heartbeat));
    // Voters that are also brokers were already reported above.
    let voters = quorum_view.quorum.iter().flat_map(|quorum| health::voters(quorum, &brokers));
    findings.extend(voters.filter(|voter| !voter.is_broker).filter_map(|voter| voter.finding()));
    let may_describe = |name: &str| session.authorize_quietly(Operation::Describe, Resource::topic(name));
    let partition_problems = partition_problems(&image, &quorum_view.ms_since_heartbeat, may_describe);
    findings.extend(health::partitions(partition_problems, image.topic_count(), image.partition_count()));
    let unreachable: Vec<i32> = session.brokers().into_iter().filter(|id| !disks.contains_key(id)).collect();
    if quorum_view.is_stale || !unreachable.is_empty() {
        // A broker or the controller is unreachable. Drop the OK findings: they come from the metadata, which does not
        // reflect that failure yet.
        findings.retain(|finding| finding.level != Level::Ok);
    }
    if quorum_view.is_stale {
        let message = format!(
            "the metadata on broker {node_id} is stale because it has no contact with an active controller; brokers, \
             leaders and ISRs are shown as last known"
        );
        let remedy = "start a majority of the controller nodes, and check the network between the nodes";
        findings.push(Finding::fail("metadata", message, remedy));
    }
    for id in unreachable {
        findings.push(Finding::warn(
            "cluster",
            format!("broker {id} is unreachable from broker {node_id}"),
            NETWORK_REMEDY,
        ));
    }
    let disk_findings = |(id, response): (&i32, &DescribeLogDirsResponse)| -> Vec<Finding> {
        response.results.iter().map(|dir| health::log_dir(*id, dir)).collect()
    };
    findings.extend(disks.iter().flat_map(disk_findings));
    findings.extend(local_findings(session));
    findings
}

/// Returns the health findings about this broker that no other node can observe.
fn local_findings(session: &ConsoleSession) -> Vec<Finding> {
    let (broker, mut findings) = (session.broker(), Vec::new());
    let (node_id, partitions) = (broker.node_id(), broker.partitions());
    for dir in partitions.dirs() {
        if let (reserve, true) = dir.space.reserve() {
            let message = format!(
                "broker {node_id} is rejecting writes because its disk has less than {} free in {}",
                health::size(reserve),
                dir.log_dir.path().display()
            );
            findings.push(Finding::fail("disk", message, DISK_SPACE_REMEDY));
        }
    }
    findings.extend(broker.cluster().clock_problem().map(|problem| health::clock(node_id, &problem)));
    let offline_count = partitions.offline_count();
    if offline_count > 0 {
        let message = format!(
            "broker {node_id} could not open {offline_count} partition logs because they are corrupt or their disk is offline"
        );
        findings.push(Finding::fail("partitions", message, "check the broker's log for the partitions and the cause"));
    }
    for certificates in broker.authn().certificates() {
        let (tls, owner) = (certificates.tls(), format!("listener {}", certificates.listener()));
        let now_seconds = clock::wall_ms() / 1000;
        findings
            .extend(tls.certificates().iter().map(|certificate| health::certificate(&owner, certificate, now_seconds)));
    }
    findings
}

/// Returns the partition problems. Names of topics that the user may not describe are replaced with numbers.
fn partition_problems(
    image: &Image,
    ms_since_heartbeat: &BTreeMap<i32, i64>,
    may_describe: impl Fn(&str) -> bool,
) -> Vec<ProblemGroup> {
    let mut unhealthy: Vec<&Topic> =
        image.topics().map(|topic| &**topic).filter(|topic| is_unhealthy(image, topic)).collect();
    // Sort internal topics last: a finding names only the first few partitions, and the user's topics matter most.
    unhealthy.sort_by_key(|topic| is_internal(&topic.name) || &*topic.name == SCHEMAS_TOPIC);
    let with_display_name = |(number, topic): (usize, _)| {
        let topic: &Topic = topic;
        (if may_describe(&topic.name) { topic.name.to_string() } else { format!("(hidden {number})") }, topic)
    };
    let unhealthy: Vec<(String, &Topic)> = (1..).zip(unhealthy).map(with_display_name).collect();
    let min_isrs =
        unhealthy.iter().map(|(name, topic)| (name.clone(), image.min_insync_replicas(&topic.name))).collect();
    health::problem_groups(&metadata(image, &unhealthy), &min_isrs, ms_since_heartbeat)
}

/// Builds a Metadata response for the unhealthy topics. Each topic gets the name paired with it, which is a placeholder
/// if the user may not describe the topic.
fn metadata(image: &Image, unhealthy: &[(String, &Topic)]) -> MetadataResponse {
    let partition = |(partition_index, state): (i32, &PartitionState)| MetadataResponsePartition {
        partition_index,
        leader_id: if image.is_active(state.leader) { state.leader } else { NO_LEADER },
        replica_nodes: state.replicas.clone(),
        isr_nodes: state.isr.clone(),
        ..Default::default()
    };
    let topic = |(name, topic): &(String, &Topic)| MetadataResponseTopic {
        name: Some(name.clone()),
        partitions: (0..).zip(&topic.partitions).map(partition).collect(),
        ..Default::default()
    };
    let broker = |broker: &BrokerRegistration| MetadataResponseBroker {
        node_id: broker.broker_id,
        host: broker.listeners.first().map(|listener| listener.host.clone()).unwrap_or_default(),
        ..Default::default()
    };
    MetadataResponse {
        brokers: image.brokers().filter(|broker| !broker.fenced).map(|registration| broker(registration)).collect(),
        topics: unhealthy.iter().map(topic).collect(),
        ..Default::default()
    }
}

fn is_unhealthy(image: &Image, topic: &Topic) -> bool {
    let is_degraded = |partition: &PartitionState| {
        !image.is_active(partition.leader) || partition.isr.len() < partition.replicas.len()
    };
    topic.partitions.iter().any(is_degraded)
}

#[cfg(test)]
mod tests {
    use client::health::PartitionProblem;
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
            let found = partition_problems(&image, &BTreeMap::new(), |_| may_describe);
            let reported: Vec<_> = found.iter().map(|group| (group.trouble, group.partitions[0].as_str())).collect();
            assert_eq!(
                reported,
                [(PartitionProblem::BelowMinIsr, names[0]), (PartitionProblem::UnderReplicated, names[1])]
            );
        }
    }
}
