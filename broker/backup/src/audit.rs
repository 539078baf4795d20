//! Checks that the objects of a restore point exist, and has the lost ones uploaded again.

use archive::{ArchiveError, Damage, PartitionPoint, PointKey};
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use partition::remote::Activity;
use state::cluster::{ApiError, BackupChange, BackupCommit, PartitionId};
use tracing::{debug, info};

use super::error::BackupError;
use super::peers::active_brokers;
use super::service::Backup;
use super::step::Request;
use super::tiered_topics::topic_in_tiered_storage;

/// How often a new revision is proposed while the leader's own commits get ahead of it.
const PROPOSALS_MAX: usize = 5;

impl Backup {
    /// Audits a point, reports what it lacks, and starts the repair. Returns whether the point is whole.
    pub(super) async fn audit(&self, point: &PointKey) -> Result<bool, BackupError> {
        let (mut audited, problems) = (self.audited.lock().await, &self.remote.problems);
        // The result for an older point would replace that for a newer one.
        if audited.as_ref().is_some_and(|newer| newer.generation == point.generation && newer.number > point.number) {
            return Ok(false);
        }
        let mut damage = match self.remote.archive.audit(point).await {
            Err(error @ ArchiveError::UnknownKey { .. }) => {
                problems.report(Activity::Audit, "", error.to_string());
                return Ok(false);
            }
            damage => damage?,
        };
        let image = self.cluster.image();
        damage.partitions.retain(|(id, _)| image.topic_by_id(id.topic_id).is_some());
        let description = self.describe_damage(&damage);
        let is_whole = description.is_none();
        // Eviction stops first, because it could remove the last copy.
        let repaired = self.repair(&damage).await;
        problems.set(Activity::Audit, description);
        *audited = Some(point.clone());
        repaired.map(|()| is_whole)
    }

    /// Has the logs of all topics that are not tiered uploaded again, and the tiered ones compared with the bucket.
    ///
    /// # Errors
    /// If the metadata quorum or a broker is unavailable.
    pub fn upload_again(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let image = self.cluster.image();
            if image.backup().is_none() {
                return Ok(());
            }
            let unchecked = |error| {
                let message = format!("Cannot check tiered storage: {error}. Try again.");
                ApiError::new(protocol::ErrorCode::BROKER_NOT_AVAILABLE, message)
            };
            self.uploader.bucket_check.accept_directory().await.map_err(unchecked)?;
            if topic_in_tiered_storage(&self.cluster).is_some() {
                self.check_tiers(None, true).await.map_err(unchecked)?;
            }
            self.cluster.change_backup(BackupChange::Invalidate(image.topics().map(|topic| topic.id).collect())).await
        })
    }

    /// Sends [`Request::CheckTiers`] to all brokers.
    pub(super) async fn check_tiers(
        &self,
        partitions: Option<Vec<PartitionId>>,
        reads_records: bool,
    ) -> Result<(), BackupError> {
        let (request, brokers) =
            (Request::CheckTiers { partitions, reads_records }, active_brokers(&self.cluster.image()));
        join_all(brokers.iter().map(|id| self.send(*id, &request)))
            .await
            .into_iter()
            .try_for_each(|sent| sent.map(drop))
    }

    /// Copies the tiered records that are only in `ottla.restore.bucket`. No restore point is whole before that.
    pub(super) async fn copy_from_source(&self) -> Result<(), BackupError> {
        let (archive, mut has_copied) = (&self.remote.archive, true);
        while archive.source().is_some() && std::mem::take(&mut has_copied) {
            let image = self.cluster.image();
            let Some(state) = image.backup() else { break };
            let tiered = image.partition_backups().filter(|(_, backup)| backup.is_tiered);
            let rows: Vec<_> =
                tiered.map(|(id, backup)| PartitionPoint::of_slices(*id, 0, (**backup).clone())).collect();
            for key in archive.audit_rows(&state.generation, &state.ancestors, &rows).await?.missing_keys {
                let _slot = self.uploader.acquire_slot().await;
                if let Some(size_bytes) = archive.copy_from_source(&key).await? {
                    self.remote.upload_limit.acquire(size_bytes).await;
                    has_copied = true;
                }
            }
        }
        Ok(())
    }

    fn describe_damage(&self, damage: &Damage) -> Option<String> {
        let image = self.cluster.image();
        let name =
            |(id, _): &(PartitionId, u32)| Some(format!("{}-{}", image.topic_by_id(id.topic_id)?.name, id.partition));
        let slices = damage.partitions.iter().find_map(name).map(|name| {
            let others = Some(damage.partitions.len() - 1).filter(|count| *count > 0);
            let others = others.map(|count| format!(" and {count} other partitions")).unwrap_or_default();
            format!("objects of {name}{others} are missing or have the wrong size")
        });
        Some(format!(
            "{}; check that no lifecycle rule deletes objects under the prefix; what the brokers still have is being \
             uploaded again; run `ottla backup now --full` and `ottla backup verify` to see what remains",
            slices.or_else(|| damage.shared.clone())?
        ))
    }

    async fn repair(&self, damage: &Damage) -> Result<(), BackupError> {
        let image = self.cluster.image();
        let is_tiered =
            |(id, _): &&(PartitionId, u32)| image.partition_backup(*id).is_some_and(|backup| backup.is_tiered);
        let (tiered, others): (Vec<_>, Vec<_>) = damage.partitions.iter().partition(is_tiered);
        if !tiered.is_empty()
            && let Err(error) = self.check_tiers(Some(tiered.iter().map(|(id, _)| *id).collect()), false).await
        {
            debug!(%error, "a broker missed the request to check tiered storage; the next audit repeats it");
        }
        for (id, revision) in others {
            self.start_next_revision(id, revision).await?;
        }
        if damage.shared.is_some() {
            self.cluster.change_backup(BackupChange::Invalidate(Vec::new())).await?;
        }
        Ok(())
    }

    /// Has a log uploaded again, unless its backup has left `revision` already.
    async fn start_next_revision(&self, partition: PartitionId, revision: u32) -> Result<(), BackupError> {
        for _ in 0..PROPOSALS_MAX {
            let image = self.cluster.image();
            let current = image.partition_backup(partition).filter(|now| now.revision == revision && !now.is_tiered);
            let (Some(current), Some(cluster), Some(topic)) =
                (current, image.backup(), image.topic_by_id(partition.topic_id))
            else {
                break;
            };
            let commit = BackupCommit {
                partition,
                leader_epoch: topic.partition(partition.partition).map_or(0, |state| state.leader_epoch),
                generation: cluster.generation.clone(),
                previous_revision: revision,
                previous_manifest: current.manifest.clone(),
                backup: current.next_revision(current.start_offset),
            };
            match self.cluster.change_backup(BackupChange::Commit(Box::new(commit))).await {
                Ok(()) => {
                    info!(topic = %topic.name, partition = partition.partition, "uploading a log again: its backup is damaged")
                }
                Err(error) if error.error == protocol::ErrorCode::INVALID_UPDATE_VERSION => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
