//! Sends leaders' ISR proposals to the controller, batched across partitions, one command at a time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use foundation::clock::sleep_until_some;
use foundation::instruments::FAILED_ISR_UPDATES;
use partition::{IsrProposal, Partition};
use protocol::ErrorCode;
use state::cluster::{AlterPartition, BrokerIncarnation, Command, PartitionId};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::debug;

/// The backoff before retrying a proposal that timed out or was rejected.
const RETRY_BACKOFF: Duration = Duration::from_millis(60);

/// Partitions per command, to stay within the command size limit.
const PARTITIONS_PER_COMMAND: usize = 1_000;

/// The partitions whose proposals have failed, each with its own deadline. A partition ignores a retry that comes before its
/// backoff has ended, and an idle one gets no other.
struct RetryQueue<T>(VecDeque<(Instant, T)>);

impl<T> RetryQueue<T> {
    fn add(&mut self, now: Instant, failed: Vec<T>) {
        self.0.extend(failed.into_iter().map(|partition| (now + RETRY_BACKOFF, partition)));
    }

    fn next_due(&self) -> Option<Instant> {
        self.0.front().map(|(due, _)| *due)
    }

    fn take_due(&mut self, now: Instant) -> Vec<T> {
        let count = self.0.partition_point(|(due, _)| *due <= now);
        self.0.drain(..count).map(|(_, partition)| partition).collect()
    }
}

/// Sends ISR proposals to the controller until `stop` changes. Sleeps while all replicas are in sync.
pub(super) async fn run_isr_updates(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let queues = cluster.partitions().replication_queues();
    let mut next_lag_check = None;
    let mut retries = RetryQueue(VecDeque::new());
    loop {
        if next_lag_check.is_none() && queues.has_lag_checks() {
            next_lag_check = Some(Instant::now() + Duration::from_millis(queues.lag_max_ms() / 2));
        }
        tokio::select! {
            () = queues.isr_work_added() => {}
            () = sleep_until_some(next_lag_check) => {
                next_lag_check = None;
                queues.check_lagging_replicas();
            }
            () = sleep_until_some(retries.next_due()) => {
                retries.take_due(Instant::now()).iter().for_each(Partition::check_lagging_replicas);
            }
            _ = stop.changed() => return,
        }
        let mut proposals = queues.take_isr_proposals();
        while !proposals.is_empty() {
            let remaining = proposals.split_off(proposals.len().min(PARTITIONS_PER_COMMAND));
            let failed = propose(&cluster, std::mem::replace(&mut proposals, remaining)).await;
            retries.add(Instant::now(), failed);
        }
    }
}

/// Submits the proposals and returns the partitions whose proposal failed.
async fn propose(cluster: &Arc<Cluster>, proposals: Vec<IsrProposal>) -> Vec<Arc<Partition>> {
    let alterations = proposals.iter().map(|(partition, change)| {
        let (topic_id, index) = partition.key();
        AlterPartition { partition: PartitionId { topic_id, partition: index }, change: change.clone() }
    });
    let leader = BrokerIncarnation { broker_id: cluster.node_id(), broker_epoch: cluster.partitions().broker_epoch() };
    let command = Command::AlterPartitions { leader, partitions: alterations.collect() };
    let outcomes = match cluster.propose(command).await {
        Ok(applied) => applied.into_items().into_iter().map(|outcome| outcome.map_err(|error| error.error)).collect(),
        // The outcome is unknown: the command may still be applied.
        Err(_) => vec![Err(ErrorCode::REQUEST_TIMED_OUT); proposals.len()],
    };
    let outcomes = outcomes.into_iter().chain(std::iter::repeat(Err(ErrorCode::REQUEST_TIMED_OUT)));
    let mut failed = Vec::new();
    for ((partition, change), outcome) in proposals.into_iter().zip(outcomes) {
        partition.on_isr_response(&change, outcome);
        if let Err(error) = outcome {
            FAILED_ISR_UPDATES.add(1);
            let isr = || change.isr.iter().map(|member| member.broker_id).collect::<Vec<_>>();
            debug!(%partition, %error, isr = ?isr(), "ISR update failed");
            failed.push(partition);
        }
    }
    failed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_failure_is_not_retried_with_an_earlier_one() {
        let (mut retries, start) = (RetryQueue(VecDeque::new()), Instant::now());
        let later = start + RETRY_BACKOFF / 2;
        retries.add(start, vec!["first"]);
        retries.add(later, vec!["second"]);
        assert_eq!(retries.take_due(start + RETRY_BACKOFF), ["first"]);
        assert_eq!(retries.next_due(), Some(later + RETRY_BACKOFF));
        assert_eq!(retries.take_due(later + RETRY_BACKOFF), ["second"]);
    }
}
