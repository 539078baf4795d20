//! Large fetches. Consumers that do not read their responses stay within a shared memory budget and do not block other
//! consumers. A fetch whose `min_bytes` exceeds what it may receive is not kept waiting.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::frame::encode_request;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::wire::Records;
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

use crate::metrics::scrape;

const MIB: usize = 1 << 20;
const READERS: usize = 24;
/// Bytes per fetch. All of them fit in the tail cache, the broker's in-memory cache of recently appended batches.
const FETCH_BYTES: usize = 12 * MIB;
const BATCH_BYTES: usize = 128 << 10;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Appends `bytes` bytes while fetching at the tail. Returns the log end offset.
async fn append(connection: &Connection, bytes: usize) -> i64 {
    let mut end = 0;
    for _ in 0..bytes / BATCH_BYTES {
        let mut batch = BatchBuilder::new(0);
        batch.append(1, None, Some(&vec![b'x'; BATCH_BYTES]), &[]);
        let data = PartitionProduceData { index: 0, records: Some(Records::from_chunks(vec![batch.build().freeze()])) };
        let topic = TopicProduceData { name: "tail".into(), partition_data: vec![data], ..Default::default() };
        let request = ProduceRequest { acks: 1, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() };
        let response = connection.send_version(&request, 12).await.unwrap();
        let response = &response.responses[0].partition_responses[0];
        assert!(!response.error_code.is_error(), "{}", response.error_code);
        end = response.base_offset + 1;
        // Fetch while appending, because the in-memory tail cache only keeps batches of logs that are being read.
        connection.send_version(&FetchRequest { max_wait_ms: 0, ..fetch_request(end, 1) }, 12).await.unwrap();
    }
    end
}

fn fetch_request(offset: i64, bytes: usize) -> FetchRequest {
    let bytes = i32::try_from(bytes).unwrap();
    let partition = FetchPartition { fetch_offset: offset, partition_max_bytes: bytes, ..Default::default() };
    let topic = FetchTopic { topic: "tail".into(), partitions: vec![partition], ..Default::default() };
    let mut request = FetchRequest { max_wait_ms: 1000, min_bytes: 1, max_bytes: bytes, ..Default::default() };
    (request.session_id, request.session_epoch, request.topics) = (0, -1, vec![topic]);
    request
}

/// Memory held by fetch responses, according to the broker's metrics.
fn response_memory_bytes(broker: &BrokerProcess) -> f64 {
    scrape(broker).value("ottla_memory_used_bytes{budget=\"answers\"}")
}

#[tokio::test]
async fn stalled_consumers_stay_within_response_memory_budget() {
    let broker = BrokerProcess::start(&["ottla.memory.limit=128MiB", "ottla.tail.cache.bytes=16777216"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let connection = cluster.any().await.unwrap();
    create_topic(&cluster, "tail", 1, &[]).await;
    let mut stalled = Vec::new();
    for _ in 0..READERS {
        // Each consumer fetches different data. The next append evicts that data from the tail cache, so only the
        // stalled response still holds it.
        let end = append(&connection, FETCH_BYTES).await;
        let first = end - (FETCH_BYTES / BATCH_BYTES) as i64;
        let mut stream = TcpStream::connect(&broker.address).unwrap();
        stream.write_all(&encode_request(&fetch_request(first, FETCH_BYTES), 12, 1, Some("stalled")).concat()).unwrap();
        // Wait until the response has started to arrive.
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        assert_eq!(stream.peek(&mut [0; 4]).unwrap(), 4);
        stalled.push(stream);
    }
    let held = response_memory_bytes(&broker);
    assert!(held > FETCH_BYTES as f64 / 2.0 && held <= 16.0 * MIB as f64, "{held} bytes of responses");
    let anonymous = broker.anonymous_bytes();
    assert!(anonymous < 100 * MIB as u64, "{anonymous} bytes for {READERS} readers of {FETCH_BYTES}");

    let end = append(&connection, 10 * BATCH_BYTES).await;
    let (mut offset, mut responses) = (end - 10, 0);
    while offset < end {
        let response = connection.send_version(&fetch_request(offset, FETCH_BYTES), 12).await.unwrap();
        let records = response.responses[0].partitions[0].records.clone().unwrap_or_default().into_bytes();
        let last = protocol::records::batches(&records).map(|batch| batch.unwrap().next_offset()).last();
        offset = last.expect("every response has at least one batch");
        responses += 1;
        assert!(responses <= 10);
    }

    drop(stalled);
    let deadline = Instant::now() + TIMEOUT;
    while response_memory_bytes(&broker) > 0.0 {
        assert!(Instant::now() < deadline, "{} bytes are still held", response_memory_bytes(&broker));
    }
    assert!(append(&connection, MIB).await > end);
}

#[tokio::test]
async fn fetch_does_not_wait_for_min_bytes_above_max_bytes() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let connection = cluster.any().await.unwrap();
    create_topic(&cluster, "tail", 1, &[]).await;
    append(&connection, MIB).await;
    let wait_ms = i32::try_from(2 * TIMEOUT.as_millis()).unwrap();
    let request = FetchRequest { max_wait_ms: wait_ms, min_bytes: 100 * MIB as i32, ..fetch_request(0, MIB / 2) };
    let response = tokio::time::timeout(TIMEOUT, connection.send_version(&request, 12))
        .await
        .expect("the fetch does not wait")
        .unwrap();
    let records = response.responses[0].partitions[0].records.clone().unwrap_or_default();
    assert!(records.len() > MIB / 4, "{} bytes", records.len());
}

#[tokio::test]
async fn fetch_with_stale_leader_epoch_returns_current_leader() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "led", 1, &[]).await;
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let topic_id = cluster.topic("led").await.unwrap().id;
    let connection = cluster.any().await.unwrap();
    for version in [12, 15, 16, 17] {
        let partition = FetchPartition { current_leader_epoch: 0, ..Default::default() };
        let topic = FetchTopic { topic: "led".into(), topic_id, partitions: vec![partition] };
        let request = FetchRequest { session_epoch: -1, topics: vec![topic], ..Default::default() };
        let response = connection.send_version(&request, version).await.unwrap();
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, ErrorCode::FENCED_LEADER_EPOCH, "version {version}");
        let leader = &partition.current_leader;
        let endpoints: Vec<_> = response.node_endpoints.iter().map(|node| (node.node_id, node.port)).collect();
        if version < 16 {
            assert_eq!((leader.leader_id, endpoints.len()), (-1, 0), "version {version}");
        } else {
            let port = broker.address.rsplit_once(':').unwrap().1.parse().unwrap();
            assert!(leader.leader_epoch > 0, "{leader:?}");
            assert_eq!(endpoints, [(leader.leader_id, port)], "version {version}");
        }
    }
}
