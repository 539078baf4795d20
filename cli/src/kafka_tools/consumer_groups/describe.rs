//! `kafka-consumer-groups --describe`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use client::{ClientError, Cluster, CommittedOffset, TopicPartition, fetch_committed};
use protocol::ErrorCode;
use security::escape;

use super::super::flags::ParsedArgs;
use super::selected_groups;
use crate::admin::groups::{self, Assignment, Group, Member};
use crate::admin::{nodes, topics};
use crate::error::{Failure, Outcome};
use crate::terminal_output::{commas, print_text};

/// The minimum column width.
const MIN_WIDTH: usize = 15;
/// The minimum width of an assignment column.
const MIN_ASSIGNMENT_WIDTH: usize = 20;
/// The placeholder for a missing value.
const MISSING: &str = "-";

pub(super) async fn run(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let verbose = parsed.has("verbose");
    let mut described = Vec::new();
    // Describe all groups before printing, so that a failure produces no partial output.
    for id in selected_groups(cluster, parsed).await? {
        let group = match groups::describe(cluster, &id).await {
            // Skip a group that was deleted after `--all-groups` listed it.
            Err(error) if parsed.has("all-groups") && error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => continue,
            group => group?,
        };
        let text = if parsed.has("members") {
            format_members(&group, verbose)
        } else if parsed.has("state") {
            format_state(cluster, &group, verbose).await?
        } else {
            format_offsets(cluster, &group, verbose).await?
        };
        described.push((group, text));
    }
    for (group, text) in described {
        print_state_notice(&group)?;
        print_text(&text)?;
    }
    Ok(())
}

/// Prints a notice to standard error if the group is empty or rebalancing.
fn print_state_notice(group: &Group) -> Result<(), Failure> {
    match group.state.as_str() {
        "Empty" => eprintln!("\nConsumer group '{}' has no active members.", escape::line(&group.id)),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            eprintln!("\nWarning: Consumer group '{}' is rebalancing.", escape::line(&group.id));
        }
        _ => {}
    }
    Ok(())
}

/// A row of the offsets table.
struct Row<'a> {
    topic_partition: &'a TopicPartition,
    member: Option<&'a Member>,
}

async fn format_offsets(cluster: &Cluster, group: &Group, verbose: bool) -> Result<String, ClientError> {
    let committed = fetch_committed(cluster, &group.id, None).await?;
    let assigned: Vec<(TopicPartition, &Member)> = members_by_partition_count(group)
        .into_iter()
        .flat_map(|member| sorted_partitions(member).map(move |topic_partition| (topic_partition, member)))
        .collect();
    let assigned_partitions: BTreeSet<&TopicPartition> =
        assigned.iter().map(|(topic_partition, _)| topic_partition).collect();
    // Assigned partitions come first, then unassigned ones. A member without partitions has no row.
    let mut rows: Vec<Row<'_>> =
        assigned.iter().map(|(topic_partition, member)| Row { topic_partition, member: Some(member) }).collect();
    rows.extend(
        committed
            .keys()
            .filter(|topic_partition| !assigned_partitions.contains(topic_partition))
            .map(|topic_partition| Row { topic_partition, member: None }),
    );
    if rows.is_empty() {
        return Ok(String::new());
    }
    let partitions: Vec<TopicPartition> = rows.iter().map(|row| row.topic_partition.clone()).collect();
    let ends = topics::end_offsets(cluster, &partitions).await?;
    Ok(offsets_table(group, &rows, &committed, &ends, verbose))
}

/// Returns the members in descending order of partition count.
fn members_by_partition_count(group: &Group) -> Vec<&Member> {
    let mut members: Vec<&Member> = group.members.iter().collect();
    members.sort_by_key(|member| Reverse(count(&member.assigned)));
    members
}

fn count(assigned: &Assignment) -> usize {
    assigned.values().map(Vec::len).sum()
}

/// Returns the member's partitions, sorted by topic and partition.
fn sorted_partitions(member: &Member) -> impl Iterator<Item = TopicPartition> + use<> {
    let mut sorted_partitions: Vec<TopicPartition> = member.partitions().collect();
    sorted_partitions.sort();
    sorted_partitions.into_iter()
}

fn offsets_table(
    group: &Group,
    rows: &[Row<'_>],
    committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ends: &BTreeMap<TopicPartition, i64>,
    verbose: bool,
) -> String {
    let width = |texts: &mut dyn Iterator<Item = &str>| texts.map(str::len).max().unwrap_or(0).max(MIN_WIDTH);
    let topic_width = width(&mut rows.iter().map(|row| &*row.topic_partition.topic));
    let consumer_width = width(&mut rows.iter().filter_map(|row| row.member).map(|member| member.id.as_str()));
    let host_width = width(&mut rows.iter().filter_map(|row| row.member).map(|member| member.host.as_str()));
    let group_width = group.id.len().max(MIN_WIDTH);
    let line = |cells: [&str; 10]| {
        let [group, topic_name, partition, epoch, current, end, lag, member, address, client] = cells.map(escape::line);
        let epoch = if verbose { format!("{epoch:<15} ") } else { String::new() };
        format!(
            "\n{group:<group_width$} {topic_name:<topic_width$} {partition:<10} {epoch}{current:<15} {end:<15} {lag:<15} \
             {member:<consumer_width$} {address:<host_width$} {client}"
        )
    };
    let mut text = line([
        "GROUP",
        "TOPIC",
        "PARTITION",
        "LEADER-EPOCH",
        "CURRENT-OFFSET",
        "LOG-END-OFFSET",
        "LAG",
        "CONSUMER-ID",
        "HOST",
        "CLIENT-ID",
    ]);
    let or_missing = |number: Option<i64>| number.map_or_else(|| MISSING.into(), |number| number.to_string());
    for row in rows {
        let found = committed.get(row.topic_partition);
        let (current, end) = (found.map(|found| found.offset), ends.get(row.topic_partition).copied());
        let epoch = found.map(|found| i64::from(found.leader_epoch)).filter(|epoch| *epoch >= 0);
        text.push_str(&line([
            &group.id,
            &row.topic_partition.topic,
            &row.topic_partition.partition.to_string(),
            &or_missing(epoch),
            &or_missing(current),
            &or_missing(end),
            &or_missing(current.zip(end).map(|(current, end)| end - current)),
            row.member.map_or(MISSING, |member| &member.id),
            row.member.map_or(MISSING, |member| &member.host),
            row.member.map_or(MISSING, |member| &member.client_id),
        ]));
    }
    text.push('\n');
    text
}

/// A row of the members table.
struct MemberCells<'a> {
    member: &'a Member,
    epoch: String,
    assigned: String,
    target: String,
    upgraded: String,
}

impl MemberCells<'_> {
    fn new(member: &Member) -> MemberCells<'_> {
        let target = member.target.as_ref();
        let upgraded = target.and_then(|target| target.is_upgraded);
        MemberCells {
            member,
            epoch: target.map_or_else(|| MISSING.into(), |target| target.member_epoch.to_string()),
            assigned: format_assignment(&member.assigned).unwrap_or_else(|| MISSING.into()),
            target: target.and_then(|target| format_assignment(&target.assigned)).unwrap_or_else(|| MISSING.into()),
            upgraded: upgraded.map_or_else(|| MISSING.into(), |is_upgraded| is_upgraded.to_string()),
        }
    }
}

/// Formats an assignment as `topic:0,1;other:2`. `None` if it is empty.
pub(in crate::kafka_tools) fn format_assignment(assigned: &Assignment) -> Option<String> {
    let topic = |(topic, partitions): (&String, &Vec<i32>)| {
        let mut partitions = partitions.clone();
        partitions.sort_unstable();
        format!("{topic}:{}", commas(&partitions))
    };
    let mut topics: Vec<String> = assigned.iter().filter(|(_, partitions)| !partitions.is_empty()).map(topic).collect();
    topics.sort_unstable();
    (!topics.is_empty()).then(|| topics.join(";"))
}

fn format_members(group: &Group, verbose: bool) -> String {
    let cells: Vec<MemberCells<'_>> = members_by_partition_count(group).into_iter().map(MemberCells::new).collect();
    let width = |text: fn(&MemberCells<'_>) -> usize, min_width: usize| {
        cells.iter().map(text).max().unwrap_or(0).max(min_width)
    };
    let instance_id_text = |member: &Member| member.instance_id.clone().unwrap_or_default();
    let has_instances = group.members.iter().any(|member| member.instance_id.is_some());
    let group_width = if cells.is_empty() { MIN_WIDTH } else { group.id.len().max(MIN_WIDTH) };
    let consumer_width = width(|cells| cells.member.id.len(), MIN_WIDTH);
    let instance_width = width(|cells| cells.member.instance_id.as_ref().map_or(0, String::len), 17);
    let host_width = width(|cells| cells.member.host.len(), MIN_WIDTH);
    let client_width = width(|cells| cells.member.client_id.len(), MIN_WIDTH);
    let current_width = width(|cells| cells.assigned.len(), MIN_ASSIGNMENT_WIDTH);
    let target_width = width(|cells| cells.target.len(), MIN_ASSIGNMENT_WIDTH);
    // Show the UPGRADED column only if the group has both classic and consumer protocol members, as it does during a
    // migration.
    let is_mixed = ["true", "false"].iter().all(|known| cells.iter().any(|cells| cells.upgraded == *known));
    let line = |member_columns: [&str; 6], verbose_columns: [&str; 5]| {
        let [group, id, instance_id, address, client_id, count] = member_columns.map(escape::line);
        let [epoch, assigned, target_epoch, target_assigned, upgraded] = verbose_columns.map(escape::line);
        let instance_id = if has_instances { format!("{instance_id:<instance_width$} ") } else { String::new() };
        let mut line = format!(
            "{group:<group_width$} {id:<consumer_width$} {instance_id}{address:<host_width$} {client_id:<client_width$} {count:<15} "
        );
        if verbose {
            // Writing to a string cannot fail.
            let _ = write!(
                line,
                "{epoch:<15} {assigned:<current_width$} {target_epoch:<15} {target_assigned:<target_width$}"
            );
            line.push_str(&if is_mixed { format!(" {upgraded}") } else { String::new() });
        }
        line.push('\n');
        line
    };
    let mut text = String::from("\n");
    text.push_str(&line(
        ["GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS"],
        ["CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT", "UPGRADED"],
    ));
    let target_epoch = group.epochs.map_or_else(|| MISSING.into(), |epochs| epochs.assignment.to_string());
    for cells in &cells {
        let member = cells.member;
        let count = count(&member.assigned).to_string();
        text.push_str(&line(
            [&group.id, &member.id, &instance_id_text(member), &member.host, &member.client_id, &count],
            [&cells.epoch, &cells.assigned, &target_epoch, &cells.target, &cells.upgraded],
        ));
    }
    text
}

/// Formats the address and the broker ID of a group's coordinator.
pub(in crate::kafka_tools) async fn coordinator_label(cluster: &Cluster, group: &Group) -> Result<String, ClientError> {
    let brokers = nodes::describe(cluster).await?.brokers;
    let is_coordinator = |broker: &protocol::messages::describe_cluster::DescribeClusterBroker| {
        client::join_address(&broker.host, broker.port) == group.coordinator
    };
    let id = brokers.iter().find(|broker| is_coordinator(broker)).map_or(-1, |broker| broker.broker_id);
    Ok(format!("{}  ({id})", group.coordinator))
}

async fn format_state(cluster: &Cluster, group: &Group, verbose: bool) -> Result<String, ClientError> {
    let coordinator = coordinator_label(cluster, group).await?;
    let coordinator_width = coordinator.len().max(25);
    let group_width = group.id.len().max(MIN_WIDTH);
    let line = |cells: [&str; 7]| {
        let [group, address, assignor, state, epoch, target_epoch, members] = cells.map(escape::line);
        let epochs = if verbose { format!("{epoch:<15} {target_epoch:<25} ") } else { String::new() };
        format!("\n{group:<group_width$} {address:<coordinator_width$} {assignor:<20} {state:<20} {epochs}{members}")
    };
    let assignor = if group.assignor.is_empty() { MISSING } else { &group.assignor };
    let members = group.members.len().to_string();
    let [epoch, target_epoch] = match group.epochs {
        Some(epochs) => [epochs.group, epochs.assignment].map(|epoch| epoch.to_string()),
        None => [MISSING, MISSING].map(str::to_owned),
    };
    Ok(format!(
        "{}{}\n",
        line([
            "GROUP",
            "COORDINATOR (ID)",
            "ASSIGNMENT-STRATEGY",
            "STATE",
            "GROUP-EPOCH",
            "TARGET-ASSIGNMENT-EPOCH",
            "#MEMBERS",
        ]),
        line([&group.id, &coordinator, assignor, &group.state, &epoch, &target_epoch, &members])
    ))
}
