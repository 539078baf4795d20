//! Config keys for logs, with Kafka's names: topic defaults and log maintenance.

use super::key::ConfigType::{Boolean, Double, Int, List, Long, String};
use super::key::{Check, ConfigKey as Key};
use super::topic::{
    CLEANUP_POLICIES, CODECS, DECOMPRESSED_DEFAULT, DECOMPRESSED_RANGE, MIN_SEGMENT_BYTES, TIMESTAMP_TYPES,
};

const FOREVER: &str = "9223372036854775807";
/// The error message for a retention time of 0, whether it is set in milliseconds, minutes or hours.
pub(crate) const RETENTION_RANGE: &str = "log.retention.ms must be unlimited (-1) or, greater than or equal to 1";

pub(crate) static LOG_KEYS: &[Key] = &[
    Key::broker("compression.gzip.level", Int, "-1", "The default gzip compression level for topics.")
        .check(Check::BetweenOr(1, 9, -1))
        .cluster_wide(),
    Key::broker("compression.lz4.level", Int, "9", "The default LZ4 compression level for topics.")
        .check(Check::Between(1, 17))
        .cluster_wide(),
    Key::broker("compression.type", String, "producer", "The default compression type for topics.")
        .check(Check::OneOf(CODECS))
        .cluster_wide(),
    Key::broker("compression.zstd.level", Int, "3", "The default Zstandard compression level for topics.")
        .check(Check::Between(-131_072, 22))
        .cluster_wide(),
    Key::broker(
        "log.cleaner.backoff.ms",
        Long,
        "15000",
        "How long the log cleaner sleeps when no log needs compaction, in milliseconds.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "log.cleaner.dedupe.buffer.size",
        Long,
        "134217728",
        "The memory for deduplicating keys during compaction, in bytes. Each key takes 24 bytes, and one pass covers \
         as much of a log as fits. The default is 134217728, or a sixteenth of the memory limit if that is less.",
    )
    .at_least(1 << 20)
    .cluster_wide()
    .sized_by_memory(),
    Key::broker(
        "log.cleaner.delete.retention.ms",
        Long,
        "86400000",
        "The default for the topic setting `delete.retention.ms`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "log.cleaner.enable",
        Boolean,
        "true",
        "Whether the log cleaner compacts topics with `cleanup.policy=compact`.",
    ),
    Key::broker(
        "log.cleaner.io.max.bytes.per.second",
        Double,
        "1.7976931348623157E308",
        "The maximum combined read and write rate of the log cleaner, in bytes per second.",
    )
    .cluster_wide(),
    Key::broker(
        "log.cleaner.max.compaction.lag.ms",
        Long,
        FOREVER,
        "The default for the topic setting `max.compaction.lag.ms`.",
    )
    .at_least(1)
    .cluster_wide(),
    Key::broker(
        "log.cleaner.min.cleanable.ratio",
        Double,
        "0.5",
        "The default for the topic setting `min.cleanable.dirty.ratio`.",
    )
    .check(Check::Ratio)
    .cluster_wide(),
    Key::broker(
        "log.cleaner.min.compaction.lag.ms",
        Long,
        "0",
        "The default for the topic setting `min.compaction.lag.ms`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker("log.cleanup.policy", List, "delete", "The default for the topic setting `cleanup.policy`.")
        .check(Check::EachOneOf(CLEANUP_POLICIES))
        .cluster_wide(),
    Key::broker("log.flush.interval.messages", Long, FOREVER, "The default for the topic setting `flush.messages`.")
        .at_least(1)
        .cluster_wide(),
    Key::unset("log.flush.interval.ms", Long, "The default for the topic setting `flush.ms`.")
        .at_least(0)
        .cluster_wide(),
    Key::broker(
        "log.flush.scheduler.interval.ms",
        Long,
        FOREVER,
        "The default for the topic setting `flush.ms`, used if `log.flush.interval.ms` is not set.",
    )
    .at_least(0),
    Key::broker("log.index.interval.bytes", Int, "4096", "The default for the topic setting `index.interval.bytes`.")
        .at_least(0)
        .cluster_wide(),
    Key::broker(
        "log.index.size.max.bytes",
        Int,
        "10485760",
        "The default for the topic setting `segment.index.bytes`.",
    )
    .at_least(4)
    .cluster_wide(),
    Key::broker(
        "log.message.timestamp.after.max.ms",
        Long,
        "3600000",
        "The default for the topic setting `message.timestamp.after.max.ms`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "log.message.timestamp.before.max.ms",
        Long,
        FOREVER,
        "The default for the topic setting `message.timestamp.before.max.ms`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "log.message.timestamp.type",
        String,
        "CreateTime",
        "The default for the topic setting `message.timestamp.type`.",
    )
    .check(Check::OneOf(TIMESTAMP_TYPES))
    .cluster_wide(),
    Key::broker("log.preallocate", Boolean, "false", "The default for the topic setting `preallocate`.").cluster_wide(),
    Key::broker("log.retention.bytes", Long, "-1", "The default for the topic setting `retention.bytes`.")
        .cluster_wide(),
    Key::broker(
        "log.retention.check.interval.ms",
        Long,
        "300000",
        "The interval between checks for segments that are eligible for deletion, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "log.retention.hours",
        Int,
        "168",
        "The default for the topic setting `retention.ms`, in hours. `log.retention.minutes` and \
         `log.retention.ms` take precedence.",
    ),
    Key::unset(
        "log.retention.minutes",
        Int,
        "The default for the topic setting `retention.ms`, in minutes. `log.retention.ms` takes precedence.",
    ),
    Key::unset(
        "log.retention.ms",
        Long,
        "The default for the topic setting `retention.ms`. A negative value means no time limit.",
    )
    .check(Check::Number(check_retention, "not 0"))
    .cluster_wide(),
    Key::broker(
        "log.roll.hours",
        Int,
        "168",
        "The default for the topic setting `segment.ms`, in hours. `log.roll.ms` takes precedence.",
    )
    .at_least(1),
    Key::broker(
        "log.roll.jitter.hours",
        Int,
        "0",
        "The default for the topic setting `segment.jitter.ms`, in hours. `log.roll.jitter.ms` takes precedence.",
    )
    .at_least(0),
    Key::unset("log.roll.jitter.ms", Long, "The default for the topic setting `segment.jitter.ms`.")
        .at_least(0)
        .cluster_wide(),
    Key::unset("log.roll.ms", Long, "The default for the topic setting `segment.ms`.").at_least(1).cluster_wide(),
    Key::broker("log.segment.bytes", Int, "1073741824", "The default for the topic setting `segment.bytes`.")
        .at_least(MIN_SEGMENT_BYTES)
        .cluster_wide(),
    Key::broker(
        "log.segment.delete.delay.ms",
        Long,
        "60000",
        "The default for the topic setting `file.delete.delay.ms`.",
    )
    .at_least(0)
    .cluster_wide(),
    Key::broker(
        "max.decompressed.message.bytes",
        Int,
        DECOMPRESSED_DEFAULT,
        "The default for the topic setting `max.decompressed.message.bytes`.",
    )
    .check(DECOMPRESSED_RANGE)
    .cluster_wide(),
    Key::broker("message.max.bytes", Int, "1048588", "The default for the topic setting `max.message.bytes`.")
        .at_least(0)
        .cluster_wide(),
    Key::broker("min.insync.replicas", Int, "1", "The default for the topic setting `min.insync.replicas`.")
        .at_least(1)
        .cluster_wide(),
    Key::broker(
        "producer.id.expiration.ms",
        Int,
        "86400000",
        "How long a partition retains an idempotent producer's state after that producer's last write, in \
         milliseconds.",
    )
    .at_least(1)
    .cluster_wide(),
    Key::broker(
        "unclean.leader.election.enable",
        Boolean,
        "false",
        "The default for the topic setting `unclean.leader.election.enable`.",
    )
    .cluster_wide(),
];

/// Rejects 0, which would delete every record.
fn check_retention(retention_ms: i64) -> Result<(), std::string::String> {
    if retention_ms == 0 { Err(RETENTION_RANGE.to_owned()) } else { Ok(()) }
}
