//! `ottla cluster remove`: drains nodes and takes them out of the cluster.
//!
//! The cluster does the work, so a removal continues if this command is interrupted. The command checks beforehand that
//! the replicas can move, and then reports the progress.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use clap::Args;
use client::health::duration;
use client::{ClientError, Cluster};
use ordered::CollectOrdered;
use protocol::messages::remove_nodes::{ClusterNode, RemoveNodesRequest};
use replica_planner::{Partition, check_disk_space};
use tokio::time::{Instant, sleep};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, commas, print_result};

use super::snapshot::Snapshot;
use super::{WaitArgs, progress};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The most IDs that one range may cover.
const RANGE_MAX: i32 = 1000;

#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// The IDs of the nodes, or ranges such as 4-5
    #[arg(required = true, value_name = "ID", value_delimiter = ',', value_parser = id_range)]
    nodes: Vec<RangeInclusive<i32>>,
    /// Ignore IDs that no node has
    #[arg(long)]
    if_present: bool,
    /// If fewer brokers remain than a topic has replicas, keep one replica on each instead of refusing
    #[arg(long)]
    lower_replication_factor: bool,
    /// Stop removing these nodes; replicas that have started to move keep moving
    #[arg(long, conflicts_with_all = ["lower_replication_factor", "no_wait", "stall_timeout_ms"])]
    cancel: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    output: OutputArgs,
}

fn id_range(text: &str) -> Result<RangeInclusive<i32>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.trim().parse::<i32>(), last.trim().parse::<i32>()) {
        (Ok(first @ 0..), Ok(last)) if last >= first && last - first < RANGE_MAX => Ok(first..=last),
        _ => Err(format!("expected a node ID, or a range of at most {RANGE_MAX} IDs such as 4-5")),
    }
}

pub(crate) async fn run(cluster: &Cluster, args: &RemoveArgs) -> Outcome {
    let mut ids: BTreeSet<i32> = args.nodes.iter().cloned().flatten().collect_set();
    let nodes = send(cluster, &RemoveNodesRequest::default()).await.map_err(explain_unsupported)?;
    if args.if_present {
        ids.retain(|id| nodes.iter().any(|node| node.node_id == *id && (node.is_being_removed || !args.cancel)));
    }
    let report = |state: &str, message: &str| {
        eprintln!("{message}");
        print_result(args.output, &serde_json::json!({ "nodes": ids, "state": state }), "")
    };
    if ids.is_empty() {
        return report("unchanged", "there is no such node, so nothing was changed");
    }
    let node_ids: Vec<i32> = ids.iter().copied().collect();
    let names = format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, commas(&node_ids));
    let request =
        RemoveNodesRequest { node_ids, cancel: args.cancel, lower_replication_factor: args.lower_replication_factor };
    if args.cancel {
        send(cluster, &request).await?;
        return report(
            "cancelled",
            &format!("cancelled the removal of {names}; `ottla cluster balance --execute` moves replicas back"),
        );
    }
    check_disks(&Snapshot::load(cluster).await?, &ids, args.lower_replication_factor)?;
    send(cluster, &request).await?;
    if args.wait.no_wait {
        return report("removing", &format!("removing {names}; run the same command without --no-wait to wait for it"));
    }
    eprintln!("removing {names}");
    wait_until_removed(cluster, &ids, args).await?;
    report("removed", &format!("removed {names}"))
}

async fn send(cluster: &Cluster, request: &RemoveNodesRequest) -> Result<Vec<ClusterNode>, ClientError> {
    let response = cluster.any().await?.send_version(request, 0).await?;
    ClientError::check("the cluster", response.error_code, response.error_message)?;
    Ok(response.nodes)
}

/// A broker closes the connection on a request that it does not know.
fn explain_unsupported(error: ClientError) -> Failure {
    match error.code() {
        Some(_) => error.into(),
        None => Failure::Input(format!(
            "{error}\n  removing nodes requires brokers that run this release of Ottla or a later one"
        )),
    }
}

/// Fails if a remaining broker lacks the disk space for its new replicas. The controller checks everything else.
fn check_disks(snapshot: &Snapshot, ids: &BTreeSet<i32>, may_lower_factor: bool) -> Outcome {
    let moves = replica_planner::drain(&snapshot.layout, ids, may_lower_factor).unwrap_or_default();
    Ok(check_disk_space(&moves, &snapshot.free_bytes)?)
}

/// Polls through broker restarts and controller failovers. The removed nodes close their connections at the end.
async fn wait_until_removed(cluster: &Cluster, ids: &BTreeSet<i32>, args: &RemoveArgs) -> Outcome {
    let (timeout, mut last_progress) = (Duration::from_millis(args.wait.stall_timeout_ms), Instant::now());
    let mut fewest = usize::MAX;
    loop {
        let snapshot = progress::wait(cluster, |_| true, args.wait).await?;
        let is_unmoved = |partition: &&Partition| partition.replicas.iter().any(|id| ids.contains(id));
        let mut remaining = snapshot.layout.partitions.iter().filter(is_unmoved).count();
        match send(cluster, &RemoveNodesRequest::default()).await {
            Ok(nodes) => {
                let members: Vec<&ClusterNode> = nodes.iter().filter(|node| ids.contains(&node.node_id)).collect();
                if let Some(kept) = members.iter().find(|node| !node.is_being_removed) {
                    return Err(Failure::Input(format!(
                        "another client cancelled the removal of node {}",
                        kept.node_id
                    )));
                } else if members.is_empty() {
                    return Ok(());
                }
                remaining += members.len();
            }
            Err(error) if error.is_retriable() => remaining = usize::MAX,
            Err(error) => return Err(error.into()),
        }
        if remaining < fewest {
            (fewest, last_progress) = (remaining, Instant::now());
        } else if last_progress.elapsed() >= timeout {
            return Err(Failure::Input(stall_message(&snapshot, ids, args, timeout)));
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn stall_message(snapshot: &Snapshot, ids: &BTreeSet<i32>, args: &RemoveArgs, timeout: Duration) -> String {
    let plan = replica_planner::drain(&snapshot.layout, ids, args.lower_replication_factor);
    let cause = match plan.and_then(|moves| check_disk_space(&moves, &snapshot.free_bytes)) {
        Err(error) => error.to_string(),
        Ok(()) => "run `ottla doctor` to check that the remaining voters are running and the partitions are in sync"
            .to_owned(),
    };
    format!(
        "the removal has made no progress for {}\n  {cause}\n  it continues in the background; add --cancel to stop it",
        duration(timeout.as_millis() as i64)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_bounded_ranges_are_accepted() {
        assert_eq!((id_range("4"), id_range("4-1003")), (Ok(4..=4), Ok(4..=1003)));
        for invalid in ["", "-1", "5-4", "4-", "4-1004", "0-2147483647", "a"] {
            assert!(id_range(invalid).is_err(), "{invalid}");
        }
    }
}
