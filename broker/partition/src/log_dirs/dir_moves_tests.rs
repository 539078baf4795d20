//! Tests moves between log directories, with real logs but no sockets.

use std::fs;
use std::sync::Arc;

use config::BrokerConfig;
use protocol::Uuid;
use state::cluster::{Command, Image, NewTopic};
use storage::dir_set::{DirSet, DirSetConfig};
use storage::{SharedLimits, TransactionCheck, TxnMarker, VerificationRequest};
use tempfile::TempDir;

use crate::fixture::{GatedDisk, record, register_broker};
use crate::{Partition, Partitions};

/// Starts a broker with the directories `a` and `b`, and one partition with one record in `a`.
async fn start(root: &TempDir) -> (Arc<Partitions>, Arc<Partition>) {
    let (mut image, paths) = (Image::default(), ["a", "b"].map(|name| root.path().join(name)));
    register_broker(&mut image, 1);
    let topic = NewTopic { name: "orders".into(), id: Uuid([9; 16]), assignments: vec![vec![1]], ..Default::default() };
    image.apply(&Command::CreateTopics(vec![topic]));
    let dirs = DirSetConfig {
        paths: &paths,
        metadata_dir: &paths[0],
        cluster_id: "cluster",
        node_id: 1,
        limits: SharedLimits::default(),
        may_roll_back: false,
        new_id: &|| Ok(Uuid(fastrand::u128(..).to_be_bytes())),
    };
    let dir_set = DirSet::open(Arc::new(GatedDisk::default()), &dirs).unwrap();
    let config = Arc::new(BrokerConfig::for_tests(&["ottla.log.reserve.bytes=0"]));
    let partitions = Arc::new(Partitions::new(1, dir_set, Arc::new(image), config).unwrap());
    partitions.open_existing().unwrap();
    let partition = partitions.leader_by_name("orders", 0).unwrap();
    partition.append_internal(record(), TransactionCheck::Off, 0).await.unwrap().await.unwrap().unwrap();
    (partitions, partition)
}

fn run_next_move(partitions: &Partitions) {
    let mut running = partitions.next_move();
    while let Some(next) = running {
        running = partitions.run_step(next, 1 << 20);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn markers_verifications_deletions_and_reads_do_not_fail_during_moves() {
    let root = tempfile::tempdir().unwrap();
    let (partitions, partition) = start(&root).await;
    let marker =
        TxnMarker { producer_id: 7, producer_epoch: 0, coordinator_epoch: 0, committed: true, transaction_version: 0 };
    let request = VerificationRequest { producer_id: 8, epoch: 0, sequence: 0, supports_epoch_bump: false };
    // One operation at a time, because one that waits for the switch would keep the others from overlapping it.
    for operation in 0..4 {
        let (worker, moving) = (Arc::clone(&partitions), Arc::clone(&partition));
        let mover = std::thread::spawn(move || {
            for position in [1, 0].repeat(15) {
                worker.request_moves(&[(moving.key(), position)]).unwrap();
                run_next_move(&worker);
                assert_eq!(moving.dir().position, position);
            }
        });
        while !mover.is_finished() {
            match operation {
                0 => drop(partition.append_marker(marker, 0).await.unwrap()),
                1 => assert!(partition.begin_verification(request).await.is_ok()),
                2 => assert_eq!(partition.delete_records(1, crate::Trim::Request).unwrap(), 1),
                _ => drop(partition.read_uncommitted(1, 1 << 20).await.unwrap()),
            }
        }
        mover.join().unwrap();
    }
    partitions.stop_flushing();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_that_a_move_overtakes_is_repeated_on_the_new_log() {
    let root = tempfile::tempdir().unwrap();
    let (partitions, partition) = start(&root).await;
    partitions.request_moves(&[(partition.key(), 1)]).unwrap();
    let read = partition.read_log(|log| {
        run_next_move(&partitions);
        log.read(0, 1 << 20, 1, true)
    });
    assert!(partition.dir().position == 1 && !read.unwrap().records.is_empty());
    partitions.stop_flushing();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_whose_move_may_have_been_committed_is_unwritable() {
    let root = tempfile::tempdir().unwrap();
    let (partitions, partition) = start(&root).await;
    partitions.request_moves(&[(partition.key(), 1)]).unwrap();
    assert!(!partitions.may_have_unwritable());
    // A file cannot be renamed onto a directory.
    let table = root.path().join("a/ottla-replica-dirs");
    fs::remove_file(&table).unwrap();
    fs::create_dir(&table).unwrap();
    run_next_move(&partitions);
    assert!(partition.dir().is_online());
    assert!(partitions.may_have_unwritable() && partitions.is_unwritable(partition.key()));
    partitions.stop_flushing();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_move_to_an_offline_directory_is_cancelled() {
    let root = tempfile::tempdir().unwrap();
    let (partitions, partition) = start(&root).await;
    partitions.request_moves(&[(partition.key(), 1)]).unwrap();
    fs::remove_dir_all(root.path().join("b")).unwrap();
    assert!(!partitions.dirs()[1].probe());
    run_next_move(&partitions);
    assert_eq!((partition.dir().position, partitions.dir_set().requested_moves()), (0, vec![]));
    partitions.stop_flushing();
}
