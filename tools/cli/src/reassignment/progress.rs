//! Measures the progress of reassignments, and waits for them.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use clap::Args;
use client::Cluster;
use client::health::{duration, size};
use replica_planner::Partition;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use toolkit::error::Failure;
use toolkit::terminal_output::commas;
use toolkit::value_parsers::duration_ms;

use super::snapshot::Snapshot;
use super::{Targets, topic_partition};

/// The poll interval doubles between these bounds, so that small moves return quickly and large ones cause little load.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct WaitArgs {
    /// Return once the replicas have started to move, instead of waiting until they are in sync
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// Stop waiting, and fail, if the new replicas get no closer to their leaders for this long
    #[arg(long = "stall-timeout", value_name = "DURATION", default_value = "1m", value_parser = duration_ms, conflicts_with = "no_wait")]
    pub(crate) stall_timeout_ms: u64,
}

/// What remains to be done by the reassignments in progress.
#[derive(Debug, Default, Serialize)]
pub(super) struct Progress {
    pub(super) partitions: usize,
    /// The bytes that the lagging replicas have yet to copy.
    remaining_bytes: u64,
    /// The brokers with a replica that must join the ISR.
    lagging_brokers: BTreeSet<i32>,
    /// Whether a leader is offline or unreachable, so that more may remain than `remaining_bytes`.
    is_partial: bool,
}

impl Progress {
    /// Measures the reassignments of the partitions that are `selected`.
    pub(super) fn measure(snapshot: &Snapshot, selected: impl Fn(&Partition) -> bool) -> Progress {
        let mut progress = Progress::default();
        for partition in snapshot.layout.partitions.iter().filter(|one| one.is_reassigning && selected(one)) {
            progress.partitions += 1;
            progress.is_partial |= partition.leader.is_none_or(|leader| snapshot.unreachable.contains(&leader));
            let sizes = snapshot.replica_bytes.get(&topic_partition(partition));
            for id in partition.replicas.iter().filter(|id| !partition.isr.contains(id)) {
                progress.remaining_bytes += partition.size_bytes - sizes.and_then(|sizes| sizes.get(id)).unwrap_or(&0);
                progress.lagging_brokers.insert(*id);
            }
        }
        progress
    }

    /// Explains why these reassignments may have stalled, and what to do.
    fn stall_message(&self, snapshot: &Snapshot, timeout: Duration) -> String {
        let is_down = |id: &i32| {
            snapshot.unreachable.contains(id) || snapshot.layout.brokers.get(id).is_none_or(|broker| !broker.is_up)
        };
        let (down, up): (Vec<i32>, Vec<i32>) = self.lagging_brokers.iter().copied().partition(is_down);
        let cause = match (&down[..], &up[..]) {
            _ if self.is_partial => "a leader is offline or unreachable; run `ottla doctor`".to_owned(),
            ([], []) => "run `ottla doctor` to check the controller and the partitions' leaders".to_owned(),
            ([], up) => format!(
                "replicas on broker {} are not catching up; check the logs and disks there, or raise the rate limit with \
                 `ottla cluster balance --throttle RATE`",
                commas(up)
            ),
            (down, _) => format!("broker {} is down or unreachable; start it", commas(down)),
        };
        format!(
            "no progress for {}, with {self}\n  {cause}\n  the reassignments continue in the background; `ottla cluster \
             balance --cancel` reverts the unfinished ones",
            duration(timeout.as_millis() as i64)
        )
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.partitions == 1 { "" } else { "s" };
        let bound = if self.is_partial { "at least " } else { "" };
        write!(
            f,
            "{} partition{plural} still moving and {bound}{} left to copy",
            self.partitions,
            size(self.remaining_bytes)
        )
    }
}

/// Waits until the `targets` are in place, printing the progress to standard error. Returns the cluster's state at
/// that time.
///
/// # Errors
/// If the moves stall, or another client cancels or changes one of them.
pub(super) async fn wait_for_targets(
    cluster: &Cluster,
    targets: &Targets,
    args: WaitArgs,
) -> Result<Snapshot, Failure> {
    let snapshot = wait(cluster, |partition| targets.contains_key(&topic_partition(partition)), args).await?;
    let has_other_replicas = |partition: &&Partition| {
        targets.get(&topic_partition(partition)).is_some_and(|target| *target != partition.replicas)
    };
    match snapshot.layout.partitions.iter().find(has_other_replicas) {
        None => Ok(snapshot),
        Some(partition) => Err(Failure::Input(format!(
            "another client cancelled or changed the reassignment of {partition}; run the command again for a new plan"
        ))),
    }
}

/// Waits until no `selected` partition is being reassigned, and returns the cluster's state at that time. Polling
/// continues through broker restarts and controller failovers.
pub(super) async fn wait(
    cluster: &Cluster,
    selected: impl Fn(&Partition) -> bool,
    args: WaitArgs,
) -> Result<Snapshot, Failure> {
    let (timeout, started) = (Duration::from_millis(args.stall_timeout_ms), Instant::now());
    let (mut interval, mut last_progress) = (POLL_INTERVAL_MIN, started);
    // The first measurement gives the copy rate. Progress means beating the best measurement so far, so that a replica
    // that falls behind and recovers again and again still counts as stalled.
    let (mut first_bytes, mut best) = (None, (usize::MAX, u64::MAX));
    loop {
        match Snapshot::load(cluster).await {
            Ok(snapshot) => {
                let progress = Progress::measure(&snapshot, &selected);
                if progress.partitions == 0 {
                    return Ok(snapshot);
                }
                let current = (progress.partitions, progress.remaining_bytes);
                if current < best && !progress.is_partial {
                    (best, last_progress) = (current, Instant::now());
                } else if last_progress.elapsed() >= timeout {
                    return Err(Failure::Input(progress.stall_message(&snapshot, timeout)));
                }
                let copied_bytes = match progress.is_partial {
                    true => 0,
                    false => first_bytes.get_or_insert(current.1).saturating_sub(current.1),
                };
                if interval == POLL_INTERVAL_MAX {
                    eprintln!("{progress}{}", estimate(progress.remaining_bytes, copied_bytes, started.elapsed()));
                }
            }
            Err(error) if error.is_retriable() && last_progress.elapsed() < timeout => {}
            Err(error) => return Err(error.into()),
        }
        sleep(interval).await;
        interval = (interval * 2).min(POLL_INTERVAL_MAX);
    }
}

/// Formats the remaining time at the copy rate so far, as a suffix. Empty if nothing has been copied yet.
fn estimate(remaining_bytes: u64, copied_bytes: u64, elapsed: Duration) -> String {
    let remaining_ms = (u128::from(remaining_bytes) * elapsed.as_millis()).checked_div(copied_bytes.into());
    let remaining_ms = remaining_ms.and_then(|ms| i64::try_from(ms).ok());
    remaining_ms.map(|ms| format!(", about {} to go", duration(ms.max(1000)))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_follows_the_rate_so_far() {
        assert_eq!(estimate(3000, 1000, Duration::from_secs(60)), ", about 3 min to go");
        assert_eq!(estimate(3000, 0, Duration::from_secs(60)), "");
    }
}
