//! `ottla group`: lists and describes groups of every type, and manages their offsets.

mod arguments;
mod delete;
mod lag_history;
mod reset;

use std::collections::{BTreeMap, BTreeSet};

use client::{
    ClientError, Cluster, CommittedOffset, StartOffset, TopicPartition, fetch_committed, fetch_timestamps, list_offsets,
};
use ordered::CollectOrdered;
use security::escape;
use serde::Serialize;
use toolkit::admin::{groups, partial_queries, share_groups};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, commas, or_empty, print_as};

pub(crate) use self::arguments::GroupCommand;
use self::arguments::GroupDescribeArgs;

/// The maximum number of partitions for which the time lag (the age of the oldest unconsumed record) is looked up.
const TIME_LAG_PARTITIONS_MAX: usize = 1000;

pub(crate) async fn run(cluster: &Cluster, subcommand: &GroupCommand) -> Outcome {
    match subcommand {
        GroupCommand::List(output) => list(cluster, *output).await,
        GroupCommand::Describe(args) => describe(cluster, args).await,
        GroupCommand::History(args) => lag_history::run(cluster, args).await,
        GroupCommand::Reset(args) => reset::run(cluster, args).await,
        GroupCommand::Delete(args) => delete::groups(cluster, args).await,
        GroupCommand::DeleteOffsets(args) => delete::offsets(cluster, args).await,
    }
}

#[derive(Serialize)]
struct ListedGroup {
    group: String,
    state: String,
    #[serde(rename = "type")]
    group_type: String,
    protocol_type: String,
}

async fn list(cluster: &Cluster, output: OutputArgs) -> Outcome {
    let listed = |group: protocol::messages::list_groups::ListedGroup| ListedGroup {
        group: group.group_id,
        state: group.group_state,
        group_type: group.group_type,
        protocol_type: group.protocol_type,
    };
    let partial_queries::PartialGroups { found, gaps, caveat } = partial_queries::groups(cluster).await?;
    let groups: Vec<ListedGroup> = found.into_iter().map(listed).collect();
    print_as(output, &groups, |groups| {
        let mut table = Table::new(&["GROUP", "STATE", "TYPE", "PROTOCOL"]);
        for group in groups {
            table.row([
                group.group.clone(),
                group.state.clone(),
                group.group_type.clone(),
                group.protocol_type.clone(),
            ]);
        }
        table.to_string()
    })?;
    if let Some(caveat) = caveat {
        eprintln!("ottla: warning: groups may be missing: {caveat}");
    }
    match gaps.is_empty() {
        true => Ok(()),
        false => Err(Failure::incomplete(format!("groups may be missing: {}", gaps.join("; ")))),
    }
}

#[derive(Serialize)]
struct GroupDescription {
    group: String,
    state: String,
    /// The group protocol: `classic` (a member assigns the partitions), `consumer` (the coordinator does, KIP-848),
    /// `share` (KIP-932) or `streams` (KIP-1071).
    #[serde(rename = "type")]
    group_type: String,
    protocol_type: String,
    /// The partition assignment strategy.
    assignor: String,
    coordinator: String,
    /// The group epoch and the assignment epoch, except for classic groups.
    group_epoch: Option<i32>,
    assignment_epoch: Option<i32>,
    members: Vec<Member>,
    positions: Vec<Position>,
    /// False if the lag of a partition is unknown because the partition is unavailable.
    complete: bool,
}

#[derive(Serialize)]
struct Member {
    member_id: String,
    instance_id: Option<String>,
    client_id: String,
    host: String,
    assigned: BTreeMap<String, Vec<i32>>,
    /// The member epoch and the target assignment, except for classic groups.
    member_epoch: Option<i32>,
    target: Option<BTreeMap<String, Vec<i32>>>,
}

#[derive(Serialize)]
struct Position {
    topic: String,
    partition: i32,
    /// For a share group, the start offset.
    committed: Option<i64>,
    /// The offset of the next record to be written.
    end: Option<i64>,
    /// The number of records that the group has not consumed yet.
    lag: Option<i64>,
    /// The age of the oldest unconsumed record.
    #[serde(rename = "behind_ms")]
    time_lag_ms: Option<i64>,
    member_id: Option<String>,
    available: bool,
    /// Only for a share group on Ottla.
    #[serde(skip_serializing_if = "Option::is_none")]
    deliveries: Option<share_groups::Deliveries>,
}

async fn describe(cluster: &Cluster, args: &GroupDescribeArgs) -> Outcome {
    let group = share_groups::describe_any(cluster, &args.group).await?;
    let is_share_group = group.is_share_group();
    let groups::Group { id, state, protocol_type, assignor, coordinator, members, epochs } = group;
    let member = |member: groups::Member| Member {
        member_id: member.id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.host,
        assigned: member.assigned,
        member_epoch: member.target.as_ref().map(|target| target.member_epoch),
        target: member.target.map(|target| target.assigned),
    };
    let members: Vec<Member> = members.into_iter().map(member).collect();
    let positions = match is_share_group {
        true => share_positions(cluster, &args.group).await?,
        false => positions(cluster, &args.group, &members).await?,
    };
    let unavailable: BTreeSet<TopicPartition> = positions
        .iter()
        .filter(|position| !position.available)
        .map(|position| TopicPartition::new(position.topic.as_str(), position.partition))
        .collect_set();
    let description = GroupDescription {
        complete: unavailable.is_empty(),
        group: id,
        state,
        group_type: if epochs.is_some() { protocol_type.clone() } else { "classic".to_owned() },
        protocol_type,
        assignor,
        coordinator,
        group_epoch: epochs.map(|epochs| epochs.group),
        assignment_epoch: epochs.map(|epochs| epochs.assignment),
        members,
        positions,
    };
    print_as(args.output, &description, format_description)?;
    match description.complete {
        true => Ok(()),
        false => Err(Failure::incomplete(format!(
            "the lag is unknown: {}",
            partial_queries::unavailable_message(&unavailable)
        ))),
    }
}

/// Returns the group's position in every partition that is assigned or has a committed offset.
async fn positions(cluster: &Cluster, group: &str, members: &[Member]) -> Result<Vec<Position>, ClientError> {
    let committed = fetch_committed(cluster, group, None).await?;
    let mut owners: BTreeMap<TopicPartition, Option<&str>> =
        committed.keys().map(|topic_partition| (topic_partition.clone(), None)).collect_map();
    for member in members {
        for (topic, partitions) in &member.assigned {
            let topic_partitions = partitions.iter().map(|partition| TopicPartition::new(topic.as_str(), *partition));
            owners.extend(topic_partitions.map(|topic_partition| (topic_partition, Some(member.member_id.as_str()))));
        }
    }
    let topic_partitions: Vec<TopicPartition> = owners.keys().cloned().collect();
    let partial_queries::PartialOffsets { found: ends, unavailable } =
        partial_queries::offsets(cluster, &topic_partitions, StartOffset::Latest).await?;
    let lag = |topic_partition: &TopicPartition| {
        Some((ends.get(topic_partition)? - committed.get(topic_partition)?.offset).max(0))
    };
    let lagging = owners
        .keys()
        .filter(|topic_partition| lag(topic_partition).is_some_and(|lag| lag > 0))
        .take(TIME_LAG_PARTITIONS_MAX);
    let written_ms = fetch_timestamps(cluster, &next_offsets(cluster, lagging, &committed).await?).await?;
    let now_ms = now_ms();
    let position = |(topic_partition, owner): (&TopicPartition, &Option<&str>)| {
        let committed = committed.get(topic_partition).map(|committed| committed.offset);
        let end = ends.get(topic_partition).copied();
        Position {
            topic: topic_partition.topic.to_string(),
            partition: topic_partition.partition,
            committed,
            end,
            lag: lag(topic_partition),
            time_lag_ms: match lag(topic_partition) {
                Some(0) => Some(0),
                _ => written_ms.get(topic_partition).map(|written_ms| (now_ms - written_ms).max(0)),
            },
            member_id: owner.map(str::to_owned),
            available: !unavailable.contains(topic_partition),
            deliveries: None,
        }
    };
    Ok(owners.iter().map(position).collect())
}

/// Returns a share group's position in every partition of its topics.
async fn share_positions(cluster: &Cluster, group: &str) -> Result<Vec<Position>, ClientError> {
    let offsets = share_groups::offsets(cluster, group).await?;
    let topic_partitions: Vec<TopicPartition> = offsets.keys().cloned().collect();
    let ends = partial_queries::offsets(cluster, &topic_partitions, StartOffset::Latest).await?;
    let deliveries = share_groups::deliveries(cluster, group).await?;
    let position = |(key, offset): (TopicPartition, share_groups::ShareOffset)| Position {
        topic: key.topic.to_string(),
        partition: key.partition,
        committed: offset.start_offset,
        end: ends.found.get(&key).copied(),
        lag: offset.lag,
        time_lag_ms: None,
        member_id: None,
        available: !ends.unavailable.contains(&key) && offset.lag.is_some() == offset.start_offset.is_some(),
        deliveries: deliveries.get(&(offset.topic_id, key.partition)).copied(),
    };
    Ok(offsets.into_iter().map(position).collect())
}

/// Returns the next offset to consume in each partition. That offset is past the committed offset if retention has
/// deleted unconsumed records.
async fn next_offsets<'a>(
    cluster: &Cluster,
    topic_partitions: impl Iterator<Item = &'a TopicPartition>,
    committed: &BTreeMap<TopicPartition, CommittedOffset>,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let topic_partitions: Vec<TopicPartition> = topic_partitions.cloned().collect();
    let mut next = list_offsets(cluster, &topic_partitions, StartOffset::Earliest).await?;
    for (topic_partition, offset) in &mut next {
        *offset = committed.get(topic_partition).map_or(*offset, |committed| committed.offset.max(*offset));
    }
    Ok(next)
}

/// Formats a duration in its largest whole unit, without spaces so that it forms one table column.
fn format_duration(ms: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m")];
    let unit = units.into_iter().find(|(unit_ms, _)| ms >= *unit_ms);
    let (unit_ms, name) = unit.unwrap_or((1000, "s"));
    format!("{}{name}", ms / unit_ms)
}

fn format_description(group: &GroupDescription) -> String {
    let mut text = format!("group {}  {}", escape::line(&group.group), group.state);
    if !group.assignor.is_empty() {
        text.push_str(&format!("  assignor {}", escape::line(&group.assignor)));
    }
    let (coordinator, members) = (&group.coordinator, group.members.len());
    text.push_str(&format!("  coordinator {coordinator}  members {members}  type {}\n", group.group_type));
    if group.group_type == groups::SHARE {
        return text + &format_share_tables(group);
    }
    let mut table =
        Table::new(&["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "TIME-LAG", "MEMBER", "CLIENT", "HOST"]);
    let member_columns = |id: Option<&str>| {
        let found = group.members.iter().find(|member| Some(member.member_id.as_str()) == id);
        found
            .map(|member| [member.member_id.clone(), member.client_id.clone(), member.host.clone()])
            .unwrap_or_default()
    };
    for position in &group.positions {
        let [member, client, host] = member_columns(position.member_id.as_deref());
        let or_unknown = |value| if position.available { or_empty(value) } else { "unknown".to_owned() };
        table.row([
            position.topic.clone(),
            position.partition.to_string(),
            or_empty(position.committed),
            or_unknown(position.end),
            or_unknown(position.lag),
            or_empty(position.time_lag_ms.map(format_duration)),
            member,
            client,
            host,
        ]);
    }
    for member in group.members.iter().filter(|member| member.assigned.values().all(Vec::is_empty)) {
        let [member, client, host] = member_columns(Some(&member.member_id));
        let empty = String::new;
        table.row([empty(), empty(), empty(), empty(), empty(), empty(), member, client, host]);
    }
    text.push_str(&table.to_string());
    text
}

/// Lists the partitions and the members separately, because several members may share a partition.
fn format_share_tables(group: &GroupDescription) -> String {
    let mut partitions = Table::new(&[
        "TOPIC",
        "PARTITION",
        "START",
        "END",
        "LAG",
        "IN-FLIGHT",
        "RETRYING",
        "DEAD-LETTERING",
        "MAX-DELIVERIES",
    ]);
    for Position { topic, partition, committed, end, lag, available, deliveries, .. } in &group.positions {
        let or_unknown = |value| if *available { or_empty(value) } else { "unknown".to_owned() };
        partitions.row([
            topic.clone(),
            partition.to_string(),
            or_empty(*committed),
            or_unknown(*end),
            or_unknown(*lag),
            or_empty(deliveries.map(|counts| counts.in_flight)),
            or_empty(deliveries.map(|counts| counts.retrying)),
            or_empty(deliveries.map(|counts| counts.dead_lettering)),
            or_empty(deliveries.map(|counts| counts.max_delivery_count)),
        ]);
    }
    if group.members.is_empty() {
        return partitions.to_string();
    }
    let mut members = Table::new(&["MEMBER", "CLIENT", "HOST", "ASSIGNMENT"]);
    for Member { member_id, client_id, host, assigned, .. } in &group.members {
        let topics: Vec<_> = assigned.iter().map(|(topic, indexes)| format!("{topic}:{}", commas(indexes))).collect();
        members.row([member_id.clone(), client_id.clone(), host.clone(), topics.join(";")]);
    }
    format!("{partitions}\n{members}")
}
