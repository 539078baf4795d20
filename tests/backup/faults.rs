//! Failing buckets, damaged objects and wrong settings.

use client::Cluster;
use protocol::ErrorCode;
use test_support::backup::{TIERED, assert_fails, await_eviction, offset_at, run, wait_until};
use test_support::broker_process::DEADLINE;
use test_support::fake_s3::Mode;
use test_support::topics::create_topic;

use crate::fixture::*;

/// Returns the first error of fetching offset 0, and checks that no records come before it.
async fn fetch_error(cluster: &Cluster, topic: &str) -> ErrorCode {
    let poll = async {
        loop {
            let data = fetch(cluster, 12, &[(topic, 0)]).await.remove(0);
            assert!(data.records.unwrap().is_empty());
            if data.error_code.is_error() {
                return data.error_code;
            }
        }
    };
    tokio::time::timeout(DEADLINE, poll).await.unwrap()
}

#[tokio::test]
async fn a_failing_bucket_is_reported_once_and_delays_nothing_else() {
    for mode in [Mode::Down, Mode::Hanging, Mode::Denying] {
        let (store, url) = store();
        let (broker, cluster) = start(&url, &[FREQUENT_POINTS]).await;
        create_topic(&cluster, "events", 1, &TIERED).await;
        create_topic(&cluster, "plain", 1, &[]).await;
        produce(&cluster, "events", 0, 0..100).await;
        await_eviction(&broker, "events");
        store.set_mode(mode);

        let (broker, cluster) = connect(broker.restart()).await;
        produce(&cluster, "plain", 0, 0..100).await;
        produce(&cluster, "events", 0, 100..300).await;
        let both = fetch(&cluster, 12, &[("events", 0), ("plain", 0)]).await;
        assert!(!both[1].records.as_ref().unwrap().is_empty());
        assert_eq!(fetch_error(&cluster, "events").await, ErrorCode::KAFKA_STORAGE_ERROR);
        broker.await_line(&["ERROR", "cannot create a restore point"]);
        assert_fails(&broker.address, "doctor --read-only", "cannot create a restore point");
        assert_fails(&broker.address, "backup now --stall-timeout-ms 300", "cannot create a restore point");
        assert_eq!(broker.log().matches("cannot create a restore point").count(), 1);
        assert_eq!(offset_at(&broker.address, "events", "earliest-local"), Some(100));

        store.set_mode(Mode::Healthy);
        run(&broker.address, "backup now");
        assert_records(&cluster, "events", 0..300).await;
        wait_until("the problems end", || metric(&broker, "ottla_backup_problems") == 0.0);
    }
}

#[tokio::test]
async fn a_consumer_stops_at_a_damaged_object_until_it_is_put_back() {
    let (store, url) = store();
    let (mut broker, mut cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..100).await;
    await_eviction(&broker, "events");
    run(&broker.address, "backup now");
    let key = first_slice(&store);
    let intact = store.object(&key).unwrap();
    let mut flipped = intact.clone();
    // The first batch's base offset, which the batch's own checksum does not cover.
    flipped[27] ^= 1;
    for (end, damaged) in (101..).zip([None, Some(flipped), Some(intact[..100].to_vec())]) {
        match damaged {
            Some(content) => store.set_object(&key, content),
            None => store.remove(&key),
        }
        (broker, cluster) = connect(broker.restart()).await;
        assert_eq!(fetch_error(&cluster, "events").await, ErrorCode::KAFKA_STORAGE_ERROR);
        assert_fails(&broker.address, "doctor --read-only", key.strip_prefix("backup/").unwrap());
        assert_fails(&broker.address, "backup verify", "events-0, offsets 0 to");
        produce(&cluster, "events", 0, end - 1..end).await;
        await_eviction(&broker, "events");
        store.set_object(&key, intact.clone());
        assert_records(&cluster, "events", 0..end).await;
    }
}

#[tokio::test]
async fn a_restore_stops_at_a_missing_object_and_resumes() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    for first in [0, 200, 400] {
        produce(&cluster, "orders", 0, first..first + 200).await;
        run(&original.address, "backup now");
    }
    drop(original);
    let key = keys(&store, "slices").into_iter().find(|key| key.contains("/0-200-")).unwrap();
    let (intact, directories) = (store.object(&key).unwrap(), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    store.remove(&key);
    let [skipping, repaired] = directories.each_ref().map(|directory| {
        let log = failed_start(&url, directory.path(), &[RESTORE]);
        assert!(log.contains("offsets 200 to") && log.contains("ottla.restore.skip.damaged"), "{log}");
        format!("log.dirs={}", directory.path().display())
    });

    let (partial, cluster) = start(&url, &[&skipping, "ottla.restore.skip.damaged=true"]).await;
    partial.await_line(&["ERROR", "records are missing", "first=200"]);
    assert_records(&cluster, "orders", 400..600).await;

    store.set_object(&key, intact);
    let (resumed, cluster) = start(&url, &[&repaired]).await;
    assert_records(&cluster, "orders", 0..600).await;
    assert!(metric(&resumed, "ottla_bucket_downloaded_bytes_total") < 4.5e6);
}

#[tokio::test]
async fn a_lost_object_is_noticed_and_a_full_backup_replaces_it() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..200).await;
    run(&broker.address, "backup now");
    store.remove(&first_slice(&store));
    broker.await_line(&["ERROR", "objects of orders-0", "--full"]);
    run(&broker.address, "backup now --full");
    wait_until("the problem ends", || metric(&broker, "ottla_backup_problems") == 0.0);
    drop(broker);
    assert!(run("127.0.0.1:1", &format!("backup verify --bucket {url}")).contains("200 records"));
}

#[tokio::test]
async fn a_requested_point_that_needs_a_lost_object_fails_and_the_next_one_is_whole() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..200).await;
    run(&broker.address, "backup now");
    store.remove(&first_slice(&store));
    assert_fails(&broker.address, "backup now", "objects of orders-0");
    run(&broker.address, "backup now");
    assert!(run(&broker.address, "backup verify").contains("200 records"));
}

#[tokio::test]
async fn damaged_shared_objects_and_manifests_are_replaced() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &[("remote.storage.enable", "true")]).await;
    produce(&cluster, "events", 0, 0..10).await;
    run(&broker.address, "backup now");
    keys(&store, "shared").iter().for_each(|key| store.set_object(key, b"damaged".to_vec()));
    assert_fails(&broker.address, "backup verify", "is corrupt");
    run(&broker.address, "backup now --full");
    assert!(run(&broker.address, "backup verify").contains(" 10 records"));

    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..200).await;
    run(&broker.address, "backup now");
    store.set_object(&first_slice(&store), b"damaged".to_vec());
    let (broker, cluster) = connect(broker.restart()).await;
    produce(&cluster, "orders", 0, 200..400).await;
    run(&broker.address, "backup now");
    assert!(run(&broker.address, "backup verify").contains("410 records"));
}

#[tokio::test]
async fn a_wrong_or_removed_bucket_setting_hides_no_tiered_records() {
    let (store, url) = store();
    let (mut broker, mut cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..100).await;
    await_eviction(&broker, "events");
    for (first, wrong, message) in
        [(100, store.url("typo"), "lacks this cluster's objects"), (300, String::new(), "ottla.bucket is not set")]
    {
        let disabled = format!("ottla.disabled.protections={}", if wrong.is_empty() { "backup" } else { "" });
        (broker, cluster) = connect(broker.restart_with(&[&format!("ottla.bucket={wrong}"), &disabled])).await;
        produce(&cluster, "events", 0, first..first + 200).await;
        broker.await_line(&["ERROR", message]);
        assert_fails(&broker.address, "doctor --read-only", message);
        assert_eq!(fetch_error(&cluster, "events").await, ErrorCode::KAFKA_STORAGE_ERROR);
    }
    assert!(store.keys().iter().all(|key| key.starts_with("backup/")));
    let broker = broker.restart_with(&[&format!("ottla.bucket={url}"), "ottla.disabled.protections="]);
    let (_broker, cluster) = connect(broker).await;
    assert_records(&cluster, "events", 0..500).await;
}

#[tokio::test]
async fn the_remedy_for_a_lost_bucket_lets_the_backup_continue() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..100).await;
    await_eviction(&broker, "events");
    let broker = broker.restart_with(&[&format!("ottla.bucket={}", store.url("new"))]);
    let remedy = "config set --topic events remote.storage.enable=false remote.log.delete.on.disable=true";
    broker.await_line(&["ERROR", remedy]);
    run(&broker.address, remedy);
    run(&broker.address, "backup now");
    run(&broker.address, "backup verify");
}

#[test]
fn invalid_settings_stop_the_start() {
    let ((_store, url), directory) = (store(), tempfile::tempdir().unwrap());
    for (url, setting, message) in [
        (url.as_str(), RESTORE, "there are no restore points"),
        (url.as_str(), "ottla.restore=2026-03-01T14:30:00", "with its zone"),
        (&format!("file://{}/backup-1", directory.path().display()), "node.id=1", "inside the data directory"),
        ("", RESTORE, "ottla.restore needs ottla.bucket"),
        ("s3://key:hunter2@name", "node.id=1", "ottla.bucket"),
    ] {
        let log = failed_start(url, directory.path(), &[setting]);
        assert!(log.contains(message) && !log.contains("hunter2"), "{log}");
    }
}

const EXPIRING: [(&str, &str); 2] = [("retention.ms", "1"), ("segment.bytes", "1048576")];

#[tokio::test]
async fn retention_waits_until_the_records_are_in_a_restore_point() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &EXPIRING).await;
    run(&broker.address, "backup now");
    store.set_mode(Mode::Down);
    produce(&cluster, "orders", 0, 0..250).await;
    // A retention check rolls an expired active segment, so its last file shows that one has run.
    let rolled = broker.data_dir().join("orders-0/00000000000000000250.log");
    wait_until("retention has been checked", || rolled.exists());
    let (broker, cluster) = connect(broker.restart()).await;
    assert_records(&cluster, "orders", 0..250).await;

    store.set_mode(Mode::Healthy);
    wait_until("the records expire", || offset_at(&broker.address, "orders", "earliest") == Some(250));
    assert!(!broker.log().contains("missing from the backup"));
    drop(broker);
    assert!(run("127.0.0.1:1", &format!("backup verify --bucket {url}")).contains("250 records"));
}

#[tokio::test]
async fn retention_stops_waiting_for_the_bucket_when_space_is_short() {
    let volume = rustix::fs::statvfs(std::env::temp_dir()).unwrap();
    let left_bytes = (volume.f_blocks * volume.f_frsize / 16).min(2 << 30);
    let reserve = format!("ottla.log.reserve.bytes={}", (volume.f_bavail * volume.f_frsize).saturating_sub(left_bytes));
    for limit in ["ottla.log.retention.total.bytes=4194304", &reserve] {
        let (store, url) = store();
        store.set_mode(Mode::Down);
        let (broker, cluster) = start(&url, &[limit]).await;
        create_topic(&cluster, "kept", 1, &EXPIRING[1..]).await;
        create_topic(&cluster, "expiring", 1, &EXPIRING).await;
        produce(&cluster, "kept", 0, 0..250).await;
        // These records are newer, so the size limit by itself would delete the others first.
        produce(&cluster, "expiring", 0, 1000..1400).await;
        broker.await_line(&["WARN", "missing from the backup", "expiring-0", "from=0"]);
        assert_records(&cluster, "kept", 0..250).await;
    }
}

#[tokio::test]
async fn a_damaged_newest_point_stops_a_restore_until_an_earlier_one_is_chosen() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    let earlier = format!("ottla.restore={}", run(&original.address, "backup now"));
    let before = store.keys();
    produce(&cluster, "orders", 0, 10..20).await;
    run(&original.address, "backup now");
    drop(original);
    let directory = tempfile::tempdir().unwrap();
    // First the point's partition table is damaged, and then the point itself.
    for kind in ["shared", "points"] {
        let added = keys(&store, kind).into_iter().filter(|key| !before.contains(key));
        added.for_each(|key| store.set_object(&key, b"damaged".to_vec()));
        let log = failed_start(&url, &directory.path().join(kind), &[RESTORE]);
        assert!(log.contains("is corrupt") && log.contains("set ottla.restore to an earlier time"), "{log}");
    }
    let (_restored, cluster) =
        start(&url, &[&earlier, &format!("log.dirs={}/shared", directory.path().display())]).await;
    assert_records(&cluster, "orders", 0..10).await;
}
