//! Expires unused offsets, and groups that are left without members and offsets.

use std::sync::Arc;

use super::call_context::CallContext;
use super::commit::{log_group_tombstones, offset_tombstone};
use super::config::{SWEEP_GROUPS_PER_STEP, SWEEP_TOMBSTONES_PER_STEP};
use super::group_state::ClassicGroupState;
use super::record::OffsetValue;
use super::registry::{GroupEntry, GroupRegistry};

/// The periodic scan for expired offsets. It runs in bounded steps so that it does not delay requests.
#[derive(Default)]
pub(crate) struct Sweep {
    /// When the next step is due, on the monotonic clock. `None` until the log is loaded.
    next_ms: Option<u64>,
    /// The group at which the current scan resumes; `None` between scans.
    cursor: Option<Arc<str>>,
    /// Whether scans are skipped, because the wall clock may be wrong.
    pub(crate) is_paused: bool,
}

impl Sweep {
    pub(crate) fn next_ms(&self) -> Option<u64> {
        self.next_ms
    }

    /// Schedules the first scan for expired offsets, unless a scan is already scheduled.
    pub(crate) fn start(&mut self, monotonic_ms: u64, interval_ms: u64) {
        self.next_ms.get_or_insert(monotonic_ms.saturating_add(interval_ms));
    }

    /// Scans the next few groups for expired offsets, if a step is due. If groups remain, the next step is due
    /// immediately.
    pub(crate) fn step(&mut self, groups: &GroupRegistry, ctx: &mut CallContext<'_>) {
        if self.next_ms.is_none_or(|next_ms| next_ms > ctx.now.monotonic_ms) {
            return;
        }
        let (start, is_paused) = (self.cursor.take(), self.is_paused);
        let records_before = ctx.out.records.len();
        for (visited, (group_id, entry)) in groups.iter_from(start.as_ref()).take_while(|_| !is_paused).enumerate() {
            let tombstones = ctx.out.records.len() - records_before;
            if visited >= SWEEP_GROUPS_PER_STEP || tombstones >= SWEEP_TOMBSTONES_PER_STEP {
                self.cursor = Some(Arc::clone(group_id));
                self.next_ms = Some(ctx.now.monotonic_ms);
                return;
            }
            if !sweep_group(group_id, entry, records_before + SWEEP_TOMBSTONES_PER_STEP, ctx) {
                // Resume at this group. The tombstones logged so far will have been applied by then.
                self.cursor = Some(Arc::clone(group_id));
                self.next_ms = Some(ctx.now.monotonic_ms);
                return;
            }
        }
        let interval_ms = ctx.config.offsets_retention_check_interval_ms.max(1);
        self.next_ms = Some(ctx.now.monotonic_ms.saturating_add(interval_ms));
    }
}

/// Appends tombstones for a group's expired offsets, and for the group itself if no members or offsets remain. Returns
/// false if it stopped at `max_records`.
fn sweep_group(group_id: &str, entry: &GroupEntry, max_records: usize, ctx: &mut CallContext<'_>) -> bool {
    let mut all_expired = !entry.offsets.has_open_transaction();
    if entry.offsets.committed_len() > 0 {
        let Some(base) = RetentionBase::of(entry) else { return true };
        let subscribed = entry.subscribed_topics();
        for (topic, partitions) in entry.offsets.topics() {
            if entry.is_subscribed(subscribed.as_ref(), topic) {
                all_expired = false;
                continue;
            }
            for (partition, value) in partitions {
                if !base.is_expired(value, ctx) || entry.offsets.is_unstable(topic, partition) {
                    all_expired = false;
                    continue;
                }
                if ctx.out.records.len() >= max_records {
                    return false;
                }
                ctx.log(offset_tombstone(group_id, topic, partition));
                ctx.totals.offset_expirations += 1;
            }
        }
    }
    if all_expired && entry.is_vacant() && entry.is_logged() {
        if ctx.out.records.len() >= max_records {
            return false;
        }
        log_group_tombstones(group_id, entry, ctx);
    }
    true
}

/// The point from which an offset's retention is measured (KIP-211).
enum RetentionBase {
    /// From when the group became empty.
    EmptySince(i64),
    /// From the offset's commit time.
    CommitTime,
}

impl RetentionBase {
    /// Returns the point from which the group's offset retention is measured, or `None` if no offset may expire: during
    /// a rebalance, or if the members' subscriptions are unknown.
    fn of(entry: &GroupEntry) -> Option<RetentionBase> {
        if !entry.is_classic() {
            return Some(RetentionBase::CommitTime);
        }
        let classic = &entry.classic;
        let is_empty = classic.state() == ClassicGroupState::Empty;
        match (classic.protocol_type(), classic.state_timestamp_ms()) {
            // This is a "simple" group: its consumers store offsets here but never join.
            (None, _) => Some(RetentionBase::CommitTime),
            (Some(_), Some(empty_since_ms)) if is_empty => Some(RetentionBase::EmptySince(empty_since_ms)),
            (Some(_), None) if is_empty => Some(RetentionBase::CommitTime),
            // The group has members, so only offsets of topics that they do not subscribe to can expire.
            (Some(_), _) => (classic.state() == ClassicGroupState::Stable && classic.has_consumer_protocol_type())
                .then_some(RetentionBase::CommitTime),
        }
    }

    /// Whether the offset has expired. If the wall clock jumps backward, the offset's age shrinks, so nothing expires
    /// early.
    fn is_expired(&self, value: &OffsetValue, ctx: &CallContext<'_>) -> bool {
        let now_ms = ctx.now.wall_ms;
        if let Some(expire_timestamp_ms) = value.expire_timestamp_ms {
            return now_ms >= expire_timestamp_ms;
        }
        let since_ms = match self {
            // Ignore the commit time: even offsets that an administrator committed after the group became empty expire
            // together with the group's other offsets.
            RetentionBase::EmptySince(empty_since_ms) => *empty_since_ms,
            RetentionBase::CommitTime => value.commit_timestamp_ms,
        };
        now_ms.saturating_sub(since_ms) >= ctx.config.offsets_retention_ms
    }
}
