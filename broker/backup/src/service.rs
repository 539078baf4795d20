//! The state that the backup's tasks share, and the handling of other brokers' requests.

use std::sync::Arc;

use bytes::Bytes;
use cluster::Cluster;
use coordinator_runtime::TransactionCoordinators;
use foundation::clock::wall_ms;
use futures_util::future::BoxFuture;
use partition::remote::RemoteStorage;
use protocol::ErrorCode;
use tokio::sync::{Mutex, watch};

use super::audit::Audited;
use super::error::BackupError;
use super::participant::Participant;
use super::peers::{active_brokers, send_to_peer};
use super::slices::Uploader;
use super::step::{Request, Response};

/// Exists only if `ottla.bucket` or `ottla.restore.bucket` is set.
pub struct Backup {
    pub(super) cluster: Arc<Cluster>,
    pub(super) remote: Arc<RemoteStorage>,
    pub(super) uploader: Arc<Uploader>,
    pub(super) participant: Participant,
    /// A client is waiting for a restore point that starts after this time.
    pub(super) requested_after_ms: watch::Sender<i64>,
    /// When this broker last completed a restore point, and whether that lacks records.
    pub(super) own_point: std::sync::Mutex<(i64, bool)>,
    /// The lock serializes the audits.
    pub(super) audited: Mutex<Audited>,
}

impl Backup {
    pub fn new(cluster: &Arc<Cluster>, transactions: &Arc<TransactionCoordinators>) -> Option<Arc<Backup>> {
        let (cluster, remote) = (Arc::clone(cluster), Arc::clone(cluster.partitions().remote()?));
        let uploader = Arc::new(Uploader::new(&cluster, &remote));
        let participant = Participant::new(&uploader, transactions);
        Some(Arc::new(Backup {
            cluster,
            remote,
            uploader,
            participant,
            requested_after_ms: watch::Sender::new(0),
            own_point: Default::default(),
            audited: Mutex::default(),
        }))
    }

    /// See [`RemoteStorage::is_writable`].
    pub fn is_writable(&self) -> bool {
        self.remote.is_writable()
    }

    /// The broker that takes the restore points and deletes expired ones.
    pub(super) fn coordinator(&self) -> Option<i32> {
        active_brokers(&self.cluster.image()).first().copied()
    }

    pub(super) fn is_coordinator(&self) -> bool {
        self.coordinator() == Some(self.cluster.node_id()) && self.cluster.partitions().has_lease()
    }

    /// Sends a request to a broker, which may be this one.
    pub(super) async fn send(&self, broker_id: i32, request: &Request) -> Result<Response, BackupError> {
        if broker_id == self.cluster.node_id() {
            return self.execute(request).await;
        }
        send_to_peer(&self.cluster, broker_id, request).await
    }

    /// Handles another broker's request.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if it cannot be decoded.
    pub fn run_encoded_step<'a>(&'a self, request: &'a [u8]) -> BoxFuture<'a, Result<Bytes, ErrorCode>> {
        Box::pin(async move {
            let request = serde_json::from_slice(request).map_err(|_| ErrorCode::INVALID_REQUEST)?;
            if !self.is_writable() && !matches!(request, Request::Status { .. }) {
                return Err(ErrorCode::INVALID_CONFIG);
            }
            let result = self.execute(&request).await;
            serde_json::to_vec(&result).map(Bytes::from).map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)
        })
    }

    /// Asks for a restore point that starts after `after_ms`.
    fn request_point(&self, after_ms: i64) {
        self.requested_after_ms.send_if_modified(|requested_ms| {
            let now_ms = wall_ms();
            // A request from before the clock went back must not hide the later ones.
            let earlier_ms = if *requested_ms > now_ms { 0 } else { *requested_ms };
            let latest_ms = after_ms.min(now_ms).max(earlier_ms);
            std::mem::replace(requested_ms, latest_ms) != latest_ms
        });
    }

    async fn execute(&self, request: &Request) -> Result<Response, BackupError> {
        match request {
            Request::Point { attempt, metadata_index, step, may_be_partial } => {
                self.participant.execute(attempt, *metadata_index, *step, *may_be_partial).await
            }
            Request::Status { point_after_ms } => {
                self.request_point(*point_after_ms);
                Ok(Response::Status(self.own_status()))
            }
            Request::FindObject { generation, key } => {
                self.uploader.bucket_check.find_object(generation, key).await.map(Response::Found)
            }
            Request::CheckTiers { partitions, reads_records } => {
                self.request_tier_checks(partitions.as_deref(), *reads_records);
                Ok(Response::Done)
            }
            Request::Audit { point, suspects } => self.audit_reported(point, suspects).await.map(|()| Response::Done),
        }
    }
}
