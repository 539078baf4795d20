//! This broker's session with the active controller: heartbeats, fencing, the lease and controlled shutdown. A
//! single-node broker has no session.

use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::Image;
use state::liveness::{BrokerHeartbeatResponse, Heartbeat, TargetState};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use super::Cluster;

/// The heartbeat interval while the broker waits to be unfenced or for permission to shut down.
const IMPATIENCE: Duration = Duration::from_millis(20);
/// The controlled shutdown timeout. Docker kills a process 10 s after asking it to stop, and closing the logs also
/// takes time.
const LEAVING_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to the heartbeat task.
pub(crate) struct Session {
    wish: watch::Sender<TargetState>,
    /// The last heartbeat response and its arrival time.
    standing: watch::Receiver<Option<(BrokerHeartbeatResponse, Instant)>>,
    /// The reason why the broker must exit, once there is one.
    ended: watch::Receiver<Option<String>>,
}

impl Session {
    /// Starts sending heartbeats. The broker stays fenced until [`Session::serve`].
    pub(crate) fn start(cluster: &Arc<Cluster>, stop: watch::Receiver<bool>) -> Session {
        let (wish, wishes) = watch::channel(TargetState::Fenced);
        let (told, standing) = watch::channel(None);
        let (end, ended) = watch::channel(None);
        tokio::spawn(keep(Arc::clone(cluster), wishes, told, end, stop));
        Session { wish, standing, ended }
    }

    /// Asks to be unfenced and waits until the image used for requests shows it.
    pub(crate) async fn serve(&self, cluster: &Cluster) {
        self.wish.send_replace(TargetState::Active);
        let mut images = cluster.followed();
        // Cannot fail: `cluster` owns the sender and outlives this call.
        let _ = images.wait_for(|image| is_serving(image, cluster)).await;
    }

    /// Performs a controlled shutdown. The broker keeps serving its partitions while their leadership moves.
    pub(crate) async fn leave(&self, cluster: &Cluster) {
        let (begun, mut standing) = (Instant::now(), self.standing.clone());
        self.wish.send_replace(TargetState::Shutdown);
        let session = Duration::from_millis(cluster.config().session_timeout_ms);
        let leaving = async {
            loop {
                // No response for a whole session means that no node can take over: the entire cluster is stopping.
                match timeout(session, standing.changed()).await {
                    Ok(Ok(())) if standing.borrow().is_some_and(|(standing, _)| standing.should_shut_down) => {
                        return true;
                    }
                    Ok(Ok(())) => {}
                    Ok(Err(_)) | Err(_) => return false,
                }
            }
        };
        let ms = |begun: Instant| begun.elapsed().as_millis() as u64;
        match timeout_at(begun + LEAVING_TIMEOUT, leaving).await {
            Ok(true) => info!(ms = ms(begun), "controlled shutdown completed: leadership moved to other brokers"),
            Ok(false) | Err(_) => {
                warn!(
                    ms = ms(begun),
                    "controlled shutdown did not complete; stopping before leadership has moved to other brokers"
                );
            }
        }
    }

    /// Resolves with the reason when this broker must exit.
    pub(crate) async fn ended(&self) -> String {
        let mut ended = self.ended.clone();
        match ended.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            // The heartbeat task ended because the broker is stopping.
            Err(_) => std::future::pending().await,
        }
    }
}

/// Whether `image` shows this broker incarnation as registered and unfenced.
fn is_serving(image: &Image, cluster: &Cluster) -> bool {
    let run = cluster.run();
    image.broker(run.broker_id).is_some_and(|broker| broker.epoch == run.broker_epoch && !broker.fenced)
}

/// Sends heartbeats until `stop` changes.
async fn keep(
    cluster: Arc<Cluster>,
    mut wishes: watch::Receiver<TargetState>,
    told: watch::Sender<Option<(BrokerHeartbeatResponse, Instant)>>,
    end: watch::Sender<Option<String>>,
    mut stop: watch::Receiver<bool>,
) {
    let (interval, session_ms) = {
        let config = cluster.config();
        (Duration::from_millis(config.heartbeat_interval_ms), config.session_timeout_ms)
    };
    let mut images = cluster.followed();
    let mut was_controller = false;
    loop {
        let is_stalled = cluster.partitions().disk_stall().is_some();
        if is_stalled {
            // Before asking to be fenced, so that nothing is acknowledged here once another broker leads.
            cluster.partitions().revoke_lease();
        }
        let wish = match *wishes.borrow_and_update() {
            TargetState::Active if is_stalled => TargetState::Fenced,
            wish => wish,
        };
        // The lease starts at send time. The controller's session timer starts later, on receipt.
        let sent_ms = cluster.partitions().clock().monotonic_ms();
        let applied_index = images.borrow_and_update().applied_index();
        let heartbeat = Heartbeat { incarnation: cluster.run(), applied_index, target_state: wish };
        let mut pause = interval;
        match cluster.quorum().heartbeat(heartbeat).await {
            Ok(standing) => {
                was_controller = cluster.quorum().leader_id() == Some(cluster.node_id());
                cluster.partitions().set_image_stale(!standing.is_caught_up);
                if standing.is_fenced {
                    cluster.partitions().revoke_lease();
                } else if standing.renews_lease() && !is_stalled {
                    cluster.partitions().renew_lease(sent_ms + session_ms);
                }
                if (wish == TargetState::Active && standing.is_fenced) || wish == TargetState::Shutdown {
                    pause = IMPATIENCE;
                }
                told.send_replace(Some((standing, Instant::now())));
            }
            Err(code @ (ErrorCode::STALE_BROKER_EPOCH | ErrorCode::BROKER_ID_NOT_REGISTERED)) => {
                if let Some(reason) = replaced(&cluster, code) {
                    end.send_replace(Some(reason));
                    return;
                }
            }
            // A new controller fences the previous one before its lease expires.
            Err(_) if was_controller => {
                cluster.partitions().set_image_stale(true);
                pause = pause.min(interval / 2);
            }
            // An election is under way or the controller is unreachable. The broker keeps serving until its lease
            // expires.
            Err(_) => pause = pause.min(interval / 2),
        }
        tokio::select! {
            () = sleep(pause) => {}
            // Heartbeat at once: the change's requester waits until the controller learns that this broker applied it.
            changed = images.changed() => if changed.is_err() { return },
            changed = wishes.changed() => if changed.is_err() { return },
            _ = stop.changed() => return,
        }
    }
}

/// Explains why the controller rejects this incarnation. Returns `None` if the controller may just not have seen the
/// registration yet.
fn replaced(cluster: &Cluster, code: ErrorCode) -> Option<String> {
    let (run, image) = (cluster.run(), cluster.quorum().image());
    let broker = image.broker(run.broker_id);
    if broker.is_some_and(|broker| broker.epoch == run.broker_epoch) {
        return None;
    }
    let who = match broker.and_then(|broker| broker.listeners.first()) {
        Some(listener) => format!(
            "another process has registered as broker {}, at {}:{}",
            run.broker_id, listener.host, listener.port
        ),
        None => format!("broker {} is no longer registered", run.broker_id),
    };
    Some(format!("{who} ({code}): give each node a unique node.id and its own data directory"))
}
