//! What a restore brings back.

use std::path::PathBuf;

use client::{Acks, Isolation, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use test_support::backup::{assert_fails, offset_at, run, run_with_input, try_run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::Mode;
use test_support::http_client::{get, send};
use test_support::partition_reader::read_partition;
use test_support::topics::create_topic;
use test_support::transactional_producer::{
    BOTH_PROTOCOLS, RawTransactionalProducer, read_visible_values, stable_offset,
};

use crate::fixture::*;

#[tokio::test]
async fn everything_comes_back_from_a_directory() {
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file://{}", directory.path().display());
    let settings = [
        "ottla.registry.listener=127.0.0.1:0",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ];
    let (original, cluster) = start(&url, &settings).await;
    create_topic(&cluster, "orders", 3, &[("max.message.bytes", "2000000")]).await;
    produce(&cluster, "orders", 0, 0..1234).await;
    for line in [
        "topic purge orders --partition 0 --before 7",
        "group reset billing --topic orders:0 --to 100",
        "group reset workers --share --topic orders --to earliest",
        "consume orders --share --group workers -n 5",
        "kafka-configs --alter --user alice --add-config SCRAM-SHA-256=[password=secret]",
        "acl allow alice consume topic:orders group:billing",
        "quota set --user alice producer-byte-rate=10MiB",
        "config set --brokers log.segment.bytes=5000000",
    ] {
        run(&original.address, line);
    }
    let registered =
        send(&original.registry_address(), "POST", "/subjects/orders-value/versions", r#"{"schema":"\"string\""}"#);
    assert_eq!(registered.status, 200);
    let describe = |broker: &BrokerProcess| {
        let lines = [
            "kafka-cluster cluster-id",
            "kafka-topics --describe --topic orders",
            "kafka-get-offsets --topic orders --time earliest",
            "kafka-consumer-groups --describe --group billing",
            "kafka-share-groups --describe --group workers",
            "user list",
            "acl list",
            "quota list",
        ];
        (
            lines.map(|line| run(&broker.address, line)),
            get(&broker.registry_address(), "/subjects/orders-value/versions/1").body,
        )
    };
    let before = describe(&original);
    run(&original.address, "backup now");
    drop(original);

    assert!(run("127.0.0.1:1", &format!("backup verify --bucket {url}")).contains("is intact"));
    let (restored, cluster) = start(&url, &[&settings[..], &[RESTORE]].concat()).await;
    assert_eq!(describe(&restored), before);
    produce(&cluster, "orders", 0, 1234..1240).await;
    let (restarted, cluster) = connect(restored.restart()).await;
    restarted.await_line(&["ottla.restore is ignored"]);
    assert_records(&cluster, "orders", 7..1240).await;
}

#[tokio::test]
async fn a_time_selects_its_restore_point() {
    let (_store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    let mut times = Vec::new();
    // The tail is merged several times, and then becomes a slice.
    for point in 0..40 {
        produce(&cluster, "orders", 0, 3 * point..3 * point + 3).await;
        times.push(run(&original.address, "backup now"));
    }
    for (point, time) in (0..).zip(&times).step_by(3) {
        run(&original.address, &format!("backup restore-topic orders --at {time} --as copy-{point}"));
        assert_records(&cluster, &format!("copy-{point}"), 0..3 * point + 3).await;
    }
    let directory = tempfile::tempdir().unwrap();
    assert!(
        failed_start(&url, directory.path(), &["ottla.restore=2020-01-01T00:00:00Z"]).contains("the oldest is from")
    );
    let (_restored, cluster) = start(&url, &[&format!("ottla.restore={}", times[19])]).await;
    assert_records(&cluster, "orders", 0..60).await;
}

#[tokio::test]
async fn a_deleted_topic_is_found_and_restored() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 2, &[("segment.bytes", "1048576")]).await;
    produce(&cluster, "orders", 0, 0..300).await;
    run(&broker.address, "backup now");
    assert_fails(&broker.address, "backup restore-topic orders", "--as");
    run(&broker.address, "topic delete orders");
    (0..3).for_each(|_| drop(run(&broker.address, "backup now")));
    assert_fails(&broker.address, "backup restore-topic unknown", "no restore point with topic");
    assert_fails(
        &broker.address,
        "backup restore-topic orders --at 2020-01-01T00:00:00Z",
        "The oldest restore point is",
    );
    assert_fails(&broker.address, "backup restore-topic orders --generation unknown", "has no restore points");
    run(&broker.address, "backup restore-topic orders");

    let (broker, cluster) = connect(broker).await;
    assert!(run(&broker.address, "kafka-topics --describe --topic orders").contains("segment.bytes=1048576"));
    produce(&cluster, "orders", 0, 300..310).await;
    run(&broker.address, "backup now");
    let (_restored, cluster) = start(&url, &[RESTORE]).await;
    assert_records(&cluster, "orders", 0..310).await;
}

#[tokio::test]
async fn a_topic_restore_does_not_start_from_a_point_that_is_being_deleted() {
    let (store, url) = store();
    store.set_mode(Mode::SlowExpiry);
    let url = url.replace("timeout.ms=2000", "timeout.ms=60000");
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    let point = store.keys().into_iter().rfind(|key| key.contains("/points/")).unwrap();
    let time = archive::format_time(point.rsplit('-').next().unwrap().parse().unwrap());
    wait_until("the point expires", || store.has_begun_to_delete(&point));
    let refused = try_run(&broker.address, &format!("backup restore-topic orders --at {time} --as copy"), "");
    // On a slow machine the point is gone while the restore is being planned, or before that.
    let reasons = ["has expired", "has just expired", "is missing", "Found no restore point"];
    let has_reason = reasons.iter().any(|reason| String::from_utf8_lossy(&refused.stderr).contains(reason));
    assert!(!refused.status.success() && has_reason, "{refused:?}");
    assert!(!run(&broker.address, "topic list").contains("copy"), "{refused:?}");
}

#[tokio::test]
async fn a_topic_is_restored_from_an_expired_point_that_was_put_back() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    let objects: Vec<_> = store.keys().into_iter().filter_map(|key| Some((store.object(&key)?, key))).collect();
    let (_, point) = objects.iter().rfind(|(_, key)| key.contains("/points/")).unwrap();
    let generation = point.rsplit('/').nth(1).unwrap();
    run(&broker.address, "topic delete orders");
    let broker = broker.restart_with(&[FREQUENT_POINTS, SHORT_RETENTION]);
    wait_until("the point is deleted", || store.object(point).is_none());

    let (broker, cluster) = connect(broker.restart_with(&["ottla.backup.retention.ms=86400000"])).await;
    objects.iter().for_each(|(content, key)| store.set_object(key, content.clone()));
    let time = archive::format_time(point.rsplit('-').next().unwrap().parse().unwrap());
    let (command, remedy) = (format!("backup restore-topic orders --at {time}"), format!("--generation {generation}"));
    assert_fails(&broker.address, &command, &remedy);
    run(&broker.address, &format!("{command} {remedy}"));
    assert_records(&cluster, "orders", 0..10).await;
}

#[tokio::test]
async fn a_topic_that_cannot_be_downloaded_does_not_hold_up_another() {
    let bucket = tempfile::tempdir().unwrap();
    let (broker, cluster) = start(&format!("file://{}", bucket.path().display()), &[]).await;
    create_topic(&cluster, "unreadable", 1, &[]).await;
    produce(&cluster, "unreadable", 0, 0..300).await;
    run(&broker.address, "backup now");
    run(&broker.address, "topic delete unreadable");
    // Reading through a file is an error of the store, unlike a missing object. The path is slices/GENERATION/TOPIC.
    let only_child = |path: PathBuf| path.read_dir().unwrap().next().unwrap().unwrap().path();
    let slices = only_child(only_child(bucket.path().join("slices")));
    std::fs::remove_dir_all(&slices).unwrap();
    std::fs::write(&slices, "").unwrap();
    assert_fails(&broker.address, "backup restore-topic unreadable --stall-timeout-ms 1", "no progress");

    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    run(&broker.address, "backup restore-topic orders --as copy --stall-timeout-ms 20000");
    assert_records(&connect(broker).await.1, "copy", 0..10).await;
}

#[tokio::test]
async fn an_open_transaction_is_aborted_and_its_producer_cannot_commit() {
    for protocol in BOTH_PROTOCOLS {
        let (_store, url) = store();
        let (original, cluster) = start(&url, &[]).await;
        create_topic(&cluster, "out", 2, &[]).await;
        let mut producer = RawTransactionalProducer::init(&cluster, "app", protocol, 600_000).await;
        for (offset, value, outcome) in [(1, "aborted", Some(false)), (2, "committed", Some(true)), (3, "open", None)] {
            for partition in 0..2 {
                assert_eq!(producer.send("out", partition, &[value]).await, ErrorCode::NONE);
            }
            cluster.coordinator("app").await.unwrap();
            assert_eq!(producer.send_offset("app", "out", 0, offset).await, ErrorCode::NONE);
            if let Some(committed) = outcome {
                assert_eq!(producer.end(committed).await, ErrorCode::NONE);
            }
        }
        run(&original.address, "backup now");

        let (restored, cluster) = start(&url, &[RESTORE]).await;
        let mut survivor = producer.reconnected(&cluster);
        assert!(survivor.end(true).await.is_error());
        assert_eq!(stable_offset(&cluster, "app", "out").await, Ok(2));
        for partition in 0..2 {
            run_with_input(&restored.address, &format!("produce out --partition {partition}"), "later\n");
            assert_eq!(
                read_visible_values(&cluster, "out", partition, Isolation::ReadCommitted).await,
                ["committed", "later"]
            );
        }
        assert!(
            RawTransactionalProducer::init(&cluster, "app", protocol, 1000).await.producer_id
                > survivor.producer_id + 1_000_000
        );
    }
}

#[tokio::test]
async fn compaction_during_an_outage_brings_no_key_back_and_shrinks_the_backup() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &["log.cleaner.backoff.ms=50"]).await;
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "1048576"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    create_topic(&cluster, "table", 1, &configs).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let keyed = |key: &'static str| OutgoingRecord { key: Some(key.into()), ..numbered(1) };
    let mut write_and_compact = async |first: OutgoingRecord| {
        let passes = original.log().matches("log compacted").count();
        producer.send("table", 0, &[first]).await.unwrap();
        for _ in 0..2 {
            producer.send("table", 0, &vec![keyed("kept"); 80]).await.unwrap();
        }
        wait_until("the log is compacted", || original.log().matches("log compacted").count() > passes);
    };
    for _ in 0..6 {
        let slices = keys(&store, "slices").len();
        write_and_compact(keyed("deleted")).await;
        // Otherwise the next round may compact these records first, and leave the backup too small to be rewritten.
        wait_until("the records are in a slice", || keys(&store, "slices").len() > slices);
        run(&original.address, "backup now");
    }
    store.set_mode(Mode::Down);
    write_and_compact(OutgoingRecord { value: None, ..keyed("deleted") }).await;
    write_and_compact(keyed("kept")).await;
    write_and_compact(keyed("kept")).await;
    store.set_mode(Mode::Healthy);

    let mut original = original;
    for name in ["continued", "rewritten"] {
        run(&original.address, "backup now");
        run(&original.address, &format!("backup restore-topic table --as {name}"));
        let (broker, cluster) = connect(original).await;
        let records = read_partition(&cluster, name, 0).await.unwrap().records;
        let last_value = |key: &str| records.iter().rfind(|record| record.key.as_ref().unwrap() == key)?.value.clone();
        assert!(last_value("deleted").is_none() && last_value("kept").is_some(), "{name}");
        assert_eq!(offset_at(&broker.address, name, "latest"), Some(9 * 161));
        original = broker.restart_with(&[FREQUENT_POINTS]);
        wait_until("the log is uploaded again", || keys(&store, "slices").iter().any(|key| key.contains("/0/1-0-")));
    }
}

#[tokio::test]
async fn quiet_partitions_share_objects_and_an_idle_point_is_one_object() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 50, &[]).await;
    run(&broker.address, "backup now");
    let before = store.keys().len();
    for partition in 0..50 {
        produce(&cluster, "orders", partition, 0..1).await;
    }
    run(&broker.address, "backup now");
    assert_eq!(store.keys().len(), before + 3, "the tails, the partition table and the point");
    run(&broker.address, "backup now");
    assert_eq!(store.keys().len(), before + 4);
    assert!(run(&broker.address, "doctor --read-only").contains("the newest restore point in s3://"));
    assert!(send(&broker.http_address(), "GET", "/api/cluster", "").body.contains("the newest restore point in s3://"));
    assert!(metric(&broker, "ottla_backup_restore_point_age_seconds") < 30.0);
}

#[tokio::test]
async fn restored_records_do_not_expire_at_once() {
    let (_store, url) = store();
    // All records have timestamps of 1970, and so survive only by the fixture's static `log.retention.ms=-1`.
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "kept", 1, &[]).await;
    create_topic(&cluster, "expired", 1, &[("retention.ms", "1000")]).await;
    for topic in ["kept", "expired"] {
        produce(&cluster, topic, 0, 0..10).await;
    }
    let time = run(&original.address, "backup now");
    let await_retention = async |broker: &BrokerProcess, topic: &str| {
        let cluster = client::Cluster::connect(&broker.address, "test").await.unwrap();
        create_topic(&cluster, topic, 1, &[("retention.ms", "1000")]).await;
        produce(&cluster, topic, 0, 0..1).await;
        run(&broker.address, "backup now");
        wait_until("retention applies", || offset_at(&broker.address, topic, "earliest") == Some(1));
    };
    let restored = try_run(&original.address, &format!("backup restore-topic expired --at {time} --as copy"), "");
    assert!(String::from_utf8(restored.stderr).unwrap().contains("past their retention"));
    await_retention(&original, "witness").await;
    assert_records(&cluster, "copy", 0..10).await;
    assert!(run(&original.address, "doctor --read-only").contains("will expire when their hold ends"));
    run(&original.address, "config unset --topic copy ottla.retention.hold.until");
    wait_until("the hold has ended", || offset_at(&original.address, "copy", "earliest") == Some(10));
    drop(original);

    let (restored, cluster) = start(&url, &[&format!("ottla.restore={time}"), "log.retention.ms=1000"]).await;
    await_retention(&restored, "witness").await;
    assert_records(&cluster, "expired", 0..10).await;
    assert_records(&cluster, "kept", 0..10).await;
    let settings = run(&restored.address, "kafka-topics --describe --topic kept");
    assert!(settings.contains("retention.ms=-1") && !settings.contains("hold"), "{settings}");
}

#[tokio::test]
async fn an_excluded_topic_is_restored_empty_until_it_is_included_again() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    create_topic(&cluster, "cache", 1, &[]).await;
    produce(&cluster, "cache", 0, 0..150).await;
    wait_until("the records are in a slice", || !keys(&store, "slices").is_empty());
    run(&broker.address, "config set --topic cache ottla.backup.exclude=true");
    assert_fails(&broker.address, "config set --topic cache remote.storage.enable=true", "ottla.backup.exclude");
    produce(&cluster, "cache", 0, 150..300).await;
    wait_until("the slices have expired", || keys(&store, "slices").is_empty());
    run(&broker.address, "backup now");
    assert_fails(&broker.address, "backup restore-topic cache --as copy", "ottla.backup.exclude");
    let (drill, _) = start("", &[RESTORE, &format!("ottla.restore.bucket={url}")]).await;
    drill.await_line(&["WARN", "restored without its records"]);
    assert_eq!(["earliest", "latest"].map(|time| offset_at(&drill.address, "cache", time)), [Some(300); 2]);

    run(&broker.address, "config unset --topic cache ottla.backup.exclude");
    run(&broker.address, "backup now");
    run(&broker.address, "backup restore-topic cache --as copy");
    assert_records(&cluster, "copy", 0..300).await;
}

#[tokio::test]
async fn a_topic_that_existed_for_one_restore_point_is_found_before_its_namesake() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS]).await;
    let gets = || metric(&broker, "ottla_bucket_requests_total{operation=\"get\"}");
    for value in ["older", "newer"] {
        create_topic(&cluster, "orders", 1, &[]).await;
        run_with_input(&broker.address, "produce orders", &format!("{value}\n"));
        run(&broker.address, "backup now");
        run(&broker.address, "topic delete orders");
    }
    // Each point takes one request.
    let before = gets();
    wait_until("many points have been taken", || gets() > before + 30.0);
    let refusal = String::from_utf8(try_run(&broker.address, "backup restore-topic orders", "").stderr).unwrap();
    let times: Vec<&str> = refusal.split("--at ").skip(1).filter_map(|rest| rest.split(' ').next()).collect();
    assert_eq!(times.len(), 2, "{refusal}");
    for (time, value) in times.iter().zip(["newer", "older"]) {
        run(&broker.address, &format!("backup restore-topic orders --at {time} --as {value}"));
        assert_eq!(run(&broker.address, &format!("consume {value} --exit-at-end")), value);
    }
}
