//! Replication tasks: replica fetchers, followers' fetch sessions, ISR updates, repair and leadership transfers.
//!
//! The protocol logic is in `state::replica` and is reached through `crate::partition`.

mod failed;
mod fetcher;
mod full;
mod isr;
mod log_ends;
mod log_reports;
mod preferred;
mod repair;
mod sessions;
mod throttle;

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;

use crate::cluster::Cluster;
use fetcher::Fetcher;

pub(crate) use log_reports::pending_election;
pub(crate) use repair::REPORTS_PER_COMMAND;
pub(crate) use sessions::{FollowerFetching, FollowerRequest, FollowerSessions, Told};
pub(crate) use throttle::{End, Throttled};

/// Starts the replication tasks. They run until `stop` changes and are idle while every partition has a single
/// replica.
pub(crate) fn start(cluster: Arc<Cluster>, stop: watch::Receiver<bool>) {
    tokio::spawn(isr::keep_isrs(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(failed::give_up(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(repair::keep_repairing(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(full::step_down(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(preferred::give_back(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(follow_all(cluster, stop));
}

/// Starts a fetcher for each broker that leads a locally followed partition.
async fn follow_all(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let replicas = cluster.partitions().replicas();
    let (mut moves, mut fetched) = (replicas.moves(), BTreeSet::new());
    loop {
        for source in replicas.sources() {
            if fetched.insert(source) {
                tokio::spawn(Fetcher::new(Arc::clone(&cluster), source).run(stop.clone()));
            }
        }
        tokio::select! {
            // Cannot fail: the sender lives as long as the partitions.
            _ = moves.changed() => {}
            _ = stop.changed() => return,
        }
    }
}
