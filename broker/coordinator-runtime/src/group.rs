//! The entry point to the group coordinators, which run on the partitions of `__consumer_offsets`.

use std::sync::Arc;

use bytes::Bytes;
use cluster::Cluster;
use coordinators::group::{
    GroupCoordinator, GroupRecord, GroupRequest, GroupResponse, RebalanceEvent, RebalanceStage, ShareGroup,
    ShareGroupOperation, TopicMatcher,
};
use foundation::clock::Clock;
use foundation::memory::StateKind;
use futures_util::future::BoxFuture;
use partition::Partition;
use protocol::{ErrorCode, Uuid};
use re2::Pattern;
use state::cluster::{ApiError, Image, OFFSETS_TOPIC};
use storage::TxnMarker;
use tracing::info;

use super::handle::{CoordinatorResponseFuture, TransactionalRequest};
use super::loading::{LoadTimes, RecordCodec};
use super::routing::{Coordinators, partition_index_for_id};
use super::runtime::{self, PartitionLeadership};
use crate::expect_response;

/// Load times of group coordinators.
pub static GROUP_LOAD_TIMES: LoadTimes = LoadTimes::new();

struct GroupRecordCodec;

impl RecordCodec<GroupRecord> for GroupRecordCodec {
    fn encode(&self, record: &GroupRecord) -> Option<(Bytes, Option<Bytes>)> {
        record.encode()
    }

    fn decode(&self, key: &[u8], value: Option<&[u8]>, producer: Option<(i64, i16)>) -> Option<GroupRecord> {
        GroupRecord::decode(key, value, producer).ok()
    }

    fn transaction_end(&self, producer_id: i64, committed: bool) -> Option<GroupRecord> {
        Some(GroupRecord::TxnEnd { producer_id, committed })
    }
}

/// The group coordinators of this broker.
pub struct GroupCoordinators {
    coordinators: Coordinators<GroupCoordinator>,
}

impl GroupCoordinators {
    pub fn new(cluster: Arc<Cluster>, clock: Clock) -> Arc<GroupCoordinators> {
        let start = move |cluster: &Cluster, leadership: PartitionLeadership| {
            let config = cluster.config().group.clone();
            runtime::spawn(
                leadership.charged_to(cluster.memory().state.account(StateKind::Groups)),
                clock,
                GroupRecordCodec,
                move || GroupCoordinator::new(config.clone()).with_pattern_compiler(compile_topic_matcher),
                |machine, now, load_time| {
                    GROUP_LOAD_TIMES.record(load_time);
                    machine.on_loaded(now);
                },
                |event, _, _| log_rebalance(&event),
            )
        };
        Arc::new(GroupCoordinators { coordinators: Coordinators::new(cluster, OFFSETS_TOPIC, start) })
    }

    /// Returns the broker that coordinates `group_id`. Creates the offsets topic if necessary.
    ///
    /// # Errors
    /// The topic creation error, or `COORDINATOR_NOT_AVAILABLE`.
    pub async fn coordinator_broker(&self, group_id: &str) -> Result<i32, ErrorCode> {
        self.coordinators.coordinator_broker(group_id).await
    }

    /// Submits a request to the coordinator of `group_id`.
    ///
    /// # Errors
    /// `NOT_COORDINATOR`, or as [`GroupCoordinators::coordinator_broker`].
    pub async fn submit(
        &self,
        group_id: &str,
        request: GroupRequest,
    ) -> Result<CoordinatorResponseFuture<GroupResponse>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(self.coordinators.for_id(&topic, group_id)?.submit(request).await)
    }

    /// Runs an operation on a share group, whose coordinator must be on this broker.
    ///
    /// # Errors
    /// The operation's refusal, or as [`GroupCoordinators::submit`].
    pub fn operate_share_group<'a>(
        &'a self,
        group_id: &'a str,
        operation: ShareGroupOperation,
    ) -> BoxFuture<'a, Result<ShareGroup, ApiError>> {
        Box::pin(async move {
            let request = GroupRequest::ShareGroup(group_id.to_owned(), operation);
            let response =
                async { expect_response!(self.submit(group_id, request).await?.await, GroupResponse::ShareGroup) };
            response.await.map_err(|code: ErrorCode| ApiError::new(code, code.default_message()))?
        })
    }

    /// Submits a request about `group_id` whose records are part of a transaction.
    ///
    /// # Errors
    /// As [`GroupCoordinators::submit`].
    pub async fn submit_in_transaction(
        &self,
        group_id: &str,
        request: TransactionalRequest<GroupCoordinator>,
    ) -> Result<CoordinatorResponseFuture<GroupResponse>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(self.coordinators.for_id(&topic, group_id)?.submit_in_transaction(request).await)
    }

    /// Returns the locally led partition that stores `group_id`.
    ///
    /// # Errors
    /// As [`GroupCoordinators::submit`].
    pub async fn partition_for(&self, group_id: &str) -> Result<Arc<Partition>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        self.coordinators.partition_for(&topic, group_id)
    }

    /// Returns the index of the offsets partition for `group_id`, regardless of its leader.
    ///
    /// # Errors
    /// The topic creation error.
    pub async fn partition_index_for(&self, group_id: &str) -> Result<i32, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(partition_index_for_id(group_id, &topic))
    }

    /// Writes a transaction marker to partition `index` of the offsets topic. The response arrives once the marker is
    /// durable.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, or as [`GroupCoordinators::submit`].
    pub(super) async fn submit_marker(
        &self,
        index: i32,
        marker: TxnMarker,
    ) -> Result<CoordinatorResponseFuture<Result<(), ErrorCode>>, ErrorCode> {
        let topic = self.coordinators.existing_topic().filter(|topic| topic.partition(index).is_some());
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        Ok(self.coordinators.for_partition(&topic, index)?.submit_marker(marker).await)
    }

    /// Submits a request to every local coordinator that is running or has a non-empty log.
    pub async fn submit_to_all(
        &self,
        request: impl Fn() -> GroupRequest,
    ) -> Vec<CoordinatorResponseFuture<GroupResponse>> {
        self.coordinators.submit_to_all(request).await
    }

    /// Starts coordinators with a non-empty log, so that offset retention and the session timeouts of restored members
    /// run without any request.
    pub fn start_existing(&self) {
        self.coordinators.start_existing();
    }

    /// Starts and stops coordinators to match the leadership in `image`, which must already be visible to requests.
    /// Returns false if the caller must retry, because this broker has no leadership lease from the controller yet.
    pub fn apply_image(&self, image: &Image) -> bool {
        self.coordinators.apply_image(image)
    }

    pub fn running_count(&self) -> usize {
        self.coordinators.running_count()
    }

    /// Removes the committed offsets of deleted topics in the background.
    pub(super) fn spawn_offset_deletion(&self, topics: &[(String, Uuid)]) {
        for coordinator in self.coordinators.start_existing() {
            let request = GroupRequest::TopicsDeleted(topics.to_vec());
            tokio::spawn(async move { drop(coordinator.submit(request).await) });
        }
    }

    /// Removes the committed offsets of deleted topics and waits for every coordinator.
    pub fn delete_topic_offsets(&self, topics: Vec<(String, Uuid)>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            for receiver in self.submit_to_all(|| GroupRequest::TopicsDeleted(topics.clone())).await {
                // Ignore failures. As in Kafka, a coordinator that has to reload keeps the deleted topics' offsets until
                // they expire, but never returns them to clients.
                let _ = receiver.await;
            }
        })
    }
}

fn log_rebalance(event: &RebalanceEvent) {
    let RebalanceEvent { group_id: group, stage, epoch, members } = event;
    match stage {
        RebalanceStage::Started(reason) => {
            info!(group, generation = epoch, members, reason = reason.to_string(), "group rebalance started");
        }
        RebalanceStage::Completed => info!(group, generation = epoch, members, "group rebalance completed"),
        RebalanceStage::EpochBumped(reason) => {
            info!(group, epoch, members, reason = reason.to_string(), "consumer group rebalance started");
        }
        RebalanceStage::ShareEpochBumped(reason) => {
            info!(group, epoch, members, reason = reason.to_string(), "share group rebalance started");
        }
        RebalanceStage::StreamsEpochBumped(reason) => {
            info!(group, epoch, members, reason = reason.to_string(), "streams group rebalance started");
        }
    }
}

/// Compiles a subscription's topic pattern.
fn compile_topic_matcher(pattern: &str) -> Result<TopicMatcher, String> {
    let pattern = Pattern::new(pattern).map_err(|error| error.to_string())?;
    Ok(Box::new(move |name| pattern.matches(name)))
}
