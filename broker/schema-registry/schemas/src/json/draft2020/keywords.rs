//! Parses each keyword of a schema object into its own schema, and joins them.

use std::rc::Rc;

use super::keyword_merge::{all_of_branches, is_implicit_combination, join};
use super::{Parser, Scope};
use crate::SchemaError;
use crate::java_hashmap_order;
use crate::json::location::Location;
use crate::json::model::{
    Annotations, ArrayRule, Combined, Criterion, IfRule, NameMap, Node, NodeId, NumberRule, ObjectRule, Rule,
    StringRule, TOO_LARGE_MESSAGE, UnprocessedKeyword,
};
use crate::json::pattern::Pattern;
use crate::json_parser::Value;

/// The keywords whose value is a map or list of schemas.
pub(super) const CONTAINER_KEYWORDS: [&str; 6] =
    ["$defs", "allOf", "anyOf", "oneOf", "properties", "patternProperties"];

const KNOWN_KEYWORDS: [&str; 48] = [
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
    "propertyNames",
    "pattern",
    "format",
];

/// Whether Confluent's library interprets a keyword. The library stores other keywords without processing them.
pub(super) fn is_known(keyword: &str) -> bool {
    KNOWN_KEYWORDS.contains(&keyword) || CONTAINER_KEYWORDS.contains(&keyword)
}

/// A schema object being parsed.
struct KeywordParser<'a, 'r> {
    parser: &'r mut Parser<'a>,
    members: &'a [(String, Value)],
    scope: &'r Scope,
    location: &'r Location<'r>,
}

pub(super) fn read<'a>(
    parser: &mut Parser<'a>,
    members: &'a [(String, Value)],
    scope: &Scope,
    location: &Location<'_>,
    uri: Option<&Rc<str>>,
) -> Result<Node, SchemaError> {
    let mut keywords = KeywordParser { parser, members, scope, location };
    let dynamic = keywords.get("$dynamicRef").map(|value| {
        let location = location.child("$dynamicRef");
        keywords.parser.inline_dynamic_ref(location.text(value)?, scope, &location)
    });
    let dynamic = dynamic.transpose()?;
    let mut node = keywords.join_all_keywords()?;
    keywords.add_annotations(&mut node)?;
    if let Some(uri) = uri {
        keywords.parser.nodes.charge_copy(&node).ok_or_else(|| location.error(TOO_LARGE_MESSAGE))?;
        keywords.parser.parsed.insert(Rc::clone(uri), node.clone());
    }
    keywords.keep_unprocessed(&mut node)?;
    if dynamic.is_some() { keywords.join(dynamic, node) } else { Ok(node) }
}

/// Returns an implicit `allOf` (one that the schema text does not contain) with no branches, which accepts any value.
fn empty_all_of() -> Node {
    Rule::Combined(Combined { criterion: Criterion::All, schemas: Vec::new(), is_implicit: true }).into()
}

impl<'a> KeywordParser<'a, '_> {
    fn get(&self, keyword: &str) -> Option<&'a Value> {
        self.members.iter().find(|(name, _)| name == keyword).map(|(_, value)| value)
    }

    /// Returns the members in the order in which Confluent's library reads them.
    fn ordered(&self, members: &'a [(String, Value)]) -> Vec<&'a (String, Value)> {
        if self.scope.document == 0 { java_hashmap_order::member_order(members) } else { members.iter().collect() }
    }

    fn join(&mut self, before: Option<Node>, next: Node) -> Result<Node, SchemaError> {
        match before {
            Some(before) => {
                join(&mut self.parser.nodes, before, next).ok_or_else(|| self.location.error(TOO_LARGE_MESSAGE))
            }
            None => Ok(next),
        }
    }

    /// Parses each keyword of the schema object into a node, and combines the nodes into one.
    fn join_all_keywords(&mut self) -> Result<Node, SchemaError> {
        let mut joined = None;
        for (name, value) in self.ordered(self.members) {
            if let Some(node) = self.keyword(name, value)? {
                joined = Some(self.join(joined, node)?);
            }
        }
        let mut joined = joined.unwrap_or_else(empty_all_of);
        for node in
            [self.properties()?, self.pattern_properties()?, self.unevaluated_items()?, self.unevaluated_properties()?]
                .into_iter()
                .flatten()
        {
            joined = self.join(Some(joined), node)?;
        }
        if is_implicit_combination(&joined, Criterion::All) {
            let mut schemas = all_of_branches(&mut self.parser.nodes, joined).unwrap_or_default();
            joined = match schemas.as_slice() {
                [] => Rule::Empty.into(),
                [only] => self.parser.nodes.get(*only).clone(),
                _ => Rule::Combined(Combined {
                    criterion: Criterion::All,
                    schemas: std::mem::take(&mut schemas),
                    is_implicit: true,
                })
                .into(),
            };
        }
        Ok(joined)
    }

    fn keyword(&mut self, name: &str, value: &'a Value) -> Result<Option<Node>, SchemaError> {
        let location = self.location.child(name);
        let string = |rule| Rule::String(Box::new(rule)).into();
        let node: Node = match name {
            "$ref" => self.parser.reference(location.text(value)?, self.scope, &location)?,
            "type" => self.types(value, &location)?,
            "allOf" => self.combined(Criterion::All, value, &location)?,
            "anyOf" => self.combined(Criterion::Any, value, &location)?,
            "oneOf" => self.combined(Criterion::One, value, &location)?,
            "not" => Rule::Not(self.child(value, &location)?).into(),
            "if" => self.condition(value, &location)?,
            "enum" => Rule::Enum(location.list(value)?.to_vec()).into(),
            "const" => Rule::Const(Box::new(value.clone())).into(),
            "minLength" => {
                string(StringRule { min_length: Some(location.narrowed_integer(value)?), ..StringRule::default() })
            }
            "maxLength" => {
                string(StringRule { max_length: Some(location.narrowed_integer(value)?), ..StringRule::default() })
            }
            "pattern" => string(StringRule { pattern: Some(location.pattern(value)?), ..StringRule::default() }),
            "format" => {
                location.text(value)?;
                empty_all_of()
            }
            "readOnly" | "writeOnly" => {
                if !location.boolean(value)? {
                    return Ok(None);
                }
                empty_all_of()
            }
            "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => {
                Rule::Number(Box::new(number(name, value, &location)?)).into()
            }
            "items" | "prefixItems" | "contains" | "minItems" | "maxItems" | "uniqueItems" => {
                self.array(name, value, &location)?
            }
            "additionalProperties"
            | "propertyNames"
            | "required"
            | "minProperties"
            | "maxProperties"
            | "dependentRequired"
            | "dependentSchemas" => Rule::Object(Box::new(self.object(name, value, &location)?)).into(),
            _ => return Ok(None),
        };
        Ok(Some(node))
    }

    fn child(&mut self, value: &'a Value, location: &Location<'_>) -> Result<NodeId, SchemaError> {
        let node = self.parser.schema(value, self.scope, location, None)?;
        self.parser.add(node, location)
    }

    fn named_children(
        &mut self,
        value: &'a Value,
        location: &Location<'_>,
    ) -> Result<Vec<(String, NodeId)>, SchemaError> {
        let members = self.ordered(location.object(value)?).into_iter();
        members.map(|(name, value)| Ok((name.clone(), self.child(value, &location.child(name))?))).collect()
    }

    fn children(&mut self, value: &'a Value, location: &Location<'_>) -> Result<Vec<NodeId>, SchemaError> {
        let items = location.list(value)?.iter().enumerate();
        items.map(|(at, value)| self.child(value, &location.child(&at.to_string()))).collect()
    }

    fn combined(
        &mut self,
        criterion: Criterion,
        value: &'a Value,
        location: &Location<'_>,
    ) -> Result<Node, SchemaError> {
        let mut schemas = Vec::new();
        for (at, value) in location.list(value)?.iter().enumerate() {
            let node = self.parser.schema(value, self.scope, &location.child(&at.to_string()), None)?;
            schemas.extend(
                all_of_branches(&mut self.parser.nodes, node).ok_or_else(|| location.error(TOO_LARGE_MESSAGE))?,
            );
        }
        Ok(Rule::Combined(Combined { criterion, schemas, is_implicit: false }).into())
    }

    fn condition(&mut self, value: &'a Value, location: &Location<'_>) -> Result<Node, SchemaError> {
        let mut branch = |keyword| {
            let value = self.get(keyword);
            value.map(|value| self.child(value, &self.location.child(keyword))).transpose()
        };
        let (then, otherwise) = (branch("then")?, branch("else")?);
        Ok(Rule::If(Box::new(IfRule { condition: Some(self.child(value, location)?), then, otherwise })).into())
    }

    fn types(&mut self, value: &Value, location: &Location<'_>) -> Result<Node, SchemaError> {
        if let Value::String(name) = value {
            return node_for_type(name, location);
        }
        let mut schemas = Vec::new();
        for name in location.list(value)? {
            schemas.push(self.parser.add(node_for_type(location.text(name)?, location)?, location)?);
        }
        Ok(Rule::Combined(Combined { criterion: Criterion::Any, schemas, is_implicit: true }).into())
    }

    fn array(&mut self, name: &str, value: &'a Value, location: &Location<'_>) -> Result<Node, SchemaError> {
        let mut rule = ArrayRule::default();
        let mut unprocessed = Vec::new();
        match name {
            "minItems" => rule.min_items = Some(location.narrowed_integer(value)?),
            "maxItems" => rule.max_items = Some(location.narrowed_integer(value)?),
            "uniqueItems" => rule.has_unique_items = location.boolean(value)?,
            "prefixItems" => {
                rule.prefix_items =
                    Some(self.children(value, location)?).filter(|prefix_items| !prefix_items.is_empty())
            }
            "contains" => {
                rule.contains = Some(self.child(value, location)?);
                let limit = |keyword| self.get(keyword).filter(|value| matches!(value, Value::Number(_)));
                let one = Value::Number("1".to_owned());
                let (min, max) = (limit("minContains").unwrap_or(&one), limit("maxContains"));
                rule.min_contains = Some(location.narrowed_integer(min)?);
                rule.max_contains = max.map(|max| location.narrowed_integer(max)).transpose()?;
                unprocessed.push(("minContains".to_owned(), UnprocessedKeyword::Value(min.clone())));
                unprocessed.extend(max.map(|max| ("maxContains".to_owned(), UnprocessedKeyword::Value(max.clone()))));
            }
            _ => match (value, self.get("prefixItems")) {
                (Value::Array(_), _) => {
                    return Err(location.error("since draft 2020-12, tuple item schemas belong in prefixItems"));
                }
                (Value::Bool(allows), _) => rule.allows_additional = *allows,
                (_, Some(Value::Array(prefix_items))) if !prefix_items.is_empty() => {
                    rule.additional = Some(self.child(value, location)?)
                }
                _ => rule.items = Some(self.child(value, location)?),
            },
        }
        let mut node: Node = Rule::Array(Box::new(rule)).into();
        if !unprocessed.is_empty() {
            node.annotations_mut().unprocessed = unprocessed;
        }
        Ok(node)
    }

    fn object(&mut self, name: &str, value: &'a Value, location: &Location<'_>) -> Result<ObjectRule, SchemaError> {
        let mut rule = ObjectRule::default();
        match name {
            "minProperties" => rule.min_properties = Some(location.narrowed_integer(value)?),
            "maxProperties" => rule.max_properties = Some(location.narrowed_integer(value)?),
            "required" => rule.required = location.required(value)?,
            "propertyNames" => rule.property_names = Some(self.child(value, location)?),
            "dependentSchemas" => rule.schema_dependencies = NameMap::from_iter(self.named_children(value, location)?),
            "dependentRequired" => {
                let needed = location.object(value)?.iter();
                let needed = needed.map(|(name, value)| Ok((name.clone(), location.child(name).texts(value)?)));
                let needed = needed.collect::<Result<Vec<_>, _>>()?;
                rule.dependencies = needed.into_iter().filter(|(_, needed)| !needed.is_empty()).collect();
            }
            _ => match value {
                Value::Bool(allows) => rule.allows_additional = *allows,
                _ => rule.additional = Some(self.child(value, location)?),
            },
        }
        Ok(rule)
    }

    fn properties(&mut self) -> Result<Option<Node>, SchemaError> {
        let Some(value) = self.get("properties") else { return Ok(None) };
        let properties = self.named_children(value, &self.location.child("properties"))?;
        let rule = ObjectRule { properties: properties.into_iter().collect(), ..ObjectRule::default() };
        Ok((!rule.properties.is_empty()).then(|| Rule::Object(Box::new(rule)).into()))
    }

    fn pattern_properties(&mut self) -> Result<Option<Node>, SchemaError> {
        let Some(value) = self.get("patternProperties") else { return Ok(None) };
        let location = self.location.child("patternProperties");
        let mut rule = ObjectRule::default();
        for (pattern, schema) in self.named_children(value, &location)? {
            rule.patterns
                .push((Pattern::parse(&pattern).map_err(|reason| location.child(&pattern).error(reason))?, schema));
        }
        Ok((!rule.patterns.is_empty()).then(|| Rule::Object(Box::new(rule)).into()))
    }

    fn unevaluated_items(&mut self) -> Result<Option<Node>, SchemaError> {
        let Some(value) = self.get("unevaluatedItems") else { return Ok(None) };
        let schema = self.child(value, &self.location.child("unevaluatedItems"))?;
        let rule = ArrayRule { unevaluated: Some(schema), ..ArrayRule::default() };
        let mut node: Node = Rule::Array(Box::new(rule)).into();
        node.annotations_mut().unprocessed.push(("unevaluatedItems".to_owned(), UnprocessedKeyword::Schema(schema)));
        Ok(Some(node))
    }

    fn unevaluated_properties(&mut self) -> Result<Option<Node>, SchemaError> {
        let Some(value) = self.get("unevaluatedProperties") else { return Ok(None) };
        let schema = self.child(value, &self.location.child("unevaluatedProperties"))?;
        let rule = ObjectRule { unevaluated: Some(schema), ..ObjectRule::default() };
        let mut node: Node = Rule::Object(Box::new(rule)).into();
        node.annotations_mut()
            .unprocessed
            .push(("unevaluatedProperties".to_owned(), UnprocessedKeyword::Schema(schema)));
        Ok(Some(node))
    }

    fn add_annotations(&mut self, node: &mut Node) -> Result<(), SchemaError> {
        let text = |keyword| {
            let location = self.location.child(keyword);
            self.get(keyword).map(|value| location.text(value).map(str::to_owned)).transpose()
        };
        let (title, description) = (text("title")?, text("description")?);
        if let Some(value) = self.get("deprecated") {
            self.location.child("deprecated").boolean(value)?;
        }
        // Confluent's library treats a null default as absent.
        let default = self.get("default").filter(|default| **default != Value::Null).cloned();
        let default = default.filter(|_| !matches!(node.rule, Rule::Reference(_)));
        if title.is_some() || description.is_some() || default.is_some() {
            let annotations = node.annotations_mut();
            *annotations = Annotations {
                title: title.or(annotations.title.take()),
                description: description.or(annotations.description.take()),
                default: default.or(annotations.default.take()),
                ..std::mem::take(annotations)
            };
        }
        Ok(())
    }

    /// Stores the keywords that Confluent's library does not interpret. As in that library, they replace the
    /// uninterpreted keywords that the node already has, including `minContains` and `maxContains`.
    fn keep_unprocessed(&mut self, node: &mut Node) -> Result<(), SchemaError> {
        let unknown = self.members.iter().filter(|(name, _)| !is_known(name));
        let mut unprocessed: Vec<_> =
            unknown.map(|(name, value)| (name.clone(), UnprocessedKeyword::from_value(value))).collect();
        if let Some(value) = self.get("$defs") {
            let location = self.location.child("$defs");
            for (name, value) in self.ordered(location.object(value)?) {
                let schema = self.child(value, &location.child(name))?;
                self.parser.resolve_references()?;
                unprocessed.push((format!("$defs/{name}"), UnprocessedKeyword::Schema(schema)));
            }
        }
        if !unprocessed.is_empty() {
            unprocessed.shrink_to_fit();
            node.annotations_mut().unprocessed = unprocessed;
        }
        Ok(())
    }
}

fn node_for_type(name: &str, location: &Location<'_>) -> Result<Node, SchemaError> {
    let number =
        |is_integer| Rule::Number(Box::new(NumberRule { requires_type: true, is_integer, ..NumberRule::default() }));
    let rule = match name {
        "string" => Rule::String(Box::new(StringRule { requires_type: true, ..StringRule::default() })),
        "integer" => number(true),
        "number" => number(false),
        "boolean" => Rule::Boolean,
        "null" => Rule::Null,
        "array" => Rule::Array(Box::new(ArrayRule { requires_type: true, ..ArrayRule::default() })),
        "object" => Rule::Object(Box::new(ObjectRule { requires_type: true, ..ObjectRule::default() })),
        _ => return Err(location.unknown_type(name)),
    };
    Ok(rule.into())
}

fn number(name: &str, value: &Value, location: &Location<'_>) -> Result<NumberRule, SchemaError> {
    let mut rule = NumberRule::default();
    let bound = match name {
        "minimum" => &mut rule.minimum,
        "maximum" => &mut rule.maximum,
        "exclusiveMinimum" => &mut rule.exclusive_minimum,
        "exclusiveMaximum" => &mut rule.exclusive_maximum,
        _ => &mut rule.multiple_of,
    };
    *bound = Some(location.exclusive_bound(value)?.to_owned());
    Ok(rule)
}
