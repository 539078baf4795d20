//! `GET /api/groups/ID/history`: a group's lag over the last hour.
//!
//! Lag is not recorded, so it is reconstructed: `__consumer_offsets` gives the past committed offsets, and record
//! timestamps give the past end offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{AbortedTransactions, CommitHistory, TopicPartition};
use foundation::clock::wall_ms;
use protocol::ErrorCode;
use protocol::records::{Batch, BatchError, batches};
use serde_json::{Value, json};
use state::cluster::{OFFSETS_TOPIC, Topic};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::super::kafka_client::{AFTER_END, ConsoleSession, LATEST, READ_COMMITTED, unavailable};
use super::super::{ApiError, check_code};
use super::{coordinator, positions};

const HOUR_MS: i64 = 3_600_000;
const MAX_SAMPLES: usize = 30;
/// The maximum number of offset lookups. A group with many partitions gets fewer samples.
const MAX_LOOKUPS: usize = 30_000;
/// The maximum number of records read from `__consumer_offsets`. If the last hour has more records, the history covers
/// less than an hour.
const MAX_COMMITS: i64 = 300_000;
/// The maximum uncompressed size of one batch, in bytes.
const BATCH_MAX_BYTES: usize = 64 << 20;
/// The timeout for one history request. A throttled user could otherwise hold one of the few `PERMITS` for a long time
/// and block other users.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Limits concurrent history requests across all users.
static PERMITS: Semaphore = Semaphore::const_new(2);

pub(in super::super) async fn history(session: &ConsoleSession, id: &str) -> Result<Value, ApiError> {
    let timed_out = |_| ApiError::from_code(ErrorCode::REQUEST_TIMED_OUT, None);
    timeout(REQUEST_TIMEOUT, compute(session, id)).await.map_err(timed_out)?
}

async fn compute(session: &ConsoleSession, id: &str) -> Result<Value, ApiError> {
    let _permit = PERMITS.acquire().await;
    let (image, now_ms) = (session.image(), wall_ms());
    let mut current_offsets = BTreeMap::new();
    let mut topics: Vec<&Topic> = Vec::new();
    for (topic_id, offsets) in positions::committed(session, coordinator(session, id).await?, id).await? {
        let Some(topic) = image.topic_by_id(topic_id) else { continue };
        topics.push(topic);
        current_offsets.extend(
            offsets.into_iter().map(|(index, offset)| (TopicPartition::new(topic.name.clone(), index), offset)),
        );
    }
    if current_offsets.is_empty() {
        return Ok(json!({ "id": id, "complete": true, "moments": [] }));
    }
    let count = (MAX_LOOKUPS / current_offsets.len()).clamp(2, MAX_SAMPLES);
    let step_ms = HOUR_MS / count as i64;
    let sample_times_ms = (0..count as i64).rev().map(|steps| now_ms - steps * step_ms).collect();
    let partitions: Vec<TopicPartition> = current_offsets.keys().cloned().collect();
    let offset_for = |ends: &BTreeMap<_, BTreeMap<i32, i64>>, partition: &TopicPartition| {
        ends.get(&partition.topic)?.get(&partition.partition).copied()
    };
    let has_all = |ends: &_| partitions.iter().all(|partition| offset_for(ends, partition).is_some());
    let mut commit_history = CommitHistory::new(id, current_offsets, sample_times_ms);
    let known_since_ms = read_commits(session, id, now_ms - HOUR_MS, &mut commit_history).await?;
    let latest = session.offsets_by_topic(&topics, LATEST).await?;
    let mut ends = Vec::with_capacity(count);
    let mut is_complete = has_all(&latest) && !session.is_stale();
    for sample_ms in &commit_history.sample_times_ms()[..count - 1] {
        if !is_complete {
            break;
        }
        // The end offset at a sample time is the offset of the first record written after that time. The last sample
        // (now) is not looked up here: it uses `latest`, which clock skew cannot affect.
        let offsets = session.offsets_by_topic(&topics, *sample_ms).await?;
        is_complete = has_all(&offsets);
        ends.push(offsets);
    }
    let lags = commit_history.lags(|sample, partition| {
        let end = ends.get(sample).and_then(|ends| offset_for(ends, partition)).filter(|end| *end != AFTER_END);
        end.or_else(|| offset_for(&latest, partition)).filter(|_| is_complete)
    });
    let samples =
        commit_history.sample_times_ms().iter().zip(lags).filter(|(sample_ms, _)| **sample_ms >= known_since_ms);
    let rows: Vec<Value> = samples.map(|(time_ms, lag)| json!({ "time_ms": time_ms, "lag": lag })).collect();
    Ok(json!({ "id": id, "complete": is_complete, "moments": rows }))
}

/// Reads the group's commits since `since_ms` from `__consumer_offsets` into `commit_history`. Returns the time from
/// which the history is complete, which is later than `since_ms` if `MAX_COMMITS` forced older records to be skipped.
async fn read_commits(
    session: &ConsoleSession,
    id: &str,
    since_ms: i64,
    commit_history: &mut CommitHistory,
) -> Result<i64, ApiError> {
    let topic = session.topic(OFFSETS_TOPIC)?;
    let partition =
        session.broker().groups().partition_index_for(id).await.map_err(|code| ApiError::from_code(code, None))?;
    let offset_at_time = async |timestamp| {
        let offsets = session.offsets_by_topic(&[&topic], timestamp).await?;
        let offset = offsets.get(&topic.name).and_then(|offsets| offsets.get(&partition)).copied();
        offset.ok_or_else(|| unavailable(OFFSETS_TOPIC, &[partition]))
    };
    let end = offset_at_time(LATEST).await?;
    let since = offset_at_time(since_ms).await?.min(end);
    let mut offset = since.max(end - MAX_COMMITS);
    let mut known_since_ms = if offset == since { Some(since_ms) } else { None };
    while offset < end {
        let found = session.fetch_records(&topic, partition, offset, READ_COMMITTED).await?;
        check_code(found.error_code, None)?;
        let mut aborted = AbortedTransactions::new(found.aborted_transactions.unwrap_or_default());
        let before = offset;
        for batch in found.records.iter().flat_map(|records| records.chunks()).flat_map(|chunk| batches(chunk)) {
            // The response ends with a partial batch, which the next fetch returns whole.
            let Ok(batch) = batch else { break };
            offset = batch.next_offset();
            known_since_ms.get_or_insert(batch.max_timestamp());
            if aborted.is_aborted(&batch) || batch.is_control() {
                continue;
            }
            block_in_place(|| add_commits(&batch, commit_history))
                .map_err(|error| ApiError::new(500, "CORRUPT_MESSAGE", error.to_string()))?;
        }
        if offset == before {
            break;
        }
    }
    Ok(known_since_ms.unwrap_or(since_ms))
}

/// Adds the commits in a batch to `commit_history`. This can block for a while, because the batch may be large once
/// decompressed.
fn add_commits(batch: &Batch<'_>, commit_history: &mut CommitHistory) -> Result<(), BatchError> {
    for record in batch.records(BATCH_MAX_BYTES)?.iter().filter_map(Result::ok) {
        if let (Some(key), Some(value)) = (record.key, record.value) {
            commit_history.apply_record(record.timestamp, key, value);
        }
    }
    Ok(())
}
