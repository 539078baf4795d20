//! Benchmarks of transaction commits and of the memory used by idle transactional IDs.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::{EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ProduceRequest};
use protocol::records::BatchBuilder;
use tokio::task::JoinSet;

use crate::contender::RunningServer;
use crate::load_builders::backlog;
use crate::metrics::{Measurements, Metric};
use crate::streaming_benchmark::ensure_no_losses;
use crate::usage::ResidentMemory;
use crate::{BenchResult, scale_benchmarks};

const TOPIC: &str = "transactions";
const PARTITIONS: i32 = 12;
const PARTITIONS_PER_TRANSACTION: i32 = 4;
/// Records per partition in each transaction.
const RECORDS_PER_PARTITION: usize = 25;
const VALUE_BYTES: usize = 100;
/// The last Produce version with topic names, and the first that implicitly adds partitions to the transaction
/// (KIP-890).
const PRODUCE_VERSION: i16 = 12;
/// The first EndTxn version that returns the next producer epoch.
const END_TXN_VERSION: i16 = 5;
/// Retry backoff while the previous transaction's markers are written. It is the same for all contenders.
const RETRY_BACKOFF: Duration = Duration::from_millis(1);
/// Timeout for the coordinator to load and for a transaction to complete.
const TIMEOUT: Duration = Duration::from_secs(30);

const TRANSACTIONAL_IDS: usize = 100_000;
/// The bytes of non-transactional records that are produced before measuring memory, to fill the broker's cache of
/// recent writes.
const PRELOAD_BYTES: u64 = 256 << 20;
/// The number of connections that send InitProducerId concurrently, each with one request in flight.
const INIT_CONNECTIONS: usize = 64;
/// Time for the broker to release temporary memory.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// A transactional producer with its own connection.
struct TransactionalProducer {
    connection: Connection,
    id: String,
    producer_id: i64,
    epoch: i16,
}

/// Commits transactions of 100 records for `seconds`, after a warm-up of half that time.
///
/// Latency runs from a transaction's first request to the commit response, including any wait for the previous
/// transaction to complete.
pub(crate) async fn measure_commits(cluster: &Cluster, producers: usize, seconds: f64) -> BenchResult<Measurements> {
    scale_benchmarks::create_topic(cluster, TOPIC, PARTITIONS).await?;
    let address: Arc<str> = cluster.any().await?.address().into();
    let mut initializing = JoinSet::new();
    for number in 0..producers {
        let (address, id) = (Arc::clone(&address), format!("committing-{number}"));
        initializing.spawn(async move {
            TransactionalProducer::init(Connection::connect(&address, "benches").await?, id).await
        });
    }
    let mut running = JoinSet::new();
    let length = Duration::from_secs_f64(seconds);
    let (measure_from, end) = (Instant::now() + length / 2, Instant::now() + length / 2 + length);
    let mut number = 0;
    while let Some(producer) = initializing.join_next().await {
        running.spawn(producer??.run_transactions(number * PARTITIONS_PER_TRANSACTION, measure_from, end));
        number += 1;
    }
    let mut latencies = Vec::new();
    while let Some(result) = running.join_next().await {
        latencies.extend(result??);
    }
    scale_benchmarks::delete_topics(cluster, &[TOPIC.to_owned()]).await?;
    latencies.sort_unstable();
    let percentile_ms = |fraction: f64| {
        let index = (latencies.len() as f64 * fraction) as usize;
        latencies.get(index.min(latencies.len().saturating_sub(1))).copied().unwrap_or_default().as_secs_f64() * 1e3
    };
    Ok(Measurements::from([
        (Metric::TransactionsPerSecond, latencies.len() as f64 / length.as_secs_f64()),
        (Metric::P50Ms, percentile_ms(0.5)),
        (Metric::P99Ms, percentile_ms(0.99)),
        (Metric::P999Ms, percentile_ms(0.999)),
        (Metric::MaxMs, percentile_ms(1.0)),
    ]))
}

/// Registers 100,000 transactional IDs and measures the growth of anonymous RSS.
pub(crate) async fn measure_idle_ids(cluster: &Cluster, server: &RunningServer) -> BenchResult<Measurements> {
    let (address, pid): (Arc<str>, u32) = (cluster.any().await?.address().into(), server.pid);
    // Keep one-time costs out of the measurement: first fill the broker's cache of recent writes, then register a few
    // IDs to create the transaction state topic, its logs and the connections.
    ensure_no_losses(&loadgen::run(&server.bootstrap, &backlog(PRELOAD_BYTES), &mut |_| (), pending()).await?)?;
    register_ids(&address, "first", INIT_CONNECTIONS * 10).await?;
    tokio::time::sleep(SETTLE_TIME).await;
    let before = ResidentMemory::of(pid)?.anonymous;
    let started = Instant::now();
    register_ids(&address, "known", TRANSACTIONAL_IDS).await?;
    let seconds = started.elapsed().as_secs_f64();
    tokio::time::sleep(SETTLE_TIME).await;
    let growth = ResidentMemory::of(pid)?.anonymous.saturating_sub(before);
    Ok(Measurements::from([(Metric::Seconds, seconds), (Metric::RssGrowthMb, growth as f64 / 1e6)]))
}

async fn register_ids(address: &Arc<str>, prefix: &'static str, count: usize) -> BenchResult<()> {
    let mut tasks = JoinSet::new();
    for task_index in 0..INIT_CONNECTIONS {
        let address = Arc::clone(address);
        tasks.spawn(async move {
            let connection = Connection::connect(&address, "benches").await?;
            for number in (task_index..count).step_by(INIT_CONNECTIONS) {
                init(&connection, &format!("{prefix}-word-count-5f3e0a6c-{number:08}-1")).await?;
            }
            BenchResult::Ok(())
        });
    }
    while let Some(registered) = tasks.join_next().await {
        registered??;
    }
    Ok(())
}

/// Sends InitProducerId and returns the producer ID and epoch.
async fn init(connection: &Connection, id: &str) -> BenchResult<(i64, i16)> {
    let request = InitProducerIdRequest {
        transactional_id: Some(id.to_owned()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let started = Instant::now();
    loop {
        let response = connection.send(&request).await?;
        match response.error_code {
            ErrorCode::NONE => return Ok((response.producer_id, response.producer_epoch)),
            code => backoff_or_fail(started, code).await?,
        }
        // The transaction state topic may not exist yet. Send FindCoordinator, which makes the broker create it, before
        // retrying.
        let find = FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.to_owned()], ..Default::default() };
        connection.send(&find).await?;
    }
}

/// Backs off after a retriable error. Fails on any other error or after `TIMEOUT`.
async fn backoff_or_fail(started: Instant, code: ErrorCode) -> BenchResult<()> {
    let is_retriable = matches!(
        code,
        ErrorCode::CONCURRENT_TRANSACTIONS
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    if !is_retriable || started.elapsed() > TIMEOUT {
        return Err(format!("a transaction failed: {code}").into());
    }
    tokio::time::sleep(RETRY_BACKOFF).await;
    Ok(())
}

impl TransactionalProducer {
    async fn init(connection: Connection, id: String) -> BenchResult<TransactionalProducer> {
        let (producer_id, epoch) = init(&connection, &id).await?;
        Ok(TransactionalProducer { connection, id, producer_id, epoch })
    }

    /// Commits transactions until `end`. Returns the latencies of transactions started at or after `measure_from`.
    async fn run_transactions(
        mut self,
        first_partition: i32,
        measure_from: Instant,
        end: Instant,
    ) -> BenchResult<Vec<Duration>> {
        let mut latencies = Vec::new();
        while Instant::now() < end {
            let started = Instant::now();
            self.produce(first_partition, started).await?;
            self.commit(started).await?;
            if started >= measure_from {
                latencies.push(started.elapsed());
            }
        }
        Ok(latencies)
    }

    /// Sends one Produce request, retrying while the previous transaction is completing.
    async fn produce(&self, first_partition: i32, started: Instant) -> BenchResult<()> {
        let batch = self.batch();
        let mut pending_partitions: Vec<i32> =
            (0..PARTITIONS_PER_TRANSACTION).map(|n| (first_partition + n) % PARTITIONS).collect();
        loop {
            let data = pending_partitions
                .iter()
                .map(|&index| PartitionProduceData { index, records: Some(batch.clone().into()) });
            let topic =
                TopicProduceData { name: TOPIC.to_owned(), partition_data: data.collect(), ..Default::default() };
            let request = ProduceRequest {
                transactional_id: Some(self.id.clone()),
                acks: -1,
                timeout_ms: 20_000,
                topic_data: vec![topic],
            };
            let response = self.connection.send_version(&request, PRODUCE_VERSION).await?;
            let responses: Vec<_> =
                response.responses.into_iter().flat_map(|topic| topic.partition_responses).collect();
            pending_partitions = responses
                .iter()
                .filter(|response| response.error_code.is_error())
                .map(|response| response.index)
                .collect();
            let Some(rejected) = responses.iter().find(|response| response.error_code.is_error()) else {
                return Ok(());
            };
            backoff_or_fail(started, rejected.error_code).await?;
        }
    }

    /// Builds a batch for the current transaction. Each transaction has a new epoch, so sequence numbers start at 0.
    fn batch(&self) -> Bytes {
        let timestamp_ms = crate::usage::now_seconds() as i64 * 1000;
        let value = [b'x'; VALUE_BYTES];
        let mut builder = BatchBuilder::new(0).producer(self.producer_id, self.epoch, 0).transactional();
        for _ in 0..RECORDS_PER_PARTITION {
            builder.append(timestamp_ms, None, Some(&value), &[]);
        }
        builder.build().freeze()
    }

    async fn commit(&mut self, started: Instant) -> BenchResult<()> {
        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            committed: true,
        };
        loop {
            let response = self.connection.send_version(&request, END_TXN_VERSION).await?;
            if response.error_code == ErrorCode::NONE {
                (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
                return Ok(());
            }
            backoff_or_fail(started, response.error_code).await?;
        }
    }
}
