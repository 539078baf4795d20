//! What the partitions of this broker ask of those who bring their replicas together: whom to fetch from, and which ISRs
//! their leaders want.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use state::cluster::IsrChange;
use tokio::sync::{Notify, watch};

use super::{Partition, PartitionKey};
use crate::clock::Clock;
use crate::mutex::lock;

/// An ISR that a partition's leader wants. [`Partition::isr_answered`] must follow.
pub(crate) type Wish = (Arc<Partition>, IsrChange);

/// What the replicas of one broker have in common.
pub(crate) struct Replicas {
    pub(super) node_id: i32,
    pub(super) clock: Clock,
    /// `replica.lag.time.max.ms`.
    lag_max_ms: AtomicU64,
    wishes: Mutex<Wishes>,
    wished: Notify,
    /// Partitions that have begun to follow a broker, by that.
    arrivals: Mutex<BTreeMap<i32, Vec<Arc<Partition>>>>,
    moved: watch::Sender<()>,
    /// Whether others are about to lead what this broker leads.
    is_leaving: AtomicBool,
    /// The leader epochs of leaders that lack records of this broker's replicas.
    disputes: Mutex<BTreeMap<PartitionKey, i32>>,
    repair_requested: Notify,
}

#[derive(Default)]
struct Wishes {
    changes: Vec<Wish>,
    /// Where somebody in the ISR may lack something: each stands here once.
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

    /// Whether records are taken only from those who wait until others have them.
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

    /// Returns when there is an ISR to ask for, or the first partition to look at again later. Cancel-safe.
    pub(crate) async fn wished(&self) {
        self.wished.notified().await;
    }

    /// The ISRs to ask for.
    pub(crate) fn take_wishes(&self) -> Vec<Wish> {
        std::mem::take(&mut lock(&self.wishes).changes)
    }

    /// Whether any partition is to be looked at again when time has passed.
    pub(crate) fn is_anyone_ahead(&self) -> bool {
        !lock(&self.wishes).ahead.is_empty()
    }

    /// Looks whether a member of an ISR has stayed behind for too long, wherever one may have.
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

    /// Tells those who fetch that partitions follow others now, or nobody.
    pub(super) fn tell_moved(&self) {
        self.moved.send_replace(());
    }

    /// Changes whenever partitions follow others than before.
    pub(crate) fn moves(&self) -> watch::Receiver<()> {
        self.moved.subscribe()
    }

    /// The brokers that are followed by partitions nobody has taken yet.
    pub(crate) fn sources(&self) -> Vec<i32> {
        lock(&self.arrivals).keys().copied().collect()
    }

    /// Partitions that have begun to follow `leader` since this was asked.
    pub(crate) fn take_arrivals(&self, leader: i32) -> Vec<Arc<Partition>> {
        lock(&self.arrivals).remove(&leader).unwrap_or_default()
    }
}
