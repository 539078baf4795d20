//! `kafka-delete-records`: deletes the records before the offsets in a JSON file.

use std::collections::BTreeMap;

use client::TopicPartition;
use serde::Deserialize;
use toolkit::admin::delete_records;
use toolkit::error::{Failure, Outcome};
use toolkit::small_file::read_text;
use toolkit::terminal_output::print_text;

use super::errors::exception;
use super::flags::{Flag, ParsedArgs, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect};
use crate::json_key_check;

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    value(
        "offset-json-file",
        "file",
        r#"JSON file such as {"partitions":[{"topic":"t","partition":0,"offset":5}],"version":1}; -1 is the log end"#,
    ),
];

#[derive(Deserialize)]
struct OffsetFile {
    #[serde(default = "first_version")]
    version: i32,
    partitions: Vec<PartitionOffset>,
}

#[derive(Deserialize)]
struct PartitionOffset {
    topic: String,
    partition: i32,
    offset: i64,
}

fn first_version() -> i32 {
    1
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    parsed.required("bootstrap-server")?;
    let before = parse_offset_file(&read_text(parsed.required("offset-json-file")?)?)?;
    let cluster = connect(parsed).await?;
    print_text("Executing records delete operation\n")?;
    let deletion = delete_records::delete(&cluster, None, before).await;
    print_text("Records delete operation completed:\n")?;
    for (topic_partition, result) in deletion.low_watermarks {
        print_text(&match result {
            Ok(low_watermark) => format!("partition: {topic_partition}\tlow_watermark: {low_watermark}\n"),
            Err(error) => format!("partition: {topic_partition}\terror: {}\n", exception(&error)),
        })?;
    }
    deletion.connection_error.map_or(Ok(()), |error| Err(error.into()))
}

fn parse_offset_file(text: &str) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    json_key_check::check_keys(text, "partitions", &["topic", "partition", "offset"])?;
    let offsets: OffsetFile = serde_json::from_str(text)
        .map_err(|error| Failure::Input(format!("The input string is not a valid JSON: {error}")))?;
    if offsets.version != 1 {
        return Err(Failure::Input(format!("Not supported version field value {}", offsets.version)));
    }
    let (mut before, mut duplicates) = (BTreeMap::new(), Vec::new());
    for PartitionOffset { topic, partition, offset } in offsets.partitions {
        let topic_partition = TopicPartition::new(topic, partition);
        if before.insert(topic_partition.clone(), offset).is_some() {
            duplicates.push(topic_partition.to_string());
        }
    }
    match duplicates.is_empty() {
        true => Ok(before),
        false => {
            let text = format!("Offset json file contains duplicate topic partitions: {}", duplicates.join(","));
            Err(Failure::Input(text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_partitions_and_invalid_files_are_rejected() {
        let one = r#"{"topic":"t","partition":0,"offset":5}"#;
        assert_eq!(
            parse_offset_file(&format!(r#"{{"partitions":[{one}]}}"#)).unwrap()[&TopicPartition::new("t", 0)],
            5
        );
        assert!(parse_offset_file(&format!(r#"{{"partitions":[{one},{one}]}}"#)).is_err());
        assert!(parse_offset_file(&format!(r#"{{"partitions":[{one}],"version":2}}"#)).is_err());
        assert!(parse_offset_file("{").is_err());
    }
}
