//! Periodically audits the newest restore point, deletes expired objects, and looks at the prefix's other generations.

use std::sync::Arc;
use std::time::Duration;

use archive::{Catalog, Expiry, LATEST, PointKey, format_time, generation_time_ms};
use partition::remote::Activity;
use state::cluster::{BackupChange, ClusterBackup, MetadataVersion};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::error::BackupError;
use super::service::Backup;

/// The longest time between sweeps. Each lists the whole generation.
const INTERVAL_MAX: Duration = Duration::from_secs(6 * 60 * 60);
/// The generations are checked after this many restore points. So is everything else after a problem.
const CHECK_POINTS: u32 = 10;
const GENERATION_CHECKS: [Activity; 3] = [Activity::PrefixCheck, Activity::BranchCheck, Activity::StaleGenerationCheck];

pub(super) async fn run(backup: Arc<Backup>) {
    let (config, problems) = (backup.cluster.config().backup.clone(), &backup.remote.problems);
    let retention = Duration::from_millis(config.retention_ms.unsigned_abs());
    let interval = INTERVAL_MAX.min(retention / 4);
    let check_interval = interval.min(config.interval * CHECK_POINTS);
    let (mut sweep_due, mut check_due) = (Instant::now(), Instant::now());
    loop {
        sleep(config.interval.min(interval)).await;
        if !backup.is_coordinator() {
            let own = [Activity::Sweep, Activity::Audit].into_iter().chain(GENERATION_CHECKS);
            own.for_each(|activity| problems.clear(activity, ""));
            (sweep_due, check_due) = (Instant::now(), Instant::now());
        } else if Instant::now() >= check_due && problems.is_uploading() {
            if Instant::now() >= sweep_due || problems.has(Activity::Audit) {
                let swept = sweep(&backup).await;
                problems.record(Activity::Sweep, &swept);
                sweep_due = Instant::now() + if swept.unwrap_or(false) { interval } else { Duration::ZERO };
            } else if let Err(error) = check_other_generations(&backup).await {
                debug!(%error, "failed to list the generations; retrying later");
            }
            check_due = Instant::now() + check_interval;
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
    check_generations(backup, state, &catalog);
    // Older points may be the only complete ones, or the source of a topic that is being restored.
    if !backup.audit(newest, &[]).await? || backup.cluster.image().needs_restore_points() {
        return Ok(false);
    }
    let Some(now_ms) = backup.cluster.partitions().expiry_clock().now_ms() else { return Ok(false) };
    let config = backup.cluster.config().backup.clone();
    let expiry = Expiry { retention_ms: config.retention_ms, interval_ms: config.interval.as_millis() as i64, now_ms };
    let swept = archive.sweep(&catalog, &state.generation, expiry, |oldest| expire_before(backup, oldest)).await?;
    let Some(report) = swept else { return Ok(false) };
    if let Some(name) = report.waits_for {
        return Err(BackupError::Failed(format!(
            "generation {name} is restoring or has no restore point yet, and may need any of them; wait for its cluster, or \
             remove it with `ottla backup delete {name}`"
        )));
    } else if report.deleted_objects > 0 {
        info!(
            objects = report.deleted_objects,
            bytes = report.deleted_bytes,
            "deleted expired objects from the bucket"
        );
    }
    Ok(true)
}

/// Rules out topic restores from the points before `oldest`. Returns false if one may have started first.
async fn expire_before(backup: &Backup, oldest: PointKey) -> bool {
    let (image, PointKey { generation, number, .. }) = (backup.cluster.image(), oldest);
    let is_recorded = |state: &ClusterBackup| state.generation == generation && number <= state.oldest_point_number;
    if image.metadata_version() < MetadataVersion::V4 || image.backup().is_some_and(is_recorded) {
        return !image.needs_restore_points();
    }
    let result = backup.cluster.change_backup(BackupChange::ExpirePoints { generation, oldest_number: number }).await;
    result.inspect_err(|error| debug!(error = error.message, "failed to expire restore points; retrying later")).is_ok()
}

/// Takes one request if the cluster has the prefix to itself.
async fn check_other_generations(backup: &Backup) -> Result<(), BackupError> {
    let (archive, image) = (&backup.remote.archive, backup.cluster.image());
    let Some(state) = image.backup() else { return Ok(()) };
    if archive.generation_names().await?.iter().all(|name| *name == state.generation) {
        GENERATION_CHECKS.into_iter().for_each(|activity| backup.remote.problems.clear(activity, ""));
    } else {
        check_generations(backup, state, &archive.catalog().await?);
    }
    Ok(())
}

/// Reports the generations that keep `ottla.restore=latest` from choosing this cluster's, or keep records too long.
fn check_generations(backup: &Backup, state: &ClusterBackup, catalog: &Catalog) {
    const DELETE: &str = "find a generation that is not needed with `ottla backup list`, and delete it";
    let (problems, own) = (&backup.remote.problems, &state.generation);
    let Some(newest) = catalog.points(own).last() else { return };
    // A cluster does not start a backup beside another's restore points, but two may have started at the same time.
    let unrelated = catalog.find_unrelated(own);
    problems.set(Activity::PrefixCheck, unrelated.map(describe_other_cluster));
    let branch = match catalog.select(LATEST, None) {
        Ok(selected) if selected == newest => None,
        Ok(selected) => Some(format!("it would choose generation {}", selected.generation)),
        Err(error) => Some(error.to_string()),
    };
    let branch = branch.filter(|_| unrelated.is_none());
    problems.set(Activity::BranchCheck, branch.map(|reason| format!("{reason}; this cluster's is {own}; {DELETE}")));
    let oldest_ms = newest.time_ms.saturating_sub(backup.cluster.config().backup.retention_ms);
    let stale = catalog.generations.iter().find_map(|(name, points)| {
        let written_ms = points.last().map(|point| point.time_ms).or_else(|| generation_time_ms(name))?;
        (written_ms < oldest_ms).then(|| {
            format!(
                "{name} was last written at {}; remove it with `ottla backup delete {name}`",
                format_time(written_ms)
            )
        })
    });
    problems.set(Activity::StaleGenerationCheck, stale);
}

fn describe_other_cluster(newest: &PointKey) -> String {
    format!(
        "generation {} was last written at {}, so a restore needs ottla.restore.generation; give one of the clusters \
         another prefix, and delete its generation; `ottla backup list` shows both",
        newest.generation,
        format_time(newest.time_ms)
    )
}
