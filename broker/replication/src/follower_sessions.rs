//! Followers' fetch sessions, which track each partition's fetch position and pending changes.
//!
//! Each follower broker has one session, since it runs one fetcher per leader. The follower lists its partitions once
//! and then sends only changes, so the cost of a fetch does not grow with the number of partitions.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex};

use foundation::mutex::lock;
use partition::{ChangeFeed, FetchTarget, PartitionKey, TopicKey};
use protocol::ErrorCode;

/// The session id of a sessionless request or response.
const NO_SESSION: i32 = 0;
/// The epoch of a full request that creates a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full request that uses no session.
const FINAL_EPOCH: i32 = -1;

/// The session part of a follower's request.
pub struct FollowerSessionRequest {
    pub broker_id: i32,
    pub session_id: i32,
    pub epoch: i32,
    /// Partitions with a valid fetch position.
    pub targets: Vec<FetchTarget>,
    /// Partitions to drop from the session, because the follower removed them or this broker rejected their fetch.
    pub forgotten: Vec<PartitionKey>,
}

/// One follower's session. A sessionless fetch uses a temporary one.
pub struct FollowerSession {
    id: i32,
    feed: Arc<ChangeFeed>,
    state: Mutex<SessionState>,
}

#[derive(Default)]
struct SessionState {
    next_epoch: i32,
    /// The sequence number of the latest request.
    latest_request: u64,
    positions: HashMap<PartitionKey, SessionPartition>,
    next_order: u64,
}

struct SessionPartition {
    target: FetchTarget,
    /// The high watermark and log start offset last sent to the follower.
    last_sent: Option<(i64, i64)>,
    /// The partition's rank in the order in which a fetch reads the session's partitions. A partition that returned
    /// records moves to the end.
    order: u64,
    /// The sequence number of the fetch request that set this position. Earlier requests skip the partition, because
    /// the follower would ignore their result.
    set_by_request: u64,
}

/// A follower's in-progress fetch.
pub struct SessionFetch {
    pub session: Arc<FollowerSession>,
    /// Whether the response may omit unchanged partitions.
    pub is_incremental: bool,
    request_number: u64,
}

impl SessionFetch {
    /// As [`FollowerSession::fetch_targets`], for this fetch.
    pub fn fetch_targets(&self, partitions: &HashSet<PartitionKey>) -> Vec<FetchTarget> {
        self.session.fetch_targets(partitions, self.request_number)
    }

    /// As [`FollowerSession::record_response`], for this fetch.
    pub fn record_response(&self, partition: PartitionKey, offsets: SentOffsets) -> bool {
        self.session.record_response(partition, offsets, self.request_number)
    }

    /// Removes a partition after an error. The follower adds it again once it has handled the error.
    pub fn forget(&self, partition: PartitionKey) {
        let mut state = lock(&self.session.state);
        if state.positions.get(&partition).is_some_and(|position| position.set_by_request <= self.request_number) {
            state.positions.remove(&partition);
        }
    }

    /// Whether a newer fetch has arrived and is waiting behind this one.
    pub fn is_superseded(&self) -> bool {
        lock(&self.session.state).latest_request != self.request_number
    }
}

/// The offsets reported for one partition in a response.
#[derive(Clone, Copy, Debug)]
pub struct SentOffsets {
    pub high_watermark: i64,
    pub log_start: i64,
    pub log_end: i64,
    pub has_records: bool,
}

impl FollowerSession {
    /// The session id for the response.
    pub fn id(&self) -> i32 {
        self.id
    }

    pub fn feed(&self) -> &Arc<ChangeFeed> {
        &self.feed
    }

    /// The fetch positions of those `partitions` that are in the session, in read order.
    fn fetch_targets(&self, partitions: &HashSet<PartitionKey>, request: u64) -> Vec<FetchTarget> {
        let state = lock(&self.state);
        let known = partitions.iter().filter_map(|key| state.positions.get(key));
        let mut positions: Vec<_> = known.filter(|position| position.set_by_request <= request).collect();
        positions.sort_unstable_by_key(|position| position.order);
        positions.into_iter().map(|position| position.target.clone()).collect()
    }

    /// Records what a response reports for a partition, and returns whether any of it is new to the follower. The
    /// partition stays marked as changed for the next response while the follower lacks records, or has records that
    /// are not committed yet.
    fn record_response(&self, partition: PartitionKey, offsets: SentOffsets, request: u64) -> bool {
        let mut locked = lock(&self.state);
        let state = &mut *locked;
        let Some(position) = state.positions.get_mut(&partition) else { return true };
        if position.set_by_request > request {
            return false;
        }
        let has_changed = position.last_sent.replace((offsets.high_watermark, offsets.log_start))
            != Some((offsets.high_watermark, offsets.log_start));
        let offset = position.target.fetch_offset;
        if offsets.has_records {
            position.order = state.next_order;
            state.next_order += 1;
        }
        drop(locked);
        if offsets.high_watermark < offset || offset < offsets.log_end {
            self.feed.defer([partition]);
        }
        has_changed || offsets.has_records
    }

    /// Whether the log start offset differs from the one last sent. The follower must learn of that immediately.
    pub fn has_log_start_changed(&self, partition: PartitionKey, log_start: i64) -> bool {
        let state = lock(&self.state);
        let last_sent = state.positions.get(&partition).and_then(|position| position.last_sent);
        last_sent.is_some_and(|(_, last_sent)| last_sent != log_start)
    }

    /// Ends the long poll of the session's previous fetch, and returns the new request's sequence number.
    fn supersede_fetch(&self) -> u64 {
        let mut state = lock(&self.state);
        state.latest_request += 1;
        let request = state.latest_request;
        drop(state);
        self.feed.wake();
        request
    }

    /// Adds or updates `targets` in the session and removes `forgotten`. `set_by_request` is the sequence number of the
    /// request that made these changes.
    fn apply_changes(&self, targets: Vec<FetchTarget>, forgotten: Vec<PartitionKey>, set_by_request: u64) {
        let mut state = lock(&self.state);
        for key in forgotten {
            state.positions.remove(&key);
        }
        for targets in targets {
            let TopicKey::Id(topic) = targets.topic else { continue };
            let key = (topic, targets.partition);
            let order = state.next_order;
            state.next_order += 1;
            // The follower ignores the responses to its earlier positions, so the next one must repeat the offsets.
            let last_sent = state.positions.get(&key).and_then(|known| known.last_sent).map(|(_, start)| (-1, start));
            state.positions.insert(key, SessionPartition { target: targets, last_sent, order, set_by_request });
        }
    }
}

/// The sessions of all followers of this broker.
pub struct FollowerSessions {
    sessions: Mutex<BTreeMap<i32, Arc<FollowerSession>>>,
    next_id: AtomicI32,
}

impl FollowerSessions {
    /// `seed` makes session ids differ across restarts.
    pub fn new(seed: u32) -> FollowerSessions {
        FollowerSessions { sessions: Mutex::default(), next_id: AtomicI32::new((seed >> 2) as i32 | 1) }
    }

    /// Looks up or creates the request's session and records the fetch positions. Wakes any earlier fetch of the
    /// session so that it responds.
    ///
    /// # Errors
    /// `FETCH_SESSION_ID_NOT_FOUND` or `INVALID_FETCH_SESSION_EPOCH`; the follower then sends a full request.
    pub fn start_fetch(&self, request: FollowerSessionRequest) -> Result<SessionFetch, ErrorCode> {
        let FollowerSessionRequest { broker_id, session_id, epoch, targets, forgotten } = request;
        if let INITIAL_EPOCH | FINAL_EPOCH = epoch {
            let id = match epoch {
                // A sessionless fetch gets no session id. It also closes the follower's existing session, below.
                FINAL_EPOCH => NO_SESSION,
                // Ids are odd, so they never equal `NO_SESSION`.
                _ => self.next_id.fetch_add(2, Ordering::Relaxed) & i32::MAX,
            };
            let state = SessionState { next_epoch: 1, ..SessionState::default() };
            let session = Arc::new(FollowerSession { id, feed: Arc::default(), state: Mutex::new(state) });
            session.apply_changes(targets, forgotten, 0);
            let mut sessions = lock(&self.sessions);
            let before = match epoch {
                FINAL_EPOCH => sessions.remove(&broker_id),
                _ => sessions.insert(broker_id, Arc::clone(&session)),
            };
            if let Some(before) = before {
                before.supersede_fetch();
            }
            return Ok(SessionFetch { session, is_incremental: false, request_number: 0 });
        }
        let session = lock(&self.sessions).get(&broker_id).cloned();
        let session =
            session.filter(|session| session.id == session_id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        let mut state = lock(&session.state);
        if state.next_epoch != epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        state.next_epoch = epoch.checked_add(1).unwrap_or(1);
        let number = state.latest_request + 1;
        drop(state);
        session.apply_changes(targets, forgotten, number);
        let request = session.supersede_fetch();
        Ok(SessionFetch { session, is_incremental: true, request_number: request })
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    const FOLLOWER: i32 = 2;
    /// A request number later than any other.
    const LAST: u64 = u64::MAX;

    fn target(partition: i32, fetch_offset: i64) -> FetchTarget {
        let topic = TopicKey::Id(Uuid::ZERO);
        FetchTarget {
            topic,
            partition,
            fetch_offset,
            current_leader_epoch: 0,
            last_fetched_epoch: 0,
            max_bytes: 1 << 20,
        }
    }

    fn request(session_id: i32, epoch: i32, targets: Vec<FetchTarget>) -> FollowerSessionRequest {
        FollowerSessionRequest { broker_id: FOLLOWER, session_id, epoch, targets, forgotten: Vec::new() }
    }

    /// The changed partitions and their fetch offsets, in read order.
    fn changed_partitions(session: &FollowerSession) -> Vec<(i32, i64)> {
        let mut partitions = HashSet::new();
        session.feed().take(&mut partitions);
        session.fetch_targets(&partitions, LAST).iter().map(|target| (target.partition, target.fetch_offset)).collect()
    }

    fn offsets(high_watermark: i64, log_end: i64, has_records: bool) -> SentOffsets {
        SentOffsets { high_watermark, log_start: 0, log_end, has_records }
    }

    #[test]
    fn only_changed_partitions_are_read() {
        let sessions = FollowerSessions::new(1);
        let SessionFetch { session, is_incremental, .. } =
            sessions.start_fetch(request(0, 0, vec![target(0, 5), target(1, 7)])).unwrap();
        assert!(!is_incremental && changed_partitions(&session).is_empty());
        let (first, second) = ((Uuid::ZERO, 0), (Uuid::ZERO, 1));
        assert!(
            session.record_response(first, offsets(5, 5, false), LAST)
                && session.record_response(second, offsets(6, 7, false), LAST)
        );
        assert_eq!(changed_partitions(&session), [(1, 7)], "the follower's log end is above its high watermark");
        assert!(
            session.record_response(second, offsets(7, 7, false), LAST)
                && !session.record_response(second, offsets(7, 7, false), LAST)
        );
        assert!(changed_partitions(&session).is_empty());
        session.feed().notify(first);
        assert_eq!(changed_partitions(&session), [(0, 5)]);
        // The partition stays pending until the follower's fetch offset passes the records.
        assert!(session.record_response(first, offsets(5, 6, true), LAST));
        assert_eq!(changed_partitions(&session), [(0, 5)]);
        let same = sessions.start_fetch(request(session.id(), 1, vec![target(0, 6)])).unwrap();
        assert!(same.is_incremental && same.session.id() == session.id());
        assert!(session.record_response(first, offsets(6, 6, false), LAST) && changed_partitions(&session).is_empty());
    }

    #[test]
    fn wrong_ids_and_epochs_are_rejected_and_a_new_session_replaces_the_old() {
        let sessions = FollowerSessions::new(1);
        let first = sessions.start_fetch(request(0, 0, vec![target(0, 5)])).unwrap();
        let old = Arc::clone(&first.session);
        let error_for = |id, epoch| sessions.start_fetch(request(id, epoch, Vec::new())).err();
        assert_eq!(error_for(old.id(), 2), Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
        assert!(!first.is_superseded());
        let second = sessions.start_fetch(request(0, 0, vec![target(0, 5)])).unwrap();
        assert!(first.is_superseded() && !second.is_superseded(), "only the latest fetch waits");
        let new = &second.session;
        assert!(new.id() != old.id() && new.id() > 0);
        assert_eq!(error_for(old.id(), 1), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        let third = sessions.start_fetch(request(new.id(), 1, Vec::new())).unwrap();
        assert!(second.is_superseded() && !third.is_superseded());
        let sessionless = sessions.start_fetch(request(new.id(), -1, vec![target(0, 5)])).unwrap().session;
        assert_eq!(sessionless.id(), 0);
        assert_eq!(error_for(new.id(), 1), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    }

    #[test]
    fn offsets_are_repeated_for_a_position_that_is_sent_again() {
        let (sessions, key) = (FollowerSessions::new(1), (Uuid::ZERO, 0));
        let id = sessions.start_fetch(request(0, 0, vec![target(0, 5)])).unwrap().session.id();
        let ignored = sessions.start_fetch(request(id, 1, Vec::new())).unwrap();
        assert!(ignored.record_response(key, offsets(5, 5, false)));
        let next = sessions.start_fetch(request(id, 2, vec![target(0, 5)])).unwrap();
        assert!(next.record_response(key, offsets(5, 5, false)) && !next.record_response(key, offsets(5, 5, false)));
    }

    #[test]
    fn superseded_fetch_does_not_change_newer_positions() {
        let sessions = FollowerSessions::new(1);
        let id = sessions.start_fetch(request(0, 0, vec![target(0, 5), target(1, 7)])).unwrap().session.id();
        let (both, key) = (HashSet::from([(Uuid::ZERO, 0), (Uuid::ZERO, 1)]), (Uuid::ZERO, 0));
        let before = sessions.start_fetch(request(id, 1, Vec::new())).unwrap();
        let after = sessions.start_fetch(request(id, 2, vec![target(0, 6)])).unwrap();
        assert_eq!(before.fetch_targets(&both).len(), 1, "the follower would ignore the other partition");
        before.forget(key);
        assert!(!before.record_response(key, offsets(6, 6, false)));
        assert_eq!(after.fetch_targets(&both).len(), 2);
        assert!(after.record_response(key, offsets(6, 6, false)), "the offsets were not sent yet");
        after.forget(key);
        assert_eq!(after.fetch_targets(&both).len(), 1);
    }
}
