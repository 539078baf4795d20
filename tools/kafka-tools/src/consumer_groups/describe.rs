//! `kafka-consumer-groups --describe`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use client::{ClientError, Cluster, CommittedOffset, TopicPartition, fetch_committed};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use security::escape;
use toolkit::admin::groups::{self, Assignment, Group, Member};
use toolkit::admin::{nodes, topics};
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::{commas, print_text};

use super::super::flags::ParsedArgs;
use super::super::table::{NAME_WIDTH, paragraph};
use super::selected_groups;

/// The minimum width of an assignment column.
const ASSIGNMENT_WIDTH: usize = 20;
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
        assigned.iter().map(|(topic_partition, _)| topic_partition).collect_set();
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
    members.order_by_key(|member| Reverse(count(&member.assigned)));
    members
}

fn count(assigned: &Assignment) -> usize {
    assigned.values().map(Vec::len).sum()
}

/// Returns the member's partitions, sorted by topic and partition.
fn sorted_partitions(member: &Member) -> impl Iterator<Item = TopicPartition> + use<> {
    let mut sorted_partitions: Vec<TopicPartition> = member.partitions().collect();
    sorted_partitions.order();
    sorted_partitions.into_iter()
}

fn offsets_table(
    group: &Group,
    rows: &[Row<'_>],
    committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ends: &BTreeMap<TopicPartition, i64>,
    verbose: bool,
) -> String {
    let cells = |cell: &dyn Fn(&Row<'_>) -> Option<String>| {
        rows.iter().map(|row| cell(row).unwrap_or_else(|| MISSING.into())).collect()
    };
    let numbers = |number: &dyn Fn(&TopicPartition) -> Option<i64>| {
        cells(&|row| number(row.topic_partition).map(|number| number.to_string()))
    };
    let current = |key: &TopicPartition| Some(committed.get(key)?.offset);
    let epoch = |key: &TopicPartition| Some(i64::from(committed.get(key)?.leader_epoch)).filter(|epoch| *epoch >= 0);
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone(); rows.len()]),
        Column::fitted("TOPIC", NAME_WIDTH, cells(&|row| Some(row.topic_partition.topic.to_string()))),
        Column::fixed("PARTITION", 10, numbers(&|key| Some(key.partition.into()))),
    ];
    columns.extend(verbose.then(|| Column::fixed("LEADER-EPOCH", 15, numbers(&epoch))));
    columns.extend([
        Column::fixed("CURRENT-OFFSET", 15, numbers(&current)),
        Column::fixed("LOG-END-OFFSET", 15, numbers(&|key| ends.get(key).copied())),
        Column::fixed("LAG", 15, numbers(&|key| Some(ends.get(key)? - current(key)?))),
        Column::fitted("CONSUMER-ID", NAME_WIDTH, cells(&|row| Some(row.member?.id.clone()))),
        Column::fitted("HOST", NAME_WIDTH, cells(&|row| Some(row.member?.host.clone()))),
        Column::unpadded("CLIENT-ID", cells(&|row| Some(row.member?.client_id.clone()))),
    ]);
    paragraph(&columns)
}

/// Formats an assignment as `topic:0,1;other:2`. `None` if it is empty.
pub(crate) fn format_assignment(assigned: &Assignment) -> Option<String> {
    let topic = |(topic, partitions): (&String, &Vec<i32>)| {
        let mut partitions = partitions.clone();
        partitions.sort_unstable();
        format!("{topic}:{}", commas(&partitions))
    };
    let mut topics: Vec<String> = assigned.iter().filter(|(_, partitions)| !partitions.is_empty()).map(topic).collect();
    topics.order();
    (!topics.is_empty()).then(|| topics.join(";"))
}

fn format_members(group: &Group, verbose: bool) -> String {
    let members = members_by_partition_count(group);
    let cells = |cell: &dyn Fn(&Member) -> Option<String>| {
        members.iter().map(|member| cell(member).unwrap_or_else(|| MISSING.into())).collect()
    };
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone(); members.len()]),
        Column::fitted("CONSUMER-ID", NAME_WIDTH, cells(&|member| Some(member.id.clone()))),
    ];
    if members.iter().any(|member| member.instance_id.is_some()) {
        let ids = cells(&|member| Some(member.instance_id.clone().unwrap_or_default()));
        columns.push(Column::fitted("GROUP-INSTANCE-ID", 17, ids));
    }
    columns.extend([
        Column::fitted("HOST", NAME_WIDTH, cells(&|member| Some(member.host.clone()))),
        Column::fitted("CLIENT-ID", NAME_WIDTH, cells(&|member| Some(member.client_id.clone()))),
        Column::fixed("#PARTITIONS", 15, cells(&|member| Some(count(&member.assigned).to_string()))),
    ]);
    if !verbose {
        // Kafka's tool ends these lines with a space.
        columns.push(Column::unpadded("", vec![String::new(); members.len()]));
        return paragraph(&columns);
    }
    let target_assignments = cells(&|member| format_assignment(&member.target.as_ref()?.assigned));
    columns.extend([
        Column::fixed("CURRENT-EPOCH", 15, cells(&|member| Some(member.target.as_ref()?.member_epoch.to_string()))),
        Column::fitted("CURRENT-ASSIGNMENT", ASSIGNMENT_WIDTH, cells(&|member| format_assignment(&member.assigned))),
        Column::fixed("TARGET-EPOCH", 15, cells(&|_| Some(group.epochs?.assignment.to_string()))),
        Column::fitted("TARGET-ASSIGNMENT", ASSIGNMENT_WIDTH, target_assignments),
    ]);
    // Only a group that is migrating has members of both protocols.
    let is_upgraded = |member: &Member| member.target.as_ref()?.is_upgraded;
    if [true, false].iter().all(|kind| members.iter().any(|member| is_upgraded(member) == Some(*kind))) {
        columns.push(Column::unpadded("UPGRADED", cells(&|member| Some(is_upgraded(member)?.to_string()))));
    }
    paragraph(&columns)
}

/// Formats the address and the broker ID of a group's coordinator.
pub(crate) async fn coordinator_label(cluster: &Cluster, group: &Group) -> Result<String, ClientError> {
    let brokers = nodes::describe(cluster).await?.brokers;
    let is_coordinator = |broker: &protocol::messages::describe_cluster::DescribeClusterBroker| {
        client::join_address(&broker.host, broker.port) == group.coordinator
    };
    let id = brokers.iter().find(|broker| is_coordinator(broker)).map_or(-1, |broker| broker.broker_id);
    Ok(format!("{}  ({id})", group.coordinator))
}

async fn format_state(cluster: &Cluster, group: &Group, verbose: bool) -> Result<String, ClientError> {
    let assignor = if group.assignor.is_empty() { MISSING } else { &group.assignor };
    let mut columns = vec![
        Column::fitted("GROUP", NAME_WIDTH, vec![group.id.clone()]),
        Column::fitted("COORDINATOR (ID)", 25, vec![coordinator_label(cluster, group).await?]),
        Column::fixed("ASSIGNMENT-STRATEGY", 20, vec![assignor.to_owned()]),
        Column::fixed("STATE", 20, vec![group.state.clone()]),
    ];
    if verbose {
        let cell = |epoch: Option<i32>| vec![epoch.map_or_else(|| MISSING.into(), |epoch| epoch.to_string())];
        columns.push(Column::fixed("GROUP-EPOCH", 15, cell(group.epochs.map(|epochs| epochs.group))));
        columns.push(Column::fixed("TARGET-ASSIGNMENT-EPOCH", 25, cell(group.epochs.map(|epochs| epochs.assignment))));
    }
    columns.push(Column::unpadded("#MEMBERS", vec![group.members.len().to_string()]));
    Ok(paragraph(&columns))
}
