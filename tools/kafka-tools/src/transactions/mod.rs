//! `kafka-transactions`: inspects transactions on coordinators and partitions, and aborts hanging transactions
//! (KIP-664, KIP-1152).

mod abort;
mod hanging;
mod producers;

use std::str::FromStr;

use client::TopicPartition;
use protocol::messages::ListTransactionsRequest;
use toolkit::admin::transactions::{self, ANY_DURATION, TransactionDescription};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, value};
use super::table::tabbed;
use super::{COMMAND_CONFIG, connect, joined, subcommand};

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to"),
    COMMAND_CONFIG,
    value("duration-filter", "ms", "list: only transactions running longer than this; a negative value lists all"),
    value(
        "transactional-id-pattern",
        "expression",
        "list: only transactional IDs that fully match this regular expression",
    ),
    value("transactional-id", "id", "describe: the transactional ID"),
    value("topic", "name", "describe-producers, abort, find-hanging: the topic"),
    value("partition", "n", "describe-producers, abort, find-hanging: the partition"),
    value("broker-id", "n", "describe-producers, find-hanging: query this broker instead of the partition leaders"),
    value("start-offset", "offset", "abort: the start offset of the transaction"),
    value("producer-id", "id", "abort: the producer ID; use it with both epochs instead of --start-offset"),
    value("producer-epoch", "n", "abort: the producer's epoch"),
    value("coordinator-epoch", "n", "abort: the coordinator's epoch"),
    value(
        "max-transaction-timeout",
        "minutes",
        "find-hanging: the age after which a transaction counts as hanging (default: 15 minutes)",
    ),
    value("transactionalId", "id", "forceTerminateTransaction: the transactional ID"),
];

/// Each subcommand with the flags that it accepts in addition to the common ones.
const COMMANDS: [(&str, &[&str]); 6] = [
    ("list", &["duration-filter", "transactional-id-pattern"]),
    ("describe", &["transactional-id"]),
    ("describe-producers", &["broker-id", "topic", "partition"]),
    ("abort", &["topic", "partition", "start-offset", "producer-id", "producer-epoch", "coordinator-epoch"]),
    ("find-hanging", &["broker-id", "max-transaction-timeout", "topic", "partition"]),
    ("forceTerminateTransaction", &["transactionalId"]),
];
const COMMON_FLAGS: [&str; 2] = ["bootstrap-server", "command-config"];

/// The placeholder for a missing value.
const NONE: &str = "None";

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    match command(parsed)? {
        "list" => list(parsed).await,
        "describe" => describe(parsed).await,
        "describe-producers" => producers::run(parsed).await,
        "abort" => abort::run(parsed).await,
        "find-hanging" => hanging::run(parsed).await,
        _ => terminate(parsed).await,
    }
}

/// Returns the subcommand, rejecting any argument that it does not accept.
fn command(parsed: &ParsedArgs) -> Result<&'static str, Failure> {
    let command = subcommand(parsed, &COMMANDS.map(|(name, _)| name))?;
    let flags = COMMANDS.iter().filter(|(name, _)| *name == command).flat_map(|(_, flags)| *flags);
    let known: Vec<&str> = flags.chain(&COMMON_FLAGS).copied().collect();
    if let Some(flag) = parsed.first_unknown(&known) {
        return Err(Failure::Usage(format!("error: unrecognized arguments: '--{flag}'")));
    }
    if let Some(argument) = parsed.positional.get(1) {
        return Err(Failure::Usage(format!("error: unrecognized arguments: '{argument}'")));
    }
    required(parsed, "bootstrap-server")?;
    Ok(command)
}

/// Like [`ParsedArgs::required`], with the error wording of Kafka's tools that have subcommands.
fn required<'a>(parsed: &'a ParsedArgs, name: &'a str) -> Result<&'a str, Failure> {
    parsed.value(name)?.ok_or_else(|| missing(name))
}

fn missing(name: &str) -> Failure {
    Failure::Usage(format!("error: argument --{name} is required"))
}

/// Like [`ParsedArgs::number`], with the error wording of Kafka's tools that have subcommands.
fn number<T: FromStr>(parsed: &ParsedArgs, name: &str) -> Result<Option<T>, Failure> {
    let not_a_number =
        |text| Failure::Usage(format!("error: argument --{name}: '{text}' is not a number in the valid range"));
    parsed.value(name)?.map(|text| text.parse().map_err(|_| not_a_number(text))).transpose()
}

/// Returns the partition given by the required `--topic` and `--partition`.
fn topic_partition(parsed: &ParsedArgs) -> Result<TopicPartition, Failure> {
    let topic = required(parsed, "topic")?;
    let partition = number(parsed, "partition")?.ok_or_else(|| missing("partition"))?;
    Ok(TopicPartition::new(topic, partition))
}

/// Prefixes a broker error with the failed operation. Connection errors keep the wording shared by all tools.
fn with_context(context: &str, error: impl Into<Failure>) -> Failure {
    match error.into() {
        Failure::Client(error) if error.code().is_some() => {
            Failure::Input(format!("{context}: {}.", error.kafka_message().trim_end_matches('.')))
        }
        failure => failure,
    }
}

async fn list(parsed: &ParsedArgs) -> Outcome {
    let filter = ListTransactionsRequest {
        duration_filter: number(parsed, "duration-filter")?.unwrap_or(ANY_DURATION),
        transactional_id_pattern: parsed.value("transactional-id-pattern")?.map(str::to_owned),
        ..Default::default()
    };
    let cluster = connect(parsed).await?;
    let listed = transactions::list(&cluster, &filter).await;
    let listed = listed.map_err(|error| with_context("Failed to list transactions", error))?;
    let mut rows = vec![["TransactionalId", "Coordinator", "ProducerId", "TransactionState"].map(str::to_owned)];
    rows.extend(listed.into_iter().map(|(coordinator, listing)| {
        [listing.transactional_id, coordinator.to_string(), listing.producer_id.to_string(), listing.transaction_state]
    }));
    print_text(&tabbed(&rows))
}

async fn describe(parsed: &ParsedArgs) -> Outcome {
    let id = required(parsed, "transactional-id")?;
    let cluster = connect(parsed).await?;
    let described = transactions::describe(&cluster, id).await;
    let context = format!("Failed to describe transaction state of transactional-id `{id}`");
    let (coordinator, described) = described.map_err(|error| with_context(&context, error))?;
    print_text(&format_description(coordinator, &described, now_ms()))
}

fn format_description(coordinator: i32, described: &TransactionDescription, now_ms: i64) -> String {
    let columns = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    let (started, duration) = match described.transaction_start_time_ms {
        ..0 => (NONE.to_string(), NONE.to_string()),
        started_ms => (started_ms.to_string(), now_ms.saturating_sub(started_ms).to_string()),
    };
    let row = [
        coordinator.to_string(),
        described.transactional_id.clone(),
        described.producer_id.to_string(),
        described.producer_epoch.to_string(),
        described.transaction_state.clone(),
        described.transaction_timeout_ms.to_string(),
        started,
        duration,
        joined(pending_partitions(described), ","),
    ];
    tabbed(&[columns.map(str::to_owned), row])
}

/// Returns the partitions that still need a transaction marker.
fn pending_partitions(described: &TransactionDescription) -> impl Iterator<Item = TopicPartition> + '_ {
    described.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| TopicPartition::new(topic.topic.as_str(), *partition))
    })
}

async fn terminate(parsed: &ParsedArgs) -> Outcome {
    let id = required(parsed, "transactionalId")?;
    let cluster = connect(parsed).await?;
    let context = format!("Failed to force terminate transactionalId `{id}`");
    transactions::terminate(&cluster, id).await.map_err(|error| with_context(&context, error))
}

#[cfg(test)]
mod tests {
    use protocol::messages::describe_transactions::TopicData;

    use super::*;

    /// Parses a command line with this tool's flags.
    pub(super) fn parsed(args: &str) -> ParsedArgs {
        let args: Vec<String> = args.split_whitespace().map(str::to_owned).collect();
        ParsedArgs::parse(&FLAGS.iter().collect::<Vec<_>>(), &args).unwrap()
    }

    #[test]
    fn subcommand_accepts_only_its_own_flags() {
        let command = |args: &str| command(&parsed(args)).map_err(|failure| failure.to_string());
        assert_eq!(command("--bootstrap-server k:1 list --duration-filter -1"), Ok("list"));
        assert_eq!(command("--bootstrap-server k:1 describe-producers --topic t"), Ok("describe-producers"));
        for (args, wrong) in [
            ("--bootstrap-server k:1 list --topic t", "unrecognized arguments: '--topic'"),
            ("--bootstrap-server k:1 describe --transactionalId t", "unrecognized arguments: '--transactionalId'"),
            ("--bootstrap-server k:1 list more", "unrecognized arguments: 'more'"),
            ("--bootstrap-server k:1 nonsense", "invalid choice: 'nonsense'"),
            ("--bootstrap-server k:1", "too few arguments"),
            ("list", "argument --bootstrap-server is required"),
        ] {
            let message = command(args).unwrap_err();
            assert!(message.starts_with("error: ") && message.contains(wrong), "{args}: {message}");
        }
    }

    #[test]
    fn topic_and_partition_flags_are_required() {
        assert_eq!(topic_partition(&parsed("--topic t --partition 3")).unwrap(), TopicPartition::new("t", 3));
        for (args, wrong) in [
            ("--partition 3", "error: argument --topic is required"),
            ("--topic t", "error: argument --partition is required"),
            ("--topic t --partition x", "error: argument --partition: 'x' is not a number in the valid range"),
        ] {
            assert_eq!(topic_partition(&parsed(args)).unwrap_err().to_string(), wrong, "{args}");
        }
        assert!(number::<i16>(&parsed("--producer-epoch 40000"), "producer-epoch").is_err());
    }

    #[test]
    fn transaction_description_has_one_cell_per_column() {
        let idle = TransactionDescription {
            transactional_id: "a".into(),
            transaction_state: "Empty".into(),
            transaction_timeout_ms: 60_000,
            transaction_start_time_ms: -1,
            producer_id: 7,
            ..Default::default()
        };
        let cells = |text: String| -> Vec<Vec<String>> {
            text.lines().map(|line| line.split('\t').map(|cell| cell.trim_end().to_owned()).collect()).collect()
        };
        let shown = cells(format_description(1, &idle, 5_000));
        assert_eq!(shown[0].len(), shown[1].len());
        assert_eq!(shown[1], ["1", "a", "7", "0", "Empty", "60000", "None", "None", "", ""]);
        let topics = vec![
            TopicData { topic: "t".into(), partitions: vec![0, 2] },
            TopicData { topic: "u".into(), partitions: vec![1] },
        ];
        let open = TransactionDescription { transaction_start_time_ms: 4_000, topics, ..idle };
        assert_eq!(cells(format_description(1, &open, 5_000))[1][6..], ["4000", "1000", "t-0,t-2,u-1", ""]);
    }
}
