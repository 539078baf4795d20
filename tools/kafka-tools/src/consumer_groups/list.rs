//! `kafka-consumer-groups --list`.

use client::Cluster;
use protocol::messages::list_groups::ListedGroup;
use security::escape;
use toolkit::admin::groups;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::print_text;

use super::super::flags::{ParsedArgs, java_split};
use super::super::table::spaced;

const STATES: [&str; 7] =
    ["Dead", "CompletingRebalance", "Stable", "Assigning", "PreparingRebalance", "Reconciling", "Empty"];
const TYPES: [&str; 2] = ["Classic", "Consumer"];

pub(super) async fn run(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let states = filter_values(parsed, "state", "state", &STATES)?;
    let types = filter_values(parsed, "type", "types", &TYPES)?;
    let mut found = groups::list(cluster).await?;
    found.retain(|group| {
        groups::is_consumer_group(group)
            && (states.is_empty() || states.contains(&group.group_state.to_lowercase()))
            && (types.is_empty() || types.contains(&group.group_type.to_lowercase()))
    });
    let (with_type, with_state) = (parsed.has("type"), parsed.has("state"));
    if !with_type && !with_state {
        return print_text(
            &found.iter().map(|group| format!("{}\n", escape::line(&group.group_id))).collect::<String>(),
        );
    }
    let width = found.iter().map(|group| group.group_id.chars().count()).max().unwrap_or(0).max(15) + 10;
    let cells = |cell: fn(&ListedGroup) -> String| found.iter().map(cell).collect();
    let mut columns = vec![Column::fixed("GROUP", width, cells(|group| group.group_id.clone()))];
    columns.extend(with_type.then(|| Column::fixed("TYPE", 20, cells(|group| capitalize(&group.group_type)))));
    columns.extend(with_state.then(|| Column::fixed("STATE", 20, cells(|group| group.group_state.clone()))));
    print_text(&spaced(&columns))
}

/// Capitalizes a group type, because its case differs between broker releases.
pub(crate) fn capitalize(kind: &str) -> String {
    let (first, rest) = kind.split_at(kind.len().min(1));
    format!("{}{rest}", first.to_uppercase())
}

/// Returns the comma-separated values of the filter option `flag`, in lower case. An empty result means that no group
/// is filtered out.
pub(crate) fn filter_values(
    parsed: &ParsedArgs,
    flag: &str,
    label: &str,
    known: &[&str],
) -> Result<Vec<String>, Failure> {
    let Some(list) = parsed.value(flag)? else { return Ok(Vec::new()) };
    let filter_values: Vec<String> = java_split(list).into_iter().map(|word| word.trim().to_lowercase()).collect();
    match filter_values.iter().all(|word| known.iter().any(|known| known.to_lowercase() == *word)) {
        true => Ok(filter_values),
        false => Err(Failure::Usage(format!("Invalid {label} list '{list}'. Valid {flag}s are: {}", known.join(", ")))),
    }
}
