//! What the metadata records about the cluster's backup, and the changes to it.
//!
//! An object in the bucket counts only once a change that names it is committed. The quorum therefore fences stale
//! writers, and the object store needs no conditional writes.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::serde_adapters;

/// The location of one block in the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRef {
    /// The key of the object that contains the block.
    pub key: String,
    /// The block's byte position in the object.
    pub position: u64,
    /// The block's size, including its header.
    pub size_bytes: u32,
    /// The CRC-32C of the block's payload.
    pub checksum: u32,
}

/// The part of a partition's log that has been uploaded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionBackup {
    /// Incremented whenever the log is uploaded again from its start, for example after compaction.
    pub revision: u32,
    /// When the first records of this revision were uploaded.
    pub revision_time_ms: i64,
    /// The first offset that has not been deleted. It never decreases within a revision.
    pub start_offset: i64,
    /// The first offset that has not been uploaded.
    pub end_offset: i64,
    /// The bytes that this revision has uploaded below `start_offset`, as of the last retention check.
    pub start_position: u64,
    /// The bytes that this revision has uploaded below `end_offset`.
    pub end_position: u64,
    /// The leader epoch of the last uploaded record, if it is known.
    pub last_epoch: Option<i32>,
    /// The index of the uploaded blocks; `None` if there are none.
    pub manifest: Option<BlockRef>,
    /// Whether replicas may evict the uploaded records. If so, `start_offset` is the partition's log start offset.
    pub is_tiered: bool,
}

impl PartitionBackup {
    /// The size of the uploaded records.
    pub fn size_bytes(&self) -> u64 {
        self.end_position.saturating_sub(self.start_position)
    }

    /// Returns an empty successor that starts at `offset`.
    #[must_use]
    pub fn next_revision(&self, offset: i64) -> PartitionBackup {
        PartitionBackup { revision: self.revision + 1, start_offset: offset, end_offset: offset, ..Default::default() }
    }

    /// Whether `next` keeps what sweeps rely on: revisions only grow, and so do the offsets of a revision.
    pub fn may_advance_to(&self, next: &PartitionBackup) -> bool {
        let grows = self.start_offset <= next.start_offset && self.end_offset <= next.end_offset;
        next.start_offset <= next.end_offset
            && (self.revision < next.revision || self.revision == next.revision && grows)
    }

    /// Drops the records below `offset`, which take `position` bytes.
    pub fn advance_start(&mut self, offset: i64, position: u64) {
        self.start_offset = self.start_offset.max(offset);
        self.start_position = self.start_position.max(position);
        if self.start_offset >= self.end_offset {
            (self.end_offset, self.start_position) = (self.start_offset, self.end_position);
            (self.manifest, self.last_epoch) = (None, None);
        }
    }
}

/// The cluster-wide state of the backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterBackup {
    /// The name under which this cluster writes its objects. A restored cluster gets a new one.
    pub generation: String,
    /// The generations that this one was restored or forked from. Tiered topics may still read their objects.
    pub ancestors: Vec<String>,
    /// The number of the last restore point that was begun. No number is used twice.
    pub last_point_number: u64,
    /// The restore points before this one have expired, and may be deleted at any time.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub oldest_point_number: u64,
    /// How often logs were to be uploaded again. Restore points reuse no shared object from before the last time.
    pub invalidations: u32,
    /// The newest complete restore point.
    pub newest_point: Option<PointTimes>,
    /// The progress of a whole-cluster restore, until it is complete.
    pub restore: Option<ClusterRestore>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// When a restore point was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointTimes {
    /// The point contains everything that was committed before this time.
    pub started_ms: i64,
    /// The point contains nothing that happened after this time.
    pub completed_ms: i64,
}

/// A whole-cluster restore in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRestore {
    /// The key of the restore point.
    pub point_key: String,
    /// How many of the point's metadata records have been imported.
    pub imported_records: usize,
}

/// A topic whose records are being downloaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicRestore {
    /// The key of the restore point.
    pub point_key: String,
    /// The topic's ID in the restore point.
    #[serde(with = "serde_adapters::uuid")]
    pub source_id: Uuid,
    /// The brokers that have not finished. Their replicas neither lead nor follow.
    pub pending_brokers: BTreeSet<i32>,
}

/// The origin of a topic that is created from a restore point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicSource {
    /// The key of the restore point.
    pub point_key: String,
    /// The point's number, if it belongs to this cluster's generation. Requires [`super::MetadataVersion::V4`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_point_number: Option<u64>,
    /// The topic's ID in the restore point.
    #[serde(with = "serde_adapters::uuid")]
    pub topic_id: Uuid,
    /// The highest leader epoch of the topic's partitions in the restore point.
    pub leader_epoch: i32,
    /// The records that stay in the bucket instead of being downloaded, by partition index.
    pub tiered: BTreeMap<i32, PartitionBackup>,
}
