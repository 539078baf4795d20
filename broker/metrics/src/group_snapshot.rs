//! Collects group state from the group coordinators, once per scrape.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use context::Broker;
use coordinator_runtime::CoordinatorResponseFuture;
use coordinators::group::{GroupRequest, GroupResponse, ListRequest, OffsetFetchGroup, OffsetFetchRequest, Topics};
use foundation::instruments::Counter;
use ordered::OrderBy;
use tokio::time::timeout;

/// Timeout for collecting from all coordinators together.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Scrapes that omitted groups because a coordinator did not respond.
pub(super) static INCOMPLETE_SCRAPES: Counter = Counter::new();

/// The exported state of one group.
#[derive(Default)]
pub(super) struct GroupView {
    pub(super) members: usize,
    /// Committed offsets by topic and partition.
    pub(super) committed: BTreeMap<String, BTreeMap<i32, i64>>,
}

/// All groups that this broker coordinates.
#[derive(Default)]
pub(super) struct GroupViews {
    /// `None` if any coordinator did not respond, because partial counts would look like a sudden drop.
    pub(super) counts: Option<GroupCounts>,
    /// The exported groups by ID, excluding those whose coordinator did not respond.
    pub(super) groups: BTreeMap<String, GroupView>,
    /// Groups omitted because of `ottla.metrics.groups.max`.
    pub(super) omitted: usize,
}

/// Aggregates over all groups.
#[derive(Default)]
pub(super) struct GroupCounts {
    /// Classic groups by state.
    pub(super) classic_states: BTreeMap<&'static str, usize>,
    /// Consumer protocol groups by state.
    pub(super) consumer_states: BTreeMap<&'static str, usize>,
    /// Share groups by state.
    pub(super) share_states: BTreeMap<&'static str, usize>,
    /// Streams groups by state.
    pub(super) streams_states: BTreeMap<&'static str, usize>,
    /// The number of committed offsets.
    pub(super) offsets: usize,
    /// Offset commits, offset expirations, offset deletions, completed classic rebalances, consumer protocol
    /// rebalances and streams rebalances, all since the coordinators were loaded.
    pub(super) totals: [u64; 6],
}

impl GroupCounts {
    pub(super) fn count(&self) -> usize {
        self.classic_states.values().chain(self.consumer_states.values()).sum()
    }
}

/// Queries every group coordinator.
pub(super) async fn collect(broker: &Arc<Broker>) -> GroupViews {
    let mut views = GroupViews::default();
    with_timeout(COLLECT_TIMEOUT, collect_into(broker, &mut views)).await;
    views
}

/// Runs `collecting` with a timeout. Data collected before the timeout is still exported.
async fn with_timeout(limit: Duration, collecting: impl Future<Output = AllResponded>) {
    if !timeout(limit, collecting).await.unwrap_or(false) {
        INCOMPLETE_SCRAPES.add(1);
    }
}

/// Whether every coordinator responded.
type AllResponded = bool;

async fn collect_into(broker: &Arc<Broker>, views: &mut GroupViews) -> AllResponded {
    let Some((counts, mut ids)) = count(broker).await else { return false };
    views.counts = Some(counts);
    let limit = broker.config().metrics_groups_max;
    ids.order();
    views.omitted = ids.len().saturating_sub(limit);
    ids.truncate(limit);
    describe_into(broker, ids, views).await
}

/// Group IDs with their types.
type GroupListing = Vec<(String, &'static str)>;

/// Returns the totals over all groups and the list of groups, or `None` if a coordinator is reloading.
async fn count(broker: &Arc<Broker>) -> Option<(GroupCounts, GroupListing)> {
    let (mut counts, mut ids) = (GroupCounts::default(), Vec::new());
    for receiver in broker.groups().submit_to_all(|| GroupRequest::List(ListRequest::default())).await {
        let Some(GroupResponse::List(groups)) = await_response(Some(receiver)).await else { return None };
        for group in groups {
            // A share group has no committed offsets to export.
            if group.group_type == SHARE_GROUP_TYPE {
                *counts.share_states.entry(group.state).or_default() += 1;
                continue;
            }
            let states = match group.group_type {
                CONSUMER_GROUP_TYPE => &mut counts.consumer_states,
                STREAMS_GROUP_TYPE => &mut counts.streams_states,
                _ => &mut counts.classic_states,
            };
            *states.entry(group.state).or_default() += 1;
            ids.push((group.group_id, group.group_type));
        }
    }
    for receiver in broker.groups().submit_to_all(|| GroupRequest::Totals).await {
        let Some(GroupResponse::Totals(stored, totals)) = await_response(Some(receiver)).await else { return None };
        counts.offsets += stored.offsets;
        let totals = [
            totals.offset_commits,
            totals.offset_expirations,
            totals.offset_deletions,
            totals.completed_rebalances,
            totals.consumer_rebalances,
            totals.streams_rebalances,
        ];
        counts.totals.iter_mut().zip(totals).for_each(|(sum, total)| *sum += total);
    }
    Some((counts, ids))
}

/// Requests the members and committed offsets of each group.
async fn describe_into(broker: &Arc<Broker>, ids: GroupListing, views: &mut GroupViews) -> AllResponded {
    let topics = Topics::new(broker.image());
    let mut pending = Vec::with_capacity(ids.len());
    for (group_id, group_type) in ids {
        let group_ids = vec![group_id.clone()];
        let describe = match group_type {
            CONSUMER_GROUP_TYPE => GroupRequest::ConsumerDescribe(group_ids),
            STREAMS_GROUP_TYPE => GroupRequest::StreamsDescribe(group_id.clone(), topics.clone()),
            _ => GroupRequest::Describe(group_ids),
        };
        let describe = submit(broker, &group_id, describe).await;
        let groups =
            vec![OffsetFetchGroup { group_id: group_id.clone(), member_id: None, member_epoch: -1, topics: None }];
        let fetch =
            GroupRequest::OffsetFetch(OffsetFetchRequest { groups, require_stable: false, topics: topics.clone() });
        pending.push((describe, submit(broker, &group_id, fetch).await, group_id));
    }
    let mut all_responded = true;
    for (describe, fetch, group_id) in pending {
        match view(await_response(describe).await, await_response(fetch).await) {
            Some(view) => drop(views.groups.insert(group_id, view)),
            None => all_responded = false,
        }
    }
    all_responded
}

/// Builds a `GroupView` from the coordinator's describe and offset fetch responses. Returns `None` if either is
/// missing, so that a group whose state is unknown is not reported as empty.
fn view(described: Option<GroupResponse>, fetched: Option<GroupResponse>) -> Option<GroupView> {
    let members = match described? {
        GroupResponse::Describe(groups) => groups.iter().map(|group| group.members.len()).sum(),
        GroupResponse::ConsumerDescribe(groups) => groups.iter().flatten().map(|group| group.members.len()).sum(),
        GroupResponse::StreamsDescribe(group) => group.map_or(0, |group| group.members.len()),
        _ => return None,
    };
    let GroupResponse::OffsetFetch(groups) = fetched? else { return None };
    let mut view = GroupView { members, ..GroupView::default() };
    for topic in groups.into_iter().flat_map(|group| group.topics) {
        let committed = topic.partitions.iter().filter(|partition| partition.committed_offset >= 0);
        let offsets = committed.map(|partition| (partition.partition_index, partition.committed_offset));
        view.committed.entry(topic.name).or_default().extend(offsets);
    }
    Some(view)
}

/// The group type of consumer protocol groups.
const CONSUMER_GROUP_TYPE: &str = "consumer";
const SHARE_GROUP_TYPE: &str = "share";
const STREAMS_GROUP_TYPE: &str = "streams";

type SubmittedRequest = Option<CoordinatorResponseFuture<GroupResponse>>;

async fn submit(broker: &Arc<Broker>, group_id: &str, request: GroupRequest) -> SubmittedRequest {
    broker.groups().submit(group_id, request).await.ok()
}

/// Returns `None` if the coordinator is reloading.
async fn await_response(pending: SubmittedRequest) -> Option<GroupResponse> {
    pending?.await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unresponsive_coordinator_counts_as_incomplete_scrape() {
        with_timeout(COLLECT_TIMEOUT, std::future::ready(true)).await;
        assert_eq!(INCOMPLETE_SCRAPES.get(), 0);
        with_timeout(COLLECT_TIMEOUT, std::future::ready(false)).await;
        with_timeout(Duration::from_millis(1), std::future::pending()).await;
        assert_eq!(INCOMPLETE_SCRAPES.get(), 2);
    }

    #[test]
    fn group_with_missing_response_is_omitted() {
        let (described, fetched) = (GroupResponse::Describe(Vec::new()), GroupResponse::OffsetFetch(Vec::new()));
        assert!(view(None, Some(fetched.clone())).is_none());
        assert!(view(Some(described.clone()), None).is_none());
        assert!(view(Some(described), Some(fetched)).is_some_and(|view| view.members == 0));
    }
}
