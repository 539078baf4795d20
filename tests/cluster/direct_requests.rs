//! Single requests to one chosen broker, without the retries and redirections of a client.

use std::time::Duration;

use client::Connection;
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::{FetchRequest, ProduceRequest};
use protocol::records::{BatchBuilder, batches};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::get;
use tokio::time::{Instant, sleep};

pub(crate) const ACKS_ALL: i16 = -1;
pub(crate) const ACKS_LEADER: i16 = 1;

/// Sends Produce and Fetch requests for one partition directly to one broker.
pub(crate) struct ReplicaClient {
    pub(crate) connection: Connection,
    topic: &'static str,
    index: i32,
}

impl ReplicaClient {
    pub(crate) async fn connect(broker: &BrokerProcess, topic: &'static str, index: i32) -> ReplicaClient {
        ReplicaClient { connection: Connection::connect(&broker.address, "test").await.unwrap(), topic, index }
    }

    /// Writes a batch of one record.
    pub(crate) async fn produce(&self, acks: i16, value: &[u8]) -> ErrorCode {
        let mut batch = BatchBuilder::new(0);
        batch.append(1, None, Some(value), &[]);
        let partition = PartitionProduceData { index: self.index, records: Some(batch.build().freeze().into()) };
        let topic = TopicProduceData { name: self.topic.into(), partition_data: vec![partition], ..Default::default() };
        let request = ProduceRequest { acks, timeout_ms: 25_000, topic_data: vec![topic], ..Default::default() };
        self.connection.send_version(&request, 9).await.unwrap().responses[0].partition_responses[0].error_code
    }

    pub(crate) async fn fetch(&self, fetch_offset: i64) -> PartitionData {
        let partition =
            FetchPartition { partition: self.index, fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics = vec![FetchTopic { topic: self.topic.into(), partitions: vec![partition], ..Default::default() }];
        let request = FetchRequest { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 20, topics, ..Default::default() };
        self.connection.send_version(&request, 12).await.unwrap().responses.remove(0).partitions.remove(0)
    }

    /// The base offsets of the batches that one fetch returns. Each must have a valid CRC.
    pub(crate) async fn offsets_from(&self, offset: i64) -> Result<Vec<i64>, ErrorCode> {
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
pub(crate) async fn eventually(description: &str, condition: impl AsyncFn() -> bool) {
    let started = Instant::now();
    while !condition().await {
        assert!(started.elapsed() < DEADLINE, "[timeout] waiting until {description}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until `/readyz` starts with `text`.
pub(crate) async fn until_readyz(broker: &BrokerProcess, text: &str) {
    let address = broker.http_address();
    eventually(&format!("/readyz says {text}"), async || get(&address, "/readyz").body.starts_with(text)).await;
}

/// The sum of a metric's samples on one broker.
pub(crate) fn metric(broker: &BrokerProcess, name: &str) -> f64 {
    let text = get(&broker.http_address(), "/metrics").body;
    let samples = text.lines().filter_map(|line| line.rsplit_once(' '));
    let values: Vec<f64> = samples
        .filter(|(sample, _)| sample.split('{').next() == Some(name))
        .map(|(_, value)| value.parse().unwrap())
        .collect();
    assert!(!values.is_empty(), "there is no metric {name}");
    values.iter().sum()
}
