//! Queues from this broker's partitions to the replication tasks: new leaders to fetch from, ISR proposals and repair
//! requests.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use state::cluster::IsrChange;
use tokio::sync::{Notify, watch};

use super::{Partition, PartitionKey};
use crate::clock::Clock;
use crate::mutex::lock;

/// A leader's ISR proposal. [`Partition::isr_answered`] must be called with its result.
pub(crate) type Wish = (Arc<Partition>, IsrChange);

/// Replication state shared by all local replicas.
pub(crate) struct Replicas {
    pub(super) node_id: i32,
    pub(super) clock: Clock,
    /// `replica.lag.time.max.ms`.
    lag_max_ms: AtomicU64,
    wishes: Mutex<Wishes>,
    wished: Notify,
    /// Partitions that have started following a broker, keyed by that leader.
    arrivals: Mutex<BTreeMap<i32, Vec<Arc<Partition>>>>,
    moved: watch::Sender<()>,
    /// Whether a controlled shutdown is in progress.
    is_leaving: AtomicBool,
    /// The leader epochs of leaders that lack records of this broker's replicas.
    disputes: Mutex<BTreeMap<PartitionKey, i32>>,
    repair_requested: Notify,
}

#[derive(Default)]
struct Wishes {
    changes: Vec<Wish>,
    /// Partitions in which an ISR member may be behind, each listed once.
    ahead: Vec<Arc<Partition>>,
}

impl Replicas {
    pub(super) fn new(node_id: i32, lag_max_ms: u64) -> Replicas {
        Replicas {
            node_id,
            clock: Clock::start(),
            lag_max_ms: AtomicU64::new(lag_max_ms),
            wishes: Mutex::default(),
            wished: Notify::new(),
            arrivals: Mutex::default(),
            moved: watch::Sender::new(()),
            is_leaving: AtomicBool::new(false),
            disputes: Mutex::default(),
            repair_requested: Notify::new(),
        }
    }

    pub(crate) fn lag_max_ms(&self) -> u64 {
        self.lag_max_ms.load(Ordering::Acquire)
    }

    pub(super) fn set_lag_max_ms(&self, lag_max_ms: u64) {
        self.lag_max_ms.store(lag_max_ms, Ordering::Release);
    }

    /// Whether a controlled shutdown is in progress, so only acks=all is accepted.
    pub(super) fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::Acquire)
    }

    pub(super) fn leave(&self) {
        self.is_leaving.store(true, Ordering::Release);
    }

    pub(super) fn wish(&self, wish: Wish) {
        lock(&self.wishes).changes.push(wish);
        self.wished.notify_one();
    }

    pub(super) fn watch(&self, partition: Arc<Partition>) {
        let mut wishes = lock(&self.wishes);
        wishes.ahead.push(partition);
        if wishes.ahead.len() == 1 {
            self.wished.notify_one();
        }
    }

    /// Waits for an ISR proposal, or for the first partition that needs a lag check. Cancel-safe.
    pub(crate) async fn wished(&self) {
        self.wished.notified().await;
    }

    /// Takes the pending ISR proposals.
    pub(crate) fn take_wishes(&self) -> Vec<Wish> {
        std::mem::take(&mut lock(&self.wishes).changes)
    }

    /// Whether any partition needs a lag check.
    pub(crate) fn is_anyone_ahead(&self) -> bool {
        !lock(&self.wishes).ahead.is_empty()
    }

    /// Checks the queued partitions for ISR members that have lagged too long.
    pub(crate) fn look_for_laggards(&self) {
        let ahead = std::mem::take(&mut lock(&self.wishes).ahead);
        ahead.iter().for_each(Partition::look_for_laggards);
    }

    /// Wakes the task that repairs replicas.
    pub(super) fn request_repair(&self) {
        self.repair_requested.notify_one();
    }

    /// Returns when a replica needs a repair or disputes its leader. Cancel-safe.
    pub(crate) async fn repair_requested(&self) {
        self.repair_requested.notified().await;
    }

    /// Queues a report that the leader of this epoch lacks records.
    pub(super) fn dispute(&self, partition: PartitionKey, leader_epoch: i32) {
        lock(&self.disputes).insert(partition, leader_epoch);
        self.request_repair();
    }

    /// The disputes to report to the controller.
    pub(crate) fn take_disputes(&self) -> BTreeMap<PartitionKey, i32> {
        std::mem::take(&mut lock(&self.disputes))
    }

    pub(super) fn arrive(&self, leader: i32, partition: Arc<Partition>) {
        lock(&self.arrivals).entry(leader).or_default().push(partition);
    }

    /// Notifies the fetchers that partition leaders have changed.
    pub(super) fn tell_moved(&self) {
        self.moved.send_replace(());
    }

    /// Subscribes to changes of partition leaders.
    pub(crate) fn moves(&self) -> watch::Receiver<()> {
        self.moved.subscribe()
    }

    /// The leaders with new partitions that no fetcher has taken yet.
    pub(crate) fn sources(&self) -> Vec<i32> {
        lock(&self.arrivals).keys().copied().collect()
    }

    /// Takes the partitions that have started following `leader` since the last call.
    pub(crate) fn take_arrivals(&self, leader: i32) -> Vec<Arc<Partition>> {
        lock(&self.arrivals).remove(&leader).unwrap_or_default()
    }
}
