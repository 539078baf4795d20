//! Creating and deleting topics and partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::{ErrorCode, Uuid};

use super::api_error::ApiError;
use super::command::{NewPartitions, NewTopic};
use super::image::{ConfigResource, Image, Topic};
use super::metadata_version::MetadataVersion;
use super::partition::{NO_LEADER, PartitionState};
use super::topic_name::check_topic_name;

/// Maximum number of partitions that one command may create, as in Kafka. A larger count is most likely a typo.
pub const MAX_PARTITIONS_PER_COMMAND: usize = 10_000;

impl Image {
    /// Validates a new topic. Used both for `validate_only` and for the creation itself.
    pub fn check_new_topic(&self, new: &NewTopic) -> Result<(), ApiError> {
        self.check_topic_identity(new)?;
        if new.assignments.len() > MAX_PARTITIONS_PER_COMMAND {
            return Err(too_many_partitions());
        }
        self.check_assignments(&new.assignments, new.assignments[0].len())
    }

    /// Checks that a new topic has a valid, unused name and ID, and at least one partition.
    pub(super) fn check_topic_identity(&self, new: &NewTopic) -> Result<(), ApiError> {
        check_topic_name(&new.name)?;
        if self.topic(&new.name).is_some() {
            let message = format!("Topic '{}' already exists.", new.name);
            return Err(ApiError::new(ErrorCode::TOPIC_ALREADY_EXISTS, message));
        }
        if let Some(other) = self.colliding_topic(&new.name) {
            // Reject a name that differs from an existing one only in '.' versus '_', because metric names do not
            // distinguish the two.
            let message = format!("Topic '{}' collides with existing topic: {other}", new.name);
            return Err(ApiError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, message));
        }
        if new.id.is_zero() || self.topic_by_id(new.id).is_some() {
            let message = format!("{} is not a valid id for a new topic.", new.id);
            return Err(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, message));
        }
        if new.assignments.is_empty() {
            return Err(ApiError::new(ErrorCode::INVALID_PARTITIONS, "A topic must have at least one partition."));
        }
        Ok(())
    }

    /// Validates the assignments of new partitions: each needs `replication` distinct registered brokers, at least one
    /// of them active.
    pub(super) fn check_assignments(&self, assignments: &[Vec<i32>], replication: usize) -> Result<(), ApiError> {
        let invalid = |message| Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        for replicas in assignments {
            self.check_replicas(replicas)?;
            if replicas.len() != replication {
                return invalid(format!(
                    "The assignment {replicas:?} has {} replica(s), but the other partitions of the topic have \
                     {replication}.",
                    replicas.len()
                ));
            }
            if !replicas.iter().any(|id| self.is_active(*id)) {
                return invalid(format!("All of the replicas {replicas:?} are fenced."));
            }
        }
        Ok(())
    }

    /// Validates a replica list: distinct registered brokers, which need not be active.
    pub(super) fn check_replicas(&self, replicas: &[i32]) -> Result<(), ApiError> {
        const MESSAGE_PREFIX: &str = "The manual partition assignment includes";
        let invalid = |message| Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        if replicas.is_empty() {
            return invalid(format!("{MESSAGE_PREFIX} an empty replica list."));
        }
        let mut seen = BTreeSet::new();
        if let Some(duplicate) = replicas.iter().find(|id| !seen.insert(**id)) {
            return invalid(format!("{MESSAGE_PREFIX} the broker {duplicate} more than once."));
        }
        match self.unknown_brokers(replicas).into_iter().next() {
            Some(unknown) => invalid(format!("{MESSAGE_PREFIX} broker {unknown}, but no such broker is registered.")),
            None => Ok(()),
        }
    }

    pub(super) fn create_topics(&mut self, topics: &[NewTopic]) -> Vec<Result<(), ApiError>> {
        let mut partitions_left = MAX_PARTITIONS_PER_COMMAND;
        topics.iter().map(|new| self.create_topic(new, &mut partitions_left)).collect()
    }

    fn create_topic(&mut self, new: &NewTopic, partitions_left: &mut usize) -> Result<(), ApiError> {
        if self.topic(&new.name).is_some_and(|existing| existing.id == new.id) {
            // The topic already exists with this ID, so this command is a retry after a timeout.
            return Ok(());
        }
        self.check_new_topic(new)?;
        *partitions_left = partitions_left.checked_sub(new.assignments.len()).ok_or_else(too_many_partitions)?;
        self.add_topic(new, 0);
        Ok(())
    }

    pub(super) fn add_topic(&mut self, new: &NewTopic, leader_epoch: i32) {
        let partitions = new.assignments.iter().map(|replicas| self.new_partition(replicas, leader_epoch)).collect();
        self.insert_topic(Topic { id: new.id, name: new.name.as_str().into(), partitions });
        if new.follows_default_factor {
            self.default_factor_topics.insert(new.id, ());
        }
        if !new.configs.is_empty() {
            self.configs.insert(ConfigResource::Topic(new.name.clone()), Arc::new(new.configs.clone()));
        }
    }

    /// Builds the state of a new partition. Only active brokers start in the ISR, because an offline broker has not
    /// created the partition's log.
    fn new_partition(&self, replicas: &[i32], leader_epoch: i32) -> PartitionState {
        let isr: Vec<i32> = replicas.iter().copied().filter(|id| self.is_active(*id)).collect();
        let leader = isr.first().copied().unwrap_or(NO_LEADER);
        PartitionState { leader_epoch, ..PartitionState::new(replicas.to_vec(), isr, leader) }
    }

    pub(super) fn delete_topic(&mut self, id: Uuid) -> Result<(), ApiError> {
        match self.remove_topic(id) {
            Some(_) => Ok(()),
            None => Err(unknown_topic_id(id)),
        }
    }

    pub(super) fn create_partitions(&mut self, topics: &[NewPartitions]) -> Vec<Result<(), ApiError>> {
        let mut partitions_left = MAX_PARTITIONS_PER_COMMAND;
        let add = |new: &NewPartitions| {
            self.topic_by_id(new.topic_id).map_or(Ok(()), |topic| self.check_not_mirrored(topic))?;
            self.add_partitions(new, 0, &mut partitions_left)
        };
        topics.iter().map(add).collect()
    }

    pub(super) fn add_partitions(
        &mut self,
        new_partitions: &NewPartitions,
        leader_epoch: i32,
        partitions_left: &mut usize,
    ) -> Result<(), ApiError> {
        let topic =
            self.topic_by_id(new_partitions.topic_id).ok_or_else(|| unknown_topic_id(new_partitions.topic_id))?;
        check_partition_increase(topic, new_partitions.count)?;
        let missing = usize::try_from(new_partitions.count - topic.partition_count()).unwrap_or(0);
        if missing != new_partitions.assignments.len() {
            let message = format!(
                "Topic '{}' needs {missing} more partitions to have {}, but replicas were given for {}.",
                topic.name,
                new_partitions.count,
                new_partitions.assignments.len()
            );
            return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        }
        self.check_assignments(&new_partitions.assignments, topic.partitions[0].replication_factor())?;
        *partitions_left = partitions_left.checked_sub(missing).ok_or_else(too_many_partitions)?;
        // These partitions may have existed before a recovery, and a broker that returns may still have their records.
        let unclean_epoch = topic.recovered_epoch().filter(|_| self.metadata_version >= MetadataVersion::V4);
        let leader_epoch = unclean_epoch.unwrap_or(leader_epoch);
        let added =
            |replicas: &Vec<i32>| PartitionState { unclean_epoch, ..self.new_partition(replicas, leader_epoch) };
        let mut topic = Topic::clone(topic);
        topic.partitions.extend(new_partitions.assignments.iter().map(added));
        self.insert_topic(topic);
        Ok(())
    }
}

/// Checks that `count` exceeds the current partition count; partitions cannot be removed.
pub(super) fn check_partition_increase(topic: &Topic, count: i32) -> Result<(), ApiError> {
    let existing = topic.partition_count();
    if count > existing {
        return Ok(());
    }
    let message = match count == existing {
        true => format!("Topic already has {existing} partition(s)."),
        false => {
            format!("The topic {} currently has {existing} partition(s); {count} would not be an increase.", topic.name)
        }
    };
    Err(ApiError::new(ErrorCode::INVALID_PARTITIONS, message))
}

/// The error for a request that creates more than [`MAX_PARTITIONS_PER_COMMAND`] partitions.
pub fn too_many_partitions() -> ApiError {
    let message = format!(
        "Excessively large number of partitions per request. At most {MAX_PARTITIONS_PER_COMMAND} can be created at once."
    );
    ApiError::new(ErrorCode::POLICY_VIOLATION, message)
}

pub(super) fn unknown_topic_id(id: Uuid) -> ApiError {
    ApiError::new(ErrorCode::UNKNOWN_TOPIC_ID, format!("No topic has the id {id}."))
}
