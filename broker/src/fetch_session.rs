//! Incremental fetch sessions (KIP-227): a consumer lists its partitions once and afterwards sends only changes.
//!
//! A broker may decline to create a session, so the cache is bounded and never fails a fetch. When it is full of
//! active sessions, the client gets session id 0 and keeps sending full requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dashmap::DashMap;
use protocol::ErrorCode;

use crate::instruments::Counter;
use crate::memory::{ByteBudget, BytePermit};
use crate::mutex::lock;
use crate::partition::{TopicKey, Wanted};

/// The session id of a sessionless request or response.
pub(crate) const NO_SESSION: i32 = 0;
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
pub(crate) struct Seen {
    pub(crate) high_watermark: i64,
    pub(crate) log_start_offset: i64,
    pub(crate) has_records: bool,
    /// Set for an error or a diverging epoch, which is always included in the response.
    pub(crate) must_tell: bool,
}

struct Cached {
    wanted: Wanted,
    high_watermark: i64,
    log_start_offset: i64,
}

/// The state of one session.
struct Session {
    next_epoch: i32,
    by_id: bool,
    last_used: Instant,
    /// Partitions in response order. A partition that returned data moves to the end, so that none starves.
    ordered: BTreeMap<u64, Cached>,
    places: BTreeMap<(TopicKey, i32), u64>,
    next_place: u64,
    /// The sum of [`cached_bytes`], which `permit` covers.
    bytes: usize,
    permit: BytePermit,
}

impl Session {
    fn new(by_id: bool, wanted: &[Wanted], permit: BytePermit) -> Session {
        let mut session = Session {
            next_epoch: 1,
            by_id,
            last_used: Instant::now(),
            ordered: BTreeMap::new(),
            places: BTreeMap::new(),
            next_place: 0,
            bytes: 0,
            permit,
        };
        wanted.iter().for_each(|wanted| session.want(wanted.clone()));
        session
    }

    fn want(&mut self, wanted: Wanted) {
        let key = (wanted.topic.clone(), wanted.partition);
        match self.places.get(&key).and_then(|place| self.ordered.get_mut(place)) {
            Some(cached) => cached.wanted = wanted,
            None => {
                self.bytes += cached_bytes(&wanted.topic);
                self.append(key, Cached { wanted, high_watermark: -1, log_start_offset: -1 });
            }
        }
    }

    fn append(&mut self, key: (TopicKey, i32), cached: Cached) {
        self.places.insert(key, self.next_place);
        self.ordered.insert(self.next_place, cached);
        self.next_place += 1;
    }

    fn forget(&mut self, topic: &TopicKey, partition: i32) {
        if let Some(place) = self.places.remove(&(topic.clone(), partition)) {
            self.ordered.remove(&place);
            self.bytes -= cached_bytes(topic);
        }
    }

    /// Records a partition's result. Returns whether the response must include the partition.
    fn tell(&mut self, topic: &TopicKey, partition: i32, seen: Seen) -> bool {
        let key = (topic.clone(), partition);
        let Some(place) = self.places.get(&key).copied() else { return true };
        let Some(cached) = self.ordered.get_mut(&place) else { return true };
        let changed = cached.high_watermark != seen.high_watermark || cached.log_start_offset != seen.log_start_offset;
        // Resetting the cached value ensures that the first result after an error is sent too.
        cached.high_watermark = if seen.must_tell { -1 } else { seen.high_watermark };
        cached.log_start_offset = seen.log_start_offset;
        if seen.has_records
            && let Some(cached) = self.ordered.remove(&place)
        {
            self.append(key, cached);
        }
        changed || seen.has_records || seen.must_tell
    }
}

/// The session part of a fetch request.
pub(crate) struct SessionRequest {
    pub(crate) session_id: i32,
    pub(crate) epoch: i32,
    pub(crate) by_id: bool,
    pub(crate) wanted: Vec<Wanted>,
    pub(crate) forgotten: Vec<(TopicKey, i32)>,
}

/// The partitions that a fetch reads, and the session that filters its response.
pub(crate) struct FetchPlan {
    /// The id for the response, or [`NO_SESSION`].
    pub(crate) session_id: i32,
    /// Partitions to read, in order.
    pub(crate) wanted: Vec<Wanted>,
    session: Option<Arc<Mutex<Session>>>,
    incremental: bool,
}

impl FetchPlan {
    /// Whether the response must include this partition. Call once per partition, in response order.
    pub(crate) fn tell(&self, topic: &TopicKey, partition: i32, seen: Seen) -> bool {
        let told = self.session.as_ref().is_none_or(|session| lock(session).tell(topic, partition, seen));
        told || !self.incremental
    }
}

/// All sessions of this broker.
pub(crate) struct SessionCache {
    sessions: DashMap<i32, Arc<Mutex<Session>>>,
    slots: usize,
    budget: Arc<ByteBudget>,
    /// The number of evicted sessions.
    pub(crate) evictions: Counter,
}

impl SessionCache {
    /// `slots` is `max.incremental.fetch.session.cache.slots`.
    pub(crate) fn new(slots: usize, max_bytes: usize) -> SessionCache {
        let budget = ByteBudget::new(max_bytes);
        SessionCache { sessions: DashMap::with_shard_amount(8), slots, budget, evictions: Counter::new() }
    }

    pub(crate) fn count(&self) -> usize {
        self.sessions.len()
    }

    /// The total number of partitions in all sessions.
    pub(crate) fn partition_count(&self) -> usize {
        self.sessions.iter().map(|entry| lock(entry.value()).ordered.len()).sum()
    }

    /// Looks up, creates or closes the request's session.
    ///
    /// # Errors
    /// `FETCH_SESSION_ID_NOT_FOUND`, `INVALID_FETCH_SESSION_EPOCH` or `FETCH_SESSION_TOPIC_ID_ERROR`. The client then
    /// sends a full request.
    pub(crate) fn plan(&self, request: SessionRequest) -> Result<FetchPlan, ErrorCode> {
        match request.epoch {
            FINAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(FetchPlan { session_id: NO_SESSION, wanted: request.wanted, session: None, incremental: false })
            }
            INITIAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(self.create(request))
            }
            _ => self.resume(request),
        }
    }

    /// Returns the session id for an empty, throttled response. An existing session continues; a new one is discarded.
    pub(crate) fn withhold(&self, plan: &FetchPlan) -> i32 {
        if plan.incremental {
            return plan.session_id;
        }
        self.sessions.remove(&plan.session_id);
        NO_SESSION
    }

    fn create(&self, request: SessionRequest) -> FetchPlan {
        let (now, mut permit) = (Instant::now(), BytePermit::empty(Arc::clone(&self.budget)));
        let bytes = request.wanted.iter().map(|wanted| cached_bytes(&wanted.topic)).sum();
        let mut has_room = !request.wanted.is_empty() && self.make_room(now);
        while has_room && !permit.try_grow_to(bytes) {
            has_room = self.evict_idle(now);
        }
        let begin = || self.insert(Session::new(request.by_id, &request.wanted, permit));
        let (session_id, session) = has_room.then(begin).flatten().unzip();
        let session_id = session_id.unwrap_or(NO_SESSION);
        FetchPlan { session_id, wanted: request.wanted, session, incremental: false }
    }

    /// Stores a session under an unguessable id, because any client that knows the id can close the session. Returns
    /// `None` if the operating system provides no random bytes.
    fn insert(&self, session: Session) -> Option<(i32, Arc<Mutex<Session>>)> {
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
    fn make_room(&self, now: Instant) -> bool {
        self.sessions.len() < self.slots || self.evict_idle(now)
    }

    /// Evicts the least recently used session, if it has been idle for long enough.
    fn evict_idle(&self, now: Instant) -> bool {
        let oldest = self.sessions.iter().map(|entry| (lock(entry.value()).last_used, *entry.key())).min();
        match oldest {
            Some((last_used, id)) if now.saturating_duration_since(last_used) > EVICTION_AGE => {
                let is_gone = self.sessions.remove(&id).is_some();
                self.evictions.add(u64::from(is_gone));
                is_gone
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
        let names_topics = !request.wanted.is_empty() || !request.forgotten.is_empty();
        if names_topics && locked.by_id != request.by_id {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        locked.next_epoch = if locked.next_epoch == i32::MAX { 1 } else { locked.next_epoch + 1 };
        locked.last_used = Instant::now();
        let mut wanted = request.wanted;
        wanted.drain(..).for_each(|wanted| locked.want(wanted));
        request.forgotten.iter().for_each(|(topic, partition)| locked.forget(topic, *partition));
        let bytes = locked.bytes;
        locked.permit.shrink_to(bytes);
        if !locked.permit.try_grow_to(bytes) {
            drop(locked);
            self.sessions.remove(&request.session_id);
            self.evictions.add(1);
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        wanted.extend(locked.ordered.values().map(|cached| cached.wanted.clone()));
        drop(locked);
        let mut session_id = request.session_id;
        if wanted.is_empty() {
            self.sessions.remove(&session_id);
            session_id = NO_SESSION;
        }
        Ok(FetchPlan { session_id, wanted, session: Some(session), incremental: true })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn wanted(partition: i32, fetch_offset: i64) -> Wanted {
        let topic = TopicKey::Name("t".into());
        Wanted { topic, partition, fetch_offset, current_leader_epoch: -1, last_fetched_epoch: -1, max_bytes: 1 << 20 }
    }

    fn request(session_id: i32, epoch: i32, wanted: Vec<Wanted>) -> SessionRequest {
        SessionRequest { session_id, epoch, by_id: false, wanted, forgotten: Vec::new() }
    }

    fn seen(high_watermark: i64, has_records: bool) -> Seen {
        Seen { high_watermark, log_start_offset: 0, has_records, must_tell: false }
    }

    #[test]
    fn an_incremental_answer_names_only_what_changed() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![wanted(0, 0), wanted(1, 0)])).unwrap();
        assert!(full.session_id > 0);
        let topic = TopicKey::Name("t".into());
        assert!(full.tell(&topic, 0, seen(5, true)) && full.tell(&topic, 1, seen(7, false)));

        let next = cache.plan(request(full.session_id, 1, vec![wanted(0, 5)])).unwrap();
        // Partition 0 returned data before, so it comes last now.
        let order: Vec<_> = next.wanted.iter().map(|w| (w.partition, w.fetch_offset)).collect();
        assert_eq!(order, [(1, 0), (0, 5)]);
        assert!(!next.tell(&topic, 0, seen(5, false)));
        assert!(next.tell(&topic, 1, seen(8, false)));
    }

    #[test]
    fn an_error_is_told_until_healed() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap();
        let topic = TopicKey::Name("t".into());
        full.tell(&topic, 0, seen(5, false));
        let next = cache.plan(request(full.session_id, 1, vec![])).unwrap();
        let broken = Seen { must_tell: true, ..seen(-1, false) };
        assert!(next.tell(&topic, 0, broken) && next.tell(&topic, 0, broken));
        assert!(next.tell(&topic, 0, seen(5, false)));
        assert!(!next.tell(&topic, 0, seen(5, false)));
    }

    #[test]
    fn wrong_ids_and_epochs_are_refused() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap();
        let unknown = cache.plan(request(full.session_id ^ 1, 1, vec![])).err();
        assert_eq!(unknown, Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        let early = cache.plan(request(full.session_id, 2, vec![])).err();
        assert_eq!(early, Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
        let by_id = SessionRequest { by_id: true, ..request(full.session_id, 1, vec![wanted(0, 0)]) };
        assert_eq!(cache.plan(by_id).err(), Some(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR));
    }

    #[test]
    fn who_knows_some_ids_does_not_know_the_next() {
        let cache = SessionCache::new(20, 1 << 20);
        let begin = |_| cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap().session_id;
        let ids: Vec<i32> = (0..20).map(begin).collect();
        let steps: BTreeSet<i32> = ids.windows(2).map(|pair| pair[1].wrapping_sub(pair[0])).collect();
        assert_eq!(steps.len(), ids.len() - 1, "{ids:?}");
    }

    #[test]
    fn a_full_cache_answers_without_a_session() {
        let cache = SessionCache::new(1, 1 << 20);
        let first = cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap();
        let second = cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap();
        assert_eq!(second.session_id, NO_SESSION);
        cache.plan(request(first.session_id, FINAL_EPOCH, vec![])).unwrap();
        assert_eq!(cache.sessions.len(), 0);
    }

    #[test]
    fn who_is_silent_for_long_gives_way_and_is_counted() {
        let cache = SessionCache::new(2, 1 << 20);
        cache.plan(request(0, 0, vec![wanted(0, 0), wanted(1, 0)])).unwrap();
        cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap();
        assert_eq!((cache.count(), cache.partition_count()), (2, 3));
        let now = Instant::now();
        assert!(!cache.make_room(now + EVICTION_AGE / 2));
        assert_eq!(cache.evictions.get(), 0);
        assert!(cache.make_room(now + EVICTION_AGE * 2));
        assert_eq!((cache.evictions.get(), cache.count(), cache.partition_count()), (1, 1, 1));
    }

    #[test]
    fn forgetting_everything_closes_the_session() {
        let cache = SessionCache::new(10, 1 << 20);
        let full = cache.plan(request(0, 0, vec![wanted(0, 0)])).unwrap();
        let forgotten = vec![(TopicKey::Name("t".into()), 0)];
        let next = cache.plan(SessionRequest { forgotten, ..request(full.session_id, 1, vec![]) }).unwrap();
        assert_eq!((next.session_id, next.wanted.len(), cache.sessions.len()), (NO_SESSION, 0, 0));
    }

    #[test]
    fn sessions_are_limited_by_bytes() {
        let cache = SessionCache::new(10, 16 << 10);
        let partitions = |range: std::ops::Range<i32>| range.map(|partition| wanted(partition, 0)).collect();
        assert_eq!(cache.plan(request(0, 0, partitions(0..100))).unwrap().session_id, NO_SESSION);

        let id = cache.plan(request(0, 0, partitions(0..40))).unwrap().session_id;
        assert_ne!(id, NO_SESSION);
        let grown = cache.plan(request(id, 1, partitions(40..100)));
        assert_eq!(grown.err(), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!((cache.count(), cache.budget.used_bytes()), (0, 0));
    }
}
