//! Converts the message formats of Kafka 0.8 to 0.10 on produce and fetch. Logs store only record batches.
//!
//! Conversion needs CPU and memory for decompression, so it runs on a small number of blocking threads. Down-converted
//! data counts against a budget until it is written to the socket.

mod fetch;
mod produce;

use std::sync::Arc;

use bytes::Bytes;
use config::Limits;
pub use fetch::LegacyFetch;
use protocol::records::legacy::MessageFormat;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinError, spawn_blocking};

/// The memory budget for conversions counts in units of this many bytes.
const UNIT_BYTES: usize = 1024;
/// The number of maximum-size responses that fit in the memory budget for conversions.
const RESPONSES_PER_BUDGET: usize = 4;
/// The cap on the uncompressed size of one batch or message set, regardless of available memory. Matches the storage
/// limit.
const MAX_UNCOMPRESSED_BYTES: usize = 128 << 20;
/// With at least this memory limit, two conversions may run at a time. With less, only one may.
const TWO_THREADS_MIN_MEMORY_BYTES: u64 = 256 << 20;

/// The first Produce and Fetch versions that carry only record batches.
const FIRST_BATCH_PRODUCE_VERSION: i16 = 3;
const FIRST_BATCH_FETCH_VERSION: i16 = 4;
/// The first Fetch version that uses message format v1, which added timestamps.
const FIRST_V1_FETCH_VERSION: i16 = 2;

/// Whether a Produce request of this version may carry message sets, the format that preceded record batches.
pub fn may_produce_message_sets(version: i16) -> bool {
    version < FIRST_BATCH_PRODUCE_VERSION
}

/// The message format for this Fetch version; `None` for record batches.
pub fn legacy_fetch_format(version: i16) -> Option<MessageFormat> {
    match version {
        FIRST_BATCH_FETCH_VERSION.. => None,
        FIRST_V1_FETCH_VERSION.. => Some(MessageFormat::V1),
        _ => Some(MessageFormat::V0),
    }
}

/// The thread and memory limits shared by all conversions.
pub struct Conversions {
    thread_permits: Arc<Semaphore>,
    budget: Arc<Semaphore>,
    budget_units: usize,
    max_uncompressed_bytes: usize,
}

impl Conversions {
    pub fn new(limits: &Limits) -> Conversions {
        let thread_permits = if limits.memory_bytes < TWO_THREADS_MIN_MEMORY_BYTES { 1 } else { 2 };
        let budget_units = (limits.conversion_bytes / UNIT_BYTES).clamp(RESPONSES_PER_BUDGET, Semaphore::MAX_PERMITS);
        Conversions {
            thread_permits: Arc::new(Semaphore::new(thread_permits)),
            budget: Arc::new(Semaphore::new(budget_units)),
            budget_units,
            max_uncompressed_bytes: limits.conversion_bytes.min(MAX_UNCOMPRESSED_BYTES),
        }
    }

    /// Runs `work` on a blocking thread once a permit is free. Callers are served in FIFO order.
    ///
    /// # Errors
    /// Fails if `work` panics or the runtime shuts down.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
        let permit = Arc::clone(&self.thread_permits).acquire_owned().await.expect("the semaphore is never closed");
        spawn_blocking(move || {
            let _permit = permit;
            work()
        })
        .await
    }

    /// Reserves up to `requested_bytes` of the conversion budget, capped at the per-response maximum. If the budget is
    /// used up, waits until earlier responses are sent. A client that does not read its responses is eventually
    /// disconnected.
    async fn reserve(&self, requested_bytes: usize) -> ConversionReservation {
        let units = requested_bytes.div_ceil(UNIT_BYTES).clamp(1, self.budget_units / RESPONSES_PER_BUDGET);
        let permits = u32::try_from(units).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.budget).acquire_many_owned(permits).await.expect("the semaphore is never closed");
        ConversionReservation { bytes: units * UNIT_BYTES, permit }
    }
}

/// Memory reserved for the down-converted messages of one fetch response.
struct ConversionReservation {
    bytes: usize,
    permit: OwnedSemaphorePermit,
}

impl ConversionReservation {
    /// Converts a message set to `Bytes` and moves enough of this reservation into them to cover their size. That
    /// memory is released when the last clone of the `Bytes` is dropped.
    fn attach(&mut self, set: Vec<u8>) -> Bytes {
        let units = set.capacity().div_ceil(UNIT_BYTES).min(self.permit.num_permits());
        match self.permit.split(units) {
            Some(permit) => Bytes::from_owner(ReservedBytes { set, _permit: permit }),
            None => Bytes::from(set),
        }
    }
}

struct ReservedBytes {
    set: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conversions(conversion_bytes: usize) -> Conversions {
        let limits = Limits { memory_bytes: 64 << 20, conversion_bytes, ..Limits::default() };
        Conversions::new(&limits)
    }

    #[tokio::test]
    async fn converted_response_holds_its_reservation_until_dropped() {
        let conversions = conversions(64 << 10);
        let mut reservation = conversions.reserve(1 << 30).await;
        assert_eq!(reservation.bytes, 16 << 10);
        let mut set = Vec::with_capacity(3 << 10);
        set.extend_from_slice(b"messages");
        let bytes = reservation.attach(set);
        drop(reservation);
        assert_eq!(&bytes[..], b"messages");
        assert_eq!(conversions.budget.available_permits(), 61);
        let slice = bytes.slice(3..);
        drop(bytes);
        assert_eq!(conversions.budget.available_permits(), 61);
        drop(slice);
        assert_eq!(conversions.budget.available_permits(), 64);
    }

    #[test]
    fn message_format_depends_on_the_api_version() {
        assert_eq!(
            (0..5).map(legacy_fetch_format).collect::<Vec<_>>(),
            [Some(MessageFormat::V0), Some(MessageFormat::V0), Some(MessageFormat::V1), Some(MessageFormat::V1), None]
        );
        assert!(may_produce_message_sets(2) && !may_produce_message_sets(3));
    }
}
