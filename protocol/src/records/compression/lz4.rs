//! LZ4 frames. The encoder writes independent 64 KiB blocks, as Kafka does, and the decoder reads every variant of the
//! format.
//!
//! Frames are parsed here rather than by lz4_flex, whose reader allocates for the block size in the header: up to 13
//! MiB for a few bytes of input. Blocks are decoded directly into the output buffer, so linked blocks can refer back to
//! earlier output without a separate history buffer. As in Kafka, trailing bytes that do not start a frame end the
//! stream.

use std::io::Write;

use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::lz77_copy::SequenceWriter;
use super::xxh32::{Xxh32, xxh32};
use super::{Codec, CodecError, Output};

pub(super) const MAGIC: [u8; 4] = 0x184d_2204_u32.to_le_bytes();

/// How many bytes back a match in a linked block may refer to the output of earlier blocks.
const WINDOW_BYTES: usize = 64 * 1024;

/// A block that may decompress to more bytes than this is decompressed in parts.
const PIECE_BYTES: usize = 64 * 1024;

/// The minimum match length.
const MIN_MATCH: usize = 4;

/// The maximum compression ratio of a block.
const MAX_EXPANSION: usize = 255;

/// The bit in a block's size field that marks the block as uncompressed.
const STORED: u32 = 1 << 31;

const CORRUPT: CodecError = CodecError::Corrupt(Codec::Lz4);

/// The default `compression.lz4.level`, which selects the fast compressor.
pub(super) const FAST_LEVEL: i32 = 9;

pub(super) fn compress(data: &[u8]) -> Vec<u8> {
    let mut encoder = encoder(Vec::with_capacity(data.len() / 2));
    encoder.write_all(data).expect("writing into memory does not fail");
    finish(encoder)
}

/// Returns an encoder that appends an LZ4 frame to `out`.
pub(super) fn encoder(out: Vec<u8>) -> FrameEncoder<Vec<u8>> {
    let info = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
    FrameEncoder::with_frame_info(info, out)
}

/// Ends the frame. Without the flush, lz4_flex would add a content size to the header of a frame with one block, which
/// Kafka does not write.
pub(super) fn finish(mut encoder: FrameEncoder<Vec<u8>>) -> Vec<u8> {
    encoder.flush().expect("writing into memory does not fail");
    encoder.finish().expect("writing into memory does not fail")
}

/// Compresses `data` into a frame whose header checksum covers the magic number too, as the readers of Kafka 0.8 and
/// 0.9 expect (KIP-57).
pub(super) fn compress_with_old_checksum(data: &[u8]) -> Vec<u8> {
    let mut frame = compress(data);
    // The header checksum is at a fixed position, because this header has no content size field: it follows the magic
    // number (4 bytes), the flags and the block descriptor.
    const CHECKSUM_AT: usize = 6;
    frame[CHECKSUM_AT] = (xxh32(&frame[..CHECKSUM_AT]) >> 8) as u8;
    frame
}

/// A decoder of LZ4 frames.
pub(super) struct Lz4Decoder<'a> {
    input: Input<'a>,
    frame: Option<FrameHeader>,
    /// The part of the current block that is not decoded yet. It may decode to at most `block_left` bytes.
    block: &'a [u8],
    block_left: usize,
    /// How far back in the output a match of the next LZ4 sequence may reach, in bytes.
    referable_bytes: usize,
    content_hasher: Xxh32,
    content_bytes: u64,
    frame_count: usize,
    has_trailing_bytes: bool,
    is_linked: bool,
    has_old_checksum: bool,
}

impl<'a> Lz4Decoder<'a> {
    pub(super) fn new(data: &'a [u8]) -> Lz4Decoder<'a> {
        Lz4Decoder {
            input: Input { rest: data },
            frame: None,
            block: &[],
            block_left: 0,
            referable_bytes: 0,
            content_hasher: Xxh32::new(),
            content_bytes: 0,
            frame_count: 0,
            has_trailing_bytes: false,
            is_linked: false,
            has_old_checksum: false,
        }
    }

    /// Whether the input is exactly one frame of independent blocks with a standard header checksum. Java clients read
    /// nothing else, and no client accepts the legacy checksum outside a magic 0 message.
    pub(super) fn is_portable(&self) -> bool {
        self.frame_count == 1 && !self.has_trailing_bytes && !self.is_linked && !self.has_old_checksum
    }

    /// Returns how many bytes at the end of the output must be kept, because matches that are still to be decoded may
    /// copy from them.
    pub(super) fn history_bytes(&self) -> usize {
        if self.is_linked || !self.block.is_empty() { WINDOW_BYTES } else { 0 }
    }

    /// Appends the next piece of output. Returns false at the end.
    pub(super) fn decode_next(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        let Some(frame) = &self.frame else { return self.start_frame() };
        if !self.block.is_empty() {
            let written = append_part(&mut self.block, self.block_left, self.referable_bytes.min(WINDOW_BYTES), out)?;
            self.block_left -= written;
            return self.commit_output(out, written).map(|()| true);
        }
        let size = u32::from_le_bytes(self.input.array()?);
        if size == 0 {
            return self.finish_frame().map(|()| true);
        }
        let block = self.input.take((size & !STORED) as usize)?;
        if block.len() > frame.max_block_bytes {
            return Err(CORRUPT);
        }
        if frame.has_block_checksums && u32::from_le_bytes(self.input.array()?) != xxh32(block) {
            return Err(CORRUPT);
        }
        if !frame.is_linked {
            self.referable_bytes = 0;
        }
        if size & STORED == 0 {
            (self.block, self.block_left) = (block, frame.max_block_bytes);
            // An empty compressed block is invalid, because it lacks a final sequence.
            return if block.is_empty() { Err(CORRUPT) } else { Ok(true) };
        }
        out.space_with_history(block.len(), 0)?.0[..block.len()].copy_from_slice(block);
        self.commit_output(out, block.len()).map(|()| true)
    }

    fn start_frame(&mut self) -> Result<bool, CodecError> {
        if self.input.rest.is_empty() {
            return Ok(false);
        }
        let frame = match FrameHeader::read(&mut self.input) {
            Ok(frame) => frame,
            Err(error) if self.frame_count == 0 => return Err(error),
            Err(_) => {
                self.has_trailing_bytes = true;
                return Ok(false);
            }
        };
        self.is_linked |= frame.is_linked;
        self.has_old_checksum |= frame.has_old_checksum;
        (self.content_hasher, self.content_bytes, self.referable_bytes) = (Xxh32::new(), 0, 0);
        self.frame = Some(frame);
        self.frame_count += 1;
        Ok(true)
    }

    fn commit_output(&mut self, out: &mut Output, written: usize) -> Result<(), CodecError> {
        out.commit(written)?;
        self.referable_bytes += written;
        self.content_bytes += written as u64;
        if self.frame.as_ref().is_some_and(|frame| frame.has_content_checksum) {
            let all = out.as_slice();
            self.content_hasher.update(&all[all.len() - written..]);
        }
        Ok(())
    }

    fn finish_frame(&mut self) -> Result<(), CodecError> {
        let Some(frame) = self.frame.take() else { return Ok(()) };
        if frame.content_bytes.is_some_and(|declared| declared != self.content_bytes) {
            return Err(CORRUPT);
        }
        if frame.has_content_checksum && u32::from_le_bytes(self.input.array()?) != self.content_hasher.finish() {
            return Err(CORRUPT);
        }
        Ok(())
    }
}

/// A parsed frame header.
struct FrameHeader {
    is_linked: bool,
    has_old_checksum: bool,
    has_block_checksums: bool,
    has_content_checksum: bool,
    content_bytes: Option<u64>,
    max_block_bytes: usize,
}

impl FrameHeader {
    fn read(input: &mut Input<'_>) -> Result<FrameHeader, CodecError> {
        let with_magic = input.rest;
        if input.take(4)? != MAGIC {
            return Err(CORRUPT);
        }
        let descriptor = input.rest;
        let [flags, block_descriptor] = input.array()?;
        let has = |bit: u8| flags >> bit & 1 == 1;
        let (version, has_dictionary) = (flags >> 6, has(0));
        let block_size = block_descriptor >> 4 & 7;
        if version != 1 || has_dictionary || block_size < 4 {
            return Err(CORRUPT);
        }
        let content_bytes = if has(3) { Some(u64::from_le_bytes(input.array()?)) } else { None };
        let length = descriptor.len() - input.rest.len();
        let [declared] = input.array()?;
        // Accept two header checksums: the standard one, and the one that Kafka wrote for magic 0 messages, which also
        // covers the frame's magic number.
        let header_checksum = |bytes: &[u8]| (xxh32(bytes) >> 8) as u8;
        let has_old_checksum = declared != header_checksum(&descriptor[..length]);
        if has_old_checksum && declared != header_checksum(&with_magic[..4 + length]) {
            return Err(CORRUPT);
        }
        Ok(FrameHeader {
            is_linked: !has(5),
            has_old_checksum,
            has_block_checksums: has(4),
            has_content_checksum: has(2),
            content_bytes,
            max_block_bytes: 1 << (8 + 2 * block_size),
        })
    }
}

/// Decompresses the next part of `block` into `out` and advances `block`. Matches may refer to `referable_bytes` bytes of
/// earlier output. Returns the number of bytes written, which the caller must still commit.
///
/// Some clients write 4 MiB blocks, so only part of a block is held in memory at a time. Parts end at sequence
/// boundaries, which can be found without decompressing.
fn append_part(
    block: &mut &[u8],
    max_bytes: usize,
    referable_bytes: usize,
    out: &mut Output,
) -> Result<usize, CodecError> {
    let max_output_bytes = block.len().saturating_mul(MAX_EXPANSION).min(max_bytes);
    let part = match out.space_with_history(max_output_bytes, referable_bytes) {
        Ok(_) if max_output_bytes <= PIECE_BYTES => {
            BlockPart { input_bytes: block.len(), output_bytes: max_output_bytes, is_last: true }
        }
        _ => BlockPart::find(block)?,
    };
    if part.output_bytes > max_bytes {
        return Err(CORRUPT);
    }
    let (sequences, rest) = block.split_at(part.input_bytes);
    *block = rest;
    let (buffer, start) = out.space_with_history(part.output_bytes, referable_bytes)?;
    let (end, is_last) = decompress(sequences, SequenceWriter::new(buffer, start)).ok_or(CORRUPT)?;
    let written = end - start;
    if is_last == part.is_last && written <= part.output_bytes { Ok(written) } else { Err(CORRUPT) }
}

/// Decodes sequences. Returns the end position of the output and whether the last sequence is a valid end of a block,
/// or `None` if the input is invalid.
fn decompress(mut input: &[u8], mut out: SequenceWriter<'_>) -> Option<(usize, bool)> {
    loop {
        let token;
        (token, input) = input.split_first()?;
        let literals = length(&mut input, token >> 4)?;
        out.copy_literals(&mut input, literals)?;
        if input.is_empty() {
            return Some((out.position(), true));
        }
        let distance;
        (distance, input) = input.split_first_chunk()?;
        let match_length = MIN_MATCH + length(&mut input, token & 0xf)?;
        out.copy_match(u16::from_le_bytes(*distance).into(), match_length)?;
        if input.is_empty() {
            return Some((out.position(), false));
        }
    }
}

/// Decodes a length from a token's nibble and its extension bytes.
#[inline(always)]
fn length(input: &mut &[u8], nibble: u8) -> Option<usize> {
    let mut length = usize::from(nibble);
    if nibble == 0xf {
        loop {
            let (extension, rest) = input.split_first()?;
            *input = rest;
            length += usize::from(*extension);
            if *extension < u8::MAX {
                break;
            }
        }
    }
    Some(length)
}

/// A prefix of a block that consists of whole sequences.
struct BlockPart {
    input_bytes: usize,
    output_bytes: usize,
    /// Whether the part reaches the end of the block.
    is_last: bool,
}

impl BlockPart {
    /// Finds the shortest prefix that yields at least `PIECE_BYTES`, or else the whole block.
    fn find(block: &[u8]) -> Result<BlockPart, CodecError> {
        let mut input = Input { rest: block };
        let mut output_bytes = 0;
        loop {
            let [token] = input.array()?;
            let literals = length(&mut input.rest, token >> 4).ok_or(CORRUPT)?;
            input.take(literals)?;
            output_bytes += literals;
            let is_last = input.rest.is_empty();
            if !is_last {
                let _offset: [u8; 2] = input.array()?;
                output_bytes += MIN_MATCH + length(&mut input.rest, token & 0xf).ok_or(CORRUPT)?;
                // A block must not end after a match: its last sequence has only literals.
                if input.rest.is_empty() {
                    return Err(CORRUPT);
                }
            }
            if is_last || output_bytes >= PIECE_BYTES {
                return Ok(BlockPart { input_bytes: block.len() - input.rest.len(), output_bytes, is_last });
            }
        }
    }
}

struct Input<'a> {
    rest: &'a [u8],
}

impl<'a> Input<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], CodecError> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(CORRUPT)?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], CodecError> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or(CORRUPT)?;
        self.rest = rest;
        Ok(*taken)
    }
}
