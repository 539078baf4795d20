//! Share consumers with a dead-letter queue on three nodes that are killed, paused and restarted.
//!
//! The history must show that no record is lost, that no two members held a record at once, that no record is delivered
//! after its confirmed acceptance or rejection, and that exactly the rejected records reach the dead-letter queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use client::{
    AcknowledgeType, Cluster, Connection, Consumer, ShareConsumer, StartOffset, TopicPartition, list_offsets,
};
use protocol::ErrorCode;
use protocol::messages::share_state::ShareStateRequest;
use serde_json::Value;
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::broker_process::DEADLINE;
use test_support::seeds::env_number;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::load::Load;
use crate::test_cluster::{TestCluster, create_topic};

pub(crate) const TOPIC: &str = "jobs";
const PARTITIONS: i32 = 3;
/// With a single partition, the queue is on another broker than two of the three share partitions.
const QUEUE: &str = "dlq.jobs";
const CONSUMERS: usize = 4;
/// How long a member holds its records, so that two holders of one record would overlap.
const PROCESSING_TIME: Duration = Duration::from_millis(3);
/// Three partitions per internal topic, so that every broker is a coordinator. The high delivery limit keeps failovers
/// from archiving a record.
pub(crate) const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=3",
    "share.coordinator.state.topic.num.partitions=3",
    "group.share.delivery.count.limit=10",
    "leader.imbalance.check.interval.seconds=1",
    "group.share.heartbeat.interval.ms=200",
    "group.share.min.heartbeat.interval.ms=200",
];

/// A partition and an offset.
type RecordId = (i32, i64);

/// One delivery of a record, as its member saw it.
#[derive(Debug)]
struct Delivery {
    count: i16,
    value: Option<Bytes>,
    /// The member's previous records from the partition arrived then, so the broker acquired this one later.
    requested_after: Instant,
    received_at: Instant,
    verdict: AcknowledgeType,
    sent_at: Instant,
    /// `None` if the acknowledgement failed, or its outcome is unknown.
    confirmed_at: Option<Instant>,
}

type History = BTreeMap<RecordId, Vec<Delivery>>;

/// Releases every seventh record once, rejects every fifth, and accepts all others.
fn verdict(offset: i64, delivery_count: i16) -> AcknowledgeType {
    match offset {
        _ if offset % 7 == 0 && delivery_count == 1 => AcknowledgeType::Release,
        _ if offset % 5 == 0 => AcknowledgeType::Reject,
        _ => AcknowledgeType::Accept,
    }
}

async fn consume(cluster: Cluster, history: Arc<Mutex<History>>) {
    let mut last_received = [Instant::now(); PARTITIONS as usize];
    let mut consumer = ShareConsumer::join(&cluster, "workers", &[TOPIC.to_owned()]).await.unwrap();
    loop {
        let records = match consumer.poll(20, Duration::from_secs(1)).await {
            Err(error) if error.is_retriable() => continue,
            polled => polled.unwrap(),
        };
        let (requested_after, received_at) = (last_received, Instant::now());
        sleep(PROCESSING_TIME).await;
        let sent_at = Instant::now();
        for acquired in &records {
            consumer.acknowledge(acquired, verdict(acquired.record.offset, acquired.delivery_count));
        }
        let (failed, mut history) = (consumer.commit().await, history.lock().unwrap());
        for acquired in records {
            let (count, partition, offset) =
                (acquired.delivery_count, acquired.record.partition, acquired.record.offset);
            last_received[partition as usize] = received_at;
            history.entry((partition, offset)).or_default().push(Delivery {
                count,
                value: acquired.record.value,
                requested_after: requested_after[partition as usize],
                received_at,
                verdict: verdict(offset, count),
                sent_at,
                confirmed_at: (!failed.contains_key(&TopicPartition::new(TOPIC, partition))).then(Instant::now),
            });
        }
    }
}

/// Checks the deliveries of one record.
fn check(id: RecordId, deliveries: &[Delivery]) {
    // A confirmation proves that the member held the record until it sent the acknowledgement. Any other member may
    // have lost its lock in a failover without knowing.
    let mut held: Vec<_> = deliveries.iter().filter(|delivery| delivery.confirmed_at.is_some()).collect();
    held.sort_by_key(|delivery| delivery.received_at);
    for pair in held.windows(2) {
        assert!(pair[0].sent_at <= pair[1].received_at, "two members held {id:?}: {pair:?}");
        assert!(pair[0].verdict == AcknowledgeType::Release, "{id:?} was finished twice: {pair:?}");
        assert!(pair[0].count < pair[1].count, "a confirmed release of {id:?} was not counted: {pair:?}");
    }
    let finished = held.last().filter(|last| last.verdict != AcknowledgeType::Release);
    if let Some(finished_at) = finished.and_then(|last| last.confirmed_at) {
        let is_earlier = |delivery: &Delivery| delivery.requested_after < finished_at;
        assert!(deliveries.iter().all(is_earlier), "{id:?} was delivered after it was finished: {deliveries:?}");
    }
}

async fn wait_until(consumers: &mut JoinSet<()>, check: impl Fn() -> Result<(), String>) {
    let started = Instant::now();
    loop {
        let Err(reason) = check() else { return };
        assert!(consumers.try_join_next().is_none(), "a consumer failed");
        assert!(started.elapsed() < 2 * DEADLINE, "{reason}");
        sleep(Duration::from_millis(20)).await; // poll interval
    }
}

/// Waits until 20 more records of each partition have a confirmed acknowledgement.
async fn await_progress(history: &Mutex<History>, consumers: &mut JoinSet<()>) {
    let counts = || -> Vec<usize> {
        let history = history.lock().unwrap();
        let is_confirmed = |(_, all): &(_, &Vec<Delivery>)| all.iter().any(|delivery| delivery.confirmed_at.is_some());
        (0..PARTITIONS).map(|index| history.range((index, 0)..(index + 1, 0)).filter(is_confirmed).count()).collect()
    };
    let before = counts();
    let has_progressed = || {
        let now = counts();
        let is_ahead = now.iter().zip(&before).all(|(now, before)| *now >= before + 20);
        is_ahead.then_some(()).ok_or(format!("stalled at {now:?}"))
    };
    wait_until(consumers, has_progressed).await;
}

fn run(bootstrap: &str, line: &str) -> Result<String, String> {
    let mut command = ottla();
    command.args(line.split(' ')).args(["--bootstrap-server", bootstrap]);
    let output = run_to_completion(command, "");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into()).ok_or(format!("{output:?}"))
}

/// Returns the original position and the value of each dead-letter record.
async fn read_queue(cluster: &Cluster) -> BTreeSet<(RecordId, Option<Bytes>)> {
    let (mut consumer, mut found) = (Consumer::new(cluster), BTreeSet::new());
    consumer.assign(&[TopicPartition::new(QUEUE, 0)], StartOffset::Earliest).await.unwrap();
    while found.is_empty() || !consumer.is_caught_up() {
        let record = consumer.next(DEADLINE).await.unwrap().unwrap();
        let header = |index: usize| std::str::from_utf8(record.headers[index].1.as_ref().unwrap()).unwrap();
        found.insert(((header(1).parse().unwrap(), header(2).parse().unwrap()), record.value.clone()));
    }
    found
}

/// Producers and share consumers that run while a test injects faults.
pub(crate) struct ShareWorkload {
    cluster: Cluster,
    load: Load,
    history: Arc<Mutex<History>>,
    consumers: JoinSet<()>,
}

impl ShareWorkload {
    /// The nodes must have [`SETTINGS`].
    pub(crate) async fn start(nodes: &TestCluster) -> ShareWorkload {
        let cluster = nodes.client().await;
        create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
        create_topic(&cluster, QUEUE, 1, 3).await;
        nodes.until_in_sync(1, TOPIC).await;
        for line in [
            "group reset workers --share --topic jobs --to earliest",
            "kafka-configs --alter --topic dlq.jobs --add-config errors.deadletterqueue.group.enable=true",
            "kafka-configs --alter --group workers --add-config \
             errors.deadletterqueue.topic.name=dlq.jobs,errors.deadletterqueue.copy.record.enable=true",
        ] {
            run(&nodes.bootstrap, line).unwrap();
        }
        let (load, history, mut consumers) =
            (Load::start(&cluster, TOPIC, PARTITIONS).await, Arc::<Mutex<History>>::default(), JoinSet::new());
        for _ in 0..CONSUMERS {
            consumers.spawn(consume(cluster.clone(), Arc::clone(&history)));
        }
        ShareWorkload { cluster, load, history, consumers }
    }

    /// Waits until the group makes progress and all replicas are in sync.
    pub(crate) async fn await_recovery(&mut self, nodes: &TestCluster) {
        await_progress(&self.history, &mut self.consumers).await;
        for topic in [TOPIC, QUEUE, "__consumer_offsets", "__share_group_state"] {
            nodes.until_in_sync(1, topic).await;
        }
    }

    /// Stops the producers, waits until the group has finished every record, and checks the history.
    pub(crate) async fn finish(self, nodes: &TestCluster) {
        let ShareWorkload { cluster, load, history, mut consumers } = self;
        load.stop().await;
        let partitions: Vec<_> = (0..PARTITIONS).map(|index| TopicPartition::new(TOPIC, index)).collect();
        let ends = list_offsets(&cluster, &partitions, StartOffset::Latest).await.unwrap();
        let is_finished = || {
            let group: Value = serde_json::from_str(&run(&nodes.bootstrap, "group describe workers -o json")?).unwrap();
            let is_done = |position: &Value| position["lag"] == 0 && position["deliveries"]["in_flight"] == 0;
            if !group["positions"].as_array().unwrap().iter().all(is_done) {
                return Err(format!("records are unfinished: {group}"));
            }
            let history = history.lock().unwrap();
            let is_verdict = |delivery: &Delivery| delivery.verdict != AcknowledgeType::Release;
            let is_decided = |id: &RecordId| history.get(id).is_some_and(|all| all.iter().any(is_verdict));
            let mut all = ends.iter().flat_map(|(key, end)| (0..*end).map(|offset| (key.partition, offset)));
            all.find(|id| !is_decided(id)).map_or(Ok(()), |id| Err(format!("{id:?} was lost")))
        };
        wait_until(&mut consumers, is_finished).await;

        let (queue, history) = (read_queue(&cluster).await, history.lock().unwrap());
        history.iter().for_each(|(id, deliveries)| check(*id, deliveries));
        let rejected = history.iter().filter(|((_, offset), _)| offset % 5 == 0);
        let rejected: BTreeSet<_> = rejected.map(|(id, deliveries)| (*id, deliveries[0].value.clone())).collect();
        let difference = rejected.symmetric_difference(&queue).next();
        assert_eq!(difference, None, "the dead-letter queue differs from the rejections");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_group_loses_nothing_when_any_node_is_killed() {
    let mut nodes = TestCluster::start(3, SETTINGS);
    let mut workload = ShareWorkload::start(&nodes).await;
    for id in 1..=3 {
        workload.await_recovery(&nodes).await;
        nodes.kill(id);
        await_progress(&workload.history, &mut workload.consumers).await;
        nodes.restart_all();
    }
    workload.finish(&nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reset_or_deletion_that_was_sent_to_an_earlier_coordinator_is_refused() {
    const RESET: i8 = 2;
    const DELETE: i8 = 4;
    let mut nodes = TestCluster::start(3, SETTINGS);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    run(&nodes.bootstrap, "group reset workers --share --topic jobs --to earliest").unwrap();
    let topic_id = cluster.topic(TOPIC).await.unwrap().id;
    (1..=3).for_each(|id| nodes.kill(id));
    nodes.restart_all();
    nodes.until_in_sync(1, "__share_group_state").await;
    let deadline = Instant::now() + DEADLINE;
    for address in nodes.bootstrap.split(',').cycle() {
        assert!(Instant::now() < deadline, "[timeout] no coordinator accepts a reset");
        let connection = Connection::connect(address, "test").await.unwrap();
        let send = async |operation, log_end_offset| {
            let group_id = "workers".to_owned();
            let request = ShareStateRequest { operation, group_id, topic_id, log_end_offset, ..Default::default() };
            connection.send_version(&request, 0).await.unwrap().error_code
        };
        assert_eq!([send(RESET, 1).await, send(DELETE, 1).await], [ErrorCode::NOT_COORDINATOR; 2]);
        if [send(RESET, 1_000).await, send(DELETE, 1_000).await] == [ErrorCode::NONE; 2] {
            break;
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The node resumes with locks that its successor has handed out again.
    PauseUntilFailover,
    ControlledShutdown,
    KillAll,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_group_loses_nothing_when_nodes_pause_restart_or_all_crash() {
    let seed = env_number("OTTLA_SEED").unwrap_or(1);
    let mut faults = [Fault::PauseUntilFailover, Fault::ControlledShutdown, Fault::KillAll];
    let (mut random, mut nodes) = (fastrand::Rng::with_seed(seed), TestCluster::start(3, SETTINGS));
    random.shuffle(&mut faults);
    let mut workload = ShareWorkload::start(&nodes).await;
    workload.await_recovery(&nodes).await;
    for fault in faults {
        let id = random.i32(1..=3);
        eprintln!("OTTLA_SEED={seed}: {fault:?}, node {id}");
        match fault {
            Fault::PauseUntilFailover => {
                nodes.up[&id].pause();
                nodes.until_leader_replaced(id, TOPIC).await;
                nodes.up[&id].resume();
            }
            Fault::ControlledShutdown => nodes.stop(id),
            Fault::KillAll => (1..=3).for_each(|id| nodes.kill(id)),
        }
        nodes.restart_all();
        workload.await_recovery(&nodes).await;
    }
    workload.finish(&nodes).await;
}
