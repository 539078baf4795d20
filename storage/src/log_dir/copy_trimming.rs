//! Frees the part of a damaged copy that its log has fetched again, so that a repair needs little more space than one log.

use std::io::{self, Read};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use crate::disk::DiskFile;
use crate::error::StorageError;
use crate::file_io::{FileReader, TEMP_SUFFIX, remove_if_exists, remove_records, replace_file};
use crate::log::PartitionLog;
use crate::mutex::lock;
use crate::segment::file_name;
use crate::segment::intact_batches::{segment_bases, visit_intact};
use crate::{Deletion, removal};

/// A segment is split into about this many. Moving one takes at most a quarter of the disk's default reserve.
const PART_COUNT: u64 = 64;

/// Where a part of a split segment starts.
#[derive(Clone, Copy)]
struct Cut {
    offset: i64,
    position: u64,
}

impl PartitionLog {
    /// Deletes the segments of this log's damaged copies whose offsets it has flushed again, up to its `high_watermark`.
    pub fn trim_damaged_copies(&self, high_watermark: i64) -> Result<(), StorageError> {
        let (disk, high_watermark) = (&*self.shared.disk, high_watermark.min(self.durable_offset()));
        for copy in self.own_damaged_copies()? {
            for pair in segment_bases(disk, &copy)?.windows(2) {
                let rewritten = Deletion::Rewritten { below: pair[1], high_watermark };
                if rewritten.is_safe() {
                    remove_records(disk, &copy.join(file_name(pair[0], ".log")), rewritten)?;
                }
            }
        }
        Ok(())
    }

    /// Splits the first segment of each damaged copy into small ones, if some of it can then be trimmed. Returns whether any was
    /// split. Reads and writes up to a whole segment for each.
    pub fn split_damaged_copies(&self, high_watermark: i64) -> Result<bool, StorageError> {
        let (disk, fetched_end) = (&*self.shared.disk, high_watermark.min(self.durable_offset()));
        let mut is_split = false;
        for copy in self.own_damaged_copies()? {
            let bases = segment_bases(disk, &copy)?;
            let Some(base) = bases.first().copied().filter(|base| *base < fetched_end) else { continue };
            let path = copy.join(file_name(base, ".log"));
            if disk.is_shared(&path) {
                continue;
            }
            let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
            let part_bytes = file.len().map_err(StorageError::io("read", &path))? / PART_COUNT;
            let mut cuts = self.find_cuts(&copy, base, fetched_end, part_bytes)?;
            // A crash may have left the last part in both files.
            cuts.retain(|cut| bases.get(1).is_none_or(|next_base| cut.offset < *next_base));
            for cut in cuts.into_iter().rev() {
                self.check_open()?;
                self.move_tail(&file, &path, cut).map_err(StorageError::io("split", &path))?;
                is_split = true;
            }
        }
        Ok(is_split)
    }

    /// Returns the last place to cut a segment up to `fetched_end`, and later ones `part_bytes` apart. None without the first.
    fn find_cuts(&self, copy: &Path, base: i64, fetched_end: i64, part_bytes: u64) -> Result<Vec<Cut>, StorageError> {
        let (mut cuts, mut next_position, mut offset) = (Vec::<Cut>::new(), None, base);
        visit_intact(&*self.shared.disk, copy, base, |batch, position| {
            // No checksum covers a base offset, and damage may hide batches. So cut only between two that follow each other.
            let overlaps = batch.base_offset() < offset;
            if next_position == Some(position) && !overlaps {
                let is_due = |last: &Cut| offset > last.offset && position >= last.position + part_bytes;
                match cuts.last() {
                    _ if offset <= fetched_end => cuts = vec![Cut { offset, position }],
                    None => return ControlFlow::Break(()),
                    Some(last) if is_due(last) => cuts.push(Cut { offset, position }),
                    Some(_) => {}
                }
            }
            (next_position, offset) =
                ((!overlaps).then_some(position + batch.size_bytes() as u64), batch.next_offset());
            ControlFlow::Continue(())
        })?;
        Ok(cuts)
    }

    /// Moves the bytes of the segment `file` from `cut` on into a new segment.
    fn move_tail(&self, file: &Arc<dyn DiskFile>, path: &Path, cut: Cut) -> io::Result<()> {
        let (disk, _copies_guard) = (&*self.shared.disk, lock(&self.shared.damaged_copies));
        let part = path.with_file_name(file_name(cut.offset, ".log"));
        let removed_bytes = file.len()?.saturating_sub(cut.position);
        let mut tail = FileReader::at(Arc::clone(file), cut.position).take(removed_bytes);
        let mut copied_bytes = 0;
        replace_file(disk, &part, |out| io::copy(&mut tail, out).map(|bytes| copied_bytes = bytes))
            .inspect_err(|_| drop(remove_if_exists(disk, &part.with_extension(format!("log{TEMP_SUFFIX}")))))?;
        removal::truncate_for(&**file, path, cut.position, Deletion::Split { removed_bytes, copied_bytes })?;
        file.sync()
    }
}
