//! Clients that observe the transactions: `read_committed` consumers, and a client that polls the last stable offset.

use std::time::Duration;

use client::{FetchedRecord, Isolation, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

use super::context::{ClientContext, backoff, committed_consumer, poll_with_retries};
use super::history::{PartitionKey, RecordId};

const LATEST: i64 = -1;
const LIST_OFFSETS_VERSION: i16 = 7;

/// Consumes all committed records from the beginning until stopped.
pub(crate) async fn consume_committed(context: ClientContext, reader: u32, partitions: &[PartitionKey]) {
    let assigned: Vec<TopicPartition> =
        partitions.iter().map(|(topic, index)| TopicPartition::new(*topic, *index)).collect();
    let mut consumer = committed_consumer(&context.cluster, &assigned).await;
    while !context.is_stopped() {
        let found = poll_with_retries(&mut consumer, Duration::from_millis(20)).await;
        let Some(record) = found else { continue };
        let key = partitions.iter().find(|(topic, index)| *topic == &*record.topic && *index == record.partition);
        let key = *key.expect("the partition is assigned");
        context.with_history(|history| history.record_read(reader, key, record.offset, record_id(&record)));
    }
}

pub(crate) fn record_id(record: &FetchedRecord) -> Option<RecordId> {
    let text = std::str::from_utf8(record.value.as_deref()?).ok()?;
    RecordId::parse(text).map(|(value, _)| value)
}

/// Repeatedly queries last stable offsets until stopped.
pub(crate) async fn probe_last_stable_offsets(
    context: ClientContext,
    partitions: &[PartitionKey],
    mut random: fastrand::Rng,
) {
    while !context.is_stopped() {
        let key = partitions[random.usize(..partitions.len())];
        let requested_at = context.with_history(|history| history.tick());
        if let Some(offset) = latest_offset(&context, key, Isolation::ReadCommitted).await {
            context.with_history(|history| history.record_lso(key, requested_at, offset));
        }
        backoff().await;
    }
}

/// Returns the end offset for the isolation level, or `None` while the partition has no leader.
pub(crate) async fn latest_offset(context: &ClientContext, key: PartitionKey, isolation: Isolation) -> Option<i64> {
    let (topic, partition_index) = key;
    let partition = ListOffsetsPartition { partition_index, timestamp: LATEST, ..Default::default() };
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(isolation == Isolation::ReadCommitted),
        topics: vec![ListOffsetsTopic { name: topic.into(), partitions: vec![partition] }],
        ..Default::default()
    };
    let response = context.send_until_response(&request, LIST_OFFSETS_VERSION).await;
    let found = &response.topics[0].partitions[0];
    match found.error_code {
        ErrorCode::NONE => Some(found.offset),
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::LEADER_NOT_AVAILABLE => None,
        code => panic!("{topic}-{partition_index}: no end offset: {code}"),
    }
}
