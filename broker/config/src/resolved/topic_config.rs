//! The effective configuration of a topic: its overrides on top of the broker's defaults.

use std::collections::BTreeMap;

use ordered::CollectOrdered;
use protocol::records::{Codec, TimestampType};
use storage::{LocalRetention, LogConfig};

use crate::keys::key::Value;
use crate::keys::key_table;
use crate::keys::topic::{RECORD_NAME_STRATEGY, TOPIC_RECORD_NAME_STRATEGY};
use crate::sources::layers::Layers;

/// The codec of stored batches (`compression.type` and its level).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicCompression {
    /// Batches are stored as the producer sent them.
    Producer,
    /// Batches with a different codec are recompressed.
    Codec(Codec, Option<i32>),
}

/// The subject naming strategy, which determines where a record's schema must be registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// A subject such as `orders-value`.
    Topic,
    /// A subject such as `com.acme.Order`.
    Record,
    /// A subject such as `orders-com.acme.Order`.
    TopicAndRecord,
}

/// Schema validation for keys and values. Both are off by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchemaValidation {
    pub keys: Option<SubjectNameStrategy>,
    pub values: Option<SubjectNameStrategy>,
}

/// The settings of a topic. Sizes are in bytes and times in milliseconds. `None` means unlimited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicConfig {
    /// Whether `cleanup.policy` includes `compact`.
    pub compact: bool,
    /// Whether `cleanup.policy` includes `delete`.
    pub delete: bool,
    pub delete_retention_ms: u64,
    /// `errors.deadletterqueue.group.enable`.
    pub accepts_dead_letters: bool,
    pub(crate) file_delete_delay_ms: u64,
    pub(crate) max_compaction_lag_ms: Option<u64>,
    /// `min.cleanable.dirty.ratio`, in millionths.
    pub min_cleanable_dirty_ppm: u32,
    pub(crate) min_compaction_lag_ms: u64,
    pub compression: TopicCompression,
    pub schema_validation: SchemaValidation,
    /// `ottla.durability`: whether acks=all waits for fsync.
    pub fsync: bool,
    /// The number of appended records after which the broker waits for a flush.
    pub flush_messages: Option<u64>,
    /// The longest time an appended record may stay unflushed.
    pub flush_ms: Option<u64>,
    pub(crate) index_interval_bytes: u32,
    pub(crate) max_decompressed_message_bytes: u32,
    pub max_message_bytes: u32,
    pub(crate) message_timestamp_after_max_ms: Option<u64>,
    pub(crate) message_timestamp_before_max_ms: Option<u64>,
    pub(crate) message_timestamp_type: TimestampType,
    pub(crate) preallocate: bool,
    pub retention_bytes: Option<u64>,
    pub retention_ms: Option<u64>,
    /// How much stays on disk, if the topic has `remote.storage.enable`.
    pub local_retention: Option<LocalRetention>,
    /// `ottla.retention.hold.until`, or 0.
    pub retention_hold_until_ms: i64,
    /// `ottla.backup.exclude`.
    pub is_excluded_from_backup: bool,
    /// `ottla.deletion.protection`.
    pub is_protected: bool,
    pub segment_bytes: u32,
    pub(crate) segment_index_bytes: u32,
    pub(crate) segment_jitter_ms: u64,
    pub(crate) segment_ms: u64,
    /// The broker's `producer.id.expiration.ms`, which applies to every log.
    pub producer_id_expiration_ms: u64,
}

/// Topic settings, by config name.
pub(crate) type TopicValues = BTreeMap<&'static str, Value>;

impl TopicConfig {
    /// Returns this broker's defaults for all topic keys.
    pub(crate) fn default_values(layers: &Layers) -> TopicValues {
        key_table::topic_keys().map(|key| (key.name, layers.topic_default(key))).collect_map()
    }

    /// Returns the settings that the log enforces.
    pub fn log_config(&self) -> LogConfig {
        LogConfig {
            segment_bytes: u64::from(self.segment_bytes),
            segment_ms: self.segment_ms,
            segment_jitter_ms: self.segment_jitter_ms,
            segment_index_bytes: u64::from(self.segment_index_bytes),
            index_interval_bytes: u64::from(self.index_interval_bytes),
            retention_ms: self.retention_ms,
            retention_bytes: self.retention_bytes,
            max_message_bytes: self.max_message_bytes as usize,
            max_decompressed_message_bytes: self.max_decompressed_message_bytes as usize,
            compact: self.compact,
            delete: self.delete,
            delete_retention_ms: self.delete_retention_ms,
            file_delete_delay_ms: self.file_delete_delay_ms,
            max_compaction_lag_ms: self.max_compaction_lag_ms,
            min_cleanable_dirty_ppm: self.min_cleanable_dirty_ppm,
            min_compaction_lag_ms: self.min_compaction_lag_ms,
            timestamp_type: self.message_timestamp_type,
            timestamp_before_max_ms: self.message_timestamp_before_max_ms,
            timestamp_after_max_ms: self.message_timestamp_after_max_ms,
            compression: match self.compression {
                TopicCompression::Producer => None,
                TopicCompression::Codec(codec, level) => Some((codec, level)),
            },
            preallocate: self.preallocate,
            producer_id_expiration_ms: self.producer_id_expiration_ms,
        }
    }

    /// Builds the typed configuration. `values` must have a value for every key.
    pub(crate) fn from_values(values: &TopicValues, producer_id_expiration_ms: u64) -> TopicConfig {
        let values = TopicValueReader(values);
        TopicConfig {
            compact: values.has("cleanup.policy", "compact"),
            delete: values.has("cleanup.policy", "delete"),
            delete_retention_ms: values.unsigned("delete.retention.ms"),
            accepts_dead_letters: values.flag("errors.deadletterqueue.group.enable"),
            file_delete_delay_ms: values.unsigned("file.delete.delay.ms"),
            max_compaction_lag_ms: values.limit("max.compaction.lag.ms"),
            min_cleanable_dirty_ppm: values.ppm("min.cleanable.dirty.ratio"),
            min_compaction_lag_ms: values.unsigned("min.compaction.lag.ms"),
            compression: compression(&values),
            schema_validation: SchemaValidation {
                keys: subject_name_strategy(
                    &values,
                    "confluent.key.schema.validation",
                    "confluent.key.subject.name.strategy",
                ),
                values: subject_name_strategy(
                    &values,
                    "confluent.value.schema.validation",
                    "confluent.value.subject.name.strategy",
                ),
            },
            fsync: values.text("ottla.durability") == "fsync",
            flush_messages: values.limit("flush.messages"),
            flush_ms: values.limit("flush.ms"),
            index_interval_bytes: values.size("index.interval.bytes"),
            max_decompressed_message_bytes: values.size("max.decompressed.message.bytes"),
            max_message_bytes: values.size("max.message.bytes"),
            message_timestamp_after_max_ms: values.limit("message.timestamp.after.max.ms"),
            message_timestamp_before_max_ms: values.limit("message.timestamp.before.max.ms"),
            message_timestamp_type: match values.text("message.timestamp.type") {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            preallocate: values.flag("preallocate"),
            retention_bytes: values.limit("retention.bytes"),
            retention_ms: values.limit("retention.ms"),
            local_retention: values.flag("remote.storage.enable").then(|| local_retention(&values)),
            retention_hold_until_ms: archive::parse_time(values.text("ottla.retention.hold.until")).unwrap_or(0),
            is_excluded_from_backup: values.flag("ottla.backup.exclude"),
            is_protected: values.flag("ottla.deletion.protection"),
            segment_bytes: values.size("segment.bytes"),
            segment_index_bytes: values.size("segment.index.bytes"),
            segment_jitter_ms: values.unsigned("segment.jitter.ms"),
            segment_ms: values.unsigned("segment.ms"),
            producer_id_expiration_ms,
        }
    }
}

fn local_retention(values: &TopicValueReader<'_>) -> LocalRetention {
    let limit = |local, total| {
        let local = values.limit(local).filter(|_| !values.flag("remote.log.copy.disable"));
        local.into_iter().chain(values.limit(total)).min()
    };
    LocalRetention {
        age_ms: limit("local.retention.ms", "retention.ms"),
        size_bytes: limit("local.retention.bytes", "retention.bytes"),
    }
}

fn subject_name_strategy(
    values: &TopicValueReader<'_>,
    validation: &'static str,
    strategy: &'static str,
) -> Option<SubjectNameStrategy> {
    values.flag(validation).then(|| match values.text(strategy) {
        RECORD_NAME_STRATEGY => SubjectNameStrategy::Record,
        TOPIC_RECORD_NAME_STRATEGY => SubjectNameStrategy::TopicAndRecord,
        _ => SubjectNameStrategy::Topic,
    })
}

fn compression(values: &TopicValueReader<'_>) -> TopicCompression {
    let level = |name| i32::try_from(values.integer(name)).ok();
    match values.text("compression.type") {
        "producer" => TopicCompression::Producer,
        "gzip" => TopicCompression::Codec(Codec::Gzip, level("compression.gzip.level").filter(|level| *level != -1)),
        "lz4" => TopicCompression::Codec(Codec::Lz4, level("compression.lz4.level")),
        "zstd" => TopicCompression::Codec(Codec::Zstd, level("compression.zstd.level")),
        "snappy" => TopicCompression::Codec(Codec::Snappy, None),
        _ => TopicCompression::Codec(Codec::None, None),
    }
}

/// Typed access to topic settings. Each value is guaranteed to have the type that `key_table` declares for its key.
struct TopicValueReader<'a>(&'a TopicValues);

impl TopicValueReader<'_> {
    fn get(&self, name: &'static str) -> &Value {
        self.0.get(name).expect("every key in the table has a value")
    }

    fn integer(&self, name: &'static str) -> i64 {
        match self.get(name) {
            Value::Integer(number) => *number,
            other => unreachable!("{name} is a number in the table, not {other}"),
        }
    }

    fn unsigned(&self, name: &'static str) -> u64 {
        u64::try_from(self.integer(name)).unwrap_or(0)
    }

    /// Returns `None` for a negative number or `i64::MAX`, both of which mean unlimited in Kafka.
    fn limit(&self, name: &'static str) -> Option<u64> {
        u64::try_from(self.integer(name)).ok().filter(|number| *number < i64::MAX as u64)
    }

    /// Reads a setting whose definition in `key_table` restricts it to a non-negative `i32`.
    fn size(&self, name: &'static str) -> u32 {
        u32::try_from(self.integer(name)).unwrap_or(0)
    }

    /// Reads a ratio between 0 and 1, in millionths.
    fn ppm(&self, name: &'static str) -> u32 {
        match self.get(name) {
            Value::Double(ratio) => (ratio * 1e6).round() as u32,
            other => unreachable!("{name} is a ratio in the table, not {other}"),
        }
    }

    fn flag(&self, name: &'static str) -> bool {
        *self.get(name) == Value::Boolean(true)
    }

    fn text(&self, name: &'static str) -> &str {
        match self.get(name) {
            Value::Text(text) => text,
            other => unreachable!("{name} is a string in the table, not {other}"),
        }
    }

    fn has(&self, name: &'static str, item: &str) -> bool {
        matches!(self.get(name), Value::List(list) if list.iter().any(|element| element == item))
    }
}
