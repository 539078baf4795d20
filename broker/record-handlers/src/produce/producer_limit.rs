//! Limits the memory used by idempotent producer state. A client chooses its producer id, so it could use a new one
//! with every batch.

use std::sync::atomic::{AtomicU64, Ordering};

use context::Broker;
use foundation::error::AppendFailure;
use foundation::memory::{StateKind, blocking};
use partition::Partition;
use protocol::ErrorCode;

/// When memory is short, idle producers expire after this long instead of `producer.id.expiration.ms`. The value is
/// above the default `delivery.timeout.ms` of the Java client (2 minutes) and librdkafka (5 minutes), so an expired
/// producer has no retries outstanding.
const EARLY_EXPIRATION_MS: u64 = 6 * 60 * 1000;
/// The minimum interval between sweeps of all partitions for producers that can be expired early.
const SWEEP_INTERVAL_MS: u64 = 10_000;

static NEXT_SWEEP_MS: AtomicU64 = AtomicU64::new(0);

/// Accepts a producer that the partition knows, and a new one if there is memory for it.
///
/// # Errors
/// `THROTTLING_QUOTA_EXCEEDED`, which is retriable.
pub(super) fn admit_producer(broker: &Broker, partition: &Partition, producer_id: i64) -> Result<(), AppendFailure> {
    let (budget, log) = (&broker.memory().state, partition.log());
    if budget.has_capacity_for_producer() || log.try_has_producer(producer_id) == Some(true) {
        return Ok(());
    }
    let is_admitted = blocking(|| {
        if log.has_producer(producer_id) {
            return true;
        }
        let now = broker.clock().now();
        // No producer is idle at the earliest time, so none expires while the clock may be wrong.
        let expiry_ms = partition.expiry_clock().now_ms().unwrap_or(i64::MIN);
        let due = |next_ms: u64| (next_ms <= now.monotonic_ms).then_some(now.monotonic_ms + SWEEP_INTERVAL_MS);
        if NEXT_SWEEP_MS.try_update(Ordering::Relaxed, Ordering::Relaxed, due).is_ok() {
            for other in broker.partitions().all() {
                other.log().expire_producers(expiry_ms, EARLY_EXPIRATION_MS);
            }
        }
        // `expire_producers` returns how many producers remain. If none do, accept this one even over the memory
        // budget, so that a flood of producer ids on one topic does not make other topics unwritable.
        log.expire_producers(expiry_ms, EARLY_EXPIRATION_MS) == 0 || budget.has_capacity_for_producer()
    });
    if is_admitted {
        return Ok(());
    }
    budget.log_rejection(StateKind::Producers);
    let message =
        "The broker has no memory for another idempotent producer. Reuse producers, or raise ottla.memory.limit.";
    Err(AppendFailure::new(ErrorCode::THROTTLING_QUOTA_EXCEEDED, message))
}
