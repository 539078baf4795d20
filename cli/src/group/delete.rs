//! `ottla group delete` and `delete-offsets`.

use client::Cluster;

use super::arguments::{GroupDeleteArgs, GroupDeleteOffsetsArgs};
use crate::admin::{groups, partition_args};
use crate::error::{Outcome, add_failure};
use crate::terminal_output::{print_line, print_text};

pub(super) async fn groups(cluster: &Cluster, args: &GroupDeleteArgs) -> Outcome {
    let mut outcome = Ok(());
    for group in &args.groups {
        match groups::delete(cluster, group).await {
            Ok(()) => print_line(&format!("deleted group {group}"))?,
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    outcome
}

pub(super) async fn offsets(cluster: &Cluster, args: &GroupDeleteOffsetsArgs) -> Outcome {
    let partitions = partition_args::resolve(cluster, args.topics.iter().map(String::as_str)).await?;
    let mut outcome = Ok(());
    for (partition, result) in groups::delete_offsets(cluster, &args.group, &partitions).await? {
        match result {
            Ok(()) => print_text(&format!("deleted the committed offset of group {} for {partition}\n", args.group))?,
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    outcome
}
