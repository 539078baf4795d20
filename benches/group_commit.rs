//! Measures the throughput cost of durability: `cargo bench --profile dist --bench group_commit`.
//!
//! Sixteen producers send at full speed, each with several requests in flight. Rounds of acks=1 (page cache) and
//! acks=all (flushed to disk) alternate on one broker. `-- WORDS` selects workloads by name.

#[allow(dead_code, reason = "other measurements use the rest of it")]
mod lines;

use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Acks, Cluster, Producer};
use lines::NameFilter;
use protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use protocol::records::{BatchBuilder, Codec};
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

const PRODUCERS: usize = 16;
/// In-flight requests per producer: the `max.in.flight.requests.per.connection` of most clients.
const IN_FLIGHT: usize = 5;
const ROUNDS: usize = 7;
const ROUND_DURATION: Duration = Duration::from_secs(3);

struct Workload {
    name: &'static str,
    partitions: i32,
    batch_bytes: usize,
}

const WORKLOADS: &[Workload] = &[
    Workload { name: "16 partitions, 16 KiB batches", partitions: 16, batch_bytes: 16 << 10 },
    Workload { name: "16 partitions, 64 KiB batches", partitions: 16, batch_bytes: 64 << 10 },
    Workload { name: "1 partition, 16 KiB batches", partitions: 1, batch_bytes: 16 << 10 },
    Workload { name: "1 partition, 1 KiB batches", partitions: 1, batch_bytes: 1 << 10 },
    Workload { name: "16 partitions, 1 KiB batches", partitions: 16, batch_bytes: 1 << 10 },
];

fn main() {
    let filter = NameFilter::from_args();
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("the runtime starts");
    for workload in WORKLOADS {
        if filter.matches(workload.name) {
            runtime.block_on(measure(workload));
        }
    }
}

async fn measure(workload: &Workload) {
    let broker = BrokerProcess::start(&["log.segment.bytes=67108864"]);
    let batch = batch(workload.batch_bytes);
    // Warm-up round: the first access to memory and disk is slower than later ones.
    round(&broker, workload, &batch, Acks::Leader).await;
    let (mut cached, mut durable, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
    for round_index in 0..ROUNDS {
        let order = if round_index % 2 == 0 { [Acks::Leader, Acks::All] } else { [Acks::All, Acks::Leader] };
        let mut rates = [0.0; 2];
        for acks in order {
            rates[usize::from(acks == Acks::All)] = round(&broker, workload, &batch, acks).await;
        }
        cached.push(rates[0]);
        durable.push(rates[1]);
        ratios.push(100.0 * rates[1] / rates[0]);
    }
    report(workload.name, "acks=1", cached, "MB/s");
    report(workload.name, "acks=all", durable, "MB/s");
    report(workload.name, "acks=all ÷ acks=1", ratios, "%");
}

fn report(workload: &str, name: &str, mut values: Vec<f64>, unit: &str) {
    values.sort_by(f64::total_cmp);
    let (min, median, max) = (values[0], values[values.len() / 2], values[values.len() - 1]);
    println!("{workload:<32} {name:<20} {median:>8.1} {unit:<4} (min {min:.1}, max {max:.1})");
}

fn batch(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    let (now, value) =
        (std::time::UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_millis() as i64, vec![b'x'; 1000]);
    for _ in 0..bytes.div_ceil(1024) {
        builder.append(now, None, Some(&value), &[]);
    }
    builder.build().freeze()
}

/// Runs one round on a new topic and returns the acknowledged throughput in MB/s.
async fn round(broker: &BrokerProcess, workload: &Workload, batch: &Bytes, acks: Acks) -> f64 {
    const TOPIC: &str = "measured";
    let admin = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    create_topic(&admin, TOPIC, workload.partitions, &[]).await;
    let started = Instant::now();
    let mut tasks = Vec::new();
    for producer in 0..PRODUCERS {
        let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
        let partition = producer as i32 % workload.partitions;
        for _ in 0..IN_FLIGHT {
            let (cluster, batch) = (cluster.clone(), batch.clone());
            tasks.push(tokio::spawn(async move {
                let producer = Producer::new(&cluster, acks, Codec::None);
                let mut sent = 0;
                while started.elapsed() < ROUND_DURATION {
                    producer.send_batch(TOPIC, partition, batch.clone()).await.expect("the batch is acknowledged");
                    sent += batch.len();
                }
                sent
            }));
        }
    }
    let mut sent = 0;
    for task in tasks {
        sent += task.await.expect("the task does not panic");
    }
    let rate = sent as f64 / started.elapsed().as_secs_f64() / 1e6;
    let topic = DeleteTopicState { name: Some(TOPIC.into()), ..Default::default() };
    let delete = DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    admin.any().await.expect("a broker connection").send(&delete).await.expect("a response");
    rate
}
