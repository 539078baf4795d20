//! The entry point to the group coordinators, which run on the partitions of `__consumer_offsets`.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{ErrorCode, Uuid};
use re2::Pattern;
use state::cluster::{Image, OFFSETS_TOPIC};
use state::group::{
    GroupCoordinator, GroupRecord, GroupRequest, GroupResponse, RebalanceEvent, RebalanceStage, TopicMatcher,
};
use storage::TxnMarker;
use tracing::info;

use super::coordinators::{Coordinators, index_of};
use super::door::{Awaited, InTransaction};
use super::loading::{LoadTimes, RecordCodec};
use super::runtime::{self, Led};
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::memory::StateKind;
use crate::partition::Partition;

/// Load times of group coordinators.
pub(crate) static GROUP_LOADS: LoadTimes = LoadTimes::new();

struct GroupRecords;

impl RecordCodec<GroupRecord> for GroupRecords {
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
pub(crate) struct Groups {
    coordinators: Coordinators<GroupCoordinator>,
}

impl Groups {
    pub(crate) fn new(cluster: Arc<Cluster>, clock: Clock) -> Arc<Groups> {
        let start = move |cluster: &Cluster, led: Led| {
            let config = cluster.config().group.clone();
            runtime::spawn(
                led.charged_to(cluster.memory().state.account(StateKind::Groups)),
                clock,
                GroupRecords,
                move || GroupCoordinator::new(config.clone()).with_patterns(matcher),
                |machine, now, took| {
                    GROUP_LOADS.took(took);
                    machine.on_loaded(now);
                },
                |event, _, _| log_rebalance(&event),
            )
        };
        Arc::new(Groups { coordinators: Coordinators::new(cluster, OFFSETS_TOPIC, start) })
    }

    /// Returns the broker that coordinates `group_id`. Creates the offsets topic if necessary.
    ///
    /// # Errors
    /// The topic creation error, or `COORDINATOR_NOT_AVAILABLE`.
    pub(crate) async fn coordinator_of(&self, group_id: &str) -> Result<i32, ErrorCode> {
        self.coordinators.broker_of(group_id).await
    }

    /// Submits a request to the coordinator of `group_id`.
    ///
    /// # Errors
    /// `NOT_COORDINATOR`, or as [`Groups::coordinator_of`].
    pub(crate) async fn submit(
        &self,
        group_id: &str,
        request: GroupRequest,
    ) -> Result<Awaited<GroupResponse>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(self.coordinators.of(&topic, group_id)?.submit(request).await)
    }

    /// Submits a request about `group_id` whose records are part of a transaction.
    ///
    /// # Errors
    /// As [`Groups::submit`].
    pub(crate) async fn submit_in_transaction(
        &self,
        group_id: &str,
        asked: InTransaction<GroupCoordinator>,
    ) -> Result<Awaited<GroupResponse>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(self.coordinators.of(&topic, group_id)?.submit_in_transaction(asked).await)
    }

    /// Returns the locally led partition that stores `group_id`.
    ///
    /// # Errors
    /// As [`Groups::submit`].
    pub(crate) async fn partition_of(&self, group_id: &str) -> Result<Arc<Partition>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        self.coordinators.partition_of(&topic, group_id)
    }

    /// Returns the index of the offsets partition for `group_id`, regardless of its leader.
    ///
    /// # Errors
    /// The topic creation error.
    pub(crate) async fn partition_index_of(&self, group_id: &str) -> Result<i32, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(index_of(group_id, &topic))
    }

    /// Writes a transaction marker to partition `index` of the offsets topic. The response arrives once the marker is
    /// durable.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, or as [`Groups::submit`].
    pub(super) async fn submit_marker(
        &self,
        index: i32,
        marker: TxnMarker,
    ) -> Result<Awaited<Result<(), ErrorCode>>, ErrorCode> {
        let topic = self.coordinators.existing_topic().filter(|topic| topic.partition(index).is_some());
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        Ok(self.coordinators.on(&topic, index)?.submit_marker(marker).await)
    }

    /// Submits a request to every local coordinator that has state.
    pub(crate) async fn submit_to_all(&self, request: impl Fn() -> GroupRequest) -> Vec<Awaited<GroupResponse>> {
        self.coordinators.submit_to_all(request).await
    }

    /// Starts coordinators with a non-empty log, so that offset retention and the session timeouts of restored members
    /// run without any request.
    pub(crate) fn start_existing(&self) {
        self.coordinators.start_existing();
    }

    /// Starts and stops coordinators to match the leadership in `image`, which must already be visible to requests.
    /// Returns false if the caller must retry.
    pub(super) fn follow(&self, image: &Image) -> bool {
        self.coordinators.follow(image)
    }

    #[cfg(test)]
    pub(super) fn running_count(&self) -> usize {
        self.coordinators.running_count()
    }

    /// Removes the committed offsets of deleted topics in the background.
    pub(super) fn forget_topics(&self, topics: &[(String, Uuid)]) {
        for coordinator in self.coordinators.start_existing() {
            let request = GroupRequest::TopicsDeleted(topics.to_vec());
            tokio::spawn(async move { drop(coordinator.submit(request).await) });
        }
    }

    /// Removes the committed offsets of deleted topics and waits for every coordinator.
    pub(crate) async fn topics_deleted(&self, topics: Vec<(String, Uuid)>) {
        for receiver in self.submit_to_all(|| GroupRequest::TopicsDeleted(topics.clone())).await {
            // As in Kafka, a coordinator that has to reload keeps the offsets until they expire. They are never
            // returned.
            let _ = receiver.await;
        }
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
    }
}

/// Compiles a subscription's topic pattern.
fn matcher(pattern: &str) -> Result<TopicMatcher, String> {
    let pattern = Pattern::new(pattern)?;
    Ok(Box::new(move |name| pattern.matches(name)))
}
