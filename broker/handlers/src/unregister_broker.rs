//! UnregisterBroker: permanently removes a broker's registration (KIP-631).

use context::Context;
use protocol::messages::UnregisterBrokerRequest;
use protocol::messages::unregister_broker::*;
use raft::QuorumChange;
use state::acl::Operation;
use state::cluster::ApiError;
use tracing::{info, warn};

/// Unregisters an offline broker, whose node also leaves the metadata quorum. Unlike Kafka, rejects a live broker,
/// whose clients would otherwise be stranded.
pub(crate) async fn handle(context: Context, request: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
    let (broker_id, client_id) = (request.broker_id, &*context.client_id);
    match unregister(&context, broker_id).await {
        Ok(()) => {
            info!(broker_id, client_id, "broker unregistered");
            UnregisterBrokerResponse::default()
        }
        Err(ApiError { error: error_code, message }) => {
            warn!(broker_id, client_id, reason = message, "failed to unregister broker");
            UnregisterBrokerResponse { error_code, error_message: Some(message), ..Default::default() }
        }
    }
}

async fn unregister(context: &Context, broker_id: i32) -> Result<(), ApiError> {
    context.check_cluster(Operation::Alter)?;
    context.broker.image().check_unregistration(broker_id)?;
    context.broker.cluster().change_quorum(QuorumChange::UnregisterBroker(broker_id)).await
}
