//! `kafka-leader-election`: triggers preferred or unclean leader elections.

use std::collections::BTreeSet;

use client::TopicPartition;
use protocol::ErrorCode;
use serde::Deserialize;
use toolkit::admin::elections::{self, ElectionType};
use toolkit::error::{Failure, Outcome};
use toolkit::small_file::read_text;
use toolkit::terminal_output::print_text;

use super::errors::exception;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{connect, joined};
use crate::json_key_check;

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to"),
    value("command-config", "file", "Client properties file").with_aliases(&["admin.config"]),
    value(
        "election-type",
        "preferred|unclean",
        "Election type: preferred (the first replica) or unclean (any live replica)",
    ),
    value("topic", "name", "Topic of the partition given with --partition"),
    value("partition", "n", "Partition to elect a leader for"),
    value(
        "path-to-json-file",
        "file",
        r#"JSON file with the partitions, such as {"partitions":[{"topic":"t","partition":1}]}"#,
    ),
    switch("all-topic-partitions", "Elect leaders for all eligible partitions"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let kind = validate_options(parsed)?;
    let partitions = match (parsed.value("path-to-json-file")?, parsed.value("topic")?, parsed.number("partition")?) {
        (Some(path), ..) => Some(parse_election_file(&read_text(path)?)?),
        (None, Some(topic), Some(partition)) => Some(vec![TopicPartition::new(topic, partition)]),
        _ => None,
    };
    let kind_name = match kind {
        ElectionType::Preferred => "PREFERRED",
        ElectionType::Unclean => "UNCLEAN",
    };
    let results = elections::elect(&connect(parsed).await?, kind, partitions.as_deref()).await?;
    let partitions_where = |is_wanted: &dyn Fn(Option<ErrorCode>) -> bool| {
        let code = |result: &Result<(), client::ClientError>| result.as_ref().err().and_then(client::ClientError::code);
        joined(
            results.iter().filter(|(_, result)| is_wanted(code(result))).map(|(topic_partition, _)| topic_partition),
            ", ",
        )
    };
    let elected = partitions_where(&|code| code.is_none());
    if !elected.is_empty() {
        print_text(&format!("Successfully completed leader election ({kind_name}) for partitions {elected}\n"))?;
    }
    let unneeded = partitions_where(&|code| code == Some(ErrorCode::ELECTION_NOT_NEEDED));
    if !unneeded.is_empty() {
        print_text(&format!("Valid replica already elected for partitions {unneeded}\n"))?;
    }
    let mut failed = 0;
    for (topic_partition, result) in &results {
        let Err(error) = result else { continue };
        if error.code() != Some(ErrorCode::ELECTION_NOT_NEEDED) {
            failed += 1;
            let message = exception(error);
            print_text(&format!(
                "Error completing leader election ({kind_name}) for partition: {topic_partition}: {message}\n"
            ))?;
        }
    }
    match failed {
        0 => Ok(()),
        failed => Err(Failure::Input(format!("{failed} replica(s) could not be elected"))),
    }
}

/// Validates the combination of options and returns the election type.
fn validate_options(parsed: &ParsedArgs) -> Result<ElectionType, Failure> {
    let invalid = |text: String| Err(Failure::Input(text));
    let missing: Vec<&str> =
        ["bootstrap-server", "election-type"].into_iter().filter(|flag| !parsed.has(flag)).collect();
    if !missing.is_empty() {
        return invalid(format!("Missing required option(s): {}", missing.join(", ")));
    }
    let selection_flags = ["topic", "all-topic-partitions", "path-to-json-file"];
    if selection_flags.iter().filter(|flag| parsed.has(flag)).count() != 1 {
        return invalid(format!(
            "One and only one of the following options is required: {}",
            selection_flags.join(", ")
        ));
    }
    match (parsed.has("topic"), parsed.has("partition")) {
        (true, false) => return invalid("Missing required option(s): partition".into()),
        (false, true) => return invalid("Option partition is only allowed if topic is used".into()),
        _ => {}
    }
    match parsed.required("election-type")? {
        text if text.eq_ignore_ascii_case("preferred") => Ok(ElectionType::Preferred),
        text if text.eq_ignore_ascii_case("unclean") => Ok(ElectionType::Unclean),
        text => invalid(format!("Cannot parse argument '{text}' of option election-type")),
    }
}

#[derive(Deserialize)]
struct ElectionFile {
    partitions: Option<Vec<Partition>>,
}

#[derive(Deserialize)]
struct Partition {
    topic: String,
    partition: i32,
}

fn parse_election_file(text: &str) -> Result<Vec<TopicPartition>, Failure> {
    let invalid = |text: &str| Failure::Input(text.into());
    json_key_check::check_keys(text, "partitions", &["topic", "partition"])?;
    let election: ElectionFile = serde_json::from_str(text).map_err(|error| match text.contains('{') {
        true => invalid(&format!("Replica election data is not valid: {error}")),
        false => invalid("Replica election data is empty"),
    })?;
    let listed = election.partitions.ok_or_else(|| invalid("Replica election data is missing \"partitions\" field"))?;
    let (mut partitions, mut duplicates) = (BTreeSet::new(), BTreeSet::new());
    for Partition { topic, partition } in listed {
        let topic_partition = TopicPartition::new(topic, partition);
        if !partitions.insert(topic_partition.clone()) {
            duplicates.insert(topic_partition);
        }
    }
    match duplicates.is_empty() {
        true => Ok(partitions.into_iter().collect()),
        false => Err(Failure::Input(format!(
            "Replica election data contains duplicate partitions: [{}]",
            joined(duplicates.iter(), ", ")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_file_is_parsed_and_duplicate_partitions_are_rejected() {
        let one = r#"{"topic":"t","partition":0}"#;
        assert_eq!(
            parse_election_file(&format!(r#"{{"partitions":[{one}]}}"#)).unwrap(),
            [TopicPartition::new("t", 0)]
        );
        for bad in ["x", "{}", r#"{"partitions":[{"topic":"t"}]}"#, r#"{"partitions":[],"partitions":[]}"#] {
            assert!(parse_election_file(bad).is_err(), "{bad}");
        }
        let duplicates = parse_election_file(&format!(r#"{{"partitions":[{one},{one}]}}"#)).unwrap_err().to_string();
        assert_eq!(duplicates, "Replica election data contains duplicate partitions: [t-0]");
    }
}
