//! Share sessions: the partitions from which each member fetches on this broker.
//!
//! A session ends only when the member closes it or its connection closes, never by idleness or eviction, because its
//! end releases the member's records. ShareFetch and ShareAcknowledge requests count one epoch together.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use coordinators::share::SharePartitionKey;
use foundation::memory::{StateAccount, StateKind};
use foundation::mutex::lock;
use partition::{FetchWaiter, FetchWaiters, PartitionKey};
use protocol::ErrorCode;

use super::leader::PendingSave;
use super::registry::{SharePartitionLease, SharePartitions};
use super::session_partition::{FetchPass, SessionPartition};

/// The estimated memory of a session without its IDs and partitions.
const SESSION_BYTES: usize = 2048;
/// The estimated memory of one partition in a session.
const PARTITION_BYTES: usize = 160;

/// All share sessions of this broker, by group ID and member ID.
pub struct ShareSessions {
    partitions: Arc<SharePartitions>,
    sessions: Mutex<HashMap<(String, String), Arc<ShareSession>>>,
    next_connection_id: AtomicU64,
}

/// Ties the sessions that were opened on a connection to it. Dropping it closes them.
pub struct ConnectionSessions {
    id: u64,
    sessions: Arc<ShareSessions>,
}

impl ConnectionSessions {
    pub fn new(sessions: &Arc<ShareSessions>) -> ConnectionSessions {
        ConnectionSessions {
            id: sessions.next_connection_id.fetch_add(1, Ordering::Relaxed),
            sessions: Arc::clone(sessions),
        }
    }

    /// Closes the sessions, except those that their members have reopened on another connection.
    pub fn close(&self) {
        let mut sessions = lock(&self.sessions.sessions);
        let closed: Vec<_> = sessions.extract_if(|_, session| session.connection_id == self.id).collect();
        drop(sessions);
        closed.iter().for_each(|(_, session)| drop(session.release_records()));
    }
}

impl Drop for ConnectionSessions {
    fn drop(&mut self) {
        self.close();
    }
}

impl ShareSessions {
    pub fn new(partitions: Arc<SharePartitions>) -> Arc<ShareSessions> {
        Arc::new(ShareSessions { partitions, sessions: Mutex::default(), next_connection_id: AtomicU64::new(0) })
    }

    /// Whether any client has tried to open a session since startup.
    pub fn has_been_used(&self) -> bool {
        self.next_connection_id.load(Ordering::Relaxed) > 0
    }

    pub fn count(&self) -> usize {
        lock(&self.sessions).len()
    }

    /// Opens a session without partitions. If it replaces one, the member keeps the records that it holds.
    ///
    /// # Errors
    /// `SHARE_SESSION_LIMIT_REACHED`.
    pub fn open(
        &self,
        group_id: &str,
        member_id: &str,
        connection: &ConnectionSessions,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        let cluster = &self.partitions.cluster;
        let session = Arc::new(ShareSession {
            registry: Arc::clone(&self.partitions),
            group_id: group_id.to_owned(),
            member_id: member_id.into(),
            connection_id: connection.id,
            state: Mutex::new(SessionState { next_epoch: 1, partitions: BTreeMap::new(), served_first: None }),
            is_closed: AtomicBool::new(false),
            waiters: FetchWaiters::default(),
            account: cluster.memory().state.account(StateKind::Groups),
        });
        session.reserve(0)?;
        let (key, mut sessions) = ((group_id.to_owned(), member_id.to_owned()), lock(&self.sessions));
        if sessions.len() >= cluster.config().share.max_sessions && !sessions.contains_key(&key) {
            return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }
        let replaced = sessions.insert(key, Arc::clone(&session));
        drop(sessions);
        if let Some(replaced) = replaced {
            replaced.stop();
        }
        Ok(session)
    }

    /// Returns the session for a request with a positive epoch, and expects the next epoch from then on.
    ///
    /// # Errors
    /// `SHARE_SESSION_NOT_FOUND` or `INVALID_SHARE_SESSION_EPOCH`.
    pub fn advance(&self, group_id: &str, member_id: &str, epoch: i32) -> Result<Arc<ShareSession>, ErrorCode> {
        let session = lock(&self.sessions).get(&(group_id.to_owned(), member_id.to_owned())).cloned();
        let session = session.ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        let mut state = lock(&session.state);
        if state.next_epoch != epoch {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        state.next_epoch = epoch.checked_add(1).unwrap_or(1);
        drop(state);
        Ok(session)
    }

    /// Removes a session. The caller applies the member's last acknowledgements, and then releases its other records.
    ///
    /// # Errors
    /// `SHARE_SESSION_NOT_FOUND`.
    pub fn remove(&self, group_id: &str, member_id: &str) -> Result<Arc<ShareSession>, ErrorCode> {
        let removed = lock(&self.sessions).remove(&(group_id.to_owned(), member_id.to_owned()));
        removed.ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)
    }
}

/// The session of one member.
pub struct ShareSession {
    registry: Arc<SharePartitions>,
    group_id: String,
    member_id: Arc<str>,
    connection_id: u64,
    state: Mutex<SessionState>,
    is_closed: AtomicBool,
    /// The session's parked fetch, which ends with the session.
    waiters: FetchWaiters,
    account: StateAccount,
}

struct SessionState {
    next_epoch: i32,
    partitions: BTreeMap<PartitionKey, SessionPartition>,
    /// The first partition that had records in the last response that had any.
    served_first: Option<PartitionKey>,
}

impl ShareSession {
    pub fn group_id(&self) -> &str {
        &self.group_id
    }

    pub fn member_id(&self) -> &Arc<str> {
        &self.member_id
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    pub fn key(&self, (topic_id, partition): PartitionKey) -> SharePartitionKey {
        SharePartitionKey { group_id: self.group_id.clone(), topic_id, partition }
    }

    /// Wakes `waiter` when the session ends.
    pub fn register(&self, waiter: &Arc<FetchWaiter>) {
        self.waiters.register(waiter);
    }

    /// Adds and then removes partitions, and returns all that remain, sorted. Partitions that this broker does not know are
    /// kept, because the member does not send them again.
    ///
    /// # Errors
    /// `SHARE_SESSION_LIMIT_REACHED` if there is no memory for them.
    pub fn update(&self, added: &[PartitionKey], forgotten: &[PartitionKey]) -> Result<Vec<PartitionKey>, ErrorCode> {
        let partitions = &mut lock(&self.state).partitions;
        self.reserve(partitions.len() + added.iter().filter(|key| !partitions.contains_key(key)).count())?;
        // A request lists a partition again to acknowledge its records, which can make others available.
        added.iter().for_each(|key| partitions.entry(*key).or_default().idle = None);
        forgotten.iter().for_each(|key| drop(partitions.remove(key)));
        Ok(partitions.keys().copied().collect())
    }

    /// Puts the sorted `partitions` in the order in which to serve them, so that a busy one does not starve the rest.
    pub fn rotate(&self, partitions: &mut [PartitionKey]) {
        let served_first = lock(&self.state).served_first;
        partitions.rotate_left(partitions.partition_point(|key| Some(*key) <= served_first));
    }

    /// Makes the next fetch begin after this partition.
    pub fn on_served_first(&self, key: PartitionKey) {
        lock(&self.state).served_first = Some(key);
    }

    /// Returns the share partition to fetch from, or `None` if it has no records for now.
    ///
    /// # Errors
    /// The error code for a partition that this broker does not lead, or that the group was never assigned.
    pub fn lease(
        &self,
        key: PartitionKey,
        pass: &mut FetchPass<'_>,
    ) -> Result<Option<Arc<SharePartitionLease>>, ErrorCode> {
        let mut state = lock(&self.state);
        let Some(entry) = state.partitions.get_mut(&key) else { return Ok(None) };
        let partition = self.registry.cluster.partitions().leader_by_id(key.0, key.1);
        entry.lease(&self.registry, || self.key(key), partition, pass)
    }

    /// Records a partition's error code, and returns whether it differs from the previous one.
    pub fn record_error(&self, key: PartitionKey, error: ErrorCode) -> bool {
        let mut state = lock(&self.state);
        state.partitions.get_mut(&key).is_some_and(|entry| std::mem::replace(&mut entry.last_error, error) != error)
    }

    /// Ends the session, and makes the member's records available to other members.
    pub fn release_records(&self) -> Vec<PendingSave> {
        let (partitions, settings) = (self.stop(), self.registry.settings(&self.group_id));
        let leaders = partitions.keys().filter_map(|key| self.registry.get(&self.key(*key)));
        leaders.filter_map(|leader| leader.release_member(&self.member_id, &settings)).collect()
    }

    fn stop(&self) -> BTreeMap<PartitionKey, SessionPartition> {
        self.is_closed.store(true, Ordering::Release);
        self.waiters.wake_all();
        std::mem::take(&mut lock(&self.state).partitions)
    }

    fn reserve(&self, partitions: usize) -> Result<(), ErrorCode> {
        let bytes = SESSION_BYTES + 2 * (self.group_id.len() + self.member_id.len()) + partitions * PARTITION_BYTES;
        let headroom = self.account.headroom();
        // Saved state may have used all room for new entries. The members that would consume it get half of the reserve.
        let reserve_bytes = self.registry.cluster.memory().state.limit_bytes() / 16;
        let room_bytes = headroom.new_bytes.max(headroom.existing_bytes.saturating_sub(reserve_bytes));
        if bytes.saturating_sub(self.account.bytes()) > room_bytes || bytes > headroom.group_max_bytes {
            self.account.log_rejection();
            return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }
        self.account.set_bytes(bytes);
        Ok(())
    }
}
