//! Runs one simulation schedule (one seed): brokers, clients, the network and simulated time.

use std::collections::BTreeMap;

use protocol::Uuid;
use state::cluster::{
    BrokerIncarnation, Command, Image, MetadataVersion, NO_LEADER, NewTopic, PartitionId, PartitionState,
};
use state::liveness::{Heartbeat, LivenessConfig, TargetState};
use state::replica::FollowerFetch;
use test_support::event_counts;

use crate::broker_process::{Broker, Process, ProcessId, Role, Task};
use crate::checker::Checker;
use crate::client::Client;
use crate::controller::{Controller, Proposer};

pub(crate) const PARTITION: PartitionId = PartitionId { topic_id: Uuid([7; 16]), partition: 0 };
pub(crate) const LIVENESS: LivenessConfig =
    LivenessConfig { heartbeat_interval_ms: 100, session_timeout_ms: 500, suspicion_timeout_ms: 150 };
const CLIENTS: usize = 3;
const FAULT_PHASE_MS: u64 = 4_000;
const SETTLE_MS: u64 = 10_000;

/// The cluster configuration for one simulation run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    pub(crate) brokers: usize,
    pub(crate) min_isr: usize,
    /// Whether replicas acknowledge only flushed records.
    pub(crate) is_durable: bool,
    pub(crate) version: MetadataVersion,
}

impl Setup {
    pub(crate) fn random(seed: u64) -> Setup {
        let mut rng = fastrand::Rng::with_seed(!seed);
        let is_durable = rng.bool();
        // With a minimum ISR size of 1, one disk may hold the only copy of a record. So allow that size only if
        // replicas flush before they acknowledge.
        let min_isr = if is_durable && rng.u8(0..4) == 0 { 1 } else { 2 };
        let version = if seed.is_multiple_of(3) { MetadataVersion::V1 } else { MetadataVersion::V2 };
        Setup { brokers: rng.usize(3..6), min_isr, is_durable, version }
    }

    pub(crate) fn three_brokers(seed: u64) -> Setup {
        Setup { brokers: 3, min_isr: 2, is_durable: seed.is_multiple_of(2), version: MetadataVersion::LATEST }
    }
}

event_counts!(Outcome {
    acknowledged,
    leader_epochs,
    isr_changes,
    elections_from_elr,
    elections_by_log,
    rollbacks,
    disputes,
    truncations,
    disks_damaged,
    reassigned,
    events,
});

impl Outcome {
    pub(crate) fn record_transition(&mut self, old: &Image, new: &Image) {
        let (old, new) = (partition_of(old), partition_of(new));
        self.leader_epochs += u64::from(new.leader_epoch > old.leader_epoch);
        self.isr_changes += u64::from(new.isr != old.isr);
        self.elections_from_elr += u64::from(old.elr.contains(&new.leader));
        let is_elected = old.leader == NO_LEADER && new.leader != NO_LEADER;
        self.elections_by_log += u64::from(is_elected && !old.elr.contains(&new.leader));
        self.reassigned += u64::from(old.is_reassigning() && !new.is_reassigning());
    }
}

fn partition_of(image: &Image) -> &PartitionState {
    &image.topic_by_id(PARTITION.topic_id).expect("the topic is never deleted").partitions[0]
}

#[derive(Clone, Debug)]
pub(crate) enum Event {
    Process(ProcessId, Task),
    Fetch { to: usize, from: ProcessId, fetch: FollowerFetch },
    Heartbeat { from: ProcessId, sent_ms: u64, heartbeat: Heartbeat },
    Apply { command: Command, proposer: Proposer },
    ConnectionFailure { incarnation: BrokerIncarnation, is_refused: bool },
    Tick,
    Client(usize),
    Start(usize),
    Fault,
}

pub(crate) struct World {
    pub(crate) rng: fastrand::Rng,
    pub(crate) setup: Setup,
    pub(crate) now_ms: u64,
    events: BTreeMap<(u64, u64), Event>,
    next_event: u64,
    next_process: u64,
    pub(crate) next_attempt: u64,
    pub(crate) next_record: u64,
    pub(crate) brokers: Vec<Broker>,
    /// The image after each entry of the metadata log.
    pub(crate) images: Vec<Image>,
    pub(crate) controller: Option<Controller>,
    pub(crate) election_due_ms: Option<u64>,
    pub(crate) clients: Vec<Client>,
    pub(crate) checker: Checker,
    pub(crate) outcome: Outcome,
    /// Brokers that have lost records without the controller knowing yet.
    pub(crate) damaged: Vec<i32>,
    /// The broker whose disk was damaged last.
    pub(crate) last_damaged: Option<i32>,
    /// Whether the disk of `last_damaged` was rolled back, which its broker cannot detect.
    pub(crate) is_last_damaged_rolled_back: bool,
    pub(crate) faults_enabled: bool,
    pub(crate) is_writing: bool,
    pub(crate) acks_all: bool,
    pub(crate) last_acknowledged_ms: u64,
    pub(crate) longest_gap_ms: u64,
}

impl World {
    pub(crate) fn new(seed: u64, setup: Setup) -> World {
        let mut world = World {
            rng: fastrand::Rng::with_seed(seed),
            setup,
            now_ms: 0,
            events: BTreeMap::new(),
            next_event: 0,
            next_process: 0,
            next_attempt: 0,
            next_record: 0,
            brokers: (0..setup.brokers).map(|id| Broker::new(id as i32)).collect(),
            images: vec![Image::default()],
            controller: None,
            election_due_ms: None,
            clients: (0..CLIENTS).map(|_| Client::default()).collect(),
            checker: Checker::default(),
            outcome: Outcome::default(),
            damaged: Vec::new(),
            last_damaged: None,
            is_last_damaged_rolled_back: false,
            faults_enabled: false,
            is_writing: true,
            acks_all: true,
            last_acknowledged_ms: 0,
            longest_gap_ms: 0,
        };
        world.bootstrap_cluster();
        world
    }

    fn bootstrap_cluster(&mut self) {
        let mut image = Image::default();
        image.apply(&Command::RaiseMetadataVersion(self.setup.version));
        for index in 0..self.brokers.len() {
            self.next_process += 1;
            let mut new = self.registration(index, self.next_process);
            new.fenced = false;
            let epoch = image
                .apply(&Command::RegisterBroker(new))
                .into_broker_epoch()
                .expect("the first registration succeeds");
            let mut process = Process::new(self.next_process);
            (process.broker_epoch, process.target_state) = (Some(epoch), TargetState::Active);
            self.brokers[index].process = Some(process);
            let id = ProcessId { broker: index, number: self.next_process };
            self.schedule(0, Event::Process(id, Task::Heartbeat));
            self.schedule(0, Event::Process(id, Task::Fetch { fetch_seq: 0 }));
            self.schedule(1, Event::Process(id, Task::Image { index: 1 }));
        }
        let min_isr = ("min.insync.replicas".to_owned(), self.setup.min_isr.to_string());
        let name = "t".to_owned();
        let configs = BTreeMap::from([min_isr]);
        let topic =
            NewTopic { name, id: PARTITION.topic_id, assignments: vec![vec![0, 1, 2]], configs, ..Default::default() };
        let created = image.apply(&Command::CreateTopics(vec![topic])).into_items();
        assert_eq!(created, [Ok(())]);
        self.images.push(image);
        self.elect_controller();
        self.schedule(0, Event::Tick);
        (0..CLIENTS).for_each(|client| self.schedule(5, Event::Client(client)));
    }

    pub(crate) fn run(mut self) -> Outcome {
        self.faults_enabled = true;
        self.schedule(300, Event::Fault);
        self.advance_ms(FAULT_PHASE_MS);
        self.faults_enabled = false;
        for broker in &mut self.brokers {
            (broker.paused_until_ms, broker.isolated_until_ms) = (self.now_ms, self.now_ms);
        }
        self.run_without_faults();
        self.outcome
    }

    /// Runs without faults and checks that writes resume and all replicas catch up in time.
    fn run_without_faults(&mut self) {
        let deadline_ms = self.now_ms + SETTLE_MS;
        let wanted: Vec<u64> = self.clients.iter().map(|client| client.acknowledged + 2).collect();
        while !self.clients.iter().zip(&wanted).all(|(client, wanted)| client.acknowledged >= *wanted) {
            assert!(self.now_ms < deadline_ms, "writes are no longer acknowledged: {:?}", self.partition());
            self.step();
        }
        self.is_writing = false;
        while !self.is_caught_up() {
            assert!(self.now_ms < deadline_ms, "the cluster did not converge: {:?}", self.partition());
            self.step();
        }
        self.checker.check_all();
        assert_eq!(self.partition().unclean_epoch, None, "one bad disk at a time needs no unclean election");
    }

    fn is_caught_up(&self) -> bool {
        let (partition, end) = (self.partition(), self.checker.committed().len() as i64);
        let is_complete = |id: &i32| {
            let broker = &self.brokers[*id as usize];
            broker.high_watermark() == end && broker.log.end() == end
        };
        partition.isr.len() == 3 && !partition.is_reassigning() && partition.replicas.iter().all(is_complete)
    }

    /// Kills a random broker and returns the longest time in which no client got an acknowledgement.
    pub(crate) fn ack_gap_after_kill_ms(mut self) -> u64 {
        self.advance_ms(1_000);
        (self.longest_gap_ms, self.last_acknowledged_ms) = (0, self.now_ms);
        let victim = self.rng.usize(0..3);
        self.kill(victim);
        self.advance_ms(3_000);
        self.longest_gap_ms.max(self.now_ms - self.last_acknowledged_ms)
    }

    /// Performs rolling restarts and leadership transfers while producing with acks=1.
    pub(crate) fn run_leadership_transfers(mut self) {
        self.acks_all = false;
        for round in 0..9 {
            self.advance_ms(700);
            let leader = self.partition().leader;
            match round % 3 {
                _ if leader == NO_LEADER => {}
                2 => self.drain(leader as usize, false),
                _ => self.drain(leader as usize, true),
            }
        }
        self.advance_ms(2_000);
        let leader_epoch = self.partition().leader_epoch;
        assert!(leader_epoch >= 6, "only {leader_epoch} leader changes");
        self.run_without_faults();
    }

    fn advance_ms(&mut self, ms: u64) {
        let end_ms = self.now_ms + ms;
        while self.now_ms < end_ms {
            self.step();
        }
    }

    fn step(&mut self) {
        let ((at_ms, _), event) = self.events.pop_first().expect("an event is always scheduled");
        self.now_ms = at_ms;
        self.outcome.events += 1;
        match event {
            Event::Process(id, task) => {
                if self.is_running(id) && !self.defer_if_paused(id.broker, || Event::Process(id, task.clone())) {
                    self.run_task(id, task);
                }
            }
            Event::Fetch { to, from, fetch } => {
                if !self.defer_if_paused(to, || Event::Fetch { to, from, fetch }) {
                    self.serve_fetch(to, from, &fetch);
                }
            }
            Event::Heartbeat { from, sent_ms, heartbeat } => self.on_heartbeat(from, sent_ms, &heartbeat),
            Event::Apply { command, proposer } => self.apply(&command, proposer),
            Event::ConnectionFailure { incarnation, is_refused } => self.on_connection_failure(incarnation, is_refused),
            Event::Tick => self.tick(),
            Event::Client(number) => self.client_step(number),
            Event::Start(index) => self.start(index),
            Event::Fault => self.inject_fault(),
        }
    }

    fn start(&mut self, index: usize) {
        if self.brokers[index].process.is_none() {
            self.next_process += 1;
            self.brokers[index].process = Some(Process::new(self.next_process));
            self.register(ProcessId { broker: index, number: self.next_process });
        }
    }

    fn is_running(&self, id: ProcessId) -> bool {
        self.brokers[id.broker].process.as_ref().is_some_and(|process| process.number == id.number)
    }

    /// If the broker is paused, defers the event until it resumes and returns true.
    fn defer_if_paused(&mut self, broker: usize, event: impl FnOnce() -> Event) -> bool {
        let wait_ms = self.brokers[broker].paused_until_ms.saturating_sub(self.now_ms);
        if wait_ms > 0 {
            self.schedule(wait_ms, event());
        }
        wait_ms > 0
    }

    pub(crate) fn schedule(&mut self, delay_ms: u64, event: Event) {
        self.next_event += 1;
        self.events.insert((self.now_ms + delay_ms, self.next_event), event);
    }

    /// Sends a message between brokers, subject to network faults.
    pub(crate) fn send(&mut self, from: usize, to: usize, event: Event) {
        let is_isolated = [from, to].iter().any(|broker| self.brokers[*broker].isolated_until_ms > self.now_ms);
        if from != to && (is_isolated || (self.faults_enabled && self.rng.u8(0..16) == 0)) {
            return;
        }
        if self.faults_enabled && self.rng.u8(0..16) == 0 {
            let late_ms = self.rng.u64(5..500);
            self.schedule(late_ms, event.clone());
        }
        let delay_ms = self.delay_ms();
        self.schedule(delay_ms, event);
    }

    pub(crate) fn delay_ms(&mut self) -> u64 {
        let is_slow = self.faults_enabled && self.rng.u8(0..16) == 0;
        if is_slow { self.rng.u64(5..300) } else { self.rng.u64(1..4) }
    }

    /// Whether a broker is running and can reach the others.
    pub(crate) fn is_connected(&self, broker: usize) -> bool {
        let Broker { process, paused_until_ms, isolated_until_ms, .. } = &self.brokers[broker];
        process.is_some() && *paused_until_ms <= self.now_ms && *isolated_until_ms <= self.now_ms
    }

    pub(crate) fn has_quorum(&self) -> bool {
        let connected = (0..self.brokers.len()).filter(|broker| self.is_connected(*broker)).count();
        connected * 2 > self.brokers.len()
    }

    pub(crate) fn image(&self) -> &Image {
        self.images.last().expect("the initial image always exists")
    }

    pub(crate) fn partition(&self) -> &PartitionState {
        partition_of(self.image())
    }

    /// Checks a broker's newly visible records against those that were visible before.
    pub(crate) fn check_visible_records(&mut self, index: usize) {
        let broker = &mut self.brokers[index];
        let high_watermark = broker.high_watermark();
        if high_watermark > broker.checked_offset {
            let is_leader = broker.process.as_ref().is_some_and(|process| matches!(process.role, Role::Leader(_)));
            let before = self.checker.committed().len();
            self.checker.check_visible(&broker.log, broker.checked_offset, high_watermark, is_leader);
            broker.checked_offset = high_watermark;
            if self.checker.committed().len() > before {
                self.check_eligible_leaders(None);
            }
        }
    }

    /// Checks that every eligible leader, or just the broker `only`, has all committed records.
    pub(crate) fn check_eligible_leaders(&self, only: Option<usize>) {
        let partition = self.partition();
        for id in partition.isr.iter().chain(&partition.elr) {
            let index = *id as usize;
            if only.is_none_or(|only| only == index) && !self.damaged.contains(id) {
                self.checker.check_eligible_leader(*id, &self.brokers[index].log, self.setup.is_durable);
            }
        }
    }
}
