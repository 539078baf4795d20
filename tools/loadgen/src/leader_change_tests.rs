//! Tests that a leader change during a run loses no records and causes no errors, and that a run sends the request
//! versions of its workload.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use client::Acks;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::frame::{RequestHeader, encode_response};
use protocol::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::messages::fetch::{FetchableTopicResponse, PartitionData};
use protocol::messages::list_offsets::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use protocol::messages::metadata::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};
use protocol::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::{
    ApiVersionsRequest, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest,
    MetadataResponse, ProduceRequest, ProduceResponse,
};
use protocol::records::{BatchBuilder, Codec};
use protocol::wire::Decoder;

use crate::workload::{
    ConsumerSettings, FetchSettings, ProducerSettings, RunLength, StartPosition, Topics, Values, Workload,
};
use crate::{OpenMessagingWorkload, Progress, run};

const PARTITIONS: i32 = 3;
/// The partition whose leader changes, and the number of requests that the first broker serves before the change.
const MOVING_PARTITION: i32 = 1;
const REQUESTS_BEFORE_MOVE: usize = 40;
const RECORDS: u64 = 600;
/// The number of records per partition in the consume test.
const BACKLOG: i64 = 200;

/// Two mock brokers with one topic. The first leads all partitions until it has served `REQUESTS_BEFORE_MOVE` requests. The
/// second then takes over one partition.
struct MockCluster {
    addresses: [SocketAddr; 2],
    served: Mutex<[usize; 2]>,
    /// The API key and version of every Produce and Fetch request.
    versions_seen: Mutex<BTreeSet<(i16, i16)>>,
}

impl MockCluster {
    fn start() -> Arc<MockCluster> {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = [0, 1].map(|broker: usize| listeners[broker].local_addr().unwrap());
        let cluster = Arc::new(MockCluster { addresses, served: Mutex::default(), versions_seen: Mutex::default() });
        for (broker, listener) in listeners.into_iter().enumerate() {
            let cluster = Arc::clone(&cluster);
            std::thread::spawn(move || {
                for stream in listener.incoming() {
                    let cluster = Arc::clone(&cluster);
                    std::thread::spawn(move || while cluster.serve(broker, stream.as_ref().unwrap()).is_some() {});
                }
            });
        }
        cluster
    }

    /// Returns a partition's leader, which depends on the number of Produce and Fetch requests served.
    fn leader(&self, partition: i32) -> usize {
        let has_moved = self.served.lock().unwrap()[0] >= REQUESTS_BEFORE_MOVE;
        usize::from(partition == MOVING_PARTITION && has_moved)
    }

    fn error_code(&self, broker: usize, partition: i32) -> ErrorCode {
        if self.leader(partition) == broker { ErrorCode::NONE } else { ErrorCode::NOT_LEADER_OR_FOLLOWER }
    }

    /// Serves one request. Returns `None` when the connection is closed.
    fn serve(&self, broker: usize, mut stream: &TcpStream) -> Option<()> {
        let mut size = [0; 4];
        stream.read_exact(&mut size).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        stream.read_exact(&mut frame).ok()?;
        let (header, body) = RequestHeader::decode(Bytes::from(frame)).unwrap();
        if [ProduceRequest::KEY, FetchRequest::KEY].contains(&header.api_key) {
            self.versions_seen.lock().unwrap().insert((header.api_key, header.api_version));
        }
        let response = match header.api_key {
            ApiVersionsRequest::KEY => encode::<ApiVersionsRequest>(&header, &versions()),
            MetadataRequest::KEY => encode::<MetadataRequest>(&header, &self.metadata()),
            ListOffsetsRequest::KEY => encode::<ListOffsetsRequest>(&header, &list_offsets(&decode(&header, body))),
            ProduceRequest::KEY => encode::<ProduceRequest>(&header, &self.produce(broker, &decode(&header, body))),
            FetchRequest::KEY => encode::<FetchRequest>(&header, &self.fetch(broker, &decode(&header, body))),
            other => panic!("unexpected API key {other}"),
        };
        stream.write_all(&response).ok()
    }

    fn metadata(&self) -> MetadataResponse {
        let broker = |(number, address): (usize, &SocketAddr)| MetadataResponseBroker {
            node_id: number as i32,
            host: address.ip().to_string(),
            port: i32::from(address.port()),
            rack: None,
        };
        let partition = |index| MetadataResponsePartition {
            partition_index: index,
            leader_id: self.leader(index) as i32,
            ..Default::default()
        };
        let topic = MetadataResponseTopic {
            name: Some("t".to_owned()),
            partitions: (0..PARTITIONS).map(partition).collect(),
            ..Default::default()
        };
        let brokers = self.addresses.iter().enumerate().map(broker).collect();
        MetadataResponse { brokers, controller_id: 0, topics: vec![topic], ..Default::default() }
    }

    fn produce(&self, broker: usize, request: &ProduceRequest) -> ProduceResponse {
        let index = request.topic_data[0].partition_data[0].index;
        let error_code = self.error_code(broker, index);
        self.served.lock().unwrap()[broker] += 1;
        let partition = PartitionProduceResponse { index, error_code, ..Default::default() };
        let topic = TopicProduceResponse { partition_responses: vec![partition], ..Default::default() };
        ProduceResponse { responses: vec![topic], ..Default::default() }
    }

    /// Returns one record for each requested partition that this broker leads. Fetch sessions are not supported.
    fn fetch(&self, broker: usize, request: &FetchRequest) -> FetchResponse {
        let mut partitions = Vec::new();
        for wanted in request.topics.iter().flat_map(|topic| &topic.partitions) {
            let mut data = PartitionData { partition_index: wanted.partition, ..Default::default() };
            data.error_code = self.error_code(broker, wanted.partition);
            if data.error_code.is_none() && wanted.fetch_offset < BACKLOG {
                let mut builder = BatchBuilder::new(wanted.fetch_offset);
                builder.append(7, None, Some(b"value"), &[]);
                data.records = Some(builder.build().freeze().into());
            }
            partitions.push(data);
        }
        self.served.lock().unwrap()[broker] += 1;
        let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }
}

fn versions() -> ApiVersionsResponse {
    fn api_version<R: Request>(version: i16) -> ApiVersion {
        ApiVersion { api_key: R::KEY, min_version: 1.min(version), max_version: version }
    }
    let api_keys = vec![
        api_version::<ApiVersionsRequest>(0),
        api_version::<MetadataRequest>(4),
        api_version::<ListOffsetsRequest>(2),
        api_version::<ProduceRequest>(8),
        api_version::<FetchRequest>(11),
    ];
    ApiVersionsResponse { api_keys, ..Default::default() }
}

fn list_offsets(request: &ListOffsetsRequest) -> ListOffsetsResponse {
    const EARLIEST: i64 = -2;
    let partition = |requested: &protocol::messages::list_offsets::ListOffsetsPartition| ListOffsetsPartitionResponse {
        partition_index: requested.partition_index,
        offset: if requested.timestamp == EARLIEST { 0 } else { BACKLOG },
        ..Default::default()
    };
    let topics = request.topics.iter().map(|topic| ListOffsetsTopicResponse {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(partition).collect(),
    });
    ListOffsetsResponse { topics: topics.collect(), ..Default::default() }
}

fn decode<R: Request>(header: &RequestHeader, body: Bytes) -> R {
    R::decode(&mut Decoder::new(body), header.api_version).unwrap()
}

fn encode<R: Request>(header: &RequestHeader, response: &R::Response) -> Vec<u8> {
    // A client sends ApiVersions before it knows the supported versions, so the response uses version 0.
    let version = if R::KEY == ApiVersionsRequest::KEY { 0 } else { header.api_version };
    encode_response(R::KEY, version, header.correlation_id, response).concat()
}

fn workload(produce: Option<ProducerSettings>, consume: Option<ConsumerSettings>, length: RunLength) -> Workload {
    let topics = Topics { names: vec!["t".into()], create: None, keep: true };
    Workload { topics, produce, consume, warmup: Duration::ZERO, length }
}

#[tokio::test]
async fn records_rejected_by_old_leader_are_resent_to_new_leader() {
    let cluster = MockCluster::start();
    let produce = ProducerSettings {
        connections: 1,
        values: Values::random(100, 1.0),
        keys: 0,
        batch_bytes: 1,
        linger: Duration::ZERO,
        acks: Acks::Leader,
        codec: Codec::None,
        idempotent: false,
        rate: Some(2000.0),
        searches_rate: false,
        in_flight: 5,
        pre_encoded: true,
        max_version: None,
    };
    let workload = workload(Some(produce), None, RunLength::Records(RECORDS));
    let mut report = |_: &Progress| ();
    let never = std::future::pending();
    let summary = run(&cluster.addresses[0].to_string(), &workload, &mut report, never).await.unwrap();
    let client_summary = summary.produced.unwrap();
    assert_eq!((client_summary.records, client_summary.error_count()), (RECORDS, 0), "{:?}", client_summary.errors);
    let served = *cluster.served.lock().unwrap();
    assert!(client_summary.retried > 0 && served[1] > 100, "{} moved, {served:?} served", client_summary.retried);
    // The latency of the rejected records includes the wait for the new leader.
    assert!(client_summary.latency.max > 50.0, "{:?}", client_summary.latency);
}

#[tokio::test]
async fn consumer_follows_partition_to_new_leader() {
    let cluster = MockCluster::start();
    let consume = ConsumerSettings {
        groups: 1,
        consumers: 1,
        start: StartPosition::Earliest,
        joins_group: false,
        fetch_settings: FetchSettings::default(),
        backlog_bytes: 0,
        repeats: false,
    };
    let workload = workload(None, Some(consume), RunLength::Everything);
    let mut report = |_: &Progress| ();
    let never = std::future::pending();
    let summary = run(&cluster.addresses[0].to_string(), &workload, &mut report, never).await.unwrap();
    let client_summary = summary.consumed.unwrap();
    assert_eq!(
        (client_summary.records, client_summary.error_count()),
        (3 * BACKLOG as u64, 0),
        "{:?}",
        client_summary.errors
    );
    assert!(cluster.served.lock().unwrap()[1] > 100);
}

#[tokio::test]
async fn requests_use_the_highest_version_that_the_workload_and_the_broker_allow() {
    // The mock brokers support Produce v8 and Fetch v11.
    for (max_version, produce_version, fetch_version) in [(None, 8, 11), (Some(6), 6, 6), (Some(9), 8, 9)] {
        let cluster = MockCluster::start();
        let produce =
            ProducerSettings { idempotent: false, max_version, ..OpenMessagingWorkload::kafka_driver_settings() };
        let consume = ConsumerSettings {
            groups: 1,
            consumers: 1,
            start: StartPosition::Earliest,
            joins_group: false,
            fetch_settings: FetchSettings { max_version, ..FetchSettings::default() },
            backlog_bytes: 0,
            repeats: false,
        };
        let producing = workload(Some(produce), None, RunLength::Records(1));
        let consuming = workload(None, Some(consume), RunLength::Everything);
        for workload in [producing, consuming] {
            let mut report = |_: &Progress| ();
            run(&cluster.addresses[0].to_string(), &workload, &mut report, std::future::pending()).await.unwrap();
        }
        let expected = BTreeSet::from([(ProduceRequest::KEY, produce_version), (FetchRequest::KEY, fetch_version)]);
        assert_eq!(*cluster.versions_seen.lock().unwrap(), expected);
    }
}
