//! `/api/groups`: consumer groups, their committed offsets and their lag.

mod history;
mod lag;
mod members;
mod moves;
mod overview;
mod positions;
mod slowest;

use protocol::ErrorCode;
use protocol::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::{DeleteGroupsRequest, OffsetDeleteRequest};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::Problem;
use super::asker::Asker;
use super::values::Query;
use lag::Lag;

pub(super) use history::tell as history;
pub(super) use moves::run as move_offsets;
pub(super) use overview::{list, of_topic};
pub(super) use slowest::tell as slowest;

/// `GET /api/groups/ID`. With `behind=true`, also reports the age of the next unread records.
pub(super) async fn describe(asker: &Asker, id: &str, query: &Query) -> Result<Value, Problem> {
    let with_times = query.flag("behind")?;
    let coordinator = coordinator(asker, id).await?;
    let group = members::describe(asker, coordinator, id).await?;
    let mut positions = positions::of(asker, coordinator, &group).await?;
    if with_times {
        positions::date(asker, &mut positions).await?;
    }
    let mut told = json!({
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
    let lag = committed.map(|position| Lag::from(position.lag)).sum::<Lag>().exact_if(!asker.is_stale());
    lag.write_to(&mut told);
    if with_times {
        let oldest_ms = positions.iter().filter_map(|position| position.behind_ms).max();
        told["behind_ms"] = json!(oldest_ms.filter(|_| lag.is_exact));
    }
    Ok(told)
}

/// `DELETE /api/groups/ID`
pub(super) async fn delete(asker: &Asker, id: &str) -> Result<Value, Problem> {
    let request = DeleteGroupsRequest { groups_names: vec![id.to_owned()] };
    let answer = asker.ask_broker(coordinator(asker, id).await?, &request).await?;
    match answer.results.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |result| result.error_code) {
        ErrorCode::NONE => Ok(json!({ "id": id })),
        code => Err(refused(id, code)),
    }
}

/// `DELETE /api/groups/ID/offsets`: deletes the group's committed offsets for a topic.
pub(super) async fn delete_offsets(asker: &Asker, id: &str, query: &Query) -> Result<Value, Problem> {
    query.only(&["topic", "partition"])?;
    query.none_empty()?;
    let name = query.text("topic").ok_or_else(|| Problem::invalid("the parameter topic is required"))?;
    let partitions = match query.number("partition")? {
        Some(partition) => vec![partition],
        None => (0..asker.topic(name)?.partition_count()).collect(),
    };
    let one = |partition_index: &i32| OffsetDeleteRequestPartition { partition_index: *partition_index };
    let topic = OffsetDeleteRequestTopic { name: name.to_owned(), partitions: partitions.iter().map(one).collect() };
    let request = OffsetDeleteRequest { group_id: id.to_owned(), topics: vec![topic] };
    let answer = asker.ask_broker(coordinator(asker, id).await?, &request).await?;
    let of_partitions = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    match std::iter::once(answer.error_code).chain(of_partitions).find(|code| *code != ErrorCode::NONE) {
        None => Ok(json!({ "id": id, "topic": name, "partitions": partitions })),
        Some(code) => Err(refused(id, code)),
    }
}

/// Returns the id of the group's coordinator. FindCoordinator is unsuitable because it returns an address on the
/// client's Kafka listener, and a browser has none.
async fn coordinator(asker: &Asker, id: &str) -> Result<i32, Problem> {
    asker.demand(Operation::Describe, Resource::group(id))?;
    asker.broker().groups().coordinator_of(id).await.map_err(|code| Problem::of(code, None))
}

/// Converts a group error to a `Problem`, with a remedy if active members caused it.
fn refused(id: &str, code: ErrorCode) -> Problem {
    let code = match code {
        // A commit from a non-member to an active group fails with this code.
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
    Problem::of(code, message)
}
