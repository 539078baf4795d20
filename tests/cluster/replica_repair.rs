//! Replicas that lose records are repaired from an intact replica.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use client::{Acks, Producer};
use protocol::records::Codec;
use test_support::backup::run;
use test_support::broker_process::DEADLINE;
use test_support::http_client::get;
use test_support::partition_reader::read_partition;
use test_support::topics::{record_of_size, send_once};
use tokio::time::{Instant, sleep};

use crate::acked_record_checks::check_replicas;
use crate::test_cluster::{TestCluster, create_assigned_topic};
use crate::tier_exit::reassign;

const TOPIC: &str = "kept";
/// The record size, chosen so that three records fill a segment.
const RECORD_BYTES: usize = 300_000;
const RECORDS: usize = 8;
const INVENTORY: &str = "ottla-partition-inventory";

/// Three brokers and one partition with these replicas.
async fn start_with_partition(replicas: &[i32]) -> TestCluster {
    let nodes = TestCluster::start(3, &["min.insync.replicas=2", "log.segment.bytes=1048576", "log.retention.ms=-1"]);
    create_assigned_topic(&nodes.client().await, TOPIC, &[replicas]).await;
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == replicas.len()).await;
    nodes
}

/// Produces `count` records and returns the number of records in the partition afterwards. A retry may add an extra
/// record.
async fn produce(nodes: &TestCluster, count: usize) -> usize {
    let cluster = nodes.client().await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for _ in 0..count {
        producer.send(TOPIC, 0, &[record_of_size(RECORD_BYTES)]).await.unwrap();
    }
    count_records(nodes).await
}

async fn count_records(nodes: &TestCluster) -> usize {
    read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records.len()
}

fn partition_dir(nodes: &TestCluster, id: i32) -> PathBuf {
    nodes.data_dirs()[&id].join(format!("{TOPIC}-0"))
}

fn segments(nodes: &TestCluster, id: i32) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(partition_dir(nodes, id)).unwrap().map(|file| file.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    files.sort();
    files
}

/// Copies what a running broker keeps about the partition, as a snapshot of its volume would.
fn snapshot(nodes: &TestCluster, id: i32, to: &Path) {
    nodes.up[&id].pause();
    let copied = Command::new("cp").arg("-a").args([&partition_dir(nodes, id), to]).status().unwrap();
    nodes.up[&id].resume();
    assert!(copied.success());
}

/// Restores the partition directory from the copy at `from`, and removes the checkpoints and the inventory's entries,
/// which would reveal the rollback.
fn roll_back(nodes: &TestCluster, id: i32, from: &Path) {
    fs::remove_dir_all(partition_dir(nodes, id)).unwrap();
    assert!(Command::new("cp").arg("-a").args([from, &partition_dir(nodes, id)]).status().unwrap().success());
    remove_checkpoints(nodes, id);
    let inventory = nodes.data_dirs()[&id].join(INVENTORY);
    fs::write(&inventory, fs::read_to_string(&inventory).unwrap().split_inclusive('\n').next().unwrap()).unwrap();
}

fn remove_checkpoints(nodes: &TestCluster, id: i32) {
    for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
        let path = nodes.data_dirs()[&id].join(name);
        assert!(fs::remove_file(&path).is_ok() || !path.exists());
    }
}

async fn assert_healed(mut nodes: TestCluster, records: usize) {
    nodes.until_in_sync(1, TOPIC).await;
    assert_eq!(count_records(&nodes).await, records);
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_log_of_a_reassigned_replica_is_kept_and_not_announced_for_repair() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    produce(&nodes, RECORDS).await;
    nodes.stop(3);
    reassign(&nodes.up[&1].address, TOPIC, &[1, 2]);
    fs::remove_file(&segments(&nodes, 3)[1]).unwrap();
    let kept = segments(&nodes, 3);
    nodes.restart_all();
    nodes.up[&3].await_line(&["WARN", "a replica that has been reassigned; remove its directory"]);
    assert!(!nodes.up[&3].log().contains("it will be repaired"));
    assert_eq!(segments(&nodes, 3), kept);
}

fn lose_topic_id(nodes: &TestCluster, id: i32) {
    fs::write(partition_dir(nodes, id).join("partition.metadata"), "").unwrap();
    let inventory = nodes.data_dirs()[&id].join(INVENTORY);
    fs::write(&inventory, fs::read_to_string(&inventory).unwrap().replace(TOPIC, "jept")).unwrap();
}

fn rename_stray_back(nodes: &TestCluster, id: i32) {
    let mut paths = fs::read_dir(&nodes.data_dirs()[&id]).unwrap().map(|entry| entry.unwrap().path());
    fs::rename(paths.find(|path| path.to_string_lossy().ends_with("-stray")).unwrap(), partition_dir(nodes, id))
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_replica_whose_topic_id_is_lost_stays_offline_until_its_directory_is_renamed_back() {
    for is_checkpointed in [true, false] {
        let mut nodes = start_with_partition(&[3]).await;
        let mut records = produce(&nodes, 2).await;
        if is_checkpointed {
            run(&nodes.up[&3].address, &format!("topic purge {TOPIC} --partition 0 --before 1"));
            records -= 1;
            nodes.stop(3);
        } else {
            nodes.kill(3);
        }
        lose_topic_id(&nodes, 3);
        for _ in 0..2 {
            nodes.restart_all();
            nodes.up[&3].await_line(&["ERROR", "partition offline", "the directory is missing"]);
            nodes.stop(3);
        }
        rename_stray_back(&nodes, 3);
        nodes.restart_all();
        assert_eq!(count_records(&nodes).await, records);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_in_sync_replica_whose_topic_id_is_lost_leads_once_its_directory_is_renamed_back() {
    let mut nodes = start_with_partition(&[3, 2]).await;
    run(&nodes.up[&1].address, &format!("config set --topic {TOPIC} min.insync.replicas=1"));
    nodes.stop(2);
    let records = produce(&nodes, 2).await;
    nodes.stop(3);
    lose_topic_id(&nodes, 3);
    nodes.restart_all();
    nodes.up[&3].await_line(&["partition directory set aside", "rename it back"]);
    nodes.up[&3].await_line(&["no leader can be elected safely"]);
    nodes.stop(3);
    rename_stray_back(&nodes, 3);
    nodes.restart_all();
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == 2).await;
    assert_eq!(count_records(&nodes).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unidentified_directory_of_a_deleted_topic_is_not_accepted_when_it_is_renamed_back() {
    let mut nodes = start_with_partition(&[2, 3]).await;
    produce(&nodes, 4).await;
    nodes.stop(3);
    lose_topic_id(&nodes, 3);
    let address = nodes.up[&1].address.clone();
    run(&address, &format!("topic delete {TOPIC}"));
    let settings = "--replica-assignment 2:3 --config min.insync.replicas=1";
    run(&address, &format!("kafka-topics --create --topic {TOPIC} {settings}"));
    let records = produce(&nodes, 2).await;
    nodes.stop(2);
    nodes.restart_some(&[3]);
    nodes.stop(3);
    rename_stray_back(&nodes, 3);
    nodes.restart_all();
    nodes.up[&3].await_line(&["stray partition directory set aside"]);
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == 2).await;
    assert_eq!(count_records(&nodes).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_leader_with_missing_directory_does_not_truncate_followers() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    let records = produce(&nodes, RECORDS).await;
    [3, 2, 1].into_iter().for_each(|id| nodes.stop(id));
    fs::remove_dir_all(partition_dir(&nodes, 1)).unwrap();
    nodes.restart_all();
    nodes.up[&1].await_line(&["ERROR", "the directory is missing"]);
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_replica_is_not_elected_while_the_in_sync_ones_lack_their_directories() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    produce(&nodes, 2).await;
    nodes.stop(3);
    let records = produce(&nodes, 2).await;
    let away = tempfile::tempdir_in(nodes.data_dirs()[&1].parent().unwrap()).unwrap();
    for id in [2, 1] {
        nodes.stop(id);
        fs::rename(partition_dir(&nodes, id), away.path().join(id.to_string())).unwrap();
    }
    // A replica that is empty while the metadata names a leader may fetch a part, so its records would prove nothing later.
    nodes.restart_some(&[1, 3]);
    nodes.until_partitions(3, TOPIC, |partitions| partitions[0].leader == -1).await;
    nodes.restart_all();
    nodes.up[&3].await_line(&["ERROR", "in-sync brokers [1, 2] have lost their data"]);
    for id in [2, 1] {
        nodes.stop(id);
        fs::rename(away.path().join(id.to_string()), partition_dir(&nodes, id)).unwrap();
    }
    nodes.restart_all();
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_in_sync_keeps_two_damaged_copies_until_its_topic_is_deleted() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    produce(&nodes, 1).await;
    nodes.stop(2);
    let log = partition_dir(&nodes, 2);
    let copies = [0, 1, 2].map(|number| log.with_extension(format!("{number:032x}-damaged")));
    assert!(copies.iter().all(|copy| Command::new("cp").arg("-a").args([&log, copy]).status().unwrap().success()));
    nodes.restart_all();
    nodes.up[&2].await_line(&["removed a damaged copy: newer ones are kept"]);
    assert_eq!(copies.each_ref().map(|copy| copy.exists()), [false, true, true]);
    run(&nodes.up[&1].address, &format!("kafka-topics --delete --topic {TOPIC}"));
    for copy in &copies[1..] {
        nodes.up[&2].await_line(&["its topic was deleted", copy.to_str().unwrap()]);
        assert!(!copy.exists());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_replicas_are_fetched_again() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    let records = produce(&nodes, RECORDS).await;
    nodes.until_in_sync(1, TOPIC).await;
    [3, 2, 1].into_iter().for_each(|id| nodes.stop(id));
    // Damage the logs of brokers 1 and 2. Only broker 3 stays intact, and it was the first to leave the ISR.
    fs::remove_file(&segments(&nodes, 1)[0]).unwrap();
    fs::remove_file(&segments(&nodes, 2)[1]).unwrap();
    nodes.restart_all();
    for id in [1, 2] {
        nodes.up[&id].await_line(&["damaged log set aside", "-damaged"]);
        nodes.up[&id].await_line(&["replica repaired"]);
        let (started, address) = (Instant::now(), nodes.up[&id].http_address());
        while !get(&address, "/metrics").body.contains("\nottla_replicas_repaired_total 1\n") {
            assert!(started.elapsed() < DEADLINE, "broker {id} did not count its repair");
            sleep(Duration::from_millis(20)).await;
        }
    }
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_repair_casts_no_doubt_on_the_next_start() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    produce(&nodes, 1).await;
    nodes.until_in_sync(1, TOPIC).await;
    nodes.stop(1);
    fs::remove_file(&segments(&nodes, 1)[0]).unwrap();
    nodes.restart_all();
    nodes.up[&1].await_line(&["replica repaired"]);
    assert!(!nodes.data_dirs()[&1].join(".unreported-truncation").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_removed_under_a_running_leader_is_fetched_again() {
    let nodes = start_with_partition(&[1, 2, 3]).await;
    let records = produce(&nodes, RECORDS).await;
    let removed = nodes.data_dirs()[&1].join("removed");
    fs::rename(partition_dir(&nodes, 1), removed).unwrap();
    nodes.up[&1].await_line(&["replica repaired"]);
    assert_healed(nodes, records).await;
}

/// Brokers 1 and 3 are in sync, but broker 1 has lost records unnoticed. Returns how many broker 2 has, which is down.
async fn led_after_undetectable_rollback() -> (TestCluster, usize) {
    let (mut nodes, backups) = (start_with_partition(&[1, 2, 3]).await, tempfile::tempdir().unwrap());
    produce(&nodes, 2).await;
    nodes.stop(3);
    snapshot(&nodes, 1, &backups.path().join("older"));
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == 2).await;
    let records = produce(&nodes, RECORDS).await;
    [1, 2].into_iter().for_each(|id| nodes.kill(id));
    roll_back(&nodes, 1, &backups.path().join("older"));
    // Only broker 2 still has the records, and it has no high watermark to prove that they were committed.
    let checkpoint = nodes.data_dirs()[&2].join("replication-offset-checkpoint");
    assert!(fs::remove_file(&checkpoint).is_ok() || !checkpoint.exists());
    nodes.restart_some(&[1, 3]);
    nodes
        .until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == 2 && !partitions[0].isr.contains(&2))
        .await;
    (nodes, records)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undetectable_rollback_is_repaired_from_a_replica_that_rejoins_late() {
    let (mut nodes, records) = led_after_undetectable_rollback().await;
    nodes.restart_all();
    nodes.up[&2].await_line(&["not truncating", "the leader lacks records"]);
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_rejoins_after_its_offsets_were_reused_keeps_a_copy_of_its_records() {
    let (mut nodes, _) = led_after_undetectable_rollback().await;
    let read_log = |id| segments(&nodes, id).iter().flat_map(|path| fs::read(path).unwrap()).collect::<Vec<_>>();
    let lost = read_log(2).split_off(read_log(1).len());
    let records = produce(&nodes, 1).await;
    nodes.restart_all();
    nodes.up[&2].await_line(&["log truncated", "a copy is kept"]);
    let entries = |dir: &Path| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    let mut copies = entries(&nodes.data_dirs()[&2]);
    copies.retain(|path| path.to_string_lossy().ends_with("-truncated"));
    assert!(lost.len() > RECORDS * RECORD_BYTES && fs::read(&entries(&copies[0])[0]).unwrap() == lost);
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_lost_its_directory_and_the_inventory_is_not_elected() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    nodes.stop(3);
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == 2).await;
    let records = produce(&nodes, 2).await;
    [1, 2].into_iter().for_each(|id| nodes.kill(id));
    fs::remove_dir_all(partition_dir(&nodes, 1)).unwrap();
    fs::remove_file(nodes.data_dirs()[&1].join(INVENTORY)).unwrap();
    remove_checkpoints(&nodes, 1);
    nodes.restart_some(&[1, 3]);
    nodes.up[&1].await_line(&["no leader can be elected safely"]);
    nodes.restart_all();
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_with_corrupt_leader_epoch_is_not_elected() {
    let mut nodes = start_with_partition(&[1, 2, 3]).await;
    let records = produce(&nodes, 2).await;
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up.values().for_each(|node| node.pause());
    for (id, dir) in nodes.data_dirs() {
        nodes.kill(id);
        let checkpoint = dir.join("replication-offset-checkpoint");
        assert!(fs::remove_file(&checkpoint).is_ok() || !checkpoint.exists());
    }
    let segment = segments(&nodes, 1).remove(0);
    let mut bytes = fs::read(&segment).unwrap();
    // Corrupt the first batch's leader epoch, which no checksum covers.
    bytes[15] ^= 64;
    fs::write(segment, bytes).unwrap();
    nodes.restart_all();
    nodes.up[&1].await_line(&["replica repaired"]);
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_brokers_serve_all_records_after_power_loss() {
    let mut nodes = start_with_partition(&[3, 1, 2]).await;
    let records = produce(&nodes, RECORDS).await;
    nodes.until_in_sync(1, TOPIC).await;
    nodes.up.values().for_each(|node| node.pause());
    for (id, dir) in nodes.data_dirs() {
        nodes.kill(id);
        fs::write(dir.join(".machine-start"), "another boot").unwrap();
    }
    nodes.restart_some(&[1, 2]);
    nodes
        .until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == 2 && !partitions[0].isr.contains(&3))
        .await;
    assert_eq!(count_records(&nodes).await, records);
    fs::remove_dir_all(&nodes.data_dirs()[&3]).unwrap();
    nodes.restart_all();
    assert_healed(nodes, records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sole_replica_without_its_directory_waits_for_the_operator() {
    let mut nodes = start_with_partition(&[1]).await;
    let records = produce(&nodes, 2).await;
    nodes.stop(1);
    fs::remove_dir_all(partition_dir(&nodes, 1)).unwrap();
    nodes.restart_all();
    nodes.up[&1].await_line(&["ERROR", "the directory is missing", "kept-0.accept-loss"]);
    assert!(send_once(&nodes.client().await, TOPIC, b"refused").await.is_err());
    nodes.stop(1);
    fs::write(nodes.data_dirs()[&1].join("kept-0.accept-loss"), "").unwrap();
    nodes.restart_all();
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].leader == 1).await;
    produce(&nodes, 1).await;
    assert_eq!(read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().start, records as i64);
}
