//! Loads a coordinator by replaying its log into the state machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use coordinators::coordinator_trait::Machine;
use foundation::error::CoordinatorLoadError;
use partition::Partition;
use protocol::records::{self, Batch};
use tokio::time::Instant;
use tracing::{debug, info};

/// The size of each log read.
const READ_BYTES: usize = 1 << 20;
/// The limit on a batch's uncompressed size, far above what a coordinator writes.
pub(super) const RECORDS_MAX_BYTES: usize = 64 << 20;

/// Load time statistics for all coordinators of one kind.
#[derive(Debug)]
pub struct LoadTimes {
    count: AtomicU64,
    sum_us: AtomicU64,
    max_us: AtomicU64,
}

impl LoadTimes {
    pub(super) const fn new() -> LoadTimes {
        LoadTimes { count: AtomicU64::new(0), sum_us: AtomicU64::new(0), max_us: AtomicU64::new(0) }
    }

    pub(super) fn record(&self, time: Duration) {
        let us = time.as_micros() as u64;
        self.count.fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(us, Ordering::Relaxed);
        self.max_us.fetch_max(us, Ordering::Relaxed);
    }

    pub fn max_ms(&self) -> f64 {
        self.max_us.load(Ordering::Relaxed) as f64 / 1e3
    }

    /// The mean load time; 0 if no coordinator has been loaded.
    pub fn mean_ms(&self) -> f64 {
        let count = self.count.load(Ordering::Relaxed).max(1);
        self.sum_us.load(Ordering::Relaxed) as f64 / 1e3 / count as f64
    }
}

/// Encodes and decodes a state machine's log records.
pub(crate) trait RecordCodec<R>: Send + Sync + 'static {
    /// Returns the key and value; a missing value is a tombstone. Returns `None` for a record that is not stored as a
    /// key and value.
    fn encode(&self, record: &R) -> Option<(Bytes, Option<Bytes>)>;
    /// Decodes a record. Returns `None` if this release does not know the record, which is then skipped. `producer` is
    /// the producer id and epoch if the record is in a transactional batch.
    fn decode(&self, key: &[u8], value: Option<&[u8]>, producer: Option<(i64, i16)>) -> Option<R>;
    /// The record to apply for a transaction marker, if any.
    fn transaction_end(&self, _producer_id: i64, _committed: bool) -> Option<R> {
        None
    }
}

/// A coordinator load that takes at least this long delays clients noticeably, so it is logged at INFO.
const SLOW_LOAD_MS: u64 = 100;

/// Record counts of one load.
#[derive(Default)]
struct LoadCounts {
    applied: u64,
    skipped: u64,
}

/// Replays the whole log into `machine`.
///
/// # Errors
/// Fails if the log is unreadable or corrupt.
pub(super) async fn load<M: Machine, C: RecordCodec<M::Record>>(
    partition: &Arc<Partition>,
    codec: &C,
    machine: &mut M,
) -> Result<(), CoordinatorLoadError> {
    let started = Instant::now();
    let mut offset = partition.log_start_offset();
    let mut counts = LoadCounts::default();
    while offset < partition.log_end_offset() {
        let read = partition.read_uncommitted(offset, READ_BYTES).await?;
        let previous_offset = offset;
        for chunk in read.chunks() {
            for batch in records::batches(chunk) {
                let corrupt =
                    |reason: String| CoordinatorLoadError::from(partition.log().corrupt_error(offset, reason));
                let batch = batch.map_err(|error| corrupt(error.to_string()))?;
                // Verify the checksum here: unlike fetched data, no client checks it later.
                if !batch.is_crc_valid() {
                    return Err(corrupt("checksum mismatch".to_owned()));
                }
                offset = batch.next_offset();
                apply_batch(&batch, codec, machine, &mut counts);
            }
        }
        if offset == previous_offset {
            break;
        }
        tokio::task::yield_now().await;
    }
    let LoadCounts { applied, skipped } = counts;
    let ms = started.elapsed().as_millis() as u64;
    // A broker loads up to a hundred coordinators at startup, so only unusual loads are logged at INFO.
    if skipped > 0 || ms >= SLOW_LOAD_MS {
        info!(partition = %partition, applied, skipped, ms, "coordinator loaded");
    } else if applied > 0 {
        debug!(partition = %partition, applied, skipped, ms, "coordinator loaded");
    }
    Ok(())
}

fn apply_batch<M: Machine, C: RecordCodec<M::Record>>(
    batch: &Batch<'_>,
    codec: &C,
    machine: &mut M,
    counts: &mut LoadCounts,
) {
    if batch.is_control() {
        let marker = batch.end_txn_marker();
        if let Some(end) = marker.and_then(|marker| codec.transaction_end(batch.producer_id(), marker.committed)) {
            machine.apply(&end);
        }
        return;
    }
    let producer = batch.is_transactional().then(|| (batch.producer_id(), batch.producer_epoch()));
    let Ok(set) = batch.records(RECORDS_MAX_BYTES) else {
        counts.skipped += 1;
        return;
    };
    for record in set.iter() {
        match record.ok().and_then(|record| codec.decode(record.key?, record.value, producer)) {
            Some(record) => {
                machine.apply(&record);
                counts.applied += 1;
            }
            None => counts.skipped += 1,
        }
    }
}
