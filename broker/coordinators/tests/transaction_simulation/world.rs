//! Runs one simulation schedule (one seed): producers, partitions, a lossy network, a log that commits late, and
//! coordinator failovers.

use std::collections::BTreeMap;

use coordinators::coordinator_trait::{Machine, Now, Output, ReplyTo, SendWhen};
use coordinators::transaction::*;
use protocol::ErrorCode;
use test_support::event_counts;

use crate::checker::{Checker, newest};
use crate::client::{Client, ClientResponse, Operation, TIMEOUT_MS, TOPIC};
use crate::partition::{Partition, Record};

const FAULT_STEPS: u32 = 600;
const PARTITIONS: i32 = 4;
const IDS: [&str; 3] = ["a", "b", "c"];
const EXPIRATION_MS: i64 = 3_600_000;
const REQUEST_TIMEOUT_MS: u64 = 1_000;

event_counts!(Outcome {
    reloads,
    records_lost,
    commits,
    aborts,
    timeouts,
    stale_markers,
    marker_retries,
    rotations,
    fenced,
});

/// The sender of a message and its state at the time of sending.
#[derive(Clone, Copy, Debug)]
struct Sender {
    client: usize,
    message: u64,
    transaction: u64,
    operation: Operation,
}

#[derive(Clone, Debug)]
enum Message {
    /// A coordinator request from a producer, or from the broker that it writes to.
    Request(Sender, TransactionRequest),
    /// A broker's append to its own partition, after the coordinator has approved it.
    Append(Sender, Record, i32),
    Marker(Markers, i32),
    Written(MarkersWritten),
    Response(Sender, ClientResponse),
}

/// A response or effect that is held back until the coordinator's log has committed the records before it.
enum PendingOutput {
    Reply(Option<Sender>, TransactionResponse),
    Effect(TransactionEffect),
}

/// A marker write attempt that has no result yet.
struct MarkerWrite {
    markers: Markers,
    results: Vec<(String, i32, MarkerResult)>,
    missing: usize,
}

pub(crate) struct World {
    rng: fastrand::Rng,
    now: Now,
    config: TransactionConfig,
    machine: TransactionCoordinator,
    coordinator_epoch: i32,
    loads: u64,
    log: Vec<TransactionRecord>,
    committed: usize,
    waiting: Vec<(usize, PendingOutput)>,
    network: Vec<Message>,
    /// Duplicates of delivered messages, to be delivered much later.
    duplicates: Vec<Message>,
    marker_writes: BTreeMap<MarkerAttempt, MarkerWrite>,
    partitions: Vec<Partition>,
    clients: Vec<Client>,
    checker: Checker,
    outcome: Outcome,
    faults_enabled: bool,
    next_number: u64,
    next_producer_id: i64,
}

impl World {
    pub(crate) fn new(seed: u64) -> World {
        let mut rng = fastrand::Rng::with_seed(seed);
        let transaction_version = TransactionVersion(*rng.choice(&[0, 1, 2, 2, 2, 2]).expect("the list is not empty"));
        let config = TransactionConfig {
            transaction_version,
            transactional_id_expiration_ms: EXPIRATION_MS,
            abort_timed_out_interval_ms: 1_000,
            remove_expired_interval_ms: 60_000,
            ..TransactionConfig::default()
        };
        let now = Now { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000 };
        let mut world = World {
            rng,
            now,
            config,
            machine: TransactionCoordinator::default(),
            coordinator_epoch: 0,
            loads: 0,
            log: Vec::new(),
            committed: 0,
            waiting: Vec::new(),
            network: Vec::new(),
            duplicates: Vec::new(),
            marker_writes: BTreeMap::new(),
            partitions: (0..PARTITIONS).map(|_| Partition::default()).collect(),
            clients: Vec::new(),
            checker: Checker::default(),
            outcome: Outcome::default(),
            faults_enabled: true,
            next_number: 0,
            next_producer_id: 100,
        };
        world.start_near_epoch_exhaustion();
        world.load();
        world
    }

    /// Starts one transactional ID with a producer epoch close to the maximum.
    fn start_near_epoch_exhaustion(&mut self) {
        let value = TransactionMetadata {
            producer_id: 7,
            previous_producer_id: 7,
            next_producer_id: -1,
            producer_epoch: i16::MAX - 1 - self.rng.i16(0..6),
            last_producer_epoch: -1,
            timeout_ms: TIMEOUT_MS,
            state: TransactionState::Empty,
            client_transaction_version: TransactionVersion::V0,
            partitions: Partitions::new(),
            start_timestamp_ms: -1,
            last_update_timestamp_ms: self.now.wall_ms,
        };
        self.log.push(TransactionRecord { transactional_id: IDS[0].to_owned(), value: Some(value) });
        self.committed = self.log.len();
    }

    pub(crate) fn run(mut self) -> Outcome {
        for _ in 0..FAULT_STEPS {
            self.faulty_step();
        }
        self.run_without_faults();
        self.check_all_producers_can_commit();
        self.check_everything_expires();
        self.outcome.rotations = self.checker.rotations;
        self.outcome
    }

    fn faulty_step(&mut self) {
        match self.rng.u32(0..100) {
            0..40 => self.deliver(),
            40..70 => self.client_step(),
            70..85 => self.commit_log(),
            85..94 if self.rng.bool() => {
                let ms = self.rng.u64(0..400);
                self.advance_ms(ms);
            }
            94 if self.rng.bool() => {
                let ms = self.rng.u64(0..2 * u64::from(TIMEOUT_MS.unsigned_abs()));
                self.advance_ms(ms);
            }
            95..97 => self.replace_coordinator(),
            _ => self.now.wall_ms += self.rng.i64(-5_000..5_000),
        }
        self.expire();
    }

    fn next_unique_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    fn client_step(&mut self) {
        let running: Vec<usize> = (0..self.clients.len()).filter(|index| self.clients[*index].is_running).collect();
        if running.len() < IDS.len() + 1 && self.rng.u8(0..12) == 0 {
            let id = IDS[self.rng.usize(0..IDS.len())];
            self.start_client(id);
        } else if let Some(index) = self.rng.choice(running) {
            self.advance_client(index);
        }
    }

    fn start_client(&mut self, transactional_id: &str) -> usize {
        let uses_v2 = self.config.transaction_version.bumps_epoch() && self.rng.u8(0..3) > 0;
        let version = if uses_v2 { TransactionVersion::V2 } else { TransactionVersion::V0 };
        let transaction = self.next_unique_number();
        self.clients.push(Client::new(transactional_id, version, transaction));
        self.clients.len() - 1
    }

    /// Lets a producer start its next operation or retry the current one.
    fn advance_client(&mut self, index: usize) {
        let now_ms = self.now.monotonic_ms;
        let client = &self.clients[index];
        if client.in_flight.is_some_and(|(_, until_ms)| until_ms > now_ms) || client.next_try_ms > now_ms {
            return;
        }
        if self.faults_enabled && self.rng.u8(0..60) == 0 {
            self.clients[index].is_running = false;
            return;
        }
        if !self.clients[index].version.bumps_epoch() {
            // Before KIP-890 the protocol has no defense against a delayed duplicate request, so drop this client's
            // earlier requests from the network.
            self.network.retain(|message| !matches!(message, Message::Request(sender, _) if sender.client == index));
        }
        let operation = match self.clients[index].operation {
            Some(operation) => operation,
            None => self.next_operation(index),
        };
        let message = self.next_unique_number();
        let client = &mut self.clients[index];
        if operation == (Operation::End { committed: true }) {
            self.checker.on_commit_requested(client.transaction);
        }
        client.operation = Some(operation);
        client.in_flight = Some((message, now_ms + REQUEST_TIMEOUT_MS));
        let sender = Sender { client: index, message, transaction: client.transaction, operation };
        let request = client.request(operation);
        self.network.push(Message::Request(sender, request));
    }

    fn next_operation(&mut self, index: usize) -> Operation {
        let id = self.next_unique_number();
        let (choice, partition) = (self.rng.u8(0..20), self.rng.i32(0..PARTITIONS));
        let client = &self.clients[index];
        match choice {
            0 if self.faults_enabled => Operation::Init { is_resuming: true },
            1..6 if client.written > 0 => Operation::End { committed: choice > 1 },
            6 if client.version.bumps_epoch() => Operation::End { committed: false },
            _ if client.has_to_add(partition) => Operation::Add { partition },
            _ => Operation::Write { record: client.record(id), partition },
        }
    }

    fn deliver(&mut self) {
        if self.faults_enabled && !self.duplicates.is_empty() && self.rng.u8(0..20) == 0 {
            let index = self.rng.usize(0..self.duplicates.len());
            let message = self.duplicates.swap_remove(index);
            self.network.push(message);
        }
        if self.network.is_empty() {
            return;
        }
        let index = if self.faults_enabled { self.rng.usize(0..self.network.len()) } else { 0 };
        let message = self.network.remove(index);
        let (is_lost, is_duplicated) = (self.rng.u8(0..12) == 0, self.rng.u8(0..8) == 0);
        if self.faults_enabled && is_duplicated && self.may_be_duplicated(&message) {
            self.duplicates.push(message.clone());
        }
        if self.faults_enabled && is_lost {
            return self.drop_message(message);
        }
        match message {
            Message::Request(sender, request) => self.handle_request(Some(sender), request),
            Message::Append(sender, record, partition) => self.append(sender, record, partition),
            Message::Marker(markers, partition) => self.write_marker(&markers, partition),
            Message::Written(payload) => self.handle_request(None, TransactionRequest::MarkersWritten(payload)),
            Message::Response(sender, payload) => self.deliver_response(sender, payload),
        }
    }

    /// Whether the network may duplicate a message. It duplicates only messages that KIP-890 protects against
    /// duplication, and those whose duplicates were always harmless.
    fn may_be_duplicated(&self, message: &Message) -> bool {
        match message {
            Message::Request(sender, _) | Message::Append(sender, _, _) => {
                self.clients[sender.client].version.bumps_epoch()
            }
            Message::Marker(markers, _) => markers.transaction_version.bumps_epoch(),
            Message::Written(_) | Message::Response(..) => true,
        }
    }

    /// Drops a message. A lost marker is reported to the coordinator as failed; the senders of other messages have to
    /// time out.
    fn drop_message(&mut self, message: Message) {
        match message {
            Message::Marker(markers, partition) => {
                let lost = MarkerResult::Response(ErrorCode::REQUEST_TIMED_OUT);
                self.on_marker_result(markers.attempt, partition, lost);
            }
            Message::Written(_) => self.network.push(message),
            _ => {}
        }
    }

    fn append(&mut self, sender: Sender, record: Record, partition: i32) {
        let error = self.partitions[partition as usize].append(record);
        self.network.push(Message::Response(sender, ClientResponse::Error(error)));
    }

    fn write_marker(&mut self, markers: &Markers, partition: i32) {
        if self.faults_enabled && self.rng.u8(0..15) == 0 {
            let not_leader = MarkerResult::Response(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            return self.on_marker_result(markers.attempt, partition, not_leader);
        }
        let error = match self.partitions[partition as usize].apply_marker(markers) {
            Ok(ended) => {
                self.checker.on_marker(&self.log[..self.committed], markers, &ended);
                ErrorCode::NONE
            }
            Err(error) => error,
        };
        self.outcome.stale_markers += u64::from(error.is_error());
        self.on_marker_result(markers.attempt, partition, MarkerResult::Response(error));
    }

    /// Records one partition's result. The attempt completes when all partitions have reported, and later results are
    /// ignored.
    fn on_marker_result(&mut self, attempt: MarkerAttempt, partition: i32, result: MarkerResult) {
        let Some(write) = self.marker_writes.get_mut(&attempt) else { return };
        if write.results.iter().any(|(_, reported, _)| *reported == partition) {
            return;
        }
        write.results.push((TOPIC.to_owned(), partition, result));
        write.missing -= 1;
        if write.missing == 0 {
            let MarkerWrite { markers, results, .. } =
                self.marker_writes.remove(&attempt).expect("the write is pending");
            let written = MarkersWritten { transactional_id: markers.transactional_id, attempt, results };
            self.network.push(Message::Written(written));
        }
    }

    fn deliver_response(&mut self, sender: Sender, response: ClientResponse) {
        let next_transaction = self.next_unique_number();
        let client = &mut self.clients[sender.client];
        if client.is_running && client.in_flight.is_some_and(|(message, _)| message == sender.message) {
            client.on_response(response, self.now.monotonic_ms, next_transaction);
            self.outcome.fenced += u64::from(!client.is_running);
        }
    }

    fn handle_request(&mut self, sender: Option<Sender>, mut request: TransactionRequest) {
        let mut out = self.machine.handle(self.now, ReplyTo(0), request.clone());
        if out.replies[0].response == TransactionResponse::ProducerIdNeeded {
            assert!(out.records.is_empty() && out.effects.is_empty(), "the request had no side effects");
            self.next_producer_id += 1;
            match &mut request {
                TransactionRequest::InitProducerId(request) => request.fresh_producer_id = Some(self.next_producer_id),
                TransactionRequest::EndTxn(request) => request.fresh_producer_id = Some(self.next_producer_id),
                other => panic!("{other:?} needs no producer id"),
            }
            out = self.machine.handle(self.now, ReplyTo(0), request);
        }
        self.apply_output(out, sender);
    }

    fn expire(&mut self) {
        if self.machine.next_deadline_ms().is_some_and(|due_ms| due_ms <= self.now.monotonic_ms) {
            let out = self.machine.expire(self.now);
            self.apply_output(out, None);
        }
    }

    /// Processes an output as the broker does: appends and applies the records, and holds back the responses and
    /// effects.
    fn apply_output(&mut self, out: Output<TransactionCoordinator>, sender: Option<Sender>) {
        for record in out.records {
            self.checker.on_append(&self.log, &record, &self.partitions);
            self.machine.apply(&record);
            self.log.push(record);
        }
        let length = self.log.len();
        let replies = out.replies.into_iter().map(|reply| {
            let length = if reply.when == SendWhen::Now { 0 } else { length };
            (length, PendingOutput::Reply(sender, reply.response))
        });
        self.waiting.extend(replies);
        self.waiting.extend(out.effects.into_iter().map(|effect| (length, PendingOutput::Effect(effect))));
        self.release();
    }

    fn commit_log(&mut self) {
        self.committed =
            if self.faults_enabled { self.rng.usize(self.committed..=self.log.len()) } else { self.log.len() };
        self.release();
    }

    fn release(&mut self) {
        let committed = self.committed;
        let (ready, waiting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|(length, _)| *length <= committed);
        self.waiting = waiting;
        for (_, item) in ready {
            match item {
                PendingOutput::Reply(Some(sender), response) => self.reply(sender, response),
                PendingOutput::Reply(None, response) => assert_eq!(response, TransactionResponse::Acknowledged),
                PendingOutput::Effect(TransactionEffect::WriteMarkers(markers)) => self.start_marker_write(markers),
                PendingOutput::Effect(TransactionEffect::ProducerIdNeeded) => {
                    self.next_producer_id += 1;
                    self.handle_request(None, TransactionRequest::ProducerId(self.next_producer_id));
                }
            }
        }
    }

    fn start_marker_write(&mut self, markers: Markers) {
        let partitions: Vec<i32> = markers.partitions.values().flatten().copied().collect();
        let (attempt, missing) = (markers.attempt, partitions.len());
        for partition in partitions {
            self.network.push(Message::Marker(markers.clone(), partition));
        }
        let write = MarkerWrite { markers, results: Vec::new(), missing };
        assert!(self.marker_writes.insert(attempt, write).is_none(), "{attempt:?} was started twice");
    }

    /// Sends a response to its producer. No later failover may undo what the response reports.
    fn reply(&mut self, sender: Sender, response: TransactionResponse) {
        let client_response = match response {
            TransactionResponse::InitProducerId(response) | TransactionResponse::EndTxn(response) => {
                self.check_response(sender, response);
                ClientResponse::Producer(response)
            }
            TransactionResponse::AddPartitions(error) => ClientResponse::Error(error),
            TransactionResponse::VerifyPartitions(topics) => ClientResponse::Error(topics[0].1[0].1),
            other => panic!("{other:?} to {sender:?}"),
        };
        match (sender.operation, client_response) {
            (Operation::Write { record, partition }, ClientResponse::Error(ErrorCode::NONE)) => {
                match self.clients[sender.client].version.bumps_epoch() {
                    true => self.network.push(Message::Append(sender, record, partition)),
                    // Append immediately after the verification. In a real partition, the verification guard ensures
                    // that no marker comes between the two.
                    false => self.append(sender, record, partition),
                }
            }
            _ => self.network.push(Message::Response(sender, client_response)),
        }
    }

    fn check_response(&mut self, sender: Sender, response: ProducerResponse) {
        if response.error.is_error() {
            return;
        }
        let bumps_epoch = self.clients[sender.client].version.bumps_epoch();
        if bumps_epoch || matches!(sender.operation, Operation::Init { .. }) {
            self.checker.on_producer_id_granted(response.producer_id, response.producer_epoch, sender.client);
        }
        if let Operation::End { committed } = sender.operation {
            self.checker.on_outcome_reported(sender.transaction, committed);
        }
    }

    fn advance_ms(&mut self, ms: u64) {
        self.now.monotonic_ms += ms;
        self.now.wall_ms += i64::try_from(ms).expect("the duration fits in i64");
    }

    /// Fails over or reloads the coordinator, keeping all committed records and some uncommitted ones.
    fn replace_coordinator(&mut self) {
        let length = self.rng.usize(self.committed..=self.log.len());
        self.outcome.reloads += 1;
        self.outcome.records_lost += (self.log.len() - length) as u64;
        self.log.truncate(length);
        self.committed = length;
        self.waiting.clear();
        if self.rng.bool() {
            self.coordinator_epoch += 1;
        } else {
            // A real broker waits for its earlier transaction marker writes to finish before it reloads in the same
            // coordinator epoch. Model that by removing those writes from the network.
            self.network.retain(|message| !matches!(message, Message::Marker(..)));
            self.duplicates.retain(|message| !matches!(message, Message::Marker(..)));
            self.marker_writes.clear();
        }
        self.load();
    }

    /// Loads a new coordinator from the encoded log.
    fn load(&mut self) {
        let totals = self.machine.totals();
        self.outcome.commits += totals.commits;
        self.outcome.aborts += totals.aborts;
        self.outcome.timeouts += totals.timeouts;
        self.outcome.marker_retries += totals.marker_retries;
        self.loads += 1;
        self.machine = TransactionCoordinator::new(self.config.clone(), self.coordinator_epoch, self.loads);
        for record in &self.log {
            let (key, value) = record.encode(self.config.transaction_version);
            self.machine.apply(&TransactionRecord::decode(&key, value.as_deref()).expect("an encoded record decodes"));
        }
        self.machine.on_loaded(self.now);
        self.check_loaded();
    }

    fn check_loaded(&self) {
        for described in self.machine.describe(&IDS.map(str::to_owned)) {
            let logged = newest(&self.log, &described.transactional_id);
            let expected = logged.map(|txn| (txn.state, txn.producer_id, txn.producer_epoch, txn.partitions.clone()));
            let actual =
                described.transaction.map(|txn| (txn.state, txn.producer_id, txn.producer_epoch, txn.partitions));
            assert_eq!(actual, expected, "the log and the state machine differ");
        }
    }

    /// Stops all faults and producers, so that open transactions time out.
    fn run_without_faults(&mut self) {
        self.faults_enabled = false;
        self.network.append(&mut self.duplicates);
        self.clients.iter_mut().for_each(|client| client.is_running = false);
        self.run_for(u64::from(TIMEOUT_MS.unsigned_abs()) + 30_000);
        let counts = self.machine.counts();
        assert_eq!((counts.ongoing, counts.prepared), (0, 0), "a transaction is stuck");
        assert!(self.partitions.iter().all(Partition::has_no_open_transaction), "a partition waits for a marker");
        assert!(self.network.is_empty() && self.marker_writes.is_empty());
    }

    /// Advances time by `ms`, delivering all messages and committing the log.
    fn run_for(&mut self, ms: u64) {
        let end_ms = self.now.monotonic_ms + ms;
        while self.now.monotonic_ms < end_ms {
            while !self.network.is_empty() || self.committed < self.log.len() || !self.waiting.is_empty() {
                self.commit_log();
                self.deliver();
            }
            for index in 0..self.clients.len() {
                if self.clients[index].is_running && self.clients[index].commits_acknowledged == 0 {
                    self.advance_client(index);
                }
            }
            // Without clients, skip ahead to the coordinator's next deadline.
            let has_no_clients = self.clients.iter().all(|client| !client.is_running);
            let due_ms = self.machine.next_deadline_ms().filter(|_| has_no_clients).unwrap_or(0).min(end_ms);
            self.advance_ms(due_ms.saturating_sub(self.now.monotonic_ms).max(100));
            self.expire();
        }
    }

    fn check_all_producers_can_commit(&mut self) {
        for id in IDS {
            let index = self.start_client(id);
            self.run_for(20_000);
            assert!(self.clients[index].is_running, "{id}: the only producer was fenced");
            assert!(self.clients[index].commits_acknowledged > 0, "{id}: the producer can no longer commit");
        }
        self.clients.iter_mut().for_each(|client| client.is_running = false);
        self.run_for(u64::from(TIMEOUT_MS.unsigned_abs()) + 30_000);
    }

    fn check_everything_expires(&mut self) {
        self.advance_ms(EXPIRATION_MS.unsigned_abs());
        self.run_for(120_000);
        assert_eq!(self.machine.counts(), TransactionCounts::default());
        self.load();
        assert_eq!(self.machine.counts(), TransactionCounts::default(), "a reload restored expired transactional ids");
    }
}
