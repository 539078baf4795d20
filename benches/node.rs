//! Measures the resource usage and latency of a single node: `cargo bench --profile dist --bench node`.
//!
//! Each output line is a measurement of the release binary and its target. `-- WORDS` selects benchmarks by name.

mod lines;

use std::net::TcpStream;
use std::time::{Duration, Instant};

use client::{Acks, Cluster, GroupConfig, GroupConsumer, Producer};
use lines::{NameFilter, ms, report};
use protocol::records::Codec;
use test_support::broker_process::BrokerProcess;
use test_support::http_client;
use test_support::topics::{create_topic, current_record_of_size};

const MIB: f64 = (1 << 20) as f64;
const ROUNDS: usize = 11;
const TOPIC: &str = "measured";

fn main() {
    let filter = NameFilter::from_args();
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("the runtime starts");
    runtime.block_on(async {
        if filter.matches("start") {
            start().await;
        }
        if filter.matches("idle") {
            idle().await;
        }
        if filter.matches("partitions") {
            partitions().await;
        }
        if filter.matches("scrape") {
            scrape().await;
        }
        if filter.matches("connections") {
            connections().await;
        }
        if filter.matches("topic") {
            topics().await;
        }
        if filter.matches("group") {
            groups().await;
        }
        if filter.matches("load") {
            load().await;
        }
    });
}

/// Measures the time from process start to the first acks=all acknowledgement, including topic auto-creation.
async fn start() {
    let mut first_produce = Vec::new();
    let mut restart = Vec::new();
    for _ in 0..ROUNDS {
        let started = Instant::now();
        let mut broker = BrokerProcess::start(&[]);
        let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
        cluster.topic_or_create(TOPIC).await.expect("the topic is auto-created");
        let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
        producer.send(TOPIC, 0, &[current_record_of_size(100)]).await.expect("the record is acknowledged");
        first_produce.push(ms(started.elapsed()));
        broker.stop();
        let broker = broker.restart();
        restart.push(ms(broker.ready_after));
    }
    report("start to first acknowledged produce", first_produce, "ms", "100, goal 50");
    report("restart to ready", restart, "ms", "-");
}

async fn idle() {
    let mut anonymous = Vec::new();
    for _ in 0..ROUNDS {
        let broker = BrokerProcess::start(&[]);
        let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
        cluster.topic_or_create(TOPIC).await.expect("the topic is auto-created");
        anonymous.push(broker.anonymous_bytes() as f64 / MIB);
    }
    report("idle anonymous memory with one topic", anonymous, "MiB", "4");
}

async fn partitions() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    create_topic(&cluster, TOPIC, 1, &[]).await;
    let before = broker.resident_bytes();
    for topic in 0..1000 {
        create_topic(&cluster, &format!("{TOPIC}-{topic}"), 1, &[]).await;
    }
    let growth = (broker.resident_bytes() as f64 - before as f64) / MIB;
    report("RSS of 1,000 empty single-partition topics", vec![growth], "MiB", "8");
    broker.stop();
    let broker = broker.restart();
    report("start with 1,000 partitions", vec![ms(broker.ready_after)], "ms", "1000");
}

/// Measures a complete `/metrics` scrape with 1,000 partitions.
async fn scrape() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    for topic in 0..10 {
        create_topic(&cluster, &format!("{TOPIC}-{topic}"), 100, &[]).await;
    }
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for topic in 0..10 {
        for partition in 0..100 {
            producer
                .send(&format!("{TOPIC}-{topic}"), partition, &[current_record_of_size(100)])
                .await
                .expect("the record is acknowledged");
        }
    }
    let address = broker.http_address();
    let request = b"GET /metrics HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n";
    http_client::exchange(&address, request);
    let before = broker.resident_bytes();
    let mut times = Vec::new();
    for _ in 0..101 {
        let started = Instant::now();
        http_client::exchange(&address, request);
        times.push(ms(started.elapsed()));
    }
    report("scrape of 1,000 partitions with records", times, "ms", "20");
    let growth = (broker.resident_bytes() as f64 - before as f64).max(0.0) / MIB;
    report("RSS growth after 101 scrapes", vec![growth], "MiB", "1");
}

async fn connections() {
    const COUNT: usize = 1000;
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    create_topic(&cluster, TOPIC, 1, &[]).await;
    let before = broker.resident_bytes();
    let connections: Vec<TcpStream> =
        (0..COUNT).map(|_| TcpStream::connect(&broker.address).expect("the broker accepts")).collect();
    for mut connection in &connections {
        use std::io::{Read, Write};
        connection.write_all(b"\0\0\0\x0a\0\x12\0\0\0\0\0\x07\xff\xff").expect("the request is sent");
        let mut size = [0; 4];
        connection.read_exact(&mut size).expect("a response");
        connection.read_exact(&mut vec![0; u32::from_be_bytes(size) as usize]).expect("a response");
    }
    let kib_per_connection = (broker.resident_bytes() as f64 - before as f64) / COUNT as f64 / 1024.0;
    report("RSS per idle connection, with 1,000 open", vec![kib_per_connection], "KiB", "16");
}

async fn topics() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    let mut times = Vec::new();
    for round in 0..101 {
        let started = Instant::now();
        create_topic(&cluster, &format!("{TOPIC}-{round}"), 3, &[]).await;
        times.push(ms(started.elapsed()));
    }
    report("topic creation, 3 partitions", times, "ms", "20");
}

/// Measures the time for three members to join a group and receive their assignments.
async fn groups() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    create_topic(&cluster, TOPIC, 3, &[]).await;
    let mut times = Vec::new();
    for round in 0..ROUNDS {
        let (sender, mut stable) = tokio::sync::mpsc::unbounded_channel();
        let started = Instant::now();
        let tasks: Vec<_> = (0..3)
            .map(|_| {
                let (cluster, sender) = (cluster.clone(), sender.clone());
                let config = GroupConfig {
                    heartbeat_interval: Duration::from_millis(10),
                    ..GroupConfig::new(&format!("g{round}"), &[TOPIC])
                };
                tokio::spawn(async move {
                    let mut member = GroupConsumer::new(&cluster, config);
                    loop {
                        let _ = member.next(Duration::from_millis(5)).await.expect("the consumer polls");
                        if sender.send((member.generation_id(), member.assignment().count())).is_err() {
                            return;
                        }
                    }
                })
            })
            .collect();
        // With three partitions and three members, the final generation assigns one partition to each member.
        let mut stable_members = 0;
        let mut last_generation = -1;
        while let Some((generation, partitions)) = stable.recv().await {
            if partitions == 1 && generation >= last_generation {
                stable_members = if generation > last_generation { 1 } else { stable_members + 1 };
                last_generation = generation;
            }
            if stable_members >= 3 {
                break;
            }
        }
        times.push(ms(started.elapsed()));
        drop(stable);
        for task in tasks {
            task.abort();
        }
    }
    report("rebalance of 3 members, first join to Stable", times, "ms", "100");
}

/// Measures peak RSS while producing 50 MB/s in 64 KiB batches with acks=1 for ten seconds.
async fn load() {
    const SECONDS: u64 = 10;
    const BATCH_RECORDS: usize = 64;
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "bench").await.expect("the broker is listening");
    create_topic(&cluster, TOPIC, 4, &[]).await;
    let started = Instant::now();
    let mut tasks = Vec::new();
    for partition in 0..4 {
        let cluster = cluster.clone();
        tasks.push(tokio::spawn(async move {
            let mut producer = Producer::new(&cluster, Acks::Leader, Codec::None);
            let records = vec![current_record_of_size(1024); BATCH_RECORDS];
            let mut sent = 0_u64;
            while started.elapsed().as_secs() < SECONDS {
                producer.send(TOPIC, partition, &records).await.expect("the record is acknowledged");
                sent += (BATCH_RECORDS * 1024) as u64;
                let due = Duration::from_secs_f64(sent as f64 / (50e6 / 4.0));
                tokio::time::sleep(due.saturating_sub(started.elapsed())).await;
            }
            sent
        }));
    }
    let mut peak = 0;
    while tasks.iter().any(|task| !task.is_finished()) {
        peak = peak.max(broker.resident_bytes());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let mut sent = 0;
    for task in tasks {
        sent += task.await.expect("the task does not panic");
    }
    let rate = sent as f64 / started.elapsed().as_secs_f64() / 1e6;
    report("peak RSS under 50 MB/s", vec![peak as f64 / MIB], "MiB", "64");
    report("  achieved rate", vec![rate], "MB/s", "50");
}
