//! Creates topics, and writes and reads their records.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{Acks, ClientError, Cluster, Consumer, OutgoingRecord, ProduceAck, Producer, StartOffset, TopicPartition};
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::records::{BatchBuilder, Codec};

/// Creates a topic with one replica per partition.
pub async fn create_topic(cluster: &Cluster, name: &str, partitions: i32, configs: &[(&str, &str)]) {
    let configs = configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig { name: name.to_string(), value: Some(value.to_string()) });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: 1,
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(response.topics.iter().all(|topic| !topic.error_code.is_error()), "{response:?}");
}

/// The Unix time.
pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// A record with a text value and the timestamp 1.
pub fn record(value: &str) -> OutgoingRecord {
    OutgoingRecord { value: Some(value.to_string().into()), timestamp_ms: 1, ..Default::default() }
}

/// A record with a value of `bytes` bytes and the timestamp 1.
pub fn record_of_size(bytes: usize) -> OutgoingRecord {
    OutgoingRecord { value: Some(vec![b'x'; bytes].into()), timestamp_ms: 1, ..Default::default() }
}

/// Like `record_of_size`, with the current time, so that retention does not delete it.
pub fn current_record_of_size(bytes: usize) -> OutgoingRecord {
    OutgoingRecord { timestamp_ms: now_ms(), ..record_of_size(bytes) }
}

/// Sends one record with acks=all, without retries.
pub async fn send_once(cluster: &Cluster, topic: &str, value: &[u8]) -> Result<ProduceAck, ClientError> {
    let mut batch = BatchBuilder::new(0).codec(Codec::None, None);
    batch.append(1, None, Some(value), &[]);
    Producer::new(cluster, Acks::All, Codec::None).send_batch(topic, 0, batch.build().freeze()).await
}

/// Reads all values in the partition.
pub async fn read_values(cluster: &Cluster, topic: &str, partition: i32) -> Vec<String> {
    let mut consumer = Consumer::new(cluster);
    let partition = TopicPartition { topic: topic.into(), partition };
    consumer.assign(&[partition], StartOffset::Earliest).await.unwrap();
    let (mut values, mut expected) = (Vec::new(), None);
    while let Some(record) = consumer.next(Duration::from_secs(10)).await.unwrap() {
        assert_eq!(record.offset, expected.unwrap_or(record.offset), "records are missing");
        expected = Some(record.offset + 1);
        values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        if consumer.is_caught_up() {
            break;
        }
    }
    values
}
