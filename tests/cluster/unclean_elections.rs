//! An unclean leader uses offsets again that an earlier one had written. What refers to the old records must not hide the new ones.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use test_support::backup::{
    assert_fails, await_tiered_reads, broker_command, offset_at, run, run_with_input, try_run, wait_until,
};
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::{FakeS3, Mode};

use crate::runbook::copy;
use crate::test_cluster::TestCluster;
use crate::tier_exit::roll_back;

/// Starts a cluster in which only broker 2 has offsets 0 and 1 of `events`. Node 1 is the controller, and broker 3 is stopped.
fn start(store: &FakeS3) -> (TestCluster, String) {
    let nodes = TestCluster::prepared_with(3, |_| broker_command());
    let voters = format!("controller.quorum.voters=1@{}:9093", nodes.host(1));
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let (controller, broker) = (vec![&*voters, &*bucket], vec![&*voters, &*bucket, "process.roles=broker"]);
    let mut nodes = nodes.add_nodes(vec![(1, controller), (2, broker.clone()), (3, broker)]);
    let address = nodes.up[&1].address.clone();
    run(&address, "kafka-topics --create --topic events --replica-assignment 2:3 --config min.insync.replicas=1");
    nodes.stop(3);
    run_with_input(&address, "produce events", "a\nb\n");
    (nodes, address)
}

fn start_with_emptied_leader(store: &FakeS3) -> (TestCluster, String) {
    let (nodes, address) = start(store);
    run(&address, "topic purge events");
    run(&address, "backup now");
    (nodes, address)
}

fn replace_leader(nodes: &mut TestCluster, address: &str, old: i32, new: i32) {
    nodes.stop(old);
    nodes.restart_some(&[new]);
    wait_until("the lagging replica leads", || {
        try_run(address, "kafka-leader-election --election-type unclean --topic events --partition 0", "");
        run(address, "kafka-topics --describe --topic events").contains(&format!("Leader: {new}"))
    });
}

#[test]
fn restore_point_has_the_records_that_reuse_deleted_offsets() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start_with_emptied_leader(&store);
    replace_leader(&mut nodes, &address, 2, 3);
    run_with_input(&address, "produce events", "x\ny\nz\n");
    nodes.restart_all();
    run(&address, "backup now");
    run(&address, "backup restore-topic events --as copy");
    assert_eq!(run(&address, "consume copy --exit-at-end"), "x\ny\nz");
}

/// The count in a directory's `.progress`, or in the metadata directory's copy of it.
fn progress(dir: &Path) -> Option<u64> {
    let files = fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path());
    let is_progress = |path: &PathBuf| {
        path.extension().is_none() && path.file_name().unwrap().to_string_lossy().starts_with(".progress")
    };
    files.filter(is_progress).find_map(|path| fs::read_to_string(path).ok()?.split_once(' ')?.1.parse().ok())
}

#[test]
fn snapshot_of_an_emptied_log_does_not_delete_the_records_that_reuse_its_offsets() {
    let (nodes, scratch) = (TestCluster::prepared(3), tempfile::tempdir().unwrap());
    let (metadata_dir, snapshot) = (scratch.path().join("metadata"), scratch.path().join("snapshot"));
    let voters = format!("controller.quorum.voters=1@{}:9093", nodes.host(1));
    // Peers would notice a snapshot that includes the metadata log.
    let separate = format!("metadata.log.dir={}", metadata_dir.display());
    let broker = vec![&*voters, "process.roles=broker"];
    let mut nodes = nodes.add_nodes(vec![(1, vec![&*voters]), (2, [&broker[..], &[&*separate]].concat()), (3, broker)]);
    let (address, data_dir) = (nodes.up[&1].address.clone(), nodes.data_dirs().remove(&2).unwrap());
    let await_state =
        |text| wait_until(text, || run(&address, "kafka-topics --describe --topic events").contains(text));
    run(&address, "kafka-topics --create --topic events --replica-assignment 2:3 --config min.insync.replicas=1");
    nodes.stop(3);
    run_with_input(&address, "produce events", "a\nb\nc\n");
    run(&address, "topic purge events");
    nodes.up[&2].pause();
    copy(&data_dir, &snapshot);
    await_state("Leader: none");
    nodes.restart_all();
    wait_until("the lagging replica leads", || {
        try_run(&address, "kafka-leader-election --election-type unclean --topic events --partition 0", "");
        run(&address, "kafka-topics --describe --topic events").contains("Leader: 3")
    });
    nodes.up[&2].resume();
    await_state("Isr: 2,3");
    run(&address, "config set --topic events min.insync.replicas=2");
    run_with_input(&address, "produce events", "x\n");
    wait_until("the election is recorded", || progress(&metadata_dir) > progress(&snapshot));
    nodes.kill(2);
    nodes.stop(3);
    roll_back(&data_dir, &snapshot);
    fs::write(data_dir.join(".progress"), fs::read(snapshot.join(".progress")).unwrap_or_default()).unwrap();
    nodes.restart_all();
    nodes.up[&2].await_line(&["log directory out of date"]);
    await_state("Isr: 2,3");
    nodes.stop(3);
    assert_eq!(run(&address, "consume events --exit-at-end"), "x");
}

#[test]
fn consumer_passes_offsets_that_neither_tiered_storage_nor_the_leader_has() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start_with_emptied_leader(&store);
    replace_leader(&mut nodes, &address, 2, 3);
    run_with_input(&address, "produce events", "x\n");
    run(&address, "config set --topic events remote.storage.enable=true local.retention.ms=1");
    await_tiered_reads(&address, "events");
    replace_leader(&mut nodes, &address, 3, 2);
    assert_eq!(run(&address, "consume events --exit-at-end"), "x");
}

#[test]
fn longer_log_of_a_deposed_leader_does_not_replace_the_damaged_one_that_was_in_sync() {
    const LEADER_EPOCH_POSITION: u64 = 12;
    for epochs in [None, Some("junk"), Some("0\n1\n0 0\n")] {
        let store = FakeS3::start(1);
        let (mut nodes, address) = start(&store);
        run_with_input(&address, "produce events", "c\nd\n");
        run(&address, "config set --topic events segment.ms=1");
        replace_leader(&mut nodes, &address, 2, 3);
        for record in ["x", "y", "z"] {
            run_with_input(&address, "produce events", record);
        }
        nodes.stop(3);
        let dir = nodes.data_dirs()[&3].join("events-0");
        fs::remove_file(dir.join("00000000000000000001.log")).unwrap();
        if let Some(damaged) = epochs {
            fs::write(dir.join("leader-epoch-checkpoint"), damaged).unwrap();
            let last = fs::File::options().write(true).open(dir.join("00000000000000000002.log")).unwrap();
            last.write_all_at(&0_i32.to_be_bytes(), LEADER_EPOCH_POSITION).unwrap();
        }
        nodes.restart_all();
        nodes.up[&3].await_line(&["no leader can be elected safely", "the most complete log, on broker 3, is damaged"]);
    }
}

#[test]
fn leader_with_a_later_epoch_does_not_replace_tiered_records() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    replace_leader(&mut nodes, &address, 2, 3);
    run_with_input(&address, "produce events", "x\ny\nz\n");
    replace_leader(&mut nodes, &address, 3, 2);
    run(&address, "config set --topic events remote.storage.enable=true local.retention.ms=1");
    wait_until("both records are evicted", || offset_at(&address, "events", "earliest-local") == Some(2));
    replace_leader(&mut nodes, &address, 2, 3);
    assert_eq!(run(&address, "consume events --exit-at-end"), "a\nb");
    nodes.up[&3].await_line(&["a copy of them is kept", "offset=0"]);
}

#[test]
fn share_group_gets_the_records_that_reuse_acknowledged_offsets() {
    for is_evicted in [false, true] {
        let store = FakeS3::start(1);
        let (mut nodes, address) = start(&store);
        // All brokers must run for the group's own topics to be created.
        nodes.restart_all();
        let describe = || run(&address, "kafka-topics --describe --topic events");
        wait_until("broker 3 is in sync", || describe().contains("Isr: 2,3"));
        run(&address, "group reset workers --share --topic events --to earliest");
        let consume = |count| run(&address, &format!("consume events --share --group workers -n {count}"));
        assert_eq!(consume(2), "a\nb");
        nodes.stop(3);
        run_with_input(&address, "produce events", "c\nd\n");
        assert_eq!(consume(2), "c\nd");
        replace_leader(&mut nodes, &address, 2, 3);
        run_with_input(&address, "produce events", "x\ny\nz\n");
        if is_evicted {
            run(&address, "config set --topic events remote.storage.enable=true local.retention.ms=1");
            wait_until("the records are evicted", || offset_at(&address, "events", "earliest-local") == Some(5));
        }
        nodes.restart_all();
        assert_eq!(consume(1), "x", "evicted: {is_evicted}");
    }
}

/// Starts a single node whose share group has accepted the records `a` and `b` of `events`.
fn start_single_node(store: &FakeS3) -> BrokerProcess {
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let broker = BrokerProcess::start_with_command(broker_command(), &[&bucket]);
    run(&broker.address, "topic create events -p 1");
    run_with_input(&broker.address, "produce events", "a\nb\n");
    run(&broker.address, "group reset workers --share --topic events --to earliest");
    assert_eq!(consume_shared(&broker, 2), "a\nb");
    broker
}

fn consume_shared(broker: &BrokerProcess, count: usize) -> String {
    run(&broker.address, &format!("consume events --share --group workers -n {count}"))
}

/// Stops the broker, and accepts the loss of `events`. As after the loss of a disk, nothing says where the log ended.
fn lose_only_replica(broker: &mut BrokerProcess) {
    assert!(broker.stop().success());
    fs::remove_dir_all(broker.data_dir().join("events-0")).unwrap();
    for name in ["recovery-point-offset-checkpoint", "log-start-offset-checkpoint"] {
        fs::remove_file(broker.data_dir().join(name)).unwrap();
    }
    fs::write(broker.data_dir().join("events-0.accept-loss"), "").unwrap();
}

#[test]
fn backup_and_share_group_get_the_records_that_follow_the_accepted_loss_of_an_only_replica() {
    let store = FakeS3::start(1);
    let mut broker = start_single_node(&store);
    run(&broker.address, "topic purge events");
    run(&broker.address, "backup now");
    lose_only_replica(&mut broker);
    store.set_mode(Mode::Down);
    let broker = broker.restart();
    run_with_input(&broker.address, "produce events", "x\ny\nz\n");
    store.set_mode(Mode::Healthy);
    run(&broker.address, "backup now");
    run(&broker.address, "backup restore-topic events --as copy");
    assert_eq!(run(&broker.address, "consume copy --exit-at-end"), "x\ny\nz");
    assert_eq!(consume_shared(&broker, 1), "x");
}

#[test]
fn share_group_waits_for_the_bucket_that_has_the_records_after_an_accepted_loss() {
    let store = FakeS3::start(1);
    let mut broker = start_single_node(&store);
    run(&broker.address, "topic purge events");
    lose_only_replica(&mut broker);
    let broker = broker.restart();
    run_with_input(&broker.address, "produce events", "x\ny\nz\n");
    run(&broker.address, "config set --topic events remote.storage.enable=true local.retention.ms=1");
    wait_until("the records are evicted", || offset_at(&broker.address, "events", "earliest-local") == Some(3));
    store.set_mode(Mode::Down);
    let broker = broker.restart();
    std::thread::scope(|scope| {
        let consumer = scope.spawn(|| consume_shared(&broker, 1));
        broker.await_line(&["failed to load a share partition", "the bucket"]);
        store.set_mode(Mode::Healthy);
        assert_eq!(consumer.join().unwrap(), "x");
    });
}

#[test]
fn share_group_that_is_past_the_tiered_records_needs_no_bucket_after_a_restart() {
    let store = FakeS3::start(1);
    let broker = start_single_node(&store);
    run(&broker.address, "config set --topic events remote.storage.enable=true local.retention.ms=1");
    wait_until("the records are evicted", || offset_at(&broker.address, "events", "earliest-local") == Some(2));
    store.set_mode(Mode::Down);
    let broker = broker.restart();
    run_with_input(&broker.address, "produce events", "c\n");
    assert_eq!(consume_shared(&broker, 1), "c");
}

#[test]
fn emptied_mirror_stops_if_its_source_has_reused_the_offsets() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    let mut copy = BrokerProcess::start_with_command(broker_command(), &[]);
    run(&copy.address, &format!("mirror create m --from {address}"));
    wait_until("the records are copied", || offset_at(&copy.address, "events", "latest") == Some(2));
    run(&address, "topic purge events");
    wait_until("the copy is empty", || offset_at(&copy.address, "events", "earliest") == Some(2));
    run(&copy.address, "mirror pause m");
    assert!(copy.stop().success());
    replace_leader(&mut nodes, &address, 2, 3);
    ["x\ny\n", "z\n"].into_iter().for_each(|lines| drop(run_with_input(&address, "produce events", lines)));
    let copy = copy.restart();
    run(&copy.address, "mirror resume m");
    wait_until("the mirror stops", || run(&copy.address, "mirror describe m").contains("other records at offset 1"));
    assert_fails(&copy.address, "mirror promote m --idle-time 0s --timeout 0s", "was not promoted");
}
