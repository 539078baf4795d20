//! The records inside a batch.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;

use super::compression::{Stream, decompress};
use super::varint::Cursor;
use super::{Batch, BatchError, Codec, TimestampType};

/// One record, borrowed from its batch or from the batch's decompressed data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The offset in the log.
    pub offset: i64,
    /// The timestamp in ms that the producer set, or -1 if it set none. If the batch uses LogAppendTime, this is the
    /// batch's timestamp instead.
    pub timestamp: i64,
    /// The key. `None` is a null key, which differs from an empty key.
    pub key: Option<&'a [u8]>,
    /// The value. `None` is a null value, which is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The headers, in the order in which the producer added them. A header key may occur more than once (KIP-82).
    pub headers: Headers<'a>,
    pub(super) offset_delta: i32,
    pub(super) attributes: u8,
}

/// The headers of one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Headers<'a> {
    /// The encoded, already validated headers, without their count.
    pub(super) bytes: &'a [u8],
    pub(super) count: usize,
}

/// One header. Keys are UTF-8 by convention, but this is not validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The header key, which is never null.
    pub key: &'a [u8],
    /// The header value; `None` for a null value.
    pub value: Option<&'a [u8]>,
}

impl<'a> Headers<'a> {
    /// Returns the number of headers.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether the record has no headers.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Iterates over the headers in order.
    pub fn iter(&self) -> impl Iterator<Item = Header<'a>> + use<'a> {
        let mut cursor = Cursor { rest: self.bytes };
        (0..self.count).map_while(move |_| read_header(&mut cursor).ok())
    }
}

impl<'a> Batch<'a> {
    /// Returns the batch's records, borrowed if uncompressed and otherwise fully decompressed.
    ///
    /// # Errors
    /// If the records exceed `max_uncompressed_bytes`, fail to decompress or have a negative count. Malformed records
    /// and a wrong count are detected during iteration.
    pub fn records(&self, max_uncompressed_bytes: usize) -> Result<RecordSet<'a>, BatchError> {
        let count = u32::try_from(self.record_count()).map_err(|_| BatchError::NegativeCount(self.record_count()))?;
        let data = match self.codec() {
            Codec::None if self.body().len() > max_uncompressed_bytes => {
                return Err(super::CodecError::TooLarge { max_bytes: max_uncompressed_bytes }.into());
            }
            Codec::None => Cow::Borrowed(self.body()),
            // Some writers omit the compressed stream of an empty batch.
            _ if count == 0 && self.body().is_empty() => Cow::Borrowed(self.body()),
            codec => Cow::Owned(decompress(codec, self.body(), max_uncompressed_bytes)?),
        };
        Ok(RecordSet { data: RecordBytes::InMemory(data), base: DeltaBase::of(self), indexes: 0..count })
    }

    /// Passes the decompressed records to `write` piece by piece, until it returns false.
    ///
    /// # Errors
    /// When the records take more than `max_uncompressed_bytes` or do not decompress.
    pub fn decompress_to(
        &self,
        max_uncompressed_bytes: usize,
        mut write: impl FnMut(&[u8]) -> bool,
    ) -> Result<(), BatchError> {
        let Some(mut stream) = Stream::new(self.codec(), self.body(), max_uncompressed_bytes) else {
            write(self.body());
            return Ok(());
        };
        while stream.refill()? && write(stream.rest()) {
            stream.advance(stream.rest().len());
        }
        Ok(())
    }

    /// The records of the batch, read from the complete output of [`Batch::decompress_to`].
    ///
    /// # Errors
    /// When their count is negative.
    pub fn records_in(&self, decompressed: Bytes) -> Result<RecordSet<'a>, BatchError> {
        let count = u32::try_from(self.record_count()).map_err(|_| BatchError::NegativeCount(self.record_count()))?;
        Ok(RecordSet { data: RecordBytes::Supplied(decompressed), base: DeltaBase::of(self), indexes: 0..count })
    }
}

/// The uncompressed records of a batch.
#[derive(Clone, Debug)]
enum RecordBytes<'a> {
    InMemory(Cow<'a, [u8]>),
    Supplied(Bytes),
}

impl std::ops::Deref for RecordBytes<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            RecordBytes::InMemory(bytes) => bytes,
            RecordBytes::Supplied(bytes) => bytes,
        }
    }
}

/// The base values for the records' offset and timestamp deltas.
#[derive(Clone, Copy, Debug)]
struct DeltaBase {
    offset: i64,
    timestamp: i64,
    /// With LogAppendTime, the timestamp of every record.
    append_timestamp: Option<i64>,
}

impl DeltaBase {
    fn of(batch: &Batch<'_>) -> DeltaBase {
        let append_timestamp = (batch.timestamp_type() == TimestampType::LogAppendTime).then(|| batch.max_timestamp());
        DeltaBase { offset: batch.base_offset(), timestamp: batch.base_timestamp(), append_timestamp }
    }
}

/// The records of one batch, or of a piece of it, decompressed.
#[derive(Clone, Debug)]
pub struct RecordSet<'a> {
    data: RecordBytes<'a>,
    base: DeltaBase,
    /// The positions of these records in their batch, according to its header.
    indexes: Range<u32>,
}

impl<'a> RecordSet<'a> {
    /// Some consecutive records of `batch`.
    pub(super) fn piece(batch: &Batch<'_>, data: Vec<u8>, indexes: Range<u32>) -> RecordSet<'a> {
        RecordSet { data: RecordBytes::InMemory(Cow::Owned(data)), base: DeltaBase::of(batch), indexes }
    }

    /// The number of records according to the batch header.
    pub fn len(&self) -> usize {
        self.indexes.len()
    }

    /// Whether the batch header's record count is 0.
    pub fn is_empty(&self) -> bool {
        self.indexes.is_empty()
    }

    /// The size of the records without compression.
    pub fn uncompressed_bytes(&self) -> usize {
        self.data.len()
    }

    /// Iterates over the records in order. The iteration ends after the first error.
    pub fn iter(&self) -> RecordIter<'_> {
        let Range { start, end } = self.indexes;
        RecordIter { cursor: Cursor { rest: &self.data }, base: self.base, end, next: Some(start) }
    }
}

impl<'s> IntoIterator for &'s RecordSet<'_> {
    type Item = Result<Record<'s>, BatchError>;
    type IntoIter = RecordIter<'s>;

    fn into_iter(self) -> RecordIter<'s> {
        self.iter()
    }
}

/// The iterator that [`RecordSet::iter`] returns.
#[derive(Clone, Debug)]
pub struct RecordIter<'s> {
    cursor: Cursor<'s>,
    base: DeltaBase,
    /// The index after the last record.
    end: u32,
    /// The index of the next record; `None` once the iterator has returned the end or an error.
    next: Option<u32>,
}

impl<'s> Iterator for RecordIter<'s> {
    type Item = Result<Record<'s>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.next.take()?;
        if index == self.end {
            let left_over = self.cursor.rest.len();
            return (left_over > 0).then_some(Err(BatchError::BytesLeftOver(left_over)));
        }
        match read_record(&mut self.cursor, self.base) {
            Ok(record) => {
                self.next = Some(index + 1);
                Some(Ok(record))
            }
            Err(reason) => Some(Err(BatchError::InvalidRecord { index, reason })),
        }
    }
}

impl std::iter::FusedIterator for RecordIter<'_> {}

/// A human-readable description of why a record is invalid.
type Reason = &'static str;

const INVALID_VARINT: Reason = "a varint is truncated or too long";

fn read_record<'s>(cursor: &mut Cursor<'s>, base: DeltaBase) -> Result<Record<'s>, Reason> {
    let length = cursor.varint().ok_or(INVALID_VARINT)?;
    let length = usize::try_from(length).map_err(|_| "its length is negative")?;
    let mut body = Cursor { rest: cursor.take(length).ok_or("it is longer than the batch")? };
    let attributes = body.byte().ok_or("it is shorter than its attributes")?;
    let timestamp_delta = body.varlong().ok_or(INVALID_VARINT)?;
    let offset_delta = body.varint().ok_or(INVALID_VARINT)?;
    let key = read_nullable(&mut body)?;
    let value = read_nullable(&mut body)?;
    let headers = read_headers(&mut body)?;
    if !body.rest.is_empty() {
        return Err("its length is larger than its content");
    }
    Ok(Record {
        // Let the sum wrap on overflow, as in Java: producers that write extreme timestamps rely on that.
        timestamp: base.append_timestamp.unwrap_or(base.timestamp.wrapping_add(timestamp_delta)),
        offset: base.offset.saturating_add(i64::from(offset_delta)),
        key,
        value,
        headers,
        offset_delta,
        attributes,
    })
}

/// Reads a nullable byte field. As in Kafka, any negative length means null.
fn read_nullable<'s>(cursor: &mut Cursor<'s>) -> Result<Option<&'s [u8]>, Reason> {
    match usize::try_from(cursor.varint().ok_or(INVALID_VARINT)?) {
        Ok(length) => cursor.take(length).map(Some).ok_or("a key or value is longer than the record"),
        Err(_) => Ok(None),
    }
}

fn read_headers<'s>(cursor: &mut Cursor<'s>) -> Result<Headers<'s>, Reason> {
    let count = cursor.varint().ok_or(INVALID_VARINT)?;
    let count = usize::try_from(count).map_err(|_| "its header count is negative")?;
    // A huge header count cannot prolong this loop: each header takes at least two bytes, so the input runs out first.
    let start = cursor.rest;
    for _ in 0..count {
        read_header(cursor)?;
    }
    Ok(Headers { bytes: &start[..start.len() - cursor.rest.len()], count })
}

fn read_header<'s>(cursor: &mut Cursor<'s>) -> Result<Header<'s>, Reason> {
    let key_length = cursor.varint().ok_or(INVALID_VARINT)?;
    let key_length = usize::try_from(key_length).map_err(|_| "a header key is null")?;
    let key = cursor.take(key_length).ok_or("a header key is longer than the record")?;
    Ok(Header { key, value: read_nullable(cursor)? })
}
