//! Reports, for each node, what data or availability the cluster would lose if that node alone failed.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::metadata::{MetadataResponse, MetadataResponsePartition};
use security::escape::ShellOperand;

use super::Finding;
use super::partitions::{abbreviated_list, is_internal};
use super::quorum::{Voter, VoterState};

const CHECK: &str = "failure";
/// Internal topics and a description of their contents.
const INTERNAL_TOPICS: [(&str, &str); 4] = [
    ("__consumer_offsets", "consumer group offsets"),
    ("__share_group_state", "share group state"),
    ("__transaction_state", "transaction state"),
    ("_schemas", "schemas"),
];

/// The cluster state that is visible to a client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Topology<'a> {
    /// Metadata for all topics.
    pub(super) metadata: &'a MetadataResponse,
    /// `min.insync.replicas` by topic.
    pub(super) min_isrs: &'a BTreeMap<String, usize>,
    /// All brokers, including fenced ones.
    pub(super) brokers: &'a [DescribeClusterBroker],
    /// The voters of the metadata quorum; empty if the quorum could not be described.
    pub(super) voters: &'a [Voter],
}

/// The effect of a node's failure on a partition, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Impact {
    OnlyReplica,
    OnlyInSyncReplica,
    /// The partition has no leader, and this node is one of its offline replicas, so it may hold the only complete log.
    MaybeOnlyCompleteReplica,
    BelowMinIsr,
    UnknownMinIsr,
}

impl Impact {
    fn for_partition(partition: &MetadataResponsePartition, min_isr: Option<usize>, node_id: i32) -> Option<Impact> {
        let (replicas, isr) = (&partition.replica_nodes, &partition.isr_nodes);
        match min_isr {
            _ if replicas[..] == [node_id] => Some(Impact::OnlyReplica),
            _ if isr[..] == [node_id] => Some(Impact::OnlyInSyncReplica),
            _ if isr.is_empty() && partition.offline_replicas.contains(&node_id) => {
                Some(Impact::MaybeOnlyCompleteReplica)
            }
            _ if !isr.contains(&node_id) => None,
            None => Some(Impact::UnknownMinIsr),
            Some(min_isr) => (isr.len() <= min_isr.min(replicas.len())).then_some(Impact::BelowMinIsr),
        }
    }

    fn consequence(self, partitions: &str) -> String {
        match self {
            Impact::OnlyReplica => format!(
                "it has the only replica of {partitions}, which would go offline and be lost if its disk is lost"
            ),
            Impact::OnlyInSyncReplica => {
                format!(
                    "it has the only in-sync replica of {partitions}, which would go offline and lose the newest \
                     records if its disk is lost"
                )
            }
            Impact::MaybeOnlyCompleteReplica => format!("it may have the only complete replica of {partitions}"),
            Impact::BelowMinIsr => {
                format!("the ISR would fall below min.insync.replicas and acks=all writes would fail for {partitions}")
            }
            Impact::UnknownMinIsr => {
                format!("min.insync.replicas could not be read, so writes may fail for {partitions}")
            }
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Impact::OnlyReplica => "add replicas once there are several brokers, and all are running",
            Impact::OnlyInSyncReplica | Impact::MaybeOnlyCompleteReplica => {
                "keep its disk until the other replicas are in sync"
            }
            Impact::BelowMinIsr => {
                "start the stopped brokers or add replicas, so that the ISR is larger than min.insync.replicas"
            }
            Impact::UnknownMinIsr => "run `ottla doctor` as a user with the DescribeConfigs permission on topics",
        }
    }
}

/// The partitions that share one `Impact`.
#[derive(Default)]
struct AffectedPartitions {
    count: usize,
    /// Descriptions of the affected internal topics.
    internal: BTreeSet<String>,
    others: Vec<String>,
    first_user_topic: Option<String>,
}

impl AffectedPartitions {
    fn add(&mut self, topic: &str, index: i32) {
        self.count += 1;
        if self.first_user_topic.is_none() && !is_internal(topic) {
            self.first_user_topic = Some(topic.to_owned());
        }
        match INTERNAL_TOPICS.iter().find(|(name, _)| *name == topic) {
            Some((name, contents)) => drop(self.internal.insert(format!("{contents} in {name}"))),
            None => self.others.push(format!("{topic}-{index}")),
        }
    }

    fn describe(&self) -> String {
        let others = (!self.others.is_empty()).then(|| abbreviated_list(&self.others));
        let names: Vec<String> = others.into_iter().chain(self.internal.iter().cloned()).collect();
        format!("{} partition{} ({})", self.count, if self.count == 1 { "" } else { "s" }, names.join(", "))
    }
}

impl Topology<'_> {
    /// The ids of all brokers and voters.
    pub(super) fn nodes(&self) -> BTreeSet<i32> {
        let brokers = self.brokers.iter().map(|broker| broker.broker_id);
        brokers.chain(self.voters.iter().map(|voter| voter.node_id)).collect_set()
    }

    /// Returns one finding per node, which is ok only if the node's failure would lose neither data nor availability.
    pub(super) fn failures(&self) -> Vec<Finding> {
        self.nodes().into_iter().map(|node_id| self.analyze_failure(node_id)).collect()
    }

    fn analyze_failure(&self, node_id: i32) -> Finding {
        let is_down = self.brokers.iter().any(|broker| broker.broker_id == node_id && broker.is_fenced)
            || self
                .voters
                .iter()
                .any(|voter| voter.node_id == node_id && matches!(voter.state, VoterState::Down { .. }));
        let (mut consequences, mut remedies, impacts) = (Vec::new(), Vec::new(), self.impacts(node_id));
        for (impact, affected) in &impacts {
            consequences.push(impact.consequence(&affected.describe()));
            let factor = self.metadata.brokers.len().min(3);
            remedies.push(match (impact, &affected.first_user_topic) {
                (Impact::OnlyReplica, Some(topic)) if factor > 1 && self.brokers.iter().all(|one| !one.is_fenced) => {
                    format!(
                        "add replicas to each topic, as with `ottla topic alter --replication-factor {factor} {}`",
                        ShellOperand(topic)
                    )
                }
                _ => impact.remedy().to_owned(),
            });
            if *impact == Impact::OnlyReplica && !affected.internal.is_empty() {
                let remedy = "internal topics gain replicas automatically, up to offsets.topic.replication.factor and \
                     transaction.state.log.replication.factor";
                remedies.push(remedy.to_owned());
            }
        }
        if let Some((consequence, remedy)) = self.quorum_impact(node_id) {
            consequences.push(consequence.to_owned());
            remedies.push(remedy.to_owned());
        }
        remedies.dedup();
        // A missing replica stays missing when the other nodes return.
        let is_temporary = is_down || !impacts.contains_key(&Impact::OnlyReplica);
        let event =
            if is_down { format!("if node {node_id} never returns") } else { format!("if node {node_id} fails") };
        match consequences.is_empty() {
            true => Finding::ok(CHECK, format!("{event}, no data is lost and all partitions stay available")),
            false => Finding::warn(CHECK, format!("{event}: {}", consequences.join("; ")), remedies.join("; "))
                .consequence_if(is_temporary),
        }
    }

    fn impacts(&self, node_id: i32) -> BTreeMap<Impact, AffectedPartitions> {
        let mut impacts: BTreeMap<Impact, AffectedPartitions> = BTreeMap::new();
        for topic in &self.metadata.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            let min_isr = self.min_isrs.get(name).copied();
            for partition in &topic.partitions {
                if let Some(impact) = Impact::for_partition(partition, min_isr, node_id) {
                    impacts.entry(impact).or_default().add(name, partition.partition_index);
                }
            }
        }
        impacts
    }

    /// Returns the effect of the node's failure on the metadata quorum, and the remedy.
    fn quorum_impact(&self, node_id: i32) -> Option<(&'static str, &'static str)> {
        const QUORUM_LOSS: &str =
            "the metadata quorum would lose its majority, and the whole cluster would reject writes";
        let others = self.voters.iter().filter(|voter| voter.node_id != node_id);
        let remaining = others.filter(|voter| voter.state == VoterState::CaughtUp).count();
        match self.voters.len() {
            0 => Some(("the effect on the metadata quorum is unknown", "see the quorum check")),
            _ if self.voters.iter().all(|voter| voter.node_id != node_id) => None,
            count if remaining > count / 2 => None,
            1 | 2 => Some((QUORUM_LOSS, "run three controllers")),
            _ => Some((QUORUM_LOSS, "restore the voters that are down or lagging")),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::metadata::MetadataResponseTopic;

    use super::super::Level;
    use super::*;

    /// A topic with one partition: name, replicas, ISR.
    type Row<'a> = (&'a str, &'a [i32], &'a [i32]);

    /// Returns the findings for brokers 1 to 3 and these voters, with min.insync.replicas=2.
    fn failures(topics: &[Row<'_>], voters: &[(i32, VoterState)]) -> Vec<Finding> {
        let topic = |(name, replicas, isr): &Row<'_>| MetadataResponseTopic {
            name: Some((*name).to_owned()),
            partitions: vec![MetadataResponsePartition {
                replica_nodes: replicas.to_vec(),
                isr_nodes: isr.to_vec(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let metadata = MetadataResponse { topics: topics.iter().map(topic).collect(), ..Default::default() };
        let min_isrs = topics.iter().filter(|row| row.0 != "unread").map(|row| (row.0.to_owned(), 2)).collect();
        let brokers = [1, 2, 3].map(|broker_id| DescribeClusterBroker { broker_id, ..Default::default() });
        let voter = |&(node_id, state): &(i32, VoterState)| Voter { node_id, is_broker: node_id <= 3, state };
        let voters: Vec<Voter> = voters.iter().map(voter).collect();
        Topology { metadata: &metadata, min_isrs: &min_isrs, brokers: &brokers, voters: &voters }.failures()
    }

    fn levels(findings: &[Finding]) -> Vec<Level> {
        findings.iter().map(|finding| finding.level).collect()
    }

    const CAUGHT_UP: VoterState = VoterState::CaughtUp;
    const THREE: &[(i32, VoterState)] = &[(1, CAUGHT_UP), (2, CAUGHT_UP), (3, CAUGHT_UP)];
    const ALL: &[i32] = &[1, 2, 3];

    #[test]
    fn node_failure_impact_depends_on_its_partitions() {
        use Level::{Ok, Warn};
        for (topic, expected, expected_text) in [
            (("t", ALL, ALL), [Ok, Ok, Ok], "if node 1 fails, no data is lost"),
            (("t", &[1], &[1]), [Warn, Ok, Ok], "the only replica of 1 partition (t-0)"),
            (("_schemas", &[1], &[1]), [Warn, Ok, Ok], "schemas in _schemas"),
            (("t", ALL, &[1]), [Warn, Ok, Ok], "the only in-sync replica"),
            (("t", ALL, &[1, 2]), [Warn, Warn, Ok], "below min.insync.replicas"),
            (("t", &[1, 3], &[1, 3]), [Warn, Ok, Warn], "below min.insync.replicas"),
            (("unread", ALL, ALL), [Warn, Warn, Warn], "could not be read"),
        ] {
            let found = failures(&[topic], THREE);
            assert_eq!(levels(&found), expected, "{found:?}");
            assert!(found[0].what.contains(expected_text), "{found:?}");
        }
    }

    #[test]
    fn voter_failure_is_ok_only_if_a_caught_up_majority_remains() {
        use Level::{Ok, Warn};
        let (down, lagging) = (VoterState::Down { silent_ms: None }, VoterState::Lagging { entries: 100 });
        for (voters, expected) in [
            (&[(9, CAUGHT_UP)][..], &[Ok, Ok, Ok, Warn][..]),
            (&[(1, CAUGHT_UP), (2, CAUGHT_UP)], &[Warn, Warn, Ok]),
            (&[(1, CAUGHT_UP), (2, CAUGHT_UP), (3, down)], &[Warn, Warn, Ok]),
            (&[(1, CAUGHT_UP), (2, lagging), (3, CAUGHT_UP)], &[Warn, Ok, Warn]),
            (&[(1, CAUGHT_UP), (2, CAUGHT_UP), (3, CAUGHT_UP), (8, CAUGHT_UP), (9, down)], &[Ok; 5]),
            (&[], &[Warn; 3]),
        ] {
            assert_eq!(levels(&failures(&[], voters)), expected, "{voters:?}");
        }
    }
}
