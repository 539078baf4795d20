//! Transaction verification and marker writes for partitions, run on blocking threads.

use std::sync::Arc;

use foundation::clock::stamp_ms;
use foundation::disk_pool::{self, WriterClass};
use futures_util::future::BoxFuture;
use storage::{AppendError, TxnMarker, Verification, VerificationRequest};
use tokio::sync::oneshot;

use super::append::{AckCondition, LeaderAppend};
use super::{DurabilityResult, Partition};

/// The result of appending a transaction marker. The receiver resolves when the marker is durable.
pub(crate) type MarkerAppendResult = Result<oneshot::Receiver<DurabilityResult>, AppendError>;

/// Writes a marker to each of these partitions.
pub fn append_markers(
    partitions: Vec<Arc<Partition>>,
    marker: TxnMarker,
) -> BoxFuture<'static, Vec<MarkerAppendResult>> {
    Box::pin(async move {
        let count = partitions.len();
        let written = disk_pool::run(WriterClass::Coordinators, move || {
            let write_marker = |partition: &Arc<Partition>| match partition.check_acks_all() {
                Ok(()) => write_marker(partition, marker, partition.leader_epoch()),
                Err(code) => {
                    // Too few replicas are in sync, so return the error without appending. The transaction coordinator
                    // retries.
                    let (sender, receiver) = oneshot::channel();
                    let _ = sender.send(Err(code));
                    Ok(receiver)
                }
            };
            partitions.iter().map(write_marker).collect()
        })
        .await;
        // Report `Closed` if the blocking task was cancelled, which happens only when the runtime shuts down.
        written.unwrap_or_else(|_| (0..count).map(|_| Err(AppendError::Closed)).collect())
    })
}

/// Determines for each partition whether the transaction coordinator must first confirm that the partition is part of
/// the producer's transaction.
pub async fn begin_verifications(
    writer_class: WriterClass,
    requests: Vec<(Arc<Partition>, VerificationRequest)>,
) -> Vec<Result<Verification, AppendError>> {
    let count = requests.len();
    let verifications = disk_pool::run(writer_class, move || {
        let begin = |(partition, request): &(Arc<Partition>, VerificationRequest)| {
            partition.write_log(|log| log.begin_verification(*request, stamp_ms()))
        };
        requests.iter().map(begin).collect()
    })
    .await;
    verifications.unwrap_or_else(|_| (0..count).map(|_| Err(AppendError::Closed)).collect())
}

fn write_marker(partition: &Arc<Partition>, marker: TxnMarker, leader_epoch: i32) -> MarkerAppendResult {
    // A marker may make any number of earlier bytes readable.
    let appended = partition.write_awaited(usize::MAX, |log| log.append_marker(marker, leader_epoch, stamp_ms()))?;
    let written =
        LeaderAppend { leader_epoch, end_offset: appended.last_offset + 1, new_bytes: 1, ends_transaction: true };
    // The coordinator forgets the transaction once its markers are acknowledged, and would not resend a lost one. So
    // wait for a flush regardless of the topic's durability setting.
    partition.publish_append(&written, AckCondition::COMMITTED_AND_FLUSHED).ok_or(AppendError::Closed)
}

impl Partition {
    /// Appends a marker on behalf of the coordinator running in `leader_epoch`.
    ///
    /// # Errors
    /// The log's error; nothing was written.
    pub fn append_marker(self: &Arc<Self>, marker: TxnMarker, leader_epoch: i32) -> BoxFuture<'_, MarkerAppendResult> {
        Box::pin(async move {
            let partition = Arc::clone(self);
            let written =
                disk_pool::run(WriterClass::Coordinators, move || write_marker(&partition, marker, leader_epoch)).await;
            written.unwrap_or(Err(AppendError::Closed))
        })
    }

    /// Like `begin_verifications`, for one transactional batch that a coordinator writes to this partition.
    pub async fn begin_verification(
        self: &Arc<Self>,
        request: VerificationRequest,
    ) -> Result<Verification, AppendError> {
        let verifications = begin_verifications(WriterClass::Coordinators, vec![(Arc::clone(self), request)]).await;
        verifications.into_iter().next().unwrap_or(Err(AppendError::Closed))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::ErrorCode;
    use protocol::records::BatchBuilder;
    use storage::{SharedLimits, TransactionCheck};
    use tokio::sync::oneshot::error::TryRecvError;
    use tokio::time::timeout;

    use super::*;
    use crate::fixture::{DEADLINE, Fixture, FlushMode};
    use crate::read::{
        FetchTarget, LogSlice, PartitionRead, ReadLimits, TopicKey, read_all_partitions, read_in_order, try_read_cached,
    };

    const PRODUCER: i64 = 7;

    /// Appends a transactional record, opening the transaction if necessary.
    async fn write(fixture: &Fixture) {
        let mut builder = BatchBuilder::new(0).producer(PRODUCER, 0, -1).transactional();
        builder.append(stamp_ms(), Some(b"key"), Some(b"value"), &[]);
        let batch = Bytes::from(builder.build());
        let durable = fixture.partition.append_internal(batch, TransactionCheck::Off, 0).await.unwrap();
        timeout(DEADLINE, durable).await.unwrap().unwrap().unwrap();
    }

    fn marker(committed: bool) -> TxnMarker {
        TxnMarker { producer_id: PRODUCER, producer_epoch: 0, coordinator_epoch: 0, committed, transaction_version: 0 }
    }

    fn target(fixture: &Fixture, fetch_offset: i64) -> FetchTarget {
        FetchTarget {
            topic: TopicKey::Name(fixture.partition.topic().into()),
            partition: 0,
            fetch_offset,
            current_leader_epoch: -1,
            last_fetched_epoch: -1,
            max_bytes: 1 << 20,
        }
    }

    /// Reads from offset 0.
    fn read(fixture: &Fixture, read_committed: bool) -> LogSlice {
        let (partition, error_code) = (Some(Arc::clone(&fixture.partition)), ErrorCode::NONE);
        let mut found = [PartitionRead { partition, error_code, slice: LogSlice::default() }];
        let limits = ReadLimits { total_bytes: 1 << 20, allow_zstd: true, read_committed, is_follower: false };
        read_in_order(&[target(fixture, 0)], &mut found, limits);
        let [found] = found;
        assert_eq!(found.error_code, ErrorCode::NONE);
        found.slice
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn marker_is_acknowledged_only_after_flush() {
        let fixture = Fixture::new(0);
        write(&fixture).await;
        fixture.disk.set_flush_mode(FlushMode::Block);
        let mut appended = fixture.partition.append_marker(marker(true), 0).await.unwrap();
        tokio::task::block_in_place(|| fixture.disk.wait_for_blocked_flush());
        assert_eq!(appended.try_recv(), Err(TryRecvError::Empty), "acknowledged before the flush");
        fixture.disk.set_flush_mode(FlushMode::Succeed);
        assert_eq!(timeout(DEADLINE, appended).await.unwrap(), Ok(Ok(())));
    }

    #[tokio::test]
    async fn waiting_for_a_marker_fails_if_the_topic_is_deleted() {
        let fixture = Fixture::new(0);
        write(&fixture).await;
        // Delete the topic after appending the marker, but before waiting for the marker to become durable.
        let appended = fixture.partition.log().append_marker(marker(true), 0, stamp_ms()).unwrap();
        fixture.delete();
        let receiver = fixture.partition.wait_durable(appended.last_offset + 1);
        assert_eq!(timeout(DEADLINE, receiver).await.unwrap(), Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
    }

    #[tokio::test]
    async fn read_committed_stops_at_last_stable_offset_and_lists_aborted_transactions() {
        let fixture = Fixture::new(0);
        write(&fixture).await;
        let found = |read_committed| {
            let slice = read(&fixture, read_committed);
            let aborted: Vec<i64> = slice.aborted.iter().map(|aborted| aborted.first_offset).collect();
            (slice.len() > 0, slice.last_stable_offset, aborted)
        };
        assert_eq!(found(true), (false, 0, vec![]), "the transaction is still open");
        assert_eq!(found(false), (true, 0, vec![]));
        let appended = fixture.partition.append_marker(marker(false), 0).await.unwrap();
        timeout(DEADLINE, appended).await.unwrap().unwrap().unwrap();
        assert_eq!(found(true), (true, 2, vec![0]));
        assert_eq!(found(false), (true, 2, vec![]), "read_uncommitted gets no aborted transactions");
    }

    /// A read that overlaps an aborted transaction must not run on an async worker: looking up that transaction may
    /// read the transaction index, and waits for a lock that a segment roll holds while it flushes.
    #[tokio::test]
    async fn read_committed_from_the_tail_cache_leaves_aborted_transactions_to_a_blocking_thread() {
        let fixture = Fixture::with_limits(0, SharedLimits::default());
        for committed in [false, true] {
            write(&fixture).await;
            let appended = fixture.partition.append_marker(marker(committed), 0).await.unwrap();
            timeout(DEADLINE, appended).await.unwrap().unwrap().unwrap();
        }
        let limits = ReadLimits { total_bytes: 1 << 20, allow_zstd: true, read_committed: true, is_follower: false };
        let resolve = || vec![PartitionRead::from_lookup(Ok(Arc::clone(&fixture.partition)))];
        let is_inline = |offset| try_read_cached(&[target(&fixture, offset)], &mut resolve(), limits, usize::MAX);
        // The abort marker is at offset 1, so only reads from offset 2 to the log end (4) may run on the async worker.
        assert_eq!([0, 1, 2, 3, 4].map(is_inline), [false, false, true, true, true]);
        for (offset, expected) in [(0, vec![0]), (2, vec![])] {
            let reads = read_all_partitions(
                &[target(&fixture, offset)],
                resolve(),
                limits,
                &foundation::memory::Memory::for_tests(1 << 20, &std::env::temp_dir()),
            )
            .await;
            let aborted: Vec<i64> = reads[0].slice.aborted.iter().map(|aborted| aborted.first_offset).collect();
            assert_eq!((reads[0].slice.len() > 0, aborted), (true, expected), "offset {offset}");
        }
    }
}
