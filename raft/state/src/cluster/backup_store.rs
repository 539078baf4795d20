//! Reads and changes the state of the backup in the metadata image.

use ordered::CollectOrdered;
use std::sync::Arc;

use protocol::records::{MIRRORED_EPOCHS, is_mirrored_epoch};
use protocol::{ErrorCode, Uuid};

use super::api_error::ApiError;
use super::backup_change::{BackupChange, BackupCommit, RestoredTopic};
use super::backup_state::{ClusterBackup, PartitionBackup, TopicRestore};
use super::image::{ConfigResource, Image, Topic};
use super::metadata_version::MetadataVersion;
use super::partition::{NO_LEADER, PartitionState};
use super::recovery::{LEADER_EPOCH_GAP, PRODUCER_ID_GAP};
use super::snapshot::Record;
use super::topic_types::PartitionId;
use super::topics::unknown_topic_id;

impl Image {
    /// The state of the backup, or `None` if the cluster has never used a bucket.
    pub fn backup(&self) -> Option<&ClusterBackup> {
        self.backup.as_deref()
    }

    /// What has been uploaded of a partition.
    pub fn partition_backup(&self, partition: PartitionId) -> Option<&Arc<PartitionBackup>> {
        self.partition_backups.get(&partition)
    }

    /// What has been uploaded of each partition.
    pub fn partition_backups(&self) -> impl Iterator<Item = (&PartitionId, &Arc<PartitionBackup>)> {
        self.partition_backups.iter()
    }

    /// The topics that some broker has yet to download, by ID.
    pub fn topic_restores(&self) -> impl Iterator<Item = (&Uuid, &Arc<TopicRestore>)> {
        self.topic_restores.iter()
    }

    /// Whether a broker has yet to download its replicas of a topic.
    pub fn is_restoring(&self, topic_id: Uuid, broker_id: i32) -> bool {
        self.topic_restores.get(&topic_id).is_some_and(|restore| restore.pending_brokers.contains(&broker_id))
    }

    /// Whether a partition has not been available yet, because its leader has not downloaded it. If it has no leader, as after
    /// a restart, that goes for all its replicas.
    pub fn awaits_download(&self, topic_id: Uuid, state: &PartitionState) -> bool {
        let is_pending = |id: &i32| self.is_restoring(topic_id, *id);
        match state.leader {
            NO_LEADER => state.replicas.iter().filter(|id| !state.adding.contains(id)).all(is_pending),
            leader => is_pending(&leader),
        }
    }

    /// Whether an unfenced broker has yet to download a topic. A broker that is down may never return.
    pub fn is_downloading(&self, restore: &TopicRestore) -> bool {
        restore.pending_brokers.iter().any(|id| self.is_alive(*id))
    }

    /// The topics that are being downloaded, or have a partition that only a broker that is down could download.
    pub fn restoring_topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topic_restores().filter_map(|(id, restore)| {
            let topic = self.topic_by_id(*id)?;
            let is_incomplete = || topic.partitions.iter().any(|state| self.awaits_download(*id, state));
            (self.is_downloading(restore) || is_incomplete()).then_some(topic)
        })
    }

    /// Whether a topic's restore still depends on its restore point: an unfenced broker is downloading, or a partition has no
    /// second copy yet.
    pub fn needs_restore_points(&self) -> bool {
        let lacks_second_copy = |(id, restore): (&Uuid, &Arc<TopicRestore>)| {
            self.topic_by_id(*id).iter().flat_map(|topic| &topic.partitions).any(|state| {
                // A replica that a reassignment adds downloads nothing, and may have nothing yet.
                let settled = state.replicas.iter().filter(|id| !state.adding.contains(id));
                let copies = settled.clone().filter(|id| !restore.pending_brokers.contains(id));
                copies.count() < settled.count().min(2)
            })
        };
        self.restoring_topics().next().is_some() || self.topic_restores().any(lacks_second_copy)
    }

    /// The partitions whose backup differs from that in `before`.
    pub fn changed_backups(&self, before: &Image) -> Vec<PartitionId> {
        let differences = before.partition_backups.differences(&self.partition_backups, Arc::ptr_eq);
        differences.into_iter().map(|(partition, ..)| *partition).collect()
    }

    pub(super) fn change_backup(&mut self, change: &BackupChange) -> Result<(), ApiError> {
        match change {
            BackupChange::StartGeneration { previous, backup } => self.start_generation(previous.as_ref(), backup)?,
            BackupChange::BeginPoint { generation, number } => {
                self.backup_at(generation, number.wrapping_sub(1))?.last_point_number = *number;
            }
            BackupChange::CompletePoint { generation, number, times } => {
                self.backup_at(generation, *number)?.newest_point = Some(*times);
            }
            BackupChange::ExpirePoints { generation, oldest_number } => {
                self.expire_points(generation, *oldest_number)?
            }
            BackupChange::Commit(commit) => self.commit_backup(commit)?,
            BackupChange::AdvanceStart { partition, leader_epoch, offset, position } => {
                let mut backup = self.backup_for_leader(*partition, *leader_epoch)?;
                backup.advance_start(*offset, *position);
                self.partition_backups.insert(*partition, Arc::new(backup));
            }
            BackupChange::KeepFrom { partition, leader_epoch, offset } => {
                if !self.backup_for_leader(*partition, *leader_epoch)?.is_tiered {
                    return Err(concurrent_change());
                }
                self.keep_from(*partition, *offset)?;
            }
            BackupChange::Invalidate(topic_ids) => {
                topic_ids.iter().for_each(|id| self.invalidate_backup(*id));
                self.backup.iter_mut().for_each(|backup| Arc::make_mut(backup).invalidations += 1);
            }
            BackupChange::Import { first_record, end_record, records, topics } => {
                // Work on a copy, so that a rejected command changes nothing.
                let mut image = self.clone();
                let restore = image.backup.as_mut().and_then(|backup| Arc::make_mut(backup).restore.as_mut());
                let restore = restore.filter(|restore| restore.imported_records == *first_record);
                restore.ok_or_else(concurrent_change)?.imported_records = *end_record;
                topics.iter().try_for_each(|topic| image.restore_topic(topic, topic.source.leader_epoch))?;
                records.iter().for_each(|record| image.import_record(record));
                // The original cluster may still be running, or may have been promoted since.
                image.pause_mirrors();
                *self = image;
            }
            BackupChange::CompleteRestore => {
                self.backup.iter_mut().for_each(|backup| Arc::make_mut(backup).restore = None)
            }
            BackupChange::RestoreTopic(topic) => {
                let oldest_number = self.backup().map_or(0, |backup| backup.oldest_point_number);
                if topic.source.own_point_number.is_some_and(|number| number < oldest_number) {
                    let message = "The restore point has just expired. Give a later time with --at.";
                    return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
                }
                // The copy of a mirrored topic belongs to no mirror.
                let epoch = topic.source.leader_epoch;
                self.restore_topic(topic, if is_mirrored_epoch(epoch) { MIRRORED_EPOCHS.end } else { epoch })?;
            }
            BackupChange::ReplicasRestored { topic_id, broker_id } => {
                if let Some(mut restore) = self.topic_restores.remove(topic_id) {
                    Arc::make_mut(&mut restore).pending_brokers.remove(broker_id);
                    if !restore.pending_brokers.is_empty() {
                        self.topic_restores.insert(*topic_id, restore);
                    }
                }
            }
        }
        Ok(())
    }

    fn start_generation(&mut self, previous: Option<&String>, backup: &ClusterBackup) -> Result<(), ApiError> {
        if self.backup().map(|current| &current.generation) != previous
            || backup.restore.is_some() && self.topic_count() > 0
        {
            return Err(concurrent_change());
        }
        let inherits = previous.is_some_and(|previous| backup.ancestors.contains(previous));
        let before = std::mem::take(&mut self.partition_backups);
        for (partition, kept) in before.iter().filter(|(_, backup)| inherits && backup.is_tiered) {
            self.partition_backups.insert(*partition, Arc::clone(kept));
        }
        self.backup = Some(Arc::new(backup.clone()));
        Ok(())
    }

    fn expire_points(&mut self, generation: &str, oldest_number: u64) -> Result<(), ApiError> {
        let is_restoring = self.needs_restore_points();
        let backup = self.backup.as_mut().filter(|backup| backup.generation == generation && !is_restoring);
        let backup = Arc::make_mut(backup.ok_or_else(concurrent_change)?);
        backup.oldest_point_number = backup.oldest_point_number.max(oldest_number);
        Ok(())
    }

    fn backup_at(&mut self, generation: &str, point_number: u64) -> Result<&mut ClusterBackup, ApiError> {
        let backup = self.backup.as_mut();
        let backup =
            backup.filter(|backup| backup.generation == generation && backup.last_point_number == point_number);
        backup.map(Arc::make_mut).ok_or_else(concurrent_change)
    }

    fn backup_for_leader(&self, id: PartitionId, leader_epoch: i32) -> Result<PartitionBackup, ApiError> {
        let state = self.topic_by_id(id.topic_id).and_then(|topic| topic.partition(id.partition));
        if state.ok_or_else(|| unknown_topic_id(id.topic_id))?.leader_epoch != leader_epoch {
            return Err(ApiError::new(ErrorCode::NOT_LEADER_OR_FOLLOWER, "The partition has a new leader."));
        }
        Ok(self.partition_backup(id).map(|backup| PartitionBackup::clone(backup)).unwrap_or_default())
    }

    fn commit_backup(&mut self, commit: &BackupCommit) -> Result<(), ApiError> {
        let current = self.backup_for_leader(commit.partition, commit.leader_epoch)?;
        if self.backup().is_none_or(|backup| backup.generation != commit.generation)
            || (current.revision, &current.manifest) != (commit.previous_revision, &commit.previous_manifest)
        {
            return Err(concurrent_change());
        }
        let mut backup = commit.backup.clone();
        if backup.revision == current.revision {
            // Records may have been deleted during the upload.
            backup.advance_start(current.start_offset, current.start_position);
        }
        if current.is_tiered && !backup.is_tiered && self.metadata_version >= MetadataVersion::V4 {
            self.leave_tier(commit.partition, backup.start_offset, current.end_offset)?;
        }
        self.partition_backups.insert(commit.partition, Arc::new(backup));
        Ok(())
    }

    fn invalidate_backup(&mut self, topic_id: Uuid) {
        for partition in 0..self.topic_by_id(topic_id).map_or(0, |topic| topic.partition_count()) {
            let id = PartitionId { topic_id, partition };
            let current = self.partition_backup(id).cloned().unwrap_or_default();
            if !current.is_tiered {
                self.partition_backups.insert(id, Arc::new(current.next_revision(current.start_offset)));
            }
        }
    }

    fn restore_topic(
        &mut self,
        RestoredTopic { topic: new, source }: &RestoredTopic,
        leader_epoch: i32,
    ) -> Result<(), ApiError> {
        self.check_topic_identity(new)?;
        self.check_assignments(&new.assignments, new.assignments.first().map_or(0, Vec::len))?;
        // Clients that survived the original cluster may have seen later epochs than the restore point has.
        self.add_topic(new, leader_epoch.saturating_add(LEADER_EPOCH_GAP));
        for (partition, backup) in &source.tiered {
            let id = PartitionId { topic_id: new.id, partition: *partition };
            self.partition_backups.insert(id, Arc::new(backup.clone()));
        }
        let pending_brokers = new.assignments.iter().flatten().copied().collect_set();
        let restore = TopicRestore { point_key: source.point_key.clone(), source_id: source.topic_id, pending_brokers };
        self.topic_restores.insert(new.id, Arc::new(restore));
        Ok(())
    }

    fn import_record(&mut self, record: &Record) {
        match record {
            Record::Cluster { next_producer_id, .. } => {
                self.next_producer_id = self.next_producer_id.max(next_producer_id.saturating_add(PRODUCER_ID_GAP));
            }
            // A topic is imported together with its configs.
            Record::Topic { .. } | Record::Configs { resource: ConfigResource::Topic(_), .. } => {}
            // Only a topic record can be invalid.
            record if record.is_backed_up() => drop(self.add_record(record.clone())),
            _ => {}
        }
    }
}

impl Record {
    /// Whether the record belongs in a restore point. Those that describe nodes do not, because a cluster can be
    /// restored onto different ones.
    pub fn is_backed_up(&self) -> bool {
        match self {
            Record::Configs { resource, .. } => !matches!(resource, ConfigResource::Broker(_)),
            Record::Cluster { .. } | Record::Topic { .. } | Record::ClientQuotas { .. } => true,
            Record::Acl(_) | Record::ScramCredentials { .. } | Record::DelegationToken(_) => true,
            Record::Mirror { .. } | Record::MirroredTopic { .. } => true,
            Record::Broker(_) | Record::Node { .. } | Record::LastAllocatedNodeId(_) => false,
            Record::Backup(_) | Record::PartitionBackup { .. } | Record::TopicRestore { .. } => false,
        }
    }
}

pub(super) fn concurrent_change() -> ApiError {
    ApiError::new(ErrorCode::INVALID_UPDATE_VERSION, "The state of the backup was changed concurrently.")
}
