//! A replica whose log end is damaged after a crash is not elected while an intact replica is down.

use std::fs;

use client::{Acks, Producer};
use protocol::records::{BatchBuilder, Codec, batches};
use test_support::backup::run;
use test_support::supervisor::Supervisor;
use test_support::topics::now_ms;

use crate::one_partition::{self, RECORD_BYTES, TOPIC, offsets, produce, until_logged, until_state};
use crate::workload::segments::segment_paths;

/// Kills all nodes when only nodes 1 and 2 have the last records. Also returns the log end offset.
async fn crash_while_node_3_lags(settings: &[&str]) -> (Supervisor, i64) {
    let mut nodes = one_partition::prepare(settings);
    one_partition::start(&mut nodes).await;
    produce(&nodes, TOPIC, 2, RECORD_BYTES).await;
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |_, isr| isr == [1, 2]).await;
    let end = produce(&nodes, TOPIC, 10, RECORD_BYTES).await;
    nodes.kill_all();
    (nodes, end)
}

fn damage_last_segment(nodes: &mut Supervisor, id: i32, damage: impl Fn(&mut Vec<u8>)) {
    let data_dir = nodes.node(id).data_dir.clone();
    // The crash comes before the next checkpoint, however slow this machine is.
    let _ = fs::remove_file(data_dir.join("recovery-point-offset-checkpoint"));
    let segment = segment_paths(&data_dir.join(format!("{TOPIC}-0"))).pop().unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    damage(&mut bytes);
    fs::write(segment, bytes).unwrap();
}

fn flip_in_last_batch(segment: &mut [u8], byte: usize) {
    let last_start = segment.len() - batches(segment).last().unwrap().unwrap().size_bytes();
    segment[last_start + byte] ^= 1;
}

/// Node 1's segment is damaged, and node 2 returns last.
async fn assert_intact_replica_wins(damage: impl Fn(&mut Vec<u8>)) {
    let (mut nodes, end) = crash_while_node_3_lags(&[]).await;
    damage_last_segment(&mut nodes, 1, damage);
    [1, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_logged(&mut nodes, 3, "brokers [2] are down and may have committed records").await;
    nodes.node(2).start();
    nodes.wait_until_healthy().await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flipped_bit_beyond_the_recovery_point_is_repaired_from_the_intact_replica() {
    assert_intact_replica_wins(|segment| segment[5 * RECORD_BYTES] ^= 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_truncated_what_looks_like_a_torn_write_is_not_trusted() {
    assert_intact_replica_wins(|segment| segment.truncate(5 * RECORD_BYTES)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_whose_last_batch_has_a_wrong_offset_or_epoch_is_not_elected() {
    for field_byte in [6, 14] {
        assert_intact_replica_wins(|segment| flip_in_last_batch(segment, field_byte)).await;
    }
}

/// Only node 1 can lead, and only the files that node 2 sets aside have the last batch.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_an_implausible_tail_gives_way_to_a_follower_that_has_salvaged_it() {
    for field_byte in [6, 14] {
        // A journal would correct both logs.
        let (mut nodes, end) = crash_while_node_3_lags(&["ottla.log.journal.bytes=0"]).await;
        damage_last_segment(&mut nodes, 1, |segment| flip_in_last_batch(segment, field_byte));
        damage_last_segment(&mut nodes, 2, |segment| segment[5 * RECORD_BYTES] ^= 1);
        // Node 2 may lead in the metadata until it registers again, which must not make node 1 set its log aside.
        nodes.start_all();
        nodes.wait_until_healthy().await;
        assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_the_only_copy_of_an_implausible_tail_rejects_writes_until_its_loss_is_accepted() {
    for field_byte in [6, 14] {
        let (mut nodes, end) = crash_while_node_3_lags(&["ottla.log.journal.bytes=0"]).await;
        damage_last_segment(&mut nodes, 1, |segment| flip_in_last_batch(segment, field_byte));
        let [first, second, third] = [1, 2, 3].map(|id| nodes.node(id).data_dir.join(format!("{TOPIC}-0")));
        fs::remove_dir_all(second).unwrap();
        nodes.start_all();
        until_logged(&mut nodes, 1, "rejecting writes: the last batch has a wrong offset or leader epoch").await;
        let count_batches = || batches(&fs::read(&segment_paths(&third)[0]).unwrap()).flatten().count() as i64;
        let has_the_rest = async |_: &Supervisor| (count_batches() == end - 1).then_some(()).ok_or_else(String::new);
        nodes.wait_until("node 3 has all other batches", has_the_rest).await;
        let mut batch = BatchBuilder::new(0);
        batch.append(now_ms(), None, Some(b"hides the damage"), &[]);
        let producer = Producer::new(&nodes.client().await, Acks::Leader, Codec::None);
        assert!(producer.send_batch(TOPIC, 0, batch.build().freeze()).await.unwrap_err().is_retriable());

        nodes.node(1).stop();
        fs::rename(first, nodes.root().join("kept")).unwrap();
        nodes.node(1).start();
        until_logged(&mut nodes, 1, "have lost their data").await;
        let election = "kafka-leader-election --election-type unclean --all-topic-partitions";
        run(&nodes.node(1).client_address(), election);
        nodes.wait_until_healthy().await;
        assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end - 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_epoch_early_in_the_last_complete_log_does_not_let_a_lagging_replica_win() {
    // A journal would correct the epoch.
    let (mut nodes, end) = crash_while_node_3_lags(&["ottla.log.journal.bytes=0"]).await;
    let log_dir = |id: i32| nodes.nodes[&id].data_dir.join(format!("{TOPIC}-0"));
    fs::remove_dir_all(log_dir(2)).unwrap();
    fs::remove_file(log_dir(1).join("leader-epoch-checkpoint")).unwrap();
    let segment = segment_paths(&log_dir(1)).remove(0);
    let mut bytes = fs::read(&segment).unwrap();
    let second_start = batches(&bytes).next().unwrap().unwrap().size_bytes();
    bytes[second_start + 12] ^= 1;
    fs::write(segment, bytes).unwrap();

    // Node 1 returns when it is known to have the last complete log.
    [2, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_logged(&mut nodes, 2, "brokers [1] are down and may have committed records").await;
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_that_was_set_aside_keeps_a_shorter_one_from_being_elected() {
    // A journal would restore the lost records.
    let (mut nodes, end) = crash_while_node_3_lags(&["ottla.log.journal.bytes=0"]).await;

    // Node 2 had just begun to fetch its replica again, and node 1 loses its last records.
    let log_dir = |id: i32| nodes.nodes[&id].data_dir.join(format!("{TOPIC}-0"));
    let (own, set_aside) = (log_dir(2), log_dir(2).with_extension(format!("{:032x}-damaged", 1)));
    fs::rename(&own, &set_aside).unwrap();
    // A later copy, without records, must not hide it.
    fs::create_dir(own.with_extension(format!("{:032x}-damaged", 2))).unwrap();
    let segment = fs::File::options().write(true).open(segment_paths(&log_dir(1)).pop().unwrap()).unwrap();
    segment.set_len(5 * RECORD_BYTES as u64).unwrap();
    [2, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_logged(&mut nodes, 2, "brokers [1] are down and may have committed records").await;
    nodes.node(1).start();
    until_logged(&mut nodes, 2, "the most complete log, on broker 2, is damaged").await;

    nodes.node(2).stop();
    fs::rename(set_aside, own).unwrap();
    nodes.node(2).start();
    nodes.wait_until_healthy().await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
}
