//! Config keys for streams groups, with Kafka's names.

use super::key::ConfigKey as Key;
use super::key::ConfigType::{Int, List};

const fn int(name: &'static str, default: &'static str, min: i64, doc: &'static str) -> Key {
    Key::broker(name, Int, default, doc).at_least(min)
}

/// Keys for streams groups.
pub(crate) static STREAMS_KEYS: &[Key] = &[
    int(
        "group.streams.heartbeat.interval.ms",
        "5000",
        1,
        "The heartbeat interval of streams group members, in milliseconds.",
    ),
    int(
        "group.streams.initial.rebalance.delay.ms",
        "3000",
        0,
        "How long a streams group that was empty waits for more members before it assigns tasks, in milliseconds.",
    ),
    int(
        "group.streams.max.heartbeat.interval.ms",
        "15000",
        1,
        "The maximum of a group's `streams.heartbeat.interval.ms`.",
    ),
    int("group.streams.max.session.timeout.ms", "60000", 1, "The maximum of a group's `streams.session.timeout.ms`."),
    int("group.streams.max.size", "2147483647", 1, "The maximum number of members in a streams group."),
    int("group.streams.max.standby.replicas", "2", 0, "The maximum of a group's `streams.num.standby.replicas`."),
    int(
        "group.streams.min.heartbeat.interval.ms",
        "5000",
        1,
        "The minimum of a group's `streams.heartbeat.interval.ms`.",
    ),
    int("group.streams.min.session.timeout.ms", "45000", 1, "The minimum of a group's `streams.session.timeout.ms`."),
    int(
        "group.streams.num.standby.replicas",
        "0",
        0,
        "The number of standby copies of each stateful task of a streams group.",
    ),
    Key::broker(
        "group.streams.rack.aware.assignment.tags",
        List,
        "",
        "The client tags in which the instances that hold the copies of a task should differ.",
    ),
    int(
        "group.streams.session.timeout.ms",
        "45000",
        1,
        "The session timeout of streams group members, in milliseconds.",
    ),
];
