//! The memory budget for long-lived state: metadata, groups, transactions, producers and schemas.
//!
//! Each owner of such state reports an estimate of its size, and checks the headroom before adding to it. State on disk
//! is always loaded, so the total may exceed the budget. Any operation that would add state is then rejected.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use coordinators::coordinator_trait::{Footprint, Headroom};
use tracing::warn;

/// The estimated heap size of one producer's state in one partition.
const PRODUCER_BYTES: usize = 448;

/// The categories of long-lived state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateKind {
    /// Topics, partitions, configurations, ACLs, users, quotas and delegation tokens.
    Metadata,
    Groups,
    Transactions,
    /// The sequence numbers of idempotent producers. The `storage` crate tracks how many there are.
    Producers,
    Schemas,
}

impl StateKind {
    const ALL: [StateKind; 5] =
        [StateKind::Metadata, StateKind::Groups, StateKind::Transactions, StateKind::Producers, StateKind::Schemas];

    fn name(self) -> &'static str {
        match self {
            StateKind::Metadata => "topics, partitions, configs, ACLs and users",
            StateKind::Groups => "group members and offsets",
            StateKind::Transactions => "transactional ids",
            StateKind::Producers => "idempotent producers",
            StateKind::Schemas => "schemas",
        }
    }
}

/// The memory budget that all kinds of long-lived state share, with the current usage of each kind.
pub struct StateBudget {
    limit_bytes: usize,
    used_bytes: [AtomicUsize; StateKind::ALL.len()],
    largest_bytes: [AtomicUsize; StateKind::ALL.len()],
}

impl StateBudget {
    pub(super) fn new(limit_bytes: usize) -> Arc<StateBudget> {
        Arc::new(StateBudget { limit_bytes, used_bytes: Default::default(), largest_bytes: Default::default() })
    }

    /// Creates an empty `StateAccount`, through which one component reports its memory use for this kind of state.
    pub fn account(self: &Arc<Self>, kind: StateKind) -> StateAccount {
        StateAccount { budget: Arc::clone(self), kind, bytes: AtomicUsize::new(0) }
    }

    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    pub fn used_bytes(&self, kind: StateKind) -> usize {
        match kind {
            StateKind::Producers => storage::producer_count() * PRODUCER_BYTES,
            kind => self.used_bytes[kind as usize].load(Ordering::Relaxed),
        }
    }

    pub fn total_bytes(&self) -> usize {
        StateKind::ALL.into_iter().map(|kind| self.used_bytes(kind)).sum()
    }

    /// The largest size that a single group or transaction has reached.
    pub fn largest_bytes(&self, kind: StateKind) -> usize {
        self.largest_bytes[kind as usize].load(Ordering::Relaxed)
    }

    /// How much one kind of state may grow. The last eighth of the budget is reserved for the growth of existing
    /// entries. Each kind may use a sixteenth regardless of the others, so that one kind filling the budget does not
    /// disable the rest.
    pub fn headroom(&self, kind: StateKind) -> Headroom {
        let total_bytes = self.total_bytes();
        let guaranteed_bytes = (self.limit_bytes / 16).saturating_sub(self.used_bytes(kind));
        let up_to = |limit_bytes: usize| limit_bytes.saturating_sub(total_bytes).max(guaranteed_bytes);
        Headroom {
            new_bytes: up_to(self.limit_bytes / 8 * 7),
            existing_bytes: up_to(self.limit_bytes),
            group_max_bytes: self.limit_bytes / 3,
        }
    }

    pub fn has_capacity_for_producer(&self) -> bool {
        self.headroom(StateKind::Producers).new_bytes >= PRODUCER_BYTES
    }

    pub fn log_rejection(&self, kind: StateKind) {
        let (kind_bytes, state_bytes, budget_bytes) = (self.used_bytes(kind), self.total_bytes(), self.limit_bytes);
        warn!(
            kind_bytes,
            state_bytes,
            budget_bytes,
            "request refused: no memory for more {}; delete unused ones, or raise ottla.memory.limit",
            kind.name()
        );
    }
}

/// The memory that one component has charged to the state budget. Dropping the account releases it.
pub struct StateAccount {
    budget: Arc<StateBudget>,
    kind: StateKind,
    bytes: AtomicUsize,
}

impl StateAccount {
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn set_bytes(&self, bytes: usize) {
        let old_bytes = self.bytes.swap(bytes, Ordering::Relaxed);
        if old_bytes != bytes {
            self.budget.used_bytes[self.kind as usize].fetch_add(bytes.wrapping_sub(old_bytes), Ordering::Relaxed);
        }
    }

    pub fn set_footprint(&self, footprint: Footprint) {
        self.set_bytes(footprint.total_bytes);
        if footprint.largest_bytes > self.budget.largest_bytes(self.kind) {
            self.budget.largest_bytes[self.kind as usize].fetch_max(footprint.largest_bytes, Ordering::Relaxed);
        }
    }

    pub fn headroom(&self) -> Headroom {
        self.budget.headroom(self.kind)
    }

    pub fn log_rejection(&self) {
        self.budget.log_rejection(self.kind);
    }
}

impl Drop for StateAccount {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A huge limit. The budget counts the producers of the whole process, so those of concurrent tests must be
    /// negligible in comparison.
    const LIMIT_BYTES: usize = 1 << 40;

    #[test]
    fn full_budget_keeps_headroom_for_existing_state_and_other_kinds() {
        let budget = StateBudget::new(LIMIT_BYTES);
        let groups = budget.account(StateKind::Groups);
        groups.set_bytes(LIMIT_BYTES / 8 * 7);
        assert_eq!(groups.headroom().new_bytes, 0);
        assert!(groups.headroom().existing_bytes > LIMIT_BYTES / 9);
        assert_eq!(budget.headroom(StateKind::Metadata).new_bytes, LIMIT_BYTES / 16);

        groups.set_bytes(2 * LIMIT_BYTES);
        assert_eq!(groups.headroom().existing_bytes, 0);
        drop(groups);
        assert_eq!(budget.used_bytes(StateKind::Groups), 0);
    }
}
