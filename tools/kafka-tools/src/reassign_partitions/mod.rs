//! `kafka-reassign-partitions`: option validation, `--list`, and helpers shared by the actions.

mod dir_moves;
mod execute;
mod generate;
mod plan;
mod throttles;
mod verify;

use std::collections::{BTreeMap, BTreeSet};

use client::{ClientError, Cluster, TopicPartition};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use toolkit::admin::configs::{self, ResourceType};
use toolkit::admin::{nodes, reassignments};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{commas, print_text};

use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_CONTROLLER, cluster_endpoint, errors, joined, to_java_failure};

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to"),
    BOOTSTRAP_CONTROLLER,
    value("command-config", "file", "Client properties file"),
    switch("generate", "Generate a candidate partition reassignment"),
    switch("execute", "Start the reassignment"),
    switch("verify", "Check whether the reassignment has completed"),
    switch("cancel", "Cancel an active reassignment"),
    switch("list", "List active reassignments"),
    value("reassignment-json-file", "file", "JSON file with the reassignment, in the format that --generate prints"),
    value(
        "topics-to-move-json-file",
        "file",
        r#"--generate: JSON file such as {"topics":[{"topic":"t"}],"version":1}"#,
    ),
    value("broker-list", "1,2", "--generate: the brokers to assign the partitions to"),
    switch("disable-rack-aware", "--generate: disable rack-aware assignment"),
    switch("additional", "--execute: proceed even if other reassignments are active"),
    switch("disallow-replication-factor-change", "--execute: reject changes to the replication factor"),
    switch("preserve-throttles", "--verify, --cancel: do not remove throttles"),
    value(
        "throttle",
        "bytes/s",
        "--execute: replication throttle per broker, until --verify finds the reassignment complete",
    ),
    value(
        "replica-alter-log-dirs-throttle",
        "bytes/s",
        "--execute: throttle per broker for moves between log directories, until --verify finds them complete",
    ),
    value("timeout", "ms", "--execute, --cancel: how long to wait for log directory moves to start (default 10000)"),
];

const ACTIONS: [&str; 5] = ["generate", "execute", "verify", "cancel", "list"];
/// Each action with its required and optional flags.
const FLAGS_BY_ACTION: [(&str, &[&str], &[&str]); 5] = [
    ("generate", &["topics-to-move-json-file", "broker-list"], &["bootstrap-server", "disable-rack-aware"]),
    (
        "execute",
        &["reassignment-json-file"],
        &[
            "bootstrap-server",
            "additional",
            "throttle",
            "replica-alter-log-dirs-throttle",
            "timeout",
            "disallow-replication-factor-change",
        ],
    ),
    ("verify", &["reassignment-json-file"], &["bootstrap-server", "preserve-throttles"]),
    (
        "cancel",
        &["reassignment-json-file"],
        &["bootstrap-server", "bootstrap-controller", "preserve-throttles", "timeout"],
    ),
    ("list", &[], &["bootstrap-server", "bootstrap-controller"]),
];
const LEADER_RATE_KEY: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE_KEY: &str = "follower.replication.throttled.rate";
const LOG_DIR_RATE_KEY: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const BROKER_THROTTLES: [&str; 3] = [LEADER_RATE_KEY, FOLLOWER_RATE_KEY, LOG_DIR_RATE_KEY];
const LEADER_REPLICAS_KEY: &str = "leader.replication.throttled.replicas";
const FOLLOWER_REPLICAS_KEY: &str = "follower.replication.throttled.replicas";
const TOPIC_THROTTLES: [&str; 2] = [LEADER_REPLICAS_KEY, FOLLOWER_REPLICAS_KEY];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let action = validate_options(parsed)?;
    let result = match action {
        "generate" => generate::run(parsed).await,
        "execute" => execute::run(parsed).await,
        "verify" => verify::run(parsed).await,
        "cancel" => execute::cancel(parsed).await,
        _ => list(parsed).await,
    };
    // Print the error to standard output, as Kafka's tool does. Print Ottla's suggested fix to standard error, so that
    // standard output stays the same as Kafka's.
    match result {
        Err(failure @ (Failure::Input(_) | Failure::Client(_) | Failure::Exception(_))) => {
            print_text(&format!("Error: {}\n", errors::message(&failure)))?;
            eprint!("{}", failure.remedy_line());
            Err(Failure::AlreadyReported)
        }
        result => result,
    }
}

/// Validates the combination of options and returns the action.
fn validate_options(parsed: &ParsedArgs) -> Result<&'static str, Failure> {
    let listed = ACTIONS.map(|action| format!("--{action}")).join(", ");
    let action = super::require_one_action(parsed, &ACTIONS, &listed)?;
    match (parsed.has("bootstrap-server"), parsed.has("bootstrap-controller")) {
        (true, true) => {
            return Err(Failure::Usage(
                "Please don't specify both --bootstrap-server and --bootstrap-controller".into(),
            ));
        }
        (false, false) => {
            return Err(Failure::Usage("Please specify either --bootstrap-server or --bootstrap-controller".into()));
        }
        _ => {}
    }
    let permitted = FLAGS_BY_ACTION.iter().find(|(name, ..)| *name == action);
    let (_, required, optional) = permitted.expect("every action has a row");
    required.iter().try_for_each(|flag| parsed.required(flag).map(|_| ()))?;
    let is_permitted =
        |name: &str| name == action || name == "command-config" || required.contains(&name) || optional.contains(&name);
    match FLAGS.iter().find(|flag| parsed.has(flag.name) && !is_permitted(flag.name)) {
        Some(flag) => {
            let name = flag.name;
            Err(Failure::Usage(format!("Option \"[{name}]\" can't be used with action \"[{action}]\"")))
        }
        None => Ok(action),
    }
}

async fn list(parsed: &ParsedArgs) -> Outcome {
    let moves =
        reassignments::list(cluster_endpoint(parsed).await?.connection(), None).await.map_err(to_java_failure)?;
    if moves.is_empty() {
        return print_text("No partition reassignments found.\n");
    }
    print_text("Current partition reassignments:\n")?;
    moves.iter().try_for_each(|(topic_partition, state)| {
        let changed = |label: &str, replicas: &[i32]| match replicas {
            [] => String::new(),
            replicas => format!(" {label}: {}.", commas(replicas)),
        };
        let (adding, removing) =
            (changed("adding", &state.adding_replicas), changed("removing", &state.removing_replicas));
        print_text(&format!("{topic_partition}: replicas: {}.{adding}{removing}\n", commas(&state.replicas)))
    })
}

/// Returns the replicas of every partition of the given topics. Fails if a topic does not exist.
async fn current_replicas(
    cluster: &Cluster,
    topics: &BTreeSet<&str>,
) -> Result<BTreeMap<TopicPartition, Vec<i32>>, Failure> {
    let mut replicas = BTreeMap::new();
    for name in topics {
        let topic = cluster.topic(name).await.map_err(|error| match error.code() {
            Some(code @ ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                java_exception_failure(code, format!("Topic {name} not found."))
            }
            _ => to_java_failure(error),
        })?;
        let partitions = topic.partitions.iter();
        replicas.extend(
            partitions.map(|found| (TopicPartition::new(topic.name.clone(), found.index), found.replicas.clone())),
        );
    }
    Ok(replicas)
}

fn java_exception_failure(code: ErrorCode, message: String) -> Failure {
    let error = ClientError::Kafka { what: String::new(), code, message: Some(message) };
    Failure::Input(errors::exception(&error))
}

/// Removes the replication throttles from all brokers and from the topics in the plan.
async fn clear_throttles(cluster: &Cluster, assignments: &[plan::PartitionAssignment]) -> Outcome {
    let mut brokers: BTreeSet<i32> =
        nodes::describe(cluster).await?.brokers.iter().map(|broker| broker.broker_id).collect_set();
    let running = brokers.clone();
    brokers.extend(assignments.iter().flat_map(|assignment| &assignment.replicas));
    let plural = |count: usize| if count == 1 { "" } else { "s" };
    let broker_list = joined(brokers.iter(), ",");
    print_text(&format!("Clearing broker-level throttles on broker{} {broker_list}\n", plural(brokers.len())))?;
    let deletions = |keys: &[&str]| keys.iter().map(|key| (key.to_string(), None)).collect::<Vec<configs::Change>>();
    // A broker that is down keeps its rates. They have no effect once the topics list no throttled replicas.
    // Controllers cannot tell which brokers are down, but can alter any broker's configs.
    for broker in if cluster.is_controllers() { &brokers } else { &running } {
        let changes = deletions(&BROKER_THROTTLES);
        configs::alter(cluster, ResourceType::Broker, &broker.to_string(), changes, false)
            .await
            .map_err(to_java_failure)?;
    }
    let mut topics: Vec<&str> = Vec::new();
    for assignment in assignments {
        if !topics.contains(&&*assignment.topic_partition.topic) {
            topics.push(&assignment.topic_partition.topic);
        }
    }
    print_text(&format!("Clearing topic-level throttles on topic{} {}\n", plural(topics.len()), topics.join(",")))?;
    for topic in topics {
        configs::alter(cluster, ResourceType::Topic, topic, deletions(&TOPIC_THROTTLES), false)
            .await
            .map_err(to_java_failure)?;
    }
    Ok(())
}
