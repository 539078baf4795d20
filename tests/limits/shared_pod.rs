//! Slow readers, a backup and the tools that an operator runs in the broker's pod all fit in its memory limit.

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::fetch::{FetchPartition, FetchTopic};
use protocol::messages::{FetchRequest, MetadataRequest, ShareFetchRequest, share_fetch};
use protocol::records::{BatchBuilder, Codec};

use crate::limited_broker::{BlockingClient, LimitedBroker, MIB, all_ok};

const TOOL_MAX_BYTES: u64 = 16 << 20;
const FOREVER: [(&str, &str); 1] = [("retention.ms", "-1")];

fn batch(codec: Codec, records: usize, value_bytes: usize) -> Bytes {
    let (mut batch, value) = (BatchBuilder::new(0).codec(codec, None), vec![b'x'; value_bytes]);
    (0..records).for_each(|_| batch.append(1, None, Some(&value), &[]));
    batch.build().freeze()
}

/// Sends a request on a new connection, and does not read its response.
fn stall(broker: &LimitedBroker, send: impl FnOnce(&mut BlockingClient)) -> BlockingClient {
    let mut client = broker.connect();
    send(&mut client);
    client
}

#[test]
fn tools_stream_highly_compressed_records() {
    const RECORDS: usize = 100_000;
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("small", 2, &FOREVER);
    assert!(all_ok(&client.produce("small", 0..2, &batch(Codec::Zstd, RECORDS / 2, 400))));
    client.create_topic("medium", 8, &FOREVER);
    (0..5).for_each(|_| assert!(all_ok(&client.produce("medium", 0..8, &batch(Codec::None, 100, 10_000)))));
    broker.run_tool("group reset workers --share --topic small --to earliest");
    for (line, expected) in [
        ("kafka-console-consumer --topic small --from-beginning --max-messages 1", 1),
        ("consume small --group readers -e", RECORDS),
        ("consume small -e -n 10000 -o json", 10_000),
        ("consume small --newest 10", 10),
        ("consume medium --newest 10000", 4000),
        ("consume small --share --group workers -n 1000", 1000),
    ] {
        let (lines, peak_bytes) = broker.run_tool(line);
        eprintln!("{line}: {} KiB", peak_bytes >> 10);
        assert!(lines == expected && peak_bytes < TOOL_MAX_BYTES, "{line}: {lines} lines, {peak_bytes} bytes");
    }
}

#[test]
fn slow_readers_of_large_batches_fit_beside_a_backup_and_a_tool() {
    const BATCHES: i64 = 210;
    let bucket = tempfile::tempdir().unwrap();
    let broker = LimitedBroker::start(&[&format!("ottla.bucket=file://{}", bucket.path().display())]);
    let (mut client, large) = (broker.connect(), batch(Codec::None, 1, 900_000));
    client.create_topic("large", 2, &FOREVER);
    broker.run_tool("group reset workers --share --topic large --to earliest");
    (0..BATCHES).for_each(|_| assert!(all_ok(&client.produce("large", 0..1, &large))));
    assert!(all_ok(&client.produce("large", 1..2, &large)));
    let metadata = client.send(&MetadataRequest { topics: None, ..Default::default() }, 12);
    let topic_id = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some("large")).unwrap().topic_id;

    let share_fetch = |member: i64| ShareFetchRequest {
        group_id: Some("workers".into()),
        member_id: Some(member.to_string()),
        max_wait_ms: 20_000,
        max_bytes: 1024,
        max_records: 1,
        topics: vec![share_fetch::FetchTopic { topic_id, partitions: vec![Default::default()] }],
        ..Default::default()
    };
    let members: Vec<_> =
        (0..200).map(|member| stall(&broker, |client| client.write(&share_fetch(member), 1))).collect();
    // Each consumer fetches an older batch from a file, and the newest one from memory.
    let fetch = |consumer: i64| {
        let partitions = [(0, consumer % BATCHES), (1, 0)].map(|(partition, fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        });
        let topics = vec![FetchTopic { topic: "large".into(), partitions: partitions.into(), ..Default::default() }];
        FetchRequest { max_bytes: 50 << 20, topics, ..Default::default() }
    };
    let consumers: Vec<_> =
        (0..600).map(|consumer| stall(&broker, |client| client.write(&fetch(consumer), 12))).collect();
    members.iter().chain(&consumers).for_each(|client| assert_eq!(client.0.peek(&mut [0]).unwrap(), 1));
    assert_eq!(broker.run_tool("kafka-console-consumer --topic large --from-beginning --max-messages 20").0, 20);
    broker.run_tool("backup now");
    broker.assert_within_limit("slow readers");

    for mut member in members.into_iter().step_by(50) {
        assert!(member.read::<ShareFetchRequest>(1).responses[0].partitions[0].records.len() > 900_000);
    }
    for mut consumer in consumers.into_iter().step_by(150) {
        assert!(consumer.read::<FetchRequest>(12).responses[0].partitions[0].records.as_ref().unwrap().len() > 900_000);
    }
}

#[test]
fn fetch_and_produce_requests_for_twenty_thousand_partitions_are_served() {
    const PARTITIONS: i32 = 20_000;
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 3, &FOREVER);
    let codes = client.produce("t", 0..PARTITIONS, &batch(Codec::None, 1, 400));
    assert!(all_ok(&codes[..3]) && codes[3..] == [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION; PARTITIONS as usize - 3]);
    assert!(all_ok(&client.produce("t", 0..3, &batch(Codec::None, 1, 900_000))));

    // The partitions that exist are in the first, a middle and the last page.
    let indexes = || [0].into_iter().chain(3..PARTITIONS / 2).chain([1]).chain(PARTITIONS / 2..PARTITIONS).chain([2]);
    for (version, fetch_offset, expected) in [(4, 0, 3), (12, 0, 3), (12, 1, 1), (12, 2, 0)] {
        let partition =
            |partition| FetchPartition { partition, fetch_offset, partition_max_bytes: 1000, ..Default::default() };
        let topics = vec![FetchTopic {
            topic: "t".into(),
            partitions: indexes().map(partition).collect(),
            ..Default::default()
        }];
        let request = FetchRequest { max_bytes: 50 << 20, session_epoch: 0, topics, ..Default::default() };
        let response = client.send(&request, version);
        let partitions = &response.responses[0].partitions;
        assert!(response.session_id == 0 && partitions.iter().map(|data| data.partition_index).eq(indexes()));
        let sizes: Vec<_> = partitions
            .iter()
            .filter_map(|data| Some(data.records.as_ref()?.len()))
            .filter(|bytes| *bytes > 0)
            .collect();
        assert!(sizes.len() == expected && sizes.iter().sum::<usize>() <= MIB, "offset {fetch_offset}: {sizes:?}");
    }

    let partitions =
        (0..PARTITIONS).map(|partition_index| share_fetch::FetchPartition { partition_index, ..Default::default() });
    let topics = vec![share_fetch::FetchTopic { partitions: partitions.collect(), ..Default::default() }];
    assert_eq!(
        client.send(&ShareFetchRequest { topics, ..Default::default() }, 1).error_code,
        ErrorCode::INVALID_REQUEST
    );
    broker.assert_within_limit("large requests");
}
