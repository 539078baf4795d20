//! Elections after in-sync replicas have started without their disks (metadata version 4).

use protocol::Uuid;
use state::cluster::{
    Command, ElectionKind, LeaderlessReason, LogReport, Loss, MetadataVersion, NO_LEADER, Reassignment, ReplicaFinding,
};

use super::{Cluster, PARTITION, log, records};

fn waits_for(ids: &[i32]) -> Option<LeaderlessReason> {
    Some(LeaderlessReason::InSyncReplicasLost(ids.to_vec()))
}

/// A cluster whose in-sync brokers 1 and 2 run on empty directories, beside broker 3, which had lagged.
fn left_with_lagging_replica(version: u16) -> Cluster {
    let mut cluster = Cluster::stopped();
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
    cluster.restart(3);
    cluster.send_finding(3, ReplicaFinding::Loss(Loss::Unflushed));
    cluster.report(3, records(10));
    for id in 1..=2 {
        cluster.restart_with(id, |new| new.directory_id = Uuid([id as u8; 16]));
        cluster.report(id, records(0));
    }
    cluster
}

#[test]
fn a_lagging_replica_waits_for_the_disks_of_the_in_sync_ones_or_an_unclean_election() {
    let mut cluster = left_with_lagging_replica(4);
    assert_eq!(cluster.leaderless_reason(), waits_for(&[1, 2]));
    for id in 1..=2 {
        cluster.restart_with(id, |new| new.lost_records = true);
        cluster.report(id, records(20));
    }
    assert_eq!(cluster.partition().leader, 1);

    let mut cluster = left_with_lagging_replica(4);
    cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
    assert_eq!(cluster.outcome(), (3, true));
    assert_eq!(left_with_lagging_replica(3).outcome(), (3, true), "earlier releases apply the same log");
}

#[test]
fn a_log_that_returns_after_an_empty_start_may_be_incomplete_and_waits_for_the_other() {
    for (case, is_forced) in ["older copy", "cut tail", "files in the new directory"]
        .into_iter()
        .flat_map(|case| [(case, false), (case, true)])
    {
        let mut cluster = left_with_lagging_replica(4);
        match case {
            "files in the new directory" => cluster.restart_with(1, |new| new.directory_id = Uuid([1; 16])),
            _ => cluster.restart_with(1, |new| new.lost_records = true),
        }
        if case == "cut tail" {
            cluster.send_finding(1, ReplicaFinding::Loss(Loss::Partial));
        }
        cluster.report(1, records(15));
        assert_eq!(cluster.leaderless_reason(), waits_for(&[2]), "{case}");
        if is_forced {
            cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
        } else {
            cluster.restart_with(2, |new| new.lost_records = true);
            cluster.report(2, records(20));
        }
        assert_eq!(cluster.partition().leader, if is_forced { 1 } else { 2 }, "{case}");
    }
}

/// Starts a broker on a new, empty directory.
fn start_empty(cluster: &mut Cluster, id: i32) {
    let directory_id = Uuid([200 + cluster.incarnations; 16]);
    cluster.restart_with(id, |new| new.directory_id = directory_id);
}

#[test]
fn a_lagging_replica_is_not_elected_because_it_has_reported_a_loss_of_its_own() {
    for was_unmounted in [true, false] {
        let mut cluster = left_with_lagging_replica(4);
        if was_unmounted {
            start_empty(&mut cluster, 3);
        }
        cluster.restart_with(3, |new| new.lost_records = true);
        cluster.report(3, records(10));
        assert_eq!(cluster.leaderless_reason(), waits_for(&[1, 2]), "{was_unmounted}");
    }
}

#[test]
fn an_older_copy_of_one_in_sync_replica_waits_for_the_disk_of_the_other() {
    let mut cluster = Cluster::stopped();
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    cluster.restart_with(1, |new| new.lost_records = true);
    start_empty(&mut cluster, 2);
    cluster.restart(3);
    [(1, 15), (2, 0), (3, 10)].into_iter().for_each(|(id, end)| cluster.report(id, records(end)));
    assert_eq!(cluster.leaderless_reason(), waits_for(&[2]));
    cluster.restart_with(2, |new| new.lost_records = true);
    cluster.report(2, records(20));
    assert_eq!(cluster.partition().leader, 2);
}

#[test]
fn a_lagging_replica_may_lead_once_an_in_sync_disk_shows_that_it_is_complete() {
    let mut cluster = Cluster::new(&[3, 1, 2], "2");
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    [3, 2, 1].into_iter().for_each(|id| cluster.fence(id));
    (1..=2).for_each(|id| start_empty(&mut cluster, id));
    (1..=3).for_each(|id| cluster.restart_with(id, |new| new.lost_records = id != 3));
    (1..=3).for_each(|id| cluster.report(id, records(10)));
    assert_eq!(cluster.partition().leader, 3);
}

#[test]
fn a_replica_that_was_being_fetched_again_does_not_replace_a_leader_whose_disk_is_absent() {
    for (min_isr, awaited) in [("1", &[1][..]), ("2", &[1, 2])] {
        let mut cluster = Cluster::new(&[1, 2], min_isr);
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
        [2, 1].into_iter().for_each(|id| start_empty(&mut cluster, id));
        cluster.report(1, records(0));
        cluster.report(2, records(5));
        assert_eq!(cluster.leaderless_reason(), waits_for(awaited), "{min_isr}");
    }
}

#[test]
fn a_partition_that_was_never_written_gets_a_leader_once_all_its_in_sync_directories_are_back() {
    for lacks_partition in [false, true] {
        let mut cluster = Cluster::stopped();
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
        (1..=3).for_each(|id| start_empty(&mut cluster, id));
        cluster.restart_with(1, |new| new.lost_records = true);
        (1..=3).for_each(|id| cluster.report(id, records(0)));
        assert_eq!(cluster.leaderless_reason(), Some(LeaderlessReason::AllDataLost));
        cluster.restart_with(2, |new| new.lost_records = true);
        if lacks_partition {
            cluster.send_finding(2, ReplicaFinding::Loss(Loss::Everything));
        }
        cluster.report(2, records(0));
        assert_eq!(cluster.partition().leader, if lacks_partition { NO_LEADER } else { 1 });
    }
}

#[test]
fn a_reassignment_keeps_the_replica_that_it_was_adding_while_no_other_is_complete() {
    let reassign = |replicas| Command::ReassignPartitions(vec![Reassignment { partition: PARTITION, replicas }]);
    for (version, replicas) in [(4, None), (4, Some(vec![2, 1])), (3, None)] {
        let mut cluster = Cluster::new(&[1, 2], "2");
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
        cluster.apply(&reassign(Some(vec![3])));
        (1..=2).for_each(|id| start_empty(&mut cluster, id));
        (1..=2).for_each(|id| cluster.report(id, records(0)));
        let is_refused = cluster.image.apply(&reassign(replicas)).into_items()[0].is_err();
        assert_eq!(is_refused, version == 4, "earlier releases apply the same log");
        if is_refused {
            cluster.report(3, records(40));
            cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
            assert_eq!(cluster.outcome(), (3, true));
        }
    }
}

#[test]
fn a_sole_replica_leads_with_records_that_were_moved_to_its_new_directory() {
    let mut cluster = Cluster::new(&[1], "1");
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    start_empty(&mut cluster, 1);
    cluster.report(1, records(10));
    assert_eq!(cluster.partition().leader, 1);
}

#[test]
fn an_automatic_unclean_election_waits_for_replicas_that_start_together() {
    for (version, leader) in [(3, 1), (4, 3)] {
        let mut cluster = Cluster::with_settings(&[1, 2, 3], &[("unclean.leader.election.enable", "true")]);
        cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
        [3, 2, 1].into_iter().for_each(|id| cluster.fence(id));
        start_empty(&mut cluster, 1);
        cluster.send_report(LogReport { broker_id: 1, log: records(0), is_damaged: false, has_waited: false });
        cluster.restart(3);
        if cluster.partition().leader == NO_LEADER {
            cluster.report(3, records(10));
        }
        assert_eq!(cluster.outcome(), (leader, true), "version {version}");
    }
}

/// A cluster whose broker 1 leads on directory 7, which has replaced its first one, while the other brokers are down.
fn led_by_replacement(version: u16, replicas: &[i32]) -> Cluster {
    let mut cluster = Cluster::new(replicas, "1");
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion(version)));
    (2..=3).for_each(|id| cluster.fence(id));
    cluster.restart_with(1, |new| new.directory_id = Uuid([7; 16]));
    cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
    cluster.alter_isr(&[1]);
    cluster
}

#[test]
fn a_replaced_directory_that_returns_waits_for_the_one_with_the_only_complete_replica() {
    for replicas in [&[1][..], &[1, 2]] {
        let mut cluster = led_by_replacement(4, replicas);
        cluster.restart(2);
        // Only the first start on the earlier directory knows that it was replaced.
        for lost_records in [true, false] {
            cluster.restart_with(1, |new| new.lost_records = lost_records);
            cluster.send_finding(1, ReplicaFinding::Loss(Loss::Unflushed));
            replicas.iter().for_each(|id| cluster.report(*id, records(10)));
            assert_eq!(cluster.leaderless_reason(), waits_for(&[1]), "{replicas:?}");
        }
        cluster.restart_with(1, |new| (new.directory_id, new.lost_records) = (Uuid([7; 16]), true));
        cluster.report(1, log(&[(cluster.partition().unclean_epoch.unwrap(), 0)], 30, 30));
        assert_eq!(cluster.partition().leader, 1, "{replicas:?}");
    }
}

#[test]
fn a_replaced_directory_that_returns_is_not_elected_after_further_empty_starts() {
    for emptied in [1, 2] {
        let mut cluster = led_by_replacement(4, &[1, 2]);
        cluster.restart(2);
        if emptied == 1 {
            start_empty(&mut cluster, 1);
        } else {
            cluster.alter_isr(&[1, 2]);
        }
        cluster.restart_with(1, |new| new.lost_records = true);
        start_empty(&mut cluster, 2);
        cluster.report(1, records(10));
        cluster.report(2, records(0));
        assert_eq!(cluster.leaderless_reason(), waits_for(&[emptied]), "{emptied}");
    }
}

#[test]
fn a_replaced_directory_that_returns_leads_after_an_unclean_election_or_below_version_4() {
    for version in [3, 4] {
        let mut cluster = led_by_replacement(version, &[1]);
        cluster.restart_with(1, |new| new.lost_records = true);
        cluster.report(1, records(10));
        if version == 4 {
            cluster.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions: vec![PARTITION] });
        }
        assert_eq!(cluster.outcome(), (1, true), "version {version}");
    }
}

#[test]
fn a_replaced_directory_that_returns_leads_if_its_replacement_never_did() {
    let mut cluster = Cluster::new(&[1], "1");
    cluster.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    cluster.restart_with(1, |new| new.directory_id = Uuid([7; 16]));
    cluster.restart_with(1, |new| new.lost_records = true);
    cluster.report(1, records(10));
    assert_eq!(cluster.partition().leader, 1);
}
