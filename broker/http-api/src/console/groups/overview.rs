//! Lists the groups of all coordinators, and reports which coordinators are missing from the result.

use std::collections::{BTreeMap, BTreeSet};

use client::health::GroupLags;
use ordered::{CollectOrdered, OrderBy};
use protocol::messages::ListGroupsRequest;
use protocol::messages::list_groups::ListedGroup;
use protocol::{ErrorCode, Uuid};
use serde::Serialize;
use serde_json::{Value, json};
use state::cluster::OFFSETS_TOPIC;

use super::super::ApiError;
use super::super::json_list::Listing;
use super::super::kafka_client::ConsoleSession;
use super::super::params::Query;
use super::lag::Lag;
use super::positions::EndOffsetCache;
use super::share::{self, SHARE};

/// How much of the cluster a list of groups covers.
#[derive(Serialize)]
pub(super) struct Coverage {
    pub(super) complete: bool,
    stale: bool,
    unreachable_brokers: Vec<i32>,
    /// The number of `__consumer_offsets` partitions whose groups may be missing from the list.
    unavailable_coordinators: usize,
}

/// One group, as its coordinator lists it.
pub(super) struct GroupEntry {
    pub(super) group: ListedGroup,
    coordinator: i32,
    /// The group's lag by topic id. `None` if lag was not requested, or the committed offsets could not be read.
    pub(super) lags: Option<BTreeMap<Uuid, Lag>>,
}

/// Asks every broker for its groups and calls `visit` for each group. The result says whether groups may be missing,
/// for example because a broker was unreachable.
pub(super) async fn scan(
    session: &ConsoleSession,
    with_lag: bool,
    mut visit: impl FnMut(GroupEntry),
) -> Result<Coverage, ApiError> {
    let leaders_before = coordinators(session);
    let (mut ends, mut listed_by, mut unreachable_brokers) = (EndOffsetCache::default(), BTreeSet::new(), Vec::new());
    for coordinator in session.brokers() {
        let response = match session.send_to(coordinator, &ListGroupsRequest::default()).await {
            Ok(response) => response,
            Err(api_error) if api_error.status >= 500 => {
                unreachable_brokers.push(coordinator);
                continue;
            }
            Err(api_error) => return Err(api_error),
        };
        let (shared, others): (Vec<_>, Vec<_>) =
            response.groups.iter().filter(|_| with_lag).partition(|group| group.group_type == SHARE);
        let ids: Vec<&str> = others.into_iter().map(|group| group.group_id.as_str()).collect();
        let (mut lags, mut has_all_lags) = ends.lags(session, coordinator, &ids).await?;
        for ListedGroup { group_id, .. } in shared {
            // After one failure, skip the others, which would each wait for the same timeout.
            let found = if has_all_lags { share_lags(session, coordinator, group_id).await } else { None };
            has_all_lags = found.is_some();
            lags.extend(found.map(|found| (group_id.clone(), found)));
        }
        // Count a broker's list as complete only without an error. A broker that is still loading one offsets partition
        // returns an error along with the groups of its other partitions.
        if response.error_code == ErrorCode::NONE && has_all_lags {
            listed_by.insert(coordinator);
        }
        for group in response.groups {
            visit(GroupEntry { lags: lags.remove(&group.group_id), group, coordinator });
        }
    }
    // An offsets partition counts as missing if its leader returned no complete list, or if its leader changed during
    // the scan. After such a change, it is possible that neither broker listed its groups.
    let is_missing = |(before, after): &(i32, i32)| before != after || !listed_by.contains(before);
    let unavailable_coordinators = leaders_before.into_iter().zip(coordinators(session)).filter(is_missing).count();
    let stale = session.is_stale();
    Ok(Coverage {
        complete: unavailable_coordinators == 0 && !stale,
        stale,
        unreachable_brokers,
        unavailable_coordinators,
    })
}

/// A share group's lag by topic ID, or `None` if a coordinator is unavailable.
async fn share_lags(session: &ConsoleSession, coordinator: i32, id: &str) -> Option<BTreeMap<Uuid, Lag>> {
    let topics = share::offsets(session, coordinator, id).await.ok()?.into_iter();
    Some(
        topics
            .map(|(topic_id, offsets)| (topic_id, offsets.values().map(|offset| Lag::from(offset.lag)).sum()))
            .collect_map(),
    )
}

/// The leader of each partition of `__consumer_offsets`.
fn coordinators(session: &ConsoleSession) -> Vec<i32> {
    let image = session.image();
    image.topic(OFFSETS_TOPIC).iter().flat_map(|topic| &topic.partitions).map(|state| state.leader).collect()
}

/// `GET /api/groups`. With `lag=true`, includes each group's total lag.
pub(in super::super) async fn list(session: &ConsoleSession, query: &Query) -> Result<Listing, ApiError> {
    let (with_lag, mut rows) = (query.flag("lag")?, Vec::new());
    let add = |GroupEntry { group, coordinator, lags }| {
        let total = lags.map_or(Lag::from(None), |lags| lags.into_values().sum());
        rows.push((group, coordinator, with_lag.then_some(total)));
    };
    let coverage = scan(session, with_lag, add).await?;
    Ok(listing(&coverage, rows))
}

/// `GET /api/topics/NAME/groups`: the groups that have committed offsets on a topic, with their lag on it.
pub(in super::super) async fn list_for_topic(session: &ConsoleSession, name: &str) -> Result<Listing, ApiError> {
    let (topic_id, mut rows) = (session.topic(name)?.id, Vec::new());
    let add = |GroupEntry { group, coordinator, lags }| {
        rows.extend(lags.and_then(|mut lags| lags.remove(&topic_id)).map(|lag| (group, coordinator, Some(lag))));
    };
    let coverage = scan(session, true, add).await?;
    Ok(listing(&coverage, rows))
}

/// Measures the lag of all groups for the health checks.
pub(in super::super) async fn add_lags(session: &ConsoleSession, found: &mut GroupLags) -> Result<(), ApiError> {
    let mut is_exact = true;
    let add = |GroupEntry { group, lags, .. }| {
        let lag: Lag = lags.into_iter().flat_map(BTreeMap::into_values).sum();
        is_exact &= lag.is_exact;
        found.add(&group.group_id, &group.group_state, lag.records);
    };
    if !scan(session, true, add).await?.complete {
        found.add_gap("groups may be missing: a coordinator is unavailable".to_owned());
    }
    if !is_exact {
        found.add_gap("consumer lag is partly unknown: a partition is unavailable".to_owned());
    }
    Ok(())
}

fn listing(coverage: &Coverage, mut rows: Vec<(ListedGroup, i32, Option<Lag>)>) -> Listing {
    // Remove duplicates: while a group's coordinator moves, both the old and the new broker may list the group.
    rows.order_by(|a, b| a.0.group_id.cmp(&b.0.group_id));
    rows.dedup_by(|a, b| a.0.group_id == b.0.group_id);
    let row = |(group, coordinator, lag): (ListedGroup, i32, Option<Lag>)| -> Value {
        let mut row = json!({
            "id": group.group_id,
            "state": group.group_state,
            "protocol": group.group_type.to_lowercase(),
            "type": group.protocol_type,
            "coordinator": coordinator,
        });
        if let Some(lag) = lag {
            lag.exact_if(!coverage.stale).write_to(&mut row);
        }
        row
    };
    Listing::new(&json!(coverage), "groups", rows.into_iter().map(row))
}
