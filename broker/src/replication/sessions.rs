//! Followers' fetch sessions, which track each partition's fetch position and pending changes.
//!
//! Each follower broker has one session, since it runs one fetcher per leader. It lists its partitions once and then
//! sends only changes, so the cost of a fetch does not grow with the number of partitions.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex};

use protocol::ErrorCode;

use crate::mutex::lock;
use crate::partition::{Feed, PartitionKey, TopicKey, Wanted};

/// The session id of a sessionless request or response.
const NO_SESSION: i32 = 0;
/// The epoch of a full request that creates a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full request that uses no session.
const FINAL_EPOCH: i32 = -1;

/// The session part of a follower's request.
pub(crate) struct FollowerRequest {
    pub(crate) broker_id: i32,
    pub(crate) session_id: i32,
    pub(crate) epoch: i32,
    /// Partitions with a valid fetch position.
    pub(crate) wanted: Vec<Wanted>,
    /// Partitions that the follower removed or that were rejected.
    pub(crate) forgotten: Vec<PartitionKey>,
}

/// One follower's session. A sessionless fetch uses a temporary one.
pub(crate) struct FollowerSession {
    id: i32,
    feed: Arc<Feed>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next_epoch: i32,
    /// The number of the latest request.
    request: u64,
    positions: HashMap<PartitionKey, Position>,
    next_turn: u64,
}

struct Position {
    wanted: Wanted,
    /// The high watermark and log start offset last sent to the follower.
    told: Option<(i64, i64)>,
    /// The read order. A partition that returned records moves to the end.
    turn: u64,
    /// The number of the fetch that set this position. Earlier fetches skip the partition, because the follower would
    /// ignore their result.
    named_in: u64,
}

/// A follower's in-progress fetch.
pub(crate) struct FollowerFetching {
    pub(crate) session: Arc<FollowerSession>,
    /// Whether the response may omit unchanged partitions.
    pub(crate) is_incremental: bool,
    request: u64,
}

impl FollowerFetching {
    /// As [`FollowerSession::wanted`], for this fetch.
    pub(crate) fn wanted(&self, partitions: &HashSet<PartitionKey>) -> Vec<Wanted> {
        self.session.wanted(partitions, self.request)
    }

    /// As [`FollowerSession::tell`], for this fetch.
    pub(crate) fn tell(&self, partition: PartitionKey, told: Told) -> bool {
        self.session.tell(partition, told, self.request)
    }

    /// Removes a partition after an error. The follower adds it again once it has handled the error.
    pub(crate) fn forget(&self, partition: PartitionKey) {
        let mut state = lock(&self.session.state);
        if state.positions.get(&partition).is_some_and(|position| position.named_in <= self.request) {
            state.positions.remove(&partition);
        }
    }

    /// Whether a newer fetch has arrived and is waiting behind this one.
    pub(crate) fn is_over(&self) -> bool {
        lock(&self.session.state).request != self.request
    }
}

/// The offsets reported for one partition in a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Told {
    pub(crate) high_watermark: i64,
    pub(crate) log_start: i64,
    pub(crate) log_end: i64,
    pub(crate) has_records: bool,
}

impl FollowerSession {
    /// The session id for the response.
    pub(crate) fn id(&self) -> i32 {
        self.id
    }

    pub(crate) fn feed(&self) -> &Arc<Feed> {
        &self.feed
    }

    /// The fetch positions of those `partitions` that are in the session, in read order.
    fn wanted(&self, partitions: &HashSet<PartitionKey>, request: u64) -> Vec<Wanted> {
        let state = lock(&self.state);
        let known = partitions.iter().filter_map(|key| state.positions.get(key));
        let mut positions: Vec<_> = known.filter(|position| position.named_in <= request).collect();
        positions.sort_unstable_by_key(|position| position.turn);
        positions.into_iter().map(|position| position.wanted.clone()).collect()
    }

    /// Records a partition's response and returns whether it has anything new. A partition with outstanding records or
    /// commits stays in the feed for the next response.
    fn tell(&self, partition: PartitionKey, told: Told, request: u64) -> bool {
        let mut locked = lock(&self.state);
        let state = &mut *locked;
        let Some(position) = state.positions.get_mut(&partition) else { return true };
        if position.named_in > request {
            return false;
        }
        let is_news =
            position.told.replace((told.high_watermark, told.log_start)) != Some((told.high_watermark, told.log_start));
        let offset = position.wanted.fetch_offset;
        if told.has_records {
            position.turn = state.next_turn;
            state.next_turn += 1;
        }
        drop(locked);
        if told.high_watermark < offset || offset < told.log_end {
            self.feed.keep([partition]);
        }
        is_news || told.has_records
    }

    /// Whether the log start offset differs from the one last sent. The follower must learn of that immediately.
    pub(crate) fn is_start_news(&self, partition: PartitionKey, log_start: i64) -> bool {
        let state = lock(&self.state);
        let told = state.positions.get(&partition).and_then(|position| position.told);
        told.is_some_and(|(_, told)| told != log_start)
    }

    /// Ends the wait of the previous request and returns the new request's number.
    fn end_wait(&self) -> u64 {
        let mut state = lock(&self.state);
        state.request += 1;
        let request = state.request;
        drop(state);
        self.feed.wake();
        request
    }

    /// Applies a request's session changes. `named_in` is the request's number.
    fn take(&self, wanted: Vec<Wanted>, forgotten: Vec<PartitionKey>, named_in: u64) {
        let mut state = lock(&self.state);
        for key in forgotten {
            state.positions.remove(&key);
        }
        for wanted in wanted {
            let TopicKey::Id(topic) = wanted.topic else { continue };
            let key = (topic, wanted.partition);
            let turn = state.next_turn;
            state.next_turn += 1;
            let told = state.positions.get(&key).and_then(|known| known.told);
            state.positions.insert(key, Position { wanted, told, turn, named_in });
        }
    }
}

/// The sessions of all followers of this broker.
pub(crate) struct FollowerSessions {
    sessions: Mutex<BTreeMap<i32, Arc<FollowerSession>>>,
    next_id: AtomicI32,
}

impl FollowerSessions {
    /// `seed` makes session ids differ across restarts.
    pub(crate) fn new(seed: u32) -> FollowerSessions {
        FollowerSessions { sessions: Mutex::default(), next_id: AtomicI32::new((seed >> 2) as i32 | 1) }
    }

    /// Looks up or creates the request's session and records the fetch positions. Wakes any earlier fetch of the
    /// session so that it responds.
    ///
    /// # Errors
    /// `FETCH_SESSION_ID_NOT_FOUND` or `INVALID_FETCH_SESSION_EPOCH`; the follower then sends a full request.
    pub(crate) fn begin(&self, request: FollowerRequest) -> Result<FollowerFetching, ErrorCode> {
        let FollowerRequest { broker_id, session_id, epoch, wanted, forgotten } = request;
        if let INITIAL_EPOCH | FINAL_EPOCH = epoch {
            let id = match epoch {
                // A sessionless fetch also closes any existing session.
                FINAL_EPOCH => NO_SESSION,
                // Ids are odd, so they never equal `NO_SESSION`.
                _ => self.next_id.fetch_add(2, Ordering::Relaxed) & i32::MAX,
            };
            let state = State { next_epoch: 1, ..State::default() };
            let session = Arc::new(FollowerSession { id, feed: Arc::default(), state: Mutex::new(state) });
            session.take(wanted, forgotten, 0);
            let mut sessions = lock(&self.sessions);
            let before = match epoch {
                FINAL_EPOCH => sessions.remove(&broker_id),
                _ => sessions.insert(broker_id, Arc::clone(&session)),
            };
            if let Some(before) = before {
                before.end_wait();
            }
            return Ok(FollowerFetching { session, is_incremental: false, request: 0 });
        }
        let session = lock(&self.sessions).get(&broker_id).cloned();
        let session =
            session.filter(|session| session.id == session_id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        let mut state = lock(&session.state);
        if state.next_epoch != epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        state.next_epoch = epoch.checked_add(1).unwrap_or(1);
        let number = state.request + 1;
        drop(state);
        session.take(wanted, forgotten, number);
        let request = session.end_wait();
        Ok(FollowerFetching { session, is_incremental: true, request })
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    const FOLLOWER: i32 = 2;
    /// A request number later than any other.
    const LAST: u64 = u64::MAX;

    fn wanted(partition: i32, fetch_offset: i64) -> Wanted {
        let topic = TopicKey::Id(Uuid::ZERO);
        Wanted { topic, partition, fetch_offset, current_leader_epoch: 0, last_fetched_epoch: 0, max_bytes: 1 << 20 }
    }

    fn request(session_id: i32, epoch: i32, wanted: Vec<Wanted>) -> FollowerRequest {
        FollowerRequest { broker_id: FOLLOWER, session_id, epoch, wanted, forgotten: Vec::new() }
    }

    /// The changed partitions and their fetch offsets, in read order.
    fn news(session: &FollowerSession) -> Vec<(i32, i64)> {
        let mut partitions = HashSet::new();
        session.feed().take(&mut partitions);
        session.wanted(&partitions, LAST).iter().map(|wanted| (wanted.partition, wanted.fetch_offset)).collect()
    }

    fn told(high_watermark: i64, log_end: i64, has_records: bool) -> Told {
        Told { high_watermark, log_start: 0, log_end, has_records }
    }

    #[test]
    fn only_what_happens_is_looked_at() {
        let sessions = FollowerSessions::new(1);
        let FollowerFetching { session, is_incremental, .. } =
            sessions.begin(request(0, 0, vec![wanted(0, 5), wanted(1, 7)])).unwrap();
        assert!(!is_incremental && news(&session).is_empty());
        let (first, second) = ((Uuid::ZERO, 0), (Uuid::ZERO, 1));
        assert!(session.tell(first, told(5, 5, false), LAST) && session.tell(second, told(6, 7, false), LAST));
        assert_eq!(news(&session), [(1, 7)], "the follower has more than it knows to be committed");
        assert!(session.tell(second, told(7, 7, false), LAST) && !session.tell(second, told(7, 7, false), LAST));
        assert!(news(&session).is_empty());
        session.feed().tell(first);
        assert_eq!(news(&session), [(0, 5)]);
        // The partition stays pending until the follower's fetch offset passes the records.
        assert!(session.tell(first, told(5, 6, true), LAST));
        assert_eq!(news(&session), [(0, 5)]);
        let same = sessions.begin(request(session.id(), 1, vec![wanted(0, 6)])).unwrap();
        assert!(same.is_incremental && same.session.id() == session.id());
        assert!(session.tell(first, told(6, 6, false), LAST) && news(&session).is_empty());
    }

    #[test]
    fn wrong_ids_and_epochs_are_refused_and_a_new_session_takes_the_place_of_the_old() {
        let sessions = FollowerSessions::new(1);
        let first = sessions.begin(request(0, 0, vec![wanted(0, 5)])).unwrap();
        let old = Arc::clone(&first.session);
        let refused = |id, epoch| sessions.begin(request(id, epoch, Vec::new())).err();
        assert_eq!(refused(old.id(), 2), Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
        assert!(!first.is_over());
        let second = sessions.begin(request(0, 0, vec![wanted(0, 5)])).unwrap();
        assert!(first.is_over() && !second.is_over(), "the last one waits");
        let new = &second.session;
        assert!(new.id() != old.id() && new.id() > 0);
        assert_eq!(refused(old.id(), 1), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        let third = sessions.begin(request(new.id(), 1, Vec::new())).unwrap();
        assert!(second.is_over() && !third.is_over());
        let none = sessions.begin(request(new.id(), -1, vec![wanted(0, 5)])).unwrap().session;
        assert_eq!(none.id(), 0);
        assert_eq!(refused(new.id(), 1), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    }

    #[test]
    fn a_fetch_that_was_overtaken_changes_nothing_of_what_the_later_one_said() {
        let sessions = FollowerSessions::new(1);
        let id = sessions.begin(request(0, 0, vec![wanted(0, 5), wanted(1, 7)])).unwrap().session.id();
        let (both, key) = (HashSet::from([(Uuid::ZERO, 0), (Uuid::ZERO, 1)]), (Uuid::ZERO, 0));
        let before = sessions.begin(request(id, 1, Vec::new())).unwrap();
        let after = sessions.begin(request(id, 2, vec![wanted(0, 6)])).unwrap();
        assert_eq!(before.wanted(&both).len(), 1, "the follower would not listen to the other");
        before.forget(key);
        assert!(!before.tell(key, told(6, 6, false)));
        assert_eq!(after.wanted(&both).len(), 2);
        assert!(after.tell(key, told(6, 6, false)), "it was not told yet");
        after.forget(key);
        assert_eq!(after.wanted(&both).len(), 1);
    }
}
