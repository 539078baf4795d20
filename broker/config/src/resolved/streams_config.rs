//! The broker's settings for streams groups.

use std::ops::RangeInclusive;

use coordinators::group::StreamsSettings;

use super::typed_reader::TypedReader;

/// The `group.streams.*` settings.
#[derive(Clone, Debug)]
pub struct StreamsConfig {
    /// The settings of a group without overrides.
    pub defaults: StreamsSettings,
    /// The bounds of a group's overrides.
    pub heartbeat_interval_ms: RangeInclusive<i32>,
    pub session_timeout_ms: RangeInclusive<i32>,
    pub(crate) standby_replicas: RangeInclusive<i32>,
}

impl TypedReader<'_> {
    pub(super) fn streams(&self) -> StreamsConfig {
        StreamsConfig {
            defaults: StreamsSettings {
                session_timeout_ms: self.int("group.streams.session.timeout.ms"),
                heartbeat_interval_ms: self.int("group.streams.heartbeat.interval.ms"),
                initial_rebalance_delay_ms: self.int("group.streams.initial.rebalance.delay.ms"),
                standby_replicas: self.size("group.streams.num.standby.replicas"),
                rack_aware_tags: self.list("group.streams.rack.aware.assignment.tags"),
                max_size: self.size("group.streams.max.size"),
            },
            heartbeat_interval_ms: self.int("group.streams.min.heartbeat.interval.ms")
                ..=self.int("group.streams.max.heartbeat.interval.ms"),
            session_timeout_ms: self.int("group.streams.min.session.timeout.ms")
                ..=self.int("group.streams.max.session.timeout.ms"),
            standby_replicas: 0..=self.int("group.streams.max.standby.replicas"),
        }
    }
}
