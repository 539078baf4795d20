//! A partition's replication role on this broker: only replica, leader or follower.
//!
//! With a single replica, appends do not take the role lock, because everything in the log is committed.

use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, Weak};

use foundation::mutex::lock;
use protocol::ErrorCode;
use state::cluster::{Image, IsrChange, NO_LEADER, PartitionState, Topic};
use state::replica::{
    Assignment, EpochEnd, FetchDecision, FollowerFetch, LeaderConfig, LogRange, PartitionFollower, PartitionLeader,
    TruncationGuard, check_leader_epoch,
};
use storage::StorageError;

use super::leader_state::{CommitWaiter, CompletedWaiter, LeaderState, NewlyReadable};
use super::log_start::UNSAVED_LOG_START;
use crate::append::LeaderAppend;
use crate::{AwaitedFollower, ChangeFeed, Partition, Trim};

/// This broker's role for a partition.
pub(crate) enum Role {
    /// No role has been assigned yet, or the role is changing.
    Unassigned,
    /// Leader and only replica.
    SoleReplica,
    Leader(Box<LeaderState>),
    Follower {
        /// The broker to fetch from, or [`NO_LEADER`].
        leader: i32,
        follower: PartitionFollower,
    },
}

impl Partition {
    /// Whether this broker is the leader.
    pub fn is_leader(&self) -> bool {
        self.is_leader.load(Ordering::Acquire)
    }

    /// Whether this broker is a follower or a leader with followers, as opposed to the partition's only replica.
    pub fn is_replicated(&self) -> bool {
        self.is_replicated.load(Ordering::Acquire)
    }

    /// Becomes leader, sole replica or follower, as the metadata `image` specifies. Blocks on the disk. The caller must
    /// pass images in order.
    ///
    /// # Errors
    /// A storage error from the log. The partition then serves no requests.
    pub(super) fn apply_state(
        self: &Arc<Self>,
        image: &Image,
        topic: &Topic,
        state: &PartitionState,
    ) -> Result<(), StorageError> {
        let (from, to) = (self.leader_epoch(), state.leader_epoch);
        self.log().ensure(from <= to, format_args!("the leader epoch would fall from {from} to {to}"))?;
        self.note_isr(state);
        self.unclean_epoch.store(state.unclean_epoch.unwrap_or(-1), Ordering::Release);
        if state.isr.contains(&self.shared.replication_queues.node_id) {
            self.in_sync_epoch.store(to, Ordering::Release);
        }
        if state.leader != self.shared.replication_queues.node_id {
            let guard = TruncationGuard::new(image, state, self.shared.replication_queues.node_id);
            self.become_follower(state.leader, state.leader_epoch, guard);
            self.note_missed_deletions(state);
            return Ok(());
        }
        let is_sole_replica = state.replicas.len() == 1;
        let is_same_epoch = self.is_leader() && self.leader_epoch() == state.leader_epoch;
        let was_sole_replica = is_same_epoch && !self.is_replicated();
        if is_sole_replica && was_sole_replica {
            return Ok(());
        }
        let assignment = Assignment::new(image, topic, state);
        if is_same_epoch && !was_sole_replica {
            self.update_leader_state(|leader_state, now_ms| leader_state.apply_assignment(now_ms, assignment));
            return Ok(());
        }
        if !is_same_epoch {
            self.catch_up_with_tier(state.leader_epoch)?;
        }
        if is_sole_replica { self.become_sole_leader(state.leader_epoch) } else { self.become_leader(assignment) }
    }

    /// Leads as the only replica.
    pub(crate) fn become_sole_leader(self: &Arc<Self>, leader_epoch: i32) -> Result<(), StorageError> {
        // Record where the new epoch starts only if the partition already had a role. A log that was never replicated
        // accepts appends of any epoch.
        if self.stop_fetching() {
            self.log().become_leader(leader_epoch)?;
        }
        self.change_role(leader_epoch, |_| {
            // With a single replica, every record is committed.
            self.log().set_high_watermark(i64::MAX);
            self.hidden_tail.reset();
            Role::SoleReplica
        });
        Ok(())
    }

    fn become_leader(self: &Arc<Self>, assignment: Assignment) -> Result<(), StorageError> {
        let leader_epoch = assignment.leader_epoch;
        // Stop fetching first. Otherwise records fetched from the previous leader could be appended after the offset at
        // which the new epoch starts.
        self.stop_fetching();
        let tail_repair = self.begin_tail_repair(leader_epoch);
        if tail_repair.is_none() {
            self.log().become_leader(leader_epoch)?;
        }
        let queues = &self.shared.replication_queues;
        let config = LeaderConfig { broker_id: queues.node_id, max_lag_ms: queues.lag_max_ms() };
        self.change_role(leader_epoch, |high_watermark| {
            let (now_ms, log) = (queues.clock.monotonic_ms(), self.log_range(leader_epoch));
            let leader = PartitionLeader::new(now_ms, config, assignment.clone(), log, high_watermark);
            // After a violation the log rejects writes, whatever the role.
            let _ = self.set_high_watermark_within(log, leader.high_watermark());
            let mut leader_state = LeaderState::new(leader, log, &assignment);
            leader_state.tail_repair = tail_repair;
            Role::Leader(Box::new(leader_state))
        });
        // This call also proposes any ISR change that is already due for the new leader.
        self.advance_high_watermark();
        Ok(())
    }

    pub(crate) fn become_follower(self: &Arc<Self>, leader: i32, leader_epoch: i32, guard: TruncationGuard) {
        if let Role::Follower { leader: current_leader, follower } = &mut *lock(&self.role)
            && (*current_leader, follower.leader_epoch()) == (leader, leader_epoch)
        {
            follower.set_guard(guard);
            return;
        }
        // Client writes are rejected from here on. A write that was already appended is acknowledged or failed under
        // either the old or the new role.
        self.log().become_follower();
        self.change_role(leader_epoch, |high_watermark| {
            // After a violation the log rejects writes, whatever the role.
            let _ = self.set_high_watermark(high_watermark.min(self.log_end_offset()));
            let mut follower = PartitionFollower::new(leader_epoch, high_watermark);
            follower.set_guard(guard);
            Role::Follower { leader, follower }
        });
        if leader != NO_LEADER {
            self.shared.replication_queues.add_follower(leader, Arc::clone(self));
        }
    }

    /// Stops following, if this is a follower. Returns whether the partition had a role.
    pub(crate) fn stop_fetching(&self) -> bool {
        // Follower appends hold the role lock, so no append is in progress once the lock is acquired.
        let mut role = lock(&self.role);
        let had_role = !matches!(*role, Role::Unassigned);
        if matches!(*role, Role::Follower { .. }) {
            *role = Role::Unassigned;
        }
        had_role
    }

    /// Replaces the role with the result of `new_role`, which is called with the current high watermark. Fails the
    /// requests that were waiting on the old leader role, and wakes waiting fetches.
    fn change_role(&self, leader_epoch: i32, new_role: impl FnOnce(i64) -> Role) {
        let mut role = lock(&self.role);
        let new = new_role(self.high_watermark());
        let (is_leader, is_replicated) = (!matches!(new, Role::Follower { .. }), !matches!(new, Role::SoleReplica));
        let old = std::mem::replace(&mut *role, new);
        self.leader_epoch.store(leader_epoch, Ordering::Release);
        self.is_replicated.store(is_replicated, Ordering::Release);
        let was_leader = self.is_leader.swap(is_leader, Ordering::AcqRel);
        drop(role);
        if let Role::Leader(mut leader_state) = old {
            complete_waiters(leader_state.fail_waiters(ErrorCode::NOT_LEADER_OR_FOLLOWER));
            leader_state.log_start_changed().notify_waiters();
        }
        if was_leader && !is_leader {
            self.durability_waiters.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        // Wake all fetches so that they see the new role.
        self.fetch_waiters.wake_all();
        self.feeds.notify(self.key());
    }

    /// Clears the role of a removed partition, which stops fetching for it.
    pub(crate) fn clear_role(&self) {
        let old = std::mem::replace(&mut *lock(&self.role), Role::Unassigned);
        self.is_leader.store(false, Ordering::Release);
        if let Role::Leader(leader_state) = old {
            leader_state.log_start_changed().notify_waiters();
        }
    }

    /// Fails all writes that are waiting to be committed, with `error`.
    pub(crate) fn fail_commit_waiters(&self, error: ErrorCode) {
        let failed = match &mut *lock(&self.role) {
            Role::Leader(leader_state) => leader_state.fail_waiters(error),
            _ => Vec::new(),
        };
        complete_waiters(failed);
    }

    /// Runs `update` on the leader state and then advances the high watermark, without releasing the role lock in
    /// between. Returns `None`, without calling `update`, unless this broker leads a replicated partition.
    fn update_leader_state<T>(self: &Arc<Self>, update: impl FnOnce(&mut LeaderState, u64) -> T) -> Option<T> {
        let now_ms = self.shared.replication_queues.clock.monotonic_ms();
        let mut role = lock(&self.role);
        let result = update(self.refresh_leader_state(&mut role, now_ms)?, now_ms);
        self.advance_high_watermark_and_unlock(role, now_ms);
        Some(result)
    }

    /// Advances the high watermark as far as the log and the ISR allow, completes the produce requests and wakes the
    /// fetches that were waiting, and proposes any ISR change that is due. Does nothing unless this broker leads a
    /// replicated partition.
    pub(crate) fn advance_high_watermark(self: &Arc<Self>) {
        let now_ms = self.shared.replication_queues.clock.monotonic_ms();
        let mut role = lock(&self.role);
        if self.refresh_leader_state(&mut role, now_ms).is_some() {
            self.advance_high_watermark_and_unlock(role, now_ms);
        }
    }

    /// Updates the leader state with the log's current offset range, and returns that state. Returns `None` if `role`
    /// has no leader state.
    fn refresh_leader_state<'a>(&self, role: &'a mut Role, now_ms: u64) -> Option<&'a mut LeaderState> {
        let Role::Leader(leader_state) = role else { return None };
        leader_state.update_log_range(now_ms, self.log_range(self.leader_epoch()));
        // A first upload and an eviction can happen without any fetch, if the partition is idle.
        leader_state.leader.set_tiered(self.backup.tiered_start_offset().is_some());
        Some(leader_state)
    }

    /// Does the work of `advance_high_watermark` with the role lock already held. Consumes the guard, so that it can
    /// release the lock before notifying waiters.
    fn advance_high_watermark_and_unlock(self: &Arc<Self>, mut role: MutexGuard<'_, Role>, now_ms: u64) {
        let queues = &self.shared.replication_queues;
        let Role::Leader(leader_state) = &mut *role else { return };
        let change = leader_state.next_isr_change(now_ms);
        let high_watermark = leader_state.leader.high_watermark();
        let before = self.high_watermark();
        if high_watermark != before && self.set_high_watermark(high_watermark).is_err() {
            // Nothing is acknowledged. The waiting requests fail when the partition fails over.
            return;
        }
        let readable = leader_state.newly_readable(before, high_watermark);
        let completed = leader_state.take_completed(self.log().durable_offset());
        let needs_later_check = leader_state.needs_later_isr_check(now_ms);
        drop(role);
        complete_waiters(completed);
        match readable {
            NewlyReadable::Nothing => {}
            NewlyReadable::Bytes(bytes) => self.fetch_waiters.add_bytes(bytes),
            NewlyReadable::Unknown => self.fetch_waiters.wake_all(),
        }
        if let Some(change) = change {
            queues.propose_isr_change((Arc::clone(self), change));
        }
        if needs_later_check && !self.is_lag_check_queued.swap(true, Ordering::AcqRel) {
            queues.queue_lag_check(Arc::clone(self));
        }
    }

    /// Gives the log that a move has just published the leader's high watermark, which may have advanced meanwhile.
    pub(crate) fn on_moved(&self) {
        if let Role::Leader(_) = &*lock(&self.role) {
            self.log().set_high_watermark(self.high_watermark());
        }
    }

    /// Returns the log's offset range for the replication protocol. If the partition requires fsync, only flushed
    /// records count toward `acked_end`.
    pub(super) fn log_range(&self, last_epoch: i32) -> LogRange {
        let (start, end) = (self.log().log_start_offset(), self.log().log_end_offset());
        let durable_end = if self.fsync.load(Ordering::Acquire) { self.log().durable_offset().min(end) } else { end };
        LogRange { start, end, acked_end: durable_end, last_epoch }
    }

    /// Checks whether an acks=all write is possible now.
    ///
    /// # Errors
    /// `NOT_ENOUGH_REPLICAS`; the caller must not append.
    pub fn check_acks_all(&self) -> Result<(), ErrorCode> {
        match &*lock(&self.role) {
            Role::Leader(leader_state) => leader_state.leader.check_acks_all(),
            // A sole replica needs no ISR check. On a non-leader, the append itself fails later.
            _ => Ok(()),
        }
    }

    /// Notifies the leader state and followers of an append, and registers `waiter` for the commit.
    pub(crate) fn on_append(self: &Arc<Self>, append: &LeaderAppend, mut waiter: Option<CommitWaiter>) {
        if append.new_bytes > 0 {
            self.feeds.notify(self.key());
        }
        self.update_leader_state(|leader_state, _| {
            leader_state.on_append(append.new_bytes, append.ends_transaction);
            waiter.take().into_iter().for_each(|waiter| leader_state.add_waiter(waiter));
        });
        if let Some(waiter) = waiter {
            // The closure above did not take the waiter, so this broker has lost leadership since the append.
            complete_waiters(vec![waiter.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER)]);
        }
    }

    /// Validates a follower's fetch on arrival and records the follower's position.
    pub fn on_follower_fetch(self: &Arc<Self>, fetch: &FollowerFetch, log_start: i64) -> FetchDecision {
        // A follower without records, or behind the local log, skips what tiered storage has.
        let tiered_end = self.replication_start_offset();
        let is_moved =
            fetch.offset < self.log().log_start_offset() || fetch.last_epoch < 0 && fetch.offset < tiered_end;
        if is_moved && self.tier().is_some() && self.is_leader() && fetch.leader_epoch == self.leader_epoch() {
            return FetchDecision::Rejected(ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE);
        }
        let leader_decision = self.update_leader_state(|leader_state, now_ms| {
            if let Some(restart) = leader_state.leader.restart_of_empty_log(fetch, log_start, tiered_end) {
                return FetchDecision::Diverging(restart);
            }
            if leader_state.leader.is_repeated_fetch(fetch) {
                // The follower fetches the same offset again, perhaps because it rejected the batch there as corrupt.
                // Have the local copy of that batch checked.
                self.request_verification(fetch.offset);
                if self.log().damage().iter().any(|damage| damage.offsets.contains(&fetch.offset)) {
                    leader_state.leader.on_fetch_of_damage(fetch.replica.broker_id);
                }
            }
            let decision = leader_state.leader.on_fetch(now_ms, fetch, |epoch| self.end_of_epoch(epoch));
            let decision = leader_state.stop_at_implausible_tail(fetch, decision);
            if decision == FetchDecision::Read {
                leader_state.record_follower_log_start(fetch.replica.broker_id, log_start);
            } else if decision == FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE) {
                // It has yet to reset its log, which a full disk may prevent for as long as it stays full.
                leader_state.record_follower_log_start(fetch.replica.broker_id, UNSAVED_LOG_START);
            }
            decision
        });
        let restarts_empty_log = fetch.last_epoch < 0 && matches!(leader_decision, Some(FetchDecision::Diverging(_)));
        if leader_decision == Some(FetchDecision::Read) || restarts_empty_log {
            self.adopt_log_start(fetch.replica.broker_id, log_start);
        }
        let rejection_code = || match check_leader_epoch(fetch.leader_epoch, self.leader_epoch()) {
            Err(error) => error,
            // This broker leads but does not know the fetcher as a replica, so one of the two brokers has stale
            // metadata.
            Ok(()) if self.is_leader() => ErrorCode::UNKNOWN_LEADER_EPOCH,
            Ok(()) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        };
        match leader_decision.unwrap_or_else(|| FetchDecision::Rejected(rejection_code())) {
            // A fetcher that sends no epoch cannot handle UNKNOWN_LEADER_EPOCH.
            FetchDecision::Rejected(ErrorCode::UNKNOWN_LEADER_EPOCH) if fetch.leader_epoch < 0 => {
                FetchDecision::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            }
            // ListOffsets would name the start of tiered storage, and not that of the local log.
            FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE)
                if fetch.offset <= self.log().log_start_offset() && self.tier().is_some() =>
            {
                FetchDecision::Rejected(ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE)
            }
            decision => decision,
        }
    }

    /// On the leader, the followers that have all committed records, but cannot fetch the next because they are damaged.
    pub fn followers_stuck_at_damage(&self) -> Vec<i32> {
        let damage = self.log().damage();
        let Role::Leader(leader_state) = &*lock(&self.role) else { return Vec::new() };
        let leader = &leader_state.leader;
        let is_stuck = |end: i64| end >= leader.high_watermark() && damage.iter().any(|it| it.offsets.contains(&end));
        leader.follower_ends().filter(|(_, end)| is_stuck(*end)).map(|(id, _)| id).collect()
    }

    /// Reports this partition's changes to `feed` until the follower's fetch session ends.
    pub fn subscribe_feed(&self, feed: &Weak<ChangeFeed>) {
        self.feeds.register(feed);
    }

    /// Whether the high watermark has reached the start of this leader's epoch. Until then it may be below offsets
    /// that consumers have already seen, so it cannot be reported as the latest offset.
    pub fn is_high_watermark_current(&self) -> bool {
        !self.is_replicated() || self.high_watermark() >= self.end_of_epoch(self.leader_epoch() - 1).end
    }

    /// The leader epoch of the last unclean election. Offsets from before it may have other records now.
    pub fn unclean_epoch(&self) -> Option<i32> {
        Some(self.unclean_epoch.load(Ordering::Acquire)).filter(|epoch| *epoch >= 0)
    }

    pub(crate) fn end_of_epoch(&self, epoch: i32) -> EpochEnd {
        let known = self.log().end_offset_for_epoch(epoch);
        // A log that has recorded no leader epochs is empty, so fall back to its end offset.
        let (epoch, end) = known.unwrap_or((epoch, self.log_end_offset()));
        EpochEnd { epoch, end }
    }

    /// Applies the controller's response to an ISR proposal.
    pub fn on_isr_response(self: &Arc<Self>, change: &IsrChange, outcome: Result<(), ErrorCode>) {
        self.update_leader_state(|leader_state, now_ms| {
            leader_state.leader.on_isr_response(now_ms, change.partition_epoch, outcome)
        });
    }

    /// Checks for lagging ISR members and overdue ISR proposals.
    pub fn check_lagging_replicas(self: &Arc<Self>) {
        // Clear the flag first, so that later appends queue another check.
        self.is_lag_check_queued.store(false, Ordering::Release);
        self.update_leader_state(|leader_state, _| leader_state.request_isr_check());
    }

    /// Deletes the records before `offset`; followers then do the same. Returns the new log start offset. Blocks on
    /// the disk.
    pub fn delete_records(self: &Arc<Self>, offset: i64, trim: Trim) -> Result<i64, StorageError> {
        // The metadata has the start of tiered storage.
        if !matches!(trim, Trim::TieredStart) {
            self.expect_deletion(offset);
        }
        // The log start offset may have moved even if this fails.
        let start = self.write_log(|_| self.trim_to(offset, trim));
        if self.is_replicated() {
            self.advance_high_watermark();
            self.feeds.notify(self.key());
        }
        start
    }

    /// Waits until the logs of the leader and of `awaited_followers` all start at or after `start`, and returns the lowest
    /// start offset among them.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if leadership moves first, because the new leader may still have the deleted records.
    pub async fn await_low_watermark(
        &self,
        start: i64,
        awaited_followers: impl Fn() -> Vec<AwaitedFollower>,
    ) -> Result<i64, ErrorCode> {
        loop {
            let followers = awaited_followers();
            let changed = match &*lock(&self.role) {
                Role::SoleReplica => return Ok(start),
                Role::Leader(leader_state) => match leader_state.low_watermark(&followers) {
                    low_watermark if low_watermark >= start => return Ok(low_watermark),
                    _ => leader_state.log_start_changed().notified_owned(),
                },
                Role::Follower { .. } | Role::Unassigned => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            };
            changed.await;
        }
    }
}

fn complete_waiters(completed: Vec<CompletedWaiter>) {
    for (sender, outcome) in completed {
        // A dropped receiver means that the connection has closed.
        let _ = sender.send(outcome);
    }
}
