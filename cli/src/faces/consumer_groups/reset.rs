//! `kafka-consumer-groups --reset-offsets`.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, StartOffset, TopicPartition, fetch_committed, list_offsets};
use protocol::ErrorCode;
use security::escape;

use super::super::errors::exception;
use super::super::flags::Parsed;
use super::super::when;
use super::reset_file::{self, Plan};
use super::{SCENARIOS, chosen, complain};
use crate::admin::{groups, offsets, places};
use crate::failure::{Failure, Outcome};
use crate::output::{say, say_data};
use crate::small_file::read_text;

pub(super) async fn run(cluster: &Cluster, parsed: &Parsed) -> Outcome {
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
    let of_file = parsed.value("from-file")?.map(|path| read_file(path, only_group)).transpose()?;
    let mut plans = BTreeMap::new();
    for id in chosen(cluster, parsed).await? {
        let state = match groups::describe(cluster, &id).await {
            Ok(group) => group.state,
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => "Dead".into(),
            Err(error) => return Err(error.into()),
        };
        if state != "Empty" && state != "Dead" {
            complain(&format!(
                "Assignments can only be reset if the group '{id}' is inactive, but the current state is {state}."
            ))?;
            plans.insert(id, Plan::new());
            continue;
        }
        let plan = match &of_file {
            Some(of_file) => checked(cluster, of_file.get(&id).cloned(), &id).await?,
            None => plan(cluster, parsed, &id).await?,
        };
        plans.insert(id, plan);
    }
    // Commit only after planning every group, so that a planning error leaves all groups unchanged.
    for (id, plan) in plans.iter().filter(|(_, plan)| parsed.has("execute") && !plan.is_empty()) {
        groups::commit(cluster, id, plan).await?;
    }
    if parsed.has("export") { say_data(&reset_file::write(&plans, only_group.is_none())) } else { say(&table(&plans)) }
}

fn table(plans: &BTreeMap<String, Plan>) -> String {
    let places = || plans.values().flat_map(BTreeMap::keys);
    let group = plans.keys().map(String::len).max().unwrap_or(0).max(15);
    let topic = places().map(|place| place.topic.len()).max().unwrap_or(0).max(15);
    let mut text = format!("\n{:<group$} {:<topic$} {:<10} {}", "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET");
    for (id, plan) in plans {
        let id = escape::line(id);
        for (place, offset) in plan {
            text.push_str(&format!("\n{id:<group$} {:<topic$} {:<10} {offset}", place.topic, place.partition));
        }
    }
    text.push('\n');
    text
}

/// Reads the reset file. Kafka's tool exits with 0 after most errors, but an invalid file exits with 1 here, so that a
/// script does not continue as if the offsets had been reset.
fn read_file(path: &str, only_group: Option<&str>) -> Result<BTreeMap<String, Plan>, Failure> {
    let read = read_text(path).map_err(|failure| failure.to_string());
    let read = read.and_then(|text| reset_file::read(&text, only_group).map_err(|cause| format!("{path}: {cause}")));
    read.or_else(|cause| {
        complain(&format!("Executing consumer group command failed due to {cause}")).and(Err(Failure::Said))
    })
}

/// Validates a group's plan from the file against the cluster.
async fn checked(cluster: &Cluster, plan: Option<Plan>, id: &str) -> Result<Plan, Failure> {
    let Some(plan) = plan else {
        return complain(&format!("No reset plan for group {id} found")).map(|()| Plan::new());
    };
    check_places(cluster, &plan.keys().cloned().collect::<Vec<_>>()).await?;
    within_range(cluster, plan).await
}

async fn plan(cluster: &Cluster, parsed: &Parsed, id: &str) -> Result<Plan, Failure> {
    let places: Vec<TopicPartition> = match parsed.has("all-topics") {
        true => fetch_committed(cluster, id, None).await?.into_keys().collect(),
        false => places::find(cluster, parsed.values("topic")).await?,
    };
    check_places(cluster, &places).await?;
    if let Some(offset) = parsed.number::<i64>("to-offset")? {
        return within_range(cluster, places.into_iter().map(|place| (place, offset)).collect()).await;
    }
    if let Some(by) = parsed.number::<i64>("shift-by")? {
        let committed = fetch_committed(cluster, id, None).await?;
        let shifted = |place: TopicPartition| match committed.get(&place) {
            Some(found) => Ok((place, found.offset.saturating_add(by))),
            None => Err(Failure::Usage(format!(
                "Cannot shift offset for partition {place} since there is no current committed offset"
            ))),
        };
        return within_range(cluster, places.into_iter().map(shifted).collect::<Result<_, _>>()?).await;
    }
    if parsed.has("to-current") {
        let committed = fetch_committed(cluster, id, None).await?;
        let fresh: Vec<TopicPartition> =
            places.iter().filter(|place| !committed.contains_key(*place)).cloned().collect();
        let mut plan = list_offsets(cluster, &fresh, StartOffset::Latest).await?;
        let known = places.into_iter().filter_map(|place| committed.get(&place).map(|found| (place, found.offset)));
        plan.extend(known.collect::<Vec<_>>());
        return Ok(plan);
    }
    let moment_ms = match (parsed.value("to-datetime")?, parsed.value("by-duration")?) {
        (Some(text), _) => when::moment_ms(text)?,
        (_, Some(text)) => when::ago_ms(text)?,
        _ => {
            let start = if parsed.has("to-earliest") { StartOffset::Earliest } else { StartOffset::Latest };
            return Ok(list_offsets(cluster, &places, start).await?);
        }
    };
    since(cluster, places, moment_ms).await
}

/// Plans a reset to the first record at or after `moment_ms`. A partition without such a record is reset to its end,
/// with a warning.
async fn since(cluster: &Cluster, places: Vec<TopicPartition>, moment_ms: i64) -> Result<Plan, Failure> {
    let mut plan = Plan::new();
    let mut later = Vec::new();
    for (place, found) in offsets::at(cluster, places, moment_ms).await? {
        match found? {
            offset if offset >= 0 => drop(plan.insert(place, offset)),
            _ => later.push(place),
        }
    }
    for place in &later {
        // This is Kafka's wording. "Empty" means that there are no records after the timestamp.
        say(&format!(
            "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.\n",
            place.partition, place.topic
        ))?;
    }
    plan.extend(list_offsets(cluster, &later, StartOffset::Latest).await?);
    Ok(plan)
}

/// Fails if a partition does not exist or has no leader, because its offset cannot be determined.
async fn check_places(cluster: &Cluster, places: &[TopicPartition]) -> Result<(), ClientError> {
    let mut topics = BTreeMap::new();
    let mut refused: BTreeMap<Option<ErrorCode>, Vec<String>> = BTreeMap::new();
    for place in places {
        if !topics.contains_key(&place.topic) {
            topics.insert(place.topic.clone(), cluster.topic(&place.topic).await.map_err(within_another)?);
        }
        if let Err(error) = topics[&place.topic].leader(place.partition) {
            refused.entry(error.code()).or_default().push(place.to_string());
        }
    }
    for (code, why) in
        [(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "do not exist"), (ErrorCode::LEADER_NOT_AVAILABLE, "have no leader")]
    {
        if let Some(names) = refused.get(&Some(code)) {
            let message = format!("The partitions \"{}\" {why}", names.join(","));
            ClientError::check("the partitions", code, Some(message))?;
        }
    }
    Ok(())
}

/// Wraps the message in an `ExecutionException`, as Kafka's tool does for errors from an auxiliary request.
fn within_another(error: ClientError) -> ClientError {
    let words = format!("java.util.concurrent.ExecutionException: {}", exception(&error));
    match error {
        ClientError::Kafka { what, code, .. } => ClientError::Kafka { what, code, message: Some(words) },
        other => other,
    }
}

/// Clamps each offset to the range from the log start offset to the end offset.
async fn within_range(cluster: &Cluster, mut plan: Plan) -> Result<Plan, Failure> {
    let places: Vec<TopicPartition> = plan.keys().cloned().collect();
    let first = list_offsets(cluster, &places, StartOffset::Earliest).await?;
    let end = list_offsets(cluster, &places, StartOffset::Latest).await?;
    for (place, offset) in &mut plan {
        let (first, end) = (first.get(place).copied().unwrap_or(0), end.get(place).copied().unwrap_or(i64::MAX));
        let wanted = *offset;
        *offset = wanted.min(end).max(first);
        if *offset != wanted {
            let (which, than) = if wanted > end { ("higher", "latest") } else { ("lower", "earliest") };
            eprintln!(
                "New offset ({wanted}) is {which} than {than} offset for topic partition {place}. \
                 Value will be set to {offset}"
            );
        }
    }
    Ok(plan)
}
