//! Time-based and size-based retention, and the offset reset of a consumer that fell behind.

use std::time::Instant;

use client::{Acks, Cluster, Producer, StartOffset, TopicPartition, list_offsets};
use protocol::ErrorCode;
use protocol::records::Codec;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{create_topic, now_ms};

use crate::total_retention::{alter_config, consume_offsets, fetch_error, write_large_records};

const SMALL_SEGMENTS: (&str, &str) = ("segment.bytes", "1048576");
const HOUR_MS: i64 = 3_600_000;

/// Waits until the log start offset is `start`.
async fn await_log_start_offset(broker: &BrokerProcess, cluster: &Cluster, topic: &str, start: i64) {
    let topic_partition = TopicPartition { topic: topic.into(), partition: 0 };
    let started = Instant::now();
    loop {
        let found = list_offsets(cluster, std::slice::from_ref(&topic_partition), StartOffset::Earliest).await.unwrap()
            [&topic_partition];
        if found == start {
            return;
        }
        assert!(found < start && started.elapsed() < DEADLINE, "{topic} starts at offset {found}:\n{}", broker.log());
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn retention_deletes_segments_by_age_and_size_and_consumers_reset() {
    let mut broker = BrokerProcess::start(&["log.retention.check.interval.ms=50"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "aged", 1, &[SMALL_SEGMENTS, ("retention.ms", "-1")]).await;
    create_topic(&cluster, "sized", 1, &[SMALL_SEGMENTS, ("retention.bytes", "2000000")]).await;
    create_topic(&cluster, "kept", 1, &[SMALL_SEGMENTS, ("retention.ms", "-1"), ("retention.bytes", "-1")]).await;
    create_topic(&cluster, "compact", 1, &[SMALL_SEGMENTS, ("retention.ms", "1000"), ("cleanup.policy", "compact")])
        .await;
    // Each segment holds two records. In `aged`, the first three records are older than the two-hour retention set
    // below, so only the first segment expires.
    let old_ms = now_ms() - 4 * HOUR_MS;
    for topic in ["kept", "compact", "sized"] {
        write_large_records(&cluster, topic, 7, old_ms).await;
    }
    write_large_records(&cluster, "aged", 3, old_ms).await;
    write_large_records(&cluster, "aged", 4, now_ms() - HOUR_MS).await;
    assert_eq!(alter_config(&cluster, 2, "aged", "retention.ms", "7200000").await, ErrorCode::NONE);

    await_log_start_offset(&broker, &cluster, "aged", 2).await;
    // Each record is 0.5 MB. Deleting the first segment leaves more than the retention size, but deleting the second
    // would not.
    await_log_start_offset(&broker, &cluster, "sized", 2).await;
    assert_eq!(fetch_error(&cluster, "aged", 1).await, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(consume_offsets(&cluster, "aged", 0, 7).await, [2, 3, 4, 5, 6]);

    // Wait for the segment files to be deleted, which happens after the log start offset moves. If the broker were
    // killed in between, it would repeat the retention pass after the restart.
    let started = Instant::now();
    while ["aged-0", "sized-0"].iter().any(|log| broker.data_dir().join(log).join("00000000000000000000.log").exists())
    {
        assert!(started.elapsed() < DEADLINE, "the first segment was not deleted:\n{}", broker.log());
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(consume_offsets(&cluster, "aged", 0, 7).await, [2, 3, 4, 5, 6], "the same records remain after a crash");
    assert_eq!(consume_offsets(&cluster, "sized", 0, 7).await, [2, 3, 4, 5, 6]);
    for topic in ["kept", "compact"] {
        assert_eq!(consume_offsets(&cluster, topic, 0, 7).await, [0, 1, 2, 3, 4, 5, 6], "{topic}");
    }
}

#[tokio::test]
async fn fully_expired_active_segment_is_deleted() {
    let broker = BrokerProcess::start(&["log.retention.check.interval.ms=50"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "log", 1, &[("retention.ms", "3600000")]).await;
    write_large_records(&cluster, "log", 3, now_ms() - 2 * HOUR_MS).await;
    await_log_start_offset(&broker, &cluster, "log", 3).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let record = client::OutgoingRecord { value: Some("after".into()), timestamp_ms: now_ms(), ..Default::default() };
    producer.send("log", 0, &[record]).await.unwrap();
    assert_eq!(consume_offsets(&cluster, "log", 0, 4).await, [3], "offsets continue from the log end");
}
