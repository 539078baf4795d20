//! `kafka-topics`: creates, lists, describes, alters and deletes topics.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use client::{ClientError, Cluster, TopicPartition};
use ordered::CollectOrdered;
use protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use protocol::messages::describe_configs::DescribeConfigsResult;
use protocol::messages::describe_topic_partitions::{
    DescribeTopicPartitionsResponsePartition as Partition, DescribeTopicPartitionsResponseTopic as Topic,
};
use protocol::messages::list_partition_reassignments::OngoingPartitionReassignment;
use protocol::{ErrorCode, Uuid};
use toolkit::admin::topics::{BROKER_DEFAULT, TopicListing};
use toolkit::admin::{configs, nodes, reassignments, topics};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{commas, print_text};
use toolkit::topic_pattern::TopicPattern;

use super::errors::message;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, require_one_action};

type Reassignments = BTreeMap<TopicPartition, OngoingPartitionReassignment>;

/// The options that filter the partitions shown by `--describe`.
const PARTITION_FILTERS: [&str; 4] =
    ["under-replicated-partitions", "unavailable-partitions", "under-min-isr-partitions", "at-min-isr-partitions"];

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    switch("list", "List topics, one per line"),
    switch("create", "Create a topic"),
    switch("delete", "Delete topics"),
    switch("alter", "Increase the number of partitions of topics"),
    switch("describe", "Describe the partitions and configuration of topics"),
    value("topic", "name", "Topic name; a regular expression, except with --create"),
    value("topic-id", "id", "With --describe, the topic ID"),
    value("config", "key=value", "Configuration override for the new topic; can be repeated"),
    value("delete-config", "key", "Accepted for compatibility with Kafka before 4.0; use kafka-configs instead"),
    value("partitions", "n", "Number of partitions (default: the broker's num.partitions)"),
    value("replication-factor", "n", "Replication factor (default: the broker's default.replication.factor)"),
    value("replica-assignment", "list", "Broker IDs for the replicas of each partition, such as 1:2,2:3"),
    switch(PARTITION_FILTERS[0], "With --describe, show only under-replicated partitions"),
    switch(PARTITION_FILTERS[1], "With --describe, show only partitions without a leader"),
    switch(PARTITION_FILTERS[2], "With --describe, show only partitions whose ISR is smaller than min.insync.replicas"),
    switch(PARTITION_FILTERS[3], "With --describe, show only partitions whose ISR size equals min.insync.replicas"),
    switch("topics-with-overrides", "With --describe, show only topics with configuration overrides"),
    switch("if-exists", "Do nothing if the topic does not exist"),
    switch("if-not-exists", "Do nothing if the topic already exists"),
    switch("exclude-internal", "Exclude internal topics"),
    value("partition-size-limit-per-response", "n", "No effect: all pages of the response are always combined"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let actions = ["create", "list", "alter", "describe", "delete"];
    let action = require_one_action(parsed, &actions, "--list, --describe, --create, --alter or --delete")?;
    validate_options(parsed)?;
    let result = match connect(parsed).await {
        Ok(cluster) => match action {
            "create" => create(&cluster, parsed).await,
            "list" => list(&cluster, parsed).await,
            "alter" => alter(&cluster, parsed).await,
            "describe" => describe(&cluster, parsed).await,
            _ => delete(&cluster, parsed).await,
        },
        Err(failure) => Err(failure),
    };
    match result {
        // Kafka's tool writes this error to standard output.
        Err(failure @ (Failure::Client(_) | Failure::Input(_))) => {
            print_text(&format!("Error while executing topic command : {}\n", message(&failure)))?;
            eprint!("{}", failure.remedy_line());
            Err(Failure::AlreadyReported)
        }
        result => result,
    }
}

/// Validates the combination of options.
fn validate_options(parsed: &ParsedArgs) -> Outcome {
    if !parsed.has("bootstrap-server") {
        return Err(Failure::Usage("--bootstrap-server must be specified".into()));
    }
    if !parsed.has("list") && !parsed.has("describe") {
        parsed.ensure_present("topic")?;
    }
    if parsed.has("alter") {
        if parsed.has("config") {
            return Err(Failure::Usage(
                "Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" (To alter \
                 topic configurations, the kafka-configs tool can be used.)"
                    .into(),
            ));
        }
        parsed.ensure_present("partitions")?;
    }
    if parsed.has("delete-config") {
        eprintln!("--delete-config has no effect; use kafka-configs --alter --delete-config instead");
    }
    parsed.excludes("config", &["delete", "describe", "list"])?;
    parsed.excludes("partitions", &["delete", "describe", "list"])?;
    parsed.excludes("replication-factor", &["alter", "delete", "describe", "list"])?;
    parsed.excludes("replica-assignment", &["delete", "describe", "list"])?;
    if parsed.has("create") {
        parsed.excludes("replica-assignment", &["partitions", "replication-factor"])?;
    }
    for filter in PARTITION_FILTERS {
        parsed.excludes(filter, &["alter", "create", "delete", "list", "topics-with-overrides"])?;
    }
    parsed.excludes("topics-with-overrides", &["alter", "create", "delete", "list"])?;
    parsed.excludes("if-exists", &["create", "list"])?;
    parsed.excludes("if-not-exists", &["alter", "delete", "describe", "list"])?;
    parsed.excludes("exclude-internal", &["alter", "create", "delete"])
}

async fn create(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let name = parsed.required("topic")?;
    let mut settings = Vec::new();
    for text in parsed.values("config") {
        let (key, value) =
            text.split_once('=').filter(|(key, value)| !key.is_empty() && !value.is_empty()).ok_or(Failure::Input(
                "requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\"."
                    .into(),
            ))?;
        settings.push(CreatableTopicConfig { name: key.trim().into(), value: Some(value.trim().into()) });
    }
    let assignment = assignment(parsed)?;
    if name.contains(['.', '_']) {
        print_text(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could \
             collide. To avoid issues it is best to use either, but not both.\n",
        )?;
    }
    let replicas: Option<i32> = parsed.number("replication-factor")?;
    if replicas.is_some_and(|replicas| i16::try_from(replicas).map_or(true, |replicas| replicas < 1)) {
        let text = format!("The replication factor must be between 1 and {} inclusive", i16::MAX);
        return Err(Failure::Input(text));
    }
    let partitions: Option<i32> = parsed.number("partitions")?;
    if partitions.is_some_and(|partitions| partitions < 1) {
        return Err(Failure::Input("The partitions must be greater than 0".into()));
    }
    let replica_assignment = |(index, broker_ids): (usize, Vec<i32>)| CreatableReplicaAssignment {
        partition_index: index as i32,
        broker_ids,
    };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions.unwrap_or(BROKER_DEFAULT.into()),
        replication_factor: replicas.map_or(BROKER_DEFAULT, |replicas| replicas as i16),
        assignments: assignment.into_iter().flatten().enumerate().map(replica_assignment).collect(),
        configs: settings,
    };
    match topics::create(cluster, topic, false).await {
        Ok(_) => print_text(&format!("Created topic {name}.\n")),
        Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) && parsed.has("if-not-exists") => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Parses `--replica-assignment` into the broker IDs of each partition.
fn assignment(parsed: &ParsedArgs) -> Result<Option<Vec<Vec<i32>>>, Failure> {
    let Some(text) = parsed.value("replica-assignment")?.filter(|text| !text.is_empty()) else { return Ok(None) };
    let mut partitions: Vec<Vec<i32>> = Vec::new();
    for (index, list) in text.split(',').enumerate() {
        let number = |id: &str| id.trim().parse::<i32>();
        let brokers: Result<Vec<i32>, _> = list.split(':').map(number).collect();
        let brokers = brokers.map_err(|_| Failure::Input(format!("For input string: \"{list}\"")))?;
        let mut seen = BTreeSet::new();
        let duplicates: Vec<i32> = brokers.iter().copied().filter(|id| !seen.insert(*id)).collect();
        if !duplicates.is_empty() {
            let text = format!("Partition replica lists may not contain duplicate entries: {}", commas(&duplicates));
            return Err(Failure::Input(text));
        }
        if partitions.first().is_some_and(|first| first.len() != brokers.len()) {
            let text = format!("Partition {index} has different replication factor: {brokers:?}");
            return Err(Failure::Input(text));
        }
        partitions.push(brokers);
    }
    Ok(Some(partitions))
}

/// Returns the topics selected by `--topic` and `--exclude-internal`, sorted by name.
async fn selected_topics(cluster: &Cluster, parsed: &ParsedArgs) -> Result<Vec<TopicListing>, Failure> {
    let pattern = parsed.value("topic")?.map(TopicPattern::new).transpose()?;
    let excludes_internal = parsed.has("exclude-internal");
    let mut all = topics::list(cluster).await?;
    all.retain(|topic| pattern.as_ref().is_none_or(|pattern| pattern.matches(&topic.name)));
    all.retain(|topic| !(excludes_internal && topic.is_internal));
    Ok(all)
}

/// Fails if a topic was requested and none was found, unless `--if-exists` is set.
fn check_found<T>(found: &[T], kind: &str, requested: Option<&str>, parsed: &ParsedArgs) -> Outcome {
    match requested.filter(|requested| !requested.is_empty() && found.is_empty() && !parsed.has("if-exists")) {
        Some(requested) => Err(Failure::Input(format!("{kind} '{requested}' does not exist as expected"))),
        None => Ok(()),
    }
}

async fn list(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let names: Vec<String> = selected_topics(cluster, parsed).await?.into_iter().map(|topic| topic.name).collect();
    print_text(&format!("{}\n", names.join("\n")))
}

async fn alter(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let count: i32 = parsed.number("partitions")?.unwrap_or_default();
    let assignment = assignment(parsed)?;
    let found = selected_topics(cluster, parsed).await?;
    check_found(&found, "Topic", parsed.value("topic")?, parsed)?;
    // A failure for one topic does not prevent altering the others.
    let mut outcome = Ok(());
    for topic in found {
        let partition_count = cluster.topic(&topic.name).await?.partitions.len();
        let replicas = assignment.as_ref().map(|all| all.iter().skip(partition_count).cloned().collect());
        outcome = outcome.and(topics::add_partitions(cluster, &topic.name, count, replicas, false).await);
    }
    Ok(outcome?)
}

async fn delete(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    let mut found = selected_topics(cluster, parsed).await?;
    let pattern = TopicPattern::new(parsed.required("topic")?)?;
    let is_protected = |topic: &TopicListing| {
        let is_internal = topic.is_internal || topic.name.starts_with("__") || topic.name == "_schemas";
        is_internal && !pattern.contains_literal(&topic.name)
    };
    for topic in found.iter().filter(|topic| is_protected(topic)) {
        eprintln!("{} was not deleted: to delete an internal topic, specify its exact name", topic.name);
    }
    let count = found.len();
    found.retain(|topic| !is_protected(topic));
    if count == found.len() {
        check_found(&found, "Topic", parsed.value("topic")?, parsed)?;
    }
    let names: Vec<String> = found.into_iter().map(|topic| topic.name).collect();
    if names.is_empty() {
        return Ok(());
    }
    for (_, result) in topics::delete(cluster, &names).await? {
        result?;
    }
    Ok(())
}

async fn describe(cluster: &Cluster, parsed: &ParsedArgs) -> Outcome {
    parsed.number::<i32>("partition-size-limit-per-response")?;
    let mut parsed_id = parsed.value("topic-id")?;
    if parsed_id.is_some_and(|id| id.bytes().all(|byte| byte == b'A')) {
        parsed_id = None;
    }
    let found = match parsed_id {
        Some(id) => {
            let uuid: Uuid = id
                .trim_end_matches('=')
                .parse()
                .map_err(|_| Failure::Input(format!("{id} is not a valid topic ID: expected 22 base64 characters")))?;
            let mut all = topics::list(cluster).await?;
            all.retain(|topic| topic.id == uuid);
            check_found(&all, "TopicId", Some(&uuid.to_string()), parsed)?;
            all
        }
        None => {
            let found = selected_topics(cluster, parsed).await?;
            check_found(&found, "Topic", parsed.value("topic")?, parsed)?;
            found
        }
    };
    let names: Vec<String> = found.into_iter().map(|topic| topic.name).collect();
    let live_brokers: BTreeSet<i32> =
        nodes::describe(cluster).await?.brokers.iter().map(|broker| broker.broker_id).collect_set();
    let filters: Vec<&str> = PARTITION_FILTERS.into_iter().filter(|filter| parsed.has(filter)).collect();
    let described = topics::describe(cluster, &names).await?;
    let ongoing = ongoing_reassignments(cluster, &described).await?;
    let mut text = String::new();
    for mut topic in described {
        if parsed_id.is_some() {
            // Hide the eligible leader replicas (ELR) when the topic is selected by ID. Kafka's tool does not show them
            // in that case, because it uses a request whose response lacks those fields.
            let partitions = topic.partitions.iter_mut();
            partitions
                .for_each(|partition| (partition.eligible_leader_replicas, partition.last_known_elr) = (None, None));
        }
        let name = topic.name.clone().unwrap_or_default();
        let settings = configs::describe(cluster, configs::ResourceType::Topic, &name).await?;
        if filters.is_empty() {
            let first = topic.partitions.first();
            let replicas =
                first.map_or(0, |first| replication_factor(first, ongoing.get(&topic_partition(&name, first))));
            write_topic(&mut text, &topic, replicas, &settings, parsed.has("topics-with-overrides"));
        }
        if parsed.has("topics-with-overrides") {
            continue;
        }
        let min_isr = settings.configs.iter().find(|config| config.name == "min.insync.replicas");
        let min_isr = min_isr.and_then(|config| config.value.as_deref()?.parse().ok()).unwrap_or(1);
        for partition in &topic.partitions {
            let reassignment = ongoing.get(&topic_partition(&name, partition));
            if filters.is_empty()
                || filters.iter().any(|filter| matches_filter(filter, partition, reassignment, min_isr, &live_brokers))
            {
                write_partition(&mut text, &name, partition, reassignment);
            }
        }
    }
    print_text(&text)
}

/// Lists the ongoing reassignments of the topics. Returns none if the request is unauthorized or unsupported, so that
/// the rest of the description is still shown.
async fn ongoing_reassignments(cluster: &Cluster, topics: &[Topic]) -> Result<Reassignments, ClientError> {
    let partitions: Vec<TopicPartition> = topics
        .iter()
        .flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|partition| topic_partition(topic.name.as_deref().unwrap_or_default(), partition))
        })
        .collect();
    match reassignments::list(&*cluster.any().await?, Some(&partitions)).await {
        Err(ClientError::Unsupported { .. }) => Ok(Reassignments::new()),
        Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => Ok(Reassignments::new()),
        result => result,
    }
}

fn topic_partition(topic: &str, partition: &Partition) -> TopicPartition {
    TopicPartition::new(topic, partition.partition_index)
}

/// Returns the number of replicas, excluding those that a reassignment is adding.
fn replication_factor(partition: &Partition, reassignment: Option<&OngoingPartitionReassignment>) -> usize {
    partition
        .replica_nodes
        .len()
        .saturating_sub(reassignment.map_or(0, |reassignment| reassignment.adding_replicas.len()))
}

fn matches_filter(
    filter: &str,
    partition: &Partition,
    reassignment: Option<&OngoingPartitionReassignment>,
    min_isr: usize,
    live_brokers: &BTreeSet<i32>,
) -> bool {
    let isr = partition.isr_nodes.len();
    match filter {
        "under-replicated-partitions" => replication_factor(partition, reassignment) > isr,
        "unavailable-partitions" => !live_brokers.contains(&partition.leader_id),
        "under-min-isr-partitions" => partition.leader_id < 0 || isr < min_isr,
        _ => isr == min_isr,
    }
}

fn write_topic(
    text: &mut String,
    topic: &Topic,
    replicas: usize,
    settings: &DescribeConfigsResult,
    only_with_overrides: bool,
) {
    let overrides = settings.configs.iter().filter(|config| config.config_source != configs::source::DEFAULT);
    let overrides: Vec<String> =
        overrides.map(|config| format!("{}={}", config.name, config.value.as_deref().unwrap_or("null"))).collect();
    if only_with_overrides && overrides.is_empty() {
        return;
    }
    // Writing to a string cannot fail.
    let _ = write!(text, "Topic: {}", topic.name.as_deref().unwrap_or_default());
    if !topic.topic_id.is_zero() {
        let _ = write!(text, "\tTopicId: {}", topic.topic_id);
    }
    let _ = writeln!(
        text,
        "\tPartitionCount: {}\tReplicationFactor: {replicas}\tConfigs: {}",
        topic.partitions.len(),
        overrides.join(",")
    );
}

fn write_partition(
    text: &mut String,
    name: &str,
    partition: &Partition,
    reassignment: Option<&OngoingPartitionReassignment>,
) {
    let leader = if partition.leader_id >= 0 { partition.leader_id.to_string() } else { "none".into() };
    let listed = |list: &Option<Vec<i32>>| list.as_deref().map_or_else(|| "N/A".into(), commas);
    let reassignment = reassignment.map_or_else(String::new, |reassignment| {
        let (adding, removing) = (commas(&reassignment.adding_replicas), commas(&reassignment.removing_replicas));
        format!("\tAdding Replicas: {adding}\tRemoving Replicas: {removing}")
    });
    // Writing to a string cannot fail.
    let _ = writeln!(
        text,
        "\tTopic: {name}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}{reassignment}\tElr: {}\tLastKnownElr: {}",
        partition.partition_index,
        commas(&partition.replica_nodes),
        commas(&partition.isr_nodes),
        listed(&partition.eligible_leader_replicas),
        listed(&partition.last_known_elr),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_replicas_are_shown_and_not_counted_as_under_replicated() {
        let partition =
            Partition { leader_id: 1, replica_nodes: vec![1, 3, 2], isr_nodes: vec![1, 2], ..Default::default() };
        let reassignment = OngoingPartitionReassignment {
            replicas: vec![1, 3, 2],
            adding_replicas: vec![3],
            removing_replicas: vec![2],
            ..Default::default()
        };
        let is_under_replicated =
            |reassignment| matches_filter("under-replicated-partitions", &partition, reassignment, 1, &BTreeSet::new());
        assert!(is_under_replicated(None) && !is_under_replicated(Some(&reassignment)));
        let mut text = String::new();
        write_partition(&mut text, "t", &partition, Some(&reassignment));
        let expected = "Replicas: 1,3,2\tIsr: 1,2\tAdding Replicas: 3\tRemoving Replicas: 2\tElr: ";
        assert!(text.contains(expected), "{text}");
    }
}
