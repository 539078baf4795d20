//! Health check of cluster membership: the active controller and fenced brokers.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use protocol::messages::describe_cluster::DescribeClusterBroker;
use protocol::messages::describe_quorum::PartitionData;

use super::Finding;

pub(super) const CHECK: &str = "cluster";

/// The problem and remedy reported when there is no active controller.
pub const NO_CONTROLLER: (&str, &str) = (
    "the controller quorum has no leader, so topics cannot be created or changed and partitions cannot fail over",
    "start the stopped nodes, because the quorum requires a majority; if all nodes are running, wait for the \
     election to finish, or check the network between them",
);

/// Returns the milliseconds since the quorum leader last heard from each member. Members without a timestamp are
/// omitted.
#[must_use]
pub fn time_since_contact(quorum: &PartitionData) -> BTreeMap<i32, i64> {
    let members = quorum.current_voters.iter().chain(&quorum.observers);
    let leader = quorum.current_voters.iter().find(|voter| voter.replica_id == quorum.leader_id);
    let now_ms = leader.map_or(-1, |leader| leader.last_fetch_timestamp);
    let known = members.filter(|member| now_ms >= 0 && member.last_fetch_timestamp >= 0);
    known.map(|member| (member.replica_id, (now_ms - member.last_fetch_timestamp).max(0))).collect_map()
}

/// Checks that there is a controller and warns about each fenced broker in `brokers`.
pub(super) fn members(
    brokers: &[DescribeClusterBroker],
    controller: Option<i32>,
    since_contact_ms: &BTreeMap<i32, i64>,
    has_offline_partitions: bool,
) -> Vec<Finding> {
    let (fenced, serving): (Vec<_>, Vec<_>) = brokers.iter().partition(|broker| broker.is_fenced);
    let mut findings = vec![match controller {
        None => Finding::fail(CHECK, NO_CONTROLLER.0, NO_CONTROLLER.1).consequence(),
        Some(id) => {
            let kind =
                if brokers.iter().any(|broker| broker.broker_id == id) { "broker" } else { "controller-only node" };
            let active_phrase = if serving.len() == 1 { "broker is active" } else { "brokers are active" };
            Finding::ok(CHECK, format!("{kind} {id} is the controller; {} {active_phrase}", serving.len()))
        }
    }];
    for broker in fenced {
        let id = broker.broker_id;
        let last_seen = since_contact_ms.get(&id).map(|ms| format!(", last seen {} ago", duration(*ms)));
        let description = format!("broker {id} is fenced{}", last_seen.unwrap_or_default());
        // A node can be removed only by a quorum, and only if its replicas can be copied from others.
        let if_gone = match controller {
            Some(_) if has_offline_partitions => "it can be removed once no partition is offline".to_owned(),
            Some(_) => format!(
                "if it is gone for good, start a new node with --join and run `ottla cluster remove {id}`, or continue \
                 with fewer replicas: `ottla cluster remove {id} --lower-replication-factor`"
            ),
            None => {
                "if most voters are gone for good, recover the cluster as docs/troubleshooting.md describes".to_owned()
            }
        };
        let remedy = format!("restart the broker, or check its log; {if_gone}");
        findings.push(Finding::warn(CHECK, description, remedy).cause());
    }
    findings
}

/// Formats a duration in a single unit: seconds, minutes, hours or days.
#[must_use]
pub fn duration(ms: i64) -> String {
    const MINUTE: i64 = 60;
    const HOUR: i64 = 60 * MINUTE;
    const TWO_DAYS: i64 = 48 * HOUR;
    match ms / 1000 {
        seconds @ ..MINUTE => format!("{seconds} s"),
        seconds @ ..HOUR => format!("{} min", seconds / MINUTE),
        seconds @ ..TWO_DAYS => format!("{} h", seconds / HOUR),
        seconds => format!("{} days", seconds / (24 * HOUR)),
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::describe_quorum::ReplicaState;

    use super::super::Level;
    use super::*;

    #[test]
    fn fenced_broker_is_reported_with_last_seen_time() {
        let replica =
            |replica_id, last_fetch_timestamp| ReplicaState { replica_id, last_fetch_timestamp, ..Default::default() };
        let quorum = PartitionData {
            leader_id: 1,
            current_voters: vec![replica(1, 100_000), replica(2, 99_900), replica(3, 10_000), replica(4, -1)],
            ..Default::default()
        };
        let since_contact_ms = time_since_contact(&quorum);
        assert_eq!(since_contact_ms, BTreeMap::from([(1, 0), (2, 100), (3, 90_000)]));
        let broker = |broker_id| DescribeClusterBroker { broker_id, is_fenced: broker_id == 3, ..Default::default() };
        let found = members(&[1, 2, 3].map(broker), Some(1), &since_contact_ms, false);
        assert_eq!(found[0].what, "broker 1 is the controller; 2 brokers are active");
        assert_eq!(found[1].what, "broker 3 is fenced, last seen 1 min ago");
        assert_eq!(members(&[1].map(broker), None, &since_contact_ms, false)[0].level, Level::Fail);
    }

    #[test]
    fn durations_use_a_single_unit() {
        let shown = [900, 59_999, 60_000, 3_599_999, 90_000_000, 259_200_000].map(duration);
        assert_eq!(shown, ["0 s", "59 s", "1 min", "59 min", "25 h", "3 days"]);
    }
}
