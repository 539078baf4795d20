//! All memory budgets that are derived from the memory limit.
//!
//! The memory limit is `ottla.memory.limit`, or else the cgroup limit, or else 256 MiB. Budgets are fixed fractions of
//! it, so the broker's maximum usage can be read from this file; settings can override some of them. Without a
//! configured or cgroup limit, the budget for broker state scales with the machine's memory instead. docs/limits.md
//! documents the budgets for users.

use std::collections::BTreeMap;

use super::values::byte_size::MIN_MEMORY_BYTES;

/// The memory limit if there is no configured or cgroup limit. This is the size of a small container.
const DEFAULT_MEMORY_BYTES: u64 = 256 << 20;
/// The smallest cgroup limit with which the broker starts. It covers idle usage and the minimum budgets; with less,
/// the broker would be OOM-killed under its first load.
const MIN_CGROUP_BYTES: u64 = 32 << 20;
/// The estimated memory of an idle connection, including a small request.
const CONNECTION_BYTES: u64 = 32 << 10;
/// The estimated memory of a group with a few members and offsets.
const GROUP_BYTES: u64 = 16 << 10;
/// The memory allowed per transactional id when deriving `max_transactional_ids`: twice the estimate for an id whose
/// transaction has a few partitions, to leave memory for other transactions.
const TRANSACTIONAL_ID_BYTES: u64 = 4 << 10;
/// Kafka's default sizes for a request, a fetch response and the log cleaner's dedupe buffer. A small memory limit
/// lowers them.
const MAX_REQUEST_BYTES: u64 = 100 << 20;
const MAX_FETCH_BYTES: u64 = 55 << 20;
const MAX_DEDUPE_BYTES: u64 = 128 << 20;
/// The maximum uncompressed size of a telemetry push. The data is numeric and compresses by at least 4:1.
const MAX_TELEMETRY_PUSH_BYTES: usize = 8 << 20;
/// The minimum memory budget for decompression. It is large enough to hold a record of the default `message.max.bytes`
/// in memory.
const MIN_DECOMPRESS_BYTES: usize = 1088 << 10;
const MAX_DECOMPRESS_BYTES: usize = 64 << 20;

/// The effective limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The memory limit from which the other fields are derived.
    pub memory_bytes: u64,
    /// The budget for request bodies held in memory, across all connections.
    pub request_bytes: usize,
    /// The budget for large Fetch responses that have not been sent yet.
    pub large_response_bytes: usize,
    /// The size of the cache of recent batches, which serves consumers at the end of a log.
    pub tail_cache_bytes: usize,
    /// The maximum bytes of log segments that are memory-mapped for reading at a time.
    pub mapped_window_bytes: u64,
    /// The maximum number of groups per coordinator.
    pub max_groups: usize,
    /// The maximum number of transactional ids per coordinator.
    pub max_transactional_ids: usize,
    /// The budget for message sets that were down-converted for old consumers and not sent yet. It also limits the size
    /// of one batch's records during conversion.
    pub conversion_bytes: usize,
    /// The budget for the metric series that clients push (KIP-714).
    pub client_series_bytes: usize,
    /// The maximum uncompressed size of one telemetry push.
    pub telemetry_push_bytes: usize,
    pub shares: MemoryShares,
}

impl Limits {
    /// The budget for each kind of transfer with the bucket: uploads, reads from tiered storage, and a restore.
    pub fn bucket_transfer_bytes(&self) -> usize {
        (self.memory_bytes / 8).clamp(2 << 20, 128 << 20) as usize
    }

    /// The budget for the responses to all mirrors' fetches.
    pub fn mirror_fetch_bytes(&self) -> usize {
        (self.memory_bytes / 16).min(32 << 20) as usize
    }

    /// The largest response of a mirror's source, which sends at least one whole batch.
    pub fn mirror_response_bytes(&self) -> usize {
        self.shares.limit_bytes.map_or(MAX_REQUEST_BYTES as usize, |limit_bytes| limit_bytes / 8)
    }

    /// How many manifests of the backup are cached.
    pub fn cached_manifests(&self) -> usize {
        (self.memory_bytes >> 20).min(1024) as usize
    }
}

/// The budgets that have no setting of their own. See `memory::BudgetSizes` for what each covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryShares {
    pub response_bytes: usize,
    pub pending_bytes: usize,
    pub work_bytes: usize,
    pub state_bytes: usize,
    pub limit_bytes: Option<usize>,
    pub decompress_bytes: usize,
    /// The maximum estimated memory for handling a request that the broker cannot split into smaller ones. A request
    /// that needs more closes its connection.
    pub request_cost_bytes: usize,
    /// The budget for consumers' incremental fetch sessions.
    pub fetch_session_bytes: usize,
    /// The maximum number of clients tracked per quota type.
    pub quota_sensors: usize,
}

impl MemoryShares {
    /// Returns the budgets for a configured or cgroup limit.
    pub(super) fn limited(memory_bytes: u64) -> MemoryShares {
        let memory_bytes = usize::try_from(memory_bytes).unwrap_or(usize::MAX);
        MemoryShares {
            response_bytes: memory_bytes / 16,
            pending_bytes: memory_bytes / 16,
            work_bytes: memory_bytes / 8,
            state_bytes: memory_bytes / 8 * 3,
            limit_bytes: Some(memory_bytes),
            decompress_bytes: (memory_bytes / 48).clamp(MIN_DECOMPRESS_BYTES, MAX_DECOMPRESS_BYTES),
            request_cost_bytes: memory_bytes / 8,
            fetch_session_bytes: memory_bytes / 32,
            quota_sensors: memory_bytes / (64 << 10),
        }
    }

    /// Returns the budgets when there is no limit. Buffers keep their default sizes, and budgets that grow with the
    /// cluster scale with the machine's memory.
    pub(super) fn unlimited(machine_bytes: u64) -> MemoryShares {
        let machine_bytes = machine_bytes.max(DEFAULT_MEMORY_BYTES);
        let (buffers, machine) = (MemoryShares::limited(DEFAULT_MEMORY_BYTES), MemoryShares::limited(machine_bytes));
        MemoryShares {
            response_bytes: buffers.response_bytes,
            work_bytes: buffers.work_bytes,
            state_bytes: usize::try_from(machine_bytes).unwrap_or(usize::MAX),
            limit_bytes: None,
            decompress_bytes: MAX_DECOMPRESS_BYTES,
            ..machine
        }
    }
}

/// Returns the memory limit: the configured value, or else the cgroup limit, or else the default.
pub(crate) fn memory_bytes(configured: Option<u64>, cgroup: Option<u64>) -> u64 {
    configured.or(cgroup).unwrap_or(DEFAULT_MEMORY_BYTES).max(MIN_MEMORY_BYTES)
}

/// A problem with the container's memory limit.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MemoryLimitProblem {
    /// The limit is too low to start.
    TooLow(String),
    /// The configured limit exceeds the container's, which is only a warning.
    ExceedsCgroup(String),
}

/// Checks the cgroup limit against the broker's minimum and against the configured limit.
pub(crate) fn check_memory_limit(cgroup_bytes: u64, configured: Option<u64>) -> Option<MemoryLimitProblem> {
    if cgroup_bytes < MIN_CGROUP_BYTES {
        let min_mib = MIN_CGROUP_BYTES >> 20;
        return Some(MemoryLimitProblem::TooLow(format!(
            "this container is limited to {cgroup_bytes} bytes of memory, but a broker needs {MIN_CGROUP_BYTES}; raise \
             its memory limit to {min_mib}MiB or more, such as --memory={min_mib}m or resources.limits.memory: \
             {min_mib}Mi"
        )));
    }
    let configured = configured.filter(|configured| *configured > cgroup_bytes)?;
    Some(MemoryLimitProblem::ExceedsCgroup(format!(
        "{configured} bytes exceeds the container's limit of {cgroup_bytes}, so the broker risks being OOM-killed; remove \
         the setting to use the container's limit"
    )))
}

/// Returns the default values of the config keys whose defaults scale with the memory limit.
pub(crate) fn defaults(memory_bytes: u64) -> BTreeMap<&'static str, String> {
    ordered::map([
        ("fetch.max.bytes", (memory_bytes / 4).min(MAX_FETCH_BYTES).to_string()),
        ("log.cleaner.dedupe.buffer.size", (memory_bytes / 16).min(MAX_DEDUPE_BYTES).to_string()),
        ("max.connections", (memory_bytes / CONNECTION_BYTES).min(i32::MAX as u64).to_string()),
        ("ottla.mapped.window.bytes", (memory_bytes / 8).to_string()),
        ("ottla.memory.limit", memory_bytes.to_string()),
        ("ottla.metrics.clients.bytes", (memory_bytes / 32).to_string()),
        ("ottla.tail.cache.bytes", (memory_bytes / 16).to_string()),
        ("socket.request.max.bytes", (memory_bytes / 2).min(MAX_REQUEST_BYTES).to_string()),
    ])
}

/// Returns the request budget that applies if `queued.max.request.bytes` is not set.
pub(crate) fn request_bytes(memory_bytes: u64) -> u64 {
    memory_bytes / 4
}

/// Returns the budget for large Fetch responses that have not been sent yet.
pub(crate) fn large_response_bytes(memory_bytes: u64) -> usize {
    usize::try_from(memory_bytes / 8).unwrap_or(usize::MAX)
}

/// Returns the budget for down-conversion for old clients.
pub(crate) fn conversion_bytes(memory_bytes: u64) -> usize {
    usize::try_from(memory_bytes / 8).unwrap_or(usize::MAX)
}

/// Returns the maximum uncompressed size of one telemetry push. Only a few pushes are decoded at a time.
pub(crate) fn telemetry_push_bytes(memory_bytes: u64) -> usize {
    usize::try_from(memory_bytes / 32).unwrap_or(usize::MAX).min(MAX_TELEMETRY_PUSH_BYTES)
}

/// Returns the maximum number of groups per coordinator.
pub(crate) fn max_groups(memory_bytes: u64) -> usize {
    usize::try_from(memory_bytes / GROUP_BYTES).unwrap_or(usize::MAX)
}

/// Returns the maximum number of transactional ids per coordinator.
pub(crate) fn max_transactional_ids(memory_bytes: u64) -> usize {
    usize::try_from(memory_bytes / TRANSACTIONAL_ID_BYTES).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::key_table;

    #[test]
    fn configured_memory_limit_overrides_cgroup_and_default() {
        assert_eq!(memory_bytes(Some(64 << 20), Some(1 << 30)), 64 << 20);
        assert_eq!(memory_bytes(None, Some(1 << 30)), 1 << 30);
        assert_eq!(memory_bytes(None, None), 256 << 20);
    }

    #[test]
    fn too_low_cgroup_limit_reports_the_minimum() {
        match check_memory_limit(20_000_000, None) {
            Some(MemoryLimitProblem::TooLow(text)) => {
                assert!(
                    text.contains("20000000") && text.contains("33554432") && text.contains("--memory=32m"),
                    "{text}"
                );
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(check_memory_limit(32 << 20, None), None);
        assert_eq!(check_memory_limit(64 << 20, Some(64 << 20)), None);
        assert!(matches!(check_memory_limit(64 << 20, Some(65 << 20)), Some(MemoryLimitProblem::ExceedsCgroup(_))));
    }

    #[test]
    fn defaults_are_kafkas_where_memory_allows() {
        let large = defaults(1 << 30);
        assert_eq!(
            (large["socket.request.max.bytes"].as_str(), large["fetch.max.bytes"].as_str()),
            ("104857600", "57671680")
        );
        let small = defaults(64 << 20);
        assert_eq!(
            (small["socket.request.max.bytes"].as_str(), small["max.connections"].as_str()),
            ("33554432", "2048")
        );
    }

    #[test]
    fn memory_derived_defaults_match_the_key_table() {
        let marked: Vec<_> =
            key_table::broker_keys().filter(|key| key.is_sized_by_memory).map(|key| key.name).collect();
        for memory in [MIN_MEMORY_BYTES, 1 << 40] {
            let defaults = defaults(memory);
            assert_eq!(defaults.len(), marked.len());
            for name in &marked {
                key_table::broker_key(name).unwrap().parse(&defaults[name]).unwrap();
            }
        }
    }
}
