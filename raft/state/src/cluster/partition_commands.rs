//! Per-partition commands: ISR changes, leader elections and reassignments.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use protocol::{ErrorCode, Uuid};

use super::api_error::ApiError;
use super::command::{
    AlterPartition, BrokerIncarnation, ElectionKind, IsrChange, PartitionId, Reassignment, ReplicaMove,
};
use super::election::ElectionRules;
use super::image::{Image, Topic};
use super::metadata_version::MetadataVersion;
use super::partition::{NO_LEADER, PartitionState};
use super::topics::unknown_topic_id;

impl Image {
    pub(super) fn alter_partitions(
        &mut self,
        leader: BrokerIncarnation,
        partitions: &[AlterPartition],
    ) -> Vec<Result<(), ApiError>> {
        if let Err(error) = self.check_incarnation(leader) {
            return vec![Err(error); partitions.len()];
        }
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, request: &AlterPartition| {
            image.check_isr_change(leader.broker_id, partition, &request.change)?;
            let mut next = partition.clone();
            next.set_isr(request.change.isr.iter().map(|member| member.broker_id).collect());
            next.is_recovering = false;
            if next.isr.len() >= next.min_isr(rules.min_isr) {
                next.log_election.confirm();
            }
            // Bump the partition epoch even if the ISR is unchanged. A leader that sent two proposals and got only one
            // response then knows that the unanswered proposal can no longer be accepted.
            let partition_epoch = partition.partition_epoch + 1;
            *partition = PartitionState { partition_epoch, ..image.finalize_partition(rules, partition, next) };
            if partition.leader == leader.broker_id {
                return Ok(());
            }
            let message = format!("The ISR was updated, and broker {} is now the leader.", partition.leader);
            Err(ApiError::new(ErrorCode::NEW_LEADER_ELECTED, message))
        };
        self.update_each_partition(partitions, |request| request.partition, change)
    }

    pub(super) fn give_up_partitions(
        &mut self,
        replica: BrokerIncarnation,
        partitions: &[PartitionId],
        keeps_min_isr: bool,
    ) -> Vec<Result<(), ApiError>> {
        if let Err(error) = self.check_incarnation(replica) {
            return vec![Err(error); partitions.len()];
        }
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, _: &PartitionId| {
            let is_needed = keeps_min_isr && partition.isr.len() <= partition.min_isr(rules.min_isr);
            if is_needed || !image.has_fallback_replica(partition, replica.broker_id) {
                let error = ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE;
                return Err(ApiError::new(error, error.default_message()));
            }
            let mut next = partition.clone();
            // The broker may have lost records, so do not make it an eligible leader replica (ELR).
            next.remove_from_isr_and_elr(replica.broker_id);
            *partition = image.finalize_partition(rules, partition, next);
            Ok(())
        };
        self.update_each_partition(partitions, |id| *id, change)
    }

    /// Returns the partitions whose ISR contains `broker_id` and that have another live replica with all committed
    /// records.
    pub fn partitions_with_fallback(&self, broker_id: i32) -> Vec<PartitionId> {
        let mut partitions_with_fallback = Vec::new();
        for topic in self.topics() {
            let indexes = (0..).zip(&topic.partitions).filter(|(_, state)| self.has_fallback_replica(state, broker_id));
            partitions_with_fallback
                .extend(indexes.map(|(partition, _)| PartitionId { topic_id: topic.id, partition }));
        }
        partitions_with_fallback
    }

    /// Whether a broker is in the ISR, and another live replica has all committed records.
    pub fn has_fallback_replica(&self, partition: &PartitionState, broker_id: i32) -> bool {
        let mut others = partition.isr.iter().chain(&partition.elr).filter(|id| **id != broker_id);
        partition.isr.contains(&broker_id) && others.any(|id| self.is_active(*id))
    }

    /// Validates a proposed ISR change. The checks follow Kafka's order, because the error code determines what the
    /// leader does next.
    fn check_isr_change(&self, leader: i32, partition: &PartitionState, request: &IsrChange) -> Result<(), ApiError> {
        let reject = |error, message: String| Err(ApiError::new(error, message));
        let epochs = (partition.leader_epoch, partition.partition_epoch);
        if request.leader_epoch > epochs.0 || request.partition_epoch > epochs.1 {
            return reject(
                ErrorCode::NOT_CONTROLLER,
                format!("The request is newer than leader epoch {} and partition epoch {}.", epochs.0, epochs.1),
            );
        }
        if request.leader_epoch < epochs.0 {
            return reject(ErrorCode::FENCED_LEADER_EPOCH, format!("The leader's epoch is {}.", epochs.0));
        }
        let ids: Vec<i32> = request.isr.iter().map(|member| member.broker_id).collect();
        let is_valid = ids.contains(&leader)
            && ids.iter().all(|id| partition.replicas.contains(id))
            && ids.iter().copied().collect_set().len() == ids.len();
        if partition.leader != leader || !is_valid {
            let message = format!(
                "Broker {leader} proposed the ISR {ids:?}, but the partition has leader {} and replicas {:?}.",
                partition.leader, partition.replicas
            );
            return reject(ErrorCode::INVALID_REQUEST, message);
        }
        if request.partition_epoch < epochs.1 {
            return reject(ErrorCode::INVALID_UPDATE_VERSION, format!("The partition's epoch is {}.", epochs.1));
        }
        let is_eligible = |incarnation: &&BrokerIncarnation| {
            self.is_active(incarnation.broker_id) && self.check_incarnation(**incarnation).is_ok()
        };
        match request.isr.iter().find(|incarnation| !is_eligible(incarnation)) {
            Some(incarnation) => reject(
                ErrorCode::INELIGIBLE_REPLICA,
                format!("Broker {} is fenced, is shutting down, or has a stale epoch.", incarnation.broker_id),
            ),
            None => Ok(()),
        }
    }

    pub(super) fn elect_leaders(
        &mut self,
        kind: ElectionKind,
        partitions: &[PartitionId],
    ) -> Vec<Result<(), ApiError>> {
        let reject = |error: ErrorCode| Err(ApiError::new(error, error.default_message()));
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, _: &PartitionId| {
            let (is_unnecessary, unavailable, rules) = match kind {
                ElectionKind::Preferred => (
                    partition.replicas.first() == Some(&partition.leader),
                    ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
                    ElectionRules { use_preferred_leader: true, ..rules },
                ),
                ElectionKind::Unclean => (
                    partition.leader != NO_LEADER,
                    ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                    ElectionRules { allow_unclean: true, is_forced: true, ..rules },
                ),
            };
            if is_unnecessary {
                return reject(ErrorCode::ELECTION_NOT_NEEDED);
            }
            let next = image.finalize_partition(rules, partition, partition.clone());
            if next.leader == partition.leader {
                return reject(unavailable);
            }
            *partition = next;
            Ok(())
        };
        self.update_each_partition(partitions, |id| *id, change)
    }

    pub(super) fn transfer_leadership(
        &mut self,
        id: PartitionId,
        leader_epoch: i32,
        successor: i32,
    ) -> Vec<Result<(), ApiError>> {
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, _: &PartitionId| {
            let reject = |error: ErrorCode| Err(ApiError::new(error, error.default_message()));
            if partition.leader_epoch != leader_epoch {
                return reject(ErrorCode::FENCED_LEADER_EPOCH);
            } else if !partition.isr.contains(&successor) || !image.is_active(successor) {
                return reject(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
            }
            let next = PartitionState { leader: successor, ..partition.clone() };
            *partition = image.finalize_partition(rules, partition, next);
            Ok(())
        };
        self.update_each_partition(&[id], |id| *id, change)
    }

    pub(super) fn reassign_partitions(&mut self, partitions: &[Reassignment]) -> Vec<Result<(), ApiError>> {
        let before = self.clone();
        let outcomes = self.update_each_partition(partitions, |request| request.partition, Image::reassign);
        for request in partitions.iter().filter(|request| request.replicas.is_some()) {
            // A client has chosen the replication factor, so the topic no longer follows the default.
            if self.replication_factor(request.partition) != before.replication_factor(request.partition) {
                self.default_factor_topics.remove(&request.partition.topic_id);
            }
        }
        outcomes
    }

    pub(super) fn move_replicas(&mut self, moves: &[ReplicaMove]) -> Vec<Result<(), ApiError>> {
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, planned: &ReplicaMove| {
            let current = partition.replicas.iter().filter(|id| !partition.removing.contains(id));
            if current.ne(&planned.expected_replicas) {
                return Err(concurrent_change());
            }
            let reassignment = Reassignment { partition: planned.partition, replicas: Some(planned.replicas.clone()) };
            image.reassign(rules, partition, &reassignment)
        };
        let outcomes = self.update_each_partition(moves, |planned| planned.partition, change);
        for (planned, outcome) in moves.iter().zip(&outcomes) {
            // The topic loses replicas because the cluster shrinks. It gets them back when the cluster grows again.
            if outcome.is_ok() && planned.replicas.len() < planned.expected_replicas.len() {
                self.default_factor_topics.insert(planned.partition.topic_id, ());
            }
        }
        outcomes
    }

    /// The number of replicas that a partition has once any reassignment is complete.
    fn replication_factor(&self, id: PartitionId) -> Option<usize> {
        self.topic_by_id(id.topic_id)?.partition(id.partition).map(PartitionState::replication_factor)
    }

    fn reassign(
        &self,
        rules: ElectionRules,
        partition: &mut PartitionState,
        request: &Reassignment,
    ) -> Result<(), ApiError> {
        let mut next = partition.clone();
        match &request.replicas {
            Some(target) => {
                self.check_replicas(target)?;
                next.reassign(target);
            }
            None if partition.is_reassigning() => {
                let original = partition.replicas.iter().copied().filter(|id| !partition.adding.contains(id));
                next.reassign(&original.collect::<Vec<_>>());
            }
            None => {
                let error = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;
                return Err(ApiError::new(error, error.default_message()));
            }
        }
        let complete_count = |state: &PartitionState| state.complete_replicas().len();
        let dropped: Vec<i32> = partition.replicas.iter().copied().filter(|id| !next.replicas.contains(id)).collect();
        if self.metadata_version >= MetadataVersion::V4 && complete_count(partition) == 0 && !dropped.is_empty() {
            let message = format!(
                "No replica is known to be complete, so brokers {dropped:?} may have the only copy of some records. Keep \
                 them until the partition has a leader."
            );
            return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        }
        let required = complete_count(partition).min(next.min_isr(rules.min_isr));
        if complete_count(&next) < required || (next.isr.is_empty() && !partition.isr.is_empty()) {
            let message = format!(
                "Of the remaining replicas {:?}, only {:?} would be in sync. Wait for more replicas to catch up, \
                     or keep some of {:?}.",
                next.replicas,
                next.isr,
                if partition.isr.is_empty() { partition.complete_replicas() } else { partition.isr.clone() }
            );
            return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
        }
        *partition = self.finalize_partition(rules, partition, next);
        Ok(())
    }

    pub(super) fn add_replicas(&mut self, partitions: &[Reassignment]) -> Vec<Result<(), ApiError>> {
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, request: &Reassignment| {
            let target = request.replicas.as_deref().unwrap_or_default();
            if partition.is_reassigning() || !target.starts_with(&partition.replicas) {
                return Err(concurrent_change());
            }
            image.check_replicas(target)?;
            let mut next = partition.clone();
            next.reassign(target);
            *partition = image.finalize_partition(rules, partition, next);
            Ok(())
        };
        self.update_each_partition(partitions, |request| request.partition, change)
    }

    /// Applies `change` to each item's partition. Each topic is copied once, however many of its partitions change.
    pub(super) fn update_each_partition<T>(
        &mut self,
        items: &[T],
        partition_id_of: impl Fn(&T) -> PartitionId,
        change: impl Fn(&Image, ElectionRules, &mut PartitionState, &T) -> Result<(), ApiError>,
    ) -> Vec<Result<(), ApiError>> {
        let mut topics: BTreeMap<Uuid, (ElectionRules, Topic)> = BTreeMap::new();
        let mut change_one = |item: &T| {
            let PartitionId { topic_id, partition } = partition_id_of(item);
            if let Entry::Vacant(vacant) = topics.entry(topic_id) {
                let topic = self.topic_by_id(topic_id).ok_or_else(|| unknown_topic_id(topic_id))?;
                vacant.insert((self.election_rules(&topic.name), Topic::clone(topic)));
            }
            let index = usize::try_from(partition).ok();
            let found = topics
                .get_mut(&topic_id)
                .zip(index)
                .and_then(|((rules, topic), index)| topic.partitions.get_mut(index).map(|state| (*rules, state)));
            let Some((rules, state)) = found else {
                let message = format!("The topic has no partition {partition}.");
                return Err(ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
            };
            change(self, rules, state, item)
        };
        let outcomes = items.iter().map(&mut change_one).collect();
        for (id, (_, topic)) in topics {
            if self.topic_by_id(id).is_some_and(|old| **old != topic) {
                self.insert_topic(topic);
            }
        }
        outcomes
    }
}

fn concurrent_change() -> ApiError {
    ApiError::new(ErrorCode::REASSIGNMENT_IN_PROGRESS, "The replica assignment was changed concurrently.")
}
