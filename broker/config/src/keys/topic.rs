//! Topic config keys, with the ranges of Kafka 4.4.

use super::key::ConfigType::{Boolean, Double, Int, List, Long, String};
use super::key::{Check, ConfigKey as Key, Synonym};
use super::no_effect_reasons::{COPY_LAG, NO_EFFECT_DOC};
use super::ottla::DURABILITIES;

const MS_PER_HOUR: i64 = 3_600_000;
const MS_PER_MINUTE: i64 = 60_000;
/// `Long.MAX_VALUE`, which means "never" or "unlimited" in Kafka.
const FOREVER: &str = "9223372036854775807";

pub(crate) const CODECS: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
pub(crate) const CLEANUP_POLICIES: &[&str] = &["compact", "delete"];
pub(crate) const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];

/// The minimum segment size since KIP-1030. Smaller segments waste file handles and indexes.
pub(crate) const MIN_SEGMENT_BYTES: i64 = 1024 * 1024;

/// The range and default of `max.decompressed.message.bytes`, whose maximum is the largest array in Java.
pub(super) const DECOMPRESSED_RANGE: Check = Check::Between(1, 2_147_483_639);
pub(super) const DECOMPRESSED_DEFAULT: &str = "2147483639";

/// Confluent's class names for the subject naming strategies.
pub(crate) const TOPIC_NAME_STRATEGY: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
pub(crate) const RECORD_NAME_STRATEGY: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
pub(crate) const TOPIC_RECORD_NAME_STRATEGY: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
const STRATEGIES: &[&str] = &[TOPIC_NAME_STRATEGY, RECORD_NAME_STRATEGY, TOPIC_RECORD_NAME_STRATEGY];
const STRATEGY_DOC: &str = "\
    The subject naming strategy for schema validation. It selects where the schema must be registered: under \
    `TOPIC-key` or `TOPIC-value` (`TopicNameStrategy`), any subject (`RecordNameStrategy`), or any subject that \
    starts with `TOPIC-` (`TopicRecordNameStrategy`).";

const fn same_unit(broker_key: &'static str) -> Synonym {
    Synonym { broker_key, factor: 1 }
}

const RETENTION_MS_SYNONYMS: &[Synonym] = &[
    same_unit("log.retention.ms"),
    Synonym { broker_key: "log.retention.minutes", factor: MS_PER_MINUTE },
    Synonym { broker_key: "log.retention.hours", factor: MS_PER_HOUR },
];
const SEGMENT_MS_SYNONYMS: &[Synonym] =
    &[same_unit("log.roll.ms"), Synonym { broker_key: "log.roll.hours", factor: MS_PER_HOUR }];
const SEGMENT_JITTER_MS_SYNONYMS: &[Synonym] =
    &[same_unit("log.roll.jitter.ms"), Synonym { broker_key: "log.roll.jitter.hours", factor: MS_PER_HOUR }];
const THROTTLED_REPLICAS: Check = Check::Text(check_throttled_replica, "*, or a list of partition:broker");
const FLUSH_MS_SYNONYMS: &[Synonym] =
    &[same_unit("log.flush.interval.ms"), same_unit("log.flush.scheduler.interval.ms")];

/// The keys, sorted by name.
pub(crate) static TOPIC_KEYS: &[Key] = &[
    Key::topic(
        "cleanup.policy",
        List,
        "delete",
        &[same_unit("log.cleanup.policy")],
        "The cleanup policy for old records. `delete` removes segments that exceed the retention limits. `compact` \
         retains at least the latest record for each key, and does not by itself delete by age or size. Both can be \
         combined. An empty list retains everything.",
    )
    .check(Check::EachOneOf(CLEANUP_POLICIES)),
    Key::topic(
        "compression.gzip.level",
        Int,
        "-1",
        &[same_unit("compression.gzip.level")],
        "The compression level when `compression.type` is `gzip`. -1 selects the codec's default.",
    )
    .check(Check::BetweenOr(1, 9, -1)),
    Key::topic(
        "compression.lz4.level",
        Int,
        "9",
        &[same_unit("compression.lz4.level")],
        "The compression level when `compression.type` is `lz4`. Level 9 is the fast mode. All other levels are \
         slower and compress better, increasingly so at higher levels.",
    )
    .check(Check::Between(1, 17)),
    Key::topic(
        "compression.type",
        String,
        "producer",
        &[same_unit("compression.type")],
        "The compression codec of stored batches. `producer` stores batches exactly as the producer sent them. With \
         any other value, the broker recompresses batches that use a different codec.",
    )
    .check(Check::OneOf(CODECS)),
    Key::topic(
        "compression.zstd.level",
        Int,
        "3",
        &[same_unit("compression.zstd.level")],
        "The compression level when `compression.type` is `zstd`.",
    )
    .check(Check::Between(-131_072, 22)),
    Key::topic(
        "confluent.key.schema.validation",
        Boolean,
        "false",
        &[],
        "Whether to reject records whose key does not start with the ID of a schema registered for this topic in the \
         Schema Registry. Null keys are accepted.",
    ),
    Key::topic("confluent.key.subject.name.strategy", String, TOPIC_NAME_STRATEGY, &[], STRATEGY_DOC)
        .check(Check::OneOf(STRATEGIES)),
    Key::topic(
        "confluent.value.schema.validation",
        Boolean,
        "false",
        &[],
        "Whether to reject records whose value does not start with the ID of a schema registered for this topic \
         in the Schema Registry. Null values are accepted.",
    ),
    Key::topic("confluent.value.subject.name.strategy", String, TOPIC_NAME_STRATEGY, &[], STRATEGY_DOC)
        .check(Check::OneOf(STRATEGIES)),
    Key::topic(
        "delete.retention.ms",
        Long,
        "86400000",
        &[same_unit("log.cleaner.delete.retention.ms")],
        "How long a tombstone is retained after compaction first processes it, in milliseconds.",
    )
    .at_least(0),
    Key::topic(
        "errors.deadletterqueue.group.enable",
        Boolean,
        "false",
        &[],
        "Whether share groups may use the topic as their dead-letter queue.",
    ),
    Key::topic(
        "file.delete.delay.ms",
        Long,
        "60000",
        &[same_unit("log.segment.delete.delay.ms")],
        "The delay before the files of a deleted segment or topic are removed from disk, in milliseconds. They are \
         removed immediately at startup, and whenever free space is below both an eighth of the volume and 4 GiB.",
    )
    .at_least(0),
    Key::topic(
        "flush.messages",
        Long,
        FOREVER,
        &[same_unit("log.flush.interval.messages")],
        "The number of records after which the log is flushed to disk, regardless of the producer's `acks`.",
    )
    .at_least(1),
    Key::topic(
        "flush.ms",
        Long,
        FOREVER,
        FLUSH_MS_SYNONYMS,
        "The time after which the log is flushed to disk, regardless of the producer's `acks`, in milliseconds.",
    )
    .at_least(0),
    Key::topic(
        "follower.replication.throttled.replicas",
        List,
        "",
        &[],
        "The replicas whose replication is throttled on the follower side, to the broker's \
         `follower.replication.throttled.rate`, until they are in sync.",
    )
    .check(THROTTLED_REPLICAS),
    Key::topic(
        "index.interval.bytes",
        Int,
        "4096",
        &[same_unit("log.index.interval.bytes")],
        "The bytes of log data between entries in the offset index.",
    )
    .at_least(0),
    Key::topic(
        "leader.replication.throttled.replicas",
        List,
        "",
        &[],
        "The replicas whose replication is throttled on the leader side, to the broker's \
         `leader.replication.throttled.rate`, until the followers are in sync.",
    )
    .check(THROTTLED_REPLICAS),
    Key::topic(
        "local.retention.bytes",
        Long,
        "-2",
        &[same_unit("log.local.retention.bytes")],
        "How many bytes of a tiered partition stay on disk. -2 means `retention.bytes`.",
    )
    .at_least(-2),
    Key::topic(
        "local.retention.ms",
        Long,
        "-2",
        &[same_unit("log.local.retention.ms")],
        "How long the records of a tiered topic stay on disk, in milliseconds. -2 means `retention.ms`.",
    )
    .at_least(-2),
    Key::topic(
        "max.compaction.lag.ms",
        Long,
        FOREVER,
        &[same_unit("log.cleaner.max.compaction.lag.ms")],
        "The maximum time that a record remains ineligible for compaction, in milliseconds.",
    )
    .at_least(1),
    Key::topic(
        "max.decompressed.message.bytes",
        Int,
        DECOMPRESSED_DEFAULT,
        &[same_unit("max.decompressed.message.bytes")],
        "The maximum size of one record in a compressed batch after decompression, in bytes. A batch with a larger \
         record is rejected with INVALID_RECORD. Records that are already stored are not affected.",
    )
    .check(DECOMPRESSED_RANGE),
    Key::topic(
        "max.message.bytes",
        Int,
        "1048588",
        &[same_unit("message.max.bytes")],
        "The maximum size of a record batch after compression, in bytes. Larger batches are rejected with \
         MESSAGE_TOO_LARGE.",
    )
    .at_least(0),
    Key::topic(
        "message.timestamp.after.max.ms",
        Long,
        "3600000",
        &[same_unit("log.message.timestamp.after.max.ms")],
        "How far a record's timestamp may be ahead of the broker's clock, in milliseconds (KIP-937). Ignored with \
         LogAppendTime.",
    )
    .at_least(0),
    Key::topic(
        "message.timestamp.before.max.ms",
        Long,
        FOREVER,
        &[same_unit("log.message.timestamp.before.max.ms")],
        "How far a record's timestamp may be behind the broker's clock, in milliseconds (KIP-937). Ignored with \
         LogAppendTime.",
    )
    .at_least(0),
    Key::topic(
        "message.timestamp.type",
        String,
        "CreateTime",
        &[same_unit("log.message.timestamp.type")],
        "Whether record timestamps are set by the producer (`CreateTime`) or by the broker when it appends the record \
         (`LogAppendTime`).",
    )
    .check(Check::OneOf(TIMESTAMP_TYPES)),
    Key::topic(
        "min.cleanable.dirty.ratio",
        Double,
        "0.5",
        &[same_unit("log.cleaner.min.cleanable.ratio")],
        "The minimum fraction of a log that must be uncompacted before the log is eligible for compaction.",
    )
    .check(Check::Ratio),
    Key::topic(
        "min.compaction.lag.ms",
        Long,
        "0",
        &[same_unit("log.cleaner.min.compaction.lag.ms")],
        "The minimum time that a record remains uncompacted, in milliseconds.",
    )
    .at_least(0),
    Key::topic(
        "min.insync.replicas",
        Int,
        "1",
        &[same_unit("min.insync.replicas")],
        "The minimum number of in-sync replicas required for `acks=all` writes. It is capped at the partition's \
         replication factor, so a single node satisfies any value. With three or more nodes, the default is 2.",
    )
    .at_least(1),
    Key::topic(
        "ottla.backup.exclude",
        Boolean,
        "false",
        &[],
        "Whether the backup leaves out the topic's records. A restore then creates the topic empty, at the same end offsets.",
    ),
    Key::topic(
        "ottla.deletion.protection",
        Boolean,
        "false",
        &[],
        "Whether to refuse deletion of the topic or its records, and shorter retention, until this is set to false. The topic \
         must have its own retention settings.",
    ),
    Key::topic(
        "ottla.durability",
        String,
        "fsync",
        &[same_unit("ottla.durability")],
        "Controls when `acks=all` writes are acknowledged: after every in-sync replica has flushed them to disk \
         (`fsync`), or has them in its page cache (`kafka`).",
    )
    .check(Check::OneOf(DURABILITIES)),
    Key::topic(
        "ottla.retention.hold.until",
        String,
        "",
        &[],
        "The time before which no record expires by `retention.ms`, unless the disk is nearly full. A restore sets it if \
         the restored records would expire at once.",
    )
    .check(Check::Text(check_hold_time, "a time such as 2026-03-01T14:30:00Z")),
    Key::topic(
        "preallocate",
        Boolean,
        "false",
        &[same_unit("log.preallocate")],
        "Whether to preallocate disk space for new segments.",
    ),
    Key::topic("remote.copy.lag.bytes", Long, "-1", &[same_unit("log.remote.copy.lag.bytes")], NO_EFFECT_DOC)
        .at_least(-1)
        .no_effect(COPY_LAG),
    Key::topic("remote.copy.lag.ms", Long, "0", &[same_unit("log.remote.copy.lag.ms")], NO_EFFECT_DOC)
        .at_least(-1)
        .no_effect(COPY_LAG),
    Key::topic(
        "remote.log.copy.disable",
        Boolean,
        "false",
        &[],
        "Whether a tiered topic keeps new records on disk for its whole retention. They are still backed up.",
    ),
    Key::topic(
        "remote.log.delete.on.disable",
        Boolean,
        "false",
        &[],
        "Allows disabling `remote.storage.enable`, which deletes the records that are only in tiered storage.",
    ),
    Key::topic(
        "remote.storage.enable",
        Boolean,
        "false",
        &[],
        "Whether old records are removed from the disk and read from `ottla.bucket`.",
    ),
    Key::topic(
        "retention.bytes",
        Long,
        "-1",
        &[same_unit("log.retention.bytes")],
        "The maximum size of a partition before its oldest segments are deleted, in bytes. -1 means no size limit.",
    ),
    Key::topic(
        "retention.ms",
        Long,
        "604800000",
        RETENTION_MS_SYNONYMS,
        "How long segments are retained before they are deleted, in milliseconds. -1 means no time limit.",
    )
    .at_least(-1),
    Key::topic(
        "segment.bytes",
        Int,
        "1073741824",
        &[same_unit("log.segment.bytes")],
        "The size at which the log rolls to a new segment, in bytes. The minimum follows KIP-1030.",
    )
    .at_least(MIN_SEGMENT_BYTES),
    Key::topic(
        "segment.index.bytes",
        Int,
        "10485760",
        &[same_unit("log.index.size.max.bytes")],
        "The maximum size of a segment's index file, in bytes. Indexes grow on demand, and the log rolls when one is \
         full.",
    )
    .at_least(4),
    Key::topic(
        "segment.jitter.ms",
        Long,
        "0",
        SEGMENT_JITTER_MS_SYNONYMS,
        "The maximum random jitter subtracted from `segment.ms`, so that segments do not all roll at the same time.",
    )
    .at_least(0),
    Key::topic(
        "segment.ms",
        Long,
        "604800000",
        SEGMENT_MS_SYNONYMS,
        "The time after which the log rolls to a new segment even if the active segment is not full, in milliseconds.",
    )
    .at_least(1),
    Key::topic(
        "unclean.leader.election.enable",
        Boolean,
        "false",
        &[same_unit("unclean.leader.election.enable")],
        "Whether a replica outside the ISR may be elected leader as a last resort, which can lose records. It has no \
         effect on partitions with one replica.",
    ),
];

/// Validates one element of a throttled replicas list: `partition:broker`, or `*` for all.
fn check_throttled_replica(text: &str) -> Result<(), std::string::String> {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_replica = text.split_once(':').is_some_and(|(partition, broker)| is_number(partition) && is_number(broker));
    // Accept an empty item, so that the list may have an extra comma.
    if text.is_empty() || text == "*" || is_replica {
        Ok(())
    } else {
        Err("Use * or a comma-separated list of partition:broker".into())
    }
}

fn check_hold_time(text: &str) -> Result<(), std::string::String> {
    if text.is_empty() || archive::parse_time(text).is_ok_and(|time_ms| time_ms != archive::LATEST) {
        Ok(())
    } else {
        Err("Use a time with its zone, such as 2026-03-01T14:30:00Z".into())
    }
}
