//! A per-thread scratch buffer for TLS encryption and decryption. Faulting in fresh pages would cost more than either.

use std::cell::Cell;

/// Large enough for a typical batch after encryption.
pub(super) const ROOM_BYTES: usize = 80 << 10;

thread_local! {
    static ROOM: Cell<Box<[u8]>> = Cell::default();
}

/// Returns a buffer of `ROOM_BYTES` with arbitrary contents.
pub(super) fn borrow_room() -> Box<[u8]> {
    let room = ROOM.take();
    if room.len() == ROOM_BYTES { room } else { vec![0; ROOM_BYTES].into() }
}

/// Returns the buffer to the current thread, which need not be the one that lent it.
pub(super) fn return_room(room: Box<[u8]>) {
    ROOM.set(room);
}
