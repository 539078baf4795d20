//! Replication throttling, as set by a reassignment's `--throttle` (KIP-73). Topic configs list the throttled
//! replicas, and each broker has one rate limit as leader and one as follower.
//!
//! In-sync replicas are never delayed, because producers wait for them.

use std::time::Duration;

use protocol::Uuid;
use state::cluster::Image;

use crate::cluster::Cluster;
use crate::partition::PartitionKey;
use crate::quota::ReplicationQuota;

/// This broker's role in the throttled replication: leader or follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicationSide {
    Leader,
    Follower,
}

/// The throttle that applies to one replica.
pub(crate) struct ReplicaThrottle<'a> {
    quota: &'a ReplicationQuota,
    limit: u64,
    is_in_sync: bool,
    now_ms: u64,
}

impl ReplicaThrottle<'_> {
    /// Returns this broker's throttle for replicating `partition` to the broker `follower`, or `None` if that
    /// replication is not throttled. `side` says whether this broker is the leader or the follower.
    pub(crate) fn find<'a>(
        cluster: &'a Cluster,
        side: ReplicationSide,
        partition: PartitionKey,
        follower: i32,
    ) -> Option<ReplicaThrottle<'a>> {
        let (config, quotas) = (cluster.config(), cluster.quotas());
        let (limit, quota, key) = match side {
            ReplicationSide::Leader => {
                (config.leader_throttle, &quotas.replication_out, "leader.replication.throttled.replicas")
            }
            ReplicationSide::Follower => {
                (config.follower_throttle, &quotas.replication_in, "follower.replication.throttled.replicas")
            }
        };
        let (limit, image) = (limit?, cluster.image());
        let replicas = throttled_replicas(&image, key, partition.0)?;
        contains_replica(&replicas, partition.1, cluster.node_id()).then(|| ReplicaThrottle {
            quota,
            limit,
            is_in_sync: is_in_sync(&image, partition, follower),
            now_ms: cluster.partitions().clock().monotonic_ms(),
        })
    }

    /// Counts replicated bytes against the throttle's rate limit.
    pub(crate) fn record(&self, bytes: usize) {
        self.quota.record(bytes, self.now_ms);
    }

    /// How long replication must pause, if at all.
    pub(crate) fn delay(&self) -> Option<Duration> {
        if self.is_in_sync { None } else { self.quota.delay(self.limit, self.now_ms) }
    }
}

fn throttled_replicas(image: &Image, key: &str, topic_id: Uuid) -> Option<String> {
    image.topic_configs(&image.topic_by_id(topic_id)?.name)?.get(key).cloned()
}

fn is_in_sync(image: &Image, key: PartitionKey, replica: i32) -> bool {
    let (topic_id, index) = key;
    let partition = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
    partition.is_some_and(|partition| partition.isr.contains(&replica))
}

/// Whether a list such as `0:1,0:2,1:1` includes this partition and broker. `*` matches all.
fn contains_replica(replicas: &str, partition: i32, broker: i32) -> bool {
    let is_match = |replica: &str| {
        replica == "*"
            || replica
                .split_once(':')
                .is_some_and(|(index, id)| index.parse() == Ok(partition) && id.parse() == Ok(broker))
    };
    replicas.split(',').map(str::trim).any(is_match)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttled_replicas_match_by_list_or_wildcard() {
        for (replicas, expected) in
            [("0:1,1:2", true), ("*", true), ("0:1, 1:2", true), ("", false), ("1:1,2:2", false), ("11:2", false)]
        {
            assert_eq!(contains_replica(replicas, 1, 2), expected, "{replicas}");
        }
    }
}
