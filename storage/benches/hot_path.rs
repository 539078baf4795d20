//! Benchmarks appending to a log and reading its end, on the file system of the temporary directory. Run with `cargo
//! bench -p storage`.

#![allow(clippy::unwrap_used, reason = "whatever fails here has nothing to measure")]

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use criterion::{Bencher, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use protocol::Uuid;
use protocol::records::{BatchBuilder, Codec};
use storage::{AppendOrigin, LogConfig, LogDir, OsDisk, PartitionLog, SharedLimits, TopicPartition};
use tempfile::TempDir;

/// Name, records per batch, and bytes per record.
const BATCHES: [(&str, usize, usize); 2] = [("1 record of 1 KB", 1, 1024), ("64 records of 1 KB", 64, 1000)];
/// The benchmark starts a new log at this size, to bound page cache and disk usage.
const LOG_MAX_BYTES: u64 = 128 << 20;

criterion_group! {
    name = hot_path;
    config = Criterion::default().warm_up_time(Duration::from_millis(300)).measurement_time(Duration::from_secs(1));
    targets = append, append_compressed, read
}
criterion_main!(hot_path);

fn batch(records: usize, value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    (0..records).for_each(|_| builder.append(1_000, None, Some(&vec![b'x'; value_bytes]), &[]));
    builder.build().freeze()
}

/// Builds a batch of JSON orders, which compress to about a quarter, like typical compressed traffic.
fn orders(codec: Codec, records: usize) -> (Bytes, usize) {
    let mut random = fastrand::Rng::with_seed(7);
    let mut builder = BatchBuilder::new(0).codec(codec, None);
    for id in 0..records {
        let (customer, token) = (random.u32(..50_000), random.u64(..));
        let status = ["created", "paid", "shipped", "returned"][random.usize(..4)];
        let (euros, cents, second) = (random.u32(..900), random.u32(..100), random.u32(..60));
        let value = format!(
            r#"{{"order":{id},"customer":"c-{customer}","status":"{status}","total":{{"amount":"{euros}.{cents:02}","currency":"EUR"}},"trace":"{token:016x}","source":"checkout-service","updated":"2026-05-17T09:41:{second:02}Z"}}"#
        );
        let key = format!("c-{customer}");
        builder.append(1_000 + id as i64, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
    }
    let uncompressed_bytes = builder.size_estimate();
    (builder.build().freeze(), uncompressed_bytes)
}

/// A log in its own temporary directory, which is removed on drop.
struct Fixture {
    log: PartitionLog,
    _dir: LogDir,
    _path: TempDir,
}

impl Fixture {
    fn new(tail_cache_bytes: usize) -> Fixture {
        let path = tempfile::tempdir().unwrap();
        let limits = SharedLimits { tail_cache_bytes, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(OsDisk), path.path(), limits).unwrap();
        let partition = TopicPartition { topic: "orders".into(), index: 0 };
        let config = LogConfig { retention_ms: None, timestamp_after_max_ms: None, ..LogConfig::default() };
        let log = dir.open_log(&partition, Uuid::from_random([1; 16]).unwrap(), config).unwrap();
        Fixture { log, _dir: dir, _path: path }
    }

    fn append(&self, batch: Bytes) {
        self.log.append_as_leader(batch, 0, AppendOrigin::Client, 1_000).unwrap();
    }
}

fn append(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("append");
    for (name, records, value_bytes) in BATCHES {
        let batch = batch(records, value_bytes);
        group.throughput(Throughput::Bytes(batch.len() as u64));
        group.bench_function(BenchmarkId::from_parameter(name), |bencher| append_repeatedly(bencher, &batch));
    }
}

/// Benchmarks appending compressed batches, including the validation of their records. Throughput is measured in
/// uncompressed bytes.
fn append_compressed(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("append orders");
    for records in [1, 70, 4_000] {
        for codec in Codec::ALL {
            let (batch, uncompressed_bytes) = orders(codec, records);
            group.throughput(Throughput::Bytes(uncompressed_bytes as u64));
            let name = BenchmarkId::new(codec.name(), records);
            group.bench_function(name, |bencher| append_repeatedly(bencher, &batch));
        }
    }
}

fn append_repeatedly(bencher: &mut Bencher<'_>, batch: &Bytes) {
    let mut fixture = Fixture::new(SharedLimits::default().tail_cache_bytes);
    bencher.iter_custom(|count| {
        let mut spent = Duration::ZERO;
        for _ in 0..count {
            if fixture.log.size_bytes() > LOG_MAX_BYTES {
                fixture = Fixture::new(SharedLimits::default().tail_cache_bytes);
            }
            // Give each append its own buffer, as a socket read would, because the tail cache keeps the buffer of a
            // large batch instead of copying it.
            let frame = Bytes::copy_from_slice(batch);
            let started = Instant::now();
            fixture.append(frame);
            spent += started.elapsed();
        }
        spent
    });
}

/// Benchmarks reading the last batch, both from the tail cache (recent batches in memory) and from the file.
fn read(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("read the last batch");
    for (name, records, value_bytes) in BATCHES {
        let batch = batch(records, value_bytes);
        for (source, tail_cache_bytes) in [("tail cache", SharedLimits::default().tail_cache_bytes), ("mapped file", 0)]
        {
            let fixture = Fixture::new(tail_cache_bytes);
            for _ in 0..100 {
                // Read once first, because the tail cache retains batches only for logs that are being read.
                fixture.log.read(fixture.log.log_end_offset(), 1, i64::MAX, true).unwrap();
                fixture.append(Bytes::copy_from_slice(&batch));
            }
            let end = fixture.log.log_end_offset();
            group.bench_function(BenchmarkId::new(source, name), |bencher| {
                bencher.iter(|| fixture.log.read(black_box(end - 1), 1 << 20, end, true).unwrap());
            });
        }
    }
}
