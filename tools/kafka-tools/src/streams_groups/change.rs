//! `kafka-streams-groups --delete`, `--reset-offsets` and `--delete-offsets`.

use std::collections::{BTreeMap, BTreeSet};

use client::offset_reset::Plan;
use client::{ClientError, Cluster, TopicPartition, fetch_committed};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use toolkit::admin::streams_groups::{self, StreamsGroup};
use toolkit::admin::{groups, partition_args, topics};
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::{print_data, print_line, print_text};

use super::super::consumer_groups::{
    delete_topic_offsets, plan_cells, plan_reset, print_deletions, print_group_error, read_file, reset_csv,
    validate_plan,
};
use super::super::errors::exception;
use super::super::flags::ParsedArgs;
use super::super::table::paragraph;
use super::selected_groups;

/// The endings of the names that Kafka Streams gives to changelog, repartition and foreign-key join topics.
const INTERNAL_SUFFIXES: [&str; 4] =
    ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];

/// Describes a streams group, or returns `None` if there is none with this ID.
async fn find(cluster: &Cluster, id: &str) -> Result<Option<StreamsGroup>, ClientError> {
    match streams_groups::describe(cluster, id).await {
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => Ok(None),
        found => found.map(Some),
    }
}

pub(super) async fn delete_groups(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let (mut deleted, mut failed, mut internal) = (Vec::new(), Vec::new(), BTreeMap::new());
    for id in selected_groups(cluster, parsed).await? {
        let reason = match find(cluster, &id).await? {
            None => {
                format!("java.lang.IllegalArgumentException: Group '{id}' does not exist or is not a streams group.")
            }
            Some(group) if !group.described.members.is_empty() => {
                format!("org.apache.kafka.common.errors.GroupNotEmptyException: Streams group '{id}' is not EMPTY.")
            }
            Some(group) => {
                let names = topics_to_delete(parsed, &group)?;
                match groups::delete(cluster, &id).await {
                    Ok(()) => {
                        internal.extend((!names.is_empty()).then(|| (id.clone(), names)));
                        deleted.push(id);
                        continue;
                    }
                    Err(error) => exception(&error),
                }
            }
        };
        failed.push((id, reason));
    }
    print_deletions("streams", &deleted, &failed)?;
    if internal.is_empty() {
        return Ok(());
    }
    delete_topics(cluster, internal.values().flatten()).await?;
    let ids: Vec<String> = internal.into_keys().collect();
    print_line(&format!(
        "Deletion of associated internal topics of the streams groups ('{}') was successful.",
        ids.join("', '")
    ))
}

/// Returns the internal topics that the options select. A topology can declare any topic as internal, so only those that
/// are named after the application are ever deleted.
fn topics_to_delete(parsed: &ParsedArgs, group: &StreamsGroup) -> Result<BTreeSet<String>, Failure> {
    let id = &group.described.group_id;
    let sources: BTreeSet<&String> =
        group.subtopologies().flat_map(|subtopology| &subtopology.source_topics).collect_set();
    let declared = group.subtopologies().flat_map(|subtopology| {
        subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics)
    });
    let (internal, foreign): (BTreeSet<String>, BTreeSet<String>) =
        declared.map(|topic| topic.name.clone()).filter(|name| !sources.contains(name)).partition(|name| {
            let is_join_topic = name.contains("-KTABLE-FK-JOIN-SUBSCRIPTION-") && name.ends_with("-topic");
            name.starts_with(&format!("{id}-"))
                && (is_join_topic || INTERNAL_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)))
        });
    if parsed.has("delete-all-internal-topics") {
        for name in foreign {
            print_group_error(&format!(
                "The internal topic '{name}' is not inferred as internal and thus will not be deleted with the group '{id}'."
            ))?;
        }
        return Ok(internal);
    }
    let named: BTreeSet<String> = parsed.values("delete-internal-topic").map(str::to_owned).collect_set();
    match named.difference(&internal).next() {
        Some(name) => {
            Err(Failure::Input(format!("{name} is not an internal topic of group {id}; delete it with kafka-topics")))
        }
        None => Ok(named),
    }
}

/// Deletes topics. A topic that does not exist counts as deleted.
async fn delete_topics(cluster: &Cluster, names: impl Iterator<Item = &String>) -> Result<(), ClientError> {
    let names: Vec<String> = names.cloned().collect();
    if names.is_empty() {
        return Ok(());
    }
    let results = topics::delete(cluster, &names).await?.into_iter().filter_map(|(_, result)| result.err());
    results.into_iter().find(|error| error.code() != Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)).map_or(Ok(()), Err)
}

pub(super) async fn reset_offsets(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let only_group = parsed.values("group").next().filter(|_| parsed.values("group").count() == 1);
    let file_plans = parsed.value("from-file")?.map(|path| read_file(path, only_group)).transpose()?;
    let (mut plans, mut internal) = (BTreeMap::new(), BTreeSet::new());
    for id in selected_groups(cluster, parsed).await? {
        let group = find(cluster, &id).await?;
        let state = group.as_ref().map_or("Empty", |group| &group.described.group_state);
        let plan = if state != "Empty" {
            let message = format!(
                "Assignments can only be reset if the group '{id}' is inactive, but the current state is {state}."
            );
            print_group_error(&message).map(|()| Plan::new())?
        } else if let Some(file_plans) = &file_plans {
            validate_plan(cluster, file_plans.get(&id).cloned(), &id).await?
        } else {
            plan_reset(cluster, parsed, &id, partitions_to_reset(cluster, parsed, &id).await?).await?
        };
        // Without a reset, deleting the changelogs would only lose the application's state.
        if let Some(group) = group.filter(|_| !plan.is_empty()) {
            internal.extend(topics_to_delete(parsed, &group)?);
        }
        plans.insert(id, plan);
    }
    // Change nothing until every group is planned, so that a planning error leaves all groups as they were.
    if parsed.has("execute") {
        for (id, plan) in plans.iter().filter(|(_, plan)| !plan.is_empty()) {
            groups::commit(cluster, id, plan).await?;
        }
        delete_topics(cluster, internal.iter()).await?;
    }
    if parsed.has("export") {
        print_data(&reset_csv(&plans, only_group.is_none()))
    } else {
        print_text(&reset_table(&plans))
    }
}

async fn partitions_to_reset(cluster: &Cluster, parsed: &ParsedArgs, id: &str) -> Result<Vec<TopicPartition>, Failure> {
    if parsed.has("all-input-topics") {
        return Ok(committed_sources(cluster, id).await?);
    }
    let named = partition_args::resolve(cluster, parsed.values("input-topic")).await?;
    let committed = fetch_committed(cluster, id, None).await?;
    if named.iter().all(|partition| committed.contains_key(partition)) {
        return Ok(named);
    }
    print_group_error(&format!("One or more topics are not part of the group '{id}'.")).map(|()| Vec::new())
}

/// The partitions of the group's source topics in which it has committed offsets.
async fn committed_sources(cluster: &Cluster, id: &str) -> Result<Vec<TopicPartition>, ClientError> {
    let group = streams_groups::describe(cluster, id).await?;
    let sources: BTreeSet<&str> =
        group.subtopologies().flat_map(|subtopology| &subtopology.source_topics).map(String::as_str).collect_set();
    Ok(fetch_committed(cluster, id, None).await?.into_keys().filter(|key| sources.contains(&*key.topic)).collect())
}

fn reset_table(plans: &BTreeMap<String, Plan>) -> String {
    if plans.is_empty() {
        return "\n".to_owned();
    }
    let [groups, topics, partitions, offsets] = plan_cells(plans);
    paragraph(&[
        Column::fixed("GROUP", 30, groups),
        Column::fixed("TOPIC", 30, topics),
        Column::fixed("PARTITION", 10, partitions),
        Column::fixed("NEW-OFFSET", 15, offsets),
    ])
}

pub(super) async fn delete_offsets(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let id = parsed.required("group")?;
    if !parsed.has("all-input-topics") {
        return delete_topic_offsets(cluster, id, parsed.values("input-topic").collect()).await;
    }
    let partitions = committed_sources(cluster, id).await?;
    let names: Vec<String> = partitions.iter().map(|key| format!("{}:{}", key.topic, key.partition)).collect();
    delete_topic_offsets(cluster, id, names.iter().map(String::as_str).collect()).await
}
