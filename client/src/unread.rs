//! Finds the timestamp of the next unread record of each partition. Only batch headers are parsed, which limits
//! precision but keeps the number of requests and bytes low.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::Uuid;
use protocol::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use protocol::records::Batch;

use crate::fetch::LAST_NAME_VERSION;
use crate::{ClientError, Cluster, TopicPartition};

/// The initial fetch size per partition. It grows each round, for partitions whose next batch did not fit.
const FIRST_BYTES: i32 = 4096;
const GROWTH: i32 = 8;
/// The maximum size of one response.
const ANSWER_MAX_BYTES: i32 = 4 << 20;

/// The state of a timestamp lookup at one broker.
#[derive(Debug)]
pub struct Unread {
    /// The unresolved partitions by topic: the topic id (zero if unknown) and each partition's offset.
    left: BTreeMap<Arc<str>, (Uuid, BTreeMap<i32, i64>)>,
    partition_max_bytes: i32,
    written_ms: BTreeMap<TopicPartition, i64>,
}

impl Default for Unread {
    fn default() -> Unread {
        Unread { left: BTreeMap::new(), partition_max_bytes: FIRST_BYTES, written_ms: BTreeMap::new() }
    }
}

impl Unread {
    /// Adds a partition that the broker leads, with the offset of its next unread record.
    pub fn add(&mut self, place: &TopicPartition, topic_id: Uuid, offset: i64) {
        let topic = self.left.entry(Arc::clone(&place.topic)).or_insert_with(|| (topic_id, BTreeMap::new()));
        topic.1.insert(place.partition, offset);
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
        let topics: Vec<FetchTopic> = self.left.iter().map(topic).collect();
        (!topics.is_empty()).then(|| FetchRequest { max_bytes: ANSWER_MAX_BYTES, topics, ..Default::default() })
    }

    /// Processes the response to the last request.
    pub fn take(&mut self, answer: FetchResponse) {
        let names: BTreeMap<Uuid, Arc<str>> = self.left.iter().map(|(name, (id, _))| (*id, Arc::clone(name))).collect();
        let mut is_further = false;
        for topic in answer.responses {
            let name = if topic.topic_id.is_zero() { Some(&topic.topic) } else { names.get(&topic.topic_id) };
            let Some((name, (_, offsets))) = name.and_then(|name| Some((name, self.left.get_mut(name)?))) else {
                continue;
            };
            for data in topic.partitions {
                let Some(offset) = offsets.get(&data.partition_index) else { continue };
                let written_ms = written_ms(&data, *offset);
                if written_ms.is_some() || data.error_code.is_error() {
                    offsets.remove(&data.partition_index);
                    is_further = true;
                }
                let place = TopicPartition::new(Arc::clone(name), data.partition_index);
                self.written_ms.extend(written_ms.map(|written_ms| (place, written_ms)));
            }
        }
        self.left.retain(|_, (_, offsets)| !offsets.is_empty());
        // The broker always returns at least one batch, regardless of size. If it returned none, no records are left.
        if !is_further {
            self.left.clear();
        }
        self.partition_max_bytes = self.partition_max_bytes.saturating_mul(GROWTH).min(ANSWER_MAX_BYTES);
    }

    /// Returns the timestamps as Unix time in milliseconds. Partitions that have no next record or cannot be read are
    /// omitted.
    pub fn written_ms(self) -> BTreeMap<TopicPartition, i64> {
        self.written_ms
    }
}

/// Returns a timestamp of the batch that contains `offset`, or of the following batch.
fn written_ms(data: &PartitionData, offset: i64) -> Option<i64> {
    let (batch, _) = Batch::parse_header(data.records.as_ref()?.chunks().first()?).ok()?;
    Some(if batch.base_offset() >= offset { batch.base_timestamp() } else { batch.max_timestamp() })
}

/// Returns the timestamp of the first record at or after each offset; see [`Unread::written_ms`]. Fails if a broker is
/// unreachable.
pub async fn written_at(
    cluster: &Cluster,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let mut brokers: BTreeMap<i32, Unread> = BTreeMap::new();
    let mut has_ids = true;
    for (place, offset) in offsets {
        let topic = cluster.known_topic(&place.topic).await?;
        has_ids &= !topic.id.is_zero();
        // Skip partitions without a leader.
        if let Ok(leader) = topic.leader(place.partition) {
            brokers.entry(leader).or_default().add(place, topic.id, *offset);
        }
    }
    let mut found = BTreeMap::new();
    for (leader, mut unread) in brokers {
        let connection = cluster.broker(leader).await?;
        let version = connection.version_up_to::<FetchRequest>(if has_ids { i16::MAX } else { LAST_NAME_VERSION })?;
        while let Some(request) = unread.request() {
            unread.take(connection.send_version(&request, version).await?);
        }
        found.extend(unread.written_ms());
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
    fn answer(request: &FetchRequest, batches: &BTreeMap<i32, Bytes>) -> FetchResponse {
        let mut is_first = true;
        let mut data = |asked: &FetchPartition| {
            let batch = batches.get(&asked.partition);
            let fits =
                |batch: &&Bytes| batch.len() <= asked.partition_max_bytes as usize || std::mem::take(&mut is_first);
            let error_code = if asked.partition == 9 { ErrorCode::OFFSET_OUT_OF_RANGE } else { ErrorCode::NONE };
            let records = batch.filter(fits).map(|batch| Records::from(batch.clone()));
            is_first &= records.is_none();
            PartitionData { partition_index: asked.partition, error_code, records, ..Default::default() }
        };
        let topic = |topic: &FetchTopic| FetchableTopicResponse {
            topic_id: topic.topic_id,
            partitions: topic.partitions.iter().map(&mut data).collect(),
            ..Default::default()
        };
        FetchResponse { responses: request.topics.iter().map(topic).collect(), ..Default::default() }
    }

    #[test]
    fn long_batches_take_more_rounds_and_nothing_takes_one_more() {
        let batch = |value_bytes: usize, base: i64| {
            let mut builder = BatchBuilder::new(base);
            builder.append(7000 + base, None, Some(&vec![b'x'; value_bytes]), &[]);
            builder.append(7500 + base, None, None, &[]);
            Bytes::from(builder.build())
        };
        // Partition 3 is empty, and partition 9 returns an error.
        let batches =
            BTreeMap::from([(0, batch(100_000, 5)), (1, batch(10, 5)), (2, batch(20_000, 4)), (4, batch(100_000, 5))]);
        let mut unread = Unread::default();
        for partition in [0, 1, 2, 3, 4, 9] {
            unread.add(&TopicPartition::new("t", partition), Uuid([1; 16]), 5);
        }
        let mut rounds = 0;
        while let Some(request) = unread.request() {
            unread.take(answer(&request, &batches));
            rounds += 1;
        }
        let found: Vec<(i32, i64)> = unread.written_ms().iter().map(|(place, ms)| (place.partition, *ms)).collect();
        // The batch of partition 2 starts before the offset, so its max timestamp is used.
        assert_eq!(found, [(0, 7005), (1, 7005), (2, 7504), (4, 7005)]);
        assert_eq!(rounds, 4);
    }
}
