//! Replication tasks: replica fetchers, followers' fetch sessions, ISR updates, repair and leadership transfers.
//!
//! The protocol logic is in `state::replica` and is reached through `partition`.

mod disk_failover;
mod disk_full;
mod election_log_reports;
mod failed_appends;
mod fetcher;
mod follower_sessions;
mod gap_epochs;
mod isr;
mod leader_check;
mod leader_offsets;
mod offset_gaps;
mod peer_defaults;
mod preferred_leader;
mod repair;
mod replica_reports;
mod throttle;
mod tier_exit;
mod tiered_start;
mod unavailable_replicas;

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::Cluster;
pub use election_log_reports::pending_election;
use fetcher::ReplicaFetcher;
pub use follower_sessions::{FollowerSessionRequest, FollowerSessions, SentOffsets, SessionFetch};
pub use replica_reports::{REPORTS_PER_COMMAND, send_reports};
pub use throttle::{ReplicaThrottle, ReplicationSide};
use tokio::sync::watch;

/// Starts the replication tasks. They run until `stop` changes and are idle while every partition has a single
/// replica.
pub fn start(cluster: Arc<Cluster>, stop: watch::Receiver<bool>) {
    tokio::spawn(isr::run_isr_updates(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(disk_failover::run_disk_failover(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(repair::run_repairs(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(offset_gaps::run_gap_comparisons(Arc::clone(&cluster), stop.clone()));
    peer_defaults::start(Arc::clone(&cluster), stop.clone());
    tokio::spawn(disk_full::step_down_when_full(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(preferred_leader::run_leader_rebalance(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(tier_exit::run_tier_exits(Arc::clone(&cluster), stop.clone()));
    tokio::spawn(spawn_fetchers(cluster, stop));
}

/// Starts a fetcher for each broker that leads a locally followed partition.
async fn spawn_fetchers(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let queues = cluster.partitions().replication_queues();
    let (mut leader_changes, mut started) = (queues.subscribe_leader_changes(), BTreeSet::new());
    loop {
        for source in queues.pending_leaders() {
            if started.insert(source) {
                tokio::spawn(ReplicaFetcher::new(Arc::clone(&cluster), source).run(stop.clone()));
            }
        }
        tokio::select! {
            // Cannot fail: the sender lives as long as the partitions.
            _ = leader_changes.changed() => {}
            _ = stop.changed() => return,
        }
    }
}
