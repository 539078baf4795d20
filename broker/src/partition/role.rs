//! A partition's replication role on this broker: only replica, leader or follower.
//!
//! With a single replica, appends do not take the role lock, because everything in the log is committed.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use protocol::ErrorCode;
use state::cluster::{Image, IsrChange, NO_LEADER, PartitionState, Topic};
use state::replica::{
    Assignment, EpochEnd, FetchDecision, FollowerFetch, LeaderConfig, LogRange, PartitionFollower, PartitionLeader,
    TruncationGuard, check_leader_epoch,
};
use storage::StorageError;
use tokio::sync::Notify;

use super::append::Written;
use super::office::{Office, Readable, Settled, Waiting};
use super::{Feed, Partition};
use crate::clock::wall_ms;
use crate::mutex::lock;

/// This broker's role for a partition.
pub(super) enum Role {
    /// No role has been assigned yet, or the role is changing.
    Undecided,
    /// Leader and only replica.
    Alone,
    Leader(Box<Office>),
    Follower {
        /// The broker to fetch from, or [`NO_LEADER`].
        leader: i32,
        follower: PartitionFollower,
    },
}

impl Partition {
    /// Whether this broker is the leader.
    pub(crate) fn is_led(&self) -> bool {
        self.is_led.load(Ordering::Acquire)
    }

    /// Whether commits depend on other replicas.
    pub(crate) fn is_replicated(&self) -> bool {
        self.is_replicated.load(Ordering::Acquire)
    }

    /// Takes the role that the image assigns. Blocks on the disk. The caller must pass images in order.
    ///
    /// # Errors
    /// The log's error; the partition then serves no requests.
    pub(super) fn follow(
        self: &Arc<Self>,
        image: &Image,
        topic: &Topic,
        state: &PartitionState,
    ) -> Result<(), StorageError> {
        if state.leader != self.disk.replicas.node_id {
            let guard = TruncationGuard::new(image, state, self.disk.replicas.node_id);
            self.begin_to_follow(state.leader, state.leader_epoch, guard);
            return Ok(());
        }
        let is_alone = state.replicas.len() == 1;
        let is_same_epoch = self.is_led() && self.leader_epoch() == state.leader_epoch;
        let is_alone_already = is_same_epoch && !self.is_replicated();
        if is_alone && is_alone_already {
            return Ok(());
        }
        let assignment = Assignment::new(image, topic, state);
        if is_same_epoch && !is_alone_already {
            self.tell_leader(|office, now_ms| office.follow(now_ms, assignment));
            return Ok(());
        }
        if is_alone { self.lead_alone(state.leader_epoch) } else { self.take_office(assignment) }
    }

    /// Leads as the only replica.
    pub(super) fn lead_alone(self: &Arc<Self>, leader_epoch: i32) -> Result<(), StorageError> {
        // A log that was never replicated accepts any epoch and needs no record of where it starts.
        if self.stop_fetching() {
            self.log.become_leader(leader_epoch)?;
        }
        self.change_role(leader_epoch, |_| {
            // With a single replica, every record is committed.
            self.log.set_high_watermark(i64::MAX);
            Role::Alone
        });
        Ok(())
    }

    fn take_office(self: &Arc<Self>, assignment: Assignment) -> Result<(), StorageError> {
        let leader_epoch = assignment.leader_epoch;
        // Stop fetching first, or the new epoch could start before the previous leader's last records.
        self.stop_fetching();
        self.log.become_leader(leader_epoch)?;
        let replicas = &self.disk.replicas;
        let config = LeaderConfig { broker_id: replicas.node_id, max_lag_ms: replicas.lag_max_ms() };
        self.change_role(leader_epoch, |high_watermark| {
            let (now_ms, log) = (replicas.clock.monotonic_ms(), self.log_range(leader_epoch));
            let leader = PartitionLeader::new(now_ms, config, assignment.clone(), log, high_watermark);
            self.show_up_to(leader.high_watermark());
            Role::Leader(Box::new(Office::new(leader, log, &assignment)))
        });
        // The new leader may need to propose an ISR change immediately.
        self.tell_leader(|_, _| ());
        Ok(())
    }

    fn begin_to_follow(self: &Arc<Self>, leader: i32, leader_epoch: i32, guard: TruncationGuard) {
        if let Role::Follower { leader: known, follower } = &mut *lock(&self.role)
            && (*known, follower.leader_epoch()) == (leader, leader_epoch)
        {
            follower.set_guard(guard);
            return;
        }
        // Client writes are rejected from here on. Earlier writes get their result from whichever role they find.
        let log_end = self.log.become_follower();
        self.change_role(leader_epoch, |high_watermark| {
            self.show_up_to(high_watermark.min(log_end));
            let mut follower = PartitionFollower::new(leader_epoch, high_watermark);
            follower.set_guard(guard);
            Role::Follower { leader, follower }
        });
        if leader != NO_LEADER {
            self.disk.replicas.arrive(leader, Arc::clone(self));
        }
    }

    /// Stops following, if this is a follower. Returns whether the partition had a role.
    fn stop_fetching(&self) -> bool {
        // Follower appends hold this lock, so none is in progress once it is acquired.
        let mut role = lock(&self.role);
        let was_anything = !matches!(*role, Role::Undecided);
        if matches!(*role, Role::Follower { .. }) {
            *role = Role::Undecided;
        }
        was_anything
    }

    /// Replaces the role. `make` receives the previous high watermark.
    fn change_role(&self, leader_epoch: i32, make: impl FnOnce(i64) -> Role) {
        let mut role = lock(&self.role);
        let new = make(self.high_watermark());
        let (is_led, is_replicated) = (!matches!(new, Role::Follower { .. }), !matches!(new, Role::Alone));
        let old = std::mem::replace(&mut *role, new);
        self.leader_epoch.store(leader_epoch, Ordering::Release);
        self.is_replicated.store(is_replicated, Ordering::Release);
        let was_led = self.is_led.swap(is_led, Ordering::AcqRel);
        drop(role);
        if let Role::Leader(mut office) = old {
            tell_all(office.give_up(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        if was_led && !is_led {
            self.durability_waiters.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        // Wake all fetches so that they see the new role.
        self.fetch_waiters.wake_all();
        self.feeds.tell(self.key());
    }

    /// Clears the role of a removed partition, which stops fetching for it.
    pub(super) fn leave(&self) {
        *lock(&self.role) = Role::Undecided;
        self.is_led.store(false, Ordering::Release);
    }

    /// Fails all commit waiters with `error`.
    pub(super) fn give_up_commits(&self, error: ErrorCode) {
        let given_up = match &mut *lock(&self.role) {
            Role::Leader(office) => office.give_up(error),
            _ => Vec::new(),
        };
        tell_all(given_up);
    }

    /// Runs `tell` on the leader state, then advances the high watermark, notifies waiters and proposes ISR changes.
    /// Returns `None` unless this broker leads a replicated partition.
    pub(super) fn tell_leader<T>(self: &Arc<Self>, tell: impl FnOnce(&mut Office, u64) -> T) -> Option<T> {
        let replicas = &self.disk.replicas;
        let now_ms = replicas.clock.monotonic_ms();
        let mut role = lock(&self.role);
        let Role::Leader(office) = &mut *role else { return None };
        office.look_at(now_ms, self.log_range(self.leader_epoch()));
        let told = tell(office, now_ms);
        let change = office.next_isr_change(now_ms);
        let high_watermark = office.leader.high_watermark();
        let before = self.high_watermark();
        if high_watermark != before {
            self.show_up_to(high_watermark);
        }
        let readable = office.tell_readers(before, high_watermark);
        let settled = office.settled(self.log.flushed_offset());
        let is_ahead = office.is_ahead();
        drop(role);
        tell_all(settled);
        match readable {
            Readable::Nothing => {}
            Readable::Bytes(bytes) => self.fetch_waiters.progress(bytes),
            Readable::LookAgain => self.fetch_waiters.wake_all(),
        }
        if let Some(change) = change {
            replicas.wish((Arc::clone(self), change));
        }
        if is_ahead && !self.is_watched.swap(true, Ordering::AcqRel) {
            replicas.watch(Arc::clone(self));
        }
        Some(told)
    }

    /// Sets the high watermark of a replicated partition.
    pub(super) fn show_up_to(&self, high_watermark: i64) {
        self.high_watermark.store(high_watermark, Ordering::Release);
        self.log.set_high_watermark(high_watermark);
    }

    /// The log range that this replica reports for replication.
    pub(super) fn log_range(&self, last_epoch: i32) -> LogRange {
        let (start, end) = (self.log.log_start_offset(), self.log.log_end_offset());
        let kept = if self.fsync.load(Ordering::Acquire) { self.log.flushed_offset().min(end) } else { end };
        LogRange { start, end, acked_end: kept, last_epoch }
    }

    /// Checks whether an acks=all write is possible now.
    ///
    /// # Errors
    /// `NOT_ENOUGH_REPLICAS`; the caller must not append.
    pub(crate) fn check_acks_all(&self) -> Result<(), ErrorCode> {
        match &*lock(&self.role) {
            Role::Leader(office) => office.leader.check_acks_all(),
            // The log itself rejects writes on a non-leader.
            _ => Ok(()),
        }
    }

    /// Notifies the leader state and followers of an append, and registers `waiting` for the commit.
    pub(super) fn written(self: &Arc<Self>, written: &Written, mut waiting: Option<Waiting>) {
        if written.new_bytes > 0 {
            self.feeds.tell(self.key());
        }
        self.tell_leader(|office, _| {
            office.appended(written.new_bytes, written.ends_transaction);
            waiting.take().into_iter().for_each(|waiting| office.wait(waiting));
        });
        if let Some(waiting) = waiting {
            // This broker lost leadership in the meantime.
            tell_all(vec![waiting.refused(ErrorCode::NOT_LEADER_OR_FOLLOWER)]);
        }
    }

    /// Validates a follower's fetch on arrival and records the follower's position.
    pub(crate) fn fetched(self: &Arc<Self>, fetch: &FollowerFetch, log_start: i64) -> FetchDecision {
        let judged = self.tell_leader(|office, now_ms| {
            if office.leader.is_repeated_fetch(fetch) {
                // The follower may have rejected the batch as corrupt.
                self.suspect(fetch.offset);
            }
            let verdict = office.leader.on_fetch(now_ms, fetch, |epoch| self.end_of_epoch(epoch));
            if verdict == FetchDecision::Read {
                office.note_start(fetch.replica.broker_id, log_start);
            }
            verdict
        });
        let refused = || match check_leader_epoch(fetch.leader_epoch, self.leader_epoch()) {
            Err(error) => error,
            // The fetcher is not a known replica, so one side has stale metadata.
            Ok(()) if self.is_led() => ErrorCode::UNKNOWN_LEADER_EPOCH,
            Ok(()) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        };
        match judged.unwrap_or_else(|| FetchDecision::Rejected(refused())) {
            // A fetcher that sends no epoch cannot handle UNKNOWN_LEADER_EPOCH.
            FetchDecision::Rejected(ErrorCode::UNKNOWN_LEADER_EPOCH) if fetch.leader_epoch < 0 => {
                FetchDecision::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            }
            verdict => verdict,
        }
    }

    /// Subscribes a follower's feed to this partition until its session ends.
    pub(crate) fn tell_of_news(&self, feed: &Weak<Feed>) {
        self.feeds.register(feed);
    }

    /// Whether the high watermark has reached the start of this leader's epoch. Until then it may be below offsets
    /// that consumers have already seen, so it cannot be reported as the latest offset.
    pub(crate) fn knows_its_end(&self) -> bool {
        !self.is_replicated() || self.high_watermark() >= self.end_of_epoch(self.leader_epoch() - 1).end
    }

    pub(super) fn end_of_epoch(&self, epoch: i32) -> EpochEnd {
        let known = self.log.end_offset_for_epoch(epoch);
        // A log without epochs is empty.
        let (epoch, end) = known.unwrap_or((epoch, self.log_end_offset()));
        EpochEnd { epoch, end }
    }

    /// Applies the controller's response to an ISR proposal.
    pub(crate) fn isr_answered(self: &Arc<Self>, change: &IsrChange, outcome: Result<(), ErrorCode>) {
        self.tell_leader(|office, now_ms| office.leader.on_isr_response(now_ms, change.partition_epoch, outcome));
    }

    /// Checks for lagging ISR members and overdue ISR proposals.
    pub(crate) fn look_for_laggards(self: &Arc<Self>) {
        // Clear the flag first, so that later appends queue another check.
        self.is_watched.store(false, Ordering::Release);
        self.tell_leader(|office, _| office.review_isr());
    }

    /// Deletes the records before `offset`; followers then do the same. Returns the new log start offset. Blocks on
    /// the disk.
    pub(crate) fn delete_records(self: &Arc<Self>, offset: i64) -> Result<i64, StorageError> {
        let start = self.log.advance_log_start_offset(offset, wall_ms())?;
        if self.is_replicated() {
            self.tell_leader(|_, _| ());
            self.feeds.tell(self.key());
        }
        Ok(start)
    }

    /// The lowest log start offset among the leader and `followers`. `None` unless this broker leads a replicated
    /// partition.
    pub(crate) fn least_start(self: &Arc<Self>, followers: &[i32]) -> Option<i64> {
        self.tell_leader(|office, _| office.least_start(followers))
    }

    /// Notified whenever [`Partition::least_start`] may have changed.
    pub(crate) fn start_moves(self: &Arc<Self>) -> Option<Arc<Notify>> {
        self.tell_leader(|office, _| office.starts_moved())
    }
}

fn tell_all(settled: Vec<Settled>) {
    for (sender, outcome) in settled {
        // A dropped receiver means that the connection has closed.
        let _ = sender.send(outcome);
    }
}
