//! Fetch from follower (KIP-392).

use std::sync::Arc;

use foundation::mutex::lock;
use protocol::ErrorCode;
use state::cluster::NO_LEADER;

use super::role::Role;
use crate::{Partition, Partitions, TopicKey};

impl Partitions {
    /// Returns the partition if this broker is its leader or an in-sync follower. Out-of-sync followers serve no
    /// consumers, because they may lag indefinitely.
    ///
    /// # Errors
    /// As [`Partitions::leader_by_name`] and [`Partitions::leader_by_id`].
    pub fn in_sync_replica(&self, topic: &TopicKey, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = match topic {
            TopicKey::Name(name) => image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?,
            TopicKey::Id(id) => image.topic_by_id(*id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?,
        };
        let partition = self.replica(topic, index)?;
        let is_in_sync_follower = || {
            let state = topic.partition(index).filter(|_| !image.is_restoring(topic.id, self.node_id));
            state.is_some_and(|state| state.leader != NO_LEADER && state.isr.contains(&self.node_id))
        };
        if partition.is_leader() || is_in_sync_follower() {
            Ok(partition)
        } else {
            Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        }
    }
}

impl Partition {
    /// On the leader, returns the in-sync followers that can serve `offset`, with their log end offsets.
    pub fn followers_with_offset(&self, offset: i64) -> Vec<(i32, i64)> {
        match &*lock(&self.role) {
            Role::Leader(leader_state) => leader_state.followers_with_offset(offset),
            _ => Vec::new(),
        }
    }

    /// On a follower, whether consumers are waiting for local records that are still above its high watermark.
    pub fn has_waiting_consumers(&self) -> bool {
        self.high_watermark() < self.log_end_offset() && self.fetch_waiters.has_waiters()
    }
}

#[cfg(test)]
mod tests {
    use state::cluster::Command;
    use tokio::time::timeout;

    use super::*;
    use crate::FetchWaiter;
    use crate::fixture::DEADLINE;
    use crate::replica::tests::{KAFKA_DURABILITY, TOPIC, TestCluster};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn in_sync_followers_serve_committed_records() {
        let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
        brokers.replicate_until_converged().await;
        let in_sync_replica =
            |brokers: &TestCluster, id| brokers.nodes[&id].partitions.in_sync_replica(&TopicKey::Name(TOPIC.into()), 0);
        let (leader, follower) = (brokers.partition(1), in_sync_replica(&brokers, 2).unwrap());
        let consumer = FetchWaiter::new(1);
        follower.fetch_waiters().register(&consumer);
        let _committed = brokers.append(1, "a").await.unwrap();
        brokers.fetch(2).await;
        assert!(
            follower.has_waiting_consumers() && leader.followers_with_offset(1).is_empty(),
            "no follower has confirmed the record"
        );
        for id in [3, 3, 2] {
            brokers.fetch(id).await;
        }
        timeout(DEADLINE, consumer.wait()).await.unwrap();
        assert_eq!((follower.high_watermark(), follower.has_waiting_consumers()), (1, false));
        assert_eq!(leader.followers_with_offset(1), [(2, 1), (3, 1)]);

        let fenced = brokers.nodes[&3].incarnation;
        brokers.apply(&Command::FenceBroker(fenced));
        assert_eq!(leader.followers_with_offset(1), [(2, 1)]);
        assert_eq!(in_sync_replica(&brokers, 3).err(), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        assert!(in_sync_replica(&brokers, 2).is_ok() && in_sync_replica(&brokers, 1).is_ok());
    }
}
