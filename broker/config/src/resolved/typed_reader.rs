//! Reads settings from the configuration layers (dynamic, static and default) as the types that the broker uses.

use std::time::Duration;

use coordinators::group::{Assignor, GroupConfig, MigrationPolicy};
use coordinators::transaction::TransactionConfig;

use super::quota_windows::{QuotaWindows, SampleWindows};
use super::subsystems::{CleanerConfig, DiskConfig, ReplicationThrottles, StateTopicConfig};
use crate::keys::key::Value;
use crate::keys::topic::MIN_SEGMENT_BYTES;
use crate::memory_limits::{self, Limits, MemoryShares};
use crate::sources::layers::Layers;
use crate::values::byte_size::{VolumeShare, parse_size};
use crate::values::connections_per_ip::ConnectionsPerIp;

const DEFAULT_NODE_ID: i64 = 1;
/// An allowance for batch overhead. It is subtracted from `message.max.bytes` to get the maximum size of a
/// `__consumer_offsets` record.
const RECORD_OVERHEAD_BYTES: usize = 1024;

/// The maximum number of samples per quota. It limits memory use, because the samples are kept for every client that
/// has a quota.
const MAX_QUOTA_SAMPLES: u64 = 100;
const MAX_QUOTA_WINDOW_SECONDS: u64 = 3_600;

/// Returns the value, or records the error in `problems` and returns the default.
pub(super) fn or_report<T: Default>(value: Result<T, String>, problems: &mut Vec<String>) -> T {
    value.unwrap_or_else(|problem| {
        problems.push(problem);
        T::default()
    })
}

/// Typed access to broker settings. Each value is guaranteed to have the type that `key_table` declares for its key.
pub(crate) struct TypedReader<'a>(pub(crate) &'a Layers);

impl TypedReader<'_> {
    pub(crate) fn integer(&self, name: &'static str) -> i64 {
        match self.0.value(name) {
            Some(Value::Integer(number)) => number,
            other => unreachable!("{name} is a number with a default in the table, not {other:?}"),
        }
    }

    pub(super) fn unsigned(&self, name: &'static str) -> u64 {
        u64::try_from(self.integer(name)).unwrap_or(0)
    }

    pub(super) fn unsigned_if_set(&self, name: &'static str) -> Option<u64> {
        match self.0.value(name) {
            Some(Value::Integer(number)) => u64::try_from(number).ok(),
            _ => None,
        }
    }

    pub(super) fn size(&self, name: &'static str) -> usize {
        usize::try_from(self.integer(name)).unwrap_or(0)
    }

    pub(crate) fn list(&self, name: &'static str) -> Vec<String> {
        match self.0.value(name) {
            Some(Value::List(list)) => list,
            other => unreachable!("{name} is a list with a default in the table, not {other:?}"),
        }
    }

    pub(super) fn int(&self, name: &'static str) -> i32 {
        i32::try_from(self.integer(name)).unwrap_or(i32::MAX)
    }

    pub(crate) fn connections_per_ip(&self) -> ConnectionsPerIp {
        let overrides = self.text("max.connections.per.ip.overrides").unwrap_or_default();
        ConnectionsPerIp::new(self.size("max.connections.per.ip"), &overrides)
    }

    /// Reads a segment size, raised to the minimum that applies to all topics.
    pub(crate) fn segment_bytes(&self, name: &'static str) -> i32 {
        i32::try_from(self.integer(name).max(MIN_SEGMENT_BYTES)).unwrap_or(i32::MAX)
    }

    pub(crate) fn short(&self, name: &'static str) -> i16 {
        i16::try_from(self.integer(name)).unwrap_or(i16::MAX)
    }

    /// Returns `None` for a negative number, which means "never" in Kafka.
    pub(super) fn duration(&self, name: &'static str) -> Option<Duration> {
        u64::try_from(self.integer(name)).ok().map(Duration::from_millis)
    }

    pub(crate) fn flag(&self, name: &'static str) -> bool {
        self.0.value(name) == Some(Value::Boolean(true))
    }

    /// Returns the value as a string. Lists are comma-separated.
    pub(crate) fn text(&self, name: &'static str) -> Option<String> {
        self.0.value(name).map(|value| value.to_string())
    }

    pub(super) fn log_retention_total(&self) -> Option<VolumeShare> {
        VolumeShare::parse(&self.text("ottla.log.retention.total.bytes")?)
    }

    pub(super) fn quota_windows(&self) -> QuotaWindows {
        let windows = |samples, seconds| SampleWindows {
            samples: self.unsigned(samples).clamp(1, MAX_QUOTA_SAMPLES),
            window_ms: self.unsigned(seconds).clamp(1, MAX_QUOTA_WINDOW_SECONDS) * 1000,
        };
        QuotaWindows {
            clients: windows("quota.window.num", "quota.window.size.seconds"),
            mutations: windows("controller.quota.window.num", "controller.quota.window.size.seconds"),
        }
    }

    pub(super) fn replication_throttles(&self) -> ReplicationThrottles {
        ReplicationThrottles {
            leader: self.unsigned_if_set("leader.replication.throttled.rate"),
            follower: self.unsigned_if_set("follower.replication.throttled.rate"),
            reassignment: Some(self.unsigned("ottla.reassignment.bytes.per.second")).filter(|rate| *rate > 0),
        }
    }

    pub(super) fn disk(&self) -> DiskConfig {
        DiskConfig {
            reserve_bytes: self.unsigned_if_set("ottla.log.reserve.bytes"),
            journal_bytes: self.unsigned("ottla.log.journal.bytes"),
            stall_timeout: Duration::from_millis(self.unsigned("ottla.disk.stall.timeout.ms")),
            scrub_bytes_per_second: self.unsigned("ottla.log.scrub.bytes.per.second"),
            scrub_interval: Duration::from_millis(self.unsigned("ottla.log.scrub.interval.ms")),
        }
    }

    pub(super) fn cleaner(&self) -> CleanerConfig {
        CleanerConfig {
            enable: self.flag("log.cleaner.enable"),
            backoff: Duration::from_millis(self.unsigned("log.cleaner.backoff.ms")),
            map_bytes: self.size("log.cleaner.dedupe.buffer.size"),
            bytes_per_second: match self.0.value("log.cleaner.io.max.bytes.per.second") {
                Some(Value::Double(rate)) => rate.max(1.0),
                other => unreachable!("a rate is a number with a default in the table, not {other:?}"),
            },
        }
    }

    /// Returns the configured `node.id`, or else `broker.id`.
    pub(super) fn configured_node_id(&self) -> Option<i64> {
        let node_id = self.0.value("node.id").map(|_| self.integer("node.id"));
        // A negative id means unset: -1 was Kafka's default for `node.id` and `broker.id` while both existed.
        node_id.filter(|id| *id >= 0).or_else(|| Some(self.integer("broker.id")).filter(|id| *id >= 0))
    }

    pub(crate) fn node_id(&self) -> Result<i32, String> {
        let broker_id = Some(self.integer("broker.id")).filter(|id| *id >= 0);
        match (self.configured_node_id(), broker_id) {
            (Some(node), Some(broker)) if node != broker => {
                Err(format!("node.id={node} and broker.id={broker} contradict each other; set only node.id"))
            }
            (id, _) => {
                let id = id.unwrap_or(DEFAULT_NODE_ID);
                i32::try_from(id).map_err(|_| format!("node.id={id} is too large"))
            }
        }
    }

    pub(crate) fn limits(&self) -> Limits {
        let configured = self.text("ottla.memory.limit").and_then(|text| parse_size(&text));
        let memory_bytes = memory_limits::memory_bytes(configured, None);
        let request_bytes = match self.integer("queued.max.request.bytes") {
            bytes if bytes > 0 => bytes as u64,
            _ => memory_limits::request_bytes(memory_bytes),
        };
        let source = self.0.source();
        let shares = match source.get("ottla.memory.limit").is_some() || source.cgroup_bytes.is_some() {
            true => MemoryShares::limited(memory_bytes),
            false => MemoryShares::unlimited(platform::memory_bytes()),
        };
        Limits {
            shares,
            memory_bytes,
            request_bytes: usize::try_from(request_bytes).unwrap_or(usize::MAX),
            large_response_bytes: memory_limits::large_response_bytes(memory_bytes),
            tail_cache_bytes: self.size("ottla.tail.cache.bytes"),
            mapped_window_bytes: self.unsigned("ottla.mapped.window.bytes"),
            max_groups: memory_limits::max_groups(memory_bytes),
            max_transactional_ids: memory_limits::max_transactional_ids(memory_bytes),
            conversion_bytes: memory_limits::conversion_bytes(memory_bytes),
            client_series_bytes: self.size("ottla.metrics.clients.bytes"),
            telemetry_push_bytes: memory_limits::telemetry_push_bytes(memory_bytes),
        }
    }

    pub(crate) fn transactions_topic(&self) -> StateTopicConfig {
        StateTopicConfig {
            partitions: self.int("transaction.state.log.num.partitions"),
            replication_factor: self.short("transaction.state.log.replication.factor"),
            segment_bytes: self.segment_bytes("transaction.state.log.segment.bytes"),
            min_isr: self.int("transaction.state.log.min.isr"),
        }
    }

    pub(super) fn add_partitions_backoff(&self) -> (Duration, Duration) {
        let ms = |key| Duration::from_millis(self.unsigned(key));
        (ms("add.partitions.to.txn.retry.backoff.ms"), ms("add.partitions.to.txn.retry.backoff.max.ms"))
    }

    pub(crate) fn transaction(&self, limits: &Limits) -> TransactionConfig {
        TransactionConfig {
            max_timeout_ms: self.int("transaction.max.timeout.ms"),
            transactional_id_expiration_ms: self.integer("transactional.id.expiration.ms"),
            abort_timed_out_interval_ms: self.unsigned("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
            remove_expired_interval_ms: self.unsigned("transaction.remove.expired.transaction.cleanup.interval.ms"),
            max_transactional_ids: limits.max_transactional_ids,
            ..TransactionConfig::default()
        }
    }

    pub(crate) fn group(&self, limits: &Limits) -> GroupConfig {
        let record_bytes = self.size("message.max.bytes").max(1 << 20).saturating_sub(RECORD_OVERHEAD_BYTES);
        GroupConfig {
            min_session_timeout_ms: self.int("group.min.session.timeout.ms"),
            max_session_timeout_ms: self.int("group.max.session.timeout.ms"),
            initial_rebalance_delay_ms: self.int("group.initial.rebalance.delay.ms").max(0),
            max_size: self.size("group.max.size"),
            consumer_session_timeout_ms: self.int("group.consumer.session.timeout.ms"),
            consumer_heartbeat_interval_ms: self.int("group.consumer.heartbeat.interval.ms"),
            consumer_max_size: self.size("group.consumer.max.size"),
            consumer_assignors: self
                .list("group.consumer.assignors")
                .iter()
                .filter_map(|name| Assignor::from_name(&assignor_short_name(name)))
                .collect(),
            consumer_migration_policy: self
                .text("group.consumer.migration.policy")
                .and_then(|name| MigrationPolicy::from_name(&name))
                .unwrap_or_default(),
            share_max_session_timeout_ms: self.int("group.share.max.session.timeout.ms"),
            streams_max_session_timeout_ms: self
                .int("group.streams.max.session.timeout.ms")
                .max(self.int("group.streams.session.timeout.ms")),
            offset_metadata_max_bytes: self.size("offset.metadata.max.bytes"),
            offsets_retention_ms: self.integer("offsets.retention.minutes").saturating_mul(60_000),
            offsets_retention_check_interval_ms: self.unsigned("offsets.retention.check.interval.ms"),
            max_groups: limits.max_groups,
            max_record_bytes: record_bytes.min(GroupConfig::default().max_record_bytes),
            ..GroupConfig::default()
        }
    }
}

/// Returns an assignor's short name. `name` may also be Kafka's class name, such as
/// `org.apache.kafka.coordinator.group.assignor.RangeAssignor`.
fn assignor_short_name(name: &str) -> String {
    let class = name.rsplit('.').next().unwrap_or(name);
    class.strip_suffix("Assignor").unwrap_or(class).to_lowercase()
}
