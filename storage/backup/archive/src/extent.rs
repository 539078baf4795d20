//! The entries of manifests and tails.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use state::cluster::{BlockRef, PartitionBackup};

use crate::block::end_position;
use crate::key_id::KeyId;

/// The level of an entry that points to a manifest that could not be read.
pub(crate) const UNREADABLE_LEVEL: u8 = 64;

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
    /// The size of the block's object. It is unknown to the manifest in that object, and to earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_bytes: Option<u64>,
    /// The key that encrypts a block of records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_key: Option<KeyId>,
}

impl Extent {
    /// Returns the part within `offsets`, if there is one.
    pub fn clamp(&self, offsets: &Range<i64>) -> Option<Extent> {
        let offsets = self.offsets.start.max(offsets.start)..self.offsets.end.min(offsets.end);
        (!offsets.is_empty()).then(|| Extent { offsets, ..self.clone() })
    }

    /// Whether the block's object can have this size. `None` stands for a missing object.
    pub(crate) fn fits(&self, size_bytes: Option<u64>) -> bool {
        size_bytes
            .is_some_and(|size| self.object_bytes.map_or(size >= end_position(&self.block), |known| size == known))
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
            object_bytes: None,
            encryption_key: None,
        })
    }
}
