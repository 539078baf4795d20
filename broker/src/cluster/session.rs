//! This broker's session with the active controller: it says that it lives, hears whether it may serve, and asks to leave.
//! A broker that is alone has none.

use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use state::cluster::Image;
use state::liveness::{Heartbeat, Standing, Wish};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use super::Cluster;

/// Between two heartbeats of a broker that waits for an answer: to be let in, or to be let go.
const IMPATIENCE: Duration = Duration::from_millis(20);
/// How long others may take to lead what this broker led. Docker kills a process 10 s after it was asked to stop, and
/// closing the logs takes its time, too.
const LEAVING_TIMEOUT: Duration = Duration::from_secs(5);

/// The way to the broker's own session.
pub(crate) struct Session {
    wish: watch::Sender<Wish>,
    /// The last answer, and when it came.
    standing: watch::Receiver<Option<(Standing, Instant)>>,
    /// Why the broker cannot go on, once it is so.
    ended: watch::Receiver<Option<String>>,
}

impl Session {
    /// Begins to say that the broker lives. It stays fenced until [`Session::serve`].
    pub(crate) fn start(cluster: &Arc<Cluster>, stop: watch::Receiver<bool>) -> Session {
        let (wish, wishes) = watch::channel(Wish::Wait);
        let (told, standing) = watch::channel(None);
        let (end, ended) = watch::channel(None);
        tokio::spawn(keep(Arc::clone(cluster), wishes, told, end, stop));
        Session { wish, standing, ended }
    }

    /// Asks to be in service, and returns when requests see that the broker is.
    pub(crate) async fn serve(&self, cluster: &Cluster) {
        self.wish.send_replace(Wish::Serve);
        let mut images = cluster.followed();
        // The cluster, which has the other end, is there for as long as we are.
        let _ = images.wait_for(|image| is_serving(image, cluster)).await;
    }

    /// Lets others take over what this broker leads, which it goes on serving meanwhile.
    pub(crate) async fn leave(&self, cluster: &Cluster) {
        let (begun, mut standing) = (Instant::now(), self.standing.clone());
        self.wish.send_replace(Wish::Stop);
        let session = Duration::from_millis(cluster.config().session_timeout_ms);
        let leaving = async {
            loop {
                // Where nobody answers for so long, there is nobody to take over: all stop at once.
                match timeout(session, standing.changed()).await {
                    Ok(Ok(())) if standing.borrow().is_some_and(|(standing, _)| standing.may_stop) => return true,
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

    /// Resolves when this broker has to end, and says why.
    pub(crate) async fn ended(&self) -> String {
        let mut ended = self.ended.clone();
        match ended.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            // It ended because the broker stops.
            Err(_) => std::future::pending().await,
        }
    }
}

/// Whether an image has this run of this broker in service.
fn is_serving(image: &Image, cluster: &Cluster) -> bool {
    let run = cluster.run();
    image.broker(run.broker_id).is_some_and(|broker| broker.epoch == run.broker_epoch && !broker.fenced)
}

/// Sends heartbeats until `stop` changes.
async fn keep(
    cluster: Arc<Cluster>,
    mut wishes: watch::Receiver<Wish>,
    told: watch::Sender<Option<(Standing, Instant)>>,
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
            Wish::Serve if is_stalled => Wish::Wait,
            wish => wish,
        };
        // The lease counts from here: the controller waits from when it hears this, which is later.
        let sent_ms = cluster.partitions().clock().monotonic_ms();
        let applied_index = images.borrow_and_update().applied_index();
        let heartbeat = Heartbeat { run: cluster.run(), applied_index, wish };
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
                if (wish == Wish::Serve && standing.is_fenced) || wish == Wish::Stop {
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
            // A new controller fences its predecessor before that one's lease ends.
            Err(_) if was_controller => {
                cluster.partitions().set_image_stale(true);
                pause = pause.min(interval / 2);
            }
            // Somebody is being elected, or cannot be reached: the lease says for how long that makes no difference.
            Err(_) => pause = pause.min(interval / 2),
        }
        tokio::select! {
            () = sleep(pause) => {}
            // Somebody who asked for the change waits until the controller hears that it is in force here.
            changed = images.changed() => if changed.is_err() { return },
            changed = wishes.changed() => if changed.is_err() { return },
            _ = stop.changed() => return,
        }
    }
}

/// Why the controller does not know this run of this broker; `None` when it may only not have heard of it yet.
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
