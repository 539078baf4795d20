//! Log configuration.

use protocol::records::{Codec, TimestampType};

/// The configuration of one partition log. Fields correspond to Kafka's topic configs. Changes take effect
/// immediately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`: the segment rolls before it would exceed this size.
    pub segment_bytes: u64,
    /// `segment.ms`: a segment older than this rolls at the next append.
    pub segment_ms: u64,
    /// `segment.jitter.ms`: the maximum jitter subtracted from `segment_ms`, so that segments do not all roll at once.
    pub segment_jitter_ms: u64,
    /// `segment.index.bytes`: the segment rolls when one of its indexes reaches this size.
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`: bytes of data between two index entries.
    pub index_interval_bytes: u64,
    /// `retention.ms`; `None` means no limit.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`; `None` is no limit.
    pub retention_bytes: Option<u64>,
    /// `max.message.bytes`: the maximum stored size of a batch.
    pub max_message_bytes: usize,
    /// `max.decompressed.message.bytes`: the maximum size of a record in a batch that its producer compressed.
    pub max_decompressed_message_bytes: usize,
    /// `cleanup.policy` has `compact`: every record needs a key.
    pub compact: bool,
    /// `cleanup.policy` has `delete`: retention applies.
    pub delete: bool,
    /// `min.cleanable.dirty.ratio` in parts per million: compaction starts when the dirty ratio exceeds this.
    pub min_cleanable_dirty_ppm: u32,
    /// `min.compaction.lag.ms`: records younger than this are not compacted.
    pub min_compaction_lag_ms: u64,
    /// `max.compaction.lag.ms`: records older than this are compacted regardless of the dirty ratio; `None` means no
    /// limit.
    pub max_compaction_lag_ms: Option<u64>,
    /// `delete.retention.ms`: how long a tombstone is kept after compaction first sees it.
    pub delete_retention_ms: u64,
    /// `file.delete.delay.ms`: how long the files of deleted segments and logs stay on disk.
    pub file_delete_delay_ms: u64,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far in the past a record's timestamp may be; `None` means no limit.
    pub timestamp_before_max_ms: Option<u64>,
    /// `message.timestamp.after.max.ms`: how far in the future a record's timestamp may be; `None` means no limit.
    pub timestamp_after_max_ms: Option<u64>,
    /// `compression.type` and its level; `None` keeps the producer's codec.
    pub compression: Option<(Codec, Option<i32>)>,
    /// `preallocate`: reserve the disk space for a whole segment at once instead of in growing steps.
    pub preallocate: bool,
    /// `producer.id.expiration.ms`: the state of a producer that is idle for this long is removed.
    pub producer_id_expiration_ms: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 60 * 60 * 1000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: Some(7 * 24 * 60 * 60 * 1000),
            retention_bytes: None,
            max_message_bytes: 1_048_588,
            max_decompressed_message_bytes: 2_147_483_639,
            compact: false,
            delete: true,
            min_cleanable_dirty_ppm: 500_000,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: None,
            delete_retention_ms: 24 * 60 * 60 * 1000,
            // The default is no delay, because code that opens a log directly rarely runs the step that deletes the
            // files later.
            file_delete_delay_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: None,
            timestamp_after_max_ms: Some(60 * 60 * 1000),
            compression: None,
            preallocate: false,
            producer_id_expiration_ms: 24 * 60 * 60 * 1000,
        }
    }
}

/// Limits shared by all logs of a log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedLimits {
    /// The size in bytes of the cache of recent batches, which serves readers at the log end.
    pub tail_cache_bytes: usize,
    /// The maximum bytes that readers keep memory-mapped at a time. Beyond this, reads copy the data instead.
    pub mapped_bytes: usize,
    /// The size in bytes up to which compaction decompresses a batch in memory. A larger batch is decompressed into a
    /// temporary file.
    pub decompress_bytes: usize,
    /// The maximum number of idempotent producers that one log tracks.
    pub producers_per_log: usize,
    /// The bytes that a log may grow before it gets a new restart point (a position from which crash recovery can
    /// resume) at the next checkpoint. Crash recovery reads up to this much of a log, plus the data appended since the
    /// last checkpoint.
    pub restart_interval_bytes: u64,
    /// How many segments of the whole process keep their data file open. Beyond this, each flush closes its log's files.
    pub open_files_max: usize,
}

impl Default for SharedLimits {
    fn default() -> Self {
        SharedLimits {
            tail_cache_bytes: 8 << 20,
            mapped_bytes: 64 << 20,
            decompress_bytes: 64 << 20,
            producers_per_log: 10_000,
            restart_interval_bytes: 1 << 20,
            open_files_max: usize::MAX,
        }
    }
}
