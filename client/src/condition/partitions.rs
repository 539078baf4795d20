//! Health check of partitions: offline, below `min.insync.replicas`, or under-replicated.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use protocol::messages::metadata::MetadataResponse;
use serde::Serialize;

use super::Finding;
use super::members::duration;

/// The maximum number of names listed in one finding.
const SHOWN: usize = 5;
const MIN_ISR: &str = "min.insync.replicas";
const CHECK: &str = "partitions";

/// Appended to the remedy for lagging replicas if all brokers advertise a loopback address.
const LOST: &str = "; all brokers advertise localhost, so they cannot replicate across machines or containers: advertise each \
     broker's own host name on the inter-broker listener (docs/clusters.md)";

/// A partition problem, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Trouble {
    NoLeader,
    BelowMinIsr,
    UnderReplicated,
}

/// A set of partitions with the same problem.
#[derive(Debug, Serialize)]
pub struct Danger {
    pub trouble: Trouble,
    pub partitions: Vec<String>,
    /// The brokers whose replicas are down or out of sync.
    pub missing: BTreeSet<i32>,
    /// A description of the problem and its cause.
    pub what: String,
    pub cure: String,
}

/// Groups the unhealthy partitions by problem. `min_isrs` is `min.insync.replicas` by topic (1 if absent), and
/// `silences` is the milliseconds since each broker was last seen.
#[must_use]
pub fn dangers(
    metadata: &MetadataResponse,
    min_isrs: &BTreeMap<String, usize>,
    silences: &BTreeMap<i32, i64>,
) -> Vec<Danger> {
    let serving: BTreeSet<i32> = metadata.brokers.iter().map(|broker| broker.node_id).collect();
    let mut found: BTreeMap<Trouble, (Vec<String>, BTreeSet<i32>)> = BTreeMap::new();
    // Only the first few partitions are named, and those of user topics matter most to the reader.
    let mut topics: Vec<_> = metadata.topics.iter().collect();
    topics.sort_by_key(|topic| topic.is_internal || is_internal(topic.name.as_deref().unwrap_or_default()));
    for topic in topics {
        let name = topic.name.as_deref().unwrap_or_default();
        let min_isr = min_isrs.get(name).copied().unwrap_or(1);
        if topic.error_code.is_error() {
            found.entry(Trouble::NoLeader).or_default().0.push(format!("{name} ({})", topic.error_code));
        }
        for partition in &topic.partitions {
            let (replicas, isr) = (&partition.replica_nodes, &partition.isr_nodes);
            let trouble = match partition.leader_id {
                ..0 => Trouble::NoLeader,
                _ if isr.len() < min_isr.min(replicas.len()) => Trouble::BelowMinIsr,
                _ if isr.len() < replicas.len() => Trouble::UnderReplicated,
                _ => continue,
            };
            let (places, missing) = found.entry(trouble).or_default();
            places.push(format!("{name}-{}", partition.partition_index));
            let is_missing = |id: &&i32| match trouble {
                // A live replica would have been elected if it were eligible.
                Trouble::NoLeader => !serving.contains(*id),
                _ => !isr.contains(id),
            };
            missing.extend(replicas.iter().filter(is_missing));
        }
    }
    let are_nowhere = serving.len() > 1 && metadata.brokers.iter().all(|broker| is_own_machine(&broker.host));
    let danger = |(trouble, (partitions, missing)): (Trouble, (Vec<String>, BTreeSet<i32>))| {
        let (late, away): (Vec<i32>, Vec<i32>) = missing.iter().copied().partition(|id| serving.contains(id));
        let what =
            format!("{}: {}{}", symptom(trouble, partitions.len()), some(&partitions), cause(&away, &late, silences));
        let mut cure = cure(trouble, &away, &late);
        if are_nowhere && !late.is_empty() {
            cure.push_str(LOST);
        }
        Danger { trouble, what, cure, partitions, missing }
    };
    found.into_iter().map(danger).collect()
}

/// Converts `dangers` to findings. If there are none, returns one ok finding with the topic and partition counts.
#[must_use]
pub fn partitions(dangers: Vec<Danger>, topics: usize, partitions: usize) -> Vec<Finding> {
    if dangers.is_empty() {
        let what = format!("all {partitions} partitions of {topics} topics have a leader and a full ISR");
        return vec![Finding::ok(CHECK, what)];
    }
    let finding = |danger: Danger| match danger.trouble {
        Trouble::UnderReplicated => Finding::warn(CHECK, danger.what, danger.cure),
        Trouble::NoLeader | Trouble::BelowMinIsr => Finding::fail(CHECK, danger.what, danger.cure),
    };
    dangers.into_iter().map(finding).collect()
}

/// Whether `host` is `localhost` or a loopback address.
#[must_use]
pub fn is_own_machine(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn is_internal(topic: &str) -> bool {
    topic.starts_with("__") || topic == "_schemas"
}

fn symptom(trouble: Trouble, count: usize) -> String {
    let partitions = if count == 1 { "1 partition is".to_owned() } else { format!("{count} partitions are") };
    match trouble {
        Trouble::NoLeader => format!("{partitions} offline (no leader), so reads and writes fail"),
        Trouble::BelowMinIsr => {
            format!("{partitions} below {MIN_ISR}, so writes with acks=all are rejected")
        }
        Trouble::UnderReplicated => format!("{partitions} under-replicated"),
    }
}

pub(super) fn some(names: &[String]) -> String {
    let more = if names.len() > SHOWN { ", …" } else { "" };
    format!("{}{more}", names[..names.len().min(SHOWN)].join(", "))
}

fn cause(away: &[i32], late: &[i32], silences: &BTreeMap<i32, i64>) -> String {
    let mut cause = String::new();
    if !away.is_empty() {
        let since = |id: &i32| silences.get(id).map(|ms| format!(", last seen {} ago", duration(*ms)));
        let since: Vec<String> = away.iter().filter_map(since).collect();
        // A single last-seen time would be misleading for several brokers.
        let since = if away.len() == 1 { since.concat() } else { String::new() };
        cause.push_str(&format!("; {} down{since}", brokers(away, "is", "are")));
    }
    if !late.is_empty() {
        cause.push_str(&format!("; {} running but out of sync", brokers(late, "is", "are")));
    }
    cause
}

fn cure(trouble: Trouble, away: &[i32], late: &[i32]) -> String {
    let start = format!("restart {}", brokers(away, "", "").trim_end());
    match (away, late) {
        ([], []) => "check the controller's log".to_owned(),
        _ if trouble == Trouble::NoLeader => format!(
            "{start}; if the disk is lost, run `kafka-leader-election --election-type unclean` to elect an \
             out-of-sync replica, which loses the records that it lacks"
        ),
        ([], _) => "wait for the replicas to catch up; if they stay behind, check the lagging broker's log, disk and \
             network"
            .to_owned(),
        _ => format!("{start}; if the disk is lost, start with the same node.id and an empty data directory"),
    }
}

/// Formats a subject and verb: "broker 3 is", "brokers 2 and 3 are".
fn brokers(ids: &[i32], is: &str, are: &str) -> String {
    match ids {
        [only] => format!("broker {only} {is}"),
        [first @ .., last] => {
            let first: Vec<String> = first.iter().map(ToString::to_string).collect();
            format!("brokers {} and {last} {are}", first.join(", "))
        }
        [] => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::metadata::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};

    use super::*;

    /// Returns the problems of a topic "t" with these leaders and ISRs while brokers 1 and 2 are up.
    fn found(partitions: &[(i32, &[i32])], min_isr: usize) -> Vec<Danger> {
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
        dangers(&metadata, &BTreeMap::from([("t".to_owned(), min_isr)]), &BTreeMap::from([(3, 90_000)]))
    }

    #[test]
    fn each_trouble_is_told_once_with_who_is_missing() {
        assert!(found(&[(1, &[1, 2, 3])], 2).is_empty());
        let found = found(&[(1, &[1, 2]), (2, &[1, 2]), (1, &[1]), (-1, &[3])], 2);
        let troubles: Vec<Trouble> = found.iter().map(|danger| danger.trouble).collect();
        assert_eq!(troubles, [Trouble::NoLeader, Trouble::BelowMinIsr, Trouble::UnderReplicated]);
        assert_eq!(found[2].what, "2 partitions are under-replicated: t-0, t-1; broker 3 is down, last seen 1 min ago");
        assert!(found[2].cure.starts_with("restart broker 3;"), "{}", found[2].cure);
        assert!(
            found[1].what.ends_with("; broker 3 is down, last seen 1 min ago; broker 2 is running but out of sync")
        );
        // Only the replica that is down could be elected.
        assert_eq!(found[0].missing, BTreeSet::from([3]), "{}", found[0].what);
    }

    #[test]
    fn a_replica_that_is_behind_is_waited_for() {
        let found = found(&[(1, &[1, 3])], 5);
        assert_eq!(found[0].trouble, Trouble::BelowMinIsr, "no more can be in sync than there are");
        assert!(found[0].cure.starts_with("wait for the replicas"), "{}", found[0].cure);
    }

    #[test]
    fn replicas_that_nobody_finds_at_localhost_have_another_cure() {
        let partition = MetadataResponsePartition {
            leader_id: 1,
            replica_nodes: vec![1, 2],
            isr_nodes: vec![1],
            ..Default::default()
        };
        let cure = |host: &str| {
            let broker = |node_id| MetadataResponseBroker { node_id, host: host.into(), ..Default::default() };
            let topic = MetadataResponseTopic { partitions: vec![partition.clone()], ..Default::default() };
            let metadata =
                MetadataResponse { brokers: [1, 2].map(broker).into(), topics: vec![topic], ..Default::default() };
            dangers(&metadata, &BTreeMap::new(), &BTreeMap::new()).remove(0).cure
        };
        assert!(cure("localhost").ends_with(LOST) && !cure("kafka-1").ends_with(LOST));
    }
}
