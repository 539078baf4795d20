//! What the metadata records while a partition leaves tiered storage. `replica/tier_exit.rs` has the steps.

use super::api_error::ApiError;
use super::backup_store::concurrent_change;
use super::image::{ConfigResource, Image};
use super::partition::PartitionState;
use super::topic_types::PartitionId;

const REMOTE_STORAGE_ENABLE: &str = "remote.storage.enable";

impl Image {
    pub(super) fn keep_from(&mut self, id: PartitionId, offset: i64) -> Result<(), ApiError> {
        self.update_leaving_partition(id, |state| {
            state.kept_from = Some(state.kept_from.map_or(offset, |earlier| earlier.min(offset)));
        })
    }

    pub(super) fn leave_tier(&mut self, id: PartitionId, log_start: i64, tiered_end: i64) -> Result<(), ApiError> {
        self.update_leaving_partition(id, |state| {
            (state.kept_from, state.left_tier_at) = (None, Some(log_start));
            state.evicted_below = state.evicted_below.max(Some(tiered_end));
        })
    }

    /// Lets the replicas of a topic evict anything again, if its settings have enabled tiered storage.
    pub(super) fn cancel_tier_exits(&mut self, changed: &ConfigResource) {
        let ConfigResource::Topic(name) = changed else { return };
        let topics = self.topic(name).filter(|_| self.has_tiering_enabled(name)).into_iter().cloned().collect();
        self.update_topic_partitions(topics, |state| state.kept_from.is_some(), |state| state.kept_from = None);
    }

    fn has_tiering_enabled(&self, topic: &str) -> bool {
        let setting = self.topic_configs(topic).and_then(|configs| configs.get(REMOTE_STORAGE_ENABLE));
        setting.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    }

    /// Fails if tiered storage has been enabled again since the leader's decision, because replicas then evict again.
    fn update_leaving_partition(
        &mut self,
        id: PartitionId,
        change: impl Fn(&mut PartitionState),
    ) -> Result<(), ApiError> {
        if self.topic_by_id(id.topic_id).is_some_and(|topic| self.has_tiering_enabled(&topic.name)) {
            return Err(concurrent_change());
        }
        let update = |_: &Image, _, state: &mut PartitionState, _: &PartitionId| {
            change(state);
            state.partition_epoch += 1;
            Ok(())
        };
        self.update_each_partition(&[id], |id| *id, update).into_iter().collect()
    }
}
