//! A write to a partition that was idle for longer than `replica.lag.time.max.ms` keeps healthy followers in the ISR.

use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::OffsetCommitRequest;
use protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use tokio::time::sleep;

use crate::direct_requests::{ACKS_ALL, ReplicaClient, eventually, metric};
use crate::test_cluster::{PartitionView, TestCluster, create_topic};

const TOPIC: &str = "idle";
const PARTITIONS: i32 = 6;
const GROUP: &str = "idlers";
/// The value of `replica.lag.time.max.ms`, long enough for a healthy follower on a loaded machine.
const LAG_MAX: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_after_an_idle_period_keeps_the_isr() {
    let lag_max = format!("replica.lag.time.max.ms={}", LAG_MAX.as_millis());
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2", "offsets.topic.num.partitions=1", &lag_max]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    cluster.coordinator(GROUP).await.unwrap();
    nodes.until_in_sync(1, TOPIC).await;
    // Kill one node, so that wrongly removing another follower from the ISR would fail writes with NOT_ENOUGH_REPLICAS.
    nodes.kill(3);
    for topic in [TOPIC, "__consumer_offsets"] {
        nodes
            .until_partitions(1, topic, |partitions: &[PartitionView]| {
                partitions.iter().all(|partition| partition.isr.len() == 2 && !partition.isr.contains(&3))
            })
            .await;
    }
    let cluster = nodes.client().await;
    let mut leaders = Vec::new();
    for index in 0..PARTITIONS {
        let leader = cluster.topic(TOPIC).await.unwrap().leader(index).unwrap();
        let leader = ReplicaClient::connect(&nodes.up[&leader], TOPIC, index).await;
        eventually("the leader accepts writes", async || !leader.produce(ACKS_ALL, b"before").await.is_error()).await;
        leaders.push(leader);
    }
    let commit = async || {
        let partitions = vec![OffsetCommitRequestPartition { committed_offset: 1, ..Default::default() }];
        let topics = vec![OffsetCommitRequestTopic { name: TOPIC.into(), partitions, ..Default::default() }];
        let request = OffsetCommitRequest { group_id: GROUP.into(), topics, ..Default::default() };
        let response = cluster.coordinator(GROUP).await.unwrap().send_version(&request, 8).await.unwrap();
        response.topics[0].partitions[0].error_code
    };
    eventually("the coordinator is loaded", async || !commit().await.is_error()).await;
    let shrinks = || nodes.up.values().map(|node| metric(node, "kafka_server_replicamanager_isrshrinks_total")).sum();
    let before: f64 = shrinks();

    sleep(LAG_MAX + Duration::from_secs(1)).await; // the idle period
    for _ in 0..3 {
        for leader in &leaders {
            assert_eq!(leader.produce(ACKS_ALL, b"after").await, ErrorCode::NONE);
        }
        assert_eq!(commit().await, ErrorCode::NONE);
    }
    assert_eq!(shrinks(), before);
}
