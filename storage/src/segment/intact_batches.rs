//! Finding the intact batches in a damaged segment.

use std::ops::ControlFlow;
use std::path::Path;

use protocol::records::{Batch, HEADER_LEN};

use super::scan::scan;
use super::{file_name, parse_file_offset};
use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::read_exact;

/// The number of bytes that are read at a time when searching for the next batch header.
const SEARCH_BYTES: usize = 256 << 10;
/// The position of the magic byte in a batch.
const MAGIC_POSITION: usize = 16;

/// The base offsets of the segments in a directory, in ascending order.
pub(crate) fn segment_bases(disk: &dyn Disk, dir: &Path) -> Result<Vec<i64>, StorageError> {
    let names = disk.list(dir).map_err(StorageError::io("list", dir))?;
    let mut bases: Vec<i64> = names.iter().filter_map(|(name, _)| parse_file_offset(name, ".log")).collect();
    bases.sort_unstable();
    Ok(bases)
}

/// Calls `visit` with each batch of a segment that has a valid checksum, and with its position. Damaged bytes are skipped.
pub(crate) fn visit_intact(
    disk: &dyn Disk,
    dir: &Path,
    base: i64,
    visit: impl FnMut(&Batch<'_>, u64) -> ControlFlow<()>,
) -> Result<(), StorageError> {
    visit_intact_from(disk, dir, base, 0, visit)
}

/// Like [`visit_intact`], from `position` on.
pub(crate) fn visit_intact_from(
    disk: &dyn Disk,
    dir: &Path,
    base: i64,
    mut position: u64,
    mut visit: impl FnMut(&Batch<'_>, u64) -> ControlFlow<()>,
) -> Result<(), StorageError> {
    let path = dir.join(file_name(base, ".log"));
    let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
    let length = file.len().map_err(StorageError::io("read", &path))?;
    let mut is_done = false;
    loop {
        let scan_end = scan(&*file, &path, position..length, true, |batch, at| {
            if !belongs_to(base, batch.base_offset()) {
                return Err("the offset does not belong to the segment".to_owned());
            }
            is_done = visit(batch, at).is_break();
            if is_done { Err("the scan was stopped".to_owned()) } else { Ok(()) }
        })?;
        if is_done || scan_end.invalid.is_none() {
            return Ok(());
        }
        match next_header(&*file, base, scan_end.position + 1, length).map_err(StorageError::io("read", &path))? {
            Some(next) => position = next,
            None => return Ok(()),
        }
    }
}

fn belongs_to(base: i64, offset: i64) -> bool {
    offset.checked_sub(base).is_some_and(|relative| (0..=i64::from(i32::MAX)).contains(&relative))
}

/// The first position from `start` on at which a batch header is plausible.
fn next_header(file: &dyn DiskFile, base: i64, mut start: u64, length: u64) -> std::io::Result<Option<u64>> {
    let is_header = |bytes: &[u8]| {
        let offset = bytes.first_chunk().map(|offset| i64::from_be_bytes(*offset));
        let size = bytes[8..].first_chunk().map(|size| u64::from(u32::from_be_bytes(*size)));
        bytes[MAGIC_POSITION] == 2
            && offset.is_some_and(|offset| belongs_to(base, offset))
            && size.is_some_and(|size| (MAGIC_POSITION as u64..length).contains(&size))
    };
    let mut block = Vec::new();
    while start + HEADER_LEN as u64 <= length {
        block.resize((length - start).min(SEARCH_BYTES as u64) as usize, 0);
        read_exact(file, &mut block, start)?;
        if let Some(at) = block.windows(HEADER_LEN).position(is_header) {
            return Ok(Some(start + at as u64));
        }
        start += (block.len() - HEADER_LEN + 1) as u64;
    }
    Ok(None)
}
