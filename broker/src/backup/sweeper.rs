//! Periodically deletes expired objects, and checks that those of the newest restore point exist and that no unrelated
//! cluster uses the prefix.

use std::sync::Arc;
use std::time::Duration;

use archive::{PointKey, format_time};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::error::BackupError;
use super::service::Backup;
use crate::remote::Activity;

/// The longest time between sweeps. Each lists the whole generation.
const INTERVAL_MAX: Duration = Duration::from_secs(6 * 60 * 60);
/// After a problem, the next sweep follows this many restore points later.
const RETRY_POINTS: u32 = 10;

pub(super) async fn run(backup: Arc<Backup>) {
    let (config, problems) = (backup.cluster.config().backup.clone(), &backup.remote.problems);
    let interval = INTERVAL_MAX.min(Duration::from_millis(config.retention_ms.unsigned_abs() / 4));
    let mut due = Instant::now();
    loop {
        sleep(config.interval.min(interval)).await;
        if !backup.is_coordinator() {
            [Activity::Sweep, Activity::Audit, Activity::PrefixCheck]
                .into_iter()
                .for_each(|activity| problems.clear(activity, ""));
            due = Instant::now();
        } else if Instant::now() >= due && problems.is_uploading() {
            let swept = sweep(&backup).await;
            problems.record(Activity::Sweep, &swept);
            due = Instant::now()
                + if swept.unwrap_or(false) { interval } else { interval.min(config.interval * RETRY_POINTS) };
        }
    }
}

/// Returns whether the sweep ran and found no problem.
async fn sweep(backup: &Backup) -> Result<bool, BackupError> {
    let (archive, image) = (&backup.remote.archive, backup.cluster.image());
    let Some(state) = image.backup().filter(|state| state.newest_point.is_some()) else { return Ok(false) };
    let catalog = archive.catalog().await?;
    if backup.fork_if_shared(&catalog).await?.is_some() {
        return Ok(false);
    }
    let Some(newest) = catalog.points(&state.generation).last() else { return Ok(false) };
    // A cluster does not start a backup beside another's restore points, but two may have started at the same time.
    let prefix_check =
        archive.find_unrelated(&catalog, &state.generation).await?.map(describe_other_cluster).map_or(Ok(()), Err);
    backup.remote.problems.record(Activity::PrefixCheck, &prefix_check);
    let audited = audit(backup, newest).await?.map_or(Ok(()), Err);
    backup.remote.problems.record(Activity::Audit, &audited);
    // Older points may be the only complete ones, or the source of a topic that is being restored.
    if audited.is_err() || backup.cluster.image().restoring_topics().next().is_some() {
        return Ok(false);
    }
    let Some(now_ms) = backup.cluster.partitions().expiry_clock().now_ms() else { return Ok(false) };
    let retention_ms = backup.cluster.config().backup.retention_ms;
    let report = archive.sweep(&catalog, &state.generation, retention_ms, now_ms).await?;
    if report.deleted_objects > 0 {
        info!(
            objects = report.deleted_objects,
            bytes = report.deleted_bytes,
            "deleted expired objects from the bucket"
        );
    }
    Ok(prefix_check.is_ok())
}

fn describe_other_cluster(newest: &PointKey) -> String {
    format!(
        "generation {} was last written at {}, so a restore needs ottla.restore.generation; give one of the clusters \
         another prefix, and remove its generation with `ottla backup delete`",
        newest.generation,
        format_time(newest.time_ms)
    )
}

/// Describes what the restore point lacks, if anything.
async fn audit(backup: &Backup, point: &PointKey) -> Result<Option<String>, BackupError> {
    const REMEDY: &str = "run `ottla backup now --full` to upload the local logs again, and then `ottla backup verify`";
    let incomplete = match backup.remote.archive.find_missing_slices(point).await {
        Err(error) if error.is_damage() => return Ok(Some(format!("{error}; {REMEDY}"))),
        incomplete => incomplete?,
    };
    let image = backup.cluster.image();
    let mut names =
        incomplete.iter().filter_map(|id| Some(format!("{}-{}", image.topic_by_id(id.topic_id)?.name, id.partition)));
    Ok(names.next().map(|name| {
        format!(
            "objects of {name} and {} other partitions are missing; check that no lifecycle rule deletes objects under the \
             prefix; {REMEDY}",
            names.count()
        )
    }))
}
