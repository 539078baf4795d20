//! `ottla backup restore-topic`: creates a copy of a topic from a restore point, with the same offsets.

use archive::{ArchiveError, PointKey, format_time};
use protocol::ErrorCode;
use state::cluster::{ApiError, BackupChange, SCHEMAS_TOPIC, check_topic_name, is_internal};
use tracing::info;

use super::plan::saved_topics;
use crate::backup::service::Backup;
use crate::cluster::new_id;

pub(crate) struct TopicRestoreRequest<'a> {
    pub(crate) topic: &'a str,
    pub(crate) new_name: &'a str,
    pub(crate) time_ms: i64,
    pub(crate) generation: Option<&'a str>,
}

impl Backup {
    /// Creates the topic, whose brokers then download it. Returns the time of the restore point.
    ///
    /// # Errors
    /// If the new name is invalid or in use, no restore point has the topic, or the bucket fails.
    pub(crate) async fn restore_topic(&self, request: TopicRestoreRequest<'_>) -> Result<i64, ApiError> {
        let (image, archive, new_name) = (self.cluster.image(), &self.remote.archive, request.new_name);
        check_topic_name(request.topic).and(check_topic_name(new_name))?;
        if is_internal(new_name) || new_name == SCHEMAS_TOPIC {
            return Err(ApiError::new(
                ErrorCode::INVALID_TOPIC_EXCEPTION,
                "An internal topic cannot be replaced. Choose another name with --as.",
            ));
        } else if image.topic(new_name).is_some() {
            return Err(ApiError::new(
                ErrorCode::TOPIC_ALREADY_EXISTS,
                format!("Topic '{new_name}' already exists. Choose another name with --as."),
            ));
        }
        let state = image.backup().ok_or_else(|| {
            ApiError::new(ErrorCode::INVALID_REQUEST, "The cluster has no backup yet. Run `ottla doctor`.")
        })?;
        let lineage = state.ancestors.iter().chain([&state.generation]).map(String::as_str);
        let generations: Vec<&str> = request.generation.map_or_else(|| lineage.collect(), |name| vec![name]);
        let catalog = archive.catalog().await.map_err(unavailable)?;
        let points = generations.iter().flat_map(|name| catalog.points(name));
        let points: Vec<&PointKey> = points.filter(|point| point.time_ms <= request.time_ms).rev().collect();
        let not_found = || {
            let message = format!(
                "Found no restore point with topic '{}'. Give a time at which it existed with --at.",
                request.topic
            );
            ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message)
        };
        let key = self.newest_with_topic(&points, request.topic).await.map_err(unavailable)?.ok_or_else(not_found)?;
        let records = archive
            .metadata(&archive.point(&key.to_string()).await.map_err(unavailable)?)
            .await
            .map_err(unavailable)?;
        let saved = saved_topics(&records).remove(request.topic).ok_or_else(not_found)?;
        let mut restored = saved.place(&self.cluster.image(), &key.to_string(), image.partition_count() as u64)?;
        restored.topic.id = new_id().map_err(|code| ApiError::new(code, "failed to generate a random topic id"))?;
        restored.topic.name = new_name.to_owned();
        self.cluster.change_backup(BackupChange::RestoreTopic(Box::new(restored))).await?;
        info!(topic = request.topic, new_name, time = format_time(key.time_ms), "topic restore started");
        Ok(key.time_ms)
    }

    /// Finds the last point before a topic was deleted in `points`, newest first. Reading all of them would take minutes,
    /// so this takes growing steps back and then bisects. It can miss a topic that existed only briefly, long ago.
    async fn newest_with_topic<'a>(
        &self,
        points: &[&'a PointKey],
        topic: &str,
    ) -> Result<Option<&'a PointKey>, ArchiveError> {
        let Some(oldest) = points.len().checked_sub(1) else { return Ok(None) };
        let (mut newest_possible, mut found) = (0, 0);
        while !self.has_topic(points[found], topic).await? {
            if found == oldest {
                return Ok(None);
            }
            (newest_possible, found) = (found + 1, (found + 1 + found / 8).min(oldest));
        }
        while newest_possible < found {
            let middle = usize::midpoint(newest_possible, found);
            if self.has_topic(points[middle], topic).await? { found = middle } else { newest_possible = middle + 1 }
        }
        Ok(Some(points[found]))
    }

    async fn has_topic(&self, key: &PointKey, topic: &str) -> Result<bool, ArchiveError> {
        let point = self.remote.archive.point(&key.to_string()).await?;
        Ok(saved_topics(&self.remote.archive.metadata(&point).await?).contains_key(topic))
    }
}

fn unavailable(error: ArchiveError) -> ApiError {
    ApiError::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string())
}
