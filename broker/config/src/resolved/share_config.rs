//! The broker's settings for share groups.

use std::time::Duration;

use super::subsystems::StateTopicConfig;
use super::typed_reader::TypedReader;

/// The default of a setting that groups can override, and the bounds of their values.
#[derive(Clone, Copy, Debug)]
pub struct GroupDefault {
    pub default: i32,
    pub min: i32,
    pub max: i32,
}

/// The `group.share.*`, `share.coordinator.*` and `errors.deadletterqueue.*` settings.
#[derive(Clone, Debug)]
pub struct ShareConfig {
    pub(crate) delivery_count_limit: GroupDefault,
    pub heartbeat_interval_ms: GroupDefault,
    pub(crate) record_locks: GroupDefault,
    pub lock_duration_ms: GroupDefault,
    pub session_timeout_ms: GroupDefault,
    pub max_group_size: usize,
    pub max_sessions: usize,
    pub write_timeout: Duration,
    pub state_topic: StateTopicConfig,
    pub creates_dead_letter_topics: bool,
    pub dead_letter_topic_prefix: String,
}

impl TypedReader<'_> {
    pub(super) fn share(&self) -> ShareConfig {
        macro_rules! group_default {
            ($name:literal) => {
                GroupDefault {
                    default: self.int(concat!("group.share.", $name)),
                    min: self.int(concat!("group.share.min.", $name)),
                    max: self.int(concat!("group.share.max.", $name)),
                }
            };
        }
        ShareConfig {
            delivery_count_limit: group_default!("delivery.count.limit"),
            heartbeat_interval_ms: group_default!("heartbeat.interval.ms"),
            record_locks: group_default!("partition.max.record.locks"),
            lock_duration_ms: group_default!("record.lock.duration.ms"),
            session_timeout_ms: group_default!("session.timeout.ms"),
            max_group_size: self.size("group.share.max.size"),
            max_sessions: self.size("group.share.max.share.sessions"),
            write_timeout: Duration::from_millis(self.unsigned("share.coordinator.write.timeout.ms")),
            state_topic: StateTopicConfig {
                partitions: self.int("share.coordinator.state.topic.num.partitions"),
                replication_factor: self.short("share.coordinator.state.topic.replication.factor"),
                segment_bytes: self.segment_bytes("share.coordinator.state.topic.segment.bytes"),
                min_isr: self.int("share.coordinator.state.topic.min.isr"),
            },
            creates_dead_letter_topics: self.flag("errors.deadletterqueue.auto.create.topics.enable"),
            dead_letter_topic_prefix: self.text("errors.deadletterqueue.topic.name.prefix").unwrap_or_default(),
        }
    }
}
