//! The index of a partition's uploaded blocks.
//!
//! Every slice ends with a manifest of the whole partition, so an upload takes one request. To keep it small, a long run
//! of entries is replaced with one entry that points to the previous manifest. This forms a tree whose depth is
//! logarithmic in the number of blocks. An inner node lies in the newest slice that it covers, so deleting old slices
//! never removes a node that is still needed.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use state::cluster::{BlockRef, PartitionBackup};

use crate::block::{Document, ObjectWriter};
use crate::record_block::NewBlock;

/// How many entries of one level are replaced with one of the next.
const FANOUT: usize = 48;
/// The level of an entry that points to a manifest that could not be read.
const UNREADABLE_LEVEL: u8 = 64;

/// A range of a partition's offsets, and where to find its records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// The block may contain other offsets too, which must be ignored.
    pub offsets: Range<i64>,
    /// The byte range of the batches among all that the revision has uploaded.
    pub positions: Range<u64>,
    pub max_timestamp: i64,
    /// The time by which the records expire: their maximum timestamp, or the upload time if they have none.
    pub newest_ms: i64,
    /// 0 if the block holds records; otherwise it holds a manifest.
    pub level: u8,
    pub block: BlockRef,
}

impl Extent {
    /// Returns the part within `offsets`, if there is one.
    pub fn clamp(&self, offsets: &Range<i64>) -> Option<Extent> {
        let offsets = self.offsets.start.max(offsets.start)..self.offsets.end.min(offsets.end);
        (!offsets.is_empty()).then(|| Extent { offsets, ..self.clone() })
    }

    /// Returns the entry that covers all of `backup`, with timestamps that rule nothing out.
    pub(crate) fn root(backup: &PartitionBackup) -> Option<Extent> {
        Some(Extent {
            offsets: backup.start_offset..backup.end_offset,
            positions: backup.start_position..backup.end_position,
            max_timestamp: i64::MAX,
            newest_ms: i64::MAX,
            level: UNREADABLE_LEVEL,
            block: backup.manifest.clone()?,
        })
    }
}

/// Consecutive extents, with descending levels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub extents: Vec<Extent>,
}

impl Manifest {
    /// Stands in for the damaged manifest of `backup`, so that uploads can continue. The old records become readable
    /// again if the object is repaired, and otherwise expire as if they were written at `now_ms`.
    pub fn replacing_damaged(backup: &PartitionBackup, now_ms: i64) -> Manifest {
        let root = Extent::root(backup).map(|root| Extent { max_timestamp: now_ms, newest_ms: now_ms, ..root });
        Manifest { extents: root.into_iter().collect() }
    }

    /// Builds the slice `key` from the blocks that follow `backup`, whose manifest this must be. Updates both to include
    /// the slice.
    pub fn append_slice(
        &mut self,
        backup: &mut PartitionBackup,
        key: String,
        blocks: Vec<NewBlock>,
        now_ms: i64,
    ) -> ObjectWriter {
        let live = backup.start_offset..backup.end_offset;
        self.extents = self.extents.iter().filter_map(|extent| extent.clamp(&live)).collect();
        match backup.manifest.take() {
            Some(previous) => self.collapse(previous),
            None => backup.revision_time_ms = now_ms,
        }
        let mut object = ObjectWriter::new(key);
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
        self.extents.extend(merged.map(|merged| Extent { level, block: stored, ..merged }));
    }
}
