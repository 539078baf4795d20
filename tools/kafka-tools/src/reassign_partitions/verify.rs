//! `kafka-reassign-partitions --verify`: reports progress, and removes the throttles when the reassignment is
//! complete.

use std::collections::BTreeMap;

use client::TopicPartition;
use ordered::OrderBy;
use protocol::ErrorCode;
use toolkit::admin::reassignments;
use toolkit::error::{Failure, Outcome};
use toolkit::small_file::read_text;
use toolkit::terminal_output::{commas, print_text};

use super::super::flags::ParsedArgs;
use super::super::{cluster_endpoint, connect, to_java_failure};
use super::clear_throttles;
use super::dir_moves::ReplicaDirs;
use super::plan::{self, PartitionAssignment};

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    let mut planned = plan::read(&read_text(parsed.required("reassignment-json-file")?)?)?;
    let endpoint = cluster_endpoint(parsed).await?;
    let cluster = connect(parsed).await?;
    let ongoing = reassignments::list(endpoint.connection(), None).await.map_err(to_java_failure)?;
    let mut current: BTreeMap<TopicPartition, Vec<i32>> = BTreeMap::new();
    for planned in &planned {
        match cluster.topic(&planned.topic_partition.topic).await {
            Ok(topic) => {
                let found =
                    topic.partitions.iter().find(|partition| partition.index == planned.topic_partition.partition);
                current.insert(
                    planned.topic_partition.clone(),
                    found.map(|found| found.replicas.clone()).unwrap_or_default(),
                );
            }
            // A missing topic is reported with an empty replica list.
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
            Err(error) => return Err(Failure::Client(error)),
        }
    }
    let in_file_order = planned.clone();
    planned.order_by(|a, b| a.topic_partition.cmp(&b.topic_partition));
    print_text("Status of partition reassignment:\n")?;
    for planned in &planned {
        let actual = current.get(&planned.topic_partition).map(Vec::as_slice).unwrap_or_default();
        print_text(&reassignment_status(planned, actual, ongoing.contains_key(&planned.topic_partition)))?;
    }
    let dirs = ReplicaDirs::query_planned(&cluster, &planned).await?;
    let log_dir_lines: String = planned.iter().map(|planned| log_dir_status(planned, &dirs)).collect();
    print_text(if log_dir_lines.is_empty() { "\n" } else { &log_dir_lines })?;
    let is_complete = !planned.iter().any(|planned| ongoing.contains_key(&planned.topic_partition))
        && dirs.moving(&planned).is_empty();
    match is_complete && !parsed.has("preserve-throttles") {
        true => clear_throttles(&cluster, &in_file_order).await,
        false => Ok(()),
    }
}

fn reassignment_status(planned: &PartitionAssignment, actual: &[i32], is_moving: bool) -> String {
    let PartitionAssignment { topic_partition, replicas, .. } = planned;
    if is_moving {
        format!("Reassignment of partition {topic_partition} is still in progress.\n")
    } else if actual == replicas {
        format!("Reassignment of partition {topic_partition} is completed.\n")
    } else {
        let (actual, wanted) = (commas(actual), commas(replicas));
        format!(
            "There is no active reassignment of partition {topic_partition}, but replica set is {actual} rather than {wanted}.\n"
        )
    }
}

fn log_dir_status(planned: &PartitionAssignment, dirs: &ReplicaDirs) -> String {
    let partition = &planned.topic_partition;
    let line = |(broker, wanted): (&i32, &String)| {
        let replica = (partition.clone(), *broker);
        match (dirs.current.get(&replica), dirs.future.get(&replica)) {
            (None, _) => {
                format!("Partition {partition} cannot be found in any live log directory on broker {broker}.\n")
            }
            (Some(_), Some(future)) if future == wanted => {
                format!("Reassignment of replica {partition}-{broker} is still in progress.\n")
            }
            (Some(_), Some(future)) => {
                format!(
                    "Partition {partition} on broker {broker} is being moved to log dir {future} instead of {wanted}.\n"
                )
            }
            (Some(found), None) if found == wanted => {
                format!("Reassignment of replica {partition}-{broker} completed successfully.\n")
            }
            (Some(found), None) => {
                format!(
                    "Partition {partition} on broker {broker} is not being moved from log dir {found} to {wanted}.\n"
                )
            }
        }
    };
    planned.log_dirs.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_completed_in_progress_or_not_active() {
        let planned = PartitionAssignment {
            topic_partition: TopicPartition::new("t", 0),
            replicas: vec![2],
            log_dirs: BTreeMap::new(),
        };
        assert_eq!(reassignment_status(&planned, &[2], false), "Reassignment of partition t-0 is completed.\n");
        assert_eq!(
            reassignment_status(&planned, &[1, 2], true),
            "Reassignment of partition t-0 is still in progress.\n"
        );
        let message = reassignment_status(&planned, &[1, 3], false);
        assert_eq!(
            message,
            "There is no active reassignment of partition t-0, but replica set is 1,3 rather than 2.\n"
        );
        let current = BTreeMap::from([((planned.topic_partition.clone(), 2), "/a".to_string())]);
        let dirs = ReplicaDirs { current, ..ReplicaDirs::default() };
        let in_dir = |dir: &str| {
            log_dir_status(
                &PartitionAssignment { log_dirs: BTreeMap::from([(2, dir.to_string())]), ..planned.clone() },
                &dirs,
            )
        };
        assert_eq!(in_dir("/a"), "Reassignment of replica t-0-2 completed successfully.\n");
        assert!(in_dir("/b").contains("from log dir /a to /b"));
    }
}
