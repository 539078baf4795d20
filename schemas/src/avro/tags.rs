//! Lists and edits the tags on Avro records and fields.

use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

use super::types::{Field, Shape, TypeId, Types};
use crate::Invalid;
use crate::document::Value;
use crate::tags::{Change, Entity, Found, PROPERTY, Tagged, of_property};

/// An item still to be visited.
enum Open<'a> {
    Type(TypeId),
    Field(&'a str, &'a Field),
}

/// Lists the tagged records and fields depth-first in text order, including those of referenced schemas.
pub(super) fn list(types: &Types, root: TypeId) -> Result<Vec<Tagged>, Invalid> {
    let mut found = Found::default();
    let mut seen = HashSet::new();
    let mut open = vec![Open::Type(root)];
    while let Some(next) = open.pop() {
        let id = match next {
            Open::Type(id) => id,
            Open::Field(record, field) => {
                found.add(Entity::Field, format_args!("{record}.{}", field.name), tags_of(&field.properties))?;
                field.of
            }
        };
        match &types[id].shape {
            Shape::Union(branches) => open.extend(branches.iter().rev().map(|&branch| Open::Type(branch))),
            Shape::Array(inner) | Shape::Map(inner) => open.push(Open::Type(*inner)),
            Shape::Record(record) if seen.insert(id) => {
                let name = record.named.name.full();
                found.add(Entity::Record, name, tags_of(&types[id].properties))?;
                open.extend(record.fields.iter().rev().map(|field| Open::Field(name, field)));
            }
            _ => {}
        }
    }
    Ok(found.into_list())
}

fn tags_of(properties: &[(String, Value)]) -> Vec<String> {
    of_property(properties.iter().find(|(name, _)| name == PROPERTY).map(|(_, tags)| tags))
}

/// A parsed path to a record or field. Without a namespace, it matches the first record of that name in any namespace.
struct Wanted<'a> {
    namespace: &'a str,
    record: &'a str,
    field: Option<&'a str>,
}

impl<'a> Wanted<'a> {
    fn of(change: &'a Change) -> Option<Wanted<'a>> {
        let (record, field) = match change.entity {
            Entity::Record => (change.path.as_str(), None),
            Entity::Field => change.path.rsplit_once('.').map(|(record, field)| (record, Some(field)))?,
        };
        let (namespace, record) = record.rsplit_once('.').unwrap_or(("", record));
        Some(Wanted { namespace, record, field })
    }
}

/// Changes the tags in a canonical text.
pub(super) fn change(text: &str, changes: &[Change]) -> Result<String, Invalid> {
    let mut document = Value::parse(text).map_err(|error| Invalid(error.to_string()))?;
    let mut wanted: HashMap<&str, Vec<(&Change, Wanted<'_>)>> = HashMap::new();
    for change in changes {
        let path = Wanted::of(change).ok_or_else(|| change.error())?;
        wanted.entry(path.record).or_default().push((change, path));
    }
    // Search breadth-first, because a path means the shallowest record of that name.
    let mut open = VecDeque::from([(&mut document, Rc::<str>::from(""))]);
    while let Some((value, around)) = open.pop_front() {
        let namespace = value.get("namespace").and_then(Value::as_str).map_or(around, Rc::from);
        if value.get("type").and_then(Value::as_str) == Some("record") {
            let name = value.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            if let Some(paths) = wanted.get_mut(name.as_str()) {
                let is_here = |path: &Wanted<'_>| path.namespace.is_empty() || path.namespace == &*namespace;
                let here: Vec<_> = paths.extract_if(.., |(_, path)| is_here(path)).collect();
                let fields = if here.is_empty() { HashMap::new() } else { places_of_fields(value) };
                for (change, path) in here {
                    change.apply_to(target(value, &path, &fields).ok_or_else(|| change.error())?)?;
                }
            }
        }
        let inner: Vec<&mut Value> = match value {
            Value::Array(branches) => branches.iter_mut().collect(),
            Value::Object(members) => members.iter_mut().flat_map(|(name, inner)| of_member(name, inner)).collect(),
            _ => Vec::new(),
        };
        open.extend(inner.into_iter().map(|inner| (inner, Rc::clone(&namespace))));
    }
    match changes.iter().find(|change| wanted.values().flatten().any(|(open, _)| std::ptr::eq(*open, *change))) {
        Some(missed) => Err(missed.error()),
        None => Ok(document.to_string()),
    }
}

/// Returns the fields or types nested in a member of a type.
fn of_member<'a>(name: &str, inner: &'a mut Value) -> Vec<&'a mut Value> {
    match (name, inner) {
        ("fields", Value::Array(fields)) => fields.iter_mut().collect(),
        ("type" | "items" | "values", inner) => vec![inner],
        _ => Vec::new(),
    }
}

fn places_of_fields(record: &Value) -> HashMap<String, usize> {
    let fields = record.get("fields").and_then(Value::as_array).unwrap_or_default().iter().enumerate();
    fields.filter_map(|(place, field)| Some((field.get("name")?.as_str()?.to_owned(), place))).collect()
}

fn target<'a>(record: &'a mut Value, path: &Wanted<'_>, places: &HashMap<String, usize>) -> Option<&'a mut Value> {
    let Some(wanted) = path.field else { return Some(record) };
    let Value::Object(members) = record else { return None };
    let (_, Value::Array(fields)) = members.iter_mut().find(|(name, _)| name == "fields")? else { return None };
    fields.get_mut(*places.get(wanted)?)
}
