//! The metadata commands of backup, tiered storage and restore.

use protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::backup_state::{BlockRef, ClusterBackup, PartitionBackup, PointTimes, TopicSource};
use super::serde_adapters;
use super::snapshot::Record;
use super::topic_types::{NewTopic, PartitionId};

/// A change to the state of the backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupChange {
    /// Starts a generation, if the current one is `previous`. All logs are uploaded again, except that tiered partitions
    /// keep their objects if `previous` is an ancestor. A restore is rejected unless the cluster has no topics.
    StartGeneration { previous: Option<String>, backup: ClusterBackup },
    /// Claims the next restore point number.
    BeginPoint { generation: String, number: u64 },
    /// Records that the restore point that was begun last is in the bucket.
    CompletePoint { generation: String, number: u64, times: PointTimes },
    /// Allows the restore points before `oldest_number` to be deleted, unless a topic is being restored. Requires
    /// [`super::MetadataVersion::V4`].
    ExpirePoints { generation: String, oldest_number: u64 },
    /// Replaces a partition's state after an upload.
    Commit(Box<BackupCommit>),
    /// Drops a partition's uploaded records below `offset`, unless `leader_epoch` is stale.
    AdvanceStart { partition: PartitionId, leader_epoch: i32, offset: i64, position: u64 },
    /// Lowers [`super::PartitionState::kept_from`], unless `leader_epoch` is stale. Requires [`super::MetadataVersion::V4`].
    KeepFrom { partition: PartitionId, leader_epoch: i32, offset: i64 },
    /// Has the logs of these topics uploaded again. Tiered partitions are left unchanged.
    Invalidate(#[serde(with = "serde_adapters::uuids")] Vec<Uuid>),
    /// Imports metadata from the restore point, if exactly `first_record` records have been imported so far.
    Import { first_record: usize, end_record: usize, records: Vec<Record>, topics: Vec<RestoredTopic> },
    /// Ends a whole-cluster restore.
    CompleteRestore,
    /// Creates a topic from a restore point, unless that has expired.
    RestoreTopic(Box<RestoredTopic>),
    /// Records that a broker has downloaded its replicas of a topic.
    ReplicasRestored {
        #[serde(with = "serde_adapters::uuid")]
        topic_id: Uuid,
        broker_id: i32,
    },
}

/// A leader's new state of one partition's backup. It is rejected if anything that it was based on has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupCommit {
    pub partition: PartitionId,
    pub leader_epoch: i32,
    pub generation: String,
    pub previous_revision: u32,
    pub previous_manifest: Option<BlockRef>,
    pub backup: PartitionBackup,
}

/// A topic to create from a restore point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredTopic {
    pub topic: NewTopic,
    pub source: TopicSource,
}
