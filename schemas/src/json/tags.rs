//! Lists and edits the tags on JSON Schema objects and properties.
//!
//! A path names the kind of each schema along the way: `object.address.object.street`,
//! `object.lines.array.object.price`, `object.payment.oneof.1.object.iban`.

use std::collections::HashMap;

use super::model::{Kept, Model, Node, NodeId, Nodes, Rule};
use super::order::{self, Keys};
use super::{Documents, early};
use crate::document::Value;
use crate::java_order;
use crate::tags::{Change, Entity, Found, PROPERTY, Path, of_property};
use crate::{Budget, Invalid};

/// Collects the tagged entities of a schema and its definitions.
pub(super) fn list(model: &Model, found: &mut Found) -> Result<(), Invalid> {
    Visit { model, keys: Keys::default() }.visit(model.root, None, false, found)
}

struct Visit<'a> {
    model: &'a Model,
    keys: Keys,
}

impl Visit<'_> {
    /// `is_property` means that the schema's tags were already reported as those of a property.
    fn visit(
        &mut self,
        id: NodeId,
        around: Option<&Path<'_>>,
        is_property: bool,
        found: &mut Found,
    ) -> Result<(), Invalid> {
        let model = self.model;
        let node = model.node(id);
        let below = |name| Path { before: around, name };
        match &node.rule {
            Rule::Combined(combined) => {
                let criterion = combined.criterion.keyword().to_ascii_lowercase();
                let criterion = below(&criterion);
                for (at, schema) in self.keys.sorted(model, &combined.schemas).into_iter().enumerate() {
                    let path = Path { before: Some(&criterion), name: &at.to_string() };
                    self.visit(schema, Some(&path), false, found)?;
                }
            }
            Rule::Array(array) => {
                if let Some(items) = array.all {
                    self.visit(items, Some(&below("array")), false, found)?;
                }
            }
            Rule::Object(object) => {
                let path = below("object");
                if !is_property {
                    found.add(Entity::Record, &path, tags(node))?;
                }
                for name in java_order::of_map(object.properties.names()) {
                    let Some(property) = object.properties.get(name) else { continue };
                    let path = Path { before: Some(&path), name };
                    found.add(Entity::Field, &path, tags(model.node(*property)))?;
                    self.visit(*property, Some(&path), true, found)?;
                }
                self.definitions(node, &path, found)?;
            }
            Rule::If(rule) => {
                let path = below("conditional");
                for (name, schema) in [("if", rule.condition), ("then", rule.then), ("else", rule.otherwise)] {
                    if let Some(schema) = schema {
                        self.visit(schema, Some(&Path { before: Some(&path), name }), false, found)?;
                    }
                }
            }
            Rule::Not(schema) => self.visit(*schema, Some(&below("not")), false, found)?,
            _ => {}
        }
        Ok(())
    }

    /// Visits an object's `definitions` and `$defs`.
    fn definitions(&mut self, node: &Node, around: &Path<'_>, found: &mut Found) -> Result<(), Invalid> {
        let path = Path { before: Some(around), name: "definitions" };
        let around_it = std::iter::successors(Some(around), |path| path.before);
        if around_it.filter(|path| path.name == "definitions").count() >= MAX_DEFINITIONS {
            return Err(Invalid("the definitions are nested too deeply to search for tags".to_owned()));
        }
        if let Some(Kept::Object(definitions)) = node.kept("definitions") {
            let definitions = Value::parse(definitions).map_err(|error| Invalid(error.to_string()))?;
            for (name, definition) in java_order::of_members(definitions.members()) {
                // Unreferenced definitions may be invalid, and are then skipped.
                if let (Value::Object(_), Some(model)) = (definition, alone(definition)) {
                    Visit { model: &model, keys: Keys::default() }.visit(
                        model.root,
                        Some(&Path { before: Some(&path), name }),
                        false,
                        found,
                    )?;
                }
            }
        }
        let path = Path { before: Some(around), name: "$defs" };
        for (name, kept) in node.notes.iter().flat_map(|notes| &notes.kept) {
            if let (Some(name), Kept::Schema(schema)) = (name.strip_prefix("$defs/"), kept) {
                self.visit(*schema, Some(&Path { before: Some(&path), name }), false, found)?;
            }
        }
        Ok(())
    }
}

fn tags(node: &Node) -> Vec<String> {
    if let Some(Kept::Value(tags)) = node.kept(PROPERTY) { of_property(Some(tags)) } else { Vec::new() }
}

/// The maximum nesting depth of definitions. Each is parsed as a separate schema while the enclosing ones stay in
/// memory.
const MAX_DEFINITIONS: usize = 4;

/// Parses part of a document as a standalone schema, ignoring its references.
fn alone(value: &Value) -> Option<Model> {
    let input_bytes = value.to_string().len();
    let documents = Documents::new(without_references(value), &[], Budget::for_input(input_bytes)).ok()?;
    early::read(&documents, Nodes::for_input(input_bytes)).ok()
}

fn without_references(value: &Value) -> Value {
    let member = |(name, value): &(String, Value)| {
        // A property can also be named `$ref`; its value is then a schema, not a string.
        let is_reference = name == "$ref" && value.as_str().is_some();
        let value = if is_reference { Value::String("#".to_owned()) } else { without_references(value) };
        (name.clone(), value)
    };
    match value {
        Value::Object(members) => Value::Object(members.iter().map(member).collect()),
        Value::Array(items) => Value::Array(items.iter().map(without_references).collect()),
        other => other.clone(),
    }
}

/// Changes the tags in a canonical text.
pub(super) fn change(text: &str, changes: &[Change]) -> Result<String, Invalid> {
    let mut document = Value::parse(text).map_err(|error| Invalid(error.to_string()))?;
    let mut finder = Finder::default();
    let routes: Vec<Vec<usize>> = changes
        .iter()
        .map(|change| finder.find(&document, change).ok_or_else(|| finder.error(change)))
        .collect::<Result<_, _>>()?;
    for (change, route) in changes.iter().zip(routes) {
        let target = route.into_iter().try_fold(&mut document, |value, place| match value {
            Value::Object(members) => members.get_mut(place).map(|(_, value)| value),
            Value::Array(items) => items.get_mut(place),
            _ => None,
        });
        change.apply_to(target.ok_or_else(|| change.error())?)?;
    }
    Ok(document.to_string())
}

/// Resolves tag paths to routes, which are sequences of member or item indexes.
#[derive(Default)]
struct Finder<'a> {
    /// The cached branch order of each visited combination, by route.
    orders: HashMap<Vec<usize>, Vec<usize>>,
    /// The cached member indexes of each visited object, by route and name.
    names: HashMap<Vec<usize>, HashMap<&'a str, usize>>,
    /// The number of bytes parsed to compute `orders`.
    read: usize,
}

/// Limits `Finder::read`, because a nested combination is parsed again for each enclosing one.
const READ_MAX_BYTES: usize = 8 * crate::TEXT_MAX_BYTES;

/// A position in the document, and the rest of the path.
struct Walk<'a> {
    value: &'a Value,
    route: Vec<usize>,
    rest: Option<&'a str>,
}

impl<'a> Walk<'a> {
    fn next_word(&mut self) -> Option<&'a str> {
        let (word, rest) = self.rest?.split_once('.').map_or((self.rest?, None), |(word, rest)| (word, Some(rest)));
        self.rest = rest;
        Some(word)
    }

    fn enter(&mut self, name: &str) -> Option<()> {
        let place = self.value.members().iter().position(|(other, _)| other == name)?;
        self.enter_at(place)
    }

    fn enter_at(&mut self, place: usize) -> Option<()> {
        self.value = match self.value {
            Value::Object(members) => &members.get(place)?.1,
            Value::Array(items) => items.get(place)?,
            _ => return None,
        };
        self.route.push(place);
        Some(())
    }

    /// Enters the member whose name starts the remaining path. Names may contain dots; the shortest match wins.
    fn enter_dotted(&mut self) -> Option<()> {
        let rest = self.rest?;
        let after = |name: &str| match rest.strip_prefix(name)? {
            "" => Some(None),
            rest => rest.strip_prefix('.').map(Some),
        };
        let named = self.value.members().iter().enumerate().filter(|(_, (name, _))| after(name).is_some());
        let (place, (name, _)) = named.min_by_key(|(_, (name, _))| name.len())?;
        self.rest = after(name)?;
        self.enter_at(place)
    }
}

impl<'a> Finder<'a> {
    /// Returns the error for a change whose path could not be resolved.
    fn error(&self, change: &Change) -> Invalid {
        if self.read > READ_MAX_BYTES {
            return Invalid(format!(
                "cannot change the tags of '{}': it is inside too many large nested arrays",
                change.path
            ));
        }
        change.error()
    }

    fn find(&mut self, document: &'a Value, change: &'a Change) -> Option<Vec<usize>> {
        let mut walk = Walk { value: document, route: Vec::new(), rest: Some(&change.path) };
        loop {
            match walk.next_word()? {
                "object" => {
                    if change.entity == Entity::Record && walk.rest.is_none() {
                        return Some(walk.route);
                    }
                    let first = walk.rest?.split('.').next()?;
                    if let "definitions" | "$defs" = first {
                        walk.next_word()?;
                        walk.enter(first)?;
                    } else {
                        walk.enter("properties")?;
                    }
                    self.enter_named(&mut walk)?;
                    if walk.rest.is_none() {
                        return Some(walk.route);
                    }
                }
                "array" => walk.enter("items")?,
                "not" => walk.enter("not")?,
                "oneof" => self.enter_numbered(&mut walk, "oneOf")?,
                "anyof" if walk.value.get("anyOf").is_some() => self.enter_numbered(&mut walk, "anyOf")?,
                "allof" if walk.value.get("allOf").is_some() => self.enter_numbered(&mut walk, "allOf")?,
                // An implicit `anyOf` from a list of types, which has no counterpart in the text.
                "anyof" => _ = walk.next_word()?,
                // An implicit `allOf` of sibling keywords, one of which may be a conditional.
                "allof" => {
                    walk.next_word()?;
                    if let Some(rest) = walk.rest.and_then(|rest| rest.strip_prefix("conditional.")) {
                        walk.rest = Some(rest);
                        let branch = walk.next_word()?;
                        walk.enter(branch)?;
                    }
                }
                _ => return None,
            }
        }
    }

    fn enter_named(&mut self, walk: &mut Walk<'a>) -> Option<()> {
        let first = walk.rest?.split('.').next()?;
        let members = walk.value.members().iter().enumerate();
        let places = self.names.entry(walk.route.clone());
        let places = places.or_insert_with(|| members.map(|(place, (name, _))| (name.as_str(), place)).collect());
        let Some(place) = places.get(first).copied() else { return walk.enter_dotted() };
        walk.next_word()?;
        walk.enter_at(place)
    }

    fn enter_numbered(&mut self, walk: &mut Walk<'_>, keyword: &str) -> Option<()> {
        let number: usize = walk.next_word()?.parse().ok()?;
        walk.enter(keyword)?;
        let schemas = walk.value.as_array()?;
        let order = match self.orders.get(&walk.route) {
            Some(order) => order,
            None => {
                let length = walk.value.to_string().len();
                self.read += length;
                if self.read > READ_MAX_BYTES {
                    return None;
                }
                // All models are held at once, and share one budget.
                let budget = Budget::for_input(length);
                let charged = |model: &Model| budget.spend(size_of::<Model>() + model.heap_bytes()).is_ok();
                let models = schemas.iter().map(|schema| alone(schema).filter(charged)).collect::<Option<Vec<_>>>()?;
                self.orders.entry(walk.route.clone()).or_insert(order::places(&models))
            }
        };
        let place = *order.get(number)?;
        walk.enter_at(place)
    }
}
