//! `kafka-share-groups --list` and `--describe`.

use client::{ClientError, Cluster};
use security::escape;
use toolkit::admin::groups::Group;
use toolkit::admin::share_groups;
use toolkit::error::Outcome;
use toolkit::table::Column;
use toolkit::terminal_output::print_text;

use super::super::consumer_groups::{coordinator_label, filter_values, format_assignment};
use super::super::flags::ParsedArgs;
use super::super::table::{NAME_WIDTH, paragraph, spaced};
use super::{all_groups, selected_groups};

pub(super) async fn list(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let states = filter_values(parsed, "state", "state", &["Stable", "Dead", "Empty"])?;
    let mut found = all_groups(cluster).await?;
    found.retain(|group| states.is_empty() || states.contains(&group.group_state.to_lowercase()));
    let (ids, states): (Vec<_>, Vec<_>) = found.into_iter().map(|group| (group.group_id, group.group_state)).unzip();
    match parsed.has("state") {
        true => print_text(&spaced(&[Column::fitted("GROUP", NAME_WIDTH, ids), Column::unpadded("STATE", states)])),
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
        Column::fitted("GROUP", NAME_WIDTH, vec![id.to_owned(); offsets.len()]),
        Column::fitted("TOPIC", NAME_WIDTH, offsets.keys().map(|key| key.topic.to_string()).collect()),
        Column::fitted("PARTITION", 10, offsets.keys().map(|key| key.partition.to_string()).collect()),
    ];
    columns.extend(
        verbose.then(|| Column::fitted("LEADER-EPOCH", 13, numbers(|offset| offset.leader_epoch.map(i64::from)))),
    );
    columns.push(Column::fitted("START-OFFSET", 13, numbers(|offset| offset.start_offset)));
    columns.push(Column::unpadded("LAG", numbers(|offset| offset.lag)));
    Ok(paragraph(&columns))
}

fn format_members(group: &Group, verbose: bool) -> String {
    if group.members.is_empty() {
        return String::new();
    }
    let cells = |cell: fn(&toolkit::admin::groups::Member) -> String| group.members.iter().map(cell).collect();
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone(); group.members.len()]),
        Column::fitted("CONSUMER-ID", NAME_WIDTH, cells(|member| member.id.clone())),
        Column::fitted("HOST", NAME_WIDTH, cells(|member| member.host.clone())),
        Column::fitted("CLIENT-ID", NAME_WIDTH, cells(|member| member.client_id.clone())),
        Column::fitted("#PARTITIONS", 12, cells(|member| member.partitions().count().to_string())),
    ];
    let epochs = cells(|member| member.target.as_ref().map_or(0, |target| target.member_epoch).to_string());
    columns.extend(verbose.then_some(Column::fitted("MEMBER-EPOCH", 13, epochs)));
    columns
        .push(Column::unpadded("ASSIGNMENT", cells(|member| format_assignment(&member.assigned).unwrap_or_default())));
    paragraph(&columns)
}

async fn format_state(cluster: &Cluster, group: &Group, verbose: bool) -> Result<String, ClientError> {
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone()]),
        Column::fitted("COORDINATOR (ID)", 25, vec![coordinator_label(cluster, group).await?]),
        Column::fitted("STATE", 15, vec![group.state.clone()]),
    ];
    if let Some(epochs) = group.epochs.filter(|_| verbose) {
        columns.push(Column::fitted("GROUP-EPOCH", 12, vec![epochs.group.to_string()]));
        columns.push(Column::fitted("ASSIGNMENT-EPOCH", 17, vec![epochs.assignment.to_string()]));
    }
    columns.push(Column::unpadded("#MEMBERS", vec![group.members.len().to_string()]));
    Ok(paragraph(&columns))
}
