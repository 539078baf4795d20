//! Dead-letter queues of share groups on one broker: Kafka's records and rules, and writes that fail or are interrupted.

use std::time::Duration;

use bytes::Bytes;
use client::{
    AcknowledgeType, Acks, Cluster, Consumer, FetchedRecord, OutgoingRecord, Producer, StartOffset, TopicPartition,
    TransactionalProducer,
};
use protocol::records::Codec;
use serde_json::json;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::{get, send};
use test_support::topics::{create_topic, now_ms, record};

use crate::share_groups::{configure, deliveries, describe, join, run, start, start_with, take, until_equal};
use crate::share_member::Member;

const QUEUE: &str = "dlq.jobs";
const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");
const USE_QUEUE: &str = "errors.deadletterqueue.topic.name=dlq.jobs";
const COPY: &str = "errors.deadletterqueue.copy.record.enable=true";
const FAILURE: &str = "failed to write to a dead-letter queue";

/// Waits until the group has finished every record, and returns the contents of the queue.
async fn finished_queue(broker: &BrokerProcess) -> Vec<FetchedRecord> {
    until_equal(json!(0), async || describe(broker)["positions"][0]["lag"].clone()).await;
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let (mut consumer, mut records) = (Consumer::new(&cluster), Vec::new());
    consumer.assign(&[TopicPartition::new(QUEUE, 0)], StartOffset::Earliest).await.unwrap();
    while records.is_empty() || !consumer.is_caught_up() {
        records.push(consumer.next(DEADLINE).await.unwrap().unwrap());
    }
    records
}

fn text(bytes: &Option<Bytes>) -> &str {
    bytes.as_ref().map_or("null", |bytes| std::str::from_utf8(bytes).unwrap())
}

/// The original offset and the value of each dead-letter record.
fn offsets_and_values(records: &[FetchedRecord]) -> Vec<String> {
    records.iter().map(|record| format!("{}:{}", text(&record.headers[2].1), text(&record.value))).collect()
}

fn replay_in_console(broker: &BrokerProcess, offsets: std::ops::Range<i64>, overwrite_keys: bool) -> serde_json::Value {
    let records: Vec<_> = offsets.map(|offset| json!({ "partition": 0, "offset": offset })).collect();
    let body = json!({ "records": records, "overwrite_keys": overwrite_keys }).to_string();
    serde_json::from_str(&send(&broker.http_address(), "POST", "/api/topics/dlq.jobs/replay", &body).body).unwrap()
}

fn metric(broker: &BrokerProcess, name: &str) -> u64 {
    let prefix = format!("kafka_server_sharegroupmetrics_deadletterqueue{name}{{group=\"workers\"}} ");
    let metrics = get(&broker.http_address(), "/metrics").body;
    metrics.lines().find_map(|line| line.strip_prefix(&prefix)).map_or(0, |value| value.parse().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_and_exhausted_records_get_kafkas_headers() {
    let (broker, cluster) = start_with(4, &["errors.deadletterqueue.auto.create.topics.enable=true"]).await;
    configure(&broker, "share.delivery.count.limit=2");
    let mut consumer = join(&cluster).await;
    let records = take(&mut consumer, 4).await;
    configure(&broker, USE_QUEUE);
    let verdicts =
        [AcknowledgeType::Accept, AcknowledgeType::Reject, AcknowledgeType::Release, AcknowledgeType::Release];
    records.iter().zip(verdicts).for_each(|(record, verdict)| consumer.acknowledge(record, verdict));
    let retried = take(&mut consumer, 2).await;
    assert_eq!(deliveries(&retried), [(2, 2), (3, 2)]);
    consumer.acknowledge(&retried[0], AcknowledgeType::Release);
    consumer.close().await.unwrap();

    let line = |record: &FetchedRecord| {
        let headers: Vec<_> = record.headers.iter().map(|(name, value)| format!("{name}:{}", text(value))).collect();
        format!("{} {} {}", headers.join(","), text(&record.key), text(&record.value))
    };
    let expected = |offset, count, message| {
        format!(
            "__dlq.errors.topic:jobs,__dlq.errors.partition:0,__dlq.errors.offset:{offset},__dlq.errors.group:workers,\
             __dlq.errors.delivery.count:{count},__dlq.errors.message:{message} null null"
        )
    };
    let exhausted = "Offset delivery count exceeded the threshold.";
    assert_eq!(
        finished_queue(&broker).await.iter().map(line).collect::<Vec<_>>(),
        [expected(1, 1, "Offset rejected by client."), expected(2, 2, exhausted), expected(3, 2, exhausted)]
    );
    assert_eq!([metric(&broker, "recordcount"), metric(&broker, "failedproducerequestspersec")], [3, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_wait_for_a_usable_topic_and_each_problem_is_logged_once() {
    let (broker, _) = start_with(2, &["errors.deadletterqueue.topic.name.prefix=un"]).await;
    configure(&broker, "errors.deadletterqueue.topic.name=unprefixed");
    // A name that was valid when it was set does not block changes of other settings.
    let broker = broker.restart_with(&["errors.deadletterqueue.topic.name.prefix=dlq."]);
    configure(&broker, "share.delivery.count.limit=3");
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let mut consumer = join(&cluster).await;
    for record in take(&mut consumer, 2).await {
        consumer.acknowledge(&record, AcknowledgeType::Reject);
    }
    assert!(consumer.commit().await.is_empty());

    broker.await_line(&[FAILURE, "does not start with 'dlq.'"]);
    configure(&broker, USE_QUEUE);
    broker.await_line(&[FAILURE, "does not exist; create it"]);
    create_topic(&cluster, QUEUE, 1, &[("cleanup.policy", "compact")]).await;
    broker.await_line(&[FAILURE, "set errors.deadletterqueue.group.enable=true on it"]);
    run(&broker, "kafka-configs --alter --topic dlq.jobs --add-config errors.deadletterqueue.group.enable=true")
        .unwrap();
    broker.await_line(&[FAILURE, "set its cleanup.policy to delete"]);
    let failures = metric(&broker, "failedproducerequestspersec");
    until_equal(true, async || metric(&broker, "failedproducerequestspersec") > failures).await;
    assert_eq!(broker.log().matches(FAILURE).count(), 4, "{}", broker.log());
    let position = &describe(&broker)["positions"][0];
    assert_eq!(json!([position["lag"], position["deliveries"]["dead_lettering"]]), json!([2, 2]));
    assert!(consumer.poll(2, Duration::from_millis(100)).await.unwrap().is_empty());

    run(&broker, "kafka-configs --alter --topic dlq.jobs --add-config cleanup.policy=delete").unwrap();
    assert_eq!(offsets_and_values(&finished_queue(&broker).await), ["0:null", "1:null"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_after_a_crash_without_any_member() {
    let (mut broker, cluster) = start(3).await;
    configure(&broker, &format!("{USE_QUEUE},{COPY}"));
    run(&broker, "consume jobs --share --group workers -n 3 --reject").unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{"version":1,"partitions":[{"topic":"jobs","partition":0,"offset":1}]}"#).unwrap();
    run(&broker, &format!("kafka-delete-records --offset-json-file {}", file.path().display())).unwrap();
    broker.crash();
    drop(cluster);

    let broker = broker.restart_with(&["errors.deadletterqueue.auto.create.topics.enable=true"]);
    assert_eq!(offsets_and_values(&finished_queue(&broker).await), ["0:null", "1:1", "2:2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_the_queue_or_resetting_the_group_releases_waiting_records() {
    let (broker, _) = start(2).await;
    configure(&broker, USE_QUEUE);
    run(&broker, "consume jobs --share --group workers -n 1 --reject").unwrap();
    broker.await_line(&[FAILURE]);
    run(&broker, "kafka-configs --alter --group workers --delete-config errors.deadletterqueue.topic.name").unwrap();
    until_equal(json!(1), async || describe(&broker)["positions"][0]["committed"].clone()).await;

    configure(&broker, USE_QUEUE);
    run(&broker, "consume jobs --share --group workers -n 1 --reject").unwrap();
    run(&broker, "group reset workers --to earliest").unwrap();
    assert_eq!(run(&broker, "consume jobs --share --group workers -n 2").unwrap(), "0\n1\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_share_partition_that_stays_loaded_notices_a_reset() {
    let (broker, cluster) = start(1).await;
    configure(&broker, USE_QUEUE);
    // This session belongs to no member, so it keeps the share partition loaded without preventing the reset.
    let mut session = Member::new(&broker, &cluster, "jobs", "session").await;
    run(&broker, "consume jobs --share --group workers -n 1 --reject").unwrap();
    session.fetch(0, 0).await;
    until_equal(true, async || metric(&broker, "failedproducerequestspersec") >= 2).await;

    run(&broker, "group reset workers --to earliest").unwrap();
    assert_eq!(run(&broker, "consume jobs --share --group workers -n 1").unwrap(), "0\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_are_split_to_fit_the_topic_and_an_oversized_one_has_only_headers() {
    const RECORDS: usize = 300;
    const OVERSIZED: usize = 150;
    let (broker, cluster) = start(1).await;
    create_topic(&cluster, QUEUE, 1, &[ENABLED, ("max.message.bytes", "20000")]).await;
    configure(&broker, &format!("{USE_QUEUE},{COPY}"));
    let value = |offset: usize| format!("{offset:>width$}", width = if offset == OVERSIZED { 20_000 } else { 3_000 });
    let keyed = |offset: usize| OutgoingRecord { key: Some(offset.to_string().into()), ..record(&value(offset)) };
    let records: Vec<_> = (1..=RECORDS).map(keyed).collect();
    for (batch, codec) in records.chunks(100).zip([Codec::Zstd, Codec::Gzip, Codec::None]) {
        Producer::new(&cluster, Acks::All, codec).send("jobs", 0, batch).await.unwrap();
    }
    let mut consumer = join(&cluster).await;
    for acquired in take(&mut consumer, RECORDS + 1).await {
        let is_accepted = acquired.record.offset % 7 == 0;
        consumer.acknowledge(&acquired, if is_accepted { AcknowledgeType::Accept } else { AcknowledgeType::Reject });
    }
    consumer.close().await.unwrap();

    let (queue, rejected) = (finished_queue(&broker).await, (1..=RECORDS).filter(|offset| offset % 7 != 0));
    assert_eq!(queue.len(), rejected.clone().count());
    for (found, offset) in queue.iter().zip(rejected) {
        let expected = if offset == OVERSIZED { OutgoingRecord::default() } else { keyed(offset) };
        assert_eq!(text(&found.headers[2].1), offset.to_string());
        assert!(found.key == expected.key && found.value == expected.value, "the copy of {offset} differs");
    }
    broker.await_line(&["without its key and value", "offset=150"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_prefers_the_original_then_the_copy_and_invents_no_tombstone() {
    let (broker, cluster) = start(4).await;
    let traced = OutgoingRecord { headers: vec![("trace".into(), Some("t".into()))], ..record("4") };
    Producer::new(&cluster, Acks::All, Codec::None).send("jobs", 0, &[traced]).await.unwrap();
    create_topic(&cluster, QUEUE, 1, &[ENABLED]).await;
    configure(&broker, USE_QUEUE);
    let mut consumer = join(&cluster).await;
    let records = take(&mut consumer, 5).await;
    // Offsets 0 and 3 have no copy.
    for (offsets, copies) in [(&[0, 3][..], false), (&[1, 2, 4], true)] {
        configure(&broker, &format!("errors.deadletterqueue.copy.record.enable={copies}"));
        offsets.iter().for_each(|offset| consumer.acknowledge(&records[*offset], AcknowledgeType::Reject));
        assert!(consumer.commit().await.values().all(|code| !code.is_error()));
        let count = async || run(&broker, "consume dlq.jobs -e").unwrap().lines().count();
        until_equal(if copies { 5 } else { 2 }, count).await;
    }
    // The filter sees the originals, although the queue has neither this value nor this header.
    let report = run(&broker, "replay dlq.jobs --dry-run --filter value==3||headers.trace -o json").unwrap();
    let expected = json!({"dry_run": true, "replayed": {"jobs": 2}, "skipped": 0, "complete": true});
    assert_eq!(serde_json::from_str(&report).ok(), Some(expected));
    run(&broker, "topic purge jobs --partition 0 --before 2").unwrap();
    let replayed = || run(&broker, "consume jobs -e --offset 5 --format %s(%h)").unwrap();

    let error = run(&broker, "replay dlq.jobs").unwrap_err();
    assert!(error.contains("offset 0 of jobs-0 is gone") && error.contains("skipped 1 of"), "{error}");
    assert_eq!(replayed(), "3()1()2()4(trace=t)");

    let report = replay_in_console(&broker, 0..6, false);
    assert_eq!(json!([report["replayed"], report["complete"]]), json!([{"jobs": 4}, true]));
    let reasons = report["skipped"].to_string();
    assert!(reasons.contains("offset 0 of jobs-0 is gone") && reasons.contains("no such record"), "{reasons}");
    assert_eq!(replayed(), "3()1()2()4(trace=t)".repeat(2));

    assert!(run(&broker, "replay jobs").unwrap_err().contains("its headers name no topic"));
    run(&broker, "topic delete jobs").unwrap();
    assert!(run(&broker, "replay dlq.jobs").unwrap_err().contains("partition jobs-0 does not exist"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_skips_what_is_aborted_or_too_large_or_would_replace_a_key() {
    let (broker, cluster) = start(0).await;
    let keyed = |value: &str| OutgoingRecord { key: Some("k".into()), timestamp_ms: now_ms(), ..record(value) };
    let mut producer = Producer::new(&cluster, Acks::All, Codec::Zstd);
    producer.send("jobs", 0, &[keyed("first"), keyed(&"x".repeat(2 << 20)), keyed("last")]).await.unwrap();
    let mut transactional = TransactionalProducer::new(&cluster, Codec::None, "t", DEADLINE).await.unwrap();
    transactional.send("jobs", 0, &[keyed("aborted")]).await.unwrap();
    transactional.end(false).await.unwrap();
    create_topic(&cluster, QUEUE, 1, &[ENABLED]).await;
    configure(&broker, USE_QUEUE);
    let mut consumer = join(&cluster).await;
    take(&mut consumer, 4).await.iter().for_each(|record| consumer.acknowledge(record, AcknowledgeType::Reject));
    consumer.close().await.unwrap();
    assert_eq!(finished_queue(&broker).await.len(), 4);

    let error = run(&broker, "replay dlq.jobs").unwrap_err();
    assert!(error.contains("offset 1 of dlq.jobs-0: too large") && error.contains("was aborted"), "{error}");
    run(&broker, "config set --topic jobs cleanup.policy=compact").unwrap();
    assert!(run(&broker, "replay dlq.jobs").unwrap_err().contains("--overwrite-keys"));
    run(&broker, "replay dlq.jobs --overwrite-keys -z zstd --filter headers['__dlq.errors.offset']==1").unwrap();
    assert_eq!(run(&broker, "consume jobs -e --offset 5 --format %S,").unwrap(), "5,4,2097152,");

    assert!(replay_in_console(&broker, 0..1, false)["skipped"].to_string().contains("jobs is compacted"));
    let report = replay_in_console(&broker, 0..4, true);
    let skipped: Vec<_> = report["skipped"].as_array().unwrap().iter().map(|record| &record["offset"]).collect();
    assert_eq!(json!([report["replayed"], skipped]), json!([{"jobs": 2}, [1, 3]]), "{report}");
}
