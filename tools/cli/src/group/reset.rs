//! `ottla group reset`: resets a consumer group's committed offsets, or a share group's start offsets.

use std::collections::BTreeMap;

use client::offset_reset::{self, OffsetChange};
use client::{ClientError, Cluster, StartOffset, TopicPartition, fetch_committed, list_offsets};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use security::escape;
use toolkit::admin::{groups, partition_args, share_groups};
use toolkit::error::{Failure, Outcome};
use toolkit::table::Table;
use toolkit::terminal_output::{or_empty, print_as};

use super::arguments::{GroupResetArgs, ResetTarget};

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
    let (changes, warnings) = plan(cluster, *to, &partitions, &committed).await?;
    if changes.is_empty() {
        let remedy = match topics.is_empty() {
            true => "select topics with --topic, and use an absolute --to",
            false => "use an absolute --to, such as earliest",
        };
        return Err(Failure::Input(format!("group {group} has no committed offsets to reset; {remedy}")));
    }
    if !dry_run {
        let offsets = offset_reset::plan(&changes);
        match is_share_group {
            true => share_groups::reset(cluster, group, &offsets).await?,
            false => groups::commit(cluster, group, &offsets).await?,
        }
    }
    print_as(*output, &changes, |changes| format_changes(changes))?;
    warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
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
        return Ok(offsets.filter_map(|(key, offset)| Some((key, offset.start_offset?))).collect_map());
    }
    Ok(fetch_committed(cluster, group, None)
        .await?
        .into_iter()
        .map(|(key, committed)| (key, committed.offset))
        .collect_map())
}

/// Returns the changes, and a warning for each that differs from the target.
async fn plan(
    cluster: &Cluster,
    to: ResetTarget,
    partitions: &[TopicPartition],
    committed: &BTreeMap<TopicPartition, i64>,
) -> Result<(Vec<OffsetChange>, Vec<String>), Failure> {
    let log_start = list_offsets(cluster, partitions, StartOffset::Earliest).await?;
    let end = list_offsets(cluster, partitions, StartOffset::Latest).await?;
    if let ResetTarget::Absolute(StartOffset::At(offset)) = to {
        let checked = end.iter().try_for_each(|(key, end)| offset_reset::check_typed_offset(key, offset, *end));
        let remedy = "write a time as --to 2026-01-31T12:00, or skip all records with --to latest";
        checked.map_err(|cause| Failure::Input(format!("{cause}; {remedy}")))?;
    }
    let wanted = match to {
        ResetTarget::Absolute(start) => list_offsets(cluster, partitions, start).await?,
        ResetTarget::Shift(count) => committed
            .iter()
            .map(|(topic_partition, offset)| (topic_partition.clone(), offset.saturating_add(count)))
            .collect_map(),
    };
    let mut warnings = Vec::new();
    let change_for = |key: &TopicPartition| {
        let (log_start, end, requested) = (*log_start.get(key)?, *end.get(key)?, *wanted.get(key)?);
        warnings.extend(out_of_range_warning(to, requested, log_start, end).map(|warning| format!("{key}: {warning}")));
        Some(OffsetChange::new(key, committed.get(key).copied(), requested, log_start, end))
    };
    Ok((partitions.iter().filter_map(change_for).collect(), warnings))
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
    for OffsetChange { topic, partition, from, to, replayed, skipped } in changes {
        let (replayed, skipped) = (or_empty(*replayed), or_empty(*skipped));
        table.row([topic.clone(), partition.to_string(), or_empty(*from), to.to_string(), replayed, skipped]);
    }
    table.to_string()
}
