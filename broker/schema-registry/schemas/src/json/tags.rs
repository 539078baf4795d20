//! Lists and edits the tags on JSON Schema objects and properties.
//!
//! A path names the kind of each schema along the way: `object.address.object.street`,
//! `object.lines.array.object.price`, `object.payment.oneof.1.object.iban`.

use std::collections::HashMap;

use super::branch_order::{self, SortKeys};
use super::model::{Model, ModelBuilder, Node, NodeId, Rule, UnprocessedKeyword};
use super::{Documents, draft7};
use crate::java_hashmap_order;
use crate::json_parser::Value;
use crate::tags::{Entity, TAGS_PROPERTY, TagChange, TagCollector, TagPathNode, tags_in_property};
use crate::{Budget, SchemaError};

/// Collects the tagged entities of a schema and its definitions.
pub(super) fn list(model: &Model, collector: &mut TagCollector) -> Result<(), SchemaError> {
    TagVisitor { model, keys: SortKeys::default() }.visit(model.root, None, false, collector)
}

struct TagVisitor<'a> {
    model: &'a Model,
    keys: SortKeys,
}

impl TagVisitor<'_> {
    /// Collects the tags of a schema and its subschemas. `is_property` means that the schema's own tags were already
    /// reported as the tags of a property.
    fn visit(
        &mut self,
        id: NodeId,
        parent: Option<&TagPathNode<'_>>,
        is_property: bool,
        collector: &mut TagCollector,
    ) -> Result<(), SchemaError> {
        let model = self.model;
        let node = model.node(id);
        let child = |name| TagPathNode { parent, name };
        match &node.rule {
            Rule::Combined(combined) => {
                let criterion = combined.criterion.keyword().to_ascii_lowercase();
                let criterion = child(&criterion);
                for (at, schema) in self.keys.sorted(model, &combined.schemas).into_iter().enumerate() {
                    let path = TagPathNode { parent: Some(&criterion), name: &at.to_string() };
                    self.visit(schema, Some(&path), false, collector)?;
                }
            }
            Rule::Array(array) => {
                if let Some(items) = array.items {
                    self.visit(items, Some(&child("array")), false, collector)?;
                }
            }
            Rule::Object(object) => {
                let path = child("object");
                if !is_property {
                    collector.add(Entity::Record, &path, tags(node))?;
                }
                for name in java_hashmap_order::map_order(object.properties.names()) {
                    let Some(property) = object.properties.get(name) else { continue };
                    let path = TagPathNode { parent: Some(&path), name };
                    collector.add(Entity::Field, &path, tags(model.node(*property)))?;
                    self.visit(*property, Some(&path), true, collector)?;
                }
                self.definitions(node, &path, collector)?;
            }
            Rule::If(rule) => {
                let path = child("conditional");
                for (name, schema) in [("if", rule.condition), ("then", rule.then), ("else", rule.otherwise)] {
                    if let Some(schema) = schema {
                        self.visit(schema, Some(&TagPathNode { parent: Some(&path), name }), false, collector)?;
                    }
                }
            }
            Rule::Not(schema) => self.visit(*schema, Some(&child("not")), false, collector)?,
            _ => {}
        }
        Ok(())
    }

    /// Visits an object's `definitions` and `$defs`.
    fn definitions(
        &mut self,
        node: &Node,
        parent: &TagPathNode<'_>,
        collector: &mut TagCollector,
    ) -> Result<(), SchemaError> {
        let path = TagPathNode { parent: Some(parent), name: "definitions" };
        let ancestors = std::iter::successors(Some(parent), |path| path.parent);
        if ancestors.filter(|path| path.name == "definitions").count() >= DEFINITIONS_DEPTH_MAX {
            return Err(SchemaError("the definitions are nested too deeply to search for tags".to_owned()));
        }
        if let Some(UnprocessedKeyword::Object(definitions)) = node.unprocessed("definitions") {
            let definitions = Value::parse(definitions).map_err(|error| SchemaError(error.to_string()))?;
            for (name, definition) in java_hashmap_order::member_order(definitions.members()) {
                // Unreferenced definitions may be invalid, and are then skipped.
                if let (Value::Object(_), Some(model)) = (definition, parse_standalone(definition)) {
                    TagVisitor { model: &model, keys: SortKeys::default() }.visit(
                        model.root,
                        Some(&TagPathNode { parent: Some(&path), name }),
                        false,
                        collector,
                    )?;
                }
            }
        }
        let path = TagPathNode { parent: Some(parent), name: "$defs" };
        for (name, unprocessed) in node.annotations.iter().flat_map(|annotations| &annotations.unprocessed) {
            if let (Some(name), UnprocessedKeyword::Schema(schema)) = (name.strip_prefix("$defs/"), unprocessed) {
                self.visit(*schema, Some(&TagPathNode { parent: Some(&path), name }), false, collector)?;
            }
        }
        Ok(())
    }
}

fn tags(node: &Node) -> Vec<String> {
    if let Some(UnprocessedKeyword::Value(tags)) = node.unprocessed(TAGS_PROPERTY) {
        tags_in_property(Some(tags))
    } else {
        Vec::new()
    }
}

/// The maximum nesting depth of definitions. Each is parsed as a separate schema while the enclosing ones stay in
/// memory.
const DEFINITIONS_DEPTH_MAX: usize = 4;

/// Parses part of a document as a standalone schema, ignoring its references.
fn parse_standalone(value: &Value) -> Option<Model> {
    let input_bytes = value.to_string().len();
    let documents = Documents::new(without_references(value), &[], Budget::for_input(input_bytes)).ok()?;
    draft7::read(&documents, ModelBuilder::for_input(input_bytes)).ok()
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

/// Applies the tag `changes` to a schema's canonical JSON `text`, and returns the new text.
pub(super) fn change(text: &str, changes: &[TagChange]) -> Result<String, SchemaError> {
    let mut document = Value::parse(text).map_err(|error| SchemaError(error.to_string()))?;
    let mut resolver = PathResolver::default();
    let routes: Vec<Vec<usize>> = changes
        .iter()
        .map(|change| resolver.find(&document, change).ok_or_else(|| resolver.error(change)))
        .collect::<Result<_, _>>()?;
    for (change, route) in changes.iter().zip(routes) {
        let target = route.into_iter().try_fold(&mut document, |value, index| match value {
            Value::Object(members) => members.get_mut(index).map(|(_, value)| value),
            Value::Array(items) => items.get_mut(index),
            _ => None,
        });
        change.apply_to(target.ok_or_else(|| change.error())?)?;
    }
    Ok(document.to_string())
}

/// Resolves tag paths to routes. A route is the sequence of member or item indexes that leads to a value in the
/// document.
#[derive(Default)]
struct PathResolver<'a> {
    /// For each visited `allOf`, `anyOf` or `oneOf`, the order in which Confluent numbers its branches. Keyed by the
    /// index path to it in the document.
    orders: HashMap<Vec<usize>, Vec<usize>>,
    /// For each visited object, the index of each member by name. Keyed by the index path to the object in the
    /// document.
    names: HashMap<Vec<usize>, HashMap<&'a str, usize>>,
    /// The number of bytes parsed to compute `orders`.
    parsed_bytes: usize,
}

/// Limits `PathResolver::parsed_bytes`, because a nested `allOf`, `anyOf` or `oneOf` is parsed again for each one that
/// encloses it.
const PARSED_MAX_BYTES: usize = 8 * crate::TEXT_MAX_BYTES;

/// The progress of resolving a tag path: the value reached in the document, and the part of the path that remains.
struct PathCursor<'a> {
    value: &'a Value,
    route: Vec<usize>,
    rest: Option<&'a str>,
}

impl<'a> PathCursor<'a> {
    fn next_segment(&mut self) -> Option<&'a str> {
        let (segment, rest) =
            self.rest?.split_once('.').map_or((self.rest?, None), |(segment, rest)| (segment, Some(rest)));
        self.rest = rest;
        Some(segment)
    }

    fn enter(&mut self, name: &str) -> Option<()> {
        let index = self.value.members().iter().position(|(other, _)| other == name)?;
        self.enter_at(index)
    }

    fn enter_at(&mut self, index: usize) -> Option<()> {
        self.value = match self.value {
            Value::Object(members) => &members.get(index)?.1,
            Value::Array(items) => items.get(index)?,
            _ => return None,
        };
        self.route.push(index);
        Some(())
    }

    /// Descends into the object member whose name is a prefix of the unresolved part of the tag path. Names may
    /// themselves contain dots, so several can match; the shortest wins.
    fn enter_dotted(&mut self) -> Option<()> {
        let rest = self.rest?;
        let after = |name: &str| match rest.strip_prefix(name)? {
            "" => Some(None),
            rest => rest.strip_prefix('.').map(Some),
        };
        let named = self.value.members().iter().enumerate().filter(|(_, (name, _))| after(name).is_some());
        let (index, (name, _)) = named.min_by_key(|(_, (name, _))| name.len())?;
        self.rest = after(name)?;
        self.enter_at(index)
    }
}

impl<'a> PathResolver<'a> {
    /// Returns the error for a change whose path could not be resolved.
    fn error(&self, change: &TagChange) -> SchemaError {
        if self.parsed_bytes > PARSED_MAX_BYTES {
            return SchemaError(format!(
                "cannot change the tags of '{}': it is inside too many large nested arrays",
                change.path
            ));
        }
        change.error()
    }

    fn find(&mut self, document: &'a Value, change: &'a TagChange) -> Option<Vec<usize>> {
        let mut cursor = PathCursor { value: document, route: Vec::new(), rest: Some(&change.path) };
        loop {
            match cursor.next_segment()? {
                "object" => {
                    if change.entity == Entity::Record && cursor.rest.is_none() {
                        return Some(cursor.route);
                    }
                    let first = cursor.rest?.split('.').next()?;
                    if let "definitions" | "$defs" = first {
                        cursor.next_segment()?;
                        cursor.enter(first)?;
                    } else {
                        cursor.enter("properties")?;
                    }
                    self.enter_named(&mut cursor)?;
                    if cursor.rest.is_none() {
                        return Some(cursor.route);
                    }
                }
                "array" => cursor.enter("items")?,
                "not" => cursor.enter("not")?,
                "oneof" => self.enter_numbered(&mut cursor, "oneOf")?,
                "anyof" if cursor.value.get("anyOf").is_some() => self.enter_numbered(&mut cursor, "anyOf")?,
                "allof" if cursor.value.get("allOf").is_some() => self.enter_numbered(&mut cursor, "allOf")?,
                // Tag paths treat a list of types in `type` as an `anyOf`. The document has no such `anyOf` to enter,
                // so skip the branch number.
                "anyof" => _ = cursor.next_segment()?,
                // Tag paths treat some sibling keywords as branches of an `allOf`. The document has no such `allOf` to
                // enter, so skip the branch number. If the path continues with `conditional.`, enter the keyword that
                // follows.
                "allof" => {
                    cursor.next_segment()?;
                    if let Some(rest) = cursor.rest.and_then(|rest| rest.strip_prefix("conditional.")) {
                        cursor.rest = Some(rest);
                        let branch = cursor.next_segment()?;
                        cursor.enter(branch)?;
                    }
                }
                _ => return None,
            }
        }
    }

    fn enter_named(&mut self, cursor: &mut PathCursor<'a>) -> Option<()> {
        let first = cursor.rest?.split('.').next()?;
        let members = cursor.value.members().iter().enumerate();
        let indexes = self.names.entry(cursor.route.clone());
        let indexes = indexes.or_insert_with(|| members.map(|(index, (name, _))| (name.as_str(), index)).collect());
        let Some(index) = indexes.get(first).copied() else { return cursor.enter_dotted() };
        cursor.next_segment()?;
        cursor.enter_at(index)
    }

    fn enter_numbered(&mut self, cursor: &mut PathCursor<'_>, keyword: &str) -> Option<()> {
        let number: usize = cursor.next_segment()?.parse().ok()?;
        cursor.enter(keyword)?;
        let schemas = cursor.value.as_array()?;
        let order = match self.orders.get(&cursor.route) {
            Some(order) => order,
            None => {
                let length = cursor.value.to_string().len();
                self.parsed_bytes += length;
                if self.parsed_bytes > PARSED_MAX_BYTES {
                    return None;
                }
                // The parsed branches are all in memory at once, so they share one memory budget.
                let budget = Budget::for_input(length);
                let charged = |model: &Model| budget.spend(size_of::<Model>() + model.heap_bytes()).is_ok();
                let models = schemas
                    .iter()
                    .map(|schema| parse_standalone(schema).filter(charged))
                    .collect::<Option<Vec<_>>>()?;
                self.orders.entry(cursor.route.clone()).or_insert(branch_order::sorted_indexes(&models))
            }
        };
        let index = *order.get(number)?;
        cursor.enter_at(index)
    }
}
