//! Broker and topic settings for the console, with their values, defaults and documentation.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::describe_configs::{DescribeConfigsResource, DescribeConfigsResourceResult};
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::kafka_client::ConsoleSession;
use super::{ApiError, check_code};
use crate::config;

/// The config resource type of a topic.
const TOPIC: i8 = 2;
/// The config sources DYNAMIC_TOPIC_CONFIG and DEFAULT_CONFIG.
const DYNAMIC_TOPIC: i8 = 1;
const DEFAULT_CONFIG: i8 = 5;
/// The config resource type of a broker, and the config sources of per-broker and cluster-wide dynamic settings.
const BROKER: i8 = 4;
const DYNAMIC_BROKER: i8 = 2;
const DYNAMIC_CLUSTER: i8 = 3;
/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(super) async fn list(session: &ConsoleSession, name: &str) -> Result<Vec<Value>, ApiError> {
    let resource =
        DescribeConfigsResource { resource_type: TOPIC, resource_name: name.to_owned(), configuration_keys: None };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: false, include_documentation: true };
    let response = session.send(&request).await?;
    // Compute the defaults here, because the synonyms in a DescribeConfigs response do not always include the value
    // that would apply without the topic's override.
    let defaults = config::describe_topic(&session.broker().config(), &Default::default());
    let defaults: BTreeMap<String, Option<String>> =
        defaults.into_iter().map(|config| (config.name.to_string(), config.value)).collect();
    let configs = response.results.into_iter().flat_map(|result| result.configs);
    Ok(configs.map(|config| setting_json(config, &defaults)).collect())
}

fn setting_json(config: DescribeConfigsResourceResult, defaults: &BTreeMap<String, Option<String>>) -> Value {
    let source = match config.config_source {
        DYNAMIC_TOPIC => "topic",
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
    let exists = |id: &i32| *id == session.broker().node_id() || session.image().broker(*id).is_some();
    let Some(broker_id) = id.parse().ok().filter(exists) else {
        return Err(ApiError::new(404, "NOT_FOUND", format!("broker {id} does not exist")));
    };
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: broker_id.to_string(),
        configuration_keys: None,
    };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: false, include_documentation: true };
    let result = session.send_to(broker_id, &request).await?.results.into_iter().next();
    let result = result.ok_or_else(|| ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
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

/// `PATCH /api/topics/NAME/settings`: atomically sets the given overrides, and deletes those that are null.
pub(super) async fn alter(session: &ConsoleSession, name: &str, body: &[u8]) -> Result<Value, ApiError> {
    let settings: BTreeMap<String, Option<String>> =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let change = |(name, value): (String, Option<String>)| {
        let config_operation = if value.is_some() { SET } else { DELETE };
        AlterableConfig { name, config_operation, value }
    };
    let configs = settings.into_iter().map(change).collect();
    let resource = AlterConfigsResource { resource_type: TOPIC, resource_name: name.to_owned(), configs };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    match session.send(&request).await?.responses.into_iter().next() {
        Some(result) if result.error_code == ErrorCode::NONE => Ok(json!({ "settings": list(session, name).await? })),
        Some(result) => Err(ApiError::from_code(result.error_code, result.error_message)),
        None => Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}
