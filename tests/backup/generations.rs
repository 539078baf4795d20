//! Several clusters on one prefix: unrelated ones, drills, successors and copies.

use std::process::Command;

use test_support::backup::{TIERED, assert_fails, await_eviction, offset_at, run, wait_until};
use test_support::fake_s3::Mode;
use test_support::topics::create_topic;

use crate::fixture::*;

#[tokio::test]
async fn a_second_cluster_writes_nothing_and_can_still_be_restored() {
    let (store, url) = store();
    let (first, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&first.address, "backup now");
    drop(first);
    let before = store.keys();
    let (second, _) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    second.await_line(&["ERROR", "holds the backup of another cluster"]);
    assert_fails(&second.address, "doctor --read-only", "holds the backup of another cluster");
    assert_eq!(store.keys(), before);
    let (_second, cluster) = connect(second.restart_with(&[RESTORE])).await;
    assert_records(&cluster, "orders", 0..10).await;
}

#[tokio::test]
async fn clusters_that_started_on_one_prefix_at_the_same_time_are_reported() {
    let (store, url) = store();
    let ((broker, _), (other, _)) =
        (start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await, start(&store.url("other"), &[FREQUENT_POINTS]).await);
    run(&broker.address, "backup now");
    run(&other.address, "backup now");
    let generation = generations(&store.url("other")).remove(0);
    drop(other);
    // The other cluster's objects appear after this one has found the prefix empty.
    let (points, rest): (Vec<_>, Vec<_>) =
        store.keys().into_iter().filter(|key| key.starts_with("other/")).partition(|key| key.contains("/points/"));
    for key in rest.iter().chain(&points) {
        store.set_object(&key.replacen("other/", "backup/", 1), store.object(key).unwrap());
    }
    broker.await_line(&["ERROR", "also holds the backup of another cluster", &generation]);
    assert_fails(&broker.address, "doctor --read-only", "also holds the backup of another cluster");
    run(&broker.address, "backup now");
    assert_eq!(generations(&url).len(), 2);

    run(&broker.address, &format!("backup delete {generation} --execute --force"));
    wait_until("the problem ends", || metric(&broker, "ottla_backup_problems") == 0.0);
}

#[tokio::test]
async fn a_drill_changes_nothing_and_is_never_restored_by_accident() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..300).await;
    await_eviction(&original, "events");
    run(&original.address, "backup now");
    let before = store.keys();

    let (drill, drill_cluster) = start(&url, &[RESTORE, FREQUENT_POINTS, SHORT_RETENTION]).await;
    assert!(metric(&drill, "ottla_bucket_downloaded_bytes_total") < 1e6, "tiered records stay in the bucket");
    produce(&drill_cluster, "events", 0, 300..400).await;
    await_eviction(&drill, "events");
    assert_records(&drill_cluster, "events", 0..400).await;
    run(&drill.address, "topic delete events");
    let [first, second] = &generations(&url)[..] else { panic!() };
    wait_until("the drill has deleted its slices", || keys(&store, &format!("slices/{second}")).is_empty());
    assert!(before.iter().all(|key| store.object(key).is_some()));

    run(&original.address, "backup now");
    run(&drill.address, "backup now");
    assert!(!drill.log().contains("another cluster"));
    drop(drill);
    let directory = tempfile::tempdir().unwrap();
    assert!(failed_start(&url, directory.path(), &[RESTORE]).contains("ottla.restore.generation"));
    assert_fails(&original.address, &format!("backup delete {first} --execute --force"), "running cluster");
    assert_fails(&original.address, &format!("backup delete {second} --execute"), "--force");
    let (_restored, cluster) = start(&url, &[RESTORE, &format!("ottla.restore.generation={first}")]).await;
    run(&original.address, &format!("backup delete {second} --execute --force"));
    assert!(store.keys().iter().all(|key| !key.contains(second)));
    assert_records(&cluster, "events", 0..300).await;
}

#[tokio::test]
async fn a_successor_keeps_the_tiered_records_that_its_ancestor_deletes() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    create_topic(&cluster, "plain", 1, &[]).await;
    for topic in ["events", "plain"] {
        produce(&cluster, topic, 0, 0..300).await;
    }
    await_eviction(&original, "events");
    run(&original.address, "backup now");
    let (successor, cluster) = start(&url, &[RESTORE, FREQUENT_POINTS, SHORT_RETENTION]).await;
    run(&successor.address, "backup now");
    let first = generations(&url).remove(0);
    let inherited = || keys(&store, &format!("slices/{first}")).len();
    let (count, original) = (inherited(), original.restart_with(&[FREQUENT_POINTS, SHORT_RETENTION]));
    run(&original.address, "topic delete events");
    run(&original.address, "topic delete plain");
    wait_until("the original has deleted slices", || inherited() < count);
    drop(original);
    let (second, delete) = (generations(&url).remove(1), format!("backup delete {first} --execute --force"));
    assert_fails(&successor.address, &delete, &format!("that generation {second} depends on"));
    run(&successor.address, &format!("{delete} --replaced-by {second}"));
    assert_records(&cluster, "events", 0..300).await;
    run(&successor.address, "backup restore-topic plain --as copy");
    assert_records(&cluster, "copy", 0..300).await;
    run(&successor.address, "topic delete events");
    wait_until("the successor has deleted the inherited slices", || inherited() == 0);
}

#[tokio::test]
async fn a_rolled_back_data_directory_continues_in_a_new_generation() {
    let ((_store, url), snapshot) = (store(), tempfile::tempdir().unwrap());
    let (mut broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..200).await;
    run(&broker.address, "backup now");
    broker.stop();
    assert!(Command::new("cp").arg("-a").arg(broker.data_dir()).arg(snapshot.path()).status().unwrap().success());
    let (broker, cluster) = connect(broker.restart()).await;
    produce(&cluster, "orders", 0, 200..400).await;
    let time = run(&broker.address, "backup now");

    let (broker, cluster) =
        connect(broker.restart_with(&[&format!("log.dirs={}/data", snapshot.path().display())])).await;
    broker.await_line(&["WARN", "rolled back or copied"]);
    run(&broker.address, "backup now");
    run(&broker.address, &format!("backup restore-topic orders --at {time} --as newer"));
    assert_records(&cluster, "newer", 0..400).await;
    let (directory, newer) = (tempfile::tempdir().unwrap(), generations(&url).remove(1));
    assert!(failed_start(&url, directory.path(), &[RESTORE]).contains("the history has branched"));
    let (_restored, cluster) = start(&url, &[RESTORE, &format!("ottla.restore.generation={newer}")]).await;
    assert_records(&cluster, "orders", 0..200).await;
}

#[tokio::test]
async fn an_emptied_bucket_gets_a_new_backup() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..200).await;
    run(&broker.address, "backup now");
    store.keys().iter().for_each(|key| store.remove(key));
    run(&broker.address, "backup now");
    broker.await_line(&["WARN", "lacks the earlier restore points"]);
    assert!(run(&broker.address, "backup verify").contains("200 records"));
}

#[tokio::test]
async fn no_flag_deletes_the_generation_of_a_running_cluster() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[FREQUENT_POINTS]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    let (before, name) = (store.keys(), generations(&url).remove(0));
    let delete = format!("backup delete {name} --execute --force --bucket {url}");
    assert_fails(&broker.address, &delete, "belongs to the running cluster");
    assert_fails(NO_CLUSTER, &delete, "still being written by a running cluster; 10 of its records exist nowhere else");
    assert!(before.iter().all(|key| store.object(key).is_some()));
}

#[tokio::test]
async fn no_flag_deletes_the_generation_that_a_topic_is_being_restored_from() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[FREQUENT_POINTS]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..300).await;
    run(&original.address, "backup now");
    run(&original.address, "topic delete orders");
    run(&original.address, "backup now");
    drop(original);
    let (name, slice) = (generations(&url).remove(0), first_slice(&store));
    let (broker, cluster) = start(&url, &[RESTORE]).await;
    run(&broker.address, "backup now");
    let content = store.object(&slice).unwrap();
    store.remove(&slice);
    assert_fails(&broker.address, "backup restore-topic orders --stall-timeout-ms 1", "no progress");

    let delete = format!("backup delete {name} --execute --force --bucket {url}");
    // The first refusal comes before any restore point has recorded the restore.
    for _ in 0..2 {
        assert_fails(NO_CLUSTER, &delete, &format!("is restoring a topic from {name}"));
        run(&broker.address, "backup now");
    }
    store.set_object(&slice, content);
    wait_until("the topic is restored", || offset_at(&broker.address, "orders", "latest") == Some(300));
    run(&broker.address, "backup now");
    run(&broker.address, &delete);
    assert_records(&cluster, "orders", 0..300).await;
}

#[tokio::test]
async fn a_topic_restore_does_not_start_unless_the_bucket_has_recorded_its_source() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&original.address, "backup now");
    drop(original);
    let name = generations(&url).remove(0);
    let (broker, cluster) = start(&url, &[RESTORE]).await;
    run(&broker.address, "backup now");

    store.set_mode(Mode::ReadOnly);
    let restore = format!("backup restore-topic orders --as copy --generation {name}");
    assert_fails(&broker.address, &restore, "The restore has not started");
    assert!(!run(&broker.address, "topic list").contains("copy"));
    // The cluster's own generation needs no marker.
    run(&broker.address, "backup restore-topic orders --as own");
    store.set_mode(Mode::Healthy);
    run(&broker.address, &restore);
    assert_records(&cluster, "copy", 0..10).await;
    assert_eq!(store.overwritten_keys(), Vec::<String>::new());
}

#[tokio::test]
async fn a_topic_restore_finishes_and_says_what_to_keep_if_the_bucket_fails_as_it_starts() {
    let (store, url) = store();
    let (original, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&original.address, "backup now");
    drop(original);
    let name = generations(&url).remove(0);
    let (broker, cluster) = start(&url, &[RESTORE]).await;
    run(&broker.address, "backup now");

    store.set_mode(Mode::ReadOnlyAfterMarker);
    let restore = format!("backup restore-topic orders --as copy --generation {name}");
    assert_fails(&broker.address, &restore, &format!("keep generation {name} until it has finished"));
    store.set_mode(Mode::Healthy);
    wait_until("the topic is restored", || offset_at(&broker.address, "copy", "latest") == Some(10));
    assert_records(&cluster, "copy", 0..10).await;
}

#[tokio::test]
async fn a_start_with_a_mistyped_prefix_does_not_cost_the_backup() {
    let (store, url) = store();
    let (mut broker, mut cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    for (first, next_url) in [(0, store.url("typo")), (10, url.clone())] {
        produce(&cluster, "orders", 0, first..first + 10).await;
        run(&broker.address, "backup now");
        (broker, cluster) = connect(broker.restart_with(&[&format!("ottla.bucket={next_url}")])).await;
    }
    run(&broker.address, "backup now");
    let (_restored, cluster) = start(&url, &[RESTORE]).await;
    assert_records(&cluster, "orders", 0..20).await;
}
