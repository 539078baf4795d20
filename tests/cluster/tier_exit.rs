//! Turning tiered storage off must keep every record that any replica has on its disk.

use std::fs;
use std::path::Path;

use test_support::backup::{await_tiered_reads, broker_command, offset_at, run, run_with_input, try_run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::{FakeS3, Mode};

use crate::runbook::copy;
use crate::test_cluster::TestCluster;

const TURN_OFF: &str = "config set --topic events remote.storage.enable=false remote.log.delete.on.disable=true";
const FINISHED: &str = "partition has left tiered storage";
const NOTICED: &str = "the log is a copy from when the topic was tiered";
const MARKER: &str = "events-0/tiered";
const UNFINISHED: &str = "needs tiered storage until";

/// Starts a cluster whose controller 1 has no replica of `events`. Only the bucket has the records `a` and `b`. Broker 4 has
/// the rest, and brokers 2 and 3 have only `e`. Broker 2 leads.
fn start(store: &FakeS3) -> (TestCluster, String) {
    let nodes = TestCluster::prepared_with(4, |_| broker_command());
    let voters = format!("controller.quorum.voters=1@{}:9093", nodes.host(1));
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let settings =
        |id| vec![&*voters, &bucket, if id == 1 { "process.roles=broker,controller" } else { "process.roles=broker" }];
    let nodes = nodes.add_nodes((1..=4).map(|id| (id, settings(id))).collect());
    let address = nodes.up[&1].address.clone();
    let configs = "--config remote.storage.enable=true --config local.retention.ms=1 --config min.insync.replicas=2";
    run(&address, &format!("kafka-topics --create --topic events --replica-assignment 4 {configs}"));
    run_with_input(&address, "produce events", "a\nb\n");
    await_tiered_reads(&address, "events");
    run(&address, "config set --topic events local.retention.ms=-2 segment.ms=1");
    run_with_input(&address, "produce events", "c\nd\n");
    run_with_input(&address, "produce events", "e\n");
    wait_until("the closed segment is uploaded", || offset_at(&address, "events", "latest-tiered") >= Some(3));
    reassign(&address, "events", &[2, 3, 4]);
    run(&address, "kafka-leader-election --election-type preferred --all-topic-partitions");
    assert!(offset_at(&address, "events", "earliest-local") >= Some(4));
    (nodes, address)
}

pub(crate) fn reassign(address: &str, topic: &str, replicas: &[i32]) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("plan.json");
    fs::write(&file, format!(r#"{{"partitions":[{{"topic":"{topic}","partition":0,"replicas":{replicas:?}}}]}}"#))
        .unwrap();
    run(address, &format!("kafka-reassign-partitions --execute --reassignment-json-file {}", file.display()));
    await_in_sync(address, topic, replicas.len());
}

fn await_in_sync(address: &str, topic: &str, count: usize) {
    wait_until("the ISR has its size", || {
        let description = run(address, &format!("kafka-topics --describe --topic {topic}"));
        description
            .split_once("Isr: ")
            .and_then(|(_, rest)| rest.split_whitespace().next())
            .is_some_and(|isr| isr.split(',').count() == count)
    });
}

fn await_line(nodes: &TestCluster, text: &str) {
    wait_until(&format!("a broker logs: {text}"), || nodes.up.values().any(|node| node.log().contains(text)));
}

/// Restarts each replica, so that each leads once, and reads the topic meanwhile.
fn assert_failovers_keep_records(nodes: &mut TestCluster, address: &str, records: &str) {
    for stopped in [&[4][..], &[2, 4], &[3, 4]] {
        await_in_sync(address, "events", 3);
        stopped.iter().for_each(|id| nodes.stop(*id));
        assert_eq!(run(address, "consume events --exit-at-end"), records, "without {stopped:?}");
        nodes.restart_all();
    }
}

#[test]
fn replicas_that_started_at_the_tiered_end_get_the_records_of_the_one_that_has_most() {
    for mode in [Mode::Healthy, Mode::Down] {
        let store = FakeS3::start(1);
        let (mut nodes, address) = start(&store);
        store.set_mode(mode);
        run_with_input(&address, "produce events", "f\n");
        run(&address, TURN_OFF);
        await_line(&nodes, FINISHED);
        assert_failovers_keep_records(&mut nodes, &address, "c\nd\ne\nf");
    }
}

#[test]
fn partition_stays_tiered_while_a_replica_is_down_and_its_restore_point_is_whole() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    nodes.stop(4);
    run(&address, &format!("{TURN_OFF} ottla.backup.exclude=true"));
    assert_eq!(run(&address, "consume events --exit-at-end"), "a\nb\nc\nd\ne");
    let report = try_run(&address, "doctor --read-only", "");
    assert!(String::from_utf8_lossy(&report.stdout).contains(UNFINISHED), "{report:?}");
    run(&address, "backup now");
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let restored = BrokerProcess::start_with_command(broker_command(), &[&bucket, "ottla.restore=latest"]);
    assert_eq!(run(&restored.address, "consume events --exit-at-end"), "a\nb\nc\nd\ne");
    drop(restored);
    nodes.restart_all();
    await_line(&nodes, FINISHED);
    assert_failovers_keep_records(&mut nodes, &address, "c\nd\ne");
}

#[test]
fn copy_of_a_replica_from_the_time_of_tiered_storage_is_fetched_again() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    run_with_input(&address, "produce events", "f\n");
    nodes.stop(2);
    let data_dir = nodes.data_dirs().remove(&2).unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let backup = scratch.path().join("copy");
    copy(&data_dir, &backup);
    nodes.restart_all();
    run(&address, TURN_OFF);
    await_line(&nodes, FINISHED);
    nodes.stop(2);
    copy(&backup, &data_dir);
    nodes.restart_all();
    nodes.up[&2].await_line(&["replica repaired", "events-0"]);
    assert_failovers_keep_records(&mut nodes, &address, "c\nd\ne\nf");
}

#[test]
fn partition_directories_from_the_time_of_tiered_storage_do_not_outvote_the_latest_one() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    run_with_input(&address, "produce events", "f\n");
    let (data_dirs, scratch) = (nodes.data_dirs(), tempfile::tempdir().unwrap());
    let dirs = |id: i32| (data_dirs[&id].join("events-0"), scratch.path().join(id.to_string()));
    for id in [2, 3] {
        await_in_sync(&address, "events", 3);
        nodes.stop(id);
        copy(&dirs(id).0, &dirs(id).1);
        nodes.restart_all();
    }
    run(&address, TURN_OFF);
    await_line(&nodes, FINISHED);
    (2..=4).for_each(|id| nodes.stop(id));
    [2, 3].map(dirs).iter().for_each(|(current, earlier)| copy(earlier, current));
    nodes.restart_all();
    assert_failovers_keep_records(&mut nodes, &address, "c\nd\ne\nf");
}

/// Rolls `events` back to the copy of a data directory at `from`. Like a volume snapshot, this keeps the identity of the files by
/// which a broker notices a copy.
pub(crate) fn roll_back(data_dir: &Path, from: &Path) {
    copy(&from.join("events-0"), &data_dir.join("events-0"));
    for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint", "log-start-offset-checkpoint"] {
        fs::write(data_dir.join(name), fs::read(from.join(name)).unwrap_or_default()).unwrap();
    }
    let inventory = data_dir.join("ottla-partition-inventory");
    fs::write(&inventory, fs::read_to_string(&inventory).unwrap().split_inclusive('\n').next().unwrap()).unwrap();
}

#[test]
fn snapshots_from_the_time_of_tiered_storage_do_not_outvote_the_latest_disk() {
    for record in ["", "\ng"] {
        let store = FakeS3::start(1);
        let (mut nodes, address) = start(&store);
        run_with_input(&address, "produce events", "f\n");
        let (data_dirs, scratch) = (nodes.data_dirs(), tempfile::tempdir().unwrap());
        for id in [2, 3] {
            nodes.up[&id].pause();
            copy(&data_dirs[&id], &scratch.path().join(id.to_string()));
            nodes.up[&id].resume();
        }
        run(&address, TURN_OFF);
        await_line(&nodes, FINISHED);
        run_with_input(&address, "produce events", record.trim());
        (2..=4).for_each(|id| nodes.kill(id));
        [2, 3].iter().for_each(|id| roll_back(&data_dirs[id], &scratch.path().join(id.to_string())));
        nodes.restart_some(&[2, 3]);
        let is_marked = [2, 3].map(|id| data_dirs[&id].join(MARKER).exists());
        nodes.restart_all();
        await_in_sync(&address, "events", 3);
        let noticed: Vec<_> = (2..=4).filter(|id| nodes.up[id].log().contains(NOTICED)).collect();
        assert_failovers_keep_records(&mut nodes, &address, &format!("c\nd\ne\nf{record}"));
        assert_eq!(noticed, [2, 3]);
        assert_eq!(is_marked, [true, true], "a snapshot from before the repair is a copy too");
    }
}

#[test]
fn snapshot_from_before_tiered_storage_was_enabled_again_is_fetched_again() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    let (data_dir, scratch) = (nodes.data_dirs().remove(&2).unwrap(), tempfile::tempdir().unwrap());
    let snapshot = scratch.path().join("snapshot");
    nodes.up[&2].pause();
    copy(&data_dir, &snapshot);
    nodes.up[&2].resume();
    run(&address, TURN_OFF);
    await_line(&nodes, FINISHED);
    store.set_mode(Mode::RefusingSlices);
    run(&address, "config set --topic events remote.storage.enable=true");
    wait_until("the partition is tiered", || data_dir.join(MARKER).exists());
    nodes.kill(2);
    roll_back(&data_dir, &snapshot);
    nodes.restart_all();
    assert_failovers_keep_records(&mut nodes, &address, "c\nd\ne");
}

/// An earlier release writes no marker.
#[test]
fn missing_marker_of_a_tiered_log_is_written_without_another_eviction() {
    let store = FakeS3::start(1);
    let (mut nodes, _) = start(&store);
    let marker = nodes.data_dirs()[&4].join(MARKER);
    nodes.stop(4);
    fs::remove_file(&marker).unwrap();
    nodes.restart_all();
    wait_until("the marker is back", || marker.exists());
}

/// Broker 4 keeps the log from which it has evicted records.
#[test]
fn deletion_after_the_end_of_tiered_storage_is_not_taken_for_an_eviction() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    let marker = nodes.data_dirs()[&4].join(MARKER);
    assert!(marker.exists());
    run(&address, TURN_OFF);
    await_line(&nodes, FINISHED);
    run(&address, "topic purge events --partition 0 --before 3");
    assert!(!marker.exists());
    assert_failovers_keep_records(&mut nodes, &address, "d\ne");
}

#[test]
fn longest_copy_from_the_time_of_tiered_storage_does_not_make_the_others_delete_records() {
    let store = FakeS3::start(1);
    let (mut nodes, address) = start(&store);
    let (data_dirs, scratch) = (nodes.data_dirs(), tempfile::tempdir().unwrap());
    let copy_of = |id: i32, name: &str| scratch.path().join(format!("{name}-{id}"));
    // Only the copy of broker 4 has `c` and `d`, and only that of broker 2 has `g`.
    for (id, record) in [(3, "f\n"), (4, "g\n"), (2, "h\n")] {
        nodes.stop(id);
        copy(&data_dirs[&id], &copy_of(id, "tiered"));
        nodes.restart_all();
        await_in_sync(&address, "events", 3);
        run_with_input(&address, "produce events", record);
    }
    run(&address, TURN_OFF);
    await_line(&nodes, FINISHED);
    (2..=4).for_each(|id| nodes.stop(id));
    copy(&data_dirs[&2], &copy_of(2, "latest"));
    (2..=4).for_each(|id| copy(&copy_of(id, "tiered"), &data_dirs[&id]));
    nodes.restart_all();
    await_line(&nodes, "may be a copy from when the topic was tiered");
    nodes.stop(2);
    copy(&copy_of(2, "latest"), &data_dirs[&2]);
    nodes.restart_all();
    assert_failovers_keep_records(&mut nodes, &address, "c\nd\ne\nf\ng\nh");
}

#[test]
fn records_stay_in_the_bucket_if_their_last_replica_is_reassigned_meanwhile() {
    for replicas in [&[2, 3][..], &[2]] {
        let store = FakeS3::start(1);
        let (nodes, address) = start(&store);
        // No replica can be spared to fetch the records.
        run(&address, &format!("{TURN_OFF} min.insync.replicas=3"));
        await_line(&nodes, "partition stays in tiered storage");
        reassign(&address, "events", replicas);
        run(&address, "config set --topic events min.insync.replicas=1");
        run_with_input(&address, "produce events", "f\n");
        run(&address, "backup now");
        assert_eq!(run(&address, "consume events --exit-at-end"), "c\nd\ne\nf", "{replicas:?}");
        run(&address, "topic purge events --partition 0 --before 5");
        await_line(&nodes, FINISHED);
        assert_eq!(run(&address, "consume events --exit-at-end"), "f");
    }
}
