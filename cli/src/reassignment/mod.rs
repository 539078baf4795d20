//! Moves replicas between brokers: `ottla cluster balance`, and changes of a topic's replication factor.
//!
//! The `replica-planner` crate chooses the moves, and they are all submitted to the controller at once. They are then in
//! the metadata log, so they continue if this command is interrupted or the controller fails over. The brokers throttle
//! them, so there is no throttle to clean up afterwards.

pub(crate) mod balance;
mod progress;
pub(crate) mod replication_factor;
mod report;
mod snapshot;

use std::collections::BTreeMap;

use client::health::size;
use client::{Cluster, TopicPartition};
use replica_planner::{Move, Partition, PlanError};

use self::snapshot::Snapshot;
use crate::admin::reassignments;
use crate::error::{Failure, Outcome};
pub(crate) use progress::WaitArgs;

/// The planned replicas of the partitions that move.
type Targets = BTreeMap<TopicPartition, Vec<i32>>;

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Failure {
        Failure::Input(error.to_string())
    }
}

fn topic_partition(partition: &Partition) -> TopicPartition {
    TopicPartition::new(partition.topic.clone(), partition.index)
}

/// Fails if a running broker did not report its replicas' sizes and its free space, because a plan depends on both.
fn require_sizes(snapshot: &Snapshot) -> Outcome {
    match snapshot.unreachable.first() {
        None => Ok(()),
        Some(id) => Err(Failure::Input(format!(
            "broker {id} is not fenced but is unreachable from this machine, so its disk usage is unknown; run `ottla \
             doctor`, and try again"
        ))),
    }
}

/// Fails if a broker lacks the disk space for its new replicas. Space that the moves will free is not counted, because
/// all moves run at the same time.
fn check_disk_space(snapshot: &Snapshot, moves: &[Move<'_>]) -> Outcome {
    let mut incoming_bytes: BTreeMap<i32, u64> = BTreeMap::new();
    for planned in moves {
        planned.added_replicas().for_each(|id| *incoming_bytes.entry(id).or_default() += planned.partition.size_bytes);
    }
    for (id, needed_bytes) in incoming_bytes {
        if let Some(free_bytes) = snapshot.free_bytes.get(&id).filter(|free_bytes| **free_bytes < needed_bytes) {
            return Err(Failure::Input(format!(
                "broker {id} would receive {} but has only {} free; enlarge its volume, or delete records first",
                size(needed_bytes),
                size(*free_bytes)
            )));
        }
    }
    Ok(())
}

/// Submits the moves to the controller.
async fn start(cluster: &Cluster, moves: &[Move<'_>]) -> Result<Targets, Failure> {
    let targets: Targets =
        moves.iter().map(|planned| (topic_partition(planned.partition), planned.replicas.clone())).collect();
    let requests = targets.iter().map(|(partition, replicas)| (partition.clone(), Some(replicas.clone()))).collect();
    submit(cluster, &requests).await.map(|()| targets)
}

/// Starts reassignments, or cancels those whose replicas are `None`. Fails if the controller rejects any of them.
async fn submit(cluster: &Cluster, requests: &BTreeMap<TopicPartition, Option<Vec<i32>>>) -> Outcome {
    if requests.is_empty() {
        return Ok(());
    }
    let results = reassignments::alter(&*cluster.any().await?, requests, true).await?;
    let errors: Vec<_> = results.into_values().filter_map(Result::err).collect();
    match errors.first() {
        None => Ok(()),
        Some(first) => Err(Failure::Input(format!(
            "{} of {} partitions were rejected, and any others were accepted. The first error: {first}",
            errors.len(),
            requests.len()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_must_fit_the_free_space_of_each_receiving_broker() {
        let partition = Partition {
            topic: "t".into(),
            index: 0,
            replicas: vec![1],
            leader: Some(1),
            isr: vec![1],
            is_reassigning: false,
            size_bytes: 600,
        };
        let moves = [(); 2].map(|()| Move { partition: &partition, replicas: vec![1, 2] });
        let check = |free_bytes| {
            check_disk_space(&Snapshot { free_bytes: [(1, 0), (2, free_bytes)].into(), ..Snapshot::default() }, &moves)
        };
        assert!(check(1200).is_ok());
        assert!(check(1000).unwrap_err().to_string().starts_with("broker 2 would receive 1.2 KiB but has only 1000"));
    }
}
