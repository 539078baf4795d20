//! Lets a leader survive entries that it cannot read for a follower, until `scrubber.rs` has put them in a snapshot.
//!
//! openraft stops after a failed read, and sends a heartbeat after an empty one. It then asks for the same entries again,
//! and does not purge them, until a request to the follower fails. The read therefore returns nothing and is recorded
//! here, and the network layer fails the request.

use std::sync::Mutex;

use tokio::sync::Notify;

use crate::mutex::lock;

/// The last read for a follower that failed.
#[derive(Default)]
pub(crate) struct UnreadableEntries {
    /// The index at which the read started.
    start: Mutex<Option<u64>>,
    reported: Notify,
}

impl UnreadableEntries {
    pub(super) fn report(&self, start: u64) {
        *lock(&self.start) = Some(start);
        self.reported.notify_waiters();
    }

    /// Whether a read from index `start` has failed since the last call.
    pub(crate) fn take(&self, start: u64) -> bool {
        lock(&self.start).take_if(|failed| *failed == start).is_some()
    }

    /// Resolves when the next read fails.
    pub(crate) async fn reported(&self) {
        self.reported.notified().await;
    }
}
