//! The configuration of a consumer group member.

use std::time::Duration;

use crate::{Assignor, Isolation, StartOffset};

/// The rebalance protocol (group.protocol).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The group leader assigns the partitions.
    #[default]
    Classic,
    /// The coordinator assigns the partitions (KIP-848).
    Consumer,
}

/// The configuration of a group member. [`GroupConfig::new`] has the defaults of Kafka's consumer.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group id.
    pub group_id: String,
    /// The rebalance protocol. With the consumer protocol, the coordinator chooses the assignor and the intervals.
    pub protocol: GroupProtocol,
    /// The subscribed topics.
    pub topics: Vec<String>,
    /// The start position for partitions without a committed offset.
    pub start: StartOffset,
    /// Whether a missing or out-of-range offset is an error instead of a reset to `start` (auto.offset.reset=none).
    pub needs_position: bool,
    /// The isolation level.
    pub isolation: Isolation,
    /// The assignor for the classic protocol.
    pub assignor: Assignor,
    /// The coordinator removes a member that sends no heartbeat for this long.
    pub session_timeout: Duration,
    /// How long a rebalance waits for this member to rejoin.
    pub rebalance_timeout: Duration,
    /// The heartbeat interval; must be well below the session timeout.
    pub heartbeat_interval: Duration,
    /// How often the group leader checks for created, deleted or expanded topics.
    pub metadata_interval: Duration,
    /// How often [`next`](crate::GroupConsumer::next) commits the records returned so far; `None` disables auto-commit.
    pub commit_interval: Option<Duration>,
    /// The static membership id (KIP-345). A member that restarts within the session timeout gets its partitions back
    /// without a rebalance, and leaves the group only when that timeout expires.
    pub group_instance_id: Option<String>,
}

impl GroupConfig {
    /// Returns the defaults of Kafka's consumer: 45 s session timeout, 5 min rebalance timeout, 3 s heartbeat,
    /// metadata refresh every 5 min, auto-commit every 5 s, and start at the latest offset.
    pub fn new(group_id: &str, topics: &[&str]) -> GroupConfig {
        GroupConfig {
            group_id: group_id.into(),
            protocol: GroupProtocol::Classic,
            topics: topics.iter().map(|topic| topic.to_string()).collect(),
            start: StartOffset::Latest,
            needs_position: false,
            isolation: Isolation::ReadUncommitted,
            assignor: Assignor::Range,
            session_timeout: Duration::from_secs(45),
            rebalance_timeout: Duration::from_secs(300),
            heartbeat_interval: Duration::from_secs(3),
            metadata_interval: Duration::from_secs(300),
            commit_interval: Some(Duration::from_secs(5)),
            group_instance_id: None,
        }
    }
}
