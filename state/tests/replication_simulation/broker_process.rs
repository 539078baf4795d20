//! Simulates a broker's handling of its replica.

use protocol::ErrorCode;
use state::cluster::{AlterPartition, BrokerIncarnation, Command, ElectionKind, NO_LEADER};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat, Lease, TargetState};
use state::replica::{
    Assignment, FetchDecision, FollowerFetch, FollowerStep, LeaderConfig, LeaderResponse, PartitionFollower,
    PartitionLeader, TruncationGuard,
};

use crate::controller::Proposer;
use crate::log::{Log, Record};
use crate::world::{Event, LIVENESS, PARTITION, World};

const MAX_LAG_MS: u64 = 400;
const FETCH_TIMEOUT_MS: u64 = 120;

/// A leader that accepts no more writes, so that its followers can catch up before a leadership transfer.
#[derive(Clone, Copy)]
pub(crate) struct Drain {
    pub(crate) until_ms: u64,
    /// Whether the broker shuts down after the transfer. If false, it only hands leadership to the preferred replica.
    pub(crate) shuts_down: bool,
}

/// Identifies one incarnation of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessId {
    pub(crate) broker: usize,
    pub(crate) number: u64,
}

/// An event that a broker process handles.
#[derive(Clone, Debug)]
pub(crate) enum Task {
    Fetch { fetch_seq: u64 },
    FetchResponse { request: FollowerFetch, response: LeaderResponse, records: Vec<Record> },
    Flush,
    Heartbeat,
    HeartbeatResponse { sent_ms: u64, response: BrokerHeartbeatResponse },
    Registered(Result<i64, ErrorCode>),
    IsrResponse { attempt: u64, partition_epoch: i32, outcome: Result<(), ErrorCode> },
    Image { index: usize },
}

pub(crate) enum Role {
    None,
    Leader(Box<PartitionLeader>),
    Follower { leader: i32, follower: PartitionFollower },
}

pub(crate) struct Process {
    pub(crate) number: u64,
    pub(crate) broker_epoch: Option<i64>,
    pub(crate) image_index: usize,
    pub(crate) role: Role,
    pub(crate) lease: Lease,
    pub(crate) target_state: TargetState,
    pub(crate) drain: Option<Drain>,
    pub(crate) heartbeats: u64,
    fetch_seq: u64,
    isr_attempt: Option<u64>,
    is_flushing: bool,
}

/// A machine, its disk, and the process that runs there.
pub(crate) struct Broker {
    pub(crate) id: i32,
    pub(crate) log: Log,
    pub(crate) directory: u8,
    /// Whether the log may have lost its last records since the broker last registered.
    pub(crate) lost_records: bool,
    /// The offset up to which this log has been checked against the committed records.
    pub(crate) checked_offset: i64,
    /// The checkpointed high watermark, which a restart reads.
    pub(crate) checkpoint: i64,
    pub(crate) process: Option<Process>,
    pub(crate) paused_until_ms: u64,
    pub(crate) isolated_until_ms: u64,
}

impl Broker {
    pub(crate) fn new(id: i32) -> Broker {
        Broker {
            id,
            log: Log::default(),
            directory: 0,
            lost_records: false,
            checked_offset: 0,
            checkpoint: 0,
            process: None,
            paused_until_ms: 0,
            isolated_until_ms: 0,
        }
    }

    pub(crate) fn incarnation(&self) -> BrokerIncarnation {
        let broker_epoch = self.process.as_ref().and_then(|process| process.broker_epoch).unwrap_or(-1);
        BrokerIncarnation { broker_id: self.id, broker_epoch }
    }

    pub(crate) fn high_watermark(&self) -> i64 {
        match self.process.as_ref().map(|process| &process.role) {
            Some(Role::Leader(leader)) => leader.high_watermark(),
            Some(Role::Follower { follower, .. }) => follower.high_watermark(self.log.range(false)),
            Some(Role::None) | None => self.checkpoint.clamp(self.log.start(), self.log.end()),
        }
    }
}

impl Process {
    pub(crate) fn new(number: u64) -> Process {
        Process {
            number,
            broker_epoch: None,
            image_index: 0,
            role: Role::None,
            lease: Lease::default(),
            target_state: TargetState::Fenced,
            drain: None,
            heartbeats: 0,
            fetch_seq: 0,
            isr_attempt: None,
            is_flushing: false,
        }
    }
}

impl World {
    pub(crate) fn run_task(&mut self, id: ProcessId, task: Task) {
        match task {
            Task::Fetch { fetch_seq } => self.fetch(id, fetch_seq),
            Task::FetchResponse { request, response, records } => {
                self.on_fetch_response(id, &request, response, &records)
            }
            Task::Flush => self.flush(id),
            Task::Heartbeat => self.send_heartbeat(id),
            Task::HeartbeatResponse { sent_ms, response } => self.on_heartbeat_response(id, sent_ms, response),
            Task::Registered(outcome) => self.on_registered(id, outcome),
            Task::IsrResponse { attempt, partition_epoch, outcome } => {
                let now_ms = self.now_ms;
                let Some(process) = &mut self.brokers[id.broker].process else { return };
                if process.isr_attempt == Some(attempt) {
                    process.isr_attempt = None;
                    if let Role::Leader(leader) = &mut process.role {
                        leader.on_isr_response(now_ms, partition_epoch, outcome);
                    }
                    self.after_leader_event(id.broker);
                }
            }
            Task::Image { index } => self.on_image(id, index),
        }
    }

    fn on_registered(&mut self, id: ProcessId, outcome: Result<i64, ErrorCode>) {
        let broker = &mut self.brokers[id.broker];
        let Some(process) = &mut broker.process else { return };
        match outcome {
            _ if process.broker_epoch.is_some() => {}
            Ok(epoch) => {
                process.broker_epoch = Some(epoch);
                broker.lost_records = false;
                self.schedule(0, Event::Process(id, Task::Heartbeat));
                self.schedule(0, Event::Process(id, Task::Fetch { fetch_seq: 0 }));
            }
            Err(_) => self.register(id),
        }
    }

    /// Applies a metadata image: becomes leader or follower, or drops the replica.
    fn on_image(&mut self, id: ProcessId, index: usize) {
        let (now_ms, is_durable) = (self.now_ms, self.setup.is_durable);
        let broker = &mut self.brokers[id.broker];
        let high_watermark = broker.high_watermark();
        let Broker { id: broker_id, log, process: Some(process), checked_offset: checked, checkpoint, .. } = broker
        else {
            return;
        };
        let image = &self.images[index];
        let registered_epoch = image.broker(*broker_id).map(|known| known.epoch);
        if index <= process.image_index || registered_epoch.is_none() || registered_epoch != process.broker_epoch {
            // Ignore an image from before this broker's registration, because it describes an earlier incarnation.
            return;
        }
        process.image_index = index;
        let topic = image.topic_by_id(PARTITION.topic_id).expect("the topic is never deleted");
        let partition = &topic.partitions[0];
        if !partition.replicas.contains(broker_id) {
            (*log, *checked, *checkpoint, process.role) = (Log::default(), 0, 0, Role::None);
            return;
        }
        if partition.leader == *broker_id {
            let assignment = Assignment::new(image, topic, partition);
            match &mut process.role {
                Role::Leader(leader) if leader.leader_epoch() == partition.leader_epoch => {
                    leader.update_assignment(now_ms, assignment);
                }
                role => {
                    log.start_epoch(partition.leader_epoch);
                    let config = LeaderConfig { broker_id: *broker_id, max_lag_ms: MAX_LAG_MS };
                    let range = log.range(is_durable);
                    let leader = PartitionLeader::new(now_ms, config, assignment, range, high_watermark);
                    *role = Role::Leader(Box::new(leader));
                    // Ignore responses to proposals from an earlier leader epoch.
                    process.isr_attempt = None;
                }
            }
            self.flush_soon(id.broker);
            self.after_leader_event(id.broker);
            return;
        }
        let guard = TruncationGuard::new(image, partition, *broker_id);
        match &mut process.role {
            Role::Follower { follower, .. } if follower.leader_epoch() == partition.leader_epoch => {
                follower.set_guard(guard);
            }
            _ => {
                let mut follower = PartitionFollower::new(partition.leader_epoch, high_watermark);
                follower.set_guard(guard);
                process.role = Role::Follower { leader: partition.leader, follower };
                let fetch_seq = process.fetch_seq;
                self.schedule(1, Event::Process(id, Task::Fetch { fetch_seq }));
            }
        }
    }

    fn fetch(&mut self, id: ProcessId, fetch_seq: u64) {
        let is_durable = self.setup.is_durable;
        let broker = &mut self.brokers[id.broker];
        let incarnation = broker.incarnation();
        let Broker { log, process: Some(process), .. } = broker else { return };
        if process.fetch_seq != fetch_seq {
            return;
        }
        process.fetch_seq += 1;
        let next = Task::Fetch { fetch_seq: process.fetch_seq };
        if let Role::Follower { leader, follower } = &process.role
            && *leader != NO_LEADER
        {
            if is_durable {
                log.flush();
            }
            let (fetch, to) = (follower.fetch(incarnation, log.range(is_durable)), *leader as usize);
            self.send(id.broker, to, Event::Fetch { to, from: id, fetch });
        }
        self.schedule(FETCH_TIMEOUT_MS, Event::Process(id, next));
    }

    pub(crate) fn serve_fetch(&mut self, to: usize, from: ProcessId, fetch: &FollowerFetch) {
        let (now_ms, max_records) = (self.now_ms, self.rng.usize(1..8));
        let Broker { log, process: Some(process), .. } = &mut self.brokers[to] else { return };
        let Role::Leader(leader) = &mut process.role else { return };
        let mut records = Vec::new();
        let response = match leader.on_fetch(now_ms, fetch, |epoch| log.end_of_epoch(epoch)) {
            FetchDecision::Read => {
                records.extend(log.read(fetch.offset).iter().take(max_records));
                LeaderResponse::Records { log_start: log.start(), high_watermark: leader.high_watermark() }
            }
            FetchDecision::Diverging(end) => LeaderResponse::Diverging(end),
            FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                LeaderResponse::OutOfRange { log_start: log.start(), log_end: log.end() }
            }
            FetchDecision::Rejected(_) => return,
        };
        self.after_leader_event(to);
        let task = Task::FetchResponse { request: *fetch, response, records };
        self.send(to, from.broker, Event::Process(from, task));
    }

    fn on_fetch_response(
        &mut self,
        id: ProcessId,
        request: &FollowerFetch,
        response: LeaderResponse,
        records: &[Record],
    ) {
        let is_durable = self.setup.is_durable;
        let Broker { log, process: Some(process), checked_offset: checked, .. } = &mut self.brokers[id.broker] else {
            return;
        };
        let Role::Follower { follower, .. } = &mut process.role else { return };
        let mut is_idle = false;
        match follower.on_response(request, response, log.range(is_durable), |epoch| log.end_of_epoch(epoch)) {
            FollowerStep::Nothing => return,
            FollowerStep::Dispute(_) => return self.dispute(id.broker, request.leader_epoch),
            FollowerStep::Append { max_epoch } => {
                records.iter().take_while(|record| record.epoch <= max_epoch).for_each(|record| log.append(*record));
                log.delete_until(follower.log_start(log.range(is_durable)));
                is_idle = records.is_empty();
            }
            FollowerStep::TruncateTo(offset) => {
                log.truncate_to(offset);
                self.outcome.truncations += 1;
            }
            FollowerStep::ResetTo(offset) => log.reset_to(offset),
        }
        *checked = (*checked).clamp(log.start(), log.end());
        let next = Task::Fetch { fetch_seq: process.fetch_seq };
        let pause_ms = if is_idle { self.rng.u64(15..30) } else { 1 };
        self.schedule(pause_ms, Event::Process(id, next));
        self.check_visible_records(id.broker);
        self.check_eligible_leaders(Some(id.broker));
    }

    /// Schedules a flush shortly after an append. One flush covers all appends until then.
    pub(crate) fn flush_soon(&mut self, index: usize) {
        let delay_ms = self.rng.u64(1..8);
        let Some(process) = &mut self.brokers[index].process else { return };
        if !process.is_flushing {
            process.is_flushing = true;
            let id = ProcessId { broker: index, number: process.number };
            self.schedule(delay_ms, Event::Process(id, Task::Flush));
        }
    }

    fn flush(&mut self, id: ProcessId) {
        let (now_ms, is_durable) = (self.now_ms, self.setup.is_durable);
        let Broker { log, process: Some(process), .. } = &mut self.brokers[id.broker] else { return };
        process.is_flushing = false;
        log.flush();
        if let Role::Leader(leader) = &mut process.role {
            leader.on_log_changed(now_ms, log.range(is_durable));
            self.after_leader_event(id.broker);
        }
    }

    /// Runs after every leader event: checks the newly visible records and proposes an ISR change if needed.
    pub(crate) fn after_leader_event(&mut self, index: usize) {
        self.check_visible_records(index);
        let now_ms = self.now_ms;
        let incarnation = self.brokers[index].incarnation();
        let Some(process) = &mut self.brokers[index].process else { return };
        let Role::Leader(leader) = &mut process.role else { return };
        if process.isr_attempt.is_some() {
            return;
        }
        let change = leader.next_isr_change(now_ms);
        self.check_visible_records(index);
        let Some(change) = change else { return };
        self.next_attempt += 1;
        let (attempt, partition_epoch) = (self.next_attempt, change.partition_epoch);
        let Some(process) = &mut self.brokers[index].process else { return };
        process.isr_attempt = Some(attempt);
        let id = ProcessId { broker: index, number: process.number };
        let partitions = vec![AlterPartition { partition: PARTITION, change }];
        let proposer = Proposer::Leader { id, attempt, partition_epoch };
        self.propose(Some(index), Command::AlterPartitions { leader: incarnation, partitions }, proposer);
    }

    fn send_heartbeat(&mut self, id: ProcessId) {
        self.schedule(LIVENESS.heartbeat_interval_ms, Event::Process(id, Task::Heartbeat));
        self.checkpoint(id.broker);
        self.report_log(id.broker);
        let incarnation = self.brokers[id.broker].incarnation();
        let Broker { log, process: Some(process), .. } = &mut self.brokers[id.broker] else { return };
        let mut transfers_leadership = false;
        if let Some(drain) = process.drain {
            let is_drained = match &process.role {
                Role::Leader(leader) => leader.high_watermark() == log.end(),
                Role::Follower { .. } | Role::None => true,
            };
            if drain.shuts_down && (is_drained || self.now_ms >= drain.until_ms) {
                process.target_state = TargetState::Shutdown;
            }
            transfers_leadership = !drain.shuts_down && is_drained;
            if !drain.shuts_down && self.now_ms >= drain.until_ms {
                process.drain = None;
            }
        }
        let heartbeat =
            Heartbeat { incarnation, applied_index: process.image_index as u64, target_state: process.target_state };
        let sent_ms = self.now_ms;
        self.send_to_controller(id.broker, Event::Heartbeat { from: id, sent_ms, heartbeat });
        if transfers_leadership {
            let (kind, partitions) = (ElectionKind::Preferred, vec![PARTITION]);
            self.propose(Some(id.broker), Command::ElectLeaders { kind, partitions }, Proposer::None);
        }
        self.after_leader_event(id.broker);
    }

    fn on_heartbeat_response(&mut self, id: ProcessId, sent_ms: u64, response: BrokerHeartbeatResponse) {
        let Some(process) = &mut self.brokers[id.broker].process else { return };
        if response.renews_lease() {
            process.lease.renew(sent_ms, &LIVENESS);
        }
        if response.is_caught_up && process.target_state == TargetState::Fenced {
            process.target_state = TargetState::Active;
        }
        if response.should_shut_down {
            self.brokers[id.broker].log.flush();
            self.end_process(id.broker);
        }
    }
}
