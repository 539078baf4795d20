//! Turns OffsetCommit, TxnOffsetCommit, OffsetDelete and group deletion into records.

use protocol::{ErrorCode, Uuid};

use super::call_context::CallContext;
use super::consumer::CommitScope;
use super::offsets::{commit_growth, offset_growth};
use super::record::{GroupRecord, OffsetKey, OffsetValue};
use super::registry::{GroupEntry, GroupRegistry, Growth};
use super::streams::TaskScope;
use super::{
    CommitKind, CommitPartition, CommitTopic, CommitTopicResult, Committer, GroupConfig, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetDeleteResponse, TxnOffsetCommitRequest,
};

/// Which offsets a committer may commit.
enum Scope<'a> {
    Partitions(CommitScope<'a>),
    Tasks(TaskScope<'a>),
}

impl Scope<'_> {
    const ALL: Self = Scope::Partitions(CommitScope::All);
}

/// Handles OffsetCommit. A commit without a generation to an unknown group creates a "simple" group, whose consumers
/// use the coordinator only to store offsets.
pub(super) fn commit(
    groups: &mut GroupRegistry,
    request: OffsetCommitRequest,
    ctx: &mut CallContext<'_>,
) -> Vec<CommitTopicResult> {
    let entry = groups.get(&request.group_id);
    let kind = if request.supports_group_id_not_found { CommitKind::AnyProtocol } else { CommitKind::ClassicOnly };
    let scope = match entry {
        Some(entry) => entry.validate_commit(&request.committer, kind),
        None if request.committer.generation_id >= 0 && request.supports_group_id_not_found => {
            Err(ErrorCode::GROUP_ID_NOT_FOUND)
        }
        None if request.committer.generation_id >= 0 => Err(ErrorCode::ILLEGAL_GENERATION),
        None if !groups.has_capacity_for(&request.group_id, ctx.config) => Err(ErrorCode::POLICY_VIOLATION),
        None => Ok(Scope::ALL),
    };
    if let Err(error) = scope.and_then(|scope| check_commit_scope(scope, &request.topics, ctx.config)) {
        return fail_all(request.topics, error);
    }
    let mut offset_count = entry.map_or(0, GroupEntry::offset_count);
    if let Some(entry) = groups.get_mut(&request.group_id) {
        entry.classic.extend_committer_session(&request.committer, ctx);
    }
    let bytes = commit_growth(groups.get(&request.group_id).map(|entry| &entry.offsets), &request.topics);
    let is_member = request.committer.generation_id >= 0;
    let may_grow =
        groups.admit(&request.group_id, if is_member { Growth::Existing(bytes) } else { Growth::New(bytes) });
    let entry = groups.get(&request.group_id);
    let retention_ms = request.retention_time_ms.filter(|retention_ms| *retention_ms > 0);
    let expire_timestamp_ms = retention_ms.map(|retention_ms| ctx.now.wall_ms.saturating_add(retention_ms));
    log_commits(request.topics, ctx, |topic, partition, ctx| {
        let value = offset_value(topic, partition, expire_timestamp_ms, ctx)?;
        // Even at the memory limit, an offset that needs no more memory than the one it replaces is accepted.
        if !may_grow && offset_growth(entry.map(|entry| &entry.offsets), &topic.name, partition) > 0 {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        count_new_offset(entry, topic, partition, &mut offset_count, ctx)?;
        let key = offset_key(&request.group_id, &topic.name, partition.partition_index);
        ctx.totals.offset_commits += 1;
        Ok(GroupRecord::OffsetCommit { key, value: Some(value) })
    })
}

/// Handles TxnOffsetCommit. The offsets take effect when the transaction's commit marker is applied.
pub(super) fn commit_in_transaction(
    groups: &mut GroupRegistry,
    request: TxnOffsetCommitRequest,
    ctx: &mut CallContext<'_>,
) -> Vec<CommitTopicResult> {
    let entry = groups.get(&request.group_id);
    let scope = match entry {
        _ if request.group_id.is_empty() => Err(ErrorCode::INVALID_GROUP_ID),
        Some(entry) => entry.validate_commit(&request.committer, CommitKind::Transactional),
        None if request.committer.generation_id >= 0 => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        None if !groups.has_capacity_for(&request.group_id, ctx.config) => Err(ErrorCode::POLICY_VIOLATION),
        None => Ok(Scope::ALL),
    };
    if let Err(error) = scope.and_then(|scope| check_commit_scope(scope, &request.topics, ctx.config)) {
        return fail_all(
            request.topics,
            if request.supports_member_epoch_errors { error } else { to_txn_error(error) },
        );
    }
    let bytes = commit_growth(None, &request.topics);
    let growth = if entry.is_some() { Growth::Existing(bytes) } else { Growth::New(bytes) };
    if !groups.admit(&request.group_id, growth) {
        return fail_all(request.topics, ErrorCode::POLICY_VIOLATION);
    }
    let entry = groups.get(&request.group_id);
    let (producer_id, producer_epoch) = (request.producer_id, request.producer_epoch);
    let mut offset_count = entry.map_or(0, GroupEntry::offset_count);
    let mut pending = entry.map_or(0, |entry| entry.offsets.pending_len());
    log_commits(request.topics, ctx, |topic, partition, ctx| {
        let value = offset_value(topic, partition, None, ctx)?;
        // The pending offset counts against the limit even if the group already has an offset for the partition,
        // because each transaction stores its own copy.
        let index = partition.partition_index;
        if !entry.is_some_and(|entry| entry.offsets.has_pending_offset(producer_id, &topic.name, index)) {
            if pending >= ctx.config.max_offsets_per_group {
                return Err(ErrorCode::POLICY_VIOLATION);
            }
            pending += 1;
        }
        count_new_offset(entry, topic, partition, &mut offset_count, ctx)?;
        let key = offset_key(&request.group_id, &topic.name, partition.partition_index);
        ctx.totals.offset_commits += 1;
        Ok(GroupRecord::TxnOffsetCommit { producer_id, producer_epoch, key, value: Some(value) })
    })
}

/// Checks that the committer may commit offsets for every partition in the request. If one partition has moved to
/// another member, the whole request fails, because a partial commit could be mistaken for a complete one. As in Kafka,
/// partitions with oversized metadata are not checked.
fn check_commit_scope(scope: Scope<'_>, topics: &[CommitTopic], config: &GroupConfig) -> Result<(), ErrorCode> {
    for topic in topics {
        for partition in topic.partitions.iter().filter(|partition| !has_too_much_metadata(partition, config)) {
            match &scope {
                Scope::Partitions(scope) => scope.check(topic.topic_id, partition.partition_index)?,
                Scope::Tasks(scope) => scope.check(&topic.name, partition.partition_index)?,
            }
        }
    }
    Ok(())
}

/// Whether the offset's metadata exceeds `offset.metadata.max.bytes`. As in Kafka, the length is measured in UTF-16
/// code units.
fn has_too_much_metadata(partition: &CommitPartition, config: &GroupConfig) -> bool {
    let limit = config.offset_metadata_max_bytes;
    let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
    metadata.len() > limit && metadata.encode_utf16().count() > limit
}

/// Maps the errors that TxnOffsetCommit lacks before version 6 to `ILLEGAL_GENERATION`. A producer would treat an
/// undefined error as fatal, although it only has to abort the transaction.
fn to_txn_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::STALE_MEMBER_EPOCH | ErrorCode::GROUP_ID_NOT_FOUND => ErrorCode::ILLEGAL_GENERATION,
        error => error,
    }
}

pub(super) fn fail_all(topics: Vec<CommitTopic>, error: ErrorCode) -> Vec<CommitTopicResult> {
    let fail = |topic: CommitTopic| CommitTopicResult {
        partitions: topic.partitions.iter().map(|partition| (partition.partition_index, error)).collect(),
        name: topic.name,
        topic_id: topic.topic_id,
    };
    topics.into_iter().map(fail).collect()
}

/// Appends a record for each partition. A rejected partition does not affect the others.
fn log_commits<F>(topics: Vec<CommitTopic>, ctx: &mut CallContext<'_>, mut record: F) -> Vec<CommitTopicResult>
where
    F: FnMut(&CommitTopic, &CommitPartition, &mut CallContext<'_>) -> Result<GroupRecord, ErrorCode>,
{
    let mut results = Vec::with_capacity(topics.len());
    for topic in topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let error = match record(&topic, partition, ctx) {
                Ok(record) => {
                    ctx.log(record);
                    ErrorCode::NONE
                }
                Err(error) => error,
            };
            partitions.push((partition.partition_index, error));
        }
        results.push(CommitTopicResult { name: topic.name, topic_id: topic.topic_id, partitions });
    }
    results
}

pub(super) fn offset_value(
    topic: &CommitTopic,
    partition: &CommitPartition,
    expire_timestamp_ms: Option<i64>,
    ctx: &CallContext<'_>,
) -> Result<OffsetValue, ErrorCode> {
    let metadata = partition.committed_metadata.clone().unwrap_or_default();
    if has_too_much_metadata(partition, ctx.config) {
        return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
    }
    if topic.name.is_empty() || topic.name.len() > MAX_TOPIC_NAME_BYTES {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let commit_timestamp_ms = partition.commit_timestamp_ms.filter(|timestamp_ms| *timestamp_ms != -1);
    Ok(OffsetValue {
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        topic_id: topic.topic_id,
        metadata,
        commit_timestamp_ms: commit_timestamp_ms.unwrap_or(ctx.now.wall_ms),
        expire_timestamp_ms,
    })
}

/// Kafka's topic name limit. Used here only to bound the record size; the request handlers check that topics exist.
const MAX_TOPIC_NAME_BYTES: usize = 249;

/// Increments `offset_count` if the group has no offset for this partition yet. Fails with `POLICY_VIOLATION` if that
/// would exceed the group's limit.
pub(super) fn count_new_offset(
    entry: Option<&GroupEntry>,
    topic: &CommitTopic,
    partition: &CommitPartition,
    offset_count: &mut usize,
    ctx: &CallContext<'_>,
) -> Result<(), ErrorCode> {
    if !entry.is_some_and(|entry| entry.offsets.contains(&topic.name, partition.partition_index)) {
        if *offset_count >= ctx.config.max_offsets_per_group {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        *offset_count += 1;
    }
    Ok(())
}

/// Handles OffsetDelete (KIP-496): deletes offsets of topics that the group no longer subscribes to.
pub(super) fn delete_offsets(
    groups: &GroupRegistry,
    request: OffsetDeleteRequest,
    ctx: &mut CallContext<'_>,
) -> OffsetDeleteResponse {
    let failed = |error| OffsetDeleteResponse { error, topics: Vec::new() };
    if request.group_id.is_empty() {
        return failed(ErrorCode::INVALID_GROUP_ID);
    }
    let Some(entry) = groups.get(&request.group_id) else { return failed(ErrorCode::GROUP_ID_NOT_FOUND) };
    if !entry.is_empty_group() && !entry.has_consumer_members() {
        // The members are not consumers, so their subscriptions cannot be parsed to learn which offsets they still
        // need.
        return failed(ErrorCode::NON_EMPTY_GROUP);
    }
    let subscribed = entry.subscribed_topics();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let is_subscribed = entry.is_subscribed(subscribed.as_ref(), &topic.name);
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for partition in topic.partition_indexes {
            if !is_subscribed && entry.offsets.contains(&topic.name, partition) {
                ctx.log(offset_tombstone(&request.group_id, &topic.name, partition));
                ctx.totals.offset_deletions += 1;
            }
            let error = if is_subscribed { ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC } else { ErrorCode::NONE };
            partitions.push((partition, error));
        }
        topics.push((topic.name, partitions));
    }
    OffsetDeleteResponse { error: ErrorCode::NONE, topics }
}

/// Deletes every group's offsets for deleted topics. Offsets of a recreated topic with the same name are kept.
pub(super) fn delete_topic_offsets(groups: &GroupRegistry, topics: &[(String, Uuid)], ctx: &mut CallContext<'_>) {
    for (group_id, entry) in groups.iter() {
        for (name, id) in topics {
            for partition in entry.offsets.topic_partitions(name, *id) {
                ctx.log(offset_tombstone(group_id, name, partition));
                ctx.totals.offset_deletions += 1;
            }
        }
    }
}

/// Handles DeleteGroups for one group: deletes an empty group and its offsets.
pub(super) fn delete_group(groups: &GroupRegistry, group_id: &str, ctx: &mut CallContext<'_>) -> ErrorCode {
    let Some(entry) = groups.get(group_id) else { return ErrorCode::GROUP_ID_NOT_FOUND };
    if !entry.is_empty_group() {
        return ErrorCode::NON_EMPTY_GROUP;
    }
    for (topic, partition) in entry.offsets.partitions() {
        ctx.log(offset_tombstone(group_id, topic, partition));
        ctx.totals.offset_deletions += 1;
    }
    log_group_tombstones(group_id, entry, ctx);
    ErrorCode::NONE
}

/// Appends the tombstones for a group's metadata, but not for its offsets.
pub(super) fn log_group_tombstones(group_id: &str, entry: &GroupEntry, ctx: &mut CallContext<'_>) {
    entry.log_heartbeat_group_tombstones(ctx);
    ctx.log(GroupRecord::GroupMetadata { group_id: group_id.to_owned(), value: None });
}

impl GroupEntry {
    /// Validates a commit according to the group's protocol, and returns which partitions the committer may commit.
    fn validate_commit(&self, committer: &Committer, kind: CommitKind) -> Result<Scope<'_>, ErrorCode> {
        match (&self.consumer, &self.streams) {
            (Some(group), _) => group.validate_commit(committer, kind).map(Scope::Partitions),
            (_, Some(group)) => Ok(group.validate_commit(committer, kind)?.map_or(Scope::ALL, Scope::Tasks)),
            (None, None) => self.classic.validate_commit(committer, kind).map(|()| Scope::ALL),
        }
    }

    /// Appends the tombstones for the metadata of a consumer protocol group or streams group, which must be empty.
    pub(super) fn log_heartbeat_group_tombstones(&self, ctx: &mut CallContext<'_>) {
        self.consumer.iter().for_each(|group| group.log_tombstones(ctx));
        self.streams.iter().for_each(|group| group.log_tombstones(ctx));
    }
}

/// Builds the tombstone for a committed offset.
pub(super) fn offset_tombstone(group_id: &str, topic: &str, partition: i32) -> GroupRecord {
    GroupRecord::OffsetCommit { key: offset_key(group_id, topic, partition), value: None }
}

pub(super) fn offset_key(group_id: &str, topic: &str, partition: i32) -> OffsetKey {
    OffsetKey { group_id: group_id.to_owned(), topic: topic.to_owned(), partition }
}
