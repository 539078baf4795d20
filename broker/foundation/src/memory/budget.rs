//! Shared byte budgets and their permits.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The accounting granularity, needed because a semaphore acquires at most `u32::MAX` permits at a time.
const UNIT_BYTES: usize = 1024;

/// A limit on the bytes in use at the same time.
pub struct ByteBudget {
    units: usize,
    free: Arc<Semaphore>,
    /// Lets one request finish arriving even though the budget is exhausted. Without it, partially received requests
    /// could deadlock waiting for each other's memory.
    overdraft: Arc<Semaphore>,
}

impl ByteBudget {
    /// A budget of `bytes`, at least one unit.
    pub fn new(bytes: usize) -> Arc<ByteBudget> {
        let units = (bytes / UNIT_BYTES).max(1);
        Arc::new(ByteBudget { units, free: Arc::new(Semaphore::new(units)), overdraft: Arc::new(Semaphore::new(1)) })
    }

    pub fn capacity_bytes(&self) -> usize {
        self.units * UNIT_BYTES
    }

    /// Waits until `bytes` are free and reserves them. A request for more than the whole budget reserves the whole
    /// budget. Waiters are served in order.
    pub async fn acquire(self: &Arc<Self>, bytes: usize) -> BytePermit {
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES).min(self.units)).unwrap_or(u32::MAX);
        // Acquiring cannot fail, because the semaphore is never closed.
        let held = Arc::clone(&self.free).acquire_many_owned(units).await.ok();
        BytePermit { budget: Arc::clone(self), held, overdraft: None }
    }

    pub fn used_bytes(&self) -> usize {
        self.units.saturating_sub(self.free.available_permits()) * UNIT_BYTES
    }
}

/// A share of the budget, released on drop.
pub struct BytePermit {
    budget: Arc<ByteBudget>,
    held: Option<OwnedSemaphorePermit>,
    overdraft: Option<OwnedSemaphorePermit>,
}

impl BytePermit {
    pub fn empty(budget: Arc<ByteBudget>) -> BytePermit {
        BytePermit { budget, held: None, overdraft: None }
    }

    /// Tries to grow the permit to `bytes` in total without waiting.
    pub fn try_grow_to(&mut self, bytes: usize) -> bool {
        let held_units = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let Ok(more) = u32::try_from(bytes.div_ceil(UNIT_BYTES).saturating_sub(held_units)) else { return false };
        match Arc::clone(&self.budget.free).try_acquire_many_owned(more) {
            Ok(permit) => {
                match &mut self.held {
                    Some(held) => held.merge(permit),
                    None => self.held = Some(permit),
                }
                true
            }
            Err(_) => false,
        }
    }

    pub fn held_bytes(&self) -> usize {
        self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits) * UNIT_BYTES
    }

    pub(super) fn budget(&self) -> &ByteBudget {
        &self.budget
    }

    /// Releases what the permit covers beyond `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        if let Some(held) = &mut self.held {
            drop(held.split(held.num_permits().saturating_sub(bytes.div_ceil(UNIT_BYTES))));
        }
    }

    /// Attaches the permit to `bytes`, so that it is released with their last reference.
    pub fn attach_to(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(ChargedBytes { bytes, _permit: self })
    }

    /// Waits until the permit covers `bytes` in total, or until it gets the overdraft: the right of one permit at a
    /// time to exceed the budget. Cancel-safe: the permit keeps what it has.
    pub async fn grow_to(&mut self, bytes: usize) {
        if self.overdraft.is_some() {
            return;
        }
        let held_units = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let wanted = bytes.div_ceil(UNIT_BYTES).saturating_sub(held_units);
        let more = u32::try_from(wanted).unwrap_or(u32::MAX);
        if more == 0 {
            return;
        }
        // Neither semaphore is ever closed, so acquiring a permit cannot fail.
        tokio::select! {
            biased;
            permit = Arc::clone(&self.budget.free).acquire_many_owned(more) => {
                if let Ok(permit) = permit {
                    match &mut self.held {
                        Some(held) => held.merge(permit),
                        None => self.held = Some(permit),
                    }
                }
            }
            permit = Arc::clone(&self.budget.overdraft).acquire_owned() => {
                self.overdraft = permit.ok();
            }
        }
    }
}

struct ChargedBytes {
    bytes: Bytes,
    _permit: BytePermit,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn permit_is_released_on_drop() {
        let budget = ByteBudget::new(1 << 20);
        let mut permit = BytePermit::empty(Arc::clone(&budget));
        permit.grow_to(100_000).await;
        permit.grow_to(200_000).await;
        assert!(permit.try_grow_to(1 << 20) && !permit.try_grow_to((1 << 20) + 1));
        drop(permit);
        let mut permit = BytePermit::empty(Arc::clone(&budget));
        assert!(permit.try_grow_to(200_000));
        assert_eq!(budget.free.available_permits(), 1024 - 196);
        drop(permit);
        assert_eq!(budget.free.available_permits(), 1024);
    }

    #[tokio::test]
    async fn overdraft_lets_one_request_finish_when_the_budget_is_exhausted() {
        let budget = ByteBudget::new(64 * 1024);
        let mut first = BytePermit::empty(Arc::clone(&budget));
        first.grow_to(64 * 1024).await;
        let mut second = BytePermit::empty(Arc::clone(&budget));
        second.grow_to(32 * 1024).await;
        assert!(second.overdraft.is_some());

        let mut third = BytePermit::empty(Arc::clone(&budget));
        let mut waits = std::pin::pin!(third.grow_to(1024));
        assert!(std::future::poll_fn(|cx| std::task::Poll::Ready(waits.as_mut().poll(cx).is_pending())).await);
    }
}
