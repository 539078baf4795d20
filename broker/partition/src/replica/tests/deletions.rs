//! Tests the deletion of records and replicas between several brokers' partitions.

use protocol::records::BatchBuilder;
use state::cluster::{BackupChange, BackupCommit, ClusterBackup, PartitionBackup};
use state::cluster::{Command, ElectionKind, NO_LEADER, PartitionId, PartitionState, Reassignment};
use state::replica::FetchDecision;
use tokio::time::timeout;

use super::{BROKERS, KAFKA_DURABILITY, MIN_ISR_2, TestCluster, append_and_replicate};
use crate::fixture::DEADLINE;
use crate::*;

async fn start_with_two_records(configs: &[(&str, &str)]) -> TestCluster {
    let mut brokers = TestCluster::start(configs);
    for value in ["a", "b"] {
        assert_eq!(append_and_replicate(&mut brokers, 1, value).await, Ok(()));
    }
    brokers
}

fn followers(are_electable: bool) -> Vec<AwaitedFollower> {
    [2, 3].map(|id| AwaitedFollower { id, is_electable: are_electable }).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_leader_forgets_a_diverged_batch_below_the_new_log_start() {
    let retried = || {
        let mut batch = BatchBuilder::new(0).producer(7, 0, 0);
        batch.append(foundation::clock::wall_ms(), None, Some(b"retried"), &[]);
        batch.build().freeze()
    };
    // The deposed leader's log ends at the new log start offset, or beyond it.
    for tail in [&[][..], &["lost"]] {
        let mut brokers = TestCluster::start(&[KAFKA_DURABILITY, MIN_ISR_2]);
        assert_eq!(append_and_replicate(&mut brokers, 1, "a").await, Ok(()));
        let _lost = brokers.append_batch(1, retried()).await.unwrap();
        for value in tail {
            let _lost = brokers.append(1, value).await.unwrap();
        }
        let old_leader = brokers.nodes[&1].incarnation;
        brokers.apply(&Command::FenceBroker(old_leader));
        let _deleted = brokers.append(2, "b").await.unwrap();
        brokers.fetch(3).await;
        brokers.fetch(3).await;
        assert_eq!(brokers.partition(2).delete_records(2, Trim::Request).unwrap(), 2);
        brokers.apply(&Command::UnfenceBroker(old_leader));
        brokers.replicate_until_converged().await;

        let partitions = vec![PartitionId { topic_id: brokers.topic_id, partition: 0 }];
        assert_eq!(brokers.apply(&Command::ElectLeaders { kind: ElectionKind::Preferred, partitions }), [Ok(())]);
        let committed = brokers.append_batch(1, retried()).await.unwrap();
        brokers.replicate_until_converged().await;
        assert_eq!(timeout(DEADLINE, committed).await.unwrap(), Ok(Ok(())));
        (1..=BROKERS).for_each(|id| assert_eq!(brokers.values(id), [(2, "retried".to_owned())], "broker {id}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_leader_rejoins_if_the_new_log_starts_inside_a_batch() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY, MIN_ISR_2]);
    brokers.replicate_until_converged().await;
    let _lost = brokers.append(1, "lost").await.unwrap();
    let old_leader = brokers.nodes[&1].incarnation;
    brokers.apply(&Command::FenceBroker(old_leader));
    let mut batch = BatchBuilder::new(0);
    [b"a", b"b"].iter().for_each(|value| batch.append(foundation::clock::wall_ms(), None, Some(&value[..]), &[]));
    let _committed = brokers.append_batch(2, batch.build().freeze()).await.unwrap();
    brokers.fetch(3).await;
    brokers.fetch(3).await;
    assert_eq!(brokers.partition(2).delete_records(1, Trim::Request).unwrap(), 1);
    brokers.apply(&Command::UnfenceBroker(old_leader));
    brokers.replicate_until_converged().await;
    assert_eq!(brokers.values(1).pop(), Some((1, "b".to_owned())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_was_emptied_before_an_unclean_election_fetches_the_records_that_reuse_its_offsets() {
    // The new log ends before, at and after the offset at which the old one was emptied.
    for new_values in [&["x"][..], &["x", "y"], &["x", "y", "z"]] {
        let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
        let [first, second, third] = [1, 2, 3].map(|id| brokers.nodes[&id].incarnation);
        brokers.apply(&Command::FenceBroker(second));
        brokers.apply(&Command::FenceBroker(third));
        for value in ["a", "b"] {
            assert_eq!(brokers.append(1, value).await.unwrap().await.unwrap(), Ok(()));
        }
        brokers.partition(1).delete_records_durably(2, Trim::Request).unwrap();
        brokers.apply(&Command::FenceBroker(first));
        brokers.apply(&Command::UnfenceBroker(second));
        let partitions = vec![PartitionId { topic_id: brokers.topic_id, partition: 0 }];
        assert_eq!(brokers.apply(&Command::ElectLeaders { kind: ElectionKind::Unclean, partitions }), [Ok(())]);
        brokers.process_isr_proposals();
        for value in new_values {
            assert_eq!(brokers.append(2, value).await.unwrap().await.unwrap(), Ok(()));
        }
        brokers.apply(&Command::UnfenceBroker(first));
        brokers.apply(&Command::UnfenceBroker(third));
        brokers.replicate_until_converged().await;
        let expected: Vec<_> = (0..).zip(new_values.iter().map(|value| value.to_string())).collect();
        (1..=BROKERS).for_each(|id| assert_eq!(brokers.values(id), expected, "broker {id}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_cannot_save_a_deletion_holds_it_up_or_stays_out_of_the_isr() {
    let mut brokers = start_with_two_records(&[KAFKA_DURABILITY]).await;
    let (leader, full, replica) = (brokers.partition(1), brokers.partition(3), brokers.nodes[&3].incarnation);
    leader.delete_records(1, Trim::Request).unwrap();
    brokers.fetch(2).await;
    brokers.fetch(2).await;
    full.follow_log_start(1, 1).unwrap();
    let fetch_without_saving = || {
        let position = full.next_fetch(1, replica).unwrap();
        assert_eq!(leader.on_follower_fetch(&position.fetch, position.log_start), FetchDecision::Read);
        position.log_start
    };
    let is_deleted = async |are_electable| {
        timeout(std::time::Duration::ZERO, leader.await_low_watermark(1, || followers(are_electable))).await.is_ok()
    };
    fetch_without_saving();
    assert!(!is_deleted(false).await, "the leader knows that it is in the ISR");

    let partitions = vec![PartitionId { topic_id: brokers.topic_id, partition: 0 }];
    assert_eq!(brokers.apply(&Command::GiveUpPartitions { replica, partitions, keeps_min_isr: true }), [Ok(())]);
    assert!(fetch_without_saving() < 1);
    brokers.process_isr_proposals();
    assert_eq!(brokers.state().isr, [1, 2]);
    assert_eq!((is_deleted(false).await, is_deleted(true).await), (true, false));
    brokers.fetch(3).await;
    assert_eq!(fetch_without_saving(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_leader_confirms_its_own_deletion_only_once_it_is_saved() {
    let mut brokers = start_with_two_records(&[KAFKA_DURABILITY]).await;
    assert_eq!(append_and_replicate(&mut brokers, 1, "kept").await, Ok(()));
    let (deposed, replica) = (brokers.partition(1), brokers.nodes[&1].incarnation);
    deposed.delete_records_durably(1, Trim::Request).unwrap();
    assert!(!deposed.has_unsaved_log_start());
    deposed.delete_records(2, Trim::Request).unwrap();
    brokers.apply(&Command::FenceBroker(replica));
    brokers.apply(&Command::UnfenceBroker(replica));
    assert!(deposed.next_fetch(2, replica).unwrap().log_start < 2);
    brokers.replicate_until_converged().await;
    assert_eq!(deposed.next_fetch(2, replica).unwrap().log_start, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_of_a_tiered_topic_repeats_a_missed_deletion_while_no_bucket_was_ever_reached() {
    let brokers = start_with_two_records(&[KAFKA_DURABILITY, ("remote.storage.enable", "true")]).await;
    let leader = brokers.partition(1);
    assert!(leader.is_tiering_enabled());
    leader.note_missed_deletions(&PartitionState { leader: NO_LEADER, isr: vec![2, 3], ..brokers.state().clone() });
    brokers.partition(2).delete_records_durably(1, Trim::Request).unwrap();
    brokers.fetch(2).await;
    assert_eq!(leader.log_start_offset(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_missed_an_unclean_election_repeats_no_deletion_of_other_records() {
    for (unclean_epoch, log_start) in [(None, 2), (Some(1), 0)] {
        let brokers = start_with_two_records(&[KAFKA_DURABILITY]).await;
        let leaderless = PartitionState { leader: NO_LEADER, isr: vec![2], unclean_epoch, ..brokers.state().clone() };
        brokers.partition(1).note_missed_deletions(&leaderless);
        brokers.partition(2).delete_records_durably(2, Trim::Request).unwrap();
        brokers.fetch(2).await;
        assert_eq!(brokers.partition(1).log_start_offset(), log_start);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn record_deletion_succeeds_only_if_the_followers_delete_before_leadership_moves() {
    let mut brokers = start_with_two_records(&[KAFKA_DURABILITY]).await;
    let leader = brokers.partition(1);
    assert_eq!(leader.delete_records(1, Trim::Request).unwrap(), 1);
    brokers.replicate_until_converged().await;
    brokers.replicate_until_converged().await;
    assert_eq!(timeout(DEADLINE, leader.await_low_watermark(1, || followers(true))).await.unwrap(), Ok(1));

    assert_eq!(leader.delete_records(2, Trim::Request).unwrap(), 2);
    let mut deleted = std::pin::pin!(leader.await_low_watermark(2, || followers(true)));
    assert!(timeout(std::time::Duration::ZERO, &mut deleted).await.is_err(), "the followers still have the record");
    let old_leader = brokers.nodes[&1].incarnation;
    brokers.apply(&Command::FenceBroker(old_leader));
    assert_eq!(timeout(DEADLINE, deleted).await.unwrap(), Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    assert_eq!(brokers.partition(2).log_start_offset(), 1, "the new leader never saw the deletion");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_deletions_are_refused_and_stop_nothing() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
    assert_eq!(append_and_replicate(&mut brokers, 1, "committed").await, Ok(()));
    brokers.replicate_until_converged().await;
    let _waiter = brokers.append(1, "uncommitted").await.unwrap();
    let (leader, follower) = (brokers.partition(1), brokers.partition(2));
    let refused = [
        leader.delete_records(2, Trim::Request).err(),
        leader.trim_segments(1, Trim::Eviction).err(),
        leader.delete_unassigned(&brokers.image).err(),
        follower.trim_segments(1, Trim::Retention { kept_from: i64::MAX }).err(),
        follower.truncate_diverged(0, &state::replica::PartitionFollower::new(0, 1)).err(),
        follower.skip_to(0, &bytes::Bytes::new()).err(),
    ];
    assert!(refused.iter().all(|error| matches!(error, Some(storage::StorageError::UnsafeDeletion))), "{refused:?}");
    assert_eq!(append_and_replicate(&mut brokers, 1, "later").await, Ok(()));
    (1..=BROKERS).for_each(|id| assert_eq!(brokers.values(id).len(), 3, "broker {id}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unassigned_replica_is_set_aside_if_no_other_is_complete() {
    for are_others_lost in [false, true] {
        let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
        assert_eq!(append_and_replicate(&mut brokers, 1, "committed").await, Ok(()));
        let (replica, partition) = (brokers.partition(3), PartitionId { topic_id: brokers.topic_id, partition: 0 });
        let mut image = brokers.image.clone();
        image.apply(&Command::ReassignPartitions(vec![Reassignment { partition, replicas: Some(vec![1, 2]) }]));
        for broker_id in (1..=2).filter(|_| are_others_lost) {
            image.apply(&Command::FenceBroker(brokers.nodes[&broker_id].incarnation));
            image.apply(&Command::UnregisterBroker(broker_id));
        }
        replica.delete_unassigned(&image).unwrap();
        let mut entries = std::fs::read_dir(replica.dir().log_dir.path()).unwrap();
        let is_kept = entries.any(|entry| entry.unwrap().file_name().to_string_lossy().ends_with("-stray"));
        assert_eq!(is_kept, are_others_lost);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_follower_rejoins_after_the_leader_has_uploaded_and_evicted() {
    let mut brokers = start_with_two_records(&[KAFKA_DURABILITY, ("remote.storage.enable", "true")]).await;
    let follower = brokers.nodes[&3].incarnation;
    brokers.apply(&Command::FenceBroker(follower));
    let backup = ClusterBackup { generation: "first".into(), ..ClusterBackup::default() };
    let commit = BackupCommit {
        partition: brokers.partition(1).id(),
        leader_epoch: brokers.state().leader_epoch,
        generation: backup.generation.clone(),
        previous_revision: 0,
        previous_manifest: None,
        backup: PartitionBackup { end_offset: 2, is_tiered: true, ..PartitionBackup::default() },
    };
    for change in [BackupChange::StartGeneration { previous: None, backup }, BackupChange::Commit(Box::new(commit))] {
        assert_eq!(brokers.apply(&Command::ChangeBackup(change)), [Ok(())]);
    }
    let leader = brokers.partition(1);
    leader.log().advance_log_start_offset(2, foundation::clock::wall_ms()).unwrap();
    assert_eq!((leader.log_start_offset(), &brokers.state().isr[..]), (0, &[1, 2][..]));

    // Incremental fetches omit a partition whose position has not changed.
    brokers.apply(&Command::UnfenceBroker(follower));
    brokers.process_isr_proposals();
    assert_eq!(brokers.state().isr, [1, 2, 3]);
}
