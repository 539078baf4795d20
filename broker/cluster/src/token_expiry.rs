//! Removes expired delegation tokens. An expired token cannot authenticate even before its removal.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use state::cluster::Command;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::Cluster;

/// Periodically removes expired tokens while this node is the controller, until `stop` changes. Returns at once if
/// `delegation.token.secret.key` is unset.
pub fn remove_expired_tokens(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let Some(interval_ms) = cluster.config().delegation_tokens.as_ref().map(|tokens| tokens.check_interval_ms)
        else {
            return;
        };
        loop {
            tokio::select! {
                () = sleep(Duration::from_millis(interval_ms)) => {}
                _ = stop.changed() => return,
            }
            if cluster.image().controller_id() == Some(cluster.node_id())
                && let Some(now_ms) = cluster.partitions().expiry_clock().now_ms()
            {
                cluster.remove_tokens_expired_at(now_ms).await;
            }
        }
    })
}

impl Cluster {
    async fn remove_tokens_expired_at(self: &Arc<Self>, now_unix_ms: i64) {
        let image = self.image();
        let expired = image.tokens().filter(|token| token.is_expired(now_unix_ms));
        let ids: Vec<String> = expired.map(|token| token.id.clone()).collect();
        if ids.is_empty() {
            return;
        }
        let count = ids.len();
        match self.propose(Command::RemoveDelegationTokens(ids)).await {
            Ok(_) => info!(count, "delegation tokens expired"),
            // Only log the failure: the next periodic check tries again.
            Err(error) => warn!(%error, count, "failed to remove expired delegation tokens"),
        }
    }
}
