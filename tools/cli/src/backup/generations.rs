//! `ottla backup list`.

use archive::{Archive, PointKey, format_time};
use serde::Serialize;
use toolkit::error::{Outcome, add_failure};
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, or_empty, print_as};

#[derive(Serialize)]
struct ListedGeneration<'a> {
    generation: &'a str,
    restore_points: usize,
    damaged_points: usize,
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
    /// Whether the point lacks partitions that were unavailable.
    partial: bool,
    /// Whether an audit or a verification has found it damaged.
    damaged: bool,
}

pub(super) async fn list(archive: &Archive, output: OutputArgs) -> Outcome {
    let (catalog, mut listed, mut outcome) = (archive.catalog().await?, Vec::new(), Ok(()));
    for (generation, points) in &catalog.generations {
        let newest = match points.last() {
            Some(key) => archive.point(&key.to_string()).await.map_err(|error| add_failure(&mut outcome, error)).ok(),
            None => None,
        };
        let damaged = archive.damaged_points(generation).await?;
        let time = |key: &PointKey| format_time(key.time_ms);
        listed.push(ListedGeneration {
            generation,
            restore_points: points.len(),
            damaged_points: points.iter().filter(|key| damaged.contains(key.number)).count(),
            oldest: points.first().map(time),
            newest: points.last().map(time),
            topics: newest.as_ref().map(|point| point.topic_count),
            size_bytes: newest.as_ref().map(|point| point.size_bytes),
            restored_from: catalog.ancestors(generation).last().cloned(),
            cluster_id: newest.map(|point| point.cluster_id),
        });
    }
    if listed.is_empty() {
        eprintln!("{} has no backup", archive.bucket());
    }
    print_as(output, &listed, |listed| {
        let mut table =
            Table::new(&["GENERATION", "POINTS", "OLDEST", "NEWEST", "TOPICS", "BYTES", "DAMAGED", "RESTORED-FROM"]);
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
                row.damaged_points.to_string(),
                source,
            ]);
        }
        table.to_string()
    })?;
    outcome
}

pub(super) async fn list_points(archive: &Archive, output: OutputArgs) -> Outcome {
    let catalog = archive.catalog().await?;
    let mut listed = Vec::new();
    for (generation, points) in &catalog.generations {
        let damaged = archive.damaged_points(generation).await?;
        listed.extend(points.iter().map(|key| ListedPoint {
            time: format_time(key.time_ms),
            generation,
            partial: key.is_partial,
            damaged: damaged.contains(key.number),
        }));
    }
    print_as(output, &listed, |listed| {
        let mut table = Table::new(&["TIME", "GENERATION", "STATE"]);
        for point in listed {
            let state = match point {
                ListedPoint { damaged: true, .. } => "damaged",
                ListedPoint { partial: true, .. } => "partial",
                _ => "complete",
            };
            table.row([point.time.clone(), point.generation.to_owned(), state.to_owned()]);
        }
        table.to_string()
    })
}
