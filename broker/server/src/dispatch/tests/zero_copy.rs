//! Tests that every Fetch version with record batches reads a backlog without copying it, at both isolation levels.

use std::io::IoSliceMut;

use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::fetch::PartitionData;
use protocol::messages::{FetchRequest, ProduceRequest};
use protocol::records::{BatchBuilder, Codec};
use protocol::wire::Records;
use rustix::io::{ReadWriteFlags, preadv2};
use storage::{FileLocation, file_location};

use super::ROUTES;
use super::api_case::{decode, encode};
use super::fixture::{Dispatched, EXISTING, Fixture, ROOT};
use super::topic_requests::{fetch, produce};

const PRODUCE_VERSION: i16 = 9;
const FIRST_BATCH_VERSION: i16 = 4;
const FIRST_ZSTD_VERSION: i16 = 10;
/// Large enough for a zero-copy send of a single batch.
const VALUE_BYTES: usize = 40_000;
const BATCHES_PER_FETCH: usize = 2;

/// Starts a broker without the in-memory cache of recent batches, and writes a batch of one incompressible record with
/// each codec.
async fn start_with_backlog(compression: &str, codecs: &[Codec]) -> Fixture {
    let fixture = Fixture::start_with(&["ottla.tail.cache.bytes=0", &format!("compression.type={compression}")]).await;
    let mut rng = fastrand::Rng::with_seed(1);
    for codec in codecs {
        let value: Vec<u8> = (0..VALUE_BYTES).map(|_| rng.u8(..)).collect();
        let mut batch = BatchBuilder::new(0).codec(*codec, None);
        batch.append(foundation::clock::wall_ms(), None, Some(&value), &[]);
        let mut request = produce(&fixture.params(EXISTING, PRODUCE_VERSION));
        request.topic_data[0].partition_data[0].records = Some(Records::from(batch.build().freeze()));
        let response = fixture.send_as(ROOT, encode(&request, PRODUCE_VERSION)).await;
        let response = decode::<ProduceRequest>(PRODUCE_VERSION, response);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    fixture
}

/// Every version from the first with record batches, with each isolation level.
fn versions_and_isolation_levels() -> Vec<(i16, i8)> {
    let route = ROUTES.iter().find(|route| route.key == FetchRequest::KEY).unwrap();
    (FIRST_BATCH_VERSION..=*route.versions.end()).flat_map(|version| [(version, 0), (version, 1)]).collect()
}

async fn fetch_from(fixture: &Fixture, version: i16, isolation_level: i8, offset: i64) -> (Dispatched, PartitionData) {
    let mut request = FetchRequest { isolation_level, min_bytes: 1, ..fetch(&fixture.params(EXISTING, version)) };
    let partition = &mut request.topics[0].partitions[0];
    partition.fetch_offset = offset;
    partition.partition_max_bytes = (BATCHES_PER_FETCH * VALUE_BYTES + VALUE_BYTES / 2) as i32;
    let dispatched = fixture.dispatch_as(ROOT, encode(&request, version)).await;
    let mut response = decode::<FetchRequest>(version, dispatched.chunks.concat().into());
    (dispatched, response.responses.remove(0).partitions.remove(0))
}

/// Asserts that the socket writer would send the records with `sendfile`, and returns their location.
fn assert_zero_copy(dispatched: &Dispatched, data: PartitionData, label: &str) -> FileLocation {
    assert_eq!(data.error_code, ErrorCode::NONE, "{label}");
    let records = data.records.unwrap().into_bytes();
    assert_eq!(records.len() / VALUE_BYTES, BATCHES_PER_FETCH, "{label}");
    let chunk = dispatched.chunks.iter().find(|chunk| chunk[..] == records[..]);
    let Some(location) = chunk.and_then(|chunk| file_location(chunk)) else {
        panic!("{label}: the records were copied")
    };
    location
}

/// Whether the file system supports non-blocking reads. In-memory file systems may not.
fn supports_nowait_reads(location: &FileLocation) -> bool {
    preadv2(&*location.file, &mut [IoSliceMut::new(&mut [0])], 0, ReadWriteFlags::NOWAIT).is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backlog_is_read_zero_copy_and_inline_in_every_version_and_isolation_level() {
    let codecs = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4].repeat(2);
    let fixture = start_with_backlog("producer", &codecs).await;
    for (version, isolation_level) in versions_and_isolation_levels() {
        let label = format!("v{version}, isolation level {isolation_level}");
        let (mut is_any_immediate, mut supports_nowait) = (false, false);
        for offset in (0..codecs.len() as i64).step_by(BATCHES_PER_FETCH) {
            let (dispatched, data) = fetch_from(&fixture, version, isolation_level, offset).await;
            supports_nowait |= supports_nowait_reads(&assert_zero_copy(&dispatched, data, &label));
            is_any_immediate |= dispatched.is_immediate;
        }
        // At least one fetch must complete without a blocking thread. Not all can: the first fetch maps the segment,
        // and a background task may hold a lock during a later one.
        assert!(is_any_immediate || !supports_nowait, "{label}: every fetch needed a blocking thread");
    }
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_topic_configured_for_zstd_is_rejected_before_v10() {
    for compression in ["producer", "zstd"] {
        let fixture = start_with_backlog(compression, &[Codec::Zstd, Codec::None]).await;
        for (version, isolation_level) in versions_and_isolation_levels() {
            let label = format!("{compression}, v{version}, isolation level {isolation_level}");
            let (dispatched, data) = fetch_from(&fixture, version, isolation_level, 0).await;
            if compression == "zstd" && version < FIRST_ZSTD_VERSION {
                assert_eq!(data.error_code, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE, "{label}");
                assert!(data.records.is_none_or(|records| records.is_empty()), "{label}");
            } else {
                assert_zero_copy(&dispatched, data, &label);
            }
        }
        fixture.stop().await;
    }
}
