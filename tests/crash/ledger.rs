//! The crash tests' ledger: it records what was sent and acknowledged, so that the contents of partitions can be
//! checked against it.

use std::collections::BTreeMap;

use test_support::partition_reader::PartitionContents;

use crate::record_value::{self, BatchId};

/// A producer's retry behavior, which determines how many copies of a batch the log may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryMode {
    /// Retries until acknowledged; the broker deduplicates.
    Idempotent,
    /// Retries until acknowledged; duplicates are possible.
    Retrying,
    /// Never retries; an unacknowledged batch may or may not be in the log.
    NoRetry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SendOutcome {
    /// No response was received.
    Unknown,
    /// Acknowledged, with the offset if the response had one.
    Acknowledged(Option<i64>),
}

#[derive(Debug)]
struct SentBatch {
    retry_mode: RetryMode,
    count: u32,
    outcome: SendOutcome,
}

/// What was sent to, acknowledged by and read from one partition.
#[derive(Debug, Default)]
pub(crate) struct PartitionLedger {
    sent: BTreeMap<BatchId, SentBatch>,
    next_batch_numbers: BTreeMap<u32, u32>,
    /// Records that have been read, by offset. They must never change.
    seen: BTreeMap<i64, (BatchId, u32)>,
    /// Bounds of the log start offset. The lower one comes from confirmed deletions, the upper one from attempted
    /// deletions.
    log_start_bounds: (i64, i64),
    /// The highest acknowledged and the highest attempted offset commit.
    commit_bounds: (i64, i64),
}

/// What the clients sent and what the broker acknowledged in one seeded run.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) partitions: BTreeMap<i32, PartitionLedger>,
    pub(crate) acknowledged: u64,
    pub(crate) commits: u64,
    pub(crate) deletions: u64,
    /// Whether the test removed the log start offset checkpoint after it sent the pending DeleteRecords request. The
    /// deleted records may then reappear even if that request succeeds.
    pub(crate) is_deletion_unreliable: bool,
    /// The number of records that have been read back and compared with the ledger.
    pub(crate) records_read: u64,
    /// The topic's `retention.bytes`, beyond which old segments may be deleted.
    pub(crate) retention_bytes: Option<usize>,
}

impl Ledger {
    /// Records that a batch is about to be sent.
    pub(crate) fn record_send(&mut self, partition: i32, writer: u32, count: u32, retry_mode: RetryMode) -> BatchId {
        let ledger = self.partitions.entry(partition).or_default();
        let next = ledger.next_batch_numbers.entry(writer).or_default();
        let id = BatchId { writer, number: *next };
        *next += 1;
        ledger.sent.insert(id, SentBatch { retry_mode, count, outcome: SendOutcome::Unknown });
        id
    }

    /// Records an acknowledgement. A negative offset means that the offset is unknown.
    pub(crate) fn acknowledged(&mut self, partition: i32, batch: BatchId, offset: i64) {
        self.acknowledged += 1;
        let sent = self.partitions.get_mut(&partition).and_then(|ledger| ledger.sent.get_mut(&batch)).unwrap();
        sent.outcome = SendOutcome::Acknowledged((offset >= 0).then_some(offset));
    }

    /// Records that an offset commit is about to be sent.
    pub(crate) fn record_commit_attempt(&mut self, positions: &BTreeMap<i32, i64>) {
        for (partition, offset) in positions {
            let bounds = &mut self.partitions.entry(*partition).or_default().commit_bounds;
            bounds.1 = bounds.1.max(*offset);
        }
    }

    /// Records an acknowledged offset commit.
    pub(crate) fn record_commit(&mut self, positions: &BTreeMap<i32, i64>) {
        self.commits += 1;
        for (partition, offset) in positions {
            let bounds = &mut self.partitions.entry(*partition).or_default().commit_bounds;
            bounds.0 = bounds.0.max(*offset);
        }
    }

    /// Picks an offset for DeleteRecords among the acknowledged records, and records the attempt.
    pub(crate) fn pick_delete_offset(&mut self, partition: i32, random: &mut fastrand::Rng) -> i64 {
        self.is_deletion_unreliable = false;
        let ledger = self.partitions.entry(partition).or_default();
        let end = ledger.seen.last_key_value().map_or(0, |(offset, _)| offset + 1);
        let offset =
            ledger.log_start_bounds.1 + (random.f64() * 0.3 * (end - ledger.log_start_bounds.1).max(0) as f64) as i64;
        ledger.log_start_bounds.1 = ledger.log_start_bounds.1.max(offset);
        offset
    }

    /// Records a successful DeleteRecords.
    pub(crate) fn record_deletion(&mut self, partition: i32, offset: i64) {
        self.deletions += 1;
        if self.is_deletion_unreliable {
            return;
        }
        let bounds = &mut self.partitions.entry(partition).or_default().log_start_bounds;
        bounds.0 = bounds.0.max(offset);
    }

    /// Records that the log start checkpoint was removed, so deleted records may reappear.
    pub(crate) fn record_log_start_checkpoint_removed(&mut self) {
        self.is_deletion_unreliable = true;
        self.partitions.values_mut().for_each(|ledger| ledger.log_start_bounds.0 = 0);
    }

    /// Checks a partition against the ledger. No producer may be active, and all retries must have completed.
    pub(crate) fn check(&mut self, partition: i32, contents: &PartitionContents, committed: Option<i64>) {
        let ledger = self.partitions.entry(partition).or_default();
        let (confirmed, attempted) = ledger.log_start_bounds;
        let PartitionContents { start, end, .. } = *contents;
        self.records_read += contents.records.len() as u64;
        match self.retention_bytes {
            Some(bytes) if start > attempted => check_retained(partition, contents, bytes),
            _ => assert!(
                (confirmed..=attempted).contains(&start),
                "{partition}: starts at {start}, expected {confirmed} to {attempted}"
            ),
        }
        let attempted = attempted.max(start);
        // Raise the lower bound to the observed log start, so that later checks fail if deleted records reappear.
        ledger.log_start_bounds = (start, attempted);
        let copies = ledger.validate_records(partition, contents);
        for (id, sent) in &mut ledger.sent {
            check_batch(partition, *id, sent, copies.get(id).map_or(&[], Vec::as_slice), start);
        }
        check_order(partition, &copies);
        let lost = ledger.seen.range(start..).find(|(offset, _)| **offset >= end);
        assert!(lost.is_none(), "{partition}: {lost:?} was lost, the log ends at {end}");
        // Allow commits up to the highest attempted DeleteRecords offset, because a group member that has consumed
        // nothing from a partition commits the log start offset.
        let (acknowledged_commit, attempted_commit) = (ledger.commit_bounds.0, ledger.commit_bounds.1.max(attempted));
        let committed = committed.unwrap_or(0);
        assert!(
            (acknowledged_commit..=attempted_commit).contains(&committed),
            "{partition}: {committed} is committed, not {acknowledged_commit} to {attempted_commit}"
        );
        assert!(committed <= end, "{partition}: committed offset {committed} is past the log end {end}");
        ledger.commit_bounds.0 = committed;
    }
}

impl PartitionLedger {
    /// Validates every record and returns the base offsets of each batch's copies.
    fn validate_records(&mut self, partition: i32, contents: &PartitionContents) -> BTreeMap<BatchId, Vec<i64>> {
        let mut copies: BTreeMap<BatchId, Vec<i64>> = BTreeMap::new();
        let mut expected_next: Option<(BatchId, u32)> = None;
        for (record, expected) in contents.records.iter().zip(contents.start..) {
            let offset = record.offset;
            assert_eq!(offset, expected, "{partition}: offsets have a gap");
            let bytes = record.value.as_deref().unwrap_or_default();
            let Some((id, count, index)) = record_value::parse(bytes) else {
                panic!("{partition}: the record at {offset} was never sent: {:?}", String::from_utf8_lossy(bytes));
            };
            let sent = self.sent.get(&id).unwrap_or_else(|| panic!("{partition}: {id:?} at {offset} was never sent"));
            assert_eq!(sent.count, count, "{partition}: {id:?} at {offset}");
            let is_batch_start = index == 0 || offset == contents.start;
            assert!(
                expected_next == Some((id, index)) || (expected_next.is_none() && is_batch_start),
                "{partition}: offset {offset} has record {index} of {count} of {id:?}, expected {expected_next:?}"
            );
            expected_next = (index + 1 < count).then_some((id, index + 1));
            copies.entry(id).or_default().push(offset - i64::from(index));
            let before = self.seen.insert(offset, (id, index));
            assert!(
                before.is_none_or(|before| before == (id, index)),
                "{partition}: offset {offset} changed from {before:?} to {id:?} {index}"
            );
        }
        assert!(expected_next.is_none(), "{partition}: partial batch at the end; {expected_next:?} is missing");
        copies.values_mut().for_each(Vec::dedup);
        copies
    }
}

/// Checks that each producer's batches are in send order. For a duplicated batch, only its first copy counts.
fn check_order(partition: i32, copies: &BTreeMap<BatchId, Vec<i64>>) {
    let mut last: Option<(BatchId, i64)> = None;
    for (id, offsets) in copies {
        if let Some((before, offset)) = last.filter(|(before, _)| before.writer == id.writer) {
            assert!(offset < offsets[0], "{partition}: out of order: {before:?} at {offset}, {id:?} at {offsets:?}");
        }
        last = Some((*id, offsets[0]));
    }
}

/// Checks that retention deleted only data beyond `retention.bytes`. Record values are incompressible and make up
/// nearly all of the log, so their size approximates the log's size.
fn check_retained(partition: i32, contents: &PartitionContents, retention_bytes: usize) {
    let bytes: usize = contents.records.iter().map(|record| record.value.as_ref().map_or(0, |value| value.len())).sum();
    assert!(
        bytes > retention_bytes * 8 / 10,
        "{partition}: only {bytes} bytes are retained from offset {}",
        contents.start
    );
}

fn check_batch(partition: i32, id: BatchId, sent: &mut SentBatch, offsets: &[i64], start: i64) {
    let at_most_once = sent.retry_mode != RetryMode::Retrying;
    assert!(!at_most_once || offsets.len() <= 1, "{partition}: {id:?} is duplicated at {offsets:?}");
    let last = |offset: i64| offset + i64::from(sent.count);
    match sent.outcome {
        SendOutcome::Acknowledged(Some(offset)) => assert!(
            offsets.contains(&offset) || last(offset) <= start,
            "{partition}: {id:?} was acknowledged at {offset}, but found at {offsets:?}"
        ),
        SendOutcome::Acknowledged(None) => {
            assert!(!offsets.is_empty() || start > 0, "{partition}: {id:?} was acknowledged but is missing");
            sent.outcome = SendOutcome::Acknowledged(offsets.first().copied());
        }
        // A batch that has been read once counts as acknowledged and must not disappear.
        SendOutcome::Unknown => {
            let found = offsets.first().map(|offset| SendOutcome::Acknowledged(Some(*offset)));
            sent.outcome = found.unwrap_or(SendOutcome::Unknown);
        }
    }
}
