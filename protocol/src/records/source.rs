//! A batch's records as a byte stream: borrowed if uncompressed, and otherwise decompressed incrementally.

use super::compression::Stream;
use super::{BatchError, CodecError};

/// Bytes that are read once, in order.
pub(super) trait Source {
    /// Returns the buffered, unread bytes.
    fn rest(&self) -> &[u8];

    /// Consumes `bytes` of the buffered bytes.
    fn advance(&mut self, bytes: usize);

    /// Refills an empty buffer. Returns false at the end.
    fn refill(&mut self) -> Result<bool, CodecError>;

    /// Returns the total bytes buffered so far, read or not.
    fn total_bytes(&self) -> usize;

    /// Whether all clients can read this stream.
    fn is_common(&self) -> bool;

    /// How many bytes were read.
    fn position(&self) -> usize {
        self.total_bytes() - self.rest().len()
    }
}

/// Records that are not compressed.
pub(super) struct Plain<'a> {
    all: &'a [u8],
    at: usize,
}

impl<'a> Plain<'a> {
    pub(super) fn new(all: &'a [u8]) -> Plain<'a> {
        Plain { all, at: 0 }
    }
}

impl Source for Plain<'_> {
    fn rest(&self) -> &[u8] {
        &self.all[self.at..]
    }

    fn advance(&mut self, bytes: usize) {
        self.at += bytes;
    }

    fn refill(&mut self) -> Result<bool, CodecError> {
        Ok(false)
    }

    fn total_bytes(&self) -> usize {
        self.all.len()
    }

    fn is_common(&self) -> bool {
        true
    }
}

impl Source for Stream<'_> {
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

    fn is_common(&self) -> bool {
        self.is_common()
    }
}

/// Why reading a stream failed.
pub(super) enum Fault {
    /// A record is malformed, with a human-readable reason.
    Malformed(&'static str),
    Codec(CodecError),
}

impl Fault {
    /// Converts the fault into an error for the record at `index`.
    pub(super) fn at(self, index: u32) -> BatchError {
        match self {
            Fault::Malformed(reason) => BatchError::InvalidRecord { index, reason },
            Fault::Codec(error) => error.into(),
        }
    }
}

impl From<CodecError> for Fault {
    fn from(error: CodecError) -> Fault {
        Fault::Codec(error)
    }
}

const VARINT: Fault = Fault::Malformed("a varint is truncated or too long");
pub(super) const ENDS_EARLY: Fault = Fault::Malformed("it is longer than the batch");

pub(super) fn byte(source: &mut impl Source) -> Result<u8, Fault> {
    loop {
        if let [byte, ..] = *source.rest() {
            source.advance(1);
            return Ok(byte);
        }
        if !source.refill()? {
            return Err(ENDS_EARLY);
        }
    }
}

/// A 32-bit number of at most 5 bytes. Bits beyond the 32nd are dropped, as Java's readers do.
pub(super) fn varint(source: &mut impl Source) -> Result<i32, Fault> {
    let raw = unsigned(source, 5)? as u32;
    Ok((raw >> 1) as i32 ^ -((raw & 1) as i32))
}

/// A 64-bit number of at most 10 bytes.
pub(super) fn varlong(source: &mut impl Source) -> Result<i64, Fault> {
    let raw = unsigned(source, 10)?;
    Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
}

fn unsigned(source: &mut impl Source, max_bytes: u32) -> Result<u64, Fault> {
    let mut value = 0;
    for place in 0..max_bytes {
        let byte = byte(source)?;
        value |= u64::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            return Ok(value);
        }
    }
    Err(VARINT)
}

/// Skips `length` bytes.
pub(super) fn skip(source: &mut impl Source, mut length: usize) -> Result<(), Fault> {
    loop {
        let at_hand = length.min(source.rest().len());
        source.advance(at_hand);
        length -= at_hand;
        if length == 0 {
            return Ok(());
        }
        if !source.refill()? {
            return Err(ENDS_EARLY);
        }
    }
}
