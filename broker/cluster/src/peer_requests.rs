//! Sends a request to another broker, for as long as the cluster metadata says that the request belongs there.

use client::ClientError;
use protocol::api::Request;
use protocol::messages::prepare_join::PrepareJoinRequest;
use state::cluster::Image;
use tracing::debug;

use super::{Cluster, LatencyClass};

impl Cluster {
    /// Sends a request to another broker. Gives up as soon as `is_still_target` says that, in the latest metadata image,
    /// the request no longer belongs on that broker. An unreachable broker thus blocks the caller only until leadership
    /// moves.
    pub async fn send_to_peer<R: Request>(
        &self,
        broker_id: i32,
        latency_class: LatencyClass,
        request: &R,
        is_still_target: impl Fn(&Image) -> bool,
    ) -> Result<R::Response, ClientError> {
        let mut images = self.applied_images();
        let response = async {
            let connection = self.peers().shared(&self.image(), broker_id, latency_class).await?;
            // Ottla's own APIs are not advertised, and have one version.
            let is_private = R::KEY >= PrepareJoinRequest::KEY;
            connection
                .send_version(request, if is_private { 0 } else { connection.version_up_to::<R>(i16::MAX)? })
                .await
        };
        let response = tokio::select! {
            response = response => response,
            _ = images.wait_for(|image| !is_still_target(image)) => {
                Err(ClientError::NoBroker { reason: "leadership moved to another broker".to_owned() })
            }
        };
        // An unreachable broker is routine, so log at debug level.
        response.inspect_err(|error| debug!(broker_id, api = R::NAME, %error, "inter-broker request failed"))
    }
}
