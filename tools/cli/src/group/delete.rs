//! `ottla group delete` and `delete-offsets`.

use client::Cluster;
use serde_json::json;
use toolkit::admin::{groups, partition_args, share_groups};
use toolkit::error::{Failure, Outcome, add_failure};
use toolkit::terminal_output::Results;

use super::arguments::{GroupDeleteArgs, GroupDeleteOffsetsArgs};

pub(super) async fn groups(cluster: &Cluster, args: &GroupDeleteArgs) -> Outcome {
    let (mut outcome, mut results) = (Ok(()), Results::new(args.output));
    for group in &args.groups {
        match groups::delete(cluster, group).await {
            Ok(()) => results.add(json!({ "group": group }), &format!("deleted group {group}"))?,
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    results.finish(outcome)
}

pub(super) async fn offsets(cluster: &Cluster, args: &GroupDeleteOffsetsArgs) -> Outcome {
    if share_groups::find(cluster, &args.group).await?.is_some() {
        return share_offsets(cluster, args).await;
    }
    let partitions = partition_args::resolve(cluster, args.topics.iter().map(String::as_str)).await?;
    let (mut outcome, mut results) = (Ok(()), Results::new(args.output));
    for (partition, result) in groups::delete_offsets(cluster, &args.group, &partitions).await? {
        match result {
            Ok(()) => results.add(
                json!({ "topic": &*partition.topic, "partition": partition.partition }),
                &format!("deleted the committed offset of group {} for {partition}", args.group),
            )?,
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    results.finish(outcome)
}

async fn share_offsets(cluster: &Cluster, args: &GroupDeleteOffsetsArgs) -> Outcome {
    let GroupDeleteOffsetsArgs { group, topics, .. } = args;
    if topics.iter().any(|topic| topic.contains(':')) {
        return Err(Failure::Usage("a share group's offsets can be deleted only for whole topics".into()));
    }
    let (mut outcome, mut results) = (Ok(()), Results::new(args.output));
    for (topic, result) in share_groups::delete_offsets(cluster, group, topics.iter().map(String::as_str)).await? {
        match result {
            Ok(()) => results
                .add(json!({ "topic": topic }), &format!("deleted the start offsets of group {group} for {topic}"))?,
            Err(error) => add_failure(&mut outcome, error),
        }
    }
    results.finish(outcome)
}
