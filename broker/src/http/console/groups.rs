//! `/api/groups`: who reads, how far, and how much is left.

mod history;
mod members;
mod moves;
mod positions;
mod slowest;

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::list_groups::ListedGroup;
use protocol::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::{DeleteGroupsRequest, ListGroupsRequest, OffsetDeleteRequest};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::asker::Asker;
use super::listing::Listing;
use super::values::Query;
use super::{Problem, checked};

pub(super) use history::tell as history;
pub(super) use moves::run as move_offsets;
pub(super) use slowest::tell as slowest;

/// `GET /api/groups`, with `lag=true` also how much each has still to read.
pub(super) async fn list(asker: &Asker, query: &Query) -> Result<Listing, Problem> {
    let with_lag = query.flag("lag")?;
    let (mut groups, mut ends) = (Vec::new(), positions::Ends::default());
    for broker_id in asker.brokers() {
        let found = listed(asker, broker_id).await?;
        let names: Vec<&str> = found.iter().map(|group| group.group_id.as_str()).collect();
        let lags = if with_lag { ends.lags(asker, broker_id, &names).await? } else { BTreeMap::new() };
        for group in found {
            let lag = lags.get(&group.group_id).map(|topics| topics.values().sum::<i64>());
            groups.push((group, broker_id, lag));
        }
    }
    // Two brokers list a group while its coordinator moves.
    groups.sort_by(|a, b| a.0.group_id.cmp(&b.0.group_id));
    groups.dedup_by(|a, b| a.0.group_id == b.0.group_id);
    let row = |(group, broker_id, lag): (ListedGroup, i32, Option<i64>)| {
        let mut row = json!({
            "id": group.group_id,
            "state": group.group_state,
            "protocol": group.group_type.to_lowercase(),
            "type": group.protocol_type,
            "coordinator": broker_id,
        });
        if with_lag {
            row["lag"] = json!(lag);
        }
        row
    };
    Ok(Listing::new(&json!({}), "groups", groups.into_iter().map(row)))
}

/// The groups that a broker keeps.
async fn listed(asker: &Asker, broker_id: i32) -> Result<Vec<ListedGroup>, Problem> {
    let answer = asker.ask_broker(broker_id, &ListGroupsRequest::default()).await?;
    checked(answer.error_code, None)?;
    Ok(answer.groups)
}

/// `GET /api/groups/ID`, with `behind=true` also for how long the next records have waited.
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
        "lag": positions.iter().filter_map(|position| position.lag).sum::<i64>(),
        "partitions": positions,
    });
    if with_times {
        told["behind_ms"] = json!(positions.iter().filter_map(|position| position.behind_ms).max());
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

/// `DELETE /api/groups/ID/offsets`: where the group is in a topic is forgotten.
pub(super) async fn delete_offsets(asker: &Asker, id: &str, query: &Query) -> Result<Value, Problem> {
    query.only(&["topic", "partition"])?;
    query.none_empty()?;
    let name = query.text("topic").ok_or_else(|| Problem::invalid("topic: which one is missing"))?;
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

/// The broker that keeps a group. FindCoordinator would tell its address on the listener of the client, and browsers come by
/// none of Kafka's.
async fn coordinator(asker: &Asker, id: &str) -> Result<i32, Problem> {
    asker.demand(Operation::Describe, Resource::group(id))?;
    asker.broker().groups().coordinator_of(id).await.map_err(|code| Problem::of(code, None))
}

/// What is refused because members read, with what to do.
fn refused(id: &str, code: ErrorCode) -> Problem {
    let code = match code {
        // As a commit is refused that comes from none of the members.
        ErrorCode::UNKNOWN_MEMBER_ID => ErrorCode::NON_EMPTY_GROUP,
        code => code,
    };
    let message = match code {
        ErrorCode::NON_EMPTY_GROUP => Some(format!("{id} has members: stop them first, and then try again")),
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => {
            Some(format!("members of {id} read this topic: stop them first, and then try again"))
        }
        ErrorCode::GROUP_ID_NOT_FOUND => Some(format!("there is no group {id}")),
        _ => None,
    };
    Problem::of(code, message)
}
