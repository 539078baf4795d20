//! Runs producers, transactions and `read_committed` consumers while brokers are killed, paused, restarted or run out
//! of disk space. Acknowledged records must be present exactly once, and all consumers must see the same data. Every
//! second cluster uses TLS, authentication and ACLs.
//!
//! Each seed is one cluster with a few faults. The test prints the command that replays a seed: the same decisions,
//! though not the same timing. `OTTLA_CYCLES=n` runs n faults.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{Cluster, Consumer, Isolation, OutgoingRecord, TopicPartition, TransactionalProducer};
use fastrand::Rng;
use protocol::records::Codec;
use test_support::broker_process::DEADLINE;
use test_support::fault_injection::InjectedFault;
use test_support::seeds::env_number;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::acked_record_checks::{check_acknowledged, check_replicas};
use crate::broker_failover::{PARTITIONS, TOPIC as LOAD_TOPIC, start_load};
use crate::test_cluster::{TestCluster, create_topic};

/// The transactional topic. Each transaction writes a number to every partition.
const NUMBERS_TOPIC: &str = "numbers";
const FIRST_SEED: u64 = 1;
const FAULTS: u64 = 12;
const FAULTS_PER_CLUSTER: u64 = 6;
/// Unless environment variables say otherwise, the test starts no further cluster once it has run for this long.
const DEFAULT_RUN_DURATION: Duration = Duration::from_secs(35);
/// Broker settings under which every broker is a transaction coordinator, and leadership returns to preferred leaders
/// quickly.
const SETTINGS: &[&str] =
    &["min.insync.replicas=2", "transaction.state.log.num.partitions=3", "leader.imbalance.check.interval.seconds=1"];
/// Stands in for the number of the final transaction until that transaction has been written.
const UNKNOWN: u64 = u64::MAX;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_faults_lose_no_acknowledged_data() {
    let (seed, cycles) = (env_number("OTTLA_SEED"), env_number("OTTLA_CYCLES"));
    let faults = cycles.unwrap_or(if seed.is_some() { FAULTS_PER_CLUSTER } else { FAULTS });
    let (started, first) = (Instant::now(), seed.unwrap_or(FIRST_SEED));
    for seed in first..first + faults.div_ceil(FAULTS_PER_CLUSTER) {
        if cycles.is_none() && started.elapsed() > DEFAULT_RUN_DURATION {
            break;
        }
        eprintln!("OTTLA_SEED={seed} cargo test --test cluster random_faults_lose_no_acknowledged_data");
        run_seed(seed).await;
    }
}

async fn run_seed(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let start = if seed.is_multiple_of(2) { TestCluster::start_secured } else { TestCluster::start };
    let mut nodes = start(3, SETTINGS);
    let (cluster, load) = start_load(&nodes).await;
    create_topic(&cluster, NUMBERS_TOPIC, PARTITIONS, 3).await;
    let (stop, last) = (Arc::<AtomicBool>::default(), Arc::new(AtomicU64::new(UNKNOWN)));
    let writer = tokio::spawn(write_transactions_until_stopped(
        cluster.clone(),
        rng.fork(),
        Arc::clone(&stop),
        Arc::clone(&last),
    ));
    let reader = |partition| tokio::spawn(consume_committed(cluster.clone(), partition, Arc::clone(&last)));
    let readers: Vec<JoinHandle<Vec<u64>>> = (0..PARTITIONS).map(reader).collect();
    for _ in 0..FAULTS_PER_CLUSTER {
        sleep(Duration::from_millis(rng.u64(50..600))).await; // let the clients run
        inject_fault(&mut nodes, &mut rng).await;
        for topic in [LOAD_TOPIC, NUMBERS_TOPIC, "__transaction_state"] {
            nodes.until_in_sync(rng.i32(1..=3), topic).await;
        }
    }
    stop.store(true, Ordering::Release);
    let (written, txn_outcomes) = (load.stop().await, writer.await.unwrap());
    check_acknowledged(&cluster, LOAD_TOPIC, &written).await;
    let mut consumed = Vec::new();
    for reader in readers {
        consumed.push(reader.await.unwrap());
    }
    txn_outcomes.check(&consumed);
    // A consumer that starts afterwards sees the same records.
    for partition in 0..PARTITIONS {
        assert_eq!(
            consume_committed(cluster.clone(), partition, Arc::clone(&last)).await,
            consumed[0],
            "partition {partition}"
        );
    }
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), LOAD_TOPIC, PARTITIONS);
    check_replicas(&nodes.data_dirs(), NUMBERS_TOPIC, PARTITIONS);
}

/// Injects one fault and then undoes it.
async fn inject_fault(nodes: &mut TestCluster, rng: &mut Rng) {
    let (id, ms) = (rng.i32(1..=3), rng.u64(20..1500));
    let kind = rng.u8(0..8);
    eprintln!(
        "  broker {id}: {}",
        ["killed", "killed", "killed", "stopped", "stopped", "pauses", "in turn", "full"][usize::from(kind)]
    );
    match kind {
        0..3 => {
            nodes.kill(id);
            if rng.bool() {
                nodes.until_leader_replaced(id, LOAD_TOPIC).await;
            }
            nodes.restart_all();
        }
        3..5 => {
            nodes.stop(id);
            sleep(Duration::from_millis(ms)).await;
            nodes.restart_all();
        }
        5 => {
            nodes.up[&id].pause();
            // The pause may or may not be long enough for a failover.
            sleep(Duration::from_millis(2 * ms)).await;
            nodes.up[&id].resume();
        }
        6 => {
            for id in 1..=3 {
                nodes.stop(id);
                nodes.restart_all();
                nodes.until_in_sync(1, LOAD_TOPIC).await;
            }
        }
        _ => {
            let partition = rng.i32(0..PARTITIONS);
            let file = nodes.up[&id].data_dir().join(format!("{LOAD_TOPIC}-{partition}/00000000000000000000.log"));
            let full = InjectedFault::inject(&nodes.up[&id], "pwrite64:error=ENOSPC", Some(&file));
            sleep(Duration::from_millis(ms)).await;
            drop(full);
        }
    }
}

/// The known transaction outcomes.
#[derive(Debug, Default)]
struct TxnOutcomes {
    committed: Vec<u64>,
    /// Transactions for which no commit was requested.
    aborted: BTreeSet<u64>,
}

impl TxnOutcomes {
    /// Checks the numbers that each partition's consumer received, in order.
    fn check(&self, consumed: &[Vec<u64>]) {
        for (partition, seen) in consumed.iter().enumerate() {
            assert!(seen.is_sorted_by(|a, b| a < b), "partition {partition}: duplicate or reordered: {seen:?}");
            assert_eq!(*seen, consumed[0], "partition {partition} and partition 0 have different transactions");
        }
        let lost: Vec<_> = self.committed.iter().filter(|number| consumed[0].binary_search(number).is_err()).collect();
        assert!(lost.is_empty(), "committed but missing: {lost:?}");
        let visible_aborted: Vec<_> = consumed[0].iter().filter(|number| self.aborted.contains(number)).collect();
        assert!(visible_aborted.is_empty(), "aborted but visible: {visible_aborted:?}");
    }
}

/// Writes transactions until `stop`, then stores the number of the final, committed one in `last`.
async fn write_transactions_until_stopped(
    cluster: Cluster,
    mut rng: Rng,
    stop: Arc<AtomicBool>,
    last: Arc<AtomicU64>,
) -> TxnOutcomes {
    let (mut txn_outcomes, mut writer) = (TxnOutcomes::default(), new_writer(&cluster).await);
    let mut last_completed = Instant::now();
    for number in 0.. {
        let is_last = stop.load(Ordering::Acquire);
        assert!(last_completed.elapsed() < DEADLINE, "transactions no longer complete");
        let commits = is_last || rng.u8(0..4) > 0;
        let is_fully_written = write_number(&mut writer, number).await;
        let has_ended = is_fully_written && writer.end(commits).await.is_ok();
        match (is_fully_written && commits, has_ended) {
            (true, true) => txn_outcomes.committed.push(number),
            // The commit was requested but not acknowledged, so its outcome is unknown.
            (true, false) => {}
            (false, _) => drop(txn_outcomes.aborted.insert(number)),
        }
        if !has_ended {
            // The transaction may still be open. Start a new producer instance, whose InitProducerId ends it.
            writer = new_writer(&cluster).await;
            continue;
        }
        last_completed = Instant::now();
        if is_last {
            last.store(number, Ordering::Release);
            break;
        }
    }
    txn_outcomes
}

async fn write_number(writer: &mut TransactionalProducer, number: u64) -> bool {
    let timestamp_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    let record = [OutgoingRecord { value: Some(number.to_string().into()), timestamp_ms, ..Default::default() }];
    for partition in 0..PARTITIONS {
        if writer.send(NUMBERS_TOPIC, partition, &record).await.is_err() {
            return false;
        }
    }
    true
}

async fn new_writer(cluster: &Cluster) -> TransactionalProducer {
    let started = Instant::now();
    loop {
        match TransactionalProducer::new(cluster, Codec::None, "numbers", Duration::from_secs(60)).await {
            Ok(writer) => return writer,
            Err(error) => assert!(error.is_retriable() && started.elapsed() < DEADLINE, "{error}"),
        }
    }
}

/// Returns the transaction numbers that a `read_committed` consumer receives from a partition. Stops at `last`, which
/// the writer sets to the number of its final transaction.
async fn consume_committed(cluster: Cluster, partition: i32, last: Arc<AtomicU64>) -> Vec<u64> {
    let mut consumer = Consumer::new(&cluster).isolation(Isolation::ReadCommitted);
    let topic_partition = TopicPartition::new(NUMBERS_TOPIC, partition);
    consumer.assign_at([(topic_partition.clone(), 0)].into(), None);
    let (mut numbers, mut last_received) = (Vec::new(), Instant::now());
    while numbers.last() != Some(&last.load(Ordering::Acquire)) {
        match consumer.next(Duration::from_millis(200)).await {
            Ok(Some(record)) => {
                numbers.push(std::str::from_utf8(&record.value.unwrap()).unwrap().parse().unwrap());
                last_received = Instant::now();
            }
            Ok(None) => {}
            Err(error) => {
                assert!(error.is_retriable(), "{topic_partition}: {error}");
                sleep(Duration::from_millis(50)).await; // retry backoff
            }
        }
        assert!(last_received.elapsed() < DEADLINE, "{topic_partition}: no records after {:?}", numbers.last());
    }
    numbers
}
