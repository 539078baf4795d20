//! Snappy: a raw block, or the framing of the Java library (xerial) that JVM clients send.
//!
//! The framed format is a 16-byte header followed by blocks of at most 32 KiB uncompressed, each prefixed with a
//! four-byte big-endian length. Streams may be concatenated, so a header can appear in place of a length.

use super::lz77_copy::SequenceWriter;
use super::{Codec, CodecError, Output};

/// The magic of a framed stream. The version and the minimum compatible version follow.
const MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const HEADER_LEN: usize = 16;
const VERSION: u32 = 1;

/// The Java library's block size.
const BLOCK_BYTES: usize = 32 * 1024;

/// Snappy stores the length of a short literal in its tag byte. A value of 60 or more there means that the length
/// follows the tag instead, in 1 (for 60) to 4 (for 63) bytes.
const LONG_LITERALS: usize = 60;

/// The maximum compression ratio: a three-byte copy element yields 64 bytes, or 21.4 per input byte.
const MAX_EXPANSION: usize = 22;

pub(super) fn compress(data: &[u8]) -> Vec<u8> {
    let mut encoder = Encoder::new(Vec::with_capacity(HEADER_LEN + data.len() / 2));
    encoder.write(data);
    encoder.finish()
}

/// Compresses data block by block into the framed Snappy format that JVM clients use.
pub(in super::super) struct Encoder {
    out: Vec<u8>,
    /// Buffered input, less than one block.
    pending: Vec<u8>,
    encoder: snap::raw::Encoder,
}

impl Encoder {
    /// Creates an encoder that appends to `out`, starting with the stream header.
    pub(super) fn new(mut out: Vec<u8>) -> Encoder {
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&VERSION.to_be_bytes());
        out.extend_from_slice(&VERSION.to_be_bytes());
        Encoder { out, pending: Vec::new(), encoder: snap::raw::Encoder::new() }
    }

    pub(super) fn write(&mut self, mut data: &[u8]) {
        while self.pending.len() + data.len() >= BLOCK_BYTES {
            if self.pending.is_empty() {
                let (block, rest) = data.split_at(BLOCK_BYTES);
                self.write_block(block);
                data = rest;
            } else {
                let (missing, rest) = data.split_at(BLOCK_BYTES - self.pending.len());
                self.pending.extend_from_slice(missing);
                data = rest;
                self.flush();
            }
        }
        self.pending.extend_from_slice(data);
    }

    /// Returns the output so far, excluding the buffered partial block.
    pub(super) fn written(&self) -> &Vec<u8> {
        &self.out
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        self.flush();
        self.out
    }

    fn flush(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        if !pending.is_empty() {
            self.write_block(&pending);
        }
        self.pending = pending;
        self.pending.clear();
    }

    fn write_block(&mut self, block: &[u8]) {
        let length_at = self.out.len();
        let block_at = length_at + 4;
        self.out.resize(block_at + snap::raw::max_compress_len(block.len()), 0);
        let written = self.encoder.compress(block, &mut self.out[block_at..]);
        let written = written.expect("the buffer fits the largest block");
        self.out.truncate(block_at + written);
        self.out[length_at..block_at].copy_from_slice(&(written as u32).to_be_bytes());
    }
}

/// A decoder of Snappy blocks.
pub(super) struct SnappyDecoder<'a> {
    rest: &'a [u8],
    is_framed: bool,
    header_count: usize,
}

impl<'a> SnappyDecoder<'a> {
    pub(super) fn new(data: &'a [u8]) -> SnappyDecoder<'a> {
        SnappyDecoder { rest: data, is_framed: data.starts_with(&MAGIC), header_count: 0 }
    }

    /// Whether the input is a single stream rather than several concatenated ones. Some clients cannot read
    /// concatenated streams, because they mistake the second header for a block.
    pub(super) fn is_single_stream(&self) -> bool {
        self.header_count <= 1
    }

    /// Appends the next piece of output. Returns false at the end.
    pub(super) fn decode_next(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        if !self.is_framed {
            let block = std::mem::take(&mut self.rest);
            return if block.is_empty() { Ok(false) } else { append_block(out, block).map(|()| true) };
        }
        while self.rest.starts_with(&MAGIC) {
            self.rest = self.rest.get(HEADER_LEN..).ok_or(CORRUPT)?;
            self.header_count += 1;
        }
        if self.rest.is_empty() {
            return Ok(false);
        }
        let (length, rest) = self.rest.split_first_chunk().ok_or(CORRUPT)?;
        let (block, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or(CORRUPT)?;
        self.rest = rest;
        append_block(out, block).map(|()| true)
    }
}

const CORRUPT: CodecError = CodecError::Corrupt(Codec::Snappy);

fn append_block(out: &mut Output, block: &[u8]) -> Result<(), CodecError> {
    let length = snap::raw::decompress_len(block).map_err(|_| CORRUPT)?;
    if length > block.len().saturating_mul(MAX_EXPANSION) {
        return Err(CORRUPT);
    }
    let (buffer, start) = out.space_with_history(length, 0)?;
    let end =
        decompress(block, SequenceWriter::new(buffer, start)).filter(|end| *end == start + length).ok_or(CORRUPT)?;
    out.commit(end - start)
}

/// Decodes a block, ignoring its declared length. Returns the end position of the output, or `None` if the block is
/// invalid.
fn decompress(block: &[u8], mut out: SequenceWriter<'_>) -> Option<usize> {
    let preamble_bytes = block.iter().position(|byte| byte & 0x80 == 0)? + 1;
    let mut input = &block[preamble_bytes..];
    while let Some((tag, rest)) = input.split_first() {
        input = rest;
        let (kind, upper) = (usize::from(tag & 3), usize::from(tag >> 2));
        if kind == 0 {
            let length =
                if upper < LONG_LITERALS { upper } else { read_le_uint(&mut input, upper - LONG_LITERALS + 1)? };
            out.copy_literals(&mut input, length + 1)?;
            continue;
        }
        let low = read_le_uint(&mut input, [0, 1, 2, 4][kind])?;
        match kind {
            1 => out.copy_match((upper >> 3) << 8 | low, 4 + (upper & 7))?,
            _ => out.copy_match(low, upper + 1)?,
        }
    }
    Some(out.position())
}

/// Reads a little-endian number of one to four bytes. Loads four bytes when available, to avoid a branch per length.
#[inline(always)]
fn read_le_uint(input: &mut &[u8], bytes: usize) -> Option<usize> {
    let mut four = [0; 4];
    match input.first_chunk() {
        Some(chunk) => four = *chunk,
        None => four[..input.len()].copy_from_slice(input),
    }
    *input = input.get(bytes..)?;
    Some((u32::from_le_bytes(four) & (u32::MAX >> (32 - 8 * bytes))) as usize)
}
