//! Client load on a supervised cluster, and the invariants that must hold whenever the cluster has healed.
//!
//! The load consists of idempotent acks=all producers on a busy topic and a mostly idle topic, and a stream of
//! metadata changes.

pub(crate) mod metadata_changes;
pub(crate) mod metadata_image;
pub(crate) mod segments;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Cluster, Consumer, TopicPartition};
use fastrand::Rng;
use protocol::ErrorCode;
use test_support::partition_reader::read_partition;
use test_support::supervisor::Supervisor;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use self::metadata_changes::Ledger;
use crate::acked_record_checks::check_contents;
use crate::load::Load;
use crate::test_cluster::create_topic;

pub(crate) const BUSY_TOPIC: &str = "busy";
pub(crate) const IDLE_TOPIC: &str = "idle";
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The partition count of the busy, idle and offsets topics.
pub(crate) const PARTITIONS: i32 = 3;
/// Broker settings for this workload: segments roll often, and a restarted node soon regains leadership.
pub(crate) const SETTINGS: [&str; 6] = [
    "min.insync.replicas=2",
    "offsets.topic.num.partitions=3",
    "log.roll.ms=4000",
    "leader.imbalance.check.interval.seconds=2",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];
const BATCH_INTERVAL: Duration = Duration::from_millis(10);
/// Number of random-offset reads per partition, which exercise the indexes.
const SEEKS: usize = 4;

pub(crate) struct Workload {
    busy: Load,
    idle: Load,
    ledger: Arc<Mutex<Ledger>>,
    metadata_task: JoinHandle<()>,
    rng: Rng,
}

impl Workload {
    /// Starts the clients on a new cluster.
    pub(crate) async fn start(nodes: &mut Supervisor, mut rng: Rng) -> Workload {
        nodes.wait_until_healthy().await;
        let cluster = nodes.client().await;
        for topic in [BUSY_TOPIC, IDLE_TOPIC] {
            create_topic(&cluster, topic, PARTITIONS, 3).await;
        }
        let address = nodes.node(1).client_address();
        // These names hash to different partitions, so each partition of the offsets topic has a segment.
        for group in ["a", "b", "c"] {
            let commit = async |_: &Supervisor| match metadata_changes::commit_offset(&address, group).await? {
                ErrorCode::NONE => Ok(()),
                error => Err(error.to_string()),
            };
            nodes.wait_until("an offset is committed", commit).await;
        }
        let ledger = Arc::<Mutex<Ledger>>::default();
        let mut workload = Workload {
            busy: Load::start_paced(&cluster, BUSY_TOPIC, PARTITIONS, BATCH_INTERVAL).await,
            idle: Load::start_paced(&cluster, IDLE_TOPIC, PARTITIONS, BATCH_INTERVAL).await,
            metadata_task: tokio::spawn(metadata_changes::run(
                nodes.client_addresses(),
                Arc::clone(&ledger),
                rng.fork(),
            )),
            ledger,
            rng,
        };
        workload.await_progress(nodes).await;
        workload
    }

    /// Stops all clients until the next [`Workload::await_progress`].
    pub(crate) async fn pause(&self) {
        self.busy.set_paused(true);
        self.ledger.lock().await.is_paused = true;
    }

    /// Resumes all clients and waits until each has had new writes acknowledged. Then pauses the producers of the idle
    /// topic again.
    pub(crate) async fn await_progress(&mut self, nodes: &mut Supervisor) {
        self.busy.set_paused(false);
        self.idle.set_paused(false);
        let changes = {
            let mut ledger = self.ledger.lock().await;
            ledger.is_paused = false;
            ledger.acknowledged
        };
        let before = [self.busy.acknowledged(), self.idle.acknowledged()];
        let check = async |_: &Supervisor| {
            self.busy.check_progress_since(&before[0])?;
            self.idle.check_progress_since(&before[1])?;
            match self.ledger.lock().await.acknowledged > changes {
                true => Ok(()),
                false => Err("no metadata change is acknowledged".to_owned()),
            }
        };
        nodes.wait_until("writes are acknowledged", check).await;
        self.idle.set_paused(true);
    }

    /// Waits for the cluster to heal, and checks every invariant. The clients are paused on return.
    ///
    /// Until the ISRs are full, the clients are left as they are, running or paused. In particular, paused clients are
    /// not resumed, because healing must not depend on new writes.
    pub(crate) async fn verify(&mut self, nodes: &mut Supervisor) {
        nodes.wait_until_healthy().await;
        self.pause().await;
        let has_converged = async |nodes: &Supervisor| {
            self.check_replicas(nodes)?;
            nodes.check_health().await?;
            metadata_image::check(nodes, &*self.ledger.lock().await).await
        };
        nodes.wait_until("replicas and images converge", has_converged).await;
        for (topic, load) in [(BUSY_TOPIC, &self.busy), (IDLE_TOPIC, &self.idle)] {
            for (partition, acknowledged) in (0..).zip(load.acknowledged()) {
                let topic_partition = TopicPartition::new(topic, partition);
                let seeks: Vec<u64> = (0..SEEKS).map(|_| self.rng.u64(..acknowledged)).collect();
                let check = async |nodes: &Supervisor| {
                    let checked = check_records(&nodes.client().await, &topic_partition, acknowledged, &seeks).await;
                    checked.map_err(|error| format!("{topic_partition}: {error}"))
                };
                nodes.wait_until("all records are readable", check).await;
            }
        }
    }

    /// Verifies once more, stops the clients and the nodes, and compares the files that they leave.
    pub(crate) async fn finish(mut self, nodes: &mut Supervisor) {
        self.await_progress(nodes).await;
        self.verify(nodes).await;
        self.metadata_task.abort();
        nodes.stop_all();
        self.check_replicas(nodes).unwrap();
        self.busy.stop().await;
        self.idle.stop().await;
    }

    fn check_replicas(&self, nodes: &Supervisor) -> Result<(), String> {
        let partition_names = |topic| (0..PARTITIONS).map(move |partition| format!("{topic}-{partition}"));
        let partitions: BTreeSet<String> =
            [BUSY_TOPIC, IDLE_TOPIC, OFFSETS_TOPIC].into_iter().flat_map(partition_names).collect();
        segments::check(nodes, &partitions)
    }
}

/// Panics on a missing or wrong record. Returns client errors for the caller to retry, because leaders can move during
/// the read.
async fn check_records(
    cluster: &Cluster,
    topic_partition: &TopicPartition,
    acknowledged: u64,
    seeks: &[u64],
) -> Result<(), ClientError> {
    check_contents(
        &topic_partition.to_string(),
        &read_partition(cluster, &topic_partition.topic, topic_partition.partition).await?,
        acknowledged,
    );
    for &offset in seeks {
        let mut consumer = Consumer::new(cluster);
        consumer.assign_at(BTreeMap::from([(topic_partition.clone(), offset as i64)]), None);
        let value = consumer.next(test_support::broker_process::DEADLINE).await?.and_then(|record| record.value);
        assert_eq!(value, Some(offset.to_string().into()), "{topic_partition}: a read from offset {offset}");
    }
    Ok(())
}
