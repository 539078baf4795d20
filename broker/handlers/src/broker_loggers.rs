//! The BROKER_LOGGER resource of DescribeConfigs and IncrementalAlterConfigs (KIP-412). Level changes last until the
//! process exits.

use context::Context;
use foundation::logging;
use protocol::ErrorCode;
use protocol::messages::describe_configs::DescribeConfigsResourceResult;
use protocol::messages::incremental_alter_configs::AlterConfigsResource;
use state::cluster::ApiError;
use tracing::info;

use super::config_resources::{APPEND, DELETE, SET};

/// The config source DYNAMIC_BROKER_LOGGER_CONFIG.
const LOGGER_CONFIG_SOURCE: i8 = 6;

/// Returns the level of each requested logger.
///
/// # Errors
/// `INVALID_REQUEST` if the resource names another broker.
pub(crate) fn describe(
    context: &Context,
    broker: &str,
    requested: Option<&[String]>,
) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
    if broker.is_empty() {
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Broker id must not be empty"));
    }
    check_node_id(context, broker, "Broker id", "Unexpected broker id, expected", " ")?;
    let is_requested = |name: &str| requested.is_none_or(|names| names.iter().any(|requested| requested == name));
    let config_entry = |(name, level): (&str, &str)| DescribeConfigsResourceResult {
        name: name.to_owned(),
        value: Some(level.to_owned()),
        config_source: LOGGER_CONFIG_SOURCE,
        ..Default::default()
    };
    Ok(logging::loggers().into_iter().filter(|(name, _)| is_requested(name)).map(config_entry).collect())
}

/// Sets or resets log levels.
///
/// # Errors
/// `INVALID_REQUEST` or `INVALID_CONFIG`. Nothing is changed.
pub(crate) fn alter(context: &Context, resource: AlterConfigsResource, validate_only: bool) -> Result<(), ApiError> {
    check_node_id(context, &resource.resource_name, "Node id", "Unexpected node id. Expected", ", ")?;
    let mut changes = Vec::with_capacity(resource.configs.len());
    for config in resource.configs {
        let find_logger = || {
            let message = format!("Logger {} does not exist!", config.name);
            logging::find(&config.name).ok_or_else(|| ApiError::new(ErrorCode::INVALID_CONFIG, message))
        };
        match config.config_operation {
            SET => {
                let (name, level) = (find_logger()?, config.value.clone().unwrap_or_default());
                if !logging::is_level(&level) {
                    let message = format!(
                        "Cannot set the log level of {name} to {level} as it is not a supported log level. Valid log \
                         levels are {}",
                        logging::level_names()
                    );
                    return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
                }
                changes.push((name, Some(level)));
            }
            DELETE => match find_logger()? {
                logging::ROOT => {
                    let message = format!("Removing the log level of the {} logger is not allowed", logging::ROOT);
                    return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
                }
                name => changes.push((name, None)),
            },
            other => {
                let operation = if other == APPEND { "APPEND" } else { "SUBTRACT" };
                let message = format!("{operation} operation is not allowed for the BROKER_LOGGER resource");
                return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
            }
        }
    }
    if !validate_only {
        logging::set_levels(&changes);
        let levels = changes.iter().map(|(name, level)| format!("{name}={}", level.as_deref().unwrap_or("<default>")));
        info!(changes = levels.collect::<Vec<_>>().join(","), client_id = &*context.client_id, "log levels changed");
    }
    Ok(())
}

/// Checks that the resource names this broker, because a broker manages only its own loggers.
fn check_node_id(
    context: &Context,
    name: &str,
    id_label: &str,
    mismatch_prefix: &str,
    separator: &str,
) -> Result<(), ApiError> {
    let node_id = context.broker.node_id();
    let message = match name.parse::<i32>() {
        Ok(id) if id == node_id => return Ok(()),
        Ok(id) => format!("{mismatch_prefix} {node_id}{separator}but received {id}"),
        Err(_) => format!("{id_label} must be an integer, but it is: {name}"),
    };
    Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
}
