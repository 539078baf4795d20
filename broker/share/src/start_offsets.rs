//! Saves where a share group starts in each partition, before a member is assigned to it.
//!
//! A leader that chose `latest` only at the first fetch would skip whatever arrived until then. So the group's
//! coordinator applies `share.auto.offset.reset` when the group subscribes. From then on the group knows the topic, and
//! a partition that is added to it starts at offset 0.

use std::time::Duration;

use coordinators::group::{ShareGroup, ShareGroupOperation, Topics, UnstartedTopic};
use coordinators::share::ShareOperation;
use futures_util::future::BoxFuture;
use partition::PartitionKey;
use protocol::ErrorCode;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::log_offsets::offsets;
use super::registry::SharePartitions;

/// The start offset that leaves the choice to the partition's leader.
const LEADER_CHOOSES: i64 = -1;
/// How many partitions are started at a time. An attempt that times out keeps the start offsets of earlier steps.
const STEP_PARTITIONS: usize = 1024;
/// How often an offset is looked up, because a new topic's leaders may not be ready yet.
const LOOKUP_ATTEMPTS: usize = 6;
const LOOKUP_BACKOFF: Duration = Duration::from_millis(200);
/// Why a member cannot have its assignment.
pub enum StartFailure {
    Unavailable,
    NoMemory,
}

/// Saves the missing start offsets of a member's topics. Without `may_wait`, it does nothing while another call is busy.
///
/// # Errors
/// Only if a topic is new to the group. The others lose no records by a delay, and the next heartbeat tries again.
pub fn save_start_offsets<'a>(
    registry: &'a SharePartitions,
    group_id: &'a str,
    member_id: &'a str,
    may_wait: bool,
) -> BoxFuture<'a, Result<(), StartFailure>> {
    Box::pin(async move {
        let mut has_new_topics = true;
        let turn = registry.start_turn(group_id);
        let find = async || {
            let group = registry.groups.operate_share_group(group_id, ShareGroupOperation::Describe).await;
            let group = group.map_err(|error| error.error)?;
            let names = group.members.get(member_id).map_or(&[][..], |member| &member.metadata.topic_names);
            let unstarted: Vec<_> = group.unstarted(names, &Topics::new(registry.cluster.image())).collect();
            Ok::<_, ErrorCode>((group, unstarted))
        };
        let saving = async {
            let (group, unstarted) = find().await?;
            has_new_topics = unstarted.iter().any(|topic| !group.knows(topic.topic_id));
            drop(group);
            let turn = if may_wait { Some(turn.lock().await) } else { turn.try_lock().ok() };
            let Some(_turn) = turn else { return Ok(()) };
            let (group, mut unstarted) = find().await?;
            // A topic that is no longer listed was deleted, and state that the group does not list could not be deleted.
            unstarted.retain(|topic| group.topics.contains_key(&topic.topic_id));
            for keys in partitions(&unstarted).chunks(STEP_PARTITIONS) {
                start(registry, group_id, &group, keys).await?;
            }
            confirm(registry, group_id, unstarted).await
        };
        let limit = 3 * registry.cluster.config().share.write_timeout;
        let Err(error) = timeout(limit, saving).await.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT)) else {
            return Ok(());
        };
        let (failure, remedy) = match error {
            ErrorCode::POLICY_VIOLATION => {
                (StartFailure::NoMemory, "raise ottla.memory.limit, or delete unused share groups")
            }
            _ => (StartFailure::Unavailable, "check the leaders and ISR of __share_group_state"),
        };
        warn!(group = group_id, %error, "failed to save a share group's start offsets; those partitions are not delivered until a retry succeeds; {remedy}");
        if has_new_topics { Err(failure) } else { Ok(()) }
    })
}

/// Makes a group know topics in which an operator has set offsets. In their other partitions,
/// `share.auto.offset.reset` still applies.
///
/// # Errors
/// The error code of a coordinator.
pub async fn mark_known(
    registry: &SharePartitions,
    group_id: &str,
    topics: Vec<UnstartedTopic>,
) -> Result<(), ErrorCode> {
    create(registry, group_id, partitions(&topics).into_iter().map(|key| (key, LEADER_CHOOSES)).collect()).await?;
    confirm(registry, group_id, topics).await
}

fn partitions(topics: &[UnstartedTopic]) -> Vec<PartitionKey> {
    topics.iter().flat_map(|topic| (0..topic.partitions).map(|index| (topic.topic_id, index))).collect()
}

async fn start(
    registry: &SharePartitions,
    group_id: &str,
    group: &ShareGroup,
    keys: &[PartitionKey],
) -> Result<(), ErrorCode> {
    let (mut starts, mut by_policy, mut result) = (Vec::new(), Vec::new(), Ok(()));
    for (key, state) in keys.iter().zip(registry.coordinators.describe_all(group_id, keys).await) {
        match state {
            Ok(state) if state.delivery.is_started() => {}
            Ok(state) if !state.exists() && group.knows(key.0) => starts.push((*key, 0)),
            Ok(_) => by_policy.push(*key),
            // An unavailable coordinator must not hold up the partitions of the others.
            Err(code) => result = Err(code),
        }
    }
    for attempt in 0..LOOKUP_ATTEMPTS {
        if attempt > 0 && !by_policy.is_empty() {
            sleep(LOOKUP_BACKOFF).await;
        }
        let found = offsets(&registry.cluster, &by_policy, registry.settings(group_id).offset_reset).await;
        by_policy.retain(|key| !found.contains_key(key));
        starts.extend(found);
    }
    // A partition that stays without a leader must not keep the group from its other partitions.
    starts.extend(by_policy.into_iter().map(|key| (key, LEADER_CHOOSES)));
    create(registry, group_id, starts).await.and(result)
}

async fn create(registry: &SharePartitions, group_id: &str, starts: Vec<(PartitionKey, i64)>) -> Result<(), ErrorCode> {
    let operations = starts.into_iter().map(|(key, start_offset)| (key, ShareOperation::Start { start_offset }));
    let results = registry.coordinators.execute_all(group_id, operations.collect()).await;
    // The topic may have been deleted meanwhile.
    let mut errors = results.into_iter().filter_map(Result::err);
    errors.find(|code| *code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).map_or(Ok(()), Err)
}

async fn confirm(registry: &SharePartitions, group_id: &str, topics: Vec<UnstartedTopic>) -> Result<(), ErrorCode> {
    let confirmed = registry.groups.operate_share_group(group_id, ShareGroupOperation::Started(topics)).await;
    confirmed.map(drop).map_err(|error| error.error)
}
