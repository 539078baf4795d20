//! Builds strings by which JSON schemas are compared for equality. They follow Confluent's registry, which treats two
//! branches of an `allOf`, `anyOf` or `oneOf` as duplicates if they print as the same text.

use ordered::OrderBy;
use std::fmt::Write;

use super::model::{Model, Node, NodeId, Rule, UnprocessedKeyword};
use crate::json_parser::{Quoted, Value};

/// Returns a string that is the same for two schemas if Confluent's registry prints them as the same JSON. The order of
/// object members and of `enum` values does not matter.
pub(super) fn fingerprint(model: &Model, id: NodeId) -> String {
    let mut printer = Printer { model, text: String::new() };
    printer.schema(id);
    printer.text
}

/// Returns a string that is equal for values that are equal under Java's `equals`.
pub(super) fn value_fingerprint(value: &Value) -> String {
    let mut text = String::new();
    write_value(&mut text, value);
    text
}

fn write_value(text: &mut String, value: &Value) {
    match value {
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.order_by(|(one, _), (other, _)| one.cmp(other));
            text.push('{');
            for (name, value) in members {
                let _ = write!(text, "{}:", Quoted(name));
                write_value(text, value);
                text.push(',');
            }
            text.push('}');
        }
        Value::Array(items) => {
            text.push('[');
            for item in items {
                write_value(text, item);
                text.push(',');
            }
            text.push(']');
        }
        other => {
            let _ = write!(text, "{other}");
        }
    }
}

struct Printer<'a> {
    model: &'a Model,
    text: String,
}

impl Printer<'_> {
    fn schema(&mut self, id: NodeId) {
        let node = self.model.node(id);
        match &node.rule {
            Rule::True => self.text.push_str("true"),
            Rule::False => self.text.push_str("false"),
            _ => {
                self.text.push('{');
                self.annotations(node);
                self.rule(&node.rule);
                self.text.push('}');
            }
        }
    }

    fn word(&mut self, word: &str) {
        self.text.push_str(word);
        self.text.push(' ');
    }

    fn text<T: AsRef<str>>(&mut self, name: &str, value: Option<T>) {
        if let Some(value) = value {
            let _ = write!(self.text, "{name}={} ", Quoted(value.as_ref()));
        }
    }

    fn integer(&mut self, name: &str, value: Option<i32>) {
        if let Some(value) = value {
            let _ = write!(self.text, "{name}={value} ");
        }
    }

    fn flag(&mut self, name: &str, is_set: bool) {
        if is_set {
            self.word(name);
        }
    }

    fn child(&mut self, name: &str, schema: Option<NodeId>) {
        if let Some(schema) = schema {
            self.word(name);
            self.schema(schema);
        }
    }

    fn children<'n>(&mut self, name: &str, schemas: impl Iterator<Item = (&'n str, NodeId)>) {
        for (key, schema) in schemas {
            self.text(name, Some(key));
            self.schema(schema);
        }
    }

    fn annotations(&mut self, node: &Node) {
        let Some(annotations) = &node.annotations else { return };
        self.text("id", annotations.id.as_ref());
        self.text("title", annotations.title.as_ref());
        self.text("description", annotations.description.as_ref());
        if let Some(default) = &annotations.default {
            self.word("default");
            write_value(&mut self.text, default);
        }
        for (name, is_set) in [("readOnly", annotations.read_only), ("writeOnly", annotations.write_only)] {
            self.integer(name, is_set.map(i32::from));
        }
        let mut unprocessed: Vec<_> = annotations.unprocessed.iter().collect();
        unprocessed.order_by(|(one, _), (other, _)| one.cmp(other));
        for (name, value) in unprocessed {
            self.text("kept", Some(name));
            match value {
                UnprocessedKeyword::Value(value) => write_value(&mut self.text, value),
                UnprocessedKeyword::Object(text) => {
                    Value::parse(text).iter().for_each(|value| write_value(&mut self.text, value))
                }
                UnprocessedKeyword::Schema(schema) => self.schema(*schema),
            }
        }
    }

    fn rule(&mut self, rule: &Rule) {
        match rule {
            Rule::True | Rule::False | Rule::Empty => {}
            Rule::Null => self.word("null"),
            Rule::Boolean => self.word("boolean"),
            Rule::Enum(values) => {
                let mut values: Vec<_> = values.iter().map(value_fingerprint).collect();
                values.order();
                values.dedup();
                self.text("enum", Some(values.join(",")));
            }
            Rule::Const(value) => self.text("const", Some(value_fingerprint(value))),
            Rule::Not(schema) => self.child("not", Some(*schema)),
            Rule::If(rule) => {
                self.child("if", rule.condition);
                self.child("then", rule.then);
                self.child("else", rule.otherwise);
            }
            Rule::Combined(combined) => {
                self.word(combined.criterion.keyword());
                combined.schemas.iter().for_each(|schema| self.schema(*schema));
            }
            Rule::Reference(reference) => self.text("$ref", Some(&reference.text)),
            Rule::MetaSchema(draft) => self.text("draft", Some(draft)),
            _ => self.typed_rule(rule),
        }
    }

    fn typed_rule(&mut self, rule: &Rule) {
        match rule {
            Rule::String(rule) => {
                self.flag("string", rule.requires_type);
                self.integer("minLength", rule.min_length);
                self.integer("maxLength", rule.max_length);
                self.text("pattern", rule.pattern.as_ref().map(|pattern| &pattern.text));
                self.text("format", rule.format.as_ref());
            }
            Rule::Number(rule) => {
                self.flag("number", rule.requires_type);
                self.flag("integer", rule.is_integer);
                self.text("minimum", rule.minimum.as_ref());
                self.text("maximum", rule.maximum.as_ref());
                self.text("exclusiveMinimum", rule.exclusive_minimum.as_ref());
                self.text("exclusiveMaximum", rule.exclusive_maximum.as_ref());
                self.flag("aboveMinimum", rule.is_minimum_exclusive);
                self.flag("belowMaximum", rule.is_maximum_exclusive);
                self.text("multipleOf", rule.multiple_of.as_ref());
            }
            Rule::Array(rule) => {
                self.flag("array", rule.requires_type);
                self.integer("minItems", rule.min_items);
                self.integer("maxItems", rule.max_items);
                self.flag("uniqueItems", rule.has_unique_items);
                self.flag("closed", !rule.allows_additional);
                self.child("items", rule.items);
                self.children("item", rule.prefix_items.iter().flatten().map(|schema| ("", *schema)));
                self.child("additionalItems", rule.additional);
                self.child("contains", rule.contains);
            }
            Rule::Object(rule) => {
                self.flag("object", rule.requires_type);
                self.integer("minProperties", rule.min_properties);
                self.integer("maxProperties", rule.max_properties);
                self.flag("closed", !rule.allows_additional);
                for name in &rule.required {
                    self.text("required", Some(name));
                }
                for (name, needed) in rule.dependencies.iter() {
                    self.text("dependency", Some(name));
                    needed.iter().for_each(|needed| self.text("needs", Some(needed)));
                }
                self.children("dependency", rule.schema_dependencies.iter().map(|(name, schema)| (name, *schema)));
                self.children("property", rule.properties.iter().map(|(name, schema)| (name, *schema)));
                self.children(
                    "pattern",
                    rule.patterns.iter().map(|(pattern, schema)| (pattern.text.as_str(), *schema)),
                );
                self.child("additionalProperties", rule.additional);
                self.child("propertyNames", rule.property_names);
            }
            _ => {}
        }
    }
}
