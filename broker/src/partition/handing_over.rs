//! Before another broker leads a partition on purpose, it is given all that this one has told producers to be written: with
//! acks=1 nobody would write it again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::timeout;
use tracing::warn;

use super::append::Written;
use super::{Partition, Partitions};

/// How long others may take to fetch what they lack.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Partitions that others are about to lead. They take records like any other again when this is dropped.
pub(crate) struct HandingOver(Vec<Arc<Partition>>);

impl HandingOver {
    /// Answers when others have what these have. `None` when that takes too long: then they are to stay.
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
    /// This broker is about to stop, and others will lead all that it leads. Returns when they have everything, or after a
    /// while.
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
    /// Whether records are taken only from those who wait until others have them.
    pub(super) fn is_handed_over(&self) -> bool {
        self.is_moving.load(Ordering::Acquire) || self.disk.replicas.is_leaving()
    }
}

/// Waits until those in sync have all that these leaders have now. False when it takes too long.
async fn have_followers_all(led: &[Arc<Partition>]) -> bool {
    let last = |partition: &Arc<Partition>| {
        let (leader_epoch, end_offset) = (partition.leader_epoch(), partition.log_end_offset());
        partition.announce(&Written { leader_epoch, end_offset, new_bytes: 0, ends_transaction: false }, true, false)
    };
    let waits: Vec<_> = led.iter().filter_map(last).collect();
    let all = async {
        for wait in waits {
            // Where another leads already there is nothing to hand over.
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
