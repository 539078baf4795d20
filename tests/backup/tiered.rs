//! Tiered storage.

use std::collections::BTreeMap;

use client::{Acks, Cluster, Consumer, Isolation, OutgoingRecord, Producer, StartOffset, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::records::Codec;
use test_support::backup::{TIERED, assert_fails, await_eviction, offset_at, run, wait_until};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::fake_s3::Mode;
use test_support::http_client::send;
use test_support::partition_reader::read_partition;
use test_support::topics::create_topic;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol, await_committed_values};
use tokio::task::JoinSet;

use crate::fixture::*;

#[tokio::test]
async fn every_kind_of_reader_sees_evicted_records() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    assert_eq!(offset_at(&broker.address, "events", "earliest-pending-upload"), Some(0));
    produce(&cluster, "events", 0, 0..600).await;
    await_eviction(&broker, "events");

    let (broker, cluster) = connect(broker.restart()).await;
    for (time, offset) in [
        ("earliest", 0),
        ("latest-tiered", 599),
        ("earliest-pending-upload", 600),
        ("max-timestamp", 599),
        ("3331", 334),
        ("0", 0),
    ] {
        assert_eq!(offset_at(&broker.address, "events", time), Some(offset), "{time}");
    }
    assert_eq!(offset_at(&broker.address, "events", "6000"), None);
    assert_records(&cluster, "events", 0..600).await;
    assert_records(&cluster, "events", 333..600).await;
    run(&broker.address, "group reset workers --share --topic events --to earliest");
    assert_eq!(run(&broker.address, "consume events --share --group workers -n 600").lines().count(), 600);
    let found =
        send(&broker.http_address(), "GET", "/api/topics/events/messages?contains=00000002500000000250", "").body;
    assert!(found.contains("\"offset\":250"), "{found:.300}");
    let legacy = async { while fetch(&cluster, 3, &[("events", 5)]).await.remove(0).records.unwrap().is_empty() {} };
    tokio::time::timeout(DEADLINE, legacy).await.unwrap();
    assert!(metric(&broker, "kafka_server_brokertopicmetrics_remotefetchbytes_total{topic=\"events\"}") > 6e6);
    assert!((6e6..6.1e6).contains(&metric(&broker, "kafka_server_brokertopicmetrics_remotelogsizebytes")));
}

#[tokio::test]
async fn read_committed_is_exact_from_every_offset() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &[]).await;
    let (mut random, mut producers) = (fastrand::Rng::with_seed(7), Vec::new());
    for id in ["a", "b", "c"] {
        producers
            .push((RawTransactionalProducer::init(&cluster, id, TransactionProtocol::V1, 600_000).await, Vec::new()));
    }
    let mut committed = Vec::new();
    for step in 0..63 {
        let (producer, open) = &mut producers[if step < 60 { random.usize(..3) } else { step % 3 }];
        open.push(format!("{step:05}").repeat(15_000));
        assert_eq!(producer.send("events", 0, &[open.last().unwrap()]).await, ErrorCode::NONE);
        if step >= 60 || random.u8(..3) == 0 {
            let commits = step >= 60 || random.bool();
            assert_eq!(producer.end(commits).await, ErrorCode::NONE);
            committed.extend(open.drain(..).filter(|_| commits));
        }
    }
    committed.sort();
    await_committed_values(&cluster, "events", 0, &committed.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let read_from = async |offset: i64, count: usize| {
        let (mut consumer, mut offsets) = (Consumer::new(&cluster).isolation(Isolation::ReadCommitted), Vec::new());
        consumer.assign_at(BTreeMap::from([(TopicPartition::new("events", 0), offset)]), None);
        while offsets.len() < count {
            offsets.push(consumer.next(DEADLINE).await.unwrap().unwrap().offset);
        }
        offsets
    };
    let local = read_from(0, committed.len()).await;
    run(&broker.address, "config set --topic events remote.storage.enable=true local.retention.ms=1");
    await_eviction(&broker, "events");
    for start in 0..*local.last().unwrap() {
        let expected: Vec<i64> = local.iter().copied().filter(|offset| *offset >= start).take(8).collect();
        assert_eq!(read_from(start, expected.len()).await, expected, "from {start}");
    }
}

#[tokio::test]
async fn deletion_and_retention_cover_both_tiers_and_free_the_bucket() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..800).await;
    await_eviction(&broker, "events");
    run(&broker.address, "topic purge events --partition 0 --before 155");
    let (broker, cluster) = connect(broker.restart()).await;
    let start = || offset_at(&broker.address, "events", "earliest").unwrap();
    assert_eq!((start(), offset_at(&broker.address, "events", "0")), (155, Some(155)));
    assert_eq!(fetch(&cluster, 12, &[("events", 154)]).await[0].error_code, ErrorCode::OFFSET_OUT_OF_RANGE);

    run(&broker.address, "config set --topic events retention.bytes=3000000");
    wait_until("retention by size applies", || start() > 155);
    assert!((395..=500).contains(&start()), "{}", start());
    assert_records(&cluster, "events", start()..800).await;

    run(&broker.address, "config set --topic events retention.ms=1000");
    wait_until("the slices are deleted", || keys(&store, "slices").is_empty());
    assert_eq!(start(), 800);
    run(&broker.address, "config set --topic events retention.ms=-1");
    produce(&cluster, "events", 0, 800..900).await;
    await_eviction(&broker, "events");
    assert_records(&cluster, "events", 800..900).await;
}

/// The moment of entry cannot be chosen, so deletions run on many new partitions at once.
#[tokio::test]
async fn deletions_last_while_partitions_enter_tiered_storage() {
    const PARTITIONS: i32 = 16;
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS]).await;
    run(&broker.address, "backup now");
    for round in 0..5 {
        let topic = format!("events-{round}");
        create_topic(&cluster, &topic, PARTITIONS, &TIERED).await;
        let delete = |partition| delete_one_by_one(broker.address.clone(), topic.clone(), partition);
        (0..PARTITIONS).map(delete).collect::<JoinSet<_>>().join_all().await;
    }
}

async fn delete_one_by_one(address: String, topic: String, partition_index: i32) {
    const RECORDS: i64 = 20;
    let cluster = Cluster::connect(&address, "test").await.unwrap();
    produce(&cluster, &topic, partition_index, 0..RECORDS).await;
    for offset in 1..=RECORDS {
        let partitions = vec![DeleteRecordsPartition { partition_index, offset }];
        let topics = vec![DeleteRecordsTopic { name: topic.as_str().into(), partitions }];
        let request = DeleteRecordsRequest { topics, timeout_ms: 10_000 };
        let response = cluster.any().await.unwrap().send(&request).await.unwrap();
        assert_eq!(response.topics[0].partitions[0].low_watermark, offset, "{topic}-{partition_index}");
    }
}

#[tokio::test]
async fn the_disk_budget_evicts_only_uploaded_records_and_spares_other_topics() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &["ottla.log.retention.total.bytes=8388608"]).await;
    create_topic(&cluster, "plain", 1, &[("segment.bytes", "1048576")]).await;
    create_topic(&cluster, "events", 1, &[("remote.storage.enable", "true")]).await;
    create_topic(&cluster, "eager", 1, &TIERED).await;
    produce(&cluster, "plain", 0, 0..300).await;
    run(&broker.address, "backup now");
    store.set_mode(Mode::Down);
    produce(&cluster, "eager", 0, 0..200).await;
    produce(&cluster, "events", 0, 0..1200).await;
    wait_until("the budget has closed a segment", || {
        metric(&broker, "kafka_server_brokertopicmetrics_remotecopylagsegments{topic=\"events\"}") > 0.0
    });
    broker.await_line(&["cannot upload records"]);
    assert_records(&cluster, "events", 0..1200).await;
    assert_records(&cluster, "eager", 0..200).await;

    store.set_mode(Mode::Healthy);
    wait_until("the logs fit", || metric(&broker, "kafka_log_log_size{topic=\"events\",partition=\"0\"}") < 5.4e6);
    assert_records(&cluster, "events", 0..1200).await;
    assert_records(&cluster, "plain", 0..300).await;
}

#[tokio::test]
async fn low_disk_space_evicts_without_any_setting() {
    let volume = rustix::fs::statvfs(std::env::temp_dir()).unwrap();
    let left_bytes = (volume.f_blocks * volume.f_frsize / 8).min(4 << 30);
    let reserve = format!("ottla.log.reserve.bytes={}", (volume.f_bavail * volume.f_frsize).saturating_sub(left_bytes));
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[&reserve]).await;
    create_topic(&cluster, "events", 1, &[("remote.storage.enable", "true")]).await;
    produce(&cluster, "events", 0, 0..300).await;
    wait_until("records are evicted", || offset_at(&broker.address, "events", "earliest-local") > Some(0));
    assert_records(&cluster, "events", 0..300).await;
}

#[tokio::test]
async fn more_partitions_than_fit_in_memory_are_all_read_without_thrashing() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &["ottla.memory.limit=64MiB"]).await;
    create_topic(&cluster, "events", 24, &TIERED).await;
    for partition in (0..24).rev() {
        produce(&cluster, "events", partition, 0..200).await;
    }
    await_eviction(&broker, "events");
    let (mut consumer, mut next) = (Consumer::new(&cluster), [0; 24]);
    let partitions: Vec<_> = (0..24).map(|index| TopicPartition::new("events", index)).collect();
    consumer.assign(&partitions, StartOffset::Earliest).await.unwrap();
    for _ in 0..24 * 200 {
        let record = consumer.next(DEADLINE).await.unwrap().unwrap();
        assert_eq!(record.offset, next[record.partition as usize]);
        next[record.partition as usize] += 1;
    }
    assert!(metric(&broker, "kafka_server_brokertopicmetrics_remotefetchbytes_total") < 3.0 * 48e6);
}

#[tokio::test]
async fn settings_follow_kafkas_rules() {
    // Earlier releases ignored this setting, whatever its value.
    let plain = BrokerProcess::start(&["log.local.retention.ms=-5"]);
    plain.await_line(&["log.local.retention.ms", "it is ignored"]);
    assert_fails(&plain.address, "topic create events -c remote.storage.enable=true", "ottla.bucket");
    assert_fails(&plain.address, "backup now", "ottla.bucket");

    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..100).await;
    await_eviction(&broker, "events");
    for (change, message) in [
        ("set --topic events cleanup.policy=compact", "compact"),
        ("set --topic events retention.bytes=10 local.retention.bytes=11", "must not be more than retention.bytes"),
        ("set --topic events remote.log.copy.disable=true", "must be -2"),
        ("set --topic events remote.storage.enable=false", "remote.log.delete.on.disable"),
        ("unset --topic events remote.storage.enable", "remote.log.delete.on.disable"),
    ] {
        assert_fails(&broker.address, &format!("config {change}"), message);
    }
    run(&broker.address, "config set --topic events remote.storage.enable=false remote.log.delete.on.disable=true");
    assert_eq!(offset_at(&broker.address, "events", "earliest"), Some(100));
    produce(&cluster, "events", 0, 100..110).await;
    run(&broker.address, "backup now");
    let (restored, cluster) = start(&url, &[RESTORE]).await;
    assert_eq!(offset_at(&restored.address, "events", "earliest"), Some(100));
    assert_records(&cluster, "events", 100..110).await;
}

#[tokio::test]
async fn values_that_compaction_has_erased_stay_erased_when_the_topic_is_tiered() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &["log.cleaner.backoff.ms=50"]).await;
    create_topic(&cluster, "table", 1, &[("segment.bytes", "1048576"), ("min.cleanable.dirty.ratio", "0")]).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for _ in 0..2 {
        producer.send("table", 0, &vec![OutgoingRecord { key: Some("key".into()), ..numbered(1) }; 80]).await.unwrap();
    }
    run(&broker.address, "backup now");
    run(&broker.address, "config set --topic table cleanup.policy=compact");
    broker.await_line(&["log compacted"]);
    let count = async || read_partition(&cluster, "table", 0).await.unwrap().records.len();
    assert_eq!(count().await, 81);
    run(
        &broker.address,
        "config set --topic table cleanup.policy=delete remote.storage.enable=true local.retention.ms=1",
    );
    await_eviction(&broker, "table");
    assert_eq!(count().await, 81);
}
