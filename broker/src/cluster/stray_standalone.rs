//! Stops a standalone node that runs at the address of one of this cluster's brokers.
//!
//! The first node of a cluster that grew by `--join` has no setting that names the cluster. If its data directory is lost,
//! or restored from before the cluster grew, it starts standalone, and clients that bootstrap from it would write to a
//! separate cluster. The other brokers therefore keep checking the addresses of fenced brokers.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client::ClientError;
use protocol::ErrorCode;
use protocol::messages::MetadataRequest;
use protocol::messages::fence_standalone::FenceStandaloneRequest;
use state::cluster::Image;
use storage::{OsDisk, file_io};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, warn};

use super::Cluster;

/// The file that keeps a fenced node from starting standalone again, for example under a supervisor.
const FENCED_FILE: &str = "ottla-fenced";
/// Short, because the stray node accepts writes until it is found.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks the fenced brokers until `stop` changes. Only the active broker with the lowest ID does so.
pub(crate) async fn fence_stray_standalones(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let mut images = cluster.applied_images();
    let work = async {
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let (active, fenced): (Vec<i32>, Vec<i32>) =
                image.brokers().map(|broker| broker.broker_id).partition(|id| image.is_alive(*id));
            if active.first() == Some(&cluster.node_id())
                && !fenced.is_empty()
                && cluster.quorum.has_dynamic_membership()
            {
                for broker_id in fenced.into_iter().filter(|_| cluster.partitions.has_lease()) {
                    // An error is the normal case: the broker is down or starting.
                    let _ = timeout(CHECK_TIMEOUT, check(&cluster, &image, broker_id)).await;
                }
                sleep(CHECK_INTERVAL).await;
            } else if images.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

async fn check(cluster: &Cluster, image: &Image, broker_id: i32) -> Result<(), ClientError> {
    let connection = cluster.peers.connect(image, broker_id).await?;
    let metadata = connection.send(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }).await?;
    if !metadata.brokers.iter().map(|broker| broker.node_id).eq([broker_id]) {
        return Ok(());
    }
    let request = FenceStandaloneRequest { cluster_id: cluster.quorum.cluster_id().to_owned(), node_id: broker_id };
    let response = connection.send_version(&request, 0).await;
    if response.is_ok_and(|response| response.error_code == ErrorCode::NONE) {
        warn!(
            broker_id,
            "broker has started standalone with a new or old data directory, and was stopped; start it with --join"
        );
    } else {
        // The node is unrelated, or no Ottla at all. Do not fill its log with requests.
        sleep(CHECK_TIMEOUT).await;
    }
    Ok(())
}

impl Cluster {
    /// Makes this standalone node stop, because the broker at `peer` has claimed it for its cluster.
    pub(crate) fn fence_standalone(&self, peer: IpAddr) {
        self.fenced_by.send_replace(Some(peer));
    }

    /// Resolves, with the reason and the remedy, once this standalone node has been fenced and has recorded that.
    pub(crate) async fn standalone_fenced(&self) -> String {
        let peer = self.fenced_by.subscribe().wait_for(Option::is_some).await.ok().and_then(|peer| *peer);
        let path = self.config().data_dir().join(FENCED_FILE);
        let reason = format!(
            "this node has the ID and address of a broker in the cluster that runs at {}, but its data directory is new or \
             from before that cluster formed. To rejoin, copy out any records that clients wrote here, and start it with an \
             empty data directory, node.id={} and --join. To run it standalone, stop that cluster or change listeners, and \
             delete {}",
            peer.map(|peer| peer.to_canonical().to_string()).unwrap_or_default(),
            self.node_id(),
            path.display()
        );
        let content = reason.clone();
        let written =
            tokio::task::spawn_blocking(move || file_io::write_file(&OsDisk, &path, content.as_bytes())).await;
        if let Ok(Err(error)) = written {
            error!(%error, "failed to record that this node is fenced");
        }
        reason
    }
}

/// Returns why the node that owns `data_dir` was fenced, if it was. Blocks on I/O.
pub(crate) fn stored_fence_reason(data_dir: &Path) -> std::io::Result<Option<String>> {
    let content = file_io::read_file(&OsDisk, &data_dir.join(FENCED_FILE))?;
    Ok(content.map(|content| String::from_utf8_lossy(&content).into_owned()))
}
