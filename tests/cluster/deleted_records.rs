//! An acknowledged DeleteRecords or tombstone stays in effect, whichever replica leads later.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};

use client::{Acks, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::records::{Codec, batches};
use test_support::partition_reader::read_partition;
use test_support::supervisor::{Supervisor, request};
use test_support::topics::current_record_of_size;

use crate::one_partition::{self, RECORD_BYTES, TOPIC, offsets, produce, until_state};
use crate::runbook;
use crate::workload::segments::segment_paths;

/// Inside the first segment, so that only the checkpoints record the deletion.
const START: i64 = 5;
const COMPACTION: &[&str] = &[
    "log.cleanup.policy=compact",
    "log.segment.bytes=1048576",
    "log.cleaner.backoff.ms=20",
    "log.cleaner.delete.retention.ms=0",
    "log.cleaner.min.cleanable.ratio=0",
];

async fn send(nodes: &Supervisor, key: &'static str, value_bytes: Option<usize>) {
    let record = current_record_of_size(value_bytes.unwrap_or(0));
    let record = OutgoingRecord { key: Some(key.into()), value: value_bytes.and(record.value.clone()), ..record };
    Producer::new(&nodes.client().await, Acks::All, Codec::None).send(TOPIC, 0, &[record]).await.unwrap();
}

async fn compact(nodes: &mut Supervisor) {
    compact_on(nodes, 1).await;
}

/// Rolls a segment, and waits until a node has compacted it.
async fn compact_on(nodes: &mut Supervisor, id: i32) {
    let passes = |nodes: &Supervisor| nodes.nodes[&id].log().matches("log compacted").count();
    let before = passes(nodes);
    send(nodes, "filler", Some(600_000)).await;
    send(nodes, "filler", Some(600_000)).await;
    let has_passed = async |nodes: &Supervisor| (passes(nodes) > before).then_some(()).ok_or_else(String::new);
    nodes.wait_until("the log is compacted", has_passed).await;
}

async fn start_with_records() -> (Supervisor, i64) {
    let mut nodes = one_partition::prepare(&[]);
    one_partition::start(&mut nodes).await;
    let end = produce(&nodes, TOPIC, 10, RECORD_BYTES).await;
    (nodes, end)
}

async fn delete(nodes: &Supervisor, leader: i32, timeout_ms: i32) -> Result<(), String> {
    delete_below(nodes, leader, START, timeout_ms).await
}

async fn delete_below(nodes: &Supervisor, leader: i32, offset: i64, timeout_ms: i32) -> Result<(), String> {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: TOPIC.into(), partitions }];
    let response =
        request(&nodes.nodes[&leader].client_address(), &DeleteRecordsRequest { topics, timeout_ms }).await?;
    let code = response.topics[0].partitions[0].error_code;
    if code.is_error() { Err(code.to_string()) } else { Ok(()) }
}

/// Removes the log start offsets from a stopped node's partition inventory, as if an earlier release had written it.
fn drop_recorded_starts(nodes: &Supervisor, id: i32) {
    let path = nodes.nodes[&id].data_dir.join("ottla-partition-inventory");
    let drop_start = |line: &str| match line.split(' ').collect::<Vec<_>>().as_slice() {
        [fields @ .., _, _] if fields.len() == 4 => {
            format!("{0} {1}\n", fields.join(" "), crc32c::crc32c(fields.join(" ").as_bytes()))
        }
        _ => format!("{line}\n"),
    };
    fs::write(&path, fs::read_to_string(&path).unwrap().lines().map(drop_start).collect::<String>()).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_lost_its_checkpoint_needs_no_witness_of_a_deletion_that_it_recorded() {
    let (mut nodes, end) = start_with_records().await;
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 1, 4_000).await).await;
    nodes.kill_all();
    fs::write(nodes.node(1).data_dir.join("log-start-offset-checkpoint"), "damaged").unwrap();
    [1, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 1, |leader, isr| leader > 0 && isr.contains(&1) && isr.contains(&3)).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_survives_when_the_followers_return_first() {
    let (mut nodes, end) = start_with_records().await;
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 1, 4_000).await).await;
    nodes.kill_all();
    [2, 3].into_iter().for_each(|id| drop_recorded_starts(&nodes, id));
    [2, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 2, |leader, isr| leader > 1 && isr.len() == 2).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
}

/// Repeats the last batch of a node that has crashed, as a write that no follower has fetched. Returns the new end offset.
fn add_unreplicated_record(nodes: &Supervisor, id: i32) -> i64 {
    let segment = segment_paths(&nodes.nodes[&id].data_dir.join(format!("{TOPIC}-0"))).pop().unwrap();
    let bytes = fs::read(&segment).unwrap();
    let last = batches(&bytes).last().unwrap().unwrap();
    let base_offset = last.next_offset().to_be_bytes();
    fs::write(segment, [&bytes, &base_offset[..], &last.as_bytes()[base_offset.len()..]].concat()).unwrap();
    last.next_offset() + 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_missed_a_deletion_does_not_win_against_an_emptied_log() {
    let (mut nodes, end) = start_with_records().await;
    nodes.node(1).stop();
    until_state(&mut nodes, 2, |leader, isr| leader == 2 && isr.len() == 2).await;
    nodes.wait_until("the records are deleted", async |nodes| delete_below(nodes, 2, end, 4_000).await).await;
    nodes.kill_all();
    [1, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 1, |leader, isr| leader > 0 && isr.contains(&1) && isr.contains(&3)).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, end..end);
    // Node 1 might have crashed before it had repeated the deletion as the leader.
    assert!(!nodes.nodes[&1].log().contains("deleted the records that an earlier leader had deleted"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elected_replica_repeats_each_deletion_that_it_missed() {
    let (mut nodes, _) = start_with_records().await;
    nodes.node(1).kill();
    let end = add_unreplicated_record(&nodes, 1);
    until_state(&mut nodes, 2, |leader, isr| leader == 2 && isr.len() == 2).await;
    nodes.wait_until("some records are deleted", async |nodes| delete_below(nodes, 2, 2, 4_000).await).await;
    let checkpoint = nodes.node(3).data_dir.join("log-start-offset-checkpoint");
    let outdated = fs::read(&checkpoint).unwrap();
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 2, 4_000).await).await;
    nodes.kill_all();
    fs::write(checkpoint, outdated).unwrap();
    drop_recorded_starts(&nodes, 3);
    [1, 3].into_iter().for_each(|id| nodes.node(id).start());
    // The longer log wins.
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 2..end);
    nodes.node(2).start();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 3).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_of_a_leader_that_lost_its_checkpoint_repeats_the_deletion() {
    let (mut nodes, earlier_end) = start_with_records().await;
    nodes.node(1).stop();
    until_state(&mut nodes, 2, |leader, isr| leader == 2 && isr.len() == 2).await;
    let (start, end) = (earlier_end + 1, produce(&nodes, TOPIC, 3, RECORD_BYTES).await);
    nodes.wait_until("the records are deleted", async |nodes| delete_below(nodes, 2, start, 4_000).await).await;
    nodes.kill_all();
    fs::write(nodes.node(2).data_dir.join("log-start-offset-checkpoint"), "damaged").unwrap();
    drop_recorded_starts(&nodes, 2);
    [1, 2].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 1, |_, isr| isr.contains(&1)).await;
    one_partition::run(&mut nodes, "kafka-leader-election --election-type preferred --all-topic-partitions").await;
    until_state(&mut nodes, 1, |leader, _| leader == 1).await;
    nodes.node(3).start();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 3).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, start..end);
    assert!(nodes.nodes[&2].log().contains("ignoring a malformed checkpoint file"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_is_not_acknowledged_while_an_eligible_replica_is_down() {
    let (mut nodes, _) = start_with_records().await;
    one_partition::run(
        &mut nodes,
        &format!("kafka-configs --alter --topic {TOPIC} --add-config min.insync.replicas=3"),
    )
    .await;
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    assert_eq!(delete(&nodes, 1, 300).await, Err(ErrorCode::REQUEST_TIMED_OUT.to_string()));
    nodes.node(3).start();
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 1, 4_000).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_lost_its_checkpoint_repeats_the_deletion() {
    let (mut nodes, end) = start_with_records().await;
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 1, 4_000).await).await;
    nodes.kill_all();
    std::fs::remove_file(nodes.node(1).data_dir.join("log-start-offset-checkpoint")).unwrap();
    drop_recorded_starts(&nodes, 1);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_lost_its_checkpoint_needs_only_one_witness_of_a_deletion_that_it_took_part_in() {
    let (mut nodes, end) = start_with_records().await;
    nodes.node(2).stop();
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 1, 4_000).await).await;
    nodes.kill_all();
    std::fs::remove_file(nodes.node(1).data_dir.join("log-start-offset-checkpoint")).unwrap();
    drop_recorded_starts(&nodes, 1);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_a_compacted_log_has_the_leader_epochs_of_the_original() {
    let mut nodes = one_partition::prepare(COMPACTION);
    one_partition::start(&mut nodes).await;
    // Each epoch starts with a record that is replaced later. The first two keep none.
    for stopped in [1, 2] {
        send(&nodes, "key", Some(10)).await;
        nodes.node(stopped).stop();
        until_state(&mut nodes, 3, |leader, _| leader > 0 && leader != stopped).await;
        nodes.node(stopped).start();
        nodes.wait_until_healthy().await;
    }
    send(&nodes, "key", Some(10)).await;
    send(&nodes, "key", Some(10)).await;
    compact(&mut nodes).await;
    compact(&mut nodes).await;

    nodes.node(3).stop();
    let dir = |nodes: &Supervisor, id| nodes.nodes[&id].data_dir.join(format!("{TOPIC}-0"));
    fs::remove_dir_all(dir(&nodes, 3)).unwrap();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 2).await;
    nodes.node(3).start();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 3).await;
    let ends_of_epochs = |id| {
        let epochs = fs::read_to_string(dir(&nodes, id).join("leader-epoch-checkpoint")).unwrap();
        epochs.lines().skip(2).filter(|row| !row.ends_with(" 0")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(dir(&nodes, 3).join("copied-gaps-end").exists());
    assert_eq!((ends_of_epochs(3), ends_of_epochs(1).len()), (ends_of_epochs(1), 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tombstone_is_kept_until_every_replica_has_fetched_it() {
    let mut nodes = one_partition::prepare(COMPACTION);
    one_partition::start(&mut nodes).await;
    let has_key = async |nodes: &Supervisor| {
        let records = read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records;
        records.iter().any(|record| record.key.as_deref() == Some(b"deleted"))
    };
    send(&nodes, "deleted", Some(10)).await;
    nodes.node(3).stop();
    let (data_dir, old_copy) = (nodes.node(3).data_dir.clone(), nodes.root().join("old-copy"));
    runbook::copy(&data_dir, &old_copy);
    until_state(&mut nodes, 1, |_, isr| isr.len() == 2).await;
    send(&nodes, "deleted", None).await;
    for _ in 0..4 {
        compact(&mut nodes).await;
    }
    assert!(has_key(&nodes).await, "the tombstone was removed while node 3 had the old value");

    nodes.node(3).start();
    nodes.wait_until_healthy().await;
    for _ in 0..3 {
        compact(&mut nodes).await;
    }
    assert!(!has_key(&nodes).await);

    // The tombstone is gone when node 3 gets the old value back.
    nodes.node(3).stop();
    fs::remove_dir_all(&data_dir).unwrap();
    fs::rename(&old_copy, &data_dir).unwrap();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 2).await;
    nodes.node(3).start();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 3).await;
    nodes.node(3).stop();
    for segment in segment_paths(&data_dir.join(format!("{TOPIC}-0"))) {
        assert!(!String::from_utf8_lossy(&fs::read(segment).unwrap()).contains("deleted"), "the key is back");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_the_bucket_keeps_tombstones_that_the_others_have_not_uploaded() {
    let mut nodes = one_partition::prepare(COMPACTION);
    let [bucket, link] = ["bucket", "link"].map(|name| nodes.root().join(name));
    let point_bucket_at = |target: &str| {
        symlink(target, &link).unwrap();
        fs::rename(&link, &bucket).unwrap();
    };
    fs::create_dir(nodes.root().join("volume")).unwrap();
    point_bucket_at("volume");
    let setting = format!("ottla.bucket=file://{}", bucket.display());
    [1, 2].into_iter().for_each(|id| nodes.node(id).settings.push(setting.clone()));
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let create =
        format!("kafka-topics --create --topic {TOPIC} --replica-assignment 1:3 --config min.insync.replicas=1");
    one_partition::run(&mut nodes, &create).await;
    send(&nodes, "uploaded", None).await;
    send(&nodes, "deleted", Some(10)).await;
    // The leader removes a tombstone only after it has committed the upload.
    let is_uploaded = async |nodes: &Supervisor| {
        send(nodes, "filler", Some(600_000)).await;
        (!latest_values(nodes).await.contains_key("uploaded")).then_some(()).ok_or_else(String::new)
    };
    nodes.wait_until("the first segment is in the bucket", is_uploaded).await;
    // A link to itself fails every request.
    point_bucket_at("bucket");
    send(&nodes, "deleted", None).await;
    for _ in 0..4 {
        compact_on(&mut nodes, 3).await;
    }

    nodes.node(3).stop();
    nodes.node(3).settings.push(setting);
    nodes.node(3).start();
    nodes.wait_until_healthy().await;
    nodes.node(1).stop();
    until_state(&mut nodes, 2, |leader, _| leader == 3).await;
    point_bucket_at("volume");
    one_partition::run(&mut nodes, "backup now").await;
    one_partition::run(&mut nodes, &format!("backup restore-topic {TOPIC} --as copy")).await;
    let records = read_partition(&nodes.client().await, "copy", 0).await.unwrap().records;
    let last = records.iter().rfind(|record| record.key.as_deref() == Some(b"deleted"));
    assert!(!records.is_empty() && last.is_none_or(|record| record.value.is_none()), "the key is back");
}

/// Leaves node 1 as the only in-sync replica, damaged at its first batch and without a tombstone. Node 3 is down, and has not
/// compacted its log. Returns the first segment of node 3.
async fn damage_leader_that_has_removed_a_tombstone() -> (Supervisor, PathBuf) {
    let mut nodes = one_partition::prepare(&[COMPACTION, &["ottla.tail.cache.bytes=0"]].concat());
    nodes.node(3).settings.push("log.cleaner.enable=false".into());
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let create =
        format!("kafka-topics --create --topic {TOPIC} --replica-assignment 1:3 --config min.insync.replicas=1");
    one_partition::run(&mut nodes, &create).await;
    nodes.wait_until_healthy().await;
    send(&nodes, "kept", Some(10)).await;
    // Without this batch, the damage would reach to the end of the gap that follows.
    send(&nodes, "readable", Some(10)).await;
    send(&nodes, "deleted", Some(10)).await;
    compact(&mut nodes).await;
    send(&nodes, "deleted", None).await;
    for _ in 0..4 {
        compact(&mut nodes).await;
    }
    assert!(!latest_values(&nodes).await.contains_key("deleted"));
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |_, isr| isr == [1]).await;
    for _ in 0..2 {
        compact(&mut nodes).await;
    }
    // A pass that is still running would replace the damaged file. The last one leaves one filler in the closed segments.
    let is_idle = async |nodes: &Supervisor| {
        let contents = read_partition(&nodes.client().await, TOPIC, 0).await.map_err(|error| error.to_string())?;
        let fillers = contents.records.iter().filter(|record| record.key.as_deref() == Some(b"filler")).count();
        (fillers == 2).then_some(()).ok_or_else(|| format!("the log has {fillers} fillers"))
    };
    nodes.wait_until("compaction has finished", is_idle).await;
    let first_segment = |id| nodes.nodes[&id].data_dir.join(format!("{TOPIC}-0/{:020}.log", 0));
    overwrite(&first_segment(1), 70);
    let follower_segment = first_segment(3);
    (nodes, follower_segment)
}

fn overwrite(segment: &Path, position: u64) {
    OpenOptions::new().write(true).open(segment).unwrap().write_all_at(b"damage", position).unwrap();
}

/// Whether each key's last record has a value.
async fn latest_values(nodes: &Supervisor) -> BTreeMap<String, bool> {
    let records = read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records;
    let key = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
    records.iter().map(|record| (key(record.key.as_deref().unwrap()), record.value.is_some())).collect()
}

async fn assert_keys_after_failover_to_node_3(nodes: &mut Supervisor) {
    nodes.node(3).start();
    until_state(nodes, 2, |_, isr| isr.contains(&3)).await;
    nodes.node(1).stop();
    until_state(nodes, 2, |leader, _| leader == 3).await;
    until_state(nodes, 3, |leader, _| leader == 3).await;
    let values = latest_values(nodes).await;
    assert!(values["kept"]);
    assert_ne!(values.get("deleted"), Some(&true), "the key is back");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn intact_compacted_log_is_not_mixed_with_that_of_a_damaged_leader() {
    let (mut nodes, _) = damage_leader_that_has_removed_a_tombstone().await;
    assert_keys_after_failover_to_node_3(&mut nodes).await;
    assert!(!nodes.node(3).log().contains("damaged log set aside"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compacted_logs_that_are_all_damaged_are_mixed_only_where_the_leader_is() {
    let (mut nodes, follower_segment) = damage_leader_that_has_removed_a_tombstone().await;
    overwrite(&follower_segment, 1_000);
    assert_keys_after_failover_to_node_3(&mut nodes).await;
    assert!(nodes.node(3).log().contains("keys that were deleted may return"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_copy_of_a_compacted_log_is_not_used_while_a_replica_is_down() {
    // A scrubber could make the leader hand over to node 2 before that has reported its loss.
    let settings = ["ottla.tail.cache.bytes=0", "ottla.log.scrub.bytes.per.second=0"];
    let mut nodes = one_partition::prepare(&[COMPACTION, &settings].concat());
    one_partition::start(&mut nodes).await;
    send(&nodes, "kept", Some(100)).await;
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    nodes.node(2).kill();
    let log = |id| nodes.nodes[&id].data_dir.join(format!("{TOPIC}-0"));
    fs::rename(log(2), log(2).with_extension(format!("{:032x}-damaged", 1))).unwrap();
    overwrite(&log(1).join(format!("{:020}.log", 0)), 70);
    nodes.node(2).start();
    one_partition::until_logged(&mut nodes, 2, "waiting for a replica that may be intact").await;
    // If all other replicas were up, the copy would be used after 20 s.
    tokio::time::sleep(std::time::Duration::from_secs(25)).await;
    nodes.node(3).start();
    until_state(&mut nodes, 3, |leader, isr| leader == 3 && isr.contains(&2)).await;
    assert!(latest_values(&nodes).await["kept"]);
    assert!(!nodes.node(2).log().contains("keys that were deleted may return"));
}
