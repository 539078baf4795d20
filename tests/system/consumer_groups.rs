//! Consumer-protocol (KIP-848) groups, driven by raw requests across a broker crash.

use std::time::Instant;

use client::{Cluster, Connection};
use protocol::messages::consumer_group_describe::{ConsumerGroupDescribeRequest, DescribedGroup};
use protocol::messages::consumer_group_heartbeat::*;
use protocol::messages::delete_groups::DeleteGroupsRequest;
use protocol::messages::list_groups::ListGroupsRequest;
use protocol::messages::offset_commit::*;
use protocol::messages::offset_fetch::*;
use protocol::{ErrorCode, Uuid};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::create_topic;

const GROUP: &str = "workers";
const FIRST_EPOCH_VERSION: i16 = 9;

/// Sends the requests of one member.
struct Member {
    connection: Connection,
    id: &'static str,
    epoch: i32,
}

impl Member {
    async fn connect(broker: &BrokerProcess, id: &'static str, epoch: i32) -> Member {
        let connection = Connection::connect(&broker.address, id).await.unwrap();
        Member { connection, id, epoch }
    }

    async fn send(&mut self, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
        let request = ConsumerGroupHeartbeatRequest { group_id: GROUP.into(), member_id: self.id.into(), ..request };
        let response = self.connection.send(&request).await.unwrap();
        assert_eq!((response.error_code, &response.error_message), (ErrorCode::NONE, &None));
        self.epoch = response.member_epoch;
        response
    }

    async fn join(&mut self, pattern: &str) -> ConsumerGroupHeartbeatResponse {
        self.send(ConsumerGroupHeartbeatRequest {
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(Vec::new()),
            subscribed_topic_regex: Some(pattern.into()),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        })
        .await
    }

    async fn heartbeat(&mut self, owned: Option<(Uuid, &[i32])>) -> ConsumerGroupHeartbeatResponse {
        let owned = owned
            .map(|(topic_id, partitions)| vec![RequestedTopicPartitions { topic_id, partitions: partitions.to_vec() }]);
        let member_epoch = self.epoch;
        self.send(ConsumerGroupHeartbeatRequest { member_epoch, topic_partitions: owned, ..Default::default() }).await
    }

    async fn commit(&self, member_epoch: i32, offset: i64) -> ErrorCode {
        let partition = OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            member_id: self.id.into(),
            generation_id_or_member_epoch: member_epoch,
            topics: vec![OffsetCommitRequestTopic {
                name: "work".into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = self.connection.send_version(&request, FIRST_EPOCH_VERSION).await.unwrap();
        response.topics[0].partitions[0].error_code
    }

    async fn fetch(&self, member_epoch: i32) -> Result<i64, ErrorCode> {
        let topic = OffsetFetchRequestTopics { name: "work".into(), partition_indexes: vec![0], ..Default::default() };
        let group = OffsetFetchRequestGroup {
            group_id: GROUP.into(),
            member_id: Some(self.id.into()),
            member_epoch,
            topics: Some(vec![topic]),
        };
        let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        let response = self.connection.send_version(&request, FIRST_EPOCH_VERSION).await.unwrap();
        let group = &response.groups[0];
        if group.error_code.is_error() {
            Err(group.error_code)
        } else {
            Ok(group.topics[0].partitions[0].committed_offset)
        }
    }
}

fn assigned(response: &ConsumerGroupHeartbeatResponse) -> Vec<i32> {
    let topics = &response.assignment.as_ref().expect("an assignment").topic_partitions;
    topics.iter().flat_map(|topic| topic.partitions.clone()).collect()
}

async fn describe_group(connection: &Connection) -> DescribedGroup {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![GROUP.into()], ..Default::default() };
    connection.send(&request).await.unwrap().groups.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_reconcile_assignments_and_survive_broker_crash() {
    let mut broker = BrokerProcess::start(&["offsets.topic.num.partitions=2"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "work", 4, &[]).await;
    let topic_id = cluster.topic("work").await.unwrap().id;
    cluster.coordinator(GROUP).await.unwrap();

    let mut first = Member::connect(&broker, "first", 0).await;
    let joined = first.join("w.r[a-k]").await;
    assert_eq!((joined.member_epoch, joined.heartbeat_interval_ms, assigned(&joined)), (2, 5_000, vec![0, 1, 2, 3]));
    let mut second = Member::connect(&broker, "second", 0).await;
    assert_eq!(assigned(&second.join("work").await), Vec::<i32>::new());
    assert_eq!(describe_group(&first.connection).await.group_state, "Reconciling");
    let kept = assigned(&first.heartbeat(None).await);
    assert_eq!((first.epoch, kept.len()), (2, 2), "revocation precedes the epoch bump");
    first.heartbeat(Some((topic_id, &kept))).await;
    assert_eq!(first.epoch, 3);
    assert_eq!(assigned(&second.heartbeat(None).await).len(), 2);

    let group = describe_group(&first.connection).await;
    assert_eq!((group.group_state.as_str(), group.group_epoch, group.assignment_epoch), ("Stable", 3, 3));
    assert_eq!((group.assignor_name.as_str(), group.members.len()), ("uniform", 2));
    assert!(group.members.iter().all(|member| member.assignment == member.target_assignment));
    let list = ListGroupsRequest { types_filter: vec!["consumer".into()], ..Default::default() };
    let listed = first.connection.send(&list).await.unwrap().groups;
    assert_eq!(
        (listed.len(), listed[0].group_state.as_str(), listed[0].group_type.as_str()),
        (1, "Stable", "consumer")
    );

    assert_eq!(first.commit(3, 7).await, ErrorCode::NONE);
    assert_eq!(first.commit(4, 8).await, ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!((first.fetch(3).await, first.fetch(2).await), (Ok(7), Err(ErrorCode::STALE_MEMBER_EPOCH)));

    broker.crash();
    let broker = broker.restart();
    let mut first = Member::connect(&broker, "first", first.epoch).await;
    let mut second = Member::connect(&broker, "second", second.epoch).await;
    let started = Instant::now();
    while describe_group(&first.connection).await.group_state != "Stable" {
        assert!(started.elapsed() < DEADLINE);
    }
    for member in [&mut first, &mut second] {
        let response = member.heartbeat(None).await;
        assert_eq!((response.member_epoch, response.assignment), (3, None), "the assignment is unchanged");
    }
    assert_eq!(first.fetch(3).await, Ok(7));

    for member in [&mut first, &mut second] {
        let member_epoch = -1;
        let left = member.send(ConsumerGroupHeartbeatRequest { member_epoch, ..Default::default() }).await;
        assert_eq!(left.member_epoch, -1);
    }
    let delete = DeleteGroupsRequest { groups_names: vec![GROUP.into()] };
    let deleted = first.connection.send(&delete).await.unwrap();
    assert_eq!(deleted.results[0].error_code, ErrorCode::NONE);
    assert_eq!(describe_group(&first.connection).await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
}
