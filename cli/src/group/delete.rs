//! `ottla group delete` and `delete-offsets`.

use client::Cluster;

use super::arguments::{GroupDeleteArgs, GroupDeleteOffsetsArgs};
use crate::admin::{groups, places};
use crate::failure::{Outcome, keep};
use crate::output::{say, say_line};

pub(super) async fn groups(cluster: &Cluster, args: &GroupDeleteArgs) -> Outcome {
    let mut failure = Ok(());
    for group in &args.groups {
        match groups::delete(cluster, group).await {
            Ok(()) => say_line(&format!("deleted group {group}"))?,
            Err(error) => keep(&mut failure, error),
        }
    }
    failure
}

pub(super) async fn offsets(cluster: &Cluster, args: &GroupDeleteOffsetsArgs) -> Outcome {
    let places = places::find(cluster, args.topics.iter().map(String::as_str)).await?;
    let mut failure = Ok(());
    for (place, result) in groups::forget(cluster, &args.group, &places).await? {
        match result {
            Ok(()) => say(&format!("deleted the committed offset of group {} for {place}\n", args.group))?,
            Err(error) => keep(&mut failure, error),
        }
    }
    failure
}
