//! Tags embedded in a schema, on records and fields. Client-side rules select their targets by tag.

use std::collections::{HashMap, HashSet};
use std::fmt;

use crate::SchemaError;
use crate::json_parser::Value;

/// The property that holds tags in Avro and JSON Schema.
pub(crate) const TAGS_PROPERTY: &str = "confluent:tags";
/// The maximum number of tag changes per request. Each change requires a search of the schema for its element.
const CHANGES_MAX: usize = 4096;
/// The maximum total size of the listed paths and tags. The limit is needed because a long name is repeated in the path
/// of every element below it.
const PATHS_MAX_BYTES: usize = 4 * crate::TEXT_MAX_BYTES;

/// The kind of element that carries tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Entity {
    /// An Avro record, a JSON Schema object or a Protobuf message.
    Record,
    /// A field or property.
    Field,
}

impl Entity {
    /// The `entityType` name in the REST API.
    pub fn name(self) -> &'static str {
        match self {
            Entity::Record => "sr_record",
            Entity::Field => "sr_field",
        }
    }

    /// Parses an `entityType` name.
    pub fn from_name(name: &str) -> Option<Entity> {
        [Entity::Record, Entity::Field].into_iter().find(|entity| entity.name() == name)
    }
}

/// The tags of one record or field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaggedEntity {
    /// Whether the element is a record or a field.
    pub entity: Entity,
    /// The dotted path: `com.acme.Order.id` in Avro, `object.id` in JSON Schema, `Order.id` in Protobuf.
    pub path: String,
    /// The tags in order, without duplicates.
    pub tags: Vec<String>,
}

/// The path to the current element during a traversal.
pub(crate) struct TagPathNode<'a> {
    pub(crate) parent: Option<&'a TagPathNode<'a>>,
    pub(crate) name: &'a str,
}

impl fmt::Display for TagPathNode<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.parent {
            Some(parent) => write!(f, "{parent}.{}", self.name),
            None => f.write_str(self.name),
        }
    }
}

/// Collects the records and fields of a schema that have tags. Fails if their paths and tags exceed `PATHS_MAX_BYTES`.
#[derive(Default)]
pub(crate) struct TagCollector {
    tagged: Vec<TaggedEntity>,
    bytes: usize,
}

impl TagCollector {
    /// Adds a record or a field, if it has tags.
    pub(crate) fn add(
        &mut self,
        entity: Entity,
        path: impl fmt::Display,
        tags: Vec<String>,
    ) -> Result<(), SchemaError> {
        if tags.is_empty() {
            return Ok(());
        }
        let path = path.to_string();
        self.bytes += path.len() + tags.iter().map(String::len).sum::<usize>();
        if self.bytes > PATHS_MAX_BYTES {
            return Err(SchemaError(format!(
                "the paths of the tagged elements exceed {PATHS_MAX_BYTES} bytes in total"
            )));
        }
        self.tagged.push(TaggedEntity { entity, path, tags });
        Ok(())
    }

    pub(crate) fn into_list(self) -> Vec<TaggedEntity> {
        self.tagged
    }
}

/// The tags to add to and remove from one record or field.
#[derive(Clone, Debug)]
pub(crate) struct TagChange {
    pub(crate) entity: Entity,
    pub(crate) path: String,
    add: Vec<String>,
    remove: HashSet<String>,
}

impl TagChange {
    pub(crate) fn error(&self) -> SchemaError {
        SchemaError(format!("No matching path '{}' found in the schema", self.path))
    }

    /// Returns an element's `earlier` tags with this change applied. A tag that is both added and removed is removed.
    pub(crate) fn apply(&self, earlier: impl Iterator<Item = String>) -> Vec<String> {
        dedup(earlier.chain(self.add.iter().cloned()).filter(|tag| !self.remove.contains(tag)))
    }

    /// Applies the change to a JSON object of a schema, which holds its tags in `confluent:tags`.
    pub(crate) fn apply_to(&self, target: &mut Value) -> Result<(), SchemaError> {
        let Value::Object(members) = target else { return Err(self.error()) };
        let index = members.iter().position(|(name, _)| name == TAGS_PROPERTY);
        let earlier = match index.map(|index| &members[index].1) {
            None => &[][..],
            Some(Value::Array(tags)) => tags,
            Some(_) => return Err(SchemaError(format!("{TAGS_PROPERTY} of '{}' must be an array", self.path))),
        };
        let tags = self.apply(earlier.iter().map(scalar));
        let has_tags = !tags.is_empty();
        let tags = Value::Array(tags.into_iter().map(Value::String).collect());
        match index {
            Some(index) if has_tags => members[index].1 = tags,
            Some(index) => _ = members.remove(index),
            None if has_tags => members.push((TAGS_PROPERTY.to_owned(), tags)),
            None => {}
        }
        Ok(())
    }
}

/// Groups additions and removals by element, in order of first appearance. A leading dot in a path is ignored.
///
/// # Errors
/// More than [`CHANGES_MAX`] elements are changed.
pub(crate) fn changes(add: &[TaggedEntity], remove: &[TaggedEntity]) -> Result<Vec<TagChange>, SchemaError> {
    let mut indexes: HashMap<(Entity, &str), usize> = HashMap::new();
    let mut changes: Vec<TagChange> = Vec::new();
    for (tagged, is_added) in add.iter().map(|tagged| (tagged, true)).chain(remove.iter().map(|tagged| (tagged, false)))
    {
        let key = (tagged.entity, tagged.path.strip_prefix('.').unwrap_or(&tagged.path));
        let index = *indexes.entry(key).or_insert(changes.len());
        if index == CHANGES_MAX {
            return Err(SchemaError(format!(
                "cannot change the tags of more than {CHANGES_MAX} records and fields at once"
            )));
        }
        if index == changes.len() {
            let (entity, path) = (tagged.entity, tagged.path.clone());
            changes.push(TagChange { entity, path, add: Vec::new(), remove: HashSet::new() });
        }
        let tags = tagged.tags.iter().cloned();
        if is_added { changes[index].add.extend(tags) } else { changes[index].remove.extend(tags) }
    }
    Ok(changes)
}

/// Returns the tags in a property. Empty if the property is absent or not an array.
pub(crate) fn tags_in_property(property: Option<&Value>) -> Vec<String> {
    dedup(property.and_then(Value::as_array).unwrap_or_default().iter().map(scalar))
}

/// Removes duplicates, keeping the first occurrence.
pub(crate) fn dedup(tags: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = HashSet::new();
    tags.filter(|tag| seen.insert(tag.clone())).collect()
}

fn scalar(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(_) | Value::Object(_) => String::new(),
        scalar => scalar.to_string(),
    }
}
