//! The state that the backup's tasks share, and the requests between brokers.

use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::backup_step::BackupStepRequest;
use state::cluster::Image;
use tokio::sync::watch;

use super::error::BackupError;
use super::participant::Participant;
use super::slices::Uploader;
use super::step::{BrokerStatus, Request, Response};
use crate::clock::wall_ms;
use crate::cluster::{Cluster, LatencyClass};
use crate::coordinator::TransactionCoordinators;
use crate::remote::RemoteStorage;

/// Exists only if `ottla.bucket` is set.
pub(crate) struct Backup {
    pub(super) cluster: Arc<Cluster>,
    pub(super) remote: Arc<RemoteStorage>,
    pub(super) uploader: Arc<Uploader>,
    pub(super) participant: Participant,
    /// A client is waiting for a restore point that starts after this time.
    pub(super) requested_after_ms: watch::Sender<i64>,
}

/// The brokers that may lead partitions, by ascending ID. The first takes the restore points.
pub(super) fn active_brokers(image: &Image) -> Vec<i32> {
    image.brokers().map(|broker| broker.broker_id).filter(|id| image.is_active(*id)).collect()
}

impl Backup {
    pub(crate) fn new(cluster: &Arc<Cluster>, transactions: &Arc<TransactionCoordinators>) -> Option<Arc<Backup>> {
        let (cluster, remote) = (Arc::clone(cluster), Arc::clone(cluster.partitions().remote()?));
        let uploader = Arc::new(Uploader::new(&cluster, &remote));
        let participant = Participant::new(&uploader, transactions);
        Some(Arc::new(Backup { cluster, remote, uploader, participant, requested_after_ms: watch::Sender::new(0) }))
    }

    pub(super) fn is_coordinator(&self) -> bool {
        active_brokers(&self.cluster.image()).first() == Some(&self.cluster.node_id())
            && self.cluster.partitions().has_lease()
    }

    /// Sends a request to a broker, which may be this one.
    pub(super) async fn send(&self, broker_id: i32, request: &Request) -> Result<Response, BackupError> {
        if broker_id == self.cluster.node_id() {
            return self.execute(request).await;
        }
        let class =
            if matches!(request, Request::Status { .. }) { LatencyClass::Immediate } else { LatencyClass::Backup };
        let request = BackupStepRequest { step: serde_json::to_vec(request).unwrap_or_default().into() };
        let response = self.cluster.send_to_peer(broker_id, class, &request, |image| image.is_alive(broker_id)).await;
        let response = response
            .map_err(|error| BackupError::Interrupted(format!("broker {broker_id} did not respond: {error}")))?;
        let failed = |reason| Err(BackupError::Failed(format!("broker {broker_id} {reason}")));
        match response.error_code {
            ErrorCode::NONE => serde_json::from_slice(&response.result)
                .unwrap_or_else(|error| failed(format!("sent an invalid response: {error}"))),
            ErrorCode::INVALID_CONFIG => failed("has no ottla.bucket; set it on all nodes".to_owned()),
            code => failed(format!("rejected the request: {code}")),
        }
    }

    /// Handles another broker's request.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if it cannot be decoded.
    pub(crate) async fn run_encoded_step(&self, request: &[u8]) -> Result<Bytes, ErrorCode> {
        let request = serde_json::from_slice(request).map_err(|_| ErrorCode::INVALID_REQUEST)?;
        serde_json::to_vec(&self.execute(&request).await).map(Bytes::from).map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)
    }

    async fn execute(&self, request: &Request) -> Result<Response, BackupError> {
        match request {
            Request::Point { attempt, metadata_index, step } => {
                self.participant.execute(attempt, *metadata_index, *step).await
            }
            Request::Status { point_after_ms } => {
                let (now_ms, counts) = (wall_ms(), self.remote.archive.bucket().request_counts());
                let after_ms = now_ms.min(*point_after_ms);
                self.requested_after_ms
                    .send_if_modified(|time_ms| std::mem::replace(time_ms, after_ms.max(*time_ms)) < after_ms);
                let (uploaded_bytes, downloaded_bytes) = (counts.uploaded_bytes, counts.downloaded_bytes);
                Ok(Response::Status(BrokerStatus {
                    now_ms,
                    uploaded_bytes,
                    downloaded_bytes,
                    problems: self.remote.problems.current(),
                }))
            }
        }
    }
}
