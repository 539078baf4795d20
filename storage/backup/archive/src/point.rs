//! Restore points.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use state::cluster::{BlockRef, PartitionBackup, PartitionId, PointTimes};

use crate::extent::Extent;
use crate::generation::{Generation, Origin};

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
    /// The origin of the point's generation. This and the following fields are absent from the points of early releases.
    #[serde(default)]
    pub origin: Option<Origin>,
    /// The cluster's time between restore points.
    #[serde(default)]
    pub interval_ms: Option<u64>,
    /// The brokers' values of the settings that remove data, which may have come from their files.
    #[serde(default)]
    pub defaults: BTreeMap<String, String>,
    /// The number of an earlier point of the generation since which every point has had the same topics.
    #[serde(default)]
    pub same_topics_since: Option<u64>,
    /// Names the partitions whose newest records a partial point lacks.
    #[serde(default)]
    pub lacks: Option<String>,
}

impl RestorePoint {
    /// The description of the point's generation.
    pub fn generation(&self) -> Generation {
        Generation {
            cluster_id: self.cluster_id.clone(),
            ancestors: self.ancestors.clone(),
            origin: self.origin.clone(),
        }
    }
}

/// How much of a partition a restore point has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    #[default]
    Complete,
    /// The partition was unavailable, so the point has only the records that were uploaded earlier.
    Incomplete,
    /// The topic has `ottla.backup.exclude`, so the point has only its end offset.
    Excluded,
}

impl Coverage {
    fn is_complete(&self) -> bool {
        *self == Coverage::Complete
    }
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
    #[serde(default, skip_serializing_if = "Coverage::is_complete")]
    pub coverage: Coverage,
}

impl PartitionPoint {
    /// Returns a row with exactly the records of the slices.
    pub fn of_slices(partition: PartitionId, leader_epoch: i32, backup: PartitionBackup) -> PartitionPoint {
        PartitionPoint {
            partition,
            leader_epoch,
            start_offset: backup.start_offset,
            stable_offset: backup.end_offset,
            end_offset: backup.end_offset,
            size_bytes: backup.size_bytes(),
            backup,
            tail: Vec::new(),
            coverage: Coverage::Complete,
        }
    }

    /// For a tiered partition, returns the records that a restored cluster leaves in the bucket. They end before the
    /// open transactions, which the restore aborts even if the original cluster went on to commit them.
    pub fn tiered_part(&self) -> Option<PartitionBackup> {
        let end_offset = self.backup.end_offset.min(self.stable_offset);
        let mut part = PartitionBackup { end_offset, last_epoch: None, ..self.backup.clone() };
        part.advance_start(self.start_offset, 0);
        part.is_tiered.then_some(part)
    }
}
