//! StreamsGroupHeartbeat: joins, stays in or leaves a streams group (KIP-1071), and creates its internal topics.
//!
//! v1 adds the status for missing client tags, and topology descriptions (KIP-1331), which Ottla never requests.

use std::collections::BTreeSet;

use config::streams_settings;
use context::authorization::default_error;
use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{GroupRequest, GroupResponse, StreamsHeartbeat, StreamsHeartbeatOutcome, Topics};
use foundation::features::{STREAMS_GROUPS_VERSION, require_finalized};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::CreateTopicsRequest;
use protocol::messages::streams_group_heartbeat::*;
use state::acl::{Operation, Resource};
use state::cluster::{ApiError, check_topic_name, is_internal};
use tracing::warn;

use super::create_topics;

const FIRST_TAG_STATUS_VERSION: i16 = 1;
/// The number of internal topics that one heartbeat creates, which bounds the memory of the creation.
const CREATED_TOPICS_MAX: usize = 128;
/// The number of creation errors that a status names.
const NAMED_ERRORS_MAX: usize = 3;

/// Handles a heartbeat. If it changes the group, the response waits until the change is durable.
pub(crate) async fn handle(
    context: Context,
    request: StreamsGroupHeartbeatRequest,
) -> HandlerOutcome<StreamsGroupHeartbeatResponse> {
    let (broker, group_id) = (&context.broker, request.group_id.clone());
    if let Err(error) = validate(&context, &request) {
        return HandlerOutcome::Respond(error_response(&group_id, error));
    }
    let image = broker.image();
    let heartbeat = StreamsHeartbeat {
        request,
        supports_tag_status: context.version >= FIRST_TAG_STATUS_VERSION,
        client_id: context.client_id.to_string(),
        client_host: context.client_host(),
        settings: streams_settings(&broker.config().streams, &image, &group_id),
        topics: Topics::new(image),
    };
    let submitted = broker.groups().submit(&group_id, GroupRequest::StreamsHeartbeat(Box::new(heartbeat))).await;
    HandlerOutcome::defer(async move {
        let reply = async { expect_response!(submitted?.await, GroupResponse::StreamsHeartbeat) };
        match reply.await.map_err(default_error).flatten() {
            Ok(mut outcome) => {
                if !outcome.missing_topics.is_empty() {
                    Box::pin(create_internal_topics(context, &group_id, &mut outcome)).await;
                }
                outcome.response
            }
            Err(error) => error_response(&group_id, error),
        }
    })
}

/// Requires that streams groups are enabled, and that the client may perform `operation` on the group.
pub(super) fn check_group(context: &Context, operation: Operation, group_id: &str) -> Result<(), ApiError> {
    require_finalized(&context.broker.image(), STREAMS_GROUPS_VERSION, "Streams groups", "streams.version=1")?;
    context.check(operation, Resource::group(group_id)).map_err(default_error)
}

/// The messages are Kafka's.
fn validate(context: &Context, request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
    check_group(context, Operation::Read, &request.group_id)?;
    let subtopologies = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let names = subtopologies.flat_map(|subtopology| {
        let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
        subtopology
            .source_topics
            .iter()
            .chain(&subtopology.repartition_sink_topics)
            .chain(internal.map(|topic| &topic.name))
    });
    let names: BTreeSet<&str> = names.map(String::as_str).collect_set();
    let list = |is_listed: fn(&str) -> bool| {
        let listed: Vec<&str> = names.iter().copied().filter(|name| is_listed(name)).take(NAMED_ERRORS_MAX).collect();
        (!listed.is_empty()).then(|| listed.join(","))
    };
    let message = list(is_internal)
        .map(|names| format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited."))
        .or_else(|| {
            list(|name| check_topic_name(name).is_err())
                .map(|names| format!("Topic names {names} are not valid topic names."))
        });
    if let Some(message) = message {
        return Err(ApiError::new(ErrorCode::STREAMS_INVALID_TOPOLOGY, message));
    }
    names
        .iter()
        .try_for_each(|name| context.check(Operation::Describe, Resource::topic(name)))
        .map_err(default_error)?;
    StreamsHeartbeat::validate(request)
}

/// Creates missing internal topics as a CreateTopics request of the member would, with its permissions and quota. A topic
/// that cannot be created is rejected without involving the controller, so every heartbeat can try again.
async fn create_internal_topics(context: Context, group_id: &str, outcome: &mut StreamsHeartbeatOutcome) {
    let topics = std::mem::take(&mut outcome.missing_topics).into_iter().take(CREATED_TOPICS_MAX).collect();
    let response = create_topics::handle(context, CreateTopicsRequest { topics, ..Default::default() }).await;
    let failed = response.topics.into_iter().filter(|topic| topic.error_code.is_error());
    let (denied, failed): (Vec<_>, Vec<_>) = failed
        .filter(|topic| topic.error_code != ErrorCode::TOPIC_ALREADY_EXISTS)
        .partition(|topic| topic.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let reason = if !denied.is_empty() {
        let names: Vec<String> = denied.into_iter().map(|topic| topic.name).collect();
        format!("Unauthorized to CREATE on topics {}.", names.join(", "))
    } else if !failed.is_empty() {
        let more = match failed.len().saturating_sub(NAMED_ERRORS_MAX) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let errors = failed.into_iter().take(NAMED_ERRORS_MAX);
        let errors: Vec<_> =
            errors.map(|topic| format!("{} ({})", topic.name, topic.error_message.unwrap_or_default())).collect();
        format!("Creation failed: {}{more}.", errors.join(", "))
    } else {
        return outcome.on_topics_created();
    };
    warn!(
        group = group_id,
        reason,
        "cannot create the internal topics of a streams group, so it gets no tasks; fix the cause or create them yourself"
    );
    outcome.on_creation_failed(&reason);
}

fn error_response(group_id: &str, error: ApiError) -> StreamsGroupHeartbeatResponse {
    if matches!(error.error, ErrorCode::INVALID_REQUEST | ErrorCode::STREAMS_INVALID_TOPOLOGY) {
        warn!(
            group = group_id,
            reason = error.message,
            "streams group heartbeat rejected; correct the application, or run it with group.protocol=classic"
        );
    }
    StreamsGroupHeartbeatResponse { error_code: error.error, error_message: Some(error.message), ..Default::default() }
}
