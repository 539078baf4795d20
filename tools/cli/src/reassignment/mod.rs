//! Moves replicas between brokers: `ottla cluster balance` and `remove`, and changes of a topic's replication factor.
//!
//! The `replica-planner` crate chooses the moves, and they are all submitted to the controller at once. They are then in
//! the metadata log, so they continue if this command is interrupted or the controller fails over. The brokers throttle
//! them, so there is no throttle to clean up afterwards.

pub(crate) mod balance;
mod progress;
pub(crate) mod remove_nodes;
pub(crate) mod replication_factor;
mod report;
mod snapshot;

use std::collections::BTreeMap;

use client::{Cluster, TopicPartition};
use ordered::CollectOrdered;
pub(crate) use progress::WaitArgs;
use protocol::ErrorCode;
use replica_planner::{Move, Partition};
use toolkit::admin::reassignments;
use toolkit::error::{Failure, Outcome};

use self::snapshot::Snapshot;

/// The planned replicas of the partitions that move.
type Targets = BTreeMap<TopicPartition, Vec<i32>>;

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

/// Submits the moves to the controller.
async fn start(cluster: &Cluster, moves: &[Move<'_>]) -> Result<Targets, Failure> {
    let targets: Targets =
        moves.iter().map(|planned| (topic_partition(planned.partition), planned.replicas.clone())).collect_map();
    let requests =
        targets.iter().map(|(partition, replicas)| (partition.clone(), Some(replicas.clone()))).collect_map();
    submit(cluster, &requests).await.map(|_| targets)
}

/// Starts reassignments, or cancels those whose replicas are `None`. Returns how many took effect, and fails if
/// the controller rejects any.
async fn submit(cluster: &Cluster, requests: &BTreeMap<TopicPartition, Option<Vec<i32>>>) -> Result<usize, Failure> {
    if requests.is_empty() {
        return Ok(0);
    }
    let results = reassignments::alter(&*cluster.any().await?, requests, true).await?;
    let mut errors: Vec<_> = results.into_values().filter_map(Result::err).collect();
    let accepted = requests.len().saturating_sub(errors.len());
    // A reassignment may complete just before it is cancelled.
    errors.retain(|error| error.code() != Some(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS));
    match errors.first() {
        None => Ok(accepted),
        Some(first) => Err(Failure::Input(format!(
            "{} of {} partitions were rejected, and any others were accepted. The first error: {first}",
            errors.len(),
            requests.len()
        ))),
    }
}
