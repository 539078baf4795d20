//! `POST /api/groups/ID/offsets`: resets a group's committed offsets, or previews the reset.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::OffsetCommitRequest;
use protocol::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state::cluster::Topic;

use super::super::ApiError;
use super::super::kafka_client::{ConsoleSession, EARLIEST, LATEST, Offsets, unavailable};
use super::positions::CommittedOffsets;
use super::{coordinator, group_error, members, positions, share};

/// The hint for a malformed request body.
const TARGET_HINT: &str =
    r#""to" must be "earliest", "latest", {"offset": 42}, {"since_ms": 1767225600000} or {"by": -100}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResetRequest {
    to: ResetTarget,
    /// Defaults to all topics for which the group has committed offsets.
    topic: Option<String>,
    /// Defaults to all partitions.
    partition: Option<i32>,
    /// Whether to return the plan without committing it.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ResetTarget {
    Earliest,
    Latest,
    Offset(i64),
    /// The first record at or after this timestamp, or the log end if there is none.
    SinceMs(i64),
    /// Shifts the offset forward or back by this many records.
    By(i64),
}

/// The offset change for one partition.
#[derive(Serialize)]
struct OffsetChange {
    topic: Arc<str>,
    partition: i32,
    from: Option<i64>,
    to: i64,
    /// The number of records that the group will read again; `skipped` is the number that it will skip. Both are `None`
    /// if there was no committed offset.
    again: Option<i64>,
    skipped: Option<i64>,
}

pub(in super::super) async fn reset_offsets(
    session: &ConsoleSession,
    id: &str,
    body: &[u8],
) -> Result<Value, ApiError> {
    let reset: ResetRequest =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(format!("{error}; {TARGET_HINT}")))?;
    if reset.partition.is_some() && reset.topic.is_none() {
        return Err(ApiError::invalid("partition requires topic"));
    }
    let coordinator = coordinator(session, id).await?;
    let (members, is_share_group) = match members::describe(session, coordinator, id).await {
        Ok(group) => (group.members.len(), group.protocol == share::SHARE),
        // With an explicit topic, offsets can be set for a group that does not exist yet.
        Err(api_error) if api_error.is(ErrorCode::GROUP_ID_NOT_FOUND) && reset.topic.is_some() => (0, false),
        Err(api_error) => return Err(api_error),
    };
    if members > 0 && !reset.dry_run {
        return Err(group_error(id, ErrorCode::NON_EMPTY_GROUP));
    }
    let committed = match is_share_group {
        true => positions::start_offsets(&share::offsets(session, coordinator, id).await?),
        false => positions::committed(session, coordinator, id).await?,
    };
    let changes = plan(session, committed, &reset).await?;
    if changes.is_empty() {
        return Err(ApiError::invalid(format!(
            "group {id} has no committed offsets to reset on the selected partitions"
        )));
    }
    match reset.dry_run {
        true => {}
        false if is_share_group => share::reset_offsets(session, coordinator, id, share_topics(&changes)).await?,
        false => commit(session, coordinator, id, &changes).await?,
    }
    let sum = |count: fn(&OffsetChange) -> Option<i64>| changes.iter().filter_map(count).sum::<i64>();
    Ok(json!({
        "id": id,
        "dry_run": reset.dry_run,
        "members": members,
        "again": sum(|change| change.again),
        "skipped": sum(|change| change.skipped),
        "partitions": changes,
    }))
}

async fn plan(
    session: &ConsoleSession,
    mut committed: CommittedOffsets,
    reset: &ResetRequest,
) -> Result<Vec<OffsetChange>, ApiError> {
    let image = session.image();
    let topics: Vec<Arc<Topic>> = match &reset.topic {
        Some(name) => vec![session.topic(name)?],
        None => committed.keys().filter_map(|topic_id| image.topic_by_id(*topic_id)).map(Arc::clone).collect(),
    };
    let topic_refs: Vec<&Topic> = topics.iter().map(|topic| &**topic).collect();
    let (first, end) =
        (session.offsets_by_topic(&topic_refs, EARLIEST).await?, session.offsets_by_topic(&topic_refs, LATEST).await?);
    let since = match reset.to {
        ResetTarget::SinceMs(since_ms) => session.offsets_by_topic(&topic_refs, since_ms.max(0)).await?,
        _ => BTreeMap::new(),
    };
    let mut changes = Vec::new();
    for topic in &topics {
        let before = committed.remove(&topic.id).unwrap_or_default();
        let partitions: Vec<i32> = match reset.partition {
            Some(partition) if topic.partition(partition).is_none() => {
                return Err(ApiError::from_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None));
            }
            Some(partition) => vec![partition],
            None if reset.topic.is_some() => (0..topic.partition_count()).collect(),
            None => before.keys().copied().collect(),
        };
        let offset_for =
            |offsets: &BTreeMap<Arc<str>, Offsets>, partition| offsets.get(&topic.name)?.get(&partition).copied();
        for partition in partitions {
            let offline = || unavailable(&topic.name, &[partition]);
            let (first, end) = offset_for(&first, partition).zip(offset_for(&end, partition)).ok_or_else(offline)?;
            let from = before.get(&partition).copied();
            let to = match reset.to {
                ResetTarget::Earliest => Some(first),
                ResetTarget::Latest => Some(end),
                ResetTarget::Offset(offset) => Some(offset),
                ResetTarget::SinceMs(_) => Some(offset_for(&since, partition).ok_or_else(offline)?.min(end)),
                ResetTarget::By(count) => from.map(|from| from.saturating_add(count)),
            };
            changes.extend(to.map(|to| OffsetChange::new(&topic.name, partition, from, to, first, end)));
        }
    }
    Ok(changes)
}

impl OffsetChange {
    /// Builds the change, clamping the target offset between the log start and end offsets.
    fn new(topic: &Arc<str>, partition: i32, from: Option<i64>, to: i64, first: i64, end: i64) -> OffsetChange {
        let to = to.min(end).max(first);
        let forward = from.map(|from| to - from.min(end).max(first));
        let (again, skipped) = (forward.map(|count| (-count).max(0)), forward.map(|count| count.max(0)));
        OffsetChange { topic: Arc::clone(topic), partition, from, to, again, skipped }
    }
}

fn share_topics(changes: &[OffsetChange]) -> Vec<AlterShareGroupOffsetsRequestTopic> {
    let partition = |change: &OffsetChange| AlterShareGroupOffsetsRequestPartition {
        partition_index: change.partition,
        start_offset: change.to,
    };
    let topic = |changes: &[OffsetChange]| AlterShareGroupOffsetsRequestTopic {
        topic_name: changes[0].topic.to_string(),
        partitions: changes.iter().map(partition).collect(),
    };
    changes.chunk_by(|a, b| a.topic == b.topic).map(topic).collect()
}

async fn commit(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
    changes: &[OffsetChange],
) -> Result<(), ApiError> {
    let image = session.image();
    let change = |change: &OffsetChange| OffsetCommitRequestPartition {
        partition_index: change.partition,
        committed_offset: change.to,
        committed_metadata: Some(String::new()),
        ..Default::default()
    };
    let topic = |changes: &[OffsetChange]| OffsetCommitRequestTopic {
        name: changes[0].topic.to_string(),
        topic_id: image.topic(&changes[0].topic).map_or(protocol::Uuid::ZERO, |topic| topic.id),
        partitions: changes.iter().map(change).collect(),
    };
    let topics = changes.chunk_by(|a, b| a.topic == b.topic).map(topic).collect();
    let request = OffsetCommitRequest { group_id: id.to_owned(), topics, ..Default::default() };
    let response = session.send_to(coordinator, &request).await?;
    let codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    match codes.into_iter().find(|code| *code != ErrorCode::NONE) {
        None => Ok(()),
        Some(code) => Err(group_error(id, code)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_is_clamped_to_the_log_and_counts_existing_records() {
        let outcome = |from, to| {
            let change = OffsetChange::new(&"t".into(), 0, from, to, 10, 20);
            (change.to, change.again, change.skipped)
        };
        assert_eq!(outcome(Some(15), 12), (12, Some(3), Some(0)));
        assert_eq!(outcome(Some(15), 99), (20, Some(0), Some(5)));
        assert_eq!(outcome(Some(2), 0), (10, Some(0), Some(0)), "records deleted by retention are not counted");
        assert_eq!(outcome(None, 20), (20, None, None));
    }

    #[test]
    fn reset_target_is_a_keyword_or_a_single_named_number() {
        for valid in [r#""earliest""#, r#""latest""#, r#"{"offset": 5}"#, r#"{"since_ms": 1}"#, r#"{"by": -100}"#] {
            assert!(serde_json::from_str::<ResetRequest>(&format!(r#"{{"to": {valid}}}"#)).is_ok(), "{valid}");
        }
        for invalid in [r#""now""#, "5", r#"{"offset": "5"}"#, r#"{"offset": 5, "by": 1}"#] {
            assert!(serde_json::from_str::<ResetRequest>(&format!(r#"{{"to": {invalid}}}"#)).is_err(), "{invalid}");
        }
    }
}
