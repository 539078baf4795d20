//! A source that has lost records stops the partition, and the copy keeps what it has.

use std::fs;
use std::process::Command;

use test_support::backup::{assert_fails, metric, offset_at, run, run_with_input, wait_until};

use super::{Pair, start_source};

fn assert_stopped(pair: &Pair, reason: &str, values: &str) {
    wait_until(reason, || {
        let partition = pair.status().topics.remove(0).partitions.remove(0);
        partition.is_stopped && partition.problem.is_some_and(|problem| problem.contains(reason))
    });
    assert_fails(&pair.copy.address, "mirror promote m --idle-time 0s --timeout 0s", "was not promoted");
    assert_eq!(pair.copied_values(), values);
}

/// Pauses the mirror, and rolls the source back to before what `write` has written and the mirror has copied.
fn roll_back_source(mut pair: Pair, write: impl Fn(&Pair)) -> Pair {
    let (data, saved) = (pair.source.data_dir(), pair.source.data_dir().with_extension("saved"));
    assert!(pair.source.stop().success());
    assert!(Command::new("cp").arg("-a").args([&data, &saved]).status().unwrap().success());
    pair.source = pair.source.restart();
    write(&pair);
    pair.await_copy();
    run(&pair.copy.address, "mirror pause m");
    assert!(pair.source.stop().success());
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&saved, &data).unwrap();
    Pair { source: pair.source.restart(), ..pair }
}

/// A mirrored topic with `first=a`, which only the source compacts, and at once.
fn compacted_pair(tombstone_ms: u64) -> Pair {
    let pair = Pair::start(&["log.cleaner.backoff.ms=20"], &["log.cleaner.enable=false"]);
    let settings = "cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0";
    run(&pair.source.address, &format!("config set --topic t {settings} delete.retention.ms={tombstone_ms}"));
    produce_keyed(&pair, "first=a");
    pair.create();
    pair
}

fn produce_keyed(pair: &Pair, line: &str) {
    let properties = "--property parse.key=true --property key.separator== --property null.marker=NULL";
    // Compaction would keep the empty last batch of an idempotent producer.
    let command = format!("kafka-console-producer --topic t {properties} --producer-property enable.idempotence=false");
    run_with_input(&pair.source.address, &command, line);
}

fn compact_away(pair: &Pair, text: &str) {
    wait_until("the source is compacted", || {
        produce_keyed(pair, "last=z");
        !run(&pair.source.address, "consume t -p 0 --from-beginning --exit-at-end --print-key").contains(text)
    });
}

#[test]
fn source_that_went_back_in_time_stops_the_partition_even_after_it_has_grown_again() {
    let pair = roll_back_source(Pair::mirrored(), |pair| pair.produce("c\n"));
    run(&pair.source.address, "config set --topic t retention.ms=123456789");
    pair.produce("x\n");
    pair.produce("y\n");
    run(&pair.copy.address, "mirror resume m");
    assert_stopped(&pair, "it has other records at offset 2", "a b c");
    pair.await_problem("its changed settings wait");
    assert!(!run(&pair.copy.address, "config show --topic t").contains("123456789"));
    assert_fails(&pair.copy.address, "doctor --read-only", "mirror m has stopped copying t-0");
    assert_eq!(metric(&pair.copy, "ottla_mirror_stopped_partitions{mirror=\"m\"}"), 1.0);

    // The evidence disappears from the source, and the copy must neither continue nor follow the deletion.
    run(&pair.source.address, "topic purge t");
    pair.produce("z\n");
    pair.await_change("the partition is checked again", || pair.status().topics[0].lag() == Some(2));
    assert_stopped(&pair, "it has other records at offset 2", "a b c");
    run(&pair.copy.address, "topic delete t");
    pair.await_copy();
    assert_eq!(pair.copied_values(), "z");
}

#[test]
fn recreated_topic_and_replaced_cluster_are_not_read() {
    let mut pair = Pair::mirrored();
    let recreate = |pair: &Pair| {
        run(&pair.source.address, "topic create t -p 1");
        pair.produce("x\ny\nz\n");
    };
    run(&pair.source.address, "topic delete t");
    recreate(&pair);
    assert_stopped(&pair, "the topic was recreated at the source", "a b");
    pair.source.crash();
    pair.source = start_source(&pair.source.address, &[]);
    recreate(&pair);
    assert_stopped(&pair, "the source was replaced", "a b");
    let report = run(&pair.copy.address, "mirror failover m");
    assert!(report.contains("t-0: the source was replaced"), "{report}");
    assert!(report.contains("it is unknown what the source has from offset 2 on"), "{report}");
}

#[test]
fn other_history_is_noticed_although_compaction_has_removed_the_last_copied_offset() {
    let pair = roll_back_source(compacted_pair(86_400_000), |pair| {
        ["b=b", "c=c"].into_iter().for_each(|line| produce_keyed(pair, line))
    });
    ["new=x", "last=replaced"].into_iter().for_each(|line| produce_keyed(&pair, line));
    compact_away(&pair, "replaced");
    run(&pair.copy.address, "mirror resume m");
    assert_stopped(&pair, "it has other records at offset 1", "a b c");
}

#[test]
fn tombstone_that_the_source_has_removed_unread_stops_the_partition_for_good() {
    let mut pair = compacted_pair(1);
    run(&pair.copy.address, "mirror pause m");
    produce_keyed(&pair, "first=NULL");
    compact_away(&pair, "first");
    run(&pair.source.address, "config set --topic t cleanup.policy=delete");
    // The mirror tolerates a short silence whatever the topic's setting.
    wait_until("the copy is old", || pair.status().topics[0].partitions[0].lag_ms > Some(2_500));
    run(&pair.copy.address, "mirror resume m");
    for _ in 0..2 {
        assert_stopped(&pair, "deleted keys and aborted records could return", "a");
        pair.copy = pair.copy.restart();
    }
}

#[tokio::test]
async fn deletion_that_leaves_no_room_to_abort_open_transactions_stops_the_partition() {
    let pair = Pair::mirrored();
    let _open = [pair.transact("one", "x").await, pair.transact("two", "y").await];
    pair.await_copy();
    let copied = pair.copied_values();
    run(&pair.copy.address, "mirror pause m");
    pair.produce("unread\n");
    pair.produce("c\n");
    run(&pair.source.address, "topic purge t --partition 0 --before 5");
    run(&pair.copy.address, "mirror resume m");
    assert_stopped(&pair, "has deleted records that the mirror had not read", &copied);
    assert!(copied.starts_with("a b"), "{copied}");
    run(&pair.copy.address, "topic delete t");
    pair.await_copy();
    assert_eq!(pair.copied_values(), "c");
}

#[test]
fn copy_keeps_the_records_of_a_source_that_has_lost_its_whole_log() {
    let mut pair = Pair::mirrored();
    assert!(pair.source.stop().success());
    fs::remove_file(pair.source.data_dir().join("t-0/00000000000000000000.log")).unwrap();
    fs::write(pair.source.data_dir().join("t-0.accept-loss"), "").unwrap();
    pair.source = pair.source.restart();
    pair.produce("c\n");
    for _ in 0..2 {
        pair.await_copy();
        pair.await_problem("the copy keeps those below 2");
        pair.copy = pair.copy.restart();
    }
    assert_eq!(pair.copied_values(), "a b c");

    // A deletion is followed, also if it happens during a pause and leaves nothing.
    pair.await_copy();
    run(&pair.copy.address, "mirror pause m");
    pair.produce("d\n");
    run(&pair.source.address, "topic purge t");
    run(&pair.copy.address, "mirror resume m");
    wait_until("the copy is empty", || offset_at(&pair.copy.address, "t", "earliest") == Some(4));
}
