//! Simulates the metadata quorum and the active controller.

use protocol::{ErrorCode, Uuid};
use state::cluster::{BrokerIncarnation, Command, CommandResult, Image, MetadataVersion, RegisterBroker};
use state::liveness::{Heartbeat, Sessions};

use crate::broker_process::{ProcessId, Task};
use crate::world::{Event, LIVENESS, World};

const TICK_MS: u64 = 50;
const TIMEOUT_MS: u64 = 250;

pub(crate) struct Controller {
    pub(crate) broker: usize,
    sessions: Sessions,
    index: usize,
}

impl Controller {
    fn catch_up(&mut self, now_ms: u64, images: &[Image]) {
        let latest = images.len() - 1;
        if self.index < latest {
            self.index = latest;
            self.sessions.on_image(now_ms, latest as u64, &images[latest]);
        }
    }
}

/// The recipient of a command's result.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Proposer {
    None,
    Starting(ProcessId),
    Leader { id: ProcessId, attempt: u64, partition_epoch: i32 },
}

impl Proposer {
    fn result_event(self, outcome: Result<i64, ErrorCode>) -> Option<Event> {
        match self {
            Proposer::None => None,
            Proposer::Starting(id) => Some(Event::Process(id, Task::Registered(outcome))),
            Proposer::Leader { id, attempt, partition_epoch } => {
                let outcome = outcome.map(|_| ());
                Some(Event::Process(id, Task::IsrResponse { attempt, partition_epoch, outcome }))
            }
        }
    }
}

impl World {
    /// Proposes a command. It may be lost, or applied long after the proposer has timed out.
    pub(crate) fn propose(&mut self, from: Option<usize>, command: Command, proposer: Proposer) {
        if let Some(event) = proposer.result_event(Err(ErrorCode::REQUEST_TIMED_OUT)) {
            self.schedule(TIMEOUT_MS, event);
        }
        let is_lost =
            from.is_some_and(|from| !self.is_connected(from)) || (self.faults_enabled && self.rng.u8(0..16) == 0);
        if !is_lost {
            let is_late = self.faults_enabled && self.rng.u8(0..10) == 0;
            let delay_ms = if is_late { self.rng.u64(100..1_500) } else { self.rng.u64(1..6) };
            self.schedule(delay_ms, Event::Apply { command, proposer });
        }
    }

    pub(crate) fn apply(&mut self, command: &Command, proposer: Proposer) {
        if !self.has_quorum() {
            return;
        }
        let mut image = self.image().clone();
        let applied = image.apply(command);
        if let Command::RegisterBroker(new) = command {
            self.record_registration(&mut image, new);
        }
        self.outcome.record_transition(&self.image().clone(), &image);
        self.images.push(image);
        self.check_eligible_leaders(None);
        for broker in 0..self.brokers.len() {
            self.send_image(broker);
        }
        let outcome = match applied {
            CommandResult::BrokerEpoch(outcome) => outcome,
            other => other.into_items().into_iter().collect::<Result<Vec<()>, _>>().map(|_| 0),
        };
        if let Some(event) = proposer.result_event(outcome.map_err(|error| error.error))
            && !(self.faults_enabled && self.rng.u8(0..12) == 0)
        {
            let delay_ms = self.delay_ms();
            self.schedule(delay_ms, event);
        }
    }

    /// Updates the simulation after a broker has registered: from now on the controller knows about any data that the
    /// broker lost.
    fn record_registration(&mut self, image: &mut Image, new: &RegisterBroker) {
        let epoch = |image: &Image| image.broker(new.broker_id).map(|broker| broker.epoch);
        let process = self.brokers[new.broker_id as usize].process.as_ref();
        let is_running = process.is_some_and(|process| incarnation_id(process.number) == new.incarnation_id);
        if is_running && epoch(image) != epoch(self.image()) {
            self.damaged.retain(|id| *id != new.broker_id);
            self.report_power_loss(image, new.broker_id);
        }
    }

    pub(crate) fn send_image(&mut self, broker: usize) {
        let index = self.images.len() - 1;
        let Some(process) = &self.brokers[broker].process else { return };
        let id = ProcessId { broker, number: process.number };
        if self.brokers[broker].isolated_until_ms <= self.now_ms {
            let delay_ms = self.delay_ms();
            self.schedule(delay_ms, Event::Process(id, Task::Image { index }));
        }
    }

    pub(crate) fn registration(&self, index: usize, number: u64) -> RegisterBroker {
        let broker = &self.brokers[index];
        let mut directory = [1; 16];
        directory[..2].copy_from_slice(&[index as u8, broker.directory]);
        RegisterBroker {
            broker_id: broker.id,
            incarnation_id: incarnation_id(number),
            directory_id: Uuid(directory),
            listeners: Vec::new(),
            rack: None,
            fenced: true,
            replaces_epoch: self.image().broker(broker.id).map_or(-1, |known| known.epoch),
            lost_records: broker.lost_records && self.setup.version == MetadataVersion::V1,
        }
    }

    pub(crate) fn register(&mut self, id: ProcessId) {
        let command = Command::RegisterBroker(self.registration(id.broker, id.number));
        self.propose(Some(id.broker), command, Proposer::Starting(id));
    }

    pub(crate) fn send_to_controller(&mut self, from: usize, event: Event) {
        if let Some(to) = self.controller.as_ref().map(|controller| controller.broker) {
            self.send(from, to, event);
        }
    }

    pub(crate) fn on_heartbeat(&mut self, from: ProcessId, sent_ms: u64, heartbeat: &Heartbeat) {
        let latest = self.images.len() - 1;
        let Some(to) = self.controller.as_ref().map(|controller| controller.broker) else { return };
        if !self.is_connected(to) {
            return;
        }
        let Some(controller) = &mut self.controller else { return };
        controller.catch_up(self.now_ms, &self.images);
        let result = controller.sessions.on_heartbeat(self.now_ms, heartbeat);
        if heartbeat.applied_index < latest as u64 {
            self.send_image(from.broker);
        }
        if let Ok(response) = result {
            self.send(to, from.broker, Event::Process(from, Task::HeartbeatResponse { sent_ms, response }));
        }
    }

    /// Reports a broken or refused connection to a broker.
    pub(crate) fn on_connection_failure(&mut self, incarnation: BrokerIncarnation, is_refused: bool) {
        let now_ms = self.now_ms;
        if let Some(controller) = &mut self.controller {
            match is_refused {
                true => controller.sessions.on_connection_refused(now_ms, incarnation),
                false => controller.sessions.on_disconnected(now_ms, incarnation),
            }
            self.propose_liveness_commands();
        }
    }

    pub(crate) fn tick(&mut self) {
        self.schedule(TICK_MS, Event::Tick);
        let is_reachable = self.controller.as_ref().is_some_and(|controller| self.is_connected(controller.broker));
        if is_reachable && self.has_quorum() {
            self.election_due_ms = None;
            return self.propose_liveness_commands();
        }
        let wait_ms = self.rng.u64(100..350);
        let due_ms = *self.election_due_ms.get_or_insert(self.now_ms + wait_ms);
        if self.now_ms >= due_ms && self.has_quorum() {
            self.elect_controller();
        }
    }

    pub(crate) fn elect_controller(&mut self) {
        let connected: Vec<usize> = (0..self.brokers.len()).filter(|broker| self.is_connected(*broker)).collect();
        let broker = self.rng.choice(connected).expect("there is a quorum");
        let replaced = self.controller.as_ref().map(|controller| controller.broker as i32);
        let index = self.images.len() - 1;
        let sessions = Sessions::new(self.now_ms, LIVENESS, index as u64, self.image(), replaced);
        self.controller = Some(Controller { broker, sessions, index });
        self.election_due_ms = None;
        // The new controller connects to all brokers and finds that some are down.
        for index in 0..self.brokers.len() {
            let id = self.brokers[index].id;
            if let (None, Some(known)) = (&self.brokers[index].process, self.image().broker(id)) {
                let incarnation = BrokerIncarnation { broker_id: id, broker_epoch: known.epoch };
                self.schedule(5, Event::ConnectionFailure { incarnation, is_refused: true });
            }
        }
    }

    fn propose_liveness_commands(&mut self) {
        let Some(controller) = &mut self.controller else { return };
        controller.catch_up(self.now_ms, &self.images);
        let (from, commands) = (controller.broker, controller.sessions.poll_commands(self.now_ms));
        for command in commands {
            self.propose(Some(from), command, Proposer::None);
        }
    }
}

pub(crate) fn incarnation_id(number: u64) -> Uuid {
    let mut id = [2; 16];
    id[..8].copy_from_slice(&number.to_be_bytes());
    Uuid(id)
}
