//! Keys of the Schema Registry. `registry_environment.rs` maps Confluent's variables to them.

use super::broker_config::BrokerConfig;
use super::key::{Check, ConfigKey as Key, Kind, Value, split_list};
use super::layers::Layers;

/// Every one of them, by name.
pub(crate) static REGISTRY_KEYS: &[Key] = &[
    Key::broker(
        "ottla.registry.cors.exposed.headers",
        Kind::List,
        "",
        "Response headers of the Schema Registry that pages from `ottla.registry.cors.origins` may read, besides the standard ones.",
    ),
    Key::broker(
        "ottla.registry.cors.headers",
        Kind::List,
        "X-Requested-With,Content-Type,Accept,Origin",
        "Request headers that pages from `ottla.registry.cors.origins` may send; `*` allows all.",
    ),
    Key::broker(
        "ottla.registry.cors.methods",
        Kind::List,
        "GET,POST,HEAD",
        "HTTP methods that pages from `ottla.registry.cors.origins` may use; `*` allows all.",
    ),
    Key::broker(
        "ottla.registry.cors.origins",
        Kind::List,
        "",
        "Origins of web pages that may call the Schema Registry (CORS), such as `https://ui.example.org`, \
         `https://*.example.org` or `*`.",
    ),
    Key::broker(
        "ottla.registry.hosts",
        Kind::List,
        "",
        "Like `ottla.http.hosts` and in addition to it, for the Schema Registry only.",
    ),
    Key::broker(
        "ottla.registry.mode.mutability",
        Kind::Boolean,
        "true",
        "Whether clients may change the mode of the Schema Registry or of a subject. Set it alike on all brokers.",
    ),
    Key::broker(
    "schema.compatibility.level",
    Kind::String,
    "backward",
    "Which change a schema may take in the Schema Registry where nobody said anything else: `none`, `backward` (new schemas read \
     old records), `forward` (old ones read new records), `full`, each also with `_transitive` for all versions.",
)
.check(Check::Text(check_level, "none, backward, forward or full, each also with _transitive"))];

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

    /// How schemas may change for which nothing was said.
    pub(crate) fn schema_compatibility(&self) -> registry::Level {
        let level = self.layers.value("schema.compatibility.level").and_then(|level| level.to_string().parse().ok());
        // It has a default, and was checked.
        level.unwrap_or(registry::Level::Backward)
    }
}

fn check_level(text: &str) -> Result<(), String> {
    text.parse::<registry::Level>().map(|_| ()).map_err(|_| format!("{text} is no level of compatibility"))
}
