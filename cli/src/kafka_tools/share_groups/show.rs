//! `kafka-share-groups --list` and `--describe`.

use client::{ClientError, Cluster};
use security::escape;

use super::super::consumer_groups::{coordinator_label, filter_values, format_assignment};
use super::super::flags::ParsedArgs;
use super::{all_groups, selected_groups};
use crate::admin::groups::Group;
use crate::admin::share_groups;
use crate::error::Outcome;
use crate::terminal_output::print_text;

/// The minimum width of a column of names.
pub(crate) const NAME_WIDTH: usize = 15;

/// A column's heading, its minimum width and its cells.
pub(crate) struct Column(pub(crate) &'static str, pub(crate) usize, pub(crate) Vec<String>);

/// Formats a table as Kafka's tool does: each line follows a line break, and the last column is not padded.
pub(crate) fn table(columns: &[Column]) -> String {
    let mut lines = vec![String::new(); columns.first().map_or(0, |column| column.2.len()) + 1];
    for (index, Column(heading, min_width, cells)) in columns.iter().enumerate() {
        let width = cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0).max(*min_width);
        for (line, cell) in lines.iter_mut().zip([*heading].into_iter().chain(cells.iter().map(String::as_str))) {
            let cell = escape::line(cell);
            line.push_str(&if index + 1 == columns.len() { cell.to_string() } else { format!("{cell:<width$} ") });
        }
    }
    format!("\n{}\n", lines.join("\n"))
}

pub(super) async fn list(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let states = filter_values(parsed, "state", "state", &["Stable", "Dead", "Empty"])?;
    let mut found = all_groups(cluster).await?;
    found.retain(|group| states.is_empty() || states.contains(&group.group_state.to_lowercase()));
    let (ids, states): (Vec<_>, Vec<_>) = found.into_iter().map(|group| (group.group_id, group.group_state)).unzip();
    match parsed.has("state") {
        true => print_text(table(&[Column("GROUP", NAME_WIDTH, ids), Column("STATE", 0, states)]).trim_start()),
        false => print_text(&ids.iter().map(|id| format!("{}\n", escape::line(id))).collect::<String>()),
    }
}

pub(super) async fn describe(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let (verbose, mut text) = (parsed.has("verbose"), String::new());
    // Describe all groups before printing, so that a failure produces no partial output.
    for id in selected_groups(cluster, parsed).await? {
        let group = share_groups::describe(cluster, &id).await?;
        if group.members.is_empty() && (parsed.has("members") || parsed.has("state")) {
            eprintln!("\nShare group '{}' has no active members.", escape::line(&id));
        }
        text.push_str(&if parsed.has("members") {
            format_members(&group, verbose)
        } else if parsed.has("state") {
            format_state(cluster, &group, verbose).await?
        } else {
            format_offsets(cluster, &id, verbose).await?
        });
    }
    print_text(&text)
}

async fn format_offsets(cluster: &Cluster, id: &str, verbose: bool) -> Result<String, ClientError> {
    let offsets = share_groups::offsets(cluster, id).await?;
    if offsets.is_empty() {
        return Ok(format!("\nShare group '{}' has no offset information.\n", escape::line(id)));
    }
    let numbers = |number: fn(&share_groups::ShareOffset) -> Option<i64>| {
        offsets.values().map(|offset| number(offset).map_or_else(|| "-".into(), |number| number.to_string())).collect()
    };
    let mut columns = vec![
        Column("GROUP", NAME_WIDTH, vec![id.to_owned(); offsets.len()]),
        Column("TOPIC", NAME_WIDTH, offsets.keys().map(|key| key.topic.to_string()).collect()),
        Column("PARTITION", 10, offsets.keys().map(|key| key.partition.to_string()).collect()),
    ];
    columns.extend(verbose.then(|| Column("LEADER-EPOCH", 13, numbers(|offset| offset.leader_epoch.map(i64::from)))));
    columns.push(Column("START-OFFSET", 13, numbers(|offset| offset.start_offset)));
    columns.push(Column("LAG", 0, numbers(|offset| offset.lag)));
    Ok(table(&columns))
}

fn format_members(group: &Group, verbose: bool) -> String {
    if group.members.is_empty() {
        return String::new();
    }
    let cells = |cell: fn(&crate::admin::groups::Member) -> String| group.members.iter().map(cell).collect();
    let mut columns = vec![
        Column("GROUP", NAME_WIDTH, vec![group.id.clone(); group.members.len()]),
        Column("CONSUMER-ID", NAME_WIDTH, cells(|member| member.id.clone())),
        Column("HOST", NAME_WIDTH, cells(|member| member.host.clone())),
        Column("CLIENT-ID", NAME_WIDTH, cells(|member| member.client_id.clone())),
        Column("#PARTITIONS", 12, cells(|member| member.partitions().count().to_string())),
    ];
    let epochs = cells(|member| member.target.as_ref().map_or(0, |target| target.member_epoch).to_string());
    columns.extend(verbose.then_some(Column("MEMBER-EPOCH", 13, epochs)));
    columns.push(Column("ASSIGNMENT", 0, cells(|member| format_assignment(&member.assigned).unwrap_or_default())));
    table(&columns)
}

async fn format_state(cluster: &Cluster, group: &Group, verbose: bool) -> Result<String, ClientError> {
    let mut columns = vec![
        Column("GROUP", NAME_WIDTH, vec![group.id.clone()]),
        Column("COORDINATOR (ID)", 25, vec![coordinator_label(cluster, group).await?]),
        Column("STATE", 15, vec![group.state.clone()]),
    ];
    if let Some(epochs) = group.epochs.filter(|_| verbose) {
        columns.push(Column("GROUP-EPOCH", 12, vec![epochs.group.to_string()]));
        columns.push(Column("ASSIGNMENT-EPOCH", 17, vec![epochs.assignment.to_string()]));
    }
    columns.push(Column("#MEMBERS", 0, vec![group.members.len().to_string()]));
    Ok(table(&columns))
}
