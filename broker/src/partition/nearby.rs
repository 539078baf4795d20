//! Fetch from follower (KIP-392).

use std::sync::Arc;

use protocol::ErrorCode;
use state::cluster::NO_LEADER;

use super::role::Role;
use super::{Partition, Partitions, TopicKey};
use crate::mutex::lock;

impl Partitions {
    /// Returns the partition if this broker is its leader or an in-sync follower. Other followers may lag
    /// indefinitely.
    ///
    /// # Errors
    /// As [`Partitions::leader_by_name`] and [`Partitions::leader_by_id`].
    pub(crate) fn in_sync(&self, topic: &TopicKey, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        let image = self.image.load();
        let topic = match topic {
            TopicKey::Name(name) => image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?,
            TopicKey::Id(id) => image.topic_by_id(*id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?,
        };
        let partition = self.replica(topic, index)?;
        let follows = || {
            let state = topic.partition(index);
            state.is_some_and(|state| state.leader != NO_LEADER && state.isr.contains(&self.node_id))
        };
        if partition.is_led() || follows() { Ok(partition) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }
}

impl Partition {
    /// On the leader, returns the in-sync followers that can serve `offset`, with their log end offsets.
    pub(crate) fn holders(&self, offset: i64) -> Vec<(i32, i64)> {
        match &*lock(&self.role) {
            Role::Leader(office) => office.holders(offset),
            _ => Vec::new(),
        }
    }

    /// On a follower, whether consumers are waiting for local records that are still above its high watermark.
    pub(crate) fn is_awaited(&self) -> bool {
        self.high_watermark() < self.log_end_offset() && self.fetch_waiters.any()
    }
}

#[cfg(test)]
mod tests {
    use state::cluster::Command;
    use tokio::time::timeout;

    use super::super::FetchWaiter;
    use super::super::replicated_tests::{Brokers, KAFKA, TOPIC};
    use super::super::rig::DEADLINE;
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn followers_in_sync_show_what_is_committed() {
        let mut brokers = Brokers::start(&[KAFKA]);
        brokers.until_equal().await;
        let in_sync = |brokers: &Brokers, id| brokers.nodes[&id].partitions.in_sync(&TopicKey::Name(TOPIC.into()), 0);
        let (leader, near) = (brokers.partition(1), in_sync(&brokers, 2).unwrap());
        let consumer = FetchWaiter::new(1);
        near.fetch_waiters().register(&consumer);
        let _committed = brokers.append(1, "a").await.unwrap();
        brokers.fetch(2).await;
        assert!(near.is_awaited() && leader.holders(1).is_empty(), "nobody has said that it has the record");
        for id in [3, 3, 2] {
            brokers.fetch(id).await;
        }
        timeout(DEADLINE, consumer.wait()).await.unwrap();
        assert_eq!((near.high_watermark(), near.is_awaited()), (1, false));
        assert_eq!(leader.holders(1), [(2, 1), (3, 1)]);

        let gone = brokers.nodes[&3].run;
        brokers.apply(&Command::FenceBroker(gone));
        assert_eq!(leader.holders(1), [(2, 1)]);
        assert_eq!(in_sync(&brokers, 3).err(), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        assert!(in_sync(&brokers, 2).is_ok() && in_sync(&brokers, 1).is_ok());
    }
}
