//! Cluster bootstrap.

use std::collections::BTreeSet;

use client::{Acks, Connection, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::metadata::MetadataRequestTopic;
use protocol::messages::{
    DeleteTopicsRequest, DescribeClusterRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
    MetadataRequest,
};
use protocol::records::Codec;
use test_support::partition_reader::read_partition;

use crate::test_cluster::{PartitionView, TestCluster, create_topic};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_brokers_form_one_cluster() {
    let nodes = TestCluster::start(3, &[]);
    nodes.until_all_brokers_are_listed().await;
    let cluster = nodes.client().await;
    let mut ids = Vec::new();
    for broker in cluster.brokers().await.unwrap() {
        let response = broker.send(&DescribeClusterRequest::default()).await.unwrap();
        let mut brokers: Vec<i32> = response.brokers.iter().map(|broker| broker.broker_id).collect();
        brokers.sort_unstable();
        assert_eq!(brokers, [1, 2, 3], "{} lists the wrong brokers", broker.address());
        ids.push(response.cluster_id);
    }
    assert!(ids.len() == 3 && ids.iter().all(|id| *id == ids[0]), "{ids:?}");

    // A topic created through any broker is visible on all of them, and its partitions are spread across them.
    create_topic(&cluster, "spread", 3, 3).await;
    for id in 1..=3 {
        let is_spread = |partitions: &[PartitionView]| {
            let leaders: BTreeSet<i32> = partitions.iter().map(|partition| partition.leader).collect();
            leaders == BTreeSet::from([1, 2, 3]) && partitions.iter().all(|partition| partition.isr.len() == 3)
        };
        nodes.until_partitions(id, "spread", is_spread).await;
    }
    // Topics created in one request are spread too.
    let topic = |number| CreatableTopic {
        name: format!("together-{number}"),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: (0..6).map(topic).collect(), timeout_ms: 30_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(response.topics.iter().all(|topic| topic.error_code == ErrorCode::NONE), "{response:?}");
    let mut leaders = Vec::new();
    for number in 0..6 {
        leaders.push(cluster.topic(&format!("together-{number}")).await.unwrap().leader(0).unwrap());
    }
    leaders.sort_unstable();
    assert_eq!(leaders, [1, 1, 2, 2, 3, 3]);
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for partition in 0..3 {
        let record = OutgoingRecord { value: Some(partition.to_string().into()), ..Default::default() };
        producer.send("spread", partition, &[record]).await.unwrap();
        assert_eq!(read_partition(&cluster, "spread", partition).await.unwrap().records.len(), 1);
    }
}

/// Returns a topic's error code and retention setting as seen by one broker.
async fn describe_topic_on(broker: &Connection, topic: &str) -> (ErrorCode, Option<String>) {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let metadata = broker.send(&request).await.unwrap();
    let configuration_keys = Some(vec!["retention.ms".into()]);
    let resource = DescribeConfigsResource { resource_type: 2, resource_name: topic.into(), configuration_keys };
    let configs =
        broker.send(&DescribeConfigsRequest { resources: vec![resource], ..Default::default() }).await.unwrap();
    let retention = configs.results[0].configs.first().and_then(|config| config.value.clone());
    (metadata.topics[0].error_code, retention)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topic_change_on_one_broker_is_immediately_visible_on_all() {
    let nodes = TestCluster::start(3, &[]);
    nodes.until_all_brokers_are_listed().await;
    let cluster = nodes.client().await;
    let brokers = cluster.brokers().await.unwrap();
    for round in 0..60 {
        let (name, target) = (format!("t{round}"), &brokers[round % 3]);
        create_topic(&cluster, &name, 2, 3).await;
        for broker in &brokers {
            assert_eq!(describe_topic_on(broker, &name).await, (ErrorCode::NONE, Some("604800000".into())), "{name}");
        }
        let configs =
            vec![AlterableConfig { name: "retention.ms".into(), value: Some("7".into()), ..Default::default() }];
        let resource = AlterConfigsResource { resource_type: 2, resource_name: name.as_str().into(), configs };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        assert_eq!(target.send(&request).await.unwrap().responses[0].error_code, ErrorCode::NONE);
        for broker in &brokers {
            assert_eq!(describe_topic_on(broker, &name).await, (ErrorCode::NONE, Some("7".into())), "{name}");
        }
        let topic = DeleteTopicState { name: Some(name.as_str().into()), ..Default::default() };
        let request = DeleteTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
        assert_eq!(target.send(&request).await.unwrap().responses[0].error_code, ErrorCode::NONE);
        for broker in &brokers {
            assert_eq!(describe_topic_on(broker, &name).await.0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "{name}");
        }
    }
}
