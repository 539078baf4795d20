//! A bounded map from key to latest offset, for the dirty (not yet compacted) part of a log.
//!
//! Keys are stored as 16-byte hashes, computed with a new secret for each compaction pass (see `siphash.rs`), so an
//! entry takes 24 bytes regardless of key size. The hash table grows as long as the old and the new table together fit
//! within the memory limit. Once the map is full, the pass covers only the offsets read so far.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;

use protocol::records::{Batch, Record};
use tracing::warn;

use super::PassThrottle;
use super::siphash::{self, SipKey};
use super::transactions::CleanerTransactions;
use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::segment::Segment;
use crate::spill::{DecompressError, decompress};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

const SLOT_BYTES: usize = 24;
const INITIAL_SLOTS: usize = 1024;
/// The maximum load factor, in tenths. Probe sequences grow long above it.
const MAX_LOAD_TENTHS: usize = 8;

/// A key hash and its offset. The offset [`FREE`] marks an empty slot.
type Slot = ([u64; 2], i64);
const FREE: i64 = -1;

/// A hash table from each record key to the latest offset at which the key occurs.
pub(super) struct OffsetMap {
    secret: SipKey,
    slots: Vec<Slot>,
    used: usize,
    limit_bytes: usize,
}

impl OffsetMap {
    /// Creates an empty map that grows to at most `limit_bytes`. The initial table is allocated regardless of the
    /// limit.
    pub(super) fn new(limit_bytes: usize) -> OffsetMap {
        let random = RandomState::new();
        let secret = SipKey(random.hash_one(0), random.hash_one(1));
        OffsetMap { secret, slots: vec![([0; 2], FREE); INITIAL_SLOTS], used: 0, limit_bytes }
    }

    /// Returns the number of keys.
    pub(super) fn len(&self) -> usize {
        self.used
    }

    /// The last offset of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<i64> {
        let (_, offset) = self.slots[self.slot_index(&self.slots, self.hash(key))];
        (offset != FREE).then_some(offset)
    }

    /// Records a key's latest offset. Offsets must be inserted in increasing order. Returns false if the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: i64) -> bool {
        let hash = self.hash(key);
        let mut index = self.slot_index(&self.slots, hash);
        if self.slots[index].1 == FREE {
            if self.used + 1 > self.slots.len() / 10 * MAX_LOAD_TENTHS {
                if !self.grow() {
                    return false;
                }
                index = self.slot_index(&self.slots, hash);
            }
            self.used += 1;
        }
        self.slots[index] = (hash, offset);
        true
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        let hash = siphash::hash(self.secret, key);
        [hash as u64, (hash >> 64) as u64]
    }

    /// Returns the index of the slot that holds `hash`, or of the free slot for it.
    fn slot_index(&self, slots: &[Slot], hash: [u64; 2]) -> usize {
        // The loop terminates because some slots are always free.
        let mut slot_index = ((u128::from(hash[0]) * slots.len() as u128) >> 64) as usize;
        while slots[slot_index].1 != FREE && slots[slot_index].0 != hash {
            slot_index = if slot_index + 1 == slots.len() { 0 } else { slot_index + 1 };
        }
        slot_index
    }

    fn grow(&mut self) -> bool {
        // The old and the new table both exist during the rehash, so they must fit in the limit together. Growing by
        // less than a quarter is not worth a rehash.
        let available = (self.limit_bytes / SLOT_BYTES).saturating_sub(self.slots.len());
        let count = available.min(self.slots.len() * 2);
        if count < self.slots.len() / 4 * 5 {
            return false;
        }
        let mut larger = vec![([0; 2], FREE); count];
        for slot in self.slots.iter().filter(|slot| slot.1 != FREE) {
            let index = self.slot_index(&larger, slot.0);
            larger[index] = *slot;
        }
        self.slots = larger;
        true
    }
}

/// The records that a pass maps.
pub(super) struct MapRange {
    pub(super) offsets: Range<i64>,
    /// Below this offset, only tombstones are mapped.
    pub(super) dirty_start: i64,
}

impl MapRange {
    fn contains(&self, record: &Record<'_>) -> bool {
        self.offsets.contains(&record.offset) && (record.offset >= self.dirty_start || record.value.is_none())
    }
}

impl PartitionLog {
    /// Reads segments into the map until it is full. Returns the end of the covered offset range, or `None` if
    /// the compaction pass must abort. The last of `segments` is not read; it only supplies the end offset of the
    /// segment before it.
    pub(super) fn build_map(
        &self,
        map: &mut OffsetMap,
        segments: &[Arc<Segment>],
        range: &MapRange,
        throttle: &PassThrottle<'_>,
    ) -> Result<Option<i64>, StorageError> {
        let (disk, Range { start, end }) = (&*self.shared.disk, range.offsets.clone());
        let mut transactions = CleanerTransactions::default();
        for pair in segments.windows(2) {
            let segment = &pair[0];
            let opened = transactions
                .load_aborted(self, segment.base_offset().max(start), pair[1].base_offset())
                .and_then(|()| segment.position_before(disk, start))
                .and_then(|from| Ok((segment.note_damage(segment.file(disk))?, from)));
            let (file, from) = match opened {
                // Retention has deleted the segment.
                Err(_) if self.is_segment_deleted(segment) => continue,
                opened => opened?,
            };
            let mut stop = None;
            segment.scan_verified(&*file, from, |batch| {
                stop = if batch.base_offset() >= end {
                    Some(StopReason::Full(end))
                } else if !throttle.throttle(batch.size_bytes() as u64) {
                    Some(StopReason::Cancelled)
                } else if should_skip_keys(&mut transactions, batch) {
                    None
                } else {
                    add_batch(map, batch, range, self)
                };
                if stop.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            match stop {
                None => {}
                Some(StopReason::Cancelled) => return Ok(None),
                Some(StopReason::Failed(error)) => return Err(error),
                Some(StopReason::Full(end)) => return Ok(Some(end)),
            }
        }
        Ok(Some(end))
    }
}

enum StopReason {
    Cancelled,
    /// Adding keys stopped at this offset, because the map is full or the range to compact ends here.
    Full(i64),
    /// A batch could not be decompressed to a temporary file. The batch may be valid, so the compaction pass fails
    /// instead of skipping it. Otherwise compaction could remove the batch's tombstones and keep the records that they
    /// delete.
    Failed(StorageError),
}

/// Whether a batch's keys must be ignored, as for control batches and aborted transactions.
fn should_skip_keys(transactions: &mut CleanerTransactions, batch: &Batch<'_>) -> bool {
    if batch.is_control() {
        transactions.on_control_batch(batch);
        return true;
    }
    transactions.on_data_batch(batch)
}

/// Adds the keys of a batch, unless the map is full.
fn add_batch(map: &mut OffsetMap, batch: &Batch<'_>, range: &MapRange, log: &PartitionLog) -> Option<StopReason> {
    if batch.last_offset() < range.offsets.start || batch.record_count() == 0 {
        return None;
    }
    let records = match decompress(batch, log.shared.limits.decompress_bytes, log.path()) {
        Ok(records) => records,
        Err(DecompressError::Spill(error)) => {
            return Some(StopReason::Failed(StorageError::io("spill to", log.path())(error)));
        }
        Err(DecompressError::Batch(error)) => {
            warn!(
                partition = %log.partition, offset = batch.base_offset(), %error,
                "failed to decompress a batch; compaction keeps it unchanged"
            );
            return None;
        }
    };
    for record in records.iter().map_while(Result::ok).filter(|record| range.contains(record)) {
        if let Some(key) = record.key
            && !map.put(key, record.offset)
        {
            return Some(StopReason::Full(record.offset));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn map_keeps_the_latest_offset_of_each_key_until_full() {
        let limit_bytes = 3 * 8 * INITIAL_SLOTS * SLOT_BYTES;
        let mut map = OffsetMap::new(limit_bytes);
        let mut offset = 0;
        while map.put(format!("key {}", offset / 2).as_bytes(), offset) {
            offset += 1;
        }
        assert!(map.slots.len() * SLOT_BYTES <= limit_bytes);
        assert_eq!(map.len() as i64, offset / 2);
        assert!(map.len() > 8 * INITIAL_SLOTS, "{}", map.len());
        for key in 0..offset / 2 {
            assert_eq!(map.get(format!("key {key}").as_bytes()), Some(key * 2 + 1));
        }
        assert_eq!(map.get(b"another"), None);
        assert!(map.put(b"key 7", offset), "an existing key can be updated in a full map");
        assert_eq!(map.get(b"key 7"), Some(offset));
    }
}
