//! Queues from this broker's partitions to the replication tasks: new leaders to fetch from, ISR proposals and repair
//! requests.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use foundation::clock::Clock;
use foundation::mutex::lock;
use state::cluster::IsrChange;
use tokio::sync::{Notify, watch};

use crate::{Partition, PartitionKey};

/// A leader's ISR proposal. [`Partition::on_isr_response`] must be called with its result.
pub type IsrProposal = (Arc<Partition>, IsrChange);

/// Replication state shared by all local replicas.
pub struct ReplicationQueues {
    pub node_id: i32,
    pub clock: Clock,
    /// `replica.lag.time.max.ms`.
    lag_max_ms: AtomicU64,
    isr_work: Mutex<IsrWork>,
    isr_work_added: Notify,
    /// Partitions that have started following a broker, keyed by that leader.
    new_followers: Mutex<BTreeMap<i32, Vec<Arc<Partition>>>>,
    leaders_changed: watch::Sender<()>,
    /// Whether a controlled shutdown is in progress.
    is_shutting_down: AtomicBool,
    /// Partitions whose leader lacks records that the local replica has, with that leader's epoch. They are reported to
    /// the controller as disputes.
    disputes: Mutex<BTreeMap<PartitionKey, i32>>,
    repair_requested: Notify,
}

#[derive(Default)]
struct IsrWork {
    proposals: Vec<IsrProposal>,
    /// Partitions in which an ISR member may be behind, each listed once.
    lag_checks: Vec<Arc<Partition>>,
}

impl ReplicationQueues {
    pub fn new(node_id: i32, lag_max_ms: u64) -> ReplicationQueues {
        ReplicationQueues {
            node_id,
            clock: Clock::start(),
            lag_max_ms: AtomicU64::new(lag_max_ms),
            isr_work: Mutex::default(),
            isr_work_added: Notify::new(),
            new_followers: Mutex::default(),
            leaders_changed: watch::Sender::new(()),
            is_shutting_down: AtomicBool::new(false),
            disputes: Mutex::default(),
            repair_requested: Notify::new(),
        }
    }

    pub fn lag_max_ms(&self) -> u64 {
        self.lag_max_ms.load(Ordering::Acquire)
    }

    pub(super) fn set_lag_max_ms(&self, lag_max_ms: u64) {
        self.lag_max_ms.store(lag_max_ms, Ordering::Release);
    }

    /// Whether a controlled shutdown is in progress. During one, partitions accept only acks=all writes.
    pub(super) fn is_shutting_down(&self) -> bool {
        self.is_shutting_down.load(Ordering::Acquire)
    }

    pub(super) fn start_controlled_shutdown(&self) {
        self.is_shutting_down.store(true, Ordering::Release);
    }

    pub(super) fn propose_isr_change(&self, proposal: IsrProposal) {
        lock(&self.isr_work).proposals.push(proposal);
        self.isr_work_added.notify_one();
    }

    pub(super) fn queue_lag_check(&self, partition: Arc<Partition>) {
        let mut isr_work = lock(&self.isr_work);
        isr_work.lag_checks.push(partition);
        if isr_work.lag_checks.len() == 1 {
            self.isr_work_added.notify_one();
        }
    }

    /// Waits until an ISR proposal is queued, or the queue of lag checks becomes non-empty. Cancel-safe.
    pub async fn isr_work_added(&self) {
        self.isr_work_added.notified().await;
    }

    /// Takes the pending ISR proposals.
    pub fn take_isr_proposals(&self) -> Vec<IsrProposal> {
        std::mem::take(&mut lock(&self.isr_work).proposals)
    }

    /// Whether any partition needs a lag check.
    pub fn has_lag_checks(&self) -> bool {
        !lock(&self.isr_work).lag_checks.is_empty()
    }

    /// Checks the queued partitions for ISR members that have lagged too long.
    pub fn check_lagging_replicas(&self) {
        let lag_checks = std::mem::take(&mut lock(&self.isr_work).lag_checks);
        lag_checks.iter().for_each(Partition::check_lagging_replicas);
    }

    /// Wakes the task that repairs replicas.
    pub(crate) fn request_repair(&self) {
        self.repair_requested.notify_one();
    }

    /// Waits until a local replica needs a repair, or has records that its leader lacks. Cancel-safe.
    pub async fn repair_requested(&self) {
        self.repair_requested.notified().await;
    }

    /// Queues a report to the controller that the partition's leader in `leader_epoch` lacks records that the local
    /// replica has.
    pub(super) fn report_dispute(&self, partition: PartitionKey, leader_epoch: i32) {
        lock(&self.disputes).insert(partition, leader_epoch);
        self.request_repair();
    }

    /// Takes the disputes to report to the controller: the partitions whose leader lacks records that the local replica
    /// has, each with that leader's epoch.
    pub fn take_disputes(&self) -> BTreeMap<PartitionKey, i32> {
        std::mem::take(&mut lock(&self.disputes))
    }

    pub(super) fn add_follower(&self, leader: i32, partition: Arc<Partition>) {
        lock(&self.new_followers).entry(leader).or_default().push(partition);
    }

    /// Notifies the fetchers that partition leaders have changed.
    pub(crate) fn notify_leaders_changed(&self) {
        self.leaders_changed.send_replace(());
    }

    /// Subscribes to changes of partition leaders.
    pub fn subscribe_leader_changes(&self) -> watch::Receiver<()> {
        self.leaders_changed.subscribe()
    }

    /// The leaders of the partitions that this broker has started to follow but that no fetcher has picked up yet.
    pub fn pending_leaders(&self) -> Vec<i32> {
        lock(&self.new_followers).keys().copied().collect()
    }

    /// Takes the partitions that have started following `leader` since the last call.
    pub fn take_new_followers(&self, leader: i32) -> Vec<Arc<Partition>> {
        lock(&self.new_followers).remove(&leader).unwrap_or_default()
    }
}
