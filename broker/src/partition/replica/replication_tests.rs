//! Tests replication between several brokers' partitions in one process, with real logs but no sockets.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::records::{BatchBuilder, batches};
use state::cluster::{
    BrokerIncarnation, Command, ElectionKind, Image, NO_LEADER, NewTopic, PartitionId, PartitionState, Reassignment,
};
use state::replica::{FetchDecision, LeaderResponse};
use storage::{LogDir, OsDisk, SharedLimits};
use tempfile::TempDir;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;

use crate::config::{BrokerConfig, ConfigInput, ConfigSource};
use crate::partition::fixture::{DEADLINE, register_broker};
use crate::partition::read::{FetchTarget, PartitionRead, ReadLimits, TopicKey, read_in_order};
use crate::partition::*;

pub(super) const TOPIC: &str = "orders";
const BROKERS: i32 = 3;

pub(super) struct Node {
    pub(super) incarnation: BrokerIncarnation,
    pub(in crate::partition) partitions: Partitions,
    _dir: TempDir,
}

/// Brokers 1 to 3, each with a replica of the single test partition.
pub(super) struct TestCluster {
    image: Image,
    topic_id: Uuid,
    pub(super) nodes: BTreeMap<i32, Node>,
    config: Arc<BrokerConfig>,
}

pub(super) type AppendOutcome = Result<oneshot::Receiver<DurabilityResult>, crate::error::AppendRejection>;

impl TestCluster {
    pub(in crate::partition) fn start(configs: &[(&str, &str)]) -> TestCluster {
        let (source, _) = ConfigSource::load(&ConfigInput::default()).unwrap();
        let topic_id = Uuid::from_random([9; 16]).unwrap();
        let mut image = Image::default();
        let mut nodes = BTreeMap::new();
        let config = Arc::new(source.resolve(&image, -1).unwrap());
        for broker_id in 1..=BROKERS {
            let broker_epoch = register_broker(&mut image, broker_id);
            let dir = tempfile::tempdir().unwrap();
            let log_dir = LogDir::open(Arc::new(OsDisk), dir.path(), SharedLimits::default()).unwrap();
            let initial_image = Arc::new(image.clone());
            let partitions = Partitions::new(
                broker_id,
                storage::dir_set::DirSet::single(log_dir),
                initial_image,
                Arc::clone(&config),
            )
            .unwrap();
            partitions.set_broker_epoch(broker_epoch);
            partitions.open_existing().unwrap();
            nodes.insert(
                broker_id,
                Node { incarnation: BrokerIncarnation { broker_id, broker_epoch }, partitions, _dir: dir },
            );
        }
        let mut brokers = TestCluster { image, topic_id, nodes, config };
        let configs = configs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let assignments = vec![(1..=BROKERS).collect()];
        brokers.apply(&Command::CreateTopics(vec![NewTopic {
            name: TOPIC.into(),
            id: topic_id,
            assignments,
            configs,
            ..Default::default()
        }]));
        brokers
    }

    /// Applies a command and publishes the image to all brokers.
    pub(in crate::partition) fn apply(&mut self, command: &Command) -> Vec<Result<(), ErrorCode>> {
        let items = self.image.apply(command).into_items();
        let image = Arc::new(self.image.clone());
        for node in self.nodes.values() {
            node.partitions.apply_image(Arc::clone(&image), Arc::clone(&self.config));
        }
        items.into_iter().map(|item| item.map_err(|error| error.error)).collect()
    }

    fn state(&self) -> &PartitionState {
        &self.image.topic(TOPIC).unwrap().partitions[0]
    }

    pub(in crate::partition) fn partition(&self, broker: i32) -> Arc<Partition> {
        self.nodes[&broker].partitions.get_open(self.topic_id, 0).unwrap()
    }

    /// Acts as the controller and processes pending ISR proposals.
    fn process_isr_proposals(&mut self) {
        for id in 1..=BROKERS {
            for (partition, change) in self.nodes[&id].partitions.replication_queues().take_isr_proposals() {
                let requested = state::cluster::AlterPartition {
                    partition: PartitionId { topic_id: self.topic_id, partition: 0 },
                    change: change.clone(),
                };
                let leader = self.nodes[&id].incarnation;
                let outcome = self.apply(&Command::AlterPartitions { leader, partitions: vec![requested] });
                partition.on_isr_response(&change, outcome[0]);
            }
        }
    }

    /// Appends one record with acks=all.
    pub(in crate::partition) async fn append(&self, broker: i32, value: &str) -> AppendOutcome {
        let mut builder = BatchBuilder::new(0);
        builder.append(crate::clock::wall_ms(), None, Some(value.as_bytes()), &[]);
        self.append_batch(broker, builder.build().freeze()).await
    }

    async fn append_batch(&self, broker: i32, batch: Bytes) -> AppendOutcome {
        let partition = self.nodes[&broker].partitions.leader_by_name(TOPIC, 0);
        let partition = partition.map_err(|_| crate::error::AppendRejection::Log(storage::AppendError::NotLeader))?;
        let job = AppendJob::new(partition, batch, ResponseIndex::default());
        let job = append_batches(vec![job], true).await.remove(0);
        job.result.unwrap().map(|(_, receiver)| receiver.expect("the append waits for replication"))
    }

    /// Runs one follower fetch and applies the response.
    pub(super) async fn fetch(&self, follower: i32) {
        let (leader, incarnation, partition) =
            (self.state().leader, self.nodes[&follower].incarnation, self.partition(follower));
        if leader == NO_LEADER || leader == follower {
            return;
        }
        if !partition.meets_durability() {
            assert_eq!(flush_all(&[Arc::clone(&partition)]).await, [Ok(())]);
        }
        let position = partition.next_fetch(leader, incarnation).expect("the replica follows the leader in the image");
        let source = self.partition(leader);
        let (response, batches) = match source.on_follower_fetch(&position.fetch, position.log_start) {
            FetchDecision::Read => {
                let slice = read(&source, position.fetch.offset, true);
                let (log_start, high_watermark) = (slice.log_start_offset, slice.high_watermark);
                (LeaderResponse::Records { log_start, high_watermark }, slice.records.into_bytes())
            }
            FetchDecision::Diverging(end) => (LeaderResponse::Diverging(end), Bytes::new()),
            FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                let (log_start, log_end) = (source.log_start_offset(), source.log_end_offset());
                (LeaderResponse::OutOfRange { log_start, log_end }, Bytes::new())
            }
            FetchDecision::Rejected(error) => panic!("{error}"),
        };
        let received = FetchedPartition::new(partition, position, response, batches);
        let applied = apply_responses(vec![received]).await.remove(0);
        applied.result.unwrap().unwrap();
    }

    /// Replicates until every replica has all records and knows that they are committed.
    pub(super) async fn replicate_until_converged(&mut self) {
        let ends = |brokers: &TestCluster| {
            let offsets = |id| (brokers.partition(id).log_end_offset(), brokers.partition(id).high_watermark());
            (1..=BROKERS).map(offsets).collect::<Vec<_>>()
        };
        for _ in 0..100 {
            for id in 1..=BROKERS {
                self.fetch(id).await;
            }
            self.partition(self.state().leader).flush().unwrap();
            self.process_isr_proposals();
            let ends = ends(self);
            if self.state().isr.len() == 3 && ends.iter().all(|end| *end == (ends[0].0, ends[0].0)) {
                return;
            }
        }
        panic!("{:?} with {:?}", self.state(), ends(self));
    }

    fn values(&self, broker: i32) -> Vec<(i64, String)> {
        let partition = self.partition(broker);
        let all = read(&partition, partition.log_start_offset(), true).records.into_bytes();
        let mut values = Vec::new();
        for batch in batches(&all) {
            let records = batch.unwrap().records(1 << 20).unwrap();
            let value = |record: protocol::records::Record<'_>| {
                (record.offset, String::from_utf8(record.value.unwrap().to_vec()).unwrap())
            };
            values.extend(records.iter().map(|record| value(record.unwrap())));
        }
        values
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        self.nodes.values().for_each(|node| node.partitions.stop_flushing());
    }
}

fn read(partition: &Arc<Partition>, fetch_offset: i64, is_follower: bool) -> LogSlice {
    let requested = FetchTarget {
        topic: TopicKey::Name(TOPIC.into()),
        partition: 0,
        fetch_offset,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        max_bytes: 1 << 20,
    };
    let mut found = [PartitionRead::from_lookup(Ok(Arc::clone(partition)))];
    let limits = ReadLimits { total_bytes: 1 << 20, allow_zstd: true, read_committed: false, is_follower };
    read_in_order(&[requested], &mut found, limits);
    let [found] = found;
    assert_eq!(found.error_code, ErrorCode::NONE);
    found.slice
}

pub(super) const KAFKA_DURABILITY: (&str, &str) = ("ottla.durability", "kafka");
const MIN_ISR_2: (&str, &str) = ("min.insync.replicas", "2");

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
async fn deposed_leader_forgets_a_diverged_batch_below_the_new_log_start() {
    let retried = || {
        let mut batch = BatchBuilder::new(0).producer(7, 0, 0);
        batch.append(crate::clock::wall_ms(), None, Some(b"retried"), &[]);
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
    [b"a", b"b"].iter().for_each(|value| batch.append(crate::clock::wall_ms(), None, Some(&value[..]), &[]));
    let _committed = brokers.append_batch(2, batch.build().freeze()).await.unwrap();
    brokers.fetch(3).await;
    brokers.fetch(3).await;
    assert_eq!(brokers.partition(2).delete_records(1, Trim::Request).unwrap(), 1);
    brokers.apply(&Command::UnfenceBroker(old_leader));
    brokers.replicate_until_converged().await;
    assert_eq!(brokers.values(1).pop(), Some((1, "b".to_owned())));
}

fn followers(are_electable: bool) -> Vec<AwaitedFollower> {
    [2, 3].map(|id| AwaitedFollower { id, is_electable: are_electable }).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_cannot_save_a_deletion_holds_it_up_or_stays_out_of_the_isr() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
    for value in ["a", "b"] {
        assert_eq!(append_and_replicate(&mut brokers, 1, value).await, Ok(()));
    }
    brokers.replicate_until_converged().await;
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
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
    for value in ["a", "b"] {
        assert_eq!(append_and_replicate(&mut brokers, 1, value).await, Ok(()));
    }
    brokers.replicate_until_converged().await;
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
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY, ("remote.storage.enable", "true")]);
    for value in ["a", "b"] {
        assert_eq!(append_and_replicate(&mut brokers, 1, value).await, Ok(()));
    }
    brokers.replicate_until_converged().await;
    let leader = brokers.partition(1);
    assert!(leader.is_tiering_enabled());
    leader.note_missed_deletions(&PartitionState { leader: NO_LEADER, isr: vec![2, 3], ..brokers.state().clone() });
    brokers.partition(2).delete_records_durably(1, Trim::Request).unwrap();
    brokers.fetch(2).await;
    assert_eq!(leader.log_start_offset(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn record_deletion_succeeds_only_if_the_followers_delete_before_leadership_moves() {
    let mut brokers = TestCluster::start(&[KAFKA_DURABILITY]);
    for value in ["a", "b"] {
        assert_eq!(append_and_replicate(&mut brokers, 1, value).await, Ok(()));
    }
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

async fn append_and_replicate(brokers: &mut TestCluster, leader: i32, value: &str) -> DurabilityResult {
    let committed = brokers.append(leader, value).await.unwrap();
    brokers.replicate_until_converged().await;
    committed.await.unwrap()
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
    assert!(matches!(rejected, Err(crate::error::AppendRejection::NotEnoughReplicas)));
    assert_eq!(brokers.partition(1).log_end_offset(), 0);
    let partition = brokers.partition(1);
    let internal = partition
        .append_internal(crate::partition::fixture::record(), storage::TransactionCheck::Off, 0)
        .await
        .unwrap();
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
        append_batches(
            vec![AppendJob::new(leader, crate::partition::fixture::record(), ResponseIndex::default())],
            acks_all,
        )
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
    assert!(matches!(rejected, Err(crate::error::AppendRejection::Log(storage::AppendError::NotLeader))));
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
