//! ListOffsets, OffsetForLeaderEpoch, DeleteRecords.

use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use protocol::messages::*;

use super::{create_topic, produce_to};
use crate::batch;
use crate::broker_pair::BrokerPair;

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, "at", 2, &[]);
    for _ in 0..3 {
        pair.compare_latest("records to find", |side| produce_to(side, "at", 0, &batch::plain(4)));
    }
    list_offsets(pair);
    without_timestamps(pair);
    leader_epoch_offsets(pair);
    delete_records(pair);
    pair.scenario("offsets after deletion");
    list_offsets(pair);
}

fn list_offsets_topic(name: &str, partition_index: i32, epoch: i32, timestamp: i64) -> ListOffsetsTopic {
    let partition =
        ListOffsetsPartition { partition_index, current_leader_epoch: epoch, timestamp, max_num_offsets: 5 };
    ListOffsetsTopic { name: name.into(), partitions: vec![partition] }
}

/// Records without timestamps.
fn without_timestamps(pair: &mut BrokerPair) {
    create_topic(pair, "timeless", 1, &[]);
    pair.compare_latest("a record without a time", |side| produce_to(side, "timeless", 0, &batch::at(-1)));
    for timestamp in [0, -1, -2, -3] {
        pair.compare_all_versions(&format!("timestamp {timestamp} where no record has a time"), |_| {
            ListOffsetsRequest {
                replica_id: -1,
                isolation_level: 0,
                topics: vec![list_offsets_topic("timeless", 0, -1, timestamp)],
                timeout_ms: 1000,
            }
        });
    }
}

fn list_offsets(pair: &mut BrokerPair) {
    let start = *batch::START_MS;
    let timestamps =
        [0, start - 1, start, start + 1, start + 3, start + 4, i64::MAX, -1, -2, -3, -4, -5, -6, -7, i64::MIN];
    for timestamp in timestamps {
        for partition in [0, 1] {
            // In the label, show the timestamp relative to the first record's timestamp, so that labels are the same in
            // every run.
            let timestamp_label = if timestamp > 0 && timestamp < i64::MAX {
                format!("start{:+}", timestamp - start)
            } else {
                timestamp.to_string()
            };
            let label = format!("timestamp {timestamp_label} in partition {partition}");
            for isolation_level in [0, 1] {
                pair.compare_all_versions(&label, |_| ListOffsetsRequest {
                    replica_id: -1,
                    isolation_level,
                    topics: vec![list_offsets_topic("at", partition, -1, timestamp)],
                    timeout_ms: 1000,
                });
            }
        }
    }
    let cases: Vec<(&str, Vec<ListOffsetsTopic>)> = vec![
        ("an unknown topic", vec![list_offsets_topic("missing", 0, -1, -1)]),
        ("an invalid topic", vec![list_offsets_topic("a/b", 0, -1, -1)]),
        ("an unknown partition", vec![list_offsets_topic("at", 2, -1, -1)]),
        ("a negative partition", vec![list_offsets_topic("at", -1, -1, -1)]),
        ("epoch 0", vec![list_offsets_topic("at", 0, 0, -1)]),
        ("epoch 5", vec![list_offsets_topic("at", 0, 5, -1)]),
        ("epoch -2", vec![list_offsets_topic("at", 0, -2, -1)]),
        ("nothing", Vec::new()),
        (
            "one partition twice",
            vec![ListOffsetsTopic {
                name: "at".into(),
                partitions: [
                    list_offsets_topic("at", 0, -1, -1).partitions,
                    list_offsets_topic("at", 0, -1, -2).partitions,
                ]
                .concat(),
            }],
        ),
        ("one topic twice", vec![list_offsets_topic("at", 0, -1, -1), list_offsets_topic("at", 1, -1, -2)]),
        ("good and bad ones", vec![list_offsets_topic("at", 0, -1, -1), list_offsets_topic("missing", 0, -1, -2)]),
    ];
    for (label, topics) in cases {
        for replica_id in [-1, -2, 7] {
            pair.compare_all_versions(&format!("{label}, replica {replica_id}"), |_| ListOffsetsRequest {
                replica_id,
                isolation_level: 0,
                topics: topics.clone(),
                timeout_ms: 1000,
            });
        }
    }
    for max_num_offsets in [0, 1, 2, -1] {
        pair.compare_all_versions(&format!("at most {max_num_offsets} offsets"), |_| {
            let mut topic = list_offsets_topic("at", 0, -1, -1);
            topic.partitions[0].max_num_offsets = max_num_offsets;
            ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }
        });
    }
}

fn leader_epoch_offsets(pair: &mut BrokerPair) {
    for (topic, partition) in [("at", 0), ("at", 1), ("at", 5), ("at", -1), ("missing", 0), ("", 0)] {
        for (current_leader_epoch, leader_epoch) in [(-1, 0), (0, 0), (-1, 1), (1, 0), (-1, -1), (-2, 5), (0, i32::MAX)]
        {
            let label = format!("epoch {leader_epoch} at {current_leader_epoch} of {topic:?}-{partition}");
            pair.compare_all_versions(&label, |_| OffsetForLeaderEpochRequest {
                replica_id: -1,
                topics: vec![OffsetForLeaderTopic {
                    topic: topic.into(),
                    partitions: vec![OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch }],
                }],
            });
        }
    }
    pair.compare_all_versions("epochs of no topics", |_| OffsetForLeaderEpochRequest::default());
}

fn delete_records(pair: &mut BrokerPair) {
    create_topic(pair, "at.compacted", 1, &[("cleanup.policy", "compact")]);
    create_topic(pair, "at.kept", 1, &[("cleanup.policy", "")]);
    pair.compare_latest("a record without a policy", |side| produce_to(side, "at.kept", 0, &batch::plain(3)));
    let cases: &[(&str, &str, i32, i64)] = &[
        ("an unknown topic", "missing", 0, 1),
        ("an invalid topic", "a/b", 0, 1),
        ("an unknown partition", "at", 9, 1),
        ("a negative partition", "at", -1, 1),
        ("beyond the end", "at", 0, 99),
        ("a negative offset", "at", 0, -2),
        ("nothing", "at", 0, 0),
        ("an empty partition", "at", 1, -1),
        ("a compacted topic", "at.compacted", 0, 0),
        ("a topic without a policy", "at.kept", 0, 2),
        ("two records", "at", 0, 2),
        ("already deleted", "at", 0, 1),
        ("a batch and a half", "at", 0, 6),
    ];
    for (label, topic, partition_index, offset) in cases {
        pair.compare_all_versions(&format!("delete {label}"), |_| DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic {
                name: topic.to_string(),
                partitions: vec![DeleteRecordsPartition { partition_index: *partition_index, offset: *offset }],
            }],
            timeout_ms: 1000,
        });
    }
    pair.compare_all_versions("delete from no topics", |_| DeleteRecordsRequest::default());
    for offset in [0, 5, 6, 8] {
        pair.compare_all_versions(&format!("fetch offset {offset} after deletion"), |side| {
            super::fetch::fetch(side, "at", 0, offset)
        });
    }
}
