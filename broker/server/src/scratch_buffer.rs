//! A per-thread scratch buffer for the bytes that TLS encrypts or decrypts. The page faults of a fresh buffer would cost
//! more than the cryptography.

use std::cell::Cell;

/// Large enough for a typical batch after encryption.
pub(super) const SCRATCH_BYTES: usize = 80 << 10;

thread_local! {
    static SCRATCH: Cell<Box<[u8]>> = Cell::default();
}

/// Returns a buffer of `SCRATCH_BYTES` with arbitrary contents.
pub(super) fn take_scratch() -> Box<[u8]> {
    let buffer = SCRATCH.take();
    if buffer.len() == SCRATCH_BYTES { buffer } else { vec![0; SCRATCH_BYTES].into() }
}

/// Stores `buffer` for reuse on the current thread, which may differ from the thread that called `take_scratch`.
pub(super) fn return_scratch(buffer: Box<[u8]>) {
    SCRATCH.set(buffer);
}
