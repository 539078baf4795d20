//! Runs one simulation schedule (one seed): clients, a lossy network, a log that commits late, and coordinator
//! failovers.

use std::collections::{BTreeMap, BTreeSet};

use coordinators::coordinator_trait::{Machine, Now, Output, ReplyTo, SendWhen};
use coordinators::group::{
    ClassicGroupState, Committer, DescribedGroup, GroupConfig, GroupCoordinator, GroupCounts, GroupRecord,
    GroupRequest, GroupResponse, OffsetDeleteRequest, OffsetFetchGroup, OffsetFetchRequest, TopicPartitionIndexes,
    Topics, TxnOffsetCommitRequest,
};
use protocol::Uuid;
use test_support::event_counts;

use crate::checker::{Cause, Checker, joins};
use crate::client::{Client, PARTITIONS, Phase, TOPICS, commit, random_topics};

pub(crate) const RETENTION_MS: i64 = 600_000;
const FAULT_STEPS: u32 = 500;
const SETTLE_MS: u64 = 120_000;
const GROUPS: [&str; 3] = ["g0", "g1", "simple"];
const PRODUCERS: [i64; 2] = [7, 8];

event_counts!(Outcome {
    requests,
    reloads,
    records_lost,
    commits_acknowledged,
    offsets_seen,
    assignments,
    fenced,
    records,
    end_ms,
});

/// A request that has no response yet.
struct PendingRequest {
    client: Option<usize>,
    request: GroupRequest,
}

/// A response that waits for the log to commit.
struct PendingResponse {
    log_length: usize,
    id: u64,
    pending: PendingRequest,
    response: GroupResponse,
}

pub(crate) struct World {
    rng: fastrand::Rng,
    now: Now,
    machine: GroupCoordinator,
    log: Vec<GroupRecord>,
    /// The number of committed records, which a failover cannot lose.
    committed: usize,
    clients: Vec<Client>,
    /// Requests in flight.
    requests: Vec<(u64, PendingRequest)>,
    /// Duplicates of requests, to be delivered late.
    duplicates: Vec<GroupRequest>,
    /// Requests that the coordinator has received but not responded to.
    pending: BTreeMap<u64, PendingRequest>,
    /// Responses that wait for the log to commit.
    waiting: Vec<PendingResponse>,
    /// Responses in flight, as (client, request ID, response). The response is `None` if a coordinator failover dropped
    /// the request.
    replies: Vec<(usize, u64, Option<GroupResponse>)>,
    faults_enabled: bool,
    /// On each `inject_fault` call, a clock fault and a failover each have a probability of 1 / `inverse_fault_rate`. A
    /// value of 2 gives the most faults.
    inverse_fault_rate: u32,
    next_id: u64,
    next_offset: i64,
    checker: Checker,
    outcome: Outcome,
}

fn config() -> GroupConfig {
    GroupConfig {
        initial_rebalance_delay_ms: 1_000,
        new_member_join_timeout_ms: 20_000,
        offsets_retention_ms: RETENTION_MS,
        offsets_retention_check_interval_ms: 60_000,
        ..GroupConfig::default()
    }
}

impl World {
    pub(crate) fn new(seed: u64) -> World {
        let mut rng = fastrand::Rng::with_seed(seed);
        let now = Now { monotonic_ms: rng.u64(0..1_000_000), wall_ms: 1_700_000_000_000 };
        let clients = (0..rng.usize(2..7)).map(|_| Client::new(GROUPS[rng.usize(0..2)], &mut rng)).collect();
        let inverse_fault_rate = rng.u32(2..8);
        let mut machine = GroupCoordinator::new(config());
        machine.on_loaded(now);
        World {
            rng,
            now,
            machine,
            log: Vec::new(),
            committed: 0,
            clients,
            requests: Vec::new(),
            duplicates: Vec::new(),
            pending: BTreeMap::new(),
            waiting: Vec::new(),
            replies: Vec::new(),
            faults_enabled: true,
            inverse_fault_rate,
            next_id: 0,
            next_offset: 0,
            checker: Checker::default(),
            outcome: Outcome::default(),
        }
    }

    pub(crate) fn run(mut self) -> Outcome {
        for _ in 0..FAULT_STEPS {
            self.faulty_step();
            Checker::check_unique_members(&self.machine, &GROUPS.map(str::to_owned));
        }
        self.faults_enabled = false;
        self.run_without_faults();
        // Force a rebalance. A static member's new subscription takes effect only in the next generation, and its
        // rejoin after a restart does not start a new generation.
        self.clients.iter_mut().for_each(|client| client.phase = Phase::Unjoined);
        self.run_without_faults();
        self.check_stable();
        self.shut_down();
        self.outcome.offsets_seen = self.checker.offsets_seen;
        self.outcome.assignments = self.checker.assignments;
        self.outcome.fenced = self.clients.iter().map(|client| client.fenced).sum();
        self.outcome.end_ms = self.now.monotonic_ms;
        self.outcome
    }

    fn faulty_step(&mut self) {
        match self.rng.u32(0..100) {
            0..30 => self.client_step(),
            30..52 => self.deliver_request(),
            52..72 => self.deliver_reply(),
            72..80 => self.commit_log(),
            80..94 => {
                let ms = self.rng.u64(0..1_000);
                self.advance_ms(ms);
            }
            94..96 => self.inject_fault(),
            96 if !self.duplicates.is_empty() => {
                let request = self.duplicates.swap_remove(self.rng.usize(0..self.duplicates.len()));
                self.send(None, request);
            }
            _ => self.non_member_step(),
        }
        // Sometimes call `expire` before any deadline is due, because real timers may fire early as well as late.
        if self.rng.u8(0..4) == 0 || self.machine.next_deadline_ms().is_some_and(|at_ms| at_ms <= self.now.monotonic_ms)
        {
            self.expire();
        }
    }

    /// Injects a fault, at a rate that varies between schedules.
    fn inject_fault(&mut self) {
        match self.rng.u32(0..self.inverse_fault_rate) {
            0 => self.inject_clock_fault(),
            1 => self.reload(),
            _ => {}
        }
    }

    fn client_step(&mut self) {
        let index = self.rng.usize(0..self.clients.len());
        match self.rng.u32(0..30 * self.inverse_fault_rate) {
            0 => self.clients[index].crash(),
            1 => self.clients[index].is_running = true,
            2 => self.clients[index].topics = random_topics(&mut self.rng),
            // The client rejoins, as when the leader sees new partitions or the application resubscribes.
            3..8 => self.clients[index].phase = Phase::Unjoined,
            8 => {
                let leave = self.clients[index].leave();
                if self.clients[index].is_running && !self.clients[index].member_id.is_empty() {
                    self.send(None, leave);
                    self.clients[index].crash();
                }
            }
            _ => self.advance_client(index),
        }
    }

    fn advance_client(&mut self, index: usize) {
        let now_ms = self.now.monotonic_ms;
        let client = &mut self.clients[index];
        if client.in_flight.is_some_and(|(_, until_ms)| until_ms <= now_ms) {
            client.in_flight = None;
        }
        if !client.is_running || client.in_flight.is_some() || client.next_try_ms > now_ms {
            return;
        }
        let request = match client.phase {
            Phase::Unjoined => client.join(self.next_id),
            Phase::Joined => client.sync(),
            Phase::Stable if client.has_subscription_changed() => client.join(self.next_id),
            Phase::Stable if client.next_heartbeat_ms <= now_ms => client.heartbeat(),
            Phase::Stable if self.faults_enabled && !client.owned.is_empty() => {
                self.next_offset += 1;
                let owned = self.rng.usize(0..client.owned.len());
                client.commit(owned, self.next_offset)
            }
            Phase::Stable => return,
        };
        let timeout_ms = if self.faults_enabled { self.rng.u64(500..30_000) } else { 30_000 };
        let id = self.send(Some(index), request);
        self.clients[index].in_flight = Some((id, now_ms + timeout_ms));
    }

    fn send(&mut self, client: Option<usize>, request: GroupRequest) -> u64 {
        self.next_id += 1;
        self.requests.push((self.next_id, PendingRequest { client, request }));
        self.next_id
    }

    fn deliver_request(&mut self) {
        if self.requests.is_empty() {
            return;
        }
        let index = if self.faults_enabled { self.rng.usize(0..self.requests.len()) } else { 0 };
        let (id, pending) = self.requests.remove(index);
        if self.faults_enabled && self.rng.u8(0..30) == 0 {
            return;
        }
        let request = pending.request.clone();
        if self.faults_enabled && self.rng.u8(0..20) == 0 {
            self.duplicates.push(request.clone());
        }
        self.outcome.requests += 1;
        self.pending.insert(id, pending);
        let out = self.machine.handle(self.now, ReplyTo(id), request.clone());
        self.apply_output(out, &Some(request));
    }

    fn expire(&mut self) {
        let out = self.machine.expire(self.now);
        self.apply_output(out, &None);
    }

    /// Processes the coordinator's output as the broker does: appends and applies the records, and holds back the
    /// responses.
    fn apply_output(&mut self, out: Output<GroupCoordinator>, cause: &Cause) {
        for record in &out.records {
            self.checker.on_append(self.log.len(), record, self.now, cause, &self.machine);
            self.log.push(record.clone());
            self.outcome.records += 1;
        }
        for record in &out.records {
            self.machine.apply(record);
        }
        for group in GROUPS {
            let group_replies = out.replies.iter().filter(|reply| {
                let pending =
                    self.pending.get(&reply.to.0).unwrap_or_else(|| panic!("{} got two responses", reply.to.0));
                join_group_id(&pending.request) == Some(group)
            });
            self.checker.check_join_batch(&joins(group_replies.map(|reply| &reply.response)));
        }
        for reply in out.replies {
            let id = reply.to.0;
            let pending = self.pending.remove(&id).unwrap_or_else(|| panic!("{id} got two responses"));
            self.check_response(&pending.request, &reply.response);
            let length = self.log.len();
            match reply.when {
                SendWhen::Now => self.release(id, pending, reply.response, length),
                SendWhen::Committed => {
                    self.waiting.push(PendingResponse { log_length: length, id, pending, response: reply.response })
                }
            }
        }
        self.release_committed();
    }

    /// Checks a response when the coordinator produces it, before it is sent.
    fn check_response(&mut self, request: &GroupRequest, response: &GroupResponse) {
        match (request, response) {
            (GroupRequest::Join(request), GroupResponse::Join(response)) => {
                self.checker.check_join(&request.group_id, response, self.log.len());
            }
            (GroupRequest::OffsetFetch(_), GroupResponse::OffsetFetch(groups)) => {
                for group in groups {
                    self.checker.check_fetch(group, self.committed);
                }
            }
            _ => {}
        }
    }

    fn commit_log(&mut self) {
        self.committed =
            if self.faults_enabled { self.rng.usize(self.committed..=self.log.len()) } else { self.log.len() };
        self.release_committed();
    }

    fn release_committed(&mut self) {
        let (ready, waiting) =
            std::mem::take(&mut self.waiting).into_iter().partition(|item| item.log_length <= self.committed);
        self.waiting = waiting;
        for PendingResponse { log_length: length, id, pending, response } in ready {
            self.release(id, pending, response, length);
        }
    }

    /// Sends a response to its client. No later failover may undo what the response reports.
    fn release(&mut self, id: u64, pending: PendingRequest, response: GroupResponse, length: usize) {
        match (&pending.request, &response) {
            (GroupRequest::Sync(request), GroupResponse::Sync(response)) if response.error.is_none() => {
                let owner = request.group_instance_id.as_ref().unwrap_or(&request.member_id);
                self.checker.check_sync(&request.group_id, owner, request.generation_id, &response.assignment, length);
            }
            (GroupRequest::OffsetCommit(request), GroupResponse::OffsetCommit(results))
                if results[0].partitions[0].1.is_none() =>
            {
                self.outcome.commits_acknowledged += 1;
                self.checker.acknowledged(request.topics[0].partitions[0].committed_offset);
            }
            (GroupRequest::TxnOffsetCommit(request), GroupResponse::TxnOffsetCommit(results))
                if results[0].partitions[0].1.is_none() =>
            {
                self.checker.acknowledged(request.topics[0].partitions[0].committed_offset);
            }
            _ => {}
        }
        if let Some(client) = pending.client {
            self.replies.push((client, id, Some(response)));
        }
    }

    fn deliver_reply(&mut self) {
        if self.replies.is_empty() {
            return;
        }
        let index = if self.faults_enabled { self.rng.usize(0..self.replies.len()) } else { 0 };
        let (client, id, response) = self.replies.remove(index);
        if self.faults_enabled && self.rng.u8(0..30) == 0 {
            return;
        }
        let client = &mut self.clients[client];
        if client.in_flight.is_some_and(|(in_flight_id, _)| in_flight_id == id) {
            client.on_response(response.as_ref(), self.now.monotonic_ms);
        }
    }

    fn advance_ms(&mut self, ms: u64) {
        self.now.monotonic_ms += ms;
        self.now.wall_ms += i64::try_from(ms).expect("the duration fits in i64");
    }

    fn inject_clock_fault(&mut self) {
        match self.rng.u8(0..6) {
            0 => self.now.wall_ms += self.rng.i64(-120_000..120_000),
            1 => self.advance_ms(RETENTION_MS.unsigned_abs()),
            _ => {
                let ms = self.rng.u64(3_000..25_000);
                self.advance_ms(ms);
            }
        }
    }

    /// Fails over to a coordinator that has all committed records and some uncommitted ones.
    fn reload(&mut self) {
        let length = self.rng.usize(self.committed..=self.log.len());
        let lost = self.log.len() - length;
        let before = (lost == 0).then(|| self.durable_state());
        self.outcome.reloads += 1;
        self.outcome.records_lost += lost as u64;
        self.log.truncate(length);
        self.committed = length;
        self.checker.on_truncate(length);

        let waiting = std::mem::take(&mut self.waiting).into_iter().map(|item| (item.id, item.pending));
        for (id, pending) in std::mem::take(&mut self.pending).into_iter().chain(waiting) {
            if let Some(client) = pending.client {
                self.replies.push((client, id, None));
            }
        }
        self.machine = GroupCoordinator::new(config());
        for record in &self.log {
            self.machine.apply(record);
        }
        self.machine.on_loaded(self.now);
        if let Some((stable, offsets)) = before {
            let (stable_now, offsets_now) = self.durable_state();
            assert_eq!(offsets, offsets_now, "the log and the state machine differ");
            // Rebalances in progress are lost, but stable groups must be unchanged.
            for group in stable {
                assert!(stable_now.contains(&group), "was {group:?}, is {stable_now:?}");
            }
        }
    }

    /// Returns the state that must survive a failover: stable groups and all offsets.
    fn durable_state(&mut self) -> (Vec<DescribedGroup>, Vec<i64>) {
        let groups = self.machine.describe(&GROUPS.map(str::to_owned));
        let stable = groups.into_iter().filter(|group| group.state == ClassicGroupState::Stable).collect();
        let out = self.machine.handle(self.now, ReplyTo(0), fetch_all(false));
        let GroupResponse::OffsetFetch(groups) = &out.replies[0].response else { unreachable!("expected OffsetFetch") };
        let topics = groups.iter().flat_map(|group| &group.topics);
        let offsets = topics.flat_map(|topic| topic.partitions.iter().map(|partition| partition.committed_offset));
        (stable, offsets.collect())
    }

    /// Sends a request from a non-member: an administrator, a monitor, a transaction or a standalone consumer.
    fn non_member_step(&mut self) {
        let group = GROUPS[self.rng.usize(0..GROUPS.len())].to_owned();
        let topic = TOPICS[self.rng.usize(0..TOPICS.len())].to_owned();
        let partition = self.rng.i32(0..PARTITIONS);
        let non_member = Committer { generation_id: -1, member_id: String::new(), group_instance_id: None };
        let partitions =
            TopicPartitionIndexes { name: topic.clone(), topic_id: Uuid::ZERO, partition_indexes: vec![partition] };
        let request = match self.rng.u32(0..20) {
            0 => GroupRequest::DeleteGroups(vec![group]),
            1 => GroupRequest::TopicsDeleted(vec![(topic, Uuid::ZERO)]),
            2 => GroupRequest::OffsetDelete(OffsetDeleteRequest { group_id: group, topics: vec![partitions] }),
            3..6 => return self.send_txn_offset_commit(group, topic, partition),
            6..8 => {
                let producer_id = PRODUCERS[self.rng.usize(0..PRODUCERS.len())];
                return self.end_transaction(producer_id);
            }
            8..13 => {
                self.next_offset += 1;
                commit(&group, non_member, &topic, partition, self.next_offset)
            }
            _ => fetch_all(self.rng.bool()),
        };
        self.send(None, request);
    }

    fn send_txn_offset_commit(&mut self, group_id: String, topic: String, partition: i32) {
        self.next_offset += 1;
        let non_member = Committer { generation_id: -1, member_id: String::new(), group_instance_id: None };
        let producer_id = PRODUCERS[self.rng.usize(0..PRODUCERS.len())];
        let GroupRequest::OffsetCommit(plain) =
            commit(&group_id, non_member.clone(), &topic, partition, self.next_offset)
        else {
            unreachable!("the request is a commit");
        };
        let request = TxnOffsetCommitRequest {
            group_id,
            producer_id,
            producer_epoch: 0,
            committer: non_member,
            supports_member_epoch_errors: false,
            topics: plain.topics,
        };
        self.send(None, GroupRequest::TxnOffsetCommit(request));
    }

    /// Appends a transaction marker directly to the log, as the transaction coordinator does.
    fn end_transaction(&mut self, producer_id: i64) {
        let marker = GroupRecord::TxnEnd { producer_id, committed: self.rng.bool() };
        self.apply_output(Output { records: vec![marker], ..Output::default() }, &None);
    }

    /// Runs without faults or subscription changes.
    fn run_without_faults(&mut self) {
        let end_ms = self.now.monotonic_ms + SETTLE_MS;
        while self.now.monotonic_ms < end_ms {
            self.deliver_all();
            for index in 0..self.clients.len() {
                self.advance_client(index);
            }
            self.deliver_all();
            let clients = self.clients.iter().filter(|client| client.is_running).map(|client| match client.in_flight {
                Some((_, until_ms)) => until_ms,
                None if client.phase == Phase::Stable => client.next_heartbeat_ms,
                None => client.next_try_ms,
            });
            let next_ms = clients
                .chain(self.machine.next_deadline_ms())
                .chain([end_ms])
                .min()
                .expect("the iterator includes end_ms");
            self.advance_ms(next_ms.saturating_sub(self.now.monotonic_ms).max(1));
            if self.machine.next_deadline_ms().is_some_and(|at_ms| at_ms <= self.now.monotonic_ms) {
                self.expire();
            }
        }
    }

    fn deliver_all(&mut self) {
        while !self.requests.is_empty() || !self.replies.is_empty() || self.committed < self.log.len() {
            self.deliver_request();
            self.commit_log();
            self.deliver_reply();
        }
    }

    /// Checks that every running client is stable and that every subscribed partition has an owner.
    fn check_stable(&self) {
        for group in &GROUPS[..2] {
            let running: Vec<&Client> =
                self.clients.iter().filter(|client| client.is_running && client.group_id == *group).collect();
            let mut owned = BTreeSet::new();
            for client in &running {
                assert_eq!(client.phase, Phase::Stable, "{group}: {:?} did not stabilize", client.member_id);
                assert_eq!(client.generation_id, running[0].generation_id, "{group} has mixed generations");
                for partition in &client.owned {
                    assert!(owned.insert(partition.clone()), "{group}: {partition} has two owners");
                }
            }
            let subscribed: BTreeSet<&str> = running.iter().flat_map(|client| client.topics.iter().copied()).collect();
            for topic in subscribed {
                for partition in 0..PARTITIONS {
                    assert!(
                        owned.contains(&format!("{topic}:{partition}")),
                        "{group}: {topic}:{partition} has no owner"
                    );
                }
            }
        }
    }

    /// Stops all clients, gracefully or not. After the timeouts, no state and no pending request may remain.
    fn shut_down(&mut self) {
        for index in 0..self.clients.len() {
            if self.clients[index].is_running && self.rng.bool() {
                let leave = self.clients[index].leave();
                self.send(None, leave);
            }
            self.clients[index].crash();
        }
        self.deliver_all();
        for producer_id in PRODUCERS {
            self.end_transaction(producer_id);
        }
        for _ in 0..200 {
            self.advance_ms(60_000);
            self.expire();
            self.deliver_all();
        }
        assert!(
            self.pending.is_empty(),
            "requests without a response: {:?}",
            self.pending.values().map(|item| &item.request).collect::<Vec<_>>()
        );
        assert_eq!(self.machine.counts(), GroupCounts::default());
    }
}

fn join_group_id(request: &GroupRequest) -> Option<&str> {
    match request {
        GroupRequest::Join(request) => Some(&request.group_id),
        _ => None,
    }
}

fn fetch_all(require_stable: bool) -> GroupRequest {
    let topics = TOPICS.map(|topic| TopicPartitionIndexes {
        name: topic.to_owned(),
        topic_id: Uuid::ZERO,
        partition_indexes: (0..PARTITIONS).collect(),
    });
    let groups = GROUPS.map(|group| OffsetFetchGroup {
        group_id: group.to_owned(),
        member_id: None,
        member_epoch: -1,
        topics: Some(topics.to_vec()),
    });
    GroupRequest::OffsetFetch(OffsetFetchRequest { groups: groups.to_vec(), require_stable, topics: Topics::default() })
}
