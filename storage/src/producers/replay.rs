//! Rebuilds producer state from a snapshot and the batches after it, for recovery and truncation.

use std::path::Path;
use std::sync::Arc;

use super::ProducerStates;
use super::snapshot_files::{snapshot_offsets, snapshot_path};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::segment::Segment;
use crate::segment::scan::scan;

/// Loads the producer state at `end` from the newest usable snapshot and the batches after it.
pub(crate) fn load_producers(
    disk: &dyn Disk,
    dir: &Path,
    segments: &[Arc<Segment>],
    end: i64,
    now_ms: i64,
    producers: &mut ProducerStates,
) -> Result<(), StorageError> {
    let mut from = segments.first().map_or(end, |segment| segment.base_offset());
    for offset in snapshot_offsets(disk, dir)?.into_iter().rev() {
        let path = snapshot_path(dir, offset);
        if (from..=end).contains(&offset) && producers.load(disk, &path)? {
            from = offset;
            break;
        }
    }
    let first = segments.partition_point(|segment| segment.base_offset() <= from).saturating_sub(1);
    for segment in segments.get(first..).unwrap_or_default() {
        if segment.size() == 0 || from >= end {
            continue;
        }
        replay(disk, segment, from, now_ms, producers)?;
    }
    Ok(())
}

/// Applies a segment's batches from offset `from` on to the producer state.
fn replay(
    disk: &dyn Disk,
    segment: &Segment,
    from: i64,
    now_ms: i64,
    producers: &mut ProducerStates,
) -> Result<(), StorageError> {
    let file = segment.file(disk)?;
    let mut start = segment.position_before(disk, from)?;
    loop {
        let mut is_first = true;
        let scan_end = scan(&*file, segment.path(), start..segment.size(), false, |batch, _| {
            if is_first && start > 0 && batch.base_offset() > from {
                return Err("the index points past the requested batch".to_owned());
            }
            is_first = false;
            // Treat the producer as seen now, regardless of record timestamps, because a retry may be in flight.
            if batch.base_offset() >= from {
                producers.apply(batch, now_ms);
            }
            Ok(())
        })?;
        match scan_end.invalid {
            None => return Ok(()),
            Some(_) if start > 0 => start = 0,
            Some(reason) => {
                let path = segment.path().to_owned();
                return Err(StorageError::Corrupt { path, position: scan_end.position, reason });
            }
        }
    }
}
