//! ConsumerGroupHeartbeat: joins, stays in or leaves a consumer-protocol group (KIP-848).
//!
//! In v1 the client generates its member id (KIP-1082) and may subscribe by regular expression.

use config::group_intervals;
use context::{Context, HandlerOutcome};
use coordinator_runtime::expect_response;
use coordinators::group::{Assignor, ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, GroupRequest, GroupResponse};
use protocol::ErrorCode;
use protocol::messages::consumer_group_heartbeat::*;
use state::acl::{Operation, Resource};

const FIRST_CLIENT_MEMBER_ID_VERSION: i16 = 1;
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const LEAVE_STATIC_EPOCH: i32 = -2;

/// Handles a heartbeat. If it changes the group, the response waits until the change is durable.
pub(crate) async fn handle(
    context: Context,
    request: ConsumerGroupHeartbeatRequest,
) -> HandlerOutcome<ConsumerGroupHeartbeatResponse> {
    if let Err(code) = authorize(&context, &request) {
        return HandlerOutcome::Respond(error_response(code, None));
    }
    let assignors = &context.broker.config().group.consumer_assignors;
    if let Err((code, message)) = validate(context.version, &request, assignors) {
        return HandlerOutcome::Respond(error_response(code, Some(message)));
    }
    let heartbeat = match to_coordinator_request(&context, request) {
        Ok(heartbeat) => heartbeat,
        Err(code) => return HandlerOutcome::Respond(error_response(code, None)),
    };
    let group_id = heartbeat.group_id.clone();
    match context.broker.groups().submit(&group_id, GroupRequest::ConsumerHeartbeat(Box::new(heartbeat))).await {
        Err(code) => HandlerOutcome::Respond(error_response(code, None)),
        Ok(receiver) => HandlerOutcome::defer(async move {
            expect_response!(receiver.await, GroupResponse::ConsumerHeartbeat)
                .map_or_else(|code| error_response(code, None), response)
        }),
    }
}

/// Requires `Read` on the group and `Describe` on each subscribed topic.
fn authorize(context: &Context, request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    context.check(Operation::Read, Resource::group(&request.group_id))?;
    let mut names = request.subscribed_topic_names.iter().flatten();
    names.try_for_each(|name| context.check(Operation::Describe, Resource::topic(name)))
}

/// Performs the validation that needs no group state.
fn validate(
    version: i16,
    request: &ConsumerGroupHeartbeatRequest,
    assignors: &[Assignor],
) -> Result<(), (ErrorCode, String)> {
    let invalid = |message: &str| Err((ErrorCode::INVALID_REQUEST, message.to_owned()));
    let is_empty = |text: &Option<String>| text.as_ref().is_some_and(String::is_empty);
    let is_joining = request.member_epoch == JOIN_EPOCH;
    if (version >= FIRST_CLIENT_MEMBER_ID_VERSION || !is_joining) && request.member_id.is_empty() {
        return invalid("MemberId can't be empty.");
    }
    if request.group_id.is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if is_empty(&request.instance_id) {
        return invalid("InstanceId can't be empty.");
    }
    if is_empty(&request.rack_id) {
        return invalid("RackId can't be empty.");
    }
    if is_joining {
        if request.rebalance_timeout_ms == -1 {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        if request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) {
            return invalid("TopicPartitions must be empty when (re-)joining.");
        }
        if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
            return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
        }
    } else if request.member_epoch == LEAVE_STATIC_EPOCH && request.instance_id.is_none() {
        return invalid("InstanceId can't be null.");
    } else if request.member_epoch < LEAVE_STATIC_EPOCH {
        return invalid("MemberEpoch is invalid.");
    }
    match request.server_assignor.as_deref() {
        Some(name) if !assignors.iter().any(|assignor| assignor.name() == name) => {
            let assignors: Vec<&str> = assignors.iter().map(|assignor| assignor.name()).collect();
            let message =
                format!("ServerAssignor {name} is not supported. Supported assignors: {}.", assignors.join(", "));
            Err((ErrorCode::UNSUPPORTED_ASSIGNOR, message))
        }
        _ => Ok(()),
    }
}

fn to_coordinator_request(
    context: &Context,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerHeartbeatRequest, ErrorCode> {
    let is_leaving = matches!(request.member_epoch, LEAVE_EPOCH | LEAVE_STATIC_EPOCH);
    let needs_id = request.member_id.is_empty() && !is_leaving;
    let owned = |owned: Vec<RequestedTopicPartitions>| {
        owned.into_iter().map(|topic| (topic.topic_id, topic.partitions)).collect()
    };
    let intervals = group_intervals(&context.broker.image(), &request.group_id);
    Ok(ConsumerHeartbeatRequest {
        session_timeout_ms: intervals.session_timeout_ms,
        heartbeat_interval_ms: intervals.heartbeat_interval_ms,
        fresh_member_id: if needs_id { cluster::random_uuid()? } else { String::new() },
        client_id: context.client_id.to_string(),
        client_host: context.client_host(),
        topics: context.describable_topics(),
        group_id: request.group_id,
        member_id: request.member_id,
        member_epoch: request.member_epoch,
        instance_id: request.instance_id,
        rack_id: request.rack_id,
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|timeout_ms| *timeout_ms != -1),
        subscribed_topic_names: request.subscribed_topic_names,
        subscribed_topic_regex: request.subscribed_topic_regex,
        server_assignor: request.server_assignor,
        owned_partitions: request.topic_partitions.map(owned),
    })
}

fn error_response(error_code: ErrorCode, error_message: Option<String>) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
}

fn response(reply: ConsumerHeartbeatResponse) -> ConsumerGroupHeartbeatResponse {
    let topic = |(topic_id, partitions)| TopicPartitions { topic_id, partitions };
    ConsumerGroupHeartbeatResponse {
        error_code: reply.error,
        error_message: reply.error_message,
        member_id: reply.member_id,
        member_epoch: reply.member_epoch,
        heartbeat_interval_ms: reply.heartbeat_interval_ms,
        assignment: reply
            .assignment
            .map(|assignment| Assignment { topic_partitions: assignment.into_iter().map(topic).collect() }),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join_request() -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: "m".into(),
            rebalance_timeout_ms: 1_000,
            subscribed_topic_names: Some(vec!["t".into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        }
    }

    fn validate_with(version: i16, change: impl FnOnce(&mut ConsumerGroupHeartbeatRequest)) -> (ErrorCode, String) {
        let mut request = join_request();
        change(&mut request);
        validate(version, &request, &Assignor::ALL).err().unwrap_or((ErrorCode::NONE, String::new()))
    }

    #[test]
    fn join_heartbeat_requires_all_fields() {
        assert_eq!(validate_with(1, |_| {}).0, ErrorCode::NONE);
        assert_eq!(
            validate_with(0, |request| request.member_id.clear()).0,
            ErrorCode::NONE,
            "the broker generates the id"
        );
        for (expected, change) in [
            ("MemberId", (|request| request.member_id.clear()) as fn(&mut ConsumerGroupHeartbeatRequest)),
            ("GroupId", |request| request.group_id.clear()),
            ("InstanceId", |request| request.instance_id = Some(String::new())),
            ("RackId", |request| request.rack_id = Some(String::new())),
            ("RebalanceTimeoutMs", |request| request.rebalance_timeout_ms = -1),
            ("TopicPartitions", |request| request.topic_partitions = None),
            ("Either SubscribedTopicNames", |request| request.subscribed_topic_names = None),
            ("InstanceId can't be null", |request| request.member_epoch = LEAVE_STATIC_EPOCH),
            ("MemberEpoch", |request| request.member_epoch = -3),
        ] {
            let (code, message) = validate_with(1, change);
            assert_eq!(code, ErrorCode::INVALID_REQUEST, "{message}");
            assert!(message.starts_with(expected), "{message}");
        }
    }

    #[test]
    fn unsupported_assignor_is_rejected() {
        let (code, message) = validate_with(1, |request| request.server_assignor = Some("sticky".into()));
        assert_eq!(code, ErrorCode::UNSUPPORTED_ASSIGNOR);
        assert_eq!(message, "ServerAssignor sticky is not supported. Supported assignors: uniform, range.");
        assert_eq!(validate_with(1, |request| request.server_assignor = Some("range".into())).0, ErrorCode::NONE);
    }
}
