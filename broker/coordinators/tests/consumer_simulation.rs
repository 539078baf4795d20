//! Seeded simulation of a consumer protocol group, with coordinator crashes after any record.
//!
//! Clients join, receive and revoke partitions, change subscriptions, leave, crash and return. Requests and responses
//! are lost, topics grow, and the coordinator is replaced by one that has only part of the last request's records. Two
//! clients must never own the same partition. Once the faults stop, the assignment must become balanced, and after all
//! members leave and the group is deleted, no state may remain.
//!
//! `CONSUMER_SIM_SEED=n` runs one schedule; `CONSUMER_SIM_RUNS=n` runs `n` schedules.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "simulation/group_broker.rs"]
mod group_broker;

use std::collections::{BTreeMap, BTreeSet};

use coordinators::coordinator_trait::Output;
use coordinators::group::{
    ConsumerGroupState, ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, GroupConfig, GroupCoordinator,
    GroupRequest, GroupResponse, TopicMatcher, Topics,
};
use protocol::{ErrorCode, Uuid};
use test_support::seeds::{Simulation, run_schedules};

use group_broker::{GroupBroker, id};
use test_support::event_counts;

const SIMULATION: Simulation = Simulation { env_prefix: "CONSUMER_SIM", test: "consumer_simulation", runs: 2_000 };
const TOPICS: [&str; 3] = ["a1", "a2", "b"];
const STEPS: usize = 150;

event_counts!(Outcome { crashes, records_lost, revocations, fenced });

/// A simulated consumer. It owns its assigned partitions until it gets a new assignment or crashes.
struct Client {
    member_id: String,
    epoch: i32,
    owned_partitions: BTreeSet<(Uuid, i32)>,
    subscription: Subscription,
    /// Whether the next heartbeat must be a full request, because the owned partitions or the subscription changed.
    needs_full_request: bool,
}

#[derive(Clone, PartialEq)]
enum Subscription {
    Names(Vec<String>),
    Pattern(String),
}

struct World {
    random: fastrand::Rng,
    broker: GroupBroker,
    clients: Vec<Client>,
    clients_created: usize,
    outcome: Outcome,
}

fn compile_prefix(pattern: &str) -> Result<TopicMatcher, String> {
    let pattern = pattern.to_owned();
    Ok(Box::new(move |name| name.starts_with(&pattern)))
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = fastrand::Rng::with_seed(seed);
        let broker = GroupBroker::new(&TOPICS, || random.usize(1..6), new_machine);
        World { random, broker, clients: Vec::new(), clients_created: 0, outcome: Outcome::default() }
    }

    fn run(mut self) -> Outcome {
        for _ in 0..STEPS {
            self.step();
            self.check_exclusive_ownership();
        }
        self.run_without_faults();
        self.check_balanced();
        self.check_no_state_remains();
        self.outcome
    }

    fn step(&mut self) {
        let roll = self.random.usize(..100);
        match roll {
            0..10 if self.clients.len() < 5 => self.add_client(),
            10..13 => self.broker.add_partition(self.random.usize(..TOPICS.len())),
            13..17 => self.crash(0),
            17..22 => {
                let pause_ms = self.random.u64(..20_000);
                self.advance_to(self.broker.now.monotonic_ms + pause_ms);
            }
            _ if self.clients.is_empty() => {}
            _ => {
                let client = self.random.usize(..self.clients.len());
                match roll {
                    22..25 => drop(self.clients.remove(client)),
                    25..28 => self.leave(client),
                    28..34 => {
                        self.clients[client].subscription = self.random_subscription();
                        self.clients[client].needs_full_request = true;
                    }
                    _ => self.client_heartbeat(client, true),
                }
            }
        }
    }

    fn random_subscription(&mut self) -> Subscription {
        if self.random.usize(..4) == 0 {
            return Subscription::Pattern(
                self.random.choice(["a", "b", "c"]).expect("the list is not empty").to_owned(),
            );
        }
        Subscription::Names(TOPICS.iter().filter(|_| self.random.bool()).map(|name| (*name).to_owned()).collect())
    }

    fn add_client(&mut self) {
        self.clients_created += 1;
        let subscription = self.random_subscription();
        let member_id = format!("client-{}", self.clients_created);
        let client =
            Client { member_id, epoch: 0, owned_partitions: BTreeSet::new(), subscription, needs_full_request: true };
        self.clients.push(client);
    }

    /// Restarts the coordinator from the log without its last `lost` records.
    fn crash(&mut self, lost: usize) {
        self.outcome.crashes += 1;
        self.outcome.records_lost += lost as u64;
        self.broker.restart(lost);
    }

    /// Appends the records that a coordinator call produced. If `may_crash`, sometimes crashes the coordinator before
    /// it can respond, and then returns false.
    fn apply_output(&mut self, out: &Output<GroupCoordinator>, may_crash: bool) -> bool {
        self.broker.append(&out.records);
        if may_crash && !out.records.is_empty() && self.random.usize(..6) == 0 {
            let lost = self.random.usize(..=out.records.len());
            self.crash(lost);
            return false;
        }
        true
    }

    fn advance_to(&mut self, until_ms: u64) {
        while let Some(out) = self.broker.expire_next(until_ms) {
            self.apply_output(&out, false);
        }
        // Simulate clients noticing on their own that their session has expired.
        let members = self.members();
        for client in &mut self.clients {
            if client.epoch > 0 && !members.contains(&client.member_id) {
                client.rejoin();
            }
        }
    }

    fn members(&mut self) -> BTreeSet<String> {
        let described = self.call(GroupRequest::ConsumerDescribe(vec!["g".into()])).1;
        let Some(GroupResponse::ConsumerDescribe(groups)) = described else { panic!("expected ConsumerDescribe") };
        groups.into_iter().flatten().flat_map(|group| group.members).map(|member| member.member_id).collect()
    }

    fn call(&mut self, request: GroupRequest) -> (Output<GroupCoordinator>, Option<GroupResponse>) {
        let (_, mut out) = self.broker.handle(request);
        let response = out.replies.pop().map(|reply| reply.response);
        (out, response)
    }

    fn heartbeat(&mut self, request: ConsumerHeartbeatRequest, with_faults: bool) -> Option<ConsumerHeartbeatResponse> {
        if with_faults && self.random.usize(..12) == 0 {
            return None;
        }
        let (out, response) = self.call(GroupRequest::ConsumerHeartbeat(Box::new(request)));
        if !self.apply_output(&out, with_faults) || (with_faults && self.random.usize(..12) == 0) {
            return None;
        }
        let Some(GroupResponse::ConsumerHeartbeat(response)) = response else { panic!("{response:?}") };
        Some(response)
    }

    fn client_heartbeat(&mut self, index: usize, with_faults: bool) {
        let request = self.clients[index].request(&self.broker.topics);
        let is_joining = request.member_epoch == 0;
        let response = self.heartbeat(request, with_faults);
        let client = &mut self.clients[index];
        let Some(response) = response else {
            // The client does not know whether the request was applied, so it sends a full request next.
            client.needs_full_request = true;
            return;
        };
        match response.error {
            ErrorCode::NONE => {}
            ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::GROUP_ID_NOT_FOUND => {
                self.outcome.fenced += 1;
                return client.rejoin();
            }
            other => panic!("{other:?} {:?}", response.error_message),
        }
        client.epoch = response.member_epoch;
        client.needs_full_request = false;
        let Some(assignment) = response.assignment else { return };
        let assigned: BTreeSet<(Uuid, i32)> =
            assignment.iter().flat_map(|(topic, partitions)| partitions.iter().map(|index| (*topic, *index))).collect();
        // The client reports revoked partitions in its next heartbeat.
        client.needs_full_request = !client.owned_partitions.is_subset(&assigned);
        self.outcome.revocations += u64::from(!is_joining && client.needs_full_request);
        client.owned_partitions = assigned;
    }

    fn leave(&mut self, index: usize) {
        let client = self.clients.remove(index);
        if client.epoch > 0 {
            let request = ConsumerHeartbeatRequest { member_epoch: -1, ..client.request(&self.broker.topics) };
            self.heartbeat(request, true);
        }
    }

    fn check_exclusive_ownership(&self) {
        let mut owners = BTreeMap::new();
        for client in &self.clients {
            for partition in &client.owned_partitions {
                let other = owners.insert(partition, &client.member_id);
                assert_eq!(other, None, "{partition:?} is also owned by {}", client.member_id);
            }
        }
    }

    /// Runs the simulation without faults, with every client heartbeating on time.
    fn run_without_faults(&mut self) {
        for _ in 0..60 {
            for client in 0..self.clients.len() {
                self.client_heartbeat(client, false);
                self.check_exclusive_ownership();
            }
            self.advance_to(self.broker.now.monotonic_ms + 1_000);
        }
    }

    fn check_balanced(&mut self) {
        if self.clients.is_empty() {
            return;
        }
        let (_, described) = self.call(GroupRequest::ConsumerDescribe(vec!["g".into()]));
        let Some(GroupResponse::ConsumerDescribe(mut groups)) = described else { panic!("expected ConsumerDescribe") };
        let group = groups.remove(0).expect("the group exists");
        assert_eq!(group.state, ConsumerGroupState::Stable, "{group:?}");
        assert_eq!(group.members.len(), self.clients.len());
        let mut owned = BTreeSet::new();
        let mut subscribed = BTreeSet::new();
        for client in &self.clients {
            owned.extend(client.owned_partitions.iter().copied());
            let topics = client.topics();
            for &topic in &topics {
                let partitions = self.broker.partition_count(topic);
                subscribed.extend((0..partitions).map(|partition| (id(topic), partition)));
            }
            for other in self.clients.iter().filter(|other| other.topics() == topics) {
                assert!(
                    client.owned_partitions.len() <= other.owned_partitions.len() + 1,
                    "{} has more than {}",
                    client.member_id,
                    other.member_id
                );
            }
        }
        assert_eq!(owned, subscribed, "every subscribed partition is assigned");
    }

    fn check_no_state_remains(&mut self) {
        self.clients.clear();
        self.advance_to(self.broker.now.monotonic_ms + 700_000);
        let (out, _) = self.call(GroupRequest::DeleteGroups(vec!["g".into()]));
        self.apply_output(&out, false);
        assert_eq!(self.broker.machine.counts(), Default::default());
        self.crash(0);
        assert_eq!(self.broker.machine.counts(), Default::default(), "no state remains after a reload");
    }
}

impl Client {
    fn rejoin(&mut self) {
        self.owned_partitions.clear();
        self.epoch = 0;
        self.needs_full_request = true;
    }

    /// The indexes of the subscribed topics.
    fn topics(&self) -> Vec<usize> {
        let matches = |name: &str| match &self.subscription {
            Subscription::Names(names) => names.iter().any(|known| known == name),
            Subscription::Pattern(pattern) => name.starts_with(pattern.as_str()),
        };
        (0..TOPICS.len()).filter(|topic| matches(TOPICS[*topic])).collect()
    }

    fn request(&self, topics: &Topics) -> ConsumerHeartbeatRequest {
        let full = self.needs_full_request || self.epoch == 0;
        let mut owned = BTreeMap::<Uuid, Vec<i32>>::new();
        for (topic, partition) in &self.owned_partitions {
            owned.entry(*topic).or_default().push(*partition);
        }
        let (names, pattern) = match &self.subscription {
            Subscription::Names(names) => (names.clone(), String::new()),
            Subscription::Pattern(pattern) => (Vec::new(), pattern.clone()),
        };
        ConsumerHeartbeatRequest {
            group_id: "g".into(),
            member_id: self.member_id.clone(),
            fresh_member_id: String::new(),
            member_epoch: self.epoch,
            instance_id: None,
            rack_id: None,
            rebalance_timeout_ms: full.then_some(60_000),
            subscribed_topic_names: full.then_some(names),
            subscribed_topic_regex: full.then_some(pattern),
            server_assignor: None,
            owned_partitions: full.then(|| owned.into_iter().collect()),
            client_id: "client".into(),
            client_host: "/127.0.0.1".into(),
            topics: topics.clone(),
            session_timeout_ms: None,
            heartbeat_interval_ms: None,
        }
    }
}

fn new_machine() -> GroupCoordinator {
    GroupCoordinator::new(GroupConfig::default()).with_pattern_compiler(compile_prefix)
}

fn run(seed: u64) -> Outcome {
    World::new(seed).run()
}

#[test]
fn random_schedules_preserve_all_invariants() {
    let Some((total, runs)) = run_schedules(&SIMULATION, run) else { return };
    assert!(total.crashes > 5 * runs && total.records_lost > runs && total.revocations > 2 * runs, "{total:?}");
    assert!(total.fenced > runs / 20, "{total:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..20 {
        assert_eq!(run(seed), run(seed));
    }
}
