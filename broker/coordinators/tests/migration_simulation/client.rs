//! A simulated consumer of either group protocol.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use coordinators::group::{
    ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, GroupRequest, HeartbeatRequest, JoinRequest, JoinResponse,
    SyncRequest, SyncResponse, Topics,
};
use protocol::internal::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition};
use protocol::{ErrorCode, Uuid};

use super::group_broker::id;

pub(crate) const TOPICS: [&str; 2] = ["a", "b"];

/// A client's rebalance protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RebalanceProtocol {
    Consumer,
    /// The classic protocol with eager rebalancing: the client revokes all partitions before it rejoins.
    Eager,
    /// The classic protocol with cooperative rebalancing: the client keeps its partitions until an assignment revokes
    /// them.
    Cooperative,
}

/// The phase of a classic client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Unjoined,
    Joining(u64),
    Syncing(u64),
    Stable,
}

pub(crate) struct Client {
    pub(crate) protocol: RebalanceProtocol,
    pub(crate) name: String,
    /// Empty until a classic client receives its ID.
    pub(crate) member_id: String,
    /// The member epoch or generation ID; 0 while not a member.
    pub(crate) epoch: i32,
    pub(crate) owned_partitions: BTreeSet<(usize, i32)>,
    pub(crate) phase: Phase,
    needs_full_request: bool,
    /// The assignment that the client has computed as the leader and not sent yet.
    assignments: Vec<(String, Bytes)>,
}

impl Client {
    pub(crate) fn new(protocol: RebalanceProtocol, name: String) -> Client {
        let member_id = if protocol == RebalanceProtocol::Consumer { name.clone() } else { String::new() };
        Client {
            protocol,
            name,
            member_id,
            epoch: 0,
            owned_partitions: BTreeSet::new(),
            phase: Phase::Unjoined,
            needs_full_request: true,
            assignments: Vec::new(),
        }
    }

    pub(crate) fn is_consumer(&self) -> bool {
        self.protocol == RebalanceProtocol::Consumer
    }

    /// Resets the client after it has lost its group membership.
    pub(crate) fn on_membership_lost(&mut self) {
        self.owned_partitions.clear();
        self.epoch = 0;
        self.phase = Phase::Unjoined;
        self.needs_full_request = true;
        if !self.is_consumer() {
            self.member_id.clear();
        }
    }

    /// Handles a request that got no response.
    pub(crate) fn on_no_response(&mut self) {
        self.needs_full_request = true;
        if matches!(self.phase, Phase::Joining(_) | Phase::Syncing(_)) {
            self.phase = Phase::Unjoined;
        }
    }

    pub(crate) fn consumer_heartbeat(&self, epoch: i32, topics: &Topics) -> ConsumerHeartbeatRequest {
        let full = self.needs_full_request || epoch == 0;
        let mut owned = BTreeMap::<Uuid, Vec<i32>>::new();
        for (topic, partition) in &self.owned_partitions {
            owned.entry(id(*topic)).or_default().push(*partition);
        }
        ConsumerHeartbeatRequest {
            group_id: "g".into(),
            member_id: self.member_id.clone(),
            fresh_member_id: String::new(),
            member_epoch: epoch,
            instance_id: None,
            rack_id: None,
            rebalance_timeout_ms: full.then_some(60_000),
            subscribed_topic_names: full.then(|| TOPICS.map(str::to_owned).to_vec()),
            subscribed_topic_regex: None,
            server_assignor: None,
            owned_partitions: full.then(|| owned.into_iter().collect()),
            client_id: "client".into(),
            client_host: "/127.0.0.1".into(),
            topics: topics.clone(),
            session_timeout_ms: None,
            heartbeat_interval_ms: None,
        }
    }

    /// Handles a heartbeat response and returns whether it revokes partitions.
    pub(crate) fn on_heartbeat_response(&mut self, response: ConsumerHeartbeatResponse) -> bool {
        match response.error {
            ErrorCode::NONE => {}
            ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::GROUP_ID_NOT_FOUND => {
                self.on_membership_lost();
                return false;
            }
            other => panic!("{other:?} {:?}", response.error_message),
        }
        self.epoch = response.member_epoch;
        self.needs_full_request = false;
        let Some(assignment) = response.assignment else { return false };
        let topic = |wanted: &Uuid| (0..TOPICS.len()).find(|topic| id(*topic) == *wanted).unwrap();
        let assigned = assignment.iter().flat_map(|(id, partitions)| partitions.iter().map(move |p| (topic(id), *p)));
        let assigned: BTreeSet<(usize, i32)> = assigned.collect();
        let revokes = !self.owned_partitions.is_subset(&assigned);
        self.needs_full_request = revokes;
        self.owned_partitions = assigned;
        revokes
    }

    pub(crate) fn join(&mut self, unique_number: u64, topics: &Topics) -> GroupRequest {
        if self.protocol == RebalanceProtocol::Eager {
            self.owned_partitions.clear();
        }
        let subscription = ConsumerProtocolSubscription {
            topics: TOPICS.map(str::to_owned).to_vec(),
            owned_partitions: with_topic_names(&self.owned_partitions),
            generation_id: self.epoch,
            ..Default::default()
        };
        GroupRequest::Join(JoinRequest {
            group_id: "g".into(),
            member_id: self.member_id.clone(),
            fresh_member_id: format!("{}-{unique_number}", self.name),
            group_instance_id: None,
            client_id: "client".into(),
            client_host: "/127.0.0.1".into(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 60_000,
            protocol_type: "consumer".into(),
            protocols: vec![("only".into(), internal::encode(&subscription, 2))],
            require_known_member_id: true,
            supports_skipping_assignment: false,
            reason: None,
            topics: topics.clone(),
        })
    }

    pub(crate) fn on_join_response(&mut self, response: JoinResponse, partition_counts: [i32; 2]) {
        self.phase = Phase::Unjoined;
        match response.error {
            ErrorCode::NONE => {}
            ErrorCode::MEMBER_ID_REQUIRED => return self.member_id = response.member_id,
            ErrorCode::REBALANCE_IN_PROGRESS => return,
            ErrorCode::UNKNOWN_MEMBER_ID => return self.on_membership_lost(),
            other => panic!("{other:?}"),
        }
        self.member_id = response.member_id;
        self.epoch = response.generation_id;
        self.phase = Phase::Syncing(0);
        self.assignments = if response.leader == self.member_id {
            compute_assignments(&response.members, partition_counts)
        } else {
            Vec::new()
        };
    }

    pub(crate) fn sync(&mut self, topics: &Topics) -> GroupRequest {
        GroupRequest::Sync(SyncRequest {
            group_id: "g".into(),
            generation_id: self.epoch,
            member_id: self.member_id.clone(),
            group_instance_id: None,
            protocol_type: Some("consumer".into()),
            protocol_name: Some("only".into()),
            assignments: std::mem::take(&mut self.assignments),
            topics: topics.clone(),
        })
    }

    /// Handles a SyncGroup response and returns whether it revokes partitions.
    pub(crate) fn on_sync_response(&mut self, response: SyncResponse) -> bool {
        self.phase = Phase::Unjoined;
        if response.error.is_error() {
            self.on_error(response.error);
            return false;
        }
        let assigned = if response.assignment.is_empty() {
            BTreeSet::new()
        } else {
            let decoded: ConsumerProtocolAssignment = internal::decode(response.assignment).unwrap();
            with_topic_indexes(&decoded.assigned_partitions)
        };
        let revokes = !self.owned_partitions.is_subset(&assigned);
        self.owned_partitions = assigned;
        // A client that revoked partitions rejoins immediately.
        self.phase = if revokes { Phase::Unjoined } else { Phase::Stable };
        revokes
    }

    pub(crate) fn classic_heartbeat(&self) -> GroupRequest {
        GroupRequest::Heartbeat(HeartbeatRequest {
            group_id: "g".into(),
            generation_id: self.epoch,
            member_id: self.member_id.clone(),
            group_instance_id: None,
        })
    }

    pub(crate) fn on_error(&mut self, error: ErrorCode) {
        match error {
            ErrorCode::REBALANCE_IN_PROGRESS => self.phase = Phase::Unjoined,
            ErrorCode::ILLEGAL_GENERATION => {
                // The client keeps its member ID but treats its partitions as lost.
                let member_id = std::mem::take(&mut self.member_id);
                self.on_membership_lost();
                self.member_id = member_id;
            }
            ErrorCode::UNKNOWN_MEMBER_ID => self.on_membership_lost(),
            other => panic!("{other:?}"),
        }
    }
}

fn with_topic_names(partitions: &BTreeSet<(usize, i32)>) -> Vec<TopicPartition> {
    let of = |topic: usize| partitions.iter().filter(move |(of, _)| *of == topic).map(|(_, partition)| *partition);
    let topic =
        |(index, name): (usize, &&str)| TopicPartition { topic: (*name).to_owned(), partitions: of(index).collect() };
    TOPICS.iter().enumerate().map(topic).filter(|topic| !topic.partitions.is_empty()).collect()
}

fn with_topic_indexes(topics: &[TopicPartition]) -> BTreeSet<(usize, i32)> {
    let topic = |topic_name: &str| TOPICS.iter().position(|name| *name == topic_name).unwrap();
    topics.iter().flat_map(|of| of.partitions.iter().map(|partition| (topic(&of.topic), *partition))).collect()
}

/// Computes the leader's balanced, sticky assignment, withholding partitions that another member still owns.
fn compute_assignments(
    members: &[coordinators::group::JoinedMember],
    partition_counts: [i32; 2],
) -> Vec<(String, Bytes)> {
    let claims = members.iter().map(|member| {
        let subscription: ConsumerProtocolSubscription = internal::decode(member.metadata.clone()).unwrap();
        with_topic_indexes(&subscription.owned_partitions)
    });
    let claims: Vec<BTreeSet<(usize, i32)>> = claims.collect();
    let all =
        || (0..TOPICS.len()).flat_map(|topic| (0..partition_counts[topic]).map(move |partition| (topic, partition)));
    let total = all().count();
    let quota = |member: usize| total / members.len() + usize::from(member < total % members.len());
    let mut shares: Vec<BTreeSet<(usize, i32)>> = vec![BTreeSet::new(); members.len()];
    let mut assigned = BTreeSet::new();
    for (member, claimed) in claims.iter().enumerate() {
        for partition in claimed.iter().filter(|partition| partition.1 < partition_counts[partition.0]) {
            if shares[member].len() < quota(member) && assigned.insert(*partition) {
                shares[member].insert(*partition);
            }
        }
    }
    for partition in all().filter(|partition| !assigned.contains(partition)) {
        let member = (0..members.len()).find(|member| shares[*member].len() < quota(*member)).unwrap();
        shares[member].insert(partition);
    }
    for (member, share) in shares.iter_mut().enumerate() {
        share.retain(|partition| (0..claims.len()).all(|other| other == member || !claims[other].contains(partition)));
    }
    let encoded = |share: &BTreeSet<(usize, i32)>| {
        let value = ConsumerProtocolAssignment { assigned_partitions: with_topic_names(share), ..Default::default() };
        internal::encode(&value, 1)
    };
    members.iter().zip(&shares).map(|(member, share)| (member.member_id.clone(), encoded(share))).collect()
}
