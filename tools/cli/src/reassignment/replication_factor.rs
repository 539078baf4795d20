//! Changes the replication factor of a topic, for `ottla topic alter` and `ottla topic apply`.

use std::num::NonZeroUsize;

use client::Cluster;
use replica_planner::{Move, change_replication_factor, check_disk_space};
use toolkit::error::{Failure, Outcome};

use super::snapshot::Snapshot;
use super::{WaitArgs, progress, require_sizes};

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
pub(crate) async fn start(cluster: &Cluster, topic: &str, factor: NonZeroUsize) -> Outcome {
    let snapshot = Snapshot::load(cluster).await?;
    super::start(cluster, &plan(&snapshot, topic, factor)?).await.map(drop)
}

/// Starts the change, waits for it unless `--no-wait` is given, and describes the result.
pub(crate) async fn run(
    cluster: &Cluster,
    topic: &str,
    factor: NonZeroUsize,
    args: WaitArgs,
) -> Result<String, Failure> {
    start(cluster, topic, factor).await?;
    if args.no_wait {
        return Ok(format!(
            "changing the replication factor of topic {topic} to {factor}; `ottla cluster balance` shows the progress"
        ));
    }
    // Wait for all of the topic's partitions, because an earlier, interrupted run may have started some of the moves.
    let result = progress::wait(cluster, |partition| &*partition.topic == topic, args).await?;
    let mut partitions = result.layout.partitions.iter().filter(|partition| &*partition.topic == topic);
    if let Some(partition) = partitions.find(|partition| partition.replicas.len() != factor.get()) {
        return Err(Failure::Input(format!(
            "another client changed the replicas of {partition}; run the command again"
        )));
    }
    Ok(format!("topic {topic} now has replication factor {factor}"))
}
