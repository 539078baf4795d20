//! Tests of leader elections that compare replica logs, and of followers that report a leader lacking records (metadata
//! version 2).

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod absent_disks;
mod tier_exit;

use protocol::Uuid;
use state::cluster::{
    AlterPartition, BrokerIncarnation, Command, ElectionKind, EpochStart, Image, IsrChange, LeaderlessReason,
    LogReport, LogSummary, Loss, MetadataVersion, NO_LEADER, NewTopic, PartitionId, PartitionState, RegisterBroker,
    ReplicaFinding, ReplicaReport,
};
use state::replica::{EpochEnd, LogRange};

const PARTITION: PartitionId = PartitionId { topic_id: Uuid([1; 16]), partition: 0 };

/// The metadata of a test cluster with brokers 1 to 3 and one partition.
struct Cluster {
    image: Image,
    incarnations: u8,
}

/// Summarizes a log from offset 0 to `end`. `epochs` lists each leader epoch with its first offset.
fn log(epochs: &[(i32, i64)], high_watermark: i64, end: i64) -> LogSummary {
    let epochs = epochs.iter().map(|(epoch, start)| EpochStart { epoch: *epoch, start: *start }).collect();
    LogSummary { start: 0, high_watermark, end, epochs, ..LogSummary::default() }
}

/// A log with `end` records of leader epoch 0, whose high watermark was not checkpointed.
fn records(end: i64) -> LogSummary {
    if end == 0 { LogSummary::default() } else { log(&[(0, 0)], 0, end) }
}

impl Cluster {
    fn new(replicas: &[i32], min_isr: &str) -> Cluster {
        Cluster::with_settings(replicas, &[("min.insync.replicas", min_isr)])
    }

    fn with_settings(replicas: &[i32], settings: &[(&str, &str)]) -> Cluster {
        let mut cluster = Cluster { image: Image::default(), incarnations: 0 };
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V2));
        (1..=3).for_each(|id| cluster.restart(id));
        let configs = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let assignments = vec![replicas.to_vec()];
        let topic =
            NewTopic { name: "t".to_owned(), id: PARTITION.topic_id, assignments, configs, ..Default::default() };
        cluster.apply(&Command::CreateTopics(vec![topic]));
        cluster
    }

    /// A cluster whose brokers 3, 2 and 1 have stopped in this order, so that 2 and 1 have all committed records.
    fn stopped() -> Cluster {
        let mut cluster = Cluster::new(&[1, 2, 3], "2");
        [3, 2, 1].into_iter().for_each(|id| cluster.fence(id));
        cluster
    }

    fn apply(&mut self, command: &Command) {
        assert_eq!(self.image.apply(command).into_items(), [Ok(())], "{command:?}");
        let mut restored = Image::default();
        for record in self.image.records() {
            restored.add_record(serde_json::from_str(&serde_json::to_string(&record).unwrap()).unwrap()).unwrap();
        }
        assert_eq!(restored, self.image, "a snapshot keeps the election's state");
    }

    fn restart_with(&mut self, broker_id: i32, change: impl Fn(&mut RegisterBroker)) {
        self.incarnations += 1;
        let mut new = RegisterBroker {
            broker_id,
            incarnation_id: Uuid([self.incarnations; 16]),
            directory_id: Uuid([100 + broker_id as u8; 16]),
            listeners: Vec::new(),
            rack: None,
            fenced: true,
            replaces_epoch: self.image.broker(broker_id).map_or(-1, |known| known.epoch),
            lost_records: false,
        };
        change(&mut new);
        self.apply(&Command::RegisterBroker(new));
        self.apply(&Command::UnfenceBroker(self.incarnation(broker_id)));
    }

    fn restart(&mut self, broker_id: i32) {
        self.restart_with(broker_id, |_| {});
    }

    fn incarnation(&self, broker_id: i32) -> BrokerIncarnation {
        BrokerIncarnation { broker_id, broker_epoch: self.image.broker(broker_id).unwrap().epoch }
    }

    fn fence(&mut self, broker_id: i32) {
        self.apply(&Command::FenceBroker(self.incarnation(broker_id)));
    }

    fn partition(&self) -> &PartitionState {
        &self.image.topic("t").unwrap().partitions[0]
    }

    fn send_finding(&mut self, broker_id: i32, finding: ReplicaFinding) {
        let reports = vec![ReplicaReport { partition: PARTITION, finding }];
        self.apply(&Command::ReportReplicas { replica: self.incarnation(broker_id), reports });
    }

    fn send_report(&mut self, report: LogReport) {
        self.send_finding(
            report.broker_id,
            ReplicaFinding::Log { leader_epoch: self.partition().leader_epoch, report },
        );
    }

    fn report(&mut self, broker_id: i32, log: LogSummary) {
        self.send_report(LogReport { broker_id, log, is_damaged: false, has_waited: true });
    }

    fn dispute(&mut self, broker_id: i32) {
        self.send_finding(
            broker_id,
            ReplicaFinding::LeaderLacksRecords { leader_epoch: self.partition().leader_epoch },
        );
    }

    fn alter_isr(&mut self, isr: &[i32]) {
        let PartitionState { leader, leader_epoch, partition_epoch, .. } = *self.partition();
        let change =
            IsrChange { leader_epoch, partition_epoch, isr: isr.iter().map(|id| self.incarnation(*id)).collect() };
        let partitions = vec![AlterPartition { partition: PARTITION, change }];
        self.apply(&Command::AlterPartitions { leader: self.incarnation(leader), partitions });
    }

    /// The leader, and whether an unclean election is recorded.
    fn outcome(&self) -> (i32, bool) {
        (self.partition().leader, self.partition().unclean_epoch.is_some())
    }

    fn leaderless_reason(&self) -> Option<LeaderlessReason> {
        assert_eq!(self.partition().leader, NO_LEADER);
        self.image.leaderless_reason(self.partition())
    }
}

#[test]
fn a_restarted_leader_that_was_rolled_back_loses_the_comparison() {
    let mut cluster = Cluster::stopped();
    (1..=3).for_each(|id| cluster.restart(id));
    cluster.report(1, records(40));
    cluster.report(3, records(60));
    assert_eq!(
        cluster.leaderless_reason(),
        Some(LeaderlessReason::Collecting),
        "broker 2 is active and has not reported"
    );
    cluster.report(2, records(100));
    assert_eq!(cluster.outcome(), (2, false));
    cluster.alter_isr(&[1, 2, 3]);
    assert_eq!(cluster.partition().log_election, state::cluster::LogElection::default());
}

#[test]
fn election_waits_for_replicas_that_start_together() {
    let mut cluster = Cluster::stopped();
    cluster.restart(1);
    cluster.send_report(LogReport { broker_id: 1, log: records(100), is_damaged: false, has_waited: false });
    assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::Collecting));
    cluster.report(1, records(100));
    assert_eq!(cluster.outcome(), (1, false));
}

#[test]
fn two_replicas_elect_a_leader_after_a_power_failure() {
    for min_isr in ["1", "2"] {
        let mut cluster = Cluster::new(&[1, 2, 3], min_isr);
        // The controller does not know yet that broker 3 is gone, and elects it.
        (1..=2).for_each(|id| cluster.restart(id));
        assert_eq!(cluster.partition().leader, 3);
        cluster.fence(3);
        cluster.report(1, records(100));
        cluster.report(2, records(101));
        assert_eq!(cluster.outcome(), (2, false), "min.insync.replicas={min_isr}");
    }
}

#[test]
fn restarted_replicas_do_not_lead_once_the_leader_has_committed_without_them() {
    let mut cluster = Cluster::new(&[1, 2, 3], "1");
    (1..=2).for_each(|id| cluster.restart(id));
    cluster.alter_isr(&[3]);
    cluster.fence(3);
    (1..=2).for_each(|id| cluster.report(id, records(100)));
    assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::ReplicasDown(vec![3])));
}

#[test]
fn unflushed_loss_is_accepted_only_if_a_majority_lost_power() {
    let mut cluster = Cluster::stopped();
    [1, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.send_finding(1, ReplicaFinding::Loss(Loss::Unflushed));
    cluster.report(1, records(90));
    cluster.report(3, records(50));
    assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::ReplicasDown(vec![2])));
    cluster.fence(3);
    cluster.restart(2);
    cluster.send_finding(2, ReplicaFinding::Loss(Loss::Unflushed));
    cluster.report(2, records(95));
    assert_eq!(cluster.outcome(), (2, true));
}

#[test]
fn replicas_restored_from_backups_elect_the_most_complete_log_once_all_have_reported() {
    let mut cluster = Cluster::stopped();
    for (id, log) in [(1, records(100)), (2, log(&[(0, 0), (2, 80)], 0, 90))] {
        cluster.restart_with(id, |new| new.lost_records = true);
        cluster.report(id, log);
    }
    assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::ReplicasDown(vec![3])));
    cluster.restart_with(3, |new| new.lost_records = true);
    cluster.report(3, records(10));
    assert_eq!(cluster.outcome(), (2, true));
}

#[test]
fn uncommitted_records_of_a_higher_epoch_do_not_beat_a_complete_log() {
    let mut cluster = Cluster::stopped();
    (1..=3).for_each(|id| cluster.restart(id));
    cluster.report(3, log(&[(0, 0), (1, 90)], 0, 120));
    (1..=2).for_each(|id| cluster.report(id, records(100)));
    assert_eq!(cluster.outcome(), (1, false));
}

/// Elects among brokers 1 and 2, which have all committed records, and broker 3, which had left the ISR.
fn elect_at_version(version: u16, complete: &LogSummary, third: &LogSummary) -> (i32, bool) {
    let mut cluster = Cluster::stopped();
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
    (1..=3).for_each(|id| cluster.restart(id));
    (1..=2).for_each(|id| cluster.report(id, complete.clone()));
    cluster.report(3, third.clone());
    cluster.outcome()
}

#[test]
fn wrong_epoch_at_the_high_watermark_of_a_lagging_replica_does_not_discredit_the_complete_logs() {
    for (case, complete, lagging) in [
        ("too high", log(&[(0, 0), (2, 12), (4, 15)], 12, 27), log(&[(2, 11)], 12, 15)),
        ("too low", log(&[(0, 0), (2, 11), (4, 15)], 10, 27), log(&[(0, 0), (2, 12)], 12, 15)),
        ("last batch", log(&[(0, 0), (1, 12)], 12, 27), log(&[(0, 0), (1, 11)], 12, 12)),
        ("uncommitted tail", log(&[(0, 0), (2, 12), (4, 13)], 12, 27), log(&[(2, 11)], 12, 15)),
    ] {
        assert_eq!(elect_at_version(4, &complete, &lagging), (1, false), "{case}");
        assert_eq!(elect_at_version(3, &complete, &lagging), (3, true), "{case}: earlier releases apply the same log");
    }
}

#[test]
fn logs_that_match_only_below_a_high_watermark_lack_committed_records() {
    for rolled_back in [log(&[(0, 0)], 5, 27), log(&[(0, 0), (2, 10)], 5, 11), log(&[(0, 0), (2, 10), (3, 11)], 5, 27)]
    {
        assert_eq!(elect_at_version(4, &rolled_back, &log(&[(0, 0), (2, 10)], 12, 15)), (3, true), "{rolled_back:?}");
    }
}

#[test]
fn higher_epoch_alone_does_not_beat_in_sync_replicas_with_torn_writes() {
    let emptied = LogSummary { start: 95, ..log(&[], 95, 95) };
    for (case, torn, third, leaders) in [
        ("wrong epoch in the last batch", records(100), log(&[(0, 0), (1, 49)], 48, 50), [3, 1]),
        ("deposed leader", records(100), log(&[(0, 0), (1, 90)], 0, 120), [3, 1]),
        ("has what they lost", records(100), log(&[(0, 0), (1, 110)], 0, 120), [3, 3]),
        ("nothing to compare", emptied, log(&[(0, 0), (1, 110)], 0, 120), [3, 3]),
    ] {
        for (version, leader) in (3..=4).zip(leaders) {
            let mut cluster = Cluster::stopped();
            cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
            (1..=3).for_each(|id| cluster.restart(id));
            (1..=2).for_each(|id| cluster.send_finding(id, ReplicaFinding::Loss(Loss::Unflushed)));
            (1..=2).for_each(|id| cluster.report(id, torn.clone()));
            cluster.report(3, third.clone());
            assert_eq!(cluster.outcome(), (leader, true), "{case}, version {version}");
        }
    }
}

#[test]
fn replica_with_a_known_loss_loses_a_tie() {
    for (version, leader) in [(3, 1), (4, 2)] {
        let mut cluster = Cluster::stopped();
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
        (1..=3).for_each(|id| cluster.restart(id));
        cluster.send_finding(1, ReplicaFinding::Loss(Loss::Unflushed));
        (1..=3).for_each(|id| cluster.report(id, records(100)));
        assert_eq!(cluster.outcome().0, leader, "version {version}");
    }
}

#[test]
fn a_shorter_log_does_not_replace_a_damaged_one() {
    for (intact_end, leader) in [(60, NO_LEADER), (100, 3)] {
        let mut cluster = Cluster::stopped();
        (1..=3).for_each(|id| cluster.restart(id));
        for broker_id in 1..=2 {
            cluster.send_finding(broker_id, ReplicaFinding::Loss(Loss::Partial));
            cluster.send_report(LogReport { broker_id, log: records(100), is_damaged: true, has_waited: true });
        }
        cluster.report(3, records(intact_end));
        assert_eq!(cluster.partition().leader, leader);
    }
}

#[test]
fn longer_log_of_an_earlier_epoch_does_not_replace_damaged_ones_that_were_in_sync() {
    for (unreadable_epoch, leader) in [(Some(1), NO_LEADER), (Some(0), 3), (None, 3)] {
        let mut cluster = Cluster::stopped();
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
        (1..=3).for_each(|id| cluster.restart(id));
        for broker_id in 1..=2 {
            cluster.send_finding(broker_id, ReplicaFinding::Loss(Loss::Partial));
            let log = LogSummary { end: 100, unreadable_epoch, ..LogSummary::default() };
            cluster.send_report(LogReport { broker_id, log, is_damaged: true, has_waited: true });
        }
        cluster.report(3, records(120));
        assert_eq!(cluster.partition().leader, leader, "{unreadable_epoch:?}");
    }
}

#[test]
fn a_sole_replica_on_a_new_disk_leads_only_after_an_unclean_election() {
    let mut cluster = Cluster::new(&[1], "1");
    cluster.restart(1);
    assert_eq!(cluster.outcome(), (1, false));
    cluster.restart_with(1, |new| new.directory_id = Uuid([7; 16]));
    cluster.report(1, records(0));
    assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::AllDataLost));
    cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
    assert_eq!(cluster.outcome(), (1, true));
}

#[test]
fn a_loss_takes_a_replica_out_of_the_isr_and_fences_its_earlier_fetches() {
    let mut cluster = Cluster::new(&[1, 2, 3], "3");
    cluster.send_finding(2, ReplicaFinding::Loss(Loss::Partial));
    let partition = cluster.partition();
    assert_eq!((partition.leader, partition.leader_epoch), (1, 1));
    assert_eq!((&partition.isr[..], &partition.elr[..]), (&[1, 3][..], &[][..]));
}

/// Returns a cluster in which broker 1 was rolled back to 40 records and elected while broker 2 was down. Broker 2 has
/// then returned with 100 records and reported that the leader lacks records. Also returns broker 1's leader epoch.
fn disputed_by_late_replica(isr: &[i32]) -> (Cluster, i32) {
    let mut cluster = Cluster::stopped();
    [1, 3].into_iter().for_each(|id| cluster.restart(id));
    [1, 3].into_iter().for_each(|id| cluster.report(id, records(40)));
    cluster.alter_isr(isr);
    cluster.restart(2);
    assert_eq!((cluster.outcome(), &cluster.partition().log_election.absent[..]), ((1, false), &[2][..]));
    let leader_epoch = cluster.partition().leader_epoch;
    cluster.dispute(2);
    (cluster, leader_epoch)
}

#[test]
fn late_replica_with_more_records_replaces_a_leader_that_committed_nothing() {
    let (mut cluster, _) = disputed_by_late_replica(&[1, 3]);
    for (id, end) in [(1, 40), (2, 100), (3, 40)] {
        cluster.report(id, records(end));
    }
    assert_eq!(cluster.outcome(), (2, false));

    let (mut cluster, epoch) = disputed_by_late_replica(&[1]);
    cluster.report(1, log(&[(0, 0), (epoch, 40)], 40, 500));
    cluster.report(2, records(100));
    cluster.report(3, records(40));
    assert_eq!(cluster.outcome(), (2, false), "records written below min.insync.replicas do not count");
}

#[test]
fn a_leader_that_has_committed_other_records_stays_and_the_election_becomes_unclean() {
    let (mut cluster, epoch) = disputed_by_late_replica(&[1, 3]);
    [1, 3].into_iter().for_each(|id| cluster.report(id, log(&[(0, 0), (epoch, 40)], 45, 45)));
    cluster.report(2, log(&[(0, 0)], 100, 100));
    assert_eq!(cluster.outcome(), (1, false));
    cluster.dispute(2);
    assert_eq!(cluster.outcome(), (1, true), "the election is marked unclean");
}

#[test]
fn replica_that_missed_a_deletion_loses_a_tie() {
    // One replica alone may have trimmed its log by a wrong clock.
    for (version, starts, leader) in [(4, [0, 50, 50], 2), (4, [0, 50, 0], 1), (3, [0, 50, 50], 1)] {
        let mut cluster = Cluster::new(&[1, 2, 3], "1");
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
        [2, 3, 1].into_iter().for_each(|id| cluster.fence(id));
        (1..=3).for_each(|id| cluster.restart(id));
        (1..=3).zip(starts).for_each(|(id, start)| cluster.report(id, LogSummary { start, ..records(100) }));
        assert_eq!(cluster.outcome(), (leader, false), "version {version}, starts {starts:?}");
    }
}

/// Broker 3 has won an unclean election with 5 records, and all brokers have restarted since. Returns its leader epoch too.
fn restarted_after_unclean_election() -> (Cluster, i32) {
    let mut cluster = Cluster::with_settings(&[1, 2, 3], &[("unclean.leader.election.enable", "true")]);
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    [3, 2, 1].into_iter().for_each(|id| cluster.fence(id));
    cluster.restart(3);
    cluster.report(3, records(5));
    assert_eq!(cluster.outcome(), (3, true));
    let epoch = cluster.partition().leader_epoch;
    cluster.alter_isr(&[3]);
    cluster.fence(3);
    (1..=3).for_each(|id| cluster.restart(id));
    (cluster, epoch)
}

#[test]
fn logs_from_before_an_unclean_election_do_not_win_because_one_side_is_empty() {
    let (emptied, (_, epoch)) = (LogSummary { start: 20, ..log(&[], 20, 20) }, restarted_after_unclean_election());
    for (outdated, current) in
        [(emptied.clone(), log(&[(0, 0), (epoch, 5)], 20, 20)), (log(&[(0, 0)], 30, 30), emptied)]
    {
        let (mut cluster, _) = restarted_after_unclean_election();
        [1, 2].into_iter().for_each(|id| cluster.report(id, outdated.clone()));
        cluster.report(3, current);
        assert_eq!(cluster.outcome(), (3, true), "{outdated:?}");
    }
}

#[test]
fn emptied_replica_that_was_in_sync_since_an_unclean_election_wins_a_tie_after_a_power_loss() {
    let (mut cluster, _) = restarted_after_unclean_election();
    cluster.send_finding(3, ReplicaFinding::Loss(Loss::Unflushed));
    [1, 2].into_iter().for_each(|id| cluster.report(id, log(&[(0, 0)], 5, 5)));
    cluster.report(3, LogSummary { start: 5, ..log(&[], 5, 5) });
    assert_eq!(cluster.outcome().0, 3);
}

#[test]
fn log_that_was_given_up_does_not_win_against_a_replica_that_has_been_in_sync_since() {
    let kept = log(&[(0, 0)], 20, 20);
    let emptied = LogSummary { start: 20, ..log(&[], 20, 20) };
    for (given_up, kept, leader) in [
        (log(&[(1, 0)], 10, 10), &kept, 2),
        (log(&[(0, 0), (1, 10)], 30, 30), &kept, 2),
        (log(&[(1, 0)], 10, 10), &emptied, 2),
        // Its summary does not reach back to the end of the other.
        (log(&[(1, 25)], 30, 30), &kept, 2),
        // It has all that the other has.
        (log(&[(0, 0)], 30, 30), &kept, 1),
    ] {
        let mut cluster = Cluster::with_settings(&[1, 2, 3], &[("unclean.leader.election.enable", "true")]);
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
        [1, 3, 2].into_iter().for_each(|id| cluster.fence(id));
        cluster.restart(3);
        cluster.report(3, kept.clone());
        cluster.restart(2);
        cluster.alter_isr(&[2, 3]);
        [2, 3].into_iter().for_each(|id| cluster.fence(id));
        [1, 2].into_iter().for_each(|id| cluster.restart(id));
        cluster.report(1, given_up.clone());
        cluster.report(2, kept.clone());
        assert_eq!(cluster.outcome(), (leader, true), "{given_up:?} against {kept:?}");
    }
}

#[test]
fn log_that_was_emptied_since_an_unclean_election_beats_one_that_has_only_deleted_records() {
    let (old, new) = (MetadataVersion::V2, MetadataVersion::V4);
    for (isr, version, leader) in [(&[1, 2, 3][..], new, 2), (&[1, 3], new, 1), (&[1, 3], old, 1)] {
        let mut cluster = Cluster::with_settings(&[1, 2, 3], &[("unclean.leader.election.enable", "true")]);
        cluster.apply(&Command::RaiseMetadataVersion(version));
        [3, 2, 1].into_iter().for_each(|id| cluster.fence(id));
        cluster.restart(3);
        cluster.report(3, records(0));
        let epoch = cluster.partition().leader_epoch;
        [1, 2].into_iter().for_each(|id| cluster.restart(id));
        cluster.alter_isr(isr);
        cluster.apply(&Command::RaiseMetadataVersion(new));
        cluster.alter_isr(&[3]);
        cluster.fence(3);
        [1, 2].into_iter().for_each(|id| cluster.restart(id));
        cluster.report(1, log(&[(epoch, 0)], 4, 4));
        cluster.report(2, LogSummary { start: 11, ..log(&[], 11, 11) });
        assert_eq!(cluster.outcome(), (leader, true), "{isr:?} have been in sync");
    }
}

#[test]
fn log_from_before_an_unclean_election_reports_the_epochs_below_its_high_watermark() {
    let range = LogRange { start: 0, end: 10, acked_end: 10, last_epoch: 1 };
    let end_of_epoch = |epoch| EpochEnd { epoch, end: 5 * i64::from(epoch + 1) };
    for (unclean_epoch, epochs) in [(None, &[(1, 5)][..]), (Some(1), &[(1, 5)]), (Some(2), &[(0, 0), (1, 5)])] {
        assert_eq!(range.summary(10, unclean_epoch, end_of_epoch), log(epochs, 10, 10));
    }
}

#[test]
fn only_the_current_leader_hands_over_and_only_to_an_in_sync_replica() {
    let mut cluster = Cluster::new(&[1, 2, 3], "1");
    cluster.alter_isr(&[1, 3]);
    for (leader_epoch, successor, outcome) in [(0, 2, (1, 0)), (0, 3, (3, 1)), (0, 1, (3, 1))] {
        cluster.image.apply(&Command::TransferLeadership { partition: PARTITION, leader_epoch, successor });
        let partition = cluster.partition();
        assert_eq!(((partition.leader, partition.leader_epoch), &partition.isr[..]), (outcome, &[1, 3][..]));
    }
}

#[test]
fn replica_that_has_evicted_less_has_missed_no_deletion() {
    let mut cluster = Cluster::new(&[1, 2, 3], "1");
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    [2, 3, 1].into_iter().for_each(|id| cluster.fence(id));
    (1..=3).for_each(|id| cluster.restart(id));
    for (id, start) in [(1, 0), (2, 50), (3, 50)] {
        cluster.report(id, LogSummary { start, is_tiered: true, ..records(100) });
    }
    assert_eq!(cluster.outcome(), (1, false));
}

#[test]
fn out_of_sync_replica_loses_a_tie_to_the_only_one_that_has_seen_a_deletion() {
    let committed = |end| log(&[(0, 0)], 100, end);
    let (trimmed, emptied) =
        (LogSummary { start: 50, ..committed(100) }, LogSummary { start: 100, ..log(&[], 100, 100) });
    for (version, out_of_sync_end, in_sync, leader) in [
        (4, 100, &trimmed, 3),
        (4, 100, &emptied, 3),
        (4, 100, &committed(100), 1),
        // The longer log may have committed records that the other has lost unnoticed.
        (4, 101, &trimmed, 1),
        (4, 101, &emptied, 1),
        (3, 100, &trimmed, 1),
    ] {
        let mut cluster = Cluster::new(&[1, 2, 3], "1");
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
        (1..=3).for_each(|id| cluster.fence(id));
        (1..=3).for_each(|id| cluster.restart(id));
        cluster.report(1, committed(out_of_sync_end));
        cluster.report(2, committed(100));
        cluster.report(3, in_sync.clone());
        assert_eq!(cluster.outcome(), (leader, false), "version {version}, end {out_of_sync_end}, {in_sync:?}");
    }
}
