//! `GET /api/groups/ID/history`: a group's lag over the last hour.
//!
//! Lag is not recorded, so it is reconstructed: `__consumer_offsets` gives the past committed offsets, and record
//! timestamps give the past end offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{AbortedTransactions, CommitHistory, TopicPartition};
use protocol::ErrorCode;
use protocol::records::{Batch, BatchError, batches};
use serde_json::{Value, json};
use state::cluster::{OFFSETS_TOPIC, Topic};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::super::asker::{AFTER_END, Asker, LATEST, READ_COMMITTED, unavailable};
use super::super::{Problem, checked};
use super::{coordinator, positions};
use crate::clock::wall_ms;

const HOUR_MS: i64 = 3_600_000;
const MOMENTS: usize = 30;
/// The maximum number of offset lookups. A group with many partitions gets fewer samples.
const LOOKUPS_MAX: usize = 30_000;
/// The maximum number of records read from `__consumer_offsets`. If an hour has more, the history is shorter.
const COMMITS_MAX: i64 = 300_000;
/// The maximum uncompressed size of one batch, in bytes.
const BATCH_MAX_BYTES: usize = 64 << 20;
/// The timeout for one request. A throttled user could otherwise hold a permit for a long time and block others.
const PATIENCE: Duration = Duration::from_secs(30);
/// Limits concurrent history requests across all users.
static READING: Semaphore = Semaphore::const_new(2);

pub(in super::super) async fn tell(asker: &Asker, id: &str) -> Result<Value, Problem> {
    let late = |_| Problem::of(ErrorCode::REQUEST_TIMED_OUT, None);
    timeout(PATIENCE, work_out(asker, id)).await.map_err(late)?
}

async fn work_out(asker: &Asker, id: &str) -> Result<Value, Problem> {
    let _turn = READING.acquire().await;
    let (image, now_ms) = (asker.image(), wall_ms());
    let mut now = BTreeMap::new();
    let mut topics: Vec<&Topic> = Vec::new();
    for (topic_id, offsets) in positions::committed(asker, coordinator(asker, id).await?, id).await? {
        let Some(topic) = image.topic_by_id(topic_id) else { continue };
        topics.push(topic);
        now.extend(offsets.into_iter().map(|(index, offset)| (TopicPartition::new(topic.name.clone(), index), offset)));
    }
    if now.is_empty() {
        return Ok(json!({ "id": id, "complete": true, "moments": [] }));
    }
    let count = (LOOKUPS_MAX / now.len()).clamp(2, MOMENTS);
    let step_ms = HOUR_MS / count as i64;
    let moments_ms = (0..count as i64).rev().map(|steps| now_ms - steps * step_ms).collect();
    let places: Vec<TopicPartition> = now.keys().cloned().collect();
    let at = |ends: &BTreeMap<_, BTreeMap<i32, i64>>, place: &TopicPartition| {
        ends.get(&place.topic)?.get(&place.partition).copied()
    };
    let has_all = |ends: &_| places.iter().all(|place| at(ends, place).is_some());
    let mut past = CommitHistory::new(id, now, moments_ms);
    let known_since_ms = read(asker, id, now_ms - HOUR_MS, &mut past).await?;
    let latest = asker.offsets_of(&topics, LATEST).await?;
    let mut ends = Vec::with_capacity(count);
    let mut is_complete = has_all(&latest) && !asker.is_stale();
    for moment_ms in &past.sample_times_ms()[..count - 1] {
        if !is_complete {
            break;
        }
        // The first record written after a sample time gives the end offset at that time. The last sample always uses
        // the log end offset, regardless of clocks.
        let offsets = asker.offsets_of(&topics, *moment_ms).await?;
        is_complete = has_all(&offsets);
        ends.push(offsets);
    }
    let lags = past.lags(|moment, place| {
        let end = ends.get(moment).and_then(|ends| at(ends, place)).filter(|end| *end != AFTER_END);
        end.or_else(|| at(&latest, place)).filter(|_| is_complete)
    });
    let moments = past.sample_times_ms().iter().zip(lags).filter(|(moment_ms, _)| **moment_ms >= known_since_ms);
    let told: Vec<Value> = moments.map(|(time_ms, lag)| json!({ "time_ms": time_ms, "lag": lag })).collect();
    Ok(json!({ "id": id, "complete": is_complete, "moments": told }))
}

/// Reads the commits in `__consumer_offsets` since `since_ms`. Returns the time from which the history is complete.
async fn read(asker: &Asker, id: &str, since_ms: i64, past: &mut CommitHistory) -> Result<i64, Problem> {
    let topic = asker.topic(OFFSETS_TOPIC)?;
    let partition = asker.broker().groups().partition_index_of(id).await.map_err(|code| Problem::of(code, None))?;
    let at = async |timestamp| {
        let offsets = asker.offsets_of(&[&topic], timestamp).await?;
        let offset = offsets.get(&topic.name).and_then(|offsets| offsets.get(&partition)).copied();
        offset.ok_or_else(|| unavailable(OFFSETS_TOPIC, &[partition]))
    };
    let end = at(LATEST).await?;
    let since = at(since_ms).await?.min(end);
    let mut offset = since.max(end - COMMITS_MAX);
    let mut known_since_ms = if offset == since { Some(since_ms) } else { None };
    while offset < end {
        let found = asker.records(&topic, partition, offset, READ_COMMITTED).await?;
        checked(found.error_code, None)?;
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
            block_in_place(|| take(&batch, past))
                .map_err(|error| Problem::new(500, "CORRUPT_MESSAGE", error.to_string()))?;
        }
        if offset == before {
            break;
        }
    }
    Ok(known_since_ms.unwrap_or(since_ms))
}

/// Adds the commits in a batch to `past`. The batch may be large once decompressed.
fn take(batch: &Batch<'_>, past: &mut CommitHistory) -> Result<(), BatchError> {
    for record in batch.records(BATCH_MAX_BYTES)?.iter().filter_map(Result::ok) {
        if let (Some(key), Some(value)) = (record.key, record.value) {
            past.apply_record(record.timestamp, key, value);
        }
    }
    Ok(())
}
