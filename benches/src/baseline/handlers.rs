//! The baseline server's handlers for everything but appends to its logs, so that clients can use it like a broker.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::frame::{RequestHeader, encode_response};
use protocol::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::messages::create_topics::{CreatableTopicResult, CreateTopicsResponse};
use protocol::messages::delete_topics::{DeletableTopicResult, DeleteTopicsResponse};
use protocol::messages::fetch::{FetchableTopicResponse, PartitionData};
use protocol::messages::list_offsets::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use protocol::messages::metadata::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};
use protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, DeleteTopicsRequest, FetchRequest, FetchResponse, InitProducerIdRequest,
    InitProducerIdResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse, ProduceRequest,
};
use protocol::wire::Decoder;

use super::BaselineServer;
use super::log::Log;
use super::sink;

/// The ranges of log files that a response sends with `sendfile`, in response order. In the encoded response, a slice
/// of `PLACEHOLDER` stands in for each range.
type FileRanges = Vec<(Arc<File>, Range<u64>)>;

const NODE_ID: i32 = 1;
const EARLIEST: i64 = -2;
/// The only Produce version for the logs. Those requests are parsed in place, without being decoded into structs.
const PRODUCE_VERSION: i16 = 9;
/// The sink decodes its requests, and so takes every version with record batches.
const SINK_PRODUCE_MIN_VERSION: i16 = 3;
/// The supported Fetch versions: from the first with record batches to the last that identifies topics by name.
const FETCH_MIN_VERSION: i16 = 4;
const FETCH_MAX_VERSION: i16 = 12;

/// File ranges smaller than this are read into memory; larger ones are sent with `sendfile`.
const SENDFILE_MIN_BYTES: u64 = 4096;
/// Placeholder for file-backed bytes in an encoded response. It is never read, so it uses address space but no memory.
static PLACEHOLDER: LazyLock<Bytes> = LazyLock::new(|| Bytes::from(vec![0; 128 << 20]));

/// A part of a response: bytes in memory, or a range of a log file.
pub(super) enum ResponseChunk {
    Memory(Bytes),
    File(Arc<File>, Range<u64>),
}

pub(super) fn handle_request(
    header: &RequestHeader,
    body: Bytes,
    server: &BaselineServer,
) -> io::Result<Vec<ResponseChunk>> {
    let mut files = Vec::new();
    let chunks = dispatch(header, body, server, &mut files)?;
    let mut files = files.into_iter();
    let is_placeholder = |chunk: &Bytes| PLACEHOLDER.as_ptr_range().contains(&chunk.as_ptr());
    let pieces = chunks.into_iter().map(|chunk| match is_placeholder(&chunk) {
        true => files.next().map(|(file, range)| ResponseChunk::File(file, range)),
        false => Some(ResponseChunk::Memory(chunk)),
    });
    pieces.collect::<Option<_>>().ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Handles a request and returns the encoded response. File ranges to send are added to `files`, and a slice of
/// `PLACEHOLDER` stands in for each in the response.
fn dispatch(
    header: &RequestHeader,
    body: Bytes,
    server: &BaselineServer,
    files: &mut FileRanges,
) -> io::Result<Vec<Bytes>> {
    match header.api_key {
        ApiVersionsRequest::KEY => Ok(encode::<ApiVersionsRequest>(header, &versions(server))),
        ProduceRequest::KEY => reply(header, body, |request| Ok(sink::acknowledge(request))),
        // The Java producer is idempotent by default. Nothing checks its sequence numbers.
        InitProducerIdRequest::KEY => Ok(encode::<InitProducerIdRequest>(
            header,
            &InitProducerIdResponse { producer_id: 1, ..Default::default() },
        )),
        MetadataRequest::KEY => reply(header, body, |request| metadata(request, server)),
        CreateTopicsRequest::KEY => reply(header, body, |request| create_topics(request, server)),
        DeleteTopicsRequest::KEY => reply(header, body, |request| delete_topics(request, server)),
        ListOffsetsRequest::KEY => reply(header, body, |request| list_offsets(request, server)),
        FetchRequest::KEY => reply(header, body, |request| fetch(request, server, files)),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

fn reply<R: Request>(
    header: &RequestHeader,
    body: Bytes,
    handle: impl FnOnce(R) -> io::Result<R::Response>,
) -> io::Result<Vec<Bytes>> {
    let request = R::decode(&mut Decoder::new(body), header.api_version).map_err(io::Error::other)?;
    Ok(encode::<R>(header, &handle(request)?))
}

fn encode<R: Request>(header: &RequestHeader, response: &R::Response) -> Vec<Bytes> {
    encode_response(R::KEY, header.api_version, header.correlation_id, response)
}

fn versions(server: &BaselineServer) -> ApiVersionsResponse {
    fn row<R: Request>(min_version: i16, max_version: i16) -> ApiVersion {
        ApiVersion { api_key: R::KEY, min_version, max_version }
    }
    let api_keys = vec![
        row::<ProduceRequest>(
            if server.sink.is_some() { SINK_PRODUCE_MIN_VERSION } else { PRODUCE_VERSION },
            PRODUCE_VERSION,
        ),
        row::<InitProducerIdRequest>(0, 4),
        row::<FetchRequest>(FETCH_MIN_VERSION, FETCH_MAX_VERSION),
        row::<ListOffsetsRequest>(1, 6),
        row::<MetadataRequest>(1, 9),
        row::<ApiVersionsRequest>(0, 3),
        row::<CreateTopicsRequest>(2, 5),
        row::<DeleteTopicsRequest>(1, 5),
    ];
    ApiVersionsResponse { api_keys, ..Default::default() }
}

fn metadata(request: MetadataRequest, server: &BaselineServer) -> io::Result<MetadataResponse> {
    let all = server.partition_counts();
    let wanted = match request.topics {
        None => all,
        Some(topics) => {
            let names = topics.into_iter().filter_map(|topic| topic.name);
            let partitions = |name: &String| all.iter().find(|(other, _)| other == name).map_or(0, |(_, count)| *count);
            names.map(|name| (partitions(&name), name)).map(|(count, name)| (name, count)).collect()
        }
    };
    let partition = |index| MetadataResponsePartition {
        partition_index: index,
        leader_id: NODE_ID,
        replica_nodes: vec![NODE_ID],
        isr_nodes: vec![NODE_ID],
        ..Default::default()
    };
    let topic = |(name, count): (String, usize)| MetadataResponseTopic {
        error_code: if count == 0 { ErrorCode::UNKNOWN_TOPIC_OR_PARTITION } else { ErrorCode::NONE },
        name: Some(name),
        partitions: (0..count as i32).map(partition).collect(),
        ..Default::default()
    };
    let broker = MetadataResponseBroker {
        node_id: NODE_ID,
        host: "127.0.0.1".to_owned(),
        port: i32::from(server.port),
        rack: None,
    };
    let topics = wanted.into_iter().map(topic).collect();
    Ok(MetadataResponse { brokers: vec![broker], controller_id: NODE_ID, topics, ..Default::default() })
}

fn create_topics(request: CreateTopicsRequest, server: &BaselineServer) -> io::Result<CreateTopicsResponse> {
    let mut topics = Vec::new();
    for topic in request.topics {
        server.create(&topic.name, topic.num_partitions)?;
        topics.push(CreatableTopicResult { name: topic.name, ..Default::default() });
    }
    Ok(CreateTopicsResponse { topics, ..Default::default() })
}

fn delete_topics(request: DeleteTopicsRequest, server: &BaselineServer) -> io::Result<DeleteTopicsResponse> {
    let deleted = request.topic_names.into_iter().map(|name| {
        server.delete(&name);
        DeletableTopicResult { name: Some(name), ..Default::default() }
    });
    Ok(DeleteTopicsResponse { responses: deleted.collect(), ..Default::default() })
}

fn list_offsets(request: ListOffsetsRequest, server: &BaselineServer) -> io::Result<ListOffsetsResponse> {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            let log = server.log(&topic.name, partition.partition_index);
            let offset = match partition.timestamp {
                EARLIEST => 0,
                _ => log.map_or(0, |log| log.end_offset()),
            };
            ListOffsetsPartitionResponse { partition_index: partition.partition_index, offset, ..Default::default() }
        });
        ListOffsetsTopicResponse { partitions: partitions.collect(), name: topic.name }
    });
    Ok(ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
}

/// Returns the available whole batches. If there are none, waits for data on the first partition.
fn fetch(request: FetchRequest, server: &BaselineServer, files: &mut FileRanges) -> io::Result<FetchResponse> {
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let mut found = read_all(&request, server, files)?;
    if found.0 == 0 && request.min_bytes > 0 {
        let first = request.topics.first().and_then(|topic| Some((topic, topic.partitions.first()?)));
        if let Some((topic, partition)) = first
            && let Some(log) = server.log(&topic.topic, partition.partition)
        {
            log.wait_for(partition.fetch_offset, deadline);
            found = read_all(&request, server, files)?;
        }
    }
    Ok(FetchResponse { responses: found.1, ..Default::default() })
}

fn read_all(
    request: &FetchRequest,
    server: &BaselineServer,
    files: &mut FileRanges,
) -> io::Result<(usize, Vec<FetchableTopicResponse>)> {
    let mut remaining_bytes = usize::try_from(request.max_bytes).unwrap_or(0);
    let mut total = 0;
    let mut responses = Vec::new();
    for topic in &request.topics {
        let mut partitions = Vec::new();
        for requested in &topic.partitions {
            let mut data = PartitionData { partition_index: requested.partition, ..Default::default() };
            match server.log(&topic.topic, requested.partition) {
                None => data.error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                Some(log) => {
                    let max_bytes = usize::try_from(requested.partition_max_bytes).unwrap_or(0).min(remaining_bytes);
                    let records = if remaining_bytes == 0 {
                        Bytes::new()
                    } else {
                        read(&log, requested.fetch_offset, max_bytes, files)?
                    };
                    remaining_bytes = remaining_bytes.saturating_sub(records.len());
                    total += records.len();
                    data.high_watermark = log.end_offset();
                    data.last_stable_offset = data.high_watermark;
                    data.log_start_offset = 0;
                    data.records = Some(records.into());
                }
            }
            partitions.push(data);
        }
        responses.push(FetchableTopicResponse { topic: topic.topic.clone(), partitions, ..Default::default() });
    }
    Ok((total, responses))
}

/// Reads a partition's batches from `offset`. A range large enough for `sendfile` is instead added to `files`, and a
/// placeholder of the same length is returned.
fn read(log: &Log, offset: i64, max_bytes: usize, files: &mut FileRanges) -> io::Result<Bytes> {
    let range = log.find(offset, max_bytes);
    let length = range.end - range.start;
    if length < SENDFILE_MIN_BYTES {
        let mut bytes = vec![0; length as usize];
        log.file.read_exact_at(&mut bytes, range.start)?;
        return Ok(bytes.into());
    }
    if length > PLACEHOLDER.len() as u64 {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    files.push((Arc::clone(&log.file), range));
    Ok(PLACEHOLDER.slice(..length as usize))
}
