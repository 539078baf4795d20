//! Config keys for share groups, with Kafka's names. A group can override five of them within their bounds.

use super::key::ConfigType::{Boolean, Int, Short, String};
use super::key::{Check, ConfigKey as Key};

const fn between(name: &'static str, default: &'static str, min: i64, max: i64, doc: &'static str) -> Key {
    Key::broker(name, Int, default, doc).check(Check::Between(min, max))
}

const fn positive(name: &'static str, default: &'static str, doc: &'static str) -> Key {
    Key::broker(name, Int, default, doc).at_least(1)
}

/// Keys for share groups and `__share_group_state`.
pub(crate) static SHARE_KEYS: &[Key] = &[
    Key::broker(
        "errors.deadletterqueue.auto.create.topics.enable",
        Boolean,
        "false",
        "Whether the broker creates a share group's dead-letter topic if it does not exist.",
    )
    .cluster_wide(),
    Key::broker(
        "errors.deadletterqueue.topic.name.prefix",
        String,
        "dlq.",
        "The prefix that the names of dead-letter topics must have. If it is empty, any name is allowed.",
    )
    .cluster_wide(),
    between(
        "group.share.delivery.count.limit",
        "5",
        2,
        10,
        "How many times a share group delivers a record before it archives the record.",
    ),
    positive(
        "group.share.heartbeat.interval.ms",
        "5000",
        "The heartbeat interval of share group members, in milliseconds.",
    ),
    between(
        "group.share.partition.max.record.locks",
        "2000",
        100,
        10_000,
        "How many records past its oldest unfinished record a share group delivers from one partition.",
    ),
    between(
        "group.share.record.lock.duration.ms",
        "30000",
        1_000,
        3_600_000,
        "How long a share group member holds a record before the record is delivered again, in milliseconds.",
    ),
    positive("group.share.session.timeout.ms", "45000", "The session timeout of share group members, in milliseconds."),
    between(
        "group.share.max.delivery.count.limit",
        "10",
        5,
        25,
        "The maximum of a group's `share.delivery.count.limit`.",
    ),
    positive(
        "group.share.max.heartbeat.interval.ms",
        "15000",
        "The maximum of a group's `share.heartbeat.interval.ms`.",
    ),
    between(
        "group.share.max.partition.max.record.locks",
        "4000",
        2_000,
        10_000,
        "The maximum of a group's `share.partition.max.record.locks`.",
    ),
    between(
        "group.share.max.record.lock.duration.ms",
        "60000",
        30_000,
        3_600_000,
        "The maximum of a group's `share.record.lock.duration.ms`.",
    ),
    positive("group.share.max.session.timeout.ms", "60000", "The maximum of a group's `share.session.timeout.ms`."),
    positive(
        "group.share.max.share.sessions",
        "2000",
        "How many share group members may fetch from one broker at a time.",
    ),
    between("group.share.max.size", "200", 1, 1_000, "The maximum number of members in a share group."),
    between(
        "group.share.min.delivery.count.limit",
        "2",
        2,
        5,
        "The minimum of a group's `share.delivery.count.limit`.",
    ),
    positive(
        "group.share.min.heartbeat.interval.ms",
        "5000",
        "The minimum of a group's `share.heartbeat.interval.ms`.",
    ),
    between(
        "group.share.min.partition.max.record.locks",
        "100",
        100,
        2_000,
        "The minimum of a group's `share.partition.max.record.locks`.",
    ),
    between(
        "group.share.min.record.lock.duration.ms",
        "15000",
        1_000,
        30_000,
        "The minimum of a group's `share.record.lock.duration.ms`.",
    ),
    positive("group.share.min.session.timeout.ms", "45000", "The minimum of a group's `share.session.timeout.ms`."),
    Key::broker(
        "share.coordinator.state.topic.min.isr",
        Short,
        "1",
        "The `min.insync.replicas` of `__share_group_state`. With three or more nodes, the default is 2.",
    )
    .at_least(1),
    positive(
        "share.coordinator.state.topic.num.partitions",
        "50",
        "The number of partitions of `__share_group_state`. It cannot change after the topic is created.",
    ),
    Key::broker(
        "share.coordinator.state.topic.replication.factor",
        Short,
        "1",
        "The replication factor of `__share_group_state`. In a cluster, the default is 3, or the number of nodes if \
         that is lower.",
    )
    .at_least(1),
    positive(
        "share.coordinator.state.topic.segment.bytes",
        "104857600",
        "The segment size of `__share_group_state`, in bytes. At least 1 MiB is used.",
    ),
    positive(
        "share.coordinator.write.timeout.ms",
        "5000",
        "How long an acknowledgement or an offset change of a share group waits to become durable, in milliseconds.",
    ),
];
