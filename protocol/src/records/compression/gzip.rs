//! Gzip. Like Java's `GZIPInputStream`, the decoder accepts any number of concatenated members, and treats trailing
//! bytes that do not start a member as the end of the stream.

use std::cell::Cell;
use std::io::Write;

use flate2::write::GzEncoder;
use flate2::{Compression, Decompress, FlushDecompress, Status};

use super::inflate::{InflateCounts, inflate};
use super::{Codec, CodecError, Output};

/// The output buffer size for one streaming step.
const PIECE_BYTES: usize = 64 * 1024;

/// The maximum output size for decoding a gzip member in one call (one-shot) instead of streaming it.
const ONE_SHOT_MAX_BYTES: usize = 1 << 20;

/// The output buffer for decoding a member in one call is at most this multiple of the input size, whatever length the
/// gzip trailer declares.
const ONE_SHOT_MAX_RATIO: usize = 64;

/// Spare bytes after the output, which let the decoder use its fast path up to the end.
const SLACK_BYTES: usize = 512;

const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
const CORRUPT: CodecError = CodecError::Corrupt(Codec::Gzip);

thread_local! {
    // Each thread reuses its inflater, because allocating its 40 KiB for each small batch would be costly.
    static INFLATER: Cell<Option<Decompress>> = const { Cell::new(None) };
}

pub(super) fn compress(level: Option<i32>, data: &[u8]) -> Vec<u8> {
    let mut encoder = encoder(level, Vec::with_capacity(data.len() / 2));
    encoder.write_all(data).expect("writing into memory does not fail");
    encoder.finish().expect("writing into memory does not fail")
}

/// Returns a gzip encoder that writes its compressed output to `out`.
pub(super) fn encoder(level: Option<i32>, out: Vec<u8>) -> GzEncoder<Vec<u8>> {
    let level = level.filter(|level| *level > 0).map_or(6, |level| level.min(9));
    GzEncoder::new(out, Compression::new(level as u32))
}

/// A decoder of gzip members.
pub(super) struct GzipDecoder<'a> {
    rest: &'a [u8],
    /// The streaming decompressor. It is created only when a gzip member cannot be decoded in a single call.
    inflater: Option<Decompress>,
    /// The running CRC and length of the current member, to compare with its trailer.
    crc: crc32fast::Hasher,
    length: u32,
    in_member: bool,
    member_count: usize,
    has_trailing_bytes: bool,
}

impl<'a> GzipDecoder<'a> {
    pub(super) fn new(data: &'a [u8]) -> GzipDecoder<'a> {
        GzipDecoder {
            rest: data,
            inflater: None,
            crc: crc32fast::Hasher::new(),
            length: 0,
            in_member: false,
            member_count: 0,
            has_trailing_bytes: false,
        }
    }

    /// Whether the input is exactly one gzip member. Some Kafka clients cannot read concatenated members.
    pub(super) fn is_single_member(&self) -> bool {
        self.member_count == 1 && !self.has_trailing_bytes
    }

    /// Appends the next piece of output. Returns false at the end.
    pub(super) fn decode_next(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        if !self.in_member {
            if !self.start_member()? {
                return Ok(false);
            }
            if self.decode_one_shot(out)? {
                return Ok(true);
            }
            self.inflater.get_or_insert_with(take_cached_inflater).reset(false);
        }
        let inflater = self.inflater.get_or_insert_with(take_cached_inflater);
        let space = out.spare_space(PIECE_BYTES);
        let (read_before, written_before) = (inflater.total_in(), inflater.total_out());
        let status = inflater.decompress(self.rest, space, FlushDecompress::None).map_err(|_| CORRUPT)?;
        let read = (inflater.total_in() - read_before) as usize;
        let written = (inflater.total_out() - written_before) as usize;
        self.rest = &self.rest[read..];
        self.crc.update(&space[..written]);
        self.length = self.length.wrapping_add(written as u32);
        out.commit(written)?;
        match status {
            Status::StreamEnd => self.finish_member()?,
            // No progress despite free output space means that the input is truncated.
            _ if read == 0 && written == 0 => return Err(CORRUPT),
            _ => {}
        }
        Ok(true)
    }

    /// Reads the header of the next member, if there is one.
    fn start_member(&mut self) -> Result<bool, CodecError> {
        match skip_header(self.rest) {
            Some(rest) => self.rest = rest,
            None if self.member_count == 0 => return Err(CORRUPT),
            None => {
                self.has_trailing_bytes = !self.rest.is_empty();
                return Ok(false);
            }
        }
        (self.crc, self.length, self.in_member) = (crc32fast::Hasher::new(), 0, true);
        self.member_count += 1;
        Ok(true)
    }

    /// Decodes the current member in one call, if it is small and valid. Returns false otherwise; the streaming decoder
    /// then decodes the member or reports its error.
    fn decode_one_shot(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        // Estimate the output size from the input's last four bytes. They hold the uncompressed length of the last gzip
        // member, which is usually the only one.
        let Some(declared) = self.rest.last_chunk() else { return Ok(false) };
        let declared = u32::from_le_bytes(*declared) as usize;
        if declared > ONE_SHOT_MAX_BYTES.min(self.rest.len().saturating_mul(ONE_SHOT_MAX_RATIO)) {
            return Ok(false);
        }
        let space = out.spare_space(declared + SLACK_BYTES);
        let Some(InflateCounts { read, written }) = inflate(self.rest, space) else { return Ok(false) };
        self.rest = &self.rest[read..];
        self.crc.update(&space[..written]);
        self.length = written as u32;
        out.commit(written)?;
        self.finish_member().map(|()| true)
    }

    fn finish_member(&mut self) -> Result<(), CodecError> {
        let (trailer, rest) = self.rest.split_first_chunk::<8>().ok_or(CORRUPT)?;
        let crc = std::mem::take(&mut self.crc).finalize();
        if trailer[..4] != crc.to_le_bytes() || trailer[4..] != self.length.to_le_bytes() {
            return Err(CORRUPT);
        }
        (self.rest, self.in_member) = (rest, false);
        Ok(())
    }
}

impl Drop for GzipDecoder<'_> {
    fn drop(&mut self) {
        if let Some(inflater) = self.inflater.take() {
            // Ignore the error: the thread-local is gone if the thread is exiting, and then nothing needs to be cached.
            let _ = INFLATER.try_with(|cached| cached.set(Some(inflater)));
        }
    }
}

fn take_cached_inflater() -> Decompress {
    let cached = INFLATER.try_with(Cell::take).ok().flatten();
    cached.unwrap_or_else(|| Decompress::new(false))
}

/// Parses a member header (RFC 1952) and returns the bytes after it, or `None` if it is invalid.
fn skip_header(data: &[u8]) -> Option<&[u8]> {
    let (fixed, mut rest) = data.split_first_chunk::<10>()?;
    let flags = fixed[3];
    // The top three flag bits are reserved, and a decoder must reject them.
    if !fixed.starts_with(&MAGIC) || flags & 0xe0 != 0 {
        return None;
    }
    let has = |bit: u8| flags >> bit & 1 == 1;
    let (has_checksum, has_extra, has_name, has_comment) = (has(1), has(2), has(3), has(4));
    if has_extra {
        let (length, after) = rest.split_first_chunk()?;
        rest = after.get(usize::from(u16::from_le_bytes(*length))..)?;
    }
    for _ in 0..u8::from(has_name) + u8::from(has_comment) {
        let end = rest.iter().position(|byte| *byte == 0)?;
        rest = &rest[end + 1..];
    }
    if has_checksum {
        let header = &data[..data.len() - rest.len()];
        let (declared, after) = rest.split_first_chunk()?;
        if u16::from_le_bytes(*declared) != crc32fast::hash(header) as u16 {
            return None;
        }
        rest = after;
    }
    Some(rest)
}
