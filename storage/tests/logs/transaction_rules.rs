//! Hand-picked scenarios that test the log's transaction rules.

use std::fs;

use crate::txn_model::{batch, read_committed};
use protocol::records::{Batch, BatchBuilder, batches};
use storage::{
    AppendError, AppendOrigin, LogAppendInfo, LogConfig, PartitionLog, TransactionCheck, TxnMarker, Verification,
    VerificationRequest,
};
use test_support::compaction_model::NoThrottle;
use test_support::log_fixture::{
    FaultyDisk, append, config, files, open_first_partition, partition, plain_batch, tempdir, topic_id,
};

const NOW_MS: i64 = 1_000;

fn pair(key: &str) -> (String, String) {
    (key.to_owned(), "value".to_owned())
}

/// Appends a transactional record. If the producer has no ongoing transaction in the log, acts as if the coordinator
/// had verified it.
fn append_transactional(
    log: &PartitionLog,
    id: i64,
    epoch: i16,
    sequence: i32,
    key: &str,
) -> Result<LogAppendInfo, AppendError> {
    let request = VerificationRequest { producer_id: id, epoch, sequence, supports_epoch_bump: false };
    let check = match log.begin_verification(request, NOW_MS)? {
        Verification::Ongoing => TransactionCheck::Ongoing,
        Verification::Needed(guard) => TransactionCheck::Verified(guard),
    };
    let bytes = batch((id, epoch), sequence, true, &[pair(key)], NOW_MS);
    log.append(bytes, 0, AppendOrigin::Client, check, NOW_MS.into())
}

fn end_txn(log: &PartitionLog, id: i64, epoch: i16, committed: bool) -> i64 {
    let marker =
        TxnMarker { producer_id: id, producer_epoch: epoch, coordinator_epoch: 0, committed, transaction_version: 0 };
    log.append_marker(marker, 0, NOW_MS).unwrap().base_offset
}

/// Closes the active segment.
fn roll(log: &PartitionLog) {
    let config = log.config();
    log.set_config(LogConfig { segment_bytes: 100, ..(*config).clone() });
    append(log, batch((-1, -1), -1, false, &[pair("roll")], NOW_MS)).unwrap();
    log.set_config((*config).clone());
}

fn aborted_txns(log: &PartitionLog, from: i64, upper: i64) -> Vec<(i64, i64)> {
    let found = log.aborted_transactions(from, upper).unwrap();
    found.iter().map(|txn| (txn.producer_id, txn.first_offset)).collect()
}

/// Returns each batch's base offset, whether it is a marker, and its delete horizon.
fn batch_summaries(log: &PartitionLog) -> Vec<(i64, bool, Option<i64>)> {
    let bytes = test_support::compaction_model::chunks(log).concat();
    let show = |batch: Batch<'_>| (batch.base_offset(), batch.is_control(), batch.delete_horizon_ms());
    batches(&bytes).map(|batch| show(batch.unwrap())).collect()
}

#[test]
fn last_stable_offset_waits_for_open_transactions_and_the_high_watermark() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(2, NOW_MS, b"v")).unwrap();
    append_transactional(&log, 1, 0, 0, "a").unwrap();
    append_transactional(&log, 2, 0, 0, "b").unwrap();
    append(&log, plain_batch(1, NOW_MS, b"v")).unwrap();
    assert_eq!((log.last_stable_offset(5), log.last_stable_offset(1)), (2, 1));
    assert_eq!(end_txn(&log, 1, 0, true), 5);
    assert_eq!(log.last_stable_offset(6), 3, "the second transaction is still open");
    assert_eq!(end_txn(&log, 2, 0, false), 6);
    assert_eq!(log.last_stable_offset(6), 3, "the marker is not replicated");
    assert_eq!(log.last_stable_offset(7), 7);
    assert_eq!(read_committed(&log, 2).keys().copied().collect::<Vec<_>>(), [2, 4]);
    assert_eq!(aborted_txns(&log, 0, 7), [(2, 3)]);
    assert_eq!(aborted_txns(&log, 6, 7), [(2, 3)], "a range that starts mid-transaction");
    assert_eq!(aborted_txns(&log, 0, 3), [], "before the transaction");
}

#[test]
fn records_of_an_open_transaction_can_be_deleted() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    append_transactional(&log, 1, 0, 0, "a").unwrap();
    append_transactional(&log, 1, 0, 1, "b").unwrap();
    log.advance_log_start_offset(1, NOW_MS).unwrap();
    assert_eq!(log.last_stable_offset(2), 1, "never below the log start offset");
    log.advance_log_start_offset(2, NOW_MS).unwrap();
    append_transactional(&log, 1, 0, 2, "c").unwrap();
    assert_eq!(log.last_stable_offset(3), 2);
    assert_eq!(log.producers()[0].current_txn_start_offset, Some(0));
    end_txn(&log, 1, 0, false);
    assert_eq!(aborted_txns(&log, 2, 4), [(1, 0)]);
    assert_eq!(read_committed(&log, 2).len(), 0);
}

#[test]
fn transaction_starts_only_with_a_valid_verification_guard() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    let sent = || batch((1, 0), 0, true, &[pair("a")], NOW_MS);
    let request = VerificationRequest { producer_id: 1, epoch: 0, sequence: 0, supports_epoch_bump: false };
    let verify = |log: &PartitionLog| match log.begin_verification(request, NOW_MS).unwrap() {
        Verification::Needed(guard) => TransactionCheck::Verified(guard),
        Verification::Ongoing => panic!("no transaction is open"),
    };
    let send = |log: &PartitionLog, check| log.append(sent(), 0, AppendOrigin::Client, check, NOW_MS.into());
    let is_rejected = |result| matches!(result, Err(AppendError::InvalidTxnState { producer_id: 1, .. }));
    assert!(is_rejected(append(&log, sent())), "the batch was not verified");
    let first = verify(&log);
    assert_eq!(verify(&log), first, "concurrent verifications share one guard");
    end_txn(&log, 1, 0, false);
    assert!(is_rejected(send(&log, first)), "a marker invalidated the guard");
    let second = verify(&log);
    assert!(is_rejected(send(&log, first)));
    log.close().unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
    let third = verify(&log);
    assert!(is_rejected(send(&log, second)), "a guard from before the reopen");
    assert!(!send(&log, third).unwrap().duplicate);
    assert!(send(&log, TransactionCheck::Ongoing).unwrap().duplicate, "a retry is deduplicated");
    assert!(is_rejected(append(&log, batch((1, 0), 1, false, &[pair("a")], NOW_MS))), "a transaction is open");
    end_txn(&log, 1, 0, true);
    let next = batch((1, 0), 1, true, &[pair("a")], NOW_MS);
    assert!(is_rejected(log.append(next.clone(), 0, AppendOrigin::Client, third, NOW_MS.into())));
    log.append(next, 0, AppendOrigin::Client, TransactionCheck::Off, NOW_MS.into()).unwrap();
}

#[test]
fn marker_of_the_previous_transaction_keeps_the_guard_of_the_next() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let verify = |epoch| {
        let request = VerificationRequest { producer_id: 1, epoch, sequence: 0, supports_epoch_bump: true };
        let Verification::Needed(guard) = log.begin_verification(request, NOW_MS).unwrap() else { panic!("{epoch}") };
        TransactionCheck::Verified(guard)
    };
    let send = |epoch, check| {
        log.append(batch((1, epoch), 0, true, &[pair("a")], NOW_MS), 0, AppendOrigin::Client, check, NOW_MS.into())
    };
    send(0, verify(0)).unwrap();
    let early = verify(1);
    end_txn(&log, 1, 1, true);
    send(1, early).unwrap();
    end_txn(&log, 1, 2, true);
    let late = verify(2);
    end_txn(&log, 1, 2, false);
    assert!(send(2, late).is_err(), "this marker may have ended the verified transaction");
}

#[test]
fn later_batch_cannot_overtake_one_awaiting_verification() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let verify = |id, sequence, supports_epoch_bump| {
        let request = VerificationRequest { producer_id: id, epoch: 0, sequence, supports_epoch_bump };
        match log.begin_verification(request, NOW_MS).unwrap() {
            Verification::Needed(guard) => TransactionCheck::Verified(guard),
            Verification::Ongoing => panic!("no transaction is open"),
        }
    };
    let send = |id, sequence, check| {
        let bytes = batch((id, 0), sequence, true, &[pair("a")], NOW_MS);
        log.append(bytes, 0, AppendOrigin::Client, check, NOW_MS.into())
    };
    // An unknown producer may use any sequence, but must not overtake the lowest sequence that awaits verification.
    let check = verify(1, 7, false);
    assert_eq!(verify(1, 5, false), check);
    assert!(matches!(send(1, 7, check), Err(AppendError::OutOfOrderSequence { expected: 5, .. })));
    send(1, 5, check).unwrap();
    // If the producer bumps its epoch for every transaction (transaction version 2), its first sequence must be 0.
    let check = verify(2, 3, true);
    assert!(matches!(send(2, 3, check), Err(AppendError::OutOfOrderSequence { expected: 0, .. })));
    send(2, 0, check).unwrap();
}

#[test]
fn coordinator_batches_join_a_transaction_without_sequences() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let request = VerificationRequest { producer_id: 9, epoch: 3, sequence: -1, supports_epoch_bump: true };
    let Verification::Needed(guard) = log.begin_verification(request, NOW_MS).unwrap() else {
        panic!("a transaction is open")
    };
    let sent = |epoch| batch((9, epoch), -1, true, &[pair("group")], NOW_MS);
    let append = |epoch, check| log.append(sent(epoch), 0, AppendOrigin::Coordinator, check, NOW_MS.into());
    assert_eq!(append(3, TransactionCheck::Verified(guard)).unwrap().base_offset, 0);
    assert_eq!(append(3, TransactionCheck::Ongoing).unwrap().base_offset, 1, "identical commits are not deduplicated");
    assert!(matches!(append(2, TransactionCheck::Off), Err(AppendError::InvalidProducerEpoch { .. })));
    assert_eq!(log.first_open_txn_offset(), Some(0));
    assert_eq!(end_txn(&log, 9, 4, false), 2);
    assert_eq!(aborted_txns(&log, 0, 3), [(9, 0)]);
}

#[test]
fn marker_from_a_fenced_coordinator_is_rejected() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, mut log) = open_first_partition(&disk, path.path(), config());
    let marker = |coordinator_epoch, producer_epoch, transaction_version| TxnMarker {
        producer_id: 1,
        producer_epoch,
        coordinator_epoch,
        committed: true,
        transaction_version,
    };
    append_transactional(&log, 1, 5, 0, "a").unwrap();
    let stale_epoch = log.append_marker(marker(4, 5, 2), 0, NOW_MS);
    assert!(
        matches!(stale_epoch, Err(AppendError::InvalidProducerEpoch { epoch: 5, current: 5, .. })),
        "{stale_epoch:?}"
    );
    log.append_marker(marker(4, 6, 2), 0, NOW_MS).unwrap();
    for _ in 0..2 {
        let repeated = log.append_marker(marker(4, 6, 2), 0, NOW_MS).unwrap();
        assert!(!repeated.duplicate, "the marker is appended but ends nothing");
        let zombie = log.append_marker(marker(3, 6, 2), 0, NOW_MS);
        let fenced =
            matches!(zombie, Err(AppendError::TransactionCoordinatorFenced { coordinator_epoch: 3, current: 4, .. }));
        assert!(fenced, "{zombie:?}");
        log.close().unwrap();
        log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
    }
    assert_eq!((log.first_open_txn_offset(), log.log_end_offset()), (None, 4));
}

fn compacted_config() -> LogConfig {
    LogConfig { compact: true, delete: false, min_cleanable_dirty_ppm: 0, delete_retention_ms: 1_000, ..config() }
}

#[test]
fn marker_is_removed_after_its_records_and_its_delete_horizon() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), compacted_config());
    append_transactional(&log, 1, 0, 0, "a").unwrap();
    end_txn(&log, 1, 0, false);
    append_transactional(&log, 2, 0, 0, "a").unwrap();
    end_txn(&log, 2, 0, true);
    // Give both producers later batches, because compaction retains each producer's last batch.
    append(&log, batch((1, 0), 1, false, &[pair("x")], NOW_MS)).unwrap();
    append(&log, batch((2, 0), 1, false, &[pair("y")], NOW_MS)).unwrap();
    let pass = |now_ms| {
        roll(&log);
        log.compact(now_ms, 1 << 20, &NoThrottle).unwrap().unwrap();
        let mut batch_summaries = batch_summaries(&log);
        batch_summaries.retain(|(base, ..)| *base < 4);
        (batch_summaries, aborted_txns(&log, 0, log.log_end_offset()))
    };
    let aborted = vec![(1, 0)];
    // Aborted records are dropped immediately, but the marker stays for consumers that have read them.
    assert_eq!(pass(10_000), (vec![(1, true, None), (2, false, None), (3, true, None)], aborted));
    assert_eq!(pass(20_000), (vec![(1, true, Some(21_000)), (2, false, None), (3, true, None)], vec![]));
    assert_eq!(pass(20_999).0[0], (1, true, Some(21_000)));
    append(&log, batch((-1, -1), -1, false, &[pair("a")], NOW_MS)).unwrap();
    // This pass drops the first marker and the committed record.
    assert_eq!(pass(21_000).0, [(3, true, None)]);
    assert_eq!(pass(22_000).0, [(3, true, Some(23_000))]);
    assert_eq!(pass(23_000).0, []);
    assert_eq!(read_committed(&log, 0).values().filter(|(key, _)| key != "roll").count(), 3);
}

#[test]
fn compaction_keeps_the_batches_that_hold_producer_state() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), compacted_config());
    append_transactional(&log, 1, 0, 0, "a").unwrap();
    end_txn(&log, 1, 0, false);
    append_transactional(&log, 2, 0, 0, "b").unwrap();
    end_txn(&log, 2, 1, false);
    for pass in 1..5 {
        roll(&log);
        log.compact(pass * 10_000, 1 << 20, &NoThrottle).unwrap().unwrap();
    }
    // Compaction keeps the first producer's batch, which holds its last sequence, and therefore that batch's marker.
    // For the second producer it keeps only the marker, which holds the producer's latest epoch.
    let left: Vec<_> = batch_summaries(&log).into_iter().filter(|(base, ..)| *base < 4).collect();
    assert_eq!(left, [(0, false, None), (1, true, None), (3, true, None)]);
    assert!(!read_committed(&log, 0).values().any(|(key, _)| key != "roll"));
    let producers = log.producers();
    drop((dir, log));
    files(path.path(), ".snapshot").iter().for_each(|file| fs::remove_file(file).unwrap());
    let (_dir, log) = open_first_partition(&disk, path.path(), compacted_config());
    assert_eq!(log.producers(), producers);
}

#[test]
fn nothing_is_compacted_from_the_first_open_transaction_on() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), compacted_config());
    for _ in 0..2 {
        append(&log, batch((-1, -1), -1, false, &[pair("a")], NOW_MS)).unwrap();
    }
    append_transactional(&log, 1, 0, 0, "a").unwrap();
    append_transactional(&log, 2, 0, 0, "b").unwrap();
    end_txn(&log, 2, 0, false);
    append(&log, batch((-1, -1), -1, false, &[pair("a")], NOW_MS)).unwrap();
    roll(&log);
    let stats = log.compact(10_000, 1 << 20, &NoThrottle).unwrap().unwrap();
    assert_eq!((stats.end_offset, log.compaction_backlog(20_000)), (2, None));
    let bases: Vec<i64> = batch_summaries(&log).iter().map(|(base, ..)| *base).collect();
    assert_eq!(bases, [1, 2, 3, 4, 5, 6]);
    assert_eq!(aborted_txns(&log, 0, 2), []);
    end_txn(&log, 1, 0, true);
    roll(&log);
    assert_eq!(aborted_txns(&log, 0, 9), [(2, 3)], "the aborted transaction survives compaction");
    assert!(log.compact(10_000, 1 << 20, &NoThrottle).unwrap().unwrap().end_offset > 6);
    assert_eq!(read_committed(&log, 0).keys().copied().collect::<Vec<_>>(), [5, 6, 8]);
}

/// Writes several segments with aborted transactions, some of which span segments.
fn write_aborted_transactions(log: &PartitionLog) {
    for round in 0..12 {
        for id in 1..4 {
            append_transactional(log, id, 0, round * 2, "a").unwrap();
            append_transactional(log, id, 0, round * 2 + 1, "b").unwrap();
            if round % 3 == id as i32 % 3 {
                append(log, plain_batch(1, NOW_MS, &[7; 100])).unwrap();
            } else {
                end_txn(log, id, 0, round % 2 == 0);
            }
        }
    }
    for id in 1..4 {
        end_txn(log, id, 0, false);
    }
}

#[test]
fn missing_or_invalid_txn_index_is_rebuilt_identically() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let config = LogConfig { segment_bytes: 500, ..config() };
    let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
    write_aborted_transactions(&log);
    let (start, upper) = (log.log_start_offset(), log.log_end_offset());
    let (all, seen) = (aborted_txns(&log, start, upper), read_committed(&log, 0));
    assert!(all.len() > 10);
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    let content = || -> Vec<_> {
        files(path.path(), ".txnindex").into_iter().map(|file| (file.clone(), fs::read(file).unwrap())).collect()
    };
    let intact = content();
    assert!(intact.len() > 3, "{intact:?}");

    // Simulate a kill and delete the indexes and the checkpoint. Recovery must rebuild the indexes from the segments.
    drop(open_first_partition(&disk, path.path(), config.clone()));
    for file in files(path.path(), "").iter().filter(|file| !file.to_string_lossy().ends_with(".log")) {
        if !file.ends_with("partition.metadata") {
            fs::remove_file(file).unwrap();
        }
    }
    let _ = fs::remove_file(path.path().join("recovery-point-offset-checkpoint"));
    let (dir, log) = open_first_partition(&disk, path.path(), config.clone());
    assert_eq!((aborted_txns(&log, start, upper), read_committed(&log, 0)), (all.clone(), seen.clone()));
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    assert_eq!(content(), intact);

    // An invalid index is rebuilt after a clean shutdown too.
    for (file, bytes) in &intact {
        fs::write(file, &bytes[..bytes.len() - 1]).unwrap();
    }
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    assert_eq!((aborted_txns(&log, start, upper), read_committed(&log, 0)), (all, seen));
}

#[test]
fn txn_index_lost_after_a_clean_shutdown_is_rebuilt() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    for id in [1, 2] {
        roll(&log);
        append_transactional(&log, id, 0, 0, "a").unwrap();
        end_txn(&log, id, 0, false);
    }
    let aborted = aborted_txns(&log, 0, log.log_end_offset());
    log.close().unwrap();
    dir.close_clean(std::iter::once(&log)).unwrap();
    drop((dir, log));
    files(path.path(), ".txnindex").iter().for_each(|index| fs::remove_file(index).unwrap());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!((aborted.len(), aborted_txns(&log, 0, log.log_end_offset())), (2, aborted));
}

#[test]
fn copy_of_an_open_log_is_recovered_although_the_shutdown_was_clean() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let mut copy = Vec::new();
    for id in [1, 2] {
        let (dir, log) = open_first_partition(&disk, path.path(), config());
        append_transactional(&log, id, 0, 0, "a").unwrap();
        end_txn(&log, id, 0, false);
        copy = files(path.path(), "").into_iter().map(|file| (fs::read(&file).unwrap(), file)).collect();
        log.close().unwrap();
        dir.close_clean(std::iter::once(&log)).unwrap();
    }
    files(path.path(), "").iter().for_each(|file| fs::remove_file(file).unwrap());
    copy.iter().for_each(|(content, file)| fs::write(file, content).unwrap());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert_eq!(aborted_txns(&log, 0, log.log_end_offset()).len(), 2);
}

#[test]
fn txn_index_is_deleted_with_its_segment() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), LogConfig { segment_bytes: 500, ..config() });
    write_aborted_transactions(&log);
    let before = files(path.path(), ".txnindex").len();
    let middle = log.segment_base_offsets()[log.segment_count() / 2].0;
    log.advance_log_start_offset(middle, NOW_MS).unwrap();
    let after = files(path.path(), ".txnindex");
    assert!(after.len() < before && !after.is_empty());
    let logs = files(path.path(), ".log");
    assert!(after.iter().all(|file| logs.contains(&file.with_extension("log"))));
    log.advance_log_start_offset(log.log_end_offset(), NOW_MS).unwrap();
    assert_eq!(files(path.path(), ".txnindex"), [] as [std::path::PathBuf; 0]);
    assert_eq!(aborted_txns(&log, log.log_end_offset(), log.log_end_offset()), []);
}

#[test]
fn open_transactions_are_limited_by_producers_per_log() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let limits = storage::SharedLimits { producers_per_log: 3, ..storage::SharedLimits::default() };
    let dir = storage::LogDir::open(std::sync::Arc::new(disk), path.path(), limits).unwrap();
    let log = dir.open_log(&partition(0), topic_id(1), config()).unwrap();
    for id in 1..4 {
        append_transactional(&log, id, 0, 0, "a").unwrap();
    }
    let rejected = append_transactional(&log, 4, 0, 0, "a");
    assert!(matches!(rejected, Err(AppendError::TooManyTransactions { limit: 3 })), "{rejected:?}");
    assert!(append_transactional(&log, 1, 0, 1, "a").is_ok(), "an open transaction can continue");
    let mut builder = BatchBuilder::new(0).producer(5, 0, 0);
    builder.append(NOW_MS, None, Some(b"v"), &[]);
    append(&log, builder.build().freeze()).unwrap();
    assert_eq!(log.first_open_txn_offset(), Some(0));
    end_txn(&log, 2, 0, true);
    assert!(append_transactional(&log, 4, 0, 0, "a").is_ok());
}

#[test]
fn a_key_that_was_deleted_in_a_transaction_stays_deleted() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) =
        open_first_partition(&disk, path.path(), LogConfig { index_interval_bytes: 0, ..compacted_config() });
    append(&log, batch((-1, -1), -1, false, &[pair("k")], NOW_MS)).unwrap();
    append_transactional(&log, 1, 0, 0, "a").unwrap();
    end_txn(&log, 1, 0, false);
    append(&log, batch((-1, -1), -1, false, &[pair("x")], NOW_MS)).unwrap();
    // Leave producer 2's transaction open, so that the first compaction pass stops here, after producer 1's aborted
    // transaction.
    append_transactional(&log, 2, 0, 0, "b").unwrap();
    let deletion = || {
        let mut builder = BatchBuilder::new(0).producer(1, 0, 1).transactional();
        builder.append(NOW_MS, Some(b"k"), None, &[]);
        bytes::Bytes::from(builder.build())
    };
    log.append(deletion(), 0, AppendOrigin::Client, TransactionCheck::Off, NOW_MS.into()).unwrap();
    end_txn(&log, 1, 0, true);
    roll(&log);
    log.compact(NOW_MS, 1 << 20, &NoThrottle).unwrap();
    end_txn(&log, 2, 0, true);
    roll(&log);
    log.compact(NOW_MS, 1 << 20, &NoThrottle).unwrap();
    let has_first_record = batch_summaries(&log).iter().any(|(offset, ..)| *offset == 0);
    assert!(!has_first_record, "the deleted value is still present: {:?}", batch_summaries(&log));
}
