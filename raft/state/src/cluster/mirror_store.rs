//! Reads and changes the mirrors in the metadata image.
//!
//! A partition is read-only exactly while its leader epoch is one of `MIRRORED_EPOCHS`. Both steps of a promotion raise the
//! epoch, which fences the appends of the step before.

use std::ops::Range;
use std::sync::Arc;

use protocol::records::{MIRRORED_EPOCHS, is_mirrored_epoch};
use protocol::{ErrorCode, Uuid};

use super::api_error::ApiError;
use super::command::NewPartitions;
use super::image::{Image, Topic};
use super::mirror_state::{FinishedPartition, Mirror, MirrorChange, MirrorSpec, MirroredTopic, NewMirroredTopic};
use super::partition::{NO_LEADER, PartitionState};
use super::recovery::promoted_epoch;
use super::topic_name::is_internal;
use super::topic_types::PartitionId;
use super::topics::{MAX_PARTITIONS_PER_COMMAND, unknown_topic_id};

/// The most mirrors of a cluster.
pub const MIRRORS_MAX: usize = 16;
/// Where the producer IDs of a cluster with a mirror continue, at random, so that a producer that moves over with its ID meets
/// no local one. JavaScript can still represent them.
pub const PRODUCER_ID_FLOORS: Range<i64> = 1 << 48..1 << 52;

impl Topic {
    /// Whether any partition is still a read-only copy.
    pub fn is_mirrored(&self) -> bool {
        self.partitions.iter().any(|partition| is_mirrored_epoch(partition.leader_epoch))
    }
}

impl Image {
    /// All mirrors, in name order.
    pub fn mirrors(&self) -> impl Iterator<Item = (&str, &Arc<Mirror>)> {
        self.mirrors.iter().map(|(name, mirror)| (&**name, mirror))
    }

    /// A mirror by name.
    ///
    /// # Errors
    /// If there is none.
    pub fn mirror(&self, name: &str) -> Result<&Arc<Mirror>, ApiError> {
        let unknown = || ApiError::new(ErrorCode::RESOURCE_NOT_FOUND, format!("There is no mirror named '{name}'."));
        self.mirrors.get(name).ok_or_else(unknown)
    }

    /// The origin of a topic that an existing mirror has created.
    pub fn mirrored_topic(&self, topic_id: Uuid) -> Option<&Arc<MirroredTopic>> {
        self.mirrored_topics.get(&topic_id)
    }

    /// The topics that a mirror has created, also the promoted ones.
    pub fn topics_of_mirror(&self, name: &str) -> Vec<(&Arc<Topic>, &Arc<MirroredTopic>)> {
        let own = self.mirrored_topics.iter().filter(|(_, mirrored)| mirrored.mirror == name);
        own.filter_map(|(id, mirrored)| Some((self.topic_by_id(*id)?, mirrored))).collect()
    }

    /// Checks that clients may change a topic's records or partitions.
    ///
    /// # Errors
    /// `POLICY_VIOLATION` while it is mirrored.
    pub fn check_not_mirrored(&self, topic: &Topic) -> Result<(), ApiError> {
        let Some(MirroredTopic { mirror, .. }) =
            self.mirrored_topic(topic.id).filter(|_| topic.is_mirrored()).map(Arc::as_ref)
        else {
            return Ok(());
        };
        let message = format!(
            "Topic '{}' is a read-only copy of mirror '{mirror}'. Use its source, or run `ottla mirror promote {mirror}`.",
            topic.name
        );
        Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message))
    }

    pub(super) fn change_mirrors(&mut self, change: &MirrorChange) -> Vec<Result<(), ApiError>> {
        vec![match change {
            MirrorChange::Define { name, spec, source_cluster_id, producer_id_floor } => {
                self.define_mirror(name, spec, source_cluster_id, *producer_id_floor)
            }
            MirrorChange::SetPaused { name, is_paused } => {
                self.update_mirror(name, &|mirror| mirror.is_paused = *is_paused)
            }
            MirrorChange::Delete { name } => self.delete_mirror(name),
            MirrorChange::AddTopics { name, topics, now_ms } => {
                return topics.iter().map(|new| self.add_mirrored_topic(name, new, *now_ms)).collect();
            }
            MirrorChange::AddPartitions { topic_id, count, assignments } => {
                let new = NewPartitions { topic_id: *topic_id, count: *count, assignments: assignments.clone() };
                self.add_mirrored_partitions(&new)
            }
            MirrorChange::SetFindings { partition, leader_epoch, findings } => {
                self.mirrored_for_leader(*partition, *leader_epoch).map(|mut mirrored| {
                    mirrored.findings.insert(partition.partition, findings.clone());
                    self.mirrored_topics.insert(partition.topic_id, Arc::new(mirrored));
                })
            }
            MirrorChange::Promote { name, topic_ids, is_whole, is_failover } => {
                self.promote(name, topic_ids, *is_whole, *is_failover)
            }
            MirrorChange::Finish(partitions) => {
                let by_topic = partitions.chunk_by(|one, next| one.partition.topic_id == next.partition.topic_id);
                by_topic.for_each(|partitions| self.finish(partitions));
                Ok(())
            }
        }]
    }

    /// Pauses every mirror, in a cluster that has gone back in time or is a copy.
    pub(super) fn pause_mirrors(&mut self) {
        for (name, mirror) in self.mirrors.clone().iter() {
            self.mirrors.insert(Arc::clone(name), Arc::new(Mirror { is_paused: true, ..Mirror::clone(mirror) }));
        }
    }

    fn update_mirror(&mut self, name: &str, update: &dyn Fn(&mut Mirror)) -> Result<(), ApiError> {
        let mut mirror = Mirror::clone(self.mirror(name)?);
        update(&mut mirror);
        self.mirrors.insert(name.into(), Arc::new(mirror));
        Ok(())
    }

    fn define_mirror(&mut self, name: &str, spec: &MirrorSpec, cluster_id: &str, floor: i64) -> Result<(), ApiError> {
        let mirror = match self.mirrors.get(name) {
            Some(mirror) if mirror.source_cluster_id == cluster_id => Mirror::clone(mirror),
            Some(mirror) => {
                let known_id = &mirror.source_cluster_id;
                return Err(refusal(format!("Mirror '{name}' copies cluster {known_id}, not {cluster_id}.")));
            }
            None if self.mirrors.len() >= MIRRORS_MAX => {
                return Err(refusal(format!("A cluster can have at most {MIRRORS_MAX} mirrors. Delete one first.")));
            }
            None => Mirror { source_cluster_id: cluster_id.to_owned(), ..Mirror::default() },
        };
        self.mirrors.insert(name.into(), Arc::new(Mirror { spec: spec.clone(), ..mirror }));
        if self.next_producer_id < PRODUCER_ID_FLOORS.start {
            self.next_producer_id = self.next_producer_id.max(floor);
        }
        Ok(())
    }

    fn delete_mirror(&mut self, name: &str) -> Result<(), ApiError> {
        self.mirror(name)?;
        let topics = self.topics_of_mirror(name);
        if topics.iter().any(|(topic, _)| topic.is_mirrored()) {
            return Err(refusal(format!(
                "Mirror '{name}' still has read-only topics. Promote them or fail over, or pause the mirror and delete them."
            )));
        }
        for topic_id in topics.iter().map(|(topic, _)| topic.id).collect::<Vec<_>>() {
            self.mirrored_topics.remove(&topic_id);
        }
        self.mirrors.remove(name);
        Ok(())
    }

    fn add_mirrored_topic(&mut self, name: &str, new: &NewMirroredTopic, added_ms: i64) -> Result<(), ApiError> {
        let (mirror, NewMirroredTopic { topic, source_id }) = (self.mirror(name)?, new);
        if mirror.is_paused
            || mirror.is_promoted
            || mirror.promoted_topics.contains(&topic.name)
            || is_internal(&topic.name)
        {
            return Err(refusal(format!("Mirror '{name}' does not copy this topic now.")));
        }
        self.check_new_topic(topic)?;
        self.add_topic(topic, MIRRORED_EPOCHS.start);
        let mirrored = MirroredTopic { mirror: name.to_owned(), source_id: *source_id, added_ms, ..Default::default() };
        self.mirrored_topics.insert(topic.id, Arc::new(mirrored));
        Ok(())
    }

    fn add_mirrored_partitions(&mut self, new: &NewPartitions) -> Result<(), ApiError> {
        if self.mirrored_topic(new.topic_id).is_none_or(|mirrored| mirrored.is_promoted) {
            return Err(concurrent_change());
        }
        self.add_partitions(new, MIRRORED_EPOCHS.start, &mut { MAX_PARTITIONS_PER_COMMAND })
    }

    fn mirrored_for_leader(&self, id: PartitionId, leader_epoch: i32) -> Result<MirroredTopic, ApiError> {
        let state = self.topic_by_id(id.topic_id).and_then(|topic| topic.partition(id.partition));
        let (state, mirrored) =
            state.zip(self.mirrored_topic(id.topic_id)).ok_or_else(|| unknown_topic_id(id.topic_id))?;
        let is_current = state.leader_epoch == leader_epoch && is_mirrored_epoch(leader_epoch);
        is_current.then(|| MirroredTopic::clone(mirrored)).ok_or_else(concurrent_change)
    }

    fn promote(
        &mut self,
        name: &str,
        topic_ids: &[Uuid],
        is_whole: bool,
        is_failed_over: bool,
    ) -> Result<(), ApiError> {
        let mut mirror = Mirror::clone(self.mirror(name)?);
        let before = self.clone();
        let own = before.topics_of_mirror(name);
        let (selected, others): (Vec<_>, Vec<_>) =
            own.into_iter().partition(|(topic, _)| topic_ids.contains(&topic.id));
        if selected.len() < topic_ids.len() || is_whole && others.iter().any(|(_, mirrored)| !mirrored.is_promoted) {
            return Err(concurrent_change());
        }
        for (topic, mirrored) in selected.into_iter().filter(|(_, mirrored)| !mirrored.is_promoted) {
            let mut topic = Topic::clone(topic);
            // A partition without a leader gets a new epoch with its next one.
            for state in topic.partitions.iter_mut().filter(|state| state.leader != NO_LEADER) {
                state.start_epoch(state.leader_epoch + 1);
            }
            let promoted = MirroredTopic { is_promoted: true, is_failed_over, ..MirroredTopic::clone(mirrored) };
            self.mirrored_topics.insert(topic.id, Arc::new(promoted));
            mirror.promoted_topics.insert(topic.name.to_string());
            self.insert_topic(topic);
        }
        mirror.is_promoted |= is_whole;
        self.mirrors.insert(name.into(), Arc::new(mirror));
        Ok(())
    }

    /// Applies the reports on one topic.
    fn finish(&mut self, partitions: &[FinishedPartition]) {
        let topic_id = partitions[0].partition.topic_id;
        let mirrored = self.mirrored_topic(topic_id).filter(|mirrored| mirrored.is_promoted);
        let Some((topic, mirrored)) = self.topic_by_id(topic_id).zip(mirrored) else { return };
        let (mut topic, mut mirrored) = (Topic::clone(topic), MirroredTopic::clone(mirrored));
        for FinishedPartition { partition: PartitionId { partition, .. }, leader_epoch, end } in partitions {
            let state = usize::try_from(*partition).ok().and_then(|index| topic.partitions.get_mut(index));
            let state = state.filter(|state| state.leader_epoch == *leader_epoch && is_mirrored_epoch(*leader_epoch));
            let Some(state) = state else { continue };
            mirrored.ends.entry(*partition).or_insert_with(|| end.clone());
            if end.open_transactions.is_empty() {
                state.start_epoch(promoted_epoch(state.leader_epoch));
            }
        }
        self.mirrored_topics.insert(topic_id, Arc::new(mirrored));
        self.insert_topic(topic);
    }
}

impl PartitionState {
    fn start_epoch(&mut self, leader_epoch: i32) {
        (self.leader_epoch, self.partition_epoch) = (leader_epoch, self.partition_epoch + 1);
    }
}

fn refusal(message: String) -> ApiError {
    ApiError::new(ErrorCode::POLICY_VIOLATION, message)
}

fn concurrent_change() -> ApiError {
    ApiError::new(ErrorCode::INVALID_UPDATE_VERSION, "The mirror's topics were changed concurrently. Try again.")
}
