//! Assigns the replicas of new partitions to brokers.

use std::collections::BTreeMap;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::image::{Image, Topic};
use super::topic_name::is_internal;
use super::topics::{MAX_PARTITIONS_PER_COMMAND, check_partition_increase, too_many_partitions};

/// The topic layout in a CreateTopics request. A count of -1 selects the default (KIP-464). Manual assignments require
/// both counts to be -1.
#[derive(Clone, Debug)]
pub struct TopicLayout<'a> {
    /// The partition count, or -1.
    pub partitions: i32,
    /// The replication factor, or -1.
    pub replication_factor: i16,
    /// Manual assignments as partition index and replicas; empty if there are none.
    pub assignments: &'a [(i32, Vec<i32>)],
}

/// The defaults `num.partitions` and `default.replication.factor`.
#[derive(Clone, Copy, Debug)]
pub struct TopicDefaults {
    /// The partition count, at least 1.
    pub partitions: i32,
    /// The replication factor, at least 1.
    pub replication_factor: i16,
}

/// Returns the replicas of each partition of a new topic. `seed` selects the starting broker.
///
/// The errors match Kafka's CreateTopics: `INVALID_PARTITIONS`, `INVALID_REPLICATION_FACTOR`,
/// `INVALID_REPLICA_ASSIGNMENT`, `INVALID_REQUEST` if both counts and assignments are given, and `POLICY_VIOLATION`
/// above [`MAX_PARTITIONS_PER_COMMAND`].
pub fn place_topic(
    image: &Image,
    layout: &TopicLayout<'_>,
    defaults: TopicDefaults,
    seed: u64,
) -> Result<Vec<Vec<i32>>, ApiError> {
    if !layout.assignments.is_empty() {
        return check_manual_assignment(image, layout);
    }
    let partitions = if layout.partitions == -1 { defaults.partitions } else { layout.partitions };
    let replication =
        if layout.replication_factor == -1 { defaults.replication_factor } else { layout.replication_factor };
    if partitions < 1 {
        let message = format!("The number of partitions must be at least 1, not {partitions}.");
        return Err(ApiError::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    let partitions = usize::try_from(partitions).unwrap_or(usize::MAX);
    if partitions > MAX_PARTITIONS_PER_COMMAND {
        return Err(too_many_partitions());
    }
    assign_replicas(image, 0..partitions, i32::from(replication), seed)
}

/// Returns the replicas of the new partitions that grow `topic` to `count`. `manual` is the client's manual
/// assignment, if any.
///
/// The errors match Kafka's CreatePartitions (KIP-195). In addition, internal topics are rejected with
/// `INVALID_PARTITIONS`.
pub fn place_new_partitions(
    image: &Image,
    topic: &Topic,
    count: i32,
    manual: Option<&[Vec<i32>]>,
    seed: u64,
) -> Result<Vec<Vec<i32>>, ApiError> {
    check_partition_increase(topic, count)?;
    if is_internal(&topic.name) {
        let message = format!(
            "Cannot add partitions to '{}': groups and transactions are mapped to coordinators by its partition \
             count, so their stored state would be lost.",
            topic.name
        );
        return Err(ApiError::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    let existing = topic.partitions.len();
    let missing = usize::try_from(count).unwrap_or(0) - existing;
    if missing > MAX_PARTITIONS_PER_COMMAND {
        return Err(too_many_partitions());
    }
    let replication = topic.partitions[0].replication_factor();
    let Some(manual) = manual else {
        return assign_replicas(
            image,
            existing..existing + missing,
            i32::try_from(replication).unwrap_or(i32::MAX),
            seed,
        );
    };
    if manual.len() != missing {
        let message = format!(
            "Attempted to add {missing} additional partition(s), but only {} assignment(s) were specified.",
            manual.len()
        );
        return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    image.check_assignments(manual, replication)?;
    image.check_accept_replicas(manual.iter().flatten().copied())?;
    Ok(manual.to_vec())
}

/// Validates a replica list: distinct registered brokers, at least one of them active.
///
/// # Errors
/// `INVALID_REPLICA_ASSIGNMENT`, as in Kafka.
pub fn check_replicas(image: &Image, replicas: &[i32]) -> Result<(), ApiError> {
    image.check_assignments(&[replicas.to_vec()], replicas.len())
}

fn check_manual_assignment(image: &Image, layout: &TopicLayout<'_>) -> Result<Vec<Vec<i32>>, ApiError> {
    if layout.partitions != -1 || layout.replication_factor != -1 {
        let message = "With a manual assignment, the number of partitions and the replication factor must be -1.";
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    if layout.assignments.len() > MAX_PARTITIONS_PER_COMMAND {
        return Err(too_many_partitions());
    }
    let mut by_index = BTreeMap::new();
    for (index, replicas) in layout.assignments {
        if by_index.insert(*index, replicas.clone()).is_some() {
            let message = format!("Partition {index} is assigned twice.");
            return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        }
    }
    if !by_index.keys().copied().eq(0..i32::try_from(by_index.len()).unwrap_or(i32::MAX)) {
        let message = "Assigned partitions must be numbered 0, 1, 2 and so on.";
        return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    let assignments: Vec<Vec<i32>> = by_index.into_values().collect();
    image.check_assignments(&assignments, assignments[0].len())?;
    image.check_accept_replicas(assignments.iter().flatten().copied())?;
    Ok(assignments)
}

/// A broker that can take replicas.
struct Candidate<'a> {
    id: i32,
    rack: Option<&'a str>,
    is_inactive: bool,
}

/// Assigns leaders round-robin over the active brokers. A partition's followers are the next brokers in the list, with
/// two exceptions: every rack gets one replica before any rack gets two, and inactive brokers come last. After each
/// pass over the brokers, the followers start further along the list from their leader, so that a failed broker's
/// leaderships spread over all other brokers.
fn assign_replicas(
    image: &Image,
    partitions: std::ops::Range<usize>,
    replication: i32,
    seed: u64,
) -> Result<Vec<Vec<i32>>, ApiError> {
    let reject = |message| Err(ApiError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
    let Some(replicas) = usize::try_from(replication).ok().filter(|count| *count > 0) else {
        return reject(format!("The replication factor must be at least 1, not {replication}."));
    };
    let candidates = candidates(image);
    if replicas > candidates.len() {
        let is_any_excluded = candidates.len() < image.brokers().count();
        let excluded = if is_any_excluded { " and are neither cordoned nor being removed" } else { "" };
        return reject(format!(
            "Unable to replicate the partition {replication} time(s): The target replication factor of {replication} \
             cannot be reached because only {} broker(s) are registered{excluded}.",
            candidates.len()
        ));
    }
    let active_count = candidates.iter().filter(|broker| !broker.is_inactive).count();
    if active_count == 0 {
        return reject("All brokers are fenced, so no leader can be assigned.".to_owned());
    }
    let start = usize::try_from(seed % active_count as u64).unwrap_or(0);
    let replicas_of = |partition| {
        let chosen =
            choose_replicas(&candidates, (start + partition) % active_count, partition / active_count, replicas);
        chosen.into_iter().map(|index| candidates[index].id).collect()
    };
    Ok(partitions.map(replicas_of).collect())
}

fn choose_replicas(candidates: &[Candidate<'_>], leader: usize, follower_shift: usize, replicas: usize) -> Vec<usize> {
    let count = candidates.len();
    let mut chosen = vec![leader];
    for _ in 1..replicas {
        let rank = |index: &usize| {
            let broker = &candidates[*index];
            let in_rack = chosen.iter().filter(|other| candidates[**other].rack == broker.rack).count();
            let after_leader = (index + count - leader - 1) % count;
            let rotation = (after_leader + count - 1 - follower_shift % (count - 1)) % (count - 1);
            (in_rack, broker.is_inactive, rotation)
        };
        let next = (0..count).filter(|index| !chosen.contains(index)).min_by_key(rank);
        chosen.extend(next);
    }
    chosen
}

/// Returns the brokers that accept replicas: first the active ones, then the inactive ones, each ordered so that racks
/// alternate. Inactive brokers are included because they are usually just restarting.
fn candidates(image: &Image) -> Vec<Candidate<'_>> {
    let mut candidates = Vec::new();
    for is_inactive in [false, true] {
        let mut racks: BTreeMap<Option<&str>, Vec<i32>> = BTreeMap::new();
        let usable = image.brokers().filter(|broker| image.accepts_replicas(broker.broker_id));
        for broker in usable.filter(|broker| image.is_active(broker.broker_id) != is_inactive) {
            racks.entry(broker.rack.as_deref()).or_default().push(broker.broker_id);
        }
        let longest = racks.values().map(Vec::len).max().unwrap_or(0);
        for round in 0..longest {
            let round_brokers = racks.iter().filter_map(|(rack, ids)| Some((*rack, *ids.get(round)?)));
            candidates.extend(round_brokers.map(|(rack, id)| Candidate { id, rack, is_inactive }));
        }
    }
    candidates
}
