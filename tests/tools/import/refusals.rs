//! Directories that cannot be imported. Each is refused by name, and stays as it is.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{FlockOperation, fcntl_lock};
use test_support::binary_under_test::ottla_path;

use super::{KafkaDir, LAST_SEGMENT, METADATA_SEGMENT, batch};

const SNAPSHOT: &str = "__cluster_metadata-0/00000000000000000065-0000000001.checkpoint";

fn edit(kafka: &KafkaDir, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
    let mut content = fs::read(kafka.path(name)).unwrap();
    change(&mut content);
    fs::write(kafka.path(name), content).unwrap();
}

fn assert_refused(kafka: &KafkaDir, reason: &str) {
    let before = kafka.kafkas_files();
    for flags in [&["--dry-run"][..], &[]] {
        let message = kafka.import(flags).expect_err(reason);
        assert!(message.contains(reason), "{reason}: {message}");
    }
    assert!(kafka.kafkas_files() == before && !kafka.path("__cluster_metadata-1").exists(), "{reason}");
}

type Case = (&'static str, fn(&KafkaDir));

fn assert_all_refused(cases: &[Case]) {
    for (reason, change) in cases {
        let kafka = KafkaDir::unpack();
        change(&kafka);
        assert_refused(&kafka, reason);
    }
}

#[test]
fn other_kinds_of_kafka_are_refused() {
    assert_all_refused(&[
        ("ZooKeeper mode", |kafka| fs::write(kafka.path("meta.properties"), "version=0\nbroker.id=1\n").unwrap()),
        ("has no meta.properties", |kafka| fs::remove_file(kafka.path("meta.properties")).unwrap()),
        ("one of several", |kafka| kafka.add_metadata([0, 0], &2_i32.to_be_bytes())),
        ("one of several", |kafka| {
            fs::write(kafka.path("__cluster_metadata-0/quorum-state"), r#"{"leaderId":9}"#).unwrap()
        }),
        ("topic txn is tiered", |kafka| kafka.set_topic_config("txn", "remote.storage.enable", "true")),
        ("record type 2 has the unknown version 1", |kafka| kafka.add_metadata([2, 1], &[0])),
        ("record type 99", |kafka| kafka.add_metadata([99, 0], &[0])),
        ("metadata.version 99", |kafka| kafka.add_metadata([12, 0], b"\x11metadata.version\0\x63\0")),
        ("records of version 1", |kafka| edit(kafka, "codecs-0/00000000000000000000.log", |log| log[16] = 1)),
        ("several log.dirs", |kafka| fs::remove_dir_all(kafka.path("txn-0")).unwrap()),
        ("metadata.log.dir", |kafka| fs::remove_dir_all(kafka.path("__cluster_metadata-0")).unwrap()),
        ("rejects retention.ms of topic txn", |kafka| kafka.set_topic_config("txn", "retention.ms", "forever")),
    ]);
}

#[test]
fn damage_is_refused() {
    assert_all_refused(&[
        ("compaction was interrupted", |kafka| {
            fs::write(kafka.path("compacted-0/00000000000000000000.log.swap"), "").unwrap()
        }),
        ("wrong checksum", |kafka| edit(kafka, METADATA_SEGMENT, |log| log[80] ^= 1)),
        ("wrong length", |kafka| {
            kafka.mark_killed();
            edit(kafka, METADATA_SEGMENT, |log| log[100] ^= 1);
        }),
        ("has no footer", |kafka| edit(kafka, SNAPSHOT, |snapshot| snapshot.truncate(snapshot.len() - 10))),
        ("is incomplete", |kafka| kafka.append(LAST_SEGMENT, &[1; 5])),
        ("but has reached 100", |kafka| fs::remove_file(kafka.path(LAST_SEGMENT)).unwrap()),
        ("offset 7 follows offset 100", |kafka| kafka.append(LAST_SEGMENT, &batch(7, "misplaced"))),
        ("not a checkpoint", |kafka| edit(kafka, "log-start-offset-checkpoint", |text| text.truncate(6))),
        ("another topic of this name", |kafka| {
            fs::copy(kafka.path("txn-0/partition.metadata"), kafka.path("live-0/partition.metadata")).unwrap();
        }),
        ("has zeros at byte", |kafka| {
            kafka.mark_killed();
            kafka.append(LAST_SEGMENT, &[vec![0; 100], batch(101, "after a hole")].concat());
        }),
    ]);
}

#[test]
fn running_kafka_is_refused_before_and_after_the_import() {
    let kafka = KafkaDir::unpack();
    let lock = || {
        let file = fs::File::create(kafka.path(".lock")).unwrap();
        fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).map(|()| file)
    };
    let held = lock().unwrap();
    assert_refused(&kafka, "is running");
    drop(held);
    let broker = kafka.start(&["ottla.import.kafka=true"]);
    assert!(lock().is_err(), "Kafka cannot start beside Ottla");
    drop(broker);
    let _held = lock().unwrap();
    assert!(kafka.failed_start().contains("is running"));
    assert!(kafka.import(&["--remove-source"]).unwrap_err().contains("is running"));
}

#[test]
fn volume_of_another_user_is_refused_with_its_owner() {
    let (kafka, user) = (KafkaDir::unpack(), rustix::process::geteuid());
    // The other user may be unable to reach the build directory.
    let binary = kafka.0.path().join("ottla");
    fs::hard_link(ottla_path(), &binary).or_else(|_| fs::copy(ottla_path(), &binary).map(drop)).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", r#"exec "$0" "$@""#]).arg(binary);
    let chmod = |mode: &str, path| assert!(Command::new("chmod").arg(mode).arg(path).status().unwrap().success());
    chmod("755", kafka.0.path().to_owned());
    chmod("555", kafka.path(""));
    if user.is_root() {
        command.uid(1001);
    }
    let message = String::from_utf8(kafka.import_with(command, &[]).stderr).unwrap();
    chmod("755", kafka.path(""));
    assert!(message.contains(&format!("with `user: \"{}\"` in Compose", user.as_raw())), "{message}");
}

#[test]
fn random_damage_gives_an_import_or_a_message() {
    let (kafka, mut rng) = (KafkaDir::unpack(), fastrand::Rng::with_seed(1));
    let files: Vec<_> = kafka.kafkas_files().into_iter().filter(|(_, content)| !content.is_empty()).collect();
    let mut refused = 0;
    for _ in 0..150 {
        let (path, content) = rng.choice(&files).unwrap();
        let (mut damaged, at) = (content.clone(), rng.usize(..content.len()));
        if rng.bool() {
            damaged[at] ^= 1 << rng.u8(..8)
        } else {
            damaged.truncate(at)
        }
        fs::write(path, damaged).unwrap();
        refused += usize::from(kafka.import(&["--dry-run"]).is_err());
        fs::write(path, content).unwrap();
    }
    assert!((10..140).contains(&refused), "{refused}");
}
