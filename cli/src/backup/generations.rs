//! `ottla backup list` and `delete`.

use archive::{Archive, PointKey, format_time, generation_time_ms};
use clap::Args;
use client::health::{duration, size};
use serde::Serialize;

use crate::clock::now_ms;
use crate::error::{Failure, Outcome, add_failure};
use crate::table::Table;
use crate::terminal_output::{OutputArgs, or_empty, print_as};

/// A generation that was written this recently probably belongs to a running cluster.
const IN_USE_MS: i64 = 60 * 60 * 1000;

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The generation, as `ottla backup list` names it
    generation: String,
    /// Delete it; without this, the command only checks and describes it
    #[arg(long)]
    execute: bool,
    /// Delete it even if it was written in the last hour, or has the bucket's newest restore point
    #[arg(long)]
    force: bool,
}

#[derive(Serialize)]
struct ListedGeneration<'a> {
    generation: &'a str,
    restore_points: usize,
    oldest: Option<String>,
    newest: Option<String>,
    topics: Option<usize>,
    size_bytes: Option<u64>,
    cluster_id: Option<String>,
    restored_from: Option<String>,
}

#[derive(Serialize)]
struct ListedPoint<'a> {
    time: String,
    generation: &'a str,
}

pub(super) async fn list(archive: &Archive, output: OutputArgs) -> Outcome {
    let (catalog, mut listed, mut outcome) = (archive.catalog().await?, Vec::new(), Ok(()));
    for (generation, points) in &catalog.generations {
        let newest = match points.last() {
            Some(key) => archive.point(&key.to_string()).await.map_err(|error| add_failure(&mut outcome, error)).ok(),
            None => None,
        };
        let time = |key: &PointKey| format_time(key.time_ms);
        listed.push(ListedGeneration {
            generation,
            restore_points: points.len(),
            oldest: points.first().map(time),
            newest: points.last().map(time),
            topics: newest.as_ref().map(|point| point.topic_count),
            size_bytes: newest.as_ref().map(|point| point.size_bytes),
            restored_from: newest.as_ref().and_then(|point| point.ancestors.last().cloned()),
            cluster_id: newest.map(|point| point.cluster_id),
        });
    }
    if listed.is_empty() {
        eprintln!("{} has no backup", archive.bucket());
    }
    print_as(output, &listed, |listed| {
        let mut table = Table::new(&["GENERATION", "POINTS", "OLDEST", "NEWEST", "TOPICS", "BYTES", "RESTORED-FROM"]);
        for row in listed {
            let (oldest, newest, source) =
                (or_empty(row.oldest.as_ref()), or_empty(row.newest.as_ref()), or_empty(row.restored_from.as_ref()));
            table.row([
                row.generation.to_owned(),
                row.restore_points.to_string(),
                oldest,
                newest,
                or_empty(row.topics),
                or_empty(row.size_bytes),
                source,
            ]);
        }
        table.to_string()
    })?;
    outcome
}

pub(super) async fn list_points(archive: &Archive, output: OutputArgs) -> Outcome {
    let catalog = archive.catalog().await?;
    let points = catalog.generations.values().flatten();
    let listed: Vec<_> =
        points.map(|key| ListedPoint { time: format_time(key.time_ms), generation: &key.generation }).collect();
    print_as(output, &listed, |listed| {
        let mut table = Table::new(&["TIME", "GENERATION"]);
        listed.iter().for_each(|point| table.row([point.time.clone(), point.generation.to_owned()]));
        table.to_string()
    })
}

pub(super) async fn delete(archive: &Archive, args: &DeleteArgs, own_generation: Option<&str>) -> Outcome {
    let (catalog, name) = (archive.catalog().await?, args.generation.as_str());
    let refuse = |reason: &str| Err(Failure::Input(format!("generation {name} {reason}")));
    let Some(points) = catalog.generations.get(name) else {
        return refuse("does not exist\n  see `ottla backup list`");
    };
    let age_ms = (now_ms() - points.last().map(|point| point.time_ms).or(generation_time_ms(name)).unwrap_or(0)).max(0);
    if own_generation == Some(name) {
        return refuse("belongs to the running cluster");
    } else if !args.force && age_ms < IN_USE_MS {
        return refuse(&format!("was written {} ago\n  stop its cluster, and then add --force", duration(age_ms)));
    } else if !args.force && catalog.newest().is_some_and(|newest| newest.generation == name) {
        return refuse("has the newest restore point in the bucket\n  add --force to delete it anyway");
    } else if !args.execute {
        eprintln!("generation {name} has {} restore points; add --execute to delete it", points.len());
        return Ok(());
    }
    let report = archive.delete_generation(name, now_ms()).await?;
    eprintln!("deleted generation {name}: {} objects, {}", report.deleted_objects, size(report.deleted_bytes));
    Ok(())
}
