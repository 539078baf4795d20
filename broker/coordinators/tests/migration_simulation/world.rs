//! Runs one simulation schedule (one seed): clients of both group protocols and a coordinator that crashes.

use std::collections::{BTreeMap, BTreeSet};

use coordinators::coordinator_trait::Output;
use coordinators::group::{
    ConsumerRecord, GroupConfig, GroupCoordinator, GroupRecord, GroupRequest, GroupResponse, LeaveRequest,
    LeavingMember, ListRequest,
};
use test_support::event_counts;

use super::client::{Client, Phase, RebalanceProtocol, TOPICS};
use super::group_broker::GroupBroker;

const STEPS: usize = 200;

event_counts!(Outcome {
    crashes,
    /// Protocol migrations that were lost in a crash before they were logged.
    migrations_lost,
    upgrades,
    downgrades,
    /// The number of times a heartbeat response made a classic member rejoin.
    rejoins_requested,
    revocations,
});

pub(crate) struct World {
    random: fastrand::Rng,
    broker: GroupBroker,
    clients: Vec<Client>,
    /// The protocol of all classic clients in this schedule, because eager and cooperative clients share no assignor.
    classic_protocol: RebalanceProtocol,
    next_client_number: usize,
    responses: BTreeMap<u64, GroupResponse>,
    outcome: Outcome,
}

impl World {
    pub(crate) fn new(seed: u64) -> World {
        let mut random = fastrand::Rng::with_seed(seed);
        let broker = GroupBroker::new(&TOPICS, || random.usize(1..5), new_machine);
        World {
            classic_protocol: if random.bool() { RebalanceProtocol::Eager } else { RebalanceProtocol::Cooperative },
            random,
            broker,
            clients: Vec::new(),
            next_client_number: 0,
            responses: BTreeMap::new(),
            outcome: Outcome::default(),
        }
    }

    pub(crate) fn run(mut self) -> Outcome {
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
            10..12 => self.broker.add_partition(self.random.usize(..TOPICS.len())),
            12..15 => self.crash(0),
            15..20 => {
                let pause_ms = self.random.u64(..12_000);
                self.advance_to(self.broker.now.monotonic_ms + pause_ms);
            }
            _ if self.clients.is_empty() => {}
            _ => {
                let client = self.random.usize(..self.clients.len());
                match roll {
                    20..22 => drop(self.clients.remove(client)),
                    22..26 => self.leave(client),
                    // Remove consumer protocol members often enough to trigger downgrades.
                    26..34 => match self.clients.iter().position(Client::is_consumer) {
                        Some(consumer) => self.leave(consumer),
                        None => self.advance_client(client, true),
                    },
                    _ => self.advance_client(client, true),
                }
            }
        }
    }

    fn add_client(&mut self) {
        self.next_client_number += 1;
        let protocol = if self.random.usize(..3) == 0 { RebalanceProtocol::Consumer } else { self.classic_protocol };
        self.clients.push(Client::new(protocol, format!("client-{}", self.next_client_number)));
    }

    fn partition_counts(&self) -> [i32; 2] {
        std::array::from_fn(|topic| self.broker.partition_count(topic))
    }

    /// Restarts the coordinator from the log without its last `lost` records.
    fn crash(&mut self, lost: usize) {
        self.outcome.crashes += 1;
        self.broker.restart(lost);
        self.responses.clear();
        for client in &mut self.clients {
            client.on_no_response();
        }
    }

    /// Applies a call's output. Returns false if the coordinator crashed before sending the responses.
    fn apply_output(&mut self, out: Output<GroupCoordinator>, may_crash: bool) -> bool {
        let migration = Migration::of(&out.records);
        let records = out.records.len();
        self.broker.append(&out.records);
        if may_crash && records > 0 && self.random.usize(..10) == 0 {
            let lost = match migration {
                // A migration's records are appended atomically, so a crash loses all of them or none.
                Some(_) => self.random.choice([0, records]).expect("the list is not empty"),
                None => self.random.usize(..=records),
            };
            self.outcome.migrations_lost += u64::from(migration.is_some() && lost > 0);
            self.crash(lost);
            return false;
        }
        self.outcome.upgrades += u64::from(migration == Some(Migration::Upgrade));
        self.outcome.downgrades += u64::from(migration == Some(Migration::Downgrade));
        self.responses.extend(out.replies.into_iter().map(|reply| (reply.to.0, reply.response)));
        true
    }

    fn advance_to(&mut self, until_ms: u64) {
        while let Some(out) = self.broker.expire_next(until_ms) {
            self.apply_output(out, false);
        }
        // Simulate clients noticing on their own that their session has expired.
        let members = self.members();
        for client in &mut self.clients {
            if client.epoch > 0 && !members.contains(&client.member_id) {
                client.on_membership_lost();
            }
        }
    }

    fn members(&mut self) -> BTreeSet<String> {
        let Some(GroupResponse::ConsumerDescribe(groups)) =
            self.call(GroupRequest::ConsumerDescribe(vec!["g".into()]), false)
        else {
            panic!("expected ConsumerDescribe")
        };
        let consumers = groups.into_iter().flatten().flat_map(|group| group.members).map(|member| member.member_id);
        let classic_members =
            self.broker.machine.describe(&["g".into()]).remove(0).members.into_iter().map(|member| member.member_id);
        consumers.chain(classic_members).collect()
    }

    fn send(&mut self, request: GroupRequest, with_faults: bool) -> Option<u64> {
        if with_faults && self.random.usize(..12) == 0 {
            return None;
        }
        let (request_id, out) = self.broker.handle(request);
        let arrived = self.apply_output(out, with_faults);
        if arrived && with_faults && self.random.usize(..12) == 0 {
            self.responses.remove(&request_id);
            return None;
        }
        arrived.then_some(request_id)
    }

    fn call(&mut self, request: GroupRequest, with_faults: bool) -> Option<GroupResponse> {
        let request_id = self.send(request, with_faults)?;
        self.responses.remove(&request_id)
    }

    fn advance_client(&mut self, index: usize, with_faults: bool) {
        if self.clients[index].is_consumer() {
            let client = &self.clients[index];
            let request = client.consumer_heartbeat(client.epoch, &self.broker.topics);
            let response = self.call(GroupRequest::ConsumerHeartbeat(Box::new(request)), with_faults);
            match response {
                Some(GroupResponse::ConsumerHeartbeat(response)) => {
                    self.outcome.revocations += u64::from(self.clients[index].on_heartbeat_response(response));
                }
                None => self.clients[index].on_no_response(),
                other => panic!("{other:?}"),
            }
            return;
        }
        match self.clients[index].phase {
            Phase::Unjoined => {
                self.next_client_number += 1;
                let request = self.clients[index].join(self.next_client_number as u64, &self.broker.topics);
                if let Some(request_id) = self.send(request, with_faults) {
                    self.clients[index].phase = Phase::Joining(request_id);
                }
            }
            Phase::Joining(request_id) => {
                if let Some(GroupResponse::Join(response)) = self.responses.remove(&request_id) {
                    let partition_counts = self.partition_counts();
                    self.clients[index].on_join_response(response, partition_counts);
                    if self.clients[index].phase == Phase::Syncing(0) {
                        self.send_sync(index, with_faults);
                    }
                }
            }
            Phase::Syncing(request_id) => {
                if let Some(GroupResponse::Sync(response)) = self.responses.remove(&request_id) {
                    self.outcome.revocations += u64::from(self.clients[index].on_sync_response(response));
                }
            }
            Phase::Stable => {
                let request = self.clients[index].classic_heartbeat();
                if let Some(GroupResponse::Heartbeat(error)) = self.call(request, with_faults)
                    && error.is_error()
                {
                    self.outcome.rejoins_requested += 1;
                    self.clients[index].on_error(error);
                }
            }
        }
    }

    fn send_sync(&mut self, index: usize, with_faults: bool) {
        let request = self.clients[index].sync(&self.broker.topics);
        match self.send(request, with_faults) {
            Some(request_id) => self.clients[index].phase = Phase::Syncing(request_id),
            None => self.clients[index].on_no_response(),
        }
    }

    fn leave(&mut self, index: usize) {
        let client = self.clients.remove(index);
        if client.is_consumer() && client.epoch > 0 {
            let request = client.consumer_heartbeat(-1, &self.broker.topics);
            self.call(GroupRequest::ConsumerHeartbeat(Box::new(request)), true);
        } else if !client.is_consumer() && !client.member_id.is_empty() {
            let members = vec![LeavingMember { member_id: client.member_id, group_instance_id: None, reason: None }];
            self.call(GroupRequest::Leave(LeaveRequest { group_id: "g".into(), members }), true);
        }
    }

    fn check_exclusive_ownership(&self) {
        let mut owners = BTreeMap::new();
        for client in &self.clients {
            for partition in &client.owned_partitions {
                let other = owners.insert(partition, &client.name);
                assert_eq!(other, None, "{partition:?} is also owned by {}", client.name);
            }
        }
    }

    /// Runs without faults, with every client heartbeating.
    fn run_without_faults(&mut self) {
        for _ in 0..100 {
            for client in 0..self.clients.len() {
                self.advance_client(client, false);
                self.check_exclusive_ownership();
            }
            self.advance_to(self.broker.now.monotonic_ms + 1_000);
        }
    }

    fn check_balanced(&mut self) {
        let Some(fewest) = self.clients.iter().map(|client| client.owned_partitions.len()).min() else { return };
        let expected = if self.clients.iter().any(Client::is_consumer) { "consumer" } else { "classic" };
        let listed = self.broker.machine.list(&ListRequest::default());
        assert_eq!(listed.iter().map(|group| group.group_type).collect::<Vec<_>>(), [expected], "{listed:?}");
        assert_eq!(listed[0].state, "Stable");
        let owned: BTreeSet<(usize, i32)> =
            self.clients.iter().flat_map(|client| client.owned_partitions.clone()).collect();
        let partition_counts = self.partition_counts();
        // In a classic group only the leader reacts to new partitions, and the simulated leader does not. Partitions
        // added after the last generation may therefore be unassigned.
        let all: BTreeSet<_> =
            (0..TOPICS.len()).flat_map(|topic| (0..partition_counts[topic]).map(move |p| (topic, p))).collect();
        if expected == "consumer" {
            assert_eq!(owned, all, "every partition is assigned");
        } else {
            assert!(owned.is_subset(&all) && !owned.is_empty());
        }
        for client in &self.clients {
            assert!(client.owned_partitions.len() <= fewest + 1, "{} has more than its share", client.name);
        }
    }

    fn check_no_state_remains(&mut self) {
        self.clients.clear();
        self.advance_to(self.broker.now.monotonic_ms + 700_000);
        self.call(GroupRequest::DeleteGroups(vec!["g".into()]), false);
        assert_eq!(self.broker.machine.counts(), Default::default());
        self.crash(0);
        assert_eq!(self.broker.machine.counts(), Default::default(), "no state remains after a reload");
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Migration {
    Upgrade,
    Downgrade,
}

impl Migration {
    /// Returns the protocol migration that `records` perform, if any. An upgrade is recognized by members of both
    /// protocols, not by the classic group's tombstone, because a classic group that never had an assignment has no
    /// record to delete.
    fn of(records: &[GroupRecord]) -> Option<Migration> {
        let becomes_classic = records.iter().any(|record| {
            matches!(record, GroupRecord::GroupMetadata { value: Some(value), .. } if !value.members.is_empty())
        });
        let uses_classic = |record: &GroupRecord| match record {
            GroupRecord::Consumer { record: ConsumerRecord::Member { value: Some(value), .. }, .. } => {
                Some(value.classic.is_some())
            }
            _ => None,
        };
        let member_protocols: BTreeSet<bool> = records.iter().filter_map(uses_classic).collect();
        let deletes_consumer_group =
            |record: &GroupRecord| matches!(record, GroupRecord::Consumer { record: ConsumerRecord::Epoch(None), .. });
        if member_protocols.len() == 2 {
            Some(Migration::Upgrade)
        } else if becomes_classic && records.iter().any(deletes_consumer_group) {
            Some(Migration::Downgrade)
        } else {
            None
        }
    }
}

fn new_machine() -> GroupCoordinator {
    GroupCoordinator::new(GroupConfig { initial_rebalance_delay_ms: 0, ..GroupConfig::default() })
}
