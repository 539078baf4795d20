//! An in-memory cache of recent batches, because most readers are at the log end.
//!
//! All logs share one memory budget. Batches are evicted in arrival order regardless of their log, so a quiet log's
//! batches stay cached as long as a busy log's.
//!
//! A log without readers is not cached. The buffer of its produce request is then freed at once, and the next request
//! can reuse that memory while it is still in the CPU cache.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use protocol::wire::Records;

use crate::mutex::lock;

/// After this many bytes are appended without a read, a log is assumed to have no reader at its end. This is more than
/// a consumer fetches from a partition at a time.
const UNREAD_MAX_BYTES: usize = 1 << 20;

/// A batch, and the offsets it covers.
#[derive(Clone, Debug)]
struct CachedBatch {
    base_offset: i64,
    next_offset: i64,
    bytes: Bytes,
}

/// The cached tail of one log: consecutive batches.
#[derive(Debug, Default)]
pub(crate) struct CachedTail {
    batches: Mutex<VecDeque<CachedBatch>>,
    unread_bytes: AtomicUsize,
}

/// The memory budget that the cached tails of all logs share.
#[derive(Debug)]
pub(crate) struct TailCache {
    limit_bytes: usize,
    queue: Mutex<EvictionQueue>,
}

/// The eviction queue: for each batch, the `CachedTail` that holds it, its base offset and its size, in arrival order.
/// A `CachedTail` may already have dropped some of these batches.
#[derive(Debug, Default)]
struct EvictionQueue {
    batches: VecDeque<(Weak<CachedTail>, i64, usize)>,
    bytes: usize,
}

impl TailCache {
    /// A cache of at most `limit_bytes`.
    pub(crate) fn new(limit_bytes: usize) -> TailCache {
        TailCache { limit_bytes, queue: Mutex::default() }
    }

    /// Appends a batch to a log's cached tail and evicts the oldest batches beyond the memory budget. If the batch does
    /// not directly follow the tail's last batch, it replaces the whole tail.
    pub(crate) fn push(&self, tail: &Arc<CachedTail>, base_offset: i64, next_offset: i64, bytes: Bytes) {
        let size = bytes.len();
        if size > self.limit_bytes || !tail.has_recent_reader() {
            return tail.clear();
        }
        tail.unread_bytes.fetch_add(size, Ordering::Relaxed);
        {
            let mut batches = lock(&tail.batches);
            if batches.back().is_some_and(|last| last.next_offset != base_offset) {
                batches.clear();
            }
            batches.push_back(CachedBatch { base_offset, next_offset, bytes });
        }
        let mut queue = lock(&self.queue);
        queue.batches.push_back((Arc::downgrade(tail), base_offset, size));
        queue.bytes += size;
        while queue.bytes > self.limit_bytes {
            let Some((owner, base_offset, freed)) = queue.batches.pop_front() else { break };
            queue.bytes -= freed;
            if let Some(owner) = owner.upgrade() {
                let mut batches = lock(&owner.batches);
                if batches.front().is_some_and(|first| first.base_offset == base_offset) {
                    batches.pop_front();
                }
            }
        }
    }
}

impl CachedTail {
    /// Records that the log was read, at any offset.
    pub(crate) fn record_read(&self) {
        self.unread_bytes.store(0, Ordering::Relaxed);
    }

    /// Whether the log was read recently enough that new batches are worth caching.
    pub(crate) fn has_recent_reader(&self) -> bool {
        self.unread_bytes.load(Ordering::Relaxed) <= UNREAD_MAX_BYTES
    }

    /// Whether the tail can serve a read at `offset`.
    pub(crate) fn covers(&self, offset: i64) -> bool {
        lock(&self.batches).front().is_some_and(|first| first.base_offset <= offset)
    }

    /// Reads whole batches below `upper_bound`, starting with the batch that contains `offset`, and returns them with
    /// the next offset. Returns at most `max_bytes`, except that `at_least_one` always allows the first batch. Returns
    /// `None` if the tail starts after `offset`.
    pub(crate) fn read(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        at_least_one: bool,
    ) -> Option<(Records, i64)> {
        let batches = lock(&self.batches);
        if batches.front()?.base_offset > offset {
            return None;
        }
        let first = batches.partition_point(|batch| batch.next_offset <= offset);
        let (mut records, mut size, mut next_offset) = (Records::default(), 0, offset);
        for batch in batches.range(first..) {
            let fits = size + batch.bytes.len() <= max_bytes || (size == 0 && at_least_one);
            if !fits || batch.base_offset >= upper_bound {
                break;
            }
            size += batch.bytes.len();
            next_offset = batch.next_offset;
            records.push(batch.bytes.clone());
        }
        Some((records, next_offset))
    }

    /// Evicts the batches that end before `offset`, because compaction has rewritten them.
    pub(crate) fn trim_below(&self, offset: i64) {
        let mut batches = lock(&self.batches);
        while batches.front().is_some_and(|first| first.next_offset <= offset) {
            batches.pop_front();
        }
    }

    /// Evicts all batches. Used when the next batch will not directly follow the cached ones, or the log is deleted.
    pub(crate) fn clear(&self) {
        lock(&self.batches).clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_batches_are_evicted_first_and_reads_return_whole_batches() {
        let cache = TailCache::new(100);
        let (one, other) = (Arc::new(CachedTail::default()), Arc::new(CachedTail::default()));
        cache.push(&one, 0, 2, Bytes::from(vec![0; 40]));
        cache.push(&other, 0, 1, Bytes::from(vec![1; 40]));
        cache.push(&one, 2, 4, Bytes::from(vec![2; 40]));
        assert!(!one.covers(0) && one.covers(3) && other.covers(0));
        assert_eq!(one.read(0, 1000, 100, true), None);
        let (chunks, next_offset) = one.read(3, 1, 100, true).unwrap();
        assert_eq!((chunks.chunks()[0][0], next_offset), (2, 4));
        assert_eq!(one.read(3, 1, 100, false).unwrap().0.len(), 0);
        assert_eq!(one.read(3, 100, 2, true).unwrap().0.len(), 0);
    }

    #[test]
    fn log_without_readers_is_not_cached_until_it_is_read() {
        const BATCH: usize = UNREAD_MAX_BYTES / 4;
        let (cache, tail) = (TailCache::new(6 * BATCH), Arc::new(CachedTail::default()));
        let push = |offset| cache.push(&tail, offset, offset + 1, Bytes::from(vec![0; BATCH]));
        (0..5).for_each(push);
        assert!(tail.covers(0));
        (5..20).for_each(push);
        assert!(!tail.covers(19));
        for offset in 20..26 {
            tail.record_read();
            push(offset);
        }
        assert!(tail.covers(20), "evicted entries do not displace newer ones");
        push(26);
        assert!(!tail.covers(20) && tail.covers(21));
    }

    #[test]
    fn a_batch_larger_than_the_cache_empties_the_tail() {
        let cache = TailCache::new(100);
        let tail = Arc::new(CachedTail::default());
        cache.push(&tail, 0, 1, Bytes::from(vec![0; 10]));
        cache.push(&tail, 1, 2, Bytes::from(vec![0; 200]));
        assert!(!tail.covers(1));
        cache.push(&tail, 2, 3, Bytes::from(vec![0; 10]));
        assert!(tail.covers(2) && !tail.covers(1));
    }
}
