//! The backup is what it appears to be, also after an ordinary slip.

use test_support::backup::{assert_fails, run, try_run, wait_until};
use test_support::topics::create_topic;

use crate::fixture::*;

fn point_states(address: &str) -> Vec<String> {
    let listed = run(address, "backup list --points");
    listed.lines().skip(1).map(|line| line.rsplit(' ').next().unwrap().to_owned()).collect()
}

fn doctor(address: &str) -> String {
    String::from_utf8(try_run(address, "doctor --read-only", "").stdout).unwrap()
}

#[tokio::test]
async fn damage_that_keeps_the_size_fails_health_marks_the_points_and_is_uploaded_again() {
    for finder in ["backup verify", "backup now"] {
        let (store, url) = store();
        let (broker, cluster) = start(&url, &["ottla.backup.interval.ms=3600000"]).await;
        create_topic(&cluster, "orders", 1, &[]).await;
        run(&broker.address, "backup now");
        let whole_count = point_states(&broker.address).len();
        produce(&cluster, "orders", 0, 0..300).await;
        run(&broker.address, "backup now");
        let key = store.keys().into_iter().max_by_key(|key| store.object(key).unwrap().len()).unwrap();
        let mut flipped = store.object(&key).unwrap();
        flipped[1000] ^= 1;
        store.set_object(&key, flipped);

        assert_fails(&broker.address, finder, "damaged");
        assert!(doctor(&broker.address).contains("the newest restore point is incomplete"), "{finder}");
        run(&broker.address, "backup now");
        assert!(run(&broker.address, "backup verify").contains("300 records"));
        assert_eq!(metric(&broker, "ottla_backup_problems"), 0.0);
        let mut states = point_states(&broker.address);
        assert!(states[..whole_count].iter().all(|state| state == "complete"), "{finder}: {states:?}");
        let damaged_count = states.iter().filter(|state| *state == "damaged").count();
        assert!(
            run(&broker.address, "backup list -o json").contains(&format!(r#""damaged_points": {damaged_count},"#))
        );
        states.dedup();
        assert_eq!(states, ["complete", "damaged", "complete"], "{finder}");
    }
}

#[tokio::test]
async fn vanished_bucket_fails_health_until_the_loss_is_confirmed() {
    const PROBLEM: &str = "the bucket lacks the earlier restore points";
    let (store, url) = store();
    let (mut broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    broker.stop();
    store.keys().iter().for_each(|key| store.remove(key));
    let broker = broker.restart();
    run(&broker.address, "backup now");
    assert!(run(&broker.address, "backup verify").contains("10 records"));
    let broker = broker.restart();
    wait_until("doctor reports the loss", || doctor(&broker.address).contains(PROBLEM));
    run(&broker.address, "backup now --full");
    assert!(!doctor(&broker.address).contains(PROBLEM));
}

#[tokio::test]
async fn recreated_topic_is_restored_only_after_a_choice() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    for count in [100, 1] {
        create_topic(&cluster, "orders", 1, &[]).await;
        produce(&cluster, "orders", 0, 0..count).await;
        run(&broker.address, "backup now");
        run(&broker.address, "topic delete orders");
    }
    let refusal = String::from_utf8(try_run(&broker.address, "backup restore-topic orders", "").stderr).unwrap();
    assert!(refusal.contains("(1 offsets)"), "{refusal}");
    let time = refusal.split_once(" (100 offsets)").and_then(|(before, _)| before.rsplit(' ').next()).expect(&refusal);
    run(&broker.address, &format!("backup restore-topic orders --at {time} --as copy"));
    assert_records(&cluster, "copy", 0..100).await;
}

#[tokio::test]
async fn stopped_node_has_every_record_in_the_backup() {
    let (_store, url) = store();
    let (mut broker, cluster) = start(&url, &["ottla.backup.interval.ms=3600000"]).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    produce(&cluster, "orders", 0, 10..20).await;
    assert!(broker.stop().success());
    let (_restored, cluster) = start(&url, &[RESTORE]).await;
    assert_records(&cluster, "orders", 0..20).await;
}

#[tokio::test]
async fn backup_neither_ends_nor_loses_its_encryption_by_omission() {
    let (directory, (store, url)) = (tempfile::tempdir().unwrap(), store());
    let key_file = directory.path().join("key");
    std::fs::write(&key_file, "A".repeat(44)).unwrap();
    let (mut broker, _) = start(&url, &[&format!("ottla.bucket.encryption.key.file={}", key_file.display())]).await;
    broker.stop();
    let log = failed_start(&store.url("moved"), &broker.data_dir(), &[]);
    assert!(log.contains("the backup would be in clear text"), "{log}");
    let log = failed_start("", &broker.data_dir(), &[]);
    assert!(log.contains("the backup would end") && log.contains("ottla.disabled.protections=backup"), "{log}");
}
