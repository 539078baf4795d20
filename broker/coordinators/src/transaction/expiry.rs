//! Expires idle transactional IDs.

use std::sync::Arc;

use super::config::{SWEEP_IDS_PER_STEP, TransactionConfig};
use super::metadata::TransactionMetadata;
use super::record::TransactionRecord;
use super::registry::TransactionRegistry;
use crate::coordinator_trait::Now;

/// The periodic scan for expired IDs. It runs in bounded steps so that it does not delay requests.
#[derive(Default)]
pub(crate) struct Sweep {
    /// When the next step is due, on the monotonic clock. `None` until the log is loaded.
    next_ms: Option<u64>,
    /// The ID at which the current scan resumes; `None` between scans.
    cursor: Option<Arc<str>>,
    /// Whether scans are skipped, because the wall clock may be wrong.
    pub(crate) is_paused: bool,
}

impl Sweep {
    pub(crate) fn next_ms(&self) -> Option<u64> {
        self.next_ms
    }

    /// Schedules the first scan for expired transactional IDs, unless a scan is already scheduled.
    pub(crate) fn start(&mut self, monotonic_ms: u64, config: &TransactionConfig) {
        self.next_ms.get_or_insert(monotonic_ms.saturating_add(config.remove_expired_interval_ms));
    }

    /// Scans the next few transactional IDs, if a step is due, and returns tombstones for the expired ones. If IDs
    /// remain, the next step is due immediately.
    pub(crate) fn step(
        &mut self,
        registry: &TransactionRegistry,
        config: &TransactionConfig,
        now: Now,
    ) -> Vec<TransactionRecord> {
        let mut tombstones = Vec::new();
        if self.next_ms.is_none_or(|next_ms| next_ms > now.monotonic_ms) {
            return tombstones;
        }
        let (start, is_paused) = (self.cursor.take(), self.is_paused);
        for (visited, (transactional_id, entry)) in
            registry.iter_from(start.as_ref()).take_while(|_| !is_paused).enumerate()
        {
            if visited >= SWEEP_IDS_PER_STEP {
                self.cursor = Some(Arc::clone(transactional_id));
                self.next_ms = Some(now.monotonic_ms);
                return tombstones;
            }
            if is_expired(&entry.metadata, config, now.wall_ms) {
                tombstones.push(TransactionRecord { transactional_id: transactional_id.to_string(), value: None });
            }
        }
        self.next_ms = Some(now.monotonic_ms.saturating_add(config.remove_expired_interval_ms.max(1)));
        tombstones
    }
}

/// Whether the ID has expired. A backward step of the wall clock expires nothing.
fn is_expired(metadata: &TransactionMetadata, config: &TransactionConfig, wall_ms: i64) -> bool {
    let unused_ms = wall_ms.saturating_sub(metadata.last_update_timestamp_ms);
    !metadata.state.is_open() && unused_ms >= config.transactional_id_expiration_ms
}
