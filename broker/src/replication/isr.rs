//! Sends leaders' ISR proposals to the controller, batched across partitions, one command at a time.

use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::{AlterPartition, BrokerIncarnation, Command, PartitionId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use crate::cluster::Cluster;
use crate::instruments::FAILED_ISR_UPDATES;
use crate::partition::{Partition, Wish};

/// The backoff before retrying a proposal that timed out or was rejected.
const RETRY_PAUSE: Duration = Duration::from_millis(60);

/// Partitions per command, to stay within the command size limit.
const TOGETHER_MAX: usize = 1_000;

/// Runs until `stop` changes. Sleeps while all replicas are in sync.
pub(super) async fn keep_isrs(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let replicas = cluster.partitions().replicas();
    let mut next_look = None;
    let (mut unsettled, mut next_try): (Vec<Arc<Partition>>, _) = (Vec::new(), None);
    loop {
        if next_look.is_none() && replicas.is_anyone_ahead() {
            next_look = Some(Instant::now() + Duration::from_millis(replicas.lag_max_ms() / 2));
        }
        tokio::select! {
            () = replicas.wished() => {}
            () = until(next_look) => {
                next_look = None;
                replicas.look_for_laggards();
            }
            () = until(next_try) => {
                next_try = None;
                std::mem::take(&mut unsettled).iter().for_each(Partition::look_for_laggards);
            }
            _ = stop.changed() => return,
        }
        let mut wishes = replicas.take_wishes();
        while !wishes.is_empty() {
            let others = wishes.split_off(wishes.len().min(TOGETHER_MAX));
            unsettled.extend(ask(&cluster, std::mem::replace(&mut wishes, others)).await);
        }
        if !unsettled.is_empty() {
            next_try.get_or_insert_with(|| Instant::now() + RETRY_PAUSE);
        }
    }
}

async fn until(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

/// Submits the proposals and returns the partitions whose proposal failed.
async fn ask(cluster: &Arc<Cluster>, wishes: Vec<Wish>) -> Vec<Arc<Partition>> {
    let wanted = wishes.iter().map(|(partition, change)| {
        let (topic_id, index) = partition.key();
        AlterPartition { partition: PartitionId { topic_id, partition: index }, change: change.clone() }
    });
    let leader = BrokerIncarnation { broker_id: cluster.node_id(), broker_epoch: cluster.partitions().broker_epoch() };
    let command = Command::AlterPartitions { leader, partitions: wanted.collect() };
    let outcomes = match cluster.propose(command).await {
        Ok(applied) => {
            applied.into_items().into_iter().map(|outcome| outcome.map_err(|refusal| refusal.error)).collect()
        }
        // The outcome is unknown: the command may still be applied.
        Err(_) => vec![Err(ErrorCode::REQUEST_TIMED_OUT); wishes.len()],
    };
    let outcomes = outcomes.into_iter().chain(std::iter::repeat(Err(ErrorCode::REQUEST_TIMED_OUT)));
    let mut unsettled = Vec::new();
    for ((partition, change), outcome) in wishes.into_iter().zip(outcomes) {
        partition.isr_answered(&change, outcome);
        if let Err(error) = outcome {
            FAILED_ISR_UPDATES.add(1);
            let isr = || change.isr.iter().map(|member| member.broker_id).collect::<Vec<_>>();
            debug!(%partition, %error, isr = ?isr(), "ISR update failed");
            unsettled.push(partition);
        }
    }
    unsettled
}
