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
    /// The data directory that had the only complete replica when the broker returned to an earlier one. Recorded from
    /// metadata version 4.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_adapters::optional_uuid")]
    pub newer_directory_id: Option<Uuid>,
}

/// A summary of one replica's log, which the replica reports to the controller while the partition has no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReport {
    /// The broker that reported its replica's log.
    pub broker_id: i32,
    /// The replica's log. For a damaged log only the end offset is known.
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
    /// If set, no record of this leader epoch or of a later epoch has been committed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uncommitted_epoch: Option<i32>,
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

    /// Drops the entries of all replicas for which `keep` is false.
    pub(super) fn retain(&mut self, keep: impl Fn(i32) -> bool) {
        for ids in [&mut self.candidates, &mut self.compared, &mut self.absent] {
            ids.retain(|id| keep(*id));
        }
        self.losses.retain(|entry| keep(entry.broker_id));
        self.reports.retain(|report| keep(report.broker_id));
    }
}
