//! A group's committed offsets and the pending offsets of open transactions.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;

use super::heap_size::{offset_bytes, topic_bytes};
use super::record::{OffsetKey, OffsetValue};
use super::{CommitPartition, CommitTopic};

/// An offset and the log position of its commit.
struct SequencedOffset {
    value: OffsetValue,
    sequence: u64,
}

/// Offsets by topic and partition. No topic has an empty map.
type Offsets = BTreeMap<String, BTreeMap<i32, SequencedOffset>>;

/// The offsets of one group.
#[derive(Default)]
pub(crate) struct GroupOffsets {
    committed: Offsets,
    /// The offsets of open transactions, keyed by producer ID. An entry is empty only if tombstones emptied it while
    /// the transaction is open.
    pending: BTreeMap<i64, Offsets>,
    committed_count: usize,
    pending_count: usize,
    /// The estimated heap size of `committed` and `pending`.
    bytes: usize,
}

impl GroupOffsets {
    /// The estimated heap size.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.committed.contains_key(topic)
    }

    /// The number of committed offsets.
    pub(crate) fn committed_len(&self) -> usize {
        self.committed_count
    }

    /// The number of pending transactional offsets.
    pub(crate) fn pending_len(&self) -> usize {
        self.pending_count
    }

    /// Whether a transaction is open.
    pub(crate) fn has_open_transaction(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether nothing is committed and no transaction is open.
    pub(crate) fn is_empty(&self) -> bool {
        self.committed_count == 0 && self.pending.is_empty()
    }

    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<&OffsetValue> {
        self.committed.get(topic)?.get(&partition).map(|committed| &committed.value)
    }

    /// The committed offsets, by topic and partition.
    pub(crate) fn topics(&self) -> impl Iterator<Item = (&String, impl Iterator<Item = (i32, &OffsetValue)>)> {
        self.committed.iter().map(|(topic, partitions)| {
            (topic, partitions.iter().map(|(partition, committed)| (*partition, &committed.value)))
        })
    }

    /// Every partition with a committed or pending offset. May contain duplicates.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&str, i32)> {
        std::iter::once(&self.committed)
            .chain(self.pending.values())
            .flatten()
            .flat_map(|(topic, partitions)| partitions.keys().map(|partition| (topic.as_str(), *partition)))
    }

    /// Returns the partitions of a topic that have a committed or pending offset. Omits partitions that have an offset
    /// for a topic ID other than `topic_id`, that is, for a recreated topic of the same name.
    pub(crate) fn topic_partitions(&self, topic: &str, topic_id: Uuid) -> BTreeSet<i32> {
        let offsets = || {
            let all = std::iter::once(&self.committed).chain(self.pending.values());
            all.filter_map(|offsets| offsets.get(topic)).flatten()
        };
        let is_other_topic = |value: &OffsetValue| !value.topic_id.is_zero() && value.topic_id != topic_id;
        let recreated = offsets().filter(|(_, committed)| is_other_topic(&committed.value));
        let recreated: BTreeSet<i32> = recreated.map(|(partition, _)| *partition).collect_set();
        offsets().map(|(partition, _)| *partition).filter(|partition| !recreated.contains(partition)).collect_set()
    }

    /// Whether this producer's open transaction may change this offset.
    pub(crate) fn has_pending_offset(&self, producer_id: i64, topic: &str, partition: i32) -> bool {
        let offsets = self.pending.get(&producer_id).and_then(|offsets| offsets.get(topic));
        offsets.is_some_and(|found| found.contains_key(&partition))
    }

    /// Whether an open transaction may change this offset.
    pub(crate) fn is_unstable(&self, topic: &str, partition: i32) -> bool {
        self.pending.values().any(|offsets| offsets.get(topic).is_some_and(|found| found.contains_key(&partition)))
    }

    /// Whether the partition has a committed or pending offset.
    pub(crate) fn contains(&self, topic: &str, partition: i32) -> bool {
        self.get(topic, partition).is_some() || self.is_unstable(topic, partition)
    }

    /// Applies an offset commit record.
    pub(crate) fn commit(&mut self, key: &OffsetKey, value: OffsetValue, sequence: u64) {
        let committed = SequencedOffset { value, sequence };
        self.committed_count +=
            usize::from(put(&mut self.committed, &key.topic, key.partition, committed, &mut self.bytes));
    }

    /// Applies a transactional offset commit record.
    pub(crate) fn commit_pending(&mut self, producer_id: i64, key: &OffsetKey, value: OffsetValue, sequence: u64) {
        let offsets = self.pending.entry(producer_id).or_default();
        let committed = SequencedOffset { value, sequence };
        self.pending_count += usize::from(put(offsets, &key.topic, key.partition, committed, &mut self.bytes));
    }

    /// Applies a tombstone. Pending offsets are removed too, so that a deleted offset cannot reappear.
    pub(crate) fn delete(&mut self, topic: &str, partition: i32) {
        self.committed_count -= usize::from(remove(&mut self.committed, topic, partition, &mut self.bytes));
        for offsets in self.pending.values_mut() {
            self.pending_count -= usize::from(remove(offsets, topic, partition, &mut self.bytes));
        }
    }

    /// Applies a transaction marker. On commit, a pending offset does not replace an offset whose commit record is
    /// later in the log: the order of the commit records decides, not the order of the markers.
    pub(crate) fn end_transaction(&mut self, producer_id: i64, committed: bool) {
        for (topic, partitions) in self.pending.remove(&producer_id).unwrap_or_default() {
            self.bytes -= topic_bytes(&topic);
            for (partition, pending) in partitions {
                self.pending_count -= 1;
                self.bytes -= offset_bytes(&pending.value.metadata);
                let existing = self.committed.get(&topic).and_then(|partitions| partitions.get(&partition));
                if committed && existing.is_none_or(|existing| existing.sequence < pending.sequence) {
                    self.committed_count +=
                        usize::from(put(&mut self.committed, &topic, partition, pending, &mut self.bytes));
                }
            }
        }
    }
}

/// Inserts or replaces an offset. Returns whether the partition had none before.
fn put(offsets: &mut Offsets, topic: &str, partition: i32, committed: SequencedOffset, bytes: &mut usize) -> bool {
    *bytes += offset_bytes(&committed.value.metadata);
    match offsets.get_mut(topic) {
        Some(partitions) => {
            let old = partitions.insert(partition, committed);
            *bytes -= old.as_ref().map_or(0, |old| offset_bytes(&old.value.metadata));
            old.is_none()
        }
        None => {
            *bytes += topic_bytes(topic);
            offsets.insert(topic.to_owned(), ordered::map([(partition, committed)]));
            true
        }
    }
}

/// Removes a partition's offset. Returns whether there was one.
fn remove(offsets: &mut Offsets, topic: &str, partition: i32, bytes: &mut usize) -> bool {
    let Some(partitions) = offsets.get_mut(topic) else { return false };
    let removed = partitions.remove(&partition);
    *bytes -= removed.as_ref().map_or(0, |old| offset_bytes(&old.value.metadata));
    if partitions.is_empty() {
        *bytes -= topic_bytes(topic);
        offsets.remove(topic);
    }
    removed.is_some()
}

/// Returns by how many bytes `offsets` grows if this offset is committed, not counting a new map entry for its topic.
pub(super) fn offset_growth(offsets: Option<&GroupOffsets>, topic: &str, partition: &CommitPartition) -> usize {
    let old = offsets.and_then(|offsets| offsets.get(topic, partition.partition_index));
    let new_bytes = offset_bytes(partition.committed_metadata.as_deref().unwrap_or_default());
    new_bytes.saturating_sub(old.map_or(0, |old| offset_bytes(&old.metadata)))
}

/// The memory that a commit adds to `offsets`.
pub(super) fn commit_growth(offsets: Option<&GroupOffsets>, topics: &[CommitTopic]) -> usize {
    let growth = |topic: &CommitTopic| {
        let is_known = offsets.is_some_and(|offsets| offsets.has_topic(&topic.name));
        let partitions = topic.partitions.iter().map(|partition| offset_growth(offsets, &topic.name, partition));
        partitions.sum::<usize>() + if is_known { 0 } else { topic_bytes(&topic.name) }
    };
    topics.iter().map(growth).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(offset: i64) -> OffsetValue {
        OffsetValue {
            offset,
            leader_epoch: -1,
            topic_id: Uuid::ZERO,
            metadata: String::new(),
            commit_timestamp_ms: 0,
            expire_timestamp_ms: None,
        }
    }

    fn key() -> OffsetKey {
        OffsetKey { group_id: "g".into(), topic: "t".into(), partition: 0 }
    }

    fn offset_of(offsets: &GroupOffsets) -> Option<i64> {
        offsets.get("t", 0).map(|value| value.offset)
    }

    #[test]
    fn transactional_offset_takes_effect_on_commit() {
        let mut offsets = GroupOffsets::default();
        offsets.commit(&key(), value(1), 1);
        offsets.commit_pending(7, &key(), value(2), 2);
        assert_eq!((offset_of(&offsets), offsets.is_unstable("t", 0), offsets.pending_len()), (Some(1), true, 1));
        offsets.end_transaction(7, true);
        assert_eq!((offset_of(&offsets), offsets.is_unstable("t", 0), offsets.pending_len()), (Some(2), false, 0));
        assert_eq!(offsets.committed_len(), 1);
    }

    #[test]
    fn aborted_transaction_discards_pending_offsets() {
        let mut offsets = GroupOffsets::default();
        offsets.commit_pending(7, &key(), value(2), 1);
        assert!(!offsets.is_empty());
        offsets.end_transaction(7, false);
        assert!(offsets.is_empty() && offsets.pending_len() == 0);
    }

    #[test]
    fn later_commit_record_wins_regardless_of_marker_order() {
        let mut offsets = GroupOffsets::default();
        offsets.commit_pending(7, &key(), value(2), 1);
        offsets.commit(&key(), value(3), 2);
        offsets.end_transaction(7, true);
        assert_eq!(offset_of(&offsets), Some(3));
    }

    #[test]
    fn recreated_topic_keeps_its_offsets() {
        let (old, new) = (Uuid([1; 16]), Uuid([2; 16]));
        let mut offsets = GroupOffsets::default();
        let entry_for = |topic_id, partition| (OffsetKey { partition, ..key() }, OffsetValue { topic_id, ..value(1) });
        for (sequence, (key, value)) in
            (1..).zip([entry_for(Uuid::ZERO, 0), entry_for(old, 1), entry_for(new, 2), entry_for(new, 3)])
        {
            offsets.commit(&key, value, sequence);
        }
        let (key, value) = entry_for(old, 3);
        offsets.commit_pending(7, &key, value, 9);
        assert_eq!(offsets.topic_partitions("t", old), [0, 1].into());
        assert_eq!(offsets.topic_partitions("t", new), [0, 2].into());
    }

    #[test]
    fn tombstone_also_removes_pending_offsets() {
        let mut offsets = GroupOffsets::default();
        offsets.commit(&key(), value(1), 1);
        offsets.commit_pending(7, &key(), value(2), 2);
        offsets.delete("t", 0);
        assert!(!offsets.is_empty(), "the transaction is still open");
        offsets.end_transaction(7, true);
        assert_eq!((offset_of(&offsets), offsets.committed_len()), (None, 0));
        assert!(offsets.is_empty());
    }
}
