//! Measures how long clients wait during maintenance: the longest gap between two acknowledgements on any partition.
//!
//! `OTTLA_BIN=target/dist/ottla cargo test --test cluster pauses -- --ignored --nocapture` prints the figures of
//! docs/performance.md. Every partition has its own acks=all producer, which looks up the leader again 5 ms after an
//! error, so the figures do not include a client's retry backoff.

use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Connection;
use protocol::ErrorCode;
use protocol::messages::ProduceRequest;
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::records::BatchBuilder;
use test_support::binary_under_test::ottla_path;
use test_support::supervisor::{Supervisor, request};
use test_support::topics::now_ms;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::test_cluster::create_topic;

const TOPIC: &str = "measured";
const PARTITIONS: i32 = 12;
const VALUE_BYTES: usize = 100;
/// The delay after an acknowledgement.
const SEND_INTERVAL: Duration = Duration::from_millis(10);
const RETRY_BACKOFF: Duration = Duration::from_millis(5);
/// A producer gives up on a broker that does not respond for this long.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// The last Produce version that identifies topics by name.
const PRODUCE_VERSION: i16 = 12;
const RESTART_ROUNDS: usize = 2;
/// How long the measurement continues after a node has started, so that it includes the creation of its journal.
const SETTLE_DURATION: Duration = Duration::from_secs(4);
/// Each partition starts with this many batches of 1 MB when nodes join, which makes 1 GB in total.
const STORED_BATCHES: usize = 84;
/// Leadership returns to a restarted node soon, so that its return is measured too.
const SETTINGS: [&str; 2] = ["min.insync.replicas=2", "leader.imbalance.check.interval.seconds=1"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement: see the module's documentation"]
async fn measure_pauses() {
    let program = std::env::var_os("OTTLA_BIN").map_or_else(|| PathBuf::from(ottla_path()), PathBuf::from);
    rolling_restarts(Supervisor::new(3, &program, &SETTINGS)).await;
    grow_and_shrink(Supervisor::new(5, &program, &[])).await;
}

async fn rolling_restarts(mut nodes: Supervisor) {
    nodes.start_all();
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, TOPIC, PARTITIONS, 3).await;
    let producers = Producers::start(&mut nodes).await;
    nodes.run_for(SETTLE_DURATION).await;
    report("warm-up", producers.take_longest_gap(&mut nodes).await);
    nodes.run_for(SETTLE_DURATION).await;
    report("no maintenance", producers.take_longest_gap(&mut nodes).await);
    for id in [1, 2, 3].repeat(RESTART_ROUNDS) {
        let role = if nodes.controller().await == id { "the active controller" } else { "a follower" };
        nodes.node(id).stop();
        let stopping = producers.take_longest_gap(&mut nodes).await;
        nodes.node(id).start();
        nodes.wait_until_healthy().await;
        nodes.wait_until("the preferred replicas lead", check_preferred_leaders).await;
        nodes.run_for(SETTLE_DURATION).await;
        let returning = producers.take_longest_gap(&mut nodes).await;
        let phases = format!("stop {} ms, return {} ms", stopping.as_millis(), returning.as_millis());
        report(&format!("restart of node {id}, {role} ({phases})"), stopping.max(returning));
    }
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

/// Grows a standalone node to three nodes and then five, and removes two of them again.
async fn grow_and_shrink(mut nodes: Supervisor) {
    // The first setting of each node is its list of voters.
    let join = format!("ottla.join={}", nodes.node(1).client_address());
    nodes.nodes.values_mut().for_each(|node| node.settings[0].clone_from(&join));
    "controller.quorum.voters=".clone_into(&mut nodes.node(1).settings[0]);
    let mut joiners = nodes.nodes.split_off(&2);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, TOPIC, PARTITIONS, -1).await;
    let leader = Connection::connect(&nodes.node(1).client_address(), "pauses").await.unwrap();
    let megabyte = batch(1000, 1000);
    for partition in (0..PARTITIONS).flat_map(|partition| [partition; STORED_BATCHES]) {
        assert!(send(&leader, partition, megabyte.clone()).await);
    }
    let producers = Producers::start(&mut nodes).await;

    for (before, after) in [(1, 3), (3, 5)] {
        let started = Instant::now();
        for id in before + 1..=after {
            nodes.nodes.insert(id, joiners.remove(&id).unwrap());
            nodes.node(id).start();
        }
        nodes.wait_until("the replicas are spread and in sync", check_replicas_spread).await;
        let procedure = format!("{before} to {after} nodes, in sync after {:.1} s", started.elapsed().as_secs_f64());
        nodes.run_for(SETTLE_DURATION).await;
        report(&procedure, producers.take_longest_gap(&mut nodes).await);
    }

    let (started, mut remove) = (Instant::now(), Command::new(&nodes.node(1).program));
    let output = remove.args(["cluster", "remove", "4,5", "-b", &nodes.node(1).client_address()]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let procedure = format!("5 to 3 nodes, removed after {:.1} s", started.elapsed().as_secs_f64());
    assert!(nodes.nodes.split_off(&4).values_mut().all(|removed| removed.wait().success()));
    nodes.run_for(SETTLE_DURATION).await;
    report(&procedure, producers.take_longest_gap(&mut nodes).await);
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

/// Checks that every partition has three in-sync replicas and no others, and that every node has its share of them.
async fn check_replicas_spread(nodes: &Supervisor) -> Result<(), String> {
    let metadata = request(&nodes.nodes[&1].client_address(), &metadata_request()).await?;
    let partitions = || metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let share = 3 * PARTITIONS as usize / nodes.nodes.len();
    let has_share = |id: &i32| partitions().filter(|found| found.replica_nodes.contains(id)).count() >= share;
    let is_in_sync = partitions().all(|found| found.replica_nodes.len() == 3 && found.isr_nodes.len() == 3);
    (is_in_sync && nodes.nodes.keys().all(has_share)).then_some(()).ok_or_else(|| format!("{:?}", metadata.topics))
}

fn report(procedure: &str, gap: Duration) {
    println!("longest pause {:>5} ms  {procedure}", gap.as_millis());
}

fn metadata_request() -> MetadataRequest {
    let topic = MetadataRequestTopic { name: Some(TOPIC.to_owned()), ..Default::default() };
    MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: false, ..Default::default() }
}

async fn check_preferred_leaders(nodes: &Supervisor) -> Result<(), String> {
    let metadata = request(&nodes.nodes[&1].client_address(), &metadata_request()).await?;
    let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.find(|found| found.leader_id != found.replica_nodes[0]).map_or(Ok(()), |found| Err(format!("{found:?}")))
}

#[derive(Default)]
struct Acknowledgements {
    /// When each partition last acknowledged a record.
    last: [Option<Instant>; PARTITIONS as usize],
    longest_gap: Duration,
}

/// One producer per partition. They stop when this is dropped.
struct Producers {
    acknowledgements: Arc<Mutex<Acknowledgements>>,
    _tasks: JoinSet<()>,
}

impl Producers {
    async fn start(nodes: &mut Supervisor) -> Producers {
        let (acknowledgements, mut tasks) = (Arc::default(), JoinSet::new());
        for partition in 0..PARTITIONS {
            tasks.spawn(produce(nodes.client_addresses(), partition, Arc::clone(&acknowledgements)));
        }
        let producers = Producers { acknowledgements, _tasks: tasks };
        producers.take_longest_gap(nodes).await;
        producers
    }

    /// Waits until every partition acknowledges records, and returns the longest gap since the previous call.
    async fn take_longest_gap(&self, nodes: &mut Supervisor) -> Duration {
        // Wait twice, because the first acknowledgement may be for a request that was already in flight.
        for _ in 0..2 {
            let since = Some(Instant::now());
            let has_progressed = async |_: &Supervisor| {
                let stalled = self.acknowledgements.lock().unwrap().last.iter().position(|last| *last < since);
                stalled.map_or(Ok(()), |partition| Err(format!("partition {partition} does not")))
            };
            nodes.wait_until("every partition acknowledges records", has_progressed).await;
        }
        std::mem::take(&mut self.acknowledgements.lock().unwrap().longest_gap)
    }
}

async fn produce(addresses: Vec<String>, partition: i32, acknowledgements: Arc<Mutex<Acknowledgements>>) {
    let mut leader = None;
    for address in addresses.iter().cycle() {
        let attempt = async {
            let connection = match leader.take() {
                Some(connection) => connection,
                None => connect_to_leader(address, partition).await?,
            };
            send(&connection, partition, batch(1, VALUE_BYTES)).await.then_some(connection)
        };
        leader = timeout(ATTEMPT_TIMEOUT, attempt).await.ok().flatten();
        if leader.is_some() {
            let (mut acknowledgements, now) = (acknowledgements.lock().unwrap(), Instant::now());
            let previous = acknowledgements.last[partition as usize].replace(now).unwrap_or(now);
            acknowledgements.longest_gap = acknowledgements.longest_gap.max(now - previous);
        }
        sleep(if leader.is_some() { SEND_INTERVAL } else { RETRY_BACKOFF }).await;
    }
}

async fn connect_to_leader(bootstrap: &str, partition: i32) -> Option<Connection> {
    let metadata: MetadataResponse = request(bootstrap, &metadata_request()).await.ok()?;
    let leader_id =
        metadata.topics.first()?.partitions.iter().find(|found| found.partition_index == partition)?.leader_id;
    let leader = metadata.brokers.iter().find(|broker| broker.node_id == leader_id)?;
    Connection::connect(&format!("{}:{}", leader.host, leader.port), "pauses").await.ok()
}

/// Returns whether the batch was acknowledged.
async fn send(leader: &Connection, partition: i32, batch: Bytes) -> bool {
    let data = PartitionProduceData { index: partition, records: Some(batch.into()) };
    let topic = TopicProduceData { name: TOPIC.to_owned(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topic_data: vec![topic] };
    let response = leader.send_version(&request, PRODUCE_VERSION).await;
    response.is_ok_and(|response| response.responses[0].partition_responses[0].error_code == ErrorCode::NONE)
}

fn batch(records: usize, value_bytes: usize) -> Bytes {
    let (mut builder, value) = (BatchBuilder::new(0), vec![b'x'; value_bytes]);
    for _ in 0..records {
        builder.append(now_ms(), None, Some(&value), &[]);
    }
    builder.build().freeze()
}
