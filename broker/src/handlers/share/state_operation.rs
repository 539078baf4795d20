//! ShareState: another broker's operation at one of this broker's share coordinators.

use protocol::messages::share_state::*;
use state::acl::Operation;

use crate::context::{Context, HandlerOutcome};

/// Responds once the operation's effect is durable.
pub(crate) async fn handle(context: Context, request: ShareStateRequest) -> HandlerOutcome<ShareStateResponse> {
    if let Err(denied) = context.check_cluster(Operation::ClusterAction) {
        return HandlerOutcome::Respond(ShareStateResponse { error_code: denied.error, ..Default::default() });
    }
    HandlerOutcome::defer(context.broker.share_partitions().coordinators().serve(request).await)
}
