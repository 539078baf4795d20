//! Leader election by comparing the replicas' logs (metadata version 2).
//!
//! A restarted broker may have lost records without noticing, for example when its volume was rolled back. The broker
//! therefore leaves the ISR and the eligible leader replicas (ELR) when it registers, and becomes a *candidate*. If a
//! partition has no live ISR or ELR member, its replicas report their log offsets and epochs. The controller elects the
//! replica with the most complete log once enough replicas have reported (compare KIP-966).

use std::cmp::Reverse;
use std::fmt;

use protocol::Uuid;

use super::image::Image;
use super::log_election_state::{CopyState, InSyncCopy, LogReport, Loss, ReplicaLoss};
use super::log_summary::{LogPosition, LogSummary};
use super::metadata_version::MetadataVersion;
use super::partition::PartitionState;

/// Why the controller cannot elect a leader from the logs that the replicas have reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderlessReason {
    /// Some replicas have not reported their logs yet, or the controller is still waiting for brokers that may be about
    /// to start.
    Collecting,
    /// These brokers are down and may have committed records that the others lack.
    ReplicasDown(Vec<i32>),
    /// This broker's log has the most records, but it is damaged.
    BestLogDamaged(i32),
    /// This broker's log has the newest records, but may have evicted older ones that are no longer in tiered storage.
    BestLogEvicted(i32),
    /// A replica lost its data, and no other replica has any.
    AllDataLost,
    /// No log is known to be complete, and those that were in sync on these brokers are missing, but may return.
    InSyncReplicasLost(Vec<i32>),
}

impl fmt::Display for LeaderlessReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LeaderlessReason::Collecting => f.write_str("the replicas are reporting their logs"),
            LeaderlessReason::ReplicasDown(ids) => {
                write!(f, "brokers {ids:?} are down and may have committed records that the other replicas lack")
            }
            LeaderlessReason::BestLogDamaged(id) => write!(f, "the most complete log, on broker {id}, is damaged"),
            LeaderlessReason::BestLogEvicted(id) => write!(
                f,
                "the longest log, on broker {id}, may be a copy from when the topic was tiered, and lacks older records \
                 that another replica has"
            ),
            LeaderlessReason::AllDataLost => {
                f.write_str("a replica lost its data, and no other replica has any records")
            }
            LeaderlessReason::InSyncReplicasLost(ids) => {
                write!(f, "in-sync brokers {ids:?} have lost their data, and what remains may lack committed records")
            }
        }
    }
}

/// The most complete of the logs that a partition's replicas have reported.
#[derive(Clone, Copy, Debug)]
pub(super) struct BestLog {
    pub(super) broker_id: i32,
    /// Whether this log has all committed records. That is assumed if it has every record of a former ISR or ELR member
    /// with no known data loss (see `is_trusted`).
    pub(super) is_complete: bool,
    position: LogPosition,
    /// See `Image::lacks_evicted_records`.
    lacks_evicted_records: bool,
}

impl BestLog {
    /// Followers would take this log's start for a deletion, so only the operator can choose between the two losses.
    fn unless_evicted(self) -> Result<BestLog, LeaderlessReason> {
        if self.lacks_evicted_records { Err(LeaderlessReason::BestLogEvicted(self.broker_id)) } else { Ok(self) }
    }
}

impl PartitionState {
    /// The replicas that are taken to have all committed records, and so can be elected while all others are down.
    pub fn electable_replicas(&self) -> impl Iterator<Item = i32> {
        self.isr.iter().chain(&self.elr).chain(&self.log_election.candidates).copied()
    }

    /// Whether a replica has had all committed records on some disk, so that it may have their only copy.
    pub fn may_have_only_copy(&self, broker_id: i32) -> bool {
        self.is_sole_replica(broker_id)
            || self.electable_replicas().any(|id| id == broker_id)
            || self.was_in_sync_until_loss(broker_id)
    }

    fn was_in_sync_until_loss(&self, broker_id: i32) -> bool {
        self.log_election.losses.iter().any(|loss| loss.broker_id == broker_id && loss.in_sync_copy.is_some())
    }

    /// Makes a replica ineligible to lead until its log has been compared with the others. Used after a restart, and
    /// after a follower reports that the leader lacks records.
    pub(super) fn demote_to_candidate(&mut self, broker_id: i32) {
        if self.isr.contains(&broker_id) || self.elr.contains(&broker_id) {
            self.log_election.candidates.push(broker_id);
        }
        self.log_election.reports.retain(|report| report.broker_id != broker_id);
        self.log_election.compared.retain(|id| *id != broker_id);
        self.remove_from_isr_and_elr(broker_id);
    }

    /// Records that a replica has lost data, and removes it from the ISR and ELR. `directory_id` is what
    /// [`Image::tracked_directory`] returned before the loss.
    pub(super) fn record_loss(&mut self, broker_id: i32, loss: Loss, directory_id: Option<Uuid>) {
        self.demote_to_candidate(broker_id);
        let election = &mut self.log_election;
        let earlier = election.losses.extract_if(.., |entry| entry.broker_id == broker_id).last();
        let loss = earlier.map_or(loss, |entry| entry.loss.max(loss));
        let in_sync_copy = directory_id
            .filter(|_| loss > Loss::Unflushed && election.candidates.contains(&broker_id))
            .map(|directory_id| InSyncCopy { directory_id, state: CopyState::Absent })
            .or(earlier.and_then(|entry| entry.in_sync_copy))
            .map(|copy| InSyncCopy { state: copy.state.min(CopyState::Absent), ..copy });
        election.losses.push(ReplicaLoss { broker_id, loss, in_sync_copy });
        if loss > Loss::Unflushed {
            election.candidates.retain(|id| *id != broker_id);
        }
    }

    /// Whether a replica can be assumed to have all committed records. It must be a candidate, meaning that it left the
    /// ISR or ELR and nothing has been committed since, and it must have no known data loss. The assumption is wrong
    /// only if the replica lost records without noticing.
    pub fn is_trusted(&self, broker_id: i32) -> bool {
        self.log_election.candidates.contains(&broker_id) && self.log_election.loss_of(broker_id).is_none()
    }

    /// Returns where `log` would end without the records that are known to be uncommitted: those from
    /// `uncommitted_epoch` on.
    fn end_without_uncommitted(&self, log: &LogSummary) -> LogPosition {
        self.log_election.uncommitted_epoch.map_or(log.end_position(), |epoch| log.end_before_epoch(epoch))
    }

    /// Whether the log's high watermark counts. An unclean election may have discarded committed records, so it does not if
    /// the log ends before that election, unless the replica is trusted (see `is_trusted`).
    fn is_current(&self, report: &LogReport) -> bool {
        self.is_trusted(report.broker_id)
            || self.unclean_epoch.is_none_or(|epoch| report.log.end_position().epoch >= epoch)
    }

    /// Whether a `damaged` log may have committed records that one which ends at `end` lacks. A deposed leader's log can be the
    /// longer one, with uncommitted records in their place.
    fn may_have_more_records(&self, damaged: &LogReport, end: LogPosition) -> bool {
        let epoch = damaged.log.unreadable_epoch.unwrap_or(damaged.log.end_position().epoch);
        damaged.log.end > end.end || (0..epoch).contains(&end.epoch) && self.was_in_sync_until_loss(damaged.broker_id)
    }

    /// Whether the log may be a copy from before the partition left tiered storage, whose start is then no deletion.
    fn may_predate_tier_exit(&self, report: &LogReport) -> bool {
        self.log_election.loss_of(report.broker_id) > Some(Loss::Unflushed)
            && Some(report.log.start) <= self.evicted_below
    }

    /// Whether a replica has been in sync since the last unclean election, and still has that log.
    fn is_reconciled(&self, broker_id: i32) -> bool {
        !self.log_election.outdated.contains(&broker_id)
            && !self.adding.contains(&broker_id)
            && self.log_election.loss_of(broker_id) <= Some(Loss::Unflushed)
    }

    /// Whether `report` shows that all offsets of `other` have been deleted since the last unclean election. An emptied log has no
    /// epoch that would show it, and `other` would bring the records back and use the following offsets again.
    fn has_deleted_past(&self, report: &LogReport, other: &LogReport) -> bool {
        let (election, id) = (&self.log_election, report.broker_id);
        // A replica that has lost a dispute is not listed as outdated, but as one of these.
        let has_yet_to_rejoin = election.compared.contains(&id) || election.absent.contains(&id);
        report.log.start > other.log.end && self.is_reconciled(id) && !has_yet_to_rejoin
    }

    /// Whether `report` has records that the last unclean election gave up, in place of those that `other` has kept. Its epoch
    /// can be the higher one, if nothing has been written since.
    fn contradicts_kept_log(&self, report: &LogReport, other: &LogReport) -> bool {
        let (election, kept) = (&self.log_election, other.log.end_position());
        let is_reconciled = self.is_reconciled(other.broker_id);
        let has_kept_records = kept.end == 0 || report.log.is_known_to_contain(kept);
        election.outdated.contains(&report.broker_id) && !self.is_current(report) && is_reconciled && !has_kept_records
    }

    /// Returns the reports whose logs have every record that any replica knows to be committed. If no log qualifies,
    /// returns all the reports.
    fn consistent_reports<'a>(&self, reports: Vec<&'a LogReport>, version: MetadataVersion) -> Vec<&'a LogReport> {
        let current_reports = reports.iter().filter(|report| self.is_current(report));
        let witness = current_reports.clone().map(|report| &report.log).max_by_key(|log| log.committed_position());
        // No checksum covers the epoch of the witness's last committed batch, so a later epoch in common counts too.
        let has_committed = |log: &LogSummary| {
            witness.is_none_or(|witness| {
                log.contains(witness.committed_position())
                    || version >= MetadataVersion::V4 && log.matches_up_to(witness.high_watermark, witness)
            })
        };
        // Retention deletes only committed records, so every record below any replica's log start offset was committed,
        // and a complete log must reach that offset. This check also covers logs without records, which have no epoch
        // to compare.
        let deleted_end = current_reports.map(|report| report.log.start).max().unwrap_or(0);
        let is_consistent = |report: &&LogReport| report.log.end >= deleted_end && has_committed(&report.log);
        let consistent: Vec<_> = reports.iter().copied().filter(is_consistent).collect();
        if consistent.is_empty() { reports } else { consistent }
    }
}

impl Image {
    /// Before metadata version 4, nothing recorded which replicas have been in sync since an unclean election.
    pub(super) fn list_outdated_replicas(&mut self) {
        let outdated = |partition: &PartitionState| -> Vec<i32> {
            let complete = partition.complete_replicas();
            partition.replicas.iter().copied().filter(|id| !complete.contains(id)).collect()
        };
        let is_affected =
            |partition: &PartitionState| partition.unclean_epoch.is_some() && !outdated(partition).is_empty();
        self.update_partitions(is_affected, |partition| partition.log_election.outdated = outdated(partition));
    }

    /// A broker's data directory, if this metadata version records it when a replica is lost.
    pub(super) fn tracked_directory(&self, broker_id: i32) -> Option<Uuid> {
        self.broker(broker_id)
            .filter(|_| self.metadata_version >= MetadataVersion::V4)
            .map(|broker| broker.directory_id)
    }

    /// The log reports from active brokers (unfenced and not shutting down), which are the only ones that may lead.
    fn active_reports<'a>(&self, partition: &'a PartitionState) -> impl Iterator<Item = &'a LogReport> {
        partition.log_election.reports.iter().filter(|report| self.is_active(report.broker_id))
    }

    /// The most complete of the logs reported so far.
    pub(super) fn best_log(&self, partition: &PartitionState) -> Option<BestLog> {
        let readable = || self.active_reports(partition).filter(|report| !report.is_damaged);
        let is_given_up = |report: &LogReport| readable().any(|other| partition.contradicts_kept_log(report, other));
        let reports = readable().filter(|report| !is_given_up(report)).collect();
        let reports = partition.consistent_reports(reports, self.metadata_version);
        let rank = |report: &&&LogReport| {
            let preference = partition.replicas.iter().position(|id| *id == report.broker_id);
            // A replica may have lost more than records, such as the producers of tiered batches.
            let is_intact = self.metadata_version >= MetadataVersion::V4
                && partition.log_election.loss_of(report.broker_id).is_none();
            // Not every copy is noticed. If the later start is a deletion, `has_missed_deletion` corrects the choice.
            let evicted_below = Some(report.log.start).filter(|start| Some(*start) <= partition.evicted_below);
            let ends = (partition.end_without_uncommitted(&report.log), report.log.end_position());
            (ends, is_intact, Reverse(evicted_below), Reverse(preference))
        };
        let trusted = reports.iter().filter(|report| partition.is_trusted(report.broker_id)).max_by_key(rank);
        // Without a trusted replica, the candidates that have lost at most their unflushed records take its place.
        let was_in_sync = |report: &&&LogReport| match trusted {
            Some(_) => partition.is_trusted(report.broker_id),
            None => {
                self.metadata_version >= MetadataVersion::V4
                    && partition.log_election.candidates.contains(&report.broker_id)
                    && partition.end_without_uncommitted(&report.log).epoch >= 0
            }
        };
        let in_sync = reports.iter().filter(was_in_sync).max_by_key(rank);
        // The winner must contain the records of the best replica that was in sync. Ending in a higher leader epoch is not
        // enough, because that epoch may be corrupt, or its records may be a deposed leader's uncommitted writes.
        let extends_in_sync = |report: &&&LogReport| {
            let Some(end) = in_sync.map(|best| partition.end_without_uncommitted(&best.log)) else { return true };
            // If retention has emptied the trusted replica's log, that log has no epoch to compare. In that case
            // require the reported log's high watermark to reach the end of the trusted log.
            let is_outdated =
                self.metadata_version >= MetadataVersion::V4 && end.end > 0 && !partition.is_current(report);
            let is_comparable = end.epoch >= 0 || report.log.high_watermark >= end.end && !is_outdated;
            was_in_sync(report) || is_comparable && report.log.contains(end)
        };
        let mut best = reports.iter().filter(extends_in_sync).max_by_key(rank)?;
        if in_sync.is_none() && self.metadata_version >= MetadataVersion::V4 {
            let later = reports.iter().filter(|report| partition.has_deleted_past(report, best));
            best = later.max_by_key(rank).unwrap_or(best);
        }
        if self.has_missed_deletion(partition, best) {
            // It would bring the records back if it restarted before it has repeated the deletion.
            let can_replace = |other: &&&LogReport| {
                // An empty log that missed an unclean election may have deleted other records at the same offsets.
                let has_same_records = other.log.start < other.log.end
                    || partition.unclean_epoch.is_none()
                    || partition.log_election.candidates.contains(&other.broker_id);
                has_same_records && other.log.has_same_end(&best.log) && !self.has_missed_deletion(partition, other)
            };
            best = reports.iter().filter(extends_in_sync).filter(can_replace).max_by_key(rank).unwrap_or(best);
        }
        let lacks_evicted_records = self.lacks_evicted_records(partition, best);
        Some(BestLog {
            broker_id: best.broker_id,
            is_complete: trusted.is_some(),
            position: best.log.end_position(),
            lacks_evicted_records,
        })
    }

    /// Whether another log has records before the start of this one, and nothing shows that they were deleted.
    fn lacks_evicted_records(&self, partition: &PartitionState, report: &LogReport) -> bool {
        let (start, reports) = (report.log.start, || self.active_reports(partition));
        let has_deleted = |other: &LogReport| other.log.start >= start && !partition.may_predate_tier_exit(other);
        // A log that is empty or unreadable reports no epochs.
        let has_earlier_records = |other: &LogReport| other.log.start < start && !other.log.epochs.is_empty();
        !report.log.is_tiered && !reports().any(has_deleted) && reports().any(has_earlier_records)
    }

    /// Whether other logs start later. One replica may have trimmed its log on its own, so a single one counts only if it was
    /// in sync and that of `report` was not.
    fn has_missed_deletion(&self, partition: &PartitionState, report: &LogReport) -> bool {
        let is_electable = |report: &LogReport| partition.electable_replicas().any(|id| id == report.broker_id);
        let has_deleted = |other: &&LogReport| {
            other.log.start > report.log.start && !other.log.is_tiered && !partition.may_predate_tier_exit(other)
        };
        let later = || self.active_reports(partition).filter(has_deleted);
        self.metadata_version >= MetadataVersion::V4
            && (later().count() >= 2 || !is_electable(report) && later().any(is_electable))
    }

    /// The replicas without a usable log report: their broker is inactive or has not reported yet. Replicas on
    /// unregistered brokers are left out.
    fn unreported_replicas(&self, partition: &PartitionState) -> Vec<i32> {
        let has_reported = |id: i32| self.active_reports(partition).any(|report| report.broker_id == id);
        partition.replicas.iter().copied().filter(|id| self.broker(*id).is_some() && !has_reported(*id)).collect()
    }

    /// Whether every active replica has reported its log.
    pub(super) fn all_active_replicas_reported(&self, partition: &PartitionState) -> bool {
        !self.unreported_replicas(partition).iter().any(|id| self.is_active(*id))
    }

    /// Returns the replica that can be elected automatically, or the reason why none can.
    pub(super) fn compare_logs(&self, partition: &PartitionState) -> Result<BestLog, LeaderlessReason> {
        let unreported_replicas = self.unreported_replicas(partition);
        let grace_period_elapsed = self.active_reports(partition).any(|report| report.has_waited);
        let is_collected =
            unreported_replicas.is_empty() || grace_period_elapsed && self.all_active_replicas_reported(partition);
        if !is_collected {
            return Err(LeaderlessReason::Collecting);
        }
        let best = self.best_log(partition);
        if let Some(winner) = best.filter(|winner| winner.is_complete) {
            return winner.unless_evicted();
        }
        if !unreported_replicas.is_empty() && !self.can_elect_without(partition, &unreported_replicas) {
            return Err(LeaderlessReason::ReplicasDown(unreported_replicas));
        }
        let may_have_more = |report: &&LogReport| {
            report.is_damaged && best.is_none_or(|best| partition.may_have_more_records(report, best.position))
        };
        if let Some(damaged) = self.active_reports(partition).filter(may_have_more).max_by_key(|report| report.log.end)
        {
            return Err(LeaderlessReason::BestLogDamaged(damaged.broker_id));
        }
        let was_wiped = partition.log_election.may_be_wiped();
        let best = best.filter(|best| best.position.end > 0 || !was_wiped).ok_or(LeaderlessReason::AllDataLost)?;
        let awaited = partition.log_election.awaited_replicas();
        if awaited.is_empty() { best.unless_evicted() } else { Err(LeaderlessReason::InSyncReplicasLost(awaited)) }
    }

    /// Whether the election may proceed without the `down` replicas, although no reported log is known to have all
    /// committed records.
    fn can_elect_without(&self, partition: &PartitionState, down: &[i32]) -> bool {
        let election = &partition.log_election;
        let readable = self.active_reports(partition).filter(|report| !report.is_damaged);
        let candidates: Vec<i32> =
            readable.map(|report| report.broker_id).filter(|id| election.candidates.contains(id)).collect();
        // Proceed if a majority of the replicas lost power together. A topic that acknowledges records before flushing
        // them has accepted the risk of losing records that way.
        let lost_power = candidates.iter().filter(|id| election.loss_of(**id) == Some(Loss::Unflushed)).count();
        // Also proceed if another replica's log turned out to be ahead of a trusted one (see `is_trusted`), and the
        // replicas that are down were already behind (neither ELR members nor candidates).
        let is_eligible = |id: &i32| partition.elr.contains(id) || election.candidates.contains(id);
        let is_surpassed = candidates.iter().any(|id| partition.is_trusted(*id)) && !down.iter().any(is_eligible);
        lost_power * 2 > partition.replicas.len() || is_surpassed
    }

    /// Why a partition without a leader cannot elect one from the logs reported so far.
    pub fn leaderless_reason(&self, partition: &PartitionState) -> Option<LeaderlessReason> {
        self.compare_logs(partition).err()
    }
}
