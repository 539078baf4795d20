//! Reads with `read_committed` from chosen brokers, whether or not they lead, and verifies checksums as Java clients do.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{AbortedTransactions, ClientError, Cluster, Connection, StartOffset, TopicPartition, list_offsets};
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::{BatchError, batches};

use super::{DEAD_LETTERS, record};
use crate::cluster::ledger::Read;
use crate::cluster::plan::PLAIN;
use crate::cluster::world::{World, ensure};

/// The last version that names topics.
pub(super) const FETCH_VERSION: i16 = 12;
/// In so large a response, the broker trusts the page cache with what it has just written (ARCHITECTURE.md).
const ZERO_COPY_MIN_BYTES: usize = 32 << 10;
const BATCH_BYTES_MAX: usize = 1 << 24;
/// Bounds a read of a whole log, in which a fetch returns nothing while it waits for tiered storage or a transaction.
const SCAN_TIMEOUT: Duration = Duration::from_secs(90);

/// A fetch of one partition.
pub(in crate::cluster) struct Fetch<'a> {
    pub(in crate::cluster) partition: &'a TopicPartition,
    pub(in crate::cluster) offset: i64,
    pub(in crate::cluster) max_bytes: i32,
    pub(in crate::cluster) wait_ms: i32,
    pub(in crate::cluster) is_leader_only: bool,
}

impl Fetch<'_> {
    pub(in crate::cluster) fn at(partition: &TopicPartition, offset: i64) -> Fetch<'_> {
        Fetch { partition, offset, max_bytes: 1 << 20, wait_ms: 100, is_leader_only: false }
    }

    pub(super) fn request(&self) -> FetchRequest {
        let wanted = FetchPartition {
            partition: self.partition.partition,
            fetch_offset: self.offset,
            partition_max_bytes: self.max_bytes,
            ..Default::default()
        };
        FetchRequest {
            max_wait_ms: self.wait_ms,
            min_bytes: 1,
            max_bytes: self.max_bytes,
            isolation_level: 1,
            // A follower serves only consumers that name a rack.
            rack_id: if self.is_leader_only { "" } else { "clients" }.into(),
            topics: vec![FetchTopic {
                topic: self.partition.topic.clone(),
                partitions: vec![wanted],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    pub(in crate::cluster) async fn send(&self, broker: &Connection) -> Result<PartitionData, ClientError> {
        let response = broker.send_version(&self.request(), FETCH_VERSION).await?;
        ClientError::check("a fetch", response.error_code, None)?;
        let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        let Some(data) = partitions.next() else {
            // The released data has quotas.
            assert!(response.throttle_time_ms > 0, "a fetch without its partition");
            let (what, code) = (self.partition.to_string(), ErrorCode::THROTTLING_QUOTA_EXCEEDED);
            return Err(ClientError::Kafka { what, code, message: None });
        };
        ClientError::check(self.partition.to_string(), data.error_code, None).map(|()| data)
    }
}

/// A dead-letter queue or a restored copy is named after the topic whose records it has.
pub(in crate::cluster) fn original_topic(topic: &str) -> &str {
    topic.rsplit('.').next().unwrap_or(topic)
}

/// Extends `read` by the records of a response.
pub(super) fn decode(
    world: &World,
    partition: &TopicPartition,
    data: PartitionData,
    read: &mut Read,
) -> Result<(), ClientError> {
    let bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
    let mut aborted = AbortedTransactions::new(data.aborted_transactions.unwrap_or_default());
    let original = TopicPartition::new(original_topic(&partition.topic), partition.partition);
    let corrupt = |reason: String| ClientError::Corrupt { what: partition.to_string(), reason };
    let offsets = batches(&bytes).map_while(Result::ok).flat_map(|batch| [batch.base_offset(), batch.next_offset()]);
    if world.has_live_damage.get() && bytes.len() >= ZERO_COPY_MIN_BYTES && !offsets.is_sorted() {
        return Err(corrupt("a wrong base offset".to_owned()));
    }
    for batch in batches(&bytes) {
        let batch = match batch {
            Ok(batch) if batch.is_crc_valid() => batch,
            Ok(_) => return Err(corrupt("a wrong checksum".to_owned())),
            Err(BatchError::Truncated { .. }) => break,
            Err(error) => return Err(corrupt(error.to_string())),
        };
        if !aborted.is_aborted(&batch) && !batch.is_control() {
            let records = batch.records(BATCH_BYTES_MAX).expect("an invalid batch with a valid checksum");
            for found in records.iter().flatten().filter(|found| found.offset >= read.offsets.end) {
                let header = found.headers.iter().next().and_then(|header| header.value);
                let id = record::identify(world, found.key, found.value, header);
                let is_own = world.ledger().sent(id).is_some_and(|sent| sent.partition == original);
                assert!(
                    is_own || *partition.topic == *DEAD_LETTERS,
                    "{partition} has record {id} of another partition"
                );
                read.records.insert(found.offset, id);
            }
        }
        read.offsets.end = read.offsets.end.max(batch.next_offset());
    }
    Ok(())
}

/// Follows the end of each log, and now and then starts again at an earlier offset or another broker.
pub(super) async fn read_at_random(world: &World, cluster: &Cluster) -> Result<(), ClientError> {
    let mut positions = BTreeMap::new();
    while world.pause(world.plan.request_pause_ms / 2).await {
        let Some(partition) = world.pick(&world.ledger().all_partitions()) else { break };
        if world.one_in(10) || !positions.contains_key(&partition) {
            let start =
                list_offsets(cluster, std::slice::from_ref(&partition), StartOffset::Earliest).await?[&partition];
            ensure(world.ledger().check_start(&partition, start, simos::elapsed()));
            let length = (world.ledger().end_offset(&partition) - start).max(0) as u64;
            let metadata = cluster.topic(&partition.topic).await?;
            let broker =
                if world.one_in(3) { world.any_node().id.into() } else { metadata.leader(partition.partition)? };
            positions.insert(partition.clone(), (broker, start + world.number(0..length + 1) as i64));
        }
        let Some((broker, offset)) = positions.remove(&partition) else { continue };
        let fetch = Fetch { max_bytes: world.magnitude(1 << 20) as i32, ..Fetch::at(&partition, offset) };
        if let Ok(next) = read_once(world, &*cluster.broker(broker).await?, fetch).await {
            positions.insert(partition, (broker, next));
        }
    }
    Ok(())
}

/// Reads the records of one partition as early as its leader allows.
pub(super) async fn follow(world: &World, cluster: &Cluster) -> Result<(), ClientError> {
    let Some(partition) = world.pick(&world.ledger().partitions(PLAIN)) else { return Ok(()) };
    let broker = cluster.broker(cluster.topic(PLAIN).await?.leader(partition.partition)?).await?;
    let mut offset = world.ledger().end_offset(&partition);
    while world.pause(100).await {
        let fetch = Fetch { wait_ms: 5_000, is_leader_only: true, ..Fetch::at(&partition, offset) };
        offset = read_once(world, &broker, fetch).await?;
    }
    Ok(())
}

/// Checks the response to one fetch, and returns the next offset.
pub(super) async fn read_once(world: &World, broker: &Connection, fetch: Fetch<'_>) -> Result<i64, ClientError> {
    let (data, partition) = (fetch.send(broker).await?, fetch.partition);
    let name_broker = |violation| format!("{}: {violation}", broker.address());
    ensure(world.ledger().check_start(partition, data.log_start_offset, simos::elapsed()).map_err(name_broker));
    let mut read = Read { offsets: fetch.offset..fetch.offset, ..Read::default() };
    let decoded = decode(world, partition, data, &mut read);
    ensure(world.ledger().check_read(partition, &read, simos::elapsed()).map_err(name_broker));
    decoded.map(|()| read.offsets.end)
}

/// Reads a replica up to the leader's high watermark.
pub(in crate::cluster) async fn read_replica(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
    broker: i32,
) -> Result<Read, ClientError> {
    let offset = async |which| Ok(list_offsets(cluster, std::slice::from_ref(partition), which).await?[partition]);
    let (start, end): (i64, i64) = (offset(StartOffset::Earliest).await?, offset(StartOffset::Latest).await?);
    // A follower may have taken part in a deletion that failed.
    let at_end = Fetch { wait_ms: 0, ..Fetch::at(partition, end) };
    let start = start.max(at_end.send(&*cluster.broker(broker).await?).await?.log_start_offset);
    let (mut read, deadline) = (Read { offsets: start..start, ..Read::default() }, simos::elapsed() + SCAN_TIMEOUT);
    while read.offsets.end < end {
        if simos::elapsed() > deadline {
            let message = Some(format!("node {broker} returns nothing from offset {} to {end}", read.offsets.end));
            return Err(ClientError::Kafka {
                what: partition.to_string(),
                code: ErrorCode::REQUEST_TIMED_OUT,
                message,
            });
        }
        let data = Fetch::at(partition, read.offsets.end).send(&*cluster.broker(broker).await?).await?;
        decode(world, partition, data, &mut read)?;
    }
    Ok(read)
}

pub(in crate::cluster) async fn read_leader(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
) -> Result<Read, ClientError> {
    read_replica(world, cluster, partition, cluster.topic(&partition.topic).await?.leader(partition.partition)?).await
}
