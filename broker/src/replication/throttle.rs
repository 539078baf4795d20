//! Replication throttling, as set by a reassignment's `--throttle` (KIP-73). Topic configs list the throttled
//! replicas, and each broker has one rate limit as leader and one as follower.
//!
//! In-sync replicas are never delayed, because producers wait for them.

use std::time::Duration;

use state::cluster::Image;

use crate::cluster::Cluster;
use crate::partition::PartitionKey;
use crate::quota::Copies;

/// This broker's side of the replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Leader,
    Follower,
}

/// The throttle that applies to one replica.
pub(crate) struct Throttled<'a> {
    copies: &'a Copies,
    limit: u64,
    is_in_sync: bool,
    now_ms: u64,
}

impl Throttled<'_> {
    /// Returns the throttle, if any, on this side of `follower`'s replication of a partition.
    pub(crate) fn find<'a>(
        cluster: &'a Cluster,
        end: End,
        partition: PartitionKey,
        follower: i32,
    ) -> Option<Throttled<'a>> {
        let (config, quotas) = (cluster.config(), cluster.quotas());
        let (limit, copies, key) = match end {
            End::Leader => (config.leader_throttle, &quotas.copied_out, "leader.replication.throttled.replicas"),
            End::Follower => (config.follower_throttle, &quotas.copied_in, "follower.replication.throttled.replicas"),
        };
        let (limit, image) = (limit?, cluster.image());
        let replicas = replicas_of(&image, key, partition)?;
        has(&replicas, partition.1, cluster.node_id()).then(|| Throttled {
            copies,
            limit,
            is_in_sync: is_in_sync(&image, partition, follower),
            now_ms: cluster.partitions().clock().monotonic_ms(),
        })
    }

    /// Records replicated bytes.
    pub(crate) fn copied(&self, bytes: usize) {
        self.copies.add(bytes, self.now_ms);
    }

    /// How long replication must pause, if at all.
    pub(crate) fn wait(&self) -> Option<Duration> {
        if self.is_in_sync { None } else { self.copies.wait(self.limit, self.now_ms) }
    }
}

fn replicas_of(image: &Image, key: &str, (topic, _): PartitionKey) -> Option<String> {
    image.topic_configs(&image.topic_by_id(topic)?.name)?.get(key).cloned()
}

fn is_in_sync(image: &Image, (topic, index): PartitionKey, replica: i32) -> bool {
    let partition = image.topic_by_id(topic).and_then(|topic| topic.partition(index));
    partition.is_some_and(|partition| partition.isr.contains(&replica))
}

/// Whether a list such as `0:1,0:2,1:1` includes this partition and broker. `*` matches all.
fn has(replicas: &str, partition: i32, broker: i32) -> bool {
    let is_it = |replica: &str| {
        replica == "*"
            || replica
                .split_once(':')
                .is_some_and(|(index, id)| index.parse() == Ok(partition) && id.parse() == Ok(broker))
    };
    replicas.split(',').map(str::trim).any(is_it)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_named_one_by_one_or_all_at_once() {
        for (replicas, expected) in
            [("0:1,1:2", true), ("*", true), ("0:1, 1:2", true), ("", false), ("1:1,2:2", false), ("11:2", false)]
        {
            assert_eq!(has(replicas, 1, 2), expected, "{replicas}");
        }
    }
}
