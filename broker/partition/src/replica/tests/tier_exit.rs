//! Tests replicas that have no part in their partition's exit from tiered storage.

use state::cluster::{
    BackupChange, BackupCommit, ClusterBackup, Command, ConfigAlteration, ConfigChange, ConfigResource, ElectionKind,
    MetadataVersion, PartitionBackup, PartitionId, Reassignment,
};

use super::{KAFKA_DURABILITY, TOPIC, TestCluster, append_and_replicate};
use crate::Trim;

const GENERATION: &str = "first";

fn commit(brokers: &mut TestCluster, backup: PartitionBackup) {
    let (partition, generation) = (brokers.partition(1).id(), GENERATION.into());
    let leader_epoch = brokers.state().leader_epoch;
    let commit =
        BackupCommit { partition, leader_epoch, generation, previous_revision: 0, previous_manifest: None, backup };
    assert_eq!(brokers.apply(&Command::ChangeBackup(BackupChange::Commit(Box::new(commit)))), [Ok(())]);
}

fn reassign(brokers: &mut TestCluster, replicas: &[i32]) {
    let (partition, replicas) = (PartitionId { topic_id: brokers.topic_id, partition: 0 }, Some(replicas.to_vec()));
    assert_eq!(brokers.apply(&Command::ReassignPartitions(vec![Reassignment { partition, replicas }])), [Ok(())]);
}

fn leave_tier_on_broker_1(brokers: &mut TestCluster, tier: &PartitionBackup) {
    reassign(brokers, &[1]);
    let (resource, change) = (ConfigResource::Topic(TOPIC.into()), ConfigChange::Replace([].into()));
    brokers.apply(&Command::AlterConfigs(vec![ConfigAlteration { resource, change }]));
    commit(brokers, tier.next_revision(0));
}

/// Only broker 1 has the first record on disk.
async fn start_tiered(tier: &PartitionBackup) -> TestCluster {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY, ("remote.storage.enable", "true")]);
    brokers.apply(&Command::RaiseMetadataVersion(MetadataVersion::V4));
    let backup = ClusterBackup { generation: GENERATION.into(), ..ClusterBackup::default() };
    brokers.apply(&Command::ChangeBackup(BackupChange::StartGeneration { previous: None, backup }));
    for value in ["a", "b"] {
        assert_eq!(append_and_replicate(&mut brokers, 1, value).await, Ok(()));
    }
    commit(&mut brokers, tier.clone());
    for follower in [2, 3].map(|id| brokers.partition(id)) {
        follower.advance_tier_check(follower.tier_check().unwrap(), None);
        assert_eq!(follower.trim_to(1, Trim::Eviction).unwrap(), 1);
    }
    brokers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evicted_log_that_is_assigned_again_after_the_exit_stays_out_of_the_isr_and_is_fetched_again() {
    let tier = PartitionBackup { end_offset: 2, is_tiered: true, ..PartitionBackup::default() };
    for was_leader in [false, true] {
        let mut brokers = start_tiered(&tier).await;
        if was_leader {
            reassign(&mut brokers, &[2, 1, 3]);
            let partitions = vec![brokers.partition(2).id()];
            brokers.apply(&Command::ElectLeaders { kind: ElectionKind::Preferred, partitions });
        }
        assert_eq!(brokers.partition(2).is_leader(), was_leader);
        // Broker 2 applies only the last of these images.
        let late = brokers.nodes.remove(&2).unwrap();
        leave_tier_on_broker_1(&mut brokers, &tier);
        brokers.nodes.insert(2, late);
        reassign(&mut brokers, &[1, 2]);

        brokers.fetch(2).await;
        brokers.partition(1).check_lagging_replicas();
        brokers.process_isr_proposals();
        assert_eq!(brokers.state().isr, [1]);
        assert_eq!(brokers.nodes[&2].partitions.corrupt_replicas(), [(brokers.topic_id, 0)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_is_marked_only_from_when_it_is_tiered_until_it_deletes_or_is_in_sync_without_tiered_storage() {
    let tier = PartitionBackup { end_offset: 2, is_tiered: true, ..PartitionBackup::default() };
    for deletes in [false, true] {
        let mut brokers = start_tiered(&tier).await;
        let leader = brokers.partition(1);
        leader.refresh_tiered_marker();
        assert!(leader.log().is_marked_tiered().unwrap(), "before any eviction");
        leave_tier_on_broker_1(&mut brokers, &tier);
        match deletes {
            true => assert_eq!(leader.delete_records(1, Trim::Request).unwrap(), 1),
            false => leader.refresh_tiered_marker(),
        }
        assert!(!leader.log().is_marked_tiered().unwrap() && !leader.predates_tier_exit());
    }
}
