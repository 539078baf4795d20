//! Lets followers catch up before a planned leadership transfer. Producers do not resend records acknowledged with
//! acks=1, so the new leader must have them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::timeout;
use tracing::warn;

use crate::append::{AckCondition, LeaderAppend};
use crate::{Partition, Partitions};

/// How long followers may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);

/// Partitions whose leadership is being transferred. They accept only acks=all until this is dropped.
pub struct LeadershipTransfer(Vec<Arc<Partition>>);

impl LeadershipTransfer {
    /// Waits for the followers to catch up. Returns `None` on timeout, in which case leadership should not move.
    pub async fn start(partitions: Vec<Arc<Partition>>) -> Option<LeadershipTransfer> {
        partitions.iter().for_each(|partition| partition.is_transferring_leadership.store(true, Ordering::Release));
        let transfer = LeadershipTransfer(partitions);
        wait_for_followers(&transfer.0).await.then_some(transfer)
    }
}

impl Drop for LeadershipTransfer {
    fn drop(&mut self) {
        self.0.iter().for_each(|partition| partition.is_transferring_leadership.store(false, Ordering::Release));
    }
}

impl Partitions {
    /// Prepares all led partitions for a controlled shutdown. Returns when the followers have caught up, or on
    /// timeout.
    pub fn prepare_controlled_shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.shared.replication_queues.start_controlled_shutdown();
            let is_replicated_leader = |partition: &Arc<Partition>| partition.is_leader() && partition.is_replicated();
            let led: Vec<_> = self.all().into_iter().filter(is_replicated_leader).collect();
            if !wait_for_followers(&led).await {
                warn!(
                    "followers did not catch up before the leadership transfer; the latest records written with acks=1 \
                 may be lost"
                );
            }
        })
    }
}

impl Partition {
    /// Whether leadership is about to move to another broker. Meanwhile, the partition accepts only acks=all writes.
    pub(crate) fn is_in_leadership_transfer(&self) -> bool {
        self.is_transferring_leadership.load(Ordering::Acquire) || self.shared.replication_queues.is_shutting_down()
    }
}

/// Waits until the ISR of each partition has all current records. Returns false on timeout.
async fn wait_for_followers(led: &[Arc<Partition>]) -> bool {
    let commit_receiver = |partition: &Arc<Partition>| {
        let (leader_epoch, end_offset) = (partition.leader_epoch(), partition.log_end_offset());
        let log_end = LeaderAppend { leader_epoch, end_offset, new_bytes: 0, ends_transaction: false };
        partition.publish_append(&log_end, AckCondition::COMMITTED)
    };
    let waits: Vec<_> = led.iter().filter_map(commit_receiver).collect();
    let all = async {
        for wait in waits {
            // Ignore an error: it means that leadership has already moved, so there is nothing to wait for.
            let _ = wait.await;
        }
    };
    timeout(CATCH_UP_TIMEOUT, all).await.is_ok()
}

#[cfg(test)]
mod tests {
    use foundation::error::AppendRejection;
    use storage::AppendError;

    use super::*;
    use crate::replica::tests::{KAFKA_DURABILITY, TestCluster};
    use crate::{AppendJob, ResponseIndex, append_batches, fixture};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn leader_accepts_only_acks_all_during_a_transfer() {
        let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
        brokers.replicate_until_converged().await;
        let leader = brokers.partition(1);
        let append = async || {
            let job = AppendJob::new(Arc::clone(&leader), fixture::record(), ResponseIndex::default());
            append_batches(vec![job], false).await.remove(0).result.unwrap()
        };
        assert!(append().await.is_ok());
        let fetching = async {
            for id in [2, 3, 2, 3] {
                brokers.fetch(id).await;
            }
        };
        let (transfer, ()) = tokio::join!(LeadershipTransfer::start(vec![Arc::clone(&leader)]), fetching);
        assert!(transfer.is_some());
        assert_eq!(leader.high_watermark(), 1);
        assert!(matches!(append().await, Err(AppendRejection::Log(AppendError::NotLeader))));
        drop(transfer);
        assert!(append().await.is_ok(), "the broker is still the leader");
        assert!(LeadershipTransfer::start(vec![Arc::clone(&leader)]).await.is_none(), "no follower is fetching");
        assert!(append().await.is_ok());
    }
}
