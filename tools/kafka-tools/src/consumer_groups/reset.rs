//! `kafka-consumer-groups --reset-offsets`.

use std::collections::BTreeMap;

use client::offset_reset::{OffsetChange, Plan};
use client::{ClientError, Cluster, StartOffset, TopicPartition, fetch_committed, list_offsets};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use toolkit::admin::{groups, offsets, partition_args};
use toolkit::error::{Failure, Outcome};
use toolkit::small_file::read_text;
use toolkit::table::Column;
use toolkit::terminal_output::{print_data, print_text};

use super::super::errors::exception;
use super::super::flags::ParsedArgs;
use super::super::iso8601;
use super::super::table::{NAME_WIDTH, paragraph};
use super::{SCENARIOS, print_group_error, reset_file, selected_groups};

pub(super) async fn run(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    if !SCENARIOS.iter().any(|scenario| parsed.has(scenario)) {
        let all = SCENARIOS.map(|scenario| format!("[{scenario}]")).join(", ");
        return Err(Failure::Usage(format!(
            "Option '[reset-offsets]' requires one of the following scenarios: [{all}]"
        )));
    }
    if !parsed.has("all-topics") && !parsed.has("topic") && !parsed.has("from-file") {
        let text = "One of the reset scopes should be defined: --all-topics, --topic.";
        return Err(Failure::Usage(text.into()));
    }
    if !parsed.has("dry-run") && !parsed.has("execute") {
        eprintln!(
            "WARN: No action will be performed as the --execute option is missing; add --dry-run to suppress this \
             warning"
        );
    }
    let only_group = parsed.values("group").next().filter(|_| parsed.values("group").count() == 1);
    let file_plans = parsed.value("from-file")?.map(|path| read_file(path, only_group)).transpose()?;
    let mut plans = BTreeMap::new();
    for id in selected_groups(cluster, parsed).await? {
        let state = match groups::describe(cluster, &id).await {
            Ok(group) => group.state,
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => "Dead".into(),
            Err(error) => return Err(error.into()),
        };
        if state != "Empty" && state != "Dead" {
            print_group_error(&format!(
                "Assignments can only be reset if the group '{id}' is inactive, but the current state is {state}."
            ))?;
            plans.insert(id, Plan::new());
            continue;
        }
        let plan = match &file_plans {
            Some(file_plans) => validate_plan(cluster, file_plans.get(&id).cloned(), &id).await?,
            None => plan(cluster, parsed, &id).await?,
        };
        plans.insert(id, plan);
    }
    // Commit only after planning every group, so that a planning error leaves all groups unchanged.
    for (id, plan) in plans.iter().filter(|(_, plan)| parsed.has("execute") && !plan.is_empty()) {
        groups::commit(cluster, id, plan).await?;
    }
    if parsed.has("export") {
        print_data(&reset_file::write(&plans, only_group.is_none()))
    } else {
        print_text(&reset_table(&plans))
    }
}

pub(crate) fn reset_table(plans: &BTreeMap<String, Plan>) -> String {
    let [groups, topics, partitions, offsets] = plan_cells(plans);
    paragraph(&[
        // A group without a row widens the column too.
        Column::fixed("GROUP", plans.keys().map(String::len).fold(NAME_WIDTH, usize::max), groups),
        Column::fitted("TOPIC", NAME_WIDTH, topics),
        Column::fixed("PARTITION", 10, partitions),
        Column::unpadded("NEW-OFFSET", offsets),
    ])
}

/// The groups, topics, partitions and new offsets of all rows.
pub(crate) fn plan_cells(plans: &BTreeMap<String, Plan>) -> [Vec<String>; 4] {
    let mut columns: [Vec<String>; 4] = Default::default();
    for (id, plan) in plans {
        for (key, offset) in plan {
            let row = [id.clone(), key.topic.to_string(), key.partition.to_string(), offset.to_string()];
            columns.iter_mut().zip(row).for_each(|(column, cell)| column.push(cell));
        }
    }
    columns
}

/// Reads the `--from-file` CSV file. An invalid file makes this tool exit with 1, although Kafka's tool exits with 0
/// after most errors, so that a script does not continue as if the offsets had been reset.
pub(crate) fn read_file(path: &str, only_group: Option<&str>) -> Result<BTreeMap<String, Plan>, Failure> {
    let read = read_text(path).map_err(|failure| failure.to_string());
    let read = read.and_then(|text| reset_file::read(&text, only_group).map_err(|cause| format!("{path}: {cause}")));
    read.or_else(|cause| {
        print_group_error(&format!("Executing consumer group command failed due to {cause}"))
            .and(Err(Failure::AlreadyReported))
    })
}

/// Validates a group's plan from the file against the cluster.
pub(crate) async fn validate_plan(cluster: &Cluster, plan: Option<Plan>, id: &str) -> Result<Plan, Failure> {
    let Some(plan) = plan else {
        return print_group_error(&format!("No reset plan for group {id} found.")).map(|()| Plan::new());
    };
    check_partitions(cluster, &plan.keys().cloned().collect::<Vec<_>>()).await?;
    clamp_to_log_range(cluster, plan).await
}

async fn plan(cluster: &Cluster, parsed: &ParsedArgs, id: &str) -> Result<Plan, Failure> {
    let partitions: Vec<TopicPartition> = match parsed.has("all-topics") {
        true => fetch_committed(cluster, id, None).await?.into_keys().collect(),
        false => partition_args::resolve(cluster, parsed.values("topic")).await?,
    };
    plan_reset(cluster, parsed, id, partitions).await
}

/// Plans a reset of `partitions` for every scenario except `--from-file`.
pub(crate) async fn plan_reset(
    cluster: &Cluster,
    parsed: &ParsedArgs,
    id: &str,
    partitions: Vec<TopicPartition>,
) -> Result<Plan, Failure> {
    if ["to-earliest", "to-latest", "to-datetime", "by-duration"].iter().any(|scenario| parsed.has(scenario)) {
        return plan_absolute_reset(cluster, parsed, partitions).await;
    }
    check_partitions(cluster, &partitions).await?;
    if let Some(offset) = parsed.number::<i64>("to-offset")? {
        return clamp_to_log_range(
            cluster,
            partitions.into_iter().map(|topic_partition| (topic_partition, offset)).collect_map(),
        )
        .await;
    }
    if let Some(shift) = parsed.number::<i64>("shift-by")? {
        let committed = fetch_committed(cluster, id, None).await?;
        let shifted = |topic_partition: TopicPartition| match committed.get(&topic_partition) {
            Some(found) => Ok((topic_partition, found.offset.saturating_add(shift))),
            None => Err(Failure::Usage(format!(
                "Cannot shift offset for partition {topic_partition} since there is no current committed offset"
            ))),
        };
        return clamp_to_log_range(cluster, partitions.into_iter().map(shifted).try_collect_map()?).await;
    }
    // The remaining scenario is `--to-current`.
    let committed = fetch_committed(cluster, id, None).await?;
    let uncommitted: Vec<TopicPartition> =
        partitions.iter().filter(|topic_partition| !committed.contains_key(*topic_partition)).cloned().collect();
    let mut plan = list_offsets(cluster, &uncommitted, StartOffset::Latest).await?;
    let committed_offsets = partitions
        .into_iter()
        .filter_map(|topic_partition| committed.get(&topic_partition).map(|found| (topic_partition, found.offset)));
    plan.extend(committed_offsets.collect::<Vec<_>>());
    Ok(plan)
}

/// Plans a reset to the earliest offset, the latest offset or a time.
pub(crate) async fn plan_absolute_reset(
    cluster: &Cluster,
    parsed: &ParsedArgs,
    partitions: Vec<TopicPartition>,
) -> Result<Plan, Failure> {
    check_partitions(cluster, &partitions).await?;
    let timestamp_ms = match (parsed.value("to-datetime")?, parsed.value("by-duration")?) {
        (Some(text), _) => iso8601::timestamp_ms(text)?,
        (_, Some(text)) => iso8601::ago_ms(text)?,
        _ => {
            let start = if parsed.has("to-earliest") { StartOffset::Earliest } else { StartOffset::Latest };
            return Ok(list_offsets(cluster, &partitions, start).await?);
        }
    };
    plan_for_timestamp(cluster, partitions, timestamp_ms).await
}

/// Plans a reset to the first record at or after `timestamp_ms`. A partition without such a record is reset to its end,
/// with a warning.
async fn plan_for_timestamp(
    cluster: &Cluster,
    partitions: Vec<TopicPartition>,
    timestamp_ms: i64,
) -> Result<Plan, Failure> {
    let mut plan = Plan::new();
    let mut without_match = Vec::new();
    for (topic_partition, found) in offsets::for_timestamp(cluster, partitions, timestamp_ms).await? {
        match found? {
            offset if offset >= 0 => drop(plan.insert(topic_partition, offset)),
            _ => without_match.push(topic_partition),
        }
    }
    for topic_partition in &without_match {
        // This is Kafka's wording. "Empty" means that there are no records after the timestamp.
        print_text(&format!(
            "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.\n",
            topic_partition.partition, topic_partition.topic
        ))?;
    }
    plan.extend(list_offsets(cluster, &without_match, StartOffset::Latest).await?);
    Ok(plan)
}

/// Fails if a partition does not exist or has no leader, because its offset cannot be determined.
async fn check_partitions(cluster: &Cluster, partitions: &[TopicPartition]) -> Result<(), ClientError> {
    let mut topics = BTreeMap::new();
    let mut failed: BTreeMap<Option<ErrorCode>, Vec<String>> = BTreeMap::new();
    for topic_partition in partitions {
        if !topics.contains_key(&topic_partition.topic) {
            topics.insert(
                topic_partition.topic.clone(),
                cluster.topic(&topic_partition.topic).await.map_err(wrap_in_execution_exception)?,
            );
        }
        if let Err(error) = topics[&topic_partition.topic].leader(topic_partition.partition) {
            failed.entry(error.code()).or_default().push(topic_partition.to_string());
        }
    }
    for (code, reason) in
        [(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "do not exist"), (ErrorCode::LEADER_NOT_AVAILABLE, "have no leader")]
    {
        if let Some(names) = failed.get(&Some(code)) {
            let message = format!("The partitions \"{}\" {reason}", names.join(","));
            ClientError::check("the partitions", code, Some(message))?;
        }
    }
    Ok(())
}

/// Wraps the message in an `ExecutionException`, as Kafka's tool does when a supporting request, such as a topic
/// lookup, fails.
fn wrap_in_execution_exception(error: ClientError) -> ClientError {
    let message = format!("java.util.concurrent.ExecutionException: {}", exception(&error));
    match error {
        ClientError::Kafka { what, code, .. } => ClientError::Kafka { what, code, message: Some(message) },
        other => other,
    }
}

/// Clamps each offset to the range from the log start offset to the end offset.
async fn clamp_to_log_range(cluster: &Cluster, mut plan: Plan) -> Result<Plan, Failure> {
    let partitions: Vec<TopicPartition> = plan.keys().cloned().collect();
    let first = list_offsets(cluster, &partitions, StartOffset::Earliest).await?;
    let end = list_offsets(cluster, &partitions, StartOffset::Latest).await?;
    for (topic_partition, offset) in &mut plan {
        let (first, end) =
            (first.get(topic_partition).copied().unwrap_or(0), end.get(topic_partition).copied().unwrap_or(i64::MAX));
        let wanted = *offset;
        *offset = OffsetChange::new(topic_partition, None, wanted, first, end).to;
        if *offset != wanted {
            let (comparison, bound) = if wanted > end { ("higher", "latest") } else { ("lower", "earliest") };
            eprintln!(
                "New offset ({wanted}) is {comparison} than {bound} offset for topic partition {topic_partition}. \
                 Value will be set to {offset}"
            );
        }
    }
    Ok(plan)
}
