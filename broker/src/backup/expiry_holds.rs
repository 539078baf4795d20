//! Keeps a sweep from deleting the restore point of a topic restore that is about to start.
//!
//! Once the topic exists, the metadata holds back expiry. Until then the sweeping broker must know of the restore itself.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// Ends the hold of a restore that failed before it created its topic.
const HOLD_TIME: Duration = Duration::from_secs(60);
/// No topic has this name, so only time ends its hold.
const UNKNOWN_TOPIC: &str = "";

type Deadlines = BTreeMap<String, Instant>;

/// The names of the topics that restores are about to create.
#[derive(Default)]
pub(super) struct ExpiryHolds(Mutex<Deadlines>);

impl ExpiryHolds {
    /// Returns when no restore point is being deleted. None is deleted afterwards until `topic` exists.
    pub(super) async fn hold(&self, topic: &str) {
        let mut deadlines = self.0.lock().await;
        deadlines.retain(|_, deadline| *deadline > Instant::now());
        deadlines.insert(topic.to_owned(), Instant::now() + HOLD_TIME);
    }

    /// Assumes a hold, because a new coordinator does not know those of the previous one. It lasts at most `retention`.
    pub(super) async fn inherit(&self, retention: Duration) {
        self.0.lock().await.insert(UNKNOWN_TOPIC.to_owned(), Instant::now() + HOLD_TIME.min(retention));
    }

    /// Returns the guard under which restore points may be deleted, unless a hold is in effect.
    pub(super) async fn lock(&self, topic_exists: impl Fn(&str) -> bool) -> Option<MutexGuard<'_, Deadlines>> {
        let mut deadlines = self.0.lock().await;
        deadlines.retain(|topic, deadline| *deadline > Instant::now() && !topic_exists(topic));
        deadlines.is_empty().then_some(deadlines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hold_lasts_until_its_topic_exists_or_its_time_is_up() {
        let holds = ExpiryHolds::default();
        holds.hold("first").await;
        holds.hold("second").await;
        assert!(holds.lock(|topic| topic == "first").await.is_none());
        assert!(holds.lock(|topic| topic == "second").await.is_some());

        holds.hold("failed").await;
        assert!(holds.lock(|_| false).await.is_none());
        tokio::time::advance(HOLD_TIME).await;
        assert!(holds.lock(|_| false).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn new_coordinator_waits_for_restores_that_it_does_not_know() {
        let (holds, second) = (ExpiryHolds::default(), Duration::from_secs(1));
        for (retention, wait) in [(10 * HOLD_TIME, HOLD_TIME), (5 * second, 5 * second)] {
            holds.inherit(retention).await;
            tokio::time::advance(wait - second).await;
            assert!(holds.lock(|topic| topic == "orders").await.is_none());
            tokio::time::advance(second).await;
            assert!(holds.lock(|topic| topic == "orders").await.is_some());
        }
    }
}
