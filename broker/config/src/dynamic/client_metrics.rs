//! The config keys of a client metrics subscription (KIP-714, resource type CLIENT_METRICS).

use std::collections::{BTreeMap, BTreeSet};

use protocol::ErrorCode;
use state::cluster::ApiError;

use super::describe::{self, DescribedConfig};
use crate::keys::key::{ConfigKey, ConfigType, Value};
use crate::sources::layers::ValueSource;

const METRICS: &str = "metrics";
const INTERVAL_MS: &str = "interval.ms";
const MATCH: &str = "match";
const INTERVAL_RANGE_MS: std::ops::RangeInclusive<i64> = 100..=3_600_000;
/// The maximum length of a value, in bytes. Each value is sent to, or matched against, every client.
const MAX_VALUE_BYTES: usize = 16 << 10;

static KEYS: [ConfigKey; 3] = [
    ConfigKey::broker(
        INTERVAL_MS,
        ConfigType::Int,
        "300000",
        "The interval at which clients push metrics, in milliseconds.",
    ),
    ConfigKey::broker(
        MATCH,
        ConfigType::List,
        "",
        "The clients that the subscription applies to, as selector=expression. An empty list matches all clients.",
    ),
    ConfigKey::broker(
        METRICS,
        ConfigType::List,
        "",
        "The name prefixes of the metrics that clients push. * selects all metrics.",
    ),
];

/// The parsed settings of a client metrics subscription.
#[derive(Debug, PartialEq, Eq)]
pub struct ClientMetricsConfig {
    /// The name prefixes of the metrics that clients are asked to push.
    pub metrics: Vec<String>,
    pub interval_ms: u32,
    /// The `selector=expression` entries that choose which clients the subscription applies to, still as text.
    pub matches: Vec<String>,
}

/// Validates and parses the settings of a subscription.
///
/// # Errors
/// `INVALID_REQUEST` for an unknown key or an interval out of range, and `INVALID_CONFIG` for a value of the wrong
/// type.
pub fn validate_client_metrics(configs: &BTreeMap<String, String>) -> Result<ClientMetricsConfig, ApiError> {
    let mut config = ClientMetricsConfig { metrics: Vec::new(), interval_ms: 300_000, matches: Vec::new() };
    for (name, text) in configs {
        let Some(key) = KEYS.iter().find(|key| key.name == name) else {
            let message = format!("Unknown client metrics configuration: {name}");
            return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        };
        if text.len() > MAX_VALUE_BYTES {
            let message = format!("The value of {name} is longer than {MAX_VALUE_BYTES} bytes.");
            return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
        }
        match parse(key, text).map_err(|message| ApiError::new(ErrorCode::INVALID_CONFIG, message))? {
            Value::Integer(interval_ms) => config.interval_ms = checked_interval(interval_ms)?,
            Value::List(list) if name == METRICS => config.metrics = list,
            Value::List(list) => config.matches = list,
            other => unreachable!("no client metrics key has the type of {other:?}"),
        }
    }
    Ok(config)
}

/// Parses a value as Kafka does: duplicate list items are dropped, and empty items are rejected.
fn parse(key: &ConfigKey, text: &str) -> Result<Value, String> {
    let mut list = match key.parse(text)? {
        Value::List(list) => list,
        other => return Ok(other),
    };
    if list.iter().any(String::is_empty) {
        return Err(format!("Configuration '{}' values must not be empty.", key.name));
    }
    let mut seen = BTreeSet::new();
    list.retain(|item| seen.insert(item.clone()));
    Ok(Value::List(list))
}

fn checked_interval(interval_ms: i64) -> Result<u32, ApiError> {
    let valid = u32::try_from(interval_ms).ok().filter(|_| INTERVAL_RANGE_MS.contains(&interval_ms));
    valid.ok_or_else(|| {
        let range = "interval must be between 100 and 3600000 (1 hour)";
        ApiError::new(ErrorCode::INVALID_REQUEST, format!("Invalid value {interval_ms} for {INTERVAL_MS}, {range}"))
    })
}

/// Describes every config key of a client metrics subscription. `configs` holds the values that were set explicitly.
pub fn describe_client_metrics(configs: &BTreeMap<String, String>) -> Vec<DescribedConfig> {
    let describe = |key: &'static ConfigKey| {
        let override_value = configs.get(key.name).and_then(|text| parse(key, text).ok());
        describe::dynamic_only_row(key, override_value, ValueSource::DynamicClientMetrics)
    };
    KEYS.iter().map(describe).collect()
}
