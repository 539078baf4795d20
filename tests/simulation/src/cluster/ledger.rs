//! What the clients have sent and seen, and therefore what each read must return. It does no I/O.
//!
//! A record is *committed* at an offset once a write is acknowledged there or a read returns it there. From then on every
//! read of that offset must return it, unless a deletion, retention, compaction or an aborted transaction explains why not.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use client::TopicPartition;

/// The position of a record in the order of sending.
pub(super) type RecordId = usize;
pub(super) type Checked = Result<(), String>;

/// What may remove a topic's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Policy {
    Keep,
    Expire(Duration),
    /// With the time for which a tombstone stays.
    Compact(Duration),
}

#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) partition: TopicPartition,
    pub(super) key: u64,
    /// `None` for a tombstone.
    pub(super) value_bytes: Option<usize>,
    pub(super) transaction: Option<usize>,
    pub(super) at: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transaction {
    Open,
    /// The commit was requested, and its outcome is unknown.
    InDoubt,
    Committed(Duration),
    Aborted,
}

/// What a `read_committed` consumer found in a range of offsets.
#[derive(Clone, Debug, Default)]
pub(super) struct Read {
    pub(super) offsets: Range<i64>,
    pub(super) records: BTreeMap<i64, RecordId>,
}

#[derive(Default)]
struct Log {
    committed: BTreeMap<i64, RecordId>,
    /// The operator has tried to delete the records below the first offset, and succeeded below the second.
    deletable_below: i64,
    deleted_below: i64,
    /// The offset of the last deletion for which each node was in sync.
    saved_starts: BTreeMap<i32, i64>,
    /// The records that were deletable before an unclean election. If they return, a replica may repeat their deletion.
    once_deletable: BTreeSet<RecordId>,
}

pub(super) struct Ledger {
    policy: fn(&str) -> Policy,
    sent: Vec<Sent>,
    /// The offset of each committed record, and since when it is known.
    offsets: BTreeMap<RecordId, (i64, Duration)>,
    logs: BTreeMap<TopicPartition, Log>,
    transactions: Vec<Transaction>,
    /// The offsets that one group has committed for one partition.
    pub(super) commits: Commits,
    /// The values of one setting of one topic.
    pub(super) settings: Commits,
    pub(super) queue: Queue,
    /// A topic that may lose any of its oldest records for now, because its tiered storage has been turned off.
    pub(super) unsettled_topic: Option<&'static str>,
}

/// The writes of one value.
#[derive(Default)]
pub(super) struct Commits {
    pub(super) acknowledged: Vec<(i64, Duration)>,
    /// A request without a response may take effect at any later time.
    pub(super) in_doubt: BTreeSet<i64>,
}

/// What the members of the share group have done with each record.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) delivered: BTreeSet<RecordId>,
    /// A member has accepted these, whether or not the broker learned that.
    pub(super) accepted: BTreeSet<RecordId>,
    /// When the broker confirmed that a record was accepted or rejected.
    pub(super) finished: BTreeMap<RecordId, Duration>,
}

impl Ledger {
    pub(super) fn new(policy: fn(&str) -> Policy) -> Ledger {
        let (sent, offsets, logs, transactions, commits, settings, queue, unsettled_topic) = Default::default();
        Ledger { policy, sent, offsets, logs, transactions, commits, settings, queue, unsettled_topic }
    }

    pub(super) fn add_partitions(&mut self, topic: &str, count: i32) {
        (0..count).for_each(|index| _ = self.log(&TopicPartition::new(topic, index)));
    }

    pub(super) fn partitions(&self, topic: &str) -> Vec<TopicPartition> {
        self.logs.keys().filter(|partition| *partition.topic == *topic).cloned().collect()
    }

    pub(super) fn all_partitions(&self) -> Vec<TopicPartition> {
        self.logs.keys().cloned().collect()
    }

    fn log(&mut self, partition: &TopicPartition) -> &mut Log {
        self.logs.entry(partition.clone()).or_default()
    }

    /// The offset after the last committed record.
    pub(super) fn end_offset(&self, partition: &TopicPartition) -> i64 {
        self.logs[partition].committed.last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    pub(super) fn undeleted_offsets(&self, partition: &TopicPartition) -> Range<i64> {
        self.logs[partition].deleted_below..self.end_offset(partition)
    }

    pub(super) fn may_be_deleted(&self, partition: &TopicPartition, offset: i64) -> bool {
        offset < self.deletable_below(partition)
    }

    fn deletable_below(&self, partition: &TopicPartition) -> i64 {
        match self.unsettled_topic == Some(&partition.topic) {
            true => i64::MAX,
            false => self.logs.get(partition).map_or(0, |log| log.deletable_below),
        }
    }

    pub(super) fn committed(&self, topic: &str) -> Vec<RecordId> {
        self.offsets.keys().copied().filter(|id| *self.sent[*id].partition.topic == *topic).collect()
    }

    pub(super) fn send(&mut self, sent: Sent) -> RecordId {
        self.sent.push(sent);
        self.sent.len() - 1
    }

    pub(super) fn sent(&self, id: RecordId) -> Option<&Sent> {
        self.sent.get(id)
    }

    /// Notes that a record is at `offset`. No record is sent twice except by an idempotent retry, so it has only one.
    pub(super) fn commit(&mut self, id: RecordId, offset: i64, now: Duration) -> Checked {
        let partition = self.sent[id].partition.clone();
        let (known_offset, _) = *self.offsets.entry(id).or_insert((offset, now));
        // A new replica cannot recognize the retry of a record that is already deleted.
        let may_repeat = self.is_expired(id, now) || self.may_be_deleted(&partition, known_offset.min(offset));
        match *self.log(&partition).committed.entry(offset).or_insert(id) {
            other if other != id => Err(format!("{partition} had record {other} at offset {offset}, and now has {id}")),
            _ if known_offset != offset && !may_repeat => {
                Err(format!("{partition} has record {id} at {known_offset} and at {offset}"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn begin_transaction(&mut self) -> usize {
        self.transactions.push(Transaction::Open);
        self.transactions.len() - 1
    }

    /// Notes what a response or a read shows about a transaction.
    pub(super) fn advance_transaction(&mut self, transaction: usize, to: Transaction) -> Checked {
        use Transaction::{Aborted, Committed, InDoubt, Open};
        let state = &mut self.transactions[transaction];
        match (*state, to) {
            (Open, InDoubt | Aborted) | (InDoubt, _) => *state = to,
            (Committed(_), Committed(_)) | (Aborted, InDoubt | Aborted) => {}
            (from, to) => return Err(format!("transaction {transaction} was {from:?}, and is now {to:?}")),
        }
        Ok(())
    }

    pub(super) fn request_deletion(&mut self, partition: &TopicPartition, offset: i64) {
        let log = self.log(partition);
        log.deletable_below = log.deletable_below.max(offset);
    }

    pub(super) fn confirm_deletion(&mut self, partition: &TopicPartition, offset: i64) {
        let log = self.log(partition);
        log.deleted_below = log.deleted_below.max(offset);
    }

    /// Notes the replicas that were in sync after the last confirmed deletion.
    pub(super) fn note_saved_start(&mut self, partition: &TopicPartition, isr: &[i32]) {
        let log = self.log(partition);
        log.saved_starts.extend(isr.iter().map(|node| (*node, log.deleted_below)));
    }

    /// Checks that a replica with an intact disk has not forgotten a deletion.
    pub(super) fn check_saved_start(&self, partition: &TopicPartition, node: i32, start_offset: i64) -> Checked {
        match self.logs[partition].saved_starts.get(&node).filter(|saved| start_offset < **saved) {
            Some(saved) => {
                Err(format!("{partition} starts at {start_offset} on node {node}, which deleted below {saved}"))
            }
            None => Ok(()),
        }
    }

    /// An unclean leader may have missed a deletion. It must still have all records.
    pub(super) fn forget_confirmed_deletions(&mut self) {
        self.logs.values_mut().for_each(|log| (log.deleted_below, log.saved_starts) = Default::default());
    }

    /// Notes an unclean election whose winner ends at `end_offset`. Reads show what it has, and later offsets are used again.
    pub(super) fn give_up_records(&mut self, partition: &TopicPartition, end_offset: i64) {
        let log = self.log(partition);
        let mut once_deletable = std::mem::take(&mut log.once_deletable);
        once_deletable.extend(log.committed.range(..log.deletable_below).map(|(_, id)| *id));
        *log = Log { deletable_below: log.deletable_below.min(end_offset), once_deletable, ..Log::default() };
    }

    /// Checks a read from the cluster, and learns from it.
    pub(super) fn check_read(&mut self, partition: &TopicPartition, read: &Read, now: Duration) -> Checked {
        for (offset, id) in &read.records {
            self.commit(*id, *offset, now)?;
            if let Some(transaction) = self.sent[*id].transaction {
                let committed = self.advance_transaction(transaction, Transaction::Committed(now));
                committed.map_err(|error| format!("{partition} returned offset {offset}: {error}"))?;
            }
        }
        for (offset, id) in self.missing(partition, read) {
            match self.sent[id].transaction {
                Some(transaction) => self.advance_transaction(transaction, Transaction::Aborted),
                None if self.may_be_compacted(id, now, false) => Ok(()),
                None => Err("no rule removes it".to_owned()),
            }
            .map_err(|error| format!("{partition} lacks record {id} at offset {offset}: {error}"))?;
        }
        Ok(())
    }

    /// Checks a read from a mirror, which has a gap where its source has deleted records before they were copied.
    pub(super) fn check_mirrored_read(&mut self, partition: &TopicPartition, mut read: Read, now: Duration) -> Checked {
        let is_deleted =
            |(offset, id): &(i64, RecordId)| self.may_be_deleted(partition, *offset) || self.is_expired(*id, now);
        let last_deleted = self.missing(partition, &read).into_iter().rfind(is_deleted);
        read.offsets.start = last_deleted.map_or(read.offsets.start, |(offset, _)| offset + 1);
        self.check_read(partition, &read, now).map_err(|violation| format!("on the mirror, {violation}"))
    }

    /// Checks that something allowed the removal of each record below a log start offset.
    pub(super) fn check_start(&self, partition: &TopicPartition, start_offset: i64, now: Duration) -> Checked {
        let log = &self.logs[partition];
        let mut removed = log.committed.range(self.deletable_below(partition).min(start_offset)..start_offset);
        match removed.find(|(_, id)| !self.is_expired(**id, now) && !log.once_deletable.contains(*id)) {
            Some((offset, _)) => Err(format!("{partition} starts at {start_offset}, but offset {offset} must be kept")),
            None => Ok(()),
        }
    }

    /// Checks a whole replica of a healthy cluster.
    pub(super) fn check_replica(&mut self, partition: &TopicPartition, read: &Read, now: Duration) -> Checked {
        let (end_offset, deleted_below) = (self.end_offset(partition), self.logs[partition].deleted_below);
        if read.offsets.end < end_offset {
            return Err(format!(
                "{partition} ends at {}, but offset {} was committed",
                read.offsets.end,
                end_offset - 1
            ));
        }
        if read.offsets.start < deleted_below {
            return Err(format!("{partition} starts at {}, but was deleted below {deleted_below}", read.offsets.start));
        }
        self.check_start(partition, read.offsets.start, now)?;
        self.check_read(partition, read, now)?;
        self.check_compaction(partition, read, now)
    }

    /// Checks a restored cluster: each log is a prefix that has what was committed before `requested_at`, and each
    /// transaction is whole or absent.
    pub(super) fn check_restore(
        &mut self,
        reads: &BTreeMap<TopicPartition, Read>,
        requested_at: Duration,
        now: Duration,
    ) -> Checked {
        let restored: BTreeSet<_> = reads.values().flat_map(|read| read.records.values().copied()).collect();
        let visible: BTreeSet<_> = restored.iter().filter_map(|id| self.sent[*id].transaction).collect();
        for (partition, read) in reads {
            self.check_start(partition, read.offsets.start, now)?;
            read.records.iter().try_for_each(|(offset, id)| self.commit(*id, *offset, now))?;
            let whole = Read { offsets: read.offsets.start..i64::MAX, records: read.records.clone() };
            for (offset, id) in self.missing(partition, &whole) {
                let is_required = match self.sent[id].transaction.map(|number| (number, self.transactions[number])) {
                    Some((number, Transaction::Committed(at))) => at < requested_at || visible.contains(&number),
                    Some((number, _)) => visible.contains(&number),
                    None => offset < read.offsets.end || self.offsets[&id].1 < requested_at,
                };
                if is_required && !self.may_be_compacted(id, now, false) {
                    return Err(format!("the restored {partition} lacks record {id} at offset {offset}"));
                }
            }
        }
        visible
            .into_iter()
            .try_for_each(|transaction| self.advance_transaction(transaction, Transaction::Committed(now)))
    }

    fn missing(&self, partition: &TopicPartition, read: &Read) -> Vec<(i64, RecordId)> {
        let expected = self.logs[partition].committed.range(read.offsets.clone());
        expected.filter(|(offset, _)| !read.records.contains_key(offset)).map(|(offset, id)| (*offset, *id)).collect()
    }

    fn is_expired(&self, id: RecordId, now: Duration) -> bool {
        matches!(self.policy(id), Policy::Expire(time) if self.sent[id].at + time <= now)
    }

    fn policy(&self, id: RecordId) -> Policy {
        (self.policy)(&self.sent[id].partition.topic)
    }

    /// After a read of the whole log, a record whose offset is still unknown is not there, and so replaces no other. Only a
    /// tombstone may have done that and gone.
    fn may_be_compacted(&self, id: RecordId, now: Duration, has_read_all: bool) -> bool {
        let (Policy::Compact(tombstone_time), record) = (self.policy(id), &self.sent[id]) else { return false };
        let replaces = |(other_id, other): (RecordId, &Sent)| {
            let may_be_later = || match self.offsets.get(&other_id) {
                Some((offset, _)) => *offset > self.offsets[&id].0,
                None => !has_read_all || other.value_bytes.is_none(),
            };
            other.key == record.key && other.partition == record.partition && may_be_later()
        };
        record.value_bytes.is_none() && record.at + tombstone_time <= now
            || self.sent.iter().enumerate().rev().any(replaces)
    }

    /// Checks that each key has its last value, and that no deleted key has returned.
    fn check_compaction(&self, partition: &TopicPartition, read: &Read, now: Duration) -> Checked {
        if !matches!((self.policy)(&partition.topic), Policy::Compact(_)) {
            return Ok(());
        }
        for (offset, id) in self.missing(partition, read) {
            let (record, mut earlier) = (&self.sent[id], read.records.range(..offset).map(|(_, id)| &self.sent[*id]));
            if !self.may_be_compacted(id, now, true) {
                return Err(format!("{partition} lacks record {id} at offset {offset}, the last of its key"));
            }
            let is_last = !read.records.range(offset..).any(|(_, later)| self.sent[*later].key == record.key);
            if is_last
                && earlier.rfind(|other| other.key == record.key).is_some_and(|other| other.value_bytes.is_some())
            {
                return Err(format!(
                    "{partition} has an old value of key {}, which offset {offset} replaced",
                    record.key
                ));
            }
        }
        Ok(())
    }

    pub(super) fn summary(&self) -> String {
        let committed = self.transactions.iter().filter(|state| matches!(state, Transaction::Committed(_))).count();
        let (records, commits, shared) =
            (self.offsets.len(), self.commits.acknowledged.len(), self.queue.finished.len());
        format!(
            "checked {records} records, {committed} transactions, {commits} offset commits and {shared} share records"
        )
    }
}

impl Commits {
    /// Checks a value that was fetched after all acknowledged writes. It is -1 before the first.
    pub(super) fn check(&self, fetched: i64) -> Checked {
        let last = self.acknowledged.last().map_or(-1, |(offset, _)| *offset);
        let is_valid = fetched == last || self.in_doubt.contains(&fetched);
        is_valid.then_some(()).ok_or_else(|| format!("the last committed value was {last}, and it is now {fetched}"))
    }
}

#[cfg(test)]
mod tests;
