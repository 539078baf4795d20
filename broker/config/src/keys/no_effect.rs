//! Kafka's dynamic config keys that have no effect here. Tools set them and read them back, so they are validated
//! against Kafka's range, stored and described. Setting one produces a warning.
//!
//! Kafka's static keys without an effect are in `unsupported.rs`.

use super::key::ConfigType::{Boolean, Double, Int, List, Long};
use super::key::{ConfigKey as Key, ConfigType};
use super::no_effect_reasons::{
    CLEANER, COPY_LAG, FETCHERS, IMMEDIATE_ASSIGNMENT, METRICS, NO_EFFECT_DOC, SHARE_STATE, THREADS, TIERED,
};

const TIERED_START: &str = "a new replica of a tiered topic always starts at the end of tiered storage";
const BUFFERS: &str = "buffers are sized to fit each write";
const CONNECTION_RATE: &str = "\
    the broker-wide connection rate is not limited; set the connection_creation_rate quota for IP addresses instead";

const fn no_effect(name: &'static str, kind: ConfigType, default: &'static str, reason: &'static str) -> Key {
    Key::broker(name, kind, default, NO_EFFECT_DOC).cluster_wide().no_effect(reason)
}

/// The keys, sorted by name.
pub(crate) static NO_EFFECT_KEYS: &[Key] = &[
    no_effect("background.threads", Int, "10", THREADS).at_least(1),
    no_effect("follower.fetch.last.tiered.offset.enable", Boolean, "false", TIERED_START),
    no_effect("group.consumer.assignment.interval.ms", Int, "1000", IMMEDIATE_ASSIGNMENT).at_least(0),
    no_effect("group.consumer.assignor.offload.enable", Boolean, "true", IMMEDIATE_ASSIGNMENT),
    no_effect("group.coordinator.cached.buffer.max.bytes", Int, "1048588", BUFFERS).at_least(524_288),
    no_effect("group.share.assignment.interval.ms", Int, "1000", IMMEDIATE_ASSIGNMENT).at_least(0),
    no_effect("group.streams.assignment.interval.ms", Int, "1000", IMMEDIATE_ASSIGNMENT).at_least(0),
    no_effect("log.cleaner.io.buffer.load.factor", Double, "0.9", CLEANER),
    no_effect("log.cleaner.io.buffer.size", Int, "524288", CLEANER).at_least(0),
    no_effect("log.cleaner.threads", Int, "1", CLEANER).at_least(0),
    no_effect("log.remote.copy.lag.bytes", Long, "-1", COPY_LAG).at_least(-1),
    no_effect("log.remote.copy.lag.ms", Long, "0", COPY_LAG).at_least(-1),
    no_effect("max.connection.creation.rate", Int, "2147483647", CONNECTION_RATE).at_least(0),
    no_effect("metric.reporters", List, "org.apache.kafka.common.metrics.JmxReporter", METRICS),
    no_effect("num.io.threads", Int, "8", THREADS).at_least(1),
    no_effect("num.network.threads", Int, "3", THREADS).at_least(1),
    no_effect("num.recovery.threads.per.data.dir", Int, "2", THREADS).at_least(1),
    no_effect("num.replica.fetchers", Int, "1", FETCHERS).at_least(1),
    no_effect("remote.log.index.file.cache.total.size.bytes", Long, "1073741824", TIERED).at_least(1),
    no_effect("remote.log.manager.copier.thread.pool.size", Int, "10", THREADS).at_least(1),
    no_effect("remote.log.manager.expiration.thread.pool.size", Int, "10", THREADS).at_least(1),
    no_effect("remote.log.manager.follower.thread.pool.size", Int, "2", THREADS).at_least(1),
    no_effect("remote.log.reader.threads", Int, "10", THREADS).at_least(1),
    no_effect("share.coordinator.cached.buffer.max.bytes", Int, "1048588", SHARE_STATE).at_least(524_288),
];
