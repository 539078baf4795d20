//! Finds the timestamp of the next unread record of each partition. Only batch headers are parsed, which limits
//! precision but keeps the number of requests and bytes low.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::Uuid;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use protocol::records::Batch;

use crate::fetch::LAST_NAME_VERSION;
use crate::{ClientError, Cluster, TopicPartition};

/// The initial fetch size per partition. It grows each round, for partitions whose next batch did not fit.
const INITIAL_FETCH_BYTES: i32 = 4096;
const GROWTH_FACTOR: i32 = 8;
/// The maximum size of one response.
const RESPONSE_MAX_BYTES: i32 = 4 << 20;

/// The state of a timestamp lookup at one broker.
#[derive(Debug)]
pub struct TimestampLookup {
    /// The unresolved partitions by topic: the topic id (zero if unknown) and each partition's offset.
    unresolved: BTreeMap<Arc<str>, (Uuid, BTreeMap<i32, i64>)>,
    partition_max_bytes: i32,
    timestamps_ms: BTreeMap<TopicPartition, i64>,
}

impl Default for TimestampLookup {
    fn default() -> TimestampLookup {
        TimestampLookup {
            unresolved: BTreeMap::new(),
            partition_max_bytes: INITIAL_FETCH_BYTES,
            timestamps_ms: BTreeMap::new(),
        }
    }
}

impl TimestampLookup {
    /// Adds a partition that the broker leads, with the offset of its next unread record.
    pub fn add(&mut self, topic_partition: &TopicPartition, topic_id: Uuid, offset: i64) {
        let topic =
            self.unresolved.entry(Arc::clone(&topic_partition.topic)).or_insert_with(|| (topic_id, BTreeMap::new()));
        topic.1.insert(topic_partition.partition, offset);
    }

    /// Returns the next request to send, or `None` when the lookup is complete.
    pub fn request(&self) -> Option<FetchRequest> {
        let partition = |(partition, offset): (&i32, &i64)| FetchPartition {
            partition: *partition,
            fetch_offset: *offset,
            partition_max_bytes: self.partition_max_bytes,
            ..Default::default()
        };
        let topic = |(name, (topic_id, offsets)): (&Arc<str>, &(Uuid, BTreeMap<i32, i64>))| FetchTopic {
            topic: Arc::clone(name),
            topic_id: *topic_id,
            partitions: offsets.iter().map(partition).collect(),
        };
        let topics: Vec<FetchTopic> = self.unresolved.iter().map(topic).collect();
        (!topics.is_empty()).then(|| FetchRequest { max_bytes: RESPONSE_MAX_BYTES, topics, ..Default::default() })
    }

    /// Processes the response to the last request.
    pub fn handle_response(&mut self, response: FetchResponse) {
        let names: BTreeMap<Uuid, Arc<str>> =
            self.unresolved.iter().map(|(name, (id, _))| (*id, Arc::clone(name))).collect_map();
        let mut made_progress = false;
        for topic in response.responses {
            let name = if topic.topic_id.is_zero() { Some(&topic.topic) } else { names.get(&topic.topic_id) };
            let Some((name, (_, offsets))) = name.and_then(|name| Some((name, self.unresolved.get_mut(name)?))) else {
                continue;
            };
            for data in topic.partitions {
                let Some(offset) = offsets.get(&data.partition_index) else { continue };
                let timestamp_ms = batch_timestamp_ms(&data, *offset);
                if timestamp_ms.is_some() || data.error_code.is_error() {
                    offsets.remove(&data.partition_index);
                    made_progress = true;
                }
                let topic_partition = TopicPartition::new(Arc::clone(name), data.partition_index);
                self.timestamps_ms.extend(timestamp_ms.map(|timestamp_ms| (topic_partition, timestamp_ms)));
            }
        }
        self.unresolved.retain(|_, (_, offsets)| !offsets.is_empty());
        // The broker always returns at least one batch, regardless of size. If it returned none, the unresolved
        // partitions have no unread records.
        if !made_progress {
            self.unresolved.clear();
        }
        self.partition_max_bytes = self.partition_max_bytes.saturating_mul(GROWTH_FACTOR).min(RESPONSE_MAX_BYTES);
    }

    /// Returns the timestamps as Unix time in milliseconds. Partitions that have no next record or cannot be read are
    /// omitted.
    pub fn timestamps_ms(self) -> BTreeMap<TopicPartition, i64> {
        self.timestamps_ms
    }
}

/// Returns the first timestamp of the first fetched batch, or its maximum timestamp if the batch starts before
/// `offset`.
fn batch_timestamp_ms(data: &PartitionData, offset: i64) -> Option<i64> {
    let (batch, _) = Batch::parse_header(data.records.as_ref()?.chunks().first()?).ok()?;
    Some(if batch.base_offset() >= offset { batch.base_timestamp() } else { batch.max_timestamp() })
}

/// Returns the timestamp of the first record at or after each offset; see [`TimestampLookup::timestamps_ms`]. Fails if a broker is
/// unreachable.
pub async fn fetch_timestamps(
    cluster: &Cluster,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let mut brokers: BTreeMap<i32, TimestampLookup> = BTreeMap::new();
    let mut has_ids = true;
    for (topic_partition, offset) in offsets {
        let topic = cluster.cached_topic(&topic_partition.topic).await?;
        has_ids &= !topic.id.is_zero();
        // Skip partitions without a leader.
        if let Ok(leader) = topic.leader(topic_partition.partition) {
            brokers.entry(leader).or_default().add(topic_partition, topic.id, *offset);
        }
    }
    let mut found = BTreeMap::new();
    for (leader, mut lookup) in brokers {
        let connection = cluster.broker(leader).await?;
        let version = connection.version_up_to::<FetchRequest>(if has_ids { i16::MAX } else { LAST_NAME_VERSION })?;
        while let Some(request) = lookup.request() {
            lookup.handle_response(connection.send_version(&request, version).await?);
        }
        found.extend(lookup.timestamps_ms());
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::ErrorCode;
    use protocol::messages::fetch::FetchableTopicResponse;
    use protocol::records::BatchBuilder;
    use protocol::wire::Records;

    use super::*;

    /// Builds the response of a broker that has these batches at the requested offsets.
    fn response(request: &FetchRequest, batches: &BTreeMap<i32, Bytes>) -> FetchResponse {
        let mut is_first = true;
        let mut data = |requested: &FetchPartition| {
            let batch = batches.get(&requested.partition);
            let fits =
                |batch: &&Bytes| batch.len() <= requested.partition_max_bytes as usize || std::mem::take(&mut is_first);
            let error_code = if requested.partition == 9 { ErrorCode::OFFSET_OUT_OF_RANGE } else { ErrorCode::NONE };
            let records = batch.filter(fits).map(|batch| Records::from(batch.clone()));
            is_first &= records.is_none();
            PartitionData { partition_index: requested.partition, error_code, records, ..Default::default() }
        };
        let topic = |topic: &FetchTopic| FetchableTopicResponse {
            topic_id: topic.topic_id,
            partitions: topic.partitions.iter().map(&mut data).collect(),
            ..Default::default()
        };
        FetchResponse { responses: request.topics.iter().map(topic).collect(), ..Default::default() }
    }

    #[test]
    fn large_batches_and_empty_partitions_take_extra_rounds() {
        let batch = |value_bytes: usize, base: i64| {
            let mut builder = BatchBuilder::new(base);
            builder.append(7000 + base, None, Some(&vec![b'x'; value_bytes]), &[]);
            builder.append(7500 + base, None, None, &[]);
            Bytes::from(builder.build())
        };
        // Partition 3 is empty, and partition 9 returns an error.
        let batches =
            BTreeMap::from([(0, batch(100_000, 5)), (1, batch(10, 5)), (2, batch(20_000, 4)), (4, batch(100_000, 5))]);
        let mut lookup = TimestampLookup::default();
        for partition in [0, 1, 2, 3, 4, 9] {
            lookup.add(&TopicPartition::new("t", partition), Uuid([1; 16]), 5);
        }
        let mut rounds = 0;
        while let Some(request) = lookup.request() {
            lookup.handle_response(response(&request, &batches));
            rounds += 1;
        }
        let found: Vec<(i32, i64)> =
            lookup.timestamps_ms().iter().map(|(topic_partition, ms)| (topic_partition.partition, *ms)).collect();
        // The batch of partition 2 starts before the offset, so its max timestamp is used.
        assert_eq!(found, [(0, 7005), (1, 7005), (2, 7504), (4, 7005)]);
        assert_eq!(rounds, 4);
    }
}
