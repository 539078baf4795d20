//! A simulated classic consumer with one request in flight at a time.

use std::collections::BTreeMap;

use bytes::Bytes;
use coordinators::group::{
    CommitPartition, CommitTopic, Committer, GroupRequest, GroupResponse, HeartbeatRequest, JoinRequest, JoinResponse,
    LeaveRequest, LeavingMember, OffsetCommitRequest, SyncRequest, Topics,
};
use protocol::{ErrorCode, Uuid};

pub(crate) const PARTITIONS: i32 = 2;
pub(crate) const TOPICS: [&str; 3] = ["orders", "payments", "stock"];
pub(crate) const HEARTBEAT_MS: u64 = 2_500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Needs to send JoinGroup.
    Unjoined,
    /// Has joined and needs to send SyncGroup.
    Joined,
    /// Has its assignment.
    Stable,
}

pub(crate) struct Client {
    pub(crate) group_id: String,
    pub(crate) instance: Option<String>,
    /// Whether the client uses JoinGroup below v4, which joins without first requesting a member ID (KIP-394).
    pub(crate) is_legacy: bool,
    /// Whether the client uses JoinGroup v9, whose response can tell the leader to skip the assignment.
    pub(crate) skips_assignment: bool,
    pub(crate) topics: Vec<&'static str>,
    /// The subscription of the last JoinGroup.
    joined_topics: Vec<&'static str>,
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) is_running: bool,
    pub(crate) phase: Phase,
    pub(crate) member_id: String,
    pub(crate) generation_id: i32,
    pub(crate) owned: Vec<String>,
    /// Each member's assignment, which this client sends in SyncGroup if it is the group leader.
    assignments: Vec<(String, Bytes)>,
    /// The ID of the request in flight, and the time in ms at which it times out.
    pub(crate) in_flight: Option<(u64, u64)>,
    pub(crate) next_heartbeat_ms: u64,
    pub(crate) next_try_ms: u64,
    pub(crate) fenced: u64,
}

impl Client {
    pub(crate) fn new(group_id: &str, rng: &mut fastrand::Rng) -> Client {
        Client {
            group_id: group_id.to_owned(),
            instance: rng.bool().then(|| format!("instance-{}", rng.u8(0..3))),
            is_legacy: rng.u8(0..4) == 0,
            skips_assignment: rng.bool(),
            topics: random_topics(rng),
            joined_topics: Vec::new(),
            session_timeout_ms: rng.i32(6_000..10_000),
            rebalance_timeout_ms: rng.i32(4_000..12_000),
            is_running: rng.bool(),
            phase: Phase::Unjoined,
            member_id: String::new(),
            generation_id: -1,
            owned: Vec::new(),
            assignments: Vec::new(),
            in_flight: None,
            next_heartbeat_ms: 0,
            next_try_ms: 0,
            fenced: 0,
        }
    }

    /// Simulates a crash, which loses all of the client's state.
    pub(crate) fn crash(&mut self) {
        self.is_running = false;
        self.reset_membership();
        self.in_flight = None;
    }

    fn reset_membership(&mut self) {
        self.phase = Phase::Unjoined;
        self.member_id.clear();
        self.generation_id = -1;
        self.owned.clear();
    }

    fn require_rejoin(&mut self) {
        self.phase = Phase::Unjoined;
        self.owned.clear();
    }

    /// Whether the subscription has changed since the last join.
    pub(crate) fn has_subscription_changed(&self) -> bool {
        self.joined_topics != self.topics
    }

    pub(crate) fn join(&mut self, unique_number: u64) -> GroupRequest {
        self.joined_topics.clone_from(&self.topics);
        self.require_rejoin();
        let metadata = subscription(&self.topics);
        let id_prefix = self.instance.clone().unwrap_or_else(|| "client".to_owned());
        GroupRequest::Join(JoinRequest {
            group_id: self.group_id.clone(),
            member_id: self.member_id.clone(),
            fresh_member_id: format!("{id_prefix}-{unique_number}"),
            group_instance_id: self.instance.clone(),
            client_id: "client".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            protocol_type: "consumer".to_owned(),
            protocols: vec![("sticky".to_owned(), metadata.clone()), ("range".to_owned(), metadata)],
            require_known_member_id: !self.is_legacy,
            supports_skipping_assignment: self.skips_assignment,
            reason: None,
            topics: Topics::default(),
        })
    }

    pub(crate) fn sync(&self) -> GroupRequest {
        GroupRequest::Sync(SyncRequest {
            group_id: self.group_id.clone(),
            generation_id: self.generation_id,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance.clone(),
            protocol_type: Some("consumer".to_owned()),
            protocol_name: Some("sticky".to_owned()),
            assignments: self.assignments.clone(),
            topics: Topics::default(),
        })
    }

    pub(crate) fn heartbeat(&self) -> GroupRequest {
        GroupRequest::Heartbeat(HeartbeatRequest {
            group_id: self.group_id.clone(),
            generation_id: self.generation_id,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance.clone(),
        })
    }

    pub(crate) fn leave(&self) -> GroupRequest {
        let member = LeavingMember {
            member_id: self.member_id.clone(),
            group_instance_id: self.instance.clone(),
            reason: Some("going home".to_owned()),
        };
        GroupRequest::Leave(LeaveRequest { group_id: self.group_id.clone(), members: vec![member] })
    }

    /// Builds a commit for one of the client's owned partitions.
    pub(crate) fn commit(&self, owned_index: usize, offset: i64) -> GroupRequest {
        let (topic, partition) = self.owned[owned_index].split_once(':').expect("topic:partition");
        let committer = Committer {
            generation_id: self.generation_id,
            member_id: self.member_id.clone(),
            group_instance_id: self.instance.clone(),
        };
        commit(&self.group_id, committer, topic, partition.parse().expect("a number"), offset)
    }

    /// Handles the response to the request in flight. `None` means that the coordinator has moved.
    pub(crate) fn on_response(&mut self, response: Option<&GroupResponse>, now_ms: u64) {
        self.in_flight = None;
        self.next_try_ms = now_ms + 100;
        match response {
            None => {}
            Some(GroupResponse::Join(response)) => self.on_join_response(response),
            Some(GroupResponse::Sync(response)) if response.error.is_none() => {
                self.phase = Phase::Stable;
                self.owned = owned_partitions(&response.assignment);
                self.next_heartbeat_ms = now_ms + HEARTBEAT_MS;
            }
            Some(GroupResponse::Sync(response)) => self.on_error(response.error),
            Some(GroupResponse::Heartbeat(error)) => {
                self.next_heartbeat_ms = now_ms + HEARTBEAT_MS;
                self.on_error(*error);
            }
            Some(GroupResponse::OffsetCommit(topics)) => self.on_error(topics[0].partitions[0].1),
            Some(other) => panic!("unexpected response: {other:?}"),
        }
    }

    fn on_join_response(&mut self, response: &JoinResponse) {
        if response.error == ErrorCode::MEMBER_ID_REQUIRED {
            self.member_id.clone_from(&response.member_id);
        } else if response.error.is_error() {
            self.on_error(response.error);
        } else {
            assert_eq!(response.protocol_name.as_deref(), Some("sticky"));
            self.member_id.clone_from(&response.member_id);
            self.generation_id = response.generation_id;
            self.phase = Phase::Joined;
            let is_leader = response.leader == response.member_id && !response.skip_assignment;
            self.assignments = if is_leader { assign(response) } else { Vec::new() };
        }
    }

    fn on_error(&mut self, error: ErrorCode) {
        match error {
            ErrorCode::NONE => {}
            ErrorCode::UNKNOWN_MEMBER_ID => self.reset_membership(),
            ErrorCode::REBALANCE_IN_PROGRESS => self.require_rejoin(),
            ErrorCode::ILLEGAL_GENERATION => {
                self.require_rejoin();
                self.generation_id = -1;
            }
            ErrorCode::FENCED_INSTANCE_ID => {
                self.fenced += 1;
                self.crash();
            }
            other => panic!("a client cannot recover from {other}"),
        }
    }
}

pub(crate) fn random_topics(rng: &mut fastrand::Rng) -> Vec<&'static str> {
    let mut topics: Vec<&str> = TOPICS.into_iter().filter(|_| rng.bool()).collect();
    if topics.is_empty() {
        topics.push(TOPICS[rng.usize(0..TOPICS.len())]);
    }
    topics
}

pub(crate) fn commit(
    group_id: &str,
    committer: Committer,
    topic: &str,
    partition_index: i32,
    offset: i64,
) -> GroupRequest {
    let partitions = vec![CommitPartition {
        partition_index,
        committed_offset: offset,
        committed_leader_epoch: 1,
        commit_timestamp_ms: None,
        committed_metadata: None,
    }];
    GroupRequest::OffsetCommit(OffsetCommitRequest {
        group_id: group_id.to_owned(),
        committer,
        retention_time_ms: None,
        supports_group_id_not_found: false,
        topics: vec![CommitTopic { name: topic.to_owned(), topic_id: Uuid::ZERO, partitions }],
    })
}

/// Assigns each topic's partitions round-robin to its subscribers.
fn assign(response: &JoinResponse) -> Vec<(String, Bytes)> {
    let mut assignments: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for topic in TOPICS {
        let subscribers =
            response.members.iter().filter(|member| subscribed_topics(&member.metadata).iter().any(|t| t == topic));
        let subscribers: Vec<&str> = subscribers.map(|member| member.member_id.as_str()).collect();
        for (partition, subscriber) in (0..PARTITIONS).zip(subscribers.iter().cycle()) {
            assignments.entry(subscriber).or_default().push(format!("{topic}:{partition}"));
        }
    }
    assignments.into_iter().map(|(member_id, owned)| (member_id.to_owned(), Bytes::from(owned.join(",")))).collect()
}

/// The partitions in an assignment, as `topic:partition`.
pub(crate) fn owned_partitions(assignment: &[u8]) -> Vec<String> {
    let text = std::str::from_utf8(assignment).expect("our own assignments are text");
    text.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

fn subscription(topics: &[&str]) -> Bytes {
    let mut bytes = vec![0, 0, 0, 0, 0, u8::try_from(topics.len()).expect("the count fits in u8")];
    for topic in topics {
        bytes.extend([0, u8::try_from(topic.len()).expect("the length fits in u8")]);
        bytes.extend(topic.as_bytes());
    }
    bytes.extend([0xff; 4]);
    Bytes::from(bytes)
}

/// The topics in a subscription.
pub(crate) fn subscribed_topics(metadata: &[u8]) -> Vec<String> {
    let count = metadata.get(5).copied().unwrap_or(0);
    let mut rest = metadata.get(6..).unwrap_or_default();
    let mut topics = Vec::new();
    for _ in 0..count {
        let (name, after) = rest[2..].split_at(usize::from(rest[1]));
        topics.push(String::from_utf8(name.to_vec()).expect("our own subscriptions are text"));
        rest = after;
    }
    topics
}
