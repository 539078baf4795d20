//! Kafka's dynamic config keys that have no effect here. Tools set them and read them back, so they are validated
//! against Kafka's range, stored and described. Setting one produces a warning.
//!
//! Kafka's static keys without an effect are in `unenforced.rs`.

use super::key::Kind::{Boolean, Double, Int, List, Long};
use super::key::{ConfigKey as Key, Kind};
use super::topic_keys::IDLE;
use super::unenforced::{CLEANER, FETCHERS, METRICS, SHARE, STREAMS, THREADS, TIERED};

pub(super) const AT_ONCE: &str = "assignments are computed as soon as they are needed";
const BUFFERS: &str = "buffers are sized to fit each write";
const ONE_DIRECTORY: &str = "only one data directory is supported";
const CONNECTION_RATE: &str = "\
    the broker-wide connection rate is not limited; set the connection_creation_rate quota for IP addresses instead";

const fn idle(name: &'static str, kind: Kind, default: &'static str, reason: &'static str) -> Key {
    Key::broker(name, kind, default, IDLE).cluster_wide().idle(reason)
}

/// A dynamic-only rate in bytes per second. It is described only while it is set.
const fn idle_rate(name: &'static str, reason: &'static str) -> Key {
    Key::unset(name, Long, IDLE).at_least(0).cluster_wide().idle(reason)
}

/// The keys, sorted by name.
pub(crate) static IDLE_KEYS: &[Key] = &[
    idle("background.threads", Int, "10", THREADS).at_least(1),
    idle("follower.fetch.last.tiered.offset.enable", Boolean, "false", TIERED),
    idle("group.consumer.assignment.interval.ms", Int, "1000", AT_ONCE).at_least(0),
    idle("group.coordinator.cached.buffer.max.bytes", Int, "1048588", BUFFERS).at_least(524_288),
    idle("group.share.assignment.interval.ms", Int, "1000", SHARE).at_least(0),
    idle("group.streams.assignment.interval.ms", Int, "1000", STREAMS).at_least(0),
    idle("log.cleaner.io.buffer.load.factor", Double, "0.9", CLEANER),
    idle("log.cleaner.io.buffer.size", Int, "524288", CLEANER).at_least(0),
    idle("log.cleaner.threads", Int, "1", CLEANER).at_least(0),
    idle("log.local.retention.bytes", Long, "-2", TIERED).at_least(-2),
    idle("log.local.retention.ms", Long, "-2", TIERED).at_least(-2),
    idle("max.connection.creation.rate", Int, "2147483647", CONNECTION_RATE).at_least(0),
    idle("metric.reporters", List, "org.apache.kafka.common.metrics.JmxReporter", METRICS),
    idle("num.io.threads", Int, "8", THREADS).at_least(1),
    idle("num.network.threads", Int, "3", THREADS).at_least(1),
    idle("num.recovery.threads.per.data.dir", Int, "2", THREADS).at_least(1),
    idle("num.replica.fetchers", Int, "1", FETCHERS).at_least(1),
    idle("remote.fetch.max.wait.ms", Int, "500", TIERED).at_least(1),
    idle("remote.list.offsets.request.timeout.ms", Long, "30000", TIERED).at_least(1),
    idle("remote.log.index.file.cache.total.size.bytes", Long, "1073741824", TIERED).at_least(1),
    idle("remote.log.manager.copier.thread.pool.size", Int, "10", TIERED).at_least(1),
    idle("remote.log.manager.copy.max.bytes.per.second", Long, "9223372036854775807", TIERED).at_least(1),
    idle("remote.log.manager.expiration.thread.pool.size", Int, "10", TIERED).at_least(1),
    idle("remote.log.manager.fetch.max.bytes.per.second", Long, "9223372036854775807", TIERED).at_least(1),
    idle("remote.log.manager.follower.thread.pool.size", Int, "2", TIERED).at_least(1),
    idle("remote.log.reader.threads", Int, "10", TIERED).at_least(1),
    idle_rate("replica.alter.log.dirs.io.max.bytes.per.second", ONE_DIRECTORY),
    idle("share.coordinator.cached.buffer.max.bytes", Int, "1048588", SHARE).at_least(524_288),
];
