//! Fetch from follower (KIP-392): a consumer with a rack is redirected to a replica in that rack, which serves
//! committed records.

use std::process::Command;
use std::time::Duration;

use client::{Acks, Connection, OutgoingRecord, Producer, TopicMetadata};
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::Codec;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::DEADLINE;
use tokio::time::{Instant, sleep};

use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "near";
const SELECTOR: &str = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
/// Upper bound for a response that should be immediate. It is shorter than the long poll's maximum wait.
const PROMPT_RESPONSE_MAX: Duration = Duration::from_secs(10);

fn broker_command_with_rack(id: i32) -> Command {
    let mut program = Command::new(ottla_path());
    program.args(["--set", &format!("broker.rack={}", rack(id))]);
    program
}

fn rack(id: i32) -> String {
    format!("rack-{id}")
}

/// Fetches from one broker as a consumer with an optional rack.
struct RackFetcher {
    connection: Connection,
    topic: TopicMetadata,
    rack_id: String,
}

impl RackFetcher {
    async fn connect(nodes: &TestCluster, id: i32, topic: &TopicMetadata, rack_id: String) -> RackFetcher {
        let connection = Connection::connect(&format!("{}:9092", nodes.host(id)), "test").await.unwrap();
        RackFetcher { connection, topic: topic.clone(), rack_id }
    }

    async fn fetch(&self, fetch_offset: i64, current_leader_epoch: i32, wait: Duration) -> PartitionData {
        let partition =
            FetchPartition { fetch_offset, current_leader_epoch, partition_max_bytes: 1 << 20, ..Default::default() };
        let topic = FetchTopic { topic_id: self.topic.id, partitions: vec![partition], ..Default::default() };
        let request = FetchRequest {
            max_wait_ms: wait.as_millis() as i32,
            min_bytes: 1,
            max_bytes: 1 << 20,
            topics: vec![topic],
            rack_id: self.rack_id.clone(),
            ..Default::default()
        };
        let version = self.connection.version_of::<FetchRequest>().unwrap();
        let mut response = self.connection.send_long_poll(&request, version, wait).await.unwrap();
        response.responses.remove(0).partitions.remove(0)
    }

    async fn fetch_error(&self, offset: i64, leader_epoch: i32) -> ErrorCode {
        self.fetch(offset, leader_epoch, Duration::ZERO).await.error_code
    }
}

fn is_empty(data: &PartitionData) -> bool {
    data.records.as_ref().is_none_or(|records| records.len() == 0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_fetches_from_replica_in_its_rack() {
    let mut nodes =
        TestCluster::prepared_with(3, broker_command_with_rack).start_all(3, &["min.insync.replicas=2", SELECTOR]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 1, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let record = [OutgoingRecord { value: Some("a".into()), ..Default::default() }];
    producer.send(TOPIC, 0, &record).await.unwrap();

    let topic = TopicMetadata::clone(&*cluster.topic(TOPIC).await.unwrap());
    let (leader, leader_epoch) = (topic.leader(0).unwrap(), topic.partitions[0].leader_epoch);
    let follower = leader % 3 + 1;
    let sent = RackFetcher::connect(&nodes, leader, &topic, rack(follower))
        .await
        .fetch(0, leader_epoch, PROMPT_RESPONSE_MAX)
        .await;
    assert_eq!((sent.error_code, sent.preferred_read_replica, is_empty(&sent)), (ErrorCode::NONE, follower, true));
    let from_leader = RackFetcher::connect(&nodes, leader, &topic, rack(leader))
        .await
        .fetch(0, leader_epoch, PROMPT_RESPONSE_MAX)
        .await;
    assert_eq!((from_leader.preferred_read_replica, is_empty(&from_leader)), (-1, false));

    let reader = RackFetcher::connect(&nodes, follower, &topic, rack(follower)).await;
    assert!(!is_empty(&reader.fetch(0, leader_epoch, PROMPT_RESPONSE_MAX).await));
    let started = Instant::now();
    let (fetched, sent) =
        tokio::join!(reader.fetch(1, leader_epoch, 2 * PROMPT_RESPONSE_MAX), producer.send(TOPIC, 0, &record));
    assert!(sent.is_ok() && !is_empty(&fetched) && started.elapsed() < PROMPT_RESPONSE_MAX, "{:?}", started.elapsed());
    assert_eq!(reader.fetch_error(100, leader_epoch).await, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(reader.fetch_error(0, leader_epoch + 1).await, ErrorCode::UNKNOWN_LEADER_EPOCH);
    let without_rack = RackFetcher::connect(&nodes, follower, &topic, String::new()).await;
    assert_eq!(without_rack.fetch_error(0, leader_epoch).await, ErrorCode::NOT_LEADER_OR_FOLLOWER);

    nodes.kill(leader);
    let started = Instant::now();
    while reader.fetch_error(0, leader_epoch).await != ErrorCode::FENCED_LEADER_EPOCH {
        assert!(started.elapsed() < DEADLINE, "[timeout] the consumer was not notified of the new leader");
        sleep(Duration::from_millis(20)).await; // retry backoff
    }
}
