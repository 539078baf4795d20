//! Validation of produced batches before offsets are assigned, following Kafka's checks. Where the batch header
//! disagrees with the records, the records are trusted.

use std::fmt;

use bytes::{Bytes, BytesMut};
use protocol::records::{
    Batch, BatchError, Codec, CodecError, RecordOutline, RewriteError, TimestampType, WalkSummary, patch, rewrite,
    walk_records,
};

use crate::config::LogConfig;
use crate::error::{AppendError, RecordError};
use crate::spill::UNCOMPRESSED_MAX_BYTES;

/// The source of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer. The batch is fully validated.
    Client,
    /// A producer, on a thread that must not block. A batch that is expensive to validate or must be rewritten is
    /// returned as [`AppendError::NeedsBlockingThread`].
    ClientNonBlocking,
    /// One of this broker's coordinators. Its batches are valid by construction and may be control batches.
    Coordinator,
}

impl AppendOrigin {
    /// Whether the batch comes from a producer.
    pub(crate) fn is_client(self) -> bool {
        self != AppendOrigin::Coordinator
    }
}

/// The largest uncompressed batch that is validated on a thread that must not block; about a millisecond of work. Only
/// larger batches have to wait for other decompressions to finish, so validation up to this size never blocks.
const NON_BLOCKING_MAX_BYTES: usize = 1 << 20;

/// The timestamp of a record without a timestamp.
const NO_TIMESTAMP: i64 = -1;

/// The maximum number of record errors reported for a batch. The producer learns of the rest after fixing these.
const RECORD_ERRORS_MAX: usize = 1_000;

/// Validates a batch and converts it to the topic's stored form. Does not assign offsets.
pub(crate) fn prepare(
    bytes: Bytes,
    config: &LogConfig,
    origin: AppendOrigin,
    now_ms: i64,
) -> Result<BytesMut, AppendError> {
    let batch = Batch::parse(&bytes).map_err(|error| match error {
        BatchError::UnsupportedMagic(_) => invalid(error.to_string()),
        other => other.into(),
    })?;
    if batch.size_bytes() != bytes.len() {
        return Err(invalid("a produce request must contain exactly one batch per partition".into()));
    }
    if origin == AppendOrigin::Coordinator {
        return Ok(into_mutable(bytes));
    }
    if bytes.len() > config.max_message_bytes {
        return Err(AppendError::TooLarge { size: bytes.len(), limit: config.max_message_bytes });
    }
    if !batch.is_crc_valid() {
        return Err(AppendError::Corrupt("its checksum does not match".into()));
    }
    check_header(&batch)?;
    let is_non_blocking = origin == AppendOrigin::ClientNonBlocking;
    let max_bytes = if is_non_blocking { NON_BLOCKING_MAX_BYTES } else { UNCOMPRESSED_MAX_BYTES };
    let summary = match check_records(&batch, config, now_ms, max_bytes) {
        Err(AppendError::UncompressedTooLarge { .. }) if is_non_blocking => {
            return Err(AppendError::NeedsBlockingThread(bytes));
        }
        summary => summary?,
    };

    let claims_append_time = batch.timestamp_type() == TimestampType::LogAppendTime;
    let has_correct_timestamps = !claims_append_time && batch.max_timestamp() == summary.max_timestamp;
    let mut owned = match rewrite_codec(&batch, &summary, config) {
        Some(_) if is_non_blocking => return Err(AppendError::NeedsBlockingThread(bytes)),
        Some(codec) => into_mutable(rewrite_batch(&batch, &summary, codec, config)?),
        None => into_mutable(bytes),
    };
    if config.timestamp_type == TimestampType::LogAppendTime {
        patch::set_log_append_time(&mut owned, now_ms);
    } else if !has_correct_timestamps {
        patch::set_create_time(&mut owned, summary.max_timestamp);
    }
    Ok(owned)
}

/// Returns a mutable buffer: the original if it is uniquely owned, otherwise a copy.
///
/// The in-memory cache of recent batches retains the result, and with it the whole allocation. A buffer with much
/// unused capacity after the data is therefore copied too. Unused space before the data is not checked here, so the
/// caller must limit it.
fn into_mutable(bytes: Bytes) -> BytesMut {
    match bytes.try_into_mut() {
        Ok(owned) if owned.capacity() <= 2 * owned.len() => owned,
        Ok(oversized) => BytesMut::from(&oversized[..]),
        Err(shared) => BytesMut::from(&shared[..]),
    }
}

fn invalid(reason: String) -> AppendError {
    AppendError::InvalidRecord { reason, records: Vec::new() }
}

fn check_header(batch: &Batch<'_>) -> Result<(), AppendError> {
    if batch.base_offset() != 0 {
        return Err(invalid(format!("the base offset of a produced batch must be 0, not {}", batch.base_offset())));
    }
    if batch.is_control() {
        return Err(invalid("clients must not write control batches".into()));
    }
    if batch.record_count() <= 0 {
        return Err(invalid(format!("a batch must contain at least one record, not {}", batch.record_count())));
    }
    if batch.last_offset_delta() != batch.record_count() - 1 {
        let (delta, count) = (batch.last_offset_delta(), batch.record_count());
        return Err(invalid(format!("the last offset delta {delta} does not match the record count {count}")));
    }
    if batch.has_producer_id() && batch.base_sequence() < 0 {
        return Err(invalid("a batch with a producer id must have a sequence number".into()));
    }
    Ok(())
}

/// Validates every record. Continues after the first invalid one, because some producers drop the reported records and
/// resend the rest.
fn check_records(
    batch: &Batch<'_>,
    config: &LogConfig,
    now_ms: i64,
    max_bytes: usize,
) -> Result<WalkSummary, AppendError> {
    let rules = RecordRules::new(batch, config, now_ms);
    let (mut violations, mut largest_bytes) = (Violations::default(), 0);
    let summary = walk_records(batch, max_bytes, |record| {
        largest_bytes = largest_bytes.max(record.body_bytes);
        if let Some(violation) = rules.violation(record) {
            violations.add(record, violation);
        }
    });
    let summary = summary.map_err(|error| match error {
        BatchError::Compression(CodecError::TooLarge { max_bytes }) => {
            AppendError::UncompressedTooLarge { limit: max_bytes }
        }
        error => error.into(),
    })?;
    let limit = config.max_decompressed_message_bytes;
    if largest_bytes > limit && batch.codec() != Codec::None {
        return Err(invalid(format!(
            "a record has {largest_bytes} bytes after decompression, which exceeds max.decompressed.message.bytes={limit}"
        )));
    }
    violations.into_result()?;
    Ok(summary)
}

/// The topic's requirements for each record.
struct RecordRules {
    needs_key: bool,
    /// Whether the topic uses CreateTime.
    has_create_time: bool,
    /// Whether the producer set the batch's LogAppendTime flag in a case where that makes the records invalid.
    has_invalid_append_time: bool,
    now_ms: i64,
    before_max_ms: i64,
    after_max_ms: i64,
}

impl RecordRules {
    fn new(batch: &Batch<'_>, config: &LogConfig, now_ms: i64) -> RecordRules {
        let has_create_time = config.timestamp_type == TimestampType::CreateTime;
        let claims_append_time = batch.timestamp_type() == TimestampType::LogAppendTime;
        let limit = |limit: Option<u64>| limit.and_then(|limit| i64::try_from(limit).ok()).unwrap_or(i64::MAX);
        RecordRules {
            needs_key: config.compact,
            has_create_time,
            // A producer must not set the LogAppendTime flag. Like Kafka, tolerate it on a CreateTime topic, provided
            // that the batch has a maximum timestamp.
            has_invalid_append_time: claims_append_time && (!has_create_time || batch.max_timestamp() == NO_TIMESTAMP),
            now_ms,
            before_max_ms: limit(config.timestamp_before_max_ms),
            after_max_ms: limit(config.timestamp_after_max_ms),
        }
    }

    fn violation(&self, record: &RecordOutline) -> Option<RecordViolation> {
        if self.needs_key && !record.has_key {
            return Some(RecordViolation::NoKey);
        }
        if self.has_invalid_append_time {
            return Some(RecordViolation::LogAppendTime);
        }
        if !self.has_create_time || record.timestamp == NO_TIMESTAMP {
            return None;
        }
        // The subtraction wraps as in Kafka's Java code, which also treats extreme timestamps as out of range.
        let age_ms = self.now_ms.wrapping_sub(record.timestamp);
        let is_out_of_range = age_ms > self.before_max_ms || age_ms.wrapping_neg() > self.after_max_ms;
        is_out_of_range.then_some(RecordViolation::Timestamp(record.timestamp))
    }
}

/// Why a record is invalid.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RecordViolation {
    NoKey,
    Timestamp(i64),
    LogAppendTime,
}

impl fmt::Display for RecordViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordViolation::NoKey => write!(f, "Compacted topic cannot accept message without key"),
            RecordViolation::Timestamp(timestamp) => write!(
                f,
                "Timestamp {timestamp} is outside the range that message.timestamp.before.max.ms and \
                 message.timestamp.after.max.ms allow"
            ),
            RecordViolation::LogAppendTime => write!(f, "Producers must not set the timestamp type to LogAppendTime"),
        }
    }
}

#[derive(Default)]
struct Violations {
    reported: Vec<(u32, RecordViolation)>,
    count: usize,
    has_timestamp_violation: bool,
}

impl Violations {
    fn add(&mut self, record: &RecordOutline, violation: RecordViolation) {
        self.count += 1;
        self.has_timestamp_violation |= violation != RecordViolation::NoKey;
        if self.reported.len() < RECORD_ERRORS_MAX {
            self.reported.push((record.index, violation));
        }
    }

    /// Rejects the batch if any record is invalid. Any timestamp violation makes the error `InvalidTimestamp`.
    fn into_result(self) -> Result<(), AppendError> {
        let Some((index, first)) = self.reported.first() else { return Ok(()) };
        let reason = format!("{} records in the batch were rejected; record {index}: {first}", self.count);
        let to_error =
            |(index, violation): &(u32, RecordViolation)| RecordError { index: *index, reason: violation.to_string() };
        let records = self.reported.iter().map(to_error).collect();
        Err(match self.has_timestamp_violation {
            true => AppendError::InvalidTimestamp { reason, records },
            false => AppendError::InvalidRecord { reason, records },
        })
    }
}

/// Returns the codec and level for a rewrite, if the batch needs one: the topic requires another codec, or some
/// consumers could not read the batch as it is.
fn rewrite_codec(batch: &Batch<'_>, summary: &WalkSummary, config: &LogConfig) -> Option<(Codec, Option<i32>)> {
    let wanted = config.compression.unwrap_or((batch.codec(), None));
    let is_storable = wanted.0 == batch.codec() && summary.is_in_order && summary.is_common;
    (!is_storable).then_some(wanted)
}

fn rewrite_batch(
    batch: &Batch<'_>,
    summary: &WalkSummary,
    codec: (Codec, Option<i32>),
    config: &LogConfig,
) -> Result<Bytes, AppendError> {
    rewrite(batch, summary, codec, config.max_message_bytes).map_err(|error| match error {
        RewriteError::TooLarge { max_bytes } => AppendError::RecompressedTooLarge { limit: max_bytes },
        RewriteError::Batch(error) => error.into(),
    })
}
