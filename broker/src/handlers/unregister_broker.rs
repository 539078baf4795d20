//! UnregisterBroker: permanently removes a broker's registration (KIP-631).

use protocol::ErrorCode;
use protocol::messages::UnregisterBrokerRequest;
use protocol::messages::unregister_broker::*;
use state::acl::Operation;
use state::cluster::{ApiError, Command};
use tracing::{info, warn};

use crate::context::Context;

/// Unregisters an offline broker. Unlike Kafka, rejects a live broker, whose clients would otherwise be stranded.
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
    let not_committed = |code| ApiError::new(code, "the change could not be committed to the metadata log");
    let applied =
        context.broker.cluster().propose(Command::UnregisterBroker(broker_id)).await.map_err(not_committed)?;
    let no_result = Err(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, "the controller returned no result"));
    applied.into_items().into_iter().next().unwrap_or(no_result)
}
