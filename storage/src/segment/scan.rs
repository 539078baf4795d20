//! Scans the batches of a segment file in bounded memory.

use std::ops::ControlFlow;
use std::path::Path;

use protocol::records::{Batch, BatchError, HEADER_LEN, LOG_OVERHEAD};

use super::Segment;
use crate::StorageError;
use crate::disk::DiskFile;
use crate::file_io::read_exact;

/// The number of bytes that a scan reads at a time.
const BLOCK_BYTES: usize = 256 << 10;

/// Where and why a scan ended.
#[derive(Debug)]
pub(crate) struct ScanEnd {
    /// The position after the last accepted batch.
    pub(crate) position: u64,
    /// Why the scan stopped early, if it did.
    pub(crate) invalid: Option<String>,
}

/// Calls `visit` with each batch in `range` and its position. With `check_crc`, a checksum mismatch stops the scan.
/// `visit` stops it by returning a reason.
pub(crate) fn scan(
    file: &dyn DiskFile,
    path: &Path,
    range: std::ops::Range<u64>,
    check_crc: bool,
    mut visit: impl FnMut(&Batch<'_>, u64) -> Result<(), String>,
) -> Result<ScanEnd, StorageError> {
    let read_error = |error| StorageError::io("read", path)(error);
    let mut position = range.start;
    let mut block = Vec::new();
    while position < range.end {
        let left = range.end - position;
        block.resize(usize::try_from(left).unwrap_or(usize::MAX).min(BLOCK_BYTES), 0);
        read_exact(file, &mut block, position).map_err(read_error)?;
        let (consumed, mut reason) = visit_block(&block, position, check_crc, &mut visit);
        position += consumed as u64;
        if consumed == 0 && reason.is_none() {
            // The next batch does not fit in a block. Memory-map it instead of allocating a buffer, because its
            // declared length may be corrupt.
            let needed = declared_size(&block);
            if needed as u64 > left {
                let invalid = Some(format!("the batch header declares {needed} bytes, but only {left} remain"));
                return Ok(ScanEnd { position, invalid });
            }
            let map = file.map(position, needed).map_err(read_error)?;
            let (consumed, found) = visit_block(&map, position, check_crc, &mut visit);
            position += consumed as u64;
            reason = found;
        }
        if reason.is_some() {
            return Ok(ScanEnd { position, invalid: reason });
        }
    }
    Ok(ScanEnd { position, invalid: None })
}

impl Segment {
    /// Like [`scan`] from `position` to the end of this segment's `file`, but also stops at an impossible base offset.
    /// Damage makes the segment suspect.
    pub(crate) fn scan_verified(
        &self,
        file: &dyn DiskFile,
        position: u64,
        mut visit: impl FnMut(&Batch<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let (range, mut order, mut is_stopped) = (position..self.size(), self.offset_order(), false);
        let scanned = scan(file, &self.path, range, true, |batch, _| {
            order.advance(batch.base_offset(), batch.last_offset())?;
            is_stopped = visit(batch).is_break();
            if is_stopped { Err(String::new()) } else { Ok(()) }
        });
        self.note_damage(scanned.and_then(|ScanEnd { position, invalid }| match invalid {
            Some(reason) if !is_stopped => Err(StorageError::Corrupt { path: self.path.clone(), position, reason }),
            _ => Ok(()),
        }))
    }
}

/// Visits the whole batches in `block`. Returns their total size, and the reason if an invalid batch follows.
fn visit_block(
    block: &[u8],
    position: u64,
    check_crc: bool,
    visit: &mut impl FnMut(&Batch<'_>, u64) -> Result<(), String>,
) -> (usize, Option<String>) {
    let mut at = 0;
    while at < block.len() {
        match Batch::parse(&block[at..]) {
            Ok(batch) if check_crc && !batch.is_crc_valid() => return (at, Some("checksum mismatch".to_owned())),
            Ok(batch) => {
                if let Err(reason) = visit(&batch, position + at as u64) {
                    return (at, Some(reason));
                }
                at += batch.size_bytes();
            }
            Err(BatchError::Truncated { .. }) => break,
            Err(error) => return (at, Some(error.to_string())),
        }
    }
    (at, None)
}

/// Returns the batch size that the header at the start of `block` declares, or the header's length if the header is
/// incomplete.
fn declared_size(block: &[u8]) -> usize {
    if block.len() < HEADER_LEN {
        return HEADER_LEN;
    }
    let size = i32::from_be_bytes([block[8], block[9], block[10], block[11]]);
    usize::try_from(size).unwrap_or(0) + LOG_OVERHEAD
}
