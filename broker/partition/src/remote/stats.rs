//! The counters behind Kafka's tiered storage metrics.

use std::collections::BTreeMap;
use std::sync::Mutex;

use foundation::mutex::lock;
use protocol::Uuid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemoteCounter {
    CopyBytes,
    CopyRequests,
    CopyErrors,
    FetchBytes,
    FetchRequests,
    FetchErrors,
    DeleteRequests,
    DeleteErrors,
    ReplicaStarts,
    ReplicaStartErrors,
}

/// Counts by topic ID. `None` is the broker's total.
#[derive(Default)]
pub struct RemoteStats(Mutex<BTreeMap<(Option<Uuid>, RemoteCounter), u64>>);

impl RemoteStats {
    pub fn add(&self, topic_id: Option<Uuid>, counter: RemoteCounter, count: u64) {
        let mut counts = lock(&self.0);
        *counts.entry((None, counter)).or_default() += count;
        if topic_id.is_some() {
            *counts.entry((topic_id, counter)).or_default() += count;
        }
    }

    pub fn get(&self, topic_id: Option<Uuid>, counter: RemoteCounter) -> u64 {
        lock(&self.0).get(&(topic_id, counter)).copied().unwrap_or(0)
    }

    pub fn retain_topics(&self, exists: impl Fn(Uuid) -> bool) {
        lock(&self.0).retain(|(topic_id, _), _| topic_id.is_none_or(&exists));
    }
}
