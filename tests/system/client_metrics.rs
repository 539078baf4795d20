//! Client telemetry (KIP-714), from the subscription to `/metrics`.

use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::messages::list_config_resources::ListConfigResourcesRequest;
use protocol::messages::push_telemetry::PushTelemetryRequest;
use protocol::records::{Codec, compress};
use protocol::{ErrorCode, Uuid};
use test_support::broker_process::{BrokerProcess, DEADLINE};

use crate::metrics::scrape;

const CLIENT_METRICS: i8 = 16;
const SET: i8 = 0;
const DELETE: i8 = 1;
const COUNTER: &str = "org.apache.kafka.producer.record.send.total";

async fn alter(cluster: &Cluster, name: &str, settings: &[(&str, Option<&str>)]) -> ErrorCode {
    let config = |(key, value): &(&str, Option<&str>)| AlterableConfig {
        name: (*key).into(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(str::to_owned),
    };
    let configs = settings.iter().map(config).collect();
    let resource = AlterConfigsResource { resource_type: CLIENT_METRICS, resource_name: name.into(), configs };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    cluster.any().await.unwrap().send(&request).await.unwrap().responses[0].error_code
}

async fn list(cluster: &Cluster) -> Vec<String> {
    let request = ListConfigResourcesRequest { resource_types: vec![CLIENT_METRICS] };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    response.config_resources.into_iter().map(|resource| resource.resource_name).collect()
}

async fn describe_subscription(cluster: &Cluster, name: &str) -> Vec<(String, String, i8)> {
    let resource =
        DescribeConfigsResource { resource_type: CLIENT_METRICS, resource_name: name.into(), configuration_keys: None };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let mut response = cluster.any().await.unwrap().send(&request).await.unwrap();
    let configs = response.results.remove(0).configs.into_iter();
    configs.map(|row| (row.name, row.value.unwrap_or_default(), row.config_source)).collect()
}

async fn connect(broker: &BrokerProcess, client_id: &str) -> Connection {
    Connection::connect(&broker.address, client_id).await.unwrap()
}

/// Requests the subscriptions, even if the broker does not advertise the API.
async fn get_subscriptions(connection: &Connection, client_instance_id: Uuid) -> GetTelemetrySubscriptionsResponse {
    connection.send_version(&GetTelemetrySubscriptionsRequest { client_instance_id }, 0).await.unwrap()
}

/// Whether the broker advertises the telemetry APIs to a new connection.
async fn is_advertised(broker: &BrokerProcess) -> bool {
    let connection = connect(broker, "newcomer").await;
    let (subscriptions_version, push_version) =
        (connection.version_of::<GetTelemetrySubscriptionsRequest>(), connection.version_of::<PushTelemetryRequest>());
    assert_eq!(subscriptions_version, push_version);
    subscriptions_version.is_some()
}

async fn push(connection: &Connection, request: &PushTelemetryRequest) -> ErrorCode {
    connection.send_version(request, 0).await.unwrap().error_code
}

/// Encodes a length-delimited Protobuf field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    let mut length = content.len();
    while length >= 0x80 {
        field.push(length as u8 | 0x80);
        length >>= 7;
    }
    field.push(length as u8);
    [&field[..], content].concat()
}

/// Encodes a counter with a delta of `value`.
fn counter(metric: &str, attributes: &[(&str, &str)], value: f64) -> Vec<u8> {
    let text = |number, text: &str| field(number, text.as_bytes());
    let pair = |(key, value): &(&str, &str)| field(7, &[text(1, key), field(2, &text(1, value))].concat());
    let attributes: Vec<u8> = attributes.iter().flat_map(pair).collect();
    let point = [&attributes[..], &[4 << 3 | 1], &value.to_le_bytes()].concat();
    let delta_and_monotonic = [2 << 3, 1, 3 << 3, 1];
    let sum = [field(1, &point), delta_and_monotonic.to_vec()].concat();
    field(2, &[text(1, metric), field(7, &sum)].concat())
}

/// Encodes a push payload with one counter delta.
fn payload(metric: &str, value: f64) -> Vec<u8> {
    field(1, &field(2, &counter(metric, &[], value)))
}

fn push_request(
    subscription: &GetTelemetrySubscriptionsResponse,
    codec: Codec,
    metrics: &[u8],
) -> PushTelemetryRequest {
    PushTelemetryRequest {
        client_instance_id: subscription.client_instance_id,
        subscription_id: subscription.subscription_id,
        compression_type: codec as i8,
        metrics: compress(codec, None, metrics).into(),
        ..Default::default()
    }
}

/// Retries the subscription request until it is no longer throttled.
async fn get_subscriptions_unthrottled(connection: &Connection, id: Uuid) -> GetTelemetrySubscriptionsResponse {
    let started = Instant::now();
    loop {
        let subscription = get_subscriptions(connection, id).await;
        if subscription.error_code != ErrorCode::THROTTLING_QUOTA_EXCEEDED {
            return subscription;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] still throttled");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn pushed_client_metrics_are_exported_while_client_is_connected() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    let connection = connect(&broker, "orders").await;
    let unsubscribed = get_subscriptions(&connection, Uuid::ZERO).await;
    assert_eq!((unsubscribed.error_code, unsubscribed.push_interval_ms), (ErrorCode::NONE, 300_000));
    assert!(unsubscribed.requested_metrics.is_empty() && !unsubscribed.client_instance_id.is_zero());
    assert_eq!(unsubscribed.accepted_compression_types, [4, 3, 1, 2]);
    assert!(unsubscribed.delta_temporality);
    assert_eq!(unsubscribed.telemetry_max_bytes, 1_048_576);
    assert_eq!(
        get_subscriptions(&connection, unsubscribed.client_instance_id).await.error_code,
        ErrorCode::THROTTLING_QUOTA_EXCEEDED
    );

    let settings = [("metrics", "org.apache.kafka.producer."), ("interval.ms", "100"), ("match", "client_id=ord.*")];
    let settings = settings.map(|(key, value)| (key, Some(value)));
    assert_eq!(alter(&cluster, "producers", &settings).await, ErrorCode::NONE);
    let id = unsubscribed.client_instance_id;
    let subscription = get_subscriptions(&connection, id).await;
    assert_eq!(
        (subscription.push_interval_ms, &*subscription.requested_metrics),
        (100, &["org.apache.kafka.producer.".to_owned()][..])
    );
    assert_eq!(subscription.client_instance_id, id);
    assert_ne!(subscription.subscription_id, unsubscribed.subscription_id);
    assert!(get_subscriptions(&connect(&broker, "others").await, Uuid::ZERO).await.requested_metrics.is_empty());

    let mut expected = 0.0;
    for codec in Codec::ALL {
        let subscription = get_subscriptions_unthrottled(&connection, id).await;
        assert_eq!(
            push(&connection, &push_request(&subscription, codec, &payload(COUNTER, 5.0))).await,
            ErrorCode::NONE,
            "{codec:?}"
        );
        expected += 5.0;
    }
    let sample = format!("ottla_client_producer_record_send_total{{client_id=\"orders\",client_instance_id=\"{id}\"}}");
    let samples = scrape(&broker);
    assert_eq!(samples.value(&sample), expected);
    assert_eq!(samples.value("ottla_telemetry_series"), 1.0);
    assert_eq!(samples.value("ottla_telemetry_clients"), 1.0);
    assert!(samples.value("ottla_memory_used_bytes{budget=\"client_metrics\"}") > 100.0);

    let started = Instant::now();
    while scrape(&broker).value("kafka_server_client_metrics_instance_count") != 1.0 {
        assert!(started.elapsed() < DEADLINE, "[timeout] instances of disconnected clients were not removed");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    let terminating =
        PushTelemetryRequest { terminating: true, ..push_request(&subscription, Codec::Zstd, &payload(COUNTER, 1.0)) };
    assert_eq!(push(&connection, &terminating).await, ErrorCode::NONE);
    assert_eq!(push(&connection, &terminating).await, ErrorCode::INVALID_REQUEST);
    assert_eq!(scrape(&broker).value(&sample), expected + 1.0, "the last push is still exported");

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    assert_eq!(list(&cluster).await, ["producers"]);
    assert!(describe_subscription(&cluster, "producers").await.contains(&("interval.ms".into(), "100".into(), 7)));
    assert_eq!(
        get_subscriptions(&connect(&broker, "orders").await, id).await.subscription_id,
        subscription.subscription_id
    );
    let settings = settings.map(|(key, _)| (key, None));
    assert_eq!(alter(&cluster, "producers", &settings).await, ErrorCode::NONE);
    assert_eq!(list(&cluster).await, Vec::<String>::new(), "without settings there is no subscription");
}

#[tokio::test]
async fn telemetry_apis_are_advertised_only_with_a_subscription() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    assert!(!is_advertised(&broker).await);
    assert_eq!(alter(&cluster, "one", &[("metrics", Some("*"))]).await, ErrorCode::NONE);
    assert_eq!(alter(&cluster, "two", &[("interval.ms", Some("1000"))]).await, ErrorCode::NONE);
    assert!(is_advertised(&broker).await);
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    assert!(is_advertised(&broker).await);
    assert_eq!(alter(&cluster, "one", &[("metrics", None)]).await, ErrorCode::NONE);
    assert!(is_advertised(&broker).await, "one subscription remains");
    assert_eq!(alter(&cluster, "two", &[("interval.ms", None)]).await, ErrorCode::NONE);
    assert!(!is_advertised(&broker).await);
}

#[tokio::test]
async fn invalid_telemetry_is_rejected_and_counted() {
    let broker = BrokerProcess::start(&["telemetry.max.bytes=2000", "ottla.metrics.clients.bytes=4000"]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    for (key, value, error) in [
        ("interval.ms", "99", ErrorCode::INVALID_REQUEST),
        ("interval.ms", "soon", ErrorCode::INVALID_CONFIG),
        ("match", "user=me", ErrorCode::INVALID_CONFIG),
        ("no.such.key", "1", ErrorCode::INVALID_REQUEST),
    ] {
        assert_eq!(alter(&cluster, "m", &[(key, Some(value))]).await, error, "{key}={value}");
    }
    assert_eq!(alter(&cluster, "m", &[("metrics", Some("*")), ("interval.ms", Some("100"))]).await, ErrorCode::NONE);

    let connection = connect(&broker, "c").await;
    let subscription = get_subscriptions(&connection, Uuid::ZERO).await;
    assert_eq!(subscription.telemetry_max_bytes, 2000);
    let bomb = vec![0; 32 << 20];
    let too_long = vec![0; 2001];
    for (codec, metrics, error) in [
        (Codec::Zstd, &bomb, ErrorCode::TELEMETRY_TOO_LARGE),
        (Codec::None, &too_long, ErrorCode::TELEMETRY_TOO_LARGE),
        (Codec::None, &b"no such thing".to_vec(), ErrorCode::INVALID_RECORD),
        (Codec::None, &Vec::new(), ErrorCode::NONE),
    ] {
        let subscription = get_subscriptions_unthrottled(&connection, subscription.client_instance_id).await;
        assert_eq!(push(&connection, &push_request(&subscription, codec, metrics)).await, error);
    }
    // With a one-hour interval, the second push is certain to be too early.
    assert_eq!(alter(&cluster, "m", &[("interval.ms", Some("3600000"))]).await, ErrorCode::NONE);
    let subscription = get_subscriptions_unthrottled(&connection, subscription.client_instance_id).await;
    let stale = PushTelemetryRequest { subscription_id: 1, ..push_request(&subscription, Codec::None, &[]) };
    assert_eq!(push(&connection, &stale).await, ErrorCode::UNKNOWN_SUBSCRIPTION_ID);
    assert_eq!(push(&connection, &stale).await, ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    assert_eq!(alter(&cluster, "m", &[("interval.ms", Some("100"))]).await, ErrorCode::NONE);
    let subscription = get_subscriptions_unthrottled(&connection, subscription.client_instance_id).await;
    let unknown_codec = PushTelemetryRequest { compression_type: 9, ..push_request(&subscription, Codec::None, &[]) };
    assert_eq!(push(&connection, &unknown_codec).await, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE);
    let zero_instance_id = PushTelemetryRequest { client_instance_id: Uuid::ZERO, ..unknown_codec };
    assert_eq!(push(&connection, &zero_instance_id).await, ErrorCode::INVALID_REQUEST);

    // With more clients than the limit allows, the oldest are evicted.
    let mut connections = Vec::new();
    for number in 0..20 {
        let connection = connect(&broker, &format!("client-{number}")).await;
        let subscription = get_subscriptions(&connection, Uuid::ZERO).await;
        assert_eq!(
            push(&connection, &push_request(&subscription, Codec::Lz4, &payload(COUNTER, 1.0))).await,
            ErrorCode::NONE
        );
        connections.push(connection);
    }
    let samples = scrape(&broker);
    let series = samples.value("ottla_telemetry_series");
    assert!((1.0..20.0).contains(&series), "{series}");
    assert_eq!(samples.value("ottla_telemetry_dropped_total{reason=\"evicted\"}"), 20.0 - series);
    assert!(samples.value("ottla_memory_used_bytes{budget=\"client_metrics\"}") <= 4000.0);
    assert_eq!(samples.value("ottla_memory_budget_bytes{budget=\"client_metrics\"}"), 4000.0);
    assert_eq!(samples.value("kafka_server_client_metrics_unknown_subscription_request_count"), 1.0);
    assert!(samples.value("kafka_server_client_metrics_throttle_count") >= 1.0);
    assert_eq!(samples.value("kafka_server_client_metrics_instance_count"), 21.0);
}

#[tokio::test]
async fn stored_client_metrics_stay_within_memory_budget() {
    const BUDGET: u64 = 4 << 20;
    let broker = BrokerProcess::start(&[&format!("ottla.metrics.clients.bytes={BUDGET}")]);
    let cluster = Cluster::connect(&broker.address, "admin").await.unwrap();
    assert_eq!(alter(&cluster, "m", &[("metrics", Some("*"))]).await, ErrorCode::NONE);
    let metrics = |client: usize| {
        let metric = |number: usize| {
            let (metric, topic) = (number % 30, format!("topic-{}", number / 30));
            let attributes = [("topic", &*topic), ("partition", "0"), ("group_id", "orders")];
            counter(&format!("org.apache.kafka.consumer.some.metric.{metric}.total"), &attributes, client as f64)
        };
        field(1, &field(2, &(0..300).flat_map(metric).collect::<Vec<_>>()))
    };
    let mut before = 0;
    for client in 0..150 {
        let connection = connect(&broker, &format!("client-{client}")).await;
        let subscription = get_subscriptions(&connection, Uuid::ZERO).await;
        assert_eq!(
            push(&connection, &push_request(&subscription, Codec::Zstd, &metrics(client))).await,
            ErrorCode::NONE
        );
        if client == 0 {
            before = broker.anonymous_bytes();
        }
    }
    let samples = scrape(&broker);
    let used = samples.value("ottla_memory_used_bytes{budget=\"client_metrics\"}");
    assert!(used > BUDGET as f64 * 0.9 && used <= BUDGET as f64, "{used}");
    assert!(samples.value("ottla_telemetry_dropped_total{reason=\"evicted\"}") > 0.0);
    let grown = broker.anonymous_bytes().saturating_sub(before);
    let (series, clients) = (samples.value("ottla_telemetry_series"), samples.value("ottla_telemetry_clients"));
    println!("{series} series of {clients} clients count as {used} bytes; the process grew by {grown}");
    // The limit exceeds `BUDGET` to allow for the memory of connections, requests and the metrics scrape.
    assert!(grown <= BUDGET * 2 + (6 << 20), "{grown}");
}
