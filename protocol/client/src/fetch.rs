//! Sending a Fetch request to one broker, and decoding the records in the response as the consumer takes them.

use ordered::{CollectOrdered, OrderBy};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::messages::fetch::{AbortedTransaction, FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::{Batch, BatchError, Header, Record, TimestampType, batches};
use tokio::sync::mpsc;

use crate::cluster::ConnectionKind;
use crate::{ClientError, Cluster, TopicMetadata, TopicPartition};

/// Byte limits for the responses of all leaders together, and per partition. A larger batch is returned alone and in full
/// (KIP-74). They are small because a tool may share a broker's memory limit.
const RESPONSES_MAX_BYTES: i32 = 4 << 20;
const PARTITION_MAX_BYTES: i32 = 1 << 20;
/// How much memory the decoded records take that a fetch hands over at a time.
const CHUNK_BYTES: usize = 256 << 10;
/// The memory of a decoded record or header without its bytes.
const ITEM_BYTES: usize = 160;
/// The maximum decompressed size of a batch.
pub(crate) const BATCH_MAX_BYTES: usize = 256 << 20;
/// The last version that identifies topics by name rather than by id (KIP-516).
pub(crate) const LAST_NAME_VERSION: i16 = 12;
/// The first version that supports `read_committed`.
const FIRST_ISOLATION_VERSION: i16 = 4;

/// A consumed record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedRecord {
    /// The topic name.
    pub topic: Arc<str>,
    /// The partition index.
    pub partition: i32,
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since 1970-01-01 UTC, or −1.
    pub timestamp_ms: i64,
    /// Whether the timestamp is the create time or the log append time.
    pub timestamp_type: TimestampType,
    /// The record key.
    pub key: Option<Bytes>,
    /// The record value.
    pub value: Option<Bytes>,
    /// The record headers. Invalid UTF-8 in a header name becomes replacement characters.
    pub headers: Vec<(String, Option<Bytes>)>,
    /// The exact bytes of the header names that are not UTF-8, by index in `headers`.
    pub binary_header_names: BTreeMap<usize, Bytes>,
}

/// Consecutive records of one partition.
#[derive(Debug)]
pub(crate) struct FetchedPartition {
    pub(crate) records: Vec<FetchedRecord>,
    /// The consumer's position before and after these records. It also moves past records that consumers do not see,
    /// such as transaction markers.
    pub(crate) offsets: Range<i64>,
    /// The last stable offset under `read_committed`, otherwise the high watermark.
    pub(crate) end_offset: i64,
}

/// A part of the response of one leader.
pub(crate) struct FetchChunk {
    pub(crate) leader: i32,
    pub(crate) partitions: Vec<PartitionFetchResult>,
    /// Set in the last chunk. If the response was full, the partition after which the next fetch should begin.
    pub(crate) end: Option<Result<Option<TopicPartition>, ClientError>>,
}

/// The consumer's isolation level (KIP-98).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// All records are visible.
    #[default]
    ReadUncommitted,
    /// Only non-transactional and committed records are visible, up to the first open transaction.
    ReadCommitted,
}

/// A partition and its fetch result.
pub(crate) type PartitionFetchResult = (TopicPartition, Result<FetchedPartition, ClientError>);

/// A partition to fetch, with its topic metadata and fetch offset.
#[derive(Clone, Debug)]
pub(crate) struct FetchTarget {
    pub(crate) topic: Arc<TopicMetadata>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
}

impl FetchTarget {
    pub(crate) fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(Arc::clone(&self.topic.name), self.partition)
    }
}

/// The size limit of a response if `leaders` brokers respond at the same time.
pub(crate) fn response_max_bytes(leaders: usize) -> i32 {
    (RESPONSES_MAX_BYTES / i32::try_from(leaders.max(1)).unwrap_or(i32::MAX)).max(PARTITION_MAX_BYTES)
}

/// One Fetch request. The broker responds when it has records, or after `wait`.
pub(crate) struct Fetch {
    pub(crate) leader: i32,
    /// In the order in which the broker should serve them.
    pub(crate) targets: Vec<FetchTarget>,
    pub(crate) isolation: Isolation,
    pub(crate) wait: Duration,
    pub(crate) max_bytes: i32,
}

impl Fetch {
    /// Sends the request, and passes the response to `chunks`. Decoding waits while the channel is full.
    pub(crate) async fn run(self, cluster: Cluster, chunks: mpsc::Sender<FetchChunk>) {
        let mut out = ChunkWriter { leader: self.leader, chunks, partitions: Vec::new(), held_bytes: 0 };
        let end = self.send(&cluster, &mut out).await;
        out.flush(Some(end)).await;
    }

    async fn send(&self, cluster: &Cluster, out: &mut ChunkWriter) -> Result<Option<TopicPartition>, ClientError> {
        let connection = cluster.broker_connection(self.leader, ConnectionKind::Fetch).await?;
        let has_ids = self.targets.iter().all(|target| !target.topic.id.is_zero());
        let version = connection.version_up_to::<FetchRequest>(if has_ids { i16::MAX } else { LAST_NAME_VERSION })?;
        if self.isolation == Isolation::ReadCommitted && version < FIRST_ISOLATION_VERSION {
            return Err(ClientError::Unsupported { address: connection.address().into(), api: "Fetch v4" });
        }
        let response = connection.send_long_poll(&self.request(), version, self.wait).await?;
        ClientError::check("fetch", response.error_code, None)?;
        let (mut total_bytes, mut last_served) = (0, None);
        for topic in response.responses {
            for data in topic.partitions {
                let is_requested = |target: &&FetchTarget| {
                    let name_or_id = if version > LAST_NAME_VERSION {
                        target.topic.id == topic.topic_id
                    } else {
                        *target.topic.name == *topic.topic
                    };
                    name_or_id && target.partition == data.partition_index
                };
                let Some(target) = self.targets.iter().find(is_requested) else { continue };
                if let Some(records) = data.records.as_ref().filter(|records| !records.is_empty()) {
                    (total_bytes, last_served) = (total_bytes + records.len(), Some(target));
                }
                if let Err(error) = decode_partition(target, self.isolation, data, out).await {
                    out.partitions.push((target.topic_partition(), Err(error)));
                }
            }
        }
        let is_full = total_bytes >= self.max_bytes.unsigned_abs() as usize / 2;
        Ok(last_served.filter(|_| is_full).map(FetchTarget::topic_partition))
    }

    fn request(&self) -> FetchRequest {
        let topics = self.targets.chunk_by(|one, next| one.topic.name == next.topic.name).map(|targets| {
            let partitions = targets.iter().map(|target| FetchPartition {
                partition: target.partition,
                fetch_offset: target.offset,
                partition_max_bytes: PARTITION_MAX_BYTES,
                ..Default::default()
            });
            FetchTopic {
                topic: targets[0].topic.name.clone(),
                topic_id: targets[0].topic.id,
                partitions: partitions.collect(),
            }
        });
        FetchRequest {
            max_wait_ms: i32::try_from(self.wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: 1,
            isolation_level: i8::from(self.isolation == Isolation::ReadCommitted),
            max_bytes: self.max_bytes,
            topics: topics.collect(),
            ..Default::default()
        }
    }
}

/// Collects decoded records, and hands them to the consumer a chunk at a time.
struct ChunkWriter {
    leader: i32,
    chunks: mpsc::Sender<FetchChunk>,
    partitions: Vec<PartitionFetchResult>,
    held_bytes: usize,
}

impl ChunkWriter {
    /// Moves what `fetched` has so far to the current chunk.
    fn add(&mut self, topic_partition: &TopicPartition, fetched: &mut FetchedPartition) {
        let next_offset = fetched.offsets.end;
        let rest = FetchedPartition { records: Vec::new(), offsets: next_offset..next_offset, ..*fetched };
        self.partitions.push((topic_partition.clone(), Ok(std::mem::replace(fetched, rest))));
    }

    async fn flush(&mut self, end: Option<Result<Option<TopicPartition>, ClientError>>) {
        let chunk = FetchChunk { leader: self.leader, partitions: std::mem::take(&mut self.partitions), end };
        self.held_bytes = 0;
        // A consumer that drops the channel also cancels this task.
        let _ = self.chunks.send(chunk).await;
    }
}

async fn decode_partition(
    target: &FetchTarget,
    isolation: Isolation,
    data: PartitionData,
    out: &mut ChunkWriter,
) -> Result<(), ClientError> {
    let topic_partition = target.topic_partition();
    ClientError::check(topic_partition.to_string(), data.error_code, None)?;
    let bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
    let (end_offset, aborted) = match isolation {
        Isolation::ReadUncommitted => (data.high_watermark, Vec::new()),
        Isolation::ReadCommitted => (data.last_stable_offset, data.aborted_transactions.unwrap_or_default()),
    };
    let mut aborted = AbortedTransactions::new(aborted);
    let mut fetched = FetchedPartition { records: Vec::new(), offsets: target.offset..target.offset, end_offset };
    let what = || format!("{topic_partition} at offset {}", target.offset);
    let corrupt = |error: BatchError| ClientError::Corrupt { what: what(), reason: error.to_string() };
    for batch in batches(&bytes) {
        let batch = match batch {
            Ok(batch) => batch,
            // The broker may truncate the last batch. The next fetch returns that batch again, so truncation is an
            // error only if the offset has not advanced.
            Err(BatchError::Truncated { .. }) if fetched.offsets.end > target.offset => break,
            Err(error) => return Err(corrupt(error)),
        };
        if !batch.is_crc_valid() {
            // The intact batches come first. The next fetch starts at this one.
            if fetched.offsets.end > target.offset {
                break;
            }
            return Err(ClientError::Corrupt { what: what(), reason: "a batch has the wrong checksum".into() });
        }
        let is_visible = !aborted.is_aborted(&batch) && !batch.is_control();
        for piece in is_visible.then(|| batch.record_pieces(BATCH_MAX_BYTES)).into_iter().flatten() {
            let piece = piece.map_err(corrupt)?;
            for record in &piece {
                let record = record.map_err(corrupt)?;
                // Skip records before the fetch offset: the broker returns whole batches, even if that offset is in the
                // middle of a batch.
                if record.offset < fetched.offsets.end {
                    continue;
                }
                fetched.records.push(to_fetched(&topic_partition, &batch, &record));
                fetched.offsets.end = record.offset.saturating_add(1);
                out.held_bytes += decoded_bytes(&record);
                if out.held_bytes >= CHUNK_BYTES {
                    out.add(&topic_partition, &mut fetched);
                    out.flush(None).await;
                }
            }
        }
        fetched.offsets.end = fetched.offsets.end.max(batch.next_offset());
    }
    out.add(&topic_partition, &mut fetched);
    Ok(())
}

/// About how much memory the result of [`to_fetched`] takes.
#[must_use]
pub fn decoded_bytes(record: &Record<'_>) -> usize {
    let item_bytes = |key: Option<&[u8]>, value: Option<&[u8]>| {
        ITEM_BYTES + key.unwrap_or_default().len() + value.unwrap_or_default().len()
    };
    let headers = record.headers.iter().map(|header| item_bytes(Some(header.key), header.value));
    item_bytes(record.key, record.value) + headers.sum::<usize>()
}

/// Copies a record out of its batch.
#[must_use]
pub fn to_fetched(topic_partition: &TopicPartition, batch: &Batch<'_>, record: &Record<'_>) -> FetchedRecord {
    let header = |header: Header<'_>| {
        (String::from_utf8_lossy(header.key).into_owned(), header.value.map(Bytes::copy_from_slice))
    };
    let binary_names = record.headers.iter().enumerate().filter(|(_, header)| std::str::from_utf8(header.key).is_err());
    FetchedRecord {
        topic: Arc::clone(&topic_partition.topic),
        partition: topic_partition.partition,
        offset: record.offset,
        timestamp_ms: record.timestamp,
        timestamp_type: batch.timestamp_type(),
        key: record.key.map(Bytes::copy_from_slice),
        value: record.value.map(Bytes::copy_from_slice),
        headers: record.headers.iter().map(header).collect(),
        binary_header_names: binary_names
            .map(|(index, header)| (index, Bytes::copy_from_slice(header.key)))
            .collect_map(),
    }
}

/// Tracks aborted transactions while a consumer iterates over fetched batches.
#[derive(Debug)]
pub struct AbortedTransactions {
    /// Aborted transactions that have not been reached yet, in descending offset order.
    upcoming: Vec<AbortedTransaction>,
    /// The producers whose current transaction is known to be aborted. A producer is removed at its next transaction
    /// marker.
    aborted_producers: BTreeSet<i64>,
}

impl AbortedTransactions {
    /// Creates a tracker from the aborted transactions of a Fetch response.
    pub fn new(mut aborted: Vec<AbortedTransaction>) -> AbortedTransactions {
        aborted.order_by_key(|transaction| Reverse(transaction.first_offset));
        AbortedTransactions { upcoming: aborted, aborted_producers: BTreeSet::new() }
    }

    /// Whether the batch belongs to an aborted transaction. Must be called for every batch, in log order.
    pub fn is_aborted(&mut self, batch: &Batch<'_>) -> bool {
        while let Some(started) = self.upcoming.pop_if(|transaction| transaction.first_offset <= batch.last_offset()) {
            self.aborted_producers.insert(started.producer_id);
        }
        if !batch.is_transactional() {
            return false;
        }
        // A commit or abort marker ends the producer's transaction; later batches belong to a new one.
        match batch.is_control() {
            true => self.aborted_producers.remove(&batch.producer_id()),
            false => self.aborted_producers.contains(&batch.producer_id()),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::ErrorCode;
    use protocol::records::{BatchBuilder, EndTxnMarker, MarkerPosition, control_batch};
    use protocol::wire::Records;

    use super::*;

    fn target(offset: i64) -> FetchTarget {
        let topic =
            TopicMetadata { name: "t".into(), id: protocol::Uuid::ZERO, is_internal: false, partitions: vec![] };
        FetchTarget { topic: Arc::new(topic), partition: 0, offset }
    }

    fn data(bytes: Vec<u8>) -> PartitionData {
        PartitionData { records: Some(Records::from(Bytes::from(bytes))), high_watermark: 9, ..Default::default() }
    }

    fn batch(base: i64, values: &[&str]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(base);
        values.iter().for_each(|value| builder.append(7, None, Some(value.as_bytes()), &[]));
        builder.build().to_vec()
    }

    /// Decodes a response that fits in one chunk.
    fn decode(
        target: &FetchTarget,
        isolation: Isolation,
        data: PartitionData,
    ) -> Result<FetchedPartition, ClientError> {
        let mut out = ChunkWriter { leader: 0, chunks: mpsc::channel(1).0, partitions: Vec::new(), held_bytes: 0 };
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(decode_partition(target, isolation, data, &mut out))?;
        out.partitions.remove(0).1
    }

    #[test]
    fn fetch_starts_mid_batch_and_ignores_truncated_tail() {
        let mut bytes = batch(3, &["a", "b", "c"]);
        let second = batch(6, &["d"]);
        bytes.extend_from_slice(&second[..second.len() - 1]);
        let fetched = decode(&target(4), Isolation::ReadUncommitted, data(bytes)).unwrap();
        let offsets: Vec<i64> = fetched.records.iter().map(|record| record.offset).collect();
        assert_eq!((offsets, fetched.offsets.end, fetched.end_offset), (vec![4, 5], 6, 9));
    }

    #[test]
    fn corrupt_batch_error_names_partition_and_offset() {
        let mut bytes = batch(0, &["a"]);
        bytes.truncate(bytes.len() - 1);
        let error = decode(&target(0), Isolation::ReadUncommitted, data(bytes)).unwrap_err();
        assert!(matches!(error, ClientError::Corrupt { ref what, .. } if what == "t-0 at offset 0"), "{error}");
        let rejected = PartitionData { error_code: ErrorCode::OFFSET_OUT_OF_RANGE, ..Default::default() };
        let rejected = decode(&target(0), Isolation::ReadUncommitted, rejected).unwrap_err();
        assert_eq!(rejected.code(), Some(ErrorCode::OFFSET_OUT_OF_RANGE));
    }

    /// Builds a transactional batch with one record.
    fn transactional_batch(base: i64, producer_id: i64, value: &str) -> Vec<u8> {
        let mut builder = BatchBuilder::new(base).producer(producer_id, 0, 0).transactional();
        builder.append(7, None, Some(value.as_bytes()), &[]);
        builder.build().to_vec()
    }

    fn marker(offset: i64, producer_id: i64, committed: bool) -> Vec<u8> {
        let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
        control_batch(marker, producer_id, 0, MarkerPosition { offset, leader_epoch: 0, timestamp: 7 }).to_vec()
    }

    #[test]
    fn read_committed_skips_aborted_records() {
        let log = [
            transactional_batch(0, 1, "aborted"),
            transactional_batch(1, 2, "committed"),
            batch(2, &["of no transaction"]),
            marker(3, 1, false),
            transactional_batch(4, 1, "the next transaction"),
            marker(5, 2, true),
            marker(6, 1, true),
            transactional_batch(7, 2, "aborted too"),
            marker(8, 2, false),
        ];
        let transaction = |producer_id, first_offset| AbortedTransaction { producer_id, first_offset };
        let read = |isolation, from: usize| {
            let response = PartitionData {
                last_stable_offset: 9,
                high_watermark: 12,
                // List the aborted transactions out of offset order, as a broker may.
                aborted_transactions: Some(vec![transaction(2, 7), transaction(1, 0)]),
                ..data(log[from..].concat())
            };
            let fetched = decode(&target(from as i64), isolation, response).unwrap();
            let text = |record: &FetchedRecord| String::from_utf8(record.value.clone().unwrap().to_vec()).unwrap();
            let values: Vec<String> = fetched.records.iter().map(text).collect();
            (values.join("; "), fetched.offsets.end, fetched.end_offset)
        };
        let visible = "committed; of no transaction; the next transaction";
        assert_eq!(read(Isolation::ReadCommitted, 0), (visible.into(), 9, 9));
        // Fetch from inside a transaction that is later aborted, and from after its last record.
        assert_eq!(read(Isolation::ReadCommitted, 7), (String::new(), 9, 9));
        assert_eq!(read(Isolation::ReadCommitted, 8), (String::new(), 9, 9), "the position moves past a marker");
        let all = "aborted; committed; of no transaction; the next transaction; aborted too";
        assert_eq!(read(Isolation::ReadUncommitted, 0), (all.into(), 9, 12));
    }
}
