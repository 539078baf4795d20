//! Simulates the metadata quorum and the active controller.

use protocol::{ErrorCode, Uuid};
use state::cluster::{Applied, BrokerRun, Command, Image, MetadataVersion, RegisterBroker};
use state::liveness::{Heartbeat, Sessions};

use crate::process::{ProcessId, Task};
use crate::world::{Event, LIVENESS, World};

const TICK_MS: u64 = 50;
const TIMEOUT_MS: u64 = 250;

pub(crate) struct Controller {
    pub(crate) broker: usize,
    sessions: Sessions,
    index: usize,
}

impl Controller {
    fn follow(&mut self, now_ms: u64, images: &[Image]) {
        let latest = images.len() - 1;
        if self.index < latest {
            self.index = latest;
            self.sessions.follow(now_ms, latest as u64, &images[latest]);
        }
    }
}

/// The recipient of a command's result.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Asker {
    Nobody,
    Starting(ProcessId),
    Leader { id: ProcessId, attempt: u64, partition_epoch: i32 },
}

impl Asker {
    fn told(self, outcome: Result<i64, ErrorCode>) -> Option<Event> {
        match self {
            Asker::Nobody => None,
            Asker::Starting(id) => Some(Event::Process(id, Task::Registered(outcome))),
            Asker::Leader { id, attempt, partition_epoch } => {
                let outcome = outcome.map(|_| ());
                Some(Event::Process(id, Task::IsrAnswered { attempt, partition_epoch, outcome }))
            }
        }
    }
}

impl World {
    /// Proposes a command. It may be lost, or applied long after the proposer has timed out.
    pub(crate) fn propose(&mut self, from: Option<usize>, command: Command, asker: Asker) {
        if let Some(event) = asker.told(Err(ErrorCode::REQUEST_TIMED_OUT)) {
            self.push(TIMEOUT_MS, event);
        }
        let is_lost = from.is_some_and(|from| !self.is_connected(from)) || (self.is_storm && self.rng.u8(0..16) == 0);
        if !is_lost {
            let is_late = self.is_storm && self.rng.u8(0..10) == 0;
            let delay_ms = if is_late { self.rng.u64(100..1_500) } else { self.rng.u64(1..6) };
            self.push(delay_ms, Event::Apply { command, asker });
        }
    }

    pub(crate) fn apply(&mut self, command: &Command, asker: Asker) {
        if !self.has_quorum() {
            return;
        }
        let mut image = self.image().clone();
        let applied = image.apply(command);
        if let Command::RegisterBroker(new) = command {
            self.note_registration(&mut image, new);
        }
        self.outcome.note(&self.image().clone(), &image);
        self.images.push(image);
        self.check_who_may_lead(None);
        for broker in 0..self.brokers.len() {
            self.send_image(broker);
        }
        let outcome = match applied {
            Applied::BrokerEpoch(outcome) => outcome,
            other => other.into_items().into_iter().collect::<Result<Vec<()>, _>>().map(|_| 0),
        };
        if let Some(event) = asker.told(outcome.map_err(|refusal| refusal.error))
            && !(self.is_storm && self.rng.u8(0..12) == 0)
        {
            let delay_ms = self.delay_ms();
            self.push(delay_ms, event);
        }
    }

    /// Notes a registration, after which the cluster knows about the broker's data loss.
    fn note_registration(&mut self, image: &mut Image, new: &RegisterBroker) {
        let epoch = |image: &Image| image.broker(new.broker_id).map(|broker| broker.epoch);
        let process = self.brokers[new.broker_id as usize].process.as_ref();
        let is_running = process.is_some_and(|process| incarnation(process.number) == new.incarnation_id);
        if is_running && epoch(image) != epoch(self.image()) {
            self.damaged.retain(|id| *id != new.broker_id);
            self.report_power_loss(image, new.broker_id);
        }
    }

    pub(crate) fn send_image(&mut self, broker: usize) {
        let index = self.images.len() - 1;
        let Some(process) = &self.brokers[broker].process else { return };
        let id = ProcessId { broker, number: process.number };
        if self.brokers[broker].cut_until_ms <= self.now_ms {
            let delay_ms = self.delay_ms();
            self.push(delay_ms, Event::Process(id, Task::Image { index }));
        }
    }

    pub(crate) fn registration(&self, index: usize, number: u64) -> RegisterBroker {
        let broker = &self.brokers[index];
        let mut directory = [1; 16];
        directory[..2].copy_from_slice(&[index as u8, broker.directory]);
        RegisterBroker {
            broker_id: broker.id,
            incarnation_id: incarnation(number),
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
        self.propose(Some(id.broker), command, Asker::Starting(id));
    }

    pub(crate) fn send_to_controller(&mut self, from: usize, event: Event) {
        if let Some(to) = self.controller.as_ref().map(|controller| controller.broker) {
            self.send(from, to, event);
        }
    }

    pub(crate) fn take_heartbeat(&mut self, from: ProcessId, sent_ms: u64, heartbeat: &Heartbeat) {
        let latest = self.images.len() - 1;
        let Some(to) = self.controller.as_ref().map(|controller| controller.broker) else { return };
        if !self.is_connected(to) {
            return;
        }
        let Some(controller) = &mut self.controller else { return };
        controller.follow(self.now_ms, &self.images);
        let answer = controller.sessions.heard(self.now_ms, heartbeat);
        if heartbeat.applied_index < latest as u64 {
            self.send_image(from.broker);
        }
        if let Ok(standing) = answer {
            self.send(to, from.broker, Event::Process(from, Task::Standing { sent_ms, standing }));
        }
    }

    /// Reports a broken or refused connection to a broker.
    pub(crate) fn take_hint(&mut self, run: BrokerRun, is_refused: bool) {
        let now_ms = self.now_ms;
        if let Some(controller) = &mut self.controller {
            match is_refused {
                true => controller.sessions.refused(now_ms, run),
                false => controller.sessions.disconnected(now_ms, run),
            }
            self.decide();
        }
    }

    pub(crate) fn tick(&mut self) {
        self.push(TICK_MS, Event::Tick);
        let is_there = self.controller.as_ref().is_some_and(|controller| self.is_connected(controller.broker));
        if is_there && self.has_quorum() {
            self.election_due_ms = None;
            return self.decide();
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
                let run = BrokerRun { broker_id: id, broker_epoch: known.epoch };
                self.push(5, Event::Hint { run, is_refused: true });
            }
        }
    }

    fn decide(&mut self) {
        let Some(controller) = &mut self.controller else { return };
        controller.follow(self.now_ms, &self.images);
        let (from, commands) = (controller.broker, controller.sessions.decide(self.now_ms));
        for command in commands {
            self.propose(Some(from), command, Asker::Nobody);
        }
    }
}

pub(crate) fn incarnation(number: u64) -> Uuid {
    let mut id = [2; 16];
    id[..8].copy_from_slice(&number.to_be_bytes());
    Uuid(id)
}
