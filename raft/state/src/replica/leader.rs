//! The leader's side of replication: follower progress, the high watermark and ISR changes.

use protocol::ErrorCode;

use super::isr_request::IsrRequest;
use super::log_range::{EpochEnd, LogRange, check_leader_epoch};
use super::partition_metadata::{Assignment, Replica};
use crate::cluster::{BrokerIncarnation, IsrChange};

/// The leader's settings.
#[derive(Clone, Copy, Debug)]
pub struct LeaderConfig {
    /// The node.id of this broker.
    pub broker_id: i32,
    /// `replica.lag.time.max.ms`: a follower that has not caught up for this long is removed from the ISR.
    pub max_lag_ms: u64,
}

/// A follower's fetch request for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The follower's broker ID and epoch.
    pub replica: BrokerIncarnation,
    /// The leader epoch that the follower knows.
    pub leader_epoch: i32,
    /// The fetch offset, which acknowledges all records below it.
    pub offset: i64,
    /// The epoch of the follower's last record, or -1 if it has none.
    pub last_epoch: i32,
}

/// The leader's decision on a follower's fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchDecision {
    /// Return the records from the fetch offset up to the log end.
    Read,
    /// Return no records, because the two logs diverge. The value is a leader epoch and its end offset in the leader's
    /// log; the follower's log differs from that offset on, or from an earlier one.
    Diverging(EpochEnd),
    /// Return this error instead of records.
    Rejected(ErrorCode),
}

/// A leader's state for one leader epoch.
///
/// To become leader, the caller stops fetching, then reads the log end offset and records the epoch's start in the log.
/// Records below [`PartitionLeader::high_watermark`] are committed and may be served and acknowledged. Every method
/// with a `now_ms` parameter may advance the high watermark.
#[derive(Clone, Debug)]
pub struct PartitionLeader {
    config: LeaderConfig,
    assignment: Assignment,
    /// The log end offset at the start of this epoch.
    epoch_start: i64,
    log: LogRange,
    high_watermark: i64,
    followers: Vec<FollowerProgress>,
    isr_request: IsrRequest,
    is_tiered: bool,
}

/// A follower's replication progress.
#[derive(Clone, Debug)]
struct FollowerProgress {
    replica: Replica,
    last_fetch: Option<LastFetch>,
    /// When the follower was last caught up with the leader's log end.
    caught_up_ms: Option<u64>,
    /// The time at which the follower left the ISR, set only if its broker was alive and this leader had not proposed
    /// the removal. Such a follower may have a failed disk, so `is_eligible` delays its return.
    left_isr_ms: Option<u64>,
    /// The broker epoch and offset of its last fetch in the ISR, until either changes. While the high watermark stands
    /// still, only this tells a follower that cannot append from one that has caught up.
    left_isr_at: Option<(i64, i64)>,
    /// The log start offset that the follower last reported.
    log_start: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct LastFetch {
    broker_epoch: i64,
    offset: i64,
    at_ms: u64,
    leader_end: i64,
}

impl FollowerProgress {
    fn is_caught_up(&self, log_end: i64, since_ms: u64) -> bool {
        let is_at_end = self.last_fetch.is_some_and(|last_fetch| last_fetch.offset >= log_end);
        is_at_end || self.caught_up_ms.is_some_and(|caught_up_ms| caught_up_ms >= since_ms)
    }

    /// Whether the follower may join the ISR: it is active and has fetched with its registered broker epoch. A follower
    /// that left the ISR on its own, as after a disk failure, must first catch up again, or wait for
    /// `replica.lag.time.max.ms` if it has nothing to fetch. Fetching alone does not show that it has recovered,
    /// because a follower with a full disk keeps fetching.
    fn is_eligible(&self, since_ms: u64) -> bool {
        let incarnation = self.replica.incarnation;
        let is_fetching = |last_fetch: LastFetch| {
            let has_resumed = self
                .left_isr_ms
                .is_none_or(|left_isr_ms| self.caught_up_ms > Some(left_isr_ms) || left_isr_ms < since_ms);
            last_fetch.broker_epoch == incarnation.broker_epoch && has_resumed
        };
        self.replica.is_active && self.last_fetch.is_some_and(is_fetching)
    }
}

impl PartitionLeader {
    /// Becomes leader with the high watermark that this replica had as a follower. The high watermark does not advance
    /// until every ISR member has fetched.
    pub fn new(
        now_ms: u64,
        config: LeaderConfig,
        assignment: Assignment,
        log: LogRange,
        high_watermark: i64,
    ) -> PartitionLeader {
        let mut leader = PartitionLeader {
            config,
            followers: Vec::new(),
            epoch_start: log.end,
            high_watermark: high_watermark.clamp(log.start, log.end),
            log,
            isr_request: IsrRequest::default(),
            is_tiered: false,
            assignment: Assignment { isr: Vec::new(), ..assignment.clone() },
        };
        leader.update_assignment(now_ms, assignment);
        leader
    }

    /// The leader epoch.
    pub fn leader_epoch(&self) -> i32 {
        self.assignment.leader_epoch
    }

    /// The high watermark. It never decreases.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Applies new metadata about the partition or its brokers. Stale metadata is ignored. So is metadata for a
    /// different leader epoch, which needs a new [`PartitionLeader`].
    pub fn update_assignment(&mut self, now_ms: u64, assignment: Assignment) {
        let old = &self.assignment;
        if assignment.leader_epoch != old.leader_epoch || assignment.partition_epoch < old.partition_epoch {
            return;
        }
        let has_pending_proposal = self.isr_request.is_pending();
        if assignment.partition_epoch > old.partition_epoch {
            self.isr_request = IsrRequest::default();
        }
        let others =
            assignment.replicas.iter().filter(|replica| replica.incarnation.broker_id != self.config.broker_id);
        let followers = others.map(|replica| {
            let id = replica.incarnation.broker_id;
            let previous = self.followers.iter().find(|follower| follower.replica.incarnation.broker_id == id);
            let (last_fetch, caught_up_ms) =
                previous.map_or((None, None), |previous| (previous.last_fetch, previous.caught_up_ms));
            let leaves_isr = old.isr.contains(&id) && !assignment.isr.contains(&id);
            let left_isr_ms = match leaves_isr && replica.is_active && !has_pending_proposal {
                // The leader may learn of a restart only when the follower is active again.
                _ if previous.is_some_and(|previous| previous.replica.incarnation != replica.incarnation) => None,
                true => Some(now_ms),
                false => previous.and_then(|previous| previous.left_isr_ms),
            };
            // A new ISR member gets the full `replica.lag.time.max.ms` to catch up.
            let joins_isr = assignment.isr.contains(&id) && !old.isr.contains(&id);
            let caught_up_ms = if joins_isr { Some(now_ms) } else { caught_up_ms };
            let log_start = previous.and_then(|previous| previous.log_start);
            let left_isr_at = match leaves_isr {
                true => last_fetch.map(|fetch| (fetch.broker_epoch, fetch.offset)),
                false => previous.and_then(|previous| previous.left_isr_at),
            };
            FollowerProgress { replica: *replica, last_fetch, caught_up_ms, left_isr_ms, left_isr_at, log_start }
        });
        self.followers = followers.collect();
        self.assignment = assignment;
        self.advance_high_watermark(now_ms);
    }

    /// Updates the local log's offsets after an append, a flush or a change of the log start offset.
    pub fn on_log_changed(&mut self, now_ms: u64, log: LogRange) {
        // Incremental fetch requests omit idle partitions, so no fetch may have refreshed `caught_up_ms`. An ISR member
        // that had reached the old log end was caught up until this moment, so its lag starts now.
        for follower in &mut self.followers {
            let was_at_end = follower.last_fetch.is_some_and(|last_fetch| last_fetch.offset >= self.log.end);
            if was_at_end && self.assignment.isr.contains(&follower.replica.incarnation.broker_id) {
                follower.caught_up_ms = follower.caught_up_ms.max(Some(now_ms));
            }
        }
        self.log = log;
        // Only committed records are ever deleted.
        self.high_watermark = self.high_watermark.max(log.start);
        self.advance_high_watermark(now_ms);
    }

    /// Validates a follower's fetch and records its progress. Call it when the fetch arrives, not when a delayed fetch
    /// is re-evaluated. `end_of_epoch` looks up where a leader epoch ends in the local log.
    pub fn on_fetch(
        &mut self,
        now_ms: u64,
        fetch: &FollowerFetch,
        end_of_epoch: impl FnOnce(i32) -> EpochEnd,
    ) -> FetchDecision {
        if let Err(error) = check_leader_epoch(fetch.leader_epoch, self.assignment.leader_epoch) {
            return FetchDecision::Rejected(error);
        }
        let id = fetch.replica.broker_id;
        let is_outside_isr = !self.assignment.isr.contains(&id);
        let is_stuck_outside_isr = is_outside_isr && self.is_repeated_fetch(fetch);
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.replica.incarnation.broker_id == id)
        else {
            // The fetching broker is not a known replica, so the leader or the follower has stale metadata.
            return FetchDecision::Rejected(ErrorCode::UNKNOWN_LEADER_EPOCH);
        };
        let last_broker_epoch = follower.last_fetch.map_or(-1, |fetch| fetch.broker_epoch);
        if fetch.replica.broker_epoch < follower.replica.incarnation.broker_epoch.max(last_broker_epoch) {
            // The fetch was sent before the follower restarted, and the follower may have lost records since.
            return FetchDecision::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        if fetch.offset < self.log.start {
            return FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        if fetch.last_epoch >= 0 {
            let local_epoch_end = end_of_epoch(fetch.last_epoch);
            if local_epoch_end.epoch < fetch.last_epoch || local_epoch_end.end < fetch.offset {
                return FetchDecision::Diverging(local_epoch_end);
            }
            // The epochs below the log start offset are gone, so nothing shows whether the follower's last records were ever
            // committed. If not, its producer state would take their retries for duplicates, so it must truncate fully.
            let is_unknown = local_epoch_end.end <= self.log.start && fetch.last_epoch < self.assignment.leader_epoch;
            if is_unknown && is_outside_isr {
                return FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE);
            }
        } else if fetch.offset > self.log.end {
            return FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        let leader_end = self.log.end;
        let caught_up_ms = match follower.last_fetch {
            _ if fetch.offset >= leader_end => Some(now_ms),
            // The follower has reached the offset that was the leader's log end at the follower's previous fetch, so it
            // was caught up as of that fetch. Under steady load a follower never gets closer than that.
            Some(before) if fetch.offset >= before.leader_end => Some(before.at_ms),
            _ => None,
        };
        // A follower outside the ISR that repeats its fetch offset is failing to append. Mark it as not caught up;
        // otherwise it would hold back the high watermark, which also waits for caught-up followers outside the ISR.
        follower.caught_up_ms = if is_stuck_outside_isr { None } else { follower.caught_up_ms.max(caught_up_ms) };
        let broker_epoch = fetch.replica.broker_epoch;
        follower.left_isr_at.take_if(|position| *position != (broker_epoch, fetch.offset));
        // Store the offset even if it is lower than that of the previous fetch, because the follower may have lost
        // records.
        follower.last_fetch = Some(LastFetch { broker_epoch, offset: fetch.offset, at_ms: now_ms, leader_end });
        self.advance_high_watermark(now_ms);
        FetchDecision::Read
    }

    /// Where a follower's empty log must start again, if it starts later than this log and than `tiered_end`. Call before
    /// [`PartitionLeader::on_fetch`], which would accept it.
    ///
    /// Such a log has no epoch to compare. The records that it deleted may have been given up since, as in an unclean election,
    /// and their offsets used again. It would never fetch the new records, and would delete them everywhere once it leads.
    pub fn restart_of_empty_log(&self, fetch: &FollowerFetch, log_start: i64, tiered_end: i64) -> Option<EpochEnd> {
        let (id, epoch) = (fetch.replica.broker_id, self.assignment.leader_epoch);
        let is_empty = fetch.last_epoch < 0 && !(0..fetch.offset).contains(&log_start);
        let skips_records = (self.log.start.max(tiered_end) + 1..=self.log.end).contains(&fetch.offset);
        // These have matched the log since records were last given up.
        let is_verified = || self.assignment.electable.contains(&id) || self.may_be_in_isr(id);
        let is_follower = || self.followers.iter().any(|follower| follower.replica.incarnation.broker_id == id);
        (is_empty && skips_records && fetch.leader_epoch == epoch && is_follower() && !is_verified())
            .then_some(EpochEnd { epoch, end: self.log.start })
    }

    /// Records the log start offset of an accepted fetch. A follower joins the ISR only once that has reached the leader's,
    /// or its election would bring deleted records back. It is negative while the follower cannot save it.
    pub fn on_follower_log_start(&mut self, broker_id: i32, log_start: i64) {
        let follower = self.followers.iter_mut().find(|follower| follower.replica.incarnation.broker_id == broker_id);
        follower.into_iter().for_each(|follower| follower.log_start = Some(log_start));
    }

    /// Records that a follower repeats its fetch because this log is damaged there. It may join the ISR, and so take over.
    pub fn on_fetch_of_damage(&mut self, broker_id: i32) {
        let follower = self.followers.iter_mut().find(|follower| follower.replica.incarnation.broker_id == broker_id);
        follower.into_iter().for_each(|follower| follower.left_isr_at = None);
    }

    /// Whether the replica is in the ISR, or in a proposal that the controller may have accepted.
    pub fn may_be_in_isr(&self, broker_id: i32) -> bool {
        self.assignment.isr.contains(&broker_id) || self.isr_request.may_include(broker_id)
    }

    /// Once the metadata has a tiered partition's log start offset, each replica evicts for itself, so theirs need not match.
    pub fn set_tiered(&mut self, is_tiered: bool) {
        self.is_tiered = is_tiered;
    }

    /// Whether the follower repeats its previous fetch offset although records were available, which means that it did
    /// not append them. Call before [`PartitionLeader::on_fetch`].
    pub fn is_repeated_fetch(&self, fetch: &FollowerFetch) -> bool {
        let follower =
            self.followers.iter().find(|follower| follower.replica.incarnation.broker_id == fetch.replica.broker_id);
        let before = follower.and_then(|follower| follower.last_fetch);
        before.is_some_and(|before| before.offset == fetch.offset && before.offset < before.leader_end)
    }

    /// Whether a follower may become eligible for the ISR only because time passes. An idle partition gets no fetches, so
    /// the caller must then call [`PartitionLeader::next_isr_change`] again later.
    pub fn has_waiting_follower(&self, now_ms: u64) -> bool {
        let since_ms = now_ms.saturating_sub(self.config.max_lag_ms);
        self.followers.iter().any(|follower| {
            follower.left_isr_ms.is_some_and(|left_isr_ms| left_isr_ms >= since_ms)
                && !self.assignment.isr.contains(&follower.replica.incarnation.broker_id)
        })
    }

    /// Returns the followers that have fetched, each with its log end offset.
    pub fn follower_ends(&self) -> impl Iterator<Item = (i32, i64)> {
        let end_of =
            |follower: &FollowerProgress| Some((follower.replica.incarnation.broker_id, follower.last_fetch?.offset));
        self.followers.iter().filter_map(end_of)
    }

    /// Returns the in-sync followers that have all records below `offset`, each with its log end offset.
    pub fn followers_reaching(&self, offset: i64) -> impl Iterator<Item = (i32, i64)> {
        self.follower_ends().filter(move |(id, end)| *end >= offset && self.assignment.isr.contains(id))
    }

    /// Checks that the ISR is large enough for an acks=all write.
    ///
    /// # Errors
    /// `NOT_ENOUGH_REPLICAS`; the caller must not append the records.
    pub fn check_acks_all(&self) -> Result<(), ErrorCode> {
        if self.is_below_min_isr() { Err(ErrorCode::NOT_ENOUGH_REPLICAS) } else { Ok(()) }
    }

    /// Returns the acks=all result for records appended in `leader_epoch` and ending at `end`, or `None` while they are
    /// uncommitted.
    ///
    /// The epoch is checked because another leader may have written to the same offsets since. A retried batch that was
    /// detected as a duplicate must also wait for this result, because the original may still be uncommitted.
    pub fn acks_all_result(&self, leader_epoch: i32, end: i64) -> Option<Result<(), ErrorCode>> {
        if leader_epoch != self.assignment.leader_epoch {
            return Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        if self.high_watermark < end {
            return None;
        }
        Some(if self.is_below_min_isr() { Err(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND) } else { Ok(()) })
    }

    /// Returns the ISR change to propose now, if any. The caller must then call [`PartitionLeader::on_isr_response`],
    /// even if no response arrives.
    pub fn next_isr_change(&mut self, now_ms: u64) -> Option<IsrChange> {
        let mut isr_request = std::mem::take(&mut self.isr_request);
        let next = isr_request.next(now_ms, || self.desired_isr(now_ms));
        self.isr_request = isr_request;
        if next.is_some() {
            // A proposed member counts toward the high watermark from now on.
            self.advance_high_watermark(now_ms);
        }
        next
    }

    /// Processes the controller's response to the ISR proposal that was based on `partition_epoch`. Pass
    /// `REQUEST_TIMED_OUT` for any unknown outcome.
    pub fn on_isr_response(&mut self, now_ms: u64, partition_epoch: i32, outcome: Result<(), ErrorCode>) {
        let mut isr_request = std::mem::take(&mut self.isr_request);
        let unchanged = || self.isr_change(|id| self.assignment.isr.contains(&id));
        isr_request.on_response(now_ms, partition_epoch, outcome, unchanged);
        self.isr_request = isr_request;
        self.advance_high_watermark(now_ms);
    }

    fn desired_isr(&self, now_ms: u64) -> Option<IsrChange> {
        let since_ms = now_ms.saturating_sub(self.config.max_lag_ms);
        let belongs_in_isr = |id: i32| {
            let Some(follower) = self.followers.iter().find(|follower| follower.replica.incarnation.broker_id == id)
            else {
                return true;
            };
            if self.assignment.isr.contains(&id) {
                return follower.is_caught_up(self.log.end, since_ms);
            }
            // To join the ISR, the follower must reach both the high watermark and the start of this leader epoch. The
            // previous leader may have committed records above this leader's high watermark, and the follower must not
            // become leader without them.
            let min_offset = self.high_watermark.max(self.epoch_start);
            follower.is_eligible(since_ms)
                && follower.last_fetch.is_some_and(|last_fetch| last_fetch.offset >= min_offset)
                && follower.left_isr_at.is_none_or(|(_, offset)| offset >= self.log.end)
                && follower.log_start.is_none_or(|start| start >= self.log.start || self.is_tiered && start >= 0)
        };
        let change = self.isr_change(belongs_in_isr);
        let is_same = change.isr.len() == self.assignment.isr.len()
            && change.isr.iter().all(|incarnation| self.assignment.isr.contains(&incarnation.broker_id));
        (!is_same || self.assignment.is_recovering || self.assignment.awaits_confirmation).then_some(change)
    }

    fn isr_change(&self, is_member: impl Fn(i32) -> bool) -> IsrChange {
        let members = self.assignment.replicas.iter().filter(|replica| is_member(replica.incarnation.broker_id));
        IsrChange {
            leader_epoch: self.assignment.leader_epoch,
            partition_epoch: self.assignment.partition_epoch,
            isr: members.map(|replica| replica.incarnation).collect(),
        }
    }

    fn is_below_min_isr(&self) -> bool {
        self.assignment.isr.len() < self.assignment.min_isr
    }

    /// Advances the high watermark to the offset reached by all replicas that are, or may be, in the ISR.
    fn advance_high_watermark(&mut self, now_ms: u64) {
        if self.is_below_min_isr() || self.assignment.awaits_confirmation {
            // Do not advance. Replicas that have left the ISR remain eligible for election only as long as they have
            // every committed record, so nothing may be committed without them.
            return;
        }
        let since_ms = now_ms.saturating_sub(self.config.max_lag_ms);
        let is_waited_for = |follower: &&FollowerProgress| {
            self.may_be_in_isr(follower.replica.incarnation.broker_id)
                // Also wait for a caught-up follower outside the ISR. Otherwise the high watermark could stay ahead of
                // that follower forever, and it could never join the ISR.
                || (follower.is_eligible(since_ms) && follower.is_caught_up(self.log.end, since_ms))
        };
        let awaited = self.followers.iter().filter(is_waited_for);
        let fetch_offsets = awaited.map(|follower| follower.last_fetch.map_or(0, |last_fetch| last_fetch.offset));
        self.high_watermark = fetch_offsets.fold(self.log.acked_end, i64::min).max(self.high_watermark);
        assert!(self.log.start <= self.high_watermark, "the high watermark is below the log start offset");
    }
}
