//! Keeps a replica from missing a tombstone or a transaction marker. It would keep the deleted key, or commit the aborted
//! records with the producer's next marker.
//!
//! Compaction removes those records only while every replica is in sync. That does not cover a replica that is new, or has had
//! them and lost them, as when its volume is restored. Such a replica takes compacted records only from the leader that gave it
//! all its others, because each replica compacts at its own pace. It mixes two logs only if that leader is damaged, and no other
//! replica takes over.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::{Duration, Instant};

use foundation::clock::wall_ms;
use foundation::mutex::lock;
use protocol::records::{Batch, batches};
use state::cluster::{Loss, NO_LEADER, PartitionState};
use storage::PartitionLog;

use crate::Partition;

/// How long a replica waits for an intact one to take over from a damaged leader.
const INTACT_LEADER_WAIT: Duration = Duration::from_secs(20);

pub(crate) struct TombstoneGuard {
    is_isr_full: AtomicBool,
    /// Whether other replicas may have removed tombstones that lie beyond the end of this log.
    is_exposed: AtomicBool,
    /// The leader from which the whole log came.
    only_source: AtomicI32,
    /// The last leader epoch in which the leader was found to be damaged, and when that first happened.
    damaged_leader: Mutex<Option<(i32, Instant)>>,
}

impl TombstoneGuard {
    pub(crate) fn new(log: &PartitionLog) -> TombstoneGuard {
        // The controller may not know of a rollback, but only one to a log as old as this can matter.
        let is_old = log.last_write_ms().is_none_or(|ms| wall_ms().abs_diff(ms) > log.config().delete_retention_ms);
        TombstoneGuard {
            is_isr_full: false.into(),
            is_exposed: is_old.into(),
            only_source: NO_LEADER.into(),
            damaged_leader: Mutex::default(),
        }
    }
}

impl Partition {
    pub(crate) fn note_isr(&self, state: &PartitionState) {
        self.note_replicas(&state.replicas);
        let (guard, node_id) = (&self.tombstones, self.shared.replication_queues.node_id);
        guard.is_isr_full.store(state.isr.len() == state.replicas.len(), Ordering::Release);
        if state.isr.contains(&node_id) {
            guard.is_exposed.store(false, Ordering::Release);
        } else if state.log_election.loss_of(node_id) > Some(Loss::Unflushed) || state.adding.contains(&node_id) {
            guard.is_exposed.store(true, Ordering::Release);
        }
    }

    /// The offset from which compaction must keep tombstones and transaction markers.
    pub(crate) fn fully_replicated_end_offset(&self) -> i64 {
        let high_watermark = self.high_watermark();
        if !self.is_replicated() || self.tombstones.is_isr_full.load(Ordering::Acquire) { high_watermark } else { 0 }
    }

    /// Notes that the leader is damaged. Returns whether its records may now be mixed with this replica's own.
    pub fn may_mix_logs(&self, leader_epoch: i32) -> bool {
        let mut damaged = lock(&self.tombstones.damaged_leader);
        damaged.take_if(|(epoch, _)| *epoch != leader_epoch);
        let (_, since) = damaged.get_or_insert_with(|| (leader_epoch, Instant::now()));
        !self.log().expects_gaps() || since.elapsed() >= INTACT_LEADER_WAIT
    }

    /// Starts the wait of `may_mix_logs` again.
    pub fn postpone_mixing(&self) {
        *lock(&self.tombstones.damaged_leader) = None;
    }

    /// Lets the records of a damaged `leader` follow this replica's own.
    pub fn mix_logs(&self, leader: i32) {
        self.tombstones.only_source.store(leader, Ordering::Release);
    }

    /// Whether the `bytes` that `leader` has from `fetch_offset` on may lack a tombstone or marker for a record in this log.
    /// Otherwise the caller appends them.
    pub fn may_miss_tombstones(&self, leader: i32, bytes: &[u8], mut fetch_offset: i64) -> bool {
        let guard = &self.tombstones;
        if bytes.is_empty() || !guard.is_exposed.load(Ordering::Acquire) {
            return false;
        }
        let is_only_source =
            fetch_offset <= self.log().log_start_offset() || guard.only_source.load(Ordering::Acquire) == leader;
        guard.only_source.store(if is_only_source { leader } else { NO_LEADER }, Ordering::Release);
        let is_compacted = |batch: Batch<'_>| {
            let first_offset = std::mem::replace(&mut fetch_offset, batch.next_offset());
            batch.next_offset().saturating_sub(first_offset) > i64::from(batch.record_count())
        };
        !is_only_source && batches(bytes).map_while(Result::ok).any(is_compacted)
    }
}
