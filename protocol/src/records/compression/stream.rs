//! Streaming decompression into a reusable per-thread buffer.

use std::cell::Cell;

use super::{Codec, CodecError, Decoder, Output};

/// The largest buffer that a thread keeps for its next stream.
const MAX_CACHED_BYTES: usize = 512 * 1024;

thread_local! {
    static CACHED_BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// A decompressing reader that retains only the latest piece of output.
pub(in super::super) struct Stream<'a> {
    decoder: Decoder<'a>,
    output: Output,
    /// The position of the next unread byte in `output`.
    at: usize,
}

impl<'a> Stream<'a> {
    /// Returns `None` for uncompressed data.
    pub(in super::super) fn new(codec: Codec, data: &'a [u8], max_bytes: usize) -> Option<Stream<'a>> {
        let decoder = Decoder::new(codec, data)?;
        let buffer = CACHED_BUFFER.try_with(Cell::take).unwrap_or_default();
        Some(Stream { decoder, output: Output::streaming(buffer, max_bytes), at: 0 })
    }

    /// Lets the stream take a large buffer without waiting for others. A stream that is paused must not hold them up.
    pub(in super::super) fn pausable(mut self) -> Stream<'a> {
        self.output.is_memory_limited = false;
        self
    }

    /// Returns the decompressed bytes that are buffered and have not been consumed yet.
    pub(in super::super) fn rest(&self) -> &[u8] {
        &self.output.as_slice()[self.at..]
    }

    /// Marks the first `bytes` bytes of `rest()` as consumed.
    pub(in super::super) fn advance(&mut self, bytes: usize) {
        self.at += bytes;
    }

    /// Decompresses the next piece once the current piece is consumed. Returns false at the end.
    ///
    /// # Errors
    /// As for [`decompress`](super::decompress).
    pub(in super::super) fn refill(&mut self) -> Result<bool, CodecError> {
        while self.rest().is_empty() {
            self.output.discard_consumed(self.decoder.history_bytes());
            self.at = self.output.as_slice().len();
            self.output.reserve_memory(self.decoder.window_bytes(self.output.total_bytes()))?;
            if !self.decoder.decode_next(&mut self.output)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The number of bytes decompressed so far.
    pub(in super::super) fn total_bytes(&self) -> usize {
        self.output.total_bytes()
    }

    /// Whether every Kafka client can decompress this stream. Valid only after reading to the end.
    pub(in super::super) fn is_portable(&self) -> bool {
        self.decoder.is_portable()
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        let buffer = self.output.take_buffer();
        if buffer.len() <= MAX_CACHED_BYTES {
            // Ignore the error: the thread-local is gone if the thread is exiting, and then nothing needs to be cached.
            let _ = CACHED_BUFFER.try_with(|cached| cached.set(buffer));
        }
    }
}
