//! Resolves, authorizes and alters config resources for the config APIs.

use std::collections::BTreeSet;

use context::Context;
use context::authorization::default_error;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use state::acl::{Operation, Resource};
use state::cluster::{ApiError, ConfigAlteration, ConfigResource, check_topic_name};
use tracing::info;

/// The wire values of Kafka's config resource types.
pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;
pub(crate) const BROKER_LOGGER: i8 = 8;
pub(crate) const CLIENT_METRICS: i8 = 16;
pub(crate) const GROUP: i8 = 32;

/// IncrementalAlterConfigs operations.
pub(crate) const SET: i8 = 0;
pub(crate) const DELETE: i8 = 1;
pub(crate) const APPEND: i8 = 2;
pub(crate) const SUBTRACT: i8 = 3;

/// The result of altering one resource.
pub(crate) struct AlterResult {
    pub error_code: ErrorCode,
    pub error_message: Option<String>,
    pub resource_type: i8,
    pub resource_name: String,
}

/// Alters the resources in order. `alteration` builds the metadata change, or returns `None` if it handled the
/// resource itself. A resource that appears twice is rejected as ambiguous.
pub(crate) async fn alter_each<R>(
    context: &Context,
    resources: Vec<R>,
    validate_only: bool,
    resource_key: fn(&R) -> (i8, String),
    alteration: fn(&Context, R, bool) -> Result<Option<ConfigAlteration>, ApiError>,
) -> Vec<AlterResult> {
    let mut seen = BTreeSet::new();
    let duplicates = resources.iter().map(resource_key).filter(|key| !seen.insert(key.clone())).collect_set();
    let mut results = Vec::with_capacity(resources.len());
    for requested in resources {
        let key = resource_key(&requested);
        let validated = if duplicates.contains(&key) {
            Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Each resource must appear at most once."))
        } else {
            // Authorize first, so that validation errors reveal nothing to an unauthorized client.
            authorize_configs(context, Operation::AlterConfigs, key.0, &key.1)
                .and_then(|()| alteration(context, requested, validate_only))
        };
        let outcome = match validated {
            Ok(Some(alteration)) => apply(context, alteration, validate_only).await,
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        let (error_code, error_message) = match outcome {
            Ok(()) => (ErrorCode::NONE, None),
            Err(error) => (error.error, Some(error.message)),
        };
        results.push(AlterResult { error_code, error_message, resource_type: key.0, resource_name: key.1 });
    }
    results
}

/// Authorizes describing or altering a resource's configs. Brokers, loggers and client metrics are authorized against
/// the cluster.
///
/// # Errors
/// The authorization error code of the resource type.
pub(super) fn authorize_configs(
    context: &Context,
    operation: Operation,
    resource_type: i8,
    name: &str,
) -> Result<(), ApiError> {
    let resource = match resource_type {
        TOPIC => Resource::topic(name),
        GROUP => Resource::group(name),
        _ => Resource::CLUSTER,
    };
    context.check(operation, resource).map_err(default_error)
}

/// Resolves a resource type and name.
///
/// # Errors
/// Fails if the resource does not exist or its type is unsupported.
pub(crate) fn resource(context: &Context, resource_type: i8, name: &str) -> Result<ConfigResource, ApiError> {
    match resource_type {
        TOPIC if name.is_empty() => {
            Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Default topic resources are not allowed."))
        }
        TOPIC => {
            check_topic_name(name)?;
            match context.broker.image().topic(name) {
                Some(_) => Ok(ConfigResource::Topic(name.to_string())),
                None => {
                    let message = format!("The topic '{name}' does not exist.");
                    Err(ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message))
                }
            }
        }
        BROKER if name.is_empty() => Ok(ConfigResource::DefaultBroker),
        BROKER => match name.parse::<i32>() {
            Ok(id) if context.broker.image().broker(id).is_some() => Ok(ConfigResource::Broker(id)),
            _ => {
                let message = format!("Broker '{name}' does not exist.");
                Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
            }
        },
        CLIENT_METRICS if name.is_empty() => {
            Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Subscription name can't be empty"))
        }
        CLIENT_METRICS => Ok(ConfigResource::ClientMetrics(name.to_owned())),
        GROUP if name.is_empty() => {
            Err(ApiError::new(ErrorCode::INVALID_REQUEST, "Default group resources are not allowed."))
        }
        GROUP => Ok(ConfigResource::Group(name.to_owned())),
        other => {
            let message = format!("resource type {other} is not supported");
            Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
        }
    }
}

/// Rejects duplicate config keys with `INVALID_REQUEST`.
pub(crate) fn check_no_duplicate_keys<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), ApiError> {
    let mut seen = BTreeSet::new();
    for name in names {
        if !seen.insert(name) {
            let message = format!("The configuration '{name}' appears twice.");
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        }
    }
    Ok(())
}

/// Validates the resulting configuration and applies it. Nothing changes on error.
async fn apply(context: &Context, alteration: ConfigAlteration, validate_only: bool) -> Result<(), ApiError> {
    let resource = alteration.resource.to_string();
    context.broker.cluster().alter_configs(alteration, validate_only).await?;
    if !validate_only {
        info!(resource, client_id = &*context.client_id, "configuration changed");
    }
    Ok(())
}
