//! `ottla topic`: create, list, describe and delete topics.

pub(crate) mod apply;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io::IsTerminal;
use std::num::NonZeroUsize;

use clap::{Args, Subcommand};
use client::{ClientError, Cluster, PartitionMetadata, StartOffset, TopicMetadata, TopicPartition, list_offsets};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use serde::Serialize;
use serde_json::json;
use toolkit::admin::configs::{self, ResourceType};
use toolkit::admin::topics::{self, BROKER_DEFAULT};
use toolkit::admin::{delete_records, partial_queries};
use toolkit::error::{Failure, Outcome, add_failure};
use toolkit::table::Table;
use toolkit::terminal_output::{Format, OutputArgs, Results, commas, or_empty, print_as, print_result, print_text};
use toolkit::value_parsers::config_entry;

use self::apply::TopicApplyArgs;
use crate::quorum_loss::warn_if_stale;
use crate::reassignment::{self, WaitArgs};

/// The maximum number of topics that `topic list` warns about by name.
const WARNINGS_MAX: usize = 10;

#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// Create a topic
    Create(TopicCreateArgs),
    /// List topics
    #[command(visible_alias = "ls")]
    List(TopicListArgs),
    /// Show the partitions, leaders, ISRs, offsets and configuration of topics
    Describe(TopicDescribeArgs),
    /// Increase the partition count of a topic
    #[command(visible_alias = "add-partitions")]
    Grow(TopicGrowArgs),
    /// Change the configuration, partition count or replication factor of a topic
    Alter(TopicAlterArgs),
    /// Delete records from a topic without deleting the topic
    #[command(visible_alias = "delete-records")]
    Purge(TopicPurgeArgs),
    /// Delete topics and all their records
    #[command(visible_alias = "rm")]
    Delete(TopicDeleteArgs),
    /// Create and update topics from YAML or JSON files (Strimzi KafkaTopic resources, or a `topics:` list)
    Apply(TopicApplyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct TopicCreateArgs {
    /// Topic name
    pub(crate) name: String,
    /// Number of partitions [default: the broker's num.partitions]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: Option<i32>,
    /// Replication factor [default: the broker's default.replication.factor]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replication_factor: Option<i16>,
    /// Set a topic config, such as retention.ms=7d or segment.bytes=1GiB (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = config_entry)]
    pub(crate) config: Vec<String>,
    /// Do not fail if the topic already exists
    #[arg(long)]
    pub(crate) if_not_exists: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TopicListArgs {
    /// Include internal topics
    #[arg(long)]
    pub(crate) internal: bool,
    /// Add a STATUS column that counts offline and under-replicated partitions [default: only on a terminal]
    #[arg(long)]
    pub(crate) status: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TopicDescribeArgs {
    /// Topic names
    #[arg(required = true, value_name = "NAME")]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TopicGrowArgs {
    /// Topic name
    pub(crate) name: String,
    /// New total partition count; this changes which partition a key maps to
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: i32,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
#[command(mut_group("WaitArgs", |group| group.requires("replication_factor")))]
pub(crate) struct TopicAlterArgs {
    /// Topic name
    pub(crate) name: String,
    /// Increase the partition count to N; this changes which partition a key maps to
    #[arg(short, long, value_name = "N", group = "change", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: Option<i32>,
    /// Set a topic config, such as retention.ms=7d (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE", group = "change", value_parser = config_entry)]
    pub(crate) config: Vec<String>,
    /// Reset a topic config to its default (repeatable)
    #[arg(long, value_name = "KEY", group = "change")]
    pub(crate) delete_config: Vec<String>,
    /// Add or remove replicas, so that every partition has N
    #[arg(short, long, value_name = "N", group = "change")]
    pub(crate) replication_factor: Option<NonZeroUsize>,
    #[command(flatten)]
    pub(crate) wait: WaitArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TopicPurgeArgs {
    /// Topic name
    pub(crate) name: String,
    /// Delete records only from this partition
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    pub(crate) partition: Option<i32>,
    /// Delete only the records before this offset
    #[arg(long, value_name = "OFFSET", requires = "partition", value_parser = clap::value_parser!(i64).range(0..))]
    pub(crate) before: Option<i64>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TopicDeleteArgs {
    /// Topic names
    #[arg(required = true, value_name = "NAME")]
    pub(crate) names: Vec<String>,
    /// Do not fail if a topic does not exist
    #[arg(long)]
    pub(crate) if_exists: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

pub(crate) async fn run(cluster: &Cluster, subcommand: &TopicCommand) -> Outcome {
    match subcommand {
        TopicCommand::Create(args) => create(cluster, args).await,
        TopicCommand::List(args) => list(cluster, args).await,
        TopicCommand::Describe(args) => describe(cluster, args).await,
        TopicCommand::Grow(args) => grow(cluster, args).await,
        TopicCommand::Alter(args) => alter(cluster, args).await,
        TopicCommand::Purge(args) => purge(cluster, args).await,
        TopicCommand::Delete(args) => delete(cluster, args).await,
        TopicCommand::Apply(args) => apply::run(cluster, args).await,
    }
}

async fn create(cluster: &Cluster, args: &TopicCreateArgs) -> Outcome {
    let config = |text: &String| {
        let (name, value) = text.split_once('=').unwrap_or((text, ""));
        CreatableTopicConfig { name: name.trim().into(), value: Some(value.into()) }
    };
    let topic = CreatableTopic {
        name: args.name.clone(),
        num_partitions: args.partitions.unwrap_or(BROKER_DEFAULT.into()),
        replication_factor: args.replication_factor.unwrap_or(BROKER_DEFAULT),
        configs: args.config.iter().map(config).collect(),
        ..Default::default()
    };
    let topic = match topics::create(cluster, topic, false).await {
        Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) && args.if_not_exists => {
            let result = json!({ "name": args.name, "created": false });
            return print_result(args.output, &result, &format!("topic {} already exists\n", args.name));
        }
        created => created?,
    };
    let mut line = format!("created topic {}", topic.name);
    if topic.num_partitions > 0 {
        let (partitions, replicas) = (topic.num_partitions, topic.replication_factor);
        let plural = |count: i32| if count == 1 { "" } else { "s" };
        line.push_str(&format!(
            " with {partitions} partition{} and {replicas} replica{}",
            plural(partitions),
            plural(replicas.into())
        ));
    }
    let result = json!({
        "name": topic.name,
        "created": true,
        "partitions": (topic.num_partitions > 0).then_some(topic.num_partitions),
        "replication_factor": (topic.replication_factor > 0).then_some(topic.replication_factor),
    });
    print_result(args.output, &result, &format!("{line}\n"))
}

#[derive(Serialize)]
struct ListedTopic {
    name: String,
    partitions: usize,
    replication_factor: usize,
    internal: bool,
    offline_partitions: usize,
    under_replicated_partitions: usize,
    /// True if the cluster has no active controller, so the offline and under-replicated counts may be out of date.
    stale: bool,
}

impl ListedTopic {
    fn problem(&self) -> Option<String> {
        let counts = [(self.offline_partitions, "offline"), (self.under_replicated_partitions, "under-replicated")];
        let problems: Vec<String> =
            counts.iter().filter(|(count, _)| *count > 0).map(|(count, state)| format!("{count} {state}")).collect();
        (!problems.is_empty()).then(|| problems.join(", "))
    }
}

async fn list(cluster: &Cluster, args: &TopicListArgs) -> Outcome {
    let stale = warn_if_stale(cluster).await;
    let mut topics = Vec::new();
    for topic in cluster.topics(None).await? {
        let topic = topic?;
        if !topic.is_internal || args.internal {
            let with_leader = || topic.partitions.iter().filter(|partition| partition.leader.is_some());
            topics.push(ListedTopic {
                name: topic.name.to_string(),
                partitions: topic.partitions.len(),
                replication_factor: replication_factor(&topic),
                internal: topic.is_internal,
                offline_partitions: topic.partitions.len() - with_leader().count(),
                under_replicated_partitions: with_leader()
                    .filter(|partition| partition.isr.len() < partition.replicas.len())
                    .count(),
                stale,
            });
        }
    }
    topics.order_by(|a, b| a.name.cmp(&b.name));
    // Scripts expect three columns, so piped output has the STATUS column only on request.
    let has_status = args.status || std::io::stdout().is_terminal();
    print_as(args.output, &topics, |topics| {
        let headings = ["NAME", "PARTITIONS", "REPLICAS", "STATUS"];
        let mut table = Table::new(if has_status { &headings } else { &headings[..3] });
        for topic in topics {
            let status = topic.problem().unwrap_or_else(|| if stale { "unknown" } else { "ok" }.to_owned());
            table.row([topic.name.clone(), topic.partitions.to_string(), topic.replication_factor.to_string(), status]);
        }
        table.to_string()
    })?;
    if !has_status {
        topics.order_by_key(|topic| (topic.internal, topic.offline_partitions == 0));
        let mut problems = topics.iter().filter_map(|topic| Some((topic, topic.problem()?)));
        for (topic, problem) in problems.by_ref().take(WARNINGS_MAX) {
            eprintln!("ottla: warning: topic {}: {problem} of {} partitions", topic.name, topic.partitions);
        }
        if let more @ 1.. = problems.count() {
            eprintln!("ottla: warning: {more} more topics are affected; add --status to see all");
        }
    }
    Ok(())
}

fn replication_factor(topic: &TopicMetadata) -> usize {
    topic.partitions.first().map_or(0, |partition| partition.replicas.len())
}

#[derive(Serialize)]
struct DescribedTopic {
    name: String,
    topic_id: Option<String>,
    internal: bool,
    replication_factor: usize,
    /// The topic's config overrides.
    configs: BTreeMap<String, Option<String>>,
    partitions: Vec<DescribedPartition>,
}

#[derive(Serialize)]
struct DescribedPartition {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    /// The eligible leader replicas: not in the ISR, but known to have all committed records, so they can be elected
    /// when the ISR is empty (KIP-966).
    elr: Vec<i32>,
    first_offset: Option<i64>,
    next_offset: Option<i64>,
}

async fn describe(cluster: &Cluster, args: &TopicDescribeArgs) -> Outcome {
    warn_if_stale(cluster).await;
    let mut topics = Vec::new();
    for name in &args.names {
        topics.push(describe_one(cluster, name).await?);
    }
    print_as(args.output, &topics, |topics| topics.iter().map(format_description).collect::<Vec<_>>().join("\n"))
}

async fn describe_one(cluster: &Cluster, name: &str) -> Result<DescribedTopic, ClientError> {
    let topic = cluster.topic(name).await?;
    let all: Vec<_> = topic.all_partitions().collect();
    let partial_queries::PartialOffsets { found: end_offsets, unavailable } =
        partial_queries::offsets(cluster, &all, StartOffset::Latest).await?;
    if !unavailable.is_empty() {
        eprintln!("ottla: warning: offsets are unknown: {}", partial_queries::unavailable_message(&unavailable));
    }
    let partitions: Vec<_> = end_offsets.keys().cloned().collect();
    let start_offsets = list_offsets(cluster, &partitions, StartOffset::Earliest).await?;

    let mut elrs = elrs(cluster, name).await?;
    let partition = |partition: &PartitionMetadata| {
        let topic_partition = TopicPartition::new(topic.name.clone(), partition.index);
        DescribedPartition {
            partition: partition.index,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            replicas: partition.replicas.clone(),
            isr: partition.isr.clone(),
            elr: elrs.remove(&partition.index).unwrap_or_default(),
            first_offset: start_offsets.get(&topic_partition).copied(),
            next_offset: end_offsets.get(&topic_partition).copied(),
        }
    };
    Ok(DescribedTopic {
        name: topic.name.to_string(),
        topic_id: (!topic.id.is_zero()).then(|| topic.id.to_string()),
        internal: topic.is_internal,
        replication_factor: replication_factor(&topic),
        configs: match configs::topic_overrides(cluster, name).await {
            // Show no configs: a user with the Describe permission on a topic may lack DescribeConfigs.
            Err(error) if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => BTreeMap::new(),
            configs => configs?,
        },
        partitions: topic.partitions.iter().map(partition).collect(),
    })
}

/// Returns the eligible leader replicas by partition, where the cluster reports them.
async fn elrs(cluster: &Cluster, name: &str) -> Result<BTreeMap<i32, Vec<i32>>, ClientError> {
    let topics = match topics::describe(cluster, &[name.to_owned()]).await {
        Err(ClientError::Unsupported { .. }) => return Ok(BTreeMap::new()),
        described => described?,
    };
    let partitions = topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(partitions
        .filter_map(|partition| Some((partition.partition_index, partition.eligible_leader_replicas?)))
        .collect_map())
}

fn format_description(topic: &DescribedTopic) -> String {
    let mut text = format!("topic {}", topic.name);
    let configs: Vec<String> =
        topic.configs.iter().map(|(name, value)| format!("{name}={}", value.as_deref().unwrap_or("?"))).collect();
    let id = topic.topic_id.as_ref().map(|id| format!("id {id}"));
    let internal = topic.internal.then(|| "internal".to_string());
    for part in id.into_iter().chain(internal).chain(configs) {
        // Writing to a string cannot fail.
        let _ = write!(text, "  {part}");
    }
    let mut table =
        Table::new(&["PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "ELR", "START-OFFSET", "END-OFFSET"]);
    for partition in &topic.partitions {
        table.row([
            partition.partition.to_string(),
            or_empty(partition.leader),
            or_empty(Some(partition.leader_epoch).filter(|epoch| *epoch >= 0)),
            commas(&partition.replicas),
            commas(&partition.isr),
            commas(&partition.elr),
            or_empty(partition.first_offset),
            or_empty(partition.next_offset),
        ]);
    }
    format!("{text}\n{table}")
}

async fn grow(cluster: &Cluster, args: &TopicGrowArgs) -> Outcome {
    topics::add_partitions(cluster, &args.name, args.partitions, None, false).await?;
    let result = json!({ "name": args.name, "partitions": args.partitions });
    print_result(args.output, &result, &format!("topic {} now has {} partitions\n", args.name, args.partitions))
}

async fn alter(cluster: &Cluster, args: &TopicAlterArgs) -> Outcome {
    let set = args.config.iter().filter_map(|entry| entry.split_once('='));
    let set = set.map(|(key, value)| (key.trim().to_owned(), Some(value.trim().to_owned())));
    let changes: Vec<_> = set.chain(args.delete_config.iter().map(|key| (key.clone(), None))).collect();
    if let Some(factor) = args.replication_factor {
        reassignment::replication_factor::validate(cluster, &args.name, factor).await?;
    }
    let (name, is_text) = (&args.name, args.output.output == Format::Table);
    if let Some(partitions) = args.partitions.filter(|_| !changes.is_empty()) {
        topics::add_partitions(cluster, name, partitions, None, true).await?;
    }
    // This has only the changes that were made, because a later one may still fail.
    let mut result = json!({ "name": name });
    let mut report = |field: &str, value: serde_json::Value, line: String| {
        result[field] = value;
        if is_text { print_text(&(line + "\n")) } else { Ok(()) }
    };
    let outcome: Outcome = async {
        // Alter the configuration first, because it may be rejected and added partitions cannot be removed.
        if !changes.is_empty() {
            configs::alter(cluster, ResourceType::Topic, name, changes.clone(), false).await?;
            report("configs", json!(ordered::map(changes)), format!("updated the configuration of topic {name}"))?;
        }
        if let Some(partitions) = args.partitions {
            topics::add_partitions(cluster, name, partitions, None, false).await?;
            report("partitions", json!(partitions), format!("topic {name} now has {partitions} partitions"))?;
        }
        let Some(factor) = args.replication_factor else { return Ok(()) };
        let line = reassignment::replication_factor::run(cluster, name, factor, args.wait).await?;
        report("replication_factor", json!(factor), line)
    }
    .await;
    result["complete"] = json!(outcome.is_ok() && (args.replication_factor.is_none() || !args.wait.no_wait));
    let printed = print_result(args.output, &result, "");
    outcome.and(printed)
}

async fn purge(cluster: &Cluster, args: &TopicPurgeArgs) -> Outcome {
    let topic = cluster.topic_from_connected_broker(&args.name).await?;
    if topic.is_internal {
        return Err(Failure::Input(format!("topic {} is internal, so only the brokers delete its records", args.name)));
    }
    let mut partitions: Vec<_> = topic.all_partitions().collect();
    if let Some(partition) = args.partition {
        partitions.retain(|topic_partition| topic_partition.partition == partition);
        if partitions.is_empty() {
            ClientError::check(format!("{}-{partition}", args.name), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None)?;
        }
    }
    let before = partitions
        .into_iter()
        .map(|topic_partition| (topic_partition, args.before.unwrap_or(delete_records::ALL)))
        .collect_map();
    let (mut outcome, mut results) = (Ok(()), Results::new(args.output));
    let deletion = delete_records::delete(cluster, Some(topic), before).await;
    if let Some(error) = deletion.connection_error {
        add_failure(&mut outcome, error);
    }
    for (topic_partition, result) in deletion.low_watermarks {
        match result {
            Ok(start_offset) => results.add(
                json!({ "topic": args.name, "partition": topic_partition.partition, "first_offset": start_offset }),
                &format!("{topic_partition} now starts at offset {start_offset}"),
            )?,
            Err(ClientError::Kafka { what, code, message: None }) => {
                let message = explain_purge_error(code).map(str::to_owned);
                add_failure(&mut outcome, ClientError::Kafka { what, code, message });
            }
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    results.finish(outcome)
}

/// A DeleteRecords response has no messages.
fn explain_purge_error(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::POLICY_VIOLATION => {
            Some("the topic has ottla.deletion.protection, or cleanup.policy=compact, or is a read-only mirror")
        }
        ErrorCode::UNKNOWN_TOPIC_ID => Some("the topic was deleted and created again; the new topic keeps its records"),
        ErrorCode::OFFSET_NOT_AVAILABLE => {
            Some("its new leader does not know the end offset yet; try again, or use --before")
        }
        ErrorCode::REQUEST_TIMED_OUT => {
            Some("the records may be deleted, but a replica has not confirmed it; it may be down, or its disk full")
        }
        _ => None,
    }
}

async fn delete(cluster: &Cluster, args: &TopicDeleteArgs) -> Outcome {
    let (mut outcome, mut results) = (Ok(()), Results::new(args.output));
    for (name, result) in topics::delete(cluster, &args.names).await? {
        match result {
            Ok(()) => results.add(json!({ "name": name, "deleted": true }), &format!("deleted topic {name}"))?,
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) && args.if_exists => {
                results.add(json!({ "name": name, "deleted": false }), &format!("topic {name} does not exist"))?;
            }
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    results.finish(outcome)
}
