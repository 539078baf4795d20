//! Quotas from the client's point of view: reported throttle times, connection muting and persistence across a crash.

use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestedEntityData, RequestedEntryData,
};
use protocol::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use protocol::messages::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use protocol::messages::metadata::MetadataRequest;
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::wire::Records;
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

use crate::metrics::scrape;

/// The total length of the ten complete quota windows. By default, a rate is measured over these ten windows plus the
/// current, partial window.
const FULL_WINDOWS_MS: f64 = 10_000.0;
const ALL_WINDOWS_MS: f64 = 11_000.0;
/// A Produce and Fetch version that uses topic names.
const TOPIC_NAME_VERSION: i16 = 12;
const ANY_MATCH: i8 = 2;

type Entity = [(&'static str, Option<&'static str>)];

async fn set_quota(cluster: &Cluster, entity: &Entity, key: &str, limit: f64) {
    let part = |(kind, name): &(&str, Option<&str>)| RequestedEntityData {
        entity_type: (*kind).into(),
        entity_name: name.map(str::to_owned),
    };
    let ops = vec![OpData { key: key.into(), value: limit, remove: false }];
    let entries = vec![RequestedEntryData { entity: entity.iter().map(part).collect(), ops }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.entries[0].error_code, ErrorCode::NONE, "{:?}", response.entries[0].error_message);
}

async fn connect(broker: &BrokerProcess, client_id: &str) -> Connection {
    Connection::connect(&broker.address, client_id).await.unwrap()
}

fn produce_request(topic: &str, bytes: usize, acks: i16) -> ProduceRequest {
    let mut batch = BatchBuilder::new(0);
    batch.append(1, None, Some(&vec![b'x'; bytes]), &[]);
    let partition = PartitionProduceData { index: 0, records: Some(Records::from(batch.build().freeze())) };
    let topic = TopicProduceData { name: topic.into(), partition_data: vec![partition], ..Default::default() };
    ProduceRequest { acks, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() }
}

async fn produce(connection: &Connection, topic: &str, bytes: usize) -> ProduceResponse {
    let response = connection.send_version(&produce_request(topic, bytes, 1), TOPIC_NAME_VERSION).await.unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    response
}

async fn fetch(connection: &Connection, topic: &str, offset: i64) -> FetchResponse {
    let partition = FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() };
    let request = FetchRequest { min_bytes: 1, max_bytes: 1 << 20, topics: vec![topic], ..Default::default() };
    connection.send_version(&request, TOPIC_NAME_VERSION).await.unwrap()
}

/// Sends a no-op request and asserts that the connection stayed muted for `throttle_time_ms` after `since`.
async fn assert_muted(connection: &Connection, since: Instant, throttle_time_ms: i32) -> Duration {
    let throttle = Duration::from_millis(u64::try_from(throttle_time_ms).unwrap());
    connection.send(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }).await.unwrap();
    let elapsed = since.elapsed();
    assert!(elapsed >= throttle, "throttled for {throttle:?}, but unmuted after {elapsed:?}");
    throttle
}

/// Asserts that `/metrics` reports non-zero quota usage for a client.
fn assert_quota_metrics(broker: &BrokerProcess, resource: &str, suffix: &[&str], user: &str, client_id: &str) {
    let samples = scrape(broker);
    for suffix in suffix {
        let sample = format!("kafka_server_{resource}_{suffix}{{user=\"{user}\",client_id=\"{client_id}\"}}");
        assert!(samples.0.get(&sample).is_some_and(|value| *value > 0.0), "{sample}: {:?}", samples.0.get(&sample));
    }
}

/// Checks that the reported throttle times would bring the producer's rate back to its quota, regardless of the
/// machine's speed.
#[tokio::test]
async fn producer_is_throttled_to_its_quota() {
    const LIMIT: f64 = 200_000.0;
    const BYTES: usize = 400_000;
    let broker = BrokerProcess::start(&["connections.max.idle.ms=500"]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    set_quota(&cluster, &[("client-id", Some("slow"))], "producer_byte_rate", LIMIT).await;
    let slow = connect(&broker, "slow").await;
    let started = Instant::now();
    let (mut sent, mut delays) = (0.0, Vec::new());
    while delays.len() < 2 {
        let since = Instant::now();
        let response = produce(&slow, "t", BYTES).await;
        sent += BYTES as f64;
        let throttle_ms = f64::from(response.throttle_time_ms);
        // The time that the bytes sent so far would take at the quota's rate. The upper bound below allows 1% more for
        // request overhead, which is under 1 KB per batch.
        let quota_time_ms = sent / LIMIT * 1000.0;
        assert!(
            throttle_ms >= quota_time_ms - ALL_WINDOWS_MS - started.elapsed().as_millis() as f64,
            "{throttle_ms} of {quota_time_ms}"
        );
        assert!(throttle_ms <= (quota_time_ms * 1.01 - FULL_WINDOWS_MS).max(0.0), "{throttle_ms} of {quota_time_ms}");
        if response.throttle_time_ms > 0 {
            let throttle = assert_muted(&slow, since, response.throttle_time_ms).await;
            assert!(throttle > Duration::from_millis(500), "the throttle exceeds the idle timeout: {throttle:?}");
            delays.push(throttle);
        }
    }
    assert_eq!(produce(&connect(&broker, "free").await, "t", BYTES).await.throttle_time_ms, 0);
    let samples = scrape(&broker);
    let labels = "{user=\"\",client_id=\"slow\"}";
    assert_quota_metrics(&broker, "produce", &["byte_rate"], "", "slow");
    let mean_ms = delays.iter().sum::<Duration>().as_secs_f64() * 1000.0 / delays.len() as f64;
    assert!((samples.0[&format!("kafka_server_produce_throttle_time{labels}")] - mean_ms).abs() < 1.0);
}

/// An acks=0 producer gets no throttle time, but its connection is still muted.
#[tokio::test]
async fn acks_zero_producer_is_muted_over_quota() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    set_quota(&cluster, &[("user", None)], "producer_byte_rate", 10_000.0).await;
    let slow = connect(&broker, "any").await;
    let since = Instant::now();
    slow.send_without_response(&produce_request("t", 110_000, 0), TOPIC_NAME_VERSION).await.unwrap();
    // The request is 110 KB and the burst allowance 100 KB. The excess 10 KB takes one second at 10 KB/s.
    assert_muted(&slow, since, 1_000).await;
}

/// A consumer over its quota gets empty responses, and all of the data later.
#[tokio::test]
async fn consumer_is_throttled_to_its_quota() {
    const LIMIT: f64 = 50_000.0;
    const BYTES: usize = 240_000;
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    for _ in 0..3 {
        produce(&connect(&broker, "producer").await, "t", BYTES).await;
    }
    set_quota(&cluster, &[("client-id", None)], "consumer_byte_rate", LIMIT).await;
    let slow = connect(&broker, "slow").await;
    let (mut offset, mut read, mut throttled_fetches) = (0, 0.0, 0);
    while offset < 3 {
        let since = Instant::now();
        let response = fetch(&slow, "t", offset).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        let Some(topic) = response.responses.first() else {
            assert!(response.throttle_time_ms > 0, "an empty response has a throttle time");
            let throttle = assert_muted(&slow, since, response.throttle_time_ms).await;
            // A throttled fetch returns no records, but its throttle time still counts the batch that was withheld.
            let quota_time_ms = (read + BYTES as f64) / LIMIT * 1000.0;
            assert!(
                throttle.as_millis() as f64 <= quota_time_ms * 1.01 - FULL_WINDOWS_MS,
                "{throttle:?} of {quota_time_ms}"
            );
            throttled_fetches += 1;
            continue;
        };
        let bytes = topic.partitions[0].records.as_ref().map_or(0, |records| records.len());
        assert!(bytes >= BYTES, "{bytes} bytes from {offset}");
        read += bytes as f64;
        offset += (bytes / BYTES) as i64;
    }
    assert!(throttled_fetches > 0, "three times {BYTES} bytes are more than 10 s of {LIMIT}");
    assert_quota_metrics(&broker, "fetch", &["byte_rate", "throttle_time"], "", "slow");
    assert_eq!(
        fetch(&connect(&broker, "").await, "t", 0).await.throttle_time_ms,
        0,
        "no client id quota applies without an id"
    );
}

/// A batch that exceeds the whole quota can still be fetched.
#[tokio::test]
async fn batch_larger_than_quota_can_still_be_fetched() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    produce(&connect(&broker, "producer").await, "t", 30_000).await;
    set_quota(&cluster, &[("client-id", Some("slow"))], "consumer_byte_rate", 1_000.0).await;
    let response = fetch(&connect(&broker, "slow").await, "t", 0).await;
    assert!(response.responses[0].partitions[0].records.as_ref().is_some_and(|records| records.len() > 30_000));
    assert!(response.throttle_time_ms > 15_000, "{}", response.throttle_time_ms);
}

/// KIP-599: newer clients get a retriable error, while older clients are served and then muted.
#[tokio::test]
async fn controller_mutation_quota_throttles_partition_changes() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    let topics = |name: &str, partitions| CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: 1,
            ..Default::default()
        }],
        timeout_ms: 10_000,
        validate_only: false,
    };
    set_quota(&cluster, &[("client-id", Some("maker"))], "controller_mutation_rate", 2.0).await;
    // The token bucket holds 22 partition creations (11 one-second windows at 2 per second). Creating 32 succeeds,
    // because the balance may go negative.
    let response = connect(&broker, "maker").await.send_version(&topics("first", 32), 7).await.unwrap();
    assert_eq!((response.topics[0].error_code, response.throttle_time_ms), (ErrorCode::NONE, 0));
    let response = connect(&broker, "maker").await.send_version(&topics("second", 1), 7).await.unwrap();
    assert_eq!(response.topics[0].error_code, ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    assert!((1..=5_000).contains(&response.throttle_time_ms), "10 too many at 2/s: {}", response.throttle_time_ms);

    let more = CreatePartitionsTopic { name: "first".into(), count: 33, assignments: None };
    let more = CreatePartitionsRequest { topics: vec![more], timeout_ms: 10_000, validate_only: false };
    let response = connect(&broker, "maker").await.send_version(&more, 3).await.unwrap();
    assert_eq!(response.results[0].error_code, ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    let delete = DeleteTopicState { name: Some("first".into()), ..Default::default() };
    let delete = DeleteTopicsRequest { topics: vec![delete], timeout_ms: 10_000, ..Default::default() };
    let response = connect(&broker, "maker").await.send_version(&delete, 6).await.unwrap();
    assert_eq!(response.responses[0].error_code, ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    assert!(response.throttle_time_ms > 0);

    let response = connect(&broker, "maker").await.send_version(&topics("second", 10), 5).await.unwrap();
    assert_eq!(response.topics[0].error_code, ErrorCode::NONE, "version 5 does not support this error");
    assert!(response.throttle_time_ms > 5_000, "{}", response.throttle_time_ms);
    let response = connect(&broker, "other").await.send_version(&delete, 6).await.unwrap();
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
    assert_quota_metrics(&broker, "controllermutation", &["mutation_rate", "throttle_time"], "", "maker");
    assert!(scrape(&broker).0["kafka_server_controllermutation_tokens{user=\"\",client_id=\"maker\"}"] < 0.0);
}

/// However far a client exceeds `request_percentage`, it is throttled for at most one quota window (1 s).
#[tokio::test]
async fn request_percentage_quota_throttles_client() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    set_quota(&cluster, &[("user", Some("ANONYMOUS")), ("client-id", Some("busy"))], "request_percentage", 0.000_01)
        .await;
    let busy = connect(&broker, "busy").await;
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let since = Instant::now();
    let response = busy.send(&request).await.unwrap();
    assert_eq!(response.throttle_time_ms, 1_000);
    assert_muted(&busy, since, response.throttle_time_ms).await;
    assert_quota_metrics(&broker, "request", &["request_time", "throttle_time"], "ANONYMOUS", "busy");
    let response = connect(&broker, "idle").await.send(&request).await.unwrap();
    assert_eq!(response.throttle_time_ms, 0);
}

#[tokio::test]
async fn connection_creation_rate_quota_limits_an_ip() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    cluster.any().await.unwrap();
    set_quota(&cluster, &[("ip", None)], "connection_creation_rate", 1.0).await;
    let mut rejected = 0;
    // About ten connections are accepted, because the rate of one per second is averaged over ten seconds.
    for _ in 0..13 {
        rejected += i32::from(Connection::connect(&broker.address, "many").await.is_err());
    }
    assert!((1..=3).contains(&rejected), "{rejected} of 13 rejected");
    broker.await_line(&["WARN", "connection refused", "connection_creation_rate"]);
    assert_eq!(scrape(&broker).0["ottla_connections_throttled_total"], f64::from(rejected));
}

/// Quotas are restored after a crash, from the metadata log and from a snapshot.
#[tokio::test]
async fn quotas_survive_a_crash() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    set_quota(&cluster, &[("client-id", Some("slow"))], "producer_byte_rate", 1_000.0).await;
    set_quota(&cluster, &[("user", Some("ANONYMOUS")), ("client-id", None)], "request_percentage", 12.345_678_9).await;
    let described = async |cluster: &Cluster| {
        let component = ComponentData { entity_type: "client-id".into(), match_type: ANY_MATCH, ..Default::default() };
        let request = DescribeClientQuotasRequest { components: vec![component], strict: false };
        cluster.any().await.unwrap().send(&request).await.unwrap().entries.unwrap()
    };
    let before = described(&cluster).await;
    assert_eq!(before.len(), 2);
    for shutdown_kind in ["crash", "stop"] {
        match shutdown_kind {
            "crash" => broker.crash(),
            _ => assert!(broker.stop().success()),
        }
        broker = broker.restart();
        let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
        assert_eq!(described(&cluster).await, before, "after a {shutdown_kind}");
        let response = produce(&connect(&broker, "slow").await, "t", 20_000).await;
        assert!(response.throttle_time_ms > 0, "after a {shutdown_kind}");
    }
}
