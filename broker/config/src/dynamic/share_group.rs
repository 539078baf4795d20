//! The effective settings of a share group: its own overrides, or else the broker's defaults.

use std::collections::BTreeMap;

use config_files::parse_duration_ms;
use coordinators::share::DeliveryLimits;
use protocol::ErrorCode;
use state::cluster::{ApiError, ConfigResource, Image, check_topic_name};

use crate::resolved::share_config::{GroupDefault, ShareConfig};

pub(super) const AUTO_OFFSET_RESET: &str = "share.auto.offset.reset";
pub(super) const DEAD_LETTER_COPY: &str = "errors.deadletterqueue.copy.record.enable";
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
pub(super) const DELIVERY_COUNT_LIMIT: &str = "share.delivery.count.limit";
pub(super) const HEARTBEAT_INTERVAL_MS: &str = "share.heartbeat.interval.ms";
pub(super) const ISOLATION_LEVEL: &str = "share.isolation.level";
pub(super) const LOCK_DURATION_MS: &str = "share.record.lock.duration.ms";
pub(super) const RECORD_LOCKS: &str = "share.partition.max.record.locks";
pub(super) const RENEW_ENABLE: &str = "share.renew.acknowledge.enable";
pub(super) const SESSION_TIMEOUT_MS: &str = "share.session.timeout.ms";

/// Where a share group starts in a partition that it has not read before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this old.
    ByDuration {
        age_ms: i64,
    },
}

impl OffsetReset {
    pub(super) fn parse(text: &str) -> Option<OffsetReset> {
        match text.trim() {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            text => {
                let age_ms = parse_duration_ms(text.strip_prefix("by_duration:")?)?;
                (age_ms >= 0).then_some(OffsetReset::ByDuration { age_ms })
            }
        }
    }
}

/// A share group's dead-letter queue (KIP-1191).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterQueue {
    pub topic: String,
    /// Whether dead-letter records have the original key and value.
    pub copies_records: bool,
}

impl DeadLetterQueue {
    /// Returns `None` if the group has no dead-letter queue.
    pub fn of(image: &Image, group_id: &str) -> Option<DeadLetterQueue> {
        let configs = image.configs(&ConfigResource::Group(group_id.to_owned()))?;
        Some(DeadLetterQueue {
            topic: dead_letter_topic(configs)?.to_owned(),
            copies_records: configs.get(DEAD_LETTER_COPY).is_some_and(|text| text.trim().eq_ignore_ascii_case("true")),
        })
    }
}

fn dead_letter_topic(configs: &BTreeMap<String, String>) -> Option<&str> {
    configs.get(DEAD_LETTER_TOPIC).map(|text| text.trim()).filter(|topic| !topic.is_empty())
}

/// The settings of one share group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareGroupSettings {
    pub limits: DeliveryLimits,
    pub offset_reset: OffsetReset,
    pub is_read_committed: bool,
    pub allows_renewal: bool,
    pub heartbeat_interval_ms: i32,
    pub session_timeout_ms: i32,
}

impl ShareGroupSettings {
    pub fn of(broker: &ShareConfig, image: &Image, group_id: &str) -> ShareGroupSettings {
        match image.configs(&ConfigResource::Group(group_id.to_owned())) {
            Some(configs) => ShareGroupSettings::new(broker, configs),
            None => ShareGroupSettings::new(broker, &BTreeMap::new()),
        }
    }

    fn new(broker: &ShareConfig, configs: &BTreeMap<String, String>) -> ShareGroupSettings {
        let text = |name: &str| configs.get(name).map(|text| text.trim());
        // The broker's bounds may have changed since the override was stored.
        let [delivery_count, heartbeat_interval_ms, record_locks, lock_duration_ms, session_timeout_ms] =
            bounded_keys(broker).map(|(name, GroupDefault { default, min, max })| {
                number(configs, name).map_or(default, |value| value.min(max).max(min))
            });
        ShareGroupSettings {
            limits: DeliveryLimits {
                lock_duration_ms: lock_duration_ms.unsigned_abs().into(),
                delivery_count: i16::try_from(delivery_count).unwrap_or(i16::MAX),
                window_records: record_locks.into(),
                has_dead_letter_queue: dead_letter_topic(configs).is_some(),
            },
            offset_reset: text(AUTO_OFFSET_RESET).and_then(OffsetReset::parse).unwrap_or(OffsetReset::Latest),
            is_read_committed: text(ISOLATION_LEVEL) == Some("read_committed"),
            allows_renewal: !text(RENEW_ENABLE).is_some_and(|text| text.eq_ignore_ascii_case("false")),
            heartbeat_interval_ms,
            session_timeout_ms,
        }
    }

    /// The lock duration as the responses carry it.
    pub fn lock_timeout_ms(&self) -> i32 {
        i32::try_from(self.limits.lock_duration_ms).unwrap_or(i32::MAX)
    }
}

/// Checks a group's overrides against the broker's bounds. The error names the bound.
pub(super) fn check_bounds(broker: &ShareConfig, configs: &BTreeMap<String, String>) -> Result<(), String> {
    if dead_letter_topic(configs).is_some_and(|topic| topic.starts_with("__")) {
        return Err(format!("{DEAD_LETTER_TOPIC}: DLQ topic name must not start with '__'"));
    }
    for (name, GroupDefault { min, max, .. }) in bounded_keys(broker) {
        let suffix = name.trim_start_matches("share.");
        match number(configs, name) {
            Some(value) if value < min => {
                return Err(format!("{name} must be greater than or equal to group.share.min.{suffix} ({min})"));
            }
            Some(value) if value > max => {
                return Err(format!("{name} must be less than or equal to group.share.max.{suffix} ({max})"));
            }
            _ => {}
        }
    }
    let ShareGroupSettings { heartbeat_interval_ms, session_timeout_ms, .. } = ShareGroupSettings::new(broker, configs);
    let is_overridden = configs.contains_key(HEARTBEAT_INTERVAL_MS) || configs.contains_key(SESSION_TIMEOUT_MS);
    if is_overridden && heartbeat_interval_ms >= session_timeout_ms {
        return Err(format!(
            "{HEARTBEAT_INTERVAL_MS}={heartbeat_interval_ms} must be less than {SESSION_TIMEOUT_MS}={session_timeout_ms}"
        ));
    }
    Ok(())
}

/// Refuses a new dead-letter topic that no record could be written to. The topic itself is checked at each write, because
/// it may be created later. A stored name is left alone, so that the group's other settings can still be changed.
///
/// # Errors
/// `INVALID_CONFIG`.
pub fn check_dead_letter_topic(
    broker: &ShareConfig,
    old: Option<DeadLetterQueue>,
    configs: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let is_new = |topic: &&str| old.as_ref().is_none_or(|old| old.topic != *topic);
    let Some(topic) = dead_letter_topic(configs).filter(is_new) else { return Ok(()) };
    let prefix = &broker.dead_letter_topic_prefix;
    let problem = match check_topic_name(topic) {
        Err(error) => error.message,
        Ok(()) if topic.starts_with(prefix) => return Ok(()),
        Ok(()) => format!(
            "the name must start with '{prefix}'. Use '{prefix}{topic}', or change the brokers' \
             errors.deadletterqueue.topic.name.prefix."
        ),
    };
    Err(ApiError::new(ErrorCode::INVALID_CONFIG, format!("{DEAD_LETTER_TOPIC}: {problem}")))
}

fn bounded_keys(broker: &ShareConfig) -> [(&'static str, GroupDefault); 5] {
    [
        (DELIVERY_COUNT_LIMIT, broker.delivery_count_limit),
        (HEARTBEAT_INTERVAL_MS, broker.heartbeat_interval_ms),
        (RECORD_LOCKS, broker.record_locks),
        (LOCK_DURATION_MS, broker.lock_duration_ms),
        (SESSION_TIMEOUT_MS, broker.session_timeout_ms),
    ]
}

fn number(configs: &BTreeMap<String, String>, name: &str) -> Option<i32> {
    configs.get(name)?.trim().parse().ok()
}
