//! `kafka-streams-groups --list` and `--describe`.

use client::{ClientError, Cluster, StartOffset, TopicPartition, fetch_committed, list_offsets};
use ordered::OrderBy;
use protocol::messages::streams_group_describe::{Assignment, DescribedGroup, Member};
use security::escape;
use toolkit::admin::groups::Group;
use toolkit::admin::streams_groups;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::print_text;

use super::super::consumer_groups::{coordinator_label, filter_values, print_group_error};
use super::super::flags::ParsedArgs;
use super::super::table::{NAME_WIDTH, spaced};
use super::{all_groups, selected_groups};

const STATES: [&str; 6] = ["Stable", "Dead", "Empty", "Assigning", "Reconciling", "NotReady"];

fn print_table(columns: &[Column]) -> Outcome {
    print_text(&spaced(columns))
}

pub(super) async fn list(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let states = filter_values(parsed, "state", "state", &STATES)?;
    let mut found = all_groups(cluster).await?;
    found.retain(|group| states.is_empty() || states.contains(&group.group_state.to_lowercase()));
    let (ids, states): (Vec<_>, Vec<_>) = found.into_iter().map(|group| (group.group_id, group.group_state)).unzip();
    match parsed.has("state") {
        true => print_table(&[Column::fitted("GROUP", NAME_WIDTH, ids), Column::unpadded("STATE", states)]),
        false => print_text(&ids.iter().map(|id| format!("{}\n", escape::line(id))).collect::<String>()),
    }
}

pub(super) async fn describe(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let verbose = parsed.has("verbose");
    for id in selected_groups(cluster, parsed).await? {
        let group = streams_groups::describe(cluster, &id).await?;
        let is_empty = group.described.members.is_empty();
        if parsed.has("topology") {
            print_group_error(&format!("No topology description is stored for streams group '{id}'."))?;
            return Err(Failure::AlreadyReported);
        }
        if is_empty {
            // Kafka's tool prints this notice only with --state, and otherwise nothing at all.
            match parsed.has("state") {
                true => print_group_error(&format!("Streams group '{id}' has no active members."))?,
                false => eprintln!("Streams group '{}' has no active members.", escape::line(&id)),
            }
        }
        if parsed.has("state") {
            print_table(&state_columns(cluster, &group.with_partitions(cluster).await?, verbose).await?)?;
        } else if parsed.has("members") && !is_empty {
            print_table(&member_columns(&group.described, verbose))?;
        } else if !is_empty {
            print_table(&offset_columns(cluster, &group.with_partitions(cluster).await?, verbose).await?)?;
        }
    }
    Ok(())
}

async fn state_columns(cluster: &Cluster, group: &Group, verbose: bool) -> Result<Vec<Column>, ClientError> {
    let coordinator = coordinator_label(cluster, group).await?.replace("  ", " ");
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone()]),
        Column::fitted("COORDINATOR (ID)", 25, vec![coordinator]),
        Column::fitted("ASSIGNOR", 15, vec![group.assignor.clone()]),
        Column::fitted("STATE", 25, vec![group.state.clone()]),
    ];
    if let Some(epochs) = group.epochs.filter(|_| verbose) {
        columns.push(Column::fitted("GROUP-EPOCH", 15, vec![epochs.group.to_string()]));
        columns.push(Column::fitted("TARGET-ASSIGNMENT-EPOCH", 25, vec![epochs.assignment.to_string()]));
    }
    columns.push(Column::unpadded("#MEMBERS", vec![group.members.len().to_string()]));
    Ok(columns)
}

fn member_columns(group: &DescribedGroup, verbose: bool) -> Vec<Column> {
    let cells = |cell: &dyn Fn(&Member) -> String| group.members.iter().map(cell).collect();
    let mut columns = vec![Column::fitted("GROUP", NAME_WIDTH, cells(&|_| group.group_id.clone()))];
    if verbose {
        let topology_epoch = group.topology.as_ref().map_or(-1, |topology| topology.epoch);
        columns.push(Column::fitted("TARGET-ASSIGNMENT-EPOCH", 25, cells(&|_| group.assignment_epoch.to_string())));
        // Kafka's tool has no separator after this column of 15 characters.
        columns.push(Column::fitted("TOPOLOGY-EPOCH", 14, cells(&|_| topology_epoch.to_string())));
    }
    columns.push(Column::fitted("MEMBER", NAME_WIDTH, cells(&|member| member.member_id.clone())));
    if verbose {
        let protocol = |member: &Member| if member.is_classic { "classic" } else { "streams" }.to_owned();
        columns.push(Column::fitted("MEMBER-PROTOCOL", 15, cells(&protocol)));
        columns.push(Column::fitted("MEMBER-EPOCH", 15, cells(&|member| member.member_epoch.to_string())));
    }
    columns.push(Column::fitted("PROCESS", NAME_WIDTH, cells(&|member| member.process_id.clone())));
    columns.push(Column::fitted("CLIENT-ID", NAME_WIDTH, cells(&|member| member.client_id.clone())));
    let tasks = |member: &Member| {
        let target = if verbose { format_tasks(&member.target_assignment, "TARGET-") } else { String::new() };
        format_tasks(&member.assignment, "") + &target
    };
    columns.push(Column::unpadded("ASSIGNMENTS", cells(&tasks)));
    columns
}

/// Formats tasks as `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; `, with `prefix` before each role.
fn format_tasks(assignment: &Assignment, prefix: &str) -> String {
    let mut text = String::new();
    let Assignment { active_tasks, standby_tasks, warmup_tasks } = assignment;
    for (role, entries) in [("ACTIVE", active_tasks), ("STANDBY", standby_tasks), ("WARMUP", warmup_tasks)] {
        if !entries.is_empty() {
            text.push_str(&format!("{prefix}{role}: "));
        }
        for entry in entries {
            let partitions: Vec<String> = entry.partitions.iter().map(i32::to_string).collect();
            text.push_str(&format!("{}:[{}]; ", entry.subtopology_id, partitions.join(",")));
        }
    }
    text
}

/// A partition without a committed offset lags by all its records.
async fn offset_columns(cluster: &Cluster, group: &Group, verbose: bool) -> Result<Vec<Column>, ClientError> {
    let mut partitions: Vec<TopicPartition> = group.members.iter().flat_map(|member| member.partitions()).collect();
    partitions.order();
    let committed = fetch_committed(cluster, &group.id, None).await?;
    let starts = list_offsets(cluster, &partitions, StartOffset::Earliest).await?;
    let ends = list_offsets(cluster, &partitions, StartOffset::Latest).await?;
    let numbers = |number: &dyn Fn(&TopicPartition) -> Option<i64>| {
        partitions.iter().map(|key| number(key).map_or_else(|| "-".to_owned(), |number| number.to_string())).collect()
    };
    let offset = |key: &TopicPartition| committed.get(key).map(|committed| committed.offset);
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone(); partitions.len()]),
        Column::fitted("TOPIC", NAME_WIDTH, partitions.iter().map(|key| key.topic.to_string()).collect()),
        Column::fitted("PARTITION", 10, numbers(&|key| Some(key.partition.into()))),
    ];
    if verbose {
        let epoch =
            |key: &TopicPartition| Some(i64::from(committed.get(key)?.leader_epoch)).filter(|epoch| *epoch >= 0);
        columns.push(Column::fitted("CURRENT-OFFSET", 15, numbers(&offset)));
        columns.push(Column::fitted("LEADER-EPOCH", 15, numbers(&epoch)));
        columns.push(Column::fitted("LOG-END-OFFSET", 15, numbers(&|key| ends.get(key).copied())));
    }
    let lag = |key: &TopicPartition| Some(ends.get(key)? - offset(key).or(starts.get(key).copied())?);
    // Kafka's tool pads the last column of this table only.
    columns.push(Column::fixed("OFFSET-LAG", if verbose { 15 } else { 0 }, numbers(&lag)));
    Ok(columns)
}
