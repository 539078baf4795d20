//! Changes to a node's list of log directories, and faults in one directory at startup or during a move.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use protocol::Uuid;
use protocol::records::BatchBuilder;
use storage::dir_set::{DirSet, DirSetConfig, Replica, ReplicaKey};
use storage::{FutureLog, LogConfig, PartitionLog, SharedLimits, StorageError};
use tempfile::TempDir;
use test_support::log_fixture::{Fault, FaultyDisk, Operation, append, config, partition, read_all, tempdir, topic_id};

use crate::dir_moves::Unthrottled;

/// A node whose metadata directory is `a`.
struct Node {
    disk: FaultyDisk,
    root: TempDir,
}

fn replica(index: i32) -> Replica {
    Replica { partition: partition(index), topic_id: topic_id(1) }
}

fn key(index: i32) -> ReplicaKey {
    (topic_id(1), index)
}

impl Node {
    fn new() -> Node {
        Node { disk: FaultyDisk::default(), root: tempdir() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn open(&self, names: &[&str]) -> Result<DirSet, StorageError> {
        let (paths, metadata_dir): (Vec<_>, _) = (names.iter().map(|name| self.path(name)).collect(), self.path("a"));
        // The metadata quorum formats its directory before the others are opened.
        fs::create_dir_all(&metadata_dir).unwrap();
        let identity = format!("cluster.id=cluster\ndirectory.id={}\nnode.id=1\n", topic_id(9));
        fs::write(metadata_dir.join("meta.properties"), identity).unwrap();
        let dirs = DirSetConfig {
            paths: &paths,
            metadata_dir: &metadata_dir,
            cluster_id: "cluster",
            node_id: 1,
            limits: SharedLimits::default(),
            may_roll_back: false,
            new_id: &|| Ok(Uuid(fastrand::u128(..).to_be_bytes())),
        };
        DirSet::open(Arc::new(self.disk.clone()), &dirs)
    }

    /// Starts with partitions 0 and 1.
    fn start(&self, names: &[&str]) -> Result<DirSet, StorageError> {
        let set = self.open(names)?;
        set.reconcile(&[replica(0), replica(1)], &|_| false)?;
        Ok(set)
    }

    fn fail(&self, operation: Operation, suffix: &'static str) {
        self.disk.inject(Fault { operation, suffix, after: 0, times: u64::MAX, error: ErrorKind::Other });
    }
}

fn open_log(set: &DirSet, index: i32) -> PartitionLog {
    let dir = set.dirs()[set.dir_of(key(index)).unwrap()].log_dir().unwrap();
    let config = LogConfig { segment_bytes: 1_000, compact: true, ..config() };
    dir.open_log(&partition(index), topic_id(1), config).unwrap()
}

/// Appends and flushes records whose keys repeat only once.
fn write(log: &PartitionLog, count: u8) {
    for number in 0..count {
        let mut builder = BatchBuilder::new(0);
        builder.append(1_000, Some(&[number / 2]), Some(&[7; 100]), &[]);
        append(log, builder.build().freeze()).unwrap();
    }
    log.flush().unwrap();
}

/// Requests a move of partition 0 to the second directory, and copies it.
fn copy(set: &DirSet, log: &PartitionLog) -> FutureLog {
    set.request_moves(&[(key(0), 1)]).unwrap();
    let mut future = set.dirs()[1].log_dir().unwrap().create_future_log(&partition(0)).unwrap();
    future.catch_up(log, u64::MAX).unwrap();
    future
}

#[test]
fn no_sequence_of_directory_lists_recreates_a_replica_empty() {
    const LISTS: [&[&str]; 6] = [&["a"], &["b"], &["a", "b"], &["b", "a"], &["b", "c"], &["c", "a", "b"]];
    for (first, second, third) in (0..6 * 6 * 6).map(|n| (LISTS[n / 36], LISTS[n / 6 % 6], LISTS[n % 6])) {
        for is_interrupted in [false, true] {
            let (node, case) = (Node::new(), format!("{first:?}, {second:?}, {third:?}, {is_interrupted}"));
            let set = node.start(first).unwrap();
            (0..2).for_each(|index| write(&open_log(&set, index), 1));
            drop(set);
            drop(if is_interrupted { node.open(second) } else { node.start(second) });
            let set = match node.start(third) {
                Ok(set) => set,
                Err(error) => {
                    assert!(first == ["a"] && error.to_string().contains("add it to log.dirs"), "{case}: {error}");
                    continue;
                }
            };
            for index in 0..2 {
                let dir = set.dirs()[set.dir_of(key(index)).unwrap()].log_dir().unwrap();
                let is_lost = dir.is_missing(&partition(index), topic_id(1));
                assert!(is_lost || open_log(&set, index).log_end_offset() == 1, "{case}");
            }
        }
    }
}

#[test]
fn log_directory_inside_the_metadata_directory_is_not_taken_for_a_partition() {
    let node = Node::new();
    fs::create_dir_all(node.path("a/disk-1")).unwrap();
    node.start(&["a/disk-1"]).unwrap();
}

#[test]
fn directory_that_fails_during_reconciliation_goes_offline_and_keeps_its_replicas() {
    let node = Node::new();
    let set = node.start(&["a", "b"]).unwrap();
    (0..2).for_each(|index| write(&open_log(&set, index), 1));
    drop(set);
    // Creates a surplus copy that cannot be set aside.
    let leave_copy = |from: &str, to: &'static str| {
        fs::create_dir(node.path(to)).unwrap();
        fs::copy(node.path(from).join("partition.metadata"), node.path(to).join("partition.metadata")).unwrap();
        node.fail(Operation::Rename, to);
    };
    leave_copy("a/orders-0", "b/orders-0");
    let set = node.open(&["a", "b"]).unwrap();
    set.reconcile(&[0, 1, 2, 3].map(replica), &|_| false).unwrap();
    assert_eq!([0, 1, 2, 3].map(|index| set.dir_of(key(index))), [0, 1, 0, 0].map(Some));
    assert!(set.dirs()[0].is_online() && set.dirs()[1].log_dir().is_none());
    drop(set);

    leave_copy("b/orders-1", "a/orders-1");
    assert!(node.start(&["a", "b"]).is_err(), "the metadata directory is required");
    node.disk.clear_faults();
    assert_eq!(open_log(&node.start(&["a", "b"]).unwrap(), 1).log_end_offset(), 1);

    fs::remove_file(node.path("a/ottla-replica-dirs")).unwrap();
    let set = node.open(&["a", "b"]).unwrap();
    assert!(set.fail_at_startup(1, StorageError::Closed).is_err(), "the replicas of the directory are unknown");
}

#[test]
fn move_poisons_the_log_only_if_the_table_may_have_been_replaced() {
    for (operation, is_poisoned) in [(Operation::Write, false), (Operation::Rename, true)] {
        let node = Node::new();
        let set = node.start(&["a", "b"]).unwrap();
        let log = open_log(&set, 0);
        write(&log, 2);
        let future = copy(&set, &log);
        node.fail(operation, "ottla-replica-dirs.tmp");
        set.finish_move(&log, future, u64::MAX, |_| panic!("the move has failed")).unwrap_err();
        assert_eq!((log.is_poisoned(), node.path("b/orders-0").exists()), (is_poisoned, is_poisoned));
        if !is_poisoned {
            write(&log, 1);
        }
        let records = read_all(&log, 0);
        drop((log, set));
        node.disk.clear_faults();
        assert_eq!(read_all(&open_log(&node.start(&["a", "b"]).unwrap(), 0), 0), records);
    }
}

#[test]
fn table_is_not_written_once_the_metadata_directory_has_failed() {
    let node = Node::new();
    let set = node.start(&["a", "b"]).unwrap();
    node.fail(Operation::Sync, "ottla-replica-dirs.tmp");
    set.request_moves(&[(key(0), 1)]).unwrap_err();
    node.disk.clear_faults();
    assert!(set.is_read_only() && !set.dirs()[0].is_online());
    assert!(matches!(set.request_moves(&[(key(0), 1)]), Err(StorageError::Offline { .. })));
}

#[test]
fn copy_that_compaction_has_outdated_catches_up_before_the_switch() {
    let node = Node::new();
    let set = node.start(&["a", "b"]).unwrap();
    let log = open_log(&set, 0);
    write(&log, 40);
    let future = copy(&set, &log);
    log.compact(1_000, 1 << 16, &Unthrottled).unwrap().unwrap();
    let mut future = set.finish_move(&log, future, 500, |_| panic!("too much is missing")).unwrap().unwrap();
    write(&log, 1);
    future.catch_up(&log, u64::MAX).unwrap();
    write(&log, 1);
    let (records, mut moved) = (read_all(&log, 0), None);
    assert!(set.finish_move(&log, future, 500, |new| moved = Some(new)).unwrap().is_none());
    assert_eq!(read_all(&moved.unwrap(), 0), records);
}

#[test]
fn every_flipped_bit_in_the_files_that_describe_the_directories_is_repaired() {
    let node = Node::new();
    let set = node.start(&["a", "b"]).unwrap();
    (0..2).for_each(|index| write(&open_log(&set, index), 1));
    drop(set);
    for (name, step) in
        [("b/meta.properties", 1), ("b/ottla-format", 1), ("b/ottla-dir-label", 13), ("a/ottla-replica-dirs", 13)]
    {
        let (path, intact) = (node.path(name), fs::read(node.path(name)).unwrap());
        for bit in (0..intact.len() * 8).step_by(step) {
            let mut damaged = intact.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, damaged).unwrap();
            let set = node.start(&["a", "b"]).unwrap_or_else(|error| panic!("{name}, bit {bit}: {error}"));
            assert_eq!([0, 1].map(|index| open_log(&set, index).log_end_offset()), [1, 1], "{name}, bit {bit}");
        }
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn lost_table_never_makes_the_replicas_of_an_absent_directory_new() {
    let node = Node::new();
    let set = node.start(&["a", "b"]).unwrap();
    (0..2).for_each(|index| write(&open_log(&set, index), 1));
    drop(set);
    fs::remove_file(node.path("a/ottla-replica-dirs")).unwrap();
    fs::rename(node.path("b"), node.path("away")).unwrap();
    assert!(node.start(&["a", "b"]).unwrap_err().to_string().contains("mount its disk"));
    let set = node.start(&["a"]).unwrap();
    assert!(set.dirs()[0].log_dir().unwrap().is_missing(&partition(1), topic_id(1)));
}

#[test]
fn foreign_or_newer_directory_is_refused_and_unchanged() {
    let node = Node::new();
    drop(node.start(&["a", "b"]).unwrap());
    fs::write(node.path("b/ottla-format"), "version=7\n").unwrap();
    assert!(node.start(&["a", "b"]).unwrap_err().to_string().contains("it is in format 7"));
    assert_eq!(fs::read_to_string(node.path("b/ottla-format")).unwrap(), "version=7\n");
    fs::write(node.path("b/ottla-format"), "version=4\n").unwrap();

    // Only the label shows whose directory this is.
    fs::write(node.path("b/meta.properties"), "").unwrap();
    let other = DirSetConfig {
        paths: &[node.path("c"), node.path("b")],
        metadata_dir: &node.path("c"),
        cluster_id: "cluster",
        node_id: 2,
        limits: SharedLimits::default(),
        may_roll_back: false,
        new_id: &|| Ok(topic_id(8)),
    };
    let error = DirSet::open(Arc::new(node.disk.clone()), &other).unwrap_err();
    assert!(error.to_string().contains("belongs to node 1"), "{error}");
    assert_eq!(fs::read(node.path("b/meta.properties")).unwrap(), b"");
}
