//! Broker registration, fencing, controlled shutdown and unregistration, and the resulting leader changes.

use std::sync::Arc;

use protocol::{ErrorCode, Uuid};

use super::api_error::ApiError;
use super::command::{BrokerIncarnation, RegisterBroker};
use super::image::{BrokerRegistration, Image, Topic};
use super::log_election_state::Loss;
use super::metadata_version::MetadataVersion;
use super::partition::{NO_LEADER, PartitionState};

/// How much of its partition data a restarted broker still has.
#[derive(Clone, Copy)]
enum RetainedData {
    All,
    /// The tails of the logs may be lost.
    Partial,
    Nothing,
}

impl Image {
    pub(super) fn register_broker(&mut self, new: &RegisterBroker) -> Result<i64, ApiError> {
        if new.broker_id < 0 {
            let message = format!("Invalid broker id {}: it must not be negative.", new.broker_id);
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
        let mut retained = if new.lost_records { RetainedData::Partial } else { RetainedData::All };
        if let Some(old) = self.brokers.get(&new.broker_id) {
            if old.incarnation_id == new.incarnation_id {
                return Ok(old.epoch);
            }
            if old.epoch != new.replaces_epoch {
                let message = format!("Broker {} has since registered with epoch {}.", old.broker_id, old.epoch);
                return Err(ApiError::new(ErrorCode::DUPLICATE_BROKER_REGISTRATION, message));
            }
            if old.directory_id != new.directory_id {
                retained = RetainedData::Nothing;
            }
        }
        self.check_directory(new)?;
        self.readmit_broker(new.broker_id)?;
        let old_directory_id = self.tracked_directory(new.broker_id);
        let registration = BrokerRegistration {
            broker_id: new.broker_id,
            epoch: self.next_broker_epoch,
            incarnation_id: new.incarnation_id,
            directory_id: new.directory_id,
            listeners: new.listeners.clone(),
            rack: new.rack.clone(),
            fenced: new.fenced,
            in_controlled_shutdown: false,
        };
        self.next_broker_epoch += 1;
        Arc::make_mut(&mut self.brokers).insert(new.broker_id, Arc::new(registration));
        match self.metadata_version >= MetadataVersion::V2 {
            true => self.handle_restart_v2(new, retained, old_directory_id),
            false => self.handle_restart_v1(new.broker_id, retained, new.fenced),
        }
        Ok(self.next_broker_epoch - 1)
    }

    fn check_directory(&self, new: &RegisterBroker) -> Result<(), ApiError> {
        let has_same_directory = |other: &&Arc<BrokerRegistration>| {
            other.broker_id != new.broker_id && other.directory_id == new.directory_id
        };
        let Some(other) = self.brokers().find(has_same_directory) else { return Ok(()) };
        let message = format!(
            "Broker {} is already registered with directory id {}. Give broker {} an empty data directory, not a copy.",
            other.broker_id, new.directory_id, new.broker_id
        );
        Err(ApiError::new(ErrorCode::INVALID_REGISTRATION, message))
    }

    /// Bumps the leader epoch of the partitions that a restarted broker leads, and elects leaders for leaderless
    /// partitions.
    ///
    /// The broker may have lost the unflushed tail of its logs. Its new records carry a new epoch, so a client that
    /// read the lost tail can detect the truncation (KIP-320).
    fn handle_restart_v1(&mut self, broker_id: i32, retained: RetainedData, is_fenced: bool) {
        let is_affected = |partition: &PartitionState| {
            partition.leader == NO_LEADER
                || [&partition.isr, &partition.elr, &partition.last_known_elr]
                    .iter()
                    .any(|ids| ids.contains(&broker_id))
        };
        self.update_partitions(is_affected, |partition| {
            match retained {
                // The broker is the only replica, so no other replica can have more records.
                _ if partition.replicas == [broker_id] => {}
                RetainedData::All => {}
                RetainedData::Partial => partition.remove_from_isr_and_elr(broker_id),
                RetainedData::Nothing => partition.remove_wiped_replica(broker_id),
            }
            match is_fenced {
                true => partition.move_to_elr(broker_id),
                false => partition.revoke_leadership(broker_id),
            }
        });
    }

    /// Updates the partitions of a restarted broker from metadata version 2 on. Unlike [`Image::handle_restart_v1`],
    /// this assumes that the broker may have lost records without noticing. The broker therefore leads a replicated
    /// partition only after it has rejoined the ISR or its log has been compared with the other replicas' logs.
    fn handle_restart_v2(&mut self, new: &RegisterBroker, retained: RetainedData, old_directory_id: Option<Uuid>) {
        let broker_id = new.broker_id;
        let is_affected = |partition: &PartitionState| partition.replicas.contains(&broker_id);
        self.update_partitions(is_affected, |partition| match retained {
            // Only a standalone broker registers unfenced. It has no peers to compare its logs with.
            _ if !new.fenced => partition.revoke_leadership(broker_id),
            RetainedData::Nothing => {
                partition.record_loss(broker_id, Loss::Everything, old_directory_id);
                partition.log_election.record_directory(broker_id, new.directory_id, new.lost_records);
            }
            _ if partition.is_sole_replica(broker_id) => match partition.log_election.follows_recovery {
                // The election needs its log's leader epoch.
                true => partition.demote_to_candidate(broker_id),
                false => partition.move_to_elr(broker_id),
            },
            RetainedData::Partial => partition.record_loss(broker_id, Loss::Partial, old_directory_id),
            RetainedData::All => partition.demote_to_candidate(broker_id),
        });
    }

    /// Fences a broker and removes it from every ISR.
    pub(super) fn fence_broker(&mut self, incarnation: BrokerIncarnation) -> Result<(), ApiError> {
        let mut broker = self.check_incarnation(incarnation)?.clone();
        if !broker.fenced {
            broker.fenced = true;
            self.suspend_broker(broker);
        }
        Ok(())
    }

    /// Starts a controlled shutdown: removes the broker from every ISR for the rest of this incarnation.
    pub(super) fn start_controlled_shutdown(&mut self, incarnation: BrokerIncarnation) -> Result<(), ApiError> {
        let mut broker = self.check_incarnation(incarnation)?.clone();
        if !broker.in_controlled_shutdown {
            broker.in_controlled_shutdown = true;
            self.suspend_broker(broker);
        }
        Ok(())
    }

    fn suspend_broker(&mut self, broker: BrokerRegistration) {
        let id = broker.broker_id;
        Arc::make_mut(&mut self.brokers).insert(id, Arc::new(broker));
        let is_affected = |partition: &PartitionState| {
            // Also update partitions whose leader election is waiting for the replicas to report their logs, so that
            // the election stops waiting for this broker's report.
            partition.leader == id || partition.isr.contains(&id) || !partition.log_election.reports.is_empty()
        };
        self.update_partitions(is_affected, |partition| partition.move_to_elr(id));
    }

    /// Unfences a broker and retries the elections of leaderless partitions. For partitions that have a leader, the
    /// broker rejoins the ISR later, by catching up as a follower.
    pub(super) fn unfence_broker(&mut self, incarnation: BrokerIncarnation) -> Result<(), ApiError> {
        let mut broker = self.check_incarnation(incarnation)?.clone();
        if broker.fenced {
            broker.fenced = false;
            Arc::make_mut(&mut self.brokers).insert(incarnation.broker_id, Arc::new(broker));
            self.update_partitions(|partition| partition.leader == NO_LEADER, |_| {});
        }
        Ok(())
    }

    /// Checks that a broker may be unregistered.
    ///
    /// # Errors
    /// `BROKER_ID_NOT_REGISTERED` for an unknown broker. `INVALID_REQUEST` for an unfenced broker, which would keep
    /// running unknown to the cluster.
    pub fn check_unregistration(&self, broker_id: i32) -> Result<(), ApiError> {
        match self.broker(broker_id) {
            None => {
                let message = format!("Broker ID {broker_id} is not currently registered");
                Err(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message))
            }
            Some(broker) if !broker.fenced => {
                let message = format!("Broker {broker_id} is still running: stop it first.");
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
            }
            Some(_) => Ok(()),
        }
    }

    /// Unregisters a broker. The broker remains in its partitions' replica lists until they are reassigned. If it
    /// registers again, the controller can no longer tell whether its disk was replaced, so its replicas are treated as
    /// lost. It can then lead a replicated partition without catching up only if an operator forces that.
    pub(super) fn unregister_broker(&mut self, broker_id: i32) -> Result<(), ApiError> {
        self.check_unregistration(broker_id)?;
        let directory_id = self.tracked_directory(broker_id);
        Arc::make_mut(&mut self.brokers).remove(&broker_id);
        if self.metadata_version >= MetadataVersion::V2 {
            let is_affected = |partition: &PartitionState| partition.replicas.contains(&broker_id);
            self.update_partitions(is_affected, |partition| {
                partition.record_loss(broker_id, Loss::Everything, directory_id)
            });
            return Ok(());
        }
        let is_affected = |partition: &PartitionState| {
            partition.replicas != [broker_id]
                && [&partition.isr, &partition.elr, &partition.last_known_elr]
                    .iter()
                    .any(|ids| ids.contains(&broker_id))
        };
        self.update_partitions(is_affected, |partition| partition.remove_wiped_replica(broker_id));
        Ok(())
    }

    /// Returns the broker's registration if `incarnation` is its current incarnation.
    pub(super) fn check_incarnation(&self, incarnation: BrokerIncarnation) -> Result<&BrokerRegistration, ApiError> {
        let BrokerIncarnation { broker_id, broker_epoch } = incarnation;
        let Some(broker) = self.brokers.get(&broker_id) else {
            let message = format!("Broker {broker_id} is not registered.");
            return Err(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message));
        };
        if broker.epoch != broker_epoch {
            let message = format!("Broker {broker_id} has epoch {}, not {broker_epoch}.", broker.epoch);
            return Err(ApiError::new(ErrorCode::STALE_BROKER_EPOCH, message));
        }
        Ok(broker)
    }

    /// Applies `change` to every partition that matches `is_affected`, then updates its leader and epochs.
    pub(super) fn update_partitions(
        &mut self,
        is_affected: impl Fn(&PartitionState) -> bool,
        change: impl Fn(&mut PartitionState),
    ) {
        self.update_topic_partitions(self.topics().cloned().collect(), is_affected, change);
    }

    pub(super) fn update_topic_partitions(
        &mut self,
        topics: Vec<Arc<Topic>>,
        is_affected: impl Fn(&PartitionState) -> bool,
        change: impl Fn(&mut PartitionState),
    ) {
        for topic in topics.into_iter().filter(|topic| topic.partitions.iter().any(&is_affected)) {
            let rules = self.election_rules(&topic.name);
            let mut changed = Topic::clone(&topic);
            for partition in changed.partitions.iter_mut().filter(|partition| is_affected(partition)) {
                let mut next = partition.clone();
                change(&mut next);
                *partition = self.finalize_partition(rules, partition, next);
            }
            if changed != *topic {
                self.insert_topic(changed);
            }
        }
    }
}
