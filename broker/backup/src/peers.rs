//! The brokers that take part in a backup, and the requests to them.

use cluster::{Cluster, LatencyClass};
use protocol::ErrorCode;
use protocol::messages::backup_step::BackupStepRequest;
use state::cluster::Image;

use super::error::BackupError;
use super::step::{Request, Response};

/// The brokers that may lead partitions, by ascending ID. The first takes the restore points.
pub(super) fn active_brokers(image: &Image) -> Vec<i32> {
    image.brokers().map(|broker| broker.broker_id).filter(|id| image.is_active(*id)).collect()
}

pub(super) async fn send_to_peer(
    cluster: &Cluster,
    broker_id: i32,
    request: &Request,
) -> Result<Response, BackupError> {
    let class = if matches!(request, Request::Status { .. }) { LatencyClass::Immediate } else { LatencyClass::Backup };
    let request = BackupStepRequest { step: serde_json::to_vec(request).unwrap_or_default().into() };
    let response = cluster.send_to_peer(broker_id, class, &request, |image| image.is_alive(broker_id)).await;
    let response =
        response.map_err(|error| BackupError::Interrupted(format!("broker {broker_id} did not respond: {error}")))?;
    let failed = |reason| Err(BackupError::Failed(format!("broker {broker_id} {reason}")));
    match response.error_code {
        ErrorCode::NONE => serde_json::from_slice(&response.result)
            .unwrap_or_else(|error| failed(format!("sent an invalid response: {error}"))),
        ErrorCode::INVALID_CONFIG => failed("has no ottla.bucket; set it on all nodes".to_owned()),
        code => failed(format!("rejected the request: {code}")),
    }
}
