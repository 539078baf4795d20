//! Keys of the Schema Registry. `sources/environment/schema_registry.rs` maps Confluent's variables to them.

use super::key::{Check, ConfigKey as Key, ConfigType};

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
        check_compatibility_level,
        "none, backward, forward, full, backward_transitive, forward_transitive, full_transitive",
    )),
];

fn check_compatibility_level(text: &str) -> Result<(), String> {
    text.parse::<registry::CompatibilityLevel>()
        .map(|_| ())
        .map_err(|_| format!("{text} is not a valid compatibility level"))
}
