//! Tests the log with openraft's storage suite, torn writes, and randomized operations.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::testing::{StoreBuilder, Suite};
use openraft::{CommittedLeaderId, EntryPayload, RaftLogReader, StorageHelper, TokioInstant};
use state::cluster::Command;
use storage::OsDisk;
use tempfile::TempDir;

use super::checkpoint::FILE_NAME as CHECKPOINT;
use super::{SalvagedLog, WalStore};
use crate::dir_listing::list;
use crate::error::RaftError;
use crate::state_machine::StateMachine;
use crate::types::{Entry, LogId, Member, Proposal, RaftStorageError, TypeConfig, Vote};

struct Builder;

impl StoreBuilder<TypeConfig, WalStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, WalStore, StateMachine), RaftStorageError> {
        let dir = tempfile::tempdir().unwrap();
        let wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        let machine = StateMachine::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        Ok((dir, wal, machine))
    }
}

type StoreSuite = Suite<TypeConfig, WalStore, StateMachine, Builder, TempDir>;

/// Runs openraft's suite except `get_initial_state_membership_from_log_and_sm`, which appends entries with a gap that
/// this log rejects. An equivalent test without the gap is below.
#[tokio::test]
async fn openraft_storage_suite_passes() {
    // Run concurrently, because some cases sleep.
    let mut running = tokio::task::JoinSet::new();
    macro_rules! cases {
        ($($case:ident),* $(,)?) => {
            $(
                running.spawn(async {
                    let (_dir, wal, machine) = Builder.build().await.unwrap();
                    (stringify!($case), StoreSuite::$case(wal, machine).await)
                });
            )*
        };
    }
    cases!(
        last_membership_in_log_initial,
        last_membership_in_log,
        last_membership_in_log_multi_step,
        get_membership_initial,
        get_membership_from_log_and_empty_sm,
        get_membership_from_empty_log_and_sm,
        get_membership_from_log_le_sm_last_applied,
        get_membership_from_log_gt_sm_last_applied_1,
        get_membership_from_log_gt_sm_last_applied_2,
        get_initial_state_without_init,
        get_initial_state_with_state,
        get_initial_state_last_log_gt_sm,
        get_initial_state_last_log_lt_sm,
        get_initial_state_log_ids,
        get_initial_state_re_apply_committed,
        save_vote,
        get_log_entries,
        limited_get_log_entries,
        try_get_log_entry,
        initial_logs,
        get_log_state,
        get_log_id,
        last_id_in_log,
        last_applied_state,
        purge_logs_upto_0,
        purge_logs_upto_5,
        purge_logs_upto_20,
        delete_logs_since_11,
        delete_logs_since_0,
        append_to_log,
        snapshot_meta,
        apply_single,
        apply_multiple,
    );
    let expected = running.len();
    let mut passed = 0;
    while let Some(finished) = running.join_next().await {
        let (case, result) = finished.unwrap();
        result.unwrap_or_else(|error| panic!("{case}: {error}"));
        passed += 1;
    }
    assert_eq!(passed, expected);
    StoreSuite::transfer_snapshot(&Builder).await.unwrap();
}

#[tokio::test]
async fn membership_comes_from_the_log_when_it_is_newer_than_the_image() {
    let (_dir, mut wal, mut machine) = Builder.build().await.unwrap();
    let membership = |index, member: u64| Entry {
        log_id: log_id(1, index),
        payload: EntryPayload::Membership(openraft::Membership::new(vec![BTreeSet::from([member])], None)),
    };
    let voters = |state: openraft::RaftState<u64, Member, TokioInstant>| {
        state.membership_state.effective().membership().voter_ids().collect::<Vec<_>>()
    };
    wal.blocking_append([membership(0, 1), membership(1, 2)]).await.unwrap();
    machine.apply([membership(0, 5), membership(1, 6)]).await.unwrap();
    let state = StorageHelper::new(&mut wal, &mut machine).get_initial_state().await.unwrap();
    assert_eq!(voters(state), [6], "the image already has the membership");
    wal.blocking_append([membership(2, 3)]).await.unwrap();
    let state = StorageHelper::new(&mut wal, &mut machine).get_initial_state().await.unwrap();
    assert_eq!(voters(state), [3], "the log is ahead of the image");
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 1), index)
}

/// Builds an entry whose content encodes its index.
fn entry(index: u64, padding: usize) -> Entry {
    let configs = BTreeMap::new();
    let cluster_id = format!("{index}-{}", "x".repeat(padding));
    let command = Command::ClusterCreated { cluster_id, features: configs };
    Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(Proposal(Arc::from([command]))) }
}

async fn append(wal: &mut WalStore, indexes: std::ops::Range<u64>, padding: usize) {
    wal.blocking_append(indexes.map(|index| entry(index, padding))).await.unwrap();
}

async fn entries(wal: &mut WalStore) -> Vec<Entry> {
    wal.try_get_log_entries(..).await.unwrap()
}

fn copy_dir(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.path().join(file.file_name())).unwrap();
    }
    to
}

fn last_file(dir: &Path) -> std::path::PathBuf {
    list(&OsDisk, dir, ".log").unwrap().pop().unwrap()
}

#[tokio::test]
async fn each_failed_read_fails_the_request_of_its_own_task() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    append(&mut wal, 0..3, 5).await;
    // A reopened log has no entries in its cache.
    let dir = copy_dir(dir.path());
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    wal.save_committed(Some(log_id(1, 2))).await.unwrap();
    fs::write(last_file(dir.path()), []).unwrap();

    let step = Arc::new(tokio::sync::Barrier::new(4));
    let readers = [0, 0, 1].map(|start| {
        let (mut wal, step) = (wal.clone(), Arc::clone(&step));
        tokio::spawn(async move {
            let entries = wal.limited_get_log_entries(start, 3).await.unwrap();
            step.wait().await;
            step.wait().await;
            (entries.len(), wal.unreadable().take(), wal.unreadable().take())
        })
    });
    step.wait().await;
    assert!(!wal.unreadable().take(), "a heartbeat of a task that read nothing was failed");
    step.wait().await;
    for reader in readers {
        assert_eq!(reader.await.unwrap(), (0, true, false));
    }
}

/// Truncates the file at every byte and appends zeros or garbage. Recovery must keep exactly the complete records
/// before that byte, and the log must accept further writes.
#[tokio::test]
async fn torn_tail_is_truncated_at_the_last_complete_record() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    // The file length and the expected state after each step.
    let (mut ends, mut checkpoints) = (Vec::new(), Vec::new());
    let mut record_step = |vote: Option<Vote>, last: Option<u64>| {
        ends.push((fs::metadata(last_file(dir.path())).unwrap().len(), vote, last));
        checkpoints.push(fs::read(dir.path().join(CHECKPOINT)).unwrap());
    };
    record_step(None, None);
    wal.save_vote(&Vote::new(1, 1)).await.unwrap();
    record_step(Some(Vote::new(1, 1)), None);
    for index in 0..3 {
        append(&mut wal, index..index + 1, 5).await;
        record_step(Some(Vote::new(1, 1)), Some(index));
    }
    wal.truncate(log_id(1, 2)).await.unwrap();
    record_step(Some(Vote::new(1, 1)), Some(1));
    wal.save_vote(&Vote::new_committed(2, 1)).await.unwrap();
    record_step(Some(Vote::new_committed(2, 1)), Some(1));

    let whole = fs::read(last_file(dir.path())).unwrap();
    for cut in 0..whole.len() {
        for tail in [&b""[..], &[0; 100], &[0xff; 100], b"\x05\0\0\0garbage"] {
            let torn = copy_dir(dir.path());
            let contents = [&whole[..cut], tail].concat();
            // Count the bytes that are really intact, because the appended garbage may happen to equal the bytes that
            // were cut off.
            let intact = contents.iter().zip(&whole).take_while(|(a, b)| a == b).count();
            let step = ends.iter().rposition(|(end, ..)| *end as usize <= intact).unwrap_or(0);
            let (_, vote, last) = ends[step];
            // A torn write was never flushed, so use the checkpoint from before that write.
            fs::write(torn.path().join(CHECKPOINT), &checkpoints[step]).unwrap();
            fs::write(last_file(torn.path()), contents).unwrap();
            let mut wal = WalStore::open(Arc::new(OsDisk), torn.path().to_owned()).unwrap();
            assert_eq!(wal.read_vote().await.unwrap(), vote, "truncated at {cut}");
            let found: Vec<u64> = entries(&mut wal).await.iter().map(|entry| entry.log_id.index).collect();
            let next = last.map_or(0, |last| last + 1);
            assert_eq!(found, (0..next).collect::<Vec<_>>(), "truncated at {cut}");

            append(&mut wal, next..next + 2, 3).await;
            drop(wal);
            let mut wal = WalStore::open(Arc::new(OsDisk), torn.path().to_owned()).unwrap();
            assert_eq!(entries(&mut wal).await.len() as u64, next + 2, "truncated at {cut}, then appended to");
            assert_eq!(wal.get_log_state().await.unwrap().last_log_id, Some(log_id(1, next + 1)));
        }
    }
}

/// A log of five committed entries, closed cleanly.
async fn committed_log() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    for index in 0..5 {
        append(&mut wal, index..index + 1, 0).await;
        wal.save_committed(Some(log_id(1, index))).await.unwrap();
    }
    wal.flush().await.unwrap();
    dir
}

fn assert_rejected_unchanged(dir: &Path, content: &[u8], case: &str) {
    fs::write(last_file(dir), content).unwrap();
    let error = WalStore::open(Arc::new(OsDisk), dir.to_owned()).err();
    assert!(matches!(error, Some(RaftError::Corrupt { .. })), "{case}: {error:?}");
    assert_eq!(fs::read(last_file(dir)).unwrap(), content, "{case}");
}

#[tokio::test]
async fn corruption_of_flushed_records_is_not_treated_as_a_torn_write() {
    let dir = committed_log().await;
    let whole = fs::read(last_file(dir.path())).unwrap();
    for position in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[position] ^= 1 << (position % 8);
        assert_rejected_unchanged(dir.path(), &flipped, &format!("bit flip at {position}"));
        assert_rejected_unchanged(dir.path(), &whole[..position], &format!("truncated to {position}"));
    }
    fs::remove_file(last_file(dir.path())).unwrap();
    assert!(matches!(WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).err(), Some(RaftError::Corrupt { .. })));
}

#[tokio::test]
async fn a_later_commit_record_proves_damage_when_there_is_no_checkpoint() {
    let dir = committed_log().await;
    fs::remove_file(dir.path().join(CHECKPOINT)).unwrap();
    let whole = fs::read(last_file(dir.path())).unwrap();
    for index in 0..5 {
        let marker = format!("\"{index}-\"");
        let mut flipped = whole.clone();
        flipped[whole.windows(marker.len()).position(|bytes| bytes == marker.as_bytes()).unwrap()] ^= 1;
        assert_rejected_unchanged(dir.path(), &flipped, &format!("entry {index}"));
        let salvaged = SalvagedLog::read(&OsDisk, dir.path()).unwrap();
        let others: Vec<Entry> = (0..5).filter(|other| *other != index).map(|other| entry(other, 0)).collect();
        assert_eq!(salvaged.entries.into_values().collect::<Vec<_>>(), others);
    }
}

#[tokio::test]
async fn damage_to_entries_that_an_earlier_release_logged_is_not_treated_as_a_torn_write() {
    let data_dir = tempfile::tempdir().unwrap();
    let dir = data_dir.path().join(crate::config::METADATA_DIR);
    fs::create_dir(&dir).unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.clone()).unwrap();
    let mut checkpoints = Vec::new();
    for index in 0..3 {
        append(&mut wal, index..index + 1, 0).await;
        wal.save_committed(Some(log_id(1, index))).await.unwrap();
        wal.flush().await.unwrap();
        checkpoints.push(fs::read(dir.join(CHECKPOINT)).unwrap());
    }
    let mut flipped = fs::read(last_file(&dir)).unwrap();
    let position = flipped.windows(4).position(|bytes| bytes == b"\"2-\"").unwrap();
    flipped[position] ^= 1;
    // The earlier release appends entries without updating the checkpoint.
    fs::remove_file(dir.join(CHECKPOINT)).unwrap();
    fs::write(dir.join(CHECKPOINT), &checkpoints[0]).unwrap();
    crate::format_1::discard_outdated_files(&OsDisk, data_dir.path()).unwrap();
    assert_rejected_unchanged(&dir, &flipped, "after a rollback");
}

#[tokio::test]
async fn corrupt_record_before_the_last_file_fails_recovery() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    for index in 0..6 {
        append(&mut wal, index..index + 1, 2 << 20).await;
    }
    drop(wal);
    let paths = list(&OsDisk, dir.path(), ".log").unwrap();
    assert!(paths.len() > 2, "{paths:?}");
    let mut bytes = fs::read(&paths[1]).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&paths[1], bytes).unwrap();
    match WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).err() {
        Some(RaftError::Corrupt { path, .. }) => assert_eq!(path, paths[1]),
        other => panic!("{other:?}"),
    }
    fs::remove_file(&paths[1]).unwrap();
    assert!(matches!(WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).err(), Some(RaftError::Corrupt { .. })));
}

#[tokio::test]
async fn recovers_from_a_crash_between_creating_a_file_and_writing_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    wal.save_vote(&Vote::new_committed(3, 1)).await.unwrap();
    append(&mut wal, 0..3, 10).await;
    drop(wal);
    for contents in [&b""[..], b"\x0b\0", &[0; 50]] {
        let crashed = copy_dir(dir.path());
        fs::write(crashed.path().join("wal-00000000000000000001.log"), contents).unwrap();
        for _ in 0..2 {
            let mut wal = WalStore::open(Arc::new(OsDisk), crashed.path().to_owned()).unwrap();
            assert_eq!(wal.read_vote().await.unwrap(), Some(Vote::new_committed(3, 1)));
            let next = entries(&mut wal).await.len() as u64;
            append(&mut wal, next..next + 1, 10).await;
        }
        let mut wal = WalStore::open(Arc::new(OsDisk), crashed.path().to_owned()).unwrap();
        assert_eq!(entries(&mut wal).await.len(), 5);
    }
}

/// Compares random writes, restarts and crash copies against an in-memory model.
#[tokio::test]
async fn random_operations_match_an_in_memory_model() {
    for seed in 0..6 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut dir = tempfile::tempdir().unwrap();
        let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        let (mut model, mut purged, mut vote, mut kept) = (BTreeMap::new(), None::<LogId>, None, 0);
        for step in 0..120 {
            let next = model.keys().last().map(|last| last + 1).or(purged.map(|log_id| log_id.index + 1)).unwrap_or(0);
            match random.u32(0..10) {
                0..=4 => {
                    let (count, padding) =
                        (random.u64(1..6), if random.u32(0..4) == 0 { random.usize(0..600_000) } else { 20 });
                    append(&mut wal, next..next + count, padding).await;
                    model.extend((next..next + count).map(|index| (index, entry(index, padding))));
                }
                5 => {
                    let new = Vote::new(step, 1);
                    wal.save_vote(&new).await.unwrap();
                    vote = Some(new);
                }
                // Truncate only among the uncommitted entries, as Raft does.
                6 if !model.is_empty() && kept < next => {
                    let from = random.u64(kept.max(*model.keys().next().unwrap())..next);
                    wal.truncate(log_id(1, from)).await.unwrap();
                    model.split_off(&from);
                }
                7 if !model.is_empty() => {
                    let up_to = random.u64(*model.keys().next().unwrap()..next);
                    wal.purge(log_id(1, up_to)).await.unwrap();
                    model = model.split_off(&(up_to + 1));
                    purged = Some(log_id(1, up_to));
                }
                8 if !model.is_empty() => {
                    wal.save_committed(Some(log_id(1, next - 1))).await.unwrap();
                    kept = next;
                }
                _ => {
                    // Simulate a restart. Flush first, so that the old `WalStore` does not update the checkpoint file
                    // while the directory is copied or reopened.
                    wal.flush().await.unwrap();
                    if random.bool() {
                        dir = copy_dir(dir.path());
                    }
                    wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
                }
            }
            let expected: Vec<_> = model.values().cloned().collect();
            if step % 5 == 0 {
                let found = entries(&mut wal).await;
                let indexes = |entries: &[Entry]| entries.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>();
                assert_eq!(indexes(&found), indexes(&expected), "seed {seed} step {step}");
                assert!(found == expected, "contents differ: seed {seed} step {step}");
            }
            let state = wal.get_log_state().await.unwrap();
            let last = expected.last().map(|entry| entry.log_id).or(purged);
            assert_eq!((state.last_purged_log_id, state.last_log_id), (purged, last), "seed {seed} step {step}");
            assert_eq!(wal.read_vote().await.unwrap(), vote, "seed {seed} step {step}");
            assert!(wal.read_committed().await.unwrap() <= last.max(purged), "seed {seed} step {step}");
        }
        let size: u64 = list(&OsDisk, dir.path(), ".log").unwrap().iter().map(|p| fs::metadata(p).unwrap().len()).sum();
        let kept: u64 = model.len() as u64 * 600_100;
        assert!(size < kept + (8 << 20), "seed {seed}: {size} bytes on disk for at most {kept}");
    }
}

#[tokio::test]
async fn committed_id_is_persisted_but_never_ahead_of_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    append(&mut wal, 0..3, 0).await;
    wal.save_committed(Some(log_id(1, 2))).await.unwrap();
    wal.flush().await.unwrap();
    let length_before = fs::metadata(last_file(dir.path())).unwrap().len();
    drop(wal);
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    assert_eq!(wal.read_committed().await.unwrap(), Some(log_id(1, 2)));
    assert!(wal.truncate(log_id(1, 1)).await.is_err(), "the entry is committed");
    // Earlier releases did not refuse that.
    wal.write(|state| Ok(state.truncate(1, Some(log_id(1, 0))))).await.unwrap();
    assert!(fs::metadata(last_file(dir.path())).unwrap().len() > length_before);
    drop(wal);
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    assert_eq!(wal.read_committed().await.unwrap(), Some(log_id(1, 0)));
}

#[tokio::test]
async fn damage_to_an_entry_that_was_acknowledged_just_before_a_power_loss_is_not_treated_as_a_torn_write() {
    for seed in 0..20 {
        let (disk, dir) = (simdisk::SimDisk::default(), Path::new("/metadata"));
        storage::file_io::create_dir(&disk, dir).unwrap();
        let mut wal = WalStore::open(Arc::new(disk.clone()), dir.to_owned()).unwrap();
        wal.blocking_append([entry(0, 0)]).await.unwrap();
        disk.restart(&mut fastrand::Rng::with_seed(seed));

        let file = storage::Disk::open(&disk, &super::writer::path(dir, 0), false).unwrap();
        file.write_at(b"??", file.len().unwrap() - 2).unwrap();
        let reopened = WalStore::open(Arc::new(disk.clone()), dir.to_owned());
        assert!(matches!(reopened.err(), Some(RaftError::Corrupt { .. })), "seed {seed}");
    }
}

#[tokio::test]
async fn append_with_a_gap_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    append(&mut wal, 0..3, 0).await;
    assert!(wal.blocking_append([entry(4, 0)]).await.is_err());
    assert!(wal.blocking_append([entry(3, 0), entry(5, 0)]).await.is_err());
    assert_eq!(entries(&mut wal).await.len(), 3);
    append(&mut wal, 3..4, 0).await;
}

#[tokio::test]
async fn empty_or_reversed_ranges_return_no_entries() {
    let dir = tempfile::tempdir().unwrap();
    let mut wal = WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    assert!(entries(&mut wal).await.is_empty());
    append(&mut wal, 0..5, 0).await;
    #[expect(clippy::reversed_empty_ranges, reason = "openraft may ask for one")]
    for range in [4..4, 4..2, 9..12] {
        assert!(wal.try_get_log_entries(range).await.unwrap().is_empty());
    }
    assert_eq!(wal.try_get_log_entries(3..=3).await.unwrap(), [entry(3, 0)]);
    assert_eq!(wal.limited_get_log_entries(2, 5).await.unwrap().len(), 3);
}

#[tokio::test]
async fn rewritten_log_keeps_its_vote_and_entries_even_beside_an_old_file() {
    let dir = tempfile::tempdir().unwrap();
    let open = || WalStore::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
    let blank = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank };
    let mut wal = open();
    wal.save_vote(&Vote::new(7, 2)).await.unwrap();
    wal.blocking_append((0..10).map(blank)).await.unwrap();
    wal.purge(log_id(1, 4)).await.unwrap();
    wal.verify().await.unwrap();
    let old = list(&OsDisk, dir.path(), ".log").unwrap().remove(0);
    let content = fs::read(&old).unwrap();
    fs::remove_file(&old).unwrap();
    wal.verify().await.unwrap_err();
    wal.rewrite().await.unwrap();
    wal.blocking_append([blank(10)]).await.unwrap();
    wal.verify().await.unwrap();
    drop(wal);
    for is_old_file_left in [false, true] {
        if is_old_file_left {
            fs::write(&old, &content).unwrap();
        }
        let mut wal = open();
        let entries = wal.try_get_log_entries(..).await.unwrap();
        assert_eq!(entries.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>(), [5, 6, 7, 8, 9, 10]);
        assert_eq!((wal.vote(), wal.purged()), (Vote::new(7, 2), Some(log_id(1, 4))));
    }
}
