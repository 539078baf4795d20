//! Changes the replication factor of a topic, for `ottla topic alter` and `ottla topic apply`.

use std::num::NonZeroUsize;

use client::Cluster;
use replica_planner::{Move, change_replication_factor, check_disk_space};

use super::snapshot::Snapshot;
use super::{Targets, WaitArgs, progress, require_sizes};
use crate::error::{Failure, Outcome};
use crate::terminal_output::print_text;

fn plan<'a>(snapshot: &'a Snapshot, topic: &str, factor: NonZeroUsize) -> Result<Vec<Move<'a>>, Failure> {
    require_sizes(snapshot)?;
    let moves = change_replication_factor(&snapshot.layout, topic, factor)?;
    check_disk_space(&moves, &snapshot.free_bytes)?;
    Ok(moves)
}

/// Checks that the topic exists and that the change is possible, without making it.
pub(crate) async fn validate(cluster: &Cluster, topic: &str, factor: NonZeroUsize) -> Outcome {
    cluster.topic(topic).await?;
    plan(&Snapshot::load(cluster).await?, topic, factor).map(drop)
}

/// Starts the change. The brokers complete it in the background.
pub(crate) async fn start(cluster: &Cluster, topic: &str, factor: NonZeroUsize) -> Result<Targets, Failure> {
    let snapshot = Snapshot::load(cluster).await?;
    super::start(cluster, &plan(&snapshot, topic, factor)?).await
}

/// Starts the change, waits for it unless `--no-wait` is given, and prints the result.
pub(crate) async fn run(cluster: &Cluster, topic: &str, factor: NonZeroUsize, args: WaitArgs) -> Outcome {
    let targets = start(cluster, topic, factor).await?;
    if args.no_wait {
        return print_text(&format!(
            "changing the replication factor of topic {topic} to {factor}; `ottla cluster balance` shows the progress\n"
        ));
    }
    progress::wait_for_targets(cluster, &targets, args).await?;
    // Also wait for the partitions that an earlier, interrupted run of this command has started to change.
    progress::wait(cluster, |partition| &*partition.topic == topic, args).await?;
    print_text(&format!("topic {topic} now has replication factor {factor}\n"))
}
