//! The partition metadata for electing a leader by comparing replica logs: the candidates, known data losses and
//! reported logs. `log_election.rs` runs the election.

use protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::log_summary::LogSummary;
use super::serde_adapters;

/// What a replica is known to have lost, in ascending severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Loss {
    /// The machine lost power, and the topic acknowledges records before they are flushed. Or recovery removed what
    /// looked like a torn write.
    Unflushed,
    /// The log is damaged, truncated or an older copy.
    Partial,
    /// The partition directory or the whole disk is gone.
    Everything,
}

/// A replica's data loss, which stays recorded until the replica rejoins the ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaLoss {
    /// The broker whose replica lost data.
    pub broker_id: i32,
    /// The severity of the loss.
    pub loss: Loss,
    /// Set if the replica was in sync until its loss, and nothing has been committed since. Recorded from metadata version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_sync_copy: Option<InSyncCopy>,
}

/// Where a replica had all committed records. Its disk may only be unmounted, and return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InSyncCopy {
    /// The data directory that the broker had.
    #[serde(with = "serde_adapters::uuid")]
    pub directory_id: Uuid,
    /// How the broker's present log relates to that copy.
    pub state: CopyState,
}

/// How much a replica's log says about its [`InSyncCopy`], in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CopyState {
    /// Any records are from an outdated directory or an unfinished fetch.
    Replaced,
    /// Any records are taken to come from the copy. An empty log means that it is still absent.
    Absent,
    /// The broker is back on that directory and has reported no loss since, so even an empty log is the copy's.
    Returned,
}

/// A summary of one replica's log, which the replica reports to the controller while the partition has no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReport {
    /// The broker that reported its replica's log.
    pub broker_id: i32,
    /// The replica's log. Of one that cannot be opened, only the end offset and the last epoch are known.
    pub log: LogSummary,
    /// Whether the log cannot be opened, so that the replica cannot lead.
    pub is_damaged: bool,
    /// Whether the reporting broker has been active for a grace period (at least one session timeout), which gives
    /// brokers that started at about the same time a chance to report too.
    pub has_waited: bool,
}

/// A partition's state for electing a leader by comparing replica logs. Empty while all replicas are in sync.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogElection {
    /// Replicas that left the ISR or ELR because they restarted. Nothing has been committed without them since, so each
    /// has all committed records unless its disk lost some.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<i32>,
    /// The replicas that are known to have lost data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<ReplicaLoss>,
    /// The logs reported since the partition lost its leader.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reports: Vec<LogReport>,
    /// The replicas that reported their logs in the election that chose the current leader, and were not elected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub compared: Vec<i32>,
    /// Replicas that did not report their logs in the last election that compared logs. Before such a replica truncates
    /// any record, it requests a new comparison.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<i32>,
    /// Replicas that have not been in sync since the last unclean election. Recorded from metadata version 4.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outdated: Vec<i32>,
    /// If set, no record of this leader epoch or of a later epoch has been committed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uncommitted_epoch: Option<i32>,
    /// Whether the partition has waited for its brokers since `ottla cluster recover`. Recorded from metadata version 4.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_recovery: bool,
}

impl LogElection {
    pub(super) fn is_empty(&self) -> bool {
        *self == LogElection::default()
    }

    /// Returns the data loss recorded for a broker's replica, if any.
    pub fn loss_of(&self, broker_id: i32) -> Option<Loss> {
        self.losses.iter().find(|entry| entry.broker_id == broker_id).map(|entry| entry.loss)
    }

    /// The log that a replica has reported.
    pub fn report_of(&self, broker_id: i32) -> Option<&LogReport> {
        self.reports.iter().find(|report| report.broker_id == broker_id)
    }

    /// Whether the leader must confirm its ISR with the controller before it commits records. Because nothing is
    /// committed until then, the controller knows that the `candidates` still have all committed records, even if the
    /// elected leader turns out to be dead.
    pub fn awaits_confirmation(&self) -> bool {
        !self.candidates.is_empty() || self.uncommitted_epoch.is_some()
    }

    /// Records that the leader has confirmed an ISR that is large enough to commit records.
    pub(super) fn confirm(&mut self) {
        self.candidates.clear();
        self.uncommitted_epoch = None;
    }

    /// Records that a broker has started on another data directory. A new one has only the records that the operator has
    /// put there. One that the broker had used before is outdated, unless it is the one that was in sync.
    pub(super) fn record_directory(&mut self, broker_id: i32, directory_id: Uuid, was_used: bool) {
        let entry = self.losses.iter_mut().find(|entry| entry.broker_id == broker_id);
        if let Some(copy) = entry.and_then(|entry| entry.in_sync_copy.as_mut()) {
            copy.state = match was_used {
                _ if copy.directory_id == directory_id => CopyState::Returned,
                true => CopyState::Replaced,
                false => CopyState::Absent,
            };
        }
    }

    /// Records that there is a leader, from which empty replicas fetch, and whether it can commit records.
    pub(super) fn record_leader(&mut self, can_commit: bool) {
        for ReplicaLoss { loss, in_sync_copy, .. } in &mut self.losses {
            in_sync_copy.take_if(|_| can_commit);
            if let Some(copy) = in_sync_copy.as_mut().filter(|_| *loss == Loss::Everything) {
                copy.state = CopyState::Replaced;
            }
        }
    }

    /// The missing in-sync replicas, unless a candidate makes them unnecessary. Each one counts, because a log that has
    /// returned may be an older copy, or have lost its tail while it was away.
    pub(super) fn awaited_replicas(&self) -> Vec<i32> {
        let has_records = |id: i32| self.report_of(id).is_some_and(|report| report.log.end > 0);
        let is_missing = |entry: &&ReplicaLoss| {
            let required = if has_records(entry.broker_id) { CopyState::Absent } else { CopyState::Returned };
            entry.loss == Loss::Everything && entry.in_sync_copy.is_some_and(|copy| copy.state < required)
        };
        let missing = self.losses.iter().filter(|_| self.candidates.is_empty()).filter(is_missing);
        let mut ids: Vec<i32> = missing.map(|entry| entry.broker_id).collect();
        ids.sort_unstable();
        ids
    }

    /// Whether empty logs may be due to a loss, rather than to a partition that was never written.
    pub(super) fn may_be_wiped(&self) -> bool {
        let copies = self.losses.iter().filter_map(|entry| entry.in_sync_copy);
        self.losses.iter().any(|entry| entry.loss == Loss::Everything)
            && copies.map(|copy| copy.state).min() != Some(CopyState::Returned)
    }

    /// Drops the entries of all replicas for which `keep` is false.
    pub(super) fn retain(&mut self, keep: impl Fn(i32) -> bool) {
        for ids in [&mut self.candidates, &mut self.compared, &mut self.absent, &mut self.outdated] {
            ids.retain(|id| keep(*id));
        }
        self.losses.retain(|entry| keep(entry.broker_id));
        self.reports.retain(|report| keep(report.broker_id));
    }
}
