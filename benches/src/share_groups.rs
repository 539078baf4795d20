//! Share consumers that read and accept a cached backlog on one partition, beside a plain consumer of the same backlog.
//!
//! Like the load generator's consumers, the members count records without decoding them, and join no group: they use
//! only their share sessions, so that a rebalance is not part of the measurement.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use client::{Cluster, Connection, Target};
use loadgen::Workload;
use protocol::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest};
use protocol::{ErrorCode, Uuid};
use tokio::task::JoinSet;

use crate::BenchResult;
use crate::load_builders::{KIB, TOPIC_NAME};
use crate::metrics::{Measurements, Metric};
use crate::usage::Usage;

pub(crate) const BACKLOG_BYTES: u64 = 1 << 29;
const BACKLOG_RECORDS: i64 = (BACKLOG_BYTES / KIB as u64) as i64;
const ACCEPT: i8 = 1;
const CLOSE_EPOCH: i32 = -1;
/// Java's default `fetch.max.wait.ms` is 500. A shorter wait only ends a pass sooner, after its time has been taken.
const FETCH_WAIT_MS: i32 = 100;
const FETCH_MAX_BYTES: i32 = 50 << 20;
/// The timeout for the coordinators to load, and for one pass over the backlog.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A share group's workload.
#[derive(Clone)]
pub(crate) struct ShareBench {
    pub(crate) members: usize,
    /// The members' `max.poll.records`.
    pub(crate) max_records: i32,
    pub(crate) seconds: f64,
    pub(crate) backlog: Box<Workload>,
    /// The plain consumer. A consumer group has only one active member on a partition, however many it has.
    pub(crate) plain: Box<Workload>,
}

/// Reads the backlog with new share groups for `bench.seconds`, and then with the plain consumer.
pub(crate) async fn measure(
    bench: &ShareBench,
    target: &Target,
    cluster: &Cluster,
    pid: u32,
) -> BenchResult<Measurements> {
    let (before, mut passes, mut seconds) = (Usage::of(pid)?, 0.0, 0.0);
    while seconds < bench.seconds {
        seconds += read_backlog(bench, cluster).await?.as_secs_f64();
        passes += 1.0;
    }
    let (cpu, megabytes) = (Usage::of(pid)?.cpu.saturating_sub(before.cpu), passes * BACKLOG_BYTES as f64 / 1e6);
    let plain = loadgen::run(target, &bench.plain, &mut |_| (), pending()).await?.consumed;
    let plain = plain.ok_or("the plain consumer has no results")?;
    Ok(Measurements::from([
        (Metric::MbPerSecond, megabytes / seconds),
        (Metric::OfPlainConsumer, megabytes / seconds / plain.megabytes_per_second),
        (Metric::CpuSecondsPerGb, cpu.as_secs_f64() / megabytes * 1e3),
    ]))
}

/// Returns the time until a new group's acceptance of every record is confirmed.
async fn read_backlog(bench: &ShareBench, cluster: &Cluster) -> BenchResult<Duration> {
    static NEXT_GROUP: AtomicU64 = AtomicU64::new(0);
    let group_id = format!("queue-{}", NEXT_GROUP.fetch_add(1, Ordering::Relaxed));
    create_group(cluster, &group_id).await?;
    let (address, topic_id) = (cluster.any().await?.address().to_owned(), cluster.topic(TOPIC_NAME).await?.id);
    let (confirmed, mut members) = (Arc::new(AtomicI64::new(0)), Vec::new());
    for number in 0..bench.members {
        let connection = Connection::connect(&address, "benches").await?;
        let (group_id, id) = (group_id.clone(), Uuid((number as u128 + 2).to_be_bytes()).to_string());
        members.push(Member { connection, group_id, id, topic_id, max_records: bench.max_records, epoch: 0 });
    }
    let (started, mut running, mut finished) = (Instant::now(), JoinSet::new(), None);
    for member in members {
        running.spawn(member.run(Arc::clone(&confirmed), started + TIMEOUT));
    }
    while let Some(result) = running.join_next().await {
        finished = finished.or(result??);
    }
    Ok(finished.ok_or("the share group did not finish the backlog")? - started)
}

/// Creates a group that starts at offset 0, retrying while the coordinators load.
async fn create_group(cluster: &Cluster, group_id: &str) -> BenchResult<()> {
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 0 }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: TOPIC_NAME.into(), partitions }];
    let (request, started) = (AlterShareGroupOffsetsRequest { group_id: group_id.into(), topics }, Instant::now());
    loop {
        let response = cluster.coordinator(group_id).await?.send(&request).await?;
        let codes = response.responses.iter().flat_map(|topic| &topic.partitions).map(|found| found.error_code);
        match codes.chain([response.error_code]).find(|code| code.is_error()) {
            None => return Ok(()),
            Some(code) if started.elapsed() > TIMEOUT => {
                return Err(format!("cannot create a share group: {code}").into());
            }
            Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

struct Member {
    connection: Connection,
    group_id: String,
    id: String,
    topic_id: Uuid,
    max_records: i32,
    epoch: i32,
}

impl Member {
    /// Accepts each fetch's records with the next fetch, as Java's consumer does by default. Returns the time of the
    /// group's last confirmation if this member got it.
    async fn run(mut self, confirmed: Arc<AtomicI64>, deadline: Instant) -> BenchResult<Option<Instant>> {
        let (mut held, mut finished) = (Vec::new(), None);
        while confirmed.load(Ordering::Relaxed) < BACKLOG_RECORDS && Instant::now() < deadline {
            let count: i64 =
                held.iter().map(|range: &AcknowledgementBatch| range.last_offset - range.first_offset + 1).sum();
            // A fetch near the end would wait for records that never come, and delay its confirmation.
            let is_near_end = held.last().is_some_and(|range| range.last_offset >= BACKLOG_RECORDS - 10_000);
            held = self.fetch(held, if is_near_end { 0 } else { FETCH_WAIT_MS }).await?;
            if count > 0 && confirmed.fetch_add(count, Ordering::Relaxed) + count >= BACKLOG_RECORDS {
                finished = Some(Instant::now());
            }
        }
        self.epoch = CLOSE_EPOCH;
        self.fetch(held, 0).await?;
        Ok(finished)
    }

    /// Sends the acknowledgements, and returns those for the records that arrive.
    async fn fetch(
        &mut self,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
        max_wait_ms: i32,
    ) -> BenchResult<Vec<AcknowledgementBatch>> {
        let partitions = vec![FetchPartition { acknowledgement_batches, ..Default::default() }];
        let request = ShareFetchRequest {
            group_id: Some(self.group_id.clone()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms,
            min_bytes: 1,
            max_bytes: FETCH_MAX_BYTES,
            max_records: self.max_records,
            batch_size: self.max_records,
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions }],
            ..Default::default()
        };
        let response = self.connection.send(&request).await?;
        self.epoch += 1;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let codes = partitions.clone().flat_map(|data| [data.error_code, data.acknowledge_error_code]);
        if let Some(code) = codes.chain([response.error_code]).find(|code| *code != ErrorCode::NONE) {
            return Err(format!("a share fetch failed: {code}").into());
        }
        let accepted = partitions.flat_map(|data| &data.acquired_records).map(|range| AcknowledgementBatch {
            first_offset: range.first_offset,
            last_offset: range.last_offset,
            acknowledge_types: vec![ACCEPT],
        });
        Ok(accepted.collect())
    }
}
