//! A source that has lost records stops the partition, and the copy keeps what it has.

use std::fs;
use std::process::Command;

use test_support::backup::{assert_fails, metric, run, run_with_input, wait_until};

use super::{Pair, start_source};

fn assert_stopped(pair: &Pair, reason: &str, values: &str) {
    wait_until(reason, || {
        let partition = pair.status().topics.remove(0).partitions.remove(0);
        partition.is_stopped && partition.problem.is_some_and(|problem| problem.contains(reason))
    });
    assert_fails(&pair.copy.address, "mirror promote m --idle-time 0s --timeout 0s", "was not promoted");
    assert_eq!(pair.copied_values(), values);
}

#[test]
fn source_that_went_back_in_time_stops_the_partition_even_after_it_has_grown_again() {
    let mut pair = Pair::mirrored();
    let (data, saved) = (pair.source.data_dir(), pair.source.data_dir().with_extension("saved"));
    assert!(pair.source.stop().success());
    assert!(Command::new("cp").arg("-a").args([&data, &saved]).status().unwrap().success());
    pair.source = pair.source.restart();
    pair.produce("c\n");
    pair.await_copy();
    run(&pair.copy.address, "mirror pause m");
    assert!(pair.source.stop().success());
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&saved, &data).unwrap();
    pair.source = pair.source.restart();
    pair.produce("x\n");
    pair.produce("y\n");
    run(&pair.copy.address, "mirror resume m");
    assert_stopped(&pair, "it has other records at offset 2", "a b c");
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
    assert!(report.contains("t-0: copying had stopped: the source was replaced"), "{report}");
    assert!(report.contains("it is unknown what the source has from offset 2 on"), "{report}");
}

#[test]
fn tombstone_that_the_source_has_removed_unread_stops_the_partition() {
    let pair = Pair::start(&["log.cleaner.backoff.ms=20"], &[]);
    let source = &pair.source.address;
    run(source, "config set --topic t cleanup.policy=compact delete.retention.ms=1 segment.ms=1");
    run(source, "config set --topic t min.cleanable.dirty.ratio=0");
    let produce = |line: &str| {
        run_with_input(
            source,
            "kafka-console-producer --topic t --property parse.key=true --property null.marker=NULL",
            line,
        )
    };
    produce("deleted\ta\n");
    pair.create();
    run(&pair.copy.address, "mirror pause m");
    produce("deleted\tNULL\n");
    wait_until("the source has removed the key", || {
        produce("other\tb\n");
        !run(source, "kafka-console-consumer --topic t --from-beginning --max-messages 1 --property print.key=true")
            .contains("deleted")
    });
    // The mirror tolerates a short silence whatever the topic's setting.
    wait_until("the copy is old", || pair.status().topics[0].partitions[0].lag_ms > Some(2_500));
    run(&pair.copy.address, "mirror resume m");
    assert_stopped(&pair, "deleted keys and aborted records could return", "a");
}
