//! A batch's records as a byte stream: borrowed if uncompressed, and otherwise decompressed incrementally.

use super::compression::Stream;
use super::{BatchError, CodecError};

/// A batch's uncompressed record bytes, read once and in order through a buffer.
pub(super) trait RecordSource {
    /// Returns the buffered, unread bytes.
    fn rest(&self) -> &[u8];

    /// Consumes `bytes` of the buffered bytes.
    fn advance(&mut self, bytes: usize);

    /// Refills an empty buffer. Returns false at the end.
    fn refill(&mut self) -> Result<bool, CodecError>;

    /// Returns the number of uncompressed bytes that the source has made available so far, read or not.
    fn total_bytes(&self) -> usize;

    /// Whether every Kafka client can decompress this stream. For example, gzip data with several members does not
    /// qualify.
    fn is_portable(&self) -> bool;

    /// How many bytes were read.
    fn position(&self) -> usize {
        self.total_bytes() - self.rest().len()
    }
}

/// Records that are not compressed.
pub(super) struct Uncompressed<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Uncompressed<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Uncompressed<'a> {
        Uncompressed { bytes, at: 0 }
    }
}

impl RecordSource for Uncompressed<'_> {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.at..]
    }

    fn advance(&mut self, bytes: usize) {
        self.at += bytes;
    }

    fn refill(&mut self) -> Result<bool, CodecError> {
        Ok(false)
    }

    fn total_bytes(&self) -> usize {
        self.bytes.len()
    }

    fn is_portable(&self) -> bool {
        true
    }
}

impl RecordSource for Stream<'_> {
    fn rest(&self) -> &[u8] {
        self.rest()
    }

    fn advance(&mut self, bytes: usize) {
        self.advance(bytes);
    }

    fn refill(&mut self) -> Result<bool, CodecError> {
        self.refill()
    }

    fn total_bytes(&self) -> usize {
        self.total_bytes()
    }

    fn is_portable(&self) -> bool {
        self.is_portable()
    }
}

/// Why reading a stream failed.
pub(super) enum ReadError {
    /// A record is malformed, with a human-readable reason.
    Malformed(&'static str),
    Codec(CodecError),
}

impl ReadError {
    /// Converts this to a `BatchError` for the record at `index`.
    pub(super) fn into_batch_error(self, index: u32) -> BatchError {
        match self {
            ReadError::Malformed(reason) => BatchError::InvalidRecord { index, reason },
            ReadError::Codec(error) => error.into(),
        }
    }
}

impl From<CodecError> for ReadError {
    fn from(error: CodecError) -> ReadError {
        ReadError::Codec(error)
    }
}

const INVALID_VARINT: ReadError = ReadError::Malformed("a varint is truncated or too long");
pub(super) const TRUNCATED: ReadError = ReadError::Malformed("it is longer than the batch");

pub(super) fn byte(source: &mut impl RecordSource) -> Result<u8, ReadError> {
    loop {
        if let [byte, ..] = *source.rest() {
            source.advance(1);
            return Ok(byte);
        }
        if !source.refill()? {
            return Err(TRUNCATED);
        }
    }
}

/// Reads a zigzag-encoded 32-bit varint of at most 5 bytes. Bits beyond the 32nd are dropped, as Java's readers do.
pub(super) fn varint(source: &mut impl RecordSource) -> Result<i32, ReadError> {
    let raw = unsigned(source, 5)? as u32;
    Ok((raw >> 1) as i32 ^ -((raw & 1) as i32))
}

/// Reads a zigzag-encoded 64-bit varint of at most 10 bytes.
pub(super) fn varlong(source: &mut impl RecordSource) -> Result<i64, ReadError> {
    let raw = unsigned(source, 10)?;
    Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
}

fn unsigned(source: &mut impl RecordSource, max_bytes: u32) -> Result<u64, ReadError> {
    let mut value = 0;
    for index in 0..max_bytes {
        let byte = byte(source)?;
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Ok(value);
        }
    }
    Err(INVALID_VARINT)
}

/// Skips `length` bytes.
pub(super) fn skip(source: &mut impl RecordSource, mut length: usize) -> Result<(), ReadError> {
    loop {
        let available = length.min(source.rest().len());
        source.advance(available);
        length -= available;
        if length == 0 {
            return Ok(());
        }
        if !source.refill()? {
            return Err(TRUNCATED);
        }
    }
}
