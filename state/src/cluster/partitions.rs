//! Per-partition commands: ISR changes, leader elections and reassignments.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use protocol::{ErrorCode, Uuid};

use super::command::{AlterPartition, BrokerRun, ElectionKind, IsrChange, PartitionId, Reassignment, Refusal};
use super::election::ElectionRules;
use super::image::{Image, Topic};
use super::partition::{NO_LEADER, PartitionState};
use super::topics::unknown_topic_id;

impl Image {
    pub(super) fn alter_partitions(
        &mut self,
        leader: BrokerRun,
        partitions: &[AlterPartition],
    ) -> Vec<Result<(), Refusal>> {
        if let Err(refusal) = self.check_run(leader) {
            return vec![Err(refusal); partitions.len()];
        }
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, asked: &AlterPartition| {
            image.check_isr_change(leader.broker_id, partition, &asked.change)?;
            let mut next = partition.clone();
            next.set_isr(asked.change.isr.iter().map(|member| member.broker_id).collect());
            next.is_recovering = false;
            if next.isr.len() >= next.min_isr(rules.min_isr) {
                next.log_election.confirm();
            }
            // Bump the epoch even if nothing changed: a leader that sent two proposals and got one response must know
            // that the other can no longer apply.
            let partition_epoch = partition.partition_epoch + 1;
            *partition = PartitionState { partition_epoch, ..image.settle(rules, partition, next) };
            if partition.leader == leader.broker_id {
                return Ok(());
            }
            let message = format!("The ISR was updated, and broker {} is now the leader.", partition.leader);
            Err(Refusal::new(ErrorCode::NEW_LEADER_ELECTED, message))
        };
        self.change_each(partitions, |asked| asked.partition, change)
    }

    pub(super) fn give_up_partitions(
        &mut self,
        replica: BrokerRun,
        partitions: &[PartitionId],
    ) -> Vec<Result<(), Refusal>> {
        if let Err(refusal) = self.check_run(replica) {
            return vec![Err(refusal); partitions.len()];
        }
        let change = |image: &Image, rules, partition: &mut PartitionState, _: &PartitionId| {
            if !image.can_spare(partition, replica.broker_id) {
                let error = ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE;
                return Err(Refusal::new(error, error.default_message()));
            }
            let mut next = partition.clone();
            // The state of the broker's log is unknown, so it must not enter the ELR.
            next.distrust(replica.broker_id);
            *partition = image.settle(rules, partition, next);
            Ok(())
        };
        self.change_each(partitions, |id| *id, change)
    }

    /// Returns the partitions whose ISR contains `broker_id` and that have another live replica with all committed
    /// records.
    pub fn spared(&self, broker_id: i32) -> Vec<PartitionId> {
        let mut spared = Vec::new();
        for topic in self.topics() {
            let indexes = (0..).zip(&topic.partitions).filter(|(_, state)| self.can_spare(state, broker_id));
            spared.extend(indexes.map(|(partition, _)| PartitionId { topic_id: topic.id, partition }));
        }
        spared
    }

    /// Whether a broker is in the ISR, and another live replica has all committed records.
    pub fn can_spare(&self, partition: &PartitionState, broker_id: i32) -> bool {
        let mut others = partition.isr.iter().chain(&partition.elr).filter(|id| **id != broker_id);
        partition.isr.contains(&broker_id) && others.any(|id| self.is_active(*id))
    }

    /// Validates a proposed ISR change. The checks follow Kafka's order, because the error code determines what the
    /// leader does next.
    fn check_isr_change(&self, leader: i32, partition: &PartitionState, asked: &IsrChange) -> Result<(), Refusal> {
        let refused = |error, message: String| Err(Refusal::new(error, message));
        let epochs = (partition.leader_epoch, partition.partition_epoch);
        if asked.leader_epoch > epochs.0 || asked.partition_epoch > epochs.1 {
            return refused(
                ErrorCode::NOT_CONTROLLER,
                format!("The request is newer than leader epoch {} and partition epoch {}.", epochs.0, epochs.1),
            );
        }
        if asked.leader_epoch < epochs.0 {
            return refused(ErrorCode::FENCED_LEADER_EPOCH, format!("The leader's epoch is {}.", epochs.0));
        }
        let ids: Vec<i32> = asked.isr.iter().map(|member| member.broker_id).collect();
        let is_possible = ids.contains(&leader)
            && ids.iter().all(|id| partition.replicas.contains(id))
            && ids.iter().collect::<BTreeSet<_>>().len() == ids.len();
        if partition.leader != leader || !is_possible {
            let message = format!(
                "Broker {leader} proposed the ISR {ids:?}, but the partition has leader {} and replicas {:?}.",
                partition.leader, partition.replicas
            );
            return refused(ErrorCode::INVALID_REQUEST, message);
        }
        if asked.partition_epoch < epochs.1 {
            return refused(ErrorCode::INVALID_UPDATE_VERSION, format!("The partition's epoch is {}.", epochs.1));
        }
        let is_eligible = |run: &&BrokerRun| self.is_active(run.broker_id) && self.check_run(**run).is_ok();
        match asked.isr.iter().find(|run| !is_eligible(run)) {
            Some(run) => refused(
                ErrorCode::INELIGIBLE_REPLICA,
                format!("Broker {} is fenced, is shutting down, or has a stale epoch.", run.broker_id),
            ),
            None => Ok(()),
        }
    }

    pub(super) fn elect_leaders(&mut self, kind: ElectionKind, partitions: &[PartitionId]) -> Vec<Result<(), Refusal>> {
        let refused = |error: ErrorCode| Err(Refusal::new(error, error.default_message()));
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, _: &PartitionId| {
            let (is_right, unavailable, rules) = match kind {
                ElectionKind::Preferred => (
                    partition.replicas.first() == Some(&partition.leader),
                    ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
                    ElectionRules { prefers_first: true, ..rules },
                ),
                ElectionKind::Unclean => (
                    partition.leader != NO_LEADER,
                    ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                    ElectionRules { may_be_unclean: true, is_forced: true, ..rules },
                ),
            };
            if is_right {
                return refused(ErrorCode::ELECTION_NOT_NEEDED);
            }
            let next = image.settle(rules, partition, partition.clone());
            if next.leader == partition.leader {
                return refused(unavailable);
            }
            *partition = next;
            Ok(())
        };
        self.change_each(partitions, |id| *id, change)
    }

    pub(super) fn reassign_partitions(&mut self, partitions: &[Reassignment]) -> Vec<Result<(), Refusal>> {
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, asked: &Reassignment| {
            let mut next = partition.clone();
            match &asked.replicas {
                Some(target) => {
                    image.check_replicas(target)?;
                    next.reassign(target);
                }
                None if partition.is_reassigning() => {
                    let original = partition.replicas.iter().copied().filter(|id| !partition.adding.contains(id));
                    next.reassign(&original.collect::<Vec<_>>());
                }
                None => {
                    let error = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;
                    return Err(Refusal::new(error, error.default_message()));
                }
            }
            let copies = |state: &PartitionState| state.complete_replicas().len();
            let promised = copies(partition).min(next.min_isr(rules.min_isr));
            if copies(&next) < promised || (next.isr.is_empty() && !partition.isr.is_empty()) {
                let message = format!(
                    "Of the remaining replicas {:?}, only {:?} would be in sync. Wait for more replicas to catch up, \
                     or keep some of {:?}.",
                    next.replicas, next.isr, partition.isr
                );
                return Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
            }
            *partition = image.settle(rules, partition, next);
            Ok(())
        };
        self.change_each(partitions, |asked| asked.partition, change)
    }

    pub(super) fn add_replicas(&mut self, partitions: &[Reassignment]) -> Vec<Result<(), Refusal>> {
        let change = |image: &Image, rules: ElectionRules, partition: &mut PartitionState, asked: &Reassignment| {
            let target = asked.replicas.as_deref().unwrap_or_default();
            if partition.is_reassigning() || !target.starts_with(&partition.replicas) {
                return Err(Refusal::new(
                    ErrorCode::REASSIGNMENT_IN_PROGRESS,
                    "The replica assignment was changed concurrently.",
                ));
            }
            image.check_replicas(target)?;
            let mut next = partition.clone();
            next.reassign(target);
            *partition = image.settle(rules, partition, next);
            Ok(())
        };
        self.change_each(partitions, |asked| asked.partition, change)
    }

    /// Applies `change` to each item's partition. Each topic is copied once, however many of its partitions change.
    pub(super) fn change_each<T>(
        &mut self,
        items: &[T],
        place: impl Fn(&T) -> PartitionId,
        change: impl Fn(&Image, ElectionRules, &mut PartitionState, &T) -> Result<(), Refusal>,
    ) -> Vec<Result<(), Refusal>> {
        let mut topics: BTreeMap<Uuid, (ElectionRules, Topic)> = BTreeMap::new();
        let mut change_one = |item: &T| {
            let PartitionId { topic_id, partition } = place(item);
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
                return Err(Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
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
