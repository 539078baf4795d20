//! Broker, topic and group settings for the console, with their values, defaults and documentation.

use std::collections::BTreeMap;

use config::{self, DescribedConfig};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult,
};
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::kafka_client::ConsoleSession;
use super::params::Query;
use super::{ApiError, check_code};

/// The config resource type of a topic.
const TOPIC: i8 = 2;
/// The config resource type of a group, and the config source of its overrides.
const GROUP: i8 = 32;
const DYNAMIC_GROUP: i8 = 8;
/// The config sources DYNAMIC_TOPIC_CONFIG and DEFAULT_CONFIG.
const DYNAMIC_TOPIC: i8 = 1;
const DEFAULT_CONFIG: i8 = 5;
/// The config resource type of a broker, and the config sources of per-broker and cluster-wide dynamic settings.
pub(super) const BROKER: i8 = 4;
const DYNAMIC_BROKER: i8 = 2;
const DYNAMIC_CLUSTER: i8 = 3;
/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The settings of a topic.
pub(super) async fn list(session: &ConsoleSession, name: &str) -> Result<Vec<Value>, ApiError> {
    let defaults = config::describe_topic(&session.broker().config(), &Default::default());
    Ok(with_defaults(describe(session, session.broker().node_id(), TOPIC, name).await?, defaults))
}

/// `GET /api/groups/ID/settings`
pub(super) async fn describe_group(session: &ConsoleSession, id: &str) -> Result<Value, ApiError> {
    let mut result = describe(session, session.broker().node_id(), GROUP, id).await?;
    check_code(result.error_code, result.error_message.take())?;
    let defaults = config::describe_group(&session.broker().config(), &Default::default());
    Ok(json!({ "id": id, "settings": with_defaults(result, defaults) }))
}

async fn describe(
    session: &ConsoleSession,
    broker_id: i32,
    resource_type: i8,
    name: &str,
) -> Result<DescribeConfigsResult, ApiError> {
    let resource = DescribeConfigsResource { resource_type, resource_name: name.to_owned(), configuration_keys: None };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: false, include_documentation: true };
    let result = session.send_to(broker_id, &request).await?.results.into_iter().next();
    result.ok_or_else(|| ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None))
}

/// The defaults are passed in, because the synonyms in a DescribeConfigs response do not always include the value that would
/// apply without the override.
fn with_defaults(result: DescribeConfigsResult, defaults: Vec<DescribedConfig>) -> Vec<Value> {
    let defaults = defaults.into_iter().map(|config| (config.name.to_string(), config.value)).collect_map();
    result.configs.into_iter().map(|config| setting_json(config, &defaults)).collect()
}

fn setting_json(config: DescribeConfigsResourceResult, defaults: &BTreeMap<String, Option<String>>) -> Value {
    let source = match config.config_source {
        DYNAMIC_TOPIC => "topic",
        DYNAMIC_GROUP => "group",
        DEFAULT_CONFIG => "default",
        _ => "broker",
    };
    json!({
        "default": defaults.get(&config.name),
        "name": config.name,
        "value": config.value,
        "source": source,
        "means": config.documentation,
    })
}

/// `GET /api/brokers/ID/settings`. DescribeConfigs never returns the value of a sensitive setting.
pub(super) async fn describe_broker(session: &ConsoleSession, id: &str) -> Result<Value, ApiError> {
    session.require(Operation::DescribeConfigs, Resource::CLUSTER)?;
    let broker_id = broker_id(session, id)?;
    let result = describe(session, broker_id, BROKER, &broker_id.to_string()).await?;
    check_code(result.error_code, result.error_message)?;
    let row = |config: DescribeConfigsResourceResult| {
        let source = match config.config_source {
            DYNAMIC_BROKER => "broker",
            DYNAMIC_CLUSTER => "cluster",
            DEFAULT_CONFIG => "default",
            _ => "static",
        };
        json!({
            "name": config.name,
            "value": config.value,
            "sensitive": config.is_sensitive,
            "read_only": config.read_only,
            "source": source,
            "means": config.documentation,
        })
    };
    Ok(json!({ "id": broker_id, "settings": result.configs.into_iter().map(row).collect::<Vec<_>>() }))
}

fn broker_id(session: &ConsoleSession, id: &str) -> Result<i32, ApiError> {
    let exists = |id: &i32| *id == session.broker().node_id() || session.image().broker(*id).is_some();
    id.parse().ok().filter(exists).ok_or_else(|| ApiError::new(404, "NOT_FOUND", format!("broker {id} does not exist")))
}

/// `PATCH /api/topics/NAME/settings`
pub(super) async fn alter_topic(session: &ConsoleSession, name: &str, body: &[u8]) -> Result<Value, ApiError> {
    alter(session, session.broker().node_id(), TOPIC, name, body).await?;
    Ok(json!({ "settings": list(session, name).await? }))
}

/// `PATCH /api/groups/ID/settings`
pub(super) async fn alter_group(session: &ConsoleSession, id: &str, body: &[u8]) -> Result<Value, ApiError> {
    alter(session, session.broker().node_id(), GROUP, id, body).await?;
    describe_group(session, id).await
}

/// `PATCH /api/brokers/ID/settings`. With `cluster=true`, changes the default of all brokers.
pub(super) async fn alter_broker(
    session: &ConsoleSession,
    id: &str,
    query: &Query,
    body: &[u8],
) -> Result<Value, ApiError> {
    query.allow_only(&["cluster"])?;
    session.require(Operation::AlterConfigs, Resource::CLUSTER)?;
    let broker_id = broker_id(session, id)?;
    let name = if query.flag("cluster")? { String::new() } else { broker_id.to_string() };
    alter(session, broker_id, BROKER, &name, body).await?;
    describe_broker(session, id).await
}

/// Atomically sets the overrides in `body`, and deletes those that are null.
async fn alter(
    session: &ConsoleSession,
    broker_id: i32,
    resource_type: i8,
    name: &str,
    body: &[u8],
) -> Result<(), ApiError> {
    let settings: BTreeMap<String, Option<String>> =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let change = |(name, value): (String, Option<String>)| {
        let config_operation = if value.is_some() { SET } else { DELETE };
        AlterableConfig { name, config_operation, value }
    };
    // Kafka's API stores any name for a broker, for the sake of plugins, so a typing error would have no effect.
    let is_unknown = |name: &&String| resource_type == BROKER && !config::is_broker_key(name);
    if let Some(name) = settings.iter().filter(|(_, value)| value.is_some()).map(|(name, _)| name).find(is_unknown) {
        return Err(ApiError::from_code(ErrorCode::INVALID_CONFIG, Some(format!("{name} is not a broker setting"))));
    }
    let configs = settings.into_iter().map(change).collect();
    let resource = AlterConfigsResource { resource_type, resource_name: name.to_owned(), configs };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let result = session.send_to(broker_id, &request).await?.responses.into_iter().next();
    let result = result.ok_or_else(|| ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
    check_code(result.error_code, result.error_message)
}
