//! Computes consumer positions: committed offsets, end offsets, lag, and the age of the next unread record.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{TimestampLookup, TopicPartition};
use foundation::clock::wall_ms;
use ordered::CollectOrdered;
use protocol::messages::OffsetFetchRequest;
use protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchResponseGroup};
use protocol::{ErrorCode, Uuid};
use serde::Serialize;
use state::acl::{Operation, Resource};
use state::cluster::{Image, NO_LEADER, Topic};
use tokio::time::timeout;

use super::super::ApiError;
use super::super::kafka_client::{ConsoleSession, EARLIEST, LATEST, Offsets};
use super::lag::Lag;
use super::members::Group;
use super::share::{self, SHARE};

/// The maximum number of groups per OffsetFetch request. A group can have thousands of offsets.
const MAX_GROUPS_PER_REQUEST: usize = 20;
/// The maximum number of partitions for which the next record's timestamp is fetched.
const MAX_TIMESTAMP_LOOKUPS: usize = 1000;

/// The timeout for fetching the timestamps of the next records.
const TIMESTAMP_TIMEOUT: Duration = Duration::from_secs(5);

/// A group's committed offsets, by topic id.
pub(super) type CommittedOffsets = BTreeMap<Uuid, Offsets>;

/// A group's position in a partition that it is assigned or has committed an offset for.
#[derive(Serialize)]
pub(super) struct Position {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    /// For a share group, the start offset.
    pub(super) committed: Option<i64>,
    /// Whether the partition's leader returned its end offset.
    available: bool,
    next_offset: Option<i64>,
    pub(super) lag: Option<i64>,
    /// The id of the member that the partition is assigned to. `None` in a share group.
    member: Option<String>,
    /// The age of the next unread record, if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) behind_ms: Option<i64>,
    /// Only for a share group.
    #[serde(skip_serializing_if = "Option::is_none")]
    deliveries: Option<share::Deliveries>,
}

/// A partition's committed offset and member, before its end offset is looked up.
#[derive(Default)]
struct PartialPosition<'a> {
    committed: Option<i64>,
    member: Option<&'a str>,
}

/// Returns a group's position in every committed or assigned partition, sorted by topic and partition.
pub(super) async fn for_group(
    session: &ConsoleSession,
    coordinator: i32,
    group: &Group,
) -> Result<Vec<Position>, ApiError> {
    let image = session.image();
    let mut partials: BTreeMap<TopicPartition, PartialPosition<'_>> = BTreeMap::new();
    let is_share_group = group.protocol == SHARE;
    let shared = if is_share_group { share::offsets(session, coordinator, &group.id).await? } else { BTreeMap::new() };
    let committed =
        if is_share_group { start_offsets(&shared) } else { committed(session, coordinator, &group.id).await? };
    for (topic_id, offsets) in committed {
        let Some(topic) = image.topic_by_id(topic_id) else { continue };
        for (index, offset) in offsets {
            partials.entry(TopicPartition::new(Arc::clone(&topic.name), index)).or_default().committed = Some(offset);
        }
    }
    for member in &group.members {
        for (name, partitions) in &member.assigned {
            // Skip topics that the user may not describe. For classic groups, the coordinator does not filter them out.
            let topic =
                image.topic(name).filter(|_| session.authorize_quietly(Operation::Describe, Resource::topic(name)));
            let Some(topic) = topic else { continue };
            for index in partitions {
                partials.entry(TopicPartition::new(Arc::clone(&topic.name), *index)).or_default().member =
                    (!is_share_group).then_some(member.id.as_str());
            }
        }
    }
    let mut names: Vec<&str> = partials.keys().map(|topic_partition| &*topic_partition.topic).collect();
    names.dedup();
    let topics: Vec<&Topic> = names.into_iter().filter_map(|name| image.topic(name)).map(|topic| &**topic).collect();
    let ends = session.offsets_by_topic(&topics, LATEST).await?;
    let deliveries =
        if is_share_group { share::deliveries(session, coordinator, &group.id).await? } else { BTreeMap::new() };
    let position = |(TopicPartition { topic, partition }, PartialPosition { committed, member }): (
        TopicPartition,
        PartialPosition<'_>,
    )| {
        let next_offset = ends.get(&topic).and_then(|ends| ends.get(&partition)).copied();
        let lag = match is_share_group {
            // Records after a share group's start offset may be finished too.
            true => image.topic(&topic).and_then(|topic| shared.get(&topic.id)?.get(&partition)?.lag),
            false => committed.zip(next_offset).map(|(committed, end)| (end - committed).max(0)),
        };
        Position {
            lag,
            deliveries: image.topic(&topic).and_then(|topic| deliveries.get(&(topic.id, partition))).copied(),
            topic,
            partition,
            committed,
            available: next_offset.is_some(),
            next_offset,
            member: member.map(str::to_owned),
            behind_ms: None,
        }
    };
    Ok(partials.into_iter().map(position).collect())
}

/// Converts a share group's progress to the form of committed offsets.
pub(super) fn start_offsets(shared: &BTreeMap<Uuid, BTreeMap<i32, share::ShareOffset>>) -> CommittedOffsets {
    let starts = |partitions: &BTreeMap<i32, share::ShareOffset>| {
        partitions.iter().map(|(index, offset)| (*index, offset.start_offset)).collect_map()
    };
    shared.iter().map(|(topic_id, partitions)| (*topic_id, starts(partitions))).collect_map()
}

/// Fetches a group's committed offsets.
pub(super) async fn committed(
    session: &ConsoleSession,
    coordinator: i32,
    id: &str,
) -> Result<CommittedOffsets, ApiError> {
    let found = fetch(session, coordinator, &[id]).await?.into_iter().next().unwrap_or_default();
    match found.error_code {
        ErrorCode::NONE => Ok(by_topic(found)),
        code => Err(ApiError::from_code(code, None)),
    }
}

async fn fetch(
    session: &ConsoleSession,
    coordinator: i32,
    ids: &[&str],
) -> Result<Vec<OffsetFetchResponseGroup>, ApiError> {
    let all = |id: &&str| OffsetFetchRequestGroup { group_id: (*id).to_owned(), topics: None, ..Default::default() };
    let request = OffsetFetchRequest { groups: ids.iter().map(all).collect(), ..Default::default() };
    Ok(session.send_to(coordinator, &request).await?.groups)
}

fn by_topic(group: OffsetFetchResponseGroup) -> CommittedOffsets {
    let topics = group.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().filter(|partition| partition.committed_offset >= 0);
        (
            topic.topic_id,
            partitions.map(|partition| (partition.partition_index, partition.committed_offset)).collect_map(),
        )
    });
    topics.collect_map()
}

/// Fills in `behind_ms`, the age of each partition's next unread record.
pub(super) async fn add_time_lag(session: &ConsoleSession, positions: &mut [Position]) -> Result<(), ApiError> {
    let image = session.image();
    let behind =
        positions.iter().filter(|position| position.lag.is_some_and(|lag| lag > 0)).take(MAX_TIMESTAMP_LOOKUPS);
    let mut lookups_by_leader: BTreeMap<i32, TimestampLookup> = BTreeMap::new();
    for (topic_partition, topic, offset) in next_unread_offsets(session, &image, behind).await? {
        let leader = topic.partition(topic_partition.partition).map_or(NO_LEADER, |partition| partition.leader);
        if leader != NO_LEADER {
            lookups_by_leader.entry(leader).or_default().add(&topic_partition, topic.id, offset);
        }
    }
    let mut written_ms = BTreeMap::new();
    let lookup = async {
        for (leader, mut leader_lookup) in lookups_by_leader {
            while let Some(request) = leader_lookup.request() {
                leader_lookup.handle_response(session.fetch(leader, &request).await?);
            }
            written_ms.extend(leader_lookup.timestamps_ms());
        }
        Ok(())
    };
    // A heavily throttled user could wait longer than is useful. On timeout, return the positions without the missing
    // ages.
    timeout(TIMESTAMP_TIMEOUT, lookup).await.unwrap_or(Ok(()))?;
    let now_ms = wall_ms();
    for position in positions {
        let topic_partition = TopicPartition::new(Arc::clone(&position.topic), position.partition);
        position.behind_ms = match position.lag {
            Some(0) => Some(0),
            _ => written_ms.get(&topic_partition).map(|written_ms| (now_ms - written_ms).max(0)),
        };
    }
    Ok(())
}

/// Returns the offset of each partition's next unread record: the committed offset, or the log start offset if that is
/// higher, as after retention has deleted records.
async fn next_unread_offsets<'a>(
    session: &ConsoleSession,
    image: &'a Image,
    positions: impl Iterator<Item = &Position>,
) -> Result<Vec<(TopicPartition, &'a Topic, i64)>, ApiError> {
    let mut wanted: BTreeMap<&str, (&Topic, Offsets)> = BTreeMap::new();
    for position in positions {
        let Some((topic, committed)) = image.topic(&position.topic).zip(position.committed) else { continue };
        wanted.entry(&topic.name).or_insert_with(|| (topic, Offsets::new())).1.insert(position.partition, committed);
    }
    let topics: Vec<&Topic> = wanted.values().map(|(topic, _)| *topic).collect();
    let first = session.offsets_by_topic(&topics, EARLIEST).await?;
    let next = wanted.into_values().flat_map(|(topic, offsets)| {
        let first = first.get(&topic.name);
        let next_offset = move |(index, committed): (i32, i64)| {
            let first = first.and_then(|first| first.get(&index)).copied().unwrap_or(0);
            (TopicPartition::new(Arc::clone(&topic.name), index), topic, committed.max(first))
        };
        offsets.into_iter().map(next_offset)
    });
    Ok(next.collect())
}

/// A cache of end offsets by topic, so that each topic is requested only once.
#[derive(Default)]
pub(super) struct EndOffsetCache(BTreeMap<Uuid, Offsets>);

impl EndOffsetCache {
    /// Returns the lag by topic of each of a coordinator's groups, omitting groups that were deleted meanwhile. The
    /// returned boolean is false if groups were omitted because the coordinator became unavailable.
    pub(super) async fn lags(
        &mut self,
        session: &ConsoleSession,
        coordinator: i32,
        ids: &[&str],
    ) -> Result<(BTreeMap<String, BTreeMap<Uuid, Lag>>, bool), ApiError> {
        let (mut lags, mut is_complete) = (BTreeMap::new(), true);
        for ids in ids.chunks(MAX_GROUPS_PER_REQUEST) {
            let groups = match fetch(session, coordinator, ids).await {
                Ok(groups) => groups,
                Err(api_error) if api_error.status >= 500 => return Ok((lags, false)),
                Err(api_error) => return Err(api_error),
            };
            is_complete &= !groups.iter().any(|group| group.error_code.is_retriable());
            let found: Vec<(String, CommittedOffsets)> = groups
                .into_iter()
                .filter(|group| group.error_code == ErrorCode::NONE)
                .map(|group| (group.group_id.clone(), by_topic(group)))
                .collect();
            self.look_up(session, found.iter().flat_map(|(_, committed)| committed.keys())).await?;
            lags.extend(found.into_iter().map(|(id, committed)| (id, self.lag(&committed))));
        }
        Ok((lags, is_complete))
    }

    async fn look_up(&mut self, session: &ConsoleSession, ids: impl Iterator<Item = &Uuid>) -> Result<(), ApiError> {
        let image = session.image();
        let mut missing: Vec<&Topic> = Vec::new();
        for id in ids {
            if let Some(topic) = image.topic_by_id(*id).filter(|_| !self.0.contains_key(id)) {
                self.0.insert(*id, Offsets::new());
                missing.push(topic);
            }
        }
        let mut found = session.offsets_by_topic(&missing, LATEST).await?;
        self.0.extend(missing.iter().filter_map(|topic| Some((topic.id, found.remove(&topic.name)?))));
        Ok(())
    }

    fn lag(&self, committed: &CommittedOffsets) -> BTreeMap<Uuid, Lag> {
        let topic_lag = |(id, offsets): (&Uuid, &Offsets)| {
            // A deleted topic has no cached end offsets, so no lag is reported for it.
            let ends = self.0.get(id)?;
            let partition_lag =
                |(index, offset): (&i32, &i64)| Lag::from(ends.get(index).map(|end| (end - offset).max(0)));
            Some((*id, offsets.iter().map(partition_lag).sum()))
        };
        committed.iter().filter_map(topic_lag).collect_map()
    }
}
