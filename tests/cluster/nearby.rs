//! Fetch from follower (KIP-392): a consumer with a rack is redirected to a replica in that rack, which serves
//! committed records.

use std::process::Command;
use std::time::Duration;

use client::{Acks, Connection, OutgoingRecord, Producer, TopicMetadata};
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::Codec;
use tokio::time::{Instant, sleep};

use crate::broker_process::{DEADLINE, OTTLA};
use crate::nodes::{Nodes, create_topic};

const TOPIC: &str = "near";
const SELECTOR: &str = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
/// Upper bound for a response that should be immediate. It is shorter than the long poll's maximum wait.
const SOON: Duration = Duration::from_secs(10);

fn in_its_rack(id: i32) -> Command {
    let mut program = Command::new(OTTLA);
    program.args(["--set", &format!("broker.rack={}", rack(id))]);
    program
}

fn rack(id: i32) -> String {
    format!("rack-{id}")
}

/// Fetches from one broker as a consumer with an optional rack.
struct Reader {
    connection: Connection,
    topic: TopicMetadata,
    rack_id: String,
}

impl Reader {
    async fn at(nodes: &Nodes, id: i32, topic: &TopicMetadata, rack_id: String) -> Reader {
        let connection = Connection::connect(&format!("{}:9092", nodes.host(id)), "test").await.unwrap();
        Reader { connection, topic: topic.clone(), rack_id }
    }

    async fn read(&self, fetch_offset: i64, current_leader_epoch: i32, wait: Duration) -> PartitionData {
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
        let mut answer = self.connection.send_long_poll(&request, version, wait).await.unwrap();
        answer.responses.remove(0).partitions.remove(0)
    }

    async fn error(&self, offset: i64, leader_epoch: i32) -> ErrorCode {
        self.read(offset, leader_epoch, Duration::ZERO).await.error_code
    }
}

fn is_empty(data: &PartitionData) -> bool {
    data.records.as_ref().is_none_or(|records| records.len() == 0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_reads_in_its_own_rack() {
    let mut nodes = Nodes::prepared_as(3, in_its_rack).start_all(3, &["min.insync.replicas=2", SELECTOR]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 1, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let record = [OutgoingRecord { value: Some("a".into()), ..Default::default() }];
    producer.send(TOPIC, 0, &record).await.unwrap();

    let topic = TopicMetadata::clone(&*cluster.topic(TOPIC).await.unwrap());
    let (leader, leader_epoch) = (topic.leader(0).unwrap(), topic.partitions[0].leader_epoch);
    let near = leader % 3 + 1;
    let sent = Reader::at(&nodes, leader, &topic, rack(near)).await.read(0, leader_epoch, SOON).await;
    assert_eq!((sent.error_code, sent.preferred_read_replica, is_empty(&sent)), (ErrorCode::NONE, near, true));
    let at_home = Reader::at(&nodes, leader, &topic, rack(leader)).await.read(0, leader_epoch, SOON).await;
    assert_eq!((at_home.preferred_read_replica, is_empty(&at_home)), (-1, false));

    let reader = Reader::at(&nodes, near, &topic, rack(near)).await;
    assert!(!is_empty(&reader.read(0, leader_epoch, SOON).await));
    let begun = Instant::now();
    let (news, sent) = tokio::join!(reader.read(1, leader_epoch, 2 * SOON), producer.send(TOPIC, 0, &record));
    assert!(sent.is_ok() && !is_empty(&news) && begun.elapsed() < SOON, "{:?}", begun.elapsed());
    assert_eq!(reader.error(100, leader_epoch).await, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(reader.error(0, leader_epoch + 1).await, ErrorCode::UNKNOWN_LEADER_EPOCH);
    let lost = Reader::at(&nodes, near, &topic, String::new()).await;
    assert_eq!(lost.error(0, leader_epoch).await, ErrorCode::NOT_LEADER_OR_FOLLOWER);

    nodes.kill(leader);
    let begun = Instant::now();
    while reader.error(0, leader_epoch).await != ErrorCode::FENCED_LEADER_EPOCH {
        assert!(begun.elapsed() < DEADLINE, "[timeout] the reader is not told that there is another leader");
        sleep(Duration::from_millis(20)).await; // as clients do
    }
}
