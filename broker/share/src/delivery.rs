//! Reads a share partition's log, and acquires records from it for a member.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use config::ShareGroupSettings;
use coordinators::share::{AcquireRequest, AcquiredRange, LogBatch};
use foundation::memory::Memory;
use foundation::mutex::lock;
use partition::{LogSlice, PartitionRead, TrafficMetric, VerifiedRead, charge_until_sent};
use protocol::ErrorCode;
use protocol::records::Batch;
use protocol::wire::Records;
use storage::{AbortedTransaction, ScannedBatch};
use tracing::warn;

use super::leader::{ShareLeader, UnsentDelivery};
use super::receipt::Receipt;
use super::session::ShareSession;

/// The bounds on the size of one read. A member usually wants far fewer bytes than its request allows.
const READ_BYTES: Range<usize> = 16 << 10..4 << 20;
/// A read covers at least this many available offsets, because transaction markers and aborted records are among them.
const READ_RECORDS_MIN: i64 = 100;
/// The first records of a response are sent although every memory budget is full if they hold at most this many bytes.
const UNCHARGED_BYTES: usize = 8 * 1024;

/// What a ShareFetch wants from one partition.
#[derive(Clone, Copy)]
pub struct DeliveryRequest<'a> {
    pub session: &'a ShareSession,
    pub settings: &'a ShareGroupSettings,
    pub receipt: &'a Arc<Receipt>,
    /// Whether the response has no records yet.
    pub is_first: bool,
    pub max_records: i64,
    pub max_bytes: usize,
    pub is_record_limit: bool,
    pub range_records: i64,
}

/// Whole batches, and the offsets in them that the member has acquired.
#[derive(Default)]
pub struct DeliveredRecords {
    pub records: Records,
    pub acquired: Vec<AcquiredRange>,
}

impl DeliveredRecords {
    pub fn count(&self) -> i64 {
        self.acquired.iter().map(|range| range.offsets.end - range.offsets.start).sum()
    }
}

impl ShareLeader {
    /// Estimates how many bytes a member could acquire now, up to `limit_bytes`.
    pub async fn readable_bytes(&self, settings: &ShareGroupSettings, limit_bytes: usize) -> usize {
        let Some(offset) = self.read_offset(settings) else { return 0 };
        let (max_bytes, read_committed) = (limit_bytes.min(READ_BYTES.end), settings.is_read_committed);
        let read =
            self.partition.read_batches(VerifiedRead { offsets: offset..i64::MAX, max_bytes, read_committed }).await;
        // After an error or a very large read, let the fetch proceed.
        read.map_or(limit_bytes, |slice| {
            if slice.readable_bytes >= READ_BYTES.end { limit_bytes } else { slice.readable_bytes }
        })
    }

    /// Acquires records without waiting for more. The result is empty if none are available.
    ///
    /// # Errors
    /// The error code of a failed read, or `KAFKA_STORAGE_ERROR` if the records fit neither in memory nor on disk.
    pub async fn deliver(&self, request: DeliveryRequest<'_>, memory: &Memory) -> Result<DeliveredRecords, ErrorCode> {
        let _turn = self.read_turn.lock().await;
        let Some(offset) = self.read_offset(request.settings) else { return Ok(DeliveredRecords::default()) };
        let (slice, batches) = match self.read(self.plan_read(&request, offset), memory).await {
            Err(ErrorCode::OFFSET_OUT_OF_RANGE) if offset < self.partition.log_start_offset() => Default::default(),
            read => read?,
        };
        let acquired = self.acquire(&request, offset, &batches, &slice.aborted);
        if acquired.is_empty() {
            // The read may have only skipped offsets, for example those of an aborted transaction.
            if self.read_offset(request.settings).is_some_and(|next| next > offset) {
                self.waiters.wake_all();
            }
            return Ok(DeliveredRecords::default());
        }
        let (chunks, record_bytes) = acquired_batches(slice.records.chunks(), &batches, &acquired);
        lock(&self.state).record_bytes = record_bytes;
        let uncharged_bytes = if request.is_first { UNCHARGED_BYTES } else { 0 };
        let Some(records) = self.charge(chunks, slice.held_bytes, uncharged_bytes, memory) else {
            self.withdraw_unsent(|delivery| Arc::ptr_eq(&delivery.receipt, request.receipt));
            let (group, partition) = (&self.key.group_id, &self.partition);
            warn!(group, %partition, "share records not sent, and still available: the response fits neither in memory nor in a spill file; stop the clients that do not read their responses, free disk space in log.dirs, or raise ottla.memory.limit");
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        };
        self.partition.traffic().count(TrafficMetric::BytesOut, records.len() as u64);
        Ok(DeliveredRecords { records, acquired })
    }

    async fn read(&self, planned: VerifiedRead, memory: &Memory) -> Result<(LogSlice, Vec<ScannedBatch>), ErrorCode> {
        let (slice, batches) = self.partition.read_to_send(planned.clone(), memory).await?;
        if !batches.is_empty() {
            return Ok((slice, batches));
        }
        // Compaction has removed all the planned offsets, so look for the next batch after them.
        self.partition.read_to_send(VerifiedRead { offsets: planned.offsets.start..i64::MAX, ..planned }, memory).await
    }

    /// Limits a read to about what the member can acquire, because every byte that is read is also verified.
    fn plan_read(&self, request: &DeliveryRequest<'_>, offset: i64) -> VerifiedRead {
        let state = lock(&self.state);
        let records = request.max_records.min(request.settings.limits.window_records);
        let end_offset = state.machine.as_ref().map(|machine| machine.read_end(records.max(READ_RECORDS_MIN)));
        let wanted_bytes = state.record_bytes.saturating_mul(usize::try_from(records + records / 4).unwrap_or(0));
        VerifiedRead {
            offsets: offset..end_offset.unwrap_or(offset).max(offset + 1),
            max_bytes: wanted_bytes.clamp(READ_BYTES.start, READ_BYTES.end).min(request.max_bytes),
            read_committed: request.settings.is_read_committed,
        }
    }

    /// The offset of the first available record, if the log has committed records there.
    pub(super) fn read_offset(&self, settings: &ShareGroupSettings) -> Option<i64> {
        if lock(&self.state).is_save_failing {
            return None;
        }
        let high_watermark = self.partition.high_watermark();
        let end_offset = match settings.is_read_committed {
            true => self.partition.log().last_stable_offset(high_watermark),
            false => high_watermark,
        };
        let log_start_offset = self.partition.log_start_offset();
        let next_offset = self.update(|machine| {
            machine.set_limits(settings.limits);
            machine.skip_to(log_start_offset);
            machine.next_offset()
        });
        next_offset.flatten().filter(|offset| *offset < end_offset)
    }

    /// Acquires records from consecutive batches that were read at `offset`.
    fn acquire(
        &self,
        request: &DeliveryRequest<'_>,
        offset: i64,
        batches: &[ScannedBatch],
        aborted: &[AbortedTransaction],
    ) -> Vec<AcquiredRange> {
        let mut aborts = AbortFilter::new(aborted);
        let log_batches = batches.iter().map(ScannedBatch::header).map(|batch| LogBatch {
            offsets: batch.base_offset()..batch.next_offset(),
            is_deliverable: !aborts.is_aborted(&batch) && !batch.is_control() && batch.record_count() > 0,
        });
        let DeliveryRequest { session, settings, receipt, max_records, is_record_limit, range_records, .. } = *request;
        let (member_id, now_ms) = (session.member_id(), self.clock.monotonic_ms());
        let request = AcquireRequest { member_id, max_records, is_record_limit, range_records };
        let acquired = self.update_with_unsent(|machine, unsent| {
            machine.set_limits(settings.limits);
            // Check under the lock. A closing session releases its records once, and must not get new ones afterwards.
            let acquired =
                if session.is_closed() { Vec::new() } else { machine.acquire(now_ms, &request, offset, log_batches) };
            unsent.extend((!acquired.is_empty()).then(|| UnsentDelivery {
                receipt: Arc::clone(receipt),
                member_id: Arc::clone(member_id),
                acquired: acquired.clone(),
                deadline_ms: now_ms + settings.limits.lock_duration_ms,
            }));
            acquired
        });
        acquired.unwrap_or_default()
    }

    /// Charges the records to a memory budget until they are sent. `None` if they fit neither in memory nor on disk.
    fn charge(
        &self,
        chunks: Vec<Bytes>,
        held_bytes: usize,
        uncharged_bytes: usize,
        memory: &Memory,
    ) -> Option<Records> {
        let mut read = [PartitionRead::from_lookup(Ok(Arc::clone(&self.partition)))];
        (read[0].slice.records, read[0].slice.held_bytes) = (Records::from_chunks(chunks), held_bytes);
        let is_charged = charge_until_sent(&mut read, &memory.fetches) || held_bytes <= uncharged_bytes;
        let [PartitionRead { slice: LogSlice { records, .. }, .. }] = read;
        if is_charged {
            return Some(records);
        }
        memory.charge_or_spill(records.chunks().to_vec(), held_bytes).ok().map(Records::from_chunks)
    }
}

/// Returns the batches that contain acquired records, and their average record size.
fn acquired_batches(chunks: &[Bytes], batches: &[ScannedBatch], acquired: &[AcquiredRange]) -> (Vec<Bytes>, usize) {
    let (mut runs, mut records) = (Vec::<(usize, Range<usize>)>::new(), 0);
    for batch @ ScannedBatch { chunk, bytes, .. } in batches {
        let offsets = batch.header().base_offset()..batch.header().next_offset();
        let next_range = acquired.get(acquired.partition_point(|range| range.offsets.end <= offsets.start));
        if next_range.is_none_or(|range| range.offsets.start >= offsets.end) {
            continue;
        }
        records += offsets.end - offsets.start;
        match runs.last_mut() {
            Some((last_chunk, last)) if last_chunk == chunk && last.end == bytes.start => last.end = bytes.end,
            _ => runs.push((*chunk, bytes.clone())),
        }
    }
    let total_bytes: usize = runs.iter().map(|(_, bytes)| bytes.len()).sum();
    let record_bytes = total_bytes.div_ceil(usize::try_from(records).unwrap_or(0).max(1));
    (runs.into_iter().map(|(chunk, bytes)| chunks[chunk].slice(bytes)).collect(), record_bytes)
}

/// Recognizes the batches of aborted transactions, which share consumers cannot filter themselves.
struct AbortFilter {
    /// The transactions that have not started yet, the earliest last.
    upcoming: Vec<AbortedTransaction>,
    aborted_producers: HashSet<i64>,
}

impl AbortFilter {
    fn new(aborted: &[AbortedTransaction]) -> AbortFilter {
        let mut upcoming = aborted.to_vec();
        upcoming.sort_unstable_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        AbortFilter { upcoming, aborted_producers: HashSet::new() }
    }

    /// Must be called for every batch, in order.
    fn is_aborted(&mut self, batch: &Batch<'_>) -> bool {
        while let Some(started) = self.upcoming.pop_if(|transaction| transaction.first_offset <= batch.last_offset()) {
            self.aborted_producers.insert(started.producer_id);
        }
        if batch.is_control() {
            self.aborted_producers.remove(&batch.producer_id());
        }
        batch.is_transactional() && self.aborted_producers.contains(&batch.producer_id())
    }
}
