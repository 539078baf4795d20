//! Applies commands to the metadata image.

use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::command::{BrokerIncarnation, Command, CommandResult, ProducerIdBlock};
use super::image::Image;
use super::metadata_version::MetadataVersion;

impl Image {
    /// Applies each item of the command whose preconditions hold in this image.
    ///
    /// Deterministic: the same image and command must give the same result on every node and in every release. A
    /// rejected item changes nothing.
    pub fn apply(&mut self, command: &Command) -> CommandResult {
        match command {
            Command::ClusterCreated { cluster_id, features } => {
                CommandResult::Items(vec![self.create_cluster(cluster_id, features)])
            }
            Command::ControllerElected { controller_id, min_insync_replicas, unclean_leader_election } => {
                self.controller_id = Some(*controller_id);
                self.controller_epoch = self.controller_epoch.saturating_add(1);
                self.adopt_static_election_config(*min_insync_replicas, *unclean_leader_election);
                CommandResult::ControllerEpoch(Ok(self.controller_epoch))
            }
            Command::RaiseMetadataVersion(version) => {
                if self.metadata_version < MetadataVersion::V4 && *version >= MetadataVersion::V4 {
                    self.list_outdated_replicas();
                }
                self.metadata_version = self.metadata_version.max(*version);
                CommandResult::Items(vec![Ok(())])
            }
            Command::RegisterBroker(registration) => CommandResult::BrokerEpoch(self.register_broker(registration)),
            Command::CreateTopics(topics) => CommandResult::Items(self.create_topics(topics)),
            Command::DeleteTopics(ids) => CommandResult::Items(ids.iter().map(|id| self.delete_topic(*id)).collect()),
            Command::CreatePartitions(topics) => CommandResult::Items(self.create_partitions(topics)),
            Command::AlterConfigs(alterations) => {
                CommandResult::Items(alterations.iter().map(|alteration| self.alter_configs(alteration)).collect())
            }
            Command::AlterClientQuotas(alterations) => {
                CommandResult::Items(alterations.iter().map(|alteration| self.alter_quotas(alteration)).collect())
            }
            Command::AllocateProducerIds { broker_id, broker_epoch, count } => {
                let incarnation = BrokerIncarnation { broker_id: *broker_id, broker_epoch: *broker_epoch };
                CommandResult::ProducerIds(self.allocate_producer_ids(incarnation, *count))
            }
            Command::FenceBroker(incarnation) => CommandResult::Items(vec![self.fence_broker(*incarnation)]),
            Command::UnfenceBroker(incarnation) => CommandResult::Items(vec![self.unfence_broker(*incarnation)]),
            Command::StopBroker(incarnation) => {
                CommandResult::Items(vec![self.start_controlled_shutdown(*incarnation)])
            }
            Command::AlterPartitions { leader, partitions } => {
                CommandResult::Items(self.alter_partitions(*leader, partitions))
            }
            Command::ElectLeaders { kind, partitions } => CommandResult::Items(self.elect_leaders(*kind, partitions)),
            Command::AddReplicas(partitions) => CommandResult::Items(self.add_replicas(partitions)),
            Command::ReassignPartitions(partitions) => CommandResult::Items(self.reassign_partitions(partitions)),
            Command::UnregisterBroker(broker_id) => CommandResult::Items(vec![self.unregister_broker(*broker_id)]),
            Command::CreateAcls(acls) => CommandResult::Items(acls.iter().map(|acl| self.create_acl(acl)).collect()),
            Command::DeleteAcls(filters) => CommandResult::DeletedAcls(self.delete_acls(filters)),
            Command::AlterScramCredentials(alterations) => {
                CommandResult::Items(alterations.iter().map(|alteration| self.alter_scram(alteration)).collect())
            }
            Command::CreateDelegationToken(token) => CommandResult::Items(vec![self.create_token(token)]),
            Command::RenewDelegationToken { id, expiry_timestamp_ms } => {
                CommandResult::Items(vec![self.renew_token(id, *expiry_timestamp_ms)])
            }
            Command::RemoveDelegationTokens(ids) => {
                ids.iter().for_each(|id| self.remove_token(id));
                CommandResult::Items(vec![Ok(()); ids.len()])
            }
            Command::GiveUpPartitions { replica, partitions, keeps_min_isr } => {
                CommandResult::Items(self.give_up_partitions(*replica, partitions, *keeps_min_isr))
            }
            Command::TransferLeadership { partition, leader_epoch, successor } => {
                CommandResult::Items(self.transfer_leadership(*partition, *leader_epoch, *successor))
            }
            Command::ReportReplicas { replica, reports } => {
                CommandResult::Items(self.report_replicas(*replica, reports))
            }
            Command::ChangeBackup(change) => CommandResult::Items(vec![self.change_backup(change)]),
            Command::ChangeMirrors(change) => CommandResult::Items(self.change_mirrors(change)),
            Command::ChangeNodes(change) => self.change_nodes(change),
            Command::MoveReplicas(moves) => CommandResult::Items(self.move_replicas(moves)),
        }
    }

    fn create_cluster(
        &mut self,
        cluster_id: &str,
        features: &std::collections::BTreeMap<String, i16>,
    ) -> Result<(), ApiError> {
        match &self.cluster_id {
            Some(existing) if **existing == *cluster_id => Ok(()),
            Some(existing) => Err(ApiError::new(
                ErrorCode::INCONSISTENT_CLUSTER_ID,
                format!("This is cluster {existing}, not {cluster_id}."),
            )),
            None => {
                self.cluster_id = Some(cluster_id.into());
                self.features = Arc::new(features.clone());
                Ok(())
            }
        }
    }

    fn allocate_producer_ids(
        &mut self,
        incarnation: BrokerIncarnation,
        count: i32,
    ) -> Result<ProducerIdBlock, ApiError> {
        self.check_incarnation(incarnation)?;
        if count < 1 {
            let message = format!("Invalid producer id block size {count}.");
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
        let first = self.next_producer_id;
        let Some(next) = first.checked_add(i64::from(count)) else {
            let message = "All producer ids have been used.";
            return Err(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, message));
        };
        self.next_producer_id = next;
        Ok(ProducerIdBlock { first, count })
    }

    /// Returns the members of `ids` that are not registered brokers.
    pub(super) fn unknown_brokers(&self, ids: &[i32]) -> BTreeSet<i32> {
        ids.iter().copied().filter(|id| !self.brokers.contains_key(id)).collect_set()
    }
}
