//! A partition's leader.

use protocol::ErrorCode;

use super::assignment::{Assignment, Replica};
use super::isr_request::IsrRequest;
use super::log_range::{EpochEnd, LogRange, check_leader_epoch};
use crate::cluster::{BrokerRun, IsrChange};

/// Who leads, and how patiently.
#[derive(Clone, Copy, Debug)]
pub struct LeaderConfig {
    /// The node.id of this broker.
    pub broker_id: i32,
    /// `replica.lag.time.max.ms`: who has not caught up for so long leaves the ISR.
    pub lag_max_ms: u64,
}

/// What a follower asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    /// Who it is, in which run.
    pub replica: BrokerRun,
    /// The epoch of the leader it follows.
    pub leader_epoch: i32,
    /// The end of its log: it answers for all before.
    pub offset: i64,
    /// The epoch of its last record, or -1 if it has none.
    pub last_epoch: i32,
}

/// What a follower's fetch gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchVerdict {
    /// Records from its offset on, up to the end of the log.
    Read,
    /// No records: its log is another one from somewhere before this end.
    Diverging(EpochEnd),
    /// An error.
    Refused(ErrorCode),
}

/// One epoch of leading a partition.
///
/// Whoever takes office stops fetching first, reads the end of the log then, and has the log remember that the epoch
/// begins there. Records are committed, and may be shown and acknowledged, below [`PartitionLeader::high_watermark`];
/// look at it again after every call that is given the time.
#[derive(Clone, Debug)]
pub struct PartitionLeader {
    config: LeaderConfig,
    assignment: Assignment,
    /// Where the log ended when the epoch began.
    epoch_start: i64,
    log: LogRange,
    high_watermark: i64,
    followers: Vec<Progress>,
    request: IsrRequest,
}

/// How far a follower is.
#[derive(Clone, Debug)]
struct Progress {
    replica: Replica,
    fetched: Option<Fetched>,
    /// When it last had all that the leader had.
    caught_up_ms: Option<u64>,
    /// When it was taken out of the ISR although it lives and we did not ask for that: its disk may have failed.
    gave_up_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Fetched {
    broker_epoch: i64,
    offset: i64,
    at_ms: u64,
    leader_end: i64,
}

impl Progress {
    fn is_caught_up(&self, log_end: i64, since_ms: u64) -> bool {
        let is_at_end = self.fetched.is_some_and(|fetched| fetched.offset >= log_end);
        is_at_end || self.caught_up_ms.is_some_and(|caught_up_ms| caught_up_ms >= since_ms)
    }

    /// Whether it is known to be the run of the broker that the cluster knows, and may be in sync. Who gave up has to show
    /// first that it still follows; who has nothing to fetch cannot, and is believed after a while.
    fn is_eligible(&self, since_ms: u64) -> bool {
        let run = self.replica.run;
        let follows = |fetched: Fetched| {
            let goes_on = self.gave_up_ms.is_none_or(|gave_up_ms| fetched.at_ms > gave_up_ms || gave_up_ms < since_ms);
            fetched.broker_epoch == run.broker_epoch && goes_on
        };
        self.replica.is_active && self.fetched.is_some_and(follows)
    }
}

impl PartitionLeader {
    /// Takes office with the high watermark that this replica had as a follower. It stays there until every member of
    /// the ISR has fetched.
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
            request: IsrRequest::default(),
            assignment: Assignment { isr: Vec::new(), ..assignment.clone() },
        };
        leader.follow(now_ms, assignment);
        leader
    }

    /// The epoch it leads in.
    pub fn leader_epoch(&self) -> i32 {
        self.assignment.leader_epoch
    }

    /// Up to where records are committed. It never goes back.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Takes what the image says now, of this partition or of the brokers that hold it. Another leader epoch is another
    /// [`PartitionLeader`]; what is older than what it knows is passed over.
    pub fn follow(&mut self, now_ms: u64, assignment: Assignment) {
        let old = &self.assignment;
        if assignment.leader_epoch != old.leader_epoch || assignment.partition_epoch < old.partition_epoch {
            return;
        }
        let is_ours = self.request.is_open();
        if assignment.partition_epoch > old.partition_epoch {
            self.request = IsrRequest::default();
        }
        let others = assignment.replicas.iter().filter(|replica| replica.run.broker_id != self.config.broker_id);
        let followers = others.map(|replica| {
            let id = replica.run.broker_id;
            let known = self.followers.iter().find(|follower| follower.replica.run.broker_id == id);
            let (fetched, caught_up_ms) = known.map_or((None, None), |known| (known.fetched, known.caught_up_ms));
            let leaves = old.isr.contains(&id) && !assignment.isr.contains(&id);
            let gave_up_ms = match leaves && replica.is_active && !is_ours {
                true => Some(now_ms),
                false => known.and_then(|known| known.gave_up_ms),
            };
            // Who joins gets its time to catch up.
            let joins = assignment.isr.contains(&id) && !old.isr.contains(&id);
            let caught_up_ms = if joins { Some(now_ms) } else { caught_up_ms };
            Progress { replica: *replica, fetched, caught_up_ms, gave_up_ms }
        });
        self.followers = followers.collect();
        self.assignment = assignment;
        self.advance(now_ms);
    }

    /// Takes note of how far its own log is: after an append, a flush, or when its start has moved.
    pub fn grown(&mut self, now_ms: u64, log: LogRange) {
        // An incremental fetch session does not name an idle partition, so no fetch has refreshed `caught_up_ms`. An
        // ISR member at the old log end was caught up until this moment: its lag starts now.
        for follower in &mut self.followers {
            let was_at_end = follower.fetched.is_some_and(|fetched| fetched.offset >= self.log.end);
            if was_at_end && self.assignment.isr.contains(&follower.replica.run.broker_id) {
                follower.caught_up_ms = follower.caught_up_ms.max(Some(now_ms));
            }
        }
        self.log = log;
        self.advance(now_ms);
    }

    /// Judges a follower's fetch, and learns from it how far the follower is. Call it when the fetch arrives, not when
    /// a parked one is looked at again. `end_of_epoch` asks the log.
    pub fn fetched(
        &mut self,
        now_ms: u64,
        fetch: &FollowerFetch,
        end_of_epoch: impl FnOnce(i32) -> EpochEnd,
    ) -> FetchVerdict {
        if let Err(error) = check_leader_epoch(fetch.leader_epoch, self.assignment.leader_epoch) {
            return FetchVerdict::Refused(error);
        }
        let id = fetch.replica.broker_id;
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.replica.run.broker_id == id) else {
            // One of us has old metadata.
            return FetchVerdict::Refused(ErrorCode::UNKNOWN_LEADER_EPOCH);
        };
        let seen = follower.fetched.map_or(-1, |fetched| fetched.broker_epoch);
        if fetch.replica.broker_epoch < follower.replica.run.broker_epoch.max(seen) {
            // A run that is over: the next one may have lost what this one had.
            return FetchVerdict::Refused(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        if fetch.offset < self.log.start {
            return FetchVerdict::Refused(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        if fetch.last_epoch >= 0 {
            let ours = end_of_epoch(fetch.last_epoch);
            if ours.epoch < fetch.last_epoch || ours.end < fetch.offset {
                return FetchVerdict::Diverging(ours);
            }
        } else if fetch.offset > self.log.end {
            return FetchVerdict::Refused(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        let leader_end = self.log.end;
        let caught_up_ms = match follower.fetched {
            _ if fetch.offset >= leader_end => Some(now_ms),
            // It has all that there was when it last asked. Under steady load it never has more.
            Some(before) if fetch.offset >= before.leader_end => Some(before.at_ms),
            _ => None,
        };
        follower.caught_up_ms = follower.caught_up_ms.max(caught_up_ms);
        let broker_epoch = fetch.replica.broker_epoch;
        // It may be less than before: the follower has lost records, and says so.
        follower.fetched = Some(Fetched { broker_epoch, offset: fetch.offset, at_ms: now_ms, leader_end });
        self.advance(now_ms);
        FetchVerdict::Read
    }

    /// Whether the follower asked for the same offset last time, when there were records for it, and so did not take them.
    /// Call it before [`PartitionLeader::fetched`].
    pub fn is_repeated(&self, fetch: &FollowerFetch) -> bool {
        let follower = self.followers.iter().find(|follower| follower.replica.run.broker_id == fetch.replica.broker_id);
        let before = follower.and_then(|follower| follower.fetched);
        before.is_some_and(|before| before.offset == fetch.offset && before.offset < before.leader_end)
    }

    /// Followers in sync that have all records before `offset`, each with the end of its log.
    pub fn holders(&self, offset: i64) -> impl Iterator<Item = (i32, i64)> {
        let in_sync = move |follower: &&Progress| self.assignment.isr.contains(&follower.replica.run.broker_id);
        let end_of = |follower: &Progress| Some((follower.replica.run.broker_id, follower.fetched?.offset));
        self.followers.iter().filter(in_sync).filter_map(end_of).filter(move |(_, end)| *end >= offset)
    }

    /// Whether acks=all is possible now.
    ///
    /// # Errors
    /// NOT_ENOUGH_REPLICAS: nothing is to be written.
    pub fn check_acks_all(&self) -> Result<(), ErrorCode> {
        if self.is_below_min_isr() { Err(ErrorCode::NOT_ENOUGH_REPLICAS) } else { Ok(()) }
    }

    /// What has become of records that were appended in `leader_epoch` and end at `end`; `None` while they wait.
    ///
    /// By epoch too: another leader may have filled the same offsets meanwhile. A duplicate waits like its first copy.
    pub fn outcome(&self, leader_epoch: i32, end: i64) -> Option<Result<(), ErrorCode>> {
        if leader_epoch != self.assignment.leader_epoch {
            return Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        if self.high_watermark < end {
            return None;
        }
        Some(if self.is_below_min_isr() { Err(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND) } else { Ok(()) })
    }

    /// The ISR to ask the controller for, if it is time to. [`PartitionLeader::isr_answered`] must follow, also when
    /// nobody answered.
    pub fn next_isr_change(&mut self, now_ms: u64) -> Option<IsrChange> {
        let mut request = std::mem::take(&mut self.request);
        let next = request.next(now_ms, || self.wanted_isr(now_ms));
        self.request = request;
        if next.is_some() {
            // A new member counts from here on.
            self.advance(now_ms);
        }
        next
    }

    /// What came of the change of the state with that epoch. Whatever is unsure is REQUEST_TIMED_OUT.
    pub fn isr_answered(&mut self, now_ms: u64, partition_epoch: i32, outcome: Result<(), ErrorCode>) {
        let mut request = std::mem::take(&mut self.request);
        let unchanged = || self.isr_change(|id| self.assignment.isr.contains(&id));
        request.answered(now_ms, partition_epoch, outcome, unchanged);
        self.request = request;
        self.advance(now_ms);
    }

    fn wanted_isr(&self, now_ms: u64) -> Option<IsrChange> {
        let since_ms = now_ms.saturating_sub(self.config.lag_max_ms);
        let is_wanted = |id: i32| {
            let Some(follower) = self.followers.iter().find(|follower| follower.replica.run.broker_id == id) else {
                return true;
            };
            if self.assignment.isr.contains(&id) {
                return follower.is_caught_up(self.log.end, since_ms);
            }
            // Without the second, it could lead next, and lack what is committed and not yet known to be.
            let least = self.high_watermark.max(self.epoch_start);
            follower.is_eligible(since_ms) && follower.fetched.is_some_and(|fetched| fetched.offset >= least)
        };
        let change = self.isr_change(is_wanted);
        let is_same = change.isr.len() == self.assignment.isr.len()
            && change.isr.iter().all(|run| self.assignment.isr.contains(&run.broker_id));
        (!is_same || self.assignment.is_recovering || self.assignment.awaits_confirmation).then_some(change)
    }

    fn isr_change(&self, is_member: impl Fn(i32) -> bool) -> IsrChange {
        let members = self.assignment.replicas.iter().filter(|replica| is_member(replica.run.broker_id));
        IsrChange {
            leader_epoch: self.assignment.leader_epoch,
            partition_epoch: self.assignment.partition_epoch,
            isr: members.map(|replica| replica.run).collect(),
        }
    }

    fn is_below_min_isr(&self) -> bool {
        self.assignment.isr.len() < self.assignment.min_isr
    }

    /// Records are committed when everybody has them who is in sync, or may be without our knowing.
    fn advance(&mut self, now_ms: u64) {
        if self.is_below_min_isr() || self.assignment.awaits_confirmation {
            // Who has left the ISR may lead, as long as nothing is committed without it.
            return;
        }
        let since_ms = now_ms.saturating_sub(self.config.lag_max_ms);
        let is_waited_for = |follower: &&Progress| {
            let id = follower.replica.run.broker_id;
            self.assignment.isr.contains(&id)
                || self.request.may_include(id)
                // It would never join if the others ran away from it.
                || (follower.is_eligible(since_ms) && follower.is_caught_up(self.log.end, since_ms))
        };
        let offsets = self.followers.iter().filter(is_waited_for);
        let committed = offsets.map(|follower| follower.fetched.map_or(0, |fetched| fetched.offset));
        self.high_watermark = committed.fold(self.log.kept, i64::min).max(self.high_watermark);
    }
}
