//! Tests the results and timing of appends on a slow, full or failing disk.

use std::time::{Duration, Instant};

use foundation::error::AppendRejection;
use protocol::records::{BatchBuilder, Codec};
use storage::{AppendError, LogAppendInfo, SharedLimits, TransactionCheck};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;

use super::fixture::{DEADLINE, Fixture, FlushMode, idempotent_record, record};
use super::*;

const PIPELINING: Sender = Sender { id: 1, is_pipelining: true };

fn job(fixture: &Fixture, batch: bytes::Bytes) -> AppendJob {
    AppendJob::new(Arc::clone(&fixture.partition), batch, ResponseIndex::default())
}

/// Appends inline if possible, like the Produce handler.
async fn try_append(fixture: &Fixture, batch: bytes::Bytes, durable: bool) -> Result<PendingAppend, AppendRejection> {
    let mut jobs = vec![job(fixture, batch)];
    if !try_append_inline(&mut jobs, durable, PIPELINING) {
        jobs = append_batches(jobs, durable).await;
    }
    jobs.remove(0).result.unwrap()
}

type PendingAppend = (LogAppendInfo, Option<oneshot::Receiver<DurabilityResult>>);

async fn append(fixture: &Fixture, batch: bytes::Bytes, durable: bool) -> PendingAppend {
    try_append(fixture, batch, durable).await.unwrap()
}

fn compressed_zeros(count: usize) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(0).codec(Codec::Gzip, None);
    builder.append(foundation::clock::wall_ms(), None, Some(&vec![0; count]), &[]);
    builder.build().freeze()
}

/// Checks that `try_read_cached` gives up at `held_max_bytes`. Otherwise an async worker would copy data from thousands
/// of partitions, only to find the response too large to build on that worker.
#[tokio::test]
async fn cached_read_stops_at_its_memory_limit() {
    let fixture = Fixture::with_limits(0, SharedLimits::default());
    let topic = TopicKey::Name("t".into());
    let target = FetchTarget {
        topic,
        partition: 0,
        fetch_offset: 0,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        max_bytes: 999,
    };
    let limits = ReadLimits { total_bytes: 9_999, allow_zstd: true, read_committed: false, is_follower: false };
    let read = |held_max_bytes| {
        let mut found = [(); 3].map(|()| PartitionRead::from_lookup(Ok(Arc::clone(&fixture.partition))));
        let is_complete = try_read_cached(&vec![target.clone(); 3], &mut found, limits, held_max_bytes);
        (is_complete, found.map(|found| found.slice.len()))
    };
    assert_eq!(read(0), (true, [0; 3]));
    append(&fixture, record(), false).await;
    let bytes = record().len();
    assert_eq!(read(3 * bytes), (true, [bytes; 3]));
    assert_eq!(read(bytes), (false, [bytes, bytes, 0]));
}

/// Appends a small batch that decompresses to 20 MB, which must be left to a blocking thread so that it does not delay
/// the async worker's other requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inline_append_leaves_large_decompression_to_blocking_threads() {
    let fixture = Fixture::new(0);
    append(&fixture, record(), false).await;
    let in_a_worker = tokio::spawn(async move {
        let mut jobs = Vec::from([1_000, 20_000_000, 2_000].map(|count| job(&fixture, compressed_zeros(count))));
        let (started, mut all_attempted) = (Instant::now(), try_append_inline(&mut jobs, false, PIPELINING));
        // Retry, because other tests in this process may hold every `InlineWritePermit`.
        while jobs[0].result.is_none() && started.elapsed() < DEADLINE {
            tokio::task::yield_now().await;
            all_attempted = try_append_inline(&mut jobs, false, PIPELINING);
        }
        let attempted: Vec<_> = jobs.iter().map(|job| job.result.is_some()).collect();
        assert_eq!((all_attempted, attempted), (false, vec![true, false, false]));
        let appended = append_batches(jobs, false).await.into_iter().map(|job| job.result.unwrap().unwrap().0);
        assert_eq!(appended.map(|appended| appended.base_offset).collect::<Vec<_>>(), [1, 2, 3]);
    });
    in_a_worker.await.unwrap();
}

#[tokio::test]
async fn acks_all_waits_for_the_flush_and_acks_1_does_not() {
    let fixture = Fixture::new(0);
    fixture.disk.set_flush_mode(FlushMode::Block);
    let (_, receiver) = append(&fixture, record(), false).await;
    assert!(receiver.is_none());
    let (appended, durable_rx) = append(&fixture, record(), true).await;
    let mut durable_rx = durable_rx.expect("the producer waits for the flush");
    fixture.disk.wait_for_blocked_flush();
    assert_eq!(durable_rx.try_recv(), Err(TryRecvError::Empty), "acknowledged before the flush");
    assert_eq!((appended.base_offset, fixture.partition.log_end_offset()), (1, 2));
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    assert_eq!(timeout(DEADLINE, durable_rx).await.unwrap(), Ok(Ok(())));
    assert_eq!(fixture.partition.log().flushed_offset(), 2);
}

#[tokio::test]
async fn record_is_not_readable_before_the_flush_that_its_producer_awaits() {
    let (fixture, fetch) = (Fixture::new(0), FetchWaiter::new(1));
    fixture.disk.set_flush_mode(FlushMode::Block);
    append(&fixture, record(), false).await;
    assert_eq!(fixture.partition.high_watermark(), 1, "acks=1 is readable at once");
    fixture.partition.fetch_waiters().register(&fetch);
    append(&fixture, record(), true).await;
    append(&fixture, record(), false).await;
    fixture.disk.wait_for_blocked_flush();
    assert_eq!(fixture.partition.high_watermark(), 1);
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    timeout(DEADLINE, fetch.wait()).await.expect("the flush wakes the fetch");
    assert_eq!(fixture.partition.high_watermark(), 3);
}

fn reserve_round(fixture: &Fixture) -> flushing::flusher::ReservedRound {
    let (sender, started) = (Sender { id: 1, is_pipelining: false }, Instant::now());
    let mut attempts = std::iter::repeat_with(|| fixture.partition.dir().flusher.reserve_round(sender, Duration::ZERO));
    attempts.by_ref().take_while(|_| started.elapsed() < DEADLINE).flatten().next().unwrap()
}

#[tokio::test]
async fn lone_producer_is_acknowledged_only_by_its_own_successful_flush() {
    let fixture = Fixture::new(0);
    for (mode, result) in [(FlushMode::Succeed, Ok(())), (FlushMode::Fail, Err(ErrorCode::KAFKA_STORAGE_ERROR))] {
        let round = reserve_round(&fixture);
        fixture.disk.set_flush_mode(mode);
        let mut durable_rx = append(&fixture, record(), true).await.1.unwrap();
        assert_eq!(durable_rx.try_recv(), Err(TryRecvError::Empty));
        round.run();
        assert_eq!(durable_rx.try_recv(), Ok(result));
        assert_eq!((fixture.partition.log().flushed_offset(), fixture.partition.high_watermark()), (1, 1));
    }
}

#[tokio::test]
async fn flusher_takes_what_a_reserved_round_leaves() {
    let fixture = Fixture::new(0);
    let other = fixture.open_partition(1);
    for is_run in [false, true] {
        let round = reserve_round(&fixture);
        let jobs =
            vec![job(&fixture, record()), AppendJob::new(Arc::clone(&other), record(), ResponseIndex::default())];
        let jobs = append_batches(jobs, true).await;
        if is_run {
            round.run()
        } else {
            drop(round)
        }
        for job in jobs {
            assert_eq!(timeout(DEADLINE, job.result.unwrap().unwrap().1.unwrap()).await.unwrap(), Ok(Ok(())));
        }
    }
}

/// Blocks a background flush, and checks that the flush for an acks=all append still starts. Otherwise offset commits
/// would wait for the unflushed data of bulk producers.
#[tokio::test]
async fn awaited_flush_does_not_queue_behind_a_background_flush() {
    let fixture = Fixture::new(0);
    fixture.disk.set_flush_mode(FlushMode::Block);
    append(&fixture, record(), false).await;
    fixture.partition.request_flush(FlushReason::Backlog);
    fixture.disk.wait_for_blocked_flushes(1);
    let mut jobs = vec![AppendJob::new(fixture.open_partition(1), record(), ResponseIndex::default())];
    jobs = append_batches(jobs, true).await;
    assert!(jobs.remove(0).result.unwrap().unwrap().1.is_some());
    fixture.disk.wait_for_blocked_flushes(2);
}

#[tokio::test]
async fn duplicate_batch_waits_for_the_originals_flush() {
    let fixture = Fixture::new(0);
    fixture.disk.set_flush_mode(FlushMode::Block);
    append(&fixture, idempotent_record(0), false).await;
    let (again, durable_rx) = append(&fixture, idempotent_record(0), true).await;
    assert!(again.duplicate && again.base_offset == 0);
    let mut durable_rx = durable_rx.expect("the original batch may not be flushed yet");
    fixture.disk.wait_for_blocked_flush();
    assert_eq!(durable_rx.try_recv(), Err(TryRecvError::Empty));
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    assert_eq!(timeout(DEADLINE, durable_rx).await.unwrap(), Ok(Ok(())));
}

#[tokio::test]
async fn failed_flush_fails_all_waiters_and_later_appends() {
    let fixture = Fixture::new(0);
    fixture.disk.set_flush_mode(FlushMode::Block);
    let (_, first) = append(&fixture, record(), true).await;
    fixture.disk.wait_for_blocked_flush();
    let (_, second) = append(&fixture, record(), true).await;
    fixture.disk.set_flush_mode(FlushMode::Fail);
    for durable_rx in [first, second] {
        let outcome = timeout(DEADLINE, durable_rx.unwrap()).await.unwrap();
        assert_eq!(outcome, Ok(Err(ErrorCode::KAFKA_STORAGE_ERROR)));
    }
    // Appends must still fail after the disk recovers, because a failed flush leaves its contents unknown.
    fixture.disk.set_flush_mode(FlushMode::Succeed);
    let next = try_append(&fixture, record(), true).await;
    let offline =
        |rejection| matches!(rejection, AppendRejection::Log(AppendError::Storage(StorageError::Offline { .. })));
    assert!(offline(next.unwrap_err()));
}

#[tokio::test]
async fn coordinators_may_use_the_disk_reserve_but_producers_may_not() {
    let fixture = Fixture::new(u64::MAX);
    let rejected = try_append(&fixture, record(), true).await;
    assert!(matches!(rejected, Err(AppendRejection::DiskNearlyFull)));
    assert_eq!(fixture.partition.log_end_offset(), 0);
    let durable = fixture.partition.append_internal(record(), TransactionCheck::Ongoing, 0).await.unwrap();
    assert_eq!(timeout(DEADLINE, durable).await.unwrap(), Ok(Ok(())));
    assert_eq!(fixture.partition.log_end_offset(), 1);
}

#[tokio::test]
async fn append_at_a_stale_offset_is_rejected() {
    let fixture = Fixture::new(0);
    let durable = fixture.partition.append_internal_at(0, record(), 0).await.unwrap();
    assert_eq!(timeout(DEADLINE, durable).await.unwrap(), Ok(Ok(())));
    // The log now ends at 1, so a second append that expects it to end at 0 is rejected.
    let rejected = fixture.partition.append_internal_at(0, record(), 0).await;
    assert!(matches!(rejected, Err(AppendError::ConcurrentWrite)), "{rejected:?}");
    assert_eq!(fixture.partition.log_end_offset(), 1);
    assert!(fixture.partition.append_internal_at(1, record(), 0).await.is_ok());
}

/// A coordinator that reloads its log would otherwise acknowledge a retry, because its record is there already.
#[tokio::test]
async fn log_whose_flush_fails_is_not_committed() {
    let fixture = Fixture::new(0);
    fixture.disk.set_flush_mode(FlushMode::Fail);
    append(&fixture, record(), false).await;
    let committed = fixture.partition.until_committed(fixture.partition.leader_epoch()).expect("it needs a flush");
    assert_eq!(timeout(DEADLINE, committed).await.unwrap().unwrap(), Err(ErrorCode::KAFKA_STORAGE_ERROR));
}
