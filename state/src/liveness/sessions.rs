//! Brokers' sessions with the active controller.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use super::LivenessConfig;
use crate::cluster::{BrokerRegistration, BrokerRun, Change, Command, Image, changes};

/// What a broker says of itself, every `broker.heartbeat.interval.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Who.
    pub run: BrokerRun,
    /// The last entry of the metadata log that it has applied.
    pub applied_index: u64,
    /// What it wants.
    pub wish: Wish,
}

/// What a broker wants to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wish {
    /// Fenced: its logs are not open yet, or its disk is stalled.
    Wait,
    /// In service.
    Serve,
    /// Stopped, once others lead what it led.
    Stop,
}

/// What a broker hears.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Whether it has applied its own registration and every change that took a leadership from it.
    pub is_caught_up: bool,
    /// Whether it leads nothing and is in no ISR.
    pub is_fenced: bool,
    /// Whether nobody needs it any more.
    pub may_stop: bool,
}

impl Standing {
    /// Whether the broker's lease is extended. A broker with a stale image would use it for partitions that it has lost.
    pub fn renews_lease(&self) -> bool {
        self.is_caught_up && !self.is_fenced
    }
}

#[derive(Clone, Copy, Debug)]
struct Session {
    broker_epoch: i64,
    /// Where the metadata log was when its registration, or its latest loss of a leadership, was seen.
    required_index: u64,
    applied_index: u64,
    wish: Wish,
    heard_ms: u64,
    /// When a connection with it broke, if nothing was heard since.
    disconnected_ms: Option<u64>,
    /// Whether nobody listens where it did.
    is_gone: bool,
    /// Where the metadata log was when others had taken over what it led.
    stopped_index: Option<u64>,
    /// When a command about it was last proposed, if none came into force since.
    proposed_ms: Option<u64>,
}

/// The sessions of all brokers, in the memory of the active controller.
///
/// Tell it of heartbeats when they arrive, not when the controller gets round to them, and of each new image before
/// anything else. A controller that did not run itself for a while, or whose machine did not, has not heard anybody,
/// and must not hold that against them: of the time between two calls at most one heartbeat interval counts.
#[derive(Clone, Debug)]
pub struct Sessions {
    config: LivenessConfig,
    /// The caller's clock at the last call.
    called_ms: u64,
    /// The time that this controller was awake; all else is measured by it.
    awake_ms: u64,
    image: Image,
    sessions: BTreeMap<i32, Session>,
}

impl Sessions {
    /// A new controller: every broker gets a full session, for it was another that they told they live. The controller
    /// before it, if that is known, is the one that most likely does not.
    pub fn new(now_ms: u64, config: LivenessConfig, index: u64, image: &Image, replaced: Option<i32>) -> Sessions {
        let image = image.clone();
        let sessions = BTreeMap::new();
        let mut all = Sessions { config, called_ms: now_ms, awake_ms: 0, image, sessions };
        all.follow(now_ms, index, &all.image.clone());
        if let Some(session) = replaced.and_then(|id| all.sessions.get_mut(&id)) {
            session.disconnected_ms = Some(0);
        }
        all
    }

    /// Takes the image as it is after entry `index` of the metadata log.
    pub fn follow(&mut self, now_ms: u64, index: u64, image: &Image) {
        let awake_ms = self.pass(now_ms);
        // Who was unregistered hears so when it comes back.
        self.sessions.retain(|id, _| image.broker(*id).is_some());
        for broker in image.brokers() {
            let is_known = self.sessions.get(&broker.broker_id).is_some_and(|old| old.broker_epoch == broker.epoch);
            if !is_known {
                self.sessions.insert(broker.broker_id, Session::new(awake_ms, index, broker));
            }
            let Some(session) = self.sessions.get_mut(&broker.broker_id) else { continue };
            if broker.in_controlled_shutdown {
                // The first time: later entries are not about it, and it would never stop.
                session.stopped_index.get_or_insert(index);
            }
            if self.image.broker(broker.broker_id) != Some(broker) {
                session.proposed_ms = None;
            }
        }
        self.note_lost_leaderships(index, image);
        self.image = image.clone();
    }

    /// A broker whose leader epoch has ended in `image` must apply entry `index` before it gets another lease.
    fn note_lost_leaderships(&mut self, index: u64, image: &Image) {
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

    /// A broker lives.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH or BROKER_ID_NOT_REGISTERED: it has to register.
    pub fn heard(&mut self, now_ms: u64, heartbeat: &Heartbeat) -> Result<Standing, ErrorCode> {
        let awake_ms = self.pass(now_ms);
        let BrokerRun { broker_id, broker_epoch } = heartbeat.run;
        let session = self.sessions.get_mut(&broker_id).ok_or(ErrorCode::BROKER_ID_NOT_REGISTERED)?;
        if session.broker_epoch != broker_epoch {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        session.heard_ms = awake_ms;
        session.disconnected_ms = None;
        session.is_gone = false;
        session.applied_index = session.applied_index.max(heartbeat.applied_index);
        session.wish = heartbeat.wish;
        let session = *session;
        let is_fenced = self.image.broker(broker_id).is_none_or(|broker| broker.fenced);
        Ok(Standing {
            is_caught_up: session.is_caught_up(),
            is_fenced,
            may_stop: session.wish == Wish::Stop && (is_fenced || self.is_dispensable(broker_id, &session)),
        })
    }

    /// A connection with a broker broke. Perhaps the network did, or the broker closed it; perhaps the broker is dead.
    /// Connect again: if it lives, it will be heard.
    pub fn disconnected(&mut self, now_ms: u64, run: BrokerRun) {
        let awake_ms = self.pass(now_ms);
        if let Some(session) = self.session_of(run) {
            session.disconnected_ms.get_or_insert(awake_ms);
        }
    }

    /// The machine of a broker says that nobody listens where it did: its process is gone.
    pub fn refused(&mut self, now_ms: u64, run: BrokerRun) {
        self.pass(now_ms);
        if let Some(session) = self.session_of(run) {
            session.is_gone = true;
        }
    }

    /// What to propose now: ask at every hint, and otherwise at each heartbeat interval. Brokers that died together are
    /// fenced one after the other, each from the state that the one before it left.
    pub fn decide(&mut self, now_ms: u64) -> Vec<Command> {
        let awake_ms = self.pass(now_ms);
        let (config, image) = (self.config, &self.image);
        let mut commands = Vec::new();
        for (broker_id, session) in &mut self.sessions {
            let Some(broker) = image.broker(*broker_id) else { continue };
            if session.proposed_ms.is_some_and(|at_ms| awake_ms - at_ms < config.session_timeout_ms) {
                continue;
            }
            if let Some(command) = session.next_command(awake_ms, config, broker) {
                session.proposed_ms = Some(awake_ms);
                commands.push(command);
            }
        }
        commands
    }

    /// For how long each broker has not been heard, milliseconds. Nothing is said of those that were gone before this
    /// controller came.
    pub fn silences(&self) -> BTreeMap<i32, u64> {
        let is_known = |session: &Session| session.applied_index > 0 || session.wish != Wish::Wait;
        let known = self.sessions.iter().filter(|(_, session)| is_known(session));
        known.map(|(id, session)| (*id, self.awake_ms.saturating_sub(session.heard_ms))).collect()
    }

    /// Up to which entry of the metadata log all brokers serve by it. One that has not been heard for longer than it may
    /// take does not count: it would hold up everybody until it is fenced.
    pub fn served_index(&self) -> u64 {
        let counts = |(id, session): &(&i32, &Session)| {
            let silence_ms = self.awake_ms.saturating_sub(session.heard_ms);
            let answers = !session.is_gone && session.disconnected_ms.is_none();
            answers && silence_ms < self.config.suspicion_timeout_ms && self.image.is_active(**id)
        };
        self.sessions.iter().filter(counts).map(|(_, session)| session.applied_index).min().unwrap_or(u64::MAX)
    }

    fn session_of(&mut self, run: BrokerRun) -> Option<&mut Session> {
        self.sessions.get_mut(&run.broker_id).filter(|session| session.broker_epoch == run.broker_epoch)
    }

    /// Whether others lead what it led, and all of them know.
    fn is_dispensable(&self, broker_id: i32, session: &Session) -> bool {
        let Some(stopped_index) = session.stopped_index else { return false };
        let knows = |(id, other): (&i32, &Session)| {
            *id == broker_id || !self.image.is_active(*id) || other.applied_index >= stopped_index
        };
        self.sessions.iter().all(knows)
    }

    fn pass(&mut self, now_ms: u64) -> u64 {
        self.awake_ms += now_ms.saturating_sub(self.called_ms).min(self.config.heartbeat_interval_ms);
        self.called_ms = self.called_ms.max(now_ms);
        self.awake_ms
    }
}

impl Session {
    fn new(awake_ms: u64, index: u64, broker: &BrokerRegistration) -> Session {
        Session {
            broker_epoch: broker.epoch,
            required_index: index,
            applied_index: 0,
            wish: if broker.fenced { Wish::Wait } else { Wish::Serve },
            heard_ms: awake_ms,
            disconnected_ms: None,
            is_gone: false,
            stopped_index: None,
            proposed_ms: None,
        }
    }

    /// By the entries that concern it, not by the end of the log: that moves on.
    fn is_caught_up(&self) -> bool {
        self.applied_index >= self.required_index
    }

    fn is_silent(&self, awake_ms: u64, config: LivenessConfig) -> bool {
        let is_dead = |since_ms: u64| awake_ms - since_ms >= config.suspicion_timeout_ms;
        self.is_gone
            || awake_ms - self.heard_ms >= config.session_timeout_ms
            || self.disconnected_ms.is_some_and(is_dead)
    }

    fn next_command(&self, awake_ms: u64, config: LivenessConfig, broker: &BrokerRegistration) -> Option<Command> {
        let run = BrokerRun { broker_id: broker.broker_id, broker_epoch: broker.epoch };
        let is_silent = self.is_silent(awake_ms, config);
        match (broker.fenced, self.wish) {
            (true, Wish::Serve) if !is_silent && self.is_caught_up() => Some(Command::UnfenceBroker(run)),
            (true, _) => None,
            (false, Wish::Wait) => Some(Command::FenceBroker(run)),
            (false, _) if is_silent => Some(Command::FenceBroker(run)),
            (false, Wish::Stop) if !broker.in_controlled_shutdown => Some(Command::StopBroker(run)),
            (false, _) => None,
        }
    }
}
