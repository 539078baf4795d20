//! What a broker serves after its lease, the time-limited right to act as a partition leader, has expired. That happens
//! when there is no controller quorum, or the broker cannot reach it.
//!
//! Another broker may lead by then, so no write is acknowledged. Records below the high watermark are committed
//! whichever broker leads, so consumers can still read them here.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::{ErrorCode, Uuid};
use state::cluster::Topic;

use crate::{Partition, Partitions};

/// After the leadership lease has expired, consumers at the end of a partition alternately get NOT_LEADER_OR_FOLLOWER
/// and empty responses, each for this long.
const REDIRECT_PERIOD_MS: u64 = 2_000;
/// The longest fetch wait after the leadership lease has expired. It is below `REDIRECT_PERIOD_MS`, so that a long poll
/// cannot skip the periods in which NOT_LEADER_OR_FOLLOWER is returned.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(1);

impl Partitions {
    /// Ends this broker's leadership lease immediately. The lease is its time-limited right to act as a partition
    /// leader.
    pub fn revoke_lease(&self) {
        self.lease_until_ms.fetch_min(self.clock().monotonic_ms(), Ordering::AcqRel);
    }

    /// Records whether this broker may have lost a leadership that its metadata image still shows, although its lease
    /// is valid. While that is so, replicated partitions accept only acks=all, which a deposed leader cannot complete
    /// on its own.
    pub fn set_image_stale(&self, is_stale: bool) {
        self.shared.is_image_stale.store(is_stale, Ordering::Release);
    }

    /// Whether this broker's metadata image may still show it as leader of a partition that it has lost. See
    /// [`Partitions::set_image_stale`].
    pub fn is_image_stale(&self) -> bool {
        self.shared.is_image_stale.load(Ordering::Acquire)
    }

    /// Whether a completed write may be acknowledged: this broker must still be the leader and hold its leadership
    /// lease. A partition with a single replica is exempt, because it cannot have another leader.
    pub fn may_acknowledge(&self, partition: &Partition) -> bool {
        !partition.is_replicated() || (partition.is_leader() && self.has_lease())
    }

    /// Returns the partition for a read if the metadata image names this broker as its leader, even if the leadership
    /// lease has expired.
    ///
    /// # Errors
    /// As [`Partitions::leader_by_name`].
    pub fn leader_for_read_by_name(&self, name: &str, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        self.leader_for_read(self.image.load().topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?, index)
    }

    /// Like `leader_for_read_by_name`, by topic id.
    ///
    /// # Errors
    /// As [`Partitions::leader_by_id`].
    pub fn leader_for_read_by_id(&self, id: Uuid, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        self.leader_for_read(self.image.load().topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?, index)
    }

    fn leader_for_read(&self, topic: &Arc<Topic>, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let partition = self.replica(topic, index)?;
        if partition.is_leader() { Ok(partition) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }

    /// Checks whether a broker whose leadership lease has expired may serve a fetch at `offset`. The partition is
    /// readable up to `end`.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER`, which makes the consumer refresh its metadata.
    pub fn check_fetch_without_lease(&self, offset: i64, end: i64) -> Result<(), ErrorCode> {
        if should_serve(offset, end, self.lease_expired_ms()) { Ok(()) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }

    /// Caps a consumer fetch's requested `wait` while the broker has no lease.
    pub fn limit_fetch_wait(&self, wait: Duration) -> Duration {
        if self.has_lease() { wait } else { wait.min(FETCH_WAIT_MAX) }
    }
}

fn should_serve(offset: i64, end: i64, expired_ms: u64) -> bool {
    match offset.cmp(&end) {
        std::cmp::Ordering::Less => true,
        // The consumer is at the end, and this broker cannot tell whether a new leader exists. If so, the consumer
        // needs NOT_LEADER_OR_FOLLOWER to find that leader. If not, it needs an empty response to learn that it has
        // reached the end. Alternate between the two responses.
        std::cmp::Ordering::Equal => !(expired_ms / REDIRECT_PERIOD_MS).is_multiple_of(2),
        // The consumer has read from a newer leader. Return NOT_LEADER_OR_FOLLOWER, because OFFSET_OUT_OF_RANGE would
        // make the consumer reset its position.
        std::cmp::Ordering::Greater => false,
    }
}

#[cfg(test)]
mod tests {
    use foundation::error::AppendRejection;
    use storage::AppendError;

    use super::*;
    use crate::replica::tests::{KAFKA_DURABILITY, TOPIC, TestCluster};
    use crate::{AppendJob, ResponseIndex, append_batches, fixture};

    #[test]
    fn consumer_at_the_end_is_alternately_redirected_and_served() {
        let over_time = |offset| [0, 1, 2, 3].map(|period| should_serve(offset, 10, period * REDIRECT_PERIOD_MS));
        assert_eq!(over_time(9), [true; 4]);
        assert_eq!(over_time(10), [false, true, false, true]);
        assert_eq!(over_time(11), [false; 4]);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn leader_without_a_lease_serves_reads_but_acknowledges_no_writes() {
        let brokers = TestCluster::start(&[]);
        let (leader, follower) = (&brokers.nodes[&1].partitions, &brokers.nodes[&2].partitions);
        assert!(leader.may_acknowledge(&brokers.partition(1)));
        leader.revoke_lease();
        assert!(!leader.may_acknowledge(&brokers.partition(1)));
        assert!(leader.leader_for_read_by_name(TOPIC, 0).is_ok());
        assert_eq!(follower.leader_for_read_by_name(TOPIC, 0).err(), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn leader_with_stale_image_accepts_only_acks_all() {
        let brokers = TestCluster::start(&[KAFKA_DURABILITY]);
        let append = async |acks_all| {
            let job = AppendJob::new(brokers.partition(1), fixture::record(), ResponseIndex::default());
            append_batches(vec![job], acks_all).await.remove(0).result.unwrap()
        };
        brokers.nodes[&1].partitions.set_image_stale(true);
        assert!(matches!(append(false).await, Err(AppendRejection::Log(AppendError::NotLeader))));
        assert!(append(true).await.is_ok());
        brokers.nodes[&1].partitions.set_image_stale(false);
        assert!(append(false).await.is_ok());
    }
}
