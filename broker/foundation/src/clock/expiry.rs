//! The time by which data expires. Everything that deletes by time asks [`ExpiryClock::now_ms`], and deletes nothing
//! while the clock may be wrong: records, tombstones, offsets, producers, transactional IDs, tokens and backups.

use std::sync::{Mutex, MutexGuard, PoisonError};

use coordinators::coordinator_trait::Now;
use tracing::warn;

use super::majority::{Comparison, Offsets};
use super::{Clock, set_cluster_time, set_stamp_floor, system_ms};

/// The largest jump of the wall clock between two readings that is trusted immediately.
pub(super) const TRUSTED_JUMP_MAX_MS: i64 = 10 * 60 * 1000;
/// How long a jump above `TRUSTED_JUMP_MAX_MS` must persist before data expires by the new time. The delay lets an
/// operator correct the clock, also when all nodes share it.
const JUMP_CONFIRMATION_MS: u64 = 60 * 60 * 1000;
/// A longer gap since the previous run may be a jump, too.
const TRUSTED_DOWNTIME_MAX_MS: i64 = 60 * 60 * 1000;

/// A node's only source of the time by which data expires.
#[derive(Debug)]
pub struct ExpiryClock {
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    jumps: JumpGuard,
    /// The other nodes' wall-clock times at monotonic time 0. `None` until a cluster member has first learned them.
    peer_origins_ms: Option<Vec<Option<i64>>>,
    /// Whether the last comparison found that the system clock needs a correction.
    was_wrong: bool,
    /// When this node last wrote to its disk before it started. The time cannot be earlier than that.
    last_write_ms: i64,
    /// The latest time that the previous run trusted, and the monotonic time at which this one resumed from it.
    last_run: Option<Now>,
}

impl ExpiryClock {
    /// The clock of a node without peers or an earlier run, which has to assume that its system clock is correct.
    pub fn new(clock: Clock) -> ExpiryClock {
        let mut state = State {
            jumps: JumpGuard::new(clock.now()),
            peer_origins_ms: Some(Vec::new()),
            was_wrong: false,
            last_write_ms: i64::MIN,
            last_run: None,
        };
        state.observe(clock.now(), Some(Comparison::Agrees { behind_ms: 0 }));
        ExpiryClock { clock, state: Mutex::new(state) }
    }

    /// The time by which data expires now, or `None` if nothing may expire.
    pub fn now_ms(&self) -> Option<i64> {
        let mut state = self.state();
        let (now, system_ms) = (self.clock.now(), system_ms());
        let comparison = state.offsets(system_ms, now.monotonic_ms).map(|offsets| offsets.compare());
        let is_steady = state.observe(now, comparison) && state.suspect_gap(now).is_none();
        match comparison? {
            Comparison::Agrees { behind_ms } if is_steady => Some(now.wall_ms.min(system_ms - behind_ms)),
            _ => None,
        }
    }

    /// Treats a long gap since `last_run_ms` as a jump. Other nodes cannot rule that out, because they may share this clock.
    pub fn resume(&self, last_run_ms: Option<i64>) {
        let monotonic_ms = self.clock.monotonic_ms();
        self.state().last_run = last_run_ms.map(|wall_ms| Now { monotonic_ms, wall_ms });
    }

    /// While a gap since the previous run keeps data from expiring, returns its length and the remaining wait.
    pub fn suspect_gap_ms(&self) -> Option<(i64, u64)> {
        self.state().suspect_gap(self.clock.now())
    }

    /// Lets nothing expire until [`ExpiryClock::compare`] is called.
    pub fn await_peers(&self, last_write_ms: Option<i64>) {
        let mut state = self.state();
        (state.peer_origins_ms, state.last_write_ms) = (None, last_write_ms.unwrap_or(i64::MIN));
        state.jumps.is_confirmed = false;
    }

    /// Records the current time of each other node, and corrects [`super::wall_ms`] if the majority contradicts it.
    pub fn compare(&self, peers_ms: &[Option<i64>]) -> Comparison {
        let mut state = self.state();
        let (monotonic_ms, system_ms) = (self.clock.monotonic_ms(), system_ms());
        let origins_ms = peers_ms.iter().map(|peer_ms| Some((*peer_ms)?.saturating_sub_unsigned(monotonic_ms)));
        let is_first = state.peer_origins_ms.replace(origins_ms.collect()).is_none();
        let offsets = Offsets::new(system_ms, peers_ms.iter().copied());
        let correction_ms = offsets.correction_ms();
        // When a machine resumes, all its clocks jump at once, and one comparison may still see the old times.
        let is_confirmed = std::mem::replace(&mut state.was_wrong, correction_ms.is_some()) || is_first;
        let comparison = offsets.compare();
        match (correction_ms, comparison) {
            (Some(ms), _) if is_confirmed => set_cluster_time(system_ms.saturating_add(ms), true),
            (None, Comparison::Agrees { .. }) => set_cluster_time(system_ms, false),
            // Without a majority, the disk shows which of two nodes is wrong.
            (None, Comparison::Disagrees { ahead_ms }) if ahead_ms < 0 && system_ms < state.last_write_ms => {
                set_cluster_time(system_ms.saturating_sub(ahead_ms), false);
            }
            _ => {}
        }
        if is_first && (correction_ms.is_some() || system_ms < state.last_write_ms) {
            state.jumps = JumpGuard::new(self.clock.now());
        }
        state.observe(self.clock.now(), Some(comparison));
        comparison
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the wall clock has jumped, and the jump is not trusted yet.
    pub fn has_jumped(&self) -> bool {
        !self.state().jumps.is_trusted(self.clock.now())
    }
}

impl State {
    /// Returns whether the clock is steady. Timestamps stay at the last time that a majority has confirmed, or before any
    /// has, at the latest time of any node.
    fn observe(&mut self, now: Now, comparison: Option<Comparison>) -> bool {
        let is_steady = self.jumps.is_trusted(now);
        self.jumps.is_confirmed |= matches!(comparison, Some(Comparison::Agrees { .. }));
        let origin_ms = match self.jumps.is_confirmed {
            true => Some(self.jumps.wall_offset_ms),
            false => self.peer_origins_ms.iter().flatten().flatten().max().copied(),
        };
        let floor_ms = origin_ms.map(|origin_ms| origin_ms.saturating_add_unsigned(now.monotonic_ms));
        set_stamp_floor(floor_ms, !self.jumps.is_confirmed);
        is_steady
    }

    fn suspect_gap(&self, now: Now) -> Option<(i64, u64)> {
        let last_run = self.last_run?;
        let running_ms = now.monotonic_ms.saturating_sub(last_run.monotonic_ms);
        let gap_ms = now.wall_ms.saturating_sub_unsigned(running_ms).saturating_sub(last_run.wall_ms);
        (gap_ms > TRUSTED_DOWNTIME_MAX_MS && running_ms < JUMP_CONFIRMATION_MS)
            .then(|| (gap_ms, JUMP_CONFIRMATION_MS - running_ms))
    }

    fn offsets(&self, system_ms: i64, monotonic_ms: u64) -> Option<Offsets> {
        let origins_ms = self.peer_origins_ms.as_ref()?.iter();
        Some(Offsets::new(system_ms, origins_ms.map(|ms| Some((*ms)?.saturating_add_unsigned(monotonic_ms)))))
    }
}

/// Detects jumps of the wall clock. One forward could delete all data at once, and one back could date new data as expired.
#[derive(Debug)]
struct JumpGuard {
    /// Wall-clock time minus monotonic time, as of the last trusted reading. A change in this difference is a jump.
    wall_offset_ms: i64,
    /// The monotonic time at which a jump that is waiting to be trusted was first seen.
    untrusted_since_ms: Option<u64>,
    /// Whether a majority has agreed with the clock. Until then, a jump back counts as a correction.
    is_confirmed: bool,
}

impl JumpGuard {
    fn new(now: Now) -> JumpGuard {
        let wall_offset_ms = now.wall_ms.saturating_sub_unsigned(now.monotonic_ms);
        JumpGuard { wall_offset_ms, untrusted_since_ms: None, is_confirmed: false }
    }

    fn is_trusted(&mut self, now: Now) -> bool {
        let current = JumpGuard { is_confirmed: self.is_confirmed, ..JumpGuard::new(now) };
        let jump_ms = current.wall_offset_ms.saturating_sub(self.wall_offset_ms);
        if jump_ms > TRUSTED_JUMP_MAX_MS || self.is_confirmed && jump_ms < -TRUSTED_JUMP_MAX_MS {
            let since_ms = *self.untrusted_since_ms.get_or_insert_with(|| {
                warn!(
                    "the system clock jumped {}; time-based retention is paused for an hour; correct the clock if it \
                     is wrong",
                    if jump_ms > 0 { "forward" } else { "back" }
                );
                now.monotonic_ms
            });
            if now.monotonic_ms.saturating_sub(since_ms) < JUMP_CONFIRMATION_MS {
                return false;
            }
        }
        *self = current;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forward_clock_jump_is_trusted_after_an_hour() {
        const DAY_MS: i64 = 24 * 60 * 60 * 1000;
        let now = |monotonic_ms: u64, skew_ms: i64| Now {
            monotonic_ms,
            wall_ms: 1000 * DAY_MS + monotonic_ms as i64 + skew_ms,
        };
        let mut guard = JumpGuard::new(now(0, 0));
        let mut is_trusted = |monotonic_ms, skew_ms| guard.is_trusted(now(monotonic_ms, skew_ms));
        assert!(is_trusted(1000, 500), "a small clock adjustment is trusted");
        assert!(!is_trusted(2000, DAY_MS) && !is_trusted(3000, 2 * DAY_MS));
        assert!(is_trusted(4000, 700), "the clock was corrected");
        assert!(!is_trusted(5000, DAY_MS) && !is_trusted(4999 + JUMP_CONFIRMATION_MS, DAY_MS));
        assert!(is_trusted(5000 + JUMP_CONFIRMATION_MS, DAY_MS), "the jump is trusted after an hour");
        assert!(is_trusted(6000 + JUMP_CONFIRMATION_MS, 0), "a backward jump cannot expire data early");

        guard.is_confirmed = true;
        let start_ms = 2 * JUMP_CONFIRMATION_MS;
        assert!(!guard.is_trusted(now(start_ms, -DAY_MS)), "a confirmed clock may have been right");
        assert!(guard.is_trusted(now(start_ms + JUMP_CONFIRMATION_MS, -DAY_MS)));
    }

    #[test]
    fn long_gap_since_the_last_run_holds_expiry_for_an_hour_or_until_it_is_corrected() {
        let expiry = ExpiryClock::new(Clock::start());
        expiry.resume(Some(system_ms() - TRUSTED_DOWNTIME_MAX_MS / 2));
        assert!(expiry.now_ms().is_some(), "an ordinary restart");
        let last_run_ms = system_ms() - 2 * TRUSTED_DOWNTIME_MAX_MS;
        expiry.resume(Some(last_run_ms));
        assert_eq!(expiry.now_ms(), None);
        let now = expiry.clock.now();
        let is_held = |now| expiry.state().suspect_gap(now).is_some();
        assert!(!is_held(Now { wall_ms: last_run_ms, ..now }), "the clock was corrected");
        let later = |ms: u64| Now { monotonic_ms: now.monotonic_ms + ms, wall_ms: now.wall_ms + ms as i64 };
        assert!(is_held(later(JUMP_CONFIRMATION_MS / 2)) && !is_held(later(JUMP_CONFIRMATION_MS)));
    }

    #[test]
    fn cluster_member_expires_nothing_until_a_majority_confirms_its_clock() {
        let expiry = ExpiryClock::new(Clock::start());
        assert!(expiry.now_ms().is_some());
        expiry.await_peers(None);
        assert_eq!(expiry.now_ms(), None);
        expiry.compare(&[None, None]);
        assert_eq!(expiry.now_ms(), None);
        expiry.compare(&[Some(system_ms() - 60_000), None]);
        assert!(expiry.now_ms().is_some_and(|now_ms| now_ms < system_ms() - 59_000));
    }
}
