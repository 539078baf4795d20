//! Detects a lost controller quorum, so that a command reports it instead of timing out.

use std::time::Duration;

use client::{ClientError, Cluster, Target};
use protocol::ErrorCode;
use tokio::time::{Instant, sleep, timeout};
use toolkit::CLIENT_ID;
use toolkit::admin::quorum::{is_metadata_stale, lacks_controller};
use toolkit::error::{Failure, Outcome};

/// The quorum counts as lost after this long without a controller. This is longer than a controller election, so that a
/// failover is not mistaken for a lost quorum.
const QUORUM_LOST_AFTER: Duration = Duration::from_secs(5);
/// How long a controller that lost its majority may take to resign.
pub(crate) const RESIGN_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Prints a warning if the metadata is stale, and returns whether it is.
pub(crate) async fn warn_if_stale(cluster: &Cluster) -> bool {
    let is_stale = is_metadata_stale(cluster).await;
    if is_stale {
        eprintln!(
            "ottla: warning: the cluster has no active controller, so leaders and ISRs may be out of date; run \
             `ottla doctor`"
        );
    }
    is_stale
}

/// Runs a command that needs the controller, and fails early if there is none.
pub(crate) async fn with_quorum_check(target: &Target, command: impl Future<Output = Outcome>) -> Outcome {
    let outcome = tokio::select! {
        outcome = command => outcome,
        () = wait_for_quorum_loss(target) => return Err(Failure::no_quorum()),
    };
    match outcome {
        // A lost quorum can show up as a connection error, because stale metadata can name a dead broker as the
        // controller.
        Err(Failure::Client(error)) if suggests_outage(&error) && confirms_quorum_loss(target).await => {
            Err(Failure::no_quorum())
        }
        outcome => outcome,
    }
}

fn suggests_outage(error: &ClientError) -> bool {
    matches!(error, ClientError::Advertised { .. } | ClientError::NoAnswer { .. })
        || matches!(error.code(), Some(ErrorCode::NOT_CONTROLLER | ErrorCode::REQUEST_TIMED_OUT))
}

/// Completes when the cluster has been without a controller for [`QUORUM_LOST_AFTER`].
async fn wait_for_quorum_loss(target: &Target) {
    // Most commands finish within this delay, and so cause no extra request.
    sleep(2 * POLL_INTERVAL).await;
    // Use a separate connection. On the command's connection, the response would queue behind the blocked request.
    let Ok(cluster) = target.connect(CLIENT_ID).await else { return std::future::pending().await };
    let mut last_seen = Instant::now();
    while last_seen.elapsed() < QUORUM_LOST_AFTER {
        sleep(POLL_INTERVAL).await;
        if !lacks_controller(&cluster).await {
            last_seen = Instant::now();
        }
    }
}

async fn confirms_quorum_loss(target: &Target) -> bool {
    let poll = async {
        let Ok(cluster) = target.connect(CLIENT_ID).await else { return false };
        while !lacks_controller(&cluster).await {
            if cluster.is_one_broker() {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    };
    timeout(RESIGN_TIME, poll).await.unwrap_or(false)
}
