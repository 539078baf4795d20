//! Describes and alters the configuration of topics, brokers, groups and client metrics subscriptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{ClientError, Cluster, Connection};
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult};
use protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::messages::list_config_resources::ListConfigResourcesRequest;

pub const BROKER_RESOURCE_TYPE: i8 = 4;

/// The config source codes of DescribeConfigs.
pub mod source {
    pub const TOPIC: i8 = 1;
    pub const DEFAULT: i8 = 5;

    /// Returns Kafka's name for a config source code.
    pub fn name(source: i8) -> &'static str {
        match source {
            1 => "DYNAMIC_TOPIC_CONFIG",
            2 => "DYNAMIC_BROKER_CONFIG",
            3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            4 => "STATIC_BROKER_CONFIG",
            5 => "DEFAULT_CONFIG",
            6 => "DYNAMIC_BROKER_LOGGER_CONFIG",
            7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
            8 => "DYNAMIC_GROUP_CONFIG",
            _ => "UNKNOWN",
        }
    }
}

/// A config resource type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceType {
    Topic,
    Broker,
    BrokerLogger,
    ClientMetrics,
    Group,
}

impl ResourceType {
    fn name(self) -> &'static str {
        match self {
            ResourceType::Topic => "topic",
            ResourceType::Broker => "broker",
            ResourceType::BrokerLogger => "broker logger",
            ResourceType::ClientMetrics => "client metrics subscription",
            ResourceType::Group => "group",
        }
    }

    fn config_label(self, name: &str) -> String {
        format!("the configuration of {} {}", self.name(), if name.is_empty() { "defaults" } else { name })
    }

    fn to_wire(self) -> i8 {
        match self {
            ResourceType::Topic => 2,
            ResourceType::Broker => 4,
            ResourceType::BrokerLogger => 8,
            ResourceType::ClientMetrics => 16,
            ResourceType::Group => 32,
        }
    }
}

/// A config name and its new value. `None` deletes the config.
pub type Change = (String, Option<String>);

/// Returns all configs of one resource, sorted by name. A broker's configs are requested from that broker. An empty
/// broker name selects the cluster-wide defaults.
pub async fn describe(cluster: &Cluster, kind: ResourceType, name: &str) -> Result<DescribeConfigsResult, ClientError> {
    let resource =
        DescribeConfigsResource { resource_type: kind.to_wire(), resource_name: name.into(), configuration_keys: None };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, include_documentation: false };
    let response = connection_for(cluster, kind, name).await?.send(&request).await?;
    let mut result = response.results.into_iter().next().unwrap_or_default();
    let label = kind.config_label(name);
    ClientError::check(label, result.error_code, result.error_message.take())?;
    result.configs.order_by(|a, b| a.name.cmp(&b.name));
    Ok(result)
}

/// Lists the names of the config resources of one type.
pub async fn list(cluster: &Cluster, kind: ResourceType) -> Result<Vec<String>, ClientError> {
    let request = ListConfigResourcesRequest { resource_types: vec![kind.to_wire()] };
    let response = cluster.any().await?.send(&request).await?;
    ClientError::check(format!("the list of {} resources", kind.name()), response.error_code, None)?;
    Ok(response.config_resources.into_iter().map(|resource| resource.resource_name).collect())
}

/// Alters the configs of one resource atomically. With `validate_only`, the broker validates the changes without
/// applying them.
pub async fn alter(
    cluster: &Cluster,
    kind: ResourceType,
    name: &str,
    changes: Vec<Change>,
    validate_only: bool,
) -> Result<(), ClientError> {
    let change =
        |(name, value): Change| AlterableConfig { name, config_operation: if value.is_some() { 0 } else { 1 }, value };
    let resource = AlterConfigsResource {
        resource_type: kind.to_wire(),
        resource_name: name.into(),
        configs: changes.into_iter().map(change).collect(),
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only };
    let response = connection_for(cluster, kind, name).await?.send(&request).await?;
    for result in response.responses {
        let label = kind.config_label(name);
        ClientError::check(label, result.error_code, result.error_message)?;
    }
    Ok(())
}

/// Returns the connection for a config request. A broker's own configs must be requested from that broker. If the only
/// broker is unreachable at its advertised address, uses the bootstrap connection, since otherwise a wrong advertised
/// address could never be corrected.
async fn connection_for(cluster: &Cluster, kind: ResourceType, name: &str) -> Result<Arc<Connection>, ClientError> {
    match (kind, name.parse()) {
        (ResourceType::Broker | ResourceType::BrokerLogger, Ok(id)) => match cluster.broker(id).await {
            // Any controller can alter the configs of a broker that is not a controller.
            Err(_) if cluster.is_controllers() && cluster.address(id).is_none() => cluster.any().await,
            Err(_) if cluster.is_one_broker() => cluster.any().await,
            found => found,
        },
        _ => cluster.any().await,
    }
}

/// Returns the topic's config overrides.
pub async fn topic_overrides(cluster: &Cluster, name: &str) -> Result<BTreeMap<String, Option<String>>, ClientError> {
    let described = describe(cluster, ResourceType::Topic, name).await?;
    let overrides = described.configs.into_iter().filter(|config| config.config_source == source::TOPIC);
    Ok(overrides.map(|config| (config.name, config.value)).collect_map())
}

/// Returns the effective settings of a topic, or `None` if the user may not describe them.
pub async fn of_topic(cluster: &Cluster, topic: &str) -> Result<Option<BTreeMap<String, String>>, ClientError> {
    match describe(cluster, ResourceType::Topic, topic).await {
        Ok(result) => {
            Ok(Some(result.configs.into_iter().filter_map(|config| Some((config.name, config.value?))).collect_map()))
        }
        Err(error) if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => Ok(None),
        Err(error) => Err(error),
    }
}
