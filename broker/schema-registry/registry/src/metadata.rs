//! User-defined schema metadata.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use md5::{Digest as _, Md5};
use schemas::json_parser::Quoted;

use crate::error::Error;
use crate::heap_size::{map_bytes, set_bytes, text_bytes, tree_bytes};
use crate::json::{Fields, ObjectBuilder, items, string_array, text};

/// The property in which clients find a schema's version number.
pub(crate) const CONFLUENT_VERSION: &str = "confluent:version";

/// The metadata that a user attaches to a schema: tags keyed by the path of a schema element, free-form properties, and
/// the names of the properties that are sensitive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Metadata {
    pub(crate) tags: BTreeMap<String, BTreeSet<String>>,
    pub(crate) properties: BTreeMap<String, String>,
    pub(crate) sensitive: BTreeSet<String>,
}

impl Metadata {
    pub(crate) fn read(fields: Fields<'_>) -> Result<Metadata, Error> {
        let mut metadata = Metadata::default();
        for (path, tags) in fields.object("tags")?.map_or(&[][..], Fields::members) {
            let tags = items(tags, path)?;
            let tags = tags.iter().map(|tag| text(tag, "a tag")).try_collect_set()?;
            metadata.tags.insert(path.clone(), tags);
        }
        for (name, value) in fields.object("properties")?.map_or(&[][..], Fields::members) {
            metadata.properties.insert(name.clone(), text(value, name)?);
        }
        for name in fields.list("sensitive")? {
            metadata.sensitive.insert(text(name, "a sensitive property")?);
        }
        Ok(metadata)
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let tags: usize = self.tags.iter().map(|(path, tags)| text_bytes(path) + set_bytes(tags)).sum();
        let paths = tree_bytes::<(String, BTreeSet<String>)>(self.tags.len());
        paths + tags + map_bytes(&self.properties) + set_bytes(&self.sensitive)
    }

    /// Merges two sets of metadata. `newer` wins conflicts.
    pub(crate) fn merged(older: Option<Metadata>, newer: Option<Metadata>) -> Option<Metadata> {
        let (mut merged, newer) = match (older, newer) {
            (Some(older), Some(newer)) => (older, newer),
            (older, newer) => return newer.or(older),
        };
        merged.tags.extend(newer.tags);
        merged.properties.extend(newer.properties);
        merged.sensitive.extend(newer.sensitive);
        Some(merged)
    }

    /// The value of the `confluent:version` property.
    pub(crate) fn confluent_version(&self) -> Option<&str> {
        self.properties.get(CONFLUENT_VERSION).map(String::as_str)
    }

    pub(crate) fn hash(&self, hash: &mut Md5) {
        for (path, tags) in &self.tags {
            hash.update(path);
            tags.iter().for_each(|tag| hash.update(tag));
        }
        for (name, value) in &self.properties {
            hash.update(name);
            hash.update(value);
        }
        self.sensitive.iter().for_each(|name| hash.update(name));
    }
}

impl fmt::Display for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tags = self.tags.iter().map(|(path, tags)| (path, string_array(tags.iter().map(String::as_str))));
        let properties = self.properties.iter().map(|(name, value)| (name, Quoted(value).to_string()));
        let mut object = ObjectBuilder::new();
        if !self.tags.is_empty() {
            object.value("tags", json_object(tags));
        }
        if !self.properties.is_empty() {
            object.value("properties", json_object(properties));
        }
        f.write_str(&object.list("sensitive", self.sensitive.iter().map(|name| Quoted(name))).finish())
    }
}

/// Builds a JSON object from (name, value) pairs. Names are quoted and escaped here; values must already be JSON.
pub(crate) fn json_object<'a>(members: impl Iterator<Item = (&'a String, String)>) -> String {
    let members: Vec<String> = members.map(|(name, value)| format!("{}:{value}", Quoted(name))).collect();
    format!("{{{}}}", members.join(","))
}
