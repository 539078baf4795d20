//! Benchmarks of request decoding, response encoding and record validation: `cargo bench --profile dist -p protocol`.

use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use protocol::Uuid;
use protocol::api::{Message, Request};
use protocol::frame::{RequestHeader, encode_request, encode_response};
use protocol::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::messages::produce::*;
use protocol::records::{Batch, BatchBuilder, Codec, walk_records};
use protocol::wire::{Decoder, Records};
use rustix::time::{ClockId, clock_gettime};

const PRODUCE_VERSION: i16 = 13;
const FETCH_VERSION: i16 = 17;
const TOPIC_ID: Uuid = Uuid([7; 16]);
/// Name, records per batch, and bytes per record.
const BATCHES: [(&str, usize, usize); 2] = [("1 record of 1 KB", 1, 1024), ("64 records of 1 KB", 64, 1000)];

criterion_group! {
    name = hot_path;
    config = Criterion::default().warm_up_time(Duration::from_millis(300)).measurement_time(Duration::from_secs(1));
    targets = produce, fetch, records, compressed_records
}
criterion_main!(hot_path);

fn batch(records: usize, value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    (0..records).for_each(|_| builder.append(1_000, None, Some(&vec![b'x'; value_bytes]), &[]));
    builder.build().freeze()
}

fn produce(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("produce");
    for (name, records, value_bytes) in BATCHES {
        let data = PartitionProduceData { index: 3, records: Some(Records::from(batch(records, value_bytes))) };
        let topic = TopicProduceData { topic_id: TOPIC_ID, partition_data: vec![data], ..Default::default() };
        let request = ProduceRequest { acks: 1, timeout_ms: 1_000, topic_data: vec![topic], ..Default::default() };
        let frame: Bytes = encode_request(&request, PRODUCE_VERSION, 1, Some("producer-1")).concat().into();
        let frame = frame.slice(4..);
        group.bench_function(BenchmarkId::new("decode the request", name), |bencher| {
            bencher.iter(|| {
                let (header, body) = RequestHeader::decode(frame.clone()).expect("the frame was encoded above");
                ProduceRequest::decode(&mut Decoder::new(body), header.api_version)
            });
        });
    }
    let partition = PartitionProduceResponse { index: 3, base_offset: 1_000_000, ..Default::default() };
    let topic = TopicProduceResponse { topic_id: TOPIC_ID, partition_responses: vec![partition], ..Default::default() };
    let response = ProduceResponse { responses: vec![topic], ..Default::default() };
    group.bench_function("encode the response", |bencher| {
        bencher.iter(|| encode_response(ProduceRequest::KEY, PRODUCE_VERSION, 1, black_box(&response)));
    });
}

fn fetch(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("fetch");
    for (name, records, value_bytes) in BATCHES {
        let partition = PartitionData { records: Some(batch(records, value_bytes).into()), ..Default::default() };
        let topic = FetchableTopicResponse { topic_id: TOPIC_ID, partitions: vec![partition], ..Default::default() };
        let response = FetchResponse { responses: vec![topic], ..Default::default() };
        group.bench_function(BenchmarkId::new("encode the response", name), |bencher| {
            bencher.iter(|| encode_response(FetchRequest::KEY, FETCH_VERSION, 1, black_box(&response)));
        });
    }
}

fn records(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("records");
    let bytes = batch(64, 1000);
    group.throughput(Throughput::Bytes(bytes.len() as u64));
    let parse = || Batch::parse(black_box(&bytes)).expect("the batch was built above");
    group.bench_function("CRC-32C of 64 KB", |bencher| bencher.iter(|| parse().is_crc_valid()));
    group.bench_function("walk 64 records of 1 KB", |bencher| bencher.iter(|| walk_records(&parse(), 1 << 20, |_| {})));
}

/// Measures the CPU time to iterate over a batch's records with each codec. Throughput is reported in uncompressed
/// bytes; for example, 1 GiB/s means 0.93 CPU seconds per GB.
fn compressed_records(criterion: &mut Criterion) {
    let mut random = fastrand::Rng::with_seed(7);
    let half_random: Vec<Vec<u8>> =
        (0..64).map(|_| (0..1_000).map(|index| if index < 500 { random.u8(..) } else { b'x' }).collect()).collect();
    let orders: Vec<Vec<u8>> = (0..70)
        .map(|id| {
            let (customer, token, cents) = (random.u32(..50_000), random.u64(..), random.u32(100..90_000));
            let text = format!(
                r#"{{"order":{id},"customer":"c-{customer}","status":"shipped","total":{{"cents":{cents},"currency":"EUR"}},"trace":"{token:016x}","source":"checkout-service"}}"#
            );
            text.into_bytes()
        })
        .collect();
    for (name, values) in [("look at 64 half random records of 1 KB", half_random), ("look at 70 orders", orders)] {
        let mut group = criterion.benchmark_group(name);
        for codec in Codec::ALL {
            let mut builder = BatchBuilder::new(0).codec(codec, None);
            values.iter().for_each(|value| builder.append(1_000, None, Some(value), &[]));
            group.throughput(Throughput::Bytes(builder.size_estimate() as u64));
            let bytes = builder.build();
            let parse = || Batch::parse(black_box(&bytes)).expect("the batch was built above");
            group.bench_function(codec.name(), |bencher| {
                bencher.iter_custom(|count| {
                    let start = thread_cpu_time();
                    for _ in 0..count {
                        let _ = black_box(walk_records(&parse(), 1 << 20, |_| {}));
                    }
                    thread_cpu_time() - start
                });
            });
        }
    }
}

/// Returns this thread's CPU time, which is independent of other load.
fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
