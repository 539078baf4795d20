//! Restore points.

use serde::{Deserialize, Serialize};
use state::cluster::{BlockRef, PartitionBackup, PartitionId, PointTimes};

use crate::manifest::Extent;

/// A consistent state of the whole cluster. It refers to its large parts, which an idle cluster does not write again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    pub cluster_id: String,
    /// The ancestors of the point's generation.
    pub ancestors: Vec<String>,
    pub times: PointTimes,
    pub topic_count: usize,
    /// The approximate size of all records, counted once per partition.
    pub size_bytes: u64,
    /// A list of [`state::cluster::Record`].
    pub metadata: BlockRef,
    /// A list of [`PartitionPoint`], sorted by partition. A partition that never had records is left out.
    pub partitions: BlockRef,
}

/// One partition's records in a restore point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionPoint {
    pub partition: PartitionId,
    pub leader_epoch: i32,
    pub start_offset: i64,
    /// The last stable offset. The transactions that were open at the point start at or after it.
    pub stable_offset: i64,
    /// The high watermark.
    pub end_offset: i64,
    /// The approximate size of the records.
    pub size_bytes: u64,
    /// The slices, which may extend beyond `end_offset`.
    pub backup: PartitionBackup,
    /// The records between the slices and `end_offset`.
    pub tail: Vec<Extent>,
}

impl PartitionPoint {
    /// For a tiered partition, returns the records that a restored cluster leaves in the bucket. They end before the
    /// open transactions, which the restore aborts even if the original cluster went on to commit them.
    pub fn tiered_part(&self) -> Option<PartitionBackup> {
        let end_offset = self.backup.end_offset.min(self.stable_offset);
        let mut part = PartitionBackup { end_offset, last_epoch: None, ..self.backup.clone() };
        part.advance_start(self.start_offset, 0);
        part.is_tiered.then_some(part)
    }
}
