//! The groups of settings that `BrokerConfig` hands to individual subsystems.

use std::time::Duration;

/// Log cleaner (compaction) settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CleanerConfig {
    pub(crate) enable: bool,
    /// The pause between checks for a log to compact.
    pub(crate) backoff: Duration,
    /// The memory for the key-to-offset map of the log being compacted.
    pub(crate) map_bytes: usize,
    /// The limit on combined read and write I/O; at least 1.
    pub(crate) bytes_per_second: f64,
}

/// Settings for monitoring the disk's free space, latency and data integrity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskConfig {
    /// `ottla.log.reserve.bytes`; `None` derives it from the size of the volume.
    pub(crate) reserve_bytes: Option<u64>,
    /// `ottla.log.journal.bytes`; 0 disables the journal.
    pub(crate) journal_bytes: u64,
    /// `ottla.disk.stall.timeout.ms`.
    pub(crate) stall_timeout: Duration,
    /// `ottla.log.scrub.bytes.per.second`; 0 disables scrubbing.
    pub(crate) scrub_bytes_per_second: u64,
    /// `ottla.log.scrub.interval.ms`.
    pub(crate) scrub_interval: Duration,
}

/// Settings for automatic preferred leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderRebalanceConfig {
    /// The time between imbalance checks.
    pub(crate) interval: Duration,
    /// The imbalance tolerated per broker: of the partitions that have this broker as their preferred leader, the
    /// percentage that other brokers may lead.
    pub(crate) tolerated_percent: usize,
}

/// The settings with which `__transaction_state` or `__share_group_state` is created.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StateTopicConfig {
    pub(crate) partitions: i32,
    pub(crate) replication_factor: i16,
    pub(crate) segment_bytes: i32,
    pub(crate) min_isr: i32,
}

/// The rate limits for replicas that are not in sync, in bytes per second. `None` means no limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicationThrottles {
    /// The outbound limit for the replicas that a topic's `leader.replication.throttled.replicas` lists.
    pub(crate) leader: Option<u64>,
    /// The inbound limit for the replicas that a topic's `follower.replication.throttled.replicas` lists.
    pub(crate) follower: Option<u64>,
    /// The limit in each direction for other replicas that a reassignment adds.
    pub(crate) reassignment: Option<u64>,
}
