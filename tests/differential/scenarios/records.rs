//! Validation of valid and invalid records within a batch, in every codec.

use bytes::Bytes;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::*;
use protocol::records::{Codec, compress};

use super::{create_topic, produce_to};
use crate::batch::{self, RawRecord, raw_record, stream, with_raw_records};
use crate::broker_pair::BrokerPair;

const HOUR_MS: i64 = 3_600_000;
/// The topic's partition count. Each test case uses its own partition.
const PARTITIONS: i32 = 200;

/// A label and the batch.
type Case = (String, Bytes);

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, "inside", PARTITIONS, &[]);
    create_topic(pair, "inside.recent", 1, &[("message.timestamp.before.max.ms", "3600000")]);
    create_topic(pair, "inside.compacted", 1, &[("cleanup.policy", "compact")]);
    create_topic(
        pair,
        "inside.both",
        1,
        &[("cleanup.policy", "compact"), ("message.timestamp.before.max.ms", "3600000")],
    );
    create_topic(pair, "inside.stamped", 1, &[("message.timestamp.type", "LogAppendTime")]);
    create_topic(pair, "inside.plain", 1, &[("compression.type", "uncompressed"), ("max.message.bytes", "20000")]);
    create_topic(pair, "inside.limited", 1, &[("max.decompressed.message.bytes", "1000")]);
    let mut partition = 0;
    for codec in Codec::ALL {
        let invalid_cases = [malformed_records(codec), inconsistent_headers(codec)].concat();
        for (label, bytes) in invalid_cases.into_iter().chain(compressed_streams(codec)) {
            pair.compare_latest(&label, |side| produce_to(side, "inside", partition, &bytes));
            pair.compare_latest(&format!("{label}, read back"), |side| {
                super::fetch::fetch(side, "inside", partition, 0)
            });
            find_by_timestamp(pair, &label, partition);
            partition += 1;
        }
        topic_config_validation(pair, codec);
    }
}

/// Looks up the second record by timestamp.
fn find_by_timestamp(pair: &mut BrokerPair, label: &str, partition_index: i32) {
    let timestamp = *batch::START_MS + 1;
    let partition = ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp, ..Default::default() };
    pair.compare_latest(&format!("{label}, found by time"), |_| ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic { name: "inside".into(), partitions: vec![partition.clone()] }],
        timeout_ms: 1000,
        ..Default::default()
    });
}

fn case(codec: Codec, label: &str, count: i32, records: &[u8]) -> Case {
    (format!("{label}, {}", codec.name()), with_raw_records(codec, count, &compress(codec, None, records)))
}

/// Malformed records.
fn malformed_records(codec: Codec) -> Vec<Case> {
    let three = [raw_record(0), raw_record(1), raw_record(2)];
    let all = stream(&three);
    let with_offsets = |deltas: [i64; 3]| {
        let record = |index: usize| RawRecord { offset_delta: deltas[index], ..three[index] };
        stream(&[record(0), record(1), record(2)])
    };
    let with_second_changed = |change: fn(&mut RawRecord)| {
        let mut records = three;
        change(&mut records[1]);
        stream(&records)
    };
    let case = |label: &str, count: i32, records: &[u8]| case(codec, label, count, records);
    vec![
        case("three records", 3, &all),
        case("all offsets 0", 3, &with_offsets([0, 0, 0])),
        case("offsets out of order", 3, &with_offsets([0, 2, 1])),
        case("gaps between offsets", 3, &with_offsets([0, 5, 9])),
        case("an offset before the first", 3, &with_offsets([-1, 0, 1])),
        case("fewer records than the count", 4, &all),
        case("more records than the count", 2, &all),
        case("no records", 1, &[]),
        case("a trailing byte", 3, &[&all[..], &[0]].concat()),
        case("a byte missing", 3, &all[..all.len() - 1]),
        case("attributes", 3, &with_second_changed(|record| record.attributes = 0x7f)),
        case("a length too small", 3, &with_second_changed(|record| record.length_error = -1)),
        case("a length too large", 3, &with_second_changed(|record| record.length_error = 1)),
        case("a negative length", 3, &with_second_changed(|record| record.length_error = -100)),
        case(
            "a null header key",
            3,
            &with_second_changed(|record| record.content = &[2, b'k', 2, b'v', 2, 1, 2, b'x']),
        ),
        case(
            "a null header value",
            3,
            &with_second_changed(|record| record.content = &[2, b'k', 2, b'v', 2, 2, b'x', 1]),
        ),
        case("a negative header count", 3, &with_second_changed(|record| record.content = &[2, b'k', 2, b'v', 1])),
        case(
            "too many headers",
            3,
            &with_second_changed(|record| record.content = &[2, b'k', 2, b'v', 0x7e, 2, b'x', 1]),
        ),
        case("an unterminated varint", 3, &with_second_changed(|record| record.content = &[0xff; 12])),
        case("a key of length -2", 3, &with_second_changed(|record| record.content = &[3, 2, b'v', 0])),
    ]
}

/// Batch headers that contradict their records.
fn inconsistent_headers(codec: Codec) -> Vec<Case> {
    let start = *batch::START_MS;
    let valid =
        with_raw_records(codec, 3, &compress(codec, None, &stream(&[raw_record(0), raw_record(1), raw_record(2)])));
    let case = |label: &str, at: usize, bytes: &[u8]| {
        (format!("{label}, {}", codec.name()), batch::patched(valid.clone(), at, bytes))
    };
    let flag = |flag: u8| [0, flag | codec.id()];
    vec![
        case("a largest timestamp of -1", 35, &(-1_i64).to_be_bytes()),
        case("a largest timestamp too small", 35, &(start + 1).to_be_bytes()),
        case("a largest timestamp too large", 35, &(start + 100).to_be_bytes()),
        case("a largest timestamp of next week", 35, &(start + 168 * HOUR_MS).to_be_bytes()),
        case("append time", batch::ATTRIBUTES_POSITION, &flag(0x08)),
        case("a control batch", batch::ATTRIBUTES_POSITION, &flag(0x20)),
        case("a delete horizon", batch::ATTRIBUTES_POSITION, &flag(0x40)),
        case("an unknown attribute", batch::ATTRIBUTES_POSITION, &flag(0x80)),
    ]
}

/// Corrupt compressed streams, and valid but unusual ones.
fn compressed_streams(codec: Codec) -> Vec<Case> {
    if codec == Codec::None {
        return Vec::new();
    }
    let (one, two) = (stream(&[raw_record(0)]), stream(&[raw_record(1), raw_record(2)]));
    let all = compress(codec, None, &[&one[..], &two].concat());
    let both = [compress(codec, None, &one), compress(codec, None, &two)].concat();
    let mut flipped = all.clone();
    let middle = flipped.len() - 6;
    flipped[middle] ^= 0x55;
    let case = |label: &str, stream: &[u8]| (format!("{label}, {}", codec.name()), with_raw_records(codec, 3, stream));
    vec![
        case("no stream", b"this is none"),
        case("a truncated stream", &all[..all.len() - 5]),
        case("a flipped bit", &flipped),
        case("two streams", &both),
        case("a stream with trailing bytes", &[&all[..], b"something else"].concat()),
    ]
}

/// Per-record validation that depends on topic configs.
fn topic_config_validation(pair: &mut BrokerPair, codec: Codec) {
    let old = |index: i64| RawRecord { timestamp_delta: -2 * HOUR_MS, ..raw_record(index) };
    let future = |index: i64| RawRecord { timestamp_delta: 2 * HOUR_MS, ..raw_record(index) };
    let keyless = |index: i64| RawRecord { content: &[1, 2, b'v', 0], ..raw_record(index) };
    let cases: [(&str, &str, [RawRecord; 3]); 7] = [
        ("one old record", "inside.recent", [raw_record(0), old(1), raw_record(2)]),
        ("one from the future", "inside.recent", [raw_record(0), raw_record(1), future(2)]),
        ("one without a key", "inside.compacted", [raw_record(0), keyless(1), raw_record(2)]),
        ("old ones and one without a key", "inside.both", [old(0), keyless(1), old(2)]),
        (
            "one without a key and too old",
            "inside.both",
            [raw_record(0), RawRecord { content: &[1, 2, b'v', 0], ..old(1) }, raw_record(2)],
        ),
        ("old ones in a LogAppendTime topic", "inside.stamped", [old(0), future(1), raw_record(2)]),
        ("for a topic without compression", "inside.plain", [raw_record(0), raw_record(1), raw_record(2)]),
    ];
    for (label, topic, records) in cases {
        let (label, bytes) = case(codec, label, 3, &stream(&records));
        pair.compare_latest(&label, |side| produce_to(side, topic, 0, &bytes));
    }
    // Produce a batch that is small when compressed, but above the topic's size limit when decompressed.
    let value = vec![0; 30_000];
    let mut builder = protocol::records::BatchBuilder::new(0).codec(codec, None);
    builder.append(*batch::START_MS, None, Some(&value), &[]);
    let bytes = builder.build().freeze();
    let label = format!("zeros for a topic without compression, {}", codec.name());
    pair.compare_latest(&label, |side| produce_to(side, "inside.plain", 0, &bytes));
    // The rest of the record takes 7 bytes, so the first is exactly at the limit.
    for value_bytes in [993, 994] {
        let mut builder = protocol::records::BatchBuilder::new(0).codec(codec, None);
        builder.append(*batch::START_MS, None, Some(&value[..value_bytes]), &[]);
        let bytes = builder.build().freeze();
        let label = format!("{value_bytes} zeros for a topic with a record limit, {}", codec.name());
        pair.compare_latest(&label, |side| produce_to(side, "inside.limited", 0, &bytes));
    }
}
