//! The index of a partition's uploaded blocks.
//!
//! Every slice ends with a manifest of the whole partition, so an upload takes one request. To keep it small, a long run
//! of entries is replaced with one entry that points to the previous manifest. This forms a tree whose depth is
//! logarithmic in the number of blocks. An inner node lies in the newest slice that it covers, so deleting old slices
//! never removes a node that is still needed.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use state::cluster::{BlockRef, PartitionBackup};

use crate::block::{Document, ObjectWriter, end_position};
use crate::extent::{Extent, UNREADABLE_LEVEL};
use crate::record_block::NewBlock;

/// How many entries of one level are replaced with one of the next.
const FANOUT: usize = 48;

/// Consecutive extents. Their levels descend, except around records that were uploaded again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub extents: Vec<Extent>,
}

impl Manifest {
    /// Stands in for the damaged manifest of `backup`, so that uploads can continue. The records of the damaged object
    /// become readable again if it is put back, and otherwise expire as if they were written at `now_ms`.
    pub fn replacing_damaged(backup: &PartitionBackup, now_ms: i64) -> Manifest {
        let root = Extent::root(backup).map(|root| Extent { max_timestamp: now_ms, newest_ms: now_ms, ..root });
        Manifest { extents: root.into_iter().collect() }
    }

    /// Returns the extents within `offsets`. `stored` is where this manifest is.
    pub(crate) fn within(&self, stored: &BlockRef, offsets: &Range<i64>) -> Vec<Extent> {
        let mut part = Manifest { extents: self.extents.iter().filter_map(|extent| extent.clamp(offsets)).collect() };
        part.note_stored(stored);
        part.extents
    }

    /// Records the size of the object that ends with this manifest, at `stored`.
    pub fn note_stored(&mut self, stored: &BlockRef) {
        for extent in self.extents.iter_mut().filter(|extent| extent.block.key == stored.key) {
            extent.object_bytes.get_or_insert(end_position(stored));
        }
    }

    /// Replaces the records at the offsets of `extents`, which are consecutive. `stored` is where this manifest is.
    pub fn replace(&mut self, stored: BlockRef, extents: &[Extent]) {
        let (Some(first), Some(last)) = (extents.first(), extents.last()) else { return };
        let later = self.within(&stored, &(last.offsets.end..i64::MAX));
        self.extents = self.within(&stored, &(i64::MIN..first.offsets.start));
        self.collapse(stored);
        self.extents.extend(extents.iter().cloned().chain(later));
    }

    /// Fills the slice `object` with the blocks that follow `backup`, whose manifest this must be. Updates both to
    /// include the slice.
    pub fn append_slice(
        &mut self,
        backup: &mut PartitionBackup,
        mut object: ObjectWriter,
        blocks: Vec<NewBlock>,
        now_ms: i64,
    ) -> ObjectWriter {
        match backup.manifest.take() {
            Some(previous) => {
                self.extents = self.within(&previous, &(backup.start_offset..backup.end_offset));
                self.collapse(previous);
            }
            None => (self.extents, backup.revision_time_ms) = (Vec::new(), now_ms),
        }
        for block in blocks {
            let extent = block.write(&mut object, backup.end_position, now_ms);
            (backup.end_offset, backup.end_position) = (extent.offsets.end, extent.positions.end);
            self.extents.push(extent);
        }
        backup.manifest = Some(object.push_document(&Document::new(self)));
        object
    }

    /// Replaces the trailing levels that are full with a pointer to `stored`, the stored copy of this manifest.
    fn collapse(&mut self, stored: BlockRef) {
        let (mut kept, mut level) = (self.extents.len(), 0);
        loop {
            let count = self.extents[..kept].iter().rev().take_while(|extent| extent.level == level).count();
            if count < FANOUT || level == UNREADABLE_LEVEL {
                break;
            }
            (kept, level) = (kept - count, level + 1);
        }
        let merged = self.extents.drain(kept..).reduce(|first, next| Extent {
            offsets: first.offsets.start..next.offsets.end,
            positions: first.positions.start..next.positions.end,
            max_timestamp: first.max_timestamp.max(next.max_timestamp),
            newest_ms: first.newest_ms.max(next.newest_ms),
            ..first
        });
        let pointer = |merged| Extent { level, block: stored, object_bytes: None, encryption_key: None, ..merged };
        self.extents.extend(merged.map(pointer));
    }
}
