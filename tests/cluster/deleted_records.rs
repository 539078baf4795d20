//! An acknowledged DeleteRecords or tombstone stays in effect, whichever replica leads later.

use std::fs;

use client::{Acks, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::records::Codec;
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

/// Rolls a segment, and waits until node 1 has compacted it.
async fn compact(nodes: &mut Supervisor) {
    let passes = |nodes: &Supervisor| nodes.nodes[&1].log().matches("log compacted").count();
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_survives_when_the_followers_return_first() {
    let (mut nodes, end) = start_with_records().await;
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 1, 4_000).await).await;
    nodes.kill_all();
    [2, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 2, |leader, isr| leader > 1 && isr.len() == 2).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elected_replica_repeats_each_deletion_that_it_missed() {
    let (mut nodes, end) = start_with_records().await;
    nodes.node(1).stop();
    until_state(&mut nodes, 2, |leader, isr| leader == 2 && isr.len() == 2).await;
    nodes.wait_until("some records are deleted", async |nodes| delete_below(nodes, 2, 2, 4_000).await).await;
    let checkpoint = nodes.node(3).data_dir.join("log-start-offset-checkpoint");
    let outdated = fs::read(&checkpoint).unwrap();
    nodes.wait_until("the records are deleted", async |nodes| delete(nodes, 2, 4_000).await).await;
    nodes.kill_all();
    fs::write(checkpoint, outdated).unwrap();
    [1, 3].into_iter().for_each(|id| nodes.node(id).start());
    // Both logs end at the same offset, so the preferred replica wins.
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 2..end);
    nodes.node(2).start();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 3).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, START..end);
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
