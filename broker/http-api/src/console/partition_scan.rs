//! Fetches and filters the records of one partition for a search.

use std::io::Write;
use std::ops::Range;

use bytes::Bytes;
use client::AbortedTransactions;
use foundation::memory::{Memory, SpillBuffer};
use protocol::ErrorCode;
use protocol::records::{Batch, batches};
use storage::spill::DecompressError;
use tokio::sync::Semaphore;

use super::ApiError;
use super::kafka_client::{EARLIEST, READ_COMMITTED, READ_UNCOMMITTED, unavailable};
use super::payload::{PayloadDecoder, ReadableSchemas};
use super::record_match::{DecodedRecord, TransactionStatus};
use super::search::{Round, Search};

/// Limits how many searches decompress and format records at once, because each needs several times
/// `Memory::decompress_bytes` of memory.
static DECOMPRESS_PERMITS: Semaphore = Semaphore::const_new(2);
/// The memory limit for applying a search filter to one record, as a multiple of `Memory::decompress_bytes`.
const FILTER_MEMORY_FACTOR: usize = 4;

/// The progress made by one fetch.
pub(super) struct ScanProgress {
    /// The next offset to read.
    pub(super) next: i64,
    pub(super) scanned: u64,
}

/// The result of a fetch.
struct FetchedBatches {
    chunks: Vec<Bytes>,
    aborted: AbortedTransactions,
    /// Whether the fetch offset is between the last stable offset and the high watermark, where transactions may still
    /// be open.
    is_pending: bool,
    /// The log start offset if the fetch offset was out of range; otherwise 0.
    log_start_offset: i64,
}

/// Filters the records of one partition.
struct PartitionScanner<'a> {
    search: &'a Search,
    partition: i32,
    window: Range<i64>,
    /// Whether this is the only partition searched, in which case results are ordered by offset.
    is_single_partition: bool,
    decoder: PayloadDecoder<'a>,
    memory: &'a Memory,
    round: &'a mut Round,
    progress: ScanProgress,
}

impl Search {
    /// Searches the records that one fetch returns from the start of `window`, the offset range to scan. The fetch may
    /// end before the range does.
    pub(super) async fn scan_partition(
        &self,
        partition: i32,
        window: Range<i64>,
        is_single_partition: bool,
        round: &mut Round,
    ) -> Result<ScanProgress, ApiError> {
        let fetched = self.fetch(partition, window.start).await?;
        let broker = self.session.broker();
        let schemas = broker.schema_registry().schemas().await;
        let _permit = DECOMPRESS_PERMITS.acquire().await;
        tokio::task::block_in_place(|| {
            let (memory, caller) = (broker.memory(), self.session.client().caller());
            let schemas = schemas.map(|schemas| ReadableSchemas::new(schemas, broker.authorizer(), caller));
            let decoder = PayloadDecoder::new(&self.topic.name, schemas, memory.decompress_bytes());
            let progress = ScanProgress { next: window.start, scanned: 0 };
            PartitionScanner { search: self, partition, window, is_single_partition, decoder, memory, round, progress }
                .scan(fetched)
        })
    }

    async fn fetch(&self, partition: i32, offset: i64) -> Result<FetchedBatches, ApiError> {
        let topic = self.current_topic()?;
        let mut data = self.session.fetch_records(&topic, partition, offset, READ_COMMITTED).await?;
        let mut log_start_offset = 0;
        let end = if self.isolation_level == READ_COMMITTED { data.last_stable_offset } else { data.high_watermark };
        if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
            // Retention or DeleteRecords has removed the offset since the search started.
            let first = self.session.offsets(&topic, EARLIEST).await?;
            log_start_offset = first.get(&partition).copied().ok_or_else(|| unavailable(&topic.name, &[partition]))?;
        } else if offset >= end {
            // The offset was readable when the search started, so this is a new leader that has not caught up yet.
            return Err(unavailable(&topic.name, &[partition]));
        }
        let is_pending = data.last_stable_offset <= offset && offset < data.high_watermark;
        if is_pending && self.isolation_level == READ_UNCOMMITTED {
            data = self.session.fetch_records(&topic, partition, offset, READ_UNCOMMITTED).await?;
        }
        let chunks = data.records.map(|records| records.chunks().to_vec()).unwrap_or_default();
        let aborted = AbortedTransactions::new(data.aborted_transactions.unwrap_or_default());
        Ok(FetchedBatches { chunks, aborted, is_pending, log_start_offset })
    }
}

impl PartitionScanner<'_> {
    fn scan(mut self, mut fetched: FetchedBatches) -> Result<ScanProgress, ApiError> {
        // The response may end with a partial batch, which the next fetch returns whole.
        for batch in fetched.chunks.iter().flat_map(|chunk| batches(chunk)).map_while(Result::ok) {
            if batch.base_offset() >= self.window.end {
                return Ok(ScanProgress { next: self.window.end, ..self.progress });
            }
            let is_aborted = fetched.aborted.is_aborted(&batch);
            let transaction = match batch.is_transactional() {
                _ if is_aborted => TransactionStatus::Aborted,
                _ if fetched.is_pending => TransactionStatus::Pending,
                true => TransactionStatus::Committed,
                false => TransactionStatus::None,
            };
            let is_shown = self.search.isolation_level == READ_UNCOMMITTED || !is_aborted && !batch.is_control();
            if is_shown && !self.scan_batch(&batch, transaction)? {
                return Ok(self.progress);
            }
            self.progress.next = batch.next_offset();
        }
        if self.progress.next == self.window.start {
            // The fetch returned no complete batch. If the range starts below the log start offset, continue from that
            // offset; otherwise skip the rest of the range.
            self.progress.next =
                if fetched.log_start_offset > self.window.start { fetched.log_start_offset } else { self.window.end };
        }
        Ok(self.progress)
    }

    /// Adds the batch's matching records to the current search round (one pass over a bounded offset range of every
    /// partition). Returns whether the round has space for more.
    fn scan_batch(&mut self, batch: &Batch<'_>, transaction: TransactionStatus) -> Result<bool, ApiError> {
        let (criteria, control) = (&self.search.criteria, batch.control_type());
        let (topic, partition) = (&self.search.topic.name, self.partition);
        let failed = |error: DecompressError| {
            let message = format!("{topic}-{partition} at offset {}: {error}", batch.base_offset());
            match error {
                DecompressError::Batch(_) => ApiError::new(500, "CORRUPT_MESSAGE", message),
                DecompressError::Spill(_) => ApiError::new(503, "KAFKA_STORAGE_ERROR", message),
            }
        };
        for record in self.memory.decompress(batch).map_err(failed)?.iter() {
            let record = record.map_err(|error| failed(error.into()))?;
            if !self.window.contains(&record.offset) {
                continue;
            }
            self.progress.scanned += u64::from(control.is_none());
            let sort_key = (if self.is_single_partition { 0 } else { record.timestamp }, record.offset, self.partition);
            if criteria.matches_all() && !self.round.would_keep(sort_key) {
                continue;
            }
            let mut line = SpillBuffer::new(self.memory);
            let written = match control {
                Some(_) if !criteria.matches_all() => continue,
                Some(control) => line.write_all(&criteria.marker_line(partition, &record, control)),
                None => {
                    let decoded = DecodedRecord::new(partition, &record, transaction, &self.decoder);
                    if criteria.filter.is_some()
                        && decoded.filter_bytes() > FILTER_MEMORY_FACTOR * self.memory.decompress_bytes()
                    {
                        let message = format!(
                            "the record at offset {} of {topic}-{partition} is too large for a filter; use contains, start \
                             after it, or increase ottla.memory.limit",
                            record.offset
                        );
                        return Err(ApiError::new(413, "MESSAGE_TOO_LARGE", message));
                    }
                    if !(criteria.matches(&decoded) && self.round.would_keep(sort_key)) {
                        continue;
                    }
                    criteria.write_line(&decoded, &mut line)
                }
            };
            written
                .and_then(|()| self.round.add_charged(sort_key, line, self.memory))
                .map_err(|error| failed(error.into()))?;
            if self.round.is_full() {
                self.progress.next = record.offset + 1;
                return Ok(false);
            }
        }
        Ok(true)
    }
}
