//! Shared setup: creates topics and produces records on both brokers.

use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::Uuid;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::metadata::MetadataRequestTopic;
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::*;
use protocol::wire::Records;

use crate::broker_client::{BrokerClient, Outcome};
use crate::broker_pair::BrokerPair;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Creates a topic on both brokers and waits until its partitions have leaders.
pub(crate) fn create_topic(pair: &mut BrokerPair, name: &str, partitions: i32, configs: &[(&str, &str)]) {
    let configs = configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig { name: name.to_string(), value: Some(value.to_string()) });
    let topic = CreatableTopic {
        name: name.to_string(),
        num_partitions: partitions,
        replication_factor: 1,
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    for side in [&mut pair.kafka, &mut pair.ottla] {
        side.send(0, 7, &request);
        let Outcome::Response(response) = side.receive::<CreateTopicsRequest>(0, 7) else { panic!("no response") };
        assert!(!response.topics[0].error_code.is_error(), "{name} was not created: {response:?}");
    }
    await_leaders(pair, name, partitions);
}

/// Waits until all partitions have leaders on both brokers, and stores the topic ID.
pub(crate) fn await_leaders(pair: &mut BrokerPair, name: &str, partitions: i32) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (id, leaders) = topic_id_and_leader_count(side, name);
            if leaders == partitions as usize && is_leader(side, name, partitions) {
                side.set_topic_id(name, id);
                break;
            }
            assert!(Instant::now() < deadline, "{name} did not appear in metadata");
            sleep(Duration::from_millis(10));
        }
    }
    await_published_metadata(&mut pair.kafka);
}

/// Checks leadership with ListOffsets, because Metadata names a leader before that broker has become leader.
fn is_leader(side: &mut BrokerClient, name: &str, partitions: i32) -> bool {
    let wanted = (0..partitions).map(|partition_index| ListOffsetsPartition {
        partition_index,
        timestamp: -1,
        ..Default::default()
    });
    let topic = ListOffsetsTopic { name: name.to_string(), partitions: wanted.collect() };
    side.send(0, 4, &ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() });
    let Outcome::Response(response) = side.receive::<ListOffsetsRequest>(0, 4) else { panic!("no response") };
    response.topics[0].partitions.iter().all(|partition| !partition.error_code.is_error())
}

/// Waits until the topic is gone from both brokers.
pub(crate) fn await_deleted(pair: &mut BrokerPair, name: &str) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        while !topic_id_and_leader_count(side, name).0.is_zero() {
            assert!(Instant::now() < deadline, "{name} was not deleted");
            sleep(Duration::from_millis(10));
        }
    }
    await_published_metadata(&mut pair.kafka);
}

/// Waits until Kafka's coordinators have the metadata that clients already see. Kafka updates them last, but publishes one
/// change at a time, so they have it once a later change is visible. A temporary quota serves as that change.
fn await_published_metadata(kafka: &mut BrokerClient) {
    use alter_client_quotas::{OpData, RequestedEntityData, RequestedEntryData};
    let (entity_type, name) = ("client-id", Some("metadata-barrier".to_owned()));
    let filter =
        describe_client_quotas::ComponentData { entity_type: entity_type.into(), match_type: 0, r#match: name.clone() };
    let describe = DescribeClientQuotasRequest { components: vec![filter], strict: true };
    for remove in [false, true] {
        let entity = vec![RequestedEntityData { entity_type: entity_type.into(), entity_name: name.clone() }];
        let ops = vec![OpData { key: "consumer_byte_rate".into(), value: 1e9, remove }];
        kafka.send(
            0,
            1,
            &AlterClientQuotasRequest { entries: vec![RequestedEntryData { entity, ops }], validate_only: false },
        );
        let (altered, deadline) = (kafka.receive::<AlterClientQuotasRequest>(0, 1), Instant::now() + TIMEOUT);
        loop {
            kafka.send(0, 1, &describe);
            let Outcome::Response(response) = kafka.receive::<DescribeClientQuotasRequest>(0, 1) else {
                panic!("no response")
            };
            if response.entries.unwrap_or_default().is_empty() == remove {
                break;
            }
            assert!(Instant::now() < deadline, "the quota did not change: {altered:?}");
            sleep(Duration::from_millis(2));
        }
    }
}

fn topic_id_and_leader_count(side: &mut BrokerClient, name: &str) -> (Uuid, usize) {
    let topic = MetadataRequestTopic { name: Some(name.to_string()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: false, ..Default::default() };
    side.send(0, 12, &request);
    let Outcome::Response(response) = side.receive::<MetadataRequest>(0, 12) else { panic!("no response") };
    let topic = &response.topics[0];
    let id = if topic.error_code.is_error() { Uuid::ZERO } else { topic.topic_id };
    (id, topic.partitions.iter().filter(|partition| partition.leader_id >= 0).count())
}

/// A Produce request for one partition, with both the topic name and ID set.
pub(crate) fn produce_to(side: &BrokerClient, topic: &str, index: i32, batch: &Bytes) -> ProduceRequest {
    let data = PartitionProduceData { index, records: Some(Records::from(batch.clone())) };
    ProduceRequest {
        acks: -1,
        timeout_ms: 5000,
        topic_data: vec![TopicProduceData {
            name: topic.to_string(),
            topic_id: side.topic_id(topic),
            partition_data: vec![data],
        }],
        ..Default::default()
    }
}

/// Waits until both brokers allocate producer IDs. Kafka's broker must first get a block from its controller.
pub(crate) fn wait_for_producer_ids(pair: &mut BrokerPair) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            side.send(0, 4, &InitProducerIdRequest::default());
            let Outcome::Response(response) = side.receive::<InitProducerIdRequest>(0, 4) else {
                panic!("no response")
            };
            if !response.error_code.is_error() {
                break;
            }
            assert!(Instant::now() < deadline, "no producer ids: {response:?}");
            sleep(Duration::from_millis(10));
        }
    }
}
