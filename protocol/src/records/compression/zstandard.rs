//! Zstandard: any number of frames, one after the other.
//!
//! The library takes memory for the window that a frame's header asks for, up to 128 MiB for a frame of a few bytes, and the
//! system lends it page by page as it is written to. Small batches need none: they are decoded at once, into the output.

use std::cell::Cell;

use zstd::stream::write::Encoder;
use zstd::zstd_safe::{
    DCtx, ErrorCode, InBuffer, OutBuffer, ResetDirective, find_frame_compressed_size, get_frame_content_size,
};

use super::{Codec, CodecError, Output};

/// How much output is made room for at a time.
const PIECE_BYTES: usize = 64 * 1024;

/// The most output that is decoded at once.
const AT_ONCE_BYTES: usize = 256 * 1024;

/// Java clients do not say how much there is: the first guess is this many times the input.
const USUAL_EXPANSION: usize = 16;
const LEAST_GUESS_BYTES: usize = 16 * 1024;

/// What the C library answers when the output does not fit (`ZSTD_error_dstSize_tooSmall`, a stable number).
const DESTINATION_TOO_SMALL: usize = 70;

const MAGIC_LEN: usize = 4;

/// The largest window that decoders accept unless told otherwise, as a power of two.
const MAX_WINDOW_LOG: u32 = 27;

/// A context that has taken more for its windows is not kept, bytes.
const KEPT_CONTEXT_BYTES: usize = 1 << 20;

const CORRUPT: CodecError = CodecError::Corrupt(Codec::Zstd);

thread_local! {
    // A context takes 160 KiB, and making one takes as long as decoding a small batch.
    static CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

pub(super) fn compress(level: Option<i32>, data: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(data, in_range(level)).expect("the buffer has room for the largest output")
}

fn in_range(level: Option<i32>) -> i32 {
    let range = zstd::compression_level_range();
    level.map_or(zstd::DEFAULT_COMPRESSION_LEVEL, |level| level.clamp(*range.start(), *range.end()))
}

/// Compresses into `out` what takes `size_bytes`: without knowing it, high levels take hundreds of MiB for a few bytes.
pub(super) fn encoder(level: Option<i32>, size_bytes: usize, out: Vec<u8>) -> Encoder<'static, Vec<u8>> {
    let mut encoder = Encoder::new(out, in_range(level)).expect("the level is in range");
    encoder.set_pledged_src_size(Some(size_bytes as u64)).expect("nothing was written yet");
    encoder
}

/// Frames that are being decompressed.
pub(super) struct Frames<'a> {
    data: &'a [u8],
    at: usize,
    is_inside: bool,
    /// Some until this is dropped.
    context: Option<DCtx<'static>>,
}

impl<'a> Frames<'a> {
    pub(super) fn new(data: &'a [u8]) -> Frames<'a> {
        let kept = CONTEXT.try_with(Cell::take).ok().flatten();
        Frames { data, at: 0, is_inside: false, context: Some(kept.unwrap_or_else(DCtx::create)) }
    }

    /// Whether this is one frame and nothing else: some clients read no more.
    pub(super) fn is_single(&self) -> bool {
        find_frame_compressed_size(self.data) == Ok(self.data.len())
    }

    /// What the library holds for its windows, as far as `written_bytes` of output can have filled them.
    pub(super) fn window_bytes(&self, written_bytes: usize) -> usize {
        self.context.as_ref().map_or(0, DCtx::sizeof).min(written_bytes)
    }

    /// Appends what comes next. False at the end.
    pub(super) fn more(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        let Some(context) = &mut self.context else { return Ok(false) };
        if self.at == 0 && !self.is_inside && decode_at_once(context, self.data, out)? {
            self.at = self.data.len();
            return Ok(true);
        }
        if self.at == self.data.len() && !self.is_inside {
            return Ok(false);
        }
        let mut output = OutBuffer::around(out.room(PIECE_BYTES));
        let mut input = InBuffer { src: self.data, pos: self.at };
        let expected = context.decompress_stream(&mut output, &mut input).map_err(|_| CORRUPT)?;
        let written = output.pos();
        // There is room, so it waits for input that does not come.
        if expected != 0 && written == 0 && input.pos == self.at {
            return Err(CORRUPT);
        }
        (self.at, self.is_inside) = (input.pos, expected != 0);
        out.written(written)?;
        Ok(true)
    }
}

impl Drop for Frames<'_> {
    fn drop(&mut self) {
        let context = self.context.take().filter(|context| context.sizeof() <= KEPT_CONTEXT_BYTES);
        let context = context.and_then(|mut context| context.reset(ResetDirective::SessionOnly).ok().map(|_| context));
        // A thread that ends keeps nothing.
        let _ = CONTEXT.try_with(|kept| kept.set(context));
    }
}

/// Decodes all of `data` if that yields little. False if it may yield more, and nothing is written then.
fn decode_at_once(context: &mut DCtx<'static>, data: &[u8], out: &mut Output) -> Result<bool, CodecError> {
    let guess = match get_frame_content_size(data) {
        Ok(Some(bytes)) => usize::try_from(bytes).unwrap_or(usize::MAX),
        Ok(None) => data.len().saturating_mul(USUAL_EXPANSION).max(LEAST_GUESS_BYTES),
        Err(_) => return Err(CORRUPT),
    };
    if guess > AT_ONCE_BYTES || !has_common_window(data) {
        return Ok(false);
    }
    match context.decompress(out.room(guess), data) {
        Ok(written) => out.written(written).map(|()| true),
        Err(code) if is_too_small(code) => Ok(false),
        Err(_) => Err(CORRUPT),
    }
}

/// Whether the first frame asks for a window that the streaming decoders of clients accept.
fn has_common_window(data: &[u8]) -> bool {
    let [descriptor, window, ..] = data[MAGIC_LEN.min(data.len())..] else { return false };
    let is_single_segment = descriptor >> 5 & 1 == 1;
    is_single_segment || u32::from(window >> 3) + 10 <= MAX_WINDOW_LOG
}

/// The C library returns errors as negative numbers in an unsigned type.
fn is_too_small(code: ErrorCode) -> bool {
    0usize.wrapping_sub(code) == DESTINATION_TOO_SMALL
}
