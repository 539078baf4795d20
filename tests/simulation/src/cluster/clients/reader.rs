//! Reads with `read_committed` from chosen brokers, whether or not they lead, and verifies checksums as Java clients do.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{AbortedTransactions, ClientError, Cluster, Connection, StartOffset, TopicPartition, list_offsets};
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::{BatchError, batches};

use super::{DEAD_LETTERS, record};
use crate::cluster::ledger::Read;
use crate::cluster::world::{World, ensure};

/// The last version that names topics.
const FETCH_VERSION: i16 = 12;
const BATCH_BYTES_MAX: usize = 1 << 24;
/// Bounds a read of a whole log, in which a fetch returns nothing while it waits for tiered storage or a transaction.
const SCAN_TIMEOUT: Duration = Duration::from_secs(90);

pub(in crate::cluster) async fn fetch(
    broker: &Connection,
    partition: &TopicPartition,
    offset: i64,
    max_bytes: i32,
) -> Result<PartitionData, ClientError> {
    let wanted = FetchPartition {
        partition: partition.partition,
        fetch_offset: offset,
        partition_max_bytes: max_bytes,
        ..Default::default()
    };
    let topics = vec![FetchTopic { topic: partition.topic.clone(), partitions: vec![wanted], ..Default::default() }];
    let request =
        FetchRequest { max_wait_ms: 100, min_bytes: 1, isolation_level: 1, max_bytes, topics, ..Default::default() };
    let response = broker.send_version(&request, FETCH_VERSION).await?;
    ClientError::check("a fetch", response.error_code, None)?;
    let data = response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next()
        .expect("a fetch without its partition");
    ClientError::check(partition.to_string(), data.error_code, None).map(|()| data)
}

/// A dead-letter queue or a restored copy is named after the topic whose records it has.
pub(in crate::cluster) fn original_topic(topic: &str) -> &str {
    topic.rsplit('.').next().unwrap_or(topic)
}

/// Extends `read` by the records of a response.
fn decode(world: &World, partition: &TopicPartition, data: PartitionData, read: &mut Read) -> Result<(), ClientError> {
    let bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
    let mut aborted = AbortedTransactions::new(data.aborted_transactions.unwrap_or_default());
    let original = TopicPartition::new(original_topic(&partition.topic), partition.partition);
    let corrupt = |reason: String| ClientError::Corrupt { what: partition.to_string(), reason };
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
        let max_bytes = world.magnitude(1 << 20) as i32;
        let Ok(data) = fetch(&*cluster.broker(broker).await?, &partition, offset, max_bytes).await else { continue };
        ensure(world.ledger().check_start(&partition, data.log_start_offset, simos::elapsed()));
        let mut read = Read { offsets: offset..offset, ..Read::default() };
        let decoded = decode(world, &partition, data, &mut read);
        ensure(
            world
                .ledger()
                .check_read(&partition, &read, simos::elapsed())
                .map_err(|error| format!("node {broker}: {error}")),
        );
        positions.extend(decoded.is_ok().then_some((partition, (broker, read.offsets.end))));
    }
    Ok(())
}

/// Reads a replica from the leader's log start offset until it has reached the leader's end and its own.
pub(in crate::cluster) async fn read_replica(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
    broker: i32,
) -> Result<Read, ClientError> {
    let offset = async |which| Ok(list_offsets(cluster, std::slice::from_ref(partition), which).await?[partition]);
    let (start, end): (i64, i64) = (offset(StartOffset::Earliest).await?, offset(StartOffset::Latest).await?);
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
        let data = fetch(&*cluster.broker(broker).await?, partition, read.offsets.end, 1 << 20).await?;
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
