//! Commits the offsets that a mirror has read from its source, without ever overwriting a local consumer's.
//!
//! A mirror gives its offsets a leader epoch that no record has. That tells them from local ones, also after a restart.

use protocol::ErrorCode;

use super::call_context::CallContext;
use super::commit::{count_new_offset, fail_all, offset_key, offset_value};
use super::offsets::commit_growth;
use super::record::{GroupRecord, OffsetValue};
use super::registry::{GroupEntry, GroupRegistry, Growth};
use super::{CommitPartition, CommitTopic, CommitTopicResult};

/// Commits the offsets that have changed. A partition that local consumers have taken over gets `GROUP_SUBSCRIBED_TO_TOPIC`.
pub(super) fn commit(
    groups: &mut GroupRegistry,
    group_id: &str,
    topics: Vec<CommitTopic>,
    ctx: &mut CallContext<'_>,
) -> Vec<CommitTopicResult> {
    let bytes = commit_growth(groups.get(group_id).map(|entry| &entry.offsets), &topics);
    if !groups.has_capacity_for(group_id, ctx.config) || bytes > 0 && !groups.admit(group_id, Growth::New(bytes)) {
        return fail_all(topics, ErrorCode::POLICY_VIOLATION);
    }
    let entry = groups.get(group_id);
    let subscribed = entry.and_then(GroupEntry::subscribed_topics);
    let mut offset_count = entry.map_or(0, GroupEntry::offset_count);
    let mut commit_one = |topic: &CommitTopic, partition: &CommitPartition| {
        let (index, new) = (partition.partition_index, offset_value(topic, partition, None, ctx)?);
        let old = entry.and_then(|entry| entry.offsets.get(&topic.name, index));
        let old = old.filter(|old| old.topic_id == topic.topic_id || old.topic_id.is_zero());
        let is_in_use = |entry: &GroupEntry| {
            !entry.is_empty_group() && entry.is_subscribed(subscribed.as_ref(), &topic.name)
                || entry.offsets.is_unstable(&topic.name, index)
        };
        if entry.is_some_and(is_in_use) || old.is_some_and(|old| old.leader_epoch != new.leader_epoch) {
            return Err(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
        }
        // An unchanged offset is committed again before it could expire.
        let is_current = |old: &OffsetValue| {
            (old.offset, &old.metadata) == (new.offset, &new.metadata)
                && new.commit_timestamp_ms.saturating_sub(old.commit_timestamp_ms) < ctx.config.offsets_retention_ms / 8
        };
        if !old.is_some_and(is_current) {
            count_new_offset(entry, topic, partition, &mut offset_count, ctx)?;
            ctx.log(GroupRecord::OffsetCommit { key: offset_key(group_id, &topic.name, index), value: Some(new) });
        }
        Ok(())
    };
    let commit_topic = |topic: CommitTopic| {
        let result = |partition: &CommitPartition| {
            (partition.partition_index, commit_one(&topic, partition).err().unwrap_or(ErrorCode::NONE))
        };
        let partitions = topic.partitions.iter().map(result).collect();
        CommitTopicResult { name: topic.name, topic_id: topic.topic_id, partitions }
    };
    topics.into_iter().map(commit_topic).collect()
}
