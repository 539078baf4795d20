//! IncrementalAlterConfigs: changes individual config overrides (KIP-339). A change is in effect by the time it is
//! acknowledged.

use std::collections::BTreeMap;

use context::Context;
use protocol::ErrorCode;
use protocol::messages::IncrementalAlterConfigsRequest;
use protocol::messages::incremental_alter_configs::*;
use state::cluster::{ApiError, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource};

use super::broker_loggers;
use super::config_resources::{
    APPEND, AlterResult, BROKER, BROKER_LOGGER, DELETE, SET, SUBTRACT, alter_each, check_no_duplicate_keys, resource,
};

/// Alters each resource, or only validates the change.
pub(crate) async fn handle(
    context: Context,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let resource_key = |requested: &AlterConfigsResource| (requested.resource_type, requested.resource_name.clone());
    let altered = alter_each(&context, request.resources, request.validate_only, resource_key, alteration).await;
    let response = |AlterResult { error_code, error_message, resource_type, resource_name }| {
        AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
    };
    IncrementalAlterConfigsResponse { responses: altered.into_iter().map(response).collect(), ..Default::default() }
}

fn alteration(
    context: &Context,
    requested: AlterConfigsResource,
    validate_only: bool,
) -> Result<Option<ConfigAlteration>, ApiError> {
    if requested.resource_type == BROKER_LOGGER {
        // Log levels are local to this process and are not stored in the metadata log.
        return broker_loggers::alter(context, requested, validate_only).map(|()| None);
    }
    if is_controller_only_node(context, &requested) {
        // There is nothing to delete. `kafka-reassign-partitions --cancel` deletes the throttles of every controller.
        if requested.configs.iter().all(|config| config.config_operation == DELETE) {
            return Ok(None);
        }
        let message = format!(
            "Node {} is controller-only and has no dynamic configs of its own. Set the default for all nodes with \
             --entity-default, or edit the node's configuration file.",
            requested.resource_name
        );
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    let resource = resource(context, requested.resource_type, &requested.resource_name)?;
    check_no_duplicate_keys(requested.configs.iter().map(|config| config.name.as_str()))?;
    let mut operations = BTreeMap::new();
    for config in requested.configs {
        operations.insert(config.name.clone(), operation(context, &resource, config)?);
    }
    Ok(Some(ConfigAlteration { resource, change: ConfigChange::Update(operations) }))
}

/// Whether a request on the controller listener names a voter that is not a broker.
fn is_controller_only_node(context: &Context, requested: &AlterConfigsResource) -> bool {
    let Ok(id) = requested.resource_name.parse() else { return false };
    context.connection.is_controller_listener
        && requested.resource_type == BROKER
        && context.broker.image().broker(id).is_none()
        && context.broker.cluster().quorum().status().voters.iter().any(|voter| voter.node_id == id)
}

fn operation(
    context: &Context,
    resource: &ConfigResource,
    config: AlterableConfig,
) -> Result<ConfigOperation, ApiError> {
    if config.config_operation == DELETE {
        return Ok(ConfigOperation::Delete);
    }
    let Some(value) = config.value else {
        let message = format!("Null value not supported for : {}", config.name);
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    };
    let items = || value.split(',').map(|item| item.trim().to_string()).filter(|item| !item.is_empty()).collect();
    match config.config_operation {
        SET => Ok(ConfigOperation::Set(value)),
        APPEND | SUBTRACT => {
            let is_client_metrics = matches!(resource, ConfigResource::ClientMetrics(_));
            if is_client_metrics || !config::is_list(&config.name) {
                let reason = if is_client_metrics { "can only be set as a whole" } else { "is not a list" };
                let message = format!("Can't append or subtract: {} {reason}", config.name);
                return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
            }
            let default = config::list_default(&context.broker.config(), &config.name);
            Ok(match config.config_operation {
                APPEND => ConfigOperation::Append { items: items(), default },
                _ => ConfigOperation::Subtract { items: items(), default },
            })
        }
        other => Err(ApiError::new(ErrorCode::INVALID_REQUEST, format!("unknown config operation {other}"))),
    }
}
