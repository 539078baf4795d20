//! Sends leaders' ISR proposals to the controller, batched across partitions, one command at a time.

use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::{AlterPartition, BrokerIncarnation, Command, PartitionId};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::debug;

use crate::clock::sleep_until_some;
use crate::cluster::Cluster;
use crate::instruments::FAILED_ISR_UPDATES;
use crate::partition::{IsrProposal, Partition};

/// The backoff before retrying a proposal that timed out or was rejected.
const RETRY_BACKOFF: Duration = Duration::from_millis(60);

/// Partitions per command, to stay within the command size limit.
const PARTITIONS_PER_COMMAND: usize = 1_000;

/// Sends ISR proposals to the controller until `stop` changes. Sleeps while all replicas are in sync.
pub(super) async fn run_isr_updates(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let queues = cluster.partitions().replication_queues();
    let mut next_lag_check = None;
    let (mut failed, mut next_retry): (Vec<Arc<Partition>>, _) = (Vec::new(), None);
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
            () = sleep_until_some(next_retry) => {
                next_retry = None;
                std::mem::take(&mut failed).iter().for_each(Partition::check_lagging_replicas);
            }
            _ = stop.changed() => return,
        }
        let mut proposals = queues.take_isr_proposals();
        while !proposals.is_empty() {
            let remaining = proposals.split_off(proposals.len().min(PARTITIONS_PER_COMMAND));
            failed.extend(propose(&cluster, std::mem::replace(&mut proposals, remaining)).await);
        }
        if !failed.is_empty() {
            next_retry.get_or_insert_with(|| Instant::now() + RETRY_BACKOFF);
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
