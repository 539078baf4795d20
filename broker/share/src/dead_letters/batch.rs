//! Builds a batch of dead-letter records, with Kafka's headers and optionally the original keys and values.

use std::collections::VecDeque;
use std::iter::Peekable;

use bytes::Bytes;
use config::DeadLetterQueue;
use coordinators::share::{DeadLetterCause, DeadLetters};
use foundation::clock::stamp_ms;
use foundation::memory::{Memory, blocking};
use partition::VerifiedRead;
use protocol::ErrorCode;
use protocol::records::{Batch, BatchBuilder, Header, Record, batches};

use super::super::leader::ShareLeader;
use super::problem::Problem;

/// The size of one read of the originals, and the size beyond which a batch gets no further records.
const TARGET_BYTES: usize = 512 << 10;
/// The most that lengths and deltas add to a record's key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 48;

/// The dead-letter records of the first pending offsets.
pub(super) struct DeadLetterBatch {
    pub(super) bytes: Bytes,
    pub(super) records: u64,
    /// The offset after the last original.
    pub(super) end_offset: i64,
    /// The first original whose key and value were too large to copy.
    pub(super) first_omitted_offset: Option<i64>,
}

/// Builds a batch with at least one record. The batch counts against a memory budget until it is dropped.
pub(super) async fn build(
    memory: &Memory,
    leader: &ShareLeader,
    queue: &DeadLetterQueue,
    max_batch_bytes: usize,
    pending: &VecDeque<DeadLetters>,
) -> Result<DeadLetterBatch, Problem> {
    let first_offset = pending.front().map_or(0, |letters| letters.offsets.start);
    let (originals, end_offset) = match queue.copies_records {
        true => read_originals(leader, first_offset).await?,
        false => (Vec::new(), i64::MAX),
    };
    let mut builder = Builder {
        memory,
        leader,
        pending: pending
            .iter()
            .flat_map(|letters| letters.offsets.clone().map(move |offset| (offset, letters)))
            .peekable(),
        batch: BatchBuilder::new(0),
        max_batch_bytes,
        timestamp_ms: stamp_ms(),
        end_offset: first_offset,
        first_omitted_offset: None,
        is_full: false,
    };
    blocking(|| {
        for batch in originals.iter().flat_map(|chunk| batches(chunk)) {
            builder.add_originals(&batch.map_err(unreadable)?)?;
        }
        builder.add_without_originals(end_offset);
        let Builder { batch, end_offset, first_omitted_offset, .. } = builder;
        let records = Some(batch.record_count() as u64).filter(|records| *records > 0);
        let records = records.ok_or_else(|| unreadable("the log has no committed record at its offset"))?;
        let bytes = memory.charge_or_spill_buffer(batch.build().into()).map_err(|_| Problem::OutOfMemory)?;
        Ok(DeadLetterBatch { bytes, records, end_offset, first_omitted_offset })
    })
}

/// Reads batches from `offset` on. Also returns an offset before which retention or compaction has removed every record
/// that is not among them.
async fn read_originals(leader: &ShareLeader, offset: i64) -> Result<(Vec<Bytes>, i64), Problem> {
    let (partition, high_watermark) = (&leader.partition, leader.partition.high_watermark());
    let request = VerifiedRead { offsets: offset..i64::MAX, max_bytes: TARGET_BYTES, read_committed: false };
    match partition.read_batches(request).await {
        Ok(slice) if slice.records.is_empty() => Ok((Vec::new(), high_watermark)),
        Ok(slice) => Ok((slice.records.chunks().to_vec(), offset)),
        Err(ErrorCode::OFFSET_OUT_OF_RANGE) => Ok((Vec::new(), partition.log_start_offset())),
        Err(code) => Err(unreadable(code)),
    }
}

fn unreadable(reason: impl ToString) -> Problem {
    Problem::UnreadableOriginal(reason.to_string())
}

struct Builder<'a, P: Iterator<Item = (i64, &'a DeadLetters)>> {
    memory: &'a Memory,
    leader: &'a ShareLeader,
    /// The offsets that are not in the batch yet.
    pending: Peekable<P>,
    batch: BatchBuilder,
    max_batch_bytes: usize,
    timestamp_ms: i64,
    end_offset: i64,
    first_omitted_offset: Option<i64>,
    is_full: bool,
}

impl<'a, P: Iterator<Item = (i64, &'a DeadLetters)>> Builder<'a, P> {
    /// Adds the pending offsets up to the end of `originals`.
    fn add_originals(&mut self, originals: &Batch<'_>) -> Result<(), Problem> {
        if self.next_before(originals.next_offset()).is_some() && !originals.is_control() {
            for record in self.memory.decompress(originals).map_err(unreadable)?.iter() {
                let record = record.map_err(unreadable)?;
                self.add_without_originals(record.offset);
                if let Some((offset, letters)) = self.next_before(record.offset + 1) {
                    // Building the batch and appending it each copy the record.
                    let copy_bytes = 2 * content_bytes(&record);
                    if copy_bytes > TARGET_BYTES
                        && copy_bytes / 2 < self.max_batch_bytes
                        && !self.memory.has_capacity(copy_bytes)
                    {
                        return Err(Problem::OutOfMemory);
                    }
                    self.add(offset, letters, Some(&record));
                }
            }
        }
        self.add_without_originals(originals.next_offset());
        Ok(())
    }

    fn add_without_originals(&mut self, end_offset: i64) {
        while let Some((offset, letters)) = self.next_before(end_offset) {
            self.add(offset, letters, None);
        }
    }

    /// The next pending offset, if it precedes `end_offset` and the batch is not full.
    fn next_before(&mut self, end_offset: i64) -> Option<(i64, &'a DeadLetters)> {
        self.pending.peek().copied().filter(|(offset, _)| *offset < end_offset && !self.is_full)
    }

    /// Adds the next pending offset, or marks the batch as full.
    fn add(&mut self, offset: i64, letters: &DeadLetters, mut original: Option<&Record<'_>>) {
        let key = &self.leader.key;
        let numbers = [key.partition.into(), offset, letters.delivery_count.into()].map(|number| number.to_string());
        let message = match letters.cause {
            DeadLetterCause::Rejected => "Offset rejected by client.",
            DeadLetterCause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let fields = [
            ("__dlq.errors.topic", self.leader.partition.topic()),
            ("__dlq.errors.partition", &numbers[0]),
            ("__dlq.errors.offset", &numbers[1]),
            ("__dlq.errors.group", &key.group_id),
            ("__dlq.errors.delivery.count", &numbers[2]),
            ("__dlq.errors.message", message),
        ];
        let header_bytes: usize = fields.iter().map(|(name, value)| name.len() + value.len()).sum();
        let size_bytes =
            self.batch.size_estimate() + RECORD_OVERHEAD_BYTES + header_bytes + original.map_or(0, content_bytes);
        if !self.batch.is_empty() && size_bytes > self.max_batch_bytes.min(TARGET_BYTES) {
            self.is_full = true;
            return;
        }
        // As in Kafka, a record that can never fit is reported without its contents, so that it does not block the queue.
        if size_bytes > self.max_batch_bytes && original.take().is_some() {
            self.first_omitted_offset = Some(offset);
        }
        let headers = fields.map(|(name, value)| Header { key: name.as_bytes(), value: Some(value.as_bytes()) });
        let (key, value) = original.map_or((None, None), |record| (record.key, record.value));
        self.batch.append(self.timestamp_ms, key, value, &headers);
        self.end_offset = offset + 1;
        self.pending.next();
    }
}

fn content_bytes(record: &Record<'_>) -> usize {
    record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)
}
