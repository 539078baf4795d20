//! Tests of Ottla's client library for behavior that the tools do not cover.

use std::time::{Duration, Instant};

use client::{
    Acks, Cluster, Consumer, GroupConfig, GroupConsumer, GroupProtocol, OutgoingRecord, Producer, StartOffset,
    TopicPartition, fetch_committed, list_offsets,
};
use protocol::ErrorCode;
use protocol::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::records::Codec;
use test_support::tool_broker::{DEADLINE, ToolBroker};

const SHORT_WAIT: Duration = Duration::from_millis(50);

fn record(timestamp_ms: i64, value: impl ToString) -> OutgoingRecord {
    OutgoingRecord { value: Some(value.to_string().into()), timestamp_ms, ..Default::default() }
}

/// A cluster with topic `t`.
async fn cluster_with_topic(broker: &ToolBroker, partitions: i32) -> Cluster {
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let topic =
        CreatableTopic { name: "t".into(), num_partitions: partitions, replication_factor: 1, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let response = cluster.admin(&request, |response| response.topics[0].error_code).await.unwrap();
    assert_eq!(response.topics[0].error_code, ErrorCode::NONE);
    cluster
}

async fn read(consumer: &mut Consumer, count: usize) -> Vec<(i64, String)> {
    let mut found = Vec::new();
    while found.len() < count {
        let record = consumer.next(DEADLINE).await.unwrap().expect("a record within the deadline");
        found.push((record.offset, String::from_utf8(record.value.unwrap().to_vec()).unwrap()));
    }
    found
}

fn pairs(expected: &[(i64, &str)]) -> Vec<(i64, String)> {
    expected.iter().map(|(offset, value)| (*offset, value.to_string())).collect()
}

#[tokio::test]
async fn producer_and_consumer_survive_broker_restart() {
    let broker = ToolBroker::start(&[]);
    let cluster = cluster_with_topic(&broker, 1).await;
    let mut producer = Producer::idempotent(&cluster, Codec::Zstd).await.unwrap();
    let mut consumer = Consumer::new(&cluster);
    consumer.assign(&[TopicPartition::new("t", 0)], StartOffset::Earliest).await.unwrap();
    producer.send("t", 0, &[record(1, "a"), record(1, "b")]).await.unwrap();
    assert_eq!(read(&mut consumer, 2).await, pairs(&[(0, "a"), (1, "b")]));

    let _broker = broker.restart();
    let written = producer.send("t", 0, &[record(2, "c")]).await.unwrap();
    assert_eq!(written.base_offset, 2, "the sequence continues after the restart");
    assert_eq!(read(&mut consumer, 1).await, pairs(&[(2, "c")]));
}

#[tokio::test]
async fn list_offsets_by_time_and_out_of_range_reset_work() {
    let broker = ToolBroker::start(&[]);
    let cluster = cluster_with_topic(&broker, 1).await;
    let topic_partition = TopicPartition::new("t", 0);
    let topic_partitions = std::slice::from_ref(&topic_partition);
    let mut producer = Producer::new(&cluster, Acks::All, Codec::Lz4);
    for value in 0..6 {
        producer.send("t", 0, &[record(1000 + 100 * value, value)]).await.unwrap();
    }
    for (start, offset) in [
        (StartOffset::Earliest, 0),
        (StartOffset::Time(0), 0),
        (StartOffset::Time(1150), 2),
        (StartOffset::Time(1500), 5),
        (StartOffset::Time(9999), 6),
        (StartOffset::Latest, 6),
    ] {
        assert_eq!(
            list_offsets(&cluster, topic_partitions, start).await.unwrap()[&topic_partition],
            offset,
            "{start:?}"
        );
    }

    let partition = DeleteRecordsPartition { partition_index: 0, offset: 4 };
    let topic = DeleteRecordsTopic { name: "t".into(), partitions: vec![partition] };
    let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000 };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
    let mut consumer = Consumer::new(&cluster);
    consumer.assign_at([(topic_partition.clone(), 1)].into(), Some(StartOffset::Earliest));
    assert_eq!(read(&mut consumer, 2).await, pairs(&[(4, "4"), (5, "5")]));
    assert!(consumer.is_caught_up());
    consumer.assign(topic_partitions, StartOffset::At(1)).await.unwrap();
    let failed = consumer.next(DEADLINE).await.unwrap_err();
    assert_eq!(failed.code(), Some(ErrorCode::OFFSET_OUT_OF_RANGE));
}

#[tokio::test]
async fn group_consumer_detects_new_partitions_and_commits_only_delivered_records() {
    let broker = ToolBroker::start(&[]);
    let cluster = cluster_with_topic(&broker, 1).await;
    let config = GroupConfig {
        start: StartOffset::Earliest,
        heartbeat_interval: SHORT_WAIT,
        metadata_interval: SHORT_WAIT,
        commit_interval: None,
        ..GroupConfig::new("g", &["t"])
    };
    let mut member = GroupConsumer::new(&cluster, config);
    assert_eq!(member.next(SHORT_WAIT).await.unwrap(), None);
    assert_eq!(member.assignment().count(), 1);
    let generation = member.generation_id();

    let topic = CreatePartitionsTopic { name: "t".into(), count: 3, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let response = cluster.admin(&request, |response| response.results[0].error_code).await.unwrap();
    assert_eq!(response.results[0].error_code, ErrorCode::NONE);
    let started = Instant::now();
    while member.assignment().count() < 3 {
        assert_eq!(member.next(SHORT_WAIT).await.unwrap(), None);
        assert!(started.elapsed() < DEADLINE, "still {} partitions", member.assignment().count());
    }
    assert!(member.generation_id() > generation);

    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    producer.send("t", 2, &[record(1, "a"), record(1, "b")]).await.unwrap();
    let record = member.next(DEADLINE).await.unwrap().unwrap();
    assert_eq!((record.partition, record.offset), (2, 0));
    member.commit().await.unwrap();
    let committed = fetch_committed(&cluster, "g", None).await.unwrap();
    assert_eq!(committed[&TopicPartition::new("t", 2)].offset, 1, "the second record has not been delivered");
    member.leave().await.unwrap();
    let committed = fetch_committed(&cluster, "g", Some(&[TopicPartition::new("t", 2)])).await.unwrap();
    assert_eq!(
        committed.values().map(|committed| committed.offset).collect::<Vec<_>>(),
        [1],
        "leaving does not commit"
    );
}

#[tokio::test]
async fn static_member_rejoins_without_rebalance() {
    let broker = ToolBroker::start(&[]);
    let cluster = cluster_with_topic(&broker, 2).await;
    let config = GroupConfig { group_instance_id: Some("one".into()), ..GroupConfig::new("g", &["t"]) };
    let mut member = GroupConsumer::new(&cluster, config.clone());
    assert_eq!(member.next(SHORT_WAIT).await.unwrap(), None);
    let (generation, first_id) = (member.generation_id(), member.member_id().to_string());
    member.leave().await.unwrap();

    let mut member = GroupConsumer::new(&cluster, config);
    assert_eq!(member.next(SHORT_WAIT).await.unwrap(), None);
    assert_eq!((member.generation_id(), member.assignment().count()), (generation, 2));
    assert_ne!(member.member_id(), first_id);
}

/// KIP-848: the coordinator assigns partitions, not a member.
#[tokio::test]
async fn consumer_protocol_members_follow_server_side_assignment() {
    let broker = ToolBroker::start(&["--set", "group.consumer.heartbeat.interval.ms=50"]);
    let cluster = cluster_with_topic(&broker, 2).await;
    let config = GroupConfig {
        protocol: GroupProtocol::Consumer,
        start: StartOffset::Earliest,
        ..GroupConfig::new("g", &["t"])
    };
    let mut first = GroupConsumer::new(&cluster, config.clone());
    assert_eq!(first.next(SHORT_WAIT).await.unwrap(), None);
    assert_eq!(first.assignment().count(), 2);
    let mut second = GroupConsumer::new(&cluster, config);
    let started = Instant::now();
    while [first.assignment().count(), second.assignment().count()] != [1, 1] {
        assert_eq!([first.next(SHORT_WAIT).await.unwrap(), second.next(SHORT_WAIT).await.unwrap()], [None, None]);
        assert!(started.elapsed() < DEADLINE, "the partitions were not split");
    }
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for partition in [0, 1] {
        producer.send("t", partition, &[record(1, "a")]).await.unwrap();
    }
    for member in [&mut first, &mut second] {
        assert_eq!(member.next(DEADLINE).await.unwrap().map(|record| record.offset), Some(0));
    }
    first.leave().await.unwrap();
    while second.assignment().count() < 2 {
        assert_eq!(second.next(SHORT_WAIT).await.unwrap(), None, "the other member committed its offsets");
        assert!(started.elapsed() < 2 * DEADLINE, "the departed member's partitions were not reassigned");
    }
    second.leave().await.unwrap();
    let committed = fetch_committed(&cluster, "g", None).await.unwrap();
    assert_eq!(committed.values().map(|committed| committed.offset).collect::<Vec<_>>(), [1, 1]);
}
