//! Limits how much file data readers may have mapped at a time.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use crate::disk::DiskFile;
use crate::file_io::read_exact;

/// The minimum size of a memory-mapped read. A smaller range is copied, because a mapping costs more than the copy.
const MAP_MIN_BYTES: usize = 16 * 1024;
/// The maximum copy size when the mapping budget is exhausted, unless a single batch is larger.
const COPY_MAX_BYTES: usize = 256 * 1024;

/// The minimum size of a zero-copy send. A smaller read is copied and sent from memory, because a mapping and an extra
/// system call cost more than the copy.
pub(crate) const SEND_MIN_BYTES: u64 = 32 * 1024;

/// Tracks and limits the total bytes that readers have memory-mapped. At the limit, reads fall back to small copies.
#[derive(Debug)]
pub(crate) struct MapBudget {
    mapped_bytes: Arc<AtomicUsize>,
    limit_bytes: usize,
}

impl MapBudget {
    /// A budget of `limit_bytes`.
    pub(crate) fn new(limit_bytes: usize) -> MapBudget {
        MapBudget { mapped_bytes: Arc::default(), limit_bytes }
    }

    /// Reads at least `needed` and at most `length` bytes at `position`; the file must contain that whole range. The
    /// returned flag is true if the bytes are memory-mapped rather than copied. The file range must then not change
    /// while the bytes are in use.
    pub(crate) fn window(
        &self,
        file: &dyn DiskFile,
        position: u64,
        length: usize,
        needed: usize,
    ) -> io::Result<(Bytes, bool)> {
        let used = self.mapped_bytes.fetch_add(length, Ordering::AcqRel);
        let lease = Lease { mapped_bytes: Arc::clone(&self.mapped_bytes), length };
        if length < MAP_MIN_BYTES || used.saturating_add(length) > self.limit_bytes {
            drop(lease);
            let mut copy = vec![0; length.min(needed.max(COPY_MAX_BYTES))];
            read_exact(file, &mut copy, position)?;
            return Ok((copy.into(), false));
        }
        let map = file.map(position, length)?;
        Ok((Bytes::from_owner(LeasedMap { map, _lease: lease }), true))
    }
}

struct Lease {
    mapped_bytes: Arc<AtomicUsize>,
    length: usize,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.mapped_bytes.fetch_sub(self.length, Ordering::AcqRel);
    }
}

struct LeasedMap {
    map: Bytes,
    _lease: Lease,
}

impl AsRef<[u8]> for LeasedMap {
    fn as_ref(&self) -> &[u8] {
        &self.map
    }
}
