//! `/api/backup`: lists, takes and verifies restore points, and restores topics.

use std::collections::BTreeMap;

use archive::{Archive, ArchiveError, DamagedRecords, LATEST, PointKey, Verification, damage_report};
use protocol::messages::backup::{BackupRequest, BackupResponse};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Duration, Instant, timeout};
use tracing::warn;

use super::kafka_client::ConsoleSession;
use super::record_match::json_line;
use super::{ApiError, check_code};
use crate::response::HttpResponse;

/// The most restore points that are listed. The others are thinned out evenly.
const POINTS_MAX: usize = 2000;
const LIST_TIMEOUT: Duration = Duration::from_secs(20);
/// The most damaged ranges that a verification names.
const DAMAGE_MAX: usize = 100;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// A verification takes megabytes of memory, and downloads the whole backup.
static VERIFICATIONS: Semaphore = Semaphore::const_new(1);

async fn send(session: &ConsoleSession, request: &BackupRequest) -> Result<BackupResponse, ApiError> {
    let mut response = session.send(request).await?;
    check_code(response.error_code, response.error_message.take())?;
    Ok(response)
}

/// `GET /api/backup`
pub(super) async fn describe(session: &ConsoleSession) -> Result<Value, ApiError> {
    let mut status = send(session, &BackupRequest::default()).await?;
    let mut findings = client::health::backup(&status);
    // The causes of an outage are not among these.
    findings.iter_mut().for_each(|finding| finding.outage = None);
    status.restoring_topics.retain(|name| session.authorize_quietly(Operation::Describe, Resource::topic(name)));
    let has_point = status.point_started_ms > 0;
    Ok(json!({
        "bucket": status.bucket.split('?').next().filter(|bucket| !bucket.is_empty()),
        "generation": status.generation,
        "interval_ms": status.interval_ms,
        "newest_point_ms": has_point.then_some(status.point_completed_ms),
        "age_ms": has_point.then(|| (status.now_ms - status.point_started_ms).max(0)),
        "restoring_topics": status.restoring_topics,
        "findings": findings,
        "stale": session.is_stale(),
    }))
}

/// `POST /api/backup/points`: requests a restore point, without waiting for it.
pub(super) async fn request_point(session: &ConsoleSession) -> Result<Value, ApiError> {
    let point_after_ms = send(session, &BackupRequest::default()).await?.now_ms.max(1);
    send(session, &BackupRequest { point_after_ms, ..Default::default() }).await?;
    Ok(json!({ "after_ms": point_after_ms }))
}

/// `GET /api/backup/points`: the restore points of the cluster and of those that it was restored from, newest first.
pub(super) async fn list_points(session: &ConsoleSession) -> Result<Value, ApiError> {
    session.require(Operation::Describe, Resource::CLUSTER)?;
    let archive = archive(session)?;
    let (points, mut damaged) = (points(session, archive).await?, BTreeMap::new());
    for same_generation in points.chunk_by(|one, other| one.generation == other.generation) {
        let generation = &same_generation[0].generation;
        damaged.insert(generation, list(archive.damaged_points(generation)).await?);
    }
    let row = |key: &PointKey| {
        let is_damaged = damaged[&key.generation].contains(key.number);
        json!({ "time_ms": key.time_ms, "generation": key.generation, "partial": key.is_partial, "damaged": is_damaged })
    };
    let listed = points.iter().rev().step_by(points.len().div_ceil(POINTS_MAX).max(1));
    Ok(json!({ "total": points.len(), "points": listed.map(row).collect::<Vec<_>>() }))
}

fn archive(session: &ConsoleSession) -> Result<&Archive, ApiError> {
    let remote = session.broker().partitions().remote();
    remote
        .map(|remote| &remote.archive)
        .ok_or_else(|| ApiError::invalid("there is no backup; set ottla.bucket on all nodes"))
}

/// Oldest first.
async fn points(session: &ConsoleSession, archive: &Archive) -> Result<Vec<PointKey>, ApiError> {
    let (image, mut points) = (session.image(), Vec::new());
    let Some(state) = image.backup() else { return Ok(points) };
    for generation in state.ancestors.iter().chain([&state.generation]) {
        points.extend(list(archive.points(generation)).await?);
    }
    Ok(points)
}

async fn list<T>(listing: impl Future<Output = Result<T, ArchiveError>>) -> Result<T, ApiError> {
    let listed = timeout(LIST_TIMEOUT, listing).await;
    listed
        .map_err(|_| ApiError::new(503, "REQUEST_TIMED_OUT", "the bucket did not respond in time"))?
        .map_err(bucket_error)
}

fn bucket_error(error: ArchiveError) -> ApiError {
    ApiError::new(503, "KAFKA_STORAGE_ERROR", error.to_string())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicRestore {
    topic: String,
    #[serde(rename = "as")]
    new_name: Option<String>,
    time_ms: Option<i64>,
    #[serde(default)]
    generation: String,
}

/// `POST /api/backup/restore`: starts to restore a topic.
pub(super) async fn restore_topic(session: &ConsoleSession, body: &[u8]) -> Result<Value, ApiError> {
    let TopicRestore { topic, new_name, time_ms, generation } =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    if topic.is_empty() {
        return Err(ApiError::invalid("the topic's name is empty"));
    }
    let request = BackupRequest {
        restore_as: new_name.unwrap_or_else(|| topic.clone()),
        restore_topic: topic,
        restore_time_ms: time_ms.unwrap_or(LATEST),
        restore_generation: generation,
        ..Default::default()
    };
    // The broker's remedies name the options of the command line.
    let without_options = |error: ApiError| ApiError {
        message: error.message.replace(" with --as", "").replace(" with --at", ""),
        ..error
    };
    let point_ms = send(session, &request).await.map_err(without_options)?.restored_point_ms;
    Ok(json!({ "name": request.restore_as, "time_ms": point_ms }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PointChoice {
    time_ms: Option<i64>,
}

/// `POST /api/backup/verify`: streams the progress and the result. Disconnecting cancels the verification.
pub(super) async fn verify(session: ConsoleSession, body: &[u8]) -> Result<HttpResponse, ApiError> {
    let PointChoice { time_ms } = serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    session.require(Operation::Alter, Resource::CLUSTER)?;
    let is_busy = |_| ApiError::new(409, "INVALID_REQUEST", "this broker is already verifying a restore point");
    let (permit, archive) = (VERIFICATIONS.try_acquire().map_err(is_busy)?, archive(&session)?.clone());
    let key = points(&session, &archive).await?.into_iter().rfind(|key| key.time_ms <= time_ms.unwrap_or(LATEST));
    let key = key.ok_or_else(|| {
        ApiError::new(404, "NOT_FOUND", "the bucket has no restore point of this cluster, or none that early")
    })?;
    let (lines, receiver) = mpsc::channel(1);
    foundation::panics::spawn(async move {
        let last = tokio::select! {
            last = Box::pin(run_verification(&session, &archive, &key, &lines)) => last,
            () = lines.closed() => return,
        };
        drop(permit);
        let _ = lines.send(json_line(&last)).await;
    });
    Ok(HttpResponse::stream("application/x-ndjson", receiver))
}

/// Returns the last line.
async fn run_verification(
    session: &ConsoleSession,
    archive: &Archive,
    key: &PointKey,
    lines: &mpsc::Sender<bytes::Bytes>,
) -> Value {
    let may_describe = |name: &str| session.authorize_quietly(Operation::Describe, Resource::topic(name));
    let (mut damage, mut reported_at) = (Vec::new(), Instant::now());
    let on_block = |progress: &Verification, damaged: Option<DamagedRecords<'_>>| {
        if let Some(found) = damaged.filter(|found| damage.len() < DAMAGE_MAX && may_describe(found.topic)) {
            let DamagedRecords { topic, partition, offsets, problem } = found;
            let (first, last) = (offsets.start, offsets.end - 1);
            damage.push(json!({ "topic": topic, "partition": partition, "first_offset": first, "last_offset": last, "problem": problem }));
        }
        if reported_at.elapsed() >= PROGRESS_INTERVAL {
            reported_at = Instant::now();
            // A slow client misses a progress report.
            let _ = lines.try_send(json_line(&json!({ "bytes": progress.bytes, "total_bytes": progress.total_bytes })));
        }
    };
    let found = archive.verify(key, on_block).await;
    let suspects = match &found {
        Ok(found) => (found.damaged_blocks > 0).then_some(&found.suspects[..]),
        Err(error) => error.is_damage().then_some(&[][..]),
    };
    if let Some(suspects) = suspects
        && let Err(error) = send(session, &damage_report(key, suspects)).await
    {
        warn!(point = %key, error = error.message, "failed to start the repair of a damaged restore point");
    }
    match found {
        Err(error) => json!({ "problem": { "error": "KAFKA_STORAGE_ERROR", "message": error.to_string() } }),
        Ok(found) => json!({ "end": {
            "time_ms": key.time_ms,
            "intact": found.damaged_blocks == 0 && found.lacks.is_none(),
            "partial": found.lacks.is_some(),
            "topics": found.topic_count,
            "excluded_topics": found.excluded_topics.iter().filter(|name| may_describe(name)).collect::<Vec<_>>(),
            "records": found.records,
            "bytes": found.bytes,
            "damaged_blocks": found.damaged_blocks,
            "damage": damage,
        }}),
    }
}
