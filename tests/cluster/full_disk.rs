//! One broker's disk fills up while the others have free space.

use std::cell::Cell;
use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::{OutgoingRecord, Producer};
use protocol::records::Codec;
use test_support::backup::{assert_fails, offset_at, run, wait_until};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::DEADLINE;
use test_support::http_client::get;
use test_support::partition_reader::read_partition;
use test_support::topics::current_record_of_size;
use tokio::time::{Instant, sleep, timeout};

use crate::broker_failover::{PARTITIONS, TOPIC};
use crate::direct_requests::eventually;
use crate::test_cluster::{TestCluster, create_assigned_topic, create_topic};
use crate::tier_exit::reassign;

const SMALL_DISK_NODE: i32 = 2;
const DISK_BYTES: usize = 48 << 20;
const RECORD_BYTES: usize = 500_000;
/// Mounts a small, private file system at `log.dirs` and then execs the broker.
const SMALL_DISK_SCRIPT: &str = r#"
size="$1"; shift
for word; do case "$word" in log.dirs=*) dir="${word#log.dirs=}";; esac; done
mkdir -p "$dir" && mount -t tmpfs -o size="$size",nr_inodes=2000 small "$dir" &&
exec "$@" ${SEPARATE_METADATA:+--set "metadata.log.dir=$dir-metadata"}"#;

/// The command that starts broker `id`. The broker with the small disk needs unshare (util-linux) and user namespaces.
fn broker_command(id: i32) -> Command {
    if id != SMALL_DISK_NODE {
        return Command::new(ottla_path());
    }
    let mut broker_command = Command::new("unshare");
    broker_command.args(["--user", "--map-root-user", "--mount", "sh", "-c", SMALL_DISK_SCRIPT, "sh"]);
    broker_command.args([&DISK_BYTES.to_string(), ottla_path()]);
    broker_command
}

/// Keeps the metadata off the small disk, because a node stops if it cannot write that.
fn with_separate_metadata(id: i32) -> Command {
    let mut command = broker_command(id);
    command.env("SEPARATE_METADATA", "true");
    command
}

async fn create_partition(nodes: &TestCluster, replicas: &[i32]) {
    create_assigned_topic(&nodes.client().await, TOPIC, &[replicas]).await;
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr.len() == replicas.len()).await;
}

async fn produce(nodes: &TestCluster, count: usize) {
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    for _ in 0..count {
        producer.send(TOPIC, 0, &[current_record_of_size(RECORD_BYTES)]).await.unwrap();
    }
}

fn dir_on_small_disk(nodes: &TestCluster) -> String {
    format!("/proc/{}/root{}", nodes.up[&SMALL_DISK_NODE].pid(), nodes.data_dirs()[&SMALL_DISK_NODE].display())
}

fn damage(log_dir: &str, position: usize) {
    let segment = format!("{log_dir}/{TOPIC}-0/00000000000000000000.log");
    OpenOptions::new().write(true).open(segment).unwrap().write_all_at(b"damage", position as u64).unwrap();
}

/// What remains is within the reserve, and enough for the metadata.
fn fill_to_reserve(nodes: &TestCluster) {
    fill_until_free(nodes, 2 << 20);
}

fn fill_until_free(nodes: &TestCluster, free_bytes: usize) {
    let dir = dir_on_small_disk(nodes);
    let free = rustix::fs::statvfs(&dir).map(|stat| stat.f_bavail * stat.f_frsize).unwrap();
    std::fs::write(format!("{dir}/filler"), vec![1; free as usize - free_bytes]).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_with_full_disk_transfers_leadership() {
    let nodes = TestCluster::prepared_with(3, broker_command)
        .start_all(3, &["min.insync.replicas=2", "log.segment.bytes=1048576"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    let record = OutgoingRecord { value: Some(vec![b'x'; RECORD_BYTES].into()), ..Default::default() };
    for _ in 0..2 * DISK_BYTES / RECORD_BYTES / PARTITIONS as usize {
        for partition in 0..PARTITIONS {
            let started = Instant::now();
            while let Err(error) = producer.send(TOPIC, partition, std::slice::from_ref(&record)).await {
                assert!(error.is_retriable() && started.elapsed() < 2 * DEADLINE, "{TOPIC}-{partition}: {error}");
            }
        }
    }
    nodes.up[&SMALL_DISK_NODE].await_line(&["WARN", "moved partition leadership to other brokers"]);
    nodes
        .until_partitions(1, TOPIC, |partitions| {
            partitions.iter().all(|partition| ![SMALL_DISK_NODE, -1].contains(&partition.leader))
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_disk_another_program_has_filled_transfers_leadership() {
    let nodes = TestCluster::prepared_with(3, broker_command).start_all(3, &["min.insync.replicas=2"]);
    let cluster = nodes.client().await;
    create_assigned_topic(&cluster, TOPIC, &[&[SMALL_DISK_NODE, 1, 3]]).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    producer.send(TOPIC, 0, &[current_record_of_size(1)]).await.unwrap();
    fill_to_reserve(&nodes);
    let started = Instant::now();
    while !nodes.up[&SMALL_DISK_NODE].log().contains("moved partition leadership") {
        assert!(started.elapsed() < DEADLINE, "small records never made the leader check its free space");
        let _ = producer.send(TOPIC, 0, &[current_record_of_size(1)]).await;
    }
    nodes.until_leader_replaced(SMALL_DISK_NODE, TOPIC).await;
}

/// `replica.lag.time.max.ms` exceeds the test's timeout, so the test fails if a write waits for the follower whose disk
/// is full.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_with_full_disk_leaves_the_isr_and_delays_no_write() {
    let nodes = TestCluster::prepared_with(3, broker_command)
        .start_all(3, &["min.insync.replicas=2", "replica.lag.time.max.ms=600000"]);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let followed = Cell::new(0);
    nodes
        .until_partitions(1, TOPIC, |partitions| {
            let index = partitions.iter().position(|partition| ![SMALL_DISK_NODE, -1].contains(&partition.leader));
            followed.set(index.unwrap_or(0));
            index.is_some()
        })
        .await;
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    let record = OutgoingRecord { value: Some(vec![b'x'; RECORD_BYTES].into()), ..Default::default() };
    for number in 0..2 * DISK_BYTES / RECORD_BYTES {
        let send = producer.send(TOPIC, followed.get() as i32, std::slice::from_ref(&record));
        let sent = timeout(DEADLINE, send).await;
        assert!(matches!(sent, Ok(Ok(_))), "record {number} was not acknowledged");
    }
    nodes.until_partitions(1, TOPIC, |partitions| !partitions[followed.get()].isr.contains(&SMALL_DISK_NODE)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_records_frees_a_full_follower_that_is_behind() {
    let settings = ["min.insync.replicas=2", "log.segment.bytes=1048576", "log.segment.delete.delay.ms=0"];
    let nodes = TestCluster::prepared_with(3, broker_command).start_all(3, &settings);
    let cluster = nodes.client().await;
    create_assigned_topic(&cluster, TOPIC, &[&[1, SMALL_DISK_NODE, 3]]).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
    let mut stored = 0;
    for offset in 0..DISK_BYTES / RECORD_BYTES {
        producer.send(TOPIC, 0, &[current_record_of_size(RECORD_BYTES)]).await.unwrap();
        if !cluster.topic(TOPIC).await.unwrap().partitions[0].isr.contains(&SMALL_DISK_NODE) {
            break;
        }
        stored = offset;
    }
    nodes.until_partitions(1, TOPIC, |partitions| !partitions[0].isr.contains(&SMALL_DISK_NODE)).await;
    run(&nodes.up[&1].address, &format!("topic purge {TOPIC} --partition 0 --before {}", stored / 2));
    nodes.until_in_sync(1, TOPIC).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_beyond_its_log_end_frees_a_follower_without_any_space() {
    let nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &["min.insync.replicas=2"]);
    create_partition(&nodes, &[1, SMALL_DISK_NODE, 3]).await;
    produce(&nodes, 20).await;
    std::fs::write(format!("{}/filler", dir_on_small_disk(&nodes)), vec![1; DISK_BYTES]).unwrap_err();
    produce(&nodes, 20).await;
    nodes.until_partitions(1, TOPIC, |partitions| !partitions[0].isr.contains(&SMALL_DISK_NODE)).await;
    run(&nodes.up[&1].address, &format!("topic purge {TOPIC} --partition 0 --before 39"));
    nodes.until_in_sync(1, TOPIC).await;
}

#[test]
fn doctor_reports_a_disk_without_inodes_as_full() {
    let nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &[]);
    let dir = dir_on_small_disk(&nodes);
    assert!((0..2_000).any(|number| std::fs::write(format!("{dir}/filler-{number}"), "").is_err()));
    assert_fails(&nodes.up[&1].address, "doctor --read-only", "has 0 bytes free");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_a_deletion_cannot_free_does_not_hold_it_up() {
    let nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &["min.insync.replicas=2"]);
    create_partition(&nodes, &[1, SMALL_DISK_NODE, 3]).await;
    let filler = format!("{}/filler", dir_on_small_disk(&nodes));
    std::fs::write(&filler, vec![1; DISK_BYTES]).unwrap_err();
    produce(&nodes, 20).await;
    nodes.until_partitions(1, TOPIC, |partitions| !partitions[0].isr.contains(&SMALL_DISK_NODE)).await;
    run(&nodes.up[&1].address, &format!("topic purge {TOPIC} --partition 0 --before 19"));
    std::fs::remove_file(filler).unwrap();
    nodes.until_in_sync(1, TOPIC).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_log_that_does_not_fit_twice_is_kept_until_it_has_been_fetched_again() {
    let settings = ["min.insync.replicas=2", "log.segment.bytes=1048576", "ottla.log.scrub.interval.ms=200"];
    let nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &settings);
    create_partition(&nodes, &[1, SMALL_DISK_NODE, 3]).await;
    produce(&nodes, DISK_BYTES / 2 / RECORD_BYTES).await;
    damage(&dir_on_small_disk(&nodes), 1_000);
    let node = &nodes.up[&SMALL_DISK_NODE];
    node.await_line(&["replica repaired"]);
    let log = node.log();
    let (during_repair, _) = log.split_once("replica repaired").unwrap();
    assert!(!during_repair.contains("the disk is nearly full"), "it removed the copy or rejected writes: {log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_copy_is_kept_on_a_full_disk_while_the_other_replicas_are_down() {
    let settings = ["min.insync.replicas=2", "ottla.log.scrub.interval.ms=200"];
    let mut nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &settings);
    create_partition(&nodes, &[1, SMALL_DISK_NODE, 3]).await;
    produce(&nodes, 2).await;
    damage(&dir_on_small_disk(&nodes), 1_000);
    nodes.up[&SMALL_DISK_NODE].await_line(&["replica repaired"]);
    [1, 3].into_iter().for_each(|id| nodes.kill(id));
    let (address, started) = (nodes.up[&SMALL_DISK_NODE].http_address(), Instant::now());
    while get(&address, "/readyz").status == 200 {
        assert!(started.elapsed() < DEADLINE, "the broker's lease never expired");
        sleep(Duration::from_millis(20)).await;
    }
    std::fs::write(format!("{}/filler", dir_on_small_disk(&nodes)), vec![1; DISK_BYTES]).unwrap_err();
    nodes.up[&SMALL_DISK_NODE].await_line(&["the disk is full, but a damaged copy is kept"]);
    nodes.restart_all();
    nodes.up[&SMALL_DISK_NODE].await_line(&["removed a damaged copy"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_segment_that_does_not_fit_twice_is_fetched_again_from_the_only_other_replica() {
    let settings = ["min.insync.replicas=2", "ottla.log.scrub.interval.ms=200"];
    let nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &settings);
    create_partition(&nodes, &[1, SMALL_DISK_NODE]).await;
    produce(&nodes, DISK_BYTES * 2 / 3 / RECORD_BYTES).await;
    damage(&dir_on_small_disk(&nodes), 1_000);
    nodes.up[&SMALL_DISK_NODE].await_line(&["rejecting produce requests"]);
    nodes.up[&SMALL_DISK_NODE].await_line(&["replica repaired"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_copy_on_a_full_disk_repairs_the_unnoticed_damage_of_both_other_replicas() {
    let with_one_scrubber = |id| {
        let mut command = with_separate_metadata(id);
        command.env("OTTLA_LOG_SCRUB_BYTES_PER_SECOND", if id == SMALL_DISK_NODE { "50000000" } else { "0" });
        command
    };
    let settings = ["min.insync.replicas=2", "ottla.tail.cache.bytes=0", "ottla.log.scrub.interval.ms=200"];
    let nodes = TestCluster::prepared_with(3, with_one_scrubber).start_all(3, &settings);
    create_partition(&nodes, &[1, SMALL_DISK_NODE, 3]).await;
    produce(&nodes, 10).await;
    [1, 3].iter().for_each(|id| damage(&nodes.data_dirs()[id].display().to_string(), 5 * RECORD_BYTES + 10_000));
    fill_to_reserve(&nodes);
    damage(&dir_on_small_disk(&nodes), 1_000);
    nodes.up[&SMALL_DISK_NODE].await_line(&["the disk is full, but a damaged copy is kept"]);
    std::fs::remove_file(format!("{}/filler", dir_on_small_disk(&nodes))).unwrap();
    nodes.up[&SMALL_DISK_NODE].await_line(&["copied it from the damaged log"]);
    nodes.until_in_sync(1, TOPIC).await;
    let cluster = nodes.client().await;
    // The client checks the checksums, so a read fails until the leader is repaired too.
    let has_all = async || read_partition(&cluster, TOPIC, 0).await.is_ok_and(|read| read.records.len() == 10);
    eventually("the leader is repaired", has_all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_copy_of_a_compacted_log_is_not_used_while_a_replica_is_full() {
    let settings = ["min.insync.replicas=2", "ottla.tail.cache.bytes=0", "log.cleanup.policy=compact"];
    let mut nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &settings);
    create_partition(&nodes, &[1, SMALL_DISK_NODE, 3]).await;
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    let record = [OutgoingRecord { key: Some("key".into()), ..current_record_of_size(RECORD_BYTES) }];
    producer.send(TOPIC, 0, &record).await.unwrap();
    let filler = format!("{}/filler", dir_on_small_disk(&nodes));
    std::fs::write(&filler, vec![1; DISK_BYTES]).unwrap_err();
    producer.send(TOPIC, 0, &record).await.unwrap();
    nodes.kill(3);
    // Otherwise a leader that finds its damage hands over to broker 3, and no in-sync replica has a log left.
    nodes.until_partitions(1, TOPIC, |partitions| partitions[0].isr == [1]).await;
    let log = nodes.data_dirs()[&3].join(format!("{TOPIC}-0"));
    std::fs::rename(&log, log.with_extension(format!("{:032x}-damaged", 1))).unwrap();
    damage(&nodes.data_dirs()[&1].display().to_string(), 1_000);
    nodes.restart_all();
    nodes.up[&3].await_line(&["waiting for a replica that may be intact", "broker=2"]);
    std::fs::remove_file(filler).unwrap();
    nodes.up[&3].await_line(&["replica repaired"]);
    assert!(!nodes.up[&3].log().contains("keys that were deleted may return"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_up_to_its_log_end_frees_a_full_follower_of_a_later_leader() {
    let mut nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &["min.insync.replicas=1"]);
    create_partition(&nodes, &[1, 3, SMALL_DISK_NODE]).await;
    produce(&nodes, 20).await;
    std::fs::write(format!("{}/filler", dir_on_small_disk(&nodes)), vec![1; DISK_BYTES]).unwrap_err();
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    nodes.stop(1);
    let end = producer.send(TOPIC, 0, &[current_record_of_size(RECORD_BYTES)]).await.unwrap().base_offset;
    nodes.until_partitions(3, TOPIC, |partitions| partitions[0].isr == [3]).await;
    run(&nodes.up[&3].address, &format!("topic purge {TOPIC} --partition 0 --before {end}"));
    nodes.until_partitions(3, TOPIC, |partitions| partitions[0].isr.contains(&SMALL_DISK_NODE)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_frees_a_partition_that_leaves_tiered_storage_without_its_bucket_and_a_replica() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("ottla.bucket=file://{}/bucket", bucket.path().display());
    let mut nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &[&url]);
    let address = nodes.up[&SMALL_DISK_NODE].address.clone();
    create_partition(&nodes, &[SMALL_DISK_NODE, 1, 3]).await;
    run(&address, &format!("config set --topic {TOPIC} remote.storage.enable=true segment.bytes=1048576"));
    run(&address, "backup now");
    nodes.stop(3);
    std::fs::rename(bucket.path().join("bucket"), bucket.path().join("away")).unwrap();
    std::fs::write(bucket.path().join("bucket"), "").unwrap();
    // Less than an eighth of the disk stays free.
    produce(&nodes, 86).await;
    let settings = "remote.storage.enable=false remote.log.delete.on.disable=true retention.ms=1";
    run(&address, &format!("config set --topic {TOPIC} {settings}"));
    nodes.up[&SMALL_DISK_NODE].await_line(&["deleted expired records", "the disk is nearly full"]);
    wait_until("the records expire", || offset_at(&address, TOPIC, "earliest") == Some(86));
    produce(&nodes, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nearly_full_leader_that_leaves_tiered_storage_expires_no_record_that_it_has_not_seen() {
    leave_tiered_storage_with_an_old_record_after_recent_ones(false).await;
    leave_tiered_storage_with_an_old_record_after_recent_ones(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_by_size_frees_a_leader_that_leaves_tiered_storage_without_the_earliest_replica() {
    let bucket = tempfile::tempdir().unwrap();
    let (mut nodes, address) = start_with_leader_at_the_tiered_end(bucket.path()).await;
    nodes.stop(1);
    std::fs::rename(bucket.path().join("bucket"), bucket.path().join("away")).unwrap();
    std::fs::write(bucket.path().join("bucket"), "").unwrap();
    let settings = "remote.storage.enable=false remote.log.delete.on.disable=true segment.bytes=1048576";
    run(&address, &format!("config set --topic {TOPIC} {settings} retention.bytes={}", 10 * RECORD_BYTES));
    produce(&nodes, 20).await;
    fill_until_free(&nodes, 7 << 20);
    nodes.up[&SMALL_DISK_NODE].await_line(&["deleted expired records", "the disk is nearly full"]);
    // The last ten records are within the limit.
    assert_eq!(offset_at(&address, TOPIC, "earliest"), Some(14));
}

/// Only broker 1 has the first four records on disk, and the broker with the small disk leads.
async fn start_with_leader_at_the_tiered_end(dir: &Path) -> (TestCluster, String) {
    let url = format!("ottla.bucket=file://{}/bucket", dir.display());
    let settings = [&*url, "log.retention.check.interval.ms=100"];
    let nodes = TestCluster::prepared_with(3, with_separate_metadata).start_all(3, &settings);
    let address = nodes.up[&SMALL_DISK_NODE].address.clone();
    create_partition(&nodes, &[1]).await;
    run(&address, &format!("config set --topic {TOPIC} remote.storage.enable=true"));
    // The cluster's first restore point could otherwise make a slice of three records, and leave the fourth as a tail.
    run(&address, "backup now");
    produce(&nodes, 4).await;
    run(&address, "backup now");
    reassign(&address, TOPIC, &[SMALL_DISK_NODE, 1, 3]);
    run(&address, "kafka-leader-election --election-type preferred --all-topic-partitions");
    assert_eq!(offset_at(&address, TOPIC, "earliest-local"), Some(4));
    (nodes, address)
}

async fn leave_tiered_storage_with_an_old_record_after_recent_ones(is_broker_1_late: bool) {
    let bucket = tempfile::tempdir().unwrap();
    let (mut nodes, address) = start_with_leader_at_the_tiered_end(bucket.path()).await;
    let turn_off = format!("config set --topic {TOPIC} remote.storage.enable=false remote.log.delete.on.disable=true");
    if is_broker_1_late {
        nodes.stop(1);
        run(&address, &turn_off);
        nodes.up[&SMALL_DISK_NODE].await_line(&["partition leaves tiered storage", "offset=4"]);
    }
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    producer.send(TOPIC, 0, &[OutgoingRecord { timestamp_ms: 1, ..current_record_of_size(1) }]).await.unwrap();
    // Writes still succeed, but less than an eighth of the disk is free beyond the reserve.
    fill_until_free(&nodes, 7 << 20);
    if is_broker_1_late {
        // The leader checks for expired records meanwhile.
        run(&address, "backup now");
        nodes.restart_all();
    } else {
        run(&address, &turn_off);
    }
    nodes.up[&1].await_line(&["partition has left tiered storage"]);
    assert_eq!(offset_at(&address, TOPIC, "earliest"), Some(0));
}
