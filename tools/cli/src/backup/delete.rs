//! `ottla backup delete`. A generation may hold the only copy of tiered records, so no flag deletes one that is in use.

use std::time::{Duration, Instant};

use archive::{Archive, ArchiveError, Catalog, generation_time_ms};
use clap::Args;
use client::health::{duration, size};
use tokio::time::sleep;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_result};

/// A generation that was written this recently probably belongs to a running cluster.
const IN_USE_MS: i64 = 60 * 60 * 1000;
/// The time between restore points, if the newest one does not say.
const DEFAULT_INTERVAL_MS: u64 = 60_000;
/// How much longer than one and a half intervals a running cluster may take to write.
const WATCH_MARGIN: Duration = Duration::from_secs(5);
/// How often the generation is listed while it is watched.
const WATCH_LISTINGS: u32 = 5;

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The generation, as `ottla backup list` names it
    generation: String,
    /// Delete it, after watching that no cluster writes to it; without this, the command only checks and describes it
    #[arg(long)]
    execute: bool,
    /// Delete it even if it was written in the last hour, or has the bucket's newest restore point
    #[arg(long)]
    force: bool,
    /// The generation that has replaced it for good, if that one uses its tiered records
    #[arg(long, value_name = "GENERATION")]
    replaced_by: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(archive: &Archive, args: &DeleteArgs, own_generation: Option<&str>) -> Outcome {
    let (catalog, name) = (archive.catalog().await?, args.generation.as_str());
    let Some(points) = catalog.generations.get(name) else {
        return Err(Failure::Input(format!("generation {name} does not exist\n  see `ottla backup list`")));
    };
    let unique = match archive.count_unique_records(&catalog, name).await {
        Ok(count) => format!(
            "{count} of its records exist nowhere else in the bucket, not counting deleted ones that only its older restore \
             points have"
        ),
        Err(error) if error.is_damage() => format!("its records cannot be counted: {error}"),
        Err(error) => return Err(error.into()),
    };
    let refuse =
        |reason: &str, remedy: &str| Err(Failure::Input(format!("generation {name} {reason}; {unique}\n  {remedy}")));
    let age_ms = (now_ms() - points.last().map(|point| point.time_ms).or(generation_time_ms(name)).unwrap_or(0)).max(0);
    let dependents = archive.dependents(&catalog, name, now_ms()).await?;
    let is_replaced = args.replaced_by.as_ref().is_some_and(|successor| dependents.contains(successor));
    let print_deleted = |is_deleted: bool| {
        let result = serde_json::json!({ "generation": name, "restore_points": points.len(), "deleted": is_deleted });
        print_result(args.output, &result, "")
    };
    if own_generation == Some(name) {
        return refuse("belongs to the running cluster", "see `ottla backup list` for the others");
    }
    archive.refuse_running_restores(&catalog, name, now_ms()).await?;
    if !dependents.is_empty() && !is_replaced {
        let remedy = "if that is a drill, delete it instead; if it has replaced this cluster for good, name it with --replaced-by";
        return refuse(&format!("has tiered records that generation {} depends on", dependents.join(" and ")), remedy);
    } else if !args.force && age_ms < IN_USE_MS {
        return refuse(&format!("was written {} ago", duration(age_ms)), "stop its cluster, and then add --force");
    } else if !args.force && catalog.newest().is_some_and(|newest| newest.generation == name) {
        return refuse("has the newest restore point in the bucket", "add --force to delete it anyway");
    } else if !args.execute {
        eprintln!("generation {name} has {} restore points, and {unique}; add --execute to delete it", points.len());
        return print_deleted(false);
    } else if is_being_written(archive, &catalog, name).await? {
        return refuse("is still being written by a running cluster", "see `ottla backup list` for the others");
    }
    let report = archive.delete_generation(name, now_ms()).await?;
    eprintln!("deleted generation {name}: {} objects, {}", report.deleted_objects, size(report.deleted_bytes));
    print_deleted(true)
}

/// Watches a generation for as long as its cluster would take to write to it. Its age proves nothing, because a clock may
/// be wrong.
async fn is_being_written(archive: &Archive, catalog: &Catalog, name: &str) -> Result<bool, ArchiveError> {
    let newest = catalog.points(name).last();
    let point = match newest {
        Some(key) => archive.point(&key.to_string()).await.ok(),
        None => None,
    };
    let interval_ms = point.and_then(|point| point.interval_ms).unwrap_or(DEFAULT_INTERVAL_MS);
    let watch_time = Duration::from_millis(interval_ms.saturating_mul(3) / 2) + WATCH_MARGIN;
    eprintln!("checking for {} that no cluster writes to generation {name}", duration(watch_time.as_millis() as i64));
    let (started, count) = (Instant::now(), archive.count_objects(name).await?);
    while started.elapsed() < watch_time {
        sleep(watch_time / WATCH_LISTINGS).await;
        if archive.points(name).await?.last() != newest {
            return Ok(true);
        }
    }
    // A cluster that is uploading its logs has no new restore point, but new slices.
    Ok(archive.count_objects(name).await? != count)
}
