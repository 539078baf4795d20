//! The broker sessions that the active controller tracks, shared by the tasks that receive heartbeats, detect failures
//! and propose fencing.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::{BrokerIncarnation, Command, Image};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat, LivenessConfig, Sessions};
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::mutex::lock;

/// The maximum time that a client's request waits for the slowest broker to apply a change.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The broker sessions, present while this node is the active controller.
pub(crate) struct BrokerSessions {
    liveness: LivenessConfig,
    started: Instant,
    sessions: Mutex<Option<Sessions>>,
    activated_at: Mutex<Option<Instant>>,
    /// The log index that all brokers have applied; `u64::MAX` while this node is not the active controller.
    propagated: watch::Sender<u64>,
    /// Notified after a broker's heartbeat or disconnect that may require the controller to act, such as by fencing.
    wakeup: Notify,
}

impl BrokerSessions {
    pub(super) fn new(liveness: LivenessConfig) -> BrokerSessions {
        let propagated = watch::Sender::new(u64::MAX);
        BrokerSessions {
            liveness,
            started: Instant::now(),
            sessions: Mutex::default(),
            activated_at: Mutex::default(),
            propagated,
            wakeup: Notify::new(),
        }
    }

    pub(crate) fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.liveness.heartbeat_interval_ms)
    }

    /// Records a broker's heartbeat. It does not wait behind the controller's other queued work.
    pub(crate) fn record_heartbeat(
        &self,
        image: &Image,
        heartbeat: &Heartbeat,
    ) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let response = self.with_sessions(|sessions, now_ms| {
            sessions.on_image(now_ms, image.applied_index(), image);
            sessions.on_heartbeat(now_ms, heartbeat)
        });
        self.wakeup.notify_one();
        response.unwrap_or(Err(ErrorCode::NOT_CONTROLLER))
    }

    /// Records that a broker's connection closed and the broker did not respond to a probe.
    pub(crate) fn record_disconnect(&self, incarnation: BrokerIncarnation, is_connection_refused: bool) {
        self.with_sessions(|sessions, now_ms| match is_connection_refused {
            true => sessions.on_connection_refused(now_ms, incarnation),
            false => sessions.on_disconnected(now_ms, incarnation),
        });
        self.wakeup.notify_one();
    }

    /// Waits until all responsive brokers have applied the entry at `index`, for at most `PROPAGATION_TIMEOUT`.
    pub(crate) async fn wait_for_propagation(&self, index: u64) {
        let mut propagated = self.propagated.subscribe();
        let _ = tokio::time::timeout(PROPAGATION_TIMEOUT, propagated.wait_for(|propagated| *propagated >= index)).await;
    }

    /// The time since each broker's last heartbeat; empty unless this node is the active controller.
    pub(crate) fn idle_times(&self) -> BTreeMap<i32, Duration> {
        let idle_times = self.with_sessions(|sessions, _| sessions.heartbeat_ages_ms()).unwrap_or_default();
        idle_times.into_iter().map(|(id, ms)| (id, Duration::from_millis(ms))).collect_map()
    }

    /// Waits for a broker's heartbeat or disconnect that may require the controller to act, such as by fencing.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.wakeup.notified()
    }

    /// Returns the commands that the controller must now propose because of the broker sessions, such as fencing a
    /// broker.
    pub(crate) fn poll_commands(&self, image: &Image) -> Vec<Command> {
        let commands = self.with_sessions(|sessions, now_ms| {
            sessions.on_image(now_ms, image.applied_index(), image);
            sessions.poll_commands(now_ms)
        });
        commands.unwrap_or_default()
    }

    pub(crate) fn activate(&self, image: &Image, previous_controller_id: Option<i32>) {
        let sessions =
            Sessions::new(self.now_ms(), self.liveness, image.applied_index(), image, previous_controller_id);
        let mut current = lock(&self.sessions);
        self.propagated.send_replace(sessions.min_applied_index());
        *current = Some(sessions);
        *lock(&self.activated_at) = Some(Instant::now());
    }

    /// The time since this node, as the leader, had applied all entries of earlier terms. `None` until then.
    pub(crate) fn active_for(&self) -> Option<Duration> {
        lock(&self.activated_at).map(|activated_at| activated_at.elapsed())
    }

    pub(crate) fn deactivate(&self) {
        let mut current = lock(&self.sessions);
        *current = None;
        *lock(&self.activated_at) = None;
        self.propagated.send_replace(u64::MAX);
    }

    fn with_sessions<T>(&self, work: impl FnOnce(&mut Sessions, u64) -> T) -> Option<T> {
        let mut sessions = lock(&self.sessions);
        // Read the clock under the lock, so that it is monotonic across calls.
        let now_ms = self.now_ms();
        let sessions = sessions.as_mut()?;
        let result = work(sessions, now_ms);
        let propagated = sessions.min_applied_index();
        self.propagated.send_if_modified(|before| std::mem::replace(before, propagated) != propagated);
        Some(result)
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }
}
