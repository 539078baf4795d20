//! Reads and changes openraft's membership on the leader.

use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::time::Duration;

use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics};

use crate::handles::RaftHandles;
use crate::node::Node;
use crate::types::{Member, RaftId, node_id};

/// The retry backoff while another membership change is in progress.
const CHANGE_BACKOFF: Duration = Duration::from_millis(20);
const CHANGE_ATTEMPTS_MAX: usize = 250;
/// A member at most this many entries behind counts as caught up, because some entries are always in flight.
const LAG_MAX: u64 = 64;

pub(super) type Metrics = RaftMetrics<RaftId, Member>;
type Change = ChangeMembers<RaftId, Member>;

/// The result of one step toward the desired membership.
pub(super) enum ReconcileOutcome {
    Settled,
    Changed,
    Waiting,
}

/// Returns openraft's metrics once they show the newest membership. They are published shortly after a change.
pub(super) async fn current_metrics(handles: &RaftHandles) -> Result<Metrics, String> {
    let newest = handles.raft.with_raft_state(|state| *state.membership_state.effective().log_id()).await;
    let (newest, mut metrics) = (newest.map_err(|error| error.to_string())?, handles.raft.metrics());
    let current = metrics.wait_for(|metrics| {
        *metrics.membership_config.log_id() >= newest || metrics.current_leader != Some(handles.id)
    });
    current.await.map(|metrics| metrics.clone()).map_err(|error| error.to_string())
}

/// Changes the membership, retrying while another change is in progress. The caller must hold the membership lock.
pub(super) async fn change(handles: &RaftHandles, make_change: impl Fn() -> Change) -> Result<(), String> {
    let mut last_error = String::new();
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        match handles.raft.change_membership(make_change(), true).await {
            Ok(_) => return Ok(()),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(
                cause,
            )))) => {
                last_error = cause.to_string();
            }
            Err(error) => return Err(error.to_string()),
        }
        tokio::time::sleep(CHANGE_BACKOFF).await;
    }
    Err(last_error)
}

/// Makes a change that was derived from `metrics`, unless a request has changed the membership since.
pub(super) async fn change_if_current(
    node: &Node,
    handles: &RaftHandles,
    metrics: &Metrics,
    make_change: impl Fn() -> Change,
) -> Result<(), String> {
    let _guard = node.membership_lock.lock().await;
    if current_metrics(handles).await?.membership_config.log_id() != metrics.membership_config.log_id() {
        return Ok(());
    }
    change(handles, make_change).await
}

pub(super) async fn set_voters(
    node: &Node,
    handles: &RaftHandles,
    metrics: &Metrics,
    voters: &BTreeSet<RaftId>,
) -> Result<ReconcileOutcome, String> {
    change_if_current(node, handles, metrics, || ChangeMembers::ReplaceAllVoters(voters.clone())).await?;
    if current_metrics(handles).await?.membership_config.voter_ids().eq(voters.iter().copied()) {
        log_voters(voters);
    }
    Ok(ReconcileOutcome::Changed)
}

pub(super) fn log_voters(voters: &BTreeSet<RaftId>) {
    let voters: BTreeSet<i32> = voters.iter().copied().map(node_id).collect_set();
    tracing::info!(voters = ?Vec::from_iter(&voters), "metadata quorum voters changed");
}

pub(super) fn warn_if_even(voters: &BTreeSet<RaftId>) {
    if voters.len().is_multiple_of(2) {
        tracing::warn!(
            "the metadata quorum has {} voters, which tolerate no more failures than {}; add or remove one",
            voters.len(),
            voters.len() - 1
        );
    }
}

pub(super) fn has_caught_up(metrics: &Metrics, id: RaftId) -> bool {
    let matched_index = match &metrics.replication {
        _ if id == metrics.id => metrics.last_log_index,
        Some(replication) => replication.get(&id).and_then(|last| last.map(|last| last.index)),
        None => None,
    };
    matched_index.is_some_and(|matched_index| matched_index + LAG_MAX >= metrics.last_log_index.unwrap_or(0))
}
