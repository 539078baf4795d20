//! Lists and edits the tags on Avro records and fields.

use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

use super::types::{Field, TypeId, TypeKind, Types};
use crate::SchemaError;
use crate::json_parser::Value;
use crate::tags::{Entity, TAGS_PROPERTY, TagChange, TagCollector, TaggedEntity, tags_in_property};

/// A type or field that `list` has yet to visit in its walk of the schema.
enum PendingItem<'a> {
    Type(TypeId),
    Field(&'a str, &'a Field),
}

/// Lists the tagged records and fields depth-first in text order, including those of referenced schemas.
pub(super) fn list(types: &Types, root: TypeId) -> Result<Vec<TaggedEntity>, SchemaError> {
    let mut collector = TagCollector::default();
    let mut seen = HashSet::new();
    let mut stack = vec![PendingItem::Type(root)];
    while let Some(next) = stack.pop() {
        let id = match next {
            PendingItem::Type(id) => id,
            PendingItem::Field(record, field) => {
                collector.add(Entity::Field, format_args!("{record}.{}", field.name), tags_of(&field.properties))?;
                field.type_id
            }
        };
        match &types[id].kind {
            TypeKind::Union(branches) => stack.extend(branches.iter().rev().map(|&branch| PendingItem::Type(branch))),
            TypeKind::Array(inner) | TypeKind::Map(inner) => stack.push(PendingItem::Type(*inner)),
            TypeKind::Record(record) if seen.insert(id) => {
                let name = record.named.name.full();
                collector.add(Entity::Record, name, tags_of(&types[id].properties))?;
                stack.extend(record.fields.iter().rev().map(|field| PendingItem::Field(name, field)));
            }
            _ => {}
        }
    }
    Ok(collector.into_list())
}

fn tags_of(properties: &[(String, Value)]) -> Vec<String> {
    tags_in_property(properties.iter().find(|(name, _)| name == TAGS_PROPERTY).map(|(_, tags)| tags))
}

/// A parsed path to a record or field. Without a namespace, it matches the first record of that name in any namespace.
struct TagPath<'a> {
    namespace: &'a str,
    record: &'a str,
    field: Option<&'a str>,
}

impl<'a> TagPath<'a> {
    fn parse(change: &'a TagChange) -> Option<TagPath<'a>> {
        let (record, field) = match change.entity {
            Entity::Record => (change.path.as_str(), None),
            Entity::Field => change.path.rsplit_once('.').map(|(record, field)| (record, Some(field)))?,
        };
        let (namespace, record) = record.rsplit_once('.').unwrap_or(("", record));
        Some(TagPath { namespace, record, field })
    }
}

/// Applies the tag `changes` to a schema's canonical JSON `text`, and returns the new text.
pub(super) fn change(text: &str, changes: &[TagChange]) -> Result<String, SchemaError> {
    let mut document = Value::parse(text).map_err(|error| SchemaError(error.to_string()))?;
    let mut wanted: HashMap<&str, Vec<(&TagChange, TagPath<'_>)>> = HashMap::new();
    for change in changes {
        let path = TagPath::parse(change).ok_or_else(|| change.error())?;
        wanted.entry(path.record).or_default().push((change, path));
    }
    // Search breadth-first, because a path means the shallowest record of that name.
    let mut queue = VecDeque::from([(&mut document, Rc::<str>::from(""))]);
    while let Some((value, enclosing_namespace)) = queue.pop_front() {
        let namespace = value.get("namespace").and_then(Value::as_str).map_or(enclosing_namespace, Rc::from);
        if value.get("type").and_then(Value::as_str) == Some("record") {
            let name = value.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            if let Some(paths) = wanted.get_mut(name.as_str()) {
                let is_match = |path: &TagPath<'_>| path.namespace.is_empty() || path.namespace == &*namespace;
                let matching: Vec<_> = paths.extract_if(.., |(_, path)| is_match(path)).collect();
                let fields = if matching.is_empty() { HashMap::new() } else { field_indexes(value) };
                for (change, path) in matching {
                    change.apply_to(target(value, &path, &fields).ok_or_else(|| change.error())?)?;
                }
            }
        }
        let inner: Vec<&mut Value> = match value {
            Value::Array(branches) => branches.iter_mut().collect(),
            Value::Object(members) => {
                members.iter_mut().flat_map(|(name, inner)| nested_in_member(name, inner)).collect()
            }
            _ => Vec::new(),
        };
        queue.extend(inner.into_iter().map(|inner| (inner, Rc::clone(&namespace))));
    }
    match changes
        .iter()
        .find(|change| wanted.values().flatten().any(|(unapplied, _)| std::ptr::eq(*unapplied, *change)))
    {
        Some(missed) => Err(missed.error()),
        None => Ok(document.to_string()),
    }
}

/// Given the JSON member `name` of a type or field definition and its value `inner`, returns the field or type
/// definitions that the value holds.
fn nested_in_member<'a>(name: &str, inner: &'a mut Value) -> Vec<&'a mut Value> {
    match (name, inner) {
        ("fields", Value::Array(fields)) => fields.iter_mut().collect(),
        ("type" | "items" | "values", inner) => vec![inner],
        _ => Vec::new(),
    }
}

fn field_indexes(record: &Value) -> HashMap<String, usize> {
    let fields = record.get("fields").and_then(Value::as_array).unwrap_or_default().iter().enumerate();
    fields.filter_map(|(index, field)| Some((field.get("name")?.as_str()?.to_owned(), index))).collect()
}

fn target<'a>(record: &'a mut Value, path: &TagPath<'_>, indexes: &HashMap<String, usize>) -> Option<&'a mut Value> {
    let Some(wanted) = path.field else { return Some(record) };
    let Value::Object(members) = record else { return None };
    let (_, Value::Array(fields)) = members.iter_mut().find(|(name, _)| name == "fields")? else { return None };
    fields.get_mut(*indexes.get(wanted)?)
}
