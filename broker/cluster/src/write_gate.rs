//! Holds back writes while a standalone node may be running in place of a cluster's broker.
//!
//! An empty directory does not prove that a node is new. The node therefore gives a cluster that misses a broker at its
//! address a moment to say so, before it acknowledges anything.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use foundation::mutex::lock;
use tokio::time::{Instant, sleep};

/// How long writes wait after the node starts to serve. It covers ten of the cluster's checks.
const STARTUP_HOLD: Duration = Duration::from_millis(250);
/// Replaces `STARTUP_HOLD` if a claim arrives meanwhile, to leave time for checking it.
const CHECKED_STARTUP_HOLD: Duration = Duration::from_secs(3);
/// How long a node counts as starting, unless it accepts a write.
const STARTING_MAX: Duration = Duration::from_secs(10);
/// How long writes stay suspended after the last claim. It outlasts a restart of the claimant.
const SUSPENSION: Duration = Duration::from_secs(30);
/// A write fails after waiting for this long, so that the connections of clients that have given up do not pile up.
const WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub struct WriteGate {
    /// Spares requests the lock. It changes only under the lock.
    is_open: AtomicBool,
    state: Mutex<GateState>,
}

#[derive(Clone, Copy)]
enum GateState {
    /// No write has passed yet.
    Starting {
        since: Instant,
        hold: Duration,
    },
    Open,
    Suspended {
        since: Instant,
    },
    /// The node is stopping.
    Closed,
}

impl WriteGate {
    pub(super) fn new() -> WriteGate {
        WriteGate { is_open: AtomicBool::new(true), state: Mutex::new(GateState::Open) }
    }

    fn update<T>(&self, change: impl FnOnce(&mut GateState) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        self.is_open.store(matches!(*state, GateState::Open), Ordering::Relaxed);
        result
    }

    /// Whether writes need not call [`WriteGate::pass`].
    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Waits until a write may start. Returns false if it has to fail.
    pub async fn pass(&self) -> bool {
        let open_if_due = |state: &mut GateState| {
            let is_due = match *state {
                GateState::Starting { since, hold } => since.elapsed() >= hold,
                GateState::Suspended { since } => since.elapsed() >= SUSPENSION,
                GateState::Open => true,
                GateState::Closed => false,
            };
            if is_due {
                *state = GateState::Open;
            }
            is_due
        };
        let started = Instant::now();
        while !self.update(open_if_due) {
            if started.elapsed() >= WAIT_MAX {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Starts the wait for claims.
    pub fn hold_at_startup(&self) {
        self.update(|state| *state = GateState::Starting { since: Instant::now(), hold: STARTUP_HOLD });
    }

    pub(super) fn on_unchecked_claim(&self) {
        self.update(|state| {
            if let GateState::Starting { hold, .. } = state {
                *hold = CHECKED_STARTUP_HOLD;
            }
        });
    }

    /// Closes the gate for good if the claim `is_authenticated` or the node is still starting, and returns whether it did.
    /// Otherwise suspends writes.
    pub(super) fn on_valid_claim(&self, is_authenticated: bool) -> bool {
        self.update(|state| {
            let closes = match *state {
                GateState::Starting { since, .. } => is_authenticated || since.elapsed() < STARTING_MAX,
                GateState::Open | GateState::Suspended { .. } => is_authenticated,
                GateState::Closed => true,
            };
            *state = if closes { GateState::Closed } else { GateState::Suspended { since: Instant::now() } };
            closes
        })
    }

    pub(super) fn is_suspended(&self) -> bool {
        matches!(*lock(&self.state), GateState::Suspended { since } if since.elapsed() < SUSPENSION)
    }

    /// Ends a suspension.
    pub(super) fn resume(&self) {
        self.update(|state| {
            if let GateState::Suspended { .. } = state {
                *state = GateState::Open;
            }
        });
    }
}
