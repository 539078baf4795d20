//! `--throttle`: limits the bandwidth of reassignments so that other traffic is not starved.

use std::collections::{BTreeMap, BTreeSet};

use client::{Cluster, TopicPartition};
use ordered::CollectOrdered;
use protocol::messages::list_partition_reassignments::OngoingPartitionReassignment;
use toolkit::admin::configs::{self, ResourceType};
use toolkit::error::Outcome;
use toolkit::terminal_output::print_text;

use super::super::to_java_failure;
use super::plan::PartitionAssignment;
use super::{FOLLOWER_RATE_KEY, FOLLOWER_REPLICAS_KEY, LEADER_RATE_KEY, LEADER_REPLICAS_KEY, LOG_DIR_RATE_KEY};

/// The source and destination brokers of a partition reassignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ReplicaMove {
    sources: BTreeSet<i32>,
    destinations: BTreeSet<i32>,
}

type Moves = BTreeMap<TopicPartition, ReplicaMove>;

/// Sets the throttle on every running broker involved in the planned or ongoing reassignments.
pub(super) async fn set(
    cluster: &Cluster,
    bytes_per_second: i64,
    planned: &[PartitionAssignment],
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    ongoing: &BTreeMap<TopicPartition, OngoingPartitionReassignment>,
) -> Outcome {
    let moves = moves(planned, current, ongoing);
    for (topic, [leaders, followers]) in replicas(&moves) {
        let changes =
            vec![(LEADER_REPLICAS_KEY.into(), Some(leaders)), (FOLLOWER_REPLICAS_KEY.into(), Some(followers))];
        configs::alter(cluster, ResourceType::Topic, &topic, changes, false).await.map_err(to_java_failure)?;
    }
    let brokers: BTreeSet<i32> = moves
        .values()
        .flat_map(|replica_move| replica_move.sources.iter().chain(&replica_move.destinations))
        .copied()
        .filter(|broker| cluster.broker_ids().contains(broker))
        .collect_set();
    for broker in brokers {
        let changes = [LEADER_RATE_KEY, FOLLOWER_RATE_KEY].map(|key| (key.into(), Some(bytes_per_second.to_string())));
        let changed = configs::alter(cluster, ResourceType::Broker, &broker.to_string(), changes.into(), false).await;
        changed.map_err(to_java_failure)?;
    }
    print_text(&format!("The inter-broker throttle limit was set to {bytes_per_second} B/s\n"))
}

/// Sets the log directory throttle on the brokers for which the plan names a log directory.
pub(super) async fn set_for_log_dirs(
    cluster: &Cluster,
    bytes_per_second: i64,
    planned: &[PartitionAssignment],
) -> Outcome {
    let brokers: BTreeSet<i32> = planned.iter().flat_map(|planned| planned.log_dirs.keys()).copied().collect_set();
    for broker in brokers {
        let changes = vec![(LOG_DIR_RATE_KEY.into(), Some(bytes_per_second.to_string()))];
        configs::alter(cluster, ResourceType::Broker, &broker.to_string(), changes, false)
            .await
            .map_err(to_java_failure)?;
    }
    print_text(&format!("The replica-alter-dir throttle limit was set to {bytes_per_second} B/s\n"))
}

fn moves(
    planned: &[PartitionAssignment],
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    ongoing: &BTreeMap<TopicPartition, OngoingPartitionReassignment>,
) -> Moves {
    let in_progress = |(topic_partition, reassignment): (&TopicPartition, &OngoingPartitionReassignment)| {
        let destinations: BTreeSet<i32> = reassignment.adding_replicas.iter().copied().collect_set();
        let sources =
            reassignment.replicas.iter().copied().filter(|replica| !destinations.contains(replica)).collect_set();
        (topic_partition.clone(), ReplicaMove { sources, destinations })
    };
    let mut moves: Moves = ongoing.iter().map(in_progress).collect_map();
    for PartitionAssignment { topic_partition, replicas, .. } in planned {
        let known = moves.get(topic_partition).map(|known| known.sources.clone());
        let sources =
            known.unwrap_or_else(|| current.get(topic_partition).into_iter().flatten().copied().collect_set());
        let destinations = replicas.iter().copied().filter(|replica| !sources.contains(replica)).collect_set();
        moves.insert(topic_partition.clone(), ReplicaMove { sources, destinations });
    }
    moves
}

/// Returns each topic's throttled leader and follower replicas in config syntax. Every source replica is throttled as
/// a leader, because any of them may become the leader during the move.
fn replicas(moves: &Moves) -> BTreeMap<String, [String; 2]> {
    let mut topics: BTreeMap<String, [BTreeSet<String>; 2]> = BTreeMap::new();
    for (topic_partition, ReplicaMove { sources, destinations }) in moves {
        let [leaders, followers] = topics.entry(topic_partition.topic.to_string()).or_default();
        let entry = |broker: &i32| format!("{}:{broker}", topic_partition.partition);
        leaders.extend(sources.iter().map(entry));
        followers.extend(destinations.iter().map(entry));
    }
    let joined = |names: BTreeSet<String>| names.into_iter().collect::<Vec<_>>().join(",");
    topics.into_iter().map(|(topic, replica_sets)| (topic, replica_sets.map(joined))).collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_throttled_as_leaders_and_destinations_as_followers() {
        let topic_partition = |index| TopicPartition::new("t", index);
        let planned = [(0, vec![3, 1]), (1, vec![4])].map(|(index, replicas)| PartitionAssignment {
            topic_partition: topic_partition(index),
            replicas,
            log_dirs: BTreeMap::new(),
        });
        let current = BTreeMap::from([(topic_partition(0), vec![1, 2]), (topic_partition(1), vec![1, 3, 2])]);
        // The second partition is already moving from brokers 1 and 2 to broker 3.
        let in_progress =
            OngoingPartitionReassignment { replicas: vec![1, 3, 2], adding_replicas: vec![3], ..Default::default() };
        let moves = moves(&planned, &current, &BTreeMap::from([(topic_partition(1), in_progress)]));
        let expected = ["0:1,0:2,1:1,1:2".to_owned(), "0:3,1:4".to_owned()];
        assert_eq!(replicas(&moves), BTreeMap::from([("t".to_owned(), expected)]));
    }
}
