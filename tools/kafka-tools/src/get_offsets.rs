//! `kafka-get-offsets`: prints the earliest, latest or timestamp-based offsets of partitions.

use std::fmt::Write;

use client::TopicPartition;
use ordered::OrderBy;
use toolkit::admin::offsets::{
    EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST, LATEST_TIERED, MAX_TIMESTAMP,
};
use toolkit::admin::{offsets, topics};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;
use toolkit::topic_pattern::TopicPattern;

use super::errors::exception;
use super::flags::{Flag, ParsedArgs, java_split, switch, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    value("topic", "regex", "Topics to query (default: all)"),
    value("partitions", "list", "Comma-separated list of partitions (default: all)"),
    value("topic-partitions", "list", "Topics and partitions, such as t:0,u:1-3,v:-2,w"),
    value(
        "time",
        "moment",
        "-1 or latest (default), -2 or earliest, -3 or max-timestamp, -4 or earliest-local, -5 or latest-tiered, \
         or a Unix timestamp in milliseconds",
    ),
    switch("exclude-internal-topics", "Exclude internal topics"),
];

/// Selects the partitions to query.
struct Filter {
    topics: TopicPattern,
    partitions: Partitions,
}

enum Partitions {
    All,
    List(Vec<i32>),
    /// A half-open range.
    Range(i32, i32),
}

impl Filter {
    fn matches(&self, topic_partition: &TopicPartition) -> bool {
        let partition_matches = match &self.partitions {
            Partitions::All => true,
            Partitions::List(list) => list.contains(&topic_partition.partition),
            Partitions::Range(from, to) => (*from..*to).contains(&topic_partition.partition),
        };
        partition_matches && self.topics.matches(&topic_partition.topic)
    }
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    execute(parsed).await.map_err(|failure| match failure {
        Failure::Input(text) => Failure::Input(format!("Error occurred: {text}")),
        other => other,
    })
}

async fn execute(parsed: &ParsedArgs) -> Outcome {
    parsed.required("bootstrap-server")?;
    let timestamp = parse_time(parsed.value("time")?.unwrap_or("latest"))?;
    let filters = filters(parsed)?;
    let cluster = connect(parsed).await?;
    let mut selected = Vec::new();
    for topic in topics::list(&cluster).await? {
        if topic.is_internal && parsed.has("exclude-internal-topics") {
            continue;
        }
        if filters.iter().any(|filter| filter.topics.matches(&topic.name)) {
            selected.extend(topics::partitions(&cluster, &topic.name).await?);
        }
    }
    selected.retain(|topic_partition| filters.iter().any(|filter| filter.matches(topic_partition)));
    if selected.is_empty() {
        return Err(Failure::Input("Could not match any topic-partitions with the specified filters".into()));
    }
    let found = offsets::for_timestamp(&cluster, selected, timestamp).await?;
    let mut found: Vec<(String, _, _)> = found
        .into_iter()
        .map(|(topic_partition, result)| (topic_partition.to_string(), topic_partition, result))
        .collect();
    // Sort as text, so that partition 10 comes before 2, as in Kafka's tool.
    found.order_by(|a, b| a.0.cmp(&b.0));
    let mut text = String::new();
    for (name, topic_partition, result) in found {
        match result {
            // Print only the offsets that were found. The result of `writeln!` is ignored, because writing to a string
            // cannot fail.
            Ok(offset) if offset >= 0 => {
                let _ = writeln!(text, "{}:{}:{offset}", topic_partition.topic, topic_partition.partition);
            }
            Ok(_) => {}
            Err(error) => {
                let message = exception(&error);
                eprintln!("Skip getting offsets for topic-partition {name} due to error: {message}");
            }
        }
    }
    print_text(&text)
}

fn parse_time(text: &str) -> Result<i64, Failure> {
    Ok(match text {
        "latest" => LATEST,
        "earliest" => EARLIEST,
        "max-timestamp" => MAX_TIMESTAMP,
        "earliest-local" => EARLIEST_LOCAL,
        "latest-tiered" => LATEST_TIERED,
        "earliest-pending-upload" => EARLIEST_PENDING_UPLOAD,
        other => other.parse().map_err(|_| {
            Failure::Input(format!(
                "Malformed time argument {other}. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / \
                 -4 or earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload, or a specified long format timestamp"
            ))
        })?,
    })
}

fn filters(parsed: &ParsedArgs) -> Result<Vec<Filter>, Failure> {
    if let Some(list) = parsed.value("topic-partitions")? {
        if parsed.has("topic") || parsed.has("partitions") {
            return Err(Failure::Input("--topic-partitions cannot be used with --topic or --partitions".into()));
        }
        return list.split(',').map(parse_filter).collect();
    }
    let partitions = match parsed.value("partitions")?.filter(|list| !list.is_empty()) {
        None => Partitions::All,
        Some(list) => {
            let numbers: Result<Vec<i32>, _> = java_split(list).into_iter().map(str::parse).collect();
            Partitions::List(numbers.map_err(|_| {
                Failure::Input(format!(
                    "--partitions expects a comma separated list of numeric partition ids, but received: {list}"
                ))
            })?)
        }
    };
    Ok(vec![Filter { topics: TopicPattern::new(parsed.value("topic")?.unwrap_or(".*"))?, partitions }])
}

/// Parses `topic`, `topic:5`, `topic:5-`, `topic:5-7` (excluding 7) or `topic:-7`. The topic is optional.
fn parse_filter(text: &str) -> Result<Filter, Failure> {
    let invalid = || Failure::Input(format!("Invalid rule specification: {text}"));
    let (topic, range) = text.split_once(':').unwrap_or((text, ""));
    let number = |text: &str, default| match text {
        "" => Ok(default),
        text => text.parse::<i32>().ok().filter(|number| *number >= 0).ok_or_else(invalid),
    };
    let partitions = match range.split_once('-') {
        _ if range.is_empty() => Partitions::All,
        None => Partitions::List(vec![number(range, 0)?]),
        Some((from, to)) => Partitions::Range(number(from, 0)?, number(to, i32::MAX)?),
    };
    Ok(Filter { topics: TopicPattern::new(if topic.is_empty() { ".*" } else { topic })?, partitions })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_partitions_syntax_selects_partitions() {
        let chosen = |text: &str| {
            let filter = parse_filter(text).unwrap();
            (0..5).filter(|partition| filter.matches(&TopicPartition::new("t", *partition))).collect::<Vec<_>>()
        };
        assert_eq!(chosen("t"), [0, 1, 2, 3, 4]);
        assert_eq!(chosen("t:2"), [2]);
        assert_eq!(chosen("t:1-3"), [1, 2]);
        assert_eq!(chosen("t:3-"), [3, 4]);
        assert_eq!(chosen(":-2"), [0, 1]);
        assert!(chosen("u").is_empty());
        assert!(parse_filter("t:x").is_err());
    }
}
