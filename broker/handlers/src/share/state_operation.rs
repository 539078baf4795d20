//! ShareState: another broker's operation at one of this broker's share coordinators.

use context::{Context, HandlerOutcome};
use protocol::ErrorCode;
use protocol::messages::share_state::*;

/// Responds once the operation's effect is durable.
pub(crate) async fn handle(context: Context, request: ShareStateRequest) -> HandlerOutcome<ShareStateResponse> {
    if let Err(denied) = context.check_other_broker() {
        return HandlerOutcome::Respond(ShareStateResponse { error_code: denied.error, ..Default::default() });
    }
    // A leader epoch from the future would fence every real leader. A broker that is only ahead of this one retries.
    let image = context.broker.image();
    let partition = image.topic_by_id(request.topic_id).and_then(|topic| topic.partition(request.partition));
    if partition.is_some_and(|partition| request.leader_epoch > partition.leader_epoch) {
        return HandlerOutcome::Respond(ShareStateResponse {
            error_code: ErrorCode::NOT_COORDINATOR,
            ..Default::default()
        });
    }
    HandlerOutcome::defer(context.broker.share_partitions().coordinators().serve(request).await)
}
