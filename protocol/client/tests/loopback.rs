//! Tests the client against a scripted mock broker.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use client::{
    Acks, ClientError, Cluster, Connection, OutgoingRecord, Producer, StartOffset, TopicPartition, list_offsets,
};
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame::{RequestHeader, encode_response};
use protocol::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use protocol::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::messages::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use protocol::messages::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::messages::produce::{PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse};
use protocol::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use protocol::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use protocol::records::{Batch, Codec};
use protocol::wire::Decoder;
use security::ClientSecurity;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The mock broker's reaction to a request.
enum Reply {
    Respond(Vec<Bytes>),
    /// Sends no response, as for a delayed request.
    NoResponse,
    Hangup,
}

/// A received request.
struct Call {
    header: RequestHeader,
    body: Bytes,
    port: u16,
}

impl Call {
    fn decode<R: Request>(&self) -> R {
        assert_eq!(self.header.api_key, R::KEY);
        R::decode(&mut Decoder::new(self.body.clone()), self.header.api_version).unwrap()
    }

    fn respond<M: Message>(&self, message: &M) -> Reply {
        let RequestHeader { api_key, api_version, correlation_id, .. } = self.header;
        Reply::Respond(encode_response(api_key, api_version, correlation_id, message))
    }

    /// Responds to ApiVersions and Metadata as a broker with a single-partition topic `t`, and passes other requests
    /// to `fallback`.
    fn respond_or(&self, fallback: impl FnOnce(&Call) -> Reply) -> Reply {
        match self.header.api_key {
            ApiVersionsRequest::KEY => self.respond(&versions()),
            MetadataRequest::KEY => self.respond(&metadata(self.port)),
            _ => fallback(self),
        }
    }
}

/// Serves every connection with `script` until the test's runtime ends. Returns the address.
async fn broker(script: impl FnMut(&Call) -> Reply + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let script = Arc::new(Mutex::new(script));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let script = Arc::clone(&script);
            tokio::spawn(serve(stream, address.port(), move |call| (script.lock().unwrap())(call)));
        }
    });
    address.to_string()
}

async fn serve(mut stream: TcpStream, port: u16, script: impl Fn(&Call) -> Reply) {
    while let Ok(size) = stream.read_i32().await {
        let mut frame = vec![0; size as usize];
        stream.read_exact(&mut frame).await.unwrap();
        let (header, body) = RequestHeader::decode(frame.into()).unwrap();
        match script(&Call { header, body, port }) {
            Reply::Respond(chunks) => stream.write_all(&chunks.concat()).await.unwrap(),
            Reply::NoResponse => {}
            Reply::Hangup => return,
        }
    }
}

fn versions() -> ApiVersionsResponse {
    let api_version = |api_key, max_version| ApiVersion { api_key, min_version: 0, max_version };
    let api_keys = vec![
        api_version(ProduceRequest::KEY, 12),
        api_version(ListOffsetsRequest::KEY, 7),
        api_version(MetadataRequest::KEY, 9),
        api_version(ApiVersionsRequest::KEY, 3),
        api_version(InitProducerIdRequest::KEY, 4),
        api_version(SaslHandshakeRequest::KEY, 1),
        api_version(SaslAuthenticateRequest::KEY, 2),
    ];
    ApiVersionsResponse { api_keys, ..Default::default() }
}

fn metadata(port: u16) -> MetadataResponse {
    let broker = MetadataResponseBroker { node_id: 1, host: "127.0.0.1".into(), port: port.into(), rack: None };
    let partition = MetadataResponsePartition { leader_id: 1, ..Default::default() };
    let topic = MetadataResponseTopic { name: Some("t".into()), partitions: vec![partition], ..Default::default() };
    MetadataResponse { brokers: vec![broker], controller_id: 1, topics: vec![topic], ..Default::default() }
}

fn produce_response(code: ErrorCode, base_offset: i64) -> ProduceResponse {
    let partition = PartitionProduceResponse { error_code: code, base_offset, ..Default::default() };
    let topic = TopicProduceResponse { name: "t".into(), partition_responses: vec![partition], ..Default::default() };
    ProduceResponse { responses: vec![topic], ..Default::default() }
}

fn record(value: &str) -> OutgoingRecord {
    OutgoingRecord { value: Some(value.to_string().into()), ..Default::default() }
}

/// Returns the record count and base sequence of the batch in a Produce request.
fn batch_of(call: &Call) -> (i32, i32) {
    let request: ProduceRequest = call.decode();
    let bytes = request.topic_data[0].partition_data[0].records.clone().unwrap().into_bytes();
    let batch = Batch::parse(&bytes).unwrap();
    (batch.record_count(), batch.base_sequence())
}

#[tokio::test]
async fn api_versions_falls_back_to_v0_for_old_broker() {
    let requested = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requested);
    let address = broker(move |call| {
        seen.lock().unwrap().push(call.header.api_version);
        let code = if call.header.api_version > 0 { ErrorCode::UNSUPPORTED_VERSION } else { ErrorCode::NONE };
        let response = ApiVersionsResponse { error_code: code, ..versions() };
        // Always respond in version 0.
        let id = call.header.correlation_id;
        Reply::Respond(encode_response(ApiVersionsRequest::KEY, 0, id, &response))
    })
    .await;
    let connection = Connection::connect(&address, "test").await.unwrap();
    assert_eq!(*requested.lock().unwrap(), [3, 0]);
    assert_eq!(connection.version_of::<MetadataRequest>(), Some(9));
    assert_eq!(connection.version_of::<protocol::messages::FetchRequest>(), None);
    let rejected = connection.send(&protocol::messages::FetchRequest::default()).await;
    assert!(matches!(rejected, Err(ClientError::Unsupported { api: "Fetch", .. })), "{rejected:?}");
}

#[tokio::test]
async fn responses_are_matched_by_correlation_id() {
    let mut waiting = VecDeque::new();
    let address = broker(move |call| {
        call.respond_or(|call| {
            // Hold the first response, then send both in reverse order when the second request arrives.
            let requested: ListOffsetsRequest = call.decode();
            let response = ListOffsetsResponse { throttle_time_ms: requested.replica_id, ..Default::default() };
            let Reply::Respond(chunks) = call.respond(&response) else { unreachable!() };
            waiting.push_front(chunks);
            if waiting.len() < 2 { Reply::NoResponse } else { Reply::Respond(waiting.drain(..).flatten().collect()) }
        })
    })
    .await;
    let connection = Connection::connect(&address, "test").await.unwrap();
    let request = |replica_id| ListOffsetsRequest { replica_id, ..Default::default() };
    let (seven, eight) = (request(7), request(8));
    let (first, second) = tokio::join!(connection.send(&seven), connection.send(&eight));
    assert_eq!((first.unwrap().throttle_time_ms, second.unwrap().throttle_time_ms), (7, 8));
}

#[tokio::test]
async fn lost_connection_fails_pending_requests_and_stays_closed() {
    let mut count = 0;
    let address = broker(move |call| {
        call.respond_or(|_| {
            count += 1;
            if count == 2 { Reply::Hangup } else { Reply::NoResponse }
        })
    })
    .await;
    let connection = Connection::connect(&address, "test").await.unwrap();
    let request = ListOffsetsRequest::default();
    let (first, second) = tokio::join!(connection.send(&request), connection.send(&request));
    for result in [first, second] {
        assert!(matches!(result, Err(ClientError::NoAnswer { .. })), "{result:?}");
    }
    assert!(!connection.is_open());
    assert!(connection.send(&request).await.is_err());
}

#[tokio::test]
async fn a_batch_is_sent_again_with_the_same_sequence_after_a_lost_connection() {
    let batches = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&batches);
    let address = broker(move |call| {
        call.respond_or(|call| match call.header.api_key {
            InitProducerIdRequest::KEY => {
                call.respond(&InitProducerIdResponse { producer_id: 5, producer_epoch: 0, ..Default::default() })
            }
            _ => {
                let mut seen = seen.lock().unwrap();
                seen.push(batch_of(call));
                match seen.len() {
                    1 => Reply::Hangup,
                    2 => call.respond(&produce_response(ErrorCode::NOT_LEADER_OR_FOLLOWER, -1)),
                    count => call.respond(&produce_response(ErrorCode::NONE, count as i64)),
                }
            }
        })
    })
    .await;
    let cluster = Cluster::connect(&address, "test").await.unwrap();
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    let written = producer.send("t", 0, &[record("a"), record("b")]).await.unwrap();
    assert_eq!(written.base_offset, 3);
    producer.send("t", 0, &[record("c")]).await.unwrap();
    assert_eq!(*batches.lock().unwrap(), [(2, 0), (2, 0), (2, 0), (1, 2)]);
}

#[tokio::test]
async fn oversized_batch_is_split_down_to_single_records() {
    let batches = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&batches);
    let address = broker(move |call| {
        call.respond_or(|call| {
            let (count, _) = batch_of(call);
            seen.lock().unwrap().push(count);
            let code = if count > 1 { ErrorCode::MESSAGE_TOO_LARGE } else { ErrorCode::NONE };
            call.respond(&produce_response(code, 0))
        })
    })
    .await;
    let cluster = Cluster::connect(&address, "test").await.unwrap();
    let mut producer = Producer::new(&cluster, Acks::Leader, Codec::None);
    producer.send("t", 0, &[record("a"), record("b"), record("c")]).await.unwrap();
    assert_eq!(*batches.lock().unwrap(), [3, 1, 2, 1, 1]);
}

#[tokio::test]
async fn partition_missing_from_response_is_an_error() {
    let address = broker(|call| {
        call.respond_or(|call| match call.header.api_key {
            ProduceRequest::KEY => call.respond(&ProduceResponse::default()),
            _ => call.respond(&ListOffsetsResponse::default()),
        })
    })
    .await;
    let cluster = Cluster::connect(&address, "test").await.unwrap();
    let failed = list_offsets(&cluster, &[TopicPartition::new("t", 0)], StartOffset::Latest).await;
    assert!(matches!(failed, Err(ClientError::Corrupt { .. })), "{failed:?}");
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let failed = producer.send("t", 0, &[record("a")]).await;
    assert!(matches!(failed, Err(ClientError::Corrupt { .. })), "{failed:?}");
}

#[tokio::test]
async fn every_bootstrap_address_is_tried() {
    // It refuses connections, and keeps its port from being given to a listener.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed_address = closed.local_addr().unwrap();
    let address = broker(|call| call.respond_or(|_| Reply::Hangup)).await;
    let cluster = Cluster::connect(&format!("{closed_address}, {address}"), "test").await.unwrap();
    assert_eq!(cluster.topic("t").await.unwrap().partition_count(), 1);
    assert!(matches!(Cluster::connect(&closed_address.to_string(), "test").await, Err(ClientError::NoBroker { .. })));
    assert!(matches!(Cluster::connect(" , ", "test").await, Err(ClientError::NoBroker { .. })));
}

/// SASL/PLAIN settings, as in a client properties file for Kafka's tools.
fn alice() -> Arc<ClientSecurity> {
    let jaas =
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\"secret\";";
    let get = |key: &str| match key {
        "security.protocol" => Some("SASL_PLAINTEXT".to_owned()),
        "sasl.mechanism" => Some("PLAIN".to_owned()),
        "sasl.jaas.config" => Some(jaas.to_owned()),
        _ => None,
    };
    ClientSecurity::read(&get).unwrap()
}

#[tokio::test]
async fn reauthenticates_before_expiry_without_failing_in_flight_requests() {
    let requested = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requested);
    let mut held = Vec::new();
    let address = broker(move |call| {
        let key = call.header.api_key;
        seen.lock().unwrap().push(key);
        let reply = match key {
            SaslHandshakeRequest::KEY => {
                assert_eq!(call.decode::<SaslHandshakeRequest>().mechanism, "PLAIN");
                call.respond(&SaslHandshakeResponse::default())
            }
            SaslAuthenticateRequest::KEY => {
                assert_eq!(call.decode::<SaslAuthenticateRequest>().auth_bytes, "\0alice\0secret");
                call.respond(&SaslAuthenticateResponse { session_lifetime_ms: 10_000, ..Default::default() })
            }
            _ => call.respond_or(|call| call.respond(&ListOffsetsResponse::default())),
        };
        let Reply::Respond(chunks) = reply else { unreachable!() };
        // Hold the ListOffsets response until the next request arrives.
        held.extend(chunks);
        if key == ListOffsetsRequest::KEY { Reply::NoResponse } else { Reply::Respond(std::mem::take(&mut held)) }
    })
    .await;
    let connection = Connection::connect_as(&address, "test", &alice()).await.unwrap();
    let sasl_keys = [SaslHandshakeRequest::KEY, SaslAuthenticateRequest::KEY];
    assert_eq!(requested.lock().unwrap().split_off(1), sasl_keys);
    let delayed = ListOffsetsRequest::default();
    let version = connection.version_of::<ListOffsetsRequest>().unwrap();
    let delayed = connection.send_pipelined(&delayed, version, std::time::Duration::ZERO).await.unwrap();
    tokio::time::pause();
    tokio::time::advance(std::time::Duration::from_secs(9)).await;
    tokio::time::resume();
    let metadata = MetadataRequest::default();
    let (one, other) = tokio::join!(connection.send(&metadata), connection.send(&metadata));
    assert!(delayed.await.is_ok() && one.is_ok() && other.is_ok());
    let after = [&[ListOffsetsRequest::KEY][..], &sasl_keys, &[MetadataRequest::KEY; 2]].concat();
    assert_eq!(requested.lock().unwrap()[1..], after);
}

#[tokio::test]
async fn rejected_authentication_reports_broker_message_and_is_not_retried() {
    let address = broker(|call| match call.header.api_key {
        SaslHandshakeRequest::KEY => call.respond(&SaslHandshakeResponse::default()),
        SaslAuthenticateRequest::KEY => call.respond(&SaslAuthenticateResponse {
            error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
            error_message: Some("Authentication failed: Invalid username or password".into()),
            ..Default::default()
        }),
        _ => call.respond_or(|_| Reply::Hangup),
    })
    .await;
    let rejected = Cluster::connect_as(&address, "test", alice()).await.err().unwrap();
    assert!(matches!(rejected, ClientError::Login { .. }) && !rejected.is_retriable(), "{rejected:?}");
    assert_eq!(rejected.kafka_message(), "Authentication failed: Invalid username or password");

    let address = broker(|call| match call.header.api_key {
        SaslHandshakeRequest::KEY => call.respond(&SaslHandshakeResponse {
            error_code: ErrorCode::UNSUPPORTED_SASL_MECHANISM,
            mechanisms: vec!["SCRAM-SHA-512".into()],
        }),
        _ => call.respond_or(|_| Reply::Hangup),
    })
    .await;
    let rejected = Connection::connect_as(&address, "test", &alice()).await.err().unwrap();
    assert!(rejected.to_string().contains("enabled mechanisms are [SCRAM-SHA-512]"), "{rejected}");
}
