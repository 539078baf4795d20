//! WriteDeadLetters and ResumeDeadLetters: the requests of other brokers that concern dead-letter queues.

use context::{Context, HandlerOutcome};
use coordinators::share::SharePartitionKey;
use protocol::messages::resume_dead_letters::*;
use protocol::messages::write_dead_letters::*;
use share::append_dead_letters;

use super::error_fields;

/// Responds once the records are durable.
pub(crate) async fn write(
    context: Context,
    request: WriteDeadLettersRequest,
) -> HandlerOutcome<WriteDeadLettersResponse> {
    if let Err(denied) = context.check_other_broker() {
        return HandlerOutcome::Respond(WriteDeadLettersResponse { error_code: denied.error, error_message: None });
    }
    HandlerOutcome::defer(async move {
        let (error_code, error_message) = error_fields(append_dead_letters(context.broker.cluster(), request).await);
        WriteDeadLettersResponse { error_code, error_message }
    })
}

/// Responds at once, while the share partition loads in the background.
pub(crate) async fn resume(context: Context, request: ResumeDeadLettersRequest) -> ResumeDeadLettersResponse {
    let ResumeDeadLettersRequest { group_id, topic_id, partition } = request;
    let permitted = context.check_other_broker().map_err(|denied| denied.error);
    let key = SharePartitionKey { group_id, topic_id, partition };
    let resumed = permitted.and_then(|()| context.broker.share_partitions().resume(key));
    ResumeDeadLettersResponse { error_code: resumed.err().unwrap_or_default() }
}
