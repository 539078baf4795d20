//! Keeps a cluster member's [`foundation::clock::ExpiryClock`] informed of the other nodes' clocks, and reports when nothing
//! may expire.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use client::health::{CLOCK_REMEDY, duration};
use foundation::clock::Comparison;
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Cluster;

const INTERVAL: Duration = Duration::from_secs(1);
/// Nodes do not start at the same time, so the lack of their clocks is reported only after this long.
const UNCONFIRMED_GRACE: Duration = Duration::from_secs(30);

impl Cluster {
    /// Compares the clocks now, so that this node's first timestamps are right, and then until `stop` changes.
    pub fn start_clock_check(self: &Arc<Self>, mut stop: watch::Receiver<bool>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let dirs = self.partitions().dirs().iter();
            let last_write_ms =
                foundation::memory::blocking(|| dirs.filter_map(|dir| last_write_ms(dir.log_dir.path())).max());
            self.partitions().expiry_clock().await_peers(last_write_ms);
            let (cluster, mut confirmed_at) = (Arc::clone(self), Instant::now());
            cluster.check_clock(&mut confirmed_at).await;
            tokio::spawn(async move {
                loop {
                    tokio::select! {
                        () = sleep(INTERVAL) => cluster.check_clock(&mut confirmed_at).await,
                        _ = stop.changed() => return,
                    }
                }
            });
        })
    }

    /// Why nothing expires on this node, if its clock is not trusted.
    pub fn clock_problem(&self) -> Option<String> {
        let clock = self.partitions().expiry_clock();
        let jumped = || clock.has_jumped().then(|| "its clock jumped less than an hour ago".to_owned());
        lock(&self.clock_problem).clone().or_else(|| self.suspect_gap()).or_else(jumped)
    }

    /// Why nothing expires on this node, if the reason is the time since its previous run.
    pub fn suspect_gap(&self) -> Option<String> {
        let (gap_ms, remaining_ms) = self.partitions().expiry_clock().suspect_gap_ms()?;
        Some(format!(
            "it was down for {}, or its clock is that far ahead; if the time is right, expiry resumes in {}",
            duration(gap_ms),
            duration(remaining_ms.cast_signed())
        ))
    }

    async fn check_clock(&self, confirmed_at: &mut Instant) {
        // Without an active controller, the last comparison stays in effect.
        let Some(peers_ms) = self.quorum().peer_clocks_ms().await else { return };
        let problem = match self.partitions().expiry_clock().compare(&peers_ms) {
            Comparison::Agrees { .. } => {
                *confirmed_at = Instant::now();
                None
            }
            Comparison::Disagrees { ahead_ms } => Some(format!(
                "its clock is {} {} other nodes', and no majority agrees with it",
                duration(ahead_ms.saturating_abs()),
                if ahead_ms > 0 { "ahead of" } else { "behind" }
            )),
            Comparison::Unconfirmed if confirmed_at.elapsed() < UNCONFIRMED_GRACE => return,
            Comparison::Unconfirmed => Some("too few nodes are running to confirm its clock".to_owned()),
        };
        match (std::mem::replace(&mut *lock(&self.clock_problem), problem.clone()), problem) {
            (None, Some(problem)) => warn!("nothing expires on this node: {problem}; {CLOCK_REMEDY}"),
            (Some(_), None) => info!("this node's clock agrees with the majority's again"),
            _ => {}
        }
    }
}

/// The latest modification time in a log directory. Blocks on the disk.
fn last_write_ms(dir: &Path) -> Option<i64> {
    let times = std::fs::read_dir(dir).ok()?.filter_map(|entry| entry.ok()?.metadata().ok()?.modified().ok());
    i64::try_from(times.max()?.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
}
