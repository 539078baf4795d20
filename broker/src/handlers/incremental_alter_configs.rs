//! IncrementalAlterConfigs: changes individual config overrides (KIP-339). A change is in effect by the time it is
//! acknowledged.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::IncrementalAlterConfigsRequest;
use protocol::messages::incremental_alter_configs::*;
use state::cluster::{ApiError, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource};

use super::broker_loggers;
use super::config_resources::{
    APPEND, Altered, BROKER_LOGGER, DELETE, SET, SUBTRACT, alter_each, check_names, resource,
};
use crate::config;
use crate::context::Context;

/// Alters each resource, or only validates the change.
pub(crate) async fn handle(
    context: Context,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let name_of = |wanted: &AlterConfigsResource| (wanted.resource_type, wanted.resource_name.clone());
    let altered = alter_each(&context, request.resources, request.validate_only, name_of, alteration).await;
    let response = |Altered { error_code, error_message, resource_type, resource_name }| AlterConfigsResourceResponse {
        error_code,
        error_message,
        resource_type,
        resource_name,
    };
    IncrementalAlterConfigsResponse { responses: altered.into_iter().map(response).collect(), ..Default::default() }
}

fn alteration(
    context: &Context,
    wanted: AlterConfigsResource,
    validate_only: bool,
) -> Result<Option<ConfigAlteration>, ApiError> {
    if wanted.resource_type == BROKER_LOGGER {
        // Log levels are local to this process and are not stored in the metadata log.
        return broker_loggers::alter(context, wanted, validate_only).map(|()| None);
    }
    let resource = resource(context, wanted.resource_type, &wanted.resource_name)?;
    check_names(wanted.configs.iter().map(|config| config.name.as_str()))?;
    let mut operations = BTreeMap::new();
    for config in wanted.configs {
        operations.insert(config.name.clone(), operation(context, &resource, config)?);
    }
    Ok(Some(ConfigAlteration { resource, change: ConfigChange::Update(operations) }))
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
            let of_clients = matches!(resource, ConfigResource::ClientMetrics(_));
            if of_clients || !config::is_list(&config.name) {
                let why = if of_clients { "can only be set as a whole" } else { "is not a list" };
                let message = format!("Can't append or subtract: {} {why}", config.name);
                return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
            }
            let default = config::default_of_list(&context.broker.config(), &config.name);
            Ok(match config.config_operation {
                APPEND => ConfigOperation::Append { items: items(), default },
                _ => ConfigOperation::Subtract { items: items(), default },
            })
        }
        other => Err(ApiError::new(ErrorCode::INVALID_REQUEST, format!("unknown config operation {other}"))),
    }
}
