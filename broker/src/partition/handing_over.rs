//! Lets followers catch up before a planned leadership transfer. Producers do not resend records acknowledged with
//! acks=1, so the new leader must have them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::timeout;
use tracing::warn;

use super::append::Written;
use super::{Partition, Partitions};

/// How long followers may take to catch up.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Partitions whose leadership is being transferred. They accept only acks=all until this is dropped.
pub(crate) struct HandingOver(Vec<Arc<Partition>>);

impl HandingOver {
    /// Waits for the followers to catch up. Returns `None` on timeout, in which case leadership should not move.
    pub(crate) async fn begin(partitions: Vec<Arc<Partition>>) -> Option<HandingOver> {
        partitions.iter().for_each(|partition| partition.is_moving.store(true, Ordering::Release));
        let handing_over = HandingOver(partitions);
        have_followers_all(&handing_over.0).await.then_some(handing_over)
    }
}

impl Drop for HandingOver {
    fn drop(&mut self) {
        self.0.iter().for_each(|partition| partition.is_moving.store(false, Ordering::Release));
    }
}

impl Partitions {
    /// Prepares all led partitions for a controlled shutdown. Returns when the followers have caught up, or on
    /// timeout.
    pub(crate) async fn hand_over(&self) {
        self.disk.replicas.leave();
        let is_shared = |partition: &Arc<Partition>| partition.is_led() && partition.is_replicated();
        let led: Vec<_> = self.all().into_iter().filter(is_shared).collect();
        if !have_followers_all(&led).await {
            warn!(
                "followers did not catch up before the leadership transfer; the latest records written with acks=1 \
                 may be lost"
            );
        }
    }
}

impl Partition {
    /// Whether a leadership transfer is in progress, so only acks=all is accepted.
    pub(super) fn is_handed_over(&self) -> bool {
        self.is_moving.load(Ordering::Acquire) || self.disk.replicas.is_leaving()
    }
}

/// Waits until the ISR of each partition has all current records. Returns false on timeout.
async fn have_followers_all(led: &[Arc<Partition>]) -> bool {
    let last = |partition: &Arc<Partition>| {
        let (leader_epoch, end_offset) = (partition.leader_epoch(), partition.log_end_offset());
        partition.announce(&Written { leader_epoch, end_offset, new_bytes: 0, ends_transaction: false }, true, false)
    };
    let waits: Vec<_> = led.iter().filter_map(last).collect();
    let all = async {
        for wait in waits {
            // An error means that leadership has already moved.
            let _ = wait.await;
        }
    };
    timeout(TIMEOUT, all).await.is_ok()
}

#[cfg(test)]
mod tests {
    use storage::AppendError;

    use super::super::replicated_tests::{Brokers, KAFKA};
    use super::super::{AppendJob, append_batches, rig};
    use super::*;
    use crate::error::AppendRefusal;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn who_moves_takes_nothing_that_others_may_lack() {
        let mut brokers = Brokers::start(&[KAFKA]);
        brokers.until_equal().await;
        let leader = brokers.partition(1);
        let append = async || {
            let job = AppendJob::new(Arc::clone(&leader), rig::record(), (0, 0));
            append_batches(vec![job], false).await.remove(0).result.unwrap()
        };
        assert!(append().await.is_ok());
        let fetching = async {
            for id in [2, 3, 2, 3] {
                brokers.fetch(id).await;
            }
        };
        let (handing_over, ()) = tokio::join!(HandingOver::begin(vec![Arc::clone(&leader)]), fetching);
        assert!(handing_over.is_some());
        assert_eq!(leader.high_watermark(), 1);
        assert!(matches!(append().await, Err(AppendRefusal::Log(AppendError::NotLeader))));
        drop(handing_over);
        assert!(append().await.is_ok(), "it has stayed");
        assert!(HandingOver::begin(vec![Arc::clone(&leader)]).await.is_none(), "nobody fetches");
        assert!(append().await.is_ok());
    }
}
