//! Zstandard: any number of concatenated frames.
//!
//! The C library allocates the sliding window (back-reference buffer) that a frame header requests, up to 128 MiB for a
//! tiny frame, although the kernel commits the pages only as they are written. Small batches need no such buffer,
//! because they are decoded in one call directly into the output.

use std::cell::Cell;

use zstd::stream::write::Encoder;
use zstd::zstd_safe::{
    DCtx, ErrorCode, InBuffer, OutBuffer, ResetDirective, find_frame_compressed_size, get_frame_content_size,
};

use super::{Codec, CodecError, Output};

/// The output buffer size for one streaming step.
const PIECE_BYTES: usize = 64 * 1024;

/// The maximum output size for one-shot decoding.
const ONE_SHOT_MAX_BYTES: usize = 256 * 1024;

/// Java clients omit the uncompressed size from the frame header, so the decoder first estimates it as this multiple of
/// the input size.
const ESTIMATED_RATIO: usize = 16;
const MIN_ESTIMATE_BYTES: usize = 16 * 1024;

/// The C library's error code for a too small output buffer (`ZSTD_error_dstSize_tooSmall`, a stable value).
const DESTINATION_TOO_SMALL: usize = 70;

const MAGIC_LEN: usize = 4;

/// The base-2 logarithm of the largest window that decoders accept by default.
const MAX_WINDOW_LOG: u32 = 27;

/// A decompression context that has grown beyond this size is not reused.
const MAX_CACHED_CONTEXT_BYTES: usize = 1 << 20;

const CORRUPT: CodecError = CodecError::Corrupt(Codec::Zstd);

thread_local! {
    // Each thread reuses its decompression context, because a context takes 160 KiB and creating it costs as much as
    // decoding a small batch.
    static CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

pub(super) fn compress(level: Option<i32>, data: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(data, clamp_level(level)).expect("the buffer fits the largest output")
}

fn clamp_level(level: Option<i32>) -> i32 {
    let range = zstd::compression_level_range();
    level.map_or(zstd::DEFAULT_COMPRESSION_LEVEL, |level| level.clamp(*range.start(), *range.end()))
}

/// Creates an encoder for exactly `size_bytes` of input. Without the size, high levels allocate hundreds of MiB even
/// for tiny inputs.
pub(super) fn encoder(level: Option<i32>, size_bytes: usize, out: Vec<u8>) -> Encoder<'static, Vec<u8>> {
    let mut encoder = Encoder::new(out, clamp_level(level)).expect("the level is in range");
    encoder.set_pledged_src_size(Some(size_bytes as u64)).expect("nothing was written yet");
    encoder
}

/// A decoder of Zstandard frames.
pub(super) struct ZstdDecoder<'a> {
    data: &'a [u8],
    at: usize,
    in_frame: bool,
    /// Always `Some`, except in `drop`, which takes the context to cache it for reuse.
    context: Option<DCtx<'static>>,
}

impl<'a> ZstdDecoder<'a> {
    pub(super) fn new(data: &'a [u8]) -> ZstdDecoder<'a> {
        let cached = CONTEXT.try_with(Cell::take).ok().flatten();
        ZstdDecoder { data, at: 0, in_frame: false, context: Some(cached.unwrap_or_else(DCtx::create)) }
    }

    /// Whether the input is exactly one frame. Some Kafka clients cannot read concatenated frames.
    pub(super) fn is_single_frame(&self) -> bool {
        find_frame_compressed_size(self.data) == Ok(self.data.len())
    }

    /// Estimates the memory in use for the C library's sliding window: the context's size, but at most `written_bytes`,
    /// because pages that were never written take no memory.
    pub(super) fn window_bytes(&self, written_bytes: usize) -> usize {
        self.context.as_ref().map_or(0, DCtx::sizeof).min(written_bytes)
    }

    /// Appends the next piece of output. Returns false at the end.
    pub(super) fn decode_next(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        let Some(context) = &mut self.context else { return Ok(false) };
        if self.at == 0 && !self.in_frame && decode_one_shot(context, self.data, out)? {
            self.at = self.data.len();
            return Ok(true);
        }
        if self.at == self.data.len() && !self.in_frame {
            return Ok(false);
        }
        let mut output = OutBuffer::around(out.spare_space(PIECE_BYTES));
        let mut input = InBuffer { src: self.data, pos: self.at };
        let size_hint = context.decompress_stream(&mut output, &mut input).map_err(|_| CORRUPT)?;
        let written = output.pos();
        // No progress despite free output space means that the input is truncated.
        if size_hint != 0 && written == 0 && input.pos == self.at {
            return Err(CORRUPT);
        }
        (self.at, self.in_frame) = (input.pos, size_hint != 0);
        out.commit(written)?;
        Ok(true)
    }
}

impl Drop for ZstdDecoder<'_> {
    fn drop(&mut self) {
        let context = self.context.take().filter(|context| context.sizeof() <= MAX_CACHED_CONTEXT_BYTES);
        let context = context.and_then(|mut context| context.reset(ResetDirective::SessionOnly).ok().map(|_| context));
        // Cache the context for reuse. This fails harmlessly while the thread exits, when the thread-local is
        // unavailable.
        let _ = CONTEXT.try_with(|cached| cached.set(context));
    }
}

/// Decodes all of `data` in one shot if the output is small. Otherwise returns false and writes nothing.
fn decode_one_shot(context: &mut DCtx<'static>, data: &[u8], out: &mut Output) -> Result<bool, CodecError> {
    let estimate = match get_frame_content_size(data) {
        Ok(Some(bytes)) => usize::try_from(bytes).unwrap_or(usize::MAX),
        Ok(None) => data.len().saturating_mul(ESTIMATED_RATIO).max(MIN_ESTIMATE_BYTES),
        Err(_) => return Err(CORRUPT),
    };
    if estimate > ONE_SHOT_MAX_BYTES || !has_portable_window(data) {
        return Ok(false);
    }
    match context.decompress(out.spare_space(estimate), data) {
        Ok(written) => out.commit(written).map(|()| true),
        Err(code) if is_too_small(code) => Ok(false),
        Err(_) => Err(CORRUPT),
    }
}

/// Whether the first frame asks for a window that the streaming decoders of clients accept.
fn has_portable_window(data: &[u8]) -> bool {
    let [descriptor, window, ..] = data[MAGIC_LEN.min(data.len())..] else { return false };
    let is_single_segment = descriptor >> 5 & 1 == 1;
    is_single_segment || u32::from(window >> 3) + 10 <= MAX_WINDOW_LOG
}

/// Whether `code` means that the output buffer is too small. The C library returns error codes negated, in an unsigned
/// type.
fn is_too_small(code: ErrorCode) -> bool {
    0usize.wrapping_sub(code) == DESTINATION_TOO_SMALL
}
