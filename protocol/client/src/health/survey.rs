//! The list of checks that `ottla doctor` and the console both run.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::api_versions::ApiVersionsResponse;
use protocol::messages::backup::BackupResponse;
use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse};
use protocol::messages::describe_log_dirs::DescribeLogDirsResponse;
use protocol::messages::metadata::MetadataResponse;
use protocol::messages::remove_nodes::RemoveNodesResponse;

use super::node_failure::Topology;
use super::reported::decode_warning;
use super::{
    CLOCK_PROBLEM_KEY, Finding, GroupLags, NODE_AUTHENTICATION_KEY, OutageRole, Voter, WARNING_KEY, access_control,
    backup, clock, disk, members, mirror, partitions, problem_groups, quorum, upgrade,
};
use crate::mirror::MirrorStatus;

const BROKER_RESOURCE_TYPE: i8 = 4;
/// The settings that list the controllers.
const CONTROLLER_LIST_KEYS: [&str; 2] = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
const LOG_REMEDY: &str = "check the broker log";

/// What the checks need to know about a cluster. An error is the reason why a request failed.
#[derive(Debug)]
pub struct Survey {
    /// An address for the commands in remedies.
    pub bootstrap: String,
    /// The active brokers, and at least the topics that have a problem or would have one after a node's failure.
    pub metadata: MetadataResponse,
    pub topic_count: usize,
    pub partition_count: usize,
    /// `min.insync.replicas` by topic, where it is known.
    pub min_isrs: BTreeMap<String, usize>,
    /// `None` if no broker can describe them.
    pub members: Result<Option<Members>, String>,
    /// One for each broker that was reached.
    pub reports: Vec<BrokerReport>,
    /// `None` if the broker has no such request, or the user may not send it.
    pub backup: Result<Option<BackupResponse>, String>,
    /// Empty if the broker has no such request, or the user may not send it.
    pub mirrors: Result<Vec<MirrorStatus>, String>,
    /// `None` while a broker is unreachable, because the requests would only time out.
    pub groups: Option<GroupLags>,
}

/// The nodes of a cluster.
#[derive(Debug)]
pub struct Members {
    /// Includes fenced brokers.
    pub brokers: Vec<DescribeClusterBroker>,
    pub controller: Option<i32>,
    /// Milliseconds since the controller last heard from each node, where known.
    pub ms_since_contact: BTreeMap<i32, i64>,
    /// Empty if the quorum could not be described.
    pub voters: Vec<Voter>,
    /// The response to a RemoveNodes request without nodes, or the default.
    pub nodes: RemoveNodesResponse,
}

/// What one broker says about itself.
#[derive(Debug)]
pub struct BrokerReport {
    pub broker_id: i32,
    pub log_dirs: Result<DescribeLogDirsResponse, String>,
    /// The response to [`BrokerReport::settings_request`].
    pub settings: Option<DescribeConfigsResponse>,
    pub versions: Option<ApiVersionsResponse>,
}

impl BrokerReport {
    #[must_use]
    pub fn settings_request(broker_id: i32) -> DescribeConfigsRequest {
        let keys = [CLOCK_PROBLEM_KEY, WARNING_KEY, NODE_AUTHENTICATION_KEY].into_iter().chain(CONTROLLER_LIST_KEYS);
        let resource = DescribeConfigsResource {
            resource_type: BROKER_RESOURCE_TYPE,
            resource_name: broker_id.to_string(),
            configuration_keys: Some(keys.chain(access_control::KEYS).map(str::to_owned).collect()),
        };
        DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
    }

    fn values<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        let entries = self.settings.iter().flat_map(|response| &response.results).flat_map(|result| &result.configs);
        entries.filter(move |entry| entry.name == key).filter_map(|entry| entry.value.as_deref())
    }

    fn disks(&self) -> Vec<Finding> {
        match &self.log_dirs {
            Ok(response) if response.error_code == ErrorCode::NONE => {
                response.results.iter().map(|directory| disk::log_dir(self.broker_id, directory)).collect()
            }
            Ok(response) => vec![disk::unknown_usage(self.broker_id, &response.error_code.to_string())],
            Err(reason) => vec![disk::unknown_usage(self.broker_id, reason)],
        }
    }

    /// The problems that the broker finds itself, such as an untrusted clock or a stalled share group.
    fn problems(&self) -> impl Iterator<Item = Finding> {
        let clocks = self.values(CLOCK_PROBLEM_KEY).map(|problem| clock::clock(self.broker_id, problem).consequence());
        clocks.chain(self.values(WARNING_KEY).map(decode_warning))
    }

    fn is_denied(&self) -> bool {
        let mut results = self.settings.iter().flat_map(|response| &response.results);
        results.any(|result| result.error_code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
    }
}

impl Survey {
    /// Runs all checks, and appends their findings to `findings`, which are the caller's own about its access to the
    /// cluster.
    #[must_use]
    pub fn check(mut self, mut findings: Vec<Finding>) -> Vec<Finding> {
        findings.extend(self.reports.iter().flat_map(BrokerReport::disks));
        findings.extend(self.cluster());
        findings.extend(self.reports.iter().flat_map(BrokerReport::problems));
        findings.extend(self.unread_reports());
        findings.extend(self.node_authentication());
        findings.extend(self.access_differences());
        findings.extend(upgrade::upgrade(&self.bootstrap, &self.reports));
        findings.extend(match &self.backup {
            Ok(status) => status.as_ref().map(backup).unwrap_or_default(),
            Err(reason) => vec![Finding::warn("backup", format!("the check failed: {reason}"), LOG_REMEDY)],
        });
        findings.extend(match &self.mirrors {
            Ok(mirrors) => mirrors.iter().flat_map(mirror).collect(),
            Err(reason) => vec![Finding::warn("mirror", format!("the check failed: {reason}"), LOG_REMEDY)],
        });
        findings.extend(self.groups.take().into_iter().flat_map(GroupLags::findings));
        if findings.iter().all(|finding| finding.outage != Some(OutageRole::Cause)) {
            findings.iter_mut().for_each(|finding| finding.outage = None);
        }
        findings
    }

    /// Checks the membership, the partitions and the fault tolerance.
    fn cluster(&self) -> Vec<Finding> {
        let is_offline = self.metadata.topics.iter().flat_map(|topic| &topic.partitions).any(|one| one.leader_id < 0);
        let (mut findings, members) = match &self.members {
            Ok(Some(found)) => {
                (members::members(&found.brokers, found.controller, &found.ms_since_contact, is_offline), Some(found))
            }
            Ok(None) => (Vec::new(), None),
            Err(reason) => (vec![Finding::warn(members::CHECK, reason, LOG_REMEDY)], None),
        };
        let ms_since_contact = members.map(|members| members.ms_since_contact.clone()).unwrap_or_default();
        let problems = problem_groups(&self.metadata, &self.min_isrs, &ms_since_contact);
        // If leaders and ISRs may be stale, only known problems are reported.
        let staleness = members.and_then(|members| self.staleness(members));
        if staleness.is_none() || !problems.is_empty() {
            findings.extend(partitions::partitions(problems, self.topic_count, self.partition_count));
        }
        if let Some((reason, remedy)) = staleness {
            let message = format!("partition health is unknown: {reason}");
            findings.push(Finding::warn(partitions::CHECK, message, remedy).consequence());
        } else if let Some(members) = members {
            findings.extend(self.fault_tolerance(members));
        }
        findings
    }

    /// Why the metadata may be stale, and the remedy.
    fn staleness(&self, members: &Members) -> Option<(String, &'static str)> {
        if members.controller.is_none() {
            let reason = "leaders and ISRs are not updated without an active controller";
            return Some((reason.to_owned(), "restore the controller quorum first"));
        }
        let is_listed = |id| self.metadata.brokers.iter().any(|broker| broker.node_id == id);
        let fenced = members.brokers.iter().find(|broker| broker.is_fenced && is_listed(broker.broker_id))?;
        let reason = format!("the metadata of {} still lists the fenced broker {}", self.bootstrap, fenced.broker_id);
        Some((reason, "check again, with the address of another broker"))
    }

    /// Reports the state of the quorum and the impact of each node's failure. Returns no findings for a single node.
    fn fault_tolerance(&self, Members { brokers, voters, nodes, .. }: &Members) -> Vec<Finding> {
        // With dynamic membership, the list does not say which nodes should vote.
        let listed = if nodes.has_dynamic_membership { Vec::new() } else { self.listed_controllers() };
        let topology = Topology { metadata: &self.metadata, min_isrs: &self.min_isrs, brokers, voters };
        if topology.nodes().len() < 2 && listed.len() < 2 {
            return Vec::new();
        }
        let mut findings = if voters.is_empty() {
            let remedy = "this check requires an active controller and the Describe permission on the cluster";
            vec![Finding::warn(quorum::CHECK, "the metadata quorum could not be described", remedy)]
        } else {
            quorum::quorum(voters, &listed)
        };
        for id in nodes.nodes.iter().filter(|node| node.is_being_removed).map(|node| node.node_id) {
            let remedy = format!(
                "wait for that with `ottla cluster remove {id}`, which reports any obstacle, or run `ottla cluster remove \
                 {id} --cancel`"
            );
            findings.push(Finding::warn(quorum::CHECK, format!("node {id} is being removed"), remedy));
        }
        findings.extend(topology.failures());
        findings
    }

    fn listed_controllers(&self) -> Vec<String> {
        let entries = |list: &str| -> Vec<String> {
            list.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
        };
        let lists = self.reports.iter().take(1).flat_map(|report| CONTROLLER_LIST_KEYS.map(|key| report.values(key)));
        lists.flatten().map(entries).max_by_key(Vec::len).unwrap_or_default()
    }

    fn ids_of(&self, matches: impl Fn(&BrokerReport) -> bool) -> Option<String> {
        let ids: Vec<_> = self.reports.iter().filter(|one| matches(one)).map(|one| one.broker_id.to_string()).collect();
        (!ids.is_empty()).then(|| ids.join(", "))
    }

    /// A broker's silence about its problems means nothing if it was not asked.
    fn unread_reports(&self) -> Option<Finding> {
        let ids = self.ids_of(BrokerReport::is_denied)?;
        let message = format!("corrupt records, clocks and stalled queues were not checked on broker {ids}");
        Some(Finding::warn("broker", message, "check as a user with the DescribeConfigs permission on the cluster"))
    }

    fn access_differences(&self) -> Vec<Finding> {
        let described = self.reports.iter().filter(|report| report.values(access_control::KEYS[1]).next().is_some());
        let values =
            described.map(|report| (report.broker_id, access_control::KEYS.map(|key| report.values(key).next())));
        access_control::differences(&values.collect::<Vec<_>>())
    }

    fn node_authentication(&self) -> Option<Finding> {
        let exposed = self.ids_of(|report| report.values(NODE_AUTHENTICATION_KEY).next().is_some())?;
        let message = format!(
            "no cluster secret is set on broker {exposed}: a host that takes over a node's address can bypass SASL and \
             ACLs through the controller port"
        );
        let remedy = "set ottla.cluster.secret (OTTLA_CLUSTER_SECRET) to the same value on every node, then do a rolling restart";
        Some(Finding::fail("nodes", message, remedy))
    }
}
