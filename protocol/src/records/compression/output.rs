//! The output buffer of the decoders.

use std::sync::{Condvar, Mutex, PoisonError};

use super::CodecError;
use super::lz77_copy::SLACK_BYTES;

/// Once a streaming buffer exceeds this size, it is compacted: the recent output that back-references may still need is
/// moved to the front, and the rest is discarded.
const COMPACT_THRESHOLD_BYTES: usize = 192 * 1024;

/// Only one thread at a time may use more memory than this for streaming decompression. Typical client batches need
/// less.
const LARGE_BUFFER_BYTES: usize = 2 << 20;

/// The memory limit for the one thread that may exceed `LARGE_BUFFER_BYTES`.
const MAX_BUFFER_BYTES: usize = 32 << 20;

/// Whether a stream has the right to exceed `LARGE_BUFFER_BYTES`.
static IS_LARGE_BUFFER_TAKEN: Mutex<bool> = Mutex::new(false);
static LARGE_BUFFER_RELEASED: Condvar = Condvar::new();

/// That right. It is no `MutexGuard`, so that a stream can move between threads.
struct LargeBufferGuard;

impl LargeBufferGuard {
    fn acquire() -> LargeBufferGuard {
        let is_taken = IS_LARGE_BUFFER_TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        *LARGE_BUFFER_RELEASED.wait_while(is_taken, |is_taken| *is_taken).unwrap_or_else(PoisonError::into_inner) =
            true;
        LargeBufferGuard
    }
}

impl Drop for LargeBufferGuard {
    fn drop(&mut self) {
        *IS_LARGE_BUFFER_TAKEN.lock().unwrap_or_else(PoisonError::into_inner) = false;
        LARGE_BUFFER_RELEASED.notify_one();
    }
}

/// A decoder's output. It grows with the actual output up to the caller's limit, never with sizes that a header
/// declares. In streaming mode, consumed output is discarded.
pub(super) struct Output {
    /// The buffer, which is fully initialized. Its first `filled` bytes are output.
    bytes: Vec<u8>,
    filled: usize,
    /// The total output, including discarded bytes.
    total_bytes: usize,
    max_bytes: usize,
    /// Whether the stream is subject to `LARGE_BUFFER_BYTES` and `MAX_BUFFER_BYTES`.
    pub(super) is_memory_limited: bool,
    large_buffer_guard: Option<LargeBufferGuard>,
}

impl Output {
    /// Creates a buffer that retains all output.
    pub(super) fn retaining(max_bytes: usize) -> Output {
        Output {
            bytes: Vec::new(),
            filled: 0,
            total_bytes: 0,
            max_bytes,
            is_memory_limited: false,
            large_buffer_guard: None,
        }
    }

    /// Creates a streaming buffer that reuses `buffer`.
    pub(super) fn streaming(buffer: Vec<u8>, max_bytes: usize) -> Output {
        Output { bytes: buffer, is_memory_limited: true, ..Output::retaining(max_bytes) }
    }

    /// Returns the retained output.
    pub(super) fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.filled]
    }

    /// Returns the output as a vector.
    pub(super) fn into_vec(mut self) -> Vec<u8> {
        self.bytes.truncate(self.filled);
        self.bytes
    }

    /// Takes the buffer, for reuse by the next stream.
    pub(super) fn take_buffer(&mut self) -> Vec<u8> {
        self.filled = 0;
        std::mem::take(&mut self.bytes)
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.total_bytes
    }

    /// Returns space for up to `wanted` bytes, capped by the output size limit. The space is always at least one byte,
    /// to distinguish a stream that ends at the limit from one that exceeds it.
    pub(super) fn spare_space(&mut self, wanted: usize) -> &mut [u8] {
        let length = wanted.min(self.remaining_bytes()).max(1);
        self.grow(length);
        &mut self.bytes[self.filled..self.filled + length]
    }

    /// Returns a slice with up to `history` bytes of earlier output, followed by space for `length` plus `SLACK_BYTES`
    /// bytes. Also returns the position at which that space starts.
    ///
    /// # Errors
    /// If `length` more bytes would exceed the limit.
    pub(super) fn space_with_history(
        &mut self,
        length: usize,
        history: usize,
    ) -> Result<(&mut [u8], usize), CodecError> {
        if length > self.remaining_bytes() {
            return Err(self.too_large());
        }
        self.reserve_memory(length)?;
        self.grow(length + SLACK_BYTES);
        let history = history.min(self.filled);
        Ok((&mut self.bytes[self.filled - history..self.filled + length + SLACK_BYTES], history))
    }

    /// Adds to the output the `length` bytes that the caller wrote into the space from `spare_space` or
    /// `space_with_history`.
    ///
    /// # Errors
    /// If the output would exceed its size limit.
    pub(super) fn commit(&mut self, length: usize) -> Result<(), CodecError> {
        if length > self.remaining_bytes() {
            return Err(self.too_large());
        }
        self.filled += length;
        self.total_bytes += length;
        Ok(())
    }

    /// Discards consumed output, keeping at least the last `history` bytes.
    pub(super) fn discard_consumed(&mut self, history: usize) {
        if history == 0 {
            self.filled = 0;
        } else if self.filled > COMPACT_THRESHOLD_BYTES.max(history) {
            self.bytes.copy_within(self.filled - history..self.filled, 0);
            self.filled = history;
        }
    }

    /// Waits until this thread may hold `bytes` of memory for a stream.
    ///
    /// # Errors
    /// If `bytes` exceeds `MAX_BUFFER_BYTES`.
    pub(super) fn reserve_memory(&mut self, bytes: usize) -> Result<(), CodecError> {
        if !self.is_memory_limited || bytes <= LARGE_BUFFER_BYTES {
            return Ok(());
        }
        if bytes > MAX_BUFFER_BYTES {
            return Err(CodecError::TooLarge { max_bytes: MAX_BUFFER_BYTES });
        }
        self.large_buffer_guard.get_or_insert_with(LargeBufferGuard::acquire);
        Ok(())
    }

    fn too_large(&self) -> CodecError {
        CodecError::TooLarge { max_bytes: self.max_bytes }
    }

    fn remaining_bytes(&self) -> usize {
        self.max_bytes - self.total_bytes
    }

    fn grow(&mut self, length: usize) {
        let needed = self.filled + length;
        if needed > self.bytes.capacity() {
            let capacity = self.bytes.capacity().saturating_mul(2).min(self.max_bytes).max(needed);
            self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        if needed > self.bytes.len() {
            self.bytes.resize(needed, 0);
        }
    }
}
