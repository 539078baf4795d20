//! `ottla group delete` and `delete-offsets`.

use client::Cluster;

use super::arguments::{GroupDeleteArgs, GroupDeleteOffsetsArgs};
use crate::admin::{groups, partition_args, share_groups};
use crate::error::{Failure, Outcome, add_failure};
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
    if share_groups::find(cluster, &args.group).await?.is_some() {
        return share_offsets(cluster, args).await;
    }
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

async fn share_offsets(
    cluster: &Cluster,
    GroupDeleteOffsetsArgs { group, topics }: &GroupDeleteOffsetsArgs,
) -> Outcome {
    if topics.iter().any(|topic| topic.contains(':')) {
        return Err(Failure::Usage("a share group's offsets can be deleted only for whole topics".into()));
    }
    let mut outcome = Ok(());
    for (topic, result) in share_groups::delete_offsets(cluster, group, topics.iter().map(String::as_str)).await? {
        match result {
            Ok(()) => print_line(&format!("deleted the start offsets of group {group} for {topic}"))?,
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    outcome
}
