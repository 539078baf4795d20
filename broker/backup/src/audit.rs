//! Checks the objects of a restore point, marks the points that have damaged ones, and has those uploaded again.

use archive::{ArchiveError, Damage, History, PartitionPoint, PointKey, Suspect};
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use partition::remote::Activity;
use protocol::ErrorCode;
use protocol::messages::backup::{BackupRequest, DamagedOffset};
use state::cluster::{ApiError, BackupChange, BackupCommit, PartitionId};
use tracing::{debug, info};

use super::error::BackupError;
use super::peers::active_brokers;
use super::service::Backup;
use super::step::Request;
use super::tiered_topics::topic_in_tiered_storage;

/// How often a new revision is proposed while the leader's own commits get ahead of it.
const PROPOSALS_MAX: usize = 5;

/// What this broker's audits have found.
#[derive(Default)]
pub(super) struct Audited {
    newest: Option<PointKey>,
    /// Each audit reads these again, because its random sample would miss them.
    corrupt: Vec<Suspect>,
}

impl Backup {
    /// Audits a point, reports what it lacks, and starts the repair. Returns whether the point is whole.
    pub(super) fn audit<'a>(
        &'a self,
        point: &'a PointKey,
        suspects: &'a [Suspect],
    ) -> BoxFuture<'a, Result<bool, BackupError>> {
        Box::pin(self.audit_newest(point, suspects))
    }

    async fn audit_newest(&self, point: &PointKey, suspects: &[Suspect]) -> Result<bool, BackupError> {
        let (mut audited, problems) = (self.audited.lock().await, &self.remote.problems);
        // The result for an older point would replace that for a newer one.
        if audited
            .newest
            .as_ref()
            .is_some_and(|newer| newer.generation == point.generation && newer.number > point.number)
        {
            return Ok(false);
        }
        let suspects: Vec<Suspect> =
            suspects.iter().chain(&audited.corrupt).copied().take(Suspect::COUNT_MAX).collect();
        let mut damage = match self.remote.archive.audit(point, &suspects).await {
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
        let repaired = self.repair(&damage, damage.corrupt.iter().any(|found| !audited.corrupt.contains(found))).await;
        problems.set(Activity::Audit, description);
        // A point that has begun before the repair has the same objects.
        let image = self.cluster.image();
        let last_number =
            image.backup().filter(|state| state.generation == point.generation).map(|state| state.last_point_number);
        let marked = self.mark_points(point, last_number.unwrap_or(0).max(point.number), &damage).await;
        *audited = Audited { newest: Some(point.clone()), corrupt: damage.corrupt };
        repaired.and(marked).map(|()| is_whole)
    }

    /// Marks the restore points up to `last_number` that share the damage of `point`.
    async fn mark_points(&self, point: &PointKey, last_number: u64, damage: &Damage) -> Result<(), BackupError> {
        let (archive, Some(since)) = (&self.remote.archive, damage.since_point.filter(|_| !damage.is_none())) else {
            return Ok(());
        };
        // An object's key does not tell whether it was written during that point or after it.
        let is_first_whole = match archive.points(&point.generation).await?.iter().find(|first| first.number == since) {
            Some(first) if first != point => archive.audit(first, &damage.corrupt).await?.is_none(),
            _ => false,
        };
        Ok(archive.mark_damaged(&point.generation, since + u64::from(is_first_whole)..=last_number).await?)
    }

    /// Passes the findings of a verification on to the broker that takes the restore points.
    ///
    /// # Errors
    /// If that broker or the bucket is unavailable.
    pub fn report_damage<'a>(&'a self, report: &'a BackupRequest) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let suspect = |&DamagedOffset { topic_id, partition, offset }: &DamagedOffset| Suspect {
                partition: PartitionId { topic_id, partition },
                offset,
            };
            let suspects = report.damaged_offsets.iter().take(Suspect::COUNT_MAX).map(suspect).collect();
            let request = Request::Audit { point: report.damaged_point.clone(), suspects };
            let sent = self.send(self.coordinator().unwrap_or(self.cluster.node_id()), &request).await;
            sent.map(drop).map_err(|error| ApiError::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string()))
        })
    }

    /// Handles [`Request::Audit`]. The report only says where to look, so a wrong one changes nothing.
    pub(super) async fn audit_reported(&self, point: &str, suspects: &[Suspect]) -> Result<(), BackupError> {
        let (archive, image) = (&self.remote.archive, self.cluster.image());
        let is_own = |point: &PointKey| image.backup().is_some_and(|state| state.generation == point.generation);
        let Some(point) = PointKey::parse(point).filter(is_own) else {
            return Err(BackupError::Failed("the restore point is not in this cluster's generation".to_owned()));
        };
        let newest = archive.points(&point.generation).await?.pop().unwrap_or_else(|| point.clone());
        if newest != point {
            self.mark_points(&point, point.number, &archive.audit(&point, suspects).await?).await?;
        }
        self.audit(&newest, suspects).await.map(drop)
    }

    /// Reports that the restore points before `generation` are lost, until the operator confirms it.
    pub(super) async fn check_history(&self, generation: &str) -> Result<(), BackupError> {
        let detail = "a new backup generation has started; check that ottla.bucket is right, that its volume is mounted, and that \
                      nothing deletes its objects; to continue without the earlier points, run `ottla backup now --full`";
        let is_lost = self.remote.archive.has_lost_history(generation).await?;
        self.remote.problems.set(Activity::History, is_lost.then(|| detail.to_owned()));
        Ok(())
    }

    /// Has the logs of all topics that are not tiered uploaded again, and the tiered ones compared with the bucket.
    ///
    /// # Errors
    /// If the metadata quorum or a broker is unavailable.
    pub fn upload_again(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let image = self.cluster.image();
            let Some(state) = image.backup() else { return Ok(()) };
            let unchecked = |error| {
                let message = format!("Cannot check tiered storage: {error}. Try again.");
                ApiError::new(ErrorCode::BROKER_NOT_AVAILABLE, message)
            };
            self.uploader.bucket_check.accept_directory().await.map_err(unchecked)?;
            let archive = &self.remote.archive;
            let confirmed = match archive.has_lost_history(&state.generation).await {
                Ok(true) => archive.mark_history(&state.generation, History::GivenUp).await,
                other => other.map(drop),
            };
            confirmed.map_err(|error| ApiError::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string()))?;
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
            for key in archive.missing_keys(&state.generation, &state.ancestors, &rows).await? {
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
            format!("objects of {name}{others} are missing or damaged")
        });
        Some(format!(
            "{}; check that no lifecycle rule deletes objects under the prefix; what the brokers still have is being \
             uploaded again; run `ottla backup now --full` and `ottla backup verify` to see what remains",
            slices.or_else(|| damage.shared.clone())?
        ))
    }

    async fn repair(&self, damage: &Damage, reads_records: bool) -> Result<(), BackupError> {
        let image = self.cluster.image();
        let is_tiered =
            |(id, _): &&(PartitionId, u32)| image.partition_backup(*id).is_some_and(|backup| backup.is_tiered);
        let (tiered, others): (Vec<_>, Vec<_>) = damage.partitions.iter().partition(is_tiered);
        if !tiered.is_empty()
            && let Err(error) = self.check_tiers(Some(tiered.iter().map(|(id, _)| *id).collect()), reads_records).await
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
                Err(error) if error.error == ErrorCode::INVALID_UPDATE_VERSION => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
