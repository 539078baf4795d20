//! Runs several brokers' partitions in one process, with real logs but no sockets.

mod deletions;
mod replication;
mod tier_exit;

use std::collections::BTreeMap;

use bytes::Bytes;
use config::{BrokerConfig, ConfigInput, ConfigSource};
use protocol::records::{BatchBuilder, batches};
use state::cluster::{BrokerIncarnation, Command, Image, NO_LEADER, NewTopic, PartitionId, PartitionState};
use state::replica::{FetchDecision, LeaderResponse};
use storage::{LogDir, OsDisk, SharedLimits};
use tempfile::TempDir;

use crate::fixture::register_broker;
use crate::read::{FetchTarget, PartitionRead, ReadLimits, TopicKey, read_in_order};
use crate::*;

pub(super) const TOPIC: &str = "orders";
const BROKERS: i32 = 3;
pub(super) const KAFKA_DURABILITY: (&str, &str) = ("ottla.durability", "kafka");
const MIN_ISR_2: (&str, &str) = ("min.insync.replicas", "2");

pub(super) struct Node {
    pub(super) incarnation: BrokerIncarnation,
    pub(super) partitions: Partitions,
    _dir: TempDir,
}

/// Brokers 1 to 3, each with a replica of the single test partition.
pub(super) struct TestCluster {
    image: Image,
    topic_id: Uuid,
    pub(super) nodes: BTreeMap<i32, Node>,
    config: Arc<BrokerConfig>,
}

pub(super) type AppendOutcome = Result<oneshot::Receiver<DurabilityResult>, foundation::error::AppendRejection>;

impl TestCluster {
    pub(super) fn start(configs: &[(&str, &str)]) -> TestCluster {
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
    pub(super) fn apply(&mut self, command: &Command) -> Vec<Result<(), ErrorCode>> {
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

    pub(super) fn partition(&self, broker: i32) -> Arc<Partition> {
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
    pub(super) async fn append(&self, broker: i32, value: &str) -> AppendOutcome {
        let mut builder = BatchBuilder::new(0);
        builder.append(foundation::clock::wall_ms(), None, Some(value.as_bytes()), &[]);
        self.append_batch(broker, builder.build().freeze()).await
    }

    async fn append_batch(&self, broker: i32, batch: Bytes) -> AppendOutcome {
        let partition = self.nodes[&broker].partitions.leader_by_name(TOPIC, 0);
        let partition =
            partition.map_err(|_| foundation::error::AppendRejection::Log(storage::AppendError::NotLeader))?;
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

async fn append_and_replicate(brokers: &mut TestCluster, leader: i32, value: &str) -> DurabilityResult {
    let committed = brokers.append(leader, value).await.unwrap();
    brokers.replicate_until_converged().await;
    committed.await.unwrap()
}
