//! Tests the results and timing of appends on a slow, full or failing disk.

use super::rig::{DEADLINE, Flushes, Rig, idempotent, record};
use super::*;

use std::time::Instant;

use protocol::records::{BatchBuilder, Codec};
use storage::{AppendError, LogAppendInfo, SharedLimits, TransactionCheck};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;

use crate::error::AppendRefusal;

fn job(rig: &Rig, batch: bytes::Bytes) -> AppendJob {
    AppendJob::new(Arc::clone(&rig.partition), batch, (0, 0))
}

/// Appends inline if possible, like the Produce handler.
async fn tried(rig: &Rig, batch: bytes::Bytes, durable: bool) -> Result<Appending, AppendRefusal> {
    let mut jobs = vec![job(rig, batch)];
    if !append_here(&mut jobs, durable) {
        jobs = append_batches(jobs, durable).await;
    }
    jobs.remove(0).result.unwrap()
}

type Appending = (LogAppendInfo, Option<oneshot::Receiver<Durable>>);

async fn append(rig: &Rig, batch: bytes::Bytes, durable: bool) -> Appending {
    tried(rig, batch, durable).await.unwrap()
}

fn zeros(count: usize) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(0).codec(Codec::Gzip, None);
    builder.append(crate::clock::wall_ms(), None, Some(&vec![0; count]), &[]);
    builder.build().freeze()
}

/// Otherwise a worker would copy data from thousands of partitions, only to find the response too large to build
/// inline.
#[tokio::test]
async fn who_is_in_a_hurry_gives_up_at_the_memory_that_it_may_keep() {
    let rig = Rig::with_limits(0, SharedLimits::default());
    let topic = TopicKey::Name("t".into());
    let wanted = Wanted {
        topic,
        partition: 0,
        fetch_offset: 0,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        max_bytes: 999,
    };
    let limits = ReadLimits { total_bytes: 9_999, allow_zstd: true, read_committed: false, is_follower: false };
    let read = |held_max_bytes| {
        let mut found = [(); 3].map(|()| Found::of(Ok(Arc::clone(&rig.partition))));
        let is_all = read_at_hand(&vec![wanted.clone(); 3], &mut found, limits, held_max_bytes);
        (is_all, found.map(|found| found.slice.len()))
    };
    assert_eq!(read(0), (true, [0; 3]));
    append(&rig, record(), false).await;
    let bytes = record().len();
    assert_eq!(read(3 * bytes), (true, [bytes; 3]));
    assert_eq!(read(bytes), (false, [bytes, bytes, 0]));
}

/// A few kilobytes can decompress to a hundred megabytes, which would block the worker's other requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_looks_at_a_mebibyte_and_leaves_the_rest_to_threads() {
    let rig = Rig::new(0);
    append(&rig, record(), false).await;
    let in_a_worker = tokio::spawn(async move {
        let mut jobs = Vec::from([1_000, 20_000_000, 2_000].map(|count| job(&rig, zeros(count))));
        let (begun, mut was_all) = (Instant::now(), append_here(&mut jobs, false));
        // Retry, because other tests may occupy the workers that are allowed to write.
        while jobs[0].result.is_none() && begun.elapsed() < DEADLINE {
            tokio::task::yield_now().await;
            was_all = append_here(&mut jobs, false);
        }
        let tried: Vec<_> = jobs.iter().map(|job| job.result.is_some()).collect();
        assert_eq!((was_all, tried), (false, vec![true, false, false]));
        let appended = append_batches(jobs, false).await.into_iter().map(|job| job.result.unwrap().unwrap().0);
        assert_eq!(appended.map(|appended| appended.base_offset).collect::<Vec<_>>(), [1, 2, 3]);
    });
    in_a_worker.await.unwrap();
}

#[tokio::test]
async fn acks_all_is_answered_after_the_flush_and_acks_1_before_it() {
    let rig = Rig::new(0);
    rig.disk.flushes(Flushes::Wait);
    let (_, at_once) = append(&rig, record(), false).await;
    assert!(at_once.is_none());
    let (appended, waits) = append(&rig, record(), true).await;
    let mut waits = waits.expect("the producer waits for the disk");
    rig.disk.until_one_waits();
    assert_eq!(waits.try_recv(), Err(TryRecvError::Empty), "answered before the disk had it");
    assert_eq!((appended.base_offset, rig.partition.log_end_offset()), (1, 2));
    rig.disk.flushes(Flushes::Succeed);
    assert_eq!(timeout(DEADLINE, waits).await.unwrap(), Ok(Ok(())));
    assert_eq!(rig.partition.log.flushed_offset(), 2);
}

/// Otherwise offset commits would wait for the unflushed data of bulk producers.
#[tokio::test]
async fn who_waits_for_the_disk_does_not_wait_for_what_nobody_waits_for() {
    let rig = Rig::new(0);
    rig.disk.flushes(Flushes::Wait);
    append(&rig, record(), false).await;
    rig.partition.ask_for_flush(Reason::Much);
    rig.disk.until_so_many_wait(1);
    let mut jobs = vec![AppendJob::new(rig.another(1), record(), (0, 0))];
    jobs = append_batches(jobs, true).await;
    assert!(jobs.remove(0).result.unwrap().unwrap().1.is_some());
    rig.disk.until_so_many_wait(2);
}

#[tokio::test]
async fn a_duplicate_waits_for_the_disk_like_its_first_copy() {
    let rig = Rig::new(0);
    rig.disk.flushes(Flushes::Wait);
    append(&rig, idempotent(0), false).await;
    let (again, waits) = append(&rig, idempotent(0), true).await;
    assert!(again.duplicate && again.base_offset == 0);
    let mut waits = waits.expect("its first copy was perhaps never flushed");
    rig.disk.until_one_waits();
    assert_eq!(waits.try_recv(), Err(TryRecvError::Empty));
    rig.disk.flushes(Flushes::Succeed);
    assert_eq!(timeout(DEADLINE, waits).await.unwrap(), Ok(Ok(())));
}

#[tokio::test]
async fn a_failed_flush_is_told_to_all_who_wait_and_to_all_who_come() {
    let rig = Rig::new(0);
    rig.disk.flushes(Flushes::Wait);
    let (_, first) = append(&rig, record(), true).await;
    rig.disk.until_one_waits();
    let (_, second) = append(&rig, record(), true).await;
    rig.disk.flushes(Flushes::Fail);
    for waits in [first, second] {
        let told = timeout(DEADLINE, waits.unwrap()).await.unwrap();
        assert_eq!(told, Ok(Err(ErrorCode::KAFKA_STORAGE_ERROR)));
    }
    // The disk works again, but its contents are unknown.
    rig.disk.flushes(Flushes::Succeed);
    let next = tried(&rig, record(), true).await;
    let offline = |refusal| matches!(refusal, AppendRefusal::Log(AppendError::Storage(StorageError::Offline { .. })));
    assert!(offline(next.unwrap_err()));
}

#[tokio::test]
async fn what_is_held_back_from_producers_is_there_for_coordinators() {
    let rig = Rig::new(u64::MAX);
    let refused = tried(&rig, record(), true).await;
    assert!(matches!(refused, Err(AppendRefusal::NearlyFull)));
    assert_eq!(rig.partition.log_end_offset(), 0);
    let durable = rig.partition.append_internal(record(), TransactionCheck::Ongoing, 0).await.unwrap();
    assert_eq!(timeout(DEADLINE, durable).await.unwrap(), Ok(Ok(())));
    assert_eq!(rig.partition.log_end_offset(), 1);
}

#[tokio::test]
async fn what_was_decided_by_an_older_log_is_not_appended() {
    let rig = Rig::new(0);
    let durable = rig.partition.append_internal_at(0, record(), 0).await.unwrap();
    assert_eq!(timeout(DEADLINE, durable).await.unwrap(), Ok(Ok(())));
    // A writer that expects the log to end at 0 has missed a record.
    let refused = rig.partition.append_internal_at(0, record(), 0).await;
    assert!(matches!(refused, Err(AppendError::ConcurrentWrite)), "{refused:?}");
    assert_eq!(rig.partition.log_end_offset(), 1);
    assert!(rig.partition.append_internal_at(1, record(), 0).await.is_ok());
}
