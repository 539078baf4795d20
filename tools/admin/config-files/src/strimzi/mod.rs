//! Converts Strimzi's `Kafka` and `KafkaNodePool` resources into values for the Helm chart.
//!
//! Two invariants hold. Every field of the input is either carried over or reported: `field.rs` records which fields
//! the conversion used, and `unused_fields.rs` reports the rest. And a security setting that the chart lacks is replaced
//! by a stricter one, never by a weaker one.

mod broker_settings;
mod entity_operator;
mod external_access;
mod field;
mod listeners;
mod pod_template;
mod pools;
mod resources;
mod storage;
#[cfg(test)]
mod tests;
mod unused_fields;
mod values;

use std::fmt;

use crate::sources::Source;
use crate::yaml;
use field::Report;
use values::Values;

/// Checks a broker setting, given its name and value. The error is the reason why the broker would not apply it.
pub type SettingCheck = fn(&str, &str) -> Result<(), String>;

/// The result of a conversion.
#[derive(Debug)]
pub struct Conversion {
    /// The name of the `Kafka` resource.
    pub cluster_name: String,
    /// The chart's values, as YAML.
    pub values: String,
    /// Everything that is not carried over unchanged, security settings first.
    pub omissions: Vec<Omission>,
    /// The names of the broker settings that apply under Strimzi, and are not carried over. Each is also an omission.
    pub dropped_settings: Vec<String>,
}

/// A field that is dropped or changed.
#[derive(Debug, PartialEq, Eq)]
pub struct Omission {
    /// Whether the field affects encryption, authentication, authorization or network access.
    pub is_security: bool,
    /// The resource and the field's path, as in `Kafka/events spec.kafka.rack`.
    pub path: String,
    /// What happens instead, and the remedy.
    pub reason: String,
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}: {}", if self.is_security { "SECURITY: " } else { "" }, self.path, self.reason)
    }
}

/// Converts one `Kafka` resource and its node pools. `selected` is its `NAME` or `NAMESPACE/NAME`, and is needed only if
/// the input has several.
///
/// # Errors
/// The input is not valid, or does not describe exactly one cluster. The message names the file, line and field.
pub fn convert(sources: &[Source], selected: Option<&str>, check_setting: SettingCheck) -> Result<Conversion, String> {
    let mut files = Vec::new();
    for source in sources {
        let documents = yaml::documents(&source.text).map_err(|error| resources::locate(&source.name, &error))?;
        files.push((source.name.as_str(), documents));
    }
    let report = Report::default();
    let cluster = resources::select(&files, selected, &report)?;
    let kafka = cluster.kafka.required("spec")?.required("kafka")?;
    let mut values = Values::default();
    let counts = pools::convert(&cluster, &kafka, &mut values)?;
    let security = listeners::convert(&cluster, &kafka, counts, check_setting, &mut values)?;
    entity_operator::convert(&cluster, &kafka, &mut values)?;
    let dropped_settings = broker_settings::convert(&kafka, security, check_setting, &mut values)?;
    pod_template::convert_cluster_wide(&cluster.kafka, &mut values)?;
    for resource in [&cluster.kafka].into_iter().chain(&cluster.pools) {
        unused_fields::report(resource)?;
    }
    let (cluster_name, omissions) = (cluster.name.to_owned(), report.omissions());
    Ok(Conversion { cluster_name, values: values.to_yaml(), omissions, dropped_settings })
}
