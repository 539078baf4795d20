//! What the metadata records about mirrors, and the changes to it.
//!
//! A mirror's position is the end of each log, so copying records changes nothing here.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::serde_adapters;
use super::topic_types::{NewTopic, PartitionId};

/// What a mirror copies, and from where. The patterns are RE2, and must match a whole name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorSpec {
    /// The source's bootstrap servers.
    pub source: String,
    pub topics: String,
    pub excluded_topics: String,
    pub groups: String,
}

/// A read-only copy of another cluster's topics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    pub spec: MirrorSpec,
    /// No other cluster is ever read, whatever the address leads to.
    pub source_cluster_id: String,
    pub is_paused: bool,
    /// Whether it has been promoted as a whole, and so adds no more topics.
    pub is_promoted: bool,
    /// These are not mirrored again after their deletion.
    pub promoted_topics: BTreeSet<String>,
}

/// A topic that a mirror has created. This stays after its promotion, until the topic or the mirror is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredTopic {
    /// The mirror's name.
    pub mirror: String,
    /// The topic's ID at the source, or zero if the source has none.
    #[serde(with = "serde_adapters::uuid")]
    pub source_id: Uuid,
    /// When the topic was created here.
    pub added_ms: i64,
    /// Whether copying has ended for good. Each partition accepts writes once its leader has finished it.
    pub is_promoted: bool,
    /// Whether a failover has ended it, which does not check that the copy is complete.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failed_over: bool,
    /// What the partitions' leaders have noticed, by partition.
    pub findings: BTreeMap<i32, SourceFindings>,
    /// Where copying ended, by partition.
    pub ends: BTreeMap<i32, MirrorEnd>,
}

/// What has happened at a partition's source. It is recorded because the evidence there may not last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceFindings {
    /// The evidence that the source has had other records than the copy, until it has the same again.
    pub divergence: Option<String>,
    /// Whether compaction may have removed tombstones or markers before they were copied.
    pub has_missed_tombstones: bool,
    /// The copy's end and the source's start, when the source last had none of the records that the copy keeps.
    pub vanished: Option<(i64, i64)>,
    /// The copy's end and the source's leader epoch, when the copy last had no batch left to compare.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub emptied: Option<(i64, i32)>,
}

/// The state of a partition when copying ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorEnd {
    /// The offset after the last mirrored batch.
    pub offset: i64,
    /// The source's high watermark as the leader last saw it.
    pub source_offset: Option<i64>,
    /// The producer ID and first offset of each open transaction, which the leader then aborts.
    pub open_transactions: Vec<(i64, i64)>,
    /// What else the copy is known to lack, or why copying had stopped earlier.
    pub problem: Option<String>,
}

/// A change to the mirrors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorChange {
    /// Creates a mirror, or replaces the spec of one with the same source cluster. If local producer IDs are still as low as
    /// other clusters', they continue at `producer_id_floor`.
    Define { name: String, spec: MirrorSpec, source_cluster_id: String, producer_id_floor: i64 },
    /// Pauses or resumes a mirror.
    SetPaused { name: String, is_paused: bool },
    /// Deletes a mirror whose topics are all writable.
    Delete { name: String },
    /// Creates mirrored topics. Each succeeds or fails by itself.
    AddTopics { name: String, topics: Vec<NewMirroredTopic>, now_ms: i64 },
    /// Gives a mirrored topic more partitions, with these replicas, so that it has `count`.
    AddPartitions {
        #[serde(with = "serde_adapters::uuid")]
        topic_id: Uuid,
        count: i32,
        assignments: Vec<Vec<i32>>,
    },
    /// Replaces a partition's findings, unless `leader_epoch` is stale.
    SetFindings { partition: PartitionId, leader_epoch: i32, findings: SourceFindings },
    /// Ends copying for all of these topics or for none. With `is_whole`, they must be all that are left.
    Promote {
        name: String,
        #[serde(with = "serde_adapters::uuids")]
        topic_ids: Vec<Uuid>,
        is_whole: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_failover: bool,
    },
    /// Leaders' reports on promoted partitions whose logs are committed, sorted by topic. Stale ones are ignored.
    Finish(Vec<FinishedPartition>),
}

/// A topic for a mirror to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewMirroredTopic {
    pub topic: NewTopic,
    #[serde(with = "serde_adapters::uuid")]
    pub source_id: Uuid,
}

/// The first report on a partition is recorded, and the first without an open transaction makes it writable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedPartition {
    pub partition: PartitionId,
    pub leader_epoch: i32,
    pub end: MirrorEnd,
}
