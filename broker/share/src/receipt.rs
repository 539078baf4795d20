//! Tells whether a ShareFetch response has left the broker. Until it has, its records have not used an attempt.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The state of one response.
pub struct Receipt {
    /// How often the connection has written all of its buffered output.
    drains: Arc<AtomicU64>,
    /// The value of `drains` when the response was buffered.
    buffered_at: AtomicU64,
}

impl Receipt {
    pub fn new(drains: &Arc<AtomicU64>) -> Arc<Receipt> {
        Arc::new(Receipt { drains: Arc::clone(drains), buffered_at: AtomicU64::new(u64::MAX) })
    }

    /// Call this when the response is handed to the connection.
    pub fn on_response(&self) {
        self.buffered_at.store(self.drains.load(Ordering::Acquire), Ordering::Release);
    }

    pub(super) fn is_sent(&self) -> bool {
        self.buffered_at.load(Ordering::Acquire) < self.drains.load(Ordering::Acquire)
    }
}
