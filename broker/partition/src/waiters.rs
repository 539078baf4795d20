//! Requests waiting on a partition: fetches wait for data, and produce requests for durability.
//!
//! The task that makes progress wakes each waiter once, when its condition is met. There is no polling.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use foundation::mutex::lock;
use protocol::ErrorCode;
use tokio::sync::{Notify, oneshot};

/// A fetch that waits for bytes in any of its partitions.
pub struct FetchWaiter {
    /// The bytes that the fetch still waits for; 0 once the fetch has been woken.
    missing_bytes: AtomicUsize,
    woken: Notify,
}

impl FetchWaiter {
    /// Waits for `min_bytes` (at least one) to be appended to the partitions it is registered with.
    pub fn new(min_bytes: usize) -> Arc<FetchWaiter> {
        Arc::new(FetchWaiter { missing_bytes: AtomicUsize::new(min_bytes.max(1)), woken: Notify::new() })
    }

    /// Resolves when enough bytes are available. Cancel-safe.
    pub async fn wait(&self) {
        self.woken.notified().await;
    }

    /// Counts newly readable `bytes` towards the fetch's `min_bytes`, and wakes the fetch once that is reached.
    pub fn add_bytes(&self, bytes: usize) {
        let before = self
            .missing_bytes
            .try_update(Ordering::AcqRel, Ordering::Acquire, |missing| Some(missing.saturating_sub(bytes)))
            .unwrap_or(0);
        if before > 0 && before <= bytes {
            self.woken.notify_one();
        }
    }
}

/// The fetches that wait for one partition.
#[derive(Default)]
pub struct FetchWaiters {
    waiters: Mutex<Vec<Weak<FetchWaiter>>>,
}

impl FetchWaiters {
    /// Adds a waiter, which stays registered until it is dropped. Dropped waiters are removed whenever the list is
    /// full, so that the list grows only with the number of fetches that are still waiting.
    pub fn register(&self, waiter: &Arc<FetchWaiter>) {
        let mut waiters = lock(&self.waiters);
        if waiters.len() == waiters.capacity() {
            waiters.retain(|waiter| waiter.strong_count() > 0);
        }
        waiters.push(Arc::downgrade(waiter));
    }

    /// Whether any fetch is waiting.
    pub(crate) fn has_waiters(&self) -> bool {
        lock(&self.waiters).iter().any(|waiter| waiter.strong_count() > 0)
    }

    /// Reports that `bytes` have become readable.
    pub fn add_bytes(&self, bytes: usize) {
        let mut waiters = lock(&self.waiters);
        if waiters.is_empty() {
            return;
        }
        waiters.retain(|waiter| match waiter.upgrade() {
            Some(waiter) => {
                waiter.add_bytes(bytes);
                waiter.missing_bytes.load(Ordering::Acquire) > 0
            }
            None => false,
        });
    }

    /// Wakes all fetches to read again, for example because the partition was removed.
    pub fn wake_all(&self) {
        for waiter in lock(&self.waiters).drain(..) {
            if let Some(waiter) = waiter.upgrade() {
                waiter.add_bytes(usize::MAX);
            }
        }
    }
}

/// The outcome of waiting for an append to become durable.
pub type DurabilityResult = Result<(), ErrorCode>;

/// The appends of one partition that wait to be durable, in offset order.
#[derive(Default)]
pub struct DurabilityWaiters {
    waiters: Mutex<Vec<(i64, oneshot::Sender<DurabilityResult>)>>,
}

impl DurabilityWaiters {
    /// A receiver that resolves once everything below `end_offset` is durable.
    pub fn register(&self, end_offset: i64) -> oneshot::Receiver<DurabilityResult> {
        let (sender, receiver) = oneshot::channel();
        lock(&self.waiters).push((end_offset, sender));
        receiver
    }

    /// Completes the waiters whose records end at or before `durable_offset`.
    pub fn resolve(&self, durable_offset: i64) {
        let resolved: Vec<_> = lock(&self.waiters).extract_if(.., |(end, _)| *end <= durable_offset).collect();
        for (_, sender) in resolved {
            // Ignore a send error: the receiver is dropped when the client's connection closes.
            let _ = sender.send(Ok(()));
        }
    }

    /// Fails all waiters with `error`.
    pub fn fail(&self, error: ErrorCode) {
        let failed = std::mem::take(&mut *lock(&self.waiters));
        for (_, sender) in failed {
            let _ = sender.send(Err(error));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_woken(waiter: &Arc<FetchWaiter>) -> bool {
        waiter.missing_bytes.load(Ordering::Acquire) == 0
    }

    #[test]
    fn fetch_wakes_on_enough_bytes_from_any_partition() {
        let (one, other) = (FetchWaiters::default(), FetchWaiters::default());
        let waiter = FetchWaiter::new(100);
        one.register(&waiter);
        other.register(&waiter);
        one.add_bytes(60);
        assert!(!is_woken(&waiter));
        other.add_bytes(40);
        assert!(is_woken(&waiter));
        assert!(lock(&other.waiters).is_empty());
    }

    #[test]
    fn dropped_waiters_are_removed() {
        let waiters = FetchWaiters::default();
        for _ in 0..10_000 {
            waiters.register(&FetchWaiter::new(1));
        }
        assert!(lock(&waiters.waiters).len() <= 8);
    }

    #[test]
    fn durability_resolves_up_to_the_offset() {
        let waiters = DurabilityWaiters::default();
        let mut first = waiters.register(10);
        let mut second = waiters.register(20);
        waiters.resolve(10);
        assert_eq!(first.try_recv(), Ok(Ok(())));
        assert!(second.try_recv().is_err());
        waiters.fail(ErrorCode::KAFKA_STORAGE_ERROR);
        assert_eq!(second.try_recv(), Ok(Err(ErrorCode::KAFKA_STORAGE_ERROR)));
    }
}
