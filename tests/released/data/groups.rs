//! Creates the consumer groups of a sample data directory: empty and non-empty, in both group protocols.

use std::time::Duration;

use client::{Cluster, GroupConfig, GroupConsumer, StartOffset};
use protocol::ErrorCode;
use protocol::messages::consumer_group_heartbeat::*;
use protocol::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::messages::offset_commit::*;
use protocol::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use test_support::broker_process::DEADLINE;

use super::{CLASSIC_GROUP, IDEMPOTENT_TOPIC};

/// The maximum session timeout, so that the members have not expired when the sample is read.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The last OffsetCommit version that uses topic names.
const COMMIT_VERSION: i16 = 9;

pub(super) async fn fill(cluster: &Cluster) {
    let group = GroupConfig {
        start: StartOffset::Earliest,
        commit_interval: None,
        ..GroupConfig::new(CLASSIC_GROUP, &[IDEMPOTENT_TOPIC])
    };
    let mut member = GroupConsumer::new(cluster, group);
    for _ in 0..5 {
        member.next(DEADLINE).await.unwrap().expect("another record");
    }
    member.commit().await.unwrap();
    member.leave().await.unwrap();
    // A commit without a member, as from an admin client or a consumer with manual assignment.
    commit(cluster, "without members", "", -1).await;
    create_classic_group_with_member(cluster).await;
    create_consumer_group(cluster, "consumer, left", true).await;
    create_consumer_group(cluster, "consumer", false).await;
}

async fn commit(cluster: &Cluster, group: &str, member_id: &str, epoch: i32) {
    let partition = OffsetCommitRequestPartition {
        committed_offset: 9,
        committed_leader_epoch: 1,
        committed_metadata: Some("from here".into()),
        ..Default::default()
    };
    let topic =
        OffsetCommitRequestTopic { name: IDEMPOTENT_TOPIC.into(), partitions: vec![partition], ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: epoch,
        member_id: member_id.into(),
        topics: vec![topic],
        ..Default::default()
    };
    let connection = cluster.coordinator(group).await.unwrap();
    let response = connection.send_version(&request, COMMIT_VERSION).await.unwrap();
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

/// Creates a classic group with one static member and a committed offset.
async fn create_classic_group_with_member(cluster: &Cluster) {
    let group_id = "classic, alive";
    let session_timeout_ms = i32::try_from(SESSION_TIMEOUT.as_millis()).unwrap();
    let instance = Some("instance".to_owned());
    let join = JoinGroupRequest {
        group_id: group_id.into(),
        session_timeout_ms,
        rebalance_timeout_ms: session_timeout_ms,
        group_instance_id: instance.clone(),
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: "subscription".into() }],
        ..Default::default()
    };
    let connection = cluster.coordinator(group_id).await.unwrap();
    let joined = connection.send(&join).await.unwrap();
    assert_eq!(joined.error_code, ErrorCode::NONE);
    let assignment =
        SyncGroupRequestAssignment { member_id: joined.member_id.clone(), assignment: "assignment".into() };
    let sync = SyncGroupRequest {
        group_id: group_id.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        group_instance_id: instance,
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        assignments: vec![assignment],
    };
    assert_eq!(connection.send(&sync).await.unwrap().error_code, ErrorCode::NONE);
    commit(cluster, group_id, &joined.member_id, joined.generation_id).await;
}

/// Creates a consumer-protocol (KIP-848) group, whose member leaves if `leaves` is set.
async fn create_consumer_group(cluster: &Cluster, group_id: &str, leaves: bool) {
    let connection = cluster.coordinator(group_id).await.unwrap();
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: group_id.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![IDEMPOTENT_TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let joined = connection.send(&heartbeat).await.unwrap();
    assert_eq!(joined.error_code, ErrorCode::NONE, "{joined:?}");
    commit(cluster, group_id, "member", joined.member_epoch).await;
    if leaves {
        let leave = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..heartbeat };
        assert_eq!(connection.send(&leave).await.unwrap().error_code, ErrorCode::NONE);
    }
}
