//! Group and transaction coordinator failover: commits survive, and no record is duplicated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{
    Acks, ClientError, Cluster, Consumer, GroupConfig, GroupConsumer, GroupEvent, Isolation, OutgoingRecord, Producer,
    StartOffset, TopicPartition, TransactionalProducer,
};
use protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::find_coordinator::FindCoordinatorRequest;
use protocol::records::Codec;
use test_support::backup::{run, wait_until};
use test_support::broker_process::DEADLINE;
use test_support::topics::now_ms;
use tokio::time::{Instant, sleep};

use crate::load::Load;
use crate::test_cluster::{TestCluster, create_assigned_topic, create_topic};

const TOPIC: &str = "input";
const PARTITIONS: i32 = 3;
const GROUP: &str = "readers";
/// Three partitions per internal topic, so that every broker is a coordinator.
const SETTINGS: &[&str] =
    &["min.insync.replicas=2", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"];

async fn start_cluster() -> (TestCluster, Cluster) {
    let nodes = TestCluster::start(3, SETTINGS);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    (nodes, cluster)
}

/// A group's consumption progress.
#[derive(Debug, Default)]
struct GroupProgress {
    /// The next expected offset of each partition.
    next_offsets: BTreeMap<i32, i64>,
    /// Offsets whose commit the coordinator acknowledged.
    committed: BTreeMap<i32, i64>,
    /// Partitions that have not been read since they were assigned.
    newly_assigned: BTreeSet<i32>,
}

impl GroupProgress {
    /// Consumes and commits until `records` more records are committed.
    async fn consume_and_commit(&mut self, consumer: &mut GroupConsumer, records: i64) {
        let (started, wanted) = (Instant::now(), self.committed.values().sum::<i64>() + records);
        let mut uncommitted = 0;
        while self.committed.values().sum::<i64>() < wanted {
            assert!(started.elapsed() < DEADLINE, "the group makes no progress: {self:?}");
            match consumer.next_event(Duration::from_secs(1)).await {
                Ok(Some(GroupEvent::Record(record))) => {
                    self.record_offset(record.partition, record.offset);
                    uncommitted += 1;
                }
                Ok(Some(GroupEvent::Assigned(partitions))) => {
                    self.newly_assigned = partitions.iter().map(|assigned| assigned.partition).collect();
                }
                Ok(Some(GroupEvent::Revoked(_)) | None) => {}
                Err(error) => assert!(error.is_retriable(), "{error}"),
            }
            // Record only acknowledged commits. A failed commit may or may not have been applied.
            if uncommitted >= 10 && consumer.commit().await.is_ok() {
                // Skip newly assigned partitions: the consumer is at the group's committed offset there, not at the
                // position in `next_offsets`.
                let read = self.next_offsets.iter().filter(|(partition, _)| !self.newly_assigned.contains(*partition));
                self.committed.extend(read.map(|(partition, next)| (*partition, *next)));
                uncommitted = 0;
            }
        }
    }

    fn record_offset(&mut self, partition: i32, offset: i64) {
        let offset_in = |offsets: &BTreeMap<i32, i64>| offsets.get(&partition).copied().unwrap_or(0);
        let next = offset_in(&self.next_offsets);
        // A newly assigned partition resumes from the committed offset. That offset may be above the last acknowledged
        // commit, because an acknowledgement can be lost.
        let first = if self.newly_assigned.remove(&partition) { offset_in(&self.committed) } else { next };
        assert!((first..=next).contains(&offset), "unexpected offset {offset} of partition {partition}: {self:?}");
        self.next_offsets.insert(partition, offset + 1);
    }
}

async fn find_coordinator(cluster: &Cluster, group_id: &str) -> i32 {
    let request = FindCoordinatorRequest { coordinator_keys: vec![group_id.into()], ..Default::default() };
    let started = Instant::now();
    loop {
        let response = cluster.any().await.unwrap().send(&request).await.unwrap();
        let found = &response.coordinators[0];
        if !found.error_code.is_error() {
            return found.node_id;
        }
        assert!(started.elapsed() < DEADLINE, "{found:?}");
        sleep(Duration::from_millis(20)).await; // retry backoff
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_survives_coordinator_failover() {
    let (mut nodes, cluster) = start_cluster().await;
    let load = Load::start(&cluster, TOPIC, PARTITIONS).await;
    let config = GroupConfig {
        start: StartOffset::Earliest,
        commit_interval: None,
        heartbeat_interval: Duration::from_millis(200),
        ..GroupConfig::new(GROUP, &[TOPIC])
    };
    let (mut consumer, mut progress) = (GroupConsumer::new(&cluster, config), GroupProgress::default());
    progress.consume_and_commit(&mut consumer, 100).await;
    for _ in 0..3 {
        let coordinator = find_coordinator(&cluster, GROUP).await;
        nodes.kill(coordinator);
        progress.consume_and_commit(&mut consumer, 100).await;
        nodes.restart_all();
        for topic in [TOPIC, "__consumer_offsets"] {
            nodes.until_in_sync(1, topic).await;
        }
    }
    load.stop().await;
}

/// Writes a number to every partition, as one transaction.
async fn write_transaction(producer: &mut TransactionalProducer, number: u64) -> Result<(), ClientError> {
    let timestamp_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    let record = OutgoingRecord { value: Some(number.to_string().into()), timestamp_ms, ..Default::default() };
    for partition in 0..PARTITIONS {
        producer.send(TOPIC, partition, std::slice::from_ref(&record)).await?;
    }
    producer.end(true).await
}

/// Creates the transactional producer, which ends any transaction that its predecessor left open.
pub(crate) async fn producer(cluster: &Cluster) -> TransactionalProducer {
    let started = Instant::now();
    loop {
        match TransactionalProducer::new(cluster, Codec::None, "numbers", Duration::from_secs(60)).await {
            Ok(producer) => return producer,
            Err(error) => assert!(error.is_retriable() && started.elapsed() < DEADLINE, "{error}"),
        }
    }
}

/// Writes numbered transactions until told to stop, and returns the numbers of those whose commit was acknowledged.
async fn write_transactions_until_stopped(
    cluster: Cluster,
    next_number: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
) -> Vec<u64> {
    let mut acknowledged = Vec::new();
    let mut writer = producer(&cluster).await;
    while !stop.load(Ordering::Acquire) {
        // Use a new number for every attempt, because a failed transaction's outcome is unknown.
        let number = next_number.fetch_add(1, Ordering::AcqRel);
        match write_transaction(&mut writer, number).await {
            Ok(()) => acknowledged.push(number),
            Err(_) => writer = producer(&cluster).await,
        }
    }
    let last = next_number.load(Ordering::Acquire);
    write_transaction(&mut writer, last).await.unwrap();
    acknowledged.push(last);
    acknowledged
}

pub(crate) async fn committed(cluster: &Cluster, partition: i32, last: u64) -> Vec<u64> {
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    consumer.assign(&[TopicPartition::new(TOPIC, partition)], StartOffset::Earliest).await.unwrap();
    let mut numbers = Vec::new();
    while numbers.last() != Some(&last) {
        let record = consumer.next(DEADLINE).await.unwrap().expect("the last transaction is committed");
        numbers.push(std::str::from_utf8(&record.value.unwrap()).unwrap().parse().unwrap());
    }
    numbers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_stay_atomic_when_any_broker_is_killed() {
    let (mut nodes, cluster) = start_cluster().await;
    let (next_number, stop) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
    let writer =
        tokio::spawn(write_transactions_until_stopped(cluster.clone(), Arc::clone(&next_number), Arc::clone(&stop)));
    let await_progress = async || {
        let (started, wanted) = (Instant::now(), next_number.load(Ordering::Acquire) + 20);
        while next_number.load(Ordering::Acquire) < wanted {
            assert!(started.elapsed() < DEADLINE, "transactions no longer complete");
            sleep(Duration::from_millis(5)).await; // poll interval
        }
    };
    await_progress().await;
    for id in 1..=3 {
        nodes.kill(id);
        await_progress().await;
        nodes.restart_all();
        for topic in [TOPIC, "__transaction_state"] {
            nodes.until_in_sync(1, topic).await;
        }
    }
    stop.store(true, Ordering::Release);
    let acknowledged = writer.await.unwrap();
    let last = *acknowledged.last().unwrap();
    let first = committed(&cluster, 0, last).await;
    assert!(first.is_sorted_by(|a, b| a < b), "a transaction is duplicated: {first:?}");
    let lost: Vec<_> = acknowledged.iter().filter(|number| first.binary_search(number).is_err()).collect();
    assert!(lost.is_empty(), "acknowledged but missing: {lost:?}");
    for partition in 1..PARTITIONS {
        assert_eq!(committed(&cluster, partition, last).await, first, "partition {partition}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marker_is_written_again_if_the_coordinators_own_replica_moves_away() {
    let nodes = TestCluster::prepared(2);
    let voters = format!("controller.quorum.voters=1@{}:9093", nodes.host(1));
    let settings = [
        &voters,
        "min.insync.replicas=1",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "broker.session.timeout.ms=60000",
        "replica.lag.time.max.ms=60000",
    ];
    let nodes = nodes.add_nodes(vec![(1, settings.to_vec()), (2, [&settings[..], &["process.roles=broker"]].concat())]);
    let (cluster, leader, follower) = (nodes.client().await, &nodes.up[&1], &nodes.up[&2]);
    nodes.until_all_brokers_are_listed().await;
    create_assigned_topic(&cluster, "__transaction_state", &[&[1]]).await;
    create_assigned_topic(&cluster, TOPIC, &[&[1, 2]]).await;
    // The commit occupies the producer's connection.
    let connection = nodes.client().await.broker(1).await.unwrap();
    let mut producer = TransactionalProducer::new(&cluster, Codec::None, "mover", 4 * DEADLINE).await.unwrap();
    let record = |value: &'static str| OutgoingRecord {
        value: Some(value.into()),
        timestamp_ms: now_ms(),
        ..Default::default()
    };
    producer.send(TOPIC, 0, &[record("committed")]).await.unwrap();

    follower.pause();
    // This record answers the follower's last fetch, so that it never gets the marker.
    Producer::new(&cluster, Acks::Leader, Codec::None).send(TOPIC, 0, &[record("later")]).await.unwrap();
    let dir = leader.data_dir().join(format!("{TOPIC}-0"));
    let segment_bytes = || dir.join(format!("{:020}.log", 0)).metadata().unwrap().len();
    let records_bytes = segment_bytes();
    let commit = tokio::spawn(async move { producer.end(true).await });
    wait_until("the marker is appended", || segment_bytes() > records_bytes);
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![2]) }];
    let topics = vec![ReassignableTopic { name: TOPIC.into(), partitions }];
    let response = connection.send(&AlterPartitionReassignmentsRequest { topics, ..Default::default() }).await.unwrap();
    assert!(response.responses[0].partitions[0].error_code.is_none(), "{response:?}");
    wait_until("the replica is removed", || !dir.exists());
    follower.resume();

    commit.await.unwrap().unwrap();
    let consume = format!("consume {TOPIC} --exit-at-end --isolation-level read_committed");
    wait_until("the transaction ends", || run(&follower.address, &consume).starts_with("committed"));
}
