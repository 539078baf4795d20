//! Fetches and filters the records of one partition for a search.

use std::io::Write;
use std::ops::Range;

use bytes::Bytes;
use client::AbortedTransactions;
use protocol::ErrorCode;
use protocol::records::{Batch, batches};
use storage::spill::DecompressError;
use tokio::sync::Semaphore;

use super::Problem;
use super::asker::{EARLIEST, READ_COMMITTED, READ_UNCOMMITTED, unavailable};
use super::payload::{Decoder, ReadableSchemas};
use super::record::{Found, Transaction};
use super::search::{Round, Search};
use crate::memory::{Memory, SpillBuffer};

/// Limits the searches that decompress and format records concurrently. Each needs a few times
/// `Memory::decompress_bytes`.
static UNPACKING: Semaphore = Semaphore::const_new(2);
/// A filter may take this many times `Memory::decompress_bytes` for one record.
const FILTER_PARTS: usize = 4;

/// The progress made by one fetch.
pub(super) struct Read {
    /// The next offset to read.
    pub(super) next: i64,
    pub(super) scanned: u64,
}

/// The result of a fetch.
struct Fetched {
    chunks: Vec<Bytes>,
    aborted: AbortedTransactions,
    /// Whether the fetch offset is at or beyond the last stable offset.
    is_pending: bool,
    /// The log start offset if the fetch offset was out of range; otherwise 0.
    begin: i64,
}

/// Filters the records of one partition.
struct Sieve<'a> {
    search: &'a Search,
    partition: i32,
    window: Range<i64>,
    /// Whether this is the only partition searched, in which case results are ordered by offset.
    is_one: bool,
    decoder: Decoder<'a>,
    memory: &'a Memory,
    round: &'a mut Round,
    read: Read,
}

impl Search {
    /// Searches one fetch's worth of records from the start of `window`, which may not cover all of it.
    pub(super) async fn look(
        &self,
        partition: i32,
        window: Range<i64>,
        is_one: bool,
        round: &mut Round,
    ) -> Result<Read, Problem> {
        let fetched = self.fetch(partition, window.start).await?;
        let broker = self.asker.broker();
        let schemas = broker.schema_registry().schemas().await;
        let _turn = UNPACKING.acquire().await;
        tokio::task::block_in_place(|| {
            let (memory, caller) = (broker.memory(), self.asker.client().caller());
            let schemas = schemas.map(|schemas| ReadableSchemas::new(schemas, broker.access(), caller));
            let decoder = Decoder::new(&self.topic.name, schemas, memory.decompress_bytes());
            let read = Read { next: window.start, scanned: 0 };
            Sieve { search: self, partition, window, is_one, decoder, memory, round, read }.sift(fetched)
        })
    }

    async fn fetch(&self, partition: i32, offset: i64) -> Result<Fetched, Problem> {
        let topic = self.topic_now()?;
        let mut data = self.asker.records(&topic, partition, offset, READ_COMMITTED).await?;
        let mut begin = 0;
        let end = if self.isolation_level == READ_COMMITTED { data.last_stable_offset } else { data.high_watermark };
        if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
            // Retention or DeleteRecords has removed the offset since the search started.
            let first = self.asker.offsets(&topic, EARLIEST).await?;
            begin = first.get(&partition).copied().ok_or_else(|| unavailable(&topic.name, &[partition]))?;
        } else if offset >= end {
            // The offset was readable when the search started, so this is a new leader that has not caught up yet.
            return Err(unavailable(&topic.name, &[partition]));
        }
        let is_pending = data.last_stable_offset <= offset && offset < data.high_watermark;
        if is_pending && self.isolation_level == READ_UNCOMMITTED {
            data = self.asker.records(&topic, partition, offset, READ_UNCOMMITTED).await?;
        }
        let chunks = data.records.map(|records| records.chunks().to_vec()).unwrap_or_default();
        let aborted = AbortedTransactions::new(data.aborted_transactions.unwrap_or_default());
        Ok(Fetched { chunks, aborted, is_pending, begin })
    }
}

impl Sieve<'_> {
    fn sift(mut self, mut fetched: Fetched) -> Result<Read, Problem> {
        // The response may end with a partial batch, which the next fetch returns whole.
        for batch in fetched.chunks.iter().flat_map(|chunk| batches(chunk)).map_while(Result::ok) {
            if batch.base_offset() >= self.window.end {
                return Ok(Read { next: self.window.end, ..self.read });
            }
            let is_aborted = fetched.aborted.is_aborted(&batch);
            let transaction = match batch.is_transactional() {
                _ if is_aborted => Transaction::Aborted,
                _ if fetched.is_pending => Transaction::Pending,
                true => Transaction::Committed,
                false => Transaction::None,
            };
            let is_shown = self.search.isolation_level == READ_UNCOMMITTED || !is_aborted && !batch.is_control();
            if is_shown && !self.records(&batch, transaction)? {
                return Ok(self.read);
            }
            self.read.next = batch.next_offset();
        }
        if self.read.next == self.window.start {
            // The fetch made no progress: skip to the log start offset, or else past the window.
            self.read.next = if fetched.begin > self.window.start { fetched.begin } else { self.window.end };
        }
        Ok(self.read)
    }

    /// Adds the batch's matching records to the round. Returns whether the round has space for more.
    fn records(&mut self, batch: &Batch<'_>, transaction: Transaction) -> Result<bool, Problem> {
        let (wanted, control) = (&self.search.wanted, batch.control_type());
        let (topic, partition) = (&self.search.topic.name, self.partition);
        let failed = |error: DecompressError| {
            let message = format!("{topic}-{partition} at offset {}: {error}", batch.base_offset());
            match error {
                DecompressError::Batch(_) => Problem::new(500, "CORRUPT_MESSAGE", message),
                DecompressError::Spill(_) => Problem::new(503, "KAFKA_STORAGE_ERROR", message),
            }
        };
        for record in self.memory.decompress(batch).map_err(failed)?.iter() {
            let record = record.map_err(|error| failed(error.into()))?;
            if !self.window.contains(&record.offset) {
                continue;
            }
            self.read.scanned += u64::from(control.is_none());
            let place = (if self.is_one { 0 } else { record.timestamp }, record.offset, self.partition);
            if wanted.is_everything() && !self.round.takes(place) {
                continue;
            }
            let mut line = SpillBuffer::new(self.memory);
            let written = match control {
                Some(_) if !wanted.is_everything() => continue,
                Some(control) => line.write_all(&wanted.marker(partition, &record, control)),
                None => {
                    let found = Found::new(partition, &record, transaction, &self.decoder);
                    if wanted.filter.is_some() && found.filter_bytes() > FILTER_PARTS * self.memory.decompress_bytes() {
                        let message = format!(
                            "the record at offset {} of {topic}-{partition} is too large for a filter; use contains, start \
                             after it, or increase ottla.memory.limit",
                            record.offset
                        );
                        return Err(Problem::new(413, "MESSAGE_TOO_LARGE", message));
                    }
                    if !(wanted.has(&found) && self.round.takes(place)) {
                        continue;
                    }
                    wanted.write_line(&found, &mut line)
                }
            };
            written
                .and_then(|()| self.round.add_charged(place, line, self.memory))
                .map_err(|error| failed(error.into()))?;
            if self.round.is_full() {
                self.read.next = record.offset + 1;
                return Ok(false);
            }
        }
        Ok(true)
    }
}
