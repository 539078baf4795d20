//! Share groups on one broker: delivery, durability, transactions, the command-line tools, the console and metrics.

use std::fmt::Debug;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use client::{AcknowledgeType, Acks, AcquiredRecord, Cluster, OutgoingRecord, Producer, ShareConsumer};
use protocol::ErrorCode;
use protocol::records::Codec;
use serde_json::{Value, json};
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::{get, send};
use test_support::topics::{create_topic, now_ms, record, record_of_size};
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol};

use crate::share_member::{Member, acquired_count};

const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=2",
    "share.coordinator.state.topic.num.partitions=2",
    "group.share.min.record.lock.duration.ms=1000",
    "group.share.min.heartbeat.interval.ms=100",
    "group.share.heartbeat.interval.ms=100",
];

/// Runs `ottla` with the words of `line` and the broker's address. Returns standard output, or standard error on failure.
pub(crate) fn run(broker: &BrokerProcess, line: &str) -> Result<String, String> {
    let mut command = ottla();
    command.args(line.split(' ')).args(["--bootstrap-server", &broker.address]);
    let output = run_to_completion(command, "");
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// Starts a broker with the topic `jobs`, whose one batch has `count` records. The group `workers` starts before them.
pub(crate) async fn start(count: i64) -> (BrokerProcess, Cluster) {
    start_with(count, &[]).await
}

pub(crate) async fn start_with(count: i64, settings: &[&str]) -> (BrokerProcess, Cluster) {
    let broker = BrokerProcess::start(&[SETTINGS, settings].concat());
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "jobs", 1, &[("retention.ms", "-1")]).await;
    run(&broker, "group reset workers --share --topic jobs --to earliest").unwrap();
    let records: Vec<_> = (0..count).map(|number| record(&number.to_string())).collect();
    Producer::new(&cluster, Acks::All, Codec::None).send("jobs", 0, &records).await.unwrap();
    (broker, cluster)
}

pub(crate) fn configure(broker: &BrokerProcess, setting: &str) {
    run(broker, &format!("kafka-configs --alter --group workers --add-config {setting}")).unwrap();
}

pub(crate) async fn join(cluster: &Cluster) -> ShareConsumer {
    ShareConsumer::join(cluster, "workers", &["jobs".to_owned()]).await.unwrap()
}

pub(crate) async fn take(consumer: &mut ShareConsumer, count: usize) -> Vec<AcquiredRecord> {
    let (started, mut records) = (Instant::now(), Vec::new());
    while records.len() < count {
        assert!(started.elapsed() < DEADLINE, "[timeout] only {:?} arrived", deliveries(&records));
        records.extend(consumer.poll((count - records.len()) as i32, Duration::from_secs(1)).await.unwrap());
    }
    records
}

/// The offset and the delivery count of each record.
pub(crate) fn deliveries(records: &[AcquiredRecord]) -> Vec<(i64, i16)> {
    records.iter().map(|acquired| (acquired.record.offset, acquired.delivery_count)).collect()
}

/// Calls a route of the console, which must succeed.
fn api(broker: &BrokerProcess, method: &str, path: &str, body: &str) -> Value {
    let response = send(&broker.http_address(), method, &format!("/api/{path}"), body);
    assert_eq!(response.status, 200, "{path}: {}", response.body);
    serde_json::from_str(&response.body).unwrap()
}

pub(crate) fn describe(broker: &BrokerProcess) -> Value {
    serde_json::from_str(&run(broker, "group describe workers -o json").unwrap()).unwrap()
}

/// Polls until `probe` returns `expected`.
pub(crate) async fn until_equal<T: PartialEq + Debug>(expected: T, mut probe: impl AsyncFnMut() -> T) {
    let started = Instant::now();
    loop {
        let found = probe().await;
        if found == expected {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] expected {expected:?}, found {found:?}");
        tokio::time::sleep(Duration::from_millis(20)).await; // poll interval
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmed_acknowledgements_survive_a_crash_and_unfinished_records_return() {
    let (mut broker, cluster) = start(6).await;
    let mut consumer = join(&cluster).await;
    let records = take(&mut consumer, 5).await;
    consumer.acknowledge(&records[1], AcknowledgeType::Accept);
    consumer.acknowledge(&records[2], AcknowledgeType::Release);
    consumer.acknowledge(&records[3], AcknowledgeType::Reject);
    assert!(consumer.commit().await.is_empty());
    broker.crash();
    drop(consumer);

    let partitions = (0..2).map(|index| format!("__share_group_state-{index}/00000000000000000000.log"));
    let files = partitions.map(|name| broker.data_dir().join(name)).filter(|file| file.exists());
    let files: Vec<_> = files.map(|file| file.display().to_string()).collect();
    let broker = broker.restart();
    let mut dump = ottla();
    dump.args(["kafka-dump-log", "--share-group-state-decoder", "--files", &files.join(",")]);
    let dumped = String::from_utf8(run_to_completion(dump, "").stdout).unwrap();
    let rejected = r#"{"firstOffset":3,"lastOffset":3,"deliveryState":4,"deliveryCount":1}"#;
    assert!(dumped.contains(r#""groupId":"workers""#) && dumped.contains(rejected), "{dumped}");
    assert_eq!(describe(&broker)["positions"][0]["lag"], 4);
    let mut consumer = join(&Cluster::connect(&broker.address, "test").await.unwrap()).await;
    assert_eq!(deliveries(&take(&mut consumer, 4).await), [(0, 1), (2, 2), (4, 1), (5, 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_move_to_another_member_when_a_lock_expires_or_a_connection_closes() {
    let (broker, cluster) = start(4).await;
    let (mut first, mut second, mut third) = (join(&cluster).await, join(&cluster).await, join(&cluster).await);
    assert_eq!(deliveries(&take(&mut first, 2).await), [(0, 1), (1, 1)]);
    configure(&broker, "share.record.lock.duration.ms=1000");
    let expiring = take(&mut second, 2).await;
    assert_eq!(deliveries(&expiring), [(2, 1), (3, 1)]);
    configure(&broker, "share.record.lock.duration.ms=60000");

    assert_eq!(deliveries(&take(&mut third, 2).await), [(2, 2), (3, 2)]);
    second.acknowledge(&expiring[0], AcknowledgeType::Accept);
    assert_eq!(second.commit().await.into_values().collect::<Vec<_>>(), [ErrorCode::INVALID_RECORD_STATE]);
    drop(first);
    assert_eq!(deliveries(&take(&mut third, 2).await), [(0, 2), (1, 2)]);

    let counts = json!({ "in_flight": 4, "retrying": 4, "dead_lettering": 0, "max_delivery_count": 2 });
    assert_eq!(describe(&broker)["positions"][0]["deliveries"], counts);
    assert_eq!(api(&broker, "GET", "groups/workers", "")["partitions"][0]["deliveries"], counts);
    let table = run(&broker, "group describe workers").unwrap();
    assert_eq!(
        table.lines().nth(2).unwrap().split_whitespace().collect::<Vec<_>>(),
        "jobs 0 0 4 4 4 4 0 2".split(' ').collect::<Vec<_>>()
    );

    let metrics = get(&broker.http_address(), "/metrics").body;
    for line in [
        "ottla_share_lock_timeouts_total 2",
        "ottla_share_records_in_flight{group=\"workers\"} 4",
        "ottla_share_partitions 1",
        "kafka_server_sharesessioncache_sharesessionscount 2",
        "kafka_server_group_coordinator_metrics_share_group_count{state=\"Stable\"} 1",
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} is missing in:\n{metrics}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_committed_skips_aborted_transactions_and_deleted_records() {
    let (broker, cluster) = start(3).await;
    configure(&broker, "share.isolation.level=read_committed");
    let mut producer = RawTransactionalProducer::init(&cluster, "jobs", TransactionProtocol::V2, 60_000).await;
    for (value, is_committed) in [("aborted", false), ("committed", true), ("aborted", false)] {
        assert_eq!(producer.send("jobs", 0, &[value]).await, ErrorCode::NONE);
        assert_eq!(producer.end(is_committed).await, ErrorCode::NONE);
    }
    assert_eq!(producer.send("jobs", 0, &["last"]).await, ErrorCode::NONE);
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{"version":1,"partitions":[{"topic":"jobs","partition":0,"offset":2}]}"#).unwrap();
    run(&broker, &format!("kafka-delete-records --offset-json-file {}", file.path().display())).unwrap();

    assert_eq!(run(&broker, "consume jobs --share --group workers -n 3").unwrap(), "2\ncommitted\nlast\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_and_console_manage_a_share_group() {
    let (broker, cluster) = start(5).await;
    assert_eq!(run(&broker, "consume jobs --share --group workers -n 2").unwrap(), "0\n1\n");
    assert_eq!(run(&broker, "consume jobs --share --group workers -n 1 --release").unwrap(), "2\n");
    let group = describe(&broker);
    let position = &group["positions"][0];
    assert_eq!(
        json!([group["type"], group["state"], position["committed"], position["lag"]]),
        json!(["share", "Empty", 2, 3])
    );
    let counts = json!({ "in_flight": 0, "retrying": 1, "dead_lettering": 0, "max_delivery_count": 1 });
    assert_eq!(position["deliveries"], counts);
    let listed = api(&broker, "GET", "groups?lag=true", "");
    assert_eq!(json!([listed["groups"][0]["protocol"], listed["groups"][0]["lag"]]), json!(["share", 3]), "{listed}");
    let shown = api(&broker, "GET", "groups/workers?behind=true", "");
    assert_eq!(json!([shown["lag"], shown["partitions"][0]["committed"]]), json!([3, 2]), "{shown}");
    let refused = run(&broker, "consume jobs --group workers -n 1").unwrap_err();
    assert!(refused.contains("INCONSISTENT_GROUP_PROTOCOL"), "{refused}");

    let consumer = join(&cluster).await;
    for line in ["group reset workers --to earliest", "group delete workers", "group delete-offsets workers jobs"] {
        let refused = run(&broker, line).unwrap_err();
        assert!(refused.contains("NON_EMPTY_GROUP"), "{line}: {refused}");
    }
    consumer.close().await.unwrap();
    run(&broker, "group reset workers --to -1").unwrap();
    let measured =
        run(&broker, "kafka-share-consumer-perf-test --topic jobs --group workers --num-records 4 --threads 2");
    assert_eq!(measured.as_ref().unwrap().lines().last().unwrap().split(", ").nth(5), Some("4"), "{measured:?}");

    assert_eq!(api(&broker, "POST", "groups/workers/offsets", r#"{"to":{"offset":3}}"#)["again"], 2);
    assert_eq!(describe(&broker)["positions"][0]["committed"], 3);
    api(&broker, "DELETE", "groups/workers/offsets?topic=jobs", "");
    assert_eq!(describe(&broker)["positions"], json!([]));
    run(&broker, "group reset workers --topic jobs --to latest").unwrap();

    // A deleted group's progress must not return with its name.
    run(&broker, "group delete workers").unwrap();
    configure(&broker, "share.auto.offset.reset=earliest");
    assert_eq!(run(&broker, "consume jobs --share --group workers -n 1").unwrap(), "0\n");
    run(&broker, "topic delete jobs").unwrap();
    assert_eq!(describe(&broker)["positions"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn by_duration_starts_at_the_first_record_that_is_recent_enough() {
    let (broker, cluster) = start(1).await;
    create_topic(&cluster, "events", 1, &[("retention.ms", "-1")]).await;
    let aged =
        |value, age_minutes: i64| OutgoingRecord { timestamp_ms: now_ms() - age_minutes * 60_000, ..record(value) };
    let records = [aged("old", 90), aged("recent", 30), aged("new", 0)];
    Producer::new(&cluster, Acks::All, Codec::None).send("events", 0, &records).await.unwrap();
    configure(&broker, "share.auto.offset.reset=by_duration:PT1H");

    let consume = "kafka-console-share-consumer --topic events --group workers --max-messages 2 --property print.delivery=true \
                   --formatter org.apache.kafka.tools.consumer.LoggingMessageFormatter";
    assert_eq!(run(&broker, consume).unwrap(), "Delivery:1\trecent\nDelivery:1\tnew\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_offsets_reports_a_failed_group_lookup() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let (broker, _) = start_with(1, &[authorizer, "allow.everyone.if.no.acl.found=true"]).await;
    // With this ACL, the client may find the coordinator, but ShareGroupDescribe refuses to reveal the assignment.
    let consumer = join(&Cluster::connect(&broker.address, "test").await.unwrap()).await;
    run(&broker, "kafka-acls --add --allow-principal User:other --operation Read --topic jobs").unwrap();
    create_topic(&Cluster::connect(&broker.address, "test").await.unwrap(), "other", 1, &[]).await;

    let refused = run(&broker, "group delete-offsets workers other").unwrap_err();
    assert!(refused.contains("TOPIC_AUTHORIZATION_FAILED"), "{refused}");
    let response = send(&broker.http_address(), "DELETE", "/api/groups/workers/offsets?topic=other", "");
    assert!(response.body.contains("TOPIC_AUTHORIZATION_FAILED"), "{}", response.body);
    drop(consumer);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_batch_is_neither_delivered_nor_skipped() {
    const BATCH_BYTES: usize = 100_000;
    let (mut broker, cluster) = start(1).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for _ in 0..6 {
        producer.send("jobs", 0, &[record_of_size(BATCH_BYTES)]).await.unwrap();
    }
    // After a restart, the batches are sent from the file. The damage is in the one at offset 4.
    assert!(broker.stop().success());
    let broker = broker.restart();
    let segment = File::options().write(true).open(broker.data_dir().join("jobs-0/00000000000000000000.log")).unwrap();
    segment.write_all_at(b"damage", (BATCH_BYTES * 7 / 2) as u64).unwrap();

    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let (mut member, mut acquired) = (Member::new(&broker, &cluster, "jobs", "only").await, 0);
    until_equal(ErrorCode::KAFKA_STORAGE_ERROR, async || {
        let response = member.fetch(0, 100).await;
        acquired += acquired_count(&response);
        response.responses.first().map_or(ErrorCode::NONE, |topic| topic.partitions[0].error_code)
    })
    .await;
    assert_eq!(acquired, 4);
    assert_eq!(describe(&broker)["positions"][0]["lag"], 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_compaction_gap_larger_than_a_fetch_is_skipped() {
    let (broker, cluster) = start_with(1, &["log.cleaner.backoff.ms=20"]).await;
    let configs = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("segment.bytes", "1048576")];
    create_topic(&cluster, "latest", 1, &configs).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let keyed = |key: &'static str, bytes| OutgoingRecord { key: Some(key.into()), ..record_of_size(bytes) };
    producer.send("latest", 0, &vec![keyed("replaced", 1); 5000]).await.unwrap();
    for record in [keyed("replaced", 1), keyed("first segment", 600_000), keyed("second segment", 600_000)] {
        producer.send("latest", 0, &[record]).await.unwrap();
    }
    broker.await_line(&[" compacted ", "latest-0"]);

    run(&broker, "group reset workers --share --topic latest --to earliest").unwrap();
    let mut consumer = ShareConsumer::join(&cluster, "workers", &["latest".to_owned()]).await.unwrap();
    assert_eq!(deliveries(&take(&mut consumer, 2).await), [(5000, 1), (5001, 1)]);
}
