//! Measures backup, restore and tiered storage against a real S3 server, with a memory limit of 64 MiB:
//! `tests/clients/seaweedfs/with-store cargo bench --profile dist --bench backup`.
//! `-- WORDS` selects benchmarks by name.

#![allow(clippy::unwrap_used, reason = "a benchmark fails by panicking")]

#[allow(dead_code, reason = "other measurements use the rest of it")]
mod lines;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bucket::Bucket;
use client::{Acks, Cluster, Consumer, Producer, StartOffset, TopicPartition};
use lines::{NameFilter, report};
use protocol::records::{BatchBuilder, Codec};
use test_support::backup::{broker_command, metric, run, wait_until};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::fake_s3::{FakeS3, Mode};
use test_support::topics::{create_topic, now_ms};
use tokio::task::JoinSet;

const PARTITIONS: i32 = 4;
const BATCH_RECORDS: usize = 64;
/// Batches per partition, for about 1 GB in all.
const BATCHES: usize = 4000;
const TOTAL_MB: f64 = (PARTITIONS as usize * BATCHES * BATCH_RECORDS) as f64 / 1000.0;
const ROUNDS: usize = 3;
const MINUTES_PER_MONTH: f64 = 30.0 * 24.0 * 60.0;

#[tokio::main(worker_threads = 2)]
async fn main() {
    let filter = NameFilter::from_args();
    if filter.matches("throughput") {
        let mut figures = BTreeMap::<_, Vec<f64>>::new();
        for round in 0..ROUNDS {
            let url = url(&format!("round-{round}"));
            for (name, value) in [measure_backup(&url).await, measure_reads(&url).await].concat() {
                figures.entry(name).or_default().push(value);
            }
        }
        figures.into_iter().for_each(|(name, values)| report(name, values, "", "see docs/performance.md"));
    }
    if filter.matches("steady") {
        tokio::join!(
            measure_steady("idle", 0, 0),
            measure_steady("100 partitions, 0.1 MB/s", 100, 1),
            measure_steady("20 partitions, 10 MB/s", 20, 500)
        );
    }
}

fn url(prefix: &str) -> String {
    format!(
        "{}/{prefix}",
        std::env::var("OTTLA_TEST_BUCKET").expect("run this under tests/clients/seaweedfs/with-store")
    )
}

async fn start(url: &str, restore: &str) -> (BrokerProcess, Cluster) {
    let settings = [&format!("ottla.bucket={url}"), &format!("ottla.restore={restore}"), "ottla.memory.limit=64MiB"];
    let broker = BrokerProcess::start_with_command(broker_command(), &settings);
    let cluster = Cluster::connect(&broker.address, "bench").await.unwrap();
    (broker, cluster)
}

fn batch(records: usize) -> bytes::Bytes {
    let (mut builder, mut value) = (BatchBuilder::new(0), [0; 1000]);
    for _ in 0..records {
        fastrand::fill(&mut value);
        builder.append(now_ms(), None, Some(&value), &[]);
    }
    builder.build().freeze()
}

/// Writes with one `acks=all` producer per partition, and returns the seconds that this took.
async fn fill(broker: &BrokerProcess, cluster: &Cluster) -> f64 {
    create_topic(cluster, "measured", PARTITIONS, &[]).await;
    rustix::fs::sync();
    let (started, mut producers) = (Instant::now(), JoinSet::new());
    for partition in 0..PARTITIONS {
        let producer =
            Producer::new(&Cluster::connect(&broker.address, "bench").await.unwrap(), Acks::All, Codec::None);
        producers.spawn(async move {
            let batch = batch(BATCH_RECORDS);
            for _ in 0..BATCHES {
                producer.send_batch("measured", partition, batch.clone()).await.unwrap();
            }
        });
    }
    producers.join_all().await;
    started.elapsed().as_secs_f64()
}

async fn measure_backup(url: &str) -> Vec<(&'static str, f64)> {
    let (broker, cluster) = start("", "").await;
    let (off_seconds, off_cpu) = (fill(&broker, &cluster).await, cpu_seconds(broker.pid()));
    drop(broker);
    let discarding = FakeS3::start(0);
    discarding.set_mode(Mode::Discarding);
    let (broker, cluster) = start(&discarding.url("discarded"), "").await;
    let discarding_seconds = fill(&broker, &cluster).await;
    let discarded_mb = metric(&broker, "ottla_bucket_uploaded_bytes_total") / 1e6;
    drop(broker);
    let store_pid = std::env::var("OTTLA_TEST_STORE_PID").unwrap().parse().unwrap();
    let ((broker, cluster), store_cpu) = (start(url, "").await, cpu_seconds(store_pid));
    let (on_seconds, uploaded_mb) =
        (fill(&broker, &cluster).await, metric(&broker, "ottla_bucket_uploaded_bytes_total") / 1e6);
    run(&broker.address, "backup now");
    vec![
        ("produce: without backup, MB/s", TOTAL_MB / off_seconds),
        ("produce: ratio with the store", off_seconds / on_seconds),
        ("produce: ratio with a store that discards", off_seconds / discarding_seconds),
        ("produce: share uploaded meanwhile, store", uploaded_mb / TOTAL_MB),
        ("produce: share uploaded meanwhile, discarding", discarded_mb / TOTAL_MB),
        ("CPU-s/GB: broker without backup", off_cpu * 1000.0 / TOTAL_MB),
        ("CPU-s/GB: broker with backup", cpu_seconds(broker.pid()) * 1000.0 / TOTAL_MB),
        ("CPU-s/GB: store", (cpu_seconds(store_pid) - store_cpu) * 1000.0 / TOTAL_MB),
        ("peak RSS, MiB: backup", peak_mib(&broker)),
    ]
}

async fn measure_reads(url: &str) -> Vec<(&'static str, f64)> {
    let (bucket, mut objects, mut downloads) = (Bucket::open(url).unwrap(), Vec::new(), JoinSet::new());
    bucket.list("slices", &mut |object| objects.push(object)).await.unwrap();
    rustix::fs::sync();
    let started = Instant::now();
    for object in objects {
        if downloads.len() == PARTITIONS as usize {
            downloads.join_next().await.unwrap().unwrap();
        }
        let bucket = bucket.clone();
        downloads.spawn(async move { drop(bucket.get(&object.key, 0..object.size_bytes).await.unwrap()) });
    }
    downloads.join_all().await;
    let plain_seconds = started.elapsed().as_secs_f64();

    let (broker, cluster) = start(url, "latest").await;
    let restore_seconds = broker.ready_after.as_secs_f64();
    run(&broker.address, "config set --topic measured remote.storage.enable=true local.retention.ms=1");
    run(&broker.address, "backup now");
    let offsets = |time| run(&broker.address, &format!("kafka-get-offsets --topic measured --time {time}"));
    wait_until("all records are evicted", || offsets("earliest-local") == offsets("latest"));
    rustix::fs::sync();
    let (started, mut consumer) = (Instant::now(), Consumer::new(&cluster));
    let partitions: Vec<_> = (0..PARTITIONS).map(|index| TopicPartition::new("measured", index)).collect();
    consumer.assign(&partitions, StartOffset::Earliest).await.unwrap();
    for _ in 0..PARTITIONS as usize * BATCHES * BATCH_RECORDS {
        consumer.next(DEADLINE).await.unwrap().unwrap();
    }
    let cold_seconds = started.elapsed().as_secs_f64();
    vec![
        ("read: plain download, MB/s", TOTAL_MB / plain_seconds),
        ("read: restore, MB/s", TOTAL_MB / restore_seconds),
        ("read: restore, ratio", plain_seconds / restore_seconds),
        ("read: tiered, MB/s", TOTAL_MB / cold_seconds),
        ("read: tiered, ratio", plain_seconds / cold_seconds),
        ("peak RSS, MiB: restore and tiered reads", peak_mib(&broker)),
    ]
}

/// Writes `records` to each partition every second. Counts the requests of two minutes, after the first sweep.
async fn measure_steady(name: &str, partitions: i32, records: usize) {
    let (broker, cluster) = start(&url(&format!("steady-{partitions}")), "").await;
    create_topic(&cluster, "measured", partitions.max(1), &[]).await;
    let requests =
        || ["put", "get"].map(|kind| metric(&broker, &format!("ottla_bucket_requests_total{{operation=\"{kind}\"}}")));
    let (producer, batch) = (Producer::new(&cluster, Acks::All, Codec::None), batch(records.max(1)));
    let (mut seconds, mut ages, mut before) = (tokio::time::interval(Duration::from_secs(1)), Vec::new(), [0.0; 2]);
    for second in 0..=190 {
        seconds.tick().await;
        for partition in 0..partitions {
            producer.send_batch("measured", partition, batch.clone()).await.unwrap();
        }
        ages.push(metric(&broker, "ottla_backup_restore_point_age_seconds"));
        if second == 70 {
            before = requests();
        }
    }
    report(&format!("{name}: age of the restore point"), ages, "s", "90");
    let [puts, gets] = [0, 1].map(|kind| (requests()[kind] - before[kind]) / 2.0 * MINUTES_PER_MONTH);
    println!("{name}: {puts:.0} PUT and {gets:.0} GET requests per month; peak RSS {:.0} MiB", peak_mib(&broker));
}

fn cpu_seconds(pid: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let ticks: f64 = stat.split(' ').skip(13).take(2).map(|ticks| ticks.parse::<f64>().unwrap()).sum();
    ticks / rustix::param::clock_ticks_per_second() as f64
}

fn peak_mib(broker: &BrokerProcess) -> f64 {
    broker.status_bytes("VmHWM:") as f64 / f64::from(1 << 20)
}
