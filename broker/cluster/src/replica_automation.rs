//! Moves replicas as nodes join and leave: drains departing brokers, raises topics to the default replication factor,
//! and gives new brokers their share, in that order.
//!
//! The active broker with the lowest ID does this. Each step depends only on the current metadata, so another broker
//! continues where it stopped. The moves are throttled like any other reassignment.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use foundation::error::not_committed;
use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use replica_planner::{Move, check_disk_space};
use state::cluster::{
    ApiError, Balancing, Command, ElectionKind, Image, MetadataVersion, NodeChange, PartitionId, PartitionState,
    Removal, ReplicaMove, SCHEMAS_TOPIC, is_internal,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Cluster;
use super::internal_topic_replication::achievable_factor;

/// The delay after each proposal, so that a persistent failure does not flood the metadata log.
const BACKOFF: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// Balancing waits until no broker has joined for this long, so that one plan covers brokers that start together.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Keeps a command far below the metadata log's size limit.
const MOVES_PER_COMMAND: usize = 2000;

/// The outcome of one step.
enum Step {
    /// Nothing can be done until the metadata changes.
    Idle,
    /// Something was proposed, or will be shortly.
    Busy,
}

/// Runs until `stop` changes.
pub fn automate_replicas(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut images = cluster.applied_images();
        let (mut brokers, mut settled_at, mut next_warning) = (Vec::new(), Instant::now(), Instant::now());
        let work = async {
            loop {
                let image = Arc::clone(&images.borrow_and_update());
                let registered: Vec<i32> = image.brokers().map(|broker| broker.broker_id).collect();
                if registered != brokers {
                    (brokers, settled_at) = (registered, Instant::now() + SETTLE_TIME);
                }
                match cluster.automation_step(&image, settled_at).await {
                    Ok(Step::Busy) => sleep(BACKOFF).await,
                    Ok(Step::Idle) if images.changed().await.is_err() => return,
                    Ok(Step::Idle) => {}
                    Err(reason) => {
                        if Instant::now() >= next_warning {
                            next_warning = Instant::now() + WARNING_INTERVAL;
                            warn!("{reason}");
                        }
                        sleep(RETRY_INTERVAL).await;
                    }
                }
            }
        };
        tokio::select! {
            () = work => {}
            _ = stop.changed() => {}
        }
    })
}

impl Cluster {
    /// Tells the cluster whether `cordoned.log.dirs` covers all of this broker's log directories.
    pub(super) async fn publish_cordon(self: &Arc<Self>) -> Result<(), ApiError> {
        let (broker_id, is_cordoned, image) = (self.node_id(), self.config().is_cordoned(), self.image());
        if image.broker(broker_id).is_none() || image.node_state(broker_id).is_cordoned == is_cordoned {
            return Ok(());
        }
        self.require_metadata_version(MetadataVersion::V3, "this broker is cordoned").await?;
        self.propose_single(Command::ChangeNodes(NodeChange::SetCordoned { broker_id, is_cordoned })).await
    }

    async fn automation_step(self: &Arc<Self>, image: &Image, settled_at: Instant) -> Result<Step, String> {
        self.publish_cordon().await.map_err(|error| format!("failed to apply cordoned.log.dirs: {}", error.message))?;
        let is_coordinator =
            image.brokers().map(|broker| broker.broker_id).find(|id| image.is_active(*id)) == Some(self.node_id());
        if !is_coordinator || image.metadata_version() < MetadataVersion::V3 {
            return Ok(Step::Idle);
        }
        let draining: BTreeSet<i32> =
            image.node_states().map(|(id, _)| id).filter(|id| image.is_draining(*id)).collect_set();
        if !draining.is_empty() {
            return self
                .drain(image, &draining)
                .await
                .map_err(|reason| format!("cannot drain the departing brokers: {reason}"));
        }
        if self.quorum.has_node_on_probation() {
            return Ok(Step::Busy);
        }
        let raised = self.raise_default_factors(image).await;
        match raised.map_err(|reason| format!("cannot raise topics to default.replication.factor: {reason}"))? {
            Step::Busy => Ok(Step::Busy),
            Step::Idle => {
                let balanced = self.balance_new_brokers(image, settled_at).await;
                balanced.map_err(|reason| format!("cannot move replicas to the new brokers: {reason}"))
            }
        }
    }

    async fn drain(self: &Arc<Self>, image: &Image, draining: &BTreeSet<i32>) -> Result<Step, String> {
        let ends_on_departing = |state: &PartitionState| {
            state.replicas.iter().any(|id| draining.contains(id) && !state.removing.contains(id))
        };
        if !partitions(image).any(|(_, state)| ends_on_departing(state)) {
            return Ok(Step::Idle);
        }
        let may_lower = |id: &i32| image.node_state(*id).removal == Some(Removal::Draining { may_lower_factor: true });
        let (layout, free_bytes) = self.layout_with_sizes(image).await;
        let moves = replica_planner::drain(&layout, draining, draining.iter().any(may_lower))
            .map_err(|error| error.to_string())?;
        check_disk_space(&moves, &free_bytes).map_err(|error| error.to_string())?;
        info!(brokers = ?draining, partitions = moves.len(), "moving replicas off the departing brokers");
        self.start_moves(image, &moves).await
    }

    /// The topics that are about to gain replicas, if any, and their new replication factor.
    pub fn topics_to_raise<'a>(&self, image: &'a Image) -> Option<(BTreeSet<&'a str>, NonZeroUsize)> {
        let default_factor = usize::try_from(self.config().default_replication_factor).unwrap_or(1);
        let factor = achievable_factor(image, default_factor).and_then(NonZeroUsize::new)?;
        let can_gain = |state: &PartitionState| {
            state.replicas.len() < factor.get() && !state.is_reassigning() && image.is_active(state.leader)
        };
        let topics: BTreeSet<&str> = image
            .topics()
            .filter(|topic| image.follows_default_factor(topic.id) && topic.partitions.iter().any(can_gain))
            .map(|topic| &*topic.name)
            .filter(|name| !is_internal(name) && *name != SCHEMAS_TOPIC)
            .collect_set();
        (!topics.is_empty() && image.metadata_version() >= MetadataVersion::V3).then_some((topics, factor))
    }

    async fn raise_default_factors(self: &Arc<Self>, image: &Image) -> Result<Step, String> {
        let Some((topics, factor)) = self.topics_to_raise(image) else { return Ok(Step::Idle) };
        let (layout, free_bytes) = self.layout_with_sizes(image).await;
        let moves = replica_planner::raise_replication_factor(&layout, &topics, factor);
        check_disk_space(&moves, &free_bytes).map_err(|error| error.to_string())?;
        info!(
            topics = topics.len(),
            replicas = factor,
            "adding replicas to the topics that use the default replication factor"
        );
        self.start_moves(image, &moves).await
    }

    async fn balance_new_brokers(self: &Arc<Self>, image: &Image, settled_at: Instant) -> Result<Step, String> {
        let (pending, moving): (Vec<i32>, Vec<i32>) =
            (new_brokers(image, Balancing::Pending).collect(), new_brokers(image, Balancing::Moving).collect());
        if pending.is_empty() && moving.is_empty() || partitions(image).any(|(_, state)| state.is_reassigning()) {
            return Ok(Step::Idle);
        }
        if !moving.is_empty() {
            self.elect_preferred_leaders(image).await?;
            self.set_balancing(moving.clone(), None).await?;
            info!(brokers = ?moving, "the new brokers have their share of the replicas");
            return Ok(Step::Busy);
        }
        if !self.config().join.balances_new_brokers {
            return self.set_balancing(pending, None).await.map(|()| Step::Busy);
        }
        // On a cluster too small for the default replication factor, spreading sole replicas would only add points of
        // failure.
        if achievable_factor(image, usize::try_from(self.config().default_replication_factor).unwrap_or(1)).is_none() {
            return Ok(Step::Idle);
        }
        if Instant::now() < settled_at {
            return Ok(Step::Busy);
        }
        let (layout, free_bytes) = self.layout_with_sizes(image).await;
        let moves = replica_planner::balance(&layout, &BTreeSet::new()).map_err(|error| error.to_string())?;
        check_disk_space(&moves, &free_bytes).map_err(|error| error.to_string())?;
        if !moves.is_empty() {
            info!(brokers = ?pending, partitions = moves.len(), "moving replicas to the new brokers");
            self.start_moves(image, &moves).await?;
        }
        self.set_balancing(pending, Some(Balancing::Moving)).await.map(|()| Step::Busy)
    }

    /// Fails if the controller rejects any move. The accepted ones continue.
    async fn start_moves(self: &Arc<Self>, image: &Image, moves: &[Move<'_>]) -> Result<Step, String> {
        let to_command = |planned: &Move<'_>| {
            let partition =
                PartitionId { topic_id: image.topic(&planned.partition.topic)?.id, partition: planned.partition.index };
            let (expected_replicas, replicas) = (planned.partition.replicas.clone(), planned.replicas.clone());
            Some(ReplicaMove { partition, expected_replicas, replicas })
        };
        let mut outcome = Ok(Step::Busy);
        for moves in moves.chunks(MOVES_PER_COMMAND) {
            let command = Command::MoveReplicas(moves.iter().filter_map(to_command).collect());
            let result = self.propose(command).await.map_err(|code| not_committed(code).message)?;
            if let Some(rejection) = result.into_items().into_iter().find_map(Result::err) {
                outcome = Err(rejection.message);
            }
        }
        outcome
    }

    async fn elect_preferred_leaders(self: &Arc<Self>, image: &Image) -> Result<(), String> {
        let misplaced = partitions(image).filter(|(_, state)| state.replicas.first() != Some(&state.leader));
        for partitions in misplaced.map(|(partition, _)| partition).collect::<Vec<_>>().chunks(MOVES_PER_COMMAND) {
            // A preferred leader that is not in sync gets its partition at the controller's next periodic check.
            let command = Command::ElectLeaders { kind: ElectionKind::Preferred, partitions: partitions.to_vec() };
            self.propose(command).await.map_err(|code| not_committed(code).message)?;
        }
        Ok(())
    }

    async fn set_balancing(self: &Arc<Self>, broker_ids: Vec<i32>, balancing: Option<Balancing>) -> Result<(), String> {
        if broker_ids.is_empty() {
            return Ok(());
        }
        let command = Command::ChangeNodes(NodeChange::SetBalancing { broker_ids, balancing });
        self.propose_single(command).await.map_err(|error| error.message)
    }
}

/// The active brokers whose balancing is at `stage`.
fn new_brokers(image: &Image, stage: Balancing) -> impl Iterator<Item = i32> {
    image
        .node_states()
        .filter(move |(id, state)| state.balancing == Some(stage) && image.is_active(*id))
        .map(|(id, _)| id)
}

fn partitions(image: &Image) -> impl Iterator<Item = (PartitionId, &PartitionState)> {
    image.topics().flat_map(|topic| {
        (0..).zip(&topic.partitions).map(|(partition, state)| (PartitionId { topic_id: topic.id, partition }, state))
    })
}
