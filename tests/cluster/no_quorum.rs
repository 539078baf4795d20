//! Without a controller quorum, the last leader serves committed records and rejects writes.

use protocol::ErrorCode;
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};

use crate::direct_requests::{ACKS_ALL, ACKS_LEADER, ReplicaClient, eventually, until_readyz};
use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "readable";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn committed_records_stay_readable_without_a_quorum() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 1, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let id = cluster.topic(TOPIC).await.unwrap().leader(0).unwrap();
    let leader = ReplicaClient::connect(&nodes.up[&id], TOPIC, 0).await;
    for _ in 0..3 {
        assert_eq!(leader.produce(ACKS_ALL, b"committed").await, ErrorCode::NONE);
    }
    (1..=3).filter(|other| *other != id).for_each(|other| nodes.kill(other));
    until_readyz(&nodes.up[&id], "fenced").await;

    for acks in [ACKS_ALL, ACKS_LEADER] {
        assert_eq!(leader.produce(acks, b"refused").await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    nodes.until_partitions(id, TOPIC, |partitions| partitions[0].leader == id).await;
    assert_eq!(leader.offsets_from(0).await, Ok(vec![0, 1, 2]));
    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    let latest = leader.connection.send(&request).await.unwrap().topics.remove(0).partitions.remove(0);
    assert_eq!((latest.error_code, latest.offset), (ErrorCode::NONE, 3));

    // The broker cannot tell a lost quorum from being partitioned off itself, in which case a newer leader may exist.
    // So it redirects consumers that fetch at or beyond the end of its log.
    let redirected = Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(leader.offsets_from(4).await, redirected, "OFFSET_OUT_OF_RANGE would reset the consumer");
    eventually("a consumer at the end is redirected", async || leader.offsets_from(3).await == redirected).await;
    eventually("a consumer learns of the end", async || leader.offsets_from(3).await == Ok(Vec::new())).await;
}
