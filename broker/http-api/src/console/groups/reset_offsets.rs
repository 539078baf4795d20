//! `POST /api/groups/ID/offsets`: resets a group's committed offsets, or previews the reset.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::TopicPartition;
use client::offset_reset::{self, OffsetChange, Plan};
use protocol::{ErrorCode, Uuid};
use serde::Deserialize;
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
        false if is_share_group => {
            share::reset_offsets(session, coordinator, id, &offset_reset::plan(&changes)).await?
        }
        false => commit(session, coordinator, id, &offset_reset::plan(&changes)).await?,
    }
    let sum = |count: fn(&OffsetChange) -> Option<i64>| changes.iter().filter_map(count).sum::<i64>();
    Ok(json!({
        "id": id,
        "dry_run": reset.dry_run,
        "members": members,
        "again": sum(|change| change.replayed),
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
            let key = TopicPartition::new(Arc::clone(&topic.name), partition);
            if let ResetTarget::Offset(offset) = reset.to {
                let invalid = |cause| ApiError::invalid(format!("{cause}; reset to a time, or to the latest offset"));
                offset_reset::check_typed_offset(&key, offset, end).map_err(invalid)?;
            }
            changes.extend(to.map(|to| OffsetChange::new(&key, from, to, first, end)));
        }
    }
    Ok(changes)
}

async fn commit(session: &ConsoleSession, coordinator: i32, id: &str, plan: &Plan) -> Result<(), ApiError> {
    let (image, mut request) = (session.image(), offset_reset::commit_request(id, plan));
    for topic in &mut request.topics {
        topic.topic_id = image.topic(&topic.name).map_or(Uuid::ZERO, |topic| topic.id);
    }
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
    fn reset_target_is_a_keyword_or_a_single_named_number() {
        for valid in [r#""earliest""#, r#""latest""#, r#"{"offset": 5}"#, r#"{"since_ms": 1}"#, r#"{"by": -100}"#] {
            assert!(serde_json::from_str::<ResetRequest>(&format!(r#"{{"to": {valid}}}"#)).is_ok(), "{valid}");
        }
        for invalid in [r#""now""#, "5", r#"{"offset": "5"}"#, r#"{"offset": 5, "by": 1}"#] {
            assert!(serde_json::from_str::<ResetRequest>(&format!(r#"{{"to": {invalid}}}"#)).is_err(), "{invalid}");
        }
    }
}
