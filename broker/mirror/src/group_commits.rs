//! Stores the source's offsets for the groups that this broker coordinates.

use coordinator_runtime::expect_response;
use coordinators::group::{CommitPartition, CommitTopic, GroupRequest, GroupResponse, ShareGroupOperation, Topics};
use coordinators::share::ShareOperation;
use futures_util::future::join_all;
use protocol::ErrorCode;
use protocol::records::MIRRORED_EPOCHS;
use serde::{Deserialize, Serialize};
use share::{mark_known, read_progress};
use state::cluster::PartitionId;

use super::Mirrors;

/// The leader epoch of a copied offset. No record has it, and a consumer that validates its position with it finds that valid.
const OFFSET_EPOCH: i32 = MIRRORED_EPOCHS.start - 1;

/// The offsets of one group, sorted by topic.
#[derive(Serialize, Deserialize)]
pub(super) struct GroupOffsets {
    pub(super) group: String,
    pub(super) is_share_group: bool,
    pub(super) offsets: Vec<MirroredOffset>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct MirroredOffset {
    pub(super) partition: PartitionId,
    pub(super) offset: i64,
    pub(super) metadata: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum GroupOutcome {
    Copied,
    /// Local consumers have taken over at least one partition.
    Local,
    Failed(String),
}

impl Mirrors {
    pub(super) async fn commit_groups(&self, groups: Vec<GroupOffsets>) -> Vec<GroupOutcome> {
        join_all(groups.into_iter().map(|group| self.commit_group(group))).await
    }

    async fn commit_group(&self, GroupOffsets { group, is_share_group, offsets }: GroupOffsets) -> GroupOutcome {
        let (image, mut topics) = (self.cluster.image(), Vec::<CommitTopic>::new());
        for MirroredOffset { partition: PartitionId { topic_id, partition }, offset, metadata } in offsets {
            let is_copied = image.mirrored_topic(topic_id).is_some_and(|mirrored| !mirrored.is_promoted);
            let Some(topic) = image.topic_by_id(topic_id).filter(|_| is_copied) else { continue };
            if topics.last().is_none_or(|last| last.topic_id != topic_id) {
                topics.push(CommitTopic { name: topic.name.to_string(), topic_id, partitions: Vec::new() });
            }
            let committed = CommitPartition {
                partition_index: partition,
                committed_offset: offset,
                committed_leader_epoch: OFFSET_EPOCH,
                commit_timestamp_ms: None,
                committed_metadata: Some(metadata),
            };
            topics.last_mut().into_iter().for_each(|last| last.partitions.push(committed.clone()));
        }
        let committed = match is_share_group {
            true => Box::pin(self.advance_share_group(&group, &topics)).await,
            false => self.commit_offsets(&group, topics).await,
        };
        match committed {
            Ok(()) => GroupOutcome::Copied,
            Err(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC | ErrorCode::NON_EMPTY_GROUP) => GroupOutcome::Local,
            Err(code) => GroupOutcome::Failed(code.to_string()),
        }
    }

    async fn commit_offsets(&self, group: &str, topics: Vec<CommitTopic>) -> Result<(), ErrorCode> {
        let response = self.groups.submit(group, GroupRequest::MirrorOffsets(group.to_owned(), topics)).await?.await;
        let results = expect_response!(response, GroupResponse::OffsetCommit)?;
        let errors =
            results.iter().flat_map(|topic| &topic.partitions).map(|(_, code)| *code).filter(|code| code.is_error());
        errors.min_by_key(|code| *code == ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC).map_or(Ok(()), Err)
    }

    /// A share group's start offsets only advance, so that what local members have finished is not delivered again.
    async fn advance_share_group(&self, group_id: &str, topics: &[CommitTopic]) -> Result<(), ErrorCode> {
        let operate =
            async |operation| self.groups.operate_share_group(group_id, operation).await.map_err(|error| error.error);
        let offsets = topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|one| ((topic.topic_id, one.partition_index), one.committed_offset))
        });
        let (keys, offsets): (Vec<_>, Vec<_>) = offsets.unzip();
        let group = match operate(ShareGroupOperation::Describe).await {
            Err(ErrorCode::GROUP_ID_NOT_FOUND) => Default::default(),
            group => group?,
        };
        let mut advanced = Vec::new();
        for (index, progress) in
            read_progress(&self.shares, group_id, &group, &keys, false).await.into_iter().enumerate()
        {
            if progress?.start_offset < offsets[index] {
                advanced.push((keys[index], offsets[index]));
            }
        }
        if advanced.is_empty() && topics.iter().all(|topic| group.knows(topic.topic_id)) {
            return Ok(());
        }
        let (names, known): (Vec<_>, _) =
            (topics.iter().map(|topic| topic.name.clone()).collect(), Topics::new(self.cluster.image()));
        let group = operate(ShareGroupOperation::AddTopics(names.clone(), known.clone())).await?;
        let reset = |(key, start_offset)| (key, ShareOperation::Reset { state_epoch: group.epoch, start_offset });
        let outcomes =
            self.shares.coordinators().execute_all(group_id, advanced.into_iter().map(reset).collect()).await;
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))?;
        let added = group.unstarted(&names, &known).filter(|topic| !group.knows(topic.topic_id));
        mark_known(&self.shares, group_id, added.collect()).await
    }
}
