//! The door to the group coordinators, on the partitions of `__consumer_offsets`.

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

/// How long the coordinators of groups took to load.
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

    /// The broker that keeps `group_id`. Creates the offsets topic if there is none yet.
    ///
    /// # Errors
    /// What creating the topic said, or `COORDINATOR_NOT_AVAILABLE`.
    pub(crate) async fn coordinator_of(&self, group_id: &str) -> Result<i32, ErrorCode> {
        self.coordinators.broker_of(group_id).await
    }

    /// Submits a request about `group_id`.
    ///
    /// # Errors
    /// `NOT_COORDINATOR` and what [`Groups::coordinator_of`] says.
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

    /// The partition that keeps `group_id`, here.
    ///
    /// # Errors
    /// As [`Groups::submit`].
    pub(crate) async fn partition_of(&self, group_id: &str) -> Result<Arc<Partition>, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        self.coordinators.partition_of(&topic, group_id)
    }

    /// The partition of the offsets topic that keeps `group_id`, whoever leads it.
    ///
    /// # Errors
    /// What creating the topic said.
    pub(crate) async fn partition_index_of(&self, group_id: &str) -> Result<i32, ErrorCode> {
        let topic = self.coordinators.topic().await?;
        Ok(index_of(group_id, &topic))
    }

    /// Ends a producer's transaction in the partition `index` of the offsets topic. It is answered when that is durable.
    ///
    /// # Errors
    /// `UNKNOWN_TOPIC_OR_PARTITION`, and as [`Groups::submit`].
    pub(super) async fn submit_marker(
        &self,
        index: i32,
        marker: TxnMarker,
    ) -> Result<Awaited<Result<(), ErrorCode>>, ErrorCode> {
        let topic = self.coordinators.existing_topic().filter(|topic| topic.partition(index).is_some());
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        Ok(self.coordinators.on(&topic, index)?.submit_marker(marker).await)
    }

    /// Submits a request to every coordinator of this broker that knows anything.
    pub(crate) async fn submit_to_all(&self, request: impl Fn() -> GroupRequest) -> Vec<Awaited<GroupResponse>> {
        self.coordinators.submit_to_all(request).await
    }

    /// Starts the coordinators whose log has records, so that deadlines (offset retention, session time-outs of
    /// members that were alive before a restart) run without anybody asking.
    pub(crate) fn start_existing(&self) {
        self.coordinators.start_existing();
    }

    /// Coordinates what this broker leads now, and nothing else. Requests see `image` already. False when that has to be
    /// tried again.
    pub(super) fn follow(&self, image: &Image) -> bool {
        self.coordinators.follow(image)
    }

    #[cfg(test)]
    pub(super) fn running_count(&self) -> usize {
        self.coordinators.running_count()
    }

    /// Topics are gone, whoever deleted them: their offsets are forgotten. Waits for nobody.
    pub(super) fn forget_topics(&self, topics: &[(String, Uuid)]) {
        for coordinator in self.coordinators.start_existing() {
            let request = GroupRequest::TopicsDeleted(topics.to_vec());
            tokio::spawn(async move { drop(coordinator.submit(request).await) });
        }
    }

    /// Topics are gone: their offsets are forgotten. Returns when every coordinator has been told.
    pub(crate) async fn topics_deleted(&self, topics: Vec<(String, Uuid)>) {
        for receiver in self.submit_to_all(|| GroupRequest::TopicsDeleted(topics.clone())).await {
            // One that has to load again keeps them, as Apache Kafka's does, until they expire: nobody is told them.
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

/// What a pattern in a subscription matches.
fn matcher(pattern: &str) -> Result<TopicMatcher, String> {
    let pattern = Pattern::new(pattern)?;
    Ok(Box::new(move |name| pattern.matches(name)))
}
