//! Online migration between group protocols (KIP-848), driven by raw requests across a broker crash.

use bytes::Bytes;
use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::internal::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use protocol::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use protocol::messages::consumer_group_heartbeat::*;
use protocol::messages::heartbeat::HeartbeatRequest;
use protocol::messages::join_group::*;
use protocol::messages::list_groups::ListGroupsRequest;
use protocol::messages::sync_group::*;
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

const GROUP: &str = "movers";
/// The last JoinGroup version that does not require rejoining with the assigned member ID.
const JOIN_VERSION: i16 = 3;

struct ClassicMember {
    connection: Connection,
    member_id: String,
    generation_id: i32,
}

impl ClassicMember {
    async fn join(&mut self) -> JoinGroupResponse {
        let subscription = ConsumerProtocolSubscription { topics: vec!["work".into()], ..Default::default() };
        let metadata = internal::encode(&subscription, 1);
        let request = JoinGroupRequest {
            group_id: GROUP.into(),
            session_timeout_ms: 30_000,
            rebalance_timeout_ms: 30_000,
            member_id: self.member_id.clone(),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata }],
            ..Default::default()
        };
        let response = self.connection.send_version(&request, JOIN_VERSION).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::NONE);
        (self.member_id, self.generation_id) = (response.member_id.clone(), response.generation_id);
        response
    }

    /// Sends SyncGroup, with `assignment` if this member is the leader. Returns the assigned partitions.
    async fn sync(&mut self, assignment: Option<Bytes>) -> Vec<i32> {
        let own_assignment = |assignment| SyncGroupRequestAssignment { member_id: self.member_id.clone(), assignment };
        let request = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: self.generation_id,
            member_id: self.member_id.clone(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: assignment.map(own_assignment).into_iter().collect(),
            ..Default::default()
        };
        let response = self.connection.send(&request).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::NONE);
        let read: ConsumerProtocolAssignment = internal::decode(response.assignment).unwrap();
        read.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    async fn heartbeat(&self) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: self.generation_id,
            member_id: self.member_id.clone(),
            ..Default::default()
        };
        self.connection.send(&request).await.unwrap().error_code
    }
}

fn assignment_of_all_partitions() -> Bytes {
    let partitions = internal::TopicPartition { topic: "work".into(), partitions: vec![0, 1, 2, 3] };
    internal::encode(&ConsumerProtocolAssignment { assigned_partitions: vec![partitions], ..Default::default() }, 1)
}

fn heartbeat(member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
    let is_joining = member_epoch == 0;
    ConsumerGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "new".into(),
        member_epoch,
        rebalance_timeout_ms: if is_joining { 60_000 } else { -1 },
        subscribed_topic_names: is_joining.then(|| vec!["work".into()]),
        topic_partitions: is_joining.then(Vec::new),
        ..Default::default()
    }
}

async fn group_type(connection: &Connection) -> (String, String) {
    let listed = connection.send(&ListGroupsRequest::default()).await.unwrap().groups;
    assert_eq!(listed.len(), 1);
    (listed[0].group_type.clone(), listed[0].group_state.clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_migrates_from_classic_to_consumer_and_back_across_crashes() {
    let mut broker = BrokerProcess::start(&["offsets.topic.num.partitions=2", "group.initial.rebalance.delay.ms=0"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "work", 4, &[]).await;
    cluster.coordinator(GROUP).await.unwrap();
    let connect = async |broker: &BrokerProcess| Connection::connect(&broker.address, "old").await.unwrap();
    let mut classic = ClassicMember { connection: connect(&broker).await, member_id: String::new(), generation_id: -1 };
    classic.join().await;
    assert_eq!(classic.sync(Some(assignment_of_all_partitions())).await, [0, 1, 2, 3]);
    assert_eq!(classic.heartbeat().await, ErrorCode::NONE);

    let joined = classic.connection.send(&heartbeat(0)).await.unwrap();
    assert_eq!((joined.error_code, joined.member_epoch), (ErrorCode::NONE, 2));
    assert_eq!(joined.assignment.unwrap().topic_partitions.len(), 0, "the classic member owns all partitions");
    assert_eq!(group_type(&classic.connection).await.0, "consumer");

    broker.crash();
    let mut broker = broker.restart();
    classic.connection = connect(&broker).await;
    assert_eq!(classic.heartbeat().await, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(classic.join().await.leader, "", "the group has no leader");
    assert_eq!((classic.generation_id, classic.sync(None).await.len()), (2, 2));
    assert_eq!(classic.heartbeat().await, ErrorCode::NONE);
    let response = classic.connection.send(&heartbeat(2)).await.unwrap();
    assert_eq!(response.assignment.unwrap().topic_partitions[0].partitions.len(), 2);
    let describe = ConsumerGroupDescribeRequest { group_ids: vec![GROUP.into()], ..Default::default() };
    let described = classic.connection.send(&describe).await.unwrap().groups.remove(0);
    let mut types: Vec<i8> = described.members.iter().map(|member| member.member_type).collect();
    types.sort_unstable();
    assert_eq!((described.group_state.as_str(), types), ("Stable", vec![0, 1]));

    let left = classic.connection.send(&heartbeat(-1)).await.unwrap();
    assert_eq!(left.error_code, ErrorCode::NONE);
    broker.crash();
    let broker = broker.restart();
    classic.connection = connect(&broker).await;
    assert_eq!(classic.heartbeat().await, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(group_type(&classic.connection).await, ("classic".into(), "PreparingRebalance".into()));
    assert_eq!(classic.join().await.leader, classic.member_id);
    assert_eq!((classic.generation_id, classic.sync(Some(assignment_of_all_partitions())).await.len()), (3, 4));
    assert_eq!(group_type(&classic.connection).await, ("classic".into(), "Stable".into()));
}

#[tokio::test]
async fn group_stays_classic_when_migration_policy_forbids_upgrade() {
    let broker =
        BrokerProcess::start(&["group.consumer.migration.policy=Downgrade", "group.initial.rebalance.delay.ms=0"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "work", 4, &[]).await;
    cluster.coordinator(GROUP).await.unwrap();
    let connection = Connection::connect(&broker.address, "old").await.unwrap();
    let mut classic = ClassicMember { connection, member_id: String::new(), generation_id: -1 };
    classic.join().await;
    classic.sync(Some(assignment_of_all_partitions())).await;
    let rejected = classic.connection.send(&heartbeat(0)).await.unwrap();
    assert_eq!(rejected.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(classic.heartbeat().await, ErrorCode::NONE);
}
