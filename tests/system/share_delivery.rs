//! A share group gets every record: of added partitions, of more partitions than fit in memory, and after a response
//! that was never sent.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;

use client::{AcknowledgeType, Acks, Cluster, Producer, ShareConsumer};
use protocol::ErrorCode;
use protocol::frame::encode_request;
use protocol::messages::ShareFetchRequest;
use protocol::records::Codec;
use serde_json::{Value, json};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::get;
use test_support::topics::{create_topic, record, record_of_size};

use crate::share_groups::{configure, describe, run, start, start_with, take, until_equal};
use crate::share_member::{Member, acquired, acquired_count};

async fn produce_to_each(broker: &BrokerProcess, topic: &str, partitions: impl IntoIterator<Item = i32>) {
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for partition in partitions {
        producer.send(topic, partition, &[record("job")]).await.unwrap();
    }
}

async fn subscribe(broker: &BrokerProcess, group: &str, topic: &str) -> ShareConsumer {
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    ShareConsumer::join(&cluster, group, &[topic.to_owned()]).await.unwrap()
}

/// Accepts `count` records, and returns their partitions and offsets.
async fn accept(consumer: &mut ShareConsumer, count: usize) -> BTreeSet<(i32, i64)> {
    let records = take(consumer, count).await;
    records.iter().for_each(|record| consumer.acknowledge(record, AcknowledgeType::Accept));
    assert!(consumer.commit().await.is_empty());
    records.iter().map(|acquired| (acquired.record.partition, acquired.record.offset)).collect()
}

fn lag(broker: &BrokerProcess, group: &str) -> i64 {
    let described: Value =
        serde_json::from_str(&run(broker, &format!("group describe {group} -o json")).unwrap()).unwrap();
    described["positions"].as_array().unwrap().iter().map(|position| position["lag"].as_i64().unwrap()).sum()
}

fn state_bytes(broker: &BrokerProcess) -> u64 {
    let logs = (0..2).map(|index| format!("__share_group_state-{index}/00000000000000000000.log"));
    logs.filter_map(|log| broker.data_dir().join(log).metadata().ok()).map(|file| file.len()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_and_topics_that_appear_after_the_subscription_start_at_zero() {
    let (mut broker, cluster) = start(1).await;
    let mut consumer = subscribe(&broker, "late", "jobs").await;
    run(&broker, "kafka-topics --alter --topic jobs --partitions 3").unwrap();
    produce_to_each(&broker, "jobs", 0..3).await;
    assert_eq!(accept(&mut consumer, 3).await, [(0, 1), (1, 0), (2, 0)].into(), "`latest` skips only the first record");

    // The group has no members while these partitions are added, and its coordinator restarts.
    consumer.close().await.unwrap();
    run(&broker, "kafka-topics --alter --topic jobs --partitions 5").unwrap();
    produce_to_each(&broker, "jobs", 3..5).await;
    assert_eq!((lag(&broker, "late"), lag(&broker, "workers")), (2, 6));
    drop(cluster);
    broker.crash();
    let broker = broker.restart();
    assert_eq!(accept(&mut subscribe(&broker, "late", "jobs").await, 2).await, [(3, 0), (4, 0)].into());

    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "events", 1, &[]).await;
    let waiting = Member::new(&broker, &cluster, "events", "waiting").await;
    assert_eq!(waiting.heartbeat(0).await, ErrorCode::NONE);
    run(&broker, "topic delete events").unwrap();
    run(&broker, "topic create events --partitions 1").unwrap();
    produce_to_each(&broker, "events", [0]).await;
    assert_eq!(accept(&mut subscribe(&broker, "workers", "events").await, 1).await, [(0, 0)].into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_reads_more_partitions_than_can_be_loaded_and_is_refused_beyond_its_saved_state() {
    const PARTITIONS: i32 = 1_000;
    let (broker, cluster) = start_with(1, &["ottla.memory.limit=16MiB"]).await;
    create_topic(&cluster, "wide", PARTITIONS, &[]).await;
    let mut consumer = subscribe(&broker, "wide", "wide").await;
    for offset in 0..2 {
        let partitions = (0..PARTITIONS).step_by(37);
        produce_to_each(&broker, "wide", partitions.clone()).await;
        let expected: BTreeSet<_> = partitions.map(|partition| (partition, offset)).collect();
        assert_eq!(accept(&mut consumer, expected.len()).await, expected);
    }
    let metrics = get(&broker.http_address(), "/metrics").body;
    let loaded: i32 =
        metrics.lines().find_map(|line| line.strip_prefix("ottla_share_partitions ")).unwrap().parse().unwrap();
    assert!(loaded < PARTITIONS / 2, "{loaded} share partitions are loaded");

    let mut member = Member::new(&broker, &cluster, "wide", "member").await;
    let mut code = ErrorCode::NONE;
    for group_id in ["a", "b", "c", "d", "e", "f"] {
        member.group_id = group_id;
        code = member.heartbeat(0).await;
        if code.is_error() {
            break;
        }
    }
    assert_eq!(code, ErrorCode::GROUP_MAX_SIZE_REACHED);
    broker.await_line(&["failed to save a share group's start offsets", "ottla.memory.limit"]);
    // The saved state has taken all room for new groups, but the members of an existing one are still served.
    consumer.close().await.unwrap();
    let mut consumer = subscribe(&broker, "wide", "wide").await;
    produce_to_each(&broker, "wide", [1]).await;
    assert_eq!(accept(&mut consumer, 1).await, [(1, 0)].into());
    run(&broker, &format!("group delete {}", member.group_id)).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_that_only_acknowledge_do_not_make_fetches_skip_partitions() {
    let (broker, cluster) = start(1).await;
    create_topic(&cluster, "backlog", 4, &[]).await;
    let mut member = Member::new(&broker, &cluster, "backlog", "member").await;
    assert_eq!(member.heartbeat(0).await, ErrorCode::NONE);
    member.send(&member.request(0..4, 0)).await;
    produce_to_each(&broker, "backlog", (0..16).map(|number| number % 4)).await;
    let mut served = Vec::new();
    for _ in 0..8 {
        let response = member.send(&ShareFetchRequest { max_records: 1, ..member.request([], 20_000) }).await;
        let [(partition, offset, _)] = acquired(&response)[..] else { panic!("{response:?}") };
        member.accept(partition, offset).await;
        served.push(partition);
    }
    assert_eq!(BTreeSet::from_iter(served), [0, 1, 2, 3].into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_response_that_was_never_sent_uses_no_attempt() {
    const RECORDS: i64 = 4;
    let (broker, cluster) = start(1).await;
    // More than the socket buffers of both ends can take.
    create_topic(&cluster, "large", 1, &[("max.message.bytes", "40000000"), ("retention.ms", "-1")]).await;
    run(&broker, "group reset workers --topic large --to earliest").unwrap();
    configure(&broker, "share.delivery.count.limit=2");
    let records = vec![record_of_size(4 << 20); RECORDS as usize];
    Producer::new(&cluster, Acks::All, Codec::None).send("large", 0, &records).await.unwrap();
    let in_flight = async || {
        let positions = describe(&broker)["positions"].take();
        positions.as_array().unwrap().iter().find(|found| found["topic"] == "large").unwrap()["deliveries"]["in_flight"]
            .clone()
    };
    let stall = async |id: &str| {
        let request = Member::new(&broker, &cluster, "large", id).await.request([0], 20_000);
        let mut socket = TcpStream::connect(&broker.address).unwrap();
        socket.write_all(&encode_request(&request, 1, 1, None).concat()).unwrap();
        socket.peek(&mut [0]).unwrap();
        socket
    };
    for id in ["closes", "closes-too"] {
        let socket = stall(id).await;
        assert_eq!(in_flight().await, json!(RECORDS));
        drop(socket);
        until_equal(json!(0), in_flight).await;
    }
    configure(&broker, "share.record.lock.duration.ms=1000");
    let _stalled = [stall("expires").await, stall("expires-too").await];
    let response = Member::new(&broker, &cluster, "large", "healthy").await.fetch(0, 20_000).await;
    assert_eq!(acquired(&response), Vec::from_iter((0..RECORDS).map(|offset| (0, offset, 1))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scattered_acknowledgements_write_little_state_and_survive_a_crash() {
    const RECORDS: i64 = 1_000;
    let (mut broker, cluster) = start(RECORDS).await;
    let mut member = Member::new(&broker, &cluster, "jobs", "member").await;
    assert_eq!(acquired_count(&member.fetch(0, 20_000).await), RECORDS);
    for offset in (1..RECORDS).step_by(2) {
        member.accept(0, offset).await;
    }
    let written_bytes = state_bytes(&broker);
    assert!(written_bytes < 120_000, "{} acknowledgements wrote {written_bytes} bytes", RECORDS / 2);

    broker.crash();
    let broker = broker.restart();
    let redelivered = accept(&mut subscribe(&broker, "workers", "jobs").await, RECORDS as usize / 2).await;
    assert_eq!(redelivered, (0..RECORDS).step_by(2).map(|offset| (0, offset)).collect());
    assert_eq!(lag(&broker, "workers"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_for_an_unknown_group_is_refused_and_leaves_no_state() {
    let (broker, cluster) = start(1).await;
    let (before_bytes, mut stranger) = (state_bytes(&broker), Member::new(&broker, &cluster, "jobs", "member").await);
    stranger.group_id = "unknown";
    let response = stranger.fetch(0, 20_000).await;
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    broker.await_line(&["must join it before they fetch", "unknown"]);
    assert_eq!(state_bytes(&broker), before_bytes);

    assert_eq!(stranger.heartbeat(0).await, ErrorCode::NONE);
    produce_to_each(&broker, "jobs", [0]).await;
    assert_eq!(acquired(&stranger.fetch(0, 20_000).await), [(0, 1, 1)]);
}
