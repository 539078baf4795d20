//! `POST /api/topics/NAME/replay`: sends records of a dead-letter queue back to their original partitions.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use client::dead_letter::{DeadLetter, Original};
use client::{AbortedTransactions, FetchedRecord, TopicPartition, decoded_bytes, to_fetched};
use foundation::memory::Memory;
use protocol::ErrorCode;
use protocol::messages::fetch::PartitionData;
use protocol::records::batches;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use tokio::sync::Semaphore;

use super::ApiError;
use super::kafka_client::{ConsoleSession, READ_COMMITTED, READ_UNCOMMITTED};
use super::produce::send_record;

/// How much of a response is decoded beyond the record that is wanted, so that its neighbors need no fetch of their own.
const READ_AHEAD_BYTES: usize = 128 << 10;
/// A replay holds several copies of a record.
static REPLAYS: Semaphore = Semaphore::const_new(1);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    records: Vec<Position>,
    /// Whether to replay to compacted topics too, where a record replaces any newer one with its key.
    #[serde(default)]
    overwrite_keys: bool,
}

#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Position {
    partition: i32,
    offset: i64,
}

/// Replays the records in the given order. An error ends the replay, and the response says how far it came.
pub(super) async fn replay(session: &ConsoleSession, name: &str, body: &[u8]) -> Result<Value, ApiError> {
    let Request { records, overwrite_keys } =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let queue = Arc::clone(&session.topic(name)?.name);
    session.require(Operation::Read, Resource::topic(name))?;
    let _permit = REPLAYS.acquire().await;
    let (mut letters, mut originals) = (Cursor::new(session), Cursor::new(session));
    let (mut replayed, mut skipped, mut problem) = (BTreeMap::<Arc<str>, usize>::new(), Vec::new(), None);
    for position @ Position { partition, offset } in records {
        let result = async {
            match letters.read(&TopicPartition::new(Arc::clone(&queue), partition), offset).await? {
                Original::Committed(letter) => replay_one(&letter, &mut originals, overwrite_keys).await,
                Original::Uncommitted(_) => Err(refusal("its transaction was aborted, or is still open")),
                Original::Gone | Original::NoPartition => Err(refusal("the queue has no such record")),
            }
        };
        match result.await {
            Ok(topic) => *replayed.entry(topic).or_default() += 1,
            // Such an error concerns only this record, which has not been written.
            Err(error) if error.status < 500 => {
                skipped.push(json!({ "partition": partition, "offset": offset, "reason": error.message }));
            }
            Err(error) => {
                problem = Some(json!({ "error": error.error, "message": error.message, "record": position }));
                break;
            }
        }
    }
    Ok(json!({ "replayed": replayed, "skipped": skipped, "complete": problem.is_none(), "problem": problem }))
}

fn refusal(reason: impl Into<String>) -> ApiError {
    ApiError::invalid(reason)
}

/// Returns the topic that has acknowledged the record.
async fn replay_one(
    letter: &FetchedRecord,
    originals: &mut Cursor<'_>,
    overwrite_keys: bool,
) -> Result<Arc<str>, ApiError> {
    let (session, letter) = (originals.session, DeadLetter::parse(letter).map_err(refusal)?);
    let original = match originals.read(&letter.partition, letter.offset).await? {
        Original::Committed(found) | Original::Uncommitted(found) if !letter.stands_for(&found) => Original::Gone,
        original => original,
    };
    let (replayable, name) = (letter.resolve(original).map_err(refusal)?, &letter.partition.topic);
    if let Some(problem) = replayable.problem {
        return Err(refusal(problem));
    } else if !overwrite_keys && session.broker().partitions().topic_config(name).compact {
        return Err(refusal(format!("it could replace a newer record, because {name} is compacted")));
    }
    let record = replayable.into_outgoing(foundation::clock::stamp_ms());
    send_record(session, &*session.topic(name)?, letter.partition.partition, &record).await?;
    Ok(Arc::clone(name))
}

/// Reads records by offset, without fetching again while they are asked for in order.
struct Cursor<'a> {
    session: &'a ConsoleSession,
    /// Records of one partition, each with whether it is committed.
    ahead: VecDeque<(FetchedRecord, bool)>,
}

impl<'a> Cursor<'a> {
    fn new(session: &'a ConsoleSession) -> Cursor<'a> {
        Cursor { session, ahead: VecDeque::new() }
    }

    async fn read(&mut self, partition: &TopicPartition, offset: i64) -> Result<Original, ApiError> {
        let is_wanted = |(record, _): &(FetchedRecord, bool)| {
            (&record.topic, record.partition, record.offset) == (&partition.topic, partition.partition, offset)
        };
        if !self.ahead.iter().any(is_wanted) {
            let topic = self.session.topic(&partition.topic).ok();
            let Some(topic) = topic.filter(|topic| topic.partition(partition.partition).is_some()) else {
                return Ok(Original::NoPartition);
            };
            let mut data = self.session.fetch_records(&topic, partition.partition, offset, READ_COMMITTED).await?;
            let is_stable = data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE || offset < data.last_stable_offset;
            if !is_stable {
                data = self.session.fetch_records(&topic, partition.partition, offset, READ_UNCOMMITTED).await?;
            }
            let memory = self.session.broker().memory();
            self.ahead = tokio::task::block_in_place(|| decode(memory, partition, offset, data, is_stable))?;
        }
        Ok(match self.ahead.iter().position(is_wanted).and_then(|index| self.ahead.drain(..=index).next_back()) {
            Some((record, true)) => Original::Committed(record),
            Some((record, false)) => Original::Uncommitted(record),
            None => Original::Gone,
        })
    }
}

fn decode(
    memory: &Memory,
    partition: &TopicPartition,
    offset: i64,
    data: PartitionData,
    is_stable: bool,
) -> Result<VecDeque<(FetchedRecord, bool)>, ApiError> {
    let unreadable = |error: &dyn std::fmt::Display| {
        ApiError::new(500, "CORRUPT_MESSAGE", format!("{partition} at offset {offset}: {error}"))
    };
    let chunks = data.records.map(|records| records.chunks().to_vec()).unwrap_or_default();
    let mut aborted = AbortedTransactions::new(data.aborted_transactions.unwrap_or_default());
    let (mut found, mut held_bytes) = (VecDeque::new(), 0);
    // The response may end with a partial batch.
    for batch in chunks.iter().flat_map(|chunk| batches(chunk)).map_while(Result::ok) {
        let is_committed = !aborted.is_aborted(&batch) && is_stable;
        if batch.is_control() {
            continue;
        } else if !batch.is_crc_valid() {
            return Err(unreadable(&"a batch has the wrong checksum"));
        }
        for record in memory.decompress(&batch).map_err(|error| unreadable(&error))?.iter() {
            let record = record.map_err(|error| unreadable(&error))?;
            if record.offset < offset {
                continue;
            }
            held_bytes += decoded_bytes(&record);
            if record.offset > offset && held_bytes > READ_AHEAD_BYTES {
                return Ok(found);
            } else if held_bytes > memory.decompress_bytes().max(READ_AHEAD_BYTES) {
                return Err(refusal("it is too large for the console; use `ottla replay`"));
            }
            found.push_back((to_fetched(partition, &batch, &record), is_committed));
        }
    }
    Ok(found)
}
