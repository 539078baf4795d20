//! This broker's session with the active controller: heartbeats, fencing, controlled shutdown, and the lease (the time
//! until which the broker may act as a partition leader). A single-node broker has no session.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use state::cluster::{Image, Removal};
use state::liveness::{BrokerHeartbeatResponse, Heartbeat, TargetState};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use super::Cluster;

/// The heartbeat interval while the broker waits to be unfenced or for permission to shut down.
const FAST_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(20);
/// The controlled shutdown timeout. Docker kills a process 10 s after asking it to stop, and closing the logs also
/// takes time.
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to the heartbeat task.
pub struct ControllerSession {
    target_state: watch::Sender<TargetState>,
    /// The last heartbeat response and its arrival time.
    last_response: watch::Receiver<Option<(BrokerHeartbeatResponse, Instant)>>,
    /// The reason why the broker must exit, once there is one.
    exit_reason: watch::Receiver<Option<String>>,
}

impl ControllerSession {
    /// Starts sending heartbeats. The broker stays fenced until [`ControllerSession::unfence`].
    pub fn start(cluster: &Arc<Cluster>, stop: watch::Receiver<bool>) -> ControllerSession {
        let (target_state, target_state_rx) = watch::channel(TargetState::Fenced);
        let (response_tx, last_response) = watch::channel(None);
        let (exit_reason_tx, exit_reason) = watch::channel(None);
        tokio::spawn(run_heartbeats(Arc::clone(cluster), target_state_rx, response_tx, exit_reason_tx, stop));
        ControllerSession { target_state, last_response, exit_reason }
    }

    /// Asks the controller to unfence this broker, and waits until the metadata image that requests use shows it as
    /// unfenced.
    pub fn unfence<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.target_state.send_replace(TargetState::Active);
            let mut images = cluster.applied_images();
            // Cannot fail: `cluster` owns the sender and outlives this call.
            let _ = images.wait_for(|image| is_serving(image, cluster)).await;
        })
    }

    /// Performs a controlled shutdown. The broker keeps serving its partitions while their leadership moves.
    pub fn controlled_shutdown<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (started, mut last_response) = (Instant::now(), self.last_response.clone());
            self.target_state.send_replace(TargetState::Shutdown);
            let session_timeout = Duration::from_millis(cluster.config().session_timeout_ms);
            let shutdown = async {
                loop {
                    // Give up if no heartbeat response arrives for a whole session timeout. That means the entire cluster
                    // is stopping, so no node can take over the partitions.
                    match timeout(session_timeout, last_response.changed()).await {
                        Ok(Ok(()))
                            if last_response
                                .borrow()
                                .is_some_and(|(last_response, _)| last_response.should_shut_down) =>
                        {
                            return true;
                        }
                        Ok(Ok(())) => {}
                        Ok(Err(_)) | Err(_) => return false,
                    }
                }
            };
            let elapsed_ms = |started: Instant| started.elapsed().as_millis() as u64;
            match timeout_at(started + CONTROLLED_SHUTDOWN_TIMEOUT, shutdown).await {
                Ok(true) => {
                    info!(ms = elapsed_ms(started), "controlled shutdown completed: leadership moved to other brokers")
                }
                Ok(false) | Err(_) => {
                    warn!(
                        ms = elapsed_ms(started),
                        "controlled shutdown did not complete; stopping before leadership has moved to other brokers"
                    );
                }
            }
        })
    }

    /// Resolves with the reason when this broker must exit.
    pub async fn exit_reason(&self) -> String {
        let mut exit_reason = self.exit_reason.clone();
        let reason = exit_reason.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        match reason {
            Some(reason) => reason,
            // The heartbeat task ended because the broker is already stopping. There is no exit reason, so never
            // resolve.
            None => std::future::pending().await,
        }
    }
}

/// Whether `image` shows this broker incarnation as registered and unfenced.
fn is_serving(image: &Image, cluster: &Cluster) -> bool {
    let incarnation = cluster.incarnation();
    image.broker(incarnation.broker_id).is_some_and(|broker| broker.epoch == incarnation.broker_epoch && !broker.fenced)
}

/// Sends heartbeats until `stop` changes.
async fn run_heartbeats(
    cluster: Arc<Cluster>,
    mut target_state_rx: watch::Receiver<TargetState>,
    response_tx: watch::Sender<Option<(BrokerHeartbeatResponse, Instant)>>,
    exit_reason_tx: watch::Sender<Option<String>>,
    mut stop: watch::Receiver<bool>,
) {
    let (interval, session_ms) = {
        let config = cluster.config();
        (Duration::from_millis(config.heartbeat_interval_ms), config.session_timeout_ms)
    };
    let mut images = cluster.applied_images();
    let mut was_controller = false;
    loop {
        let is_stalled = cluster.partitions().disk_stall().is_some();
        if is_stalled {
            // Give up the lease (the right to act as a partition leader) before asking to be fenced, so that this
            // broker acknowledges no writes once another broker leads its partitions.
            cluster.partitions().revoke_lease();
        }
        let target_state = match *target_state_rx.borrow_and_update() {
            TargetState::Active if is_stalled => TargetState::Fenced,
            target_state => target_state,
        };
        // Count the leadership lease from the time the heartbeat is sent. The controller starts its session timer
        // later, on receipt, so the lease never outlasts the session.
        let sent_ms = cluster.partitions().clock().monotonic_ms();
        let applied_index = images.borrow_and_update().applied_index();
        let heartbeat = Heartbeat { incarnation: cluster.incarnation(), applied_index, target_state };
        let mut delay = interval;
        match cluster.quorum().heartbeat(heartbeat).await {
            Ok(response) => {
                was_controller = cluster.quorum().leader_id() == Some(cluster.node_id());
                cluster.partitions().set_image_stale(!response.is_caught_up);
                if response.is_fenced {
                    cluster.partitions().revoke_lease();
                } else if response.renews_lease() && !is_stalled {
                    cluster.partitions().renew_lease(sent_ms + session_ms);
                }
                if (target_state == TargetState::Active && response.is_fenced) || target_state == TargetState::Shutdown
                {
                    delay = FAST_HEARTBEAT_INTERVAL;
                }
                response_tx.send_replace(Some((response, Instant::now())));
            }
            Err(code @ (ErrorCode::STALE_BROKER_EPOCH | ErrorCode::BROKER_ID_NOT_REGISTERED)) => {
                if let Some(reason) = replacement_reason(&cluster, code) {
                    exit_reason_tx.send_replace(Some(reason));
                    return;
                }
            }
            // The heartbeat failed and this node was the active controller. Mark the image stale: a new controller
            // fences this node without waiting for its leadership lease to expire, so the image may show it leading
            // partitions that it has lost.
            Err(_) if was_controller => {
                cluster.partitions().set_image_stale(true);
                delay = delay.min(interval / 2);
            }
            // An election is under way or the controller is unreachable. The broker keeps serving until its leadership
            // lease expires.
            Err(_) => delay = delay.min(interval / 2),
        }
        tokio::select! {
            () = sleep(delay) => {}
            // Send a heartbeat as soon as a metadata change is applied. The request that made the change is waiting for
            // the controller to learn, from the heartbeat, that this broker has applied it.
            changed = images.changed() => if changed.is_err() { return },
            changed = target_state_rx.changed() => if changed.is_err() { return },
            _ = stop.changed() => return,
        }
    }
}

/// Explains why the controller rejects this broker's heartbeats. Returns `None` if the controller may just not have
/// seen the broker's registration yet, or if the node was removed, in which case it stops once it has left the quorum.
fn replacement_reason(cluster: &Cluster, code: ErrorCode) -> Option<String> {
    let (incarnation, image) = (cluster.incarnation(), cluster.quorum().image());
    let broker = image.broker(incarnation.broker_id);
    let was_removed = image.node_state(incarnation.broker_id).removal == Some(Removal::Removed);
    if was_removed || broker.is_some_and(|broker| broker.epoch == incarnation.broker_epoch) {
        return None;
    }
    let cause = match broker.and_then(|broker| broker.listeners.first()) {
        Some(listener) => format!(
            "another process has registered as broker {}, at {}:{}",
            incarnation.broker_id, listener.host, listener.port
        ),
        None => format!("broker {} is no longer registered", incarnation.broker_id),
    };
    Some(format!("{cause} ({code}): give each node a unique node.id and its own data directory"))
}
