//! Reads the settings of the source's topics.
//!
//! A topic inherits the defaults of whichever broker is asked. One broker with a wrong default must not make the copy compact or
//! delete its records, so an inherited value changes nothing here until the other brokers have been asked.

use std::collections::BTreeMap;

use config::{ESSENTIAL_MIRRORED_KEYS, mirrored_keys, validate_topic_configs};
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult};
use protocol::messages::metadata::MetadataResponseTopic;
use state::cluster::Image;

use super::Mirrors;
use super::source::{Source, SourceView, describe_code};

const TOPIC_RESOURCE_TYPE: i8 = 2;
/// DescribeConfigs gives these sources for a value that is set on the topic, and for one that nobody has set.
const TOPIC_CONFIG_SOURCE: i8 = 1;
const DEFAULT_CONFIG_SOURCE: i8 = 5;

pub(super) type Settings = BTreeMap<String, String>;
type Topics<'a> = [(&'a str, &'a MetadataResponseTopic)];

/// What one broker says about a topic.
struct Described {
    settings: Settings,
    /// The keys of those that it has inherited, and that the copy does not have yet.
    unconfirmed_keys: Vec<String>,
}

impl Mirrors {
    /// Returns the settings that the copy of each topic should have.
    pub(super) async fn source_settings(
        &self,
        image: &Image,
        source: &Source,
        view: &SourceView,
        topics: &Topics<'_>,
    ) -> Vec<Result<Settings, String>> {
        let (first, mut others) = (self.describe_at(image, source, &view.address, topics).await, Vec::new());
        if first.iter().flatten().any(|described| !described.unconfirmed_keys.is_empty()) {
            for (broker_id, address) in &view.brokers {
                others.push((*broker_id, self.describe_at(image, source, address, topics).await));
            }
        }
        let confirm = |(index, described): (usize, Result<Described, String>)| {
            let ((name, topic), Described { mut settings, unconfirmed_keys }) = (topics[index], described?);
            let answers: Vec<_> = others.iter().filter_map(|(id, all)| Some((id, all[index].as_ref().ok()?))).collect();
            let mut replicas = topic.partitions.iter().flat_map(|partition| &partition.replica_nodes);
            // A new topic cannot wait for a broker that may never return.
            let is_complete = image.topic(name).is_none() || replicas.all(|id| answers.iter().any(|one| one.0 == id));
            for key in unconfirmed_keys {
                let values: Vec<_> = answers.iter().filter_map(|(_, other)| other.settings.get(&key)).collect();
                let local = image.topic_configs(name).and_then(|local| local.get(&key));
                let value = if is_complete { safest(&values, local).or(settings.get(&key)) } else { local };
                match value.cloned() {
                    Some(value) => settings.insert(key, value),
                    None => settings.remove(&key),
                };
            }
            Ok(settings)
        };
        first.into_iter().enumerate().map(confirm).collect()
    }

    async fn describe_at(
        &self,
        image: &Image,
        source: &Source,
        address: &str,
        topics: &Topics<'_>,
    ) -> Vec<Result<Described, String>> {
        let resource = |(name, _): &(&str, _)| DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE_TYPE,
            resource_name: (*name).to_owned(),
            configuration_keys: Some(mirrored_keys().map(str::to_owned).collect()),
        };
        let request = DescribeConfigsRequest { resources: topics.iter().map(resource).collect(), ..Default::default() };
        let response = source.ask(address, &request).await;
        let find = |(name, _): &(&str, _)| {
            let mut results = response.as_ref().map_err(String::clone)?.results.iter();
            let result = results.find(|result| result.resource_name == *name);
            self.select_settings(image, result.ok_or("the source has not described its settings")?)
        };
        topics.iter().map(find).collect()
    }

    /// An optional setting that this broker does not accept is left out.
    fn select_settings(&self, image: &Image, result: &DescribeConfigsResult) -> Result<Described, String> {
        if result.error_code.is_error() {
            return Err(describe_code(result.error_code));
        }
        let mut described = Described { settings: Settings::new(), unconfirmed_keys: Vec::new() };
        for entry in result.configs.iter().filter(|entry| mirrored_keys().any(|key| key == entry.name)) {
            let Some(value) = &entry.value else { continue };
            let setting = Settings::from([(entry.name.clone(), value.clone())]);
            let is_set = entry.config_source != DEFAULT_CONFIG_SOURCE && !entry.is_default;
            let local = image.topic_configs(&result.resource_name).and_then(|local| local.get(&entry.name));
            if ESSENTIAL_MIRRORED_KEYS.contains(&entry.name.as_str())
                || is_set && (local == Some(value) || validate_topic_configs(&self.cluster.config(), &setting).is_ok())
            {
                described.settings.extend(setting);
                if entry.config_source != TOPIC_CONFIG_SOURCE && local != Some(value) {
                    described.unconfirmed_keys.push(entry.name.clone());
                }
            }
        }
        Ok(described)
    }
}

/// Of the brokers' values for one setting, the highest limit, or else the copy's own, or else the most common one. In a tie,
/// nothing is compacted. A majority does not outvote the copy, because outdated DNS can lead two connections to one broker.
fn safest<'a>(values: &[&'a String], local: Option<&String>) -> Option<&'a String> {
    // A negative limit is none.
    let limit = |value: &str| value.parse::<i64>().ok().map(i64::cast_unsigned);
    let count = |value: &str| values.iter().filter(|other| **other == value).count();
    let rank =
        |value: &&'a String| (limit(value), local == Some(*value), count(value), !value.contains("compact"), *value);
    values.iter().copied().max_by_key(rank)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_brokers_default_removes_no_records() {
        for (values, local, expected) in [
            ("1000 604800000 1000", Some("1000"), "604800000"),
            ("604800000 -1", None, "-1"),
            ("compact delete delete", None, "delete"),
            ("compact delete", None, "delete"),
            ("compact compact delete", None, "compact"),
            ("compact compact delete", Some("delete"), "delete"),
            ("compact delete delete", Some("compact"), "compact"),
            ("compact compact compact", Some("delete"), "compact"),
        ] {
            let (values, local): (Vec<_>, _) =
                (values.split(' ').map(str::to_owned).collect(), local.map(str::to_owned));
            assert_eq!(safest(&values.iter().collect::<Vec<_>>(), local.as_ref()).unwrap(), expected);
        }
    }
}
