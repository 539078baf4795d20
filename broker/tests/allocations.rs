//! Measures steady-state allocations per request and memory per idle connection. The broker runs in this process and
//! the clients do not allocate while measuring. Every allocation in the process is counted, so background work can
//! only inflate the result.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use broker::config::{ConfigInput, ConfigSource};
use bytes::Bytes;
use protocol::Uuid;
use protocol::api::Request;
use protocol::frame::{encode_request, skip_response_header};
use protocol::messages::ApiVersionsRequest;
use protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::wire::{Decoder, Records};
use security::{CertificateAuthority, ClientTls, TlsSettings};
use test_support::allocator::{CountingAllocator, Scope};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

/// Maximum heap allocations per request.
const ALLOCATIONS_MAX: f64 = 8.0;
/// Extra allocations per request tolerated for buffer doubling, the log flusher and fragmented network reads.
const NOISE_TOLERANCE: f64 = 0.5;
/// Extra allocations per request tolerated for frames larger than the per-thread read buffer. Such a frame may arrive
/// in several pieces, more on a busy machine, and the broker waits for each piece.
const FRAGMENTATION_TOLERANCE: f64 = 1.5;
/// The allowed difference in allocations per request between a batch of one record and a batch of 1,000. A per-record
/// allocation would make the difference at least 999.
const BATCH_SIZE_TOLERANCE: f64 = 2.0;
const WARM_UP: usize = 100;
const REQUESTS: usize = 500;
const ROUNDS: usize = 3;
/// The batch shapes to measure. The last two have the same size on the wire.
const BATCHES: [BatchShape; 3] = [
    BatchShape { records: 1, value_bytes: 20 },
    BatchShape { records: 1, value_bytes: 28_000 },
    BatchShape { records: 1_000, value_bytes: 20 },
];
/// Maximum broker memory per idle TLS connection.
const IDLE_TLS_MAX_BYTES: i64 = 40_000;
const IDLE_CONNECTIONS: i64 = 100;
const TOPIC: &str = "measured";
const CREATE_TOPICS_VERSION: i16 = 7;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Process);

#[derive(Clone, Copy)]
struct BatchShape {
    records: usize,
    value_bytes: usize,
}

/// All measurements are in one test, so that no other test allocates concurrently.
#[test]
fn allocations_per_request_are_bounded_regardless_of_record_count() {
    let directory = tempfile::tempdir().unwrap();
    let ca = CertificateAuthority::create("Tests", 1).unwrap();
    let issued = ca.issue("broker", &["localhost".to_owned()], 1).unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let set = vec![
        "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0".to_owned(),
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.key={}", issued.key_pem.reveal()),
        format!("ssl.keystore.certificate.chain={}", issued.certificate_pem),
        "ottla.http.listener=none".to_owned(),
        format!("log.dirs={}", directory.path().display()),
    ];
    let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
    let running = runtime.block_on(broker::start(source)).unwrap();
    let mut client = Client::connect(running.addresses()[0]);
    let id = client.create_topic();

    let mut failures = Vec::new();
    let mut check = |label: &str, counts: [f64; 3]| {
        let [one, large, many] = counts;
        let line = format!("{label}: {one:.2} with a small record, {large:.2} with a large one, {many:.2} with 1,000");
        println!("{line}");
        let exceeds_limit = one > ALLOCATIONS_MAX + NOISE_TOLERANCE
            || large.max(many) > ALLOCATIONS_MAX + NOISE_TOLERANCE + FRAGMENTATION_TOLERANCE;
        if exceeds_limit || (large - many).abs() > BATCH_SIZE_TOLERANCE {
            failures.push(line);
        }
    };
    for (version, addressing) in [(12, "by name"), (13, "by id")] {
        let counts = BATCHES.map(|batch| client.allocations_per_request(&produce_frames(version, id, batch)));
        check(&format!("Produce {addressing}"), counts);
    }
    for (version, addressing) in [(12, "by name"), (17, "by id")] {
        let counts = BATCHES.map(|batch| client.allocations_per_fetch(version, id, batch));
        check(&format!("Fetch {addressing}"), counts);
    }
    let bytes = idle_tls_connection_bytes(running.addresses()[1], ca.certificate_pem());
    println!("{bytes} bytes for an idle connection by TLS");
    assert!(bytes <= IDLE_TLS_MAX_BYTES, "{bytes} bytes are held for an idle client");
    runtime.block_on(running.stop()).unwrap();
    let failures = failures.join("\n");
    assert!(failures.is_empty(), "at most {ALLOCATIONS_MAX} allocations each, regardless of record count:\n{failures}");
}

/// Builds the produce requests of a measurement, each with one batch and acks=1.
fn produce_frames(version: i16, topic_id: Uuid, batch: BatchShape) -> Vec<Bytes> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    let mut builder = BatchBuilder::new(0);
    for _ in 0..batch.records {
        builder.append(now, None, Some(&vec![b'x'; batch.value_bytes]), &[]);
    }
    let partition = PartitionProduceData { index: 0, records: Some(Records::from(builder.build().freeze())) };
    let topic = TopicProduceData { name: TOPIC.to_owned(), topic_id, partition_data: vec![partition] };
    let request = ProduceRequest { acks: 1, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() };
    vec![encode(&request, version); WARM_UP + ROUNDS * REQUESTS]
}

/// Builds one fetch request from `offset` for each of the session's `epochs`.
fn fetch_frames(
    version: i16,
    topic_id: Uuid,
    session_id: i32,
    offset: i64,
    epochs: std::ops::Range<i32>,
) -> Vec<Bytes> {
    let encode_fetch =
        |session_epoch| encode(&FetchRequest { session_id, session_epoch, ..fetch_request(topic_id, offset) }, version);
    epochs.map(encode_fetch).collect()
}

fn fetch_request(topic_id: Uuid, offset: i64) -> FetchRequest {
    // Keep `partition_max_bytes` small enough for the response to fit the client's buffer.
    let partition = FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 19, ..Default::default() };
    let topic = FetchTopic { topic: TOPIC.into(), topic_id, partitions: vec![partition] };
    FetchRequest { max_wait_ms: 500, min_bytes: 1, max_bytes: 50 << 20, topics: vec![topic], ..Default::default() }
}

fn encode<R: Request>(request: &R, version: i16) -> Bytes {
    encode_request(request, version, 7, Some("allocations")).concat().into()
}

/// Returns the broker's memory per idle TLS connection after one request. On the client side only the sockets are
/// kept.
fn idle_tls_connection_bytes(address: SocketAddr, ca_pem: &str) -> i64 {
    let get = |key: &str| match key {
        "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.truststore.certificates" => Some(ca_pem.to_owned()),
        _ => None,
    };
    let tls = ClientTls::load(&TlsSettings::for_client(&get).unwrap()).unwrap().config();
    // The request fills a whole TLS record, so that a buffer which keeps its largest size is noticed.
    let large = ApiVersionsRequest { client_software_name: "a".repeat(30_000), ..ApiVersionsRequest::default() };
    let request = encode(&large, 3);
    let connect = || {
        let name = ServerName::try_from("localhost").unwrap();
        let mut stream = StreamOwned::new(
            ClientConnection::new(Arc::clone(&tls), name).unwrap(),
            TcpStream::connect(address).unwrap(),
        );
        stream.write_all(&request).unwrap();
        let mut size = [0; 4];
        stream.read_exact(&mut size).unwrap();
        stream.read_exact(&mut vec![0; u32::from_be_bytes(size) as usize]).unwrap();
        stream.sock
    };
    // The first connections create shared state, which must not be counted.
    let first: Vec<TcpStream> = (0..10).map(|_| connect()).collect();
    let mut sockets = Vec::with_capacity(IDLE_CONNECTIONS as usize);
    let before = ALLOCATOR.live_bytes();
    sockets.extend((0..IDLE_CONNECTIONS).map(|_| connect()));
    let bytes = (ALLOCATOR.live_bytes() - before) as i64;
    drop((first, sockets));
    bytes / IDLE_CONNECTIONS
}

struct Client {
    stream: TcpStream,
    response: Vec<u8>,
}

impl Client {
    fn connect(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        Client { stream, response: vec![0; 1 << 20] }
    }

    /// Sends one request and returns the size of its response in bytes.
    fn round_trip(&mut self, request: &[u8]) -> usize {
        self.stream.write_all(request).unwrap();
        let mut size = [0; 4];
        self.stream.read_exact(&mut size).unwrap();
        let size = u32::from_be_bytes(size) as usize;
        self.stream.read_exact(&mut self.response[..size]).unwrap();
        size
    }

    fn call<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        let size = self.round_trip(&encode(request, version));
        self.read::<R>(size, version)
    }

    fn read<R: Request>(&self, size: usize, version: i16) -> R::Response {
        let mut decoder = Decoder::new(Bytes::copy_from_slice(&self.response[..size]));
        skip_response_header(R::KEY, version, &mut decoder).unwrap();
        protocol::api::Message::decode(&mut decoder, version).unwrap()
    }

    fn create_topic(&mut self) -> Uuid {
        let topic =
            CreatableTopic { name: TOPIC.to_owned(), num_partitions: 1, replication_factor: 1, ..Default::default() };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        let response = self.call(&request, CREATE_TOPICS_VERSION);
        assert!(!response.topics[0].error_code.is_error(), "{response:?}");
        response.topics[0].topic_id
    }

    /// Measures the allocations per request several times and returns the lowest result, which background work
    /// disturbed least.
    fn allocations_per_request(&mut self, requests: &[Bytes]) -> f64 {
        let (warm_up, measured) = requests.split_at(WARM_UP);
        let size = self.round_trip(&warm_up[0]);
        warm_up[1..]
            .iter()
            .for_each(|request| assert_eq!(self.round_trip(request), size, "all responses have the same size"));
        let mut counts = [0.0; ROUNDS];
        for (count, round) in counts.iter_mut().zip(measured.as_chunks::<REQUESTS>().0) {
            let before = ALLOCATOR.allocations();
            for request in round {
                assert_eq!(self.round_trip(request), size, "all responses have the same size");
            }
            *count = (ALLOCATOR.allocations() - before) as f64 / REQUESTS as f64;
        }
        counts.into_iter().fold(f64::INFINITY, f64::min)
    }

    /// Returns the allocations per fetch of one batch at the end of the log.
    fn allocations_per_fetch(&mut self, version: i16, id: Uuid, batch: BatchShape) -> f64 {
        // Fetch once first, because the broker caches a log's newest batches only if the log has a reader.
        self.round_trip(&encode(&FetchRequest { session_epoch: -1, ..fetch_request(id, 0) }, version));
        let size = self.round_trip(&produce_frames(13, id, batch)[0]);
        let appended = self.read::<ProduceRequest>(size, 13);
        let offset = appended.responses[0].partition_responses[0].base_offset;
        let size = self.round_trip(&fetch_frames(version, id, 0, offset, 0..1)[0]);
        assert!(size > batch.records * batch.value_bytes, "the response contains the batch");
        let opened = self.read::<FetchRequest>(size, version);
        assert!(opened.session_id > 0);
        let epochs = 1..(1 + WARM_UP + ROUNDS * REQUESTS) as i32;
        self.allocations_per_request(&fetch_frames(version, id, opened.session_id, offset, epochs))
    }
}
