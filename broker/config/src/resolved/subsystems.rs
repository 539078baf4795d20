//! The groups of settings that `BrokerConfig` hands to individual subsystems.

use std::time::Duration;

/// Log cleaner (compaction) settings.
#[derive(Clone, Copy, Debug)]
pub struct CleanerConfig {
    pub enable: bool,
    /// The pause between checks for a log to compact.
    pub backoff: Duration,
    /// The memory for the key-to-offset map of the log being compacted.
    pub map_bytes: usize,
    /// The limit on combined read and write I/O; at least 1.
    pub bytes_per_second: f64,
}

/// Settings for monitoring the disk's free space, latency and data integrity.
#[derive(Clone, Copy, Debug)]
pub struct DiskConfig {
    /// `ottla.log.reserve.bytes`; `None` derives it from the size of the volume.
    pub reserve_bytes: Option<u64>,
    /// `ottla.log.journal.bytes`; 0 disables the journal.
    pub journal_bytes: u64,
    /// `ottla.disk.stall.timeout.ms`.
    pub stall_timeout: Duration,
    /// `ottla.log.scrub.bytes.per.second`; 0 disables scrubbing.
    pub scrub_bytes_per_second: u64,
    /// `ottla.log.scrub.interval.ms`.
    pub scrub_interval: Duration,
}

/// Settings for automatic preferred leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderRebalanceConfig {
    /// The time between imbalance checks.
    pub interval: Duration,
    /// The imbalance tolerated per broker: of the partitions that have this broker as their preferred leader, the
    /// percentage that other brokers may lead.
    pub tolerated_percent: usize,
}

/// The settings with which `__transaction_state` or `__share_group_state` is created.
#[derive(Clone, Copy, Debug)]
pub struct StateTopicConfig {
    pub partitions: i32,
    pub replication_factor: i16,
    pub segment_bytes: i32,
    pub min_isr: i32,
}

/// The rate limits for replicas that are not in sync, in bytes per second. `None` means no limit.
#[derive(Clone, Copy, Debug)]
pub struct ReplicationThrottles {
    /// The outbound limit for the replicas that a topic's `leader.replication.throttled.replicas` lists.
    pub leader: Option<u64>,
    /// The inbound limit for the replicas that a topic's `follower.replication.throttled.replicas` lists.
    pub follower: Option<u64>,
    /// The limit in each direction for other replicas that a reassignment adds.
    pub reassignment: Option<u64>,
}
