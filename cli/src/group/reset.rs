//! `ottla group reset`: resets a consumer group's committed offsets, or a share group's start offsets.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, StartOffset, TopicPartition, fetch_committed, list_offsets};
use protocol::ErrorCode;
use security::escape;
use serde::Serialize;

use super::arguments::{GroupResetArgs, ResetTarget};
use crate::admin::{groups, partition_args, share_groups};
use crate::error::{Failure, Outcome};
use crate::table::Table;
use crate::terminal_output::{or_empty, print_as};

/// The offset change of one partition.
#[derive(Serialize)]
struct OffsetChange {
    topic: String,
    partition: i32,
    from: Option<i64>,
    to: i64,
    /// The numbers of records that will be replayed and skipped; `None` if there was no committed offset.
    #[serde(rename = "again")]
    replayed: Option<i64>,
    skipped: Option<i64>,
    /// Explains why `to` differs from the requested target. Goes to stderr, so it is not part of the JSON output.
    #[serde(skip)]
    warning: Option<String>,
}

pub(super) async fn run(cluster: &Cluster, args: &GroupResetArgs) -> Outcome {
    let GroupResetArgs { group, to, topics, share, dry_run, output } = args;
    let (member_count, is_share_group) = match share_groups::describe_any(cluster, group).await {
        Ok(found) if *share && !found.is_share_group() => {
            return Err(Failure::Input(format!("group {group} is not a share group; omit --share, or use another ID")));
        }
        Ok(found) => (found.members.len(), found.is_share_group()),
        // If topics are named, the group need not exist: this sets the starting offsets of a future group.
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) && !topics.is_empty() => (0, *share),
        Err(error) => return Err(error.into()),
    };
    if member_count > 0 && !dry_run {
        ClientError::check(format!("group {group}"), ErrorCode::NON_EMPTY_GROUP, None)?;
    }
    let committed = current_offsets(cluster, group, is_share_group).await?;
    let partitions = match topics.is_empty() {
        true => committed.keys().cloned().collect(),
        false => partition_args::resolve(cluster, topics.iter().map(String::as_str)).await?,
    };
    let changes = plan(cluster, *to, &partitions, &committed).await?;
    if changes.is_empty() {
        let remedy = match topics.is_empty() {
            true => "select topics with --topic, and use an absolute --to",
            false => "use an absolute --to, such as earliest",
        };
        return Err(Failure::Input(format!("group {group} has no committed offsets to reset; {remedy}")));
    }
    if !dry_run {
        let offsets = changes
            .iter()
            .map(|change| (TopicPartition::new(change.topic.as_str(), change.partition), change.to))
            .collect();
        match is_share_group {
            true => share_groups::reset(cluster, group, &offsets).await?,
            false => groups::commit(cluster, group, &offsets).await?,
        }
    }
    print_as(*output, &changes, |changes| format_changes(changes))?;
    for OffsetChange { topic, partition, warning, .. } in &changes {
        if let Some(warning) = warning {
            eprintln!("warning: {topic}-{partition}: {warning}");
        }
    }
    if *dry_run {
        let hint = if member_count > 0 { "; stop the group's consumers before you reset its offsets" } else { "" };
        eprintln!("dry run: nothing was changed{hint}");
    } else {
        let plural = if changes.len() == 1 { "" } else { "s" };
        eprintln!("reset the offsets of group {} for {} partition{plural}", escape::line(group), changes.len());
    }
    Ok(())
}

async fn current_offsets(
    cluster: &Cluster,
    group: &str,
    is_share_group: bool,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    if is_share_group {
        let offsets = share_groups::offsets(cluster, group).await?.into_iter();
        return Ok(offsets.filter_map(|(key, offset)| Some((key, offset.start_offset?))).collect());
    }
    Ok(fetch_committed(cluster, group, None)
        .await?
        .into_iter()
        .map(|(key, committed)| (key, committed.offset))
        .collect())
}

async fn plan(
    cluster: &Cluster,
    to: ResetTarget,
    partitions: &[TopicPartition],
    committed: &BTreeMap<TopicPartition, i64>,
) -> Result<Vec<OffsetChange>, ClientError> {
    let log_start = list_offsets(cluster, partitions, StartOffset::Earliest).await?;
    let end = list_offsets(cluster, partitions, StartOffset::Latest).await?;
    let wanted = match to {
        ResetTarget::Absolute(start) => list_offsets(cluster, partitions, start).await?,
        ResetTarget::Shift(count) => committed
            .iter()
            .map(|(topic_partition, offset)| (topic_partition.clone(), offset.saturating_add(count)))
            .collect(),
    };
    let change_for = |topic_partition: &TopicPartition| {
        let (log_start, end) = (*log_start.get(topic_partition)?, *end.get(topic_partition)?);
        let clamp = |offset: i64| offset.min(end).max(log_start);
        let requested = *wanted.get(topic_partition)?;
        let warning = out_of_range_warning(to, requested, log_start, end);
        let (from, to) = (committed.get(topic_partition).copied(), clamp(requested));
        let shift = from.map(|from| to - clamp(from));
        Some(OffsetChange {
            topic: topic_partition.topic.to_string(),
            partition: topic_partition.partition,
            from,
            to,
            replayed: shift.map(|count| (-count).max(0)),
            skipped: shift.map(|count| count.max(0)),
            warning,
        })
    };
    Ok(partitions.iter().filter_map(change_for).collect())
}

fn out_of_range_warning(target: ResetTarget, requested: i64, start: i64, end: i64) -> Option<String> {
    match target {
        // Earliest and latest never need a warning. They can look out of range only if the log changed between the
        // lookups of `requested` and of the log's bounds.
        ResetTarget::Absolute(StartOffset::Earliest | StartOffset::Latest) => None,
        ResetTarget::Absolute(StartOffset::Time(_)) => {
            (requested >= end).then(|| format!("no record at or after that time; using the log end offset {end}"))
        }
        _ if requested > end => Some(format!("offset {requested} is out of range; using the log end offset {end}")),
        _ if requested < start => {
            Some(format!("offset {requested} is out of range; using the log start offset {start}"))
        }
        _ => None,
    }
}

fn format_changes(changes: &[OffsetChange]) -> String {
    let mut table = Table::new(&["TOPIC", "PARTITION", "FROM", "TO", "REPLAYED", "SKIPPED"]);
    for OffsetChange { topic, partition, from, to, replayed, skipped, .. } in changes {
        let (replayed, skipped) = (or_empty(*replayed), or_empty(*skipped));
        table.row([topic.clone(), partition.to_string(), or_empty(*from), to.to_string(), replayed, skipped]);
    }
    table.to_string()
}
