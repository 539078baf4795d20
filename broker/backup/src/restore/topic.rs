//! `ottla backup restore-topic`: creates a copy of a topic from a restore point, with the same offsets.

use std::sync::Arc;

use archive::{ArchiveError, Coverage, LATEST, PartitionPoint, PointKey, format_time};
use cluster::new_id;
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use protocol::ErrorCode;
use state::cluster::{
    ApiError, BackupChange, BlockRef, Image, MetadataVersion, SCHEMAS_TOPIC, check_topic_name, is_internal,
};
use tracing::info;

use super::plan::{saved_topics, topic_rows};
use super::retention::RetentionGuard;
use crate::service::Backup;

/// How many restore points are read at once in the search for a topic.
const CONCURRENT_POINTS: usize = 16;
/// How many topics of one name are offered as a choice.
const CANDIDATES_MAX: usize = 10;

pub struct TopicRestoreRequest<'a> {
    pub topic: &'a str,
    pub new_name: &'a str,
    pub time_ms: i64,
    pub generation: Option<&'a str>,
}

impl Backup {
    /// Creates the topic, whose brokers then download it. Returns the time of the restore point.
    ///
    /// # Errors
    /// If the new name is invalid or in use, no restore point has the topic, or the bucket fails.
    pub fn restore_topic<'a>(&'a self, request: TopicRestoreRequest<'a>) -> BoxFuture<'a, Result<i64, ApiError>> {
        Box::pin(async move {
            let (image, archive, new_name) = (self.cluster.image(), &self.remote.archive, request.new_name);
            check_topic_name(request.topic).and(check_topic_name(new_name))?;
            check_new_name(&image, new_name)?;
            let state = image.backup().ok_or_else(|| {
                ApiError::new(ErrorCode::INVALID_REQUEST, "The cluster has no backup yet. Run `ottla doctor`.")
            })?;
            let lineage = state.ancestors.iter().chain([&state.generation]).map(String::as_str);
            let generations: Vec<&str> = request.generation.map_or_else(|| lineage.collect(), |name| vec![name]);
            let catalog = archive.catalog().await.map_err(unavailable)?;
            let points = generations.iter().flat_map(|name| catalog.points(name));
            let bounds = match points.clone().next() {
                Some(oldest) => format!("The oldest restore point is from {}.", format_time(oldest.time_ms)),
                None => "The generation has no restore points; see `ottla backup list`.".to_owned(),
            };
            let points: Vec<&PointKey> = points.filter(|point| point.time_ms <= request.time_ms).rev().collect();
            let not_found = || {
                let message = format!(
                    "Found no restore point with topic '{}'. Give a time at which it existed with --at. {bounds}",
                    request.topic
                );
                ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message)
            };
            // Without a time, the topic that was deleted and the one that took its name are equally likely to be meant.
            let count_max = if request.time_ms == LATEST { CANDIDATES_MAX } else { 1 };
            let key = match self.newest_with_topic(&points, request.topic, count_max).await.map_err(unavailable)?[..] {
                [] => return Err(not_found()),
                [key] => key,
                ref candidates => return Err(self.ambiguous(request.topic, candidates).await),
            };
            let is_own = key.generation == state.generation;
            let has_expired = is_own && key.number < state.oldest_point_number;
            if has_expired && request.generation.is_none() {
                return Err(expired(key));
            }
            let point = archive.point(&key.to_string()).await.map_err(unavailable)?;
            let records = archive.metadata(&point).await.map_err(unavailable)?;
            let saved = saved_topics(&records).remove(request.topic).ok_or_else(not_found)?;
            let table = archive.partitions(&point).await.map_err(unavailable)?;
            let rows = topic_rows(&table, saved.id);
            check_coverage(request.topic, rows, points.iter().copied().skip_while(|other| *other != key))?;
            let mut restored = saved.place(&self.cluster.image(), &key.to_string(), image.partition_count() as u64)?;
            restored.topic.id = new_id().map_err(|code| ApiError::new(code, "failed to generate a random topic id"))?;
            restored.topic.name = new_name.to_owned();
            let config = Arc::clone(&self.cluster.config());
            RetentionGuard { archive, point: &point, config: &config }
                .protect(&mut restored.topic, rows)
                .await
                .map_err(unavailable)?;
            let is_guarded = is_own && !has_expired && image.metadata_version() >= MetadataVersion::V4;
            restored.source.own_point_number = is_guarded.then_some(key.number);
            self.keep_source(key).await.map_err(|error| not_started(key, &error))?;
            // Nothing else would notice that the point was deleted in the meantime.
            if !is_guarded {
                archive.point(&key.to_string()).await.map_err(unavailable)?;
            }
            self.cluster.change_backup(BackupChange::RestoreTopic(Box::new(restored))).await?;
            info!(topic = request.topic, new_name, time = format_time(key.time_ms), "topic restore started");
            // A point that began just before the change does not know of the restore, and would end the first marker.
            self.keep_source(key).await.map_err(|error| unprotected(key, &error))?;
            Ok(key.time_ms)
        })
    }

    /// Prevents the deletion of a point's generation until the next complete restore point.
    async fn keep_source(&self, source: &PointKey) -> Result<(), ArchiveError> {
        let image = self.cluster.image();
        let Some(state) = image.backup() else { return Ok(()) };
        self.remote.archive.mark_restore(&state.generation, state.last_point_number, &source.generation).await
    }

    /// Lists the topics that have had one name, each with the time that selects it.
    async fn ambiguous(&self, topic: &str, candidates: &[&PointKey]) -> ApiError {
        let mut choices = Vec::new();
        for key in candidates {
            let count = self.offset_count(key, topic).await.map(|count| format!(" ({count} offsets)"));
            choices.push(format!("--at {}{}", format_time(key.time_ms), count.unwrap_or_default()));
        }
        let message = format!(
            "Topic '{topic}' was deleted and created again, so the backup has several of that name. Choose one by its last \
             restore point, newest first: {}.",
            choices.join(", ")
        );
        ApiError::new(ErrorCode::INVALID_REQUEST, message)
    }

    async fn offset_count(&self, key: &PointKey, topic: &str) -> Option<i64> {
        let archive = &self.remote.archive;
        let point = archive.point(&key.to_string()).await.ok()?;
        let id = saved_topics(&archive.metadata(&point).await.ok()?).get(topic)?.id;
        Some(
            topic_rows(&archive.partitions(&point).await.ok()?, id)
                .iter()
                .map(|row| row.end_offset - row.start_offset)
                .sum(),
        )
    }

    /// For up to `count_max` topics with this name, finds the first of `points` that has it. They are ordered newest first.
    async fn newest_with_topic<'a>(
        &self,
        points: &[&'a PointKey],
        topic: &str,
        count_max: usize,
    ) -> Result<Vec<&'a PointKey>, ArchiveError> {
        let (mut found, mut ids) = (Vec::new(), Vec::new());
        let (archive, mut rest) = (&self.remote.archive, points.iter().copied());
        // The generation of the last point that was searched, since when it has had the same topics, and its metadata.
        let mut searched: Option<(&str, u64, BlockRef)> = None;
        let is_searched = |searched: &Option<(&str, u64, BlockRef)>, key: &PointKey| {
            searched
                .as_ref()
                .is_some_and(|(generation, since, _)| *generation == key.generation && key.number >= *since)
        };
        loop {
            let keys: Vec<_> =
                rest.by_ref().filter(|key| !is_searched(&searched, key)).take(CONCURRENT_POINTS).collect();
            if keys.is_empty() {
                return Ok(found);
            }
            let names: Vec<_> = keys.iter().map(ToString::to_string).collect();
            for (key, point) in keys.into_iter().zip(join_all(names.iter().map(|name| archive.point(name))).await) {
                if is_searched(&searched, key) {
                    continue;
                }
                let read = async {
                    let point = point?;
                    let is_same = searched.as_ref().is_some_and(|(.., metadata)| *metadata == point.metadata);
                    let records = if is_same { Vec::new() } else { archive.metadata(&point).await? };
                    Ok((saved_topics(&records).get(topic).map(|saved| saved.id), point))
                };
                let (id, point) = match read.await {
                    // An older point that cannot be restored is no candidate.
                    Err(error) if !found.is_empty() && !matches!(error, ArchiveError::Bucket(_)) => continue,
                    read => read?,
                };
                if let Some(id) = id.filter(|id| !ids.contains(id)) {
                    found.push(key);
                    ids.push(id);
                }
                if found.len() == count_max {
                    return Ok(found);
                }
                searched = Some((&key.generation, point.same_topics_since.unwrap_or(key.number), point.metadata));
            }
        }
    }
}

fn check_new_name(image: &Image, name: &str) -> Result<(), ApiError> {
    let exists = |rest: &str| {
        Err(ApiError::new(ErrorCode::TOPIC_ALREADY_EXISTS, format!("Topic '{name}' already exists{rest}")))
    };
    if is_internal(name) || name == SCHEMAS_TOPIC {
        let message = "An internal topic cannot be replaced. Choose another name with --as.";
        Err(ApiError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, message))
    } else if image.restoring_topics().any(|topic| *topic.name == *name) {
        exists(", and is still being restored. Follow that with `ottla doctor`, or choose another name with --as.")
    } else if image.topic(name).is_some() {
        exists(". Choose another name with --as.")
    } else {
        Ok(())
    }
}

/// Refuses a topic that its restore point does not have whole. `earlier` are that point and the older ones, newest first.
fn check_coverage<'a>(
    topic: &str,
    rows: &[PartitionPoint],
    mut earlier: impl Iterator<Item = &'a PointKey>,
) -> Result<(), ApiError> {
    let Some(row) = rows.iter().find(|row| row.coverage != Coverage::Complete) else { return Ok(()) };
    let message = if row.coverage == Coverage::Excluded {
        format!("The restore point has no records of topic '{topic}', which has ottla.backup.exclude.")
    } else {
        let complete = earlier.find(|point| !point.is_partial).map(|point| format_time(point.time_ms));
        let remedy = complete.map(|time| format!(" The last complete one is selected by --at {time}."));
        let index = row.partition.partition;
        format!("The restore point lacks the newest records of {topic}-{index}.{}", remedy.unwrap_or_default())
    };
    Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
}

fn expired(key: &PointKey) -> ApiError {
    let message = format!(
        "The restore point of {} has expired. Give a later time with --at. If you have put it back into the bucket, \
         raise ottla.backup.retention.ms and add --generation {}.",
        format_time(key.time_ms),
        key.generation
    );
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}

fn not_started(source: &PointKey, error: &ArchiveError) -> ApiError {
    let message = format!(
        "The restore has not started, because it must first write to the bucket to protect generation {} from deletion: {error}",
        source.generation
    );
    ApiError::new(ErrorCode::KAFKA_STORAGE_ERROR, message)
}

fn unprotected(source: &PointKey, error: &ArchiveError) -> ApiError {
    let message = format!(
        "The restore has started, but the bucket then failed: {error}. Follow it with `ottla doctor`, and keep generation {} \
         until it has finished.",
        source.generation
    );
    ApiError::new(ErrorCode::KAFKA_STORAGE_ERROR, message)
}

fn unavailable(error: ArchiveError) -> ApiError {
    ApiError::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string())
}
