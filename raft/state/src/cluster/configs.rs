//! Applies changes to dynamic config overrides.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::command::{ConfigAlteration, ConfigChange, ConfigOperation};
use super::image::{ConfigResource, Image};
use super::partition::{NO_LEADER, PartitionState};

/// Maximum number of client metrics subscriptions (KIP-714), because each client is matched against all of them.
pub const CLIENT_METRICS_MAX: usize = 256;

impl Image {
    /// Returns the overrides that a resource would have after a change. Used both for `validate_only` and to apply the
    /// change.
    ///
    /// The caller that proposes the change must validate keys and values, because this crate does not have the config
    /// definitions.
    pub fn altered_configs(&self, alteration: &ConfigAlteration) -> Result<BTreeMap<String, String>, ApiError> {
        self.check_resource(&alteration.resource)?;
        let configs = match &alteration.change {
            ConfigChange::Replace(configs) => configs.clone(),
            ConfigChange::Update(operations) => {
                let mut configs = self.configs(&alteration.resource).map_or_else(BTreeMap::new, |old| (**old).clone());
                for (key, operation) in operations {
                    match operation.value_after(configs.get(key)) {
                        Some(value) => configs.insert(key.clone(), value),
                        None => configs.remove(key),
                    };
                }
                configs
            }
        };
        self.check_subscription_limit(&alteration.resource, &configs)?;
        Ok(configs)
    }

    pub(super) fn alter_configs(&mut self, alteration: &ConfigAlteration) -> Result<(), ApiError> {
        let configs = self.altered_configs(alteration)?;
        if configs.is_empty() {
            self.configs.remove(&alteration.resource);
        } else if self.configs(&alteration.resource).is_none_or(|old| **old != configs) {
            self.configs.insert(alteration.resource.clone(), Arc::new(configs));
        }
        self.reelect_after_config_change(&alteration.resource);
        self.cancel_tier_exits(&alteration.resource);
        Ok(())
    }

    /// Makes `min.insync.replicas` and `unclean.leader.election.enable` from the active controller's static config the
    /// cluster defaults, as Kafka does.
    pub(super) fn adopt_static_election_config(
        &mut self,
        min_insync_replicas: Option<i32>,
        unclean_leader_election: bool,
    ) {
        let static_config = (min_insync_replicas, unclean_leader_election);
        if static_config != (self.min_insync_replicas, self.unclean_leader_election) {
            (self.min_insync_replicas, self.unclean_leader_election) = static_config;
            self.reelect_after_config_change(&ConfigResource::DefaultBroker);
        }
    }

    /// Reruns leader election for the affected partitions after a config change: `min.insync.replicas` determines the
    /// eligible leader replicas (ELR), and `unclean.leader.election.enable` may allow an immediate election.
    fn reelect_after_config_change(&mut self, changed: &ConfigResource) {
        let topics = match changed {
            ConfigResource::Topic(name) => self.topic(name).into_iter().cloned().collect(),
            ConfigResource::DefaultBroker => self.topics().cloned().collect(),
            _ => return,
        };
        let is_affected = |partition: &PartitionState| partition.leader == NO_LEADER || !partition.elr.is_empty();
        self.update_topic_partitions(topics, is_affected, |_| {});
    }

    fn check_resource(&self, resource: &ConfigResource) -> Result<(), ApiError> {
        match resource {
            ConfigResource::Topic(name) if self.topic(name).is_none() => {
                let message = format!("The topic '{name}' does not exist.");
                Err(ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message))
            }
            ConfigResource::Broker(id) if self.broker(*id).is_none() => {
                let message = format!("Broker {id} is not registered.");
                Err(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message))
            }
            ConfigResource::Group(id) if id.is_empty() => {
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, "A group id cannot be empty."))
            }
            ConfigResource::ClientMetrics(name) if name.is_empty() => {
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Subscription name can't be empty"))
            }
            ConfigResource::Topic(_)
            | ConfigResource::Broker(_)
            | ConfigResource::DefaultBroker
            | ConfigResource::Group(_)
            | ConfigResource::ClientMetrics(_) => Ok(()),
        }
    }

    /// Enforces the limit on the number of client metrics subscriptions. Changing or deleting an existing subscription
    /// is always allowed.
    fn check_subscription_limit(
        &self,
        resource: &ConfigResource,
        configs: &BTreeMap<String, String>,
    ) -> Result<(), ApiError> {
        let is_subscription = matches!(resource, ConfigResource::ClientMetrics(_));
        let is_new = self.configs(resource).is_none() && !configs.is_empty();
        if is_subscription && is_new && self.client_metrics().count() >= CLIENT_METRICS_MAX {
            let message = format!(
                "The limit of {CLIENT_METRICS_MAX} client metrics subscriptions has been reached. Delete unused \
                     subscriptions."
            );
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        Ok(())
    }
}

impl ConfigOperation {
    /// Returns the override that results from applying this operation to `before`.
    fn value_after(&self, before: Option<&String>) -> Option<String> {
        match self {
            ConfigOperation::Set(value) => Some(value.clone()),
            ConfigOperation::Delete => None,
            ConfigOperation::Append { items, default } => {
                let mut list = split_list(before.unwrap_or(default));
                for item in items {
                    if !list.contains(&item.as_str()) {
                        list.push(item);
                    }
                }
                Some(list.join(","))
            }
            ConfigOperation::Subtract { items, default } => {
                let mut list = split_list(before.unwrap_or(default));
                list.retain(|item| !items.iter().any(|removed| removed == item));
                Some(list.join(","))
            }
        }
    }
}

fn split_list(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
}
