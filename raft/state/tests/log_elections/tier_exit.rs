//! Elections among copies of replicas that may date from before the partition left tiered storage.

use state::cluster::{
    BackupChange, BackupCommit, ClusterBackup, Command, ElectionKind, LeaderlessReason, LogReport, LogSummary,
    MetadataVersion, PartitionBackup,
};

use super::{Cluster, PARTITION, records};

/// A partition whose tiered storage ended at offset 50, after all brokers have restarted and the first have reported `logs` as
/// (start, end).
fn restarted<const COUNT: usize>(min_isr: &str, copies: &[i32], logs: [(i64, i64); COUNT]) -> Cluster {
    let mut cluster = Cluster::new(&[1, 2, 3], min_isr);
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    let backup = ClusterBackup { generation: "first".into(), ..ClusterBackup::default() };
    cluster.apply(&Command::ChangeBackup(BackupChange::StartGeneration { previous: None, backup }));
    let tier = PartitionBackup { end_offset: 50, is_tiered: true, ..PartitionBackup::default() };
    for backup in [tier.clone(), tier.next_revision(0)] {
        let (partition, generation) = (PARTITION, "first".into());
        let commit = BackupCommit {
            partition,
            leader_epoch: 0,
            generation,
            previous_revision: 0,
            previous_manifest: None,
            backup,
        };
        cluster.apply(&Command::ChangeBackup(BackupChange::Commit(Box::new(commit))));
    }
    [2, 3, 1].into_iter().for_each(|id| cluster.fence(id));
    (1..=3).for_each(|id| cluster.restart_with(id, |new| new.lost_records = copies.contains(&id)));
    (1..).zip(logs).for_each(|(id, (start, end))| cluster.report(id, LogSummary { start, ..records(end) }));
    cluster
}

#[test]
fn copies_from_before_the_end_of_tiered_storage_lose_a_tie_to_a_log_that_starts_earlier() {
    for min_isr in ["1", "3"] {
        for (copies, leader) in [(&[1, 2][..], 3), (&[1, 2, 3], 3), (&[], 1)] {
            let cluster = restarted(min_isr, copies, [(50, 100), (50, 100), (0, 100)]);
            assert_eq!(cluster.outcome().0, leader, "{copies:?} are copies, min ISR {min_isr}");
        }
    }
    assert_eq!(restarted("3", &[], [(50, 100), (0, 100), (0, 100)]).outcome().0, 2, "one unnoticed copy");
}

#[test]
fn longest_log_waits_for_the_operator_if_it_may_have_evicted_what_another_has() {
    for copies in [&[1][..], &[1, 2, 3]] {
        let mut cluster = restarted("3", copies, [(50, 100), (10, 80), (10, 90)]);
        assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::BestLogEvicted(1)), "{copies:?}");
        cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
        assert_eq!(cluster.outcome().0, 1);
    }
}

#[test]
fn longest_log_is_elected_if_its_start_is_a_deletion_or_costs_no_records() {
    for (case, copies, logs) in [
        ("above the tiered end", &[1, 2, 3][..], [(51, 100), (10, 90), (10, 90)]),
        ("shared by an intact replica", &[1, 3], [(50, 100), (50, 90), (10, 90)]),
        ("the others have nothing earlier", &[1, 2, 3], [(50, 100), (50, 90), (0, 0)]),
        ("no copy", &[2, 3], [(50, 100), (10, 90), (10, 90)]),
    ] {
        assert_eq!(restarted("3", copies, logs).outcome().0, 1, "{case}");
    }
}

#[test]
fn unreadable_log_does_not_count_as_one_that_starts_earlier() {
    let mut cluster = restarted("3", &[1, 2, 3], [(50, 100), (50, 100)]);
    let log = LogSummary { end: 100, ..LogSummary::default() };
    cluster.send_report(LogReport { broker_id: 3, log, is_damaged: true, has_waited: true });
    assert_eq!(cluster.outcome().0, 1);
}
