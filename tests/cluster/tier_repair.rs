//! Lost objects of a tiered topic, whose records only a follower still has.

use test_support::backup::{await_tiered_reads, broker_command, run, run_with_input};
use test_support::fake_s3::FakeS3;

use crate::test_cluster::TestCluster;

/// Starts a cluster whose leader 1 evicts all records, and whose follower 2 keeps them. Returns the keys of the slices
/// that have the records `a` and `b`.
fn start(store: &FakeS3) -> (TestCluster, Vec<String>) {
    let nodes = TestCluster::prepared_with(2, |_| broker_command());
    let voters = format!("controller.quorum.voters=1@{}:9093", nodes.host(1));
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let nodes = nodes.add_nodes(vec![
        (1, vec![&voters, &bucket, "log.local.retention.ms=1"]),
        (2, vec![&voters, &bucket, "process.roles=broker"]),
    ]);
    let configs = "--config remote.storage.enable=true --config min.insync.replicas=1";
    run(&nodes.up[&1].address, &format!("kafka-topics --create --topic events --replica-assignment 1:2 {configs}"));
    produce_and_evict(&nodes, "a\nb\n");
    (nodes, store.keys().into_iter().filter(|key| key.contains("/slices/")).collect())
}

fn produce_and_evict(nodes: &TestCluster, lines: &str) {
    run_with_input(&nodes.up[&1].address, "produce events", lines);
    await_tiered_reads(&nodes.up[&1].address, "events");
}

/// Stops the follower, writes another record, and removes the first records from the bucket.
fn start_with_follower_behind(store: &FakeS3) -> TestCluster {
    let (mut nodes, slices) = start(store);
    // The follower learns with this record that the earlier ones are committed.
    produce_and_evict(&nodes, "c\n");
    nodes.stop(2);
    produce_and_evict(&nodes, "d\n");
    slices.iter().for_each(|key| store.remove(key));
    nodes
}

#[test]
fn a_follower_with_the_last_copy_uploads_a_lost_object_again() {
    let store = FakeS3::start(1);
    let (nodes, slices) = start(&store);
    slices.iter().for_each(|key| store.remove(key));
    run(&nodes.up[&1].address, "backup now --full");
    nodes.up[&2].await_line(&["uploaded records again", "first=0"]);
    assert_eq!(run(&nodes.up[&1].address, "consume events --exit-at-end"), "a\nb");
}

#[test]
fn a_follower_that_fell_behind_uploads_the_last_copy_before_it_skips_ahead() {
    let store = FakeS3::start(1);
    let mut nodes = start_with_follower_behind(&store);
    nodes.restart_all();
    nodes.up[&2].await_line(&["replica starts at the end of tiered storage", "offset=4"]);
    assert_eq!(run(&nodes.up[&1].address, "consume events --exit-at-end"), "a\nb\nc\nd");
}

#[test]
fn a_follower_keeps_a_copy_of_lost_records_that_it_does_not_know_to_be_committed() {
    let store = FakeS3::start(1);
    let mut nodes = start_with_follower_behind(&store);
    let data_dir = nodes.data_dirs().remove(&2).unwrap();
    let records = std::fs::read(data_dir.join(format!("events-0/{:020}.log", 0))).unwrap();
    std::fs::remove_file(data_dir.join("replication-offset-checkpoint")).unwrap();
    nodes.restart_all();
    let line = nodes.up[&2].await_line(&["ERROR", "records that tiered storage has lost", "copy="]);
    assert_eq!(std::fs::read(line.split_once("copy=").unwrap().1).unwrap(), records);
}
