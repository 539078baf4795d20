//! Transaction verification and marker writes for partitions, run on blocking threads.

use std::sync::Arc;

use storage::{AppendError, TxnMarker, Verification, VerificationRequest};
use tokio::sync::oneshot;

use super::append::Written;
use super::{Durable, Partition};
use crate::clock::wall_ms;
use crate::disk_work::{self, Writers};

/// The result of appending a marker. The receiver resolves when it is durable.
pub(crate) type Marked = Result<oneshot::Receiver<Durable>, AppendError>;

/// Writes a marker to each of these partitions.
pub(crate) async fn append_markers(partitions: Vec<Arc<Partition>>, marker: TxnMarker) -> Vec<Marked> {
    let count = partitions.len();
    let written = disk_work::run(Writers::Coordinators, move || {
        let mark = |partition: &Arc<Partition>| match partition.check_acks_all() {
            Ok(()) => mark(partition, marker, partition.leader_epoch()),
            Err(code) => {
                // The marker cannot be committed now; the transaction coordinator retries.
                let (teller, told) = oneshot::channel();
                let _ = teller.send(Err(code));
                Ok(told)
            }
        };
        partitions.iter().map(mark).collect()
    })
    .await;
    // A blocking task is cancelled only when the runtime shuts down.
    written.unwrap_or_else(|_| (0..count).map(|_| Err(AppendError::Closed)).collect())
}

/// Determines for each partition whether the producer's batch needs verification.
pub(crate) async fn begin_verifications(
    writers: Writers,
    asked: Vec<(Arc<Partition>, VerificationRequest)>,
) -> Vec<Result<Verification, AppendError>> {
    let count = asked.len();
    let begun = disk_work::run(writers, move || {
        let begin = |(partition, applicant): &(Arc<Partition>, VerificationRequest)| {
            partition.log.begin_verification(*applicant, wall_ms())
        };
        asked.iter().map(begin).collect()
    })
    .await;
    begun.unwrap_or_else(|_| (0..count).map(|_| Err(AppendError::Closed)).collect())
}

fn mark(partition: &Arc<Partition>, marker: TxnMarker, leader_epoch: i32) -> Marked {
    let appended = partition.log.append_marker(marker, leader_epoch, wall_ms())?;
    let written = Written { leader_epoch, end_offset: appended.last_offset + 1, new_bytes: 1, ends_transaction: true };
    // The coordinator forgets the transaction afterwards, so the marker is flushed regardless of the topic's
    // durability setting.
    partition.announce(&written, true, true).ok_or(AppendError::Closed)
}

impl Partition {
    /// Appends a marker on behalf of the coordinator running in `leader_epoch`.
    ///
    /// # Errors
    /// The log's error; nothing was written.
    pub(crate) async fn append_marker(self: &Arc<Self>, marker: TxnMarker, leader_epoch: i32) -> Marked {
        let partition = Arc::clone(self);
        let written = disk_work::run(Writers::Coordinators, move || mark(&partition, marker, leader_epoch)).await;
        written.unwrap_or(Err(AppendError::Closed))
    }

    /// Determines whether a transactional batch written by a coordinator needs verification.
    pub(crate) async fn begin_verification(
        self: &Arc<Self>,
        applicant: VerificationRequest,
    ) -> Result<Verification, AppendError> {
        let begun = begin_verifications(Writers::Coordinators, vec![(Arc::clone(self), applicant)]).await;
        begun.into_iter().next().unwrap_or(Err(AppendError::Closed))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::ErrorCode;
    use protocol::records::BatchBuilder;
    use storage::TransactionCheck;
    use tokio::sync::oneshot::error::TryRecvError;
    use tokio::time::timeout;

    use super::*;
    use crate::partition::read::{Found, ReadLimits, Slice, TopicKey, Wanted, read_in_order};
    use crate::partition::rig::{DEADLINE, Flushes, Rig};

    const PRODUCER: i64 = 7;

    /// Appends a transactional record, opening the transaction if necessary.
    async fn write(rig: &Rig) {
        let mut builder = BatchBuilder::new(0).producer(PRODUCER, 0, -1).transactional();
        builder.append(wall_ms(), Some(b"key"), Some(b"value"), &[]);
        let batch = Bytes::from(builder.build());
        let durable = rig.partition.append_internal(batch, TransactionCheck::Off, 0).await.unwrap();
        timeout(DEADLINE, durable).await.unwrap().unwrap().unwrap();
    }

    fn marker(committed: bool) -> TxnMarker {
        TxnMarker { producer_id: PRODUCER, producer_epoch: 0, coordinator_epoch: 0, committed, transaction_version: 0 }
    }

    /// Reads from offset 0.
    fn read(rig: &Rig, read_committed: bool) -> Slice {
        let wanted = Wanted {
            topic: TopicKey::Name(rig.partition.topic().into()),
            partition: 0,
            fetch_offset: 0,
            current_leader_epoch: -1,
            last_fetched_epoch: -1,
            max_bytes: 1 << 20,
        };
        let (partition, error_code) = (Some(Arc::clone(&rig.partition)), ErrorCode::NONE);
        let mut found = [Found { partition, error_code, slice: Slice::default() }];
        let limits = ReadLimits { total_bytes: 1 << 20, allow_zstd: true, read_committed, is_follower: false };
        read_in_order(&[wanted], &mut found, limits);
        let [found] = found;
        assert_eq!(found.error_code, ErrorCode::NONE);
        found.slice
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_marker_is_told_when_the_disk_has_it() {
        let rig = Rig::new(0);
        write(&rig).await;
        rig.disk.flushes(Flushes::Wait);
        let mut marked = rig.partition.append_marker(marker(true), 0).await.unwrap();
        tokio::task::block_in_place(|| rig.disk.until_one_waits());
        assert_eq!(marked.try_recv(), Err(TryRecvError::Empty), "told before the disk had it");
        rig.disk.flushes(Flushes::Succeed);
        assert_eq!(timeout(DEADLINE, marked).await.unwrap(), Ok(Ok(())));
    }

    #[tokio::test]
    async fn a_marker_that_a_topic_takes_with_it_is_not_waited_for() {
        let rig = Rig::new(0);
        write(&rig).await;
        // Delete the topic between the append and the wait.
        let marked = rig.partition.log.append_marker(marker(true), 0, wall_ms()).unwrap();
        rig.delete();
        let told = rig.partition.wait_durable(marked.last_offset + 1);
        assert_eq!(timeout(DEADLINE, told).await.unwrap(), Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
    }

    #[tokio::test]
    async fn readers_of_committed_records_get_what_is_decided_and_are_told_what_is_void() {
        let rig = Rig::new(0);
        write(&rig).await;
        let found = |read_committed| {
            let slice = read(&rig, read_committed);
            let aborted: Vec<i64> = slice.aborted.iter().map(|aborted| aborted.first_offset).collect();
            (slice.len() > 0, slice.last_stable_offset, aborted)
        };
        assert_eq!(found(true), (false, 0, vec![]), "nothing is decided");
        assert_eq!(found(false), (true, 0, vec![]));
        let marked = rig.partition.append_marker(marker(false), 0).await.unwrap();
        timeout(DEADLINE, marked).await.unwrap().unwrap().unwrap();
        assert_eq!(found(true), (true, 2, vec![0]));
        assert_eq!(found(false), (true, 2, vec![]), "who reads everything needs no list");
    }
}
