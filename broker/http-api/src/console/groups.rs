//! `/api/groups`: groups of every type, their offsets and their lag.

mod lag;
mod lag_history;
mod max_lag;
mod members;
mod overview;
mod positions;
mod reset_offsets;
mod share;

use lag::Lag;
pub(super) use lag_history::history;
pub(super) use max_lag::max_lag_by_topic;
pub(super) use overview::{add_lags, list, list_for_topic};
use protocol::ErrorCode;
use protocol::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::{DeleteGroupsRequest, OffsetDeleteRequest};
pub(super) use reset_offsets::reset_offsets;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::ApiError;
use super::kafka_client::ConsoleSession;
use super::params::Query;

/// `GET /api/groups/ID`. With `behind=true`, also reports the lag as a time: the age of the next record that the group
/// has to read in each partition.
pub(super) async fn describe(session: &ConsoleSession, id: &str, query: &Query) -> Result<Value, ApiError> {
    let with_times = query.flag("behind")?;
    let coordinator = coordinator(session, id).await?;
    let group = members::describe(session, coordinator, id).await?;
    let mut positions = positions::for_group(session, coordinator, &group).await?;
    if with_times {
        positions::add_time_lag(session, &mut positions).await?;
    }
    let mut body = json!({
        "id": id,
        "state": group.state,
        "protocol": group.protocol,
        "type": group.protocol_type,
        "assignor": group.assignor,
        "coordinator": coordinator,
        "members": group.members,
        "partitions": positions,
    });
    let committed = positions.iter().filter(|position| position.committed.is_some());
    let lag = committed.map(|position| Lag::from(position.lag)).sum::<Lag>().exact_if(!session.is_stale());
    lag.write_to(&mut body);
    if with_times {
        let oldest_ms = positions.iter().filter_map(|position| position.behind_ms).max();
        body["behind_ms"] = json!(oldest_ms.filter(|_| lag.is_exact));
    }
    Ok(body)
}

/// `DELETE /api/groups/ID`
pub(super) async fn delete(session: &ConsoleSession, id: &str) -> Result<Value, ApiError> {
    let request = DeleteGroupsRequest { groups_names: vec![id.to_owned()] };
    let response = session.send_to(coordinator(session, id).await?, &request).await?;
    match response.results.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |result| result.error_code) {
        ErrorCode::NONE => Ok(json!({ "id": id })),
        code => Err(group_error(id, code)),
    }
}

/// `DELETE /api/groups/ID/offsets`: deletes the group's committed offsets for a topic.
pub(super) async fn delete_offsets(session: &ConsoleSession, id: &str, query: &Query) -> Result<Value, ApiError> {
    query.allow_only(&["topic", "partition"])?;
    query.reject_ambiguous()?;
    let name = query.text("topic").ok_or_else(|| ApiError::invalid("the parameter topic is required"))?;
    let partitions = match query.number("partition")? {
        Some(partition) => vec![partition],
        None => (0..session.topic(name)?.partition_count()).collect(),
    };
    let coordinator = coordinator(session, id).await?;
    let is_share_group = match members::describe_share_group(session, coordinator, id).await {
        Err(error) if error.is(ErrorCode::GROUP_ID_NOT_FOUND) => false,
        found => found.map(|_| true)?,
    };
    if is_share_group {
        if query.text("partition").is_some() {
            return Err(ApiError::invalid("a share group's offsets can be deleted only for whole topics"));
        }
        share::delete_offsets(session, coordinator, id, name).await?;
        return Ok(json!({ "id": id, "topic": name, "partitions": partitions }));
    }
    let to_partition = |partition_index: &i32| OffsetDeleteRequestPartition { partition_index: *partition_index };
    let topic =
        OffsetDeleteRequestTopic { name: name.to_owned(), partitions: partitions.iter().map(to_partition).collect() };
    let request = OffsetDeleteRequest { group_id: id.to_owned(), topics: vec![topic] };
    let response = session.send_to(coordinator, &request).await?;
    let partition_codes =
        response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    match std::iter::once(response.error_code).chain(partition_codes).find(|code| *code != ErrorCode::NONE) {
        None => Ok(json!({ "id": id, "topic": name, "partitions": partitions })),
        Some(code) => Err(group_error(id, code)),
    }
}

/// Returns the broker id of the group's coordinator. FindCoordinator is not used, because it returns an address for the
/// Kafka listener that the request arrived on, and console requests arrive over HTTP.
async fn coordinator(session: &ConsoleSession, id: &str) -> Result<i32, ApiError> {
    session.require(Operation::Describe, Resource::group(id))?;
    session.broker().groups().coordinator_broker(id).await.map_err(|code| ApiError::from_code(code, None))
}

/// Converts a group error to an `ApiError`, with a remedy if active members caused it.
fn group_error(id: &str, code: ErrorCode) -> ApiError {
    let code = match code {
        // An offset commit from a non-member fails with UNKNOWN_MEMBER_ID if the group has active members.
        ErrorCode::UNKNOWN_MEMBER_ID => ErrorCode::NON_EMPTY_GROUP,
        code => code,
    };
    let message = match code {
        ErrorCode::NON_EMPTY_GROUP => Some(format!("group {id} has active members; stop its consumers, then retry")),
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => {
            Some(format!("group {id} is subscribed to this topic; stop its consumers, then retry"))
        }
        ErrorCode::GROUP_ID_NOT_FOUND => Some(format!("group {id} does not exist")),
        _ => None,
    };
    ApiError::from_code(code, message)
}
