//! Lets a leader survive entries that it cannot read for a follower, until `scrubber.rs` has put them in a snapshot.
//!
//! openraft stops after a failed read, and sends a heartbeat after an empty one. It then asks for the same entries again,
//! and does not purge them, until a request to the follower fails. The read therefore returns nothing and is recorded
//! here, and the network layer fails the request.
//!
//! That request looks like any other heartbeat, such as one that confirms leadership for a read. Only its task tells it
//! apart: openraft reads and sends each follower's entries in one task.

use std::collections::HashSet;
use std::sync::Mutex;

use tokio::sync::Notify;
use tokio::task;

use crate::mutex::lock;

/// The reads for followers that returned nothing.
#[derive(Default)]
pub(crate) struct UnreadableEntries {
    /// The tasks that have yet to fail their request.
    readers: Mutex<HashSet<Option<task::Id>>>,
    reported: Notify,
}

impl UnreadableEntries {
    pub(super) fn report(&self) {
        lock(&self.readers).insert(task::try_id());
        self.reported.notify_waiters();
    }

    /// Whether a read by the current task has returned nothing since its last call.
    pub(crate) fn take(&self) -> bool {
        lock(&self.readers).remove(&task::try_id())
    }

    /// Resolves when the next read returns nothing.
    pub(crate) async fn reported(&self) {
        self.reported.notified().await;
    }
}
