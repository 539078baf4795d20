//! What the monitor last found for each share group.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foundation::mutex::lock;
use partition::PartitionKey;
use tokio::time::Instant;

/// The result of the last check of each group.
#[derive(Default)]
pub struct QueueMonitor {
    pub(super) groups: Mutex<BTreeMap<String, QueueStatus>>,
    /// Held during a check. The duration of the last one.
    pub(super) checking: tokio::sync::Mutex<Duration>,
}

#[derive(Default)]
pub(super) struct QueueStatus {
    /// By topic name; `None` if the lag of any partition is unknown.
    pub(super) lag: BTreeMap<Arc<str>, Option<i64>>,
    /// The partitions that have lag.
    pub(super) waiting: HashMap<PartitionKey, Waiting>,
    pub(super) stall: Option<Stall>,
    pub(super) has_members: bool,
    pub(super) is_stall_logged: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Waiting {
    /// The start offset and the number of finished records after it.
    pub(super) position: (i64, i64),
    pub(super) since: Instant,
}

/// The partition that has made no progress for the longest time.
pub(super) struct Stall {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) duration: Duration,
}

/// What the metrics report about one group.
pub struct QueueFigures {
    pub group_id: String,
    /// By topic, without the topics whose lag is partly unknown.
    pub lag: Vec<(Arc<str>, i64)>,
    pub stalled: Duration,
}

impl QueueMonitor {
    /// The figures of the first `groups_max` groups.
    pub fn figures(&self, groups_max: usize) -> Vec<QueueFigures> {
        let figures = |(group_id, status): (&String, &QueueStatus)| QueueFigures {
            group_id: group_id.clone(),
            lag: status.lag.iter().filter_map(|(topic, lag)| Some((Arc::clone(topic), (*lag)?))).collect(),
            stalled: status.stall.as_ref().map_or(Duration::ZERO, |stall| stall.duration),
        };
        lock(&self.groups).iter().take(groups_max).map(figures).collect()
    }
}
