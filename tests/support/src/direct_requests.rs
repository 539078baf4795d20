//! Single requests to one chosen broker, without the retries and redirections of a client.

use std::time::Duration;

use client::Connection;
use protocol::ErrorCode;
use protocol::messages::describe_quorum::{DescribeQuorumRequest, RequestedPartitionData, RequestedTopicData};
use protocol::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::{FetchRequest, ProduceRequest};
use protocol::records::{BatchBuilder, batches};
use tokio::time::{Instant, sleep};

use crate::broker_process::{BrokerProcess, DEADLINE};
use crate::http_client::get;

pub const ACKS_ALL: i16 = -1;
pub const ACKS_LEADER: i16 = 1;
/// Polling interval for cluster state.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The addresses of a real or a simulated broker.
pub trait Listeners {
    fn client_address(&self) -> String;
    fn http_address(&self) -> String;
}

impl Listeners for BrokerProcess {
    fn client_address(&self) -> String {
        self.address.clone()
    }

    fn http_address(&self) -> String {
        BrokerProcess::http_address(self)
    }
}

/// Sends Produce and Fetch requests for one partition directly to one broker.
pub struct ReplicaClient {
    pub connection: Connection,
    topic: &'static str,
    index: i32,
}

impl ReplicaClient {
    pub async fn connect(broker: &impl Listeners, topic: &'static str, index: i32) -> ReplicaClient {
        ReplicaClient { connection: Connection::connect(&broker.client_address(), "test").await.unwrap(), topic, index }
    }

    /// Writes a batch of one record.
    pub async fn produce(&self, acks: i16, value: &[u8]) -> ErrorCode {
        let mut batch = BatchBuilder::new(0);
        batch.append(1, None, Some(value), &[]);
        let partition = PartitionProduceData { index: self.index, records: Some(batch.build().freeze().into()) };
        let topic = TopicProduceData { name: self.topic.into(), partition_data: vec![partition], ..Default::default() };
        let request = ProduceRequest { acks, timeout_ms: 25_000, topic_data: vec![topic], ..Default::default() };
        self.connection.send_version(&request, 9).await.unwrap().responses[0].partition_responses[0].error_code
    }

    pub async fn fetch(&self, fetch_offset: i64) -> PartitionData {
        let partition =
            FetchPartition { partition: self.index, fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics = vec![FetchTopic { topic: self.topic.into(), partitions: vec![partition], ..Default::default() }];
        let request = FetchRequest { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 20, topics, ..Default::default() };
        self.connection.send_version(&request, 12).await.unwrap().responses.remove(0).partitions.remove(0)
    }

    /// The base offsets of the batches that one fetch returns. Each must have a valid CRC.
    pub async fn offsets_from(&self, offset: i64) -> Result<Vec<i64>, ErrorCode> {
        let data = self.fetch(offset).await;
        if data.error_code.is_error() {
            return Err(data.error_code);
        }
        let bytes = data.records.unwrap().into_bytes();
        let valid = batches(&bytes).map(Result::unwrap).inspect(|batch| assert!(batch.is_crc_valid()));
        Ok(valid.map(|batch| batch.base_offset()).collect())
    }
}

/// Polls until `condition` returns true.
pub async fn eventually(description: &str, condition: impl AsyncFn() -> bool) {
    let started = Instant::now();
    while !condition().await {
        assert!(started.elapsed() < DEADLINE, "[timeout] waiting until {description}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until `/readyz` starts with `text`.
pub async fn until_readyz(broker: &impl Listeners, text: &str) {
    let address = broker.http_address();
    eventually(&format!("/readyz says {text}"), async || get(&address, "/readyz").body.starts_with(text)).await;
}

/// The sum of a metric's samples on one broker.
pub fn metric(broker: &impl Listeners, name: &str) -> f64 {
    let text = get(&broker.http_address(), "/metrics").body;
    let samples = text.lines().filter_map(|line| line.rsplit_once(' '));
    let values: Vec<f64> = samples
        .filter(|(sample, _)| sample.split('{').next() == Some(name))
        .map(|(_, value)| value.parse().unwrap())
        .collect();
    assert!(!values.is_empty(), "there is no metric {name}");
    values.iter().sum()
}

/// A partition, as a broker sees it.
#[derive(Debug)]
pub struct PartitionView {
    pub leader: i32,
    pub isr: Vec<i32>,
}

/// Waits until `condition` holds for the topic's partitions, as the broker at the end of `connection` sees them.
pub async fn until_partitions(connection: &Connection, topic: &str, condition: impl Fn(&[PartitionView]) -> bool) {
    let started = Instant::now();
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, ..Default::default() };
    loop {
        let mut response = connection.send(&request).await.unwrap();
        let mut partitions = response.topics.remove(0).partitions;
        partitions.sort_by_key(|partition| partition.partition_index);
        let seen = partitions
            .into_iter()
            .map(|partition| PartitionView { leader: partition.leader_id, isr: partition.isr_nodes });
        let seen: Vec<PartitionView> = seen.collect();
        if !seen.is_empty() && condition(&seen) {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] the broker still sees {seen:?}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The active controller, as the broker at the end of `connection` reports it.
pub async fn controller(connection: &Connection) -> i32 {
    let partition = RequestedPartitionData { partition_index: 0 };
    let topic_name = "__cluster_metadata".to_owned();
    let topics = vec![RequestedTopicData { topic_name, partitions: vec![partition] }];
    let response = connection.send(&DescribeQuorumRequest { topics }).await.unwrap();
    response.topics[0].partitions[0].leader_id
}
