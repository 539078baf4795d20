//! Tests commits, leader changes and catching up between several brokers' partitions.

use bytes::Bytes;
use protocol::records::BatchBuilder;
use state::cluster::{Command, ElectionKind, NO_LEADER, PartitionId, PartitionState, Reassignment};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;

use super::{BROKERS, KAFKA_DURABILITY, MIN_ISR_2, TOPIC, TestCluster, append_and_replicate, read};
use crate::fixture::DEADLINE;
use crate::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_committed_when_the_whole_isr_has_them() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
    brokers.replicate_until_converged().await;
    let leader = brokers.partition(1);
    let consumer = FetchWaiter::new(1);
    leader.fetch_waiters().register(&consumer);
    let mut committed = brokers.append(1, "a").await.unwrap();
    for id in [2, 3, 2] {
        brokers.fetch(id).await;
        assert_eq!(committed.try_recv(), Err(TryRecvError::Empty), "broker 3 has not confirmed the record");
        assert_eq!((leader.high_watermark(), leader.log_end_offset(), read(&leader, 0, false).len()), (0, 1, 0));
        assert!(timeout(std::time::Duration::ZERO, consumer.wait()).await.is_err(), "there is nothing to read");
    }
    brokers.fetch(3).await;
    assert_eq!(committed.try_recv(), Ok(Ok(())));
    assert!(read(&leader, 0, false).len() > 0);
    timeout(DEADLINE, consumer.wait()).await.unwrap();
    assert_eq!(brokers.partition(2).high_watermark(), 0, "the next fetch response updates it");
    brokers.replicate_until_converged().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commit_waits_for_the_leaders_flush() {
    let mut brokers = TestCluster::start(&[]);
    brokers.replicate_until_converged().await;
    let committed = brokers.append(1, "a").await.unwrap();
    for id in [2, 3, 2, 3] {
        brokers.fetch(id).await;
    }
    // No explicit flush is needed here, because the append has already requested one.
    assert_eq!(timeout(DEADLINE, committed).await.unwrap(), Ok(Ok(())));
    let flushed = |id| brokers.partition(id).log().flushed_offset();
    assert_eq!((flushed(1), flushed(2), flushed(3)), (1, 1, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_leader_fails_waiters_and_truncates_unreplicated_records() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY, MIN_ISR_2]);
    assert_eq!(timeout(DEADLINE, append_and_replicate(&mut brokers, 1, "a")).await.unwrap(), Ok(()));
    let lost = brokers.append(1, "lost").await.unwrap();
    let old_leader = brokers.nodes[&1].incarnation;
    brokers.apply(&Command::FenceBroker(old_leader));
    assert_eq!(brokers.state().leader, 2);
    assert_eq!(timeout(DEADLINE, lost).await.unwrap(), Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
    assert!(brokers.append(1, "refused").await.is_err());
    brokers.fetch(3).await;
    let kept = brokers.append(2, "b").await.unwrap();
    brokers.fetch(3).await;
    brokers.fetch(3).await;
    assert_eq!(timeout(DEADLINE, kept).await.unwrap(), Ok(Ok(())), "two of three are in sync");
    brokers.apply(&Command::UnfenceBroker(old_leader));
    brokers.replicate_until_converged().await;
    let expected = [(0, "a".to_owned()), (1, "b".to_owned())];
    (1..=BROKERS).for_each(|id| assert_eq!(brokers.values(id), expected, "broker {id}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn violated_invariant_stops_the_replica() {
    for high_watermark in [0, 2] {
        let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
        assert_eq!(append_and_replicate(&mut brokers, 1, "committed").await, Ok(()));
        let leader = brokers.partition(1);
        assert!(leader.set_high_watermark(high_watermark).is_err());
        assert_eq!(leader.high_watermark(), 1);
        assert!(brokers.nodes[&1].partitions.is_unwritable(leader.key()), "it does not fail over");
        assert!(brokers.append(1, "later").await.is_err());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_all_is_rejected_below_min_isr() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY, MIN_ISR_2]);
    brokers.replicate_until_converged().await;
    for id in [2, 3] {
        let incarnation = brokers.nodes[&id].incarnation;
        brokers.apply(&Command::FenceBroker(incarnation));
    }
    let rejected = brokers.append(1, "a").await;
    assert!(matches!(rejected, Err(foundation::error::AppendRejection::NotEnoughReplicas)));
    assert_eq!(brokers.partition(1).log_end_offset(), 0);
    let partition = brokers.partition(1);
    let internal =
        partition.append_internal(crate::fixture::record(), storage::TransactionCheck::Off, 0).await.unwrap();
    assert_eq!(internal.await.unwrap(), Err(ErrorCode::NOT_ENOUGH_REPLICAS));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_replica_is_deleted_and_refetched_when_added_back() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
    append_and_replicate(&mut brokers, 1, "a").await.unwrap();
    let partition = PartitionId { topic_id: brokers.topic_id, partition: 0 };
    let reassign = |replicas: &[i32]| {
        Command::ReassignPartitions(vec![Reassignment { partition, replicas: Some(replicas.to_vec()) }])
    };
    assert_eq!(brokers.apply(&reassign(&[1, 2])), [Ok(())]);
    assert!(brokers.nodes[&3].partitions.get_open(brokers.topic_id, 0).is_none());
    assert_eq!(brokers.apply(&reassign(&[1, 2, 3])), [Ok(())]);
    assert_eq!(brokers.partition(3).log_end_offset(), 0);
    brokers.replicate_until_converged().await;
    assert_eq!(brokers.values(3), [(0, "a".to_owned())]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controlled_shutdown_waits_for_followers_to_catch_up() {
    let mut brokers = TestCluster::start(&[]);
    brokers.replicate_until_converged().await;
    let append_one = |acks_all| {
        let leader = brokers.nodes[&1].partitions.leader_by_name(TOPIC, 0).unwrap();
        append_batches(vec![AppendJob::new(leader, crate::fixture::record(), ResponseIndex::default())], acks_all)
    };
    assert!(append_one(false).await.remove(0).result.unwrap().is_ok());
    brokers.partition(1).flush().unwrap();
    let fetching = async {
        for id in [2, 3, 2, 3] {
            brokers.fetch(id).await;
        }
    };
    tokio::join!(brokers.nodes[&1].partitions.prepare_controlled_shutdown(), fetching);
    let leader = brokers.partition(1);
    assert_eq!((leader.high_watermark(), leader.log_end_offset()), (1, 1));
    let rejected = append_one(false).await.remove(0).result.unwrap();
    assert!(matches!(rejected, Err(foundation::error::AppendRejection::Log(storage::AppendError::NotLeader))));
    assert!(append_one(true).await.remove(0).result.unwrap().is_ok(), "an acks=all append is still accepted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_a_lease_rejects_writes() {
    let brokers = TestCluster::start(&[]);
    let partitions = &brokers.nodes[&1].partitions;
    assert!(partitions.leader_by_name(TOPIC, 0).is_ok());
    partitions.renew_lease(0);
    assert_eq!(partitions.leader_by_name(TOPIC, 0).err(), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    partitions.renew_lease(partitions.clock().monotonic_ms() + 60_000);
    assert!(partitions.leader_by_name(TOPIC, 0).is_ok());
}

/// Changes leaders repeatedly while followers lag. Acknowledged records must survive and all logs must converge.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_repeated_leader_changes() {
    for seed in 0..6 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut brokers = TestCluster::start(if seed % 2 == 0 { &[KAFKA_DURABILITY, MIN_ISR_2] } else { &[MIN_ISR_2] });
        let mut waiting: Vec<(String, oneshot::Receiver<DurabilityResult>)> = Vec::new();
        for step in 0..300 {
            let id = rng.i32(1..=BROKERS);
            match rng.u8(0..20) {
                // Otherwise the number of acknowledgments would depend on how soon the flush thread runs.
                0..8 if id == brokers.state().leader => assert_eq!(flush_all(&[brokers.partition(id)]).await, [Ok(())]),
                0..8 => brokers.fetch(id).await,
                8..15 => {
                    let (leader, value) = (brokers.state().leader, step.to_string());
                    if leader != NO_LEADER
                        && let Ok(receiver) = brokers.append(leader, &value).await
                    {
                        waiting.push((value, receiver));
                    }
                }
                15 => {
                    let incarnation = brokers.nodes[&id].incarnation;
                    let unfenced_count = brokers.image.brokers().filter(|broker| !broker.fenced).count();
                    if unfenced_count > 1 {
                        brokers.apply(&Command::FenceBroker(incarnation));
                    }
                }
                16 => {
                    let partitions = vec![PartitionId { topic_id: brokers.topic_id, partition: 0 }];
                    brokers.apply(&Command::ElectLeaders { kind: ElectionKind::Preferred, partitions });
                }
                17 | 18 => {
                    let incarnation = brokers.nodes[&id].incarnation;
                    brokers.apply(&Command::UnfenceBroker(incarnation));
                }
                _ => brokers.process_isr_proposals(),
            }
        }
        for id in 1..=BROKERS {
            let incarnation = brokers.nodes[&id].incarnation;
            brokers.apply(&Command::UnfenceBroker(incarnation));
        }
        brokers.replicate_until_converged().await;
        let values = brokers.values(1);
        (2..=BROKERS).for_each(|id| assert_eq!(brokers.values(id), values, "seed {seed}, broker {id}"));
        let mut acknowledged = 0;
        for (value, receiver) in waiting {
            let outcome = timeout(DEADLINE, receiver).await.unwrap().unwrap();
            let is_present = values.iter().any(|(_, stored)| *stored == value);
            assert!(outcome.is_err() || is_present, "seed {seed}: {value} is lost");
            acknowledged += usize::from(outcome.is_ok());
        }
        assert!(acknowledged > 10, "seed {seed}: {acknowledged}");
    }
}

fn batch_at(offset: i64, leader_epoch: i32) -> Bytes {
    let mut batch = BatchBuilder::new(offset).leader_epoch(leader_epoch);
    batch.append(0, Some(b"key"), Some(b"value"), &[]);
    batch.build().freeze()
}

#[tokio::test]
async fn log_summary_claims_no_epoch_for_offsets_that_were_compacted() {
    let brokers = TestCluster::start(&[("cleanup.policy", "compact")]);
    let follower = brokers.partition(2);
    // Nothing shows in which epoch offsets 1 to 4 were written.
    for (offset, epoch) in [(0, 0), (5, 2), (6, 3)] {
        follower.log().append_as_follower(batch_at(offset, epoch), epoch, 0).unwrap();
    }
    let epochs = follower.log_summary(0, None).unwrap().epochs;
    assert_eq!(epochs.iter().map(|entry| (entry.epoch, entry.start)).collect::<Vec<_>>(), [(2, 5), (3, 6)]);
}

#[tokio::test]
async fn new_replica_takes_compacted_records_from_one_leader_only() {
    let brokers = TestCluster::start(&[("cleanup.policy", "compact")]);
    let follower = brokers.partition(3);
    follower.note_isr(&PartitionState { isr: vec![1, 2], adding: vec![3], ..brokers.state().clone() });
    assert!(!follower.may_miss_tombstones(1, &batch_at(2, 0), 0));
    assert!(!follower.may_miss_tombstones(1, &batch_at(5, 0), 3));
    assert!(!follower.may_miss_tombstones(2, &batch_at(6, 0), 6), "nothing was removed here");
    assert!(follower.may_miss_tombstones(2, &batch_at(9, 0), 7));
    follower.note_isr(brokers.state());
    assert!(!follower.may_miss_tombstones(2, &batch_at(9, 0), 7), "tombstones wait for a replica that was in sync");
}
