//! Replication throttling. Each broker has one rate limit as leader and one as follower.
//!
//! Kafka's limits (KIP-73) apply to the replicas that topic configs list, as set by a reassignment's `--throttle`. Any
//! other replica that a reassignment adds is limited by `ottla.reassignment.bytes.per.second`, which needs no cleanup.
//!
//! In-sync replicas are never delayed, because producers wait for them.

use std::time::Duration;

use access::quota::ReplicationQuota;
use cluster::Cluster;
use partition::PartitionKey;

/// This broker's role in the throttled replication: leader or follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationSide {
    Leader,
    Follower,
}

/// The throttle that applies to one replica.
pub struct ReplicaThrottle<'a> {
    quota: &'a ReplicationQuota,
    limit: u64,
    is_in_sync: bool,
    now_ms: u64,
}

impl ReplicaThrottle<'_> {
    /// Returns this broker's throttle for replicating `partition` to the broker `follower`, or `None` if that
    /// replication is not throttled. `side` says whether this broker is the leader or the follower.
    pub fn find<'a>(
        cluster: &'a Cluster,
        side: ReplicationSide,
        partition: PartitionKey,
        follower: i32,
    ) -> Option<ReplicaThrottle<'a>> {
        let (limits, quotas) = (cluster.config().replication_throttles, cluster.quotas());
        let (limit, quota, key) = match side {
            ReplicationSide::Leader => {
                (limits.leader, &quotas.replication_out, "leader.replication.throttled.replicas")
            }
            ReplicationSide::Follower => {
                (limits.follower, &quotas.replication_in, "follower.replication.throttled.replicas")
            }
        };
        let ((topic_id, index), image) = (partition, cluster.image());
        let topic = image.topic_by_id(topic_id)?;
        let state = topic.partition(index)?;
        let is_listed = || {
            let replicas = image.topic_configs(&topic.name).and_then(|configs| configs.get(key));
            replicas.is_some_and(|replicas| contains_replica(replicas, index, cluster.node_id()))
        };
        let reassignment_limit = limits.reassignment.filter(|_| state.adding.contains(&follower));
        let limit = limit.filter(|_| is_listed()).or(reassignment_limit)?;
        let now_ms = cluster.partitions().clock().monotonic_ms();
        Some(ReplicaThrottle { quota, limit, is_in_sync: state.isr.contains(&follower), now_ms })
    }

    /// Counts replicated bytes against the throttle's rate limit.
    pub fn record(&self, bytes: usize) {
        self.quota.record(bytes, self.limit, self.now_ms);
    }

    /// How long replication must pause, if at all.
    pub fn delay(&self) -> Option<Duration> {
        if self.is_in_sync { None } else { self.quota.delay(self.limit, self.now_ms) }
    }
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
