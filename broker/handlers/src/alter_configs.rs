//! AlterConfigs: replace all overrides of a resource at once. Kept for older clients; see IncrementalAlterConfigs.

use std::collections::BTreeMap;

use context::Context;
use protocol::ErrorCode;
use protocol::messages::AlterConfigsRequest;
use protocol::messages::alter_configs::*;
use state::cluster::{ApiError, ConfigAlteration, ConfigChange};

use super::config_resources::{AlterResult, alter_each, check_no_duplicate_keys, resource};

/// Replaces the overrides of each resource, or only validates them.
pub(crate) async fn handle(context: Context, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let resource_key = |requested: &AlterConfigsResource| (requested.resource_type, requested.resource_name.clone());
    let altered = alter_each(&context, request.resources, request.validate_only, resource_key, alteration).await;
    let response = |AlterResult { error_code, error_message, resource_type, resource_name }| {
        AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
    };
    AlterConfigsResponse { responses: altered.into_iter().map(response).collect(), ..Default::default() }
}

fn alteration(
    context: &Context,
    requested: AlterConfigsResource,
    _: bool,
) -> Result<Option<ConfigAlteration>, ApiError> {
    let resource = resource(context, requested.resource_type, &requested.resource_name)?;
    check_no_duplicate_keys(requested.configs.iter().map(|config| config.name.as_str()))?;
    let mut values = BTreeMap::new();
    for config in requested.configs {
        let Some(value) = config.value else {
            let message = format!("Null value not supported for : {}", config.name);
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        };
        values.insert(config.name, value);
    }
    Ok(Some(ConfigAlteration { resource, change: ConfigChange::Replace(values) }))
}
