//! Drills and trial restores, which must neither change a backup nor be mistaken for it.

use test_support::backup::{TIERED, assert_fails, await_eviction, run, try_run, wait_until};
use test_support::fake_s3::{FakeS3, Mode};
use test_support::topics::create_topic;

use crate::fixture::*;

#[tokio::test]
async fn a_trial_restore_or_its_leftover_setting_never_decides_a_later_restore() {
    let ((_store, url), directory) = (store(), tempfile::tempdir().unwrap());
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    let early = format!("ottla.restore={}", run(&original.address, "backup now"));
    produce(&cluster, "orders", 0, 10..30).await;
    run(&original.address, "backup now");
    drop(original);
    let (trial, cluster) = start(&url, &[&early, FREQUENT_POINTS]).await;
    produce(&cluster, "orders", 0, 10..15).await;
    run(&trial.address, "backup now");
    trial.await_line(&["WARN", "ottla.restore=latest would not restore this cluster"]);
    assert!(run(&trial.address, "doctor --read-only").contains("would not restore this cluster"));
    drop(trial);

    let [first, second] = &generations(&url)[..] else { panic!() };
    let log = failed_start(&url, directory.path(), &[RESTORE]);
    assert!(log.contains(&format!("{first} (the original")) && log.contains(&format!("{second} (continues")), "{log}");
    let described = try_run(NO_CLUSTER, &format!("backup delete {first} --bucket {url}"), "").stderr;
    assert!(String::from_utf8(described).unwrap().contains("20 of its records exist nowhere else"));
    let log = failed_start(&url, directory.path(), &[&early]);
    let (_, again) = log.trim().rsplit_once("to discard them, set ").unwrap();
    assert!(log.contains(&format!("ottla.restore=latest and ottla.restore.generation={second}")), "{log}");

    let (_again, cluster) = start(&url, &again.split(" and ").collect::<Vec<_>>()).await;
    assert_records(&cluster, "orders", 0..10).await;
    let (_restored, cluster) = start(&url, &[RESTORE, &format!("ottla.restore.generation={first}")]).await;
    assert_records(&cluster, "orders", 0..30).await;
}

#[tokio::test]
async fn a_forgotten_drill_is_reported_and_keeps_no_later_records() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    create_topic(&cluster, "empty", 1, &[]).await;
    produce(&cluster, "events", 0, 0..100).await;
    await_eviction(&broker, "events");
    run(&broker.address, "backup now");
    let (drill, _) = start(&url, &[RESTORE]).await;
    run(&drill.address, "backup now");
    drop(drill);
    let (name, inherited) = (generations(&url).remove(1), keys(&store, "slices"));
    produce(&cluster, "events", 0, 100..300).await;
    produce(&cluster, "empty", 0, 0..200).await;
    run(&broker.address, "backup now");
    ["events", "empty"].iter().for_each(|topic| drop(run(&broker.address, &format!("topic delete {topic}"))));
    wait_until("only the drill's slices are left", || keys(&store, "slices") == inherited);
    broker.await_line(&["WARN", "keeps records beyond the backup's retention", &name]);
}

#[tokio::test]
async fn a_read_only_backup_is_restored_into_no_bucket_or_another_one() {
    let ((store, url), own_store) = (store(), FakeS3::start(2));
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    for topic in ["events", "orders"] {
        produce(&cluster, topic, 0, 0..150).await;
    }
    await_eviction(&original, "events");
    run(&original.address, "backup now");
    drop(original);
    store.set_mode(Mode::ReadOnly);

    let (source, own_url) = (format!("ottla.restore.bucket={url}"), own_store.url("backup"));
    let (drill, cluster) = start("", &[RESTORE, &source]).await;
    for topic in ["events", "orders"] {
        produce(&cluster, topic, 0, 150..160).await;
        assert_records(&cluster, topic, 0..160).await;
    }
    assert_fails(&drill.address, "backup now", "no backup");
    assert!(!drill.log().contains("ERROR"), "{}", drill.log());

    let (moved, _) = start(&own_url, &[RESTORE, &source]).await;
    run(&moved.address, "backup now");
    drop(moved);
    let directory = tempfile::tempdir().unwrap();
    assert!(failed_start(&own_url, directory.path(), &[RESTORE, &source]).contains("holds a backup already"));
    store.set_mode(Mode::Down);
    let (_restored, cluster) = start(&own_url, &[RESTORE]).await;
    assert_records(&cluster, "events", 0..150).await;
}

#[tokio::test]
async fn a_trial_that_is_pointed_at_the_original_prefix_is_a_branch() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    let early = format!("ottla.restore={}", run(&original.address, "backup now"));
    produce(&cluster, "orders", 0, 0..10).await;
    run(&original.address, "backup now");
    drop(original);
    let (trial, _) = start(&store.url("trial"), &[&early, &format!("ottla.restore.bucket={url}")]).await;
    run(&trial.address, "backup now");
    run(&trial.restart_with(&[&format!("ottla.bucket={url}")]).address, "backup now");
    assert_fails(NO_CLUSTER, &format!("backup verify --bucket {url}"), "the history has branched");
}
