//! Streams over every record of a batch without retaining any, regardless of their size.

use super::compression::Stream;
use super::record_source::{ReadError, RecordSource, Uncompressed, byte, skip, varint, varlong};
use super::varint::Cursor;
use super::{Batch, BatchError};

/// The timestamp of a record whose producer set none.
const NO_TIMESTAMP: i64 = -1;

/// A record's metadata, without its contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordOutline {
    /// The record's zero-based index in the batch.
    pub index: u32,
    /// The record's own timestamp in ms, regardless of the batch's timestamp type.
    pub timestamp: i64,
    /// The offset relative to the base offset. It equals `index` in a well-formed produced batch.
    pub offset_delta: i32,
    /// Whether the key is non-null.
    pub has_key: bool,
    /// The uncompressed size of the record, without its length prefix.
    pub body_bytes: usize,
}

/// The summary that [`walk_records`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalkSummary {
    /// The size of the records without compression.
    pub uncompressed_bytes: usize,
    /// The largest timestamp in ms, or -1 when no record has one.
    pub max_timestamp: i64,
    /// Whether the offsets are consecutive from the base offset.
    pub is_in_order: bool,
    /// Whether every client's decoder can read the records. Some do not support rare forms of compressed streams, such
    /// as concatenated streams or linked LZ4 blocks.
    pub is_common: bool,
}

/// Calls `visit` with every record of a batch, and checks that the records are well-formed and match the header's
/// count.
///
/// Compressed records are decompressed incrementally into a reused buffer, and uncompressed records are read in place.
/// Other header fields, such as the maximum timestamp, are not checked against the records.
///
/// # Errors
/// If the records exceed `max_uncompressed_bytes` or fail to decompress, a record is malformed, or bytes follow the
/// last record.
pub fn walk_records(
    batch: &Batch<'_>,
    max_uncompressed_bytes: usize,
    visit: impl FnMut(&RecordOutline),
) -> Result<WalkSummary, BatchError> {
    let count = u32::try_from(batch.record_count()).map_err(|_| BatchError::NegativeCount(batch.record_count()))?;
    let body = batch.body();
    // Some writers omit the compressed stream of an empty batch.
    let is_empty = count == 0 && body.is_empty();
    match Stream::new(batch.codec(), body, max_uncompressed_bytes).filter(|_| !is_empty) {
        Some(stream) => walk(stream, batch.base_timestamp(), count, visit),
        None if body.len() > max_uncompressed_bytes => {
            Err(super::CodecError::TooLarge { max_bytes: max_uncompressed_bytes }.into())
        }
        None => walk(Uncompressed::new(body), batch.base_timestamp(), count, visit),
    }
}

fn walk(
    mut source: impl RecordSource,
    base_timestamp: i64,
    count: u32,
    mut visit: impl FnMut(&RecordOutline),
) -> Result<WalkSummary, BatchError> {
    let (mut max_timestamp, mut is_in_order) = (NO_TIMESTAMP, true);
    for index in 0..count {
        let outline = match read_buffered(source.rest(), base_timestamp, index) {
            Some((outline, bytes)) => {
                source.advance(bytes);
                outline
            }
            None => read(&mut source, base_timestamp, index).map_err(|error| error.into_batch_error(index))?,
        };
        max_timestamp = max_timestamp.max(outline.timestamp);
        is_in_order &= i64::from(outline.offset_delta) == i64::from(index);
        visit(&outline);
    }
    if source.rest().is_empty() {
        // Validate the end of the compressed stream too.
        source.refill()?;
    }
    match source.rest().len() {
        0 => {}
        left_over => return Err(BatchError::BytesLeftOver(left_over)),
    }
    let (uncompressed_bytes, is_common) = (source.total_bytes(), source.is_portable());
    Ok(WalkSummary { uncompressed_bytes, max_timestamp, is_in_order, is_common })
}

/// The fast path for a record that is fully buffered and well-formed, as most are. Returns the record and its size. It
/// is several times faster than [`read`], which handles the other cases and reports errors.
#[inline(always)]
fn read_buffered(buffered: &[u8], base_timestamp: i64, index: u32) -> Option<(RecordOutline, usize)> {
    let mut all = Cursor { rest: buffered };
    let length = usize::try_from(all.varint()?).ok()?;
    let mut record = Cursor { rest: all.take(length)? };
    record.byte()?;
    let timestamp = base_timestamp.wrapping_add(record.varlong()?);
    let offset_delta = record.varint()?;
    let has_key = skip_buffered_nullable(&mut record)?;
    skip_buffered_nullable(&mut record)?;
    for _ in 0..u32::try_from(record.varint()?).ok()? {
        skip_buffered_nullable(&mut record)?.then_some(())?;
        skip_buffered_nullable(&mut record)?;
    }
    let outline = RecordOutline { index, timestamp, offset_delta, has_key, body_bytes: length };
    record.rest.is_empty().then(|| (outline, buffered.len() - all.rest.len()))
}

#[inline(always)]
fn skip_buffered_nullable(record: &mut Cursor<'_>) -> Option<bool> {
    match usize::try_from(record.varint()?) {
        Ok(length) => record.take(length).map(|_| true),
        Err(_) => Some(false),
    }
}

fn read(source: &mut impl RecordSource, base_timestamp: i64, index: u32) -> Result<RecordOutline, ReadError> {
    let length = usize::try_from(varint(source)?).map_err(|_| ReadError::Malformed("its length is negative"))?;
    let start = source.position();
    // Skip the record's attributes byte: no attributes are defined, and Kafka ignores it too.
    byte(source)?;
    // Let the sum wrap on overflow, as in Java: producers that write extreme timestamps rely on that.
    let timestamp = base_timestamp.wrapping_add(varlong(source)?);
    let offset_delta = varint(source)?;
    let has_key = skip_nullable(source)?;
    skip_nullable(source)?;
    let headers = varint(source)?;
    if headers < 0 {
        return Err(ReadError::Malformed("its header count is negative"));
    }
    // A huge header count cannot prolong this loop: each header takes at least two bytes, so the input runs out first.
    for _ in 0..headers {
        if !skip_nullable(source)? {
            return Err(ReadError::Malformed("a header key is null"));
        }
        skip_nullable(source)?;
    }
    match source.position() - start == length {
        true => Ok(RecordOutline { index, timestamp, offset_delta, has_key, body_bytes: length }),
        false => Err(ReadError::Malformed("its length does not match its content")),
    }
}

/// Skips a nullable field and returns whether it was non-null. As in Kafka, any negative length means null.
fn skip_nullable(source: &mut impl RecordSource) -> Result<bool, ReadError> {
    match usize::try_from(varint(source)?) {
        Ok(length) => skip(source, length).map(|()| true),
        Err(_) => Ok(false),
    }
}
