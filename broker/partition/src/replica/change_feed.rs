//! Tracks the partitions that have changed since a follower's last fetch response.
//!
//! A follower's fetch covers all partitions that it follows, and most are usually unchanged. Partitions therefore
//! report their own changes, so the cost of a fetch is proportional to what changed.

use std::collections::HashSet;
use std::sync::{Mutex, Weak};

use foundation::mutex::lock;
use protocol::Uuid;
use tokio::sync::Notify;

/// A topic id and partition index.
pub type PartitionKey = (Uuid, i32);

/// The partitions that have changed since a follower's last fetch response, and so belong in its next one.
#[derive(Default)]
pub struct ChangeFeed {
    changes: Mutex<Changes>,
    woken: Notify,
}

#[derive(Default)]
struct Changes {
    partitions: HashSet<PartitionKey>,
    /// Whether a waiting fetch should wake up.
    should_wake: bool,
}

impl ChangeFeed {
    /// Marks a partition as changed and wakes the waiting fetch.
    pub fn notify(&self, partition: PartitionKey) {
        let mut changes = lock(&self.changes);
        changes.partitions.insert(partition);
        if !std::mem::replace(&mut changes.should_wake, true) {
            self.woken.notify_one();
        }
    }

    /// Includes partitions in the next response without waking the fetch.
    pub fn defer(&self, partitions: impl IntoIterator<Item = PartitionKey>) {
        lock(&self.changes).partitions.extend(partitions);
    }

    /// Wakes the waiting fetch.
    pub fn wake(&self) {
        lock(&self.changes).should_wake = true;
        self.woken.notify_one();
    }

    /// Moves the changed partitions into `taken` and resets the feed.
    pub fn take(&self, taken: &mut HashSet<PartitionKey>) {
        let mut changes = lock(&self.changes);
        taken.extend(changes.partitions.drain());
        changes.should_wake = false;
    }

    /// Waits until the feed is woken. Returns at once if that has happened since the last [`ChangeFeed::take`].
    /// Cancel-safe.
    pub async fn woken(&self) {
        // `Notify` may hold a permit from an earlier wake-up, so wait until `should_wake` is set.
        while !lock(&self.changes).should_wake {
            self.woken.notified().await;
        }
    }
}

/// The `ChangeFeed` of each follower fetch session that includes this partition.
#[derive(Default)]
pub(crate) struct ChangeFeeds(Mutex<Vec<Weak<ChangeFeed>>>);

impl ChangeFeeds {
    /// Subscribes a feed, at most once. Dropping the feed unsubscribes it.
    pub(crate) fn register(&self, feed: &Weak<ChangeFeed>) {
        let mut feeds = lock(&self.0);
        feeds.retain(|other| other.strong_count() > 0 && !other.ptr_eq(feed));
        feeds.push(Weak::clone(feed));
    }

    pub(crate) fn notify(&self, partition: PartitionKey) {
        for feed in lock(&self.0).iter().filter_map(Weak::upgrade) {
            feed.notify(partition);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    const PARTITION: PartitionKey = (Uuid::ZERO, 3);

    async fn is_woken(feed: &ChangeFeed) -> bool {
        timeout(Duration::ZERO, feed.woken()).await.is_ok()
    }

    #[tokio::test]
    async fn repeated_changes_wake_a_follower_once() {
        let (feed, feeds) = (Arc::<ChangeFeed>::default(), ChangeFeeds::default());
        feeds.register(&Arc::downgrade(&feed));
        feeds.register(&Arc::downgrade(&feed));
        assert!(!is_woken(&feed).await);
        feeds.notify(PARTITION);
        feeds.notify(PARTITION);
        assert!(is_woken(&feed).await);
        let mut taken = HashSet::new();
        feed.take(&mut taken);
        assert_eq!(taken, HashSet::from([PARTITION]));
        assert!(!is_woken(&feed).await, "the change was already taken");
        feed.defer([PARTITION]);
        assert!(!is_woken(&feed).await, "a deferred change does not wake");
        feed.wake();
        assert!(is_woken(&feed).await);
        drop(feed);
        feeds.notify(PARTITION);
    }
}
