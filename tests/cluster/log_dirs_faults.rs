//! A node's directories are copied, absent or damaged.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use storage::{Disk, OsDisk};
use test_support::binary_under_test::ottla_path;
use test_support::log_dirs::log_dirs_setting;
use test_support::supervisor::{Node, Supervisor};

use crate::metadata_damage::DAMAGES;
use crate::one_partition::{self, RECORD_BYTES, TOPIC};
use crate::runbook::{
    assert_all_records_readable, assert_exits_with, consume, copy, create_topic_with_records, ottla, produce, records,
    run, start_healthy, until_ready,
};

const TOPICS: [&str; 2] = ["first", "second"];

/// Gives node 1 the directories `a` and `b`, each with one of `TOPICS`. With `has_metadata_dir`, its metadata is in `m`.
async fn start(count: i32, has_metadata_dir: bool) -> (Supervisor, [PathBuf; 3]) {
    let mut cluster = Supervisor::new(count, Path::new(ottla_path()), &[]);
    let dirs = dirs_in(&cluster.node(1).data_dir);
    use_dirs(cluster.node(1), &dirs, has_metadata_dir);
    cluster.start_all();
    cluster.wait_until_healthy().await;
    TOPICS.iter().for_each(|topic| create_topic_with_records(cluster.node(1), topic));
    assert!(dirs[0].join("first-0").exists() && dirs[1].join("second-0").exists());
    (cluster, dirs)
}

fn dirs_in(root: &Path) -> [PathBuf; 3] {
    ["a", "b", "m"].map(|name| root.join(name))
}

fn use_dirs(node: &mut Node, [a, b, m]: &[PathBuf; 3], has_metadata_dir: bool) {
    node.settings.push(log_dirs_setting(&[a, b]));
    node.settings.extend(has_metadata_dir.then(|| format!("metadata.log.dir={}", m.display())));
}

/// All files under a directory, with their contents.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| if path.is_dir() { files(&path) } else { [(path.clone(), fs::read(&path).unwrap())].into() })
        .collect()
}

/// Returns the error message if the command fails.
fn recover(dirs: &[&PathBuf], flags: &[&str]) -> Result<(), String> {
    let dirs: Vec<&str> = dirs.iter().map(|dir| dir.to_str().unwrap()).collect();
    let output = run(&[&["cluster", "recover"], &dirs[..], flags].concat(), "");
    if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
}

/// Creates a topic whose only replica is on node 1, with the records 0 to 99.
fn create_sole_replica(node: &Node) {
    let address = node.client_address();
    ottla(
        &["kafka-topics", "--create", "--topic", "sole", "--replica-assignment", "1", "--bootstrap-server", &address],
        "",
    );
    produce(node, "sole", &records(0..100));
}

#[tokio::test]
async fn recovering_and_starting_a_copy_leaves_the_original_directories_alone() {
    for has_metadata_dir in [false, true] {
        let (mut original, _) = start(1, has_metadata_dir).await;
        let mut drill = Supervisor::new(1, Path::new(ottla_path()), &[]);
        original.node(1).kill();
        let data_dir = original.node(1).data_dir.clone();
        copy(&data_dir, &drill.node(1).data_dir);
        let (before, copies) = (files(&data_dir), dirs_in(&drill.node(1).data_dir));
        let [a, b, m] = &copies;
        let all = if has_metadata_dir { vec![m, a, b] } else { vec![a, b] };
        for flags in [&[][..], &["--execute"]] {
            for count in 1..all.len() {
                let error = recover(&all[..count], flags).unwrap_err();
                assert!(error.contains("name all the node's directories"), "{error}");
            }
        }
        recover(&all.iter().rev().copied().collect::<Vec<_>>(), &["--execute"]).unwrap();
        use_dirs(drill.node(1), &copies, has_metadata_dir);
        drill.node(1).start();
        assert_all_records_readable(&mut drill, &TOPICS).await;
        produce(drill.node(1), "second", &records(100..110));
        drill.node(1).stop();
        assert!(files(&data_dir) == before, "the original was changed");
    }
}

#[tokio::test]
async fn recovery_locks_every_directory_before_it_writes() {
    let (mut cluster, [a, b, _]) = start(1, false).await;
    cluster.node(1).stop();
    let before = files(&cluster.node(1).data_dir);
    for locked in [&a, &b] {
        let lock = OsDisk.lock(&locked.join(".lock")).unwrap();
        let error = recover(&[&a], &["--execute"]).unwrap_err();
        drop(lock);
        assert!(error.contains("in use") && files(&cluster.node(1).data_dir) == before, "{error}");
    }
    recover(&[&a], &["--execute"]).unwrap();
    cluster.node(1).start();
    assert_all_records_readable(&mut cluster, &TOPICS).await;
}

#[tokio::test]
async fn unmounted_metadata_directory_is_not_formatted() {
    for (count, has_metadata_dir) in [(1, false), (1, true), (3, false), (3, true)] {
        let (mut cluster, [a, b, m]) = start(count, has_metadata_dir).await;
        let (absent, away) = (if has_metadata_dir { &m } else { &a }, cluster.root().join("away"));
        cluster.node(1).stop();
        fs::rename(absent, &away).unwrap();
        fs::create_dir(absent).unwrap();
        let before = files(&cluster.node(1).data_dir);
        for order in [[&b, &a], [&a, &b]] {
            cluster.node(1).settings.push(log_dirs_setting(&order));
            assert_exits_with(cluster.node(1), "mount the disk that has it");
            assert!(files(&cluster.node(1).data_dir) == before, "a directory was changed");
        }
        fs::rename(&away, absent).unwrap();
        cluster.node(1).start();
        assert_all_records_readable(&mut cluster, &TOPICS).await;
    }
}

#[tokio::test]
async fn first_disk_is_replaced_by_formatting_it_and_the_old_one_may_return() {
    let (mut cluster, [a, b, _]) = start(3, false).await;
    create_sole_replica(cluster.node(1));
    assert!(a.join("sole-0").exists());
    cluster.node(1).stop();
    let (away, config) = (cluster.root().join("away"), cluster.root().join("node.properties"));
    fs::rename(&a, &away).unwrap();
    let properties = fs::read_to_string(b.join("meta.properties")).unwrap();
    let cluster_id = properties.lines().find_map(|line| line.strip_prefix("cluster.id=")).unwrap();
    fs::write(&config, format!("node.id=1\n{}\n", log_dirs_setting(&[&a, &b]))).unwrap();
    ottla(&["kafka-storage", "format", "--ignore-formatted", "-t", cluster_id, "-c", config.to_str().unwrap()], "");
    cluster.node(1).start();
    until_ready(&mut cluster, 1).await;
    assert_eq!(consume(cluster.node(1), "first"), records(0..100));

    cluster.node(1).stop();
    fs::remove_dir_all(&a).unwrap();
    fs::rename(&away, &a).unwrap();
    cluster.node(1).start();
    assert_all_records_readable(&mut cluster, &["first", "second", "sole"]).await;
}

#[tokio::test]
async fn only_disk_returns_after_a_start_on_its_empty_mount_point() {
    let mut cluster = start_healthy(3).await;
    create_sole_replica(cluster.node(1));
    let (data_dir, away) = (cluster.node(1).data_dir.clone(), cluster.root().join("away"));
    cluster.node(1).stop();
    fs::rename(&data_dir, &away).unwrap();
    cluster.node(1).start();
    until_ready(&mut cluster, 1).await;
    create_topic_with_records(cluster.node(1), "second");
    cluster.node(1).stop();
    fs::remove_dir_all(&data_dir).unwrap();
    fs::rename(&away, &data_dir).unwrap();
    cluster.node(1).start();
    assert_all_records_readable(&mut cluster, &["first", "second", "sole"]).await;
    assert_eq!(cluster.restarts, 0);
}

#[tokio::test]
async fn damaged_directory_files_need_no_operator() {
    let (mut cluster, [a, b, _]) = start(1, false).await;
    let paths =
        [a.join("ottla-replica-dirs"), a.join("meta.properties"), b.join("meta.properties"), b.join("ottla-format")];
    let read_all = || paths.each_ref().map(|path| fs::read(path).ok());
    let intact = read_all();
    for damage in DAMAGES {
        paths.iter().for_each(|path| damage(path));
        let is_repaired = async |_: &Supervisor| (read_all() == intact).then_some(()).ok_or("they differ".to_owned());
        cluster.wait_until("the running node rewrites the files", is_repaired).await;
        assert_all_records_readable(&mut cluster, &TOPICS).await;
        cluster.node(1).stop();
        paths.iter().for_each(|path| damage(path));
        cluster.node(1).start();
        assert_all_records_readable(&mut cluster, &TOPICS).await;
    }
    assert!(cluster.restarts == 0 && !cluster.node(1).log().contains("offline"));
}

#[tokio::test]
async fn replica_that_cannot_be_placed_is_reported_once_and_placed_later() {
    let (mut cluster, [a, ..]) = start(3, false).await;
    // No file can be created under this name, so the table of directories cannot be replaced.
    let obstacle = a.join("ottla-replica-dirs.tmp");
    fs::create_dir(&obstacle).unwrap();
    one_partition::run(&mut cluster, &format!("kafka-topics --create --topic {TOPIC} --replica-assignment 2:3:1"))
        .await;
    one_partition::until_state(&mut cluster, 2, |_, isr| !isr.contains(&1)).await;
    one_partition::produce(&cluster, TOPIC, 20, RECORD_BYTES).await;
    fs::remove_dir(obstacle).unwrap();
    one_partition::until_state(&mut cluster, 2, |_, isr| isr.contains(&1)).await;
    assert_eq!(cluster.client().await.topic(TOPIC).await.unwrap().partitions[0].leader_epoch, 1);
}
