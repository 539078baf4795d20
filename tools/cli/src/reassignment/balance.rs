//! `ottla cluster balance`: shows or makes the moves that even out the brokers' load, or that drain brokers.

use clap::Args;
use client::Cluster;
use client::health::size;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use replica_planner::{Partition, check_disk_space};
use toolkit::admin::configs::{self, ResourceType};
use toolkit::admin::elections::{self, ElectionType};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, commas, print_as};
use toolkit::value_parsers::size_bytes;

use super::progress::{self, Progress};
use super::report::Report;
use super::snapshot::Snapshot;
use super::{WaitArgs, require_sizes, start, submit, topic_partition};
use crate::quorum_loss::warn_if_stale;

const THROTTLE_KEY: &str = "ottla.reassignment.bytes.per.second";

#[derive(Debug, Args)]
#[command(mut_group("WaitArgs", |group| group.requires("execute")))]
pub(crate) struct BalanceArgs {
    /// Make the moves, instead of only showing them
    #[arg(long)]
    execute: bool,
    /// Move all replicas off these brokers, which stay in the cluster (see also `ottla cluster remove`)
    #[arg(long, value_name = "ID,…", value_delimiter = ',')]
    drain: Vec<i32>,
    /// Set the bytes per second, such as 20MiB, that each broker sends or receives for running and later
    /// reassignments; 0 means no limit (works without --execute)
    #[arg(long, value_name = "RATE", value_parser = byte_rate)]
    throttle: Option<u64>,
    /// Cancel all reassignments in progress; their partitions keep their old replicas
    #[arg(long, conflicts_with_all = ["execute", "drain", "throttle", "no_wait", "stall_timeout_ms", "output"])]
    cancel: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    output: OutputArgs,
}

impl BalanceArgs {
    pub(crate) fn changes_cluster(&self) -> bool {
        self.execute || self.cancel || self.throttle.is_some()
    }
}

fn byte_rate(text: &str) -> Result<u64, String> {
    size_bytes(text)?.parse().map_err(|_| "expected bytes per second, such as 20MiB".to_owned())
}

pub(crate) async fn run(cluster: &Cluster, args: &BalanceArgs) -> Outcome {
    warn_if_stale(cluster).await;
    let mut snapshot = Snapshot::load(cluster).await?;
    require_all_topics(cluster, &snapshot).await?;
    if args.cancel {
        return cancel(cluster, &snapshot).await;
    }
    let ongoing = Progress::measure(&snapshot, |_| true);
    // A limit that is only meant for a new plan is set once that plan is known to be valid.
    let mut new_throttle = args.throttle;
    if let Some(rate) = new_throttle.take_if(|_| !args.execute || (ongoing.partitions > 0 && !args.wait.no_wait)) {
        set_throttle(cluster, rate).await?;
    }
    if ongoing.partitions > 0 {
        if !args.execute {
            return print_as(args.output, &Report::in_progress(ongoing), Report::to_text);
        }
        if args.wait.no_wait {
            return Err(Failure::Input(format!(
                "no new moves were started, because reassignments are in progress: {ongoing}\n  omit --no-wait to wait \
                 for them first, or cancel them with --cancel"
            )));
        }
        eprintln!("waiting for the reassignments in progress: {ongoing}");
        snapshot = progress::wait(cluster, |_| true, args.wait).await?;
    }
    require_sizes(&snapshot)?;
    let moves = replica_planner::balance(&snapshot.layout, &args.drain.iter().copied().collect_set())?;
    let rate = args.throttle.or(throttle(cluster, &snapshot).await).filter(|rate| *rate > 0);
    let report = Report::new(&snapshot.layout, &moves, rate);
    print_as(args.output, &report, Report::to_text)?;
    check_disk_space(&moves, &snapshot.free_bytes)?;
    if !args.execute {
        if !moves.is_empty() {
            eprintln!("no replica was moved; add --execute to make these moves");
        }
        return Ok(());
    }
    if let Some(rate) = new_throttle {
        set_throttle(cluster, rate).await?;
    }
    let targets = start(cluster, &moves).await?;
    if args.wait.no_wait {
        eprintln!("the moves have started; `ottla cluster balance` shows their progress");
        return Ok(());
    }
    let result = progress::wait_for_targets(cluster, &targets, args.wait).await?;
    elect_preferred_leaders(cluster).await?;
    let is_on_drained_broker = |partition: &&Partition| partition.replicas.iter().any(|id| args.drain.contains(id));
    if let Some(partition) = result.layout.partitions.iter().find(is_on_drained_broker) {
        return Err(Failure::Input(format!(
            "{partition} was put on a drained broker meanwhile; run the command again"
        )));
    }
    match args.drain[..] {
        [] => eprintln!("the cluster is balanced"),
        [id] => eprintln!("broker {id} has no replicas, but gets new ones until it is cordoned or removed"),
        _ => eprintln!(
            "brokers {} have no replicas, but get new ones until they are cordoned or removed",
            commas(&args.drain)
        ),
    }
    Ok(())
}

/// Fails if ACLs hide a topic from the user. A plan without that topic would report a broker as drained although it
/// still has replicas.
async fn require_all_topics(cluster: &Cluster, snapshot: &Snapshot) -> Outcome {
    for topic in snapshot.unlisted_topics() {
        if cluster.topic(topic).await.is_err_and(|error| error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)) {
            return Err(Failure::Input(format!(
                "balancing requires the Describe permission on all topics, and this user lacks it for topic {topic}"
            )));
        }
    }
    Ok(())
}

async fn cancel(cluster: &Cluster, snapshot: &Snapshot) -> Outcome {
    let ongoing = snapshot.layout.partitions.iter().filter(|partition| partition.is_reassigning);
    let requests = ongoing.map(|partition| (topic_partition(partition), None)).collect_map();
    let count = submit(cluster, &requests).await?;
    eprintln!("cancelled {count} reassignment{}", if count == 1 { "" } else { "s" });
    Ok(())
}

async fn set_throttle(cluster: &Cluster, bytes_per_second: u64) -> Outcome {
    let changes = vec![(THROTTLE_KEY.to_owned(), Some(bytes_per_second.to_string()))];
    configs::alter(cluster, ResourceType::Broker, "", changes, false).await?;
    let limit = if bytes_per_second == 0 { "no limit".to_owned() } else { format!("{}/s", size(bytes_per_second)) };
    eprintln!("set {THROTTLE_KEY} for all brokers: {limit}");
    Ok(())
}

/// Returns a running broker's rate limit for reassignments, if the user may read it. 0 means no limit.
async fn throttle(cluster: &Cluster, snapshot: &Snapshot) -> Option<u64> {
    let (id, _) = snapshot.layout.brokers.iter().find(|(_, broker)| broker.is_up)?;
    let configs = configs::describe(cluster, ResourceType::Broker, &id.to_string()).await.ok()?.configs;
    let value = configs.into_iter().find(|config| config.name == THROTTLE_KEY)?.value?;
    value.parse().ok()
}

/// Moves leadership to the preferred leaders now, instead of at the controller's next check. A preferred leader that is
/// not in sync gets its partition at a later check.
async fn elect_preferred_leaders(cluster: &Cluster) -> Outcome {
    let results = elections::elect(cluster, ElectionType::Preferred, None).await?;
    let failed = results.values().filter(|result| result.is_err()).count();
    if failed > 0 {
        eprintln!("ottla: warning: {failed} partitions keep their leader until their preferred leader is in sync");
    }
    Ok(())
}
