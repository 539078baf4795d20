//! Incremental fetch sessions (KIP-227): a consumer lists its partitions once and afterwards sends only changes.
//!
//! A broker may decline to create a session, so the cache is bounded and never fails a fetch. When it is full of
//! active sessions, the client gets session id 0 and keeps sending full requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dashmap::DashMap;
use foundation::instruments::Counter;
use foundation::memory::{ByteBudget, BytePermit};
use foundation::mutex::lock;
use protocol::ErrorCode;

use crate::{FetchTarget, TopicKey};

/// The session id of a sessionless request or response.
pub const NO_SESSION: i32 = 0;
/// The epoch of a full request that creates a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full request that uses no session.
const FINAL_EPOCH: i32 = -1;
/// The idle time after which a session can be evicted (Kafka's `min.incremental.fetch.session.eviction.ms`).
const EVICTION_AGE: Duration = Duration::from_secs(120);

/// The estimated heap size of one partition in a session.
fn cached_bytes(topic: &TopicKey) -> usize {
    match topic {
        TopicKey::Name(name) => 256 + name.len(),
        TopicKey::Id(_) => 256,
    }
}

/// The parts of a partition's fetch result that a session compares with the previous response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionSummary {
    pub high_watermark: i64,
    pub log_start_offset: i64,
    pub has_records: bool,
    /// Whether the result has an error or a diverging epoch, so that the response must include the partition.
    pub must_include: bool,
}

struct CachedPartition {
    target: FetchTarget,
    high_watermark: i64,
    log_start_offset: i64,
}

/// The state of one session.
struct FetchSession {
    next_epoch: i32,
    uses_topic_ids: bool,
    last_used: Instant,
    /// Partitions in response order. A partition that returned data moves to the end, so that none starves.
    ordered: BTreeMap<u64, CachedPartition>,
    positions: BTreeMap<(TopicKey, i32), u64>,
    next_position: u64,
    /// The sum of [`cached_bytes`] over the session's partitions. `permit` reserves this much memory.
    bytes: usize,
    permit: BytePermit,
}

impl FetchSession {
    fn new(uses_topic_ids: bool, targets: &[FetchTarget], permit: BytePermit) -> FetchSession {
        let mut session = FetchSession {
            next_epoch: 1,
            uses_topic_ids,
            last_used: Instant::now(),
            ordered: BTreeMap::new(),
            positions: BTreeMap::new(),
            next_position: 0,
            bytes: 0,
            permit,
        };
        targets.iter().for_each(|target| session.upsert(target.clone()));
        session
    }

    fn upsert(&mut self, target: FetchTarget) {
        let key = (target.topic.clone(), target.partition);
        match self.positions.get(&key).and_then(|position| self.ordered.get_mut(position)) {
            Some(cached) => cached.target = target,
            None => {
                self.bytes += cached_bytes(&target.topic);
                self.append(key, CachedPartition { target, high_watermark: -1, log_start_offset: -1 });
            }
        }
    }

    fn append(&mut self, key: (TopicKey, i32), cached: CachedPartition) {
        self.positions.insert(key, self.next_position);
        self.ordered.insert(self.next_position, cached);
        self.next_position += 1;
    }

    fn forget(&mut self, topic: &TopicKey, partition: i32) {
        if let Some(position) = self.positions.remove(&(topic.clone(), partition)) {
            self.ordered.remove(&position);
            self.bytes -= cached_bytes(topic);
        }
    }

    /// Records a partition's result. Returns whether the response must include the partition.
    fn record_result(&mut self, topic: &TopicKey, partition: i32, summary: PartitionSummary) -> bool {
        let key = (topic.clone(), partition);
        let Some(position) = self.positions.get(&key).copied() else { return true };
        let Some(cached) = self.ordered.get_mut(&position) else { return true };
        let changed =
            cached.high_watermark != summary.high_watermark || cached.log_start_offset != summary.log_start_offset;
        // After an error, cache -1 as the high watermark, so that the next result counts as changed and is sent too.
        cached.high_watermark = if summary.must_include { -1 } else { summary.high_watermark };
        cached.log_start_offset = summary.log_start_offset;
        if summary.has_records
            && let Some(cached) = self.ordered.remove(&position)
        {
            self.append(key, cached);
        }
        changed || summary.has_records || summary.must_include
    }
}

/// The session part of a fetch request.
pub struct SessionRequest {
    pub session_id: i32,
    pub epoch: i32,
    pub uses_topic_ids: bool,
    pub targets: Vec<FetchTarget>,
    pub forgotten: Vec<(TopicKey, i32)>,
}

/// The partitions that a fetch reads, and the session that filters its response.
pub struct FetchPlan {
    /// The session id to put in the response, or [`NO_SESSION`].
    pub session_id: i32,
    /// Partitions to read, in order.
    pub targets: Vec<FetchTarget>,
    session: Option<Arc<Mutex<FetchSession>>>,
    incremental: bool,
}

impl FetchPlan {
    /// Records a partition's result in the session, if there is one, and returns whether the response must include the
    /// partition. Call once per partition, in response order.
    pub fn record_result(&self, topic: &TopicKey, partition: i32, summary: PartitionSummary) -> bool {
        let changed =
            self.session.as_ref().is_none_or(|session| lock(session).record_result(topic, partition, summary));
        changed || !self.incremental
    }
}

/// All sessions of this broker.
pub struct SessionCache {
    sessions: DashMap<i32, Arc<Mutex<FetchSession>>>,
    slots: usize,
    budget: Arc<ByteBudget>,
    /// The number of evicted sessions.
    pub evictions: Counter,
}

impl SessionCache {
    /// Creates an empty cache. `slots` is `max.incremental.fetch.session.cache.slots`.
    pub fn new(slots: usize, max_bytes: usize) -> SessionCache {
        let budget = ByteBudget::new(max_bytes);
        SessionCache { sessions: DashMap::with_shard_amount(8), slots, budget, evictions: Counter::new() }
    }

    pub fn count(&self) -> usize {
        self.sessions.len()
    }

    /// The total number of partitions in all sessions.
    pub fn partition_count(&self) -> usize {
        self.sessions.iter().map(|entry| lock(entry.value()).ordered.len()).sum()
    }

    /// Looks up, creates or closes the request's session.
    ///
    /// # Errors
    /// `FETCH_SESSION_ID_NOT_FOUND`, `INVALID_FETCH_SESSION_EPOCH` or `FETCH_SESSION_TOPIC_ID_ERROR`. The client then
    /// sends a full request.
    pub fn plan(&self, request: SessionRequest) -> Result<FetchPlan, ErrorCode> {
        match request.epoch {
            FINAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(FetchPlan { session_id: NO_SESSION, targets: request.targets, session: None, incremental: false })
            }
            INITIAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(self.create(request))
            }
            _ => self.resume(request),
        }
    }

    /// Returns the session id for a response that is sent empty because the client is throttled. An existing session
    /// continues, but a session that this request created is discarded.
    pub fn throttled_session_id(&self, plan: &FetchPlan) -> i32 {
        if plan.incremental {
            return plan.session_id;
        }
        self.sessions.remove(&plan.session_id);
        NO_SESSION
    }

    fn create(&self, request: SessionRequest) -> FetchPlan {
        let (now, mut permit) = (Instant::now(), BytePermit::empty(Arc::clone(&self.budget)));
        let bytes = request.targets.iter().map(|target| cached_bytes(&target.topic)).sum();
        let mut has_capacity = !request.targets.is_empty() && self.ensure_free_slot(now);
        while has_capacity && !permit.try_grow_to(bytes) {
            has_capacity = self.evict_idle(now);
        }
        let create_session = || self.insert(FetchSession::new(request.uses_topic_ids, &request.targets, permit));
        let (session_id, session) = has_capacity.then(create_session).flatten().unzip();
        let session_id = session_id.unwrap_or(NO_SESSION);
        FetchPlan { session_id, targets: request.targets, session, incremental: false }
    }

    /// Stores a session under an unguessable id, because any client that knows the id can close the session. Returns
    /// `None` if the operating system provides no random bytes.
    fn insert(&self, session: FetchSession) -> Option<(i32, Arc<Mutex<FetchSession>>)> {
        let session = Arc::new(Mutex::new(session));
        loop {
            let mut bytes = [0; 4];
            getrandom::fill(&mut bytes).ok()?;
            let id = i32::from_ne_bytes(bytes) & i32::MAX;
            if id != NO_SESSION
                && let dashmap::Entry::Vacant(vacant) = self.sessions.entry(id)
            {
                vacant.insert(Arc::clone(&session));
                return Some((id, session));
            }
        }
    }

    /// Whether a slot is free, after evicting an idle session if necessary.
    fn ensure_free_slot(&self, now: Instant) -> bool {
        self.sessions.len() < self.slots || self.evict_idle(now)
    }

    /// Evicts the least recently used session, if it has been idle for long enough.
    fn evict_idle(&self, now: Instant) -> bool {
        let oldest = self.sessions.iter().map(|entry| (lock(entry.value()).last_used, *entry.key())).min();
        match oldest {
            Some((last_used, id)) if now.saturating_duration_since(last_used) > EVICTION_AGE => {
                let is_removed = self.sessions.remove(&id).is_some();
                self.evictions.add(u64::from(is_removed));
                is_removed
            }
            _ => false,
        }
    }

    fn resume(&self, request: SessionRequest) -> Result<FetchPlan, ErrorCode> {
        let found = self.sessions.get(&request.session_id).map(|entry| Arc::clone(entry.value()));
        let session = found.ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        let mut locked = lock(&session);
        if locked.next_epoch != request.epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        let has_topics = !request.targets.is_empty() || !request.forgotten.is_empty();
        if has_topics && locked.uses_topic_ids != request.uses_topic_ids {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        locked.next_epoch = if locked.next_epoch == i32::MAX { 1 } else { locked.next_epoch + 1 };
        locked.last_used = Instant::now();
        let mut targets = request.targets;
        targets.drain(..).for_each(|target| locked.upsert(target));
        request.forgotten.iter().for_each(|(topic, partition)| locked.forget(topic, *partition));
        let bytes = locked.bytes;
        locked.permit.shrink_to(bytes);
        if !locked.permit.try_grow_to(bytes) {
            drop(locked);
            self.sessions.remove(&request.session_id);
            self.evictions.add(1);
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        targets.extend(locked.ordered.values().map(|cached| cached.target.clone()));
        drop(locked);
        let mut session_id = request.session_id;
        if targets.is_empty() {
            self.sessions.remove(&session_id);
            session_id = NO_SESSION;
        }
        Ok(FetchPlan { session_id, targets, session: Some(session), incremental: true })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn fetch_target(partition: i32, fetch_offset: i64) -> FetchTarget {
        let topic = TopicKey::Name("t".into());
        FetchTarget {
            topic,
            partition,
            fetch_offset,
            current_leader_epoch: -1,
            last_fetched_epoch: -1,
            max_bytes: 1 << 20,
        }
    }

    fn request(session_id: i32, epoch: i32, targets: Vec<FetchTarget>) -> SessionRequest {
        SessionRequest { session_id, epoch, uses_topic_ids: false, targets, forgotten: Vec::new() }
    }

    fn summary(high_watermark: i64, has_records: bool) -> PartitionSummary {
        PartitionSummary { high_watermark, log_start_offset: 0, has_records, must_include: false }
    }

    #[test]
    fn incremental_response_includes_only_changed_partitions() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![fetch_target(0, 0), fetch_target(1, 0)])).unwrap();
        assert!(full.session_id > 0);
        let topic = TopicKey::Name("t".into());
        assert!(full.record_result(&topic, 0, summary(5, true)) && full.record_result(&topic, 1, summary(7, false)));

        let next = cache.plan(request(full.session_id, 1, vec![fetch_target(0, 5)])).unwrap();
        // Partition 0 returned data in the previous fetch, so it is now read last.
        let order: Vec<_> = next.targets.iter().map(|target| (target.partition, target.fetch_offset)).collect();
        assert_eq!(order, [(1, 0), (0, 5)]);
        assert!(!next.record_result(&topic, 0, summary(5, false)));
        assert!(next.record_result(&topic, 1, summary(8, false)));
    }

    #[test]
    fn partition_error_is_included_until_it_clears() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap();
        let topic = TopicKey::Name("t".into());
        full.record_result(&topic, 0, summary(5, false));
        let next = cache.plan(request(full.session_id, 1, vec![])).unwrap();
        let broken = PartitionSummary { must_include: true, ..summary(-1, false) };
        assert!(next.record_result(&topic, 0, broken) && next.record_result(&topic, 0, broken));
        assert!(next.record_result(&topic, 0, summary(5, false)));
        assert!(!next.record_result(&topic, 0, summary(5, false)));
    }

    #[test]
    fn wrong_session_ids_and_epochs_are_rejected() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap();
        let unknown = cache.plan(request(full.session_id ^ 1, 1, vec![])).err();
        assert_eq!(unknown, Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        let early = cache.plan(request(full.session_id, 2, vec![])).err();
        assert_eq!(early, Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
        let uses_topic_ids =
            SessionRequest { uses_topic_ids: true, ..request(full.session_id, 1, vec![fetch_target(0, 0)]) };
        assert_eq!(cache.plan(uses_topic_ids).err(), Some(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR));
    }

    #[test]
    fn session_ids_are_unpredictable() {
        let cache = SessionCache::new(20, 1 << 20);
        let create_session = |_| cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap().session_id;
        let ids: Vec<i32> = (0..20).map(create_session).collect();
        let steps: BTreeSet<i32> = ids.windows(2).map(|pair| pair[1].wrapping_sub(pair[0])).collect();
        assert_eq!(steps.len(), ids.len() - 1, "{ids:?}");
    }

    #[test]
    fn full_cache_responds_without_a_session() {
        let cache = SessionCache::new(1, 1 << 20);
        let first = cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap();
        let second = cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap();
        assert_eq!(second.session_id, NO_SESSION);
        cache.plan(request(first.session_id, FINAL_EPOCH, vec![])).unwrap();
        assert_eq!(cache.sessions.len(), 0);
    }

    #[test]
    fn idle_session_is_evicted_and_counted() {
        let cache = SessionCache::new(2, 1 << 20);
        cache.plan(request(0, 0, vec![fetch_target(0, 0), fetch_target(1, 0)])).unwrap();
        cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap();
        assert_eq!((cache.count(), cache.partition_count()), (2, 3));
        let now = Instant::now();
        assert!(!cache.ensure_free_slot(now + EVICTION_AGE / 2));
        assert_eq!(cache.evictions.get(), 0);
        assert!(cache.ensure_free_slot(now + EVICTION_AGE * 2));
        assert_eq!((cache.evictions.get(), cache.count(), cache.partition_count()), (1, 1, 1));
    }

    #[test]
    fn forgetting_all_partitions_closes_the_session() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![fetch_target(0, 0)])).unwrap();
        let forgotten = vec![(TopicKey::Name("t".into()), 0)];
        let next = cache.plan(SessionRequest { forgotten, ..request(full.session_id, 1, vec![]) }).unwrap();
        assert_eq!((next.session_id, next.targets.len(), cache.sessions.len()), (NO_SESSION, 0, 0));
    }

    #[test]
    fn sessions_are_limited_by_bytes() {
        let cache = SessionCache::new(10, 16 << 10);
        let partitions = |range: std::ops::Range<i32>| range.map(|partition| fetch_target(partition, 0)).collect();
        assert_eq!(cache.plan(request(0, 0, partitions(0..100))).unwrap().session_id, NO_SESSION);

        let id = cache.plan(request(0, 0, partitions(0..40))).unwrap().session_id;
        assert_ne!(id, NO_SESSION);
        let grown = cache.plan(request(id, 1, partitions(40..100)));
        assert_eq!(grown.err(), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!((cache.count(), cache.budget.used_bytes()), (0, 0));
    }
}
