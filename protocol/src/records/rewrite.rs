//! Re-encodes a batch's records, with another codec or with consecutive offsets.

use std::fmt;

use bytes::{BufMut, Bytes};

use super::attributes::{LOG_APPEND_TIME, TRANSACTIONAL};
use super::batch::{ATTRIBUTES, BATCH_LENGTH};
use super::compression::{Encoder, Stream};
use super::patch::{renew_crc, write};
use super::record_source::{ReadError, RecordSource, TRUNCATED, Uncompressed, byte, varint, varlong};
use super::varint::{put_varint, varint_size};
use super::{Batch, BatchError, Codec, HEADER_LEN, LOG_OVERHEAD, WalkSummary};

/// The maximum size of a record's length, attributes, timestamp delta and offset delta.
const MAX_PREFIX_BYTES: usize = 5 + 1 + 10 + 5;

/// Returns a batch with the same records, compressed with `codec` and with consecutive offsets from the base offset.
///
/// The records are streamed and never fully held uncompressed in memory. Other header fields are preserved, except that
/// only the timestamp type and transactional flags of the attributes are kept.
///
/// # Errors
/// If the result exceeds `max_bytes`, or `summary` does not describe `batch`.
pub fn rewrite(
    batch: &Batch<'_>,
    summary: &WalkSummary,
    (codec, level): (Codec, Option<i32>),
    max_bytes: usize,
) -> Result<Bytes, RewriteError> {
    let size_bytes = match summary.is_in_order {
        true => summary.uncompressed_bytes,
        false => match copy(batch, summary, Encoder::CountOnly(0), max_bytes)? {
            Encoder::CountOnly(count) => count,
            _ => 0,
        },
    };
    let mut out = Vec::with_capacity(batch.size_bytes());
    out.extend_from_slice(&batch.as_bytes()[..HEADER_LEN]);
    let mut out = copy(batch, summary, Encoder::new(codec, level, size_bytes, out), max_bytes)?.finish();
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

fn copy(batch: &Batch<'_>, summary: &WalkSummary, encoder: Encoder, max_bytes: usize) -> Result<Encoder, RewriteError> {
    let mut copier = RecordCopier { encoder, max_bytes };
    match Stream::new(batch.codec(), batch.body(), summary.uncompressed_bytes) {
        Some(stream) => copier.copy_all(stream, batch, summary)?,
        None => copier.copy_all(Uncompressed::new(batch.body()), batch, summary)?,
    }
    Ok(copier.encoder)
}

struct RecordCopier {
    encoder: Encoder,
    max_bytes: usize,
}

impl RecordCopier {
    fn copy_all(
        &mut self,
        mut source: impl RecordSource,
        batch: &Batch<'_>,
        summary: &WalkSummary,
    ) -> Result<(), RewriteError> {
        if summary.is_in_order {
            return self.copy_bytes(&mut source, summary.uncompressed_bytes, 0);
        }
        for index in 0..batch.record_count().max(0) as u32 {
            let rest = self.copy_prefix(&mut source, index).map_err(|error| error.into_batch_error(index))?;
            self.copy_bytes(&mut source, rest, index)?;
        }
        Ok(())
    }

    /// Copies a record's leading fields, up to and including the offset delta, which is replaced with `index`. Returns
    /// the length of the rest of the record.
    fn copy_prefix(&mut self, source: &mut impl RecordSource, index: u32) -> Result<usize, ReadError> {
        let length = varint(source)? as usize;
        let start = source.position();
        byte(source)?;
        let (timestamp_delta, offset_delta) = (varlong(source)?, i64::from(index));
        varint(source)?;
        let read = source.position() - start;
        let rest = length.checked_sub(read).ok_or(TRUNCATED)?;

        let length = 1 + varint_size(timestamp_delta) + varint_size(offset_delta) + rest;
        let mut prefix = [0; MAX_PREFIX_BYTES];
        let mut free = &mut prefix[..];
        put_varint(&mut free, length as i64);
        free.put_u8(0);
        put_varint(&mut free, timestamp_delta);
        put_varint(&mut free, offset_delta);
        let unused = free.len();
        self.encoder.write(&prefix[..MAX_PREFIX_BYTES - unused]);
        Ok(rest)
    }

    /// Copies `length` bytes, failing as soon as the output exceeds the limit.
    fn copy_bytes(
        &mut self,
        source: &mut impl RecordSource,
        mut length: usize,
        index: u32,
    ) -> Result<(), RewriteError> {
        loop {
            let rest = source.rest();
            let piece = &rest[..length.min(rest.len())];
            let available = piece.len();
            self.encoder.write(piece);
            source.advance(available);
            length -= available;
            if self.encoder.len() > self.max_bytes {
                return Err(RewriteError::TooLarge { max_bytes: self.max_bytes });
            }
            if length == 0 {
                return Ok(());
            }
            if !source.refill().map_err(BatchError::from)? {
                return Err(TRUNCATED.into_batch_error(index).into());
            }
        }
    }
}

/// Why a batch could not be rewritten.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewriteError {
    /// The result would exceed the caller's limit.
    TooLarge {
        /// The limit in bytes.
        max_bytes: usize,
    },
    /// The batch does not match the summary that `walk_records` returned for it.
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
