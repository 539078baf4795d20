//! Reads, validates and writes reassignment plans in JSON.

use std::collections::{BTreeMap, BTreeSet};

use client::TopicPartition;
use ordered::CollectOrdered;
use serde::{Deserialize, Serialize};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::commas;

use super::super::joined;
use crate::json_key_check;

/// A log directory for each replica, by partition and broker ID.
pub(super) type LogDirs = BTreeMap<(TopicPartition, i32), String>;

/// The log directory value that lets the broker choose.
const ANY_LOG_DIR: &str = "any";

/// The target assignment of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PartitionAssignment {
    pub(super) topic_partition: TopicPartition,
    pub(super) replicas: Vec<i32>,
    /// The explicitly chosen log directories, by broker ID.
    pub(super) log_dirs: BTreeMap<i32, String>,
}

#[derive(Serialize, Deserialize)]
struct Plan {
    #[serde(default = "first_version")]
    version: i32,
    #[serde(default)]
    partitions: Vec<Partition>,
}

#[derive(Serialize, Deserialize)]
struct Partition {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    log_dirs: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct TopicsToMove {
    #[serde(default = "first_version")]
    version: i32,
    #[serde(default)]
    topics: Vec<Topic>,
}

#[derive(Deserialize)]
struct Topic {
    topic: String,
}

fn first_version() -> i32 {
    1
}

fn check_version(version: i32) -> Outcome {
    match version {
        1 => Ok(()),
        other => Err(Failure::Input(format!("Not supported version field value {other}"))),
    }
}

fn invalid_json(error: &serde_json::Error) -> Failure {
    Failure::Input(format!("The input string is not a valid JSON: {error}"))
}

/// Parses a reassignment plan.
pub(super) fn read(text: &str) -> Result<Vec<PartitionAssignment>, Failure> {
    json_key_check::check_keys(text, "partitions", &["topic", "partition", "replicas", "log_dirs"])?;
    let plan: Plan = serde_json::from_str(text).map_err(|error| invalid_json(&error))?;
    check_version(plan.version)?;
    let planned = |partition: Partition| {
        let Partition { topic, partition, replicas, log_dirs } = partition;
        let topic_partition = TopicPartition::new(topic, partition);
        let log_dirs = log_dirs.unwrap_or_else(|| vec![ANY_LOG_DIR.into(); replicas.len()]);
        if log_dirs.len() != replicas.len() {
            return Err(Failure::Input(format!(
                "Size of replicas list [{}] is different from size of log dirs list [{}] for partition {topic_partition}",
                joined(replicas.iter(), ", "),
                log_dirs.join(", ")
            )));
        }
        let chosen = replicas.iter().copied().zip(log_dirs).filter(|(_, dir)| dir != ANY_LOG_DIR);
        Ok(PartitionAssignment { topic_partition, log_dirs: chosen.collect_map(), replicas })
    };
    plan.partitions.into_iter().map(planned).collect()
}

/// Parses the topic names in `--topics-to-move-json-file`. Fails if the file is invalid or lists a topic twice.
pub(super) fn read_topics(text: &str) -> Result<Vec<String>, Failure> {
    json_key_check::check_keys(text, "topics", &["topic"])?;
    let topics: TopicsToMove = serde_json::from_str(text).map_err(|error| invalid_json(&error))?;
    check_version(topics.version)?;
    let names: Vec<String> = topics.topics.into_iter().map(|topic| topic.topic).collect();
    match duplicates(names.iter()) {
        duplicates if duplicates.is_empty() => Ok(names),
        duplicates => {
            let duplicates = joined(duplicates.iter(), ", ");
            Err(Failure::Input(format!("List of topics to reassign contains duplicate entries: [{duplicates}]")))
        }
    }
}

/// Returns the items that occur more than once.
pub(super) fn duplicates<T: Ord>(items: impl Iterator<Item = T>) -> BTreeSet<T> {
    let (mut seen, mut duplicates) = (BTreeSet::new(), BTreeSet::new());
    for item in items {
        if seen.contains(&item) {
            duplicates.insert(item);
        } else {
            seen.insert(item);
        }
    }
    duplicates
}

/// Rejects a plan that is invalid regardless of the cluster's state.
pub(super) fn validate(planned: &[PartitionAssignment]) -> Outcome {
    let invalid = |text: String| Err(Failure::Input(text));
    if planned.is_empty() {
        return invalid("Partition reassignment list cannot be empty".into());
    }
    if planned.iter().any(|planned| planned.replicas.is_empty()) {
        return invalid("Partition replica list cannot be empty".into());
    }
    let repeated = duplicates(planned.iter().map(|planned| &planned.topic_partition));
    if !repeated.is_empty() {
        let repeated = joined(repeated.iter(), ",");
        return invalid(format!("Partition reassignment contains duplicate topic partitions: {repeated}"));
    }
    let duplicate_replicas =
        planned.iter().map(|planned| (&planned.topic_partition, duplicates(planned.replicas.iter().copied())));
    let duplicate_replicas: Vec<String> = duplicate_replicas
        .filter(|(_, duplicates)| !duplicates.is_empty())
        .map(|(topic_partition, duplicates)| {
            format!(
                "{topic_partition} contains multiple entries for {}",
                commas(&duplicates.into_iter().collect::<Vec<_>>())
            )
        })
        .collect();
    match duplicate_replicas.is_empty() {
        true => Ok(()),
        false => invalid(format!(
            "Partition replica lists may not contain duplicate entries: {}",
            duplicate_replicas.join(". ")
        )),
    }
}

/// Formats an assignment as a reassignment plan. Serialization does not fail in practice.
pub(super) fn to_json(replicas: &BTreeMap<TopicPartition, Vec<i32>>, dirs: &LogDirs) -> Result<String, Failure> {
    let partition = |(topic_partition, replicas): (&TopicPartition, &Vec<i32>)| {
        let dir = |id: &i32| dirs.get(&(topic_partition.clone(), *id)).cloned().unwrap_or_else(|| ANY_LOG_DIR.into());
        Partition {
            topic: topic_partition.topic.to_string(),
            partition: topic_partition.partition,
            replicas: replicas.clone(),
            log_dirs: Some(replicas.iter().map(dir).collect()),
        }
    };
    let plan = Plan { version: 1, partitions: replicas.iter().map(partition).collect() };
    Ok(serde_json::to_string(&plan).map_err(std::io::Error::from)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_json_round_trips() {
        let topic_partition = TopicPartition::new("t", 3);
        let replicas = BTreeMap::from([(topic_partition.clone(), vec![1, 2])]);
        let dirs = LogDirs::from([((topic_partition.clone(), 2), "/d".to_string())]);
        let json = to_json(&replicas, &dirs).unwrap();
        let expected =
            r#"{"version":1,"partitions":[{"topic":"t","partition":3,"replicas":[1,2],"log_dirs":["any","/d"]}]}"#;
        assert_eq!(json, expected);
        let planned = PartitionAssignment {
            topic_partition,
            replicas: vec![1, 2],
            log_dirs: BTreeMap::from([(2, "/d".to_string())]),
        };
        assert_eq!(read(&json).unwrap(), [planned]);
    }

    #[test]
    fn invalid_plans_are_rejected() {
        let error_for = |partitions: &str| {
            let planned = read(&format!(r#"{{"partitions":[{partitions}]}}"#)).and_then(|planned| validate(&planned));
            planned.unwrap_err().to_string()
        };
        let one = r#"{"topic":"t","partition":0,"replicas":[1]}"#;
        assert_eq!(error_for(""), "Partition reassignment list cannot be empty");
        assert_eq!(
            error_for(&format!("{one},{one}")),
            "Partition reassignment contains duplicate topic partitions: t-0"
        );
        assert!(error_for(&one.replace("[1]", "[1,1]")).ends_with("t-0 contains multiple entries for 1"));
        assert_eq!(error_for(&one.replace("[1]", "[]")), "Partition replica list cannot be empty");
        let two_dirs = r#"{"topic":"t","partition":0,"replicas":[1],"log_dirs":["any","any"]}"#;
        assert!(
            error_for(two_dirs)
                .starts_with("Size of replicas list [1] is different from size of log dirs list [any, any]")
        );
        assert!(read(r#"{"version":2}"#).is_err() && read("x").is_err());
    }
}
