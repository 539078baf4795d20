//! Writing the records of a batch anew: in another codec, or with offsets that count up as they should.

use std::fmt;

use bytes::{BufMut, Bytes};

use super::attributes::{LOG_APPEND_TIME, TRANSACTIONAL};
use super::batch::{ATTRIBUTES, BATCH_LENGTH};
use super::compression::{Encoder, Stream};
use super::patch::{renew_crc, write};
use super::source::{ENDS_EARLY, Fault, Plain, Source, byte, varint, varlong};
use super::varint::{put, size_of};
use super::{Batch, BatchError, Codec, HEADER_LEN, LOG_OVERHEAD, Walked};

/// A length, attributes, a timestamp and an offset.
const FRONT_MAX_BYTES: usize = 5 + 1 + 10 + 5;

/// The batch with the same records, in `codec`, and offsets that count up from its base offset by one.
///
/// Neither the old nor the new records are ever whole in memory without compression. What the header says otherwise stays,
/// but for attributes that are the broker's own.
///
/// # Errors
/// When it would have more than `max_bytes`, or the batch is not the one that was walked.
pub fn rewrite(
    batch: &Batch<'_>,
    walked: &Walked,
    (codec, level): (Codec, Option<i32>),
    max_bytes: usize,
) -> Result<Bytes, RewriteError> {
    let size_bytes = match walked.is_in_order {
        true => walked.uncompressed_bytes,
        false => match copy(batch, walked, Encoder::Nowhere(0), max_bytes)? {
            Encoder::Nowhere(count) => count,
            _ => 0,
        },
    };
    let mut out = Vec::with_capacity(batch.size_bytes());
    out.extend_from_slice(&batch.as_bytes()[..HEADER_LEN]);
    let mut out = copy(batch, walked, Encoder::new(codec, level, size_bytes, out), max_bytes)?.finish();
    if out.len() > max_bytes {
        return Err(RewriteError::TooLarge { max_bytes });
    }
    let length = i32::try_from(out.len() - LOG_OVERHEAD).map_err(|_| RewriteError::TooLarge { max_bytes })?;
    write(&mut out, BATCH_LENGTH, length.to_be_bytes());
    let attributes = batch.attributes() & (LOG_APPEND_TIME | TRANSACTIONAL) | i16::from(codec.id());
    write(&mut out, ATTRIBUTES, attributes.to_be_bytes());
    renew_crc(&mut out);
    Ok(out.into())
}

fn copy(batch: &Batch<'_>, walked: &Walked, encoder: Encoder, max_bytes: usize) -> Result<Encoder, RewriteError> {
    let mut copy = Copy { encoder, max_bytes };
    match Stream::new(batch.codec(), batch.body(), walked.uncompressed_bytes) {
        Some(stream) => copy.all(stream, batch, walked)?,
        None => copy.all(Plain::new(batch.body()), batch, walked)?,
    }
    Ok(copy.encoder)
}

struct Copy {
    encoder: Encoder,
    max_bytes: usize,
}

impl Copy {
    fn all(&mut self, mut source: impl Source, batch: &Batch<'_>, walked: &Walked) -> Result<(), RewriteError> {
        if walked.is_in_order {
            return self.pass(&mut source, walked.uncompressed_bytes, 0);
        }
        for index in 0..batch.record_count().max(0) as u32 {
            let rest = self.front(&mut source, index).map_err(|fault| fault.at(index))?;
            self.pass(&mut source, rest, index)?;
        }
        Ok(())
    }

    /// Writes the front of a record, up to its offset, which is its place. Answers how long the rest is.
    fn front(&mut self, source: &mut impl Source, index: u32) -> Result<usize, Fault> {
        let length = varint(source)? as usize;
        let start = source.position();
        byte(source)?;
        let (timestamp_delta, offset_delta) = (varlong(source)?, i64::from(index));
        varint(source)?;
        let read = source.position() - start;
        let rest = length.checked_sub(read).ok_or(ENDS_EARLY)?;

        let length = 1 + size_of(timestamp_delta) + size_of(offset_delta) + rest;
        let mut front = [0; FRONT_MAX_BYTES];
        let mut free = &mut front[..];
        put(&mut free, length as i64);
        free.put_u8(0);
        put(&mut free, timestamp_delta);
        put(&mut free, offset_delta);
        let unused = free.len();
        self.encoder.write(&front[..FRONT_MAX_BYTES - unused]);
        Ok(rest)
    }

    /// Copies so many bytes, and stops as soon as it is clear that there are too many.
    fn pass(&mut self, source: &mut impl Source, mut length: usize, index: u32) -> Result<(), RewriteError> {
        loop {
            let rest = source.rest();
            let piece = &rest[..length.min(rest.len())];
            let at_hand = piece.len();
            self.encoder.write(piece);
            source.advance(at_hand);
            length -= at_hand;
            if self.encoder.len() > self.max_bytes {
                return Err(RewriteError::TooLarge { max_bytes: self.max_bytes });
            }
            if length == 0 {
                return Ok(());
            }
            if !source.refill().map_err(BatchError::from)? {
                return Err(ENDS_EARLY.at(index).into());
            }
        }
    }
}

/// Why a batch was not written anew.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewriteError {
    /// It would have more bytes than the caller allows.
    TooLarge {
        /// What it allows.
        max_bytes: usize,
    },
    /// The batch is not what it was when it was walked.
    Batch(BatchError),
}

impl From<BatchError> for RewriteError {
    fn from(error: BatchError) -> RewriteError {
        RewriteError::Batch(error)
    }
}

impl fmt::Display for RewriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RewriteError::TooLarge { max_bytes } => {
                write!(f, "the rewritten batch exceeds {max_bytes} bytes")
            }
            RewriteError::Batch(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for RewriteError {}
