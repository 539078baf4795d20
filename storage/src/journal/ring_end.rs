//! Tells the true end of the journal from frames that were overwritten or zeroed.
//!
//! Replay stops at the first invalid frame, so without other evidence a destroyed ring would look empty. Commits cannot
//! afford to record the end, but each header write records what is known about it then.

use super::frame::BLOCK_BYTES;

/// The part of a block that disks write atomically.
pub(super) const SECTOR_BYTES: usize = 512;
/// What a new ring is filled with. It is not zero, so that a zeroed block differs from an unused one.
pub(super) const FILLER: u8 = 0xff;

/// The state of the ring when its header was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RingEnd {
    /// The frames before this position were durable.
    pub(super) head: u64,
    /// The checksum of the sector at `head`, which only the next frame may replace.
    pub(super) head_checksum: u32,
    /// Before this position, a block may start with a sector of zeros from a record that was journaled one lap earlier.
    pub(super) zeros_until: u64,
}

impl RingEnd {
    pub(super) fn new(head: u64, sector: &[u8], zeros_until: u64) -> RingEnd {
        RingEnd { head, head_checksum: crc32c::crc32c(sector), zeros_until }
    }

    /// Whether the journal can end at `position`, whose block starts with `sector` and holds no valid frame. `is_torn`
    /// means that the sector starts the frame for that position.
    pub(super) fn is_plausible(&self, position: u64, sector: &[u8], is_torn: bool) -> bool {
        match position.cmp(&self.head) {
            std::cmp::Ordering::Less => false,
            std::cmp::Ordering::Equal => is_torn || crc32c::crc32c(sector) == self.head_checksum,
            std::cmp::Ordering::Greater => position < self.zeros_until || !starts_with_zeros(sector),
        }
    }
}

/// Whether a block of `frame` starts with a sector of zeros.
pub(super) fn has_zero_sector(frame: &[u8]) -> bool {
    frame.chunks(BLOCK_BYTES).any(starts_with_zeros)
}

fn starts_with_zeros(block: &[u8]) -> bool {
    block.starts_with(&[0; SECTOR_BYTES])
}
