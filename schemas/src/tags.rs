//! Tags embedded in a schema, on records and fields. Client-side rules select their targets by tag.

use std::collections::{HashMap, HashSet};
use std::fmt;

use crate::Invalid;
use crate::document::Value;

/// The property that holds tags in Avro and JSON Schema.
pub(crate) const PROPERTY: &str = "confluent:tags";
/// The maximum number of changes per request, because each requires a search.
const CHANGES_MAX: usize = 4096;
/// The maximum total size of the listed paths and tags. A long name is repeated in every path below it.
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
    pub fn named(name: &str) -> Option<Entity> {
        [Entity::Record, Entity::Field].into_iter().find(|entity| entity.name() == name)
    }
}

/// The tags of one record or field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tagged {
    /// Whether the element is a record or a field.
    pub entity: Entity,
    /// The dotted path: `com.acme.Order.id` in Avro, `object.id` in JSON Schema, `Order.id` in Protobuf.
    pub path: String,
    /// The tags in order, without duplicates.
    pub tags: Vec<String>,
}

/// The path to the current element during a traversal.
pub(crate) struct Path<'a> {
    pub(crate) before: Option<&'a Path<'a>>,
    pub(crate) name: &'a str,
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.before {
            Some(before) => write!(f, "{before}.{}", self.name),
            None => f.write_str(self.name),
        }
    }
}

/// Collects tagged elements within a size limit.
#[derive(Default)]
pub(crate) struct Found {
    tagged: Vec<Tagged>,
    bytes: usize,
}

impl Found {
    /// Adds a record or a field, if it has tags.
    pub(crate) fn add(&mut self, entity: Entity, path: impl fmt::Display, tags: Vec<String>) -> Result<(), Invalid> {
        if tags.is_empty() {
            return Ok(());
        }
        let path = path.to_string();
        self.bytes += path.len() + tags.iter().map(String::len).sum::<usize>();
        if self.bytes > PATHS_MAX_BYTES {
            return Err(Invalid(format!("the paths of the tagged elements exceed {PATHS_MAX_BYTES} bytes in total")));
        }
        self.tagged.push(Tagged { entity, path, tags });
        Ok(())
    }

    pub(crate) fn into_list(self) -> Vec<Tagged> {
        self.tagged
    }
}

/// The tags to add to and remove from one record or field.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) entity: Entity,
    pub(crate) path: String,
    add: Vec<String>,
    remove: HashSet<String>,
}

impl Change {
    pub(crate) fn error(&self) -> Invalid {
        Invalid(format!("No matching path '{}' found in the schema", self.path))
    }

    /// Returns the resulting tags. A tag that is both added and removed is removed.
    pub(crate) fn apply(&self, earlier: impl Iterator<Item = String>) -> Vec<String> {
        distinct(earlier.chain(self.add.iter().cloned()).filter(|tag| !self.remove.contains(tag)))
    }

    /// Applies the change to an object that holds its tags in a property.
    pub(crate) fn apply_to(&self, target: &mut Value) -> Result<(), Invalid> {
        let Value::Object(members) = target else { return Err(self.error()) };
        let place = members.iter().position(|(name, _)| name == PROPERTY);
        let earlier = match place.map(|place| &members[place].1) {
            None => &[][..],
            Some(Value::Array(tags)) => tags,
            Some(_) => return Err(Invalid(format!("{PROPERTY} of '{}' must be an array", self.path))),
        };
        let tags = self.apply(earlier.iter().map(scalar));
        let has_tags = !tags.is_empty();
        let tags = Value::Array(tags.into_iter().map(Value::String).collect());
        match place {
            Some(place) if has_tags => members[place].1 = tags,
            Some(place) => _ = members.remove(place),
            None if has_tags => members.push((PROPERTY.to_owned(), tags)),
            None => {}
        }
        Ok(())
    }
}

/// Groups additions and removals by element, in order of first appearance. A leading dot in a path is ignored.
///
/// # Errors
/// More than [`CHANGES_MAX`] elements are changed.
pub(crate) fn changes(add: &[Tagged], remove: &[Tagged]) -> Result<Vec<Change>, Invalid> {
    let mut places: HashMap<(Entity, &str), usize> = HashMap::new();
    let mut changes: Vec<Change> = Vec::new();
    for (one, is_added) in add.iter().map(|one| (one, true)).chain(remove.iter().map(|one| (one, false))) {
        let key = (one.entity, one.path.strip_prefix('.').unwrap_or(&one.path));
        let place = *places.entry(key).or_insert(changes.len());
        if place == CHANGES_MAX {
            return Err(Invalid(format!(
                "cannot change the tags of more than {CHANGES_MAX} records and fields at once"
            )));
        }
        if place == changes.len() {
            let (entity, path) = (one.entity, one.path.clone());
            changes.push(Change { entity, path, add: Vec::new(), remove: HashSet::new() });
        }
        let tags = one.tags.iter().cloned();
        if is_added { changes[place].add.extend(tags) } else { changes[place].remove.extend(tags) }
    }
    Ok(changes)
}

/// Returns the tags in a property. Empty if the property is absent or not an array.
pub(crate) fn of_property(property: Option<&Value>) -> Vec<String> {
    distinct(property.and_then(Value::as_array).unwrap_or_default().iter().map(scalar))
}

/// Removes duplicates, keeping the first occurrence.
pub(crate) fn distinct(tags: impl Iterator<Item = String>) -> Vec<String> {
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
