//! The active controller's heartbeat sessions with the brokers.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use super::LivenessConfig;
use crate::cluster::{BrokerIncarnation, BrokerRegistration, Change, Command, Image, changes};

/// The heartbeat that a broker sends every `broker.heartbeat.interval.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The sending broker's incarnation.
    #[serde(rename = "run")]
    pub incarnation: BrokerIncarnation,
    /// The last metadata log entry that the broker has applied.
    pub applied_index: u64,
    /// The state that the broker asks the controller for.
    #[serde(rename = "wish")]
    pub target_state: TargetState,
}

/// The state that a broker requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetState {
    /// The broker asks to be fenced, because its logs are not open yet or its disk is stalled.
    #[serde(rename = "Wait")]
    Fenced,
    /// Unfenced and serving.
    #[serde(rename = "Serve")]
    Active,
    /// The broker asks for a controlled shutdown: it stops once its leaderships have moved to other brokers.
    #[serde(rename = "Stop")]
    Shutdown,
}

/// The controller's response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerHeartbeatResponse {
    /// Whether the broker has applied the metadata log up to its own registration and every change that revoked one of
    /// its leaderships.
    pub is_caught_up: bool,
    /// Whether the broker is fenced.
    pub is_fenced: bool,
    /// Whether the controlled shutdown is complete, so that the broker may stop.
    #[serde(rename = "may_stop")]
    pub should_shut_down: bool,
}

impl BrokerHeartbeatResponse {
    /// Whether this response extends the broker's lease. A broker with stale metadata gets no lease, because it would
    /// keep acting as the leader of partitions that it has lost.
    pub fn renews_lease(&self) -> bool {
        self.is_caught_up && !self.is_fenced
    }
}

#[derive(Clone, Copy, Debug)]
struct Session {
    broker_epoch: i64,
    /// The metadata log index that the broker must apply to count as caught up: the index of its registration, or of
    /// the latest entry that revoked one of its leaderships.
    required_index: u64,
    applied_index: u64,
    target_state: TargetState,
    last_heartbeat_ms: u64,
    /// When a connection to the broker broke. `None` if a heartbeat has arrived since.
    disconnected_ms: Option<u64>,
    /// Whether a connection to the broker was refused.
    is_connection_refused: bool,
    /// The log index at which the broker's controlled shutdown took effect.
    shutdown_index: Option<u64>,
    /// When a metadata command for this broker was last proposed; no other is proposed for one session timeout. Reset
    /// to `None` when the broker's registration changes.
    proposed_ms: Option<u64>,
}

/// The sessions of all brokers, held in memory by the active controller.
///
/// The caller must report heartbeats as they arrive, not when the controller later processes them, and must report each
/// new metadata image before any other event. The session clock advances by at most one heartbeat interval between two
/// calls, so that a paused controller does not fence brokers for heartbeats that it could not receive.
#[derive(Clone, Debug)]
pub struct Sessions {
    config: LivenessConfig,
    /// The `now_ms` argument of the previous method call. The difference to the next one advances `running_ms`.
    last_call_ms: u64,
    /// The time for which this controller has been running, excluding pauses. All session times use this clock.
    running_ms: u64,
    image: Image,
    sessions: BTreeMap<i32, Session>,
}

impl Sessions {
    /// Starts tracking sessions on a new controller. Every broker gets a full session timeout, because its heartbeats
    /// went to the previous controller. The previous controller (`replaced`) has probably failed, so its own session
    /// starts as disconnected.
    pub fn new(now_ms: u64, config: LivenessConfig, index: u64, image: &Image, replaced: Option<i32>) -> Sessions {
        let image = image.clone();
        let sessions = BTreeMap::new();
        let mut tracker = Sessions { config, last_call_ms: now_ms, running_ms: 0, image, sessions };
        tracker.on_image(now_ms, index, &tracker.image.clone());
        if let Some(session) = replaced.and_then(|id| tracker.sessions.get_mut(&id)) {
            session.disconnected_ms = Some(0);
        }
        tracker
    }

    /// Updates the sessions from the image as of log entry `index`.
    pub fn on_image(&mut self, now_ms: u64, index: u64, image: &Image) {
        let running_ms = self.advance_clock(now_ms);
        // Drop the sessions of unregistered brokers; their next heartbeat fails.
        self.sessions.retain(|id, _| image.broker(*id).is_some());
        for broker in image.brokers() {
            let is_known = self.sessions.get(&broker.broker_id).is_some_and(|old| old.broker_epoch == broker.epoch);
            if !is_known {
                self.sessions.insert(broker.broker_id, Session::new(running_ms, index, broker));
            }
            let Some(session) = self.sessions.get_mut(&broker.broker_id) else { continue };
            if broker.in_controlled_shutdown {
                // Keep the metadata log index at which the shutdown was first seen. The broker may stop once the other
                // brokers have applied this index, so advancing it with every new entry could delay the shutdown
                // forever.
                session.shutdown_index.get_or_insert(index);
            }
            if self.image.broker(broker.broker_id) != Some(broker) {
                session.proposed_ms = None;
            }
        }
        self.record_lost_leaderships(index, image);
        self.image = image.clone();
    }

    /// Finds the brokers that led a partition whose leader epoch changes in `image`. Such a broker must apply metadata
    /// log entry `index`, and so learn of the change, before its lease is renewed.
    fn record_lost_leaderships(&mut self, index: u64, image: &Image) {
        for change in changes(&self.image, image) {
            let Change::TopicChanged { old, new } = change else { continue };
            for (before, after) in old.partitions.iter().zip(&new.partitions) {
                if before.leader_epoch != after.leader_epoch
                    && let Some(session) = self.sessions.get_mut(&before.leader)
                {
                    session.required_index = index;
                }
            }
        }
    }

    /// Records a heartbeat and returns the response.
    ///
    /// # Errors
    /// `STALE_BROKER_EPOCH` or `BROKER_ID_NOT_REGISTERED` if the broker has to register.
    pub fn on_heartbeat(&mut self, now_ms: u64, heartbeat: &Heartbeat) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        let running_ms = self.advance_clock(now_ms);
        let BrokerIncarnation { broker_id, broker_epoch } = heartbeat.incarnation;
        let session = self.sessions.get_mut(&broker_id).ok_or(ErrorCode::BROKER_ID_NOT_REGISTERED)?;
        if session.broker_epoch != broker_epoch {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        session.last_heartbeat_ms = running_ms;
        session.disconnected_ms = None;
        session.is_connection_refused = false;
        session.applied_index = session.applied_index.max(heartbeat.applied_index);
        session.target_state = heartbeat.target_state;
        let session = *session;
        let is_fenced = self.image.broker(broker_id).is_none_or(|broker| broker.fenced);
        Ok(BrokerHeartbeatResponse {
            is_caught_up: session.is_caught_up(),
            is_fenced,
            should_shut_down: session.target_state == TargetState::Shutdown
                && (is_fenced || self.is_shutdown_complete(broker_id, &session)),
        })
    }

    /// Records that a connection to a broker broke. The cause may be the network, a deliberate close or a crash. The
    /// caller should reconnect; a live broker will then send a heartbeat.
    pub fn on_disconnected(&mut self, now_ms: u64, incarnation: BrokerIncarnation) {
        let running_ms = self.advance_clock(now_ms);
        if let Some(session) = self.session_mut(incarnation) {
            session.disconnected_ms.get_or_insert(running_ms);
        }
    }

    /// Records that the broker's host refused a connection, which means that its process is gone.
    pub fn on_connection_refused(&mut self, now_ms: u64, incarnation: BrokerIncarnation) {
        self.advance_clock(now_ms);
        if let Some(session) = self.session_mut(incarnation) {
            session.is_connection_refused = true;
        }
    }

    /// Returns the metadata commands to propose. Call it after every heartbeat or connection event, and otherwise once
    /// per heartbeat interval. Brokers that failed together are fenced by separate commands, each applied to the result
    /// of the previous command.
    pub fn poll_commands(&mut self, now_ms: u64) -> Vec<Command> {
        let running_ms = self.advance_clock(now_ms);
        let (config, image) = (self.config, &self.image);
        let mut commands = Vec::new();
        for (broker_id, session) in &mut self.sessions {
            let Some(broker) = image.broker(*broker_id) else { continue };
            if session.proposed_ms.is_some_and(|at_ms| running_ms - at_ms < config.session_timeout_ms) {
                continue;
            }
            if let Some(command) = session.next_command(running_ms, config, broker) {
                session.proposed_ms = Some(running_ms);
                commands.push(command);
            }
        }
        commands
    }

    /// Returns the milliseconds since each broker's last heartbeat. Brokers that were already down when this
    /// controller took over are omitted.
    pub fn heartbeat_ages_ms(&self) -> BTreeMap<i32, u64> {
        let has_been_seen =
            |session: &Session| session.applied_index > 0 || session.target_state != TargetState::Fenced;
        let known = self.sessions.iter().filter(|(_, session)| has_been_seen(session));
        known.map(|(id, session)| (*id, self.running_ms.saturating_sub(session.last_heartbeat_ms))).collect_map()
    }

    /// Returns the highest metadata log index that all active brokers have applied. Unresponsive brokers are ignored,
    /// because they would hold this index back until they are fenced.
    pub fn min_applied_index(&self) -> u64 {
        let is_responsive = |(id, session): &(&i32, &Session)| {
            let age_ms = self.running_ms.saturating_sub(session.last_heartbeat_ms);
            let is_connected = !session.is_connection_refused && session.disconnected_ms.is_none();
            is_connected && age_ms < self.config.suspicion_timeout_ms && self.image.is_active(**id)
        };
        self.sessions.iter().filter(is_responsive).map(|(_, session)| session.applied_index).min().unwrap_or(u64::MAX)
    }

    fn session_mut(&mut self, incarnation: BrokerIncarnation) -> Option<&mut Session> {
        self.sessions.get_mut(&incarnation.broker_id).filter(|session| session.broker_epoch == incarnation.broker_epoch)
    }

    /// Whether the broker's leaderships have moved and every other active broker has applied that change.
    fn is_shutdown_complete(&self, broker_id: i32, session: &Session) -> bool {
        let Some(shutdown_index) = session.shutdown_index else { return false };
        let has_applied = |(id, other): (&i32, &Session)| {
            *id == broker_id || !self.image.is_active(*id) || other.applied_index >= shutdown_index
        };
        self.sessions.iter().all(has_applied)
    }

    fn advance_clock(&mut self, now_ms: u64) -> u64 {
        self.running_ms += now_ms.saturating_sub(self.last_call_ms).min(self.config.heartbeat_interval_ms);
        self.last_call_ms = self.last_call_ms.max(now_ms);
        self.running_ms
    }
}

impl Session {
    fn new(running_ms: u64, index: u64, broker: &BrokerRegistration) -> Session {
        Session {
            broker_epoch: broker.epoch,
            required_index: index,
            applied_index: 0,
            target_state: if broker.fenced { TargetState::Fenced } else { TargetState::Active },
            last_heartbeat_ms: running_ms,
            disconnected_ms: None,
            is_connection_refused: false,
            shutdown_index: None,
            proposed_ms: None,
        }
    }

    /// Whether the broker has applied the metadata entries that concern it. Waiting for the end of the metadata log
    /// would not work, because the end keeps advancing.
    fn is_caught_up(&self) -> bool {
        self.applied_index >= self.required_index
    }

    fn is_unresponsive(&self, running_ms: u64, config: LivenessConfig) -> bool {
        let has_timed_out = |since_ms: u64| running_ms - since_ms >= config.suspicion_timeout_ms;
        self.is_connection_refused
            || running_ms - self.last_heartbeat_ms >= config.session_timeout_ms
            || self.disconnected_ms.is_some_and(has_timed_out)
    }

    fn next_command(&self, running_ms: u64, config: LivenessConfig, broker: &BrokerRegistration) -> Option<Command> {
        let incarnation = BrokerIncarnation { broker_id: broker.broker_id, broker_epoch: broker.epoch };
        let is_unresponsive = self.is_unresponsive(running_ms, config);
        match (broker.fenced, self.target_state) {
            (true, TargetState::Active) if !is_unresponsive && self.is_caught_up() => {
                Some(Command::UnfenceBroker(incarnation))
            }
            (true, _) => None,
            (false, TargetState::Fenced) => Some(Command::FenceBroker(incarnation)),
            (false, _) if is_unresponsive => Some(Command::FenceBroker(incarnation)),
            (false, TargetState::Shutdown) if !broker.in_controlled_shutdown => Some(Command::StopBroker(incarnation)),
            (false, _) => None,
        }
    }
}
