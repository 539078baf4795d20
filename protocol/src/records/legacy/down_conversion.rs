//! Down-conversion of record batches to message sets for old consumers.

use std::fmt;

use super::super::compression::lz4_with_old_checksum;
use super::super::{Batch, BatchError, Codec, CodecError, Record, TimestampType, batches, compress};
use super::message::MessageFields;
use super::{LOG_APPEND_TIME, MessageFormat, NO_TIMESTAMP};

/// The target format and limits of a down-conversion.
#[derive(Clone, Copy, Debug)]
pub struct DownConversion {
    /// The format that the consumer supports.
    pub format: MessageFormat,
    /// The fetch offset. Uncompressed messages before it are omitted, because some consumers rely on that. A compressed
    /// (wrapper) message is returned whole, and consumers skip its earlier inner messages themselves.
    pub first_offset: i64,
    /// The maximum size of the message set.
    pub max_bytes: usize,
    /// Whether the first message may exceed `max_bytes`.
    pub at_least_one: bool,
    /// The maximum uncompressed size of one batch's records.
    pub max_uncompressed_bytes: usize,
}

/// The result of a down-conversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DownConverted {
    /// The number of records written.
    pub record_count: usize,
    /// The offset after the last fully converted batch, if any.
    pub next_offset: Option<i64>,
    /// Whether a batch was omitted because of the size limit or a conversion error. If so, nothing more may be appended
    /// to the message set.
    pub is_full: bool,
}

/// Converts the batches in `bytes` and appends the messages to `set`. A compressed batch becomes a wrapper message
/// with the same codec. Headers, producer fields and control batches are dropped. Transactional records are included
/// whether committed or not, because old consumers do not know transactions.
///
/// # Errors
/// Only if the first message cannot be converted. A later failure ends the set, so the consumer gets the error on its
/// next fetch.
pub fn down_convert(bytes: &[u8], conversion: &DownConversion, set: &mut Vec<u8>) -> Result<DownConverted, DownError> {
    let mut converted = DownConverted { record_count: 0, next_offset: None, is_full: false };
    for batch in batches(bytes) {
        let done = batch.map_err(DownError::Batch).and_then(|batch| {
            let count = convert_batch(&batch, conversion, set)?;
            Ok((batch.next_offset(), count))
        });
        match done {
            Ok((next_offset, Some(count))) => {
                converted.record_count += count;
                converted.next_offset = Some(next_offset);
            }
            Ok((_, None)) => converted.is_full = true,
            Err(_) if !set.is_empty() => converted.is_full = true,
            Err(error) => return Err(error),
        }
        if converted.is_full {
            break;
        }
    }
    Ok(converted)
}

/// Converts one batch. Returns the number of records written, or `None` if not all of them fit into the message set.
fn convert_batch(
    batch: &Batch<'_>,
    conversion: &DownConversion,
    set: &mut Vec<u8>,
) -> Result<Option<usize>, DownError> {
    if batch.is_control() {
        return Ok(Some(0));
    }
    match batch.codec() {
        Codec::None => convert_uncompressed(batch, conversion, set),
        Codec::Zstd => Err(DownError::Zstd),
        codec => convert_wrapped(batch, codec, conversion, set),
    }
}

/// Writes one message per record.
fn convert_uncompressed(
    batch: &Batch<'_>,
    conversion: &DownConversion,
    set: &mut Vec<u8>,
) -> Result<Option<usize>, DownError> {
    let attributes = attributes(batch, conversion.format);
    let mut count = 0;
    for record in &batch.records(conversion.max_uncompressed_bytes)? {
        let record = record?;
        if record.offset < conversion.first_offset {
            continue;
        }
        let message = fields(&record, record.offset, attributes);
        if !conversion.fits(set, message.size_bytes(conversion.format)) {
            return Ok(None);
        }
        message.write(conversion.format, set);
        count += 1;
    }
    Ok(Some(count))
}

/// Writes one wrapper message that contains all records.
fn convert_wrapped(
    batch: &Batch<'_>,
    codec: Codec,
    conversion: &DownConversion,
    set: &mut Vec<u8>,
) -> Result<Option<usize>, DownError> {
    // Skip the decompression if the output message set is already full.
    if !conversion.fits(set, 1) {
        return Ok(None);
    }
    let attributes = attributes(batch, conversion.format);
    let records = batch.records(conversion.max_uncompressed_bytes)?;
    let mut inner = Vec::with_capacity(records.uncompressed_bytes());
    let mut offsets: Option<(i64, i64)> = None;
    let (mut count, mut max_timestamp) = (0, NO_TIMESTAMP);
    for record in &records {
        let record = record?;
        let first = offsets.map_or(record.offset, |(first, _)| first);
        offsets = Some((first, record.offset));
        let offset = match conversion.format {
            MessageFormat::V0 => record.offset,
            MessageFormat::V1 => record.offset.saturating_sub(first),
        };
        let message = fields(&record, offset, attributes);
        // Apply the uncompressed size limit to the converted messages too. They are larger than the records that they
        // replace, several times larger for small records.
        let max_bytes = conversion.max_uncompressed_bytes;
        if inner.len() + message.size_bytes(conversion.format) > max_bytes {
            return Err(BatchError::Compression(CodecError::TooLarge { max_bytes }).into());
        }
        message.write(conversion.format, &mut inner);
        max_timestamp = max_timestamp.max(record.timestamp);
        count += 1;
    }
    let Some((_, last_offset)) = offsets else { return Ok(Some(0)) };
    let value = match (codec, conversion.format) {
        (Codec::Lz4, MessageFormat::V0) => lz4_with_old_checksum(&inner),
        _ => compress(codec, None, &inner),
    };
    let wrapper = MessageFields {
        offset: last_offset,
        attributes: attributes | codec.id(),
        timestamp: max_timestamp,
        key: None,
        value: Some(&value),
    };
    if !conversion.fits(set, wrapper.size_bytes(conversion.format)) {
        return Ok(None);
    }
    wrapper.write(conversion.format, set);
    Ok(Some(count))
}

impl DownConversion {
    fn fits(&self, set: &[u8], size_bytes: usize) -> bool {
        (set.is_empty() && self.at_least_one) || set.len().saturating_add(size_bytes) <= self.max_bytes
    }
}

fn fields<'r>(record: &Record<'r>, offset: i64, attributes: u8) -> MessageFields<'r> {
    MessageFields { offset, attributes, timestamp: record.timestamp, key: record.key, value: record.value }
}

fn attributes(batch: &Batch<'_>, format: MessageFormat) -> u8 {
    match (format, batch.timestamp_type()) {
        (MessageFormat::V1, TimestampType::LogAppendTime) => LOG_APPEND_TIME,
        _ => 0,
    }
}

/// Why a batch cannot be down-converted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DownError {
    /// The batch is compressed with zstd, which old consumers do not support.
    Zstd,
    /// The batch is malformed or exceeds the size limit.
    Batch(BatchError),
}

impl From<BatchError> for DownError {
    fn from(error: BatchError) -> DownError {
        DownError::Batch(error)
    }
}

impl fmt::Display for DownError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DownError::Zstd => write!(f, "the batch is compressed with zstd, which old consumers do not support"),
            DownError::Batch(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for DownError {}
