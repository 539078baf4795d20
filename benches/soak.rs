//! Checks that memory stays flat under steady load: `cargo bench --profile dist --bench soak`.
//! Runs for ten minutes, or `-- SECONDS`.
//!
//! Idempotent producers write to a compacted topic (with more updates than keys, so the cleaner stays busy) and to a
//! topic with retention. A consumer group reads both. RSS is sampled after a one-minute warm-up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use client::{Cluster, GroupConfig, GroupConsumer, OutgoingRecord, Producer};
use protocol::records::Codec;
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

const PARTITIONS: i32 = 4;
const KEYS: u64 = 50_000;
const VALUE_BYTES: usize = 500;
const BATCH_RECORDS: usize = 100;
/// The total produce rate in bytes per second, low enough that a ten-minute run fits on any disk.
const RATE: f64 = 20e6;
const WARM_UP: Duration = Duration::from_secs(60);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const COMPACTED: &str = "compacted";
const DELETED: &str = "deleted";

#[derive(Default)]
struct Progress {
    stopped: AtomicBool,
    sent: AtomicU64,
    read: AtomicU64,
}

fn main() {
    let seconds = std::env::args().skip(1).find_map(|arg| arg.parse().ok()).unwrap_or(600);
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("the runtime starts");
    runtime.block_on(soak(Duration::from_secs(seconds)));
}

async fn soak(duration: Duration) {
    let broker = BrokerProcess::start(&["log.cleaner.backoff.ms=1000", "log.retention.check.interval.ms=1000"]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    let segments = ("segment.bytes", "4194304");
    create_topic(
        &cluster,
        COMPACTED,
        PARTITIONS,
        &[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.1"), segments],
    )
    .await;
    create_topic(&cluster, DELETED, PARTITIONS, &[("retention.bytes", "33554432"), segments]).await;
    let progress = Arc::new(Progress::default());
    let mut tasks = Vec::new();
    for partition in 0..PARTITIONS {
        for topic in [COMPACTED, DELETED] {
            tasks.push(tokio::spawn(produce(cluster.clone(), topic, partition, Arc::clone(&progress))));
        }
    }
    tasks.push(tokio::spawn(consume(cluster.clone(), Arc::clone(&progress))));
    let mut samples = Vec::new();
    let started = Instant::now();
    while started.elapsed() < duration {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let (resident, anonymous) = (broker.resident_bytes(), anonymous_bytes(broker.pid()));
        let disk = dir_size(&broker.data_dir());
        println!(
            "{:>5.0} s  RSS {:>6.1} MB, anonymous {:>6.1} MB; on disk {:>5} MB; sent {} MB, read {} records",
            started.elapsed().as_secs_f64(),
            resident as f64 / 1e6,
            anonymous as f64 / 1e6,
            disk / 1_000_000,
            progress.sent.load(Ordering::Relaxed) / 1_000_000,
            progress.read.load(Ordering::Relaxed),
        );
        if started.elapsed() > WARM_UP {
            samples.push((resident as f64 / 1e6, anonymous as f64 / 1e6));
        }
    }
    progress.stopped.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await.expect("the task does not panic");
    }
    report("RSS", samples.iter().map(|sample| sample.0).collect());
    report("anonymous RSS", samples.iter().map(|sample| sample.1).collect());
}

/// Prints the range and the medians of the first and last thirds. A leak shows as a difference between the medians.
fn report(name: &str, values: Vec<f64>) {
    let Some(third) = Some(values.len() / 3).filter(|third| *third > 0) else { return };
    let median = |part: &[f64]| {
        let mut part = part.to_vec();
        part.sort_by(f64::total_cmp);
        part[part.len() / 2]
    };
    let (first, last) = (median(&values[..third]), median(&values[values.len() - third..]));
    let (min, max) = values.iter().fold((f64::MAX, 0_f64), |(min, max), v| (min.min(*v), max.max(*v)));
    println!("{name}: first third {first:.1} MB, last third {last:.1} MB, min {min:.1}, max {max:.1}; target ± 5 MB");
}

async fn produce(cluster: Cluster, topic: &str, partition: i32, progress: Arc<Progress>) {
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.expect("a producer id");
    let mut random = fastrand::Rng::with_seed(partition as u64);
    let (started, mut sent) = (Instant::now(), 0);
    while !progress.stopped.load(Ordering::Relaxed) {
        let now = std::time::UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_millis() as i64;
        let records: Vec<OutgoingRecord> = (0..BATCH_RECORDS)
            .map(|_| OutgoingRecord {
                key: Some(random.u64(..KEYS).to_be_bytes().to_vec().into()),
                value: Some(vec![random.u8(..); VALUE_BYTES].into()),
                timestamp_ms: now,
                ..Default::default()
            })
            .collect();
        producer.send(topic, partition, &records).await.expect("the records are acknowledged");
        sent += BATCH_RECORDS * VALUE_BYTES;
        progress.sent.fetch_add((BATCH_RECORDS * VALUE_BYTES) as u64, Ordering::Relaxed);
        let due = Duration::from_secs_f64(sent as f64 / (RATE / f64::from(2 * PARTITIONS)));
        tokio::time::sleep(due.saturating_sub(started.elapsed())).await;
    }
}

async fn consume(cluster: Cluster, progress: Arc<Progress>) {
    let mut consumer = GroupConsumer::new(&cluster, GroupConfig::new("readers", &[COMPACTED, DELETED]));
    while !progress.stopped.load(Ordering::Relaxed) {
        if consumer.next(Duration::from_millis(100)).await.expect("the consumer polls").is_some() {
            let read = progress.read.fetch_add(1, Ordering::Relaxed);
            if read.is_multiple_of(10_000) {
                consumer.commit().await.expect("the commit succeeds");
            }
        }
    }
}

fn anonymous_bytes(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is running");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("the status file has RssAnon");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024
}

fn dir_size(dir: &std::path::Path) -> u64 {
    // Files deleted during the scan count as zero bytes.
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|e| if e.path().is_dir() { dir_size(&e.path()) } else { e.metadata().map_or(0, |m| m.len()) }).sum()
}
