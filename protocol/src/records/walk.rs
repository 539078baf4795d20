//! Looking at every record of a batch without keeping any, however large they are.

use super::compression::Stream;
use super::source::{Fault, Plain, Source, byte, skip, varint, varlong};
use super::varint::Cursor;
use super::{Batch, BatchError};

/// No timestamp was set.
const NO_TIMESTAMP: i64 = -1;

/// What a walk sees of a record: all but its contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline {
    /// Its place in the batch, from 0.
    pub index: u32,
    /// What it says itself, in ms, whatever the header says of all.
    pub timestamp: i64,
    /// What it adds to the base offset: its index, if it was written as it should be.
    pub offset_delta: i32,
    /// Whether its key is not null.
    pub has_key: bool,
}

/// What [`walk_records`] has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Walked {
    /// The size of the records without compression.
    pub uncompressed_bytes: usize,
    /// The largest timestamp in ms, or -1 when no record has one.
    pub max_timestamp: i64,
    /// Whether offsets count up by one from the base offset.
    pub is_in_order: bool,
    /// Whether every client's decoder reads the records. Not all know the rarer forms that a compressed stream may have: a
    /// second stream behind the first, or LZ4 blocks that refer to one another.
    pub is_common: bool,
}

/// Shows every record of a batch, as many as the header says and well-formed to the last byte.
///
/// Compressed ones are decompressed piece by piece, in memory that is used again, the others are looked at where they lie.
/// The batch's own claims, such as its largest timestamp, are not compared with what is found.
///
/// # Errors
/// When the records take more than `max_uncompressed_bytes` or do not decompress, at the first record that is not
/// well-formed, and when something follows the last.
pub fn walk_records(
    batch: &Batch<'_>,
    max_uncompressed_bytes: usize,
    show: impl FnMut(&Outline),
) -> Result<Walked, BatchError> {
    let count = u32::try_from(batch.record_count()).map_err(|_| BatchError::NegativeCount(batch.record_count()))?;
    let body = batch.body();
    // Some writers leave out the empty stream of an empty batch.
    let is_empty = count == 0 && body.is_empty();
    match Stream::new(batch.codec(), body, max_uncompressed_bytes).filter(|_| !is_empty) {
        Some(stream) => walk(stream, batch.base_timestamp(), count, show),
        None if body.len() > max_uncompressed_bytes => {
            Err(super::CodecError::TooLarge { max_bytes: max_uncompressed_bytes }.into())
        }
        None => walk(Plain::new(body), batch.base_timestamp(), count, show),
    }
}

fn walk(
    mut source: impl Source,
    base_timestamp: i64,
    count: u32,
    mut show: impl FnMut(&Outline),
) -> Result<Walked, BatchError> {
    let (mut max_timestamp, mut is_in_order) = (NO_TIMESTAMP, true);
    for index in 0..count {
        let outline = match read_at_hand(source.rest(), base_timestamp, index) {
            Some((outline, bytes)) => {
                source.advance(bytes);
                outline
            }
            None => read(&mut source, base_timestamp, index).map_err(|fault| fault.at(index))?,
        };
        max_timestamp = max_timestamp.max(outline.timestamp);
        is_in_order &= i64::from(outline.offset_delta) == i64::from(index);
        show(&outline);
    }
    if source.rest().is_empty() {
        // The end of a stream is checked too.
        source.refill()?;
    }
    match source.rest().len() {
        0 => {}
        left_over => return Err(BatchError::BytesLeftOver(left_over)),
    }
    let (uncompressed_bytes, is_common) = (source.total_bytes(), source.is_common());
    Ok(Walked { uncompressed_bytes, max_timestamp, is_in_order, is_common })
}

/// A record and how many bytes it takes, if all of it is at hand and well-formed: most are, and this is several times faster
/// than [`read`], which says what is wrong with the others.
#[inline(always)]
fn read_at_hand(at_hand: &[u8], base_timestamp: i64, index: u32) -> Option<(Outline, usize)> {
    let mut all = Cursor { rest: at_hand };
    let length = usize::try_from(all.varint()?).ok()?;
    let mut record = Cursor { rest: all.take(length)? };
    record.byte()?;
    let timestamp = base_timestamp.wrapping_add(record.varlong()?);
    let offset_delta = record.varint()?;
    let has_key = pass_nullable(&mut record)?;
    pass_nullable(&mut record)?;
    for _ in 0..u32::try_from(record.varint()?).ok()? {
        pass_nullable(&mut record)?.then_some(())?;
        pass_nullable(&mut record)?;
    }
    let outline = Outline { index, timestamp, offset_delta, has_key };
    record.rest.is_empty().then(|| (outline, at_hand.len() - all.rest.len()))
}

#[inline(always)]
fn pass_nullable(record: &mut Cursor<'_>) -> Option<bool> {
    match usize::try_from(record.varint()?) {
        Ok(length) => record.take(length).map(|_| true),
        Err(_) => Some(false),
    }
}

fn read(source: &mut impl Source, base_timestamp: i64, index: u32) -> Result<Outline, Fault> {
    let length = usize::try_from(varint(source)?).map_err(|_| Fault::Malformed("its length is negative"))?;
    let start = source.position();
    // No attributes are defined, and Kafka does not look at them.
    byte(source)?;
    // Wrapping as in Java: writers of absurd timestamps rely on the sum coming out right.
    let timestamp = base_timestamp.wrapping_add(varlong(source)?);
    let offset_delta = varint(source)?;
    let has_key = skip_nullable(source)?;
    skip_nullable(source)?;
    let headers = varint(source)?;
    if headers < 0 {
        return Err(Fault::Malformed("its header count is negative"));
    }
    // A header takes two bytes at least, so the loop ends soon after the bytes do, whatever the count.
    for _ in 0..headers {
        if !skip_nullable(source)? {
            return Err(Fault::Malformed("a header key is null"));
        }
        skip_nullable(source)?;
    }
    match source.position() - start == length {
        true => Ok(Outline { index, timestamp, offset_delta, has_key }),
        false => Err(Fault::Malformed("its length does not match its content")),
    }
}

/// Whether there was something. Any negative length is null, as for Kafka.
fn skip_nullable(source: &mut impl Source) -> Result<bool, Fault> {
    match usize::try_from(varint(source)?) {
        Ok(length) => skip(source, length).map(|()| true),
        Err(_) => Ok(false),
    }
}
