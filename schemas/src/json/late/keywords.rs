//! Parses each keyword of a schema object into its own schema, and joins them.

use std::rc::Rc;

use super::join::{is_implied, join, schemas_of};
use super::{Reader, Scope};
use crate::Invalid;
use crate::document::Value;
use crate::java_order;
use crate::json::model::{
    ArrayRule, Combined, Criterion, IfRule, Kept, Named, Node, NodeId, Notes, NumberRule, ObjectRule, Rule, StringRule,
    TOO_MANY,
};
use crate::json::pattern::Pattern;
use crate::json::place::Place;

/// The keywords whose value is a map or list of schemas.
pub(super) const HOLDERS: [&str; 6] = ["$defs", "allOf", "anyOf", "oneOf", "properties", "patternProperties"];

const KNOWN: [&str; 45] = [
    "$id",
    "$anchor",
    "$dynamicRef",
    "$dynamicAnchor",
    "$ref",
    "$schema",
    "$vocabulary",
    "minLength",
    "maxLength",
    "additionalProperties",
    "title",
    "description",
    "readOnly",
    "writeOnly",
    "deprecated",
    "default",
    "enum",
    "const",
    "false",
    "true",
    "type",
    "not",
    "required",
    "maximum",
    "minimum",
    "exclusiveMaximum",
    "exclusiveMinimum",
    "multipleOf",
    "uniqueItems",
    "items",
    "prefixItems",
    "contains",
    "minContains",
    "maxContains",
    "if",
    "then",
    "else",
    "dependentSchemas",
    "dependentRequired",
    "unevaluatedItems",
    "unevaluatedProperties",
    "minItems",
    "maxItems",
    "minProperties",
    "maxProperties",
];
const KNOWN_TOO: [&str; 3] = ["propertyNames", "pattern", "format"];

/// Whether Confluent's library interprets a keyword. It keeps other keywords unprocessed.
pub(super) fn is_known(keyword: &str) -> bool {
    KNOWN.contains(&keyword) || KNOWN_TOO.contains(&keyword) || HOLDERS.contains(&keyword)
}

/// A schema object being parsed.
struct Keywords<'a, 'r> {
    reader: &'r mut Reader<'a>,
    members: &'a [(String, Value)],
    scope: &'r Scope,
    place: &'r Place<'r>,
}

pub(super) fn read<'a>(
    reader: &mut Reader<'a>,
    members: &'a [(String, Value)],
    scope: &Scope,
    place: &Place<'_>,
    uri: Option<&Rc<str>>,
) -> Result<Node, Invalid> {
    let mut keywords = Keywords { reader, members, scope, place };
    let dynamic = keywords.get("$dynamicRef").map(|value| {
        let place = place.below("$dynamicRef");
        keywords.reader.inlined(place.text(value)?, scope, &place)
    });
    let dynamic = dynamic.transpose()?;
    let mut node = keywords.joined()?;
    keywords.add_notes(&mut node)?;
    if let Some(uri) = uri {
        keywords.reader.nodes.charge_copy(&node).ok_or_else(|| place.error(TOO_MANY))?;
        keywords.reader.read.insert(Rc::clone(uri), node.clone());
    }
    keywords.keep_the_rest(&mut node)?;
    if dynamic.is_some() { keywords.join(dynamic, node) } else { Ok(node) }
}

/// An empty implicit `allOf`.
fn nothing() -> Node {
    Rule::Combined(Combined { criterion: Criterion::All, schemas: Vec::new(), is_implied: true }).into()
}

impl<'a> Keywords<'a, '_> {
    fn get(&self, keyword: &str) -> Option<&'a Value> {
        self.members.iter().find(|(name, _)| name == keyword).map(|(_, value)| value)
    }

    /// Returns the members in the order in which Confluent's library reads them.
    fn ordered(&self, members: &'a [(String, Value)]) -> Vec<&'a (String, Value)> {
        if self.scope.document == 0 { java_order::of_members(members) } else { members.iter().collect() }
    }

    fn join(&mut self, before: Option<Node>, next: Node) -> Result<Node, Invalid> {
        match before {
            Some(before) => join(&mut self.reader.nodes, before, next).ok_or_else(|| self.place.error(TOO_MANY)),
            None => Ok(next),
        }
    }

    /// Joins all constraints of the schema.
    fn joined(&mut self) -> Result<Node, Invalid> {
        let mut joined = None;
        for (name, value) in self.ordered(self.members) {
            if let Some(node) = self.keyword(name, value)? {
                joined = Some(self.join(joined, node)?);
            }
        }
        let mut joined = joined.unwrap_or_else(nothing);
        for node in
            [self.properties()?, self.pattern_properties()?, self.unevaluated_items()?, self.unevaluated_properties()?]
                .into_iter()
                .flatten()
        {
            joined = self.join(Some(joined), node)?;
        }
        if is_implied(&joined, Criterion::All) {
            let mut schemas = schemas_of(&mut self.reader.nodes, joined).unwrap_or_default();
            joined = match schemas.as_slice() {
                [] => Rule::Empty.into(),
                [only] => self.reader.nodes.get(*only).clone(),
                _ => Rule::Combined(Combined {
                    criterion: Criterion::All,
                    schemas: std::mem::take(&mut schemas),
                    is_implied: true,
                })
                .into(),
            };
        }
        Ok(joined)
    }

    fn keyword(&mut self, name: &str, value: &'a Value) -> Result<Option<Node>, Invalid> {
        let place = self.place.below(name);
        let string = |rule| Rule::String(Box::new(rule)).into();
        let node: Node = match name {
            "$ref" => self.reader.reference(place.text(value)?, self.scope, &place)?,
            "type" => self.types(value, &place)?,
            "allOf" => self.combined(Criterion::All, value, &place)?,
            "anyOf" => self.combined(Criterion::Any, value, &place)?,
            "oneOf" => self.combined(Criterion::One, value, &place)?,
            "not" => Rule::Not(self.child(value, &place)?).into(),
            "if" => self.condition(value, &place)?,
            "enum" => Rule::Enum(place.list(value)?.to_vec()).into(),
            "const" => Rule::Const(Box::new(value.clone())).into(),
            "minLength" => string(StringRule { min_length: Some(place.truncated(value)?), ..StringRule::default() }),
            "maxLength" => string(StringRule { max_length: Some(place.truncated(value)?), ..StringRule::default() }),
            "pattern" => string(StringRule { pattern: Some(place.pattern(value)?), ..StringRule::default() }),
            "format" => {
                place.text(value)?;
                nothing()
            }
            "readOnly" | "writeOnly" => {
                if !place.boolean(value)? {
                    return Ok(None);
                }
                nothing()
            }
            "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => {
                Rule::Number(Box::new(number(name, value, &place)?)).into()
            }
            "items" | "prefixItems" | "contains" | "minItems" | "maxItems" | "uniqueItems" => {
                self.array(name, value, &place)?
            }
            "additionalProperties"
            | "propertyNames"
            | "required"
            | "minProperties"
            | "maxProperties"
            | "dependentRequired"
            | "dependentSchemas" => Rule::Object(Box::new(self.object(name, value, &place)?)).into(),
            _ => return Ok(None),
        };
        Ok(Some(node))
    }

    fn child(&mut self, value: &'a Value, place: &Place<'_>) -> Result<NodeId, Invalid> {
        let node = self.reader.schema(value, self.scope, place, None)?;
        self.reader.add(node, place)
    }

    fn named(&mut self, value: &'a Value, place: &Place<'_>) -> Result<Vec<(String, NodeId)>, Invalid> {
        let members = self.ordered(place.object(value)?).into_iter();
        members.map(|(name, value)| Ok((name.clone(), self.child(value, &place.below(name))?))).collect()
    }

    fn list(&mut self, value: &'a Value, place: &Place<'_>) -> Result<Vec<NodeId>, Invalid> {
        let items = place.list(value)?.iter().enumerate();
        items.map(|(at, value)| self.child(value, &place.below(&at.to_string()))).collect()
    }

    fn combined(&mut self, criterion: Criterion, value: &'a Value, place: &Place<'_>) -> Result<Node, Invalid> {
        let mut schemas = Vec::new();
        for (at, value) in place.list(value)?.iter().enumerate() {
            let node = self.reader.schema(value, self.scope, &place.below(&at.to_string()), None)?;
            schemas.extend(schemas_of(&mut self.reader.nodes, node).ok_or_else(|| place.error(TOO_MANY))?);
        }
        Ok(Rule::Combined(Combined { criterion, schemas, is_implied: false }).into())
    }

    fn condition(&mut self, value: &'a Value, place: &Place<'_>) -> Result<Node, Invalid> {
        let mut branch = |keyword| {
            let value = self.get(keyword);
            value.map(|value| self.child(value, &self.place.below(keyword))).transpose()
        };
        let (then, otherwise) = (branch("then")?, branch("else")?);
        Ok(Rule::If(Box::new(IfRule { condition: Some(self.child(value, place)?), then, otherwise })).into())
    }

    fn types(&mut self, value: &Value, place: &Place<'_>) -> Result<Node, Invalid> {
        if let Value::String(name) = value {
            return of_type(name, place);
        }
        let mut schemas = Vec::new();
        for name in place.list(value)? {
            schemas.push(self.reader.add(of_type(place.text(name)?, place)?, place)?);
        }
        Ok(Rule::Combined(Combined { criterion: Criterion::Any, schemas, is_implied: true }).into())
    }

    fn array(&mut self, name: &str, value: &'a Value, place: &Place<'_>) -> Result<Node, Invalid> {
        let mut rule = ArrayRule::default();
        let mut kept = Vec::new();
        match name {
            "minItems" => rule.min_items = Some(place.truncated(value)?),
            "maxItems" => rule.max_items = Some(place.truncated(value)?),
            "uniqueItems" => rule.has_unique_items = place.boolean(value)?,
            "prefixItems" => rule.first = Some(self.list(value, place)?).filter(|first| !first.is_empty()),
            "contains" => {
                rule.contains = Some(self.child(value, place)?);
                let limit = |keyword| self.get(keyword).filter(|value| matches!(value, Value::Number(_)));
                let one = Value::Number("1".to_owned());
                let (least, most) = (limit("minContains").unwrap_or(&one), limit("maxContains"));
                rule.min_contains = Some(place.truncated(least)?);
                rule.max_contains = most.map(|most| place.truncated(most)).transpose()?;
                kept.push(("minContains".to_owned(), Kept::Value(least.clone())));
                kept.extend(most.map(|most| ("maxContains".to_owned(), Kept::Value(most.clone()))));
            }
            _ => match (value, self.get("prefixItems")) {
                (Value::Array(_), _) => {
                    return Err(place.error("since draft 2020-12, tuple item schemas belong in prefixItems"));
                }
                (Value::Bool(allows), _) => rule.allows_additional = *allows,
                (_, Some(Value::Array(first))) if !first.is_empty() => {
                    rule.additional = Some(self.child(value, place)?)
                }
                _ => rule.all = Some(self.child(value, place)?),
            },
        }
        let mut node: Node = Rule::Array(Box::new(rule)).into();
        if !kept.is_empty() {
            node.notes_mut().kept = kept;
        }
        Ok(node)
    }

    fn object(&mut self, name: &str, value: &'a Value, place: &Place<'_>) -> Result<ObjectRule, Invalid> {
        let mut rule = ObjectRule::default();
        match name {
            "minProperties" => rule.min_properties = Some(place.truncated(value)?),
            "maxProperties" => rule.max_properties = Some(place.truncated(value)?),
            "required" => rule.required = place.required(value)?,
            "propertyNames" => rule.names = Some(self.child(value, place)?),
            "dependentSchemas" => rule.schema_dependencies = Named::from_iter(self.named(value, place)?),
            "dependentRequired" => {
                let needed = place.object(value)?.iter();
                let needed = needed.map(|(name, value)| Ok((name.clone(), place.below(name).texts(value)?)));
                let needed = needed.collect::<Result<Vec<_>, _>>()?;
                rule.dependencies = needed.into_iter().filter(|(_, needed)| !needed.is_empty()).collect();
            }
            _ => match value {
                Value::Bool(allows) => rule.allows_additional = *allows,
                _ => rule.additional = Some(self.child(value, place)?),
            },
        }
        Ok(rule)
    }

    fn properties(&mut self) -> Result<Option<Node>, Invalid> {
        let Some(value) = self.get("properties") else { return Ok(None) };
        let properties = self.named(value, &self.place.below("properties"))?;
        let rule = ObjectRule { properties: properties.into_iter().collect(), ..ObjectRule::default() };
        Ok((!rule.properties.is_empty()).then(|| Rule::Object(Box::new(rule)).into()))
    }

    fn pattern_properties(&mut self) -> Result<Option<Node>, Invalid> {
        let Some(value) = self.get("patternProperties") else { return Ok(None) };
        let place = self.place.below("patternProperties");
        let mut rule = ObjectRule::default();
        for (pattern, schema) in self.named(value, &place)? {
            rule.patterns.push((Pattern::parse(&pattern).map_err(|why| place.below(&pattern).error(why))?, schema));
        }
        Ok((!rule.patterns.is_empty()).then(|| Rule::Object(Box::new(rule)).into()))
    }

    fn unevaluated_items(&mut self) -> Result<Option<Node>, Invalid> {
        let Some(value) = self.get("unevaluatedItems") else { return Ok(None) };
        let schema = self.child(value, &self.place.below("unevaluatedItems"))?;
        let rule = ArrayRule { unevaluated: Some(schema), ..ArrayRule::default() };
        let mut node: Node = Rule::Array(Box::new(rule)).into();
        node.notes_mut().kept.push(("unevaluatedItems".to_owned(), Kept::Schema(schema)));
        Ok(Some(node))
    }

    fn unevaluated_properties(&mut self) -> Result<Option<Node>, Invalid> {
        let Some(value) = self.get("unevaluatedProperties") else { return Ok(None) };
        let schema = self.child(value, &self.place.below("unevaluatedProperties"))?;
        let rule = ObjectRule { unevaluated: Some(schema), ..ObjectRule::default() };
        let mut node: Node = Rule::Object(Box::new(rule)).into();
        node.notes_mut().kept.push(("unevaluatedProperties".to_owned(), Kept::Schema(schema)));
        Ok(Some(node))
    }

    fn add_notes(&mut self, node: &mut Node) -> Result<(), Invalid> {
        let text = |keyword| {
            let place = self.place.below(keyword);
            self.get(keyword).map(|value| place.text(value).map(str::to_owned)).transpose()
        };
        let (title, description) = (text("title")?, text("description")?);
        if let Some(value) = self.get("deprecated") {
            self.place.below("deprecated").boolean(value)?;
        }
        // Confluent's library treats a null default as absent.
        let default = self.get("default").filter(|default| **default != Value::Null).cloned();
        let default = default.filter(|_| !matches!(node.rule, Rule::Reference(_)));
        if title.is_some() || description.is_some() || default.is_some() {
            let notes = node.notes_mut();
            *notes = Notes {
                title: title.or(notes.title.take()),
                description: description.or(notes.description.take()),
                default: default.or(notes.default.take()),
                ..std::mem::take(notes)
            };
        }
        Ok(())
    }

    /// Keeps the unprocessed keywords. As in Confluent's library, they replace anything kept earlier, including the
    /// limits of `contains`.
    fn keep_the_rest(&mut self, node: &mut Node) -> Result<(), Invalid> {
        let unknown = self.members.iter().filter(|(name, _)| !is_known(name));
        let mut kept: Vec<_> = unknown.map(|(name, value)| (name.clone(), Kept::of(value))).collect();
        if let Some(value) = self.get("$defs") {
            let place = self.place.below("$defs");
            for (name, value) in self.ordered(place.object(value)?) {
                let schema = self.child(value, &place.below(name))?;
                self.reader.close()?;
                kept.push((format!("$defs/{name}"), Kept::Schema(schema)));
            }
        }
        if !kept.is_empty() {
            kept.shrink_to_fit();
            node.notes_mut().kept = kept;
        }
        Ok(())
    }
}

fn of_type(name: &str, place: &Place<'_>) -> Result<Node, Invalid> {
    let number =
        |is_integer| Rule::Number(Box::new(NumberRule { is_required: true, is_integer, ..NumberRule::default() }));
    let rule = match name {
        "string" => Rule::String(Box::new(StringRule { is_required: true, ..StringRule::default() })),
        "integer" => number(true),
        "number" => number(false),
        "boolean" => Rule::Boolean,
        "null" => Rule::Null,
        "array" => Rule::Array(Box::new(ArrayRule { is_required: true, ..ArrayRule::default() })),
        "object" => Rule::Object(Box::new(ObjectRule { is_required: true, ..ObjectRule::default() })),
        _ => return Err(place.unknown_type(name)),
    };
    Ok(rule.into())
}

fn number(name: &str, value: &Value, place: &Place<'_>) -> Result<NumberRule, Invalid> {
    let mut rule = NumberRule::default();
    let bound = match name {
        "minimum" => &mut rule.minimum,
        "maximum" => &mut rule.maximum,
        "exclusiveMinimum" => &mut rule.exclusive_minimum,
        "exclusiveMaximum" => &mut rule.exclusive_maximum,
        _ => &mut rule.multiple_of,
    };
    *bound = Some(place.exclusion(value)?.to_owned());
    Ok(rule)
}
