//! Health check of partitions: offline, below `min.insync.replicas`, or under-replicated.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use protocol::messages::metadata::MetadataResponse;
use security::escape::{ShellOption, ShellWord};
use serde::Serialize;

use super::Finding;
use super::members::duration;
use crate::join_address;

/// The maximum number of names listed in one finding.
const LISTED_NAMES_MAX: usize = 5;
const MIN_ISR: &str = "min.insync.replicas";
pub(super) const CHECK: &str = "partitions";

/// Appended to the remedy for lagging replicas if all brokers advertise a loopback address.
const LOOPBACK_HINT: &str = "; all brokers advertise localhost, so they cannot replicate across machines or containers: advertise each \
     broker's own host name on the inter-broker listener (docs/clusters.md)";

/// A partition problem, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PartitionProblem {
    NoLeader,
    BelowMinIsr,
    UnderReplicated,
}

/// A set of partitions with the same problem.
#[derive(Debug, Serialize)]
pub struct ProblemGroup {
    pub trouble: PartitionProblem,
    pub partitions: Vec<String>,
    /// The brokers whose replicas are down or out of sync.
    pub missing: BTreeSet<i32>,
    /// A description of the problem and its cause.
    pub what: String,
    pub cure: String,
    #[serde(skip)]
    has_broker_down: bool,
}

/// Groups the unhealthy partitions by problem. `min_isrs` is `min.insync.replicas` by topic (1 if absent), and
/// `since_contact_ms` is the milliseconds since each broker was last seen.
#[must_use]
pub fn problem_groups(
    metadata: &MetadataResponse,
    min_isrs: &BTreeMap<String, usize>,
    since_contact_ms: &BTreeMap<i32, i64>,
) -> Vec<ProblemGroup> {
    let serving: BTreeSet<i32> = metadata.brokers.iter().map(|broker| broker.node_id).collect_set();
    let mut found: BTreeMap<PartitionProblem, (Vec<String>, BTreeSet<i32>)> = BTreeMap::new();
    let mut first_offline = None;
    // Put user topics before internal ones: a finding names only the first few partitions, and user topics matter most
    // to the reader.
    let mut topics: Vec<_> = metadata.topics.iter().collect();
    topics.order_by_key(|topic| topic.is_internal || is_internal(topic.name.as_deref().unwrap_or_default()));
    for topic in topics {
        let name = topic.name.as_deref().unwrap_or_default();
        let min_isr = min_isrs.get(name).copied().unwrap_or(1);
        if topic.error_code.is_error() {
            found.entry(PartitionProblem::NoLeader).or_default().0.push(format!("{name} ({})", topic.error_code));
        }
        for partition in &topic.partitions {
            let (replicas, isr) = (&partition.replica_nodes, &partition.isr_nodes);
            let problem = match partition.leader_id {
                ..0 => PartitionProblem::NoLeader,
                _ if isr.len() < min_isr.min(replicas.len()) => PartitionProblem::BelowMinIsr,
                _ if isr.len() < replicas.len() => PartitionProblem::UnderReplicated,
                _ => continue,
            };
            if problem == PartitionProblem::NoLeader {
                first_offline.get_or_insert((name, partition.partition_index));
            }
            let (names, missing) = found.entry(problem).or_default();
            names.push(format!("{name}-{}", partition.partition_index));
            let is_missing = |id: &&i32| match problem {
                // For a leaderless partition, only replicas that are down count as missing: a live replica would have
                // been elected if it were eligible.
                PartitionProblem::NoLeader => !serving.contains(*id),
                _ => !isr.contains(id),
            };
            missing.extend(replicas.iter().filter(is_missing));
        }
    }
    let all_advertise_loopback =
        serving.len() > 1 && metadata.brokers.iter().all(|broker| is_loopback_host(&broker.host));
    let group = |(problem, (partitions, missing)): (PartitionProblem, (Vec<String>, BTreeSet<i32>))| {
        let (lagging, down): (Vec<i32>, Vec<i32>) = missing.iter().copied().partition(|id| serving.contains(id));
        let description = format!(
            "{}: {}{}",
            symptom(problem, partitions.len()),
            abbreviated_list(&partitions),
            cause(&down, &lagging, since_contact_ms)
        );
        let election = first_offline.filter(|_| problem == PartitionProblem::NoLeader);
        let election = election.and_then(|(topic, index)| unclean_election(metadata, topic, index));
        let mut remedy = remedy(election.as_deref(), &down, &lagging);
        if all_advertise_loopback && !lagging.is_empty() {
            remedy.push_str(LOOPBACK_HINT);
        }
        ProblemGroup {
            trouble: problem,
            what: description,
            cure: remedy,
            partitions,
            missing,
            has_broker_down: !down.is_empty(),
        }
    };
    found.into_iter().map(group).collect()
}

/// Converts `groups` to findings. If there are none, returns one ok finding with the topic and partition counts.
pub(super) fn partitions(groups: Vec<ProblemGroup>, topics: usize, partitions: usize) -> Vec<Finding> {
    if groups.is_empty() {
        let description = format!("all {partitions} partitions of {topics} topics have a leader and a full ISR");
        return vec![Finding::ok(CHECK, description)];
    }
    let finding = |group: ProblemGroup| {
        let finding = match group.trouble {
            PartitionProblem::UnderReplicated => Finding::warn(CHECK, group.what, group.cure),
            PartitionProblem::NoLeader | PartitionProblem::BelowMinIsr => Finding::fail(CHECK, group.what, group.cure),
        };
        finding.consequence_if(group.has_broker_down)
    };
    groups.into_iter().map(finding).collect()
}

/// Whether `host` is `localhost` or a loopback address.
#[must_use]
pub fn is_loopback_host(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

pub(super) fn is_internal(topic: &str) -> bool {
    topic.starts_with("__") || topic == "_schemas"
}

fn symptom(problem: PartitionProblem, count: usize) -> String {
    let partitions = if count == 1 { "1 partition is".to_owned() } else { format!("{count} partitions are") };
    match problem {
        PartitionProblem::NoLeader => format!("{partitions} offline (no leader), so reads and writes fail"),
        PartitionProblem::BelowMinIsr => {
            format!("{partitions} below {MIN_ISR}, so writes with acks=all are rejected")
        }
        PartitionProblem::UnderReplicated => format!("{partitions} under-replicated"),
    }
}

pub(super) fn abbreviated_list(names: &[String]) -> String {
    let more = if names.len() > LISTED_NAMES_MAX { ", …" } else { "" };
    format!("{}{more}", names[..names.len().min(LISTED_NAMES_MAX)].join(", "))
}

fn cause(down: &[i32], lagging: &[i32], since_contact_ms: &BTreeMap<i32, i64>) -> String {
    let mut cause = String::new();
    if !down.is_empty() {
        let since = |id: &i32| since_contact_ms.get(id).map(|ms| format!(", last seen {} ago", duration(*ms)));
        let since: Vec<String> = down.iter().filter_map(since).collect();
        // Show the last-seen time only if one broker is down. For several brokers, a single time would be misleading.
        let since = if down.len() == 1 { since.concat() } else { String::new() };
        cause.push_str(&format!("; {} down{since}", brokers(down, "is", "are")));
    }
    if !lagging.is_empty() {
        cause.push_str(&format!("; {} running but out of sync", brokers(lagging, "is", "are")));
    }
    cause
}

/// The command names one partition, because an election for all of them could lose records that the user has not seen listed.
fn unclean_election(metadata: &MetadataResponse, topic: &str, index: i32) -> Option<String> {
    let address = metadata.brokers.first().map(|broker| join_address(&broker.host, broker.port))?;
    let (address, topic) = (ShellWord(&address), ShellOption("--topic", topic));
    Some(format!(
        "ottla kafka-leader-election --bootstrap-server {address} --election-type unclean {topic} --partition {index}"
    ))
}

fn remedy(election: Option<&str>, down: &[i32], lagging: &[i32]) -> String {
    let restart = format!("restart {}", brokers(down, "", "").trim_end());
    let replace = "if the disk is lost, start with the same node.id and an empty data directory";
    match (down, election) {
        ([], None) if lagging.is_empty() => "check the controller's log".to_owned(),
        ([], Some(election)) => format!(
            "find the cause in the logs of the replicas' brokers; as a last resort, accept the loss of records with \
             `{election}`, for each partition"
        ),
        (_, Some(election)) => format!(
            "{restart}; {replace}, and accept the loss of its records with `{election}`, for each partition that stays \
             offline; a backup may still have them (docs/backup.md)"
        ),
        ([], _) => "wait for the replicas to catch up; if they stay behind, check the lagging broker's log, disk and \
             network"
            .to_owned(),
        _ => format!("{restart}; {replace}"),
    }
}

/// Formats a subject and verb: "broker 3 is", "brokers 2 and 3 are".
fn brokers(ids: &[i32], singular_verb: &str, plural_verb: &str) -> String {
    match ids {
        [only] => format!("broker {only} {singular_verb}"),
        [first @ .., last] => {
            let first: Vec<String> = first.iter().map(ToString::to_string).collect();
            format!("brokers {} and {last} {plural_verb}", first.join(", "))
        }
        [] => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::metadata::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};

    use super::*;

    /// Returns the problems of a topic "t" with these leaders and ISRs while brokers 1 and 2 are up.
    fn found(partitions: &[(i32, &[i32])], min_isr: usize) -> Vec<ProblemGroup> {
        let partition = |(index, (leader_id, isr)): (usize, &(i32, &[i32]))| MetadataResponsePartition {
            partition_index: index as i32,
            leader_id: *leader_id,
            replica_nodes: vec![1, 2, 3],
            isr_nodes: isr.to_vec(),
            ..Default::default()
        };
        let partitions = partitions.iter().enumerate().map(partition).collect();
        let topic = MetadataResponseTopic { name: Some("t".into()), partitions, ..Default::default() };
        let brokers = [1, 2].map(|node_id| MetadataResponseBroker { node_id, ..Default::default() });
        let metadata = MetadataResponse { brokers: brokers.into(), topics: vec![topic], ..Default::default() };
        problem_groups(&metadata, &BTreeMap::from([("t".to_owned(), min_isr)]), &BTreeMap::from([(3, 90_000)]))
    }

    #[test]
    fn each_problem_is_reported_once_with_missing_brokers() {
        assert!(found(&[(1, &[1, 2, 3])], 2).is_empty());
        let found = found(&[(1, &[1, 2]), (2, &[1, 2]), (1, &[1]), (-1, &[3])], 2);
        let problems: Vec<PartitionProblem> = found.iter().map(|group| group.trouble).collect();
        assert_eq!(
            problems,
            [PartitionProblem::NoLeader, PartitionProblem::BelowMinIsr, PartitionProblem::UnderReplicated]
        );
        assert_eq!(found[2].what, "2 partitions are under-replicated: t-0, t-1; broker 3 is down, last seen 1 min ago");
        assert!(found[2].cure.starts_with("restart broker 3;"), "{}", found[2].cure);
        assert!(
            found[1].what.ends_with("; broker 3 is down, last seen 1 min ago; broker 2 is running but out of sync")
        );
        // The leaderless partition is missing only broker 3, which is down and is the only replica that could be
        // elected.
        assert_eq!(found[0].missing, BTreeSet::from([3]), "{}", found[0].what);
    }

    #[test]
    fn remedy_for_lagging_replica_is_to_wait() {
        let found = found(&[(1, &[1, 3])], 5);
        assert_eq!(found[0].trouble, PartitionProblem::BelowMinIsr, "the ISR cannot exceed the replica count");
        assert!(found[0].cure.starts_with("wait for the replicas"), "{}", found[0].cure);
    }

    #[test]
    fn remedy_mentions_loopback_advertised_addresses() {
        let partition = MetadataResponsePartition {
            leader_id: 1,
            replica_nodes: vec![1, 2],
            isr_nodes: vec![1],
            ..Default::default()
        };
        let remedy = |host: &str| {
            let broker = |node_id| MetadataResponseBroker { node_id, host: host.into(), ..Default::default() };
            let topic = MetadataResponseTopic { partitions: vec![partition.clone()], ..Default::default() };
            let metadata =
                MetadataResponse { brokers: [1, 2].map(broker).into(), topics: vec![topic], ..Default::default() };
            problem_groups(&metadata, &BTreeMap::new(), &BTreeMap::new()).remove(0).cure
        };
        assert!(remedy("localhost").ends_with(LOOPBACK_HINT) && !remedy("kafka-1").ends_with(LOOPBACK_HINT));
    }
}
