//! Manages this broker's group, share or transaction coordinators: one for each partition of their internal
//! topic that this broker leads.

use std::sync::Arc;

use client::partition_for_id;
use cluster::Cluster;
use coordinators::coordinator_trait::Machine;
use dashmap::{DashMap, Entry};
use partition::{Partition, PartitionKey};
use protocol::ErrorCode;
use state::cluster::{Image, NO_LEADER, Topic};

use super::handle::{CoordinatorHandle, CoordinatorResponseFuture};
use super::runtime::PartitionLeadership;

/// Starts a coordinator on a partition with the current configuration.
type StartFn<M> = dyn Fn(&Cluster, PartitionLeadership) -> CoordinatorHandle<M> + Send + Sync;

/// The running coordinators. Each starts on its first request, or eagerly if its log has records. It stops when this
/// broker's leader epoch for its partition ends.
pub(super) struct Coordinators<M: Machine> {
    cluster: Arc<Cluster>,
    /// The internal topic that stores the coordinators' state, such as `__consumer_offsets`.
    topic: &'static str,
    start: Box<StartFn<M>>,
    running: DashMap<PartitionKey, CoordinatorHandle<M>>,
}

impl<M: Machine> Coordinators<M> {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        topic: &'static str,
        start: impl Fn(&Cluster, PartitionLeadership) -> CoordinatorHandle<M> + Send + Sync + 'static,
    ) -> Coordinators<M> {
        Coordinators { cluster, topic, start: Box::new(start), running: DashMap::new() }
    }

    /// Returns the internal topic if it exists.
    pub(super) fn existing_topic(&self) -> Option<Arc<Topic>> {
        self.cluster.image().topic(self.topic).map(Arc::clone)
    }

    /// Returns the internal topic, creating it if necessary.
    pub(super) async fn topic(&self) -> Result<Arc<Topic>, ErrorCode> {
        self.cluster.internal_topic(self.topic).await
    }

    /// Returns the broker that coordinates the group or transactional id. Creates the internal topic if necessary.
    ///
    /// # Errors
    /// The topic creation error, or `COORDINATOR_NOT_AVAILABLE`.
    pub(super) async fn coordinator_broker(&self, id: &str) -> Result<i32, ErrorCode> {
        let topic = self.topic().await?;
        leader_for_id(&topic, id).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Returns the partition that stores `id`, if this broker leads it.
    ///
    /// # Errors
    /// `NOT_COORDINATOR`, or `COORDINATOR_NOT_AVAILABLE` if the log is corrupt.
    pub(super) fn partition_for(&self, topic: &Topic, id: &str) -> Result<Arc<Partition>, ErrorCode> {
        self.led_partition(topic, partition_index_for_id(id, topic))
    }

    /// The coordinator of `id`.
    ///
    /// # Errors
    /// As [`Coordinators::partition_for`].
    pub(super) fn for_id(&self, topic: &Topic, id: &str) -> Result<CoordinatorHandle<M>, ErrorCode> {
        self.for_partition(topic, partition_index_for_id(id, topic))
    }

    /// Returns the coordinator of partition `index`, starting it if necessary.
    ///
    /// # Errors
    /// As [`Coordinators::partition_for`].
    pub(super) fn for_partition(&self, topic: &Topic, index: i32) -> Result<CoordinatorHandle<M>, ErrorCode> {
        let leadership = PartitionLeadership::current(self.led_partition(topic, index)?);
        let (key, leader_epoch) = ((topic.id, index), leadership.leader_epoch);
        if let Some(running) = self.running.get(&key).filter(|running| running.is_running_for_epoch(leader_epoch)) {
            return Ok(running.clone());
        }
        let coordinator = match self.running.entry(key) {
            Entry::Occupied(running) if running.get().is_running_for_epoch(leader_epoch) => {
                return Ok(running.get().clone());
            }
            Entry::Occupied(mut older) => {
                let coordinator = (self.start)(&self.cluster, leadership);
                older.insert(coordinator.clone()).term.end();
                coordinator
            }
            Entry::Vacant(vacant) => vacant.insert((self.start)(&self.cluster, leadership)).clone(),
        };
        // Check leadership again. If it was lost after the lookup above, `apply_image` may have run before this
        // coordinator was inserted, and so not have stopped it.
        if self.leads(&self.cluster.image(), key, leader_epoch) {
            return Ok(coordinator);
        }
        self.stop_coordinator(key, leader_epoch);
        Err(ErrorCode::NOT_COORDINATOR)
    }

    /// Submits a request to every local coordinator that is running or has a non-empty log.
    pub(super) async fn submit_to_all(
        &self,
        request: impl Fn() -> M::Request,
    ) -> Vec<CoordinatorResponseFuture<M::Response>> {
        let mut responses = Vec::new();
        for coordinator in self.start_existing() {
            responses.push(coordinator.submit(request()).await);
        }
        responses
    }

    /// Like [`Coordinators::submit_to_all`], but fails if a partition that this broker leads is unavailable.
    pub(super) async fn submit_to_every(
        &self,
        request: impl Fn() -> M::Request,
    ) -> Result<Vec<CoordinatorResponseFuture<M::Response>>, ErrorCode> {
        let (Some(topic), mut responses) = (self.existing_topic(), Vec::new()) else { return Ok(Vec::new()) };
        for (index, state) in (0..).zip(&topic.partitions) {
            if state.leader == self.cluster.node_id() && self.led_partition(&topic, index)?.log_end_offset() > 0 {
                responses.push(self.for_partition(&topic, index)?.submit(request()).await);
            }
        }
        Ok(responses)
    }

    /// Stops coordinators whose leader epoch has ended and starts those with a non-empty log. The metadata `image` must
    /// already be visible to requests. Returns false if the caller must retry, because this broker is a leader in
    /// `image` but has no leadership lease from the controller yet.
    pub(super) fn apply_image(&self, image: &Image) -> bool {
        let running: Vec<_> = self.running.iter().map(|entry| (*entry.key(), entry.term.leader_epoch)).collect();
        for (key, leader_epoch) in running {
            if !self.leads(image, key, leader_epoch) {
                self.stop_coordinator(key, leader_epoch);
            }
        }
        let Some(topic) = image.topic(self.topic) else { return true };
        let led_partitions =
            (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader == self.cluster.node_id());
        let start = |index| match self.led_partition(topic, index) {
            Ok(partition) if partition.log_end_offset() > 0 => self.for_partition(topic, index).err(),
            Ok(_) => None,
            Err(code) => Some(code),
        };
        let errors: Vec<_> = led_partitions.filter_map(|(index, _)| start(index)).collect();
        !errors.contains(&ErrorCode::NOT_COORDINATOR)
    }

    pub(crate) fn running_count(&self) -> usize {
        self.running.len()
    }

    /// Whether this broker leads a partition in this epoch.
    fn leads(&self, image: &Image, key: PartitionKey, leader_epoch: i32) -> bool {
        let (topic_id, index) = key;
        let partition = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
        partition.is_some_and(|state| (state.leader, state.leader_epoch) == (self.cluster.node_id(), leader_epoch))
    }

    /// Stops a partition's coordinator, unless it was started in a leader epoch after `leader_epoch`.
    fn stop_coordinator(&self, key: PartitionKey, leader_epoch: i32) {
        let ended = self.running.remove_if(&key, |_, running| running.term.leader_epoch <= leader_epoch);
        if let Some((_, coordinator)) = ended {
            coordinator.term.end();
        }
    }

    /// Starts coordinators with a non-empty log, so that their timers run without any request. Returns all running
    /// coordinators.
    pub(super) fn start_existing(&self) -> Vec<CoordinatorHandle<M>> {
        let Some(topic) = self.existing_topic() else { return Vec::new() };
        let is_running_or_nonempty = |index: &i32| {
            self.running.contains_key(&(topic.id, *index))
                || self.led_partition(&topic, *index).is_ok_and(|partition| partition.log_end_offset() > 0)
        };
        // Skip a coordinator that fails to start because its log is corrupt. The failure has already been logged, and
        // requests for that partition get an error code.
        let start = |index| self.for_partition(&topic, index).ok();
        (0..topic.partition_count()).filter(is_running_or_nonempty).filter_map(start).collect()
    }

    fn led_partition(&self, topic: &Topic, index: i32) -> Result<Arc<Partition>, ErrorCode> {
        self.cluster.partitions().leader_by_id(topic.id, index).map_err(|code| match code {
            ErrorCode::KAFKA_STORAGE_ERROR => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            _ => ErrorCode::NOT_COORDINATOR,
        })
    }
}

/// Unwraps the expected response variant. Any other variant is a bug and becomes `UNKNOWN_SERVER_ERROR`.
#[macro_export]
macro_rules! expect_response {
    ($answer:expr, $kind:path) => {
        match $answer {
            Ok($kind(inside)) => Ok(inside),
            Ok(_) => Err(::protocol::ErrorCode::UNKNOWN_SERVER_ERROR),
            Err(code) => Err(code),
        }
    };
}

/// The leader of the partition that stores `id`, if there is one.
pub(super) fn leader_for_id(topic: &Topic, id: &str) -> Option<i32> {
    let leader = topic.partition(partition_index_for_id(id, topic))?.leader;
    (leader != NO_LEADER).then_some(leader)
}

/// The index of the partition that stores a group or transactional id.
pub(super) fn partition_index_for_id(id: &str, topic: &Topic) -> i32 {
    partition_for_id(id, topic.partition_count())
}
