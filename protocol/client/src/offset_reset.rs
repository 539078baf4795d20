//! The rules and requests of an offset reset, which the console and both command lines share.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use protocol::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use serde::Serialize;

use crate::TopicPartition;

/// The offsets that a reset sets.
pub type Plan = BTreeMap<TopicPartition, i64>;

/// The offset change of one partition. Its fields are part of the JSON output of the console and the command line.
#[derive(Debug, Serialize)]
pub struct OffsetChange {
    /// The topic name.
    pub topic: String,
    /// The partition index.
    pub partition: i32,
    /// The committed offset, if there is one.
    pub from: Option<i64>,
    /// The new offset.
    pub to: i64,
    /// The number of records that the group will read again; `None` without a committed offset.
    #[serde(rename = "again")]
    pub replayed: Option<i64>,
    /// The number of records that the group will skip; `None` without a committed offset.
    pub skipped: Option<i64>,
}

impl OffsetChange {
    /// The change to the offset nearest to `requested` in a log with these start and end offsets.
    pub fn new(key: &TopicPartition, from: Option<i64>, requested: i64, log_start: i64, log_end: i64) -> OffsetChange {
        let clamp = |offset: i64| offset.min(log_end).max(log_start);
        let to = clamp(requested);
        let shift = from.map(|from| to - clamp(from));
        let (replayed, skipped) = (shift.map(|count| (-count).max(0)), shift.map(|count| count.max(0)));
        OffsetChange { topic: key.topic.to_string(), partition: key.partition, from, to, replayed, skipped }
    }
}

/// Checks that an offset which a person has typed is not a date or an epoch time. Such a number lies beyond the log's end, so
/// a reset that was meant to replay records would skip them all.
///
/// # Errors
/// The cause, without a remedy.
pub fn check_typed_offset(key: &TopicPartition, offset: i64, log_end: i64) -> Result<(), String> {
    // The smallest number that reads as a date, in the form 20260131.
    const DATE_MIN: i64 = 10_000_000;
    if offset <= log_end || offset < DATE_MIN {
        return Ok(());
    }
    Err(format!("offset {offset} looks like a time, because {key} ends at offset {log_end}"))
}

/// The offsets that `changes` set.
pub fn plan(changes: &[OffsetChange]) -> Plan {
    changes.iter().map(|change| (TopicPartition::new(change.topic.as_str(), change.partition), change.to)).collect_map()
}

/// The request that commits the offsets of a consumer group without members. It identifies topics by name.
pub fn commit_request(group_id: &str, plan: &Plan) -> OffsetCommitRequest {
    let partition = |partition_index, committed_offset| OffsetCommitRequestPartition {
        partition_index,
        committed_offset,
        committed_metadata: Some(String::new()),
        ..Default::default()
    };
    let topic = |(name, partitions)| OffsetCommitRequestTopic { name, partitions, ..Default::default() };
    let topics = by_topic(plan, partition).into_iter().map(topic).collect();
    OffsetCommitRequest { group_id: group_id.into(), topics, ..Default::default() }
}

/// The request that sets the start offsets of a share group without members.
pub fn share_request(group_id: &str, plan: &Plan) -> AlterShareGroupOffsetsRequest {
    let partition =
        |partition_index, start_offset| AlterShareGroupOffsetsRequestPartition { partition_index, start_offset };
    let topic = |(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic { topic_name, partitions };
    let topics = by_topic(plan, partition).into_iter().map(topic).collect();
    AlterShareGroupOffsetsRequest { group_id: group_id.into(), topics }
}

fn by_topic<P>(plan: &Plan, partition: impl Fn(i32, i64) -> P) -> Vec<(String, Vec<P>)> {
    let mut topics: Vec<(String, Vec<P>)> = Vec::new();
    for (key, offset) in plan {
        let entry = partition(key.partition, *offset);
        match topics.last_mut() {
            Some((name, partitions)) if *name == *key.topic => partitions.push(entry),
            _ => topics.push((key.topic.to_string(), vec![entry])),
        }
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_is_clamped_to_the_log_and_counts_existing_records() {
        let outcome = |from, to| {
            let change = OffsetChange::new(&TopicPartition::new("t", 0), from, to, 10, 20);
            (change.to, change.replayed, change.skipped)
        };
        assert_eq!(outcome(Some(15), 12), (12, Some(3), Some(0)));
        assert_eq!(outcome(Some(15), 99), (20, Some(0), Some(5)));
        assert_eq!(outcome(Some(2), 0), (10, Some(0), Some(0)), "records deleted by retention are not counted");
        assert_eq!(outcome(None, 20), (20, None, None));
    }
}
