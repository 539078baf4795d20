//! Keys of the Schema Registry. `registry_environment.rs` maps Confluent's variables to them.

use super::broker_config::BrokerConfig;
use super::key::{Check, ConfigKey as Key, ConfigType, Value, split_list};
use super::layers::Layers;

/// The keys, sorted by name.
pub(crate) static REGISTRY_KEYS: &[Key] = &[
    Key::broker(
        "ottla.registry.cors.exposed.headers",
        ConfigType::List,
        "",
        "Response headers of the Schema Registry that pages from `ottla.registry.cors.origins` may read, besides the standard ones.",
    ),
    Key::broker(
        "ottla.registry.cors.headers",
        ConfigType::List,
        "X-Requested-With,Content-Type,Accept,Origin",
        "Request headers that pages from `ottla.registry.cors.origins` may send; `*` allows all.",
    ),
    Key::broker(
        "ottla.registry.cors.methods",
        ConfigType::List,
        "GET,POST,HEAD",
        "HTTP methods that pages from `ottla.registry.cors.origins` may use; `*` allows all.",
    ),
    Key::broker(
        "ottla.registry.cors.origins",
        ConfigType::List,
        "",
        "Origins of web pages that may call the Schema Registry (CORS), such as `https://ui.example.org`, \
         `https://*.example.org` or `*`.",
    ),
    Key::broker(
        "ottla.registry.hosts",
        ConfigType::List,
        "",
        "Host names that are allowed for the Schema Registry only, in addition to `ottla.http.hosts` and in the same \
         format.",
    ),
    Key::broker(
        "ottla.registry.mode.mutability",
        ConfigType::Boolean,
        "true",
        "Whether clients may change the mode of the Schema Registry or of a subject. Use the same value on every \
         broker.",
    ),
    Key::broker(
        "schema.compatibility.level",
        ConfigType::String,
        "backward",
        "The default compatibility level of the Schema Registry: `none`, `backward` (the new schema can read old \
     records), `forward` (the old schema can read new records) or `full` (both). Append `_transitive` to any of the \
     last three to check against all earlier versions.",
    )
    .check(Check::Text(
        check_level,
        "none, backward, forward, full, backward_transitive, forward_transitive, full_transitive",
    )),
];

/// Which cross-origin requests an HTTP listener allows. The default allows none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CorsConfig {
    pub(crate) origins: Vec<String>,
    pub(crate) methods: Vec<String>,
    pub(crate) headers: Vec<String>,
    pub(crate) exposed_headers: Vec<String>,
}

impl CorsConfig {
    pub(super) fn read(layers: &Layers) -> CorsConfig {
        CorsConfig {
            origins: list(layers, "ottla.registry.cors.origins"),
            methods: list(layers, "ottla.registry.cors.methods"),
            headers: list(layers, "ottla.registry.cors.headers"),
            exposed_headers: list(layers, "ottla.registry.cors.exposed.headers"),
        }
    }
}

pub(super) fn list(layers: &Layers, name: &'static str) -> Vec<String> {
    layers.value(name).map(|value| split_list(&value.to_string())).unwrap_or_default()
}

impl BrokerConfig {
    pub(crate) fn is_registry_mode_mutable(&self) -> bool {
        !matches!(self.layers.value("ottla.registry.mode.mutability"), Some(Value::Boolean(false)))
    }

    /// Returns the default compatibility level.
    pub(crate) fn schema_compatibility(&self) -> registry::CompatibilityLevel {
        let level = self.layers.value("schema.compatibility.level").and_then(|level| level.to_string().parse().ok());
        // The key has a default and was validated, so the fallback is never used.
        level.unwrap_or(registry::CompatibilityLevel::Backward)
    }
}

fn check_level(text: &str) -> Result<(), String> {
    text.parse::<registry::CompatibilityLevel>()
        .map(|_| ())
        .map_err(|_| format!("{text} is not a valid compatibility level"))
}
