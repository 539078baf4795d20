//! Decides which of a session's share partitions stay loaded.
//!
//! A loaded share partition takes eight times the memory of its saved state. While few are loaded, a session keeps all
//! of its own. Otherwise it keeps only the next few that have records, and notes of the others when to look again. A
//! group can therefore read far more partitions than could be loaded together.

use std::sync::Arc;
use std::time::Duration;

use config::ShareGroupSettings;
use coordinators::share::SharePartitionKey;
use foundation::mutex::lock;
use partition::{FetchWaiter, Partition};
use protocol::ErrorCode;
use tokio::time::Instant;

use super::registry::{SharePartitionLease, SharePartitions};
use super::unsaved_start::NOT_ASSIGNED;

/// When to look again at a partition whose records may become available without an append.
pub const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// One pass of a fetch over the partitions of its session.
pub struct FetchPass<'a> {
    settings: &'a ShareGroupSettings,
    waiter: &'a Arc<FetchWaiter>,
    busy: usize,
    is_complete: bool,
}

impl<'a> FetchPass<'a> {
    /// `waiter` is registered with each partition before it is examined, so that no later change is missed.
    pub fn new(settings: &'a ShareGroupSettings, waiter: &'a Arc<FetchWaiter>) -> FetchPass<'a> {
        FetchPass { settings, waiter, busy: 0, is_complete: true }
    }

    /// Whether the waiter learns of every record that becomes available. If not, the fetch must look again after
    /// [`RECHECK_INTERVAL`].
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }
}

#[derive(Default)]
pub(super) struct SessionPartition {
    lease: Option<Arc<SharePartitionLease>>,
    /// Set instead of the lease once the share partition had nothing to deliver.
    pub(super) idle: Option<Idle>,
    /// The error code that the member last got for the partition.
    pub(super) last_error: ErrorCode,
}

/// The conditions under which a share partition still has nothing to deliver.
#[derive(Clone, Copy)]
pub(super) struct Idle {
    leader_epoch: i32,
    high_watermark: i64,
    /// `None` if every record was finished.
    recheck_at: Option<Instant>,
}

impl Idle {
    fn holds(&self, partition: &Partition) -> bool {
        (self.leader_epoch, self.high_watermark) == (partition.leader_epoch(), partition.high_watermark())
            && self.recheck_at.is_none_or(|recheck_at| Instant::now() < recheck_at)
    }
}

impl SessionPartition {
    /// Returns the share partition if it may have records to deliver now. `partition` is the result of its lookup.
    pub(super) fn lease(
        &mut self,
        registry: &Arc<SharePartitions>,
        key: impl FnOnce() -> SharePartitionKey,
        partition: Result<Arc<Partition>, ErrorCode>,
        pass: &mut FetchPass<'_>,
    ) -> Result<Option<Arc<SharePartitionLease>>, ErrorCode> {
        let (held, partition) = (self.lease.take(), partition?);
        partition.fetch_waiters().register(pass.waiter);
        if let Some(idle) = self.idle.filter(|idle| idle.holds(&partition)) {
            pass.is_complete &= idle.recheck_at.is_none();
            return Ok(None);
        }
        self.idle = None;
        let busy_max = registry.busy_max();
        let lease = match held.filter(|lease| lease.is_current(&partition)) {
            None if pass.busy < busy_max => registry.lease(key())?.map(Arc::new),
            held => held,
        };
        let Some(lease) = lease else {
            pass.is_complete = false;
            return Ok(None);
        };
        lease.waiters.register(pass.waiter);
        let (leader_epoch, high_watermark) = (lease.leader_epoch, partition.high_watermark());
        let (start_offset, load_error) = {
            let state = lock(&lease.state);
            (state.machine.as_ref().map(|machine| machine.start_offset()), state.load_error)
        };
        let is_loading = start_offset.is_none() && load_error.is_none();
        let is_busy = is_loading || lease.read_offset(pass.settings).is_some();
        pass.busy += usize::from(is_busy);
        if is_busy && pass.busy <= busy_max || !registry.is_crowded() {
            self.lease = Some(Arc::clone(&lease));
        } else if !is_busy {
            let is_finished = start_offset.is_some_and(|start_offset| start_offset >= high_watermark);
            let recheck_at = (!is_finished).then(|| Instant::now() + RECHECK_INTERVAL);
            self.idle = Some(Idle { leader_epoch, high_watermark, recheck_at });
            pass.is_complete &= is_finished;
        }
        match load_error {
            Some(NOT_ASSIGNED) => Err(NOT_ASSIGNED),
            _ => Ok(is_busy.then_some(lease)),
        }
    }
}
