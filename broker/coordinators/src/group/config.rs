//! Group coordinator settings, and the limits that bound its memory.

use super::assignor::Assignor;

/// The settings of one group coordinator. Each field names its Kafka config key, if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`: a JoinGroup with a shorter session timeout is rejected.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`: a JoinGroup with a longer session timeout is rejected.
    pub max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members after the first one joins.
    pub initial_rebalance_delay_ms: i32,
    /// How long a new member's first JoinGroup may wait for its response. Kafka fixes this at five minutes.
    pub new_member_join_timeout_ms: i32,
    /// `group.max.size`: the maximum number of members in a classic group.
    pub max_size: usize,
    /// `group.consumer.session.timeout.ms`: the session timeout of consumer protocol members.
    pub consumer_session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`: the heartbeat interval of consumer protocol members.
    pub consumer_heartbeat_interval_ms: i32,
    /// `group.consumer.max.size`: the maximum number of members in a consumer protocol group.
    pub consumer_max_size: usize,
    /// `group.consumer.assignors`: the assignors that members may request. The first is the default.
    pub consumer_assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`: the allowed protocol migrations for non-empty groups.
    pub consumer_migration_policy: MigrationPolicy,
    /// `group.share.max.session.timeout.ms`: the session timeout of a loaded share group member until its first heartbeat.
    pub share_max_session_timeout_ms: i32,
    /// `group.streams.max.session.timeout.ms`: the same for a loaded streams group member.
    pub streams_max_session_timeout_ms: i32,
    /// `offset.metadata.max.bytes`: the maximum length of an offset's metadata, in UTF-16 code units.
    pub offset_metadata_max_bytes: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`: the interval between scans for expired offsets.
    pub offsets_retention_check_interval_ms: u64,
    /// Maximum number of groups in this coordinator. Exceeding it fails with `POLICY_VIOLATION`.
    pub max_groups: usize,
    /// Maximum number of pending members (given a member ID, but not joined yet) per group. Exceeding it fails with
    /// `GROUP_MAX_SIZE_REACHED`.
    pub max_pending_members: usize,
    /// Maximum number of partitions with a committed or pending offset per group. The same limit applies separately to
    /// the pending offsets of all the group's open transactions. Exceeding it fails with `POLICY_VIOLATION`.
    pub max_offsets_per_group: usize,
    /// Maximum number of members and pending members over all groups. Exceeding it fails with
    /// `GROUP_MAX_SIZE_REACHED`.
    pub max_members: usize,
    /// Maximum record size, from `max.message.bytes` of `__consumer_offsets`. A JoinGroup with more metadata is
    /// rejected, as is an assignment that makes the group's record larger.
    pub max_record_bytes: usize,
}

/// The allowed protocol migrations for a non-empty group (KIP-848). An empty group can always change its protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// Allows both `Upgrade` and `Downgrade`.
    #[default]
    Bidirectional,
    /// A classic group is upgraded when a consumer protocol member joins.
    Upgrade,
    /// A consumer protocol group is downgraded when its last consumer protocol member leaves.
    Downgrade,
    /// No migration, and classic members cannot join a consumer protocol group.
    Disabled,
}

impl MigrationPolicy {
    /// Parses a policy name, ignoring case.
    pub fn from_name(name: &str) -> Option<MigrationPolicy> {
        let all = [
            ("bidirectional", MigrationPolicy::Bidirectional),
            ("upgrade", MigrationPolicy::Upgrade),
            ("downgrade", MigrationPolicy::Downgrade),
            ("disabled", MigrationPolicy::Disabled),
        ];
        all.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, policy)| policy)
    }

    pub(crate) fn allows_upgrade(self) -> bool {
        matches!(self, MigrationPolicy::Bidirectional | MigrationPolicy::Upgrade)
    }

    pub(crate) fn allows_downgrade(self) -> bool {
        matches!(self, MigrationPolicy::Bidirectional | MigrationPolicy::Downgrade)
    }
}

impl GroupConfig {
    /// The assignor for groups whose members request none.
    pub(crate) fn default_assignor(&self) -> Assignor {
        self.consumer_assignors.first().copied().unwrap_or(Assignor::Uniform)
    }
}

impl Default for GroupConfig {
    /// Kafka's defaults, with limits that fit a 64 MB process.
    fn default() -> Self {
        GroupConfig {
            min_session_timeout_ms: 6_000,
            max_session_timeout_ms: 1_800_000,
            initial_rebalance_delay_ms: 3_000,
            new_member_join_timeout_ms: 5 * 60 * 1000,
            max_size: i32::MAX as usize,
            consumer_session_timeout_ms: 45_000,
            consumer_heartbeat_interval_ms: 5_000,
            consumer_max_size: i32::MAX as usize,
            consumer_assignors: Assignor::ALL.to_vec(),
            consumer_migration_policy: MigrationPolicy::default(),
            share_max_session_timeout_ms: 60_000,
            streams_max_session_timeout_ms: 60_000,
            offset_metadata_max_bytes: 4096,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1000,
            offsets_retention_check_interval_ms: 600_000,
            max_groups: 10_000,
            max_pending_members: 1_000,
            max_offsets_per_group: 100_000,
            max_members: 20_000,
            max_record_bytes: 1_000_000,
        }
    }
}

/// Groups scanned per step of offset expiration, so that a step does not stall queued requests.
pub(crate) const SWEEP_GROUPS_PER_STEP: usize = 256;

/// An offset expiration step stops after this many tombstones, because its records must fit in one batch.
pub(crate) const SWEEP_TOMBSTONES_PER_STEP: usize = 1_000;

/// Maximum number of topics parsed from one subscription. A subscription with more topics is treated as unparsable, so
/// the group's offsets do not expire.
pub(crate) const MAX_SUBSCRIBED_TOPICS: usize = 100_000;
