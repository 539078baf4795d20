//! With every fsync taking two seconds, reads and requests that need no disk must stay fast.
//!
//! This is a separate test binary because concurrent tests would distort its latency measurements.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::{Duration, Instant};

use client::{
    Acks, Cluster, Connection, GroupConfig, GroupConsumer, Producer, StartOffset, TopicPartition, list_offsets,
};
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::fetch::{FetchPartition, FetchTopic};
use protocol::messages::metadata::MetadataRequestTopic;
use protocol::messages::{ApiVersionsRequest, DeleteTopicsRequest, FetchRequest, HeartbeatRequest, MetadataRequest};
use protocol::records::Codec;
use test_support::broker_process::BrokerProcess;
use test_support::fault_injection::InjectedFault;
use test_support::topics::{create_topic, record_of_size};
use tokio::task::JoinSet;

const STALL: Duration = Duration::from_secs(2);
const MEASURE_DURATION: Duration = Duration::from_secs(7);
/// Duration of the baseline measurement before the stall.
const BASELINE_DURATION: Duration = Duration::from_secs(1);
const PROBE_INTERVAL: Duration = Duration::from_millis(5);
/// Allowed p99 increase over the baseline.
const P99_INCREASE_MAX: Duration = Duration::from_millis(50);
/// The number of producers, which exceeds the broker's number of blocking threads.
const PRODUCERS: i32 = 40;
/// Number of partitions whose segments the producers fill.
const ROLLING_PARTITIONS: i32 = 8;
/// Number of initially empty partitions.
const EMPTY_PARTITIONS: i32 = 4000;
/// Clients that open the empty partitions; more than the broker has worker threads.
const OPENERS: i32 = 8;
/// Number of topics to delete.
const TOPICS_TO_DELETE: i32 = 3;
const GROUP: &str = "steady";

/// Latencies of one kind of request.
struct Probe {
    name: &'static str,
    latencies: Vec<Duration>,
}

impl Probe {
    /// Repeats a request for `duration` and records its latencies.
    async fn run<F: Future<Output = ()>>(name: &'static str, duration: Duration, send: impl Fn() -> F) -> Probe {
        let started = Instant::now();
        let mut latencies = Vec::new();
        while started.elapsed() < duration {
            let sent_at = Instant::now();
            send().await;
            latencies.push(sent_at.elapsed());
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
        latencies.sort();
        Probe { name, latencies }
    }

    fn p99(&self) -> Duration {
        self.latencies[self.latencies.len() * 99 / 100]
    }

    fn check(&self, baseline: &Probe) {
        let (count, p99, before) = (self.latencies.len(), self.p99(), baseline.p99());
        let worst = self.latencies[count - 1];
        eprintln!("{:<12} {count} answers, p99 {p99:.1?} (undisturbed {before:.1?}), worst {worst:.1?}", self.name);
        let summary =
            || format!("{}: p99 of {count} answers is {p99:?}, before {before:?}, the worst {worst:?}", self.name);
        assert!(p99 < P99_INCREASE_MAX + before, "[timeout] {}", summary());
        // Check the slowest request too: a single request that waited for a flush would take the full two seconds.
        assert!(worst < STALL / 2, "[timeout] {}", summary());
    }
}

/// Starts a long-lived group member that owns the partitions of the topic `calm`.
async fn steady_member(cluster: &Cluster) -> GroupConsumer {
    let config = GroupConfig {
        start: StartOffset::Earliest,
        commit_interval: None,
        heartbeat_interval: Duration::from_secs(60),
        session_timeout: Duration::from_secs(300),
        ..GroupConfig::new(GROUP, &["calm"])
    };
    let mut member = GroupConsumer::new(cluster, config);
    member.next(Duration::from_secs(10)).await.unwrap().unwrap();
    member
}

/// Starts every kind of disk-bound operation, with more concurrency than the broker has threads.
fn start_disk_load(address: &str, tasks: &mut JoinSet<()>) {
    for index in 0..PRODUCERS {
        let address = address.to_string();
        tasks.spawn(async move {
            let cluster = Cluster::connect(&address, "press").await.unwrap();
            let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
            loop {
                // Every second batch rolls a segment, which flushes the previous one.
                let _ = producer.send("rolling", index % ROLLING_PARTITIONS, &[record_of_size(600_000)]).await;
                let _ = producer.send("fresh", index, &[record_of_size(10)]).await;
            }
        });
    }
    // Delete topics, which flushes the data directory. The first use of a partition must not wait for that flush.
    let delete_address = address.to_string();
    tasks.spawn(async move {
        let cluster = Cluster::connect(&delete_address, "press").await.unwrap();
        let to_delete: Vec<String> = (0..TOPICS_TO_DELETE).map(|index| format!("doomed-{index}")).collect();
        for name in to_delete {
            let topics = vec![DeleteTopicState { name: Some(name.clone()), ..Default::default() }];
            let request = DeleteTopicsRequest { topics, topic_names: vec![name], timeout_ms: 10_000 };
            let _ = cluster.any().await.unwrap().send(&request).await;
        }
    });
    for opener in 0..OPENERS {
        let address = address.to_string();
        tasks.spawn(async move {
            let cluster = Cluster::connect(&address, "press").await.unwrap();
            for partition in (PRODUCERS + opener..EMPTY_PARTITIONS).step_by(OPENERS as usize) {
                let topic_partition = TopicPartition::new("fresh", partition);
                let _ = list_offsets(&cluster, &[topic_partition], StartOffset::Earliest).await;
                tokio::time::sleep(4 * PROBE_INTERVAL).await;
            }
        });
    }
    let address = address.to_string();
    tasks.spawn(async move {
        let cluster = Cluster::connect(&address, "press").await.unwrap();
        let config = GroupConfig {
            start: StartOffset::Earliest,
            commit_interval: Some(Duration::ZERO),
            ..GroupConfig::new("committing", &["calm"])
        };
        let mut member = GroupConsumer::new(&cluster, config);
        loop {
            let _ = member.next(Duration::from_millis(100)).await;
        }
    });
}

async fn fetch(connection: &Connection, partition: &FetchPartition, topic: &FetchTopic) {
    let topics = vec![FetchTopic { partitions: vec![partition.clone()], ..topic.clone() }];
    let request = FetchRequest { max_wait_ms: 0, min_bytes: 0, max_bytes: 1 << 20, topics, ..Default::default() };
    let response = connection.send_version(&request, 12).await.unwrap();
    let found = &response.responses[0].partitions[0];
    assert!(!found.error_code.is_error() && found.records.is_some(), "{:?}", found.error_code);
}

/// Prepares the test data and restarts the broker, so that none of it is in memory.
async fn start_with_cold_data() -> BrokerProcess {
    let mut broker = BrokerProcess::start(&["log.segment.bytes=1048576", "offsets.topic.num.partitions=1"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    for (name, partitions) in [("calm", 2), ("rolling", ROLLING_PARTITIONS), ("fresh", EMPTY_PARTITIONS)] {
        create_topic(&cluster, name, partitions, &[]).await;
    }
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for partition in 0..2 {
        producer.send("calm", partition, &[record_of_size(1000)]).await.unwrap();
    }
    for index in 0..TOPICS_TO_DELETE {
        let name = format!("doomed-{index}");
        create_topic(&cluster, &name, 1, &[]).await;
        producer.send(&name, 0, &[record_of_size(1000)]).await.unwrap();
    }
    broker.stop();
    broker.restart()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_fsync_does_not_delay_reads_or_memory_only_requests() {
    let broker = start_with_cold_data().await;
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let member = steady_member(&cluster).await;
    let connect = || Connection::connect(&broker.address, "probe");
    let (versions, metadata, heartbeats, fetches) =
        (connect().await.unwrap(), connect().await.unwrap(), connect().await.unwrap(), connect().await.unwrap());

    let heartbeat = HeartbeatRequest {
        group_id: GROUP.into(),
        generation_id: member.generation_id(),
        member_id: member.member_id().into(),
        group_instance_id: None,
    };
    let wanted = FetchPartition { partition: 1, partition_max_bytes: 1 << 20, ..Default::default() };
    let calm_topic = FetchTopic { topic: "calm".into(), ..Default::default() };
    let named = MetadataRequestTopic { name: Some("calm".into()), ..Default::default() };
    let topics = MetadataRequest { topics: Some(vec![named]), ..Default::default() };
    let probe = async |duration: Duration| {
        let probes = tokio::join!(
            Probe::run("ApiVersions", duration, || async {
                versions.send_version(&ApiVersionsRequest::default(), 0).await.unwrap();
            }),
            Probe::run("Metadata", duration, || async {
                metadata.send(&topics).await.unwrap();
            }),
            Probe::run("Heartbeat", duration, || async {
                let response = heartbeats.send(&heartbeat).await.unwrap();
                assert!(!response.error_code.is_error(), "{}", response.error_code);
            }),
            Probe::run("Fetch", duration, || fetch(&fetches, &wanted, &calm_topic)),
        );
        <[Probe; 4]>::from(probes)
    };
    let baseline = probe(BASELINE_DURATION).await;
    let Some(fault) =
        InjectedFault::inject(&broker, &format!("fdatasync,fsync:delay_enter={}", STALL.as_micros()), None)
    else {
        return;
    };
    let mut disk_load = JoinSet::new();
    start_disk_load(&broker.address, &mut disk_load);
    let (mut producer, started) = (Producer::new(&cluster, Acks::All, Codec::None), Instant::now());
    producer.send("calm", 0, &[record_of_size(1000)]).await.unwrap();
    assert!(started.elapsed() >= STALL, "the fsync was not stalled: {:?}", started.elapsed());
    let stalled = probe(MEASURE_DURATION).await;
    fault.remove();
    disk_load.shutdown().await;
    stalled.iter().zip(&baseline).for_each(|(stalled, baseline)| stalled.check(baseline));
}
